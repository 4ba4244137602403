/*
 * test_acknowledge_model.c - every entry is one handle's at a time, nothing that was acknowledged is handed out again,
 * and a crash brings back all that was not: against a model, and with threads.
 */
#include "acknowledging.h"

#include <pthread.h>

/* ---- against a model ---- */

#define ENTRIES 600u
#define HANDLES 4u
#define STEPS 4000u

enum standing { NEW = 0, HELD, WAITING, DONE };

/* What must be true of each entry of one group. */
struct model {
    struct temp_log *temp;
    struct memory_disk *disk; /* of its own, whatever the other tests run on */
    struct walrus_log *log;
    struct walrus_topic *topic;
    struct walrus_cursor *handles[HANDLES];
    struct walrus_consistency consistency;
    enum standing standing[ENTRIES];
    size_t holder[ENTRIES];
    uint64_t count;    /* appended */
    uint64_t position; /* handed out for the first time up to here */
    uint64_t seed;
};

static uint64_t draw(struct model *model, uint64_t limit)
{
    return random_next(&model->seed) % limit;
}

static uint64_t low_of(const struct model *model)
{
    for (uint64_t i = 0; i < model->position; i++)
        if (model->standing[i] != DONE)
            return i;
    return model->position;
}

static struct walrus_log *open_on(struct model *model, struct memory_disk *disk)
{
    struct walrus_log *log = NULL;
    OK(log_open_on(memory_disk_open(disk), &model->temp->options, &log, &failure));
    return log;
}

static void model_open(struct model *model)
{
    model->log = open_on(model, model->disk);
    OK(walrus_topic_open(model->log, "t", WALRUS_CREATE, NULL, &model->topic, &failure));
    for (size_t i = 0; i < HANDLES; i++)
        model->handles[i] = open_cursor(model->topic, &model->consistency);
}

static void model_close(struct model *model)
{
    for (size_t i = 0; i < HANDLES; i++)
        close_cursor(model->handles[i]);
    walrus_topic_close(model->topic);
    OK(walrus_close(model->log, &failure));
}

/* After a restart the entries from the first one on that is not done with are new again. */
static void model_restarted(struct model *model, uint64_t position)
{
    model->position = position;
    for (uint64_t i = position; i < ENTRIES; i++)
        model->standing[i] = NEW;
}

static void model_append(struct model *model)
{
    uint8_t payload[64];
    size_t length = 1 + draw(model, 60);
    if (model->count == ENTRIES)
        return;
    payload_fill(payload, length, model->count);
    OK(walrus_append(model->topic, payload, length, 0, NULL, &failure));
    model->count++;
}

/* What must come next: of what waits the lowest, up to where it is interrupted, else what is new. */
static void model_take(struct model *model, bool peek_before)
{
    size_t handle = draw(model, HANDLES), most = 1 + draw(model, 7), expected = 0;
    uint64_t first = model->position;
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_entries = most, .max_bytes = SIZE_MAX};
    for (uint64_t i = 0; i < model->position; i++)
        if (model->standing[i] == WAITING) {
            first = i;
            break;
        }
    enum standing kind = first < model->position ? WAITING : NEW;
    while (expected < most && first + expected < model->count && model->standing[first + expected] == kind &&
           (kind == NEW || first + expected < model->position))
        expected++;
    if (peek_before) {
        OK(walrus_cursor_read(model->handles[handle], &limits, WALRUS_PEEK, &entries, &failure));
        assert_int_equal(entries.count, expected);
    }
    OK(walrus_cursor_take(model->handles[handle], &limits, 0, 0, &entries, &failure));
    assert_int_equal(entries.count, expected);
    for (uint64_t i = 0; i < expected; i++) {
        assert_int_equal(entries.items[i].sequence, first + i);
        assert_true(payload_is(entries.items[i].data, entries.items[i].length, first + i));
        model->standing[first + i] = HELD;
        model->holder[first + i] = handle;
    }
    if (kind == NEW)
        model->position += expected;
    walrus_entries_free(&entries);
}

/* Acknowledges or gives back a stretch that some handle may or may not hold. */
static void model_settle(struct model *model, bool done)
{
    if (model->position == 0)
        return;
    uint64_t first = draw(model, model->position), count = 1 + draw(model, 5);
    size_t handle = draw(model, 4) == 0 ? draw(model, HANDLES) : model->holder[first];
    bool holds = true;
    for (uint64_t i = first; i < first + count; i++)
        holds = holds && i < ENTRIES && model->standing[i] == HELD && model->holder[i] == handle;
    struct walrus_cursor *cursor = model->handles[handle];
    enum walrus_code code = done ? walrus_cursor_acknowledge(cursor, first, count, &failure)
                                 : walrus_cursor_give_back(cursor, first, count, &failure);
    check_code(code, holds ? WALRUS_OK : WALRUS_E_RANGE, done ? "acknowledge" : "give back", __FILE__, __LINE__);
    for (uint64_t i = first; holds && i < first + count; i++)
        model->standing[i] = done ? DONE : WAITING;
}

/* The log was closed: nobody holds anything, and what is done stays so. */
static void model_reopened(struct model *model)
{
    for (uint64_t i = 0; i < model->position; i++)
        if (model->standing[i] == HELD)
            model->standing[i] = WAITING;
}

static void model_reopen_handle(struct model *model)
{
    size_t handle = draw(model, HANDLES);
    close_cursor(model->handles[handle]);
    for (uint64_t i = 0; i < model->position; i++)
        if (model->standing[i] == HELD && model->holder[i] == handle)
            model->standing[i] = WAITING;
    model->handles[handle] = open_cursor(model->topic, &model->consistency);
}

static void model_set(struct model *model)
{
    uint64_t to = draw(model, model->count + 1);
    OK(walrus_cursor_set(model->handles[draw(model, HANDLES)], to, &failure));
    for (uint64_t i = 0; i < to; i++)
        model->standing[i] = DONE;
    model_restarted(model, to);
}

static void model_check(struct model *model)
{
    uint64_t held = 0, waiting = 0, next = model->position, sequence;
    for (uint64_t i = 0; i < model->position; i++) {
        if (model->standing[i] == WAITING && waiting == 0)
            next = i;
        held += model->standing[i] == HELD;
        waiting += model->standing[i] == WAITING;
    }
    OK(walrus_cursor_get(model->handles[0], &sequence, &failure));
    assert_int_equal(sequence, next);
    struct walrus_cursor_info info = state_of(model->topic);
    if (info.group == NULL)
        return; /* it does not exist yet */
    assert_int_equal(info.taken_entries, held);
    assert_int_equal(info.lag_entries, model->count - model->position + held + waiting);
    uint64_t low = low_of(model), n = model->consistency.interval_entries;
    if (model->consistency.mode == WALRUS_STRICTLY_AT_ONCE)
        assert_int_equal(info.durable_sequence, low);
    else
        assert_true(info.durable_sequence <= low && info.durable_sequence + n >= low);
}

/* Takes everything after a crash. Every unfinished entry must come. Returns how many finished ones do. */
static uint64_t take_all(const struct model *model, struct walrus_cursor *cursor, uint64_t end)
{
    struct walrus_entries entries = {0};
    uint64_t next = 0, repeated = 0;
    do {
        OK(walrus_cursor_take(cursor, &one, 0, 0, &entries, &failure));
        uint64_t taken = entries.count > 0 ? entries.items[0].sequence : end;
        assert_true(taken >= next);
        for (; next < taken; next++)
            assert_int_equal(model->standing[next], DONE);
        if (entries.count > 0) {
            assert_true(payload_is(entries.items[0].data, entries.items[0].length, taken));
            repeated += model->standing[next++] == DONE;
        }
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    return repeated;
}

/* A power cut now, on a copy: everything that is not done with comes back, and hardly more. */
static void model_crash(struct model *model)
{
    struct memory_disk *crashed = memory_disk_crash(model->disk, random_next(&model->seed));
    struct walrus_log *log = open_on(model, crashed);
    struct walrus_topic *topic = NULL;
    struct walrus_cursor *cursor = NULL;
    uint64_t low = low_of(model), at = 0, n = model->consistency.interval_entries;
    if (walrus_topic_open(log, "t", 0, NULL, &topic, &failure) == WALRUS_OK) {
        cursor = open_cursor(topic, &model->consistency);
        OK(walrus_cursor_get(cursor, &at, &failure));
        if (model->consistency.mode == WALRUS_STRICTLY_AT_ONCE)
            assert_int_equal(at, low);
        else
            assert_true(at <= low && at + n >= low);
        uint64_t end = info_of(topic).next_sequence;
        assert_true(end >= at); /* no further than the data */
        assert_true(take_all(model, cursor, end) <= n);
        close_cursor(cursor);
        walrus_topic_close(topic);
    } else {
        assert_true(low <= n); /* nothing of the topic was durable yet */
    }
    OK(walrus_close(log, &failure));
    memory_disk_destroy(crashed);
}

static void run_model(struct temp_log *temp, struct walrus_consistency consistency)
{
    struct model *model = calloc(1, sizeof(*model));
    model->temp = temp;
    model->consistency = consistency;
    model->seed = random_seed("each_entry_is_one_handles");
    model->disk = memory_disk_create();
    temp->options.block_bytes_max = 4096;
    temp->options.segment_bytes = 65536;
    model_open(model);
    for (size_t i = 0; i < STEPS; i++) {
        uint64_t drawn = draw(model, 1000);
        if (drawn < 250)
            model_append(model);
        else if (drawn < 600)
            model_take(model, drawn < 280);
        else if (drawn < 900)
            model_settle(model, true);
        else if (drawn < 960)
            model_settle(model, false);
        else if (drawn < 975)
            model_reopen_handle(model);
        else if (drawn < 978)
            model_set(model);
        else if (drawn < 996)
            model_crash(model);
        else {
            model_close(model);
            model_open(model);
            model_reopened(model);
        }
        model_check(model);
    }
    model_close(model);
    memory_disk_destroy(model->disk);
    free(model);
}

static void each_entry_is_one_handles(void **state)
{
    struct temp_log *temp = *state;
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    run_model(temp, strict);
    run_model(temp, at_least_once(5));
    run_model(temp, at_least_once(100));
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    run_model(temp, strict);
    run_model(temp, at_least_once(80));
}

/* ---- threads ---- */

#define WORKERS 6u
#define SHARED 5000u

struct shared {
    struct walrus_topic *topic;
    struct walrus_consistency consistency;
    uint32_t lease_ms;
    _Atomic uint32_t held[SHARED]; /* by how many, now; with leases: not watched */
    _Atomic uint32_t done[SHARED];
    _Atomic uint64_t done_count;
    _Atomic uint64_t seed;
};

/* Takes some, is done with some, gives some back, forgets some. */
static void *work(void *argument)
{
    struct shared *shared = argument;
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    struct walrus_error error;
    uint64_t seed = atomic_fetch_add(&shared->seed, 1);
    while (atomic_load(&shared->done_count) < SHARED) {
        if (!cursor)
            REQUIRE(walrus_cursor_open(shared->topic, NULL, &shared->consistency, &cursor, &error) == WALRUS_OK);
        struct walrus_read_limits limits = {.max_entries = 1 + random_next(&seed) % 9, .max_bytes = SIZE_MAX};
        REQUIRE(walrus_cursor_take(cursor, &limits, 0, shared->lease_ms, &entries, &error) == WALRUS_OK);
        for (size_t i = 0; i < entries.count && shared->lease_ms == 0; i++)
            REQUIRE(atomic_fetch_add(&shared->held[entries.items[i].sequence], 1) == 0);
        for (size_t i = 0; i < entries.count; i++) {
            uint64_t sequence = entries.items[i].sequence, drawn = random_next(&seed) % 100;
            if (shared->lease_ms == 0)
                REQUIRE(atomic_fetch_sub(&shared->held[sequence], 1) == 1);
            enum walrus_code code = drawn < 80   ? walrus_cursor_acknowledge(cursor, sequence, 1, &error)
                                    : drawn < 95 ? walrus_cursor_give_back(cursor, sequence, 1, &error)
                                                 : WALRUS_OK;
            REQUIRE(code == WALRUS_OK || (shared->lease_ms > 0 && code == WALRUS_E_RANGE));
            if (drawn < 80 && code == WALRUS_OK) {
                REQUIRE(atomic_fetch_add(&shared->done[sequence], 1) == 0); /* once and for all */
                atomic_fetch_add(&shared->done_count, 1);
            }
        }
        if (random_next(&seed) % 8 == 0 || atomic_load(&shared->done_count) + 100 > SHARED) {
            REQUIRE(walrus_cursor_close(cursor, &error) == WALRUS_OK); /* gives back what was forgotten */
            cursor = NULL;
        }
    }
    walrus_entries_free(&entries);
    REQUIRE(walrus_cursor_close(cursor, &error) == WALRUS_OK);
    return NULL;
}

static void run_workers(struct temp_log *temp, struct walrus_consistency consistency, uint32_t lease_ms)
{
    struct shared *shared = calloc(1, sizeof(*shared));
    pthread_t threads[WORKERS];
    temp_log_open(temp);
    shared->topic = line_topic(temp, "t");
    shared->consistency = consistency;
    shared->lease_ms = lease_ms;
    atomic_store(&shared->seed, random_seed("workers_share_a_topic"));
    for (unsigned i = 0; i < WORKERS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, work, shared), 0);
    for (size_t i = 0; i < SHARED; i++)
        OK(walrus_append(shared->topic, "work", 4, 0, NULL, &failure));
    for (unsigned i = 0; i < WORKERS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(durable(shared->topic), SHARED);
    assert_int_equal(state_of(shared->topic).lag_entries, 0);
    walrus_topic_close(shared->topic);
    temp_log_close(temp);
    temp_log_erase(temp);
    free(shared);
}

static void workers_share_a_topic(void **state)
{
    struct temp_log *temp = *state;
    run_workers(temp, at_least_once(1000), 0);
    run_workers(temp, at_least_once(20), 0);
    run_workers(temp, at_least_once(300), 3);
    run_workers(temp, strict, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(each_entry_is_one_handles),
        LOG_TEST(workers_share_a_topic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
