/* walrus_directories.h - the settings of a namespace, and groups that belong to a user. */
#ifndef WALRUS_DIRECTORIES_H
#define WALRUS_DIRECTORIES_H

#include <walrus/walrus.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/* What a namespace passes on to the topics below it. INHERIT leaves a setting to those above, and then to the log. */
struct walrus_directory_settings {
    struct walrus_sync_policy sync;
    struct walrus_retention retention;
    uint64_t retention_bytes; /* as in struct walrus_topic_extras */
    uint64_t total_bytes;     /* a part of the retention (walrus_budget.h), or 0 */
    uint32_t sync_directory;  /* only in results; both as in struct walrus_topic_info */
    uint32_t retention_directory;
};

/*
 * Atomically and durably changes the settings that `which` names: WALRUS_SET_SYNC and WALRUS_SET_RETENTION. The root
 * and a partitioned topic have none.
 */
enum walrus_code walrus_directory_configure(struct walrus_log *log, const char *name,
                                            const struct walrus_directory_settings *settings, unsigned which,
                                            struct walrus_error *error);

/*
 * Gives each setting from the nearest namespace that has it: `name` itself, or one above. The name need not exist. If
 * none has a retention, total_bytes is that of the log.
 */
enum walrus_code walrus_directory_find(struct walrus_log *log, const char *name,
                                       struct walrus_directory_settings *settings, struct walrus_error *error);

#define WALRUS_GROUPS_OF_OWNER_MAX 4096U /* the groups that one user can own */

/* walrus_group_create() with an owner, or 0. The topics of other users keep nothing for such a group's first use. */
enum walrus_code walrus_group_create_owned(struct walrus_log *log, const char *group,
                                           const struct walrus_consistency *consistency, uint32_t owner,
                                           struct walrus_error *error);

/* Whether a group is a reader until it is configured otherwise. */
bool walrus_group_begins_as_reader(const char *group, bool is_temporary);

#pragma GCC visibility pop

#endif
