/*
 * test_failing_calls.c - each allocation and each disk operation of a consumer's call fails in turn, from several
 * states of the cursor. No job is lost, no finished job comes again, and a call that lacked memory can be repeated.
 */
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_once.h>

#include "../sweeps/allocation_faults.h"
#include "quiet_jobs.h"
#include "../../support/short_calls.h"
#include "store/consume/ack_commit.h"

#define JOBS 16U
#define ALL_JOBS ((1U << JOBS) - 1)

/* Unless the cursor is new, jobs 0 to 3 are given back, 4 to 11 are held, and the rest were never handed out. */
enum trait {
    IS_NEW = 1 << 0,
    FRONT_IS_DONE = 1 << 1, /* jobs 0 to 3 are acknowledged instead */
    IS_TRIMMED = 1 << 2,    /* job 0 is gone, and the cursor has not stored that it missed it */
    IS_ORDERED = 1 << 3,
    IS_LAZY = 1 << 4,       /* at-least-once */
    HAS_LATER_JOB = 1 << 5, /* job 0 is due in an hour */
    FRONT_IS_GONE = 1 << 6, /* as IS_TRIMMED, for jobs 0 to 3 */
};

static const unsigned scenes[] = {
    0,
    FRONT_IS_DONE,
    FRONT_IS_GONE,
    IS_TRIMMED,
    IS_ORDERED,
    IS_LAZY,
    IS_LAZY | IS_TRIMMED,
    IS_NEW,
    IS_NEW | IS_ORDERED,
    IS_NEW | HAS_LATER_JOB,
    IS_NEW | HAS_LATER_JOB | IS_LAZY,
};

struct scene {
    unsigned traits;
    struct jobs jobs;
    struct walrus_topic *results;
    /* Sets of jobs, with one bit each. */
    uint32_t finished; /* by a call that has succeeded */
    uint32_t tried;    /* a call was asked to finish them */
    uint32_t durable;  /* finished, and promised to stay so after a power cut */
    uint32_t in_doubt; /* of a failed strict read: a failed sync may have stored its position all the same */
};

struct call {
    const char *name;
    enum walrus_code (*make)(struct scene *scene);
    unsigned not_with; /* traits */
};

static uint32_t set_of(uint64_t first, uint64_t count)
{
    return ((1U << count) - 1) << first;
}

static void open_scene(struct scene *scene, struct temp_log *temp, unsigned traits)
{
    const struct walrus_consistency consistency = traits & IS_LAZY ? at_least_once(2) : strict;
    *scene = (struct scene){.traits = traits};
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    scene->results = line_topic(temp, "results");
    struct walrus_topic *topic = scene->jobs.topic = line_topic(temp, "jobs");
    for (unsigned i = 0; i < JOBS; i++) {
        const char key[] = {(char)('a' + i), '\0'};
        const bool is_later = i == 0 && (traits & HAS_LATER_JOB);
        append_job(topic, traits & IS_ORDERED ? key : NULL, is_later ? in_an_hour_ns() : 0);
    }
    OK(walrus_topic_sync(topic, &failure));
    if (traits & IS_ORDERED)
        OK(group_set_ordered(temp->log, NULL, true, &failure));
    struct walrus_cursor *cursor = scene->jobs.cursor = open_cursor(topic, &consistency);
    walrus_cursor_keep_keys(cursor);
    if (traits & HAS_LATER_JOB)
        scene->finished = scene->durable = 1; /* it must not come within this test either */
    if (traits & IS_NEW)
        return;
    take_expect(cursor, 12, 0, 0, 12);
    if (traits & FRONT_IS_DONE) {
        acknowledge(cursor, 0, 4);
        scene->finished = scene->durable = set_of(0, 4);
    } else {
        OK(walrus_cursor_give_back(cursor, 0, 4, &failure));
    }
    if (traits & (IS_TRIMMED | FRONT_IS_GONE)) {
        const uint64_t first = traits & IS_TRIMMED ? 1 : 4;
        OK(walrus_topic_trim(topic, first, &failure));
        scene->finished = scene->durable = set_of(0, first);
    }
}

/* ---- the calls ---- */

static enum walrus_code note(struct scene *scene, uint32_t jobs, bool is_durable, enum walrus_code code)
{
    scene->tried |= jobs;
    if (code == WALRUS_OK) {
        scene->finished |= jobs;
        scene->durable |= is_durable ? jobs : 0;
    }
    return code;
}

static enum walrus_code ack(struct scene *scene, uint64_t first, uint64_t count)
{
    if (scene->finished & set_of(first, count))
        return WALRUS_OK;
    return note(scene, set_of(first, count), !(scene->traits & IS_LAZY),
                walrus_cursor_acknowledge(scene->jobs.cursor, first, count, NULL));
}

static enum walrus_code acknowledge_the_oldest(struct scene *scene)
{
    return ack(scene, 4, 3);
}

static enum walrus_code acknowledge_in_the_middle(struct scene *scene)
{
    return ack(scene, 6, 3);
}

static enum walrus_code acknowledge_past_a_started_one(struct scene *scene)
{
    enum walrus_code code = WALRUS_OK;
    if (!(scene->finished & set_of(9, 1)))
        code = ack_commit(&(struct ack_request){scene->jobs.cursor, 9, 1}, ACK_START, NULL);
    if (code != WALRUS_OK)
        return code;
    code = ack(scene, 6, 1);
    enum walrus_code started = ack(scene, 9, 1);
    return code != WALRUS_OK ? code : started;
}

static enum walrus_code finish_with_a_result(struct scene *scene)
{
    const struct walrus_result result = {.topic = "results", .payload = {"done", 4}};
    const struct walrus_run run = {6, 7};
    (void)walrus_cursor_finish_start(scene->jobs.cursor, run, &result, 1, NULL); /* the call below works without it */
    enum walrus_code code = walrus_cursor_finish(scene->jobs.cursor, &run, 1, &result, 1, NULL);
    struct walrus_topic_info info;
    REQUIRE(walrus_topic_info(scene->results, &info, NULL) == WALRUS_OK && info.next_sequence == (code == WALRUS_OK));
    return note(scene, set_of(6, 1), true, code);
}

static enum walrus_code give_back(struct scene *scene)
{
    return walrus_cursor_give_back(scene->jobs.cursor, 6, 2, NULL);
}

static enum walrus_code extend(struct scene *scene)
{
    return walrus_cursor_extend(scene->jobs.cursor, 6, 2, HOUR_MS, NULL);
}

static enum walrus_code take_under(struct scene *scene, const struct walrus_queue_settings *settings)
{
    const struct walrus_read_limits two = {.max_entries = 2, .max_bytes = SIZE_MAX};
    struct walrus_entries entries = {0};
    enum walrus_code code = walrus_cursor_take_jobs(scene->jobs.cursor, &two, 0, settings, &entries, NULL, NULL);
    REQUIRE((entries.count > 0) == (code == WALRUS_OK));
    walrus_entries_free(&entries);
    return code;
}

static enum walrus_code take(struct scene *scene)
{
    return take_under(scene, &no_settings);
}

static enum walrus_code take_for_the_last_time(struct scene *scene)
{
    const uint32_t limit = scene->traits & (IS_NEW | FRONT_IS_DONE | FRONT_IS_GONE) ? 1 : 2;
    return take_under(scene, &(struct walrus_queue_settings){HOUR_MS, limit, "dead"});
}

static enum walrus_code read_two(struct scene *scene)
{
    const struct walrus_read_limits two = {.max_entries = 2, .max_bytes = SIZE_MAX};
    struct walrus_entries entries = {0};
    enum walrus_code code = walrus_cursor_read(scene->jobs.cursor, &two, 0, &entries, NULL);
    REQUIRE((entries.count > 0) == (code == WALRUS_OK));
    /* While jobs are held, a crash may repeat even a strict read. */
    const bool is_durable = (scene->traits & (IS_NEW | IS_LAZY)) == IS_NEW;
    if (code == WALRUS_OK)
        note(scene, set_of(entries.items[0].sequence, entries.count), is_durable, code);
    else if (!(scene->traits & IS_LAZY))
        scene->in_doubt = set_of(scene->finished & 1, 2);
    walrus_entries_free(&entries);
    return code;
}

static enum walrus_code claim_new_jobs(struct scene *scene)
{
    return walrus_cursor_claim(scene->jobs.cursor, 13, 2, HOUR_MS, NULL);
}

static enum walrus_code claim_last_deliveries(struct scene *scene)
{
    return walrus_cursor_claim_jobs(scene->jobs.cursor, 1, 2, &(struct walrus_queue_settings){HOUR_MS, 1, "dead"},
                                    NULL);
}

static enum walrus_code set_forward(struct scene *scene)
{
    return note(scene, set_of(0, 6), true, walrus_cursor_set(scene->jobs.cursor, 6, NULL));
}

static enum walrus_code move_forward(struct scene *scene)
{
    return note(scene, set_of(6, 2), true, walrus_cursor_move(scene->jobs.cursor, 6, 8, NULL, NULL));
}

static enum walrus_code cancel(struct scene *scene)
{
    return note(scene, set_of(6, 2), true,
                walrus_cursor_cancel(scene->jobs.cursor, &(struct walrus_run){6, 8}, 1, NULL, NULL));
}

static int count_held(const struct walrus_worker *worker, void *held)
{
    *(uint64_t *)held += worker->held_entries;
    return 1;
}

static enum walrus_code describe(struct scene *scene)
{
    struct walrus_backlog_info backlog;
    uint64_t held = 0;
    enum walrus_code code =
        walrus_cursor_find(scene->jobs.topic, NULL, NULL, &(struct walrus_cursor_parts){.backlog = &backlog}, NULL);
    if (code == WALRUS_OK)
        code = walrus_workers_list(scene->jobs.topic, NULL, count_held, &held, NULL);
    REQUIRE(held == (code == WALRUS_OK ? 8 : 0));
    return code;
}

#define CALL(function, not_with)                                                                                       \
    {                                                                                                                  \
#function, function, not_with                                                                                  \
    }

static const struct call calls[] = {
    CALL(acknowledge_the_oldest, IS_NEW),
    CALL(acknowledge_in_the_middle, IS_NEW),
    CALL(acknowledge_past_a_started_one, IS_NEW),
    CALL(finish_with_a_result, IS_NEW | IS_LAZY),
    CALL(give_back, IS_NEW),
    CALL(extend, IS_NEW),
    CALL(take, IS_LAZY),
    CALL(take_for_the_last_time, IS_LAZY),
    CALL(read_two, FRONT_IS_DONE | FRONT_IS_GONE),
    CALL(claim_new_jobs, HAS_LATER_JOB),
    CALL(claim_last_deliveries, FRONT_IS_DONE | FRONT_IS_GONE | HAS_LATER_JOB),
    CALL(set_forward, IS_LAZY),
    CALL(move_forward, IS_NEW | IS_LAZY),
    CALL(cancel, IS_NEW | IS_LAZY),
    CALL(describe, IS_NEW | IS_LAZY),
};

/* ---- the sweep ---- */

/* Opens the log on `disk`, and returns the jobs that a consumer gets. It destroys the disk. */
static uint32_t jobs_that_come(const struct temp_log *temp, struct memory_disk *disk)
{
    struct temp_log copy = {.options = temp->options, .disk = disk};
    struct jobs jobs = open_jobs(&copy, 0);
    struct walrus_entries entries = {0};
    uint32_t come = 0;
    do {
        OK(walrus_cursor_take(jobs.cursor, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, 0, 0, &entries,
                              &failure));
        for (size_t i = 0; i < entries.count; i++)
            come |= set_of(entries.items[i].sequence, 1);
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    close_jobs(&copy, jobs);
    memory_disk_destroy(disk);
    return come;
}

static enum walrus_code close_scene(struct scene *scene, struct temp_log *temp)
{
    enum walrus_code code = walrus_cursor_close(scene->jobs.cursor, NULL);
    walrus_topic_close(scene->jobs.topic);
    walrus_topic_close(scene->results);
    enum walrus_code of_log = walrus_close(temp->log, NULL);
    temp->log = NULL;
    return code != WALRUS_OK ? code : of_log;
}

/* Returns whether the call has made `nth` allocations. */
static bool fail_allocation(struct temp_log *temp, const struct call *call, unsigned traits, uint64_t nth)
{
    struct scene scene;
    open_scene(&scene, temp, traits);
    allocation_faults_arm(nth, false);
    enum walrus_code code = call->make(&scene);
    allocation_faults_disarm();
    const bool was_hit = allocation_faults_hit();
    if (was_hit && code == WALRUS_E_NO_MEMORY)
        code = call->make(&scene);
    if (code != WALRUS_OK)
        fail_msg("traits %#x, allocation %" PRIu64 ": %s", traits, nth, walrus_code_name(code));
    assert_int_equal(close_scene(&scene, temp), WALRUS_OK);
    uint32_t come = jobs_that_come(temp, memory_disk_clone(temp->disk));
    if (come != (ALL_JOBS & ~scene.finished))
        fail_msg("traits %#x, allocation %" PRIu64 ": %#x come, %#x are finished", traits, nth, come, scene.finished);
    temp_log_erase(temp);
    return was_hit;
}

/* Returns whether the call has made `nth` disk operations. A power cut follows it. */
static bool fail_operation(struct temp_log *temp, const struct call *call, unsigned traits, uint64_t nth)
{
    struct scene scene;
    open_scene(&scene, temp, traits);
    memory_disk_fail(temp->disk, MEMORY_DISK_ANY, nth, EIO, MEMORY_FAULT_ONCE);
    enum walrus_code code = call->make(&scene);
    const bool was_hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
    memory_disk_clear_faults(temp->disk);
    if (code != WALRUS_OK && !(was_hit && (code == WALRUS_E_IO || code == WALRUS_E_REFUSED)))
        fail_msg("traits %#x, operation %" PRIu64 ": %s", traits, nth, walrus_code_name(code));
    uint32_t come = jobs_that_come(temp, memory_disk_crash_as(temp->disk, nth, MEMORY_CRASH_LOSES_ALL));
    if ((come | scene.finished | scene.tried | scene.in_doubt) != ALL_JOBS || (come & scene.durable) != 0)
        fail_msg("traits %#x, operation %" PRIu64 ", %s: %#x come, %#x are finished", traits, nth,
                 walrus_code_name(code), come, scene.finished);
    (void)close_scene(&scene, temp); /* after a failed sync, the log stores nothing more */
    if (scene.in_doubt != 0) {       /* without a power cut, the failed read has consumed nothing */
        come = jobs_that_come(temp, memory_disk_clone(temp->disk));
        if (come != (ALL_JOBS & ~scene.finished))
            fail_msg("traits %#x, operation %" PRIu64 ": %#x come after a close", traits, nth, come);
    }
    temp_log_erase(temp);
    return was_hit;
}

static void sweep(void **state)
{
    const struct call *call = *state;
    void *temp = NULL;
    assert_int_equal(temp_log_setup(&temp), 0);
    for (size_t i = 0; i < sizeof(scenes) / sizeof(*scenes); i++) {
        if (scenes[i] & call->not_with)
            continue;
        for (uint64_t nth = 1; fail_allocation(temp, call, scenes[i], nth); nth++)
            ;
        for (uint64_t nth = 1; fail_operation(temp, call, scenes[i], nth); nth++)
            ;
    }
    temp_log_teardown(&temp);
}

int main(void)
{
    struct CMUnitTest tests[sizeof(calls) / sizeof(*calls)];
    for (size_t i = 0; i < sizeof(calls) / sizeof(*calls); i++)
        tests[i] = (struct CMUnitTest){
            .name = calls[i].name, .test_func = sweep, .initial_state = (void *)(uintptr_t)&calls[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
