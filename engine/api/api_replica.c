/* api_replica.c - the calls of walrus_replica.h and walrus_shard.h. */
#include <walrus/walrus_replica.h>

#include <errno.h>
#include <inttypes.h>

#include <walrus/walrus_shard.h>

#include "api/api_check.h"
#include "api/api_room.h"
#include "base/bytes.h"
#include "base/stamp.h"
#include "format/metadata.h"
#include "format/record_header.h"
#include "io/freed_space.h"
#include "store/consume/consumer_snapshot.h"
#include "store/consume/letter_readers.h"
#include "store/consume/outage.h"
#include "store/retain/group_use.h"
#include "store/retain/retention.h"
#include "store/retain/budget.h"
#include "store/retain/budget_cut.h"
#include "store/retain/room.h"
#include "store/retain/undo.h"
#include "store/topic/topic_table.h"

const struct walrus_stamp *walrus_stamp_use(const struct walrus_stamp *stamp)
{
    const struct walrus_stamp *before = stamp_in_use;
    stamp_in_use = stamp;
    return before;
}

struct expiry_walk {
    uint64_t now_ns;
    struct undo_plan plan;
    int (*visit)(const struct walrus_expiry *expiry, void *context);
    void *context;
    bool ended;
};

static uint64_t first_kept_by_budget(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    budget_cut_examine_locked(topic);
    const size_t keep = budget_cut_take_locked(topic);
    const uint64_t sequence = keep > 0 ? topic->blocks.items[keep]->first_sequence : 0;
    pthread_mutex_unlock(&topic->lock);
    return sequence;
}

static enum walrus_code visit_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)error;
    struct expiry_walk *walk = context;
    const uint64_t by_budget = topic->log->is_replica ? first_kept_by_budget(topic) : 0;
    if (walk->ended)
        return WALRUS_OK;
    struct walrus_expiry expiry = {.kind = WALRUS_EXPIRY_TRIM, .topic = topic->name, .topic_id = topic->id};
    bool due;
    if (atomic_load(&topic->deleted)) {
        expiry.kind = WALRUS_EXPIRY_PURGE;
        due = undo_is_due(topic, walk->plan.unlinked_ns, walk->plan.takes_too_large);
    } else {
        expiry.sequence = max_u64(retention_first_kept(topic, walk->now_ns, walk->plan.consumed_ns), by_budget);
        due = expiry.sequence > atomic_load(&topic->first.sequence);
    }
    walk->ended = due && walk->visit(&expiry, walk->context) != 0;
    return WALRUS_OK;
}

static enum walrus_code account(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)error;
    retention_account(topic, *(const uint64_t *)context);
    return WALRUS_OK;
}

/* How much is missing for `bytes` to fit above free_bytes_min. */
static uint64_t missing_bytes(struct walrus_log *log, uint64_t bytes)
{
    uint64_t free_bytes;
    if (log->io->ops->free_bytes(log->io, &free_bytes) < 0)
        return 0;
    return bytes - min_u64(bytes, free_bytes - min_u64(free_bytes, log->options.free_bytes_min));
}

enum walrus_code walrus_expiry_list(struct walrus_log *log, uint64_t now_ns,
                                    int (*visit)(const struct walrus_expiry *expiry, void *context), void *context,
                                    struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "the visit function is NULL");
    uint64_t clock_ns = retention_clock_ns(log);
    enum walrus_code code = log_undo_is_on(log) ? topic_table_each(&log->names, account, &clock_ns, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    /* What earlier expiries have given up comes free with the next point. */
    const uint64_t leaving = atomic_load(&log->undo.leaving_bytes);
    const uint64_t missing =
        max_u64(missing_bytes(log, UNDO_HEADROOM_BYTES), atomic_load(&log->undo.missing_for_appends_bytes));
    struct expiry_walk walk = {now_ns, undo_plan(log, missing - min_u64(missing, leaving)), visit, context};
    walk.plan.unlinked_ns = max_u64(walk.plan.unlinked_ns, undo_horizon_by_time(log, now_ns));
    /* Undo gives way first. Trimmed blocks come free only with the next point, so the budgets go in small steps. */
    const bool needs_room = atomic_load(&log->budgets.cluster_lacks_room) && log_undo_bytes(log) + leaving == 0;
    pthread_mutex_lock(&log->budgets.listing_lock);
    if (log->is_replica)
        (void)budget_plan(log, &(struct budget_errand){now_ns, needs_room ? log->options.block_bytes_max : 0});
    code = topic_table_each(&log->names, visit_topic, &walk, error);
    pthread_mutex_unlock(&log->budgets.listing_lock);
    return code;
}

void walrus_replica_set_room(struct walrus_log *log, uint64_t room_bytes, uint64_t least_room_bytes)
{
    atomic_store(&log->undo.missing_for_appends_bytes, UNDO_HEADROOM_BYTES - min_u64(UNDO_HEADROOM_BYTES, room_bytes));
    atomic_store(&log->undo.missing_on_a_node_bytes,
                 WALRUS_LOW_ROOM_BYTES - min_u64(WALRUS_LOW_ROOM_BYTES, least_room_bytes));
}

static enum walrus_code forget_consumed(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    (void)context, (void)error;
    pthread_mutex_lock(&topic->lock);
    undo_mark_locked(topic, 0, 0);
    pthread_mutex_unlock(&topic->lock);
    return WALRUS_OK;
}

void walrus_replica_set_time(struct walrus_log *log, uint64_t now_ns)
{
    /* The open has used the machine's clock. */
    if (atomic_exchange(&log->agreed_ns, now_ns) == 0)
        (void)topic_table_each(&log->names, forget_consumed, NULL, NULL);
}

bool walrus_group_is_unused(struct walrus_log *log, uint64_t group_id)
{
    return group_use_is_unused(log_groups(log), group_id);
}

void walrus_replica_note_group_used(struct walrus_log *log, uint64_t group_id)
{
    if (log->is_replica)
        group_use_note_elsewhere(log_groups(log), group_id);
}

enum walrus_code walrus_replica_step_back(struct walrus_log *log, uint64_t step_ns, struct walrus_error *error)
{
    return consumer_snapshot_step_back(log, step_ns, error);
}

bool walrus_code_is_refusal(enum walrus_code code)
{
    switch (code) {
    case WALRUS_E_INVALID:
    case WALRUS_E_BUSY:
    case WALRUS_E_NOT_FOUND:
    case WALRUS_E_EXISTS:
    case WALRUS_E_NOT_TOPIC:
    case WALRUS_E_NOT_NAMESPACE:
    case WALRUS_E_NOT_EMPTY:
    case WALRUS_E_TOO_MANY:
    case WALRUS_E_TOO_LARGE:
    case WALRUS_E_NAME_TOO_LONG:
    case WALRUS_E_RANGE:
    case WALRUS_E_DELETED:
        return true;
    default:
        return false;
    }
}

enum walrus_code walrus_replica_note_outage(struct walrus_log *log, uint64_t from_ns, uint64_t to_ns,
                                            struct walrus_error *error)
{
    if (!log->is_replica)
        return error_set(error, WALRUS_E_INVALID, 0, "only a replica has outages");
    if (from_ns > to_ns)
        return error_set(error, WALRUS_E_INVALID, 0, "the outage ends before it begins");
    if (!outage_extend_jobs(log, from_ns, to_ns))
        return error_system(error, -ENOMEM, "extend the timeouts of jobs");
    return WALRUS_OK;
}

bool walrus_replica_free_bytes(int directory_fd, uint64_t *bytes)
{
    return freed_space_measure(directory_fd, bytes) == 0;
}

void walrus_replica_set_level(struct walrus_log *log, unsigned level)
{
    atomic_store(&log->replica_level, level);
}

void walrus_replica_forward_dead_letters(struct walrus_log *log)
{
    atomic_store(&log->replica_forwards_dead_letters, true);
}

bool walrus_letter_read(const struct walrus_entry *entry, struct walrus_letter *letter)
{
    return dead_letter_unwrap(metadata_before(entry->data), letter);
}

enum walrus_code walrus_letter_admit(const struct walrus_letter *letter, const struct walrus_attributes *path,
                                     size_t depth, bool is_new, struct walrus_attributes *target,
                                     struct walrus_error *error)
{
    if (depth > WALRUS_NAME_MAX / 2)
        return error_set(error, WALRUS_E_INVALID, 0, "no topic has %zu namespaces above it", depth);
    return dead_letter_admit(letter, path, depth, is_new, target, error);
}

void walrus_write_back(struct walrus_log *log)
{
    segment_set_write_back_all(&log->segments);
}

enum walrus_code walrus_quota_check_append(struct walrus_topic *topic, size_t entry_count, uint64_t bytes,
                                           struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    if (entry_count == 0 || (log->options.topic_bytes_max == 0 && log->options.free_bytes_min == 0))
        return WALRUS_OK;
    /* An upper bound: each entry's header and padding, and a commit mark. */
    uint64_t need = min_u64(bytes, WALRUS_BATCH_BYTES_MAX) + min_u64(entry_count, UINT32_MAX) * record_bytes(1) +
                    record_bytes(SHARED_COMMIT_BYTES);
    uint64_t block_bytes;
    enum walrus_code code = topic_check_quota(topic, need, &block_bytes, error);
    if (code == WALRUS_OK && block_bytes > 0 && log->options.free_bytes_min > 0 && missing_bytes(log, block_bytes) > 0)
        code = error_set(error, WALRUS_E_NO_SPACE, ENOSPC,
                         "less than %" PRIu64 " bytes of the disk would stay free; free space or lower free_bytes_min",
                         log->options.free_bytes_min);
    return error_prefix(error, code, "append to '%s'", topic->name);
}

/* A doubt counts as room, because the caller gives up its entry after an error. */
static enum walrus_code check_room(struct walrus_topic *topic, uint64_t need, struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    struct walrus_log_info info;
    uint64_t block_bytes;
    if (topic_check_quota(topic, need, &block_bytes, error) != WALRUS_OK)
        return atomic_load(&log->undo.consumed_bytes) > 0 ? WALRUS_OK : WALRUS_E_NO_SPACE;
    if (block_bytes == 0 || walrus_log_info(log, &info, nullptr) != WALRUS_OK ||
        missing_bytes(log, block_bytes) <= info.reserved_bytes)
        return WALRUS_OK;
    return error_set(error, WALRUS_E_NO_SPACE, ENOSPC, "the disk is full");
}

enum walrus_code walrus_append_check(struct walrus_topic *topic, uint64_t bytes, unsigned flags,
                                     struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    struct walrus_error own;
    struct room_wanted wanted = {.bytes = record_bytes(min_u64(bytes, WALRUS_ENTRY_MAX))};
    error = error != nullptr ? error : &own;
    if (atomic_load(&topic->deleted))
        return error_set(error, WALRUS_E_DELETED, 0, "append to '%s': the topic was deleted", topic->name);
    if (atomic_load(&topic->refuses))
        return error_set(error, WALRUS_E_REFUSED, 0, "append to '%s': a sync has failed", topic->name);
    if (log->options.topic_bytes_max == 0 && missing_bytes(log, wanted.bytes + 2 * BLOCK_ALIGNMENT) == 0)
        return WALRUS_OK;
    if ((flags & WALRUS_NONBLOCK) != 0)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "append to '%s' would wait", topic->name);
    enum walrus_code code = check_room(topic, wanted.bytes, error);
    while (code == WALRUS_E_NO_SPACE && api_retry_append(log, &wanted, &code, error))
        code = check_room(topic, wanted.bytes, error);
    return error_prefix(error, code, "append to '%s'", topic->name);
}

enum walrus_code walrus_quota_check_create(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    return code == WALRUS_OK ? names_check_quota(log, name, error) : code;
}
