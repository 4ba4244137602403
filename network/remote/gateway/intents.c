/*
 * intents.c - an append is recognized by its place in the log, and a change of a name by what the name stands for.
 *
 * The engine announces an append's sequence and time while no other writer can append to its topics. An append is
 * atomic, so the entry with that sequence decides: it has that time only if it belongs to the append. Its content does
 * not matter, and the log stores nothing extra.
 */
#include "network/remote/gateway/intents.h"

#include <errno.h>
#include <stdio.h>

/* In the place of a mutation's kind. Version 0.2.2 stored the append's own kind, and no place. */
#define PLACED_APPEND 0U

enum trace { TRACE_ABSENT, TRACE_FOUND, TRACE_UNKNOWN };

/* ---- names ---- */

static bool creates(enum mutation_kind kind)
{
    return kind == MUTATION_TOPIC_CREATE || kind == MUTATION_NAMESPACE_CREATE || kind == MUTATION_GROUP_CREATE ||
           kind == MUTATION_TOPIC_RESTORE || mutation_renames(kind);
}

/* A split takes the name away from its topic too. */
static bool deletes(enum mutation_kind kind)
{
    return kind == MUTATION_TOPIC_DELETE || kind == MUTATION_TOPIC_UNLINK || kind == MUTATION_NAMESPACE_REMOVE ||
           kind == MUTATION_GROUP_DELETE || kind == MUTATION_TOPIC_SPLIT;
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

struct deleted_topic {
    uint64_t id;
    bool is_listed;
    char name[WALRUS_NAME_MAX + 1];
};

static int copy_if_wanted(const struct walrus_deleted_topic *topic, void *context)
{
    struct deleted_topic *wanted = context;
    if (topic->id != wanted->id)
        return 0;
    wanted->is_listed = true;
    (void)snprintf(wanted->name, sizeof wanted->name, "%s", topic->name);
    return 1;
}

/* False unless the topic with this id can be restored. */
static bool find_deleted(struct service *service, uint64_t id, struct deleted_topic *topic)
{
    *topic = (struct deleted_topic){.id = id};
    (void)service_deleted_list(service, copy_if_wanted, topic, NULL);
    return topic->is_listed;
}

void intent_put_name(struct service *service, const struct mutation *change, struct buffer *to)
{
    struct deleted_topic deleted;
    const char *name = change->name;
    if (operation_of(change->kind)->heard_as == CHANGE_MOVE && change->other_name != NULL)
        name = change->other_name;
    else if (change->kind == MUTATION_TOPIC_RESTORE && name == NULL && find_deleted(service, change->id, &deleted))
        name = deleted.name;

    if ((creates(change->kind) || deletes(change->kind)) && name != NULL) {
        wire_put_number(to, change->kind);
        row_put_text(to, name);
        wire_put_number(to, id_of(service, change->kind, name));
    }
}

static enum trace find_name(struct service *service, enum mutation_kind kind, struct wire_reader from,
                            struct buffer *reply)
{
    const char *name = row_get_text(&from);
    uint64_t before = wire_number(&from);
    uint64_t now = id_of(service, kind, name);
    const bool replaces = kind == MUTATION_TOPIC_REPLACE;
    if (now == before || (creates(kind) ? now == 0 || (before != 0 && !replaces) : before == 0))
        return TRACE_ABSENT;
    if (kind == MUTATION_TOPIC_CREATE)
        wire_put_number(reply, now);
    if (kind == MUTATION_TOPIC_UNLINK || replaces) {
        struct deleted_topic deleted;
        wire_put_number(reply, find_deleted(service, before, &deleted));
    }
    return TRACE_FOUND;
}

/* ---- appends ---- */

/* A run is a number of receipts for consecutive entries of one topic. */
static void put_run(const struct service_topic *topic, uint64_t count, struct buffer *to)
{
    wire_put_number(to, count);
    wire_put_number(to, topic->id);
    row_put_text(to, topic->name);
}

void intent_put_append(const struct mutation *change, uint64_t time_ns, struct buffer *to)
{
    wire_put_number(to, PLACED_APPEND);
    wire_put_number(to, time_ns);
    row_put_text(to, ""); /* the name, which only records of the older form use */
    if (change->kind == MUTATION_APPEND)
        put_run(change->topic, 1, to);
    for (size_t first = 0, end = 0; change->kind == MUTATION_APPEND_TOPICS && first < change->count; first = end) {
        while (end < change->count && change->batch[end].topic == change->batch[first].topic)
            end++;
        put_run(change->batch[first].topic, end - first, to);
    }
    wire_put_number(to, 0);
}

void intent_put_place(const struct walrus_append_place *place, struct buffer *to)
{
    wire_put_number(to, place->topic_id);
    wire_put_number(to, place->sequence);
}

struct run {
    uint64_t count; /* 0 ends the list */
    uint64_t id;
    const char *name;
};

static struct run get_run(struct wire_reader *from)
{
    struct run run = {.count = wire_number(from)};
    if (run.count != 0) {
        run.id = wire_number(from);
        run.name = row_get_text(from);
    }
    return from->failed ? (struct run){0} : run;
}

/* Gives the sequence of the run's first entry, and moves its topic's place behind the run. */
static bool take_place(struct buffer *places, const struct run *run, uint64_t *sequence)
{
    const size_t place_bytes = 2 * sizeof(uint64_t);
    for (size_t at = 0; at + place_bytes <= places->length; at += place_bytes) {
        if (wire_load64(places->bytes + at) == run->id) {
            *sequence = wire_load64(places->bytes + at + sizeof(uint64_t));
            wire_store64(places->bytes + at + sizeof(uint64_t), *sequence + run->count);
            return true;
        }
    }
    return false;
}

static enum trace find_entry(struct service_topic *topic, uint64_t sequence, uint64_t time_ns)
{
    struct walrus_topic_info info;
    struct walrus_entries entries = {0};
    struct walrus_position position;
    enum trace trace = TRACE_UNKNOWN;
    if (service_topic_info(topic, &info, NULL) == WALRUS_OK && info.next_sequence <= sequence)
        return TRACE_ABSENT;
    if (service_seek_sequence(topic, sequence, &position, NULL) == WALRUS_OK &&
        service_read_entries(topic, &position, &(struct walrus_read_limits){.max_entries = 1}, &entries, NULL) ==
            WALRUS_OK &&
        entries.count > 0 && entries.items[0].sequence == sequence)
        trace = entries.items[0].time_ns == time_ns ? TRACE_FOUND : TRACE_ABSENT;
    walrus_entries_free(&entries);
    return trace;
}

static enum trace find_plain_run(struct service_topic *topic, const struct run *run, uint64_t sequence,
                                 uint64_t time_ns, struct buffer *reply)
{
    struct walrus_position position;
    enum trace trace = find_entry(topic, sequence, time_ns);
    /* The client may have asked for a sync, which the crash has prevented. */
    if (trace == TRACE_FOUND && service_topic_sync(topic, NULL) != WALRUS_OK)
        trace = TRACE_UNKNOWN;
    for (uint64_t i = 0; trace == TRACE_FOUND && i < run->count; i++) {
        if (service_seek_sequence(topic, sequence + i, &position, NULL) == WALRUS_OK)
            row_put(reply, &row_receipt, &(struct walrus_receipt){position.sequence, position.offset});
        else
            trace = TRACE_UNKNOWN;
    }
    return trace;
}

/* Repeats have no entries, so the receipts of a unique topic cannot be found again. `is_placed`: it was to get some. */
static enum trace find_unique_run(struct service_topic *topic, const struct run *run, bool is_placed, uint64_t sequence,
                                  uint64_t time_ns, struct buffer *reply)
{
    enum trace trace = is_placed ? find_entry(topic, sequence, time_ns) : TRACE_FOUND;
    if (trace == TRACE_FOUND && service_topic_sync(topic, NULL) != WALRUS_OK)
        trace = TRACE_UNKNOWN;
    for (uint64_t i = 0; trace == TRACE_FOUND && i < run->count; i++)
        row_put(reply, &row_receipt, &(struct walrus_receipt){WALRUS_NOWHERE, WALRUS_NOWHERE});
    return trace;
}

/* `*is_proven` is set once an entry of the append has been found. */
static enum trace find_run(struct service *service, const struct run *run, struct buffer *places, uint64_t time_ns,
                           bool *is_proven, struct buffer *reply)
{
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    uint64_t sequence = 0;
    enum trace trace = TRACE_UNKNOWN;
    const struct topic_identity wanted = {run->id, .name = run->name};
    if (service_topic_reopen(service, &wanted, &topic, READ_FRESH, NULL) != WALRUS_OK)
        return TRACE_UNKNOWN;
    const bool is_placed = take_place(places, run, &sequence);
    if (service_topic_info(topic, &info, NULL) == WALRUS_OK && info.is_unique)
        trace = find_unique_run(topic, run, is_placed && !*is_proven, sequence, time_ns, reply);
    else if (is_placed)
        trace = find_plain_run(topic, run, sequence, time_ns, reply);
    service_topic_close(topic);
    if (trace == TRACE_ABSENT && *is_proven)
        return TRACE_UNKNOWN;
    *is_proven |= is_placed && trace == TRACE_FOUND;
    return trace;
}

static enum trace find_append(struct service *service, struct wire_reader runs, struct buffer *reply)
{
    struct buffer places = {0};
    uint64_t time_ns = wire_number(&runs);
    (void)row_get_text(&runs);
    struct wire_reader rest = runs;
    while (get_run(&rest).count != 0) {
    }
    if (rest.failed || rest.left == 0)
        return TRACE_UNKNOWN;
    buffer_append(&places, rest.at, rest.left);
    enum trace trace = TRACE_FOUND;
    bool is_proven = false;
    for (struct run run; trace == TRACE_FOUND && (run = get_run(&runs)).count != 0;)
        trace = find_run(service, &run, &places, time_ns, &is_proven, reply);
    buffer_free(&places);
    return trace;
}

bool intent_settle(struct service *service, struct wire_reader intent, enum walrus_code *code, struct buffer *reply)
{
    struct walrus_error error = {0};
    enum trace trace = TRACE_UNKNOWN;
    uint64_t kind = wire_number(&intent);
    if (kind == PLACED_APPEND)
        trace = find_append(service, intent, reply);
    else if (creates((enum mutation_kind)kind) || deletes((enum mutation_kind)kind))
        trace = find_name(service, (enum mutation_kind)kind, intent, reply);
    *code = WALRUS_OK;
    if (trace == TRACE_UNKNOWN) {
        *code = service_fail(&error, WALRUS_E_IO, EIO, "the server stopped during this append; its outcome is unknown");
        buffer_clear(reply);
        row_put(reply, &row_error, &error);
    }
    return trace != TRACE_ABSENT;
}
