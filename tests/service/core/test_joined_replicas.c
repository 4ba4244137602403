/*
 * Replicas that store and deliver lines joined agree with a model: a replica that handles each line by itself. They
 * differ in their runs, blocks and restarts. WALRUS_TEST_SEED repeats a run.
 */
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include <walrus/walrus_lines.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_replica.h>

#include "replica.h"
#include "service/base/level.h"
#include "service/core/local.h"
#include "service/core/mutation_codec.h"
#include "service/core/result_list.h"
#include "support/random.h"

constexpr uint64_t START_NS = UINT64_C(1'800'000'000) * 1'000'000'000;
constexpr unsigned STEPS = 900;
constexpr unsigned LEVEL_9_STEP = 150;
constexpr size_t LINES_MAX = 200;
constexpr size_t LINE_BYTES_MAX = 1500;

/* The model comes first. The last one decides anew for each mutation, so its runs differ from the second's. */
enum { MODEL, JOINING, WAVERING, REPLICAS };

static const struct holder_id holder = {1, 1};
static struct replica replicas[REPLICAS];
static struct random_source random_source;
static struct service_topic input = {.name = "in"};
static uint64_t time_ns;
static struct walrus_run held; /* the last take */
static unsigned joined_takes;
static unsigned stored_texts;

static struct {
    char bytes[LINES_MAX * (LINE_BYTES_MAX + 1)];
    struct walrus_slice whole;
    struct walrus_slice lines[LINES_MAX];
    size_t count;
} text;

static uint64_t below(uint64_t bound)
{
    return random_below(&random_source, bound);
}

static void choose_text(void)
{
    char *at = text.bytes;
    text.count = 1 + below(LINES_MAX);
    for (size_t i = 0; i < text.count; i++) {
        const size_t length = below(below(50) == 0 ? LINE_BYTES_MAX : 30);
        text.lines[i] = (struct walrus_slice){memset(at, 'a' + (int)below(26), length), length};
        at += length;
        *at++ = '\n';
    }
    text.whole = (struct walrus_slice){text.bytes, (size_t)(at - 1 - text.bytes)};
}

static bool joins(size_t replica)
{
    return replica == JOINING || (replica == WAVERING && below(2) == 0);
}

static enum walrus_code apply(size_t replica, struct mutation mutation, struct walrus_entries *entries)
{
    static uint8_t bytes[2 * sizeof text.bytes];
    enum walrus_code code;
    mutation_resolve(&mutation, time_ns);
    free(replica_apply(&replicas[replica], bytes, mutation_encode(&mutation, bytes), entries != nullptr, entries,
                       &code));
    return code;
}

static enum walrus_code apply_to_all(struct mutation mutation)
{
    const enum walrus_code code = apply(MODEL, mutation, nullptr);
    for (size_t i = JOINING; i < REPLICAS; i++)
        assert_int_equal(apply(i, mutation, nullptr), code);
    return code;
}

/* ---- the steps ---- */

static void append_lines(void)
{
    choose_text();
    for (size_t i = 0; i < REPLICAS; i++) {
        struct mutation append = {MUTATION_APPEND, .topic = &input, .slices = text.lines, .count = text.count};
        if (joins(i))
            append = (struct mutation){MUTATION_APPEND, .topic = &input, .slices = &text.whole, .count = 1,
                                       .flags = WALRUS_LINES};
        assert_int_equal(apply(i, append, nullptr), WALRUS_OK);
    }
}

/* It has a newline of its own, and it may be due or expire in a few seconds. */
static void append_job(void)
{
    static const char *const headers[] = {"other", WALRUS_NOT_BEFORE, "walrus.expires"};
    const char *name = headers[below(3)];
    uint8_t room[100];
    char time[32];
    struct walrus_slice metadata = {room, 0};
    (void)snprintf(time, sizeof time, "@%" PRIu64, time_ns / 1'000'000'000 + below(3));
    const struct walrus_field field = {WALRUS_FIELD_HEADER, .name = {name, strlen(name)},
                                       .value = {time, strlen(time)}};
    assert_int_equal(walrus_metadata_add(room, sizeof room, &metadata.length, &field, nullptr), WALRUS_OK);
    assert_int_equal(apply_to_all((struct mutation){MUTATION_APPEND, .topic = &input, .count = 1,
                                                    .slices = &(struct walrus_slice){"a\nb", 3}, .has_metadata = true,
                                                    .metadata = &metadata}),
                     WALRUS_OK);
}

static void assert_same_entries(const struct walrus_entries *single, const struct walrus_entries *joined)
{
    assert_int_equal(count_entries(joined), single->count);
    const struct walrus_entry *line = single->items;
    for (size_t i = 0; i < joined->count; i++) {
        const struct walrus_entry *item = &joined->items[i];
        const uint64_t end = i + 1 < joined->count ? item[1].sequence : item->sequence + 1;
        size_t at = 0;
        assert_int_equal(item->sequence, line->sequence);
        for (uint64_t sequence = item->sequence; sequence < end; sequence++, at += line++->length + 1) {
            assert_int_equal(item->offset + at, line->offset);
            assert_int_equal(item->time_ns, line->time_ns);
            assert_memory_equal((const char *)item->data + at, line->data, line->length);
        }
        assert_int_equal(at, item->length + 1);
    }
}

static void take(void)
{
    static const enum mutation_kind kinds[] = {MUTATION_CURSOR_READ, MUTATION_CURSOR_TAKE, MUTATION_TAKE_JOBS};
    struct mutation mutation = {kinds[below(3)], .holder = holder,
                                .limits = {.max_bytes = below(below(2) == 0 ? 3000 : 30000),
                                           .max_entries = below(2) * below(400),
                                           .count_delimiters = below(2) == 0}};
    struct walrus_entries single = {};
    struct walrus_entries joined = {};
    const enum walrus_code code = apply(MODEL, mutation, &single);
    for (size_t i = JOINING; i < REPLICAS; i++) {
        mutation.flags = joins(i) ? WALRUS_LINES : 0;
        assert_int_equal(apply(i, mutation, &joined), code);
        assert_same_entries(&single, &joined);
        assert_true(joined.count == single.count || replicas[i].level >= LEVEL_9);
        joined_takes += joined.count < single.count;
    }
    if (single.count > 0 && mutation.kind != MUTATION_CURSOR_READ)
        held = run_of_entries(&single);
    walrus_entries_free(&single);
    walrus_entries_free(&joined);
}

/* A part of the last take, so that the cursor comes to stand inside runs. */
static struct walrus_run choose_held(void)
{
    const struct walrus_run part = {held.first, held.first + 1 + below(held.end - held.first + 1)};
    held.first = part.end < held.end ? part.end : held.end;
    return part;
}

static void settle(void)
{
    const struct walrus_run run = choose_held();
    (void)apply_to_all((struct mutation){below(2) == 0 ? MUTATION_ACKNOWLEDGE : MUTATION_GIVE_BACK, .holder = holder,
                                         .sequence = run.first, .count = run.end - run.first});
}

/* As a pipe does, whose state follows its lines. */
static enum walrus_code finish_on(size_t replica, struct walrus_run run, bool as_text)
{
    struct walrus_result results[LINES_MAX + 1] = {{"out", text.whole, results_are_text}};
    struct buffer list = {};
    size_t count = as_text;
    for (; !as_text && count < text.count; count++)
        results[count] = (struct walrus_result){"out", text.lines[count]};
    results[count++] = (struct walrus_result){"state", {"a\nb", 3}};
    result_list_put(&list, &run, 1, results, count);
    const struct mutation finish = {MUTATION_FINISH, .holder = holder, .count = 1,
                                    .slices = &(struct walrus_slice){list.bytes, list.length}};
    const enum walrus_code code = apply(replica, finish, nullptr);
    buffer_free(&list);
    return code;
}

static void finish(void)
{
    const struct walrus_run run = choose_held();
    choose_text();
    const enum walrus_code code = finish_on(MODEL, run, false);
    for (size_t i = JOINING; i < REPLICAS; i++) {
        const bool takes_text = replicas[i].level >= LEVEL_9;
        if (!takes_text) /* as the last release does */
            assert_int_equal(finish_on(i, run, true), WALRUS_E_INVALID);
        assert_int_equal(finish_on(i, run, takes_text && joins(i)), code);
        stored_texts += takes_text && i == JOINING && code == WALRUS_OK;
    }
}

/* ---- a run ---- */

static void compare_states(void)
{
    char *wanted = replica_describe(&replicas[MODEL]);
    for (size_t i = JOINING; i < REPLICAS; i++) {
        char *found = replica_describe(&replicas[i]);
        assert_true(strcmp(found, wanted) == 0);
        free(found);
    }
    free(wanted);
}

static void start(void)
{
    static const char *const names[] = {"in", "out", "state"};
    struct walrus_node node;
    for (size_t i = 0; i < REPLICAS; i++) {
        replicas[i] = (struct replica){.level = LEVEL_8};
        walrus_options_defaults(&replicas[i].options);
        replicas[i].options.sync = (struct walrus_sync_policy){WALRUS_SYNC_NONE, 0};
        if (i == WAVERING)
            replicas[i].options.block_bytes_max = 4096;
        replica_start(&replicas[i]);
    }
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(apply_to_all((struct mutation){MUTATION_TOPIC_CREATE, .name = names[i], .flags = WALRUS_CREATE,
                                                        .has_settings = true, .settings.framing = WALRUS_FRAMING_LINE}),
                         WALRUS_OK);
    assert_int_equal(service_lookup(replicas[MODEL].service, input.name, &node, nullptr), WALRUS_OK);
    input.id = node.id;
    assert_int_equal(
        apply_to_all((struct mutation){MUTATION_CURSOR_OPEN, .topic = &input, .name = "default", .holder = holder}),
        WALRUS_OK);
}

static void raise_level(void)
{
    for (size_t i = 0; i < REPLICAS; i++) {
        replicas[i].level = LEVEL_9;
        walrus_replica_set_level(replicas[i].service->log, LEVEL_9);
    }
}

static void stop(void)
{
    for (size_t i = 0; i < REPLICAS; i++)
        replica_stop(&replicas[i]);
}

static void test_joined_lines_change_no_result(void **state)
{
    static void (*const steps[])(void) = {append_lines, append_lines, take, take, take, settle, settle, finish};
    (void)state;
    random_source.state = test_seed();
    print_message("WALRUS_TEST_SEED=%" PRIu64 "\n", random_source.state);
    time_ns = START_NS;
    start();
    for (unsigned step = 1; step <= STEPS; step++) {
        time_ns += 1 + below(300'000'000);
        if (step == LEVEL_9_STEP)
            raise_level();
        (below(20) == 0 ? append_job : steps[below(sizeof steps / sizeof *steps)])();
        if (below(150) == 0)
            replica_restart(&replicas[below(REPLICAS)]);
        if (step % 150 == 0)
            compare_states();
    }
    assert_true(joined_takes > 20 && stored_texts > 5);
    stop();
}

static void damage(const struct replica *replica, const char *wanted)
{
    static char bytes[1 << 20];
    glob_t segments;
    (void)snprintf(bytes, sizeof bytes, "%s/segment-*", replica->directory);
    assert_int_equal(glob(bytes, 0, nullptr, &segments), 0);
    const int fd = open(segments.gl_pathv[0], O_RDWR | O_CLOEXEC);
    const ssize_t length = pread(fd, bytes, sizeof bytes, 0);
    assert_true(length > 0);
    const char *found = memmem(bytes, (size_t)length, wanted, strlen(wanted));
    assert_non_null(found);
    assert_int_equal(pwrite(fd, "?", 1, found - bytes), 1);
    assert_int_equal(close(fd), 0);
    globfree(&segments);
}

/* The other replicas take more, so this one must not return the lines before the damage. */
static void test_damage_fails_a_joined_take(void **state)
{
    const struct walrus_slice runs[] = {{"1\n2\n3", 5}, {"4\nbroken\n6", 10}};
    struct walrus_entries entries = {};
    struct walrus_error error;
    struct mutation take = {MUTATION_CURSOR_TAKE, .holder = holder, .flags = WALRUS_LINES, .limits.max_bytes = 100'000,
                            .result = {.entries = &entries, .error = &error}};
    (void)state;
    time_ns = START_NS;
    start();
    raise_level();
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(apply_to_all((struct mutation){MUTATION_APPEND, .topic = &input, .slices = &runs[i],
                                                        .count = 1, .flags = WALRUS_LINES}),
                         WALRUS_OK);
    damage(&replicas[JOINING], "broken");
    mutation_resolve(&take, time_ns);
    assert_int_equal(mutation_apply(replicas[JOINING].service, &take), WALRUS_E_DAMAGED);
    take.limits.max_entries = 3;
    assert_int_equal(mutation_apply(replicas[JOINING].service, &take), WALRUS_OK);
    assert_int_equal(count_entries(&entries), 3);
    walrus_entries_free(&entries);
    stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_joined_lines_change_no_result),
                                       cmocka_unit_test(test_damage_fails_a_joined_take)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
