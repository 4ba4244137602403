/* api_broker.c - committed offsets, reserved groups, brokers and revocations. api_append.c has walrus_append_once(). */
#include <walrus/walrus_broker.h>

#include <string.h>

#include "api/api_consume.h"
#include "base/error.h"
#include "io/cache_id.h"
#include "store/consume/kafka_brokers.h"
#include "store/consume/offsets.h"
#include "store/log/revocations.h"
#include "store/state/log_state.h"
#include "store/write/announce.h"
#include "store/write/derived.h"
#include "store/write/producers.h"

bool walrus_producer_is_known(const struct walrus_topic *topic, uint64_t producer_id)
{
    return producers_knows(topic, producer_id);
}

const struct walrus_announcer *walrus_announcer_use(const struct walrus_announcer *announcer)
{
    const struct walrus_announcer *before = announcer_in_use;
    announcer_in_use = announcer;
    return before;
}

uint64_t walrus_log_id(const struct walrus_log *log)
{
    return log->log_id;
}

void walrus_boot_name(char name[WALRUS_BOOT_NAME_MAX + 1])
{
    _Static_assert(WALRUS_BOOT_NAME_MAX == BOOT_ID_BYTES, "the name is usually the boot id");
    cache_id_name_boot(name);
}

static enum walrus_code check_commit(const struct walrus_log *log, const struct walrus_commit *commit,
                                     struct walrus_error *error)
{
    const struct walrus_slice *text = &commit->text;
    if (!commit->topic || commit->topic->log != log)
        return error_set(error, WALRUS_E_INVALID, 0, "a commit has no topic, or one of another log");
    if (text->length > WALRUS_COMMIT_TEXT_MAX)
        return error_set(error, WALRUS_E_TOO_LARGE, 0, "the text of a commit may have at most %u bytes",
                         WALRUS_COMMIT_TEXT_MAX);
    if (text->length > 0 && (!text->data || memchr(text->data, '\0', text->length)))
        return error_set(error, WALRUS_E_INVALID, 0, "the text of a commit is NULL or has a NUL byte");
    /* A copy reads on in a topic that can still be restored. */
    pthread_mutex_lock(&commit->topic->lock);
    const bool is_kept = commit->topic->undo.since_ns != 0 && log_has_level(log, 8);
    pthread_mutex_unlock(&commit->topic->lock);
    if (atomic_load(&commit->topic->deleted) && !is_kept)
        return error_set(error, WALRUS_E_DELETED, 0, "cannot commit an offset: topic '%s' was deleted",
                         commit->topic->name);
    return WALRUS_OK;
}

enum walrus_code walrus_coordinator_fence(struct walrus_log *log, uint64_t epoch, struct walrus_error *error)
{
    if (epoch > INT64_MAX)
        return error_set(error, WALRUS_E_INVALID, 0, "a coordinator's epoch must be below 2^63");
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? brokers_fence(log, epoch, error) : code;
}

enum walrus_code walrus_offsets_commit(struct walrus_log *log, const char *group, uint64_t epoch,
                                       const struct walrus_commit *commits, size_t count, bool *keeps_more,
                                       struct walrus_error *error)
{
    return walrus_offsets_commit_with(log, group, epoch, commits, count, 0, keeps_more, error);
}

enum walrus_code walrus_offsets_commit_with(struct walrus_log *log, const char *group, uint64_t epoch,
                                            const struct walrus_commit *commits, size_t count, unsigned flags,
                                            bool *keeps_more, struct walrus_error *error)
{
    if ((flags & ~WALRUS_COMMIT_NEGATIVE_STAYS) != 0)
        return error_set(error, WALRUS_E_INVALID, 0, "unknown flags 0x%x", flags);
    if (!commits && count > 0)
        return error_set(error, WALRUS_E_INVALID, 0, "'commits' must not be NULL");
    enum walrus_code code = api_check_group_name(group, error);
    for (size_t i = 0; code == WALRUS_OK && i < count; i++)
        code = check_commit(log, &commits[i], error);
    if (code == WALRUS_OK)
        code = walrus_coordinator_fence(log, epoch, error);
    return code == WALRUS_OK ? offsets_commit(log, group, commits, count, flags, keeps_more, error) : code;
}

enum walrus_code walrus_offset_find(struct walrus_topic *topic, const char *group, struct walrus_offset *offset,
                                    struct walrus_error *error)
{
    if (!group || !offset)
        return error_set(error, WALRUS_E_INVALID, 0, "'group' and 'offset' must not be NULL");
    return offsets_find(topic, group, offset, NULL, error);
}

enum walrus_code walrus_offset_resume(struct walrus_topic *topic, const char *group, struct walrus_offset *offset,
                                      uint64_t *repeats, struct walrus_error *error)
{
    if (!group || !offset || !repeats)
        return error_set(error, WALRUS_E_INVALID, 0, "'group', 'offset' and 'repeats' must not be NULL");
    return offsets_find(topic, group, offset, repeats, error);
}

enum walrus_code walrus_group_reserve(struct walrus_log *log, const char *group, uint64_t epoch, uint32_t lease_ms,
                                      struct walrus_error *error)
{
    enum walrus_code code = api_check_group_name(group, error);
    if (code == WALRUS_OK)
        code = walrus_coordinator_fence(log, epoch, error);
    return code == WALRUS_OK ? brokers_reserve_group(log, group, lease_ms, error) : code;
}

enum walrus_code walrus_groups_expire(struct walrus_log *log, uint32_t idle_ms,
                                      void (*deleted)(const char *group, void *context), void *context,
                                      struct walrus_error *error)
{
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? offsets_expire_groups(log, idle_ms, deleted, context, error) : code;
}

enum walrus_code walrus_broker_announce(struct walrus_log *log, uint64_t node, const char *address, uint32_t lease_ms,
                                        uint64_t *epoch, struct walrus_error *error)
{
    if (node == 0 || !address || strlen(address) > WALRUS_BROKER_ADDRESS_MAX)
        return error_set(error, WALRUS_E_INVALID, 0,
                         "a broker needs a node other than 0, and an address of at most %u bytes",
                         WALRUS_BROKER_ADDRESS_MAX);
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? brokers_announce(log, node, address, lease_ms, epoch, error) : code;
}

enum walrus_code walrus_broker_list(struct walrus_log *log,
                                    int (*visit)(uint64_t node, const char *address, uint64_t epoch, void *context),
                                    void *context, struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "'visit' must not be NULL");
    return brokers_list(log, visit, context, error);
}

enum walrus_code walrus_members_store(struct walrus_log *log, uint64_t epoch, struct walrus_slice bytes,
                                      struct walrus_error *error)
{
    if (!bytes.data && bytes.length > 0)
        return error_set(error, WALRUS_E_INVALID, 0, "'bytes' must not be NULL");
    if (bytes.length > WALRUS_MEMBERS_BYTES_MAX)
        return error_set(error, WALRUS_E_TOO_LARGE, 0, "the members may take at most %u bytes",
                         WALRUS_MEMBERS_BYTES_MAX);
    enum walrus_code code = walrus_coordinator_fence(log, epoch, error);
    return code == WALRUS_OK ? brokers_store_members(log, bytes, error) : code;
}

enum walrus_code walrus_members_load(struct walrus_log *log, void *bytes, size_t room, size_t *size,
                                     struct walrus_error *error)
{
    if (!bytes || !size)
        return error_set(error, WALRUS_E_INVALID, 0, "'bytes' and 'size' must not be NULL");
    return brokers_load_members(log, bytes, room, size, error);
}

enum walrus_code walrus_revocation_add(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    if (!name || name[0] == '\0' || strlen(name) > WALRUS_REVOKED_NAME_MAX)
        return error_set(error, WALRUS_E_INVALID, 0, "a revoked name must have 1 to %u bytes", WALRUS_REVOKED_NAME_MAX);
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? revocations_add(log, name, error) : code;
}

enum walrus_code walrus_revocation_list(struct walrus_log *log, int (*visit)(const char *name, void *context),
                                        void *context, struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "'visit' must not be NULL");
    return revocations_list(log, visit, context, error);
}

enum walrus_code walrus_broker_digest(struct walrus_log *log, uint64_t *digest, struct walrus_error *error)
{
    if (!digest)
        return error_set(error, WALRUS_E_INVALID, 0, "'digest' must not be NULL");
    enum walrus_code code = derived_save(log, false, error);
    *digest = notes_digest(&log->notes);
    return code;
}
