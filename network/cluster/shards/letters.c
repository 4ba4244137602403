#include "network/cluster/shards/letters.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <walrus/walrus_calls.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_replica.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/base/invariant.h"
#include "service/base/wire.h"
#include "service/core/broker.h"
#include "service/request/permission.h"

#define GROUP_HEADER "walrus.group"
#define WINDOW 5          /* the batches of a producer that a topic remembers */
#define SPARE_LANE WINDOW /* letters use lane 0, and results those below WINDOW */
#define NUMBER_MASK UINT32_C(0x7fffffff)
#define READ_BYTES ((size_t)1 << 20)
#define HOUR_NS (UINT64_C(3600) * 1000 * 1000 * 1000)
#define OLD_NS (12 * HOUR_NS)  /* well below the day for which a producer is remembered */
#define CLOCK_SLACK_NS HOUR_NS /* between the clocks of two shards */

static bool has_results(const struct walrus_letter *letter)
{
    return (int)letter->framing == WALRUS_LETTER_OF_RESULTS;
}

static bool are_equal(struct walrus_slice a, struct walrus_slice b)
{
    return a.length == b.length && (a.length == 0 || memcmp(a.data, b.data, a.length) == 0);
}

/* ---- the target ---- */

struct target {
    struct service_topic *topic;
    struct walrus_attributes path[WALRUS_NAME_MAX / 2];
    size_t depth;
};

static enum walrus_code find_path(struct service *router, const char *name, struct target *target,
                                  struct walrus_error *error)
{
    char above[WALRUS_NAME_MAX + 1];
    target->depth = 0;
    for (const char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        struct walrus_node node;
        (void)snprintf(above, sizeof above, "%.*s", (int)(slash - name), name);
        enum walrus_code code = service_lookup_current(router, above, &node, error);
        if (code != WALRUS_OK)
            return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
        target->path[target->depth++] = node.attributes;
    }
    return WALRUS_OK;
}

/* A letter names its target for good, so it follows a split. Only that gives a namespace its topic's creation time. */
static enum walrus_code follow_split(struct service *router, const char *name, struct target *target,
                                     struct walrus_error *error)
{
    char first[WALRUS_NAME_MAX + 1];
    struct walrus_node above;
    struct walrus_node node;
    if (service_lookup_current(router, name, &above, NULL) != WALRUS_OK || above.partitions == 0 ||
        service_lookup_current(router, split_topic_name(name, first), &node, NULL) != WALRUS_OK ||
        node.created_ns != above.created_ns)
        return WALRUS_E_NOT_TOPIC;
    enum walrus_code code = find_path(router, first, target, error);
    return code == WALRUS_OK ? service_topic_open(router, first, 0, NULL, &target->topic, error) : code;
}

/* A new topic is root's if only the settings of root's group have allowed it. See is_for_root() in the engine. */
static enum walrus_code reserve_for_root(struct service *router, const struct walrus_letter *letter,
                                         struct walrus_attributes *attributes, struct walrus_error *error)
{
    char group[WALRUS_NAME_MAX + 1] = "";
    uint32_t queue[3]; /* its mode, uid and gid, with which the envelope begins */
    struct walrus_field field;
    struct group_rules rules;
    bool is_allowed = false;
    memcpy(queue, letter->readers.data, sizeof queue);
    const struct user owner = {.uid = le32toh(queue[1]), .gid = le32toh(queue[2])};
    const struct permission_scope scope = {router, router, READ_FRESH};
    enum walrus_code code = permission_may_append(scope, &owner, letter->target, &is_allowed, error);
    if (code != WALRUS_OK || is_allowed)
        return code;
    for (struct walrus_slice rest = letter->metadata; walrus_metadata_next(&rest, &field);) {
        if (field.kind == WALRUS_FIELD_HEADER &&
            are_equal(field.name, (struct walrus_slice){GROUP_HEADER, strlen(GROUP_HEADER)}))
            (void)snprintf(group, sizeof group, "%.*s", (int)field.value.length, (const char *)field.value.data);
    }
    code = service_group_get_rules(router, group, GROUP_RULES_QUEUE | RULE_BIT(GROUP_OWNER), &rules, READ_FRESH, error);
    if (code == WALRUS_OK && rules.owner == 0 && strcmp(rules.queue.dead_letter, letter->target) == 0)
        *attributes = (struct walrus_attributes){.mode = 0600};
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code; /* the group was removed meanwhile */
}

static enum walrus_code open_target(struct service *router, const struct walrus_letter *letter, struct target *target,
                                    struct walrus_error *error)
{
    struct walrus_topic_settings settings = {.framing = letter->framing};
    if (target->topic != NULL && strcmp(service_topic_name(target->topic), letter->target) == 0 &&
        !service_topic_has_lost_name(target->topic))
        return WALRUS_OK;
    service_topic_close(target->topic);
    target->topic = NULL;
    enum walrus_code code = find_path(router, letter->target, target, error);
    if (code == WALRUS_OK)
        code = walrus_letter_admit(letter, target->path, target->depth, true, &settings.attributes, error);
    /* Neither the way back nor a result creates a topic. */
    const bool may_create = !walrus_metadata_is_redriven(letter->metadata) && !has_results(letter);
    if (code == WALRUS_OK && may_create)
        code = reserve_for_root(router, letter, &settings.attributes, error);
    if (code == WALRUS_OK && may_create)
        code = service_topic_open(router, letter->target, WALRUS_CREATE | WALRUS_CREATE_PARENTS, &settings,
                                  &target->topic, error);
    else if (code == WALRUS_OK)
        code = service_topic_open(router, letter->target, 0, NULL, &target->topic, error);
    return code == WALRUS_E_NOT_TOPIC ? follow_split(router, letter->target, target, error) : code;
}

static bool is_equal(const struct walrus_entry *entry, struct walrus_slice payload, struct walrus_slice metadata)
{
    return are_equal(walrus_entry_metadata(entry), metadata) &&
           are_equal((struct walrus_slice){entry->data, entry->length}, payload);
}

/* The headers of a dead letter name its topic, group and sequence, so an equal entry is its copy. */
static bool is_copy(const struct walrus_entry *other, const struct walrus_entry *entry,
                    const struct walrus_letter *letter)
{
    return is_equal(other, (struct walrus_slice){entry->data, entry->length}, letter->metadata);
}

static enum walrus_code find_copy(struct service_topic *target, const struct walrus_entry *entry,
                                  const struct walrus_letter *letter, bool *is_found, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES};
    struct walrus_entries read = {0};
    struct walrus_position position;
    enum walrus_code code = service_seek_time(target, entry->time_ns - CLOCK_SLACK_NS, &position, error);
    while (code == WALRUS_OK && !*is_found &&
           (code = service_read_entries(target, &position, &limits, &read, error)) == WALRUS_OK && read.count > 0) {
        for (const struct walrus_entry *other = read.items; other < read.items + read.count; other++)
            *is_found |= is_copy(other, entry, letter);
    }
    walrus_entries_free(&read);
    return code;
}

/* ---- forwarding ---- */

struct round {
    struct service_topic *transit;
    struct letter_source source;
    struct service *router;
    struct letter_line *line;
    struct walrus_topic_info info; /* of `transit`, at the beginning */
    struct target target;
    size_t arrived_count; /* of the letters that the target is known to have */
};

/* Compares the batch with the entries that its receipt names. WALRUS_E_RANGE if one of those was freed. */
static enum walrus_code compare_batch(const struct service_batch *batch, bool *differs, struct walrus_error *error)
{
    struct walrus_entries read = {0};
    struct walrus_position position;
    enum walrus_code code = service_seek_sequence(batch->topic, batch->receipt.sequence, &position, error);
    for (size_t done = 0; code == WALRUS_OK && !*differs && done < batch->count; done += read.count) {
        const struct walrus_read_limits limits = {.max_bytes = READ_BYTES, .max_entries = batch->count - done};
        code = service_read_entries(batch->topic, &position, &limits, &read, error);
        if (code == WALRUS_OK && (read.count == 0 || read.items->sequence != batch->receipt.sequence + done))
            code = WALRUS_E_RANGE;
        for (size_t i = 0; code == WALRUS_OK && i < read.count; i++)
            *differs |= !is_equal(&read.items[i], batch->entries[done + i], batch->metadata[done + i]);
    }
    walrus_entries_free(&read);
    return code;
}

/*
 * The target has taken the batch of letter `sequence` for a repeat. A shard that a restore or a recovery has set back
 * gives old numbers to new letters, so the trim would lose this one unless the receipt names its copy. No other shard
 * uses a number twice, so there an entry that was freed meanwhile was the copy.
 */
static enum walrus_code confirm_repeat(const struct round *round, const struct service_batch *batch, uint64_t sequence,
                                       struct walrus_error *error)
{
    bool may_differ = false;
    enum walrus_code code = compare_batch(batch, &may_differ, error);
    if (code == WALRUS_E_RANGE)
        code = round->source.was_set_back(round->source.context, &may_differ, error);
    if (code == WALRUS_OK && may_differ)
        code =
            service_fail(error, SERVICE_E_OUT_OF_ORDER, ERANGE, "an earlier letter had the number %" PRIu64, sequence);
    return code;
}

/*
 * A unique target's receipt for a batch with repeats names no entry, so it may be that of another list with this
 * number. After a setback the results therefore go again without numbers, and the target leaves out those that it has.
 */
static enum walrus_code confirm_by_ids(const struct round *round, const struct service_batch *batch,
                                       struct walrus_error *error)
{
    bool may_differ = false;
    enum walrus_code code = round->source.was_set_back(round->source.context, &may_differ, error);
    if (code != WALRUS_OK || !may_differ)
        return code;
    return service_append_with_metadata(batch->topic, batch->entries, batch->metadata, batch->count, WALRUS_DURABLE,
                                        NULL, error);
}

static uint64_t producer_id(const struct round *round, uint64_t lane)
{
    uint8_t identity[24];
    wire_store64(identity, round->info.id);
    wire_store64(identity + 8, round->info.created_ns);
    wire_store64(identity + 16, round->line->generation);
    return (crc64_sum(0, identity, sizeof identity) >> 1) ^ lane;
}

/*
 * A list takes a number for each of its results, so its sequence cannot be its number. It is the first batch of an
 * epoch instead. A target remembers one epoch of a producer, so WINDOW producers take turns.
 * Returns the memory of the batch, which the caller frees, or NULL.
 */
static struct walrus_slice *unpack_results(const struct round *round, const struct walrus_entry *entry,
                                           struct service_batch *batch)
{
    struct walrus_slice rest = {entry->data, entry->length};
    struct walrus_result result;
    size_t count = 0;
    for (struct walrus_slice uncounted = rest; walrus_letter_next_result(&uncounted, &result);)
        count++;
    struct walrus_slice *slices = reallocarray(NULL, 2 * count + 1, sizeof *slices);
    if (slices == NULL)
        return NULL;
    struct walrus_slice *metadata = slices + count;
    for (batch->count = 0; walrus_letter_next_result(&rest, &result);) {
        slices[batch->count] = result.payload;
        metadata[batch->count++] = result.metadata;
    }
    batch->entries = slices;
    batch->metadata = metadata;
    batch->producer = (struct service_producer){.id = producer_id(round, entry->sequence % WINDOW),
                                                .epoch = (uint32_t)(entry->sequence / WINDOW) & NUMBER_MASK};
    return slices;
}

static enum walrus_code send_batch(struct service_batch *batch, struct walrus_error *error)
{
    enum walrus_code code = service_batch_start(batch, error);
    return code == WALRUS_OK ? service_batch_complete(batch, error) : code;
}

/* A shard before level 5 refuses WALRUS_KEEP_REPEATS, but it has no unique topic either. */
static enum walrus_code send_letter(const struct round *round, struct service_batch *batch, struct walrus_error *error)
{
    batch->flags |= WALRUS_KEEP_REPEATS;
    enum walrus_code code = send_batch(batch, error);
    batch->flags &= ~WALRUS_KEEP_REPEATS;
    if (code == WALRUS_E_INVALID)
        code = send_batch(batch, error);
    if (code != WALRUS_OK || batch->receipt.sequence != WALRUS_REPEATED)
        return code;
    /*
     * The level and the topic have changed between the two calls, so the target has left the letter out and used up
     * its number. A spare producer sends it again. The next leader gets the same receipt, and so uses that one too.
     */
    batch->flags |= WALRUS_KEEP_REPEATS;
    batch->producer.id = producer_id(round, SPARE_LANE);
    return send_batch(batch, error);
}

/* `end` is the target's next sequence before the call. */
static enum walrus_code append_once(struct round *round, const struct walrus_entry *entry,
                                    const struct walrus_letter *letter, uint64_t end, struct walrus_error *error)
{
    struct service_batch batch = {
        .topic = round->target.topic,
        .entries = &(struct walrus_slice){entry->data, entry->length},
        .metadata = &letter->metadata,
        .count = 1,
        .flags = WALRUS_DURABLE,
        .has_producer = true,
        .producer = {.id = producer_id(round, 0), .first_number = (uint32_t)entry->sequence & NUMBER_MASK}};
    struct walrus_slice *slices = has_results(letter) ? unpack_results(round, entry, &batch) : NULL;
    if (has_results(letter) && slices == NULL)
        return service_fail_memory(error, "forward results");
    /* A shard before level 4 would give the job to all groups. It refuses this flag, so the job waits. */
    if (walrus_metadata_is_redriven(letter->metadata))
        batch.flags |= WALRUS_REDRIVEN;
    enum walrus_code code = has_results(letter) ? send_batch(&batch, error) : send_letter(round, &batch, error);
    /* The target refuses an empty id, but the job is finished. Storing the whole list loses nothing. */
    if (code == WALRUS_E_INVALID && has_results(letter)) {
        batch.flags |= WALRUS_KEEP_REPEATS;
        code = send_batch(&batch, error);
    }
    if (code == WALRUS_E_EXISTS && has_results(letter)) /* a later epoch, which is what a refused number means too */
        code = error->code = SERVICE_E_OUT_OF_ORDER;
    if (code == WALRUS_OK && batch.receipt.sequence == WALRUS_REPEATED)
        code = confirm_by_ids(round, &batch, error);
    else if (code == WALRUS_OK && batch.receipt.sequence < end)
        code = confirm_repeat(round, &batch, entry->sequence, error);
    free(slices);
    if (code == WALRUS_OK)
        round->arrived_count++;
    return code;
}

static enum walrus_code deliver(struct round *round, const struct walrus_entry *entry, struct walrus_error *error)
{
    struct target *target = &round->target;
    struct walrus_letter letter;
    struct walrus_topic_info info;
    bool is_there = false;
    if (!walrus_letter_read(entry, &letter))
        return service_fail(error, WALRUS_E_VERSION, EPROTO, "letter %" PRIu64 " has an unknown form", entry->sequence);
    memcpy(round->line->target, letter.target, sizeof letter.target);
    round->line->has_results = has_results(&letter);
    enum walrus_code code = open_target(round->router, &letter, target, error);
    if (code == WALRUS_OK)
        code = service_topic_info_current(target->topic, &info, error);
    if (code == WALRUS_OK)
        code = walrus_letter_admit(&letter, target->path, target->depth, false, &info.settings.attributes, error);
    /*
     * An earlier attempt or leader may have sent this letter. The target recognizes a repeat only while it remembers
     * the producer, so an old letter is searched for first. Otherwise it could arrive twice. An entry that equals a
     * result may be another one, so results are never searched for.
     */
    bool is_in_doubt = round->line->sure_sequence == 0 || round->line->sure_sequence != entry->sequence;
    if (code == WALRUS_OK && is_in_doubt && !has_results(&letter) && entry->time_ns + OLD_NS < realtime_ns())
        code = find_copy(target->topic, entry, &letter, &is_there, error);
    round->line->sure_sequence = 0;
    if (is_there)
        round->arrived_count++;
    if (code != WALRUS_OK || is_there)
        return code;
    /* A target that had forgotten the producer and lacked this letter lacks the later ones too. */
    code = append_once(round, entry, &letter, info.next_sequence, error);
    round->line->sure_sequence = code == WALRUS_OK && entry->time_ns + OLD_NS < realtime_ns() ? entry->sequence + 1 : 0;
    return code;
}

/* A refused number means that another node has gone on meanwhile, or else that one of the shards was set back. */
static void note_refusal(struct round *round)
{
    struct walrus_topic_info now;
    if (service_topic_info_current(round->transit, &now, NULL) == WALRUS_OK &&
        now.first_sequence == round->info.first_sequence)
        round->line->generation++;
}

/* Removes the letters before `end_sequence` from the transit topic. `letters` are those that the round has read. */
static enum walrus_code trim(const struct round *round, const struct walrus_entries *letters, uint64_t end_sequence,
                             struct walrus_error *error)
{
    /* Until a letter has arrived, the transit topic has its only copy. */
    INVARIANT(round->arrived_count > 0);
    INVARIANT(end_sequence == letters->items[round->arrived_count - 1].sequence + 1);
    /* After a crash the next leader sends these letters again, and the target recognizes only so many repeats. */
    INVARIANT(round->arrived_count <= WINDOW);
    return service_topic_trim(round->transit, end_sequence, error);
}

enum walrus_code letters_forward(struct service_topic *transit, struct letter_source source, struct service *router,
                                 struct letter_line *line, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES, .max_entries = WINDOW};
    struct round round = {transit, source, router, line};
    struct walrus_entries letters = {0};
    struct walrus_position position;
    struct walrus_error trim_error;
    size_t sent = 0;
    enum walrus_code code = service_topic_info_current(transit, &round.info, error);
    if (code == WALRUS_OK)
        code = service_seek_sequence(transit, round.info.first_sequence, &position, error);
    if (code == WALRUS_OK)
        code = service_read_entries(transit, &position, &limits, &letters, error);
    while (code == WALRUS_OK && sent < letters.count &&
           (code = deliver(&round, &letters.items[sent], error)) == WALRUS_OK)
        sent++;
    if (code == SERVICE_E_OUT_OF_ORDER && sent == 0 && round.target.topic != NULL)
        note_refusal(&round);
    enum walrus_code trimmed =
        sent > 0 ? trim(&round, &letters, letters.items[sent - 1].sequence + 1, &trim_error) : WALRUS_OK;
    if (code == WALRUS_OK && trimmed != WALRUS_OK) {
        code = trimmed;
        *error = trim_error;
    }
    service_topic_close(round.target.topic);
    walrus_entries_free(&letters);
    return code;
}

/* ---- what waits ---- */

static int keep_name(const struct walrus_node *node, void *names)
{
    if (strcmp(node->name, WALRUS_ANSWERS_TOPIC) == 0) /* they stay on their shard */
        return 0;
    buffer_append(names, WALRUS_TRANSIT_NAMESPACE "/", sizeof WALRUS_TRANSIT_NAMESPACE);
    buffer_append(names, node->name, strlen(node->name) + 1);
    return 0;
}

void letters_walk(struct service *replica, transit_visitor *visit, void *context)
{
    struct buffer names = {0};
    (void)service_list_with(replica, WALRUS_TRANSIT_NAMESPACE, keep_name, &names, READ_NO_WAIT, NULL);
    for (size_t at = 0; !names.failed && at < names.length; at += strlen((const char *)names.bytes + at) + 1) {
        struct service_topic *transit = NULL;
        struct walrus_topic_info info;
        const char *name = (const char *)names.bytes + at;
        if (service_topic_open_with(replica, name, 0, NULL, &transit, READ_NO_WAIT, NULL) == WALRUS_OK &&
            service_topic_info_with(transit, &info, READ_NO_WAIT, NULL) == WALRUS_OK)
            visit(transit, &info, context);
        service_topic_close(transit);
    }
    buffer_free(&names);
}

static void add_backlog(struct service_topic *transit, const struct walrus_topic_info *info, void *context)
{
    struct letter_backlog *backlog = context;
    struct walrus_entries first = {0};
    struct walrus_position position;
    backlog->count += info->next_sequence - info->first_sequence;
    if (service_seek_sequence_with(transit, info->first_sequence, &position, READ_NO_WAIT, NULL) == WALRUS_OK &&
        service_read_entries_with(transit, &position, &(struct walrus_read_limits){0}, &first, READ_NO_WAIT, NULL) ==
            WALRUS_OK &&
        first.count > 0 && (backlog->oldest_ns == 0 || first.items[0].time_ns < backlog->oldest_ns))
        backlog->oldest_ns = first.items[0].time_ns;
    walrus_entries_free(&first);
}

struct letter_backlog letters_backlog(struct service *replica)
{
    struct letter_backlog backlog = {0};
    letters_walk(replica, add_backlog, &backlog);
    return backlog;
}
