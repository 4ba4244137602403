/*
 * evidence.c - an append is recognized by its time, and a change of a name by what the name stands for.
 *
 * An append is atomic, so its first entry decides. That entry has the time of the stamp, which no other append has. If
 * another writer came first with a later time, it has exactly the time of the entry before it. A batch across topics
 * takes the latest time of them all. The entry must also have the described length and checksum.
 */
#include "service/remote/gateway/evidence.h"

#include <errno.h>
#include <sys/param.h>

#include <isa-l/crc64.h>

#define CHECKED_BYTES ((size_t)4096) /* of the first entry */

static uint64_t checksum(const void *data, size_t length)
{
    return crc64_ecma_refl(length, data, MIN(length, CHECKED_BYTES));
}

static bool creates(enum mutation_kind kind)
{
    return kind == MUTATION_TOPIC_CREATE || kind == MUTATION_NAMESPACE_CREATE || kind == MUTATION_GROUP_CREATE ||
           kind == MUTATION_TOPIC_RESTORE;
}

static bool deletes(enum mutation_kind kind)
{
    return kind == MUTATION_TOPIC_DELETE || kind == MUTATION_TOPIC_UNLINK || kind == MUTATION_NAMESPACE_REMOVE ||
           kind == MUTATION_GROUP_DELETE;
}

/* 0 if the name stands for nothing. */
static uint64_t id_of(struct service *service, enum mutation_kind kind, const char *name)
{
    struct walrus_group_info group;
    struct walrus_node node;
    if (kind == MUTATION_GROUP_CREATE || kind == MUTATION_GROUP_DELETE)
        return service_group_find(service, name, &group, NULL) == WALRUS_OK ? group.id : 0;
    return service_lookup(service, name, &node, NULL) == WALRUS_OK ? node.id : 0;
}

/* For each run of entries to one topic: its name, id and end, the number of entries, and the first one's checksum. */
static void describe_run(struct service_topic *topic, uint64_t count, struct walrus_slice first, struct buffer *to)
{
    struct walrus_topic_info info = {0};
    (void)service_topic_info(topic, &info, NULL);
    row_put_text(to, topic->name);
    wire_put_number(to, topic->id);
    wire_put_number(to, info.next_sequence);
    wire_put_number(to, count);
    wire_put_number(to, checksum(first.data, first.length));
}

void evidence_describe(struct service *service, const struct mutation *change, struct buffer *to)
{
    bool restores_as = change->kind == MUTATION_TOPIC_RESTORE && change->other_name != NULL;
    const char *name = restores_as ? change->other_name : change->name;
    if ((creates(change->kind) || deletes(change->kind)) && name != NULL) {
        wire_put_number(to, change->kind);
        row_put_text(to, name);
        wire_put_number(to, id_of(service, change->kind, name));
    }
    if ((operation_of(change->kind)->results & RESULT_RECEIPTS) == 0 || change->count == 0)
        return;
    wire_put_number(to, change->kind);
    wire_put_number(to, change->stamp.time_ns);
    if (change->kind == MUTATION_APPEND)
        describe_run(change->topic, 1, change->slices[0], to);
    for (size_t first = 0, end = 0; change->kind == MUTATION_APPEND_TOPICS && first < change->count; first = end) {
        const struct service_batch_entry *entry = &change->batch[first];
        while (end < change->count && change->batch[end].topic == entry->topic)
            end++;
        describe_run(entry->topic, end - first, (struct walrus_slice){entry->data, entry->length}, to);
    }
}

/* ---- after the crash ---- */

enum trace { TRACE_ABSENT, TRACE_FOUND, TRACE_UNKNOWN };

struct run {
    const char *name;
    uint64_t id;
    uint64_t start;
    uint64_t count;
    uint64_t checksum;
    bool is_alone; /* the append has no other run */
};

static struct run get_run(struct wire_reader *from)
{
    struct run run = {.name = row_get_text(from)};
    run.id = wire_number(from);
    run.start = wire_number(from);
    run.count = wire_number(from);
    run.checksum = wire_number(from);
    return run;
}

/* Finds the sequence of the run's first entry. */
static enum trace search(struct service_topic *topic, const struct run *run, uint64_t time_ns, uint64_t *sequence)
{
    const struct walrus_read_limits limits = {.max_bytes = (size_t)1 << 20};
    struct walrus_entries entries = {0};
    struct walrus_position position;
    uint64_t before_ns = 0;
    enum trace trace = TRACE_ABSENT;
    if ((run->start == 0 || service_seek_sequence(topic, run->start - 1, &position, NULL) != WALRUS_OK) &&
        service_seek_sequence(topic, run->start, &position, NULL) != WALRUS_OK)
        return TRACE_UNKNOWN;
    do {
        if (service_read_entries(topic, &position, &limits, &entries, NULL) != WALRUS_OK)
            trace = TRACE_UNKNOWN;
        for (size_t i = 0; i < entries.count && trace == TRACE_ABSENT; i++) {
            const struct walrus_entry *entry = &entries.items[i];
            bool has_time = entry->time_ns == time_ns ||
                            (entry->time_ns > time_ns && (entry->time_ns == before_ns || !run->is_alone));
            if (entry->sequence >= run->start && has_time && checksum(entry->data, entry->length) == run->checksum)
                trace = TRACE_FOUND;
            *sequence = entry->sequence;
            before_ns = entry->time_ns;
        }
    } while (trace == TRACE_ABSENT && entries.count > 0);
    walrus_entries_free(&entries);
    return trace;
}

/* A batch's entries to one topic are consecutive, so a later run follows the first one of its topic. */
static enum trace find_run(struct service *service, struct wire_reader runs, const uint8_t *end, const struct run *run,
                           uint64_t time_ns, struct buffer *reply)
{
    struct service_topic *topic = NULL;
    struct walrus_position position;
    struct run first = *run;
    uint64_t before = 0;
    uint64_t sequence = 0;
    while (runs.at < end && !runs.failed) {
        struct run earlier = get_run(&runs);
        first = earlier.id == run->id && before == 0 ? earlier : first;
        before += earlier.id == run->id ? earlier.count : 0;
    }
    bool is_open = service_topic_open(service, run->name, 0, NULL, &topic, NULL) == WALRUS_OK;
    enum trace trace = is_open && topic->id == run->id ? search(topic, &first, time_ns, &sequence) : TRACE_UNKNOWN;
    for (uint64_t i = 0; trace == TRACE_FOUND && i < run->count; i++) {
        if (service_seek_sequence(topic, sequence + before + i, &position, NULL) == WALRUS_OK)
            row_put(reply, &row_receipt, &(struct walrus_receipt){position.sequence, position.offset});
        else
            trace = TRACE_UNKNOWN;
    }
    if (is_open)
        service_topic_close(topic);
    return trace;
}

static enum trace find_append(struct service *service, struct wire_reader from, struct buffer *reply)
{
    uint64_t time_ns = wire_number(&from);
    const struct wire_reader runs = from;
    enum trace trace = TRACE_FOUND;
    while (from.left > 0 && !from.failed && trace == TRACE_FOUND) {
        const uint8_t *start = from.at;
        struct run run = get_run(&from);
        run.is_alone = start == runs.at && from.left == 0;
        trace = find_run(service, runs, start, &run, time_ns, reply);
        if (trace == TRACE_ABSENT && start != runs.at)
            trace = TRACE_UNKNOWN;
    }
    return trace;
}

static int clear_if_listed(const struct walrus_deleted_topic *topic, void *id)
{
    *(uint64_t *)id = topic->id == *(uint64_t *)id ? 0 : *(uint64_t *)id;
    return *(uint64_t *)id == 0;
}

static enum trace find_name(struct service *service, enum mutation_kind kind, struct wire_reader from,
                            struct buffer *reply)
{
    const char *name = row_get_text(&from);
    uint64_t before = wire_number(&from);
    uint64_t now = id_of(service, kind, name);
    if (creates(kind) ? before != 0 || now == 0 : before == 0 || now == before)
        return TRACE_ABSENT;
    if (kind == MUTATION_TOPIC_CREATE)
        wire_put_number(reply, now);
    if (kind == MUTATION_TOPIC_UNLINK) {
        (void)service_deleted_list(service, clear_if_listed, &before, NULL);
        wire_put_number(reply, before == 0);
    }
    return TRACE_FOUND;
}

bool evidence_find(struct service *service, struct wire_reader description, enum walrus_code *code,
                   struct buffer *reply)
{
    struct walrus_error error = {0};
    enum mutation_kind kind = (enum mutation_kind)wire_number(&description);
    enum trace trace = creates(kind) || deletes(kind) ? find_name(service, kind, description, reply)
                                                      : find_append(service, description, reply);
    *code = WALRUS_OK;
    if (trace == TRACE_UNKNOWN) {
        *code = service_fail(&error, WALRUS_E_IO, EIO, "the server stopped during this append; its outcome is unknown");
        buffer_clear(reply);
        row_put(reply, &row_error, &error);
    }
    return trace != TRACE_ABSENT;
}
