/* api_undo.c - the calls of walrus_undo.h. */
#include <walrus/walrus_undo.h>

#include <inttypes.h>

#include <walrus/walrus_retention.h>

#include "api/api_check.h"
#include "api/api_room.h"
#include "store/retain/janitor.h"
#include "store/retain/undo.h"
#include "store/retain/unlinked.h"
#include "store/topic/log_settings.h"
#include "store/topic/topic_table.h"

enum walrus_code walrus_undo_configure(struct walrus_log *log, const struct walrus_undo_settings *settings,
                                       struct walrus_error *error)
{
    if (!settings)
        return error_set(error, WALRUS_E_INVALID, 0, "the undo settings are NULL");
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? log_configure_undo(log, settings, error) : code;
}

enum walrus_code walrus_undo_info(struct walrus_log *log, struct walrus_undo_info *info, struct walrus_error *error)
{
    (void)error;
    *info = (struct walrus_undo_info){
        .settings = {atomic_load(&log->undo.time_ms), atomic_load(&log->undo.bytes_max)},
        .configured = atomic_load(&log->undo.configured),
        .default_retention = log_retention_is_default(log),
        .consumed_bytes = atomic_load(&log->undo.consumed_bytes),
    };
    pthread_mutex_lock(&log->names.lock);
    info->deleted_bytes = atomic_load(&log->undo.deleted_bytes) + atomic_load(&log->undo.held_bytes);
    info->deleted_topics = log->names.unlinked_count;
    pthread_mutex_unlock(&log->names.lock);
    return WALRUS_OK;
}

void walrus_undo_set_notice(struct walrus_log *log, walrus_room_notice *notice)
{
    atomic_store(&log->undo.notice, notice);
}

void walrus_replica_close_finished_blocks(struct walrus_log *log)
{
    if (atomic_load(&log->room.tails_are_due))
        janitor_want_room(&log->janitor, UINT64_MAX);
}

enum walrus_code walrus_topic_unlink(struct walrus_log *log, const char *name, bool *restorable,
                                     struct walrus_error *error)
{
    return walrus_partition_unlink(log, name, 0, restorable, error);
}

enum walrus_code walrus_partition_unlink(struct walrus_log *log, const char *name, uint64_t namespace_ns,
                                         bool *restorable, struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    if (code != WALRUS_OK)
        return code;
    struct room_wanted wanted = {0};
    struct walrus_error own;
    bool kept;
    do
        code = names_unlink_topic(log, name, namespace_ns, &kept, &own);
    while (api_retry(log, &wanted, &code, &own));
    /* Removing a topic is how a user recovers from a full disk, so it must work there. */
    if (code == WALRUS_E_NO_SPACE && kept && !log->is_replica) {
        kept = false;
        code = names_delete_topic(log, name, &own);
    }
    if (code == WALRUS_OK && restorable)
        *restorable = kept;
    return error_pass(error, code, &own);
}

enum walrus_code walrus_deleted_list(struct walrus_log *log,
                                     int (*visit)(const struct walrus_deleted_topic *details, void *context),
                                     void *context, struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "the visit function is NULL");
    return unlinked_list(log, visit, context, error);
}

static enum walrus_code not_found(const char *name, uint64_t id, struct walrus_error *error)
{
    static const char why[] = "it may have expired or been deleted for good";
    if (id != 0)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "no restorable topic has the id %" PRIu64 "; %s", id, why);
    return error_set(error, WALRUS_E_NOT_FOUND, 0, "no restorable topic is named '%s'; %s", name, why);
}

enum walrus_code walrus_topic_restore(struct walrus_log *log, const char *name, uint64_t id, const char *new_name,
                                      struct walrus_error *error)
{
    enum walrus_code code = name || id == 0 ? api_check_name(name, error) : WALRUS_OK;
    if (code == WALRUS_OK && new_name)
        code = api_check_name(new_name, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    if (code != WALRUS_OK)
        return code;
    /* No retry for space here: it could purge the very topic that is wanted. */
    code = names_restore_topic(log, name, id, new_name, error);
    return code == WALRUS_E_NOT_FOUND ? not_found(name, id, error) : code;
}

enum walrus_code walrus_topic_purge(struct walrus_log *log, const char *name, uint64_t id, uint64_t *purged,
                                    struct walrus_error *error)
{
    uint64_t count = 0;
    enum walrus_code code = name ? api_check_name(name, error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    if (code == WALRUS_OK)
        code = unlinked_purge(log, &(struct unlinked_match){name, id, UINT64_MAX}, &count, error);
    if (code == WALRUS_OK && count == 0 && (name || id != 0))
        code = not_found(name, id, error);
    if (code == WALRUS_OK && purged)
        *purged = count;
    return error_prefix(error, code, "purge");
}
