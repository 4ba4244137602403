/* test_redrive_runs.c - redrives of scattered letters against a model, with a power cut before each sync. */
#include "queueing.h"

#include <walrus/walrus_jobs.h>

#define LETTERS 200U
#define ROUNDS 4U
#define CALLS 4U
#define DISKS_MAX 256U

enum letter_state { WAITS, DELAYED, HELD, CANCELLED, REDRIVEN };

struct model {
    uint64_t random;
    struct jobs jobs;
    struct walrus_topic *letters;
    struct walrus_cursor *cursor; /* also holds the letters that are HELD */
    enum letter_state states[LETTERS];
    uint64_t copies[LETTERS]; /* the letter of each redriven job */
    size_t copy_count;
    struct memory_disk *disks[DISKS_MAX];
    size_t disk_count;
};

static void cut_at_sync(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct model *model = context;
    if (kind == MEMORY_DISK_SYNC && model->disk_count < DISKS_MAX)
        model->disks[model->disk_count++] = memory_disk_crash(disk, random_next(&model->random));
}

static void steer_letter(struct model *model, uint64_t letter)
{
    const struct walrus_run run = {letter, letter + 1};
    uint64_t drawn = random_next(&model->random) % 100;
    if (drawn < 4) {
        OK(walrus_cursor_cancel(model->cursor, &run, 1, NULL, &failure));
        model->states[letter] = CANCELLED;
    } else if (drawn < 8) {
        OK(walrus_cursor_reschedule(model->cursor, &run, 1, clock_realtime_ns() + (UINT64_C(1) << 45), NULL, &failure));
        model->states[letter] = DELAYED;
    } else if (drawn == 8 && letter > LETTERS / 2) {
        OK(walrus_cursor_reschedule(model->cursor, &run, 1, 0, NULL, &failure));
        OK(walrus_cursor_claim(model->cursor, letter, 1, 0, &failure));
        model->states[letter] = HELD;
    }
}

static void begin(struct temp_log *temp, struct model *model)
{
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    model->jobs = open_jobs(temp, LETTERS);
    for (uint64_t i = 0; i < LETTERS; i++) {
        (void)take_job(model->jobs.cursor, &no_settings, i, 1);
        OK(walrus_cursor_dead_letter(model->jobs.cursor, i, "failed", NULL, &failure));
    }
    model->letters = line_topic(temp, "failed");
    model->cursor = open_cursor(model->letters, &strict);
    for (uint64_t i = 0; i < LETTERS; i++)
        steer_letter(model, i);
}

/* The call ends at the first letter that is held. */
static enum walrus_code predict(struct model *model, const struct walrus_run *runs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        for (uint64_t letter = runs[i].first; letter < runs[i].end && letter < LETTERS; letter++) {
            if (model->states[letter] == HELD)
                return WALRUS_E_BUSY;
            if (model->states[letter] != WAITS && model->states[letter] != DELAYED)
                continue;
            model->states[letter] = REDRIVEN;
            model->copies[model->copy_count++] = letter;
        }
    }
    return WALRUS_OK;
}

static int note_waiting(const struct walrus_job *job, void *waits)
{
    ((bool *)waits)[job->sequence] = true;
    return 0;
}

/* The log has the first jobs that the model has redriven, and the letters of all the others wait. Returns how many. */
static size_t check_log(const struct model *model, struct walrus_log *log)
{
    struct walrus_topic *jobs = NULL;
    struct walrus_topic *letters = NULL;
    struct walrus_position position = {.sequence = LETTERS};
    struct walrus_entries copies = {0};
    bool waits[LETTERS] = {0};
    bool has_copy[LETTERS] = {0};
    OK(walrus_topic_open(log, "jobs", 0, NULL, &jobs, &failure));
    OK(walrus_topic_open(log, "failed", 0, NULL, &letters, &failure));
    OK(walrus_read_entries(jobs, &position, &(struct walrus_read_limits){.max_bytes = 1 << 20}, &copies, &failure));
    const size_t count = copies.count;
    assert_in_range(count, 0, model->copy_count);
    for (size_t i = 0; i < count; i++) {
        assert_true(payload_is(copies.items[i].data, copies.items[i].length, model->copies[i]));
        has_copy[model->copies[i]] = true;
    }
    OK(walrus_jobs_list(letters, NULL, NULL, note_waiting, waits, NULL, &failure));
    for (size_t i = 0; i < LETTERS; i++)
        assert_int_equal(waits[i], !has_copy[i] && model->states[i] != CANCELLED);
    walrus_entries_free(&copies);
    walrus_topic_close(jobs);
    walrus_topic_close(letters);
    return count;
}

static void redrive_some(struct temp_log *temp, struct model *model)
{
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    struct walrus_run runs[LETTERS + 10];
    size_t count = 0;
    uint64_t moved = 0;
    for (uint64_t at = random_next(&model->random) % 4; at < LETTERS + 5; at += random_next(&model->random) % 6) {
        runs[count].first = at;
        at += 1 + random_next(&model->random) % 3;
        runs[count++].end = at;
    }
    const size_t count_before = model->copy_count;
    const enum walrus_code wanted = predict(model, runs, count);
    knobs->on_operation_context = model;
    knobs->on_operation = cut_at_sync;
    assert_int_equal(walrus_cursor_redrive(model->cursor, runs, count, "jobs", &moved, &failure), wanted);
    knobs->on_operation = NULL;
    assert_int_equal(moved, model->copy_count - count_before);
    assert_int_equal(check_log(model, temp->log), model->copy_count);
    for (; model->disk_count > 0; model->disk_count--) {
        struct walrus_log *log = NULL;
        OK(log_open_on(memory_disk_open(model->disks[model->disk_count - 1]), &temp->options, &log, &failure));
        assert_true(check_log(model, log) >= count_before);
        OK(walrus_close(log, &failure));
        memory_disk_destroy(model->disks[model->disk_count - 1]);
    }
}

static void each_letter_waits_or_has_one_copy(void **state)
{
    struct temp_log *temp = *state;
    uint64_t seed = random_seed("redrives");
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct model model = {.random = random_next(&seed)};
        begin(temp, &model);
        for (unsigned call = 0; call < CALLS; call++)
            redrive_some(temp, &model);
        close_cursor(model.cursor);
        walrus_topic_close(model.letters);
        close_jobs(temp, model.jobs);
        temp_log_erase(temp);
    }
}

static void bad_runs_move_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct model model = {.random = 1};
    const struct walrus_run runs[] = {{5, 7}, {6, 8}};
    begin(temp, &model);
    FAILS(WALRUS_E_INVALID, walrus_cursor_redrive(model.cursor, runs, 2, "jobs", NULL, &failure));
    FAILS(WALRUS_E_INVALID, walrus_cursor_redrive(model.cursor, NULL, 1, "jobs", NULL, &failure));
    OK(walrus_cursor_redrive(model.cursor, NULL, 0, "jobs", NULL, &failure));
    assert_int_equal(check_log(&model, temp->log), 0);
    close_cursor(model.cursor);
    walrus_topic_close(model.letters);
    close_jobs(temp, model.jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(each_letter_waits_or_has_one_copy),
        LOG_TEST(bad_runs_move_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
