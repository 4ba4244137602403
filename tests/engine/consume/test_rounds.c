/* test_rounds.c - rounds of acknowledgements that go through the journal. tests/crash/once_model.h tries power cuts. */
#include "queueing.h"

#include <pthread.h>

#include <walrus/walrus_once.h>

#include "store/state/log_state.h"
#include "../../support/short_calls.h"

#define JOURNAL_BYTES (128U << 10)
#define ROOM_BYTES (64U << 10) /* a topic's second block is about as large as its first entry */
#define WARM_JOBS 3U
#define GROUPS 4U

static const struct walrus_result three[] = {{"a", {"result", 6}}, {"b", {"result", 6}}, {"a", {"result", 6}}};

struct stage {
    struct temp_log *temp;
    struct jobs jobs;
    uint64_t next_job;
};

struct outcome {
    uint64_t jobs, unfinished, in_a, in_b;
};

static enum walrus_code finish(struct walrus_cursor *cursor, uint64_t job, const struct walrus_result *results,
                               size_t count)
{
    if (count == 0)
        return walrus_cursor_acknowledge(cursor, job, 1, NULL);
    return walrus_cursor_finish(cursor, &(struct walrus_run){job, job + 1}, 1, results, count, NULL);
}

/* The job is not durable. */
static uint64_t take_new_job(struct stage *stage)
{
    append_keyed(stage->jobs.topic, 10, 1);
    (void)take_job(stage->jobs.cursor, &no_settings, stage->next_job, 1);
    return stage->next_job++;
}

static void run_new_job(struct stage *stage, size_t result_count)
{
    assert_int_equal(finish(stage->jobs.cursor, take_new_job(stage), three, result_count), WALRUS_OK);
}

/* WARM_JOBS jobs have had a result in "a" and one in "b", so the next round has nothing else to sync. */
static struct stage open_stage(struct temp_log *temp)
{
    temp->options.journal_bytes = JOURNAL_BYTES;
    memory_disk_knobs(temp->disk)->threads = false;
    struct stage stage = {temp, open_jobs(temp, 0)};
    walrus_topic_close(line_topic(temp, "a"));
    walrus_topic_close(line_topic(temp, "b"));
    for (size_t i = 0; i < WARM_JOBS; i++)
        run_new_job(&stage, 2);
    return stage;
}

static void abandon(const struct stage *stage)
{
    (void)walrus_cursor_close(stage->jobs.cursor, NULL);
    walrus_topic_close(stage->jobs.topic);
    (void)walrus_close(stage->temp->log, NULL);
    stage->temp->log = NULL;
}

static uint64_t count_results(struct temp_log *temp, const char *name)
{
    const struct walrus_read_limits all = {.max_bytes = SIZE_MAX};
    struct walrus_topic *topic = NULL;
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    uint64_t count = 0;
    OK(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure));
    do {
        OK(walrus_read_entries(topic, &position, &all, &entries, &failure));
        for (size_t i = 0; i < entries.count; i++)
            count += entries.items[i].length >= 6 && memcmp(entries.items[i].data, "result", 6) == 0;
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    return count;
}

/* Destroys the disk. */
static struct outcome outcome_of(struct walrus_options options, struct memory_disk *disk)
{
    struct temp_log crashed = {.options = options, .disk = disk};
    struct walrus_topic *jobs = NULL;
    struct walrus_topic_info info;
    struct walrus_cursor_info cursor;
    temp_log_open(&crashed);
    OK(walrus_topic_open(crashed.log, "jobs", 0, NULL, &jobs, &failure));
    OK(walrus_topic_info(jobs, &info, &failure));
    OK(walrus_cursor_find(jobs, NULL, &cursor, NULL, &failure));
    const struct outcome outcome = {info.next_sequence, cursor.lag_entries, count_results(&crashed, "a"),
                                    count_results(&crashed, "b")};
    walrus_topic_close(jobs);
    temp_log_close(&crashed);
    memory_disk_destroy(disk);
    return outcome;
}

static void assert_outcome(struct outcome got, struct outcome wanted)
{
    assert_int_equal(got.jobs, wanted.jobs);
    assert_int_equal(got.unfinished, wanted.unfinished);
    assert_int_equal(got.in_a, wanted.in_a);
    assert_int_equal(got.in_b, wanted.in_b);
}

static void assert_durable(const struct temp_log *temp, struct outcome wanted)
{
    assert_outcome(outcome_of(temp->options, memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_LOSES_ALL)), wanted);
}

static uint64_t count_syncs(const struct temp_log *temp)
{
    return memory_disk_awaited_syncs(temp->disk);
}

static void a_new_job_and_its_results_take_one_sync(void **state)
{
    struct stage stage = open_stage(*state);
    struct outcome wanted = {.jobs = WARM_JOBS, .in_a = WARM_JOBS, .in_b = WARM_JOBS};
    for (size_t count = 0; count <= 3; count++) {
        const uint64_t before = count_syncs(*state);
        run_new_job(&stage, count);
        assert_int_equal(count_syncs(*state) - before, 1);
        wanted.jobs++;
        wanted.in_a += (count + 1) / 2;
        wanted.in_b += count / 2;
        assert_durable(*state, wanted);
    }
    close_jobs(*state, stage.jobs);
    assert_int_equal(memory_disk_file_bytes(stage.temp->disk, "journal"), 0);
}

/* One worker has started a plain acknowledgement when another finishes with `result`. Returns their syncs. */
static uint64_t finish_beside_plain(struct stage *stage, const struct walrus_result *result, enum walrus_code wanted)
{
    struct walrus_cursor *second = open_cursor(stage->jobs.topic, &strict);
    const uint64_t job = take_new_job(stage);
    append_keyed(stage->jobs.topic, 10, 1);
    (void)take_job(second, &no_settings, stage->next_job++, 1);
    OK(start_acknowledging(stage->jobs.cursor, job, 1, &failure));
    const uint64_t before = count_syncs(stage->temp);
    assert_int_equal(finish(second, job + 1, result, 1), wanted);
    assert_int_equal(finish(stage->jobs.cursor, job, NULL, 0), WALRUS_OK);
    const uint64_t syncs = count_syncs(stage->temp) - before;
    close_cursor(second);
    return syncs;
}

static void a_plain_acknowledgement_shares_the_sync_of_results(void **state)
{
    struct stage stage = open_stage(*state);
    assert_int_equal(finish_beside_plain(&stage, three, WALRUS_OK), 1);
    assert_durable(*state, (struct outcome){WARM_JOBS + 2, 0, WARM_JOBS + 1, WARM_JOBS});
    close_jobs(*state, stage.jobs);
}

static void a_plain_acknowledgement_does_not_fail_with_results(void **state)
{
    static char large[4 << 20];
    struct stage stage = open_stage(*state);
    temp_limit_disk(*state, memory_disk_used_bytes(stage.temp->disk));
    (void)finish_beside_plain(&stage, &(struct walrus_result){"a", {large, sizeof large}}, WALRUS_E_NO_SPACE);
    assert_durable(*state, (struct outcome){WARM_JOBS + 2, 1, WARM_JOBS, WARM_JOBS});
    close_jobs(*state, stage.jobs);
}

static void durable_jobs_without_results_need_no_journal(void **state)
{
    struct temp_log *temp = *state;
    temp->options.journal_bytes = JOURNAL_BYTES;
    struct jobs jobs = open_jobs(temp, 50);
    OK(walrus_sync(temp->log, &failure));
    for (uint64_t job = 0; job < 50; job++) {
        (void)take_job(jobs.cursor, &no_settings, job, 1);
        assert_int_equal(finish(jobs.cursor, job, NULL, 0), WALRUS_OK);
    }
    assert_int_equal(memory_disk_file_bytes(temp->disk, "journal"), 0);
    close_jobs(temp, jobs);
}

static void a_nearly_full_disk_gets_no_journal(void **state)
{
    struct temp_log *temp = *state;
    temp->options.journal_bytes = 1 << 20;
    temp_limit_disk(temp, 6 << 20);
    struct stage stage = {temp, open_jobs(temp, 0)};
    for (size_t i = 0; i < 50; i++)
        run_new_job(&stage, 0);
    assert_int_equal(memory_disk_file_bytes(temp->disk, "journal"), 0);
    temp_limit_disk(temp, 0);
    for (size_t i = 0; i < 50; i++)
        run_new_job(&stage, 0);
    assert_int_equal(memory_disk_file_bytes(temp->disk, "journal"), 1 << 20);
    close_jobs(temp, stage.jobs);
}

static void a_read_only_open_shows_the_rounds(void **state)
{
    struct stage stage = open_stage(*state);
    struct walrus_options options = stage.temp->options;
    options.access = WALRUS_READ_ONLY;
    options.create = false;
    run_new_job(&stage, 2);
    assert_outcome(outcome_of(options, memory_disk_crash_as(stage.temp->disk, 1, MEMORY_CRASH_LOSES_ALL)),
                   (struct outcome){WARM_JOBS + 1, 0, WARM_JOBS + 1, WARM_JOBS + 1});
    close_jobs(*state, stage.jobs);
}

/* ---- a journal that is emptied ---- */

struct clearing {
    struct journal *journal;
    pthread_t thread;
    bool has_begun;
};

static void *clear_journal(void *journal)
{
    REQUIRE(journal_clear(journal, NULL) == WALRUS_OK);
    return NULL;
}

/* The first write after the frame's sync is that of the result. By then the other thread waits, or has ended. */
static void clear_before_result(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct clearing *clearing = context;
    (void)kind;
    if (clearing->journal->rounds.unwritten == 0)
        return;
    memory_disk_knobs(disk)->on_operation = NULL;
    clearing->has_begun = pthread_create(&clearing->thread, NULL, clear_journal, clearing->journal) == 0;
    REQUIRE(COMES_TRUE(other_threads_sleep()));
}

static void the_journal_keeps_a_result_until_its_topic_has_it(void **state)
{
    struct stage stage = open_stage(*state);
    struct clearing clearing = {.journal = &stage.temp->log->journal};
    memory_disk_knobs(stage.temp->disk)->on_operation = clear_before_result;
    memory_disk_knobs(stage.temp->disk)->on_operation_context = &clearing;
    run_new_job(&stage, 1);
    assert_true(clearing.has_begun);
    pthread_join(clearing.thread, NULL);
    assert_durable(*state, (struct outcome){WARM_JOBS + 1, 0, WARM_JOBS + 1, WARM_JOBS});
    close_jobs(*state, stage.jobs);
}

/* Such a journal lacks the feature that makes version 0.2.5 refuse it. */
static void rounds_take_over_a_journal_that_appends_have_made(void **state)
{
    static const char *const names[] = {"a", "between", "b"};
    struct temp_log *temp = *state;
    temp->options.journal_bytes = JOURNAL_BYTES;
    memory_disk_knobs(temp->disk)->threads = false;
    struct stage stage = {temp, open_jobs(temp, 0)};
    struct walrus_topic *topics[3];
    for (size_t i = 0; i < 3; i++)
        topics[i] = open_topic(temp, names[i], WALRUS_FRAMING_LINE, WALRUS_SYNC_EACH);
    const uint64_t count = 10;
    for (uint64_t entry = 0; entry < count; entry++) {
        struct walrus_pending pending[3];
        for (size_t i = 0; i < 3; i++)
            OK(walrus_append_start(topics[i], &three[0].payload, 1, 0, &pending[i], NULL, &failure));
        for (size_t i = 0; i < 3; i++)
            OK(walrus_append_complete(topics[i], &pending[i], &failure));
    }
    assert_true(temp->log->journal.file && !temp->log->journal.has_rounds_feature);
    while (stage.next_job < count) {
        run_new_job(&stage, 0);
        assert_durable(temp, (struct outcome){stage.next_job, 0, count, count});
    }
    assert_true(temp->log->journal.has_rounds_feature);
    for (size_t i = 0; i < 3; i++)
        walrus_topic_close(topics[i]);
    close_jobs(temp, stage.jobs);
}

/* ---- all crashes of a call ---- */

struct watch {
    const struct temp_log *temp;
    struct outcome before, after; /* the new job counts as finished in `after`, and is missing in `before` */
    uint64_t count;
};

static void assert_before_or_after(struct watch *watch, struct memory_disk *left)
{
    struct outcome got = outcome_of(watch->temp->options, left);
    if (got.jobs == watch->after.jobs && got.unfinished == watch->before.unfinished + 1) {
        got.jobs--;
        got.unfinished--;
    }
    assert_outcome(got, got.jobs == watch->after.jobs ? watch->after : watch->before);
}

static void try_crashes(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct watch *watch = context;
    (void)kind;
    assert_before_or_after(watch, memory_disk_clone(disk));
    for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++)
        assert_before_or_after(watch, memory_disk_crash_as(disk, watch->count++, (enum memory_crash_mode)mode));
}

static void a_result_that_is_too_large_for_the_journal_is_atomic_too(void **state)
{
    static char large[2 * JOURNAL_BYTES] = "result";
    struct stage stage = open_stage(*state);
    struct memory_disk_knobs *knobs = memory_disk_knobs(stage.temp->disk);
    struct watch watch = {
        *state, {WARM_JOBS, 0, WARM_JOBS, WARM_JOBS}, {WARM_JOBS + 1, 0, WARM_JOBS + 1, WARM_JOBS + 1}};
    const struct walrus_result results[] = {three[0], {"b", {large, sizeof large}}};
    const uint64_t job = take_new_job(&stage);
    knobs->on_operation = try_crashes;
    knobs->on_operation_context = &watch;
    assert_int_equal(finish(stage.jobs.cursor, job, results, 2), WALRUS_OK);
    knobs->on_operation = NULL;
    assert_durable(*state, watch.after);
    close_jobs(*state, stage.jobs);
}

/* Other entries then take the sequences that the results were to get. False if the fault came too late to be met. */
static bool meet_fault(struct temp_log *temp, size_t count, uint64_t nth, enum memory_fault_mode mode, int error)
{
    temp_log_erase(temp);
    memory_disk_knobs(temp->disk)->seed = nth + count;
    struct stage stage = open_stage(temp);
    struct watch watch = {temp,
                          {WARM_JOBS, 0, WARM_JOBS, WARM_JOBS},
                          {WARM_JOBS + 1, 0, WARM_JOBS + (count + 1) / 2, WARM_JOBS + count / 2},
                          nth};
    const uint64_t job = take_new_job(&stage);
    memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, error, mode);
    if (finish(stage.jobs.cursor, job, three, count) == WALRUS_OK)
        watch.before = watch.after;
    const bool is_met = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
    memory_disk_clear_faults(temp->disk);
    try_crashes(temp->disk, MEMORY_DISK_ANY, &watch);
    for (size_t i = 0; i < 2; i++) {
        struct walrus_topic *target = line_topic(temp, three[i].topic);
        (void)walrus_append(target, "other", 5, WALRUS_DURABLE, NULL, NULL);
        walrus_topic_close(target);
        try_crashes(temp->disk, MEMORY_DISK_ANY, &watch);
    }
    abandon(&stage);
    try_crashes(temp->disk, MEMORY_DISK_ANY, &watch);
    return is_met;
}

static void a_disk_error_keeps_all_or_nothing(void **state)
{
    static const enum memory_fault_mode modes[] = {MEMORY_FAULT_ONCE, MEMORY_FAULT_FOR_GOOD,
                                                   MEMORY_FAULT_SHORT_THEN_ERROR};
    for (size_t i = 0; i < 24; i++) {
        uint64_t nth = 1;
        while (meet_fault(*state, i % 4, nth, modes[i / 4 % 3], i < 12 ? EIO : ENOSPC))
            nth++;
        assert_true(nth > 3);
    }
}

/* ---- records that are overwritten ---- */

struct intruder {
    enum memory_disk_kind before;
    struct walrus_cursor *cursor;
    bool has_finished;
};

static void finish_meanwhile(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct intruder *intruder = context;
    if (kind != intruder->before)
        return;
    memory_disk_knobs(disk)->on_operation = NULL;
    intruder->has_finished = finish(intruder->cursor, 0, &three[1], 1) == WALRUS_OK;
}

static struct intruder open_intruder(const struct stage *stage, enum memory_disk_kind before)
{
    struct intruder intruder = {before};
    OK(walrus_group_create(stage->temp->log, "other", NULL, &failure));
    OK(walrus_cursor_open(stage->jobs.topic, "other", &strict, &intruder.cursor, &failure));
    (void)take_job(intruder.cursor, &no_settings, 0, 1);
    return intruder;
}

/* Another group's round takes the record of a large result into the journal, and that result then finds no space. */
static void a_replay_brings_no_erased_record_back(void **state)
{
    static char large[4 << 20] = "result";
    struct temp_log *temp = *state;
    struct stage stage = open_stage(temp);
    struct intruder intruder = open_intruder(&stage, MEMORY_DISK_ALLOCATE);
    const uint64_t job = take_new_job(&stage);
    OK(walrus_topic_sync(stage.jobs.topic, &failure));
    memory_disk_knobs(temp->disk)->on_operation = finish_meanwhile;
    memory_disk_knobs(temp->disk)->on_operation_context = &intruder;
    memory_disk_fail(temp->disk, MEMORY_DISK_ALLOCATE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    assert_int_equal(finish(stage.jobs.cursor, job, &(struct walrus_result){"a", {large, sizeof large}}, 1),
                     WALRUS_E_NO_SPACE);
    memory_disk_clear_faults(temp->disk);
    assert_true(intruder.has_finished);
    struct walrus_topic *a = line_topic(temp, "a");
    OK(walrus_append(a, "other", 5, WALRUS_DURABLE, NULL, &failure));
    walrus_topic_close(a);
    assert_durable(temp, (struct outcome){WARM_JOBS + 1, 1, WARM_JOBS, WARM_JOBS + 1});
    close_cursor(intruder.cursor);
    close_jobs(temp, stage.jobs);
}

/* The round copies the place of a move's outcome while it is blank. After a trim, only that outcome shows the move. */
static void a_replay_brings_no_dead_letter_back(void **state)
{
    struct temp_log *temp = *state;
    struct stage stage = open_stage(temp);
    struct intruder intruder = open_intruder(&stage, MEMORY_DISK_SYNC);
    (void)take_new_job(&stage); /* it hangs, so the slot stays behind */
    OK(walrus_cursor_dead_letter(stage.jobs.cursor, take_new_job(&stage), "dead", "", &failure));
    const uint64_t job = take_new_job(&stage);
    OK(walrus_sync(temp->log, &failure));
    memory_disk_knobs(temp->disk)->on_operation = finish_meanwhile;
    memory_disk_knobs(temp->disk)->on_operation_context = &intruder;
    OK(walrus_cursor_dead_letter(stage.jobs.cursor, job, "dead", "", &failure));
    assert_true(intruder.has_finished);
    struct walrus_topic *dead = line_topic(temp, "dead");
    OK(walrus_topic_trim(dead, 2, &failure));
    assert_durable(temp, (struct outcome){WARM_JOBS + 3, 1, WARM_JOBS, WARM_JOBS + 1});
    walrus_topic_close(dead);
    close_cursor(intruder.cursor);
    close_jobs(temp, stage.jobs);
}

/* The append is behind the round's job in its topic, and is blotted if its own sync fails. */
static void a_replay_brings_no_failed_append_back(void **state)
{
    struct stage stage = open_stage(*state);
    struct walrus_pending pending;
    const uint64_t job = take_new_job(&stage);
    OK(walrus_append_start(stage.jobs.topic, &three[0].payload, 1, WALRUS_DURABLE, &pending, NULL, &failure));
    assert_int_equal(finish(stage.jobs.cursor, job, three, 1), WALRUS_OK);
    memory_disk_fail(stage.temp->disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
    const uint64_t added = walrus_append_complete(stage.jobs.topic, &pending, NULL) == WALRUS_OK;
    memory_disk_clear_faults(stage.temp->disk);
    assert_durable(*state, (struct outcome){WARM_JOBS + 1 + added, added, WARM_JOBS + 1, WARM_JOBS});
    abandon(&stage);
}

/* The first job hangs, so only records say what is finished. A full disk has the file compacted in its own space. */
static void run_through_compactions(struct temp_log *temp, bool is_full)
{
    static const char large[ROOM_BYTES];
    temp->options.journal_bytes = 4 << 20; /* it keeps all its frames */
    memory_disk_knobs(temp->disk)->threads = false;
    struct stage stage = {temp, open_jobs(temp, 0)};
    walrus_topic_close(line_topic(temp, "a"));
    walrus_topic_close(line_topic(temp, "b"));
    OK(walrus_append(stage.jobs.topic, large, sizeof large, 0, NULL, &failure));
    struct walrus_entries entries = {0};
    OK(walrus_cursor_take_jobs(stage.jobs.cursor, &one, 0, &no_settings, &entries, NULL, &failure));
    walrus_entries_free(&entries);
    for (stage.next_job = 1; stage.next_job < 700;) {
        run_new_job(&stage, 0);
        if (is_full && stage.next_job == 120)
            temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
        if (stage.next_job % 50 == 0)
            assert_durable(temp, (struct outcome){stage.next_job, 1, 0, 0});
    }
    assert_true(temp->log->queue->rounds.edition > 1);
    close_jobs(temp, stage.jobs);
}

static void a_replay_spares_a_queue_file_that_was_replaced(void **state)
{
    run_through_compactions(*state, false);
}

static void a_replay_spares_a_queue_file_that_was_compacted_in_place(void **state)
{
    run_through_compactions(*state, true);
}

/* ---- several groups ---- */

struct crowd {
    struct walrus_log *log;
    struct walrus_topic *topics[GROUPS];
    struct walrus_cursor *cursors[GROUPS];
    pthread_t threads[GROUPS];
};

static void *acknowledge_second_job(void *cursor)
{
    REQUIRE(finish(cursor, 1, NULL, 0) == WALRUS_OK);
    return NULL;
}

static unsigned count_waiting(struct journal_rounds *rounds)
{
    unsigned count = 0;
    pthread_mutex_lock(&rounds->lock);
    for (const struct journal_round *round = rounds->waiting; round; round = round->next)
        count++;
    pthread_mutex_unlock(&rounds->lock);
    return count;
}

static void let_the_others_come(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct crowd *crowd = context;
    if (kind != MEMORY_DISK_SYNC)
        return;
    memory_disk_knobs(disk)->on_operation = NULL;
    for (size_t i = 1; i < GROUPS; i++)
        REQUIRE(pthread_create(&crowd->threads[i], NULL, acknowledge_second_job, crowd->cursors[i]) == 0);
    REQUIRE(COMES_TRUE(count_waiting(&crowd->log->journal.rounds) == GROUPS - 1));
}

static void rounds_of_several_topics_share_a_sync(void **state)
{
    static const char *const names[GROUPS] = {"q0", "q1", "q2", "q3"};
    struct stage stage = open_stage(*state);
    struct crowd crowd = {.log = stage.temp->log};
    for (size_t i = 0; i < GROUPS; i++) {
        crowd.topics[i] = line_topic(stage.temp, names[i]);
        crowd.cursors[i] = open_cursor(crowd.topics[i], &strict);
        append_keyed(crowd.topics[i], 10, 1);
        (void)take_job(crowd.cursors[i], &no_settings, 0, 1);
        assert_int_equal(finish(crowd.cursors[i], 0, NULL, 0), WALRUS_OK);
        append_keyed(crowd.topics[i], 10, 1);
        (void)take_job(crowd.cursors[i], &no_settings, 1, 1);
    }
    const uint64_t before = count_syncs(*state);
    memory_disk_knobs(stage.temp->disk)->on_operation = let_the_others_come;
    memory_disk_knobs(stage.temp->disk)->on_operation_context = &crowd;
    (void)acknowledge_second_job(crowd.cursors[0]);
    for (size_t i = 1; i < GROUPS; i++)
        pthread_join(crowd.threads[i], NULL);
    assert_int_equal(count_syncs(*state) - before, 2);

    struct temp_log crashed = {.options = stage.temp->options,
                               .disk = memory_disk_crash_as(stage.temp->disk, 1, MEMORY_CRASH_LOSES_ALL)};
    temp_log_open(&crashed);
    for (size_t i = 0; i < GROUPS; i++) {
        struct walrus_topic *topic = line_topic(&crashed, names[i]);
        struct walrus_topic_info info;
        OK(walrus_topic_info(topic, &info, &failure));
        assert_int_equal(info.next_sequence, 2);
        assert_int_equal(state_of(topic).lag_entries, 0);
        walrus_topic_close(topic);
        close_cursor(crowd.cursors[i]);
        walrus_topic_close(crowd.topics[i]);
    }
    temp_log_close(&crashed);
    memory_disk_destroy(crashed.disk);
    close_jobs(*state, stage.jobs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_new_job_and_its_results_take_one_sync),
        LOG_TEST(a_plain_acknowledgement_shares_the_sync_of_results),
        LOG_TEST(a_plain_acknowledgement_does_not_fail_with_results),
        LOG_TEST(durable_jobs_without_results_need_no_journal),
        LOG_TEST(a_nearly_full_disk_gets_no_journal),
        LOG_TEST(a_read_only_open_shows_the_rounds),
        LOG_TEST(the_journal_keeps_a_result_until_its_topic_has_it),
        LOG_TEST(rounds_take_over_a_journal_that_appends_have_made),
        LOG_TEST(a_result_that_is_too_large_for_the_journal_is_atomic_too),
        LOG_TEST(a_disk_error_keeps_all_or_nothing),
        LOG_TEST(a_replay_brings_no_erased_record_back),
        LOG_TEST(a_replay_brings_no_dead_letter_back),
        LOG_TEST(a_replay_brings_no_failed_append_back),
        LOG_TEST(a_replay_spares_a_queue_file_that_was_replaced),
        LOG_TEST(a_replay_spares_a_queue_file_that_was_compacted_in_place),
        LOG_TEST(rounds_of_several_topics_share_a_sync),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
