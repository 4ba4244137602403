/* Which chunks give held jobs the time of a stall back. The tests pass their own time to the leader. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/param.h>

#include <cmocka.h>
#include <walrus/walrus_replica.h>

#include "tests/cluster/scripted_peers.h"

#define TURN_MS 50U
#define MINUTE_MS 60000U

static uint64_t now_ms;

static void work_for(uint64_t ms, uint64_t turn_ms)
{
    for (const uint64_t end_ms = now_ms + ms; now_ms < end_ms;) {
        now_ms += turn_ms;
        (void)leader_work(&script.node, now_ms);
    }
}

static bool marks_next_chunk(void)
{
    return leader_ends_outage(&script.node.leadership, now_ms);
}

/* The node leads, and has proposed a chunk that waits for node 2. */
static void lead_with_chunk(void)
{
    const struct outbox_config config = {.origin = {.node = 1, .epoch = 1, .session = 1}};
    begin("12");
    lead();
    outbox_destroy(script.replica.outbox);
    script.replica.outbox = outbox_create(&config);
    /* With this roster, the node stamps its chunks without a report of another clock. */
    script.replica.identity.roster = (struct roster){.count = 1, .members = {{.id = 1, .is_voter = true}}};
    now_ms = monotonic_ms();
    outbox_add(script.replica.outbox, proposal_create(COMMAND_BARRIER, 0), NULL, true, now_ms);
    (void)leader_work(&script.node, now_ms);
    script_settle();
    assert_true(script.node.leadership.has_proposed);
}

/* The scripted node has no applier for a chunk, so the test sets only what the leader looks at. */
static void commit(void)
{
    raft->commit_index = raft_last_index(raft);
}

static void expect_stall(void)
{
    work_for(COMMIT_STALL_MS - TURN_MS, TURN_MS);
    assert_false(marks_next_chunk());
    work_for(MINUTE_MS, TURN_MS);
    assert_true(marks_next_chunk());
}

static void expect_end_of_stall(void)
{
    work_for(WALRUS_OUTAGE_GRACE_MS, TURN_MS);
    assert_true(marks_next_chunk());
    work_for(TURN_MS, TURN_MS);
    assert_false(marks_next_chunk());
}

static void an_entry_that_is_not_committed_is_a_stall(void **state)
{
    (void)state;
    lead_with_chunk();
    expect_stall();
    commit();
    expect_end_of_stall();
}

static void an_applier_that_stands_is_a_stall(void **state)
{
    (void)state;
    lead_with_chunk();
    commit();
    script.replica.state.progress.marks[PROGRESS_APPLIER] = 1;
    expect_stall();
    script.replica.state.progress.marks[PROGRESS_APPLIER] = 0;
    expect_end_of_stall();
}

static void a_leader_that_cannot_propose_is_a_stall(void **state)
{
    (void)state;
    lead_with_chunk();
    commit();
    script.backlog_bytes = UINT64_MAX;
    expect_stall();
    script.backlog_bytes = 0;
    expect_end_of_stall();
}

static void an_idle_cluster_is_no_stall(void **state)
{
    (void)state;
    lead_with_chunk();
    commit();
    for (unsigned turn = 0; turn < 100; turn++) {
        work_for(QUIET_MS_MAX, QUIET_MS_MAX);
        assert_false(marks_next_chunk());
    }
}

/* Returns when a chunk has passed the deadline of a job that was due at once. It moves as in the engine. */
static uint64_t time_out_after_ms(uint64_t commit_ms, uint64_t chunk_ms)
{
    struct commit_stalls stalls;
    uint64_t deadline_ms = 2 * COMMIT_STALL_MS + commit_ms;
    uint64_t previous_ms = 0;
    unsigned marked_count = 0;
    commit_stalls_begin(&stalls, 0);
    for (uint64_t time_ms = TURN_MS; time_ms < 60 * MINUTE_MS; time_ms += TURN_MS) {
        commit_stalls_watch(&stalls, time_ms / commit_ms + 1, 0, time_ms);
        if (time_ms % chunk_ms != 0)
            continue;
        if (commit_stalls_owe_time(&stalls, time_ms)) {
            marked_count++;
            if (deadline_ms < time_ms + WALRUS_OUTAGE_GRACE_MS)
                deadline_ms = MIN(deadline_ms + time_ms - previous_ms, time_ms + WALRUS_OUTAGE_GRACE_MS);
        }
        commit_stalls_note_chunk(&stalls, time_ms);
        previous_ms = time_ms;
        if (deadline_ms <= time_ms) {
            assert_int_not_equal(marked_count, 0);
            return time_ms;
        }
    }
    return UINT64_MAX;
}

static void a_job_times_out_on_a_slow_cluster(void **state)
{
    (void)state;
    for (uint64_t commit_ms = 4000; commit_ms <= MINUTE_MS; commit_ms += 1000) {
        const uint64_t most_ms = (COMMIT_STALLS_MAX + 2) * commit_ms + 3 * WALRUS_OUTAGE_GRACE_MS;
        assert_in_range(time_out_after_ms(commit_ms, commit_ms), 1, most_ms);
        assert_in_range(time_out_after_ms(commit_ms, TURN_MS), 1, most_ms);
    }
}

static void stalls_count_again_after_an_ordinary_chunk(void **state)
{
    struct commit_stalls stalls;
    uint64_t time_ms = 1;
    (void)state;
    commit_stalls_begin(&stalls, time_ms);
    for (unsigned i = 0; i < 3 * (COMMIT_STALLS_MAX + 1); i++) {
        time_ms += MINUTE_MS;
        commit_stalls_watch(&stalls, 0, 0, time_ms);
        assert_int_equal(commit_stalls_owe_time(&stalls, time_ms), i % (COMMIT_STALLS_MAX + 1) < COMMIT_STALLS_MAX);
        commit_stalls_note_chunk(&stalls, time_ms);
        assert_false(commit_stalls_owe_time(&stalls, time_ms));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_entry_that_is_not_committed_is_a_stall),
        TEST(an_applier_that_stands_is_a_stall),
        TEST(a_leader_that_cannot_propose_is_a_stall),
        TEST(an_idle_cluster_is_no_stall),
        cmocka_unit_test(a_job_times_out_on_a_slow_cluster),
        cmocka_unit_test(stalls_count_again_after_an_ordinary_chunk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
