#include "store/consume/dead_letter.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "store/consume/acknowledge.h"
#include "store/consume/checkpoint.h"
#include "store/consume/queue_state.h"
#include "store/files/sabotage.h"
#include "store/state/log_state.h"
#include "store/read/read.h"
#include "store/topic/topic_table.h"
#include "store/write/append.h"

static const struct walrus_read_limits one_entry = {.max_entries = 1};

/* ---- who may read the copy ---- */

enum { MAY_READ = 4, MAY_SEARCH = 1 };

/* A topic or a namespace, as an obstacle to readers. Root and the owner always pass: an owner can change the mode. */
struct gate {
    uint32_t uid, gid;
    bool group, others; /* whether they pass */
};

/* The namespaces above a topic, outermost first. Left out are the root, which all topics share, and open ones. */
struct path {
    struct gate gates[WALRUS_NAME_MAX / 2 + 1];
    size_t count;
};

static struct gate gate_of(const struct walrus_attributes *attributes, uint32_t right)
{
    return (struct gate){attributes->uid, attributes->gid, (attributes->mode >> 3 & right) != 0,
                         (attributes->mode & right) != 0};
}

static bool is_open(const struct gate *gate)
{
    return gate->group && gate->others;
}

/* Whether everybody who passes `gate` also passes `model`, whatever groups they are in. */
static bool is_as_strict(const struct gate *gate, const struct gate *model)
{
    if (is_open(model))
        return true;
    if (gate->uid != 0 && gate->uid != model->uid)
        return false;
    if (gate->gid != model->gid)
        return !gate->group && !gate->others;
    return gate->group <= model->group && gate->others <= model->others;
}

static bool enforces(const struct path *path, const struct gate *model)
{
    for (size_t i = 0; i < path->count; i++) {
        if (is_as_strict(&path->gates[i], model))
            return true;
    }
    return is_open(model);
}

/* Returns false if one of the namespaces does not exist. */
static bool find_path(struct walrus_log *log, const char *topic, struct path *path)
{
    char name[WALRUS_NAME_MAX + 1];
    path->count = 0;
    for (const char *slash = strchr(topic, '/'); slash; slash = strchr(slash + 1, '/')) {
        struct walrus_node node;
        memcpy(name, topic, (size_t)(slash - topic));
        name[slash - topic] = '\0';
        if (names_lookup(log, name, &node, NULL) != WALRUS_OK)
            return false;
        path->gates[path->count] = gate_of(&node.attributes, MAY_SEARCH);
        path->count += !is_open(&path->gates[path->count]);
    }
    return true;
}

/* Takes away rights until the topic is as strict as `model`. The topic stays as strict as it was. */
static void narrow(struct walrus_attributes *topic, const struct gate *model)
{
    struct gate gate = gate_of(topic, MAY_READ);
    if (is_as_strict(&gate, model))
        return;
    if (topic->uid != model->uid)
        topic->uid = is_open(&gate) ? model->uid : 0;
    if (topic->gid != model->gid && is_open(&gate)) {
        topic->gid = model->gid;
        topic->mode &= ~070U | topic->mode << 3; /* the new group was among the others */
    }
    if (topic->gid != model->gid || !model->group)
        topic->mode &= ~070U;
    if (topic->gid != model->gid || !model->others)
        topic->mode &= ~07U;
}

static struct walrus_attributes attributes_of(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->log->names.lock);
    struct walrus_attributes attributes = topic->attributes;
    pthread_mutex_unlock(&topic->log->names.lock);
    return attributes;
}

static void find_source_path(struct walrus_topic *source, uint32_t owner, struct path *path)
{
    /* The namespaces of a deleted topic may be gone, and nobody knows whom they admitted. */
    if (!find_path(source->log, source->name, path))
        path->gates[path->count++] = (struct gate){.uid = owner};
}

void dead_letter_restrict(struct walrus_topic *source, const char *name, struct walrus_attributes *attributes)
{
    struct path from, to;
    find_source_path(source, attributes->uid, &from);
    (void)find_path(source->log, name, &to);
    for (size_t i = from.count; i-- > 0;) {
        if (!enforces(&to, &from.gates[i]))
            narrow(attributes, &from.gates[i]);
    }
}

enum walrus_code dead_letter_check_readers(struct walrus_topic *source, struct walrus_topic *target,
                                           struct walrus_error *error)
{
    const struct walrus_attributes wanted = attributes_of(source), found = attributes_of(target);
    struct path from, to;
    find_source_path(source, wanted.uid, &from);
    from.gates[from.count++] = gate_of(&wanted, MAY_READ);
    (void)find_path(target->log, target->name, &to);
    to.gates[to.count++] = gate_of(&found, MAY_READ);
    for (size_t i = 0; i < from.count; i++) {
        /* Not WALRUS_E_PERMISSION, which means that the log's own files cannot be written. */
        if (!enforces(&to, &from.gates[i]))
            return error_set(error, WALRUS_E_INVALID, EACCES,
                             "it admits users who may not read '%s' (it has mode %04o and owner %u:%u); restrict it "
                             "with chmod and chown, or choose another dead-letter topic",
                             source->name, found.mode, found.uid, found.gid);
    }
    return WALRUS_OK;
}

/* ---- moving ---- */

struct move {
    struct queue_file *file;
    const struct queue_stream *stream;
    struct queue_move record;
    struct dead_letter_origin origin;
    bool announced;
    uint64_t place;
};

static enum walrus_code announce(uint64_t sequence, uint64_t time_ns, void *context, struct walrus_error *error)
{
    struct move *move = context;
    move->record.target_sequence = sequence;
    move->record.target_time_ns = time_ns + SABOTAGED(move_unannounced);
    enum walrus_code code = queue_file_begin_move(move->file, move->stream, &move->record, &move->place, error);
    move->announced = code == WALRUS_OK;
    return code;
}

static enum walrus_code append_copy(struct move *move, struct walrus_topic *target, const struct walrus_entry *entry,
                                    struct walrus_error *error)
{
    move->record = (struct queue_move){
        .sequence = entry->sequence, .target_id = target->id, .payload_crc = crc32c(0, entry->data, entry->length)};
    struct walrus_slice metadata = metadata_before(entry->data);
    uint8_t *labeled = NULL;
    if (!target->log->is_replica || atomic_load(&target->log->replica_labels_dead_letters)) {
        labeled = malloc(WALRUS_METADATA_BUFFER_BYTES);
        if (!labeled)
            return error_system(error, -ENOMEM, "add the headers");
        metadata = (struct walrus_slice){labeled, metadata_of_dead_letter(metadata, &move->origin, labeled)};
    }
    enum walrus_code code = topic_append_announced(target, (struct walrus_slice){entry->data, entry->length}, metadata,
                                                   announce, move, error);
    free(labeled);
    /* After a failed sync the copy may still appear, so the next open has to decide. */
    if (code == WALRUS_OK)
        queue_file_commit_move(move->file, move->stream, entry->sequence, move->place);
    else if (move->announced && !atomic_load(&target->refuses))
        queue_file_abandon_move(move->file);
    return code;
}

/* The move is durable already. This only lets retention and the lag follow. */
static void advance_slot_locked(struct walrus_cursor *handle)
{
    struct checkpoint_step step = {.consistency = cursor_consistency(handle)};
    for (bool again = true; again;) {
        step.before = step.after = group_cursor_low_locked(handle->shared);
        (void)checkpoint_step_locked(handle->shared, &step, &again, NULL);
    }
}

/* Gives up the lock for the append. On failure the entry passes to `fallback`. */
static enum walrus_code move_locked(struct walrus_cursor *handle, uint64_t sequence, struct walrus_topic *target,
                                    const char *reason, const struct claim_terms *fallback, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    struct outstanding *set = &cursor->claims.outstanding;
    struct walrus_position position = {.sequence = sequence};
    struct walrus_entries entries = {0};
    enum walrus_code code = topic_read_entries(cursor->topic, &position, &one_entry, &entries, error);
    if (code == WALRUS_OK)
        code = checkpoint_ready_data(cursor, sequence + 1, error);
    if (code == WALRUS_OK)
        code = queue_state_begin_locked(cursor, error);
    if (code == WALRUS_OK && !outstanding_cut(set, sequence, sequence + 1))
        code = group_cursor_no_memory(cursor->topic, error);
    if (code == WALRUS_OK) {
        struct move move = {.file = &log_groups(cursor->topic->log)->queue, .stream = cursor->checkpoint.stream};
        move.origin = (struct dead_letter_origin){.topic = cursor->topic->name,
                                                  .group = cursor->group->name,
                                                  .sequence = sequence,
                                                  .deliveries = outstanding_from(set, sequence)->deliveries,
                                                  .reason = reason};
        struct holder mover = {0};
        struct claim_terms moving = {&mover, NO_LEASE, .taken_ns = group_cursor_clock_ns(cursor->topic->log)};
        outstanding_pass(set, sequence, sequence + 1, &moving);
        cursor->checkpoint.moves++;
        group_cursor_unlock(cursor);
        code = append_copy(&move, target, &entries.items[0], error);
        pthread_mutex_lock(&cursor->lock);
        cursor->checkpoint.moves--;
        pthread_cond_broadcast(&cursor->checkpoint.ended);
        if (code == WALRUS_OK) {
            outstanding_remove(set, sequence, sequence + 1);
            cursor->queue.dead_letters++;
            cursor->queue.totals_changed = true;
        } else {
            outstanding_pass(set, sequence, sequence + 1, fallback);
        }
        cursor_worker_note_leases(cursor);
    }
    if (code == WALRUS_OK)
        advance_slot_locked(handle);
    walrus_entries_free(&entries);
    return error_prefix(error, code, "move entry %" PRIu64 " of '%s' to the dead-letter topic '%s'", sequence,
                        cursor->topic->name, target->name);
}

/* Waits, perhaps without the lock, until a move can start. */
static enum walrus_code prepare_locked(struct group_cursor *cursor, struct walrus_error *error)
{
    while (!queue_state_ready_locked(cursor))
        ;
    group_cursor_expire_locked(cursor);
    group_cursor_settle_locked(cursor);
    return group_cursor_check_locked(cursor, error);
}

static bool find_exhausted_locked(const struct group_cursor *cursor, const struct exhausted_jobs *jobs,
                                  uint64_t *sequence)
{
    const struct outstanding_range *range;
    for (uint64_t at = jobs->first; at < jobs->end; at = range->end) {
        range = outstanding_from(&cursor->claims.outstanding, at);
        if (!range || range->first >= jobs->end)
            break;
        if (range->available && range->deliveries >= jobs->max_deliveries) {
            *sequence = max_u64(range->first, at);
            return true;
        }
    }
    return false;
}

bool dead_letter_is_due(struct walrus_cursor *handle, const struct exhausted_jobs *jobs)
{
    uint64_t sequence;
    pthread_mutex_lock(&handle->shared->lock);
    group_cursor_settle_locked(handle->shared);
    bool due = find_exhausted_locked(handle->shared, jobs, &sequence);
    pthread_mutex_unlock(&handle->shared->lock);
    return due;
}

enum walrus_code dead_letter_move_exhausted(struct walrus_cursor *handle, const struct exhausted_jobs *jobs,
                                            struct walrus_topic *target, uint64_t *moved, struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    struct exhausted_jobs rest = *jobs;
    enum walrus_code code;
    pthread_mutex_lock(&cursor->lock);
    while ((code = prepare_locked(cursor, error)) == WALRUS_OK && find_exhausted_locked(cursor, &rest, &rest.first)) {
        code = move_locked(handle, rest.first, target, "max-deliveries", &CLAIM_NONE, error);
        if (code != WALRUS_OK)
            break;
        (*moved)++;
    }
    group_cursor_unlock(cursor);
    return code;
}

enum walrus_code dead_letter_move_held(struct walrus_cursor *handle, uint64_t sequence, struct walrus_topic *target,
                                       struct walrus_error *error)
{
    struct group_cursor *cursor = handle->shared;
    pthread_mutex_lock(&cursor->lock);
    enum walrus_code code = prepare_locked(cursor, error);
    if (code == WALRUS_OK)
        code = cursor_check_held_locked(handle, sequence, 1, error);
    if (code == WALRUS_OK) {
        const struct outstanding_range *range = outstanding_from(&cursor->claims.outstanding, sequence);
        struct claim_terms held = {.holder = &handle->holder,
                                   .lease_end_ns = range->available ? 1 : range->lease_end_ns, /* 1: long over */
                                   .taken_ns = range->taken_ns,
                                   .revocable = range->revocable};
        code = move_locked(handle, sequence, target, "rejected", &held, error);
    }
    group_cursor_unlock(cursor);
    return code;
}

/* ---- recovery ---- */

struct search {
    const struct queue_move *move;
    bool found;
};

static enum walrus_code search_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct search *search = context;
    const struct queue_move *move = search->move;
    struct walrus_position position = {.sequence = move->target_sequence};
    struct walrus_entries entries = {0};
    if (topic->id != move->target_id)
        return WALRUS_OK;
    enum walrus_code code = topic_read_entries(topic, &position, &one_entry, &entries, error);
    const struct walrus_entry *copy = code == WALRUS_OK && entries.count > 0 ? &entries.items[0] : NULL;
    search->found = copy && copy->sequence == move->target_sequence && copy->time_ns == move->target_time_ns &&
                    crc32c(0, copy->data, copy->length) == move->payload_crc;
    walrus_entries_free(&entries);
    /* Without proof of the copy the entry stays in the queue. */
    return code == WALRUS_E_RANGE || code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
}

enum walrus_code dead_letter_find_copy(struct walrus_log *log, const struct queue_move *move, bool *found,
                                       struct walrus_error *error)
{
    struct search search = {.move = move};
    enum walrus_code code = topic_table_each(&log->names, search_topic, &search, error);
    *found = search.found;
    return code;
}
