/*
 * One random sequence of encoded mutations gives the same results and the same state on two logs that differ in their
 * clocks, block sizes, sync policies and restarts. WALRUS_TEST_SEED repeats a run. An argument sets the number of runs.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <walrus/walrus_metadata.h>
#include <walrus/walrus_queue.h>

#include "replica.h"
#include "service/core/job_rules.h"
#include "service/core/mutation_codec.h"
#include "service/core/copy.h"
#include "service/core/result_list.h"
#include "support/random.h"

#define STEPS 1500
#define LEVEL_5_STEP 400
#define HOLDERS 5
#define BATCH_MAX 6
#define PAYLOAD_MAX 9000
#define COUNT_OF(array) (sizeof(array) / sizeof(array)[0])
#define PICK(array) ((array)[random_below(&random_source, COUNT_OF(array))])

static const char *const names[] = {"a", "a", "b", "b", "n/c", "n", "dead", ".invalid", "s", "s/0"};
static const char *const groups[] = {"default", "default", "g", "h"};

enum scenario {
    USUAL,
    SET_BACK, /* the clocks are set back by up to a minute now and then, and the run begins at level 4 */
    NO_TIME,
};

static struct random_source random_source;
static struct replica replicas[2];
static unsigned long runs = 2;
static unsigned successes[MUTATION_KIND_END];

/* What the sender of the mutations remembers. */
static struct {
    uint64_t time_ns;
    uint64_t last_number;
    uint64_t letters_number; /* of the last handle that was opened for a redrive */
    struct holder_id holders[HOLDERS];
    uint64_t last_taken[HOLDERS];
    size_t slot; /* the holder of the mutation at hand */
    struct service_topic topics[BATCH_MAX];
    struct walrus_slice slices[BATCH_MAX];
    struct service_batch_entry batch[BATCH_MAX];
    struct walrus_slice metadata[BATCH_MAX];
    uint8_t fields[BATCH_MAX][80];
    uint8_t noise[2 * PAYLOAD_MAX];
} sender;

static uint64_t below(uint64_t bound)
{
    return random_below(&random_source, bound);
}

/* ---- random mutations -------------------------------------------------------------------------------------------- */

/* Mostly a topic that exists; now and then one that has been replaced. Returns its next sequence. */
static uint64_t choose_topic(struct service_topic *topic)
{
    struct walrus_topic_info info = {.id = 9999};
    struct service_topic *open = NULL;
    for (int attempt = 0; attempt < 3 && open == NULL; attempt++) {
        topic->name = PICK(names);
        if (service_topic_open(replicas[0].service, topic->name, 0, NULL, &open, NULL) == WALRUS_OK)
            (void)service_topic_info(open, &info, NULL);
    }
    service_topic_close(open);
    topic->id = info.id - (below(40) == 0);
    return info.next_sequence;
}

/* One of a few keys, and now and then a due time, which may be malformed. */
static struct walrus_slice choose_metadata(uint8_t *room, size_t size)
{
    const struct walrus_field key = {WALRUS_FIELD_KEY, .value = {PICK(groups), 1}};
    char time[32];
    size_t length = 0;
    assert_int_equal(walrus_metadata_add(room, size, &length, &key, NULL), WALRUS_OK);
    if (below(4) == 0) {
        (void)snprintf(time, sizeof time, "%c%" PRIu64, below(20) == 0 ? '?' : '@',
                       sender.time_ns / 1000000000 + below(6));
        const struct walrus_field due = {WALRUS_FIELD_HEADER, .name = {WALRUS_NOT_BEFORE, strlen(WALRUS_NOT_BEFORE)},
                                         .value = {time, strlen(time)}};
        assert_int_equal(walrus_metadata_add(room, size, &length, &due, NULL), WALRUS_OK);
    }
    return (struct walrus_slice){room, length};
}

static void choose_entries(struct mutation *mutation)
{
    mutation->count = below(BATCH_MAX + 1);
    mutation->has_metadata = mutation->count > 0 && below(2) == 0;
    mutation->metadata = mutation->has_metadata ? sender.metadata : NULL;
    mutation->slices = sender.slices;
    mutation->batch = sender.batch;
    for (size_t i = 0; i < mutation->count; i++) {
        const uint8_t *data = sender.noise + below(PAYLOAD_MAX);
        size_t length = below(below(8) == 0 ? PAYLOAD_MAX : 100);
        if (below(3) == 0) { /* a unique topic may know it */
            data = sender.noise;
            length = below(4);
        }
        if (mutation->kind == MUTATION_APPEND_TOPICS)
            (void)choose_topic(&sender.topics[i]);
        sender.slices[i] = (struct walrus_slice){data, length};
        sender.batch[i] = (struct service_batch_entry){&sender.topics[i], data, length};
        sender.metadata[i] = choose_metadata(sender.fields[i], sizeof sender.fields[i]);
    }
}

static void choose_settings(struct mutation *mutation)
{
    static const struct walrus_retention retentions[] = {
        {WALRUS_RETAIN_CONSUMED, 0}, {WALRUS_RETAIN_ALL, 0}, {WALRUS_RETAIN_BYTES, 1}, {WALRUS_RETAIN_AGE, 1}};
    mutation->has_settings = true;
    mutation->settings.attributes.mode = (uint32_t)below(01000);
    mutation->settings.attributes.uid = (uint32_t)below(3);
    mutation->settings.framing = (enum walrus_framing)below(3);
    mutation->settings.retention = PICK(retentions);
    mutation->has_extras = below(3) == 0;
    if (mutation->has_extras) {
        mutation->retention_bytes = below(2);
        mutation->extras_version = below(8) == 0;
        mutation->annotation = PICK(names);
    }
}

static void choose_consistency(struct mutation *mutation)
{
    mutation->has_consistency = below(2) == 0;
    if (mutation->has_consistency && below(3) != 0)
        mutation->consistency = (struct walrus_consistency){WALRUS_AT_LEAST_ONCE, 1 + (uint32_t)below(20)};
}

static void choose_queue(struct mutation *mutation)
{
    mutation->has_queue = true;
    mutation->lease_ms = (uint32_t)below(2) * 3000;
    mutation->max_deliveries = (uint32_t)below(3);
    mutation->other_name = "dead";
}

static void choose_jobs(struct mutation *mutation)
{
    static uint8_t run[JOB_RUN_BYTES];
    static const struct walrus_slice slice = {run, sizeof run};
    wire_store64(run, mutation->sequence);
    wire_store64(run + sizeof(uint64_t), mutation->sequence + 1 + below(4));
    mutation->slices = &slice;
    mutation->count = 1;
    mutation->sequence = below(2) * (sender.time_ns + 1000000000);
}

static void choose_results(struct mutation *mutation)
{
    static struct buffer list;
    static struct walrus_slice slice;
    const struct walrus_run run = {mutation->sequence, mutation->sequence + mutation->count};
    struct walrus_result results[BATCH_MAX];
    choose_entries(mutation);
    for (size_t i = 0; i < mutation->count; i++) {
        (void)choose_topic(&sender.topics[i]);
        results[i] = (struct walrus_result){sender.topics[i].name, sender.slices[i]};
        if (mutation->has_metadata)
            results[i].metadata = sender.metadata[i];
    }
    buffer_clear(&list);
    result_list_put(&list, &run, 1, results, mutation->count);
    slice = (struct walrus_slice){list.bytes, list.length};
    *mutation = (struct mutation){MUTATION_FINISH, .holder = mutation->holder, .slices = &slice, .count = 1};
}

/* The columns of copy.h, for entries without metadata whose times fall and rise. One in ten is cut short. */
static void choose_copy(struct mutation *mutation)
{
    static struct buffer request;
    static struct walrus_slice slice;
    const uint8_t lengths[] = {2, 0, 4};
    struct buffer times = {0};
    wire_put_varint(&times, sender.time_ns - below(5000000000));
    wire_put_varint(&times, below(2) * 1000);
    wire_put_varint(&times, below(3) * 1000 - 1000);
    buffer_clear(&request);
    wire_put_varint(&request, sizeof lengths);
    wire_put_varint(&request, 2 * sizeof(uint64_t) + times.length + sizeof lengths + 3);
    wire_put_block(&request, times.bytes, times.length);
    wire_put_block(&request, lengths, sizeof lengths);
    buffer_append(&request, "abc", 3);
    buffer_free(&times);
    slice = (struct walrus_slice){request.bytes, request.length - (below(10) == 0)};
    (void)choose_topic(sender.topics);
    mutation->topic = sender.topics;
    mutation->flags = below(3) == 0 ? COPY_MOVES : 0;
    mutation->id = below(2) + (mutation->flags == 0);
    mutation->flags |= mutation->flags == COPY_MOVES && below(2) == 0 ? COPY_HAS_LOGGED_TIMES : 0;
    mutation->sequence = below(2) * below(4);
    mutation->slices = &slice;
    mutation->count = 1;
}

static void choose_for_cursor(struct mutation *mutation)
{
    mutation->holder = sender.holders[sender.slot];
    mutation->sequence = sender.last_taken[sender.slot];
    mutation->sequence += below(5) == 0;
    mutation->count = 1 + (below(5) == 0);
    mutation->limits.max_bytes = below(3) * 2000;
    mutation->limits.max_entries = below(5);
    mutation->delay_ms = (operation_of(mutation->kind)->fields & FIELD_DELAY) != 0 ? (uint32_t)below(3) * 1000 : 0;
    mutation->has_detail = (operation_of(mutation->kind)->fields & FIELD_DETAIL) != 0 && below(2) == 0;
    mutation->detail = mutation->has_detail ? "why" : NULL;
    if ((operation_of(mutation->kind)->fields & FIELD_QUEUE) != 0 && below(2) == 0)
        choose_queue(mutation);
    else if ((operation_of(mutation->kind)->fields & FIELD_MILLISECONDS) != 0)
        mutation->lease_ms = (uint32_t)below(2) * 3000;
    else if (mutation->kind == MUTATION_FINISH)
        choose_results(mutation);
    else if ((operation_of(mutation->kind)->fields & FIELD_ENTRIES) != 0)
        choose_jobs(mutation);
    else if (mutation->kind == MUTATION_DEAD_LETTER)
        mutation->other_name = "dead";
    else if (mutation->kind == MUTATION_CURSOR_READ && below(4) == 0)
        mutation->flags = WALRUS_KEEP;
    if ((mutation->kind == MUTATION_CURSOR_TAKE || mutation->kind == MUTATION_TAKE_JOBS) && below(8) != 0)
        mutation->flags = WALRUS_KNOWS_QUEUES;
}

static void choose_for_name(struct mutation *mutation)
{
    mutation->name = PICK(names);
    if (mutation->kind == MUTATION_SET_ATTRIBUTES || mutation->kind == MUTATION_DIRECTORY_CONFIGURE || below(2) == 0)
        choose_settings(mutation);
    if (mutation->kind == MUTATION_TOPIC_CREATE)
        mutation->flags = WALRUS_CREATE | ((uint32_t)below(4) << 1);
    else if (mutation->kind == MUTATION_SET_ATTRIBUTES)
        mutation->flags = (uint32_t)below(8);
    else if (mutation->kind == MUTATION_DIRECTORY_CONFIGURE)
        mutation->flags = (uint32_t)below(4);
    else if (mutation_renames(mutation->kind) || (mutation->kind == MUTATION_TOPIC_RESTORE && below(2) == 0))
        mutation->other_name = PICK(names);
}

static void choose_for_topic(struct mutation *mutation)
{
    uint64_t next_sequence = choose_topic(&sender.topics[0]);
    mutation->topic = &sender.topics[0];
    if (mutation->kind == MUTATION_APPEND) {
        choose_entries(mutation);
        mutation->has_producer = below(3) == 0;
        if (mutation->has_producer)
            mutation->producer = (struct service_producer){below(40), (uint32_t)below(2), (uint32_t)below(3)};
    } else if (mutation->kind == MUTATION_TOPIC_TRIM) {
        mutation->sequence = below(3) == 0 ? next_sequence : below(next_sequence + 2);
    } else if (mutation->kind == MUTATION_TOPIC_SET_RULE) {
        mutation->id = TOPIC_RULE_FIRST_TAGGED + below(TOPIC_RULE_QUEUE - TOPIC_RULE_FIRST_TAGGED);
        mutation->sequence = below(5) * 4000;
    } else if (mutation->kind == MUTATION_TOPIC_SET_QUEUE) {
        static struct topic_rules rules;
        rules = (struct topic_rules){.is_queue = below(4) != 0,
                                     .group = {.queue = {(uint32_t)below(2) * 500, (uint32_t)below(3)},
                                               .backoff_ms = (uint32_t)below(2) * 300,
                                               .is_ordered = below(2) == 0,
                                               .is_paused = below(8) == 0,
                                               .max_running = (uint32_t)below(3),
                                               .rate = below(2) * rule_rate(3, 2000)}};
        mutation->has_settings = true;
        job_rules_put_change(mutation, &rules, (unsigned)below(RULE_BIT(TOPIC_RULE_COUNT)));
    } else if (mutation->kind == MUTATION_TOPIC_CONFIGURE) {
        choose_settings(mutation);
        mutation->flags = (uint32_t)below(24) | (below(2) == 0 ? WALRUS_SET_ANNOTATION : 0);
    } else {
        mutation->name = PICK(groups);
    }
    if (mutation->kind == MUTATION_CURSOR_OPEN) {
        mutation->holder = (struct holder_id){1 + below(3), ++sender.last_number};
        mutation->worker_pid = (uint32_t)below(3);
        mutation->worker_machine = "host";
        mutation->keeps_keys = mutation->worker_pid != 0;
        choose_consistency(mutation);
    }
}

/* Opens a cursor on the dead-letter topic first, unless the sender has one. */
static void choose_redrive(struct mutation *mutation)
{
    struct walrus_node node = {0};
    for (size_t slot = 0; slot < HOLDERS; slot++) {
        if (sender.letters_number != 0 && sender.holders[slot].number == sender.letters_number) {
            mutation->holder = sender.holders[slot];
            mutation->count = 1 + below(30);
            mutation->other_name = PICK(names);
            if (below(2) == 0) {
                mutation->has_choice = true;
                mutation->choice = &"101100101110010011010110100101"[30 - mutation->count];
            }
            return;
        }
    }
    (void)service_lookup(replicas[0].service, "dead", &node, NULL);
    sender.topics[0] = (struct service_topic){.id = node.id, .name = "dead"};
    sender.letters_number = ++sender.last_number;
    *mutation = (struct mutation){
        .kind = MUTATION_CURSOR_OPEN, .topic = sender.topics, .name = "default", .holder = {1, sender.letters_number}};
}

static void choose_for_group(struct mutation *mutation)
{
    mutation->name = PICK(groups);
    if (mutation->kind == MUTATION_GROUP_SET_RULE) {
        mutation->id = GROUP_BACKOFF + below(GROUP_RULE_COUNT - GROUP_BACKOFF);
        mutation->sequence = below(2);
        if (mutation->id == GROUP_OWNER && mutation->sequence != 0 && below(8) != 0) /* others would stop the group */
            mutation->sequence = GROUP_OWNER_CLIENTS;
        if (mutation->id == GROUP_RATE && mutation->sequence != 0)
            mutation->sequence = rule_rate(1 + (uint32_t)below(3), 1000);
        return;
    }
    if (mutation->kind == MUTATION_GROUP_SET_QUEUE)
        choose_queue(mutation);
    else if (mutation->kind == MUTATION_GROUP_SET_BACKOFF)
        mutation->delay_ms = (uint32_t)below(2) * 500;
    else if (mutation->kind == MUTATION_GROUP_SET_ORDERED)
        mutation->flags = below(3) != 0;
    else
        choose_consistency(mutation);
}

static void choose_for_log(struct mutation *mutation)
{
    if (mutation->kind == MUTATION_UNDO_CONFIGURE) {
        mutation->undo = (struct walrus_undo_settings){below(5) * 1000, 8192};
    } else if (mutation->kind == MUTATION_LOG_CONFIGURE) {
        choose_settings(mutation);
        mutation->flags = WALRUS_SET_RETENTION;
    } else if (mutation->kind == MUTATION_COMPRESSION_SET) {
        mutation->flags = below(2) != 0;
    } else if (mutation->kind == MUTATION_END_SESSION) {
        mutation->holder.session = 1 + below(3);
    }
}

static void choose_members(struct mutation *mutation)
{
    static const char bytes[5000] = "members";
    static struct walrus_slice members = {bytes};
    members.length = below(sizeof bytes);
    mutation->slices = &members;
    mutation->count = below(2);
}

static void choose_split(struct mutation *mutation)
{
    mutation->name = below(8) == 0 ? ".invalid" : "s";
    mutation->partitions = (uint32_t)below(4) + 1;
}

static void choose_for_broker(struct mutation *mutation)
{
    static uint8_t payloads[2][COMMIT_OFFSET_BYTES + 1];
    if (mutation->kind == MUTATION_PARTITIONS_GROW)
        mutation->name = "p";
    else
        mutation->name = below(2) == 0 ? PICK(groups) : "k";
    mutation->partitions = mutation->kind == MUTATION_PARTITIONS_GROW ? (uint32_t)below(9) + 1 : 0;
    mutation->id = below(3);
    mutation->lease_ms = (uint32_t)below(3) * 1000;
    mutation->sequence = below(2) * (sender.time_ns / 1000000 - below(9000));
    mutation->batch = sender.batch;
    mutation->count = mutation->kind == MUTATION_OFFSETS_COMMIT ? below(3) : 0;
    for (size_t i = 0; i < mutation->count; i++) {
        wire_store64(payloads[i], below(choose_topic(&sender.topics[i]) + 3));
        payloads[i][COMMIT_OFFSET_BYTES] = 'x';
        sender.batch[i] = (struct service_batch_entry){&sender.topics[i], payloads[i], COMMIT_OFFSET_BYTES + below(2)};
    }
    if (mutation->kind == MUTATION_NAMESPACE_CREATE)
        *mutation = (struct mutation){.kind = MUTATION_NAMESPACE_CREATE, .name = "p", .partitions = 2};
}

static const struct {
    enum mutation_kind kind;
    unsigned weight;
    void (*choose)(struct mutation *mutation);
} choices[] = {
    {MUTATION_APPEND, 60, choose_for_topic},
    {MUTATION_APPEND_TOPICS, 20, choose_entries},
    {MUTATION_SYNC, 1, choose_for_log},
    {MUTATION_LOG_CONFIGURE, 2, choose_for_log},
    {MUTATION_NAMESPACE_CREATE, 2, choose_for_name},
    {MUTATION_NAMESPACE_REMOVE, 8, choose_for_name},
    {MUTATION_SET_ATTRIBUTES, 3, choose_for_name},
    {MUTATION_TOPIC_CREATE, 20, choose_for_name},
    {MUTATION_TOPIC_DELETE, 2, choose_for_name},
    {MUTATION_TOPIC_CONFIGURE, 4, choose_for_topic},
    {MUTATION_TOPIC_SET_QUEUE, 4, choose_for_topic},
    {MUTATION_TOPIC_SET_RULE, 6, choose_for_topic},
    {MUTATION_COPY, 25, choose_copy},
    {MUTATION_TOPIC_SYNC, 1, choose_for_topic},
    {MUTATION_TOPIC_TRIM, 5, choose_for_topic},
    {MUTATION_GROUP_CREATE, 6, choose_for_group},
    {MUTATION_GROUP_CONFIGURE, 3, choose_for_group},
    {MUTATION_GROUP_DELETE, 1, choose_for_group},
    {MUTATION_CURSOR_CLOSE, 5, choose_for_cursor},
    {MUTATION_CURSOR_READ, 20, choose_for_cursor},
    {MUTATION_CURSOR_TAKE, 20, choose_for_cursor},
    {MUTATION_ACKNOWLEDGE, 25, choose_for_cursor},
    {MUTATION_FINISH, 25, choose_for_cursor},
    {MUTATION_GIVE_BACK, 10, choose_for_cursor},
    {MUTATION_CURSOR_SET, 3, choose_for_cursor},
    {MUTATION_CURSOR_MOVE, 3, choose_for_cursor},
    {MUTATION_SNOOZE, 8, choose_for_cursor},
    {MUTATION_REDRIVE, 8, choose_redrive},
    {MUTATION_JOBS_CANCEL, 3, choose_for_cursor},
    {MUTATION_JOBS_RESCHEDULE, 4, choose_for_cursor},
    {MUTATION_CURSOR_SKIP, 1, choose_for_cursor},
    {MUTATION_CURSOR_DELETE, 3, choose_for_topic},
    {MUTATION_NOTE_READER, 1, choose_for_topic},
    {MUTATION_FORGET_DAMAGED, 1, choose_for_log},
    {MUTATION_END_SESSION, 1, choose_for_log},
    {MUTATION_UNDO_CONFIGURE, 4, choose_for_log},
    {MUTATION_COMPRESSION_SET, 1, choose_for_log},
    {MUTATION_TOPIC_UNLINK, 4, choose_for_name},
    {MUTATION_TOPIC_RESTORE, 6, choose_for_name},
    {MUTATION_TOPIC_RENAME, 8, choose_for_name},
    {MUTATION_TOPIC_REPLACE, 4, choose_for_name},
    {MUTATION_DIRECTORY_CONFIGURE, 4, choose_for_name},
    {MUTATION_TOPIC_PURGE, 2, choose_for_name},
    {MUTATION_GROUP_SET_QUEUE, 3, choose_for_group},
    {MUTATION_TAKE_JOBS, 25, choose_for_cursor},
    {MUTATION_REJECT, 12, choose_for_cursor},
    {MUTATION_RELEASE, 5, choose_for_cursor},
    {MUTATION_DEAD_LETTER, 5, choose_for_cursor},
    {MUTATION_CLAIM, 4, choose_for_cursor},
    {MUTATION_TAKE_MISSED, 5, choose_for_cursor},
    {MUTATION_EXPIRE, 4, choose_for_log},
    {MUTATION_DELAY, 12, choose_for_cursor},
    {MUTATION_EXTEND, 6, choose_for_cursor},
    {MUTATION_GROUP_SET_BACKOFF, 3, choose_for_group},
    {MUTATION_GROUP_SET_ORDERED, 4, choose_for_group},
    {MUTATION_GROUP_SET_RULE, 2, choose_for_group},
    {MUTATION_NAMESPACE_CREATE, 1, choose_for_broker},
    {MUTATION_PARTITIONS_GROW, 1, choose_for_broker},
    {MUTATION_TOPIC_SPLIT, 3, choose_split},
    {MUTATION_OFFSETS_COMMIT, 15, choose_for_broker},
    {MUTATION_GROUP_RESERVE, 4, choose_for_broker},
    {MUTATION_GROUPS_EXPIRE, 2, choose_for_broker},
    {MUTATION_BROKER_ANNOUNCE, 5, choose_for_broker},
    {MUTATION_MEMBERS_STORE, 2, choose_members},
};

static void choose(struct mutation *mutation)
{
    unsigned total = 0;
    size_t i = 0;
    for (size_t k = 0; k < COUNT_OF(choices); k++)
        total += choices[k].weight;
    for (uint64_t lot = below(total); lot >= choices[i].weight; i++)
        lot -= choices[i].weight;
    sender.slot = below(HOLDERS);
    *mutation = (struct mutation){.kind = choices[i].kind};
    if (choices[i].choose == choose_for_cursor && sender.holders[sender.slot].number == 0) {
        mutation->kind = MUTATION_CURSOR_OPEN;
        choose_for_topic(mutation);
    } else {
        choices[i].choose(mutation);
    }
    /* The senders' clocks differ too, so the time may go back. */
    sender.time_ns += below(300000000);
    mutation_resolve(mutation, sender.time_ns - below(200000000));
}

/* ---- comparing --------------------------------------------------------------------------------------------------- */

/* Frees both texts. With `first_line` it compares only that. */
static bool are_equal(char *left, char *right, bool first_line, bool is_quiet)
{
    size_t at = 0;
    size_t line = 0;
    for (; left[at] == right[at] && left[at] != '\0' && !(first_line && left[at] == '\n'); at++)
        line = left[at] == '\n' ? at + 1 : line;
    bool equal = left[at] == right[at];
    if (!equal && !is_quiet)
        print_error("the replicas differ:\n< %.*s\n> %.*s\n", (int)strcspn(left + line, "\n"), left + line,
                    (int)strcspn(right + line, "\n"), right + line);
    free(left);
    free(right);
    return equal;
}

static bool apply_to_both(const struct mutation *mutation, bool is_quiet)
{
    static uint8_t bytes[(BATCH_MAX + 1) * PAYLOAD_MAX];
    size_t length = mutation_encode(mutation, bytes);
    struct walrus_entries entries[2] = {0};
    bool both_submit = below(4) != 0;
    enum walrus_code code;
    char *second = replica_apply(&replicas[1], bytes, length, both_submit, &entries[1], &code);
    char *first = replica_apply(&replicas[0], bytes, length, true, &entries[0], &code);
    successes[mutation->kind] += code == WALRUS_OK;
    if (entries[0].count > 0)
        sender.last_taken[sender.slot] = entries[0].items[0].sequence;
    if (mutation->kind == MUTATION_CURSOR_OPEN && code == WALRUS_OK)
        sender.holders[sender.slot] = mutation->holder;
    else if (mutation->kind == MUTATION_CURSOR_CLOSE)
        sender.holders[sender.slot].number = 0;
    walrus_entries_free(&entries[0]);
    walrus_entries_free(&entries[1]);
    return are_equal(first, second, !both_submit, is_quiet);
}

static void start_replicas(uint8_t level)
{
    for (size_t i = 0; i < 2; i++) {
        replicas[i] = (struct replica){.clock_skew_s = (int64_t)i * 3 * 86400, .level = level};
        walrus_options_defaults(&replicas[i].options);
    }
    replicas[0].options.sync = (struct walrus_sync_policy){WALRUS_SYNC_NONE, 0};
    replicas[1].options.block_bytes_max = 4096;
    replicas[1].options.segment_bytes = 65536;
    replicas[1].options.mark_bytes = 262144;
    replica_start(&replicas[0]);
    replica_start(&replicas[1]);
}

static void set_back_and_upgrade(unsigned step)
{
    if (below(100) == 0 || step == LEVEL_5_STEP - 20)
        sender.time_ns -= below(UINT64_C(60000000000));
    for (size_t i = 0; step == LEVEL_5_STEP && i < 2; i++)
        replica_raise_level(&replicas[i]);
}

/* Returns whether the replicas agreed throughout. */
static bool run(uint64_t seed, enum scenario scenario)
{
    const bool drops_time = scenario == NO_TIME;
    bool agree = true;
    random_source.state = seed;
    memset(&sender, 0, sizeof sender);
    sender.time_ns = UINT64_C(1000000000) * 1000000000;
    for (size_t i = 0; i < sizeof sender.noise; i++)
        sender.noise[i] = (uint8_t)below(256);
    start_replicas(scenario == SET_BACK ? LEVEL_4 : LEVEL_NEWEST);
    for (unsigned step = 1; step <= STEPS && agree; step++) {
        struct mutation mutation;
        if (scenario == SET_BACK)
            set_back_and_upgrade(step);
        do
            choose(&mutation);
        while (operation_of(mutation.kind)->level > replicas[0].level);
        if (drops_time)
            mutation.stamp.time_ns = 0;
        agree = apply_to_both(&mutation, drops_time);
        /* Level 4 goes on from the time of a refused append, as 0.2.4 does, and a restart forgets that time. */
        bool restarts = agree && replicas[0].level >= LEVEL_5 && below(100) == 0;
        if (restarts)
            replica_restart(&replicas[below(2)]);
        if (agree && (restarts || step % 25 == 0))
            agree = are_equal(replica_describe(&replicas[0]), replica_describe(&replicas[1]), false, drops_time);
        if (!agree && !drops_time)
            print_error("WALRUS_TEST_SEED=%" PRIu64 ", step %u (%s)%s\n", seed, step, mutation_name(mutation.kind),
                        restarts ? ", after a restart" : "");
    }
    replica_stop(&replicas[0]);
    replica_stop(&replicas[1]);
    return agree;
}

static void test_replicas_agree(void **state)
{
    uint64_t seed = test_seed();
    unsigned kinds = 0;
    (void)state;
    print_message("WALRUS_TEST_SEED=%" PRIu64 "\n", seed);
    for (unsigned long i = 0; i < runs; i++)
        assert_true(run(seed + i, USUAL));
    /* Replicas that refuse everything would agree too. */
    for (size_t kind = 0; kind < MUTATION_KIND_END; kind++)
        kinds += successes[kind] > 0;
    assert_true(kinds >= 30 && successes[MUTATION_ACKNOWLEDGE] > 0 && successes[MUTATION_OFFSETS_COMMIT] > 0);
    assert_true(successes[MUTATION_TOPIC_SET_RULE] > 0 && successes[MUTATION_FINISH] > 0);
    assert_true(successes[MUTATION_TOPIC_REPLACE] > 0 && successes[MUTATION_COPY] > 0);
}

static bool has_changed_names(void)
{
    return successes[MUTATION_TOPIC_SPLIT] > 0 && successes[MUTATION_TOPIC_RENAME] > 0 &&
           successes[MUTATION_TOPIC_RESTORE] > 0;
}

static void test_replicas_agree_with_clocks_set_back(void **state)
{
    uint64_t seed = test_seed();
    (void)state;
    memset(successes, 0, sizeof successes);
    for (unsigned long i = 0; i < runs || !has_changed_names(); i++) {
        assert_true(i < runs + 30);
        assert_true(run(seed + i, SET_BACK));
    }
}

static void test_replicas_differ_without_the_time(void **state)
{
    (void)state;
    assert_false(run(1, NO_TIME));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replicas_agree),
        cmocka_unit_test(test_replicas_agree_with_clocks_set_back),
        cmocka_unit_test(test_replicas_differ_without_the_time),
    };
    if (argc > 1)
        runs = strtoul(argv[1], NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
