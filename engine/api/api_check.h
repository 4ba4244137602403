/* api_check.h - argument checks that several calls share. */
#ifndef WALRUS_API_API_CHECK_H
#define WALRUS_API_API_CHECK_H

#include <walrus/walrus_budget.h>
#include <walrus/walrus_daemon.h>
#include <walrus/walrus_once.h>

#include "base/error.h"
#include "format/name.h"

/* What walrus_open() asks of its options (api_log.c). */
enum walrus_code api_check_options(const struct walrus_options *options, struct walrus_error *error);

/* The limits of a batch (api_append.c). Adds the payloads and the metadata to *bytes. */
enum walrus_code api_check_results(const struct walrus_log *log, const struct walrus_result *results, size_t count,
                                   uint64_t *bytes, struct walrus_error *error);

/* A flag of another call would mean something else here. */
static inline enum walrus_code api_check_flags(unsigned flags, unsigned known, struct walrus_error *error)
{
    if ((flags & ~known) != 0)
        return error_set(error, WALRUS_E_INVALID, 0, "this call does not accept the flags %#x", flags & ~known);
    return WALRUS_OK;
}

static inline enum walrus_code api_check_name(const char *name, struct walrus_error *error)
{
    if (!name)
        return error_set(error, WALRUS_E_INVALID, 0, "the name, or the pointer for the result, is NULL");
    switch (name_check(name)) {
    case NAME_OK:
        return WALRUS_OK;
    case NAME_TOO_LONG:
        return error_set(error, WALRUS_E_NAME_TOO_LONG, 0,
                         "name '%.40s...' is too long (the limit is 1023 bytes, and 255 between slashes)", name);
    default:
        return error_set(error, WALRUS_E_INVALID, 0,
                         "'%s' is not a valid name: a part between slashes must not be empty, start with '.' or '@', "
                         "or contain control characters",
                         name);
    }
}

static inline enum walrus_code api_check_attributes(const struct walrus_attributes *attributes,
                                                    struct walrus_error *error)
{
    if (attributes->mode > 07777)
        return error_set(error, WALRUS_E_INVALID, 0, "invalid mode %#o (only the permission bits 07777 are allowed)",
                         attributes->mode);
    return WALRUS_OK;
}

static inline enum walrus_code api_check_sync(const struct walrus_sync_policy *sync, bool may_inherit,
                                              struct walrus_error *error)
{
    if (sync->mode > WALRUS_SYNC_NONE || (sync->mode == WALRUS_SYNC_INHERIT && !may_inherit) ||
        (sync->mode == WALRUS_SYNC_EVERY && (sync->interval_ms == 0 || sync->interval_ms > 3600000)))
        return error_set(error, WALRUS_E_INVALID, 0,
                         "invalid sync policy (unknown mode, or an interval outside 1 ms to 1 hour)");
    return WALRUS_OK;
}

static inline enum walrus_code api_check_retention(const struct walrus_retention *retention, bool may_inherit,
                                                   struct walrus_error *error)
{
    bool limited = retention->mode == WALRUS_RETAIN_BYTES || retention->mode == WALRUS_RETAIN_AGE;
    if (retention->mode > WALRUS_RETAIN_DEFAULT || (retention->mode == WALRUS_RETAIN_INHERIT && !may_inherit) ||
        (limited && retention->limit == 0))
        return error_set(error, WALRUS_E_INVALID, 0, "invalid retention (unknown mode, or a limit of 0)");
    return WALRUS_OK;
}

static inline enum walrus_code api_check_total(const struct walrus_retention *retention, uint64_t total_bytes,
                                               struct walrus_error *error)
{
    const enum walrus_retention_mode mode = retention->mode;
    const bool fits = mode == WALRUS_RETAIN_ALL || mode == WALRUS_RETAIN_BYTES || mode == WALRUS_RETAIN_AGE;
    if (total_bytes != 0 && (!fits || total_bytes > WALRUS_TOTAL_BYTES_MAX))
        return error_set(error, WALRUS_E_INVALID, 0,
                         "invalid retention (a total must be below 64P, and combines only with age and bytes)");
    return WALRUS_OK;
}

static inline enum walrus_code api_check_consistency(const struct walrus_consistency *consistency,
                                                     struct walrus_error *error)
{
    if (consistency->mode > WALRUS_AT_LEAST_ONCE ||
        (consistency->mode == WALRUS_AT_LEAST_ONCE && consistency->interval_entries == 0))
        return error_set(error, WALRUS_E_INVALID, 0, "invalid read consistency (unknown mode, or an interval of 0)");
    return WALRUS_OK;
}

#endif
