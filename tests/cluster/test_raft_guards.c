/* Real libraft gets scripted messages through the guards. docs/internals/libraft.md names the defect of each test. */
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/raft/raft_receive.h"
#include "network/cluster/raft/raft_writes.h"
#include "network/cluster/raft_log/raft_files.h"
#include "tests/cluster/scripted_peers.h"
#include "tests/support/test_seed.h"

#define RANDOM_STEPS 200
#define RANDOM_ENTRIES_MAX 3

static void assert_snapshot(raft_index index, const char *members, raft_index members_index)
{
    /* Without its segments, the node has only the snapshot. */
    script_stop();
    assert_int_equal(raft_files_remove_from(script.path, 0), 0);
    assert_int_equal(script_start(), 0);
    assert_int_equal(raft_last_index(raft), index);
    assert_members(members);
    assert_int_equal(raft->configuration_committed_index, members_index);
}

/* ---- members ---- */

static void a_dropped_change_leaves_the_one_before(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "1234");
    APPEND(.term = 1, .after = 2, .after_term = 1, .commit = 2, .entries = "12345");
    assert_members("12345");
    APPEND(.term = 2, .after = 2, .after_term = 1, .commit = 2, .entries = "-");
    assert_members("1234");
    assert_int_equal(raft->configuration_uncommitted_index, 0);
    assert_int_equal(raft->configuration_committed_index, 2);
}

/* A leader that has restarted does not know what is committed. */
static void a_dropped_change_leaves_one_that_is_not_applied(void **state)
{
    (void)state;
    assert_int_equal(script_start(), 0);
    APPEND(.term = 1, .entries = "123 - 1234 - 12345 - 123456");
    assert_members("123456");
    APPEND(.term = 2, .after = 5, .after_term = 1, .entries = "-");
    assert_members("12345");
    APPEND(.term = 2, .after = 6, .after_term = 2, .commit = 6);
    assert_int_equal(raft->configuration_uncommitted_index, 0);
    assert_int_equal(raft->configuration_committed_index, 5);
}

static void a_change_within_a_message_has_its_own_index(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "- - 1234");
    assert_int_equal(raft->configuration_uncommitted_index, 4);
    APPEND(.term = 2, .after = 3, .after_term = 1, .commit = 1, .entries = "-");
    assert_members("123");
}

static void a_restarted_node_drops_only_its_last_change(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 3, .entries = "1234 12345 123456");
    script_restart();
    assert_members("123456");
    APPEND(.term = 2, .after = 4, .after_term = 1, .commit = 4, .entries = "12356");
    APPEND(.term = 3, .after = 4, .after_term = 1, .commit = 4, .entries = "-");
    assert_members("123456");
}

static void a_deposed_leader_drops_its_change(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "1234s");
    APPEND(.term = 1, .after = 2, .after_term = 1, .commit = 2, .entries = "1234s5s");
    elect();
    APPEND(.term = 3, .after = 2, .after_term = 1, .commit = 2, .entries = "-");
    assert_members("1234s");
    lead();
    raft_index last = raft_last_index(raft);
    script.replica.leader_requests = (struct leader_requests){.add_id = 3, .moves = true, .add_address = "elsewhere"};
    work_as_leader();
    assert_members("123s4s");
    assert_string_equal(raft->configuration.servers[2].address, "elsewhere");
    APPEND(.term = 5, .after = last, .after_term = 4, .commit = last, .entries = "-");
    assert_members("1234s");
    assert_string_equal(raft->configuration.servers[2].address, "node-3");
}

static void no_change_begins_before_the_leader_has_committed_an_entry(void **state)
{
    (void)state;
    begin("123");
    elect();
    work_as_leader();
    script.replica.leader_requests.remove_id = 3;
    work_as_leader();
    assert_members("123");
    acknowledge(2);
    work_as_leader();
    assert_members("12");
    assert_int_equal(script.node.leadership.state, LEADER_CHANGING);
}

static void the_only_voter_restarts_in_a_new_term(void **state)
{
    (void)state;
    begin("12s");
    script_restart();
    assert_int_equal(raft_state(raft), RAFT_LEADER);
    raft_term term = raft_current_term(raft);
    script_restart();
    assert_int_equal(raft_state(raft), RAFT_LEADER);
    assert_true(raft_current_term(raft) > term);
}

static void a_snapshot_has_the_committed_members(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "1234");
    APPEND(.term = 1, .after = 2, .after_term = 1, .commit = 2, .entries = "12345");
    script_want_snapshot();
    script_tick(0);
    assert_snapshot(2, "1234", 2);
}

static void a_snapshot_has_the_last_of_the_changes_that_commit_together(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "1234 12345");
    script_restart();
    raft_set_snapshot_threshold(raft, 3);
    APPEND(.term = 1, .after = 3, .after_term = 1, .commit = 3);
    assert_snapshot(3, "12345", 3);
}

static void a_snapshot_has_no_later_members(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 2, .entries = "- 1234 12345");
    script_restart();
    APPEND(.term = 1, .after = 2, .after_term = 1, .commit = 2);
    script_want_snapshot();
    script_tick(0);
    assert_snapshot(2, "123", 1);
}

static void an_installed_snapshot_replaces_all_changes(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "1234");
    script_receive(script_snapshot(2, 9, "1235", 7));
    assert_members("1235");
    APPEND(.term = 2, .after = 9, .after_term = 2, .commit = 9, .entries = "12356");
    APPEND(.term = 3, .after = 9, .after_term = 2, .commit = 9, .entries = "-");
    assert_members("1235");
}

static void an_installed_snapshot_undoes_no_applied_change(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 2, .entries = "1234");
    script_receive(script_snapshot(1, 9, "123", 1));
    assert_snapshot(9, "1234", 2);
}

/* Version 0.2.2 wrote such snapshots. */
static void the_log_corrects_a_snapshot_with_earlier_members(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 3, .entries = "1234 -");
    script.holds_image = true;
    script_want_snapshot();
    script_tick(0);
    script.node.own_snapshot.snapshot.configuration.servers[3].role = RAFT_SPARE;
    script.node.own_snapshot.snapshot.configuration_index = 1;
    script.holds_image = false;
    script.replica.stored_index = 3;
    script_settle();
    script_restart();
    assert_members("1234");
    assert_int_equal(raft->configuration_uncommitted_index, 0);
}

/* The log that the leaders have sent. */
struct model {
    struct {
        raft_term term;
        const char *members;
    } log[2 + RANDOM_STEPS * RANDOM_ENTRIES_MAX];
    raft_term term;
    raft_index last, commit;
    unsigned random;
};

static unsigned below(struct model *model, raft_index limit)
{
    return (unsigned)rand_r(&model->random) % (unsigned)limit;
}

static void append_at_random(struct model *model)
{
    static const char *const words[] = {"-", "-", "-", "123", "1234s", "1234", "12345", "1235"};
    char entries[RANDOM_ENTRIES_MAX * 8] = "";
    if (below(model, 3) == 0) {
        model->term++;
        model->last -= below(model, model->last - model->commit + 1);
    }
    raft_index after = model->last;
    for (unsigned count = 1 + below(model, RANDOM_ENTRIES_MAX); count > 0; count--) {
        const char *word = words[below(model, sizeof words / sizeof words[0])];
        size_t length = strlen(entries);
        (void)snprintf(entries + length, sizeof entries - length, "%s%s", word, count > 1 ? " " : "");
        model->last++;
        model->log[model->last].term = model->term;
        model->log[model->last].members = *word == '-' ? model->log[model->last - 1].members : word;
    }
    if (below(model, 2) == 0)
        model->commit += below(model, model->last - model->commit + 1);
    APPEND(model->term, after, model->log[after].term, model->commit, entries);
}

static void the_members_follow_a_random_log(void **state)
{
    struct model model = {.log = {[1] = {1, "123"}}, .term = 1, .last = 1, .commit = 1};
    (void)state;
    model.random = (unsigned)test_seed();
    print_message("WALRUS_TEST_SEED=%u\n", model.random);
    begin("123");
    for (unsigned step = 0; step < RANDOM_STEPS; step++) {
        if (below(&model, 6) == 0)
            script_want_snapshot();
        if (below(&model, 10) == 0)
            script_restart();
        else
            append_at_random(&model);
        assert_int_equal(raft_last_index(raft), model.last);
        assert_members(model.log[model.last].members);
    }
    raft_index index = script.node.snapshot_index;
    script_stop();
    assert_int_equal(raft_files_remove_from(script.path, 0), 0);
    assert_int_equal(script_start(), 0);
    assert_members(model.log[index].members);
}

static void a_message_with_an_invalid_change_changes_nothing(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 1, .entries = "1234 ?");
    assert_members("123");
    assert_int_equal(raft_last_index(raft), 1);
}

static void note_done(struct raft_io_append *request, int status)
{
    assert_int_equal(status, 0);
    request->data = request;
}

static void a_log_with_an_invalid_change_does_not_start(void **state)
{
    uint64_t zeros[4] = {0};
    const struct raft_entry entry = {.term = 1, .type = RAFT_CHANGE, .buf = {zeros, sizeof zeros}};
    struct raft_io_append request = {0};
    (void)state;
    begin("123");
    assert_int_equal(script.node.unguarded.append(&script.node.io, &request, &entry, 1, note_done), 0);
    while (request.data == NULL)
        script_settle();
    script_stop();
    assert_int_equal(script_start(), RAFT_CORRUPT);
}

static void a_standby_votes(void **state)
{
    const struct raft_request_vote request = {
        .term = 2, .candidate_id = 2, .last_log_index = 2, .last_log_term = 1, .disrupt_leader = true};
    (void)state;
    begin("1s2");
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    assert_int_equal(script.sent.type, RAFT_REQUEST_VOTE_RESULT);
    assert_true(script.sent.request_vote_result.vote_granted);
    assert_members("1s2");
}

/* The only voter has stored the promotion and has restarted. It needs the vote of the node that it led before. */
static void a_standby_forgets_a_silent_leader(void **state)
{
    const struct raft_message request = {
        .type = RAFT_REQUEST_VOTE,
        .server_id = 2,
        .request_vote = {.term = 2, .candidate_id = 2, .last_log_index = 2, .last_log_term = 1, .pre_vote = true}};
    (void)state;
    begin("1s2");
    script.node.caution.led_ms = UINT64_MAX / 2;
    script_receive(request);
    assert_int_equal(script.sent.type, RAFT_REQUEST_VOTE_RESULT);
    assert_false(script.sent.request_vote_result.vote_granted);
    script.node.caution.led_ms = monotonic_ms() - SCRIPT_ELECTION_MS;
    script_tick(2 * SCRIPT_ELECTION_MS);
    script_receive(request);
    assert_true(script.sent.request_vote_result.vote_granted);
}

static int refuse_term(struct raft_io *io, raft_term term)
{
    (void)io, (void)term;
    return RAFT_IOERR;
}

/* Storing a term clears the stored vote, and a crash right then would let the node vote again. */
static void a_repeated_request_does_not_clear_the_vote(void **state)
{
    const struct raft_request_vote request = {
        .term = 2, .candidate_id = 2, .last_log_index = 2, .last_log_term = 1, .disrupt_leader = true};
    (void)state;
    begin("123");
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    script.node.unguarded.set_term = refuse_term;
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    assert_false(replica_has_failed(&script.replica));
    assert_true(script.sent.request_vote_result.vote_granted);
}

static struct raft_io files;

static int set_unwitnessed_term(struct raft_io *io, raft_term term)
{
    assert_true(script.node.own_snapshot.taking);
    assert_true(script.node.witness.stored.term < term);
    return files.set_term(io, term);
}

static int set_unwitnessed_vote(struct raft_io *io, raft_id vote)
{
    assert_int_equal(script.node.witness.stored.vote, 0);
    return files.set_vote(io, vote);
}

/* After a crash, a witness that is ahead of the stored term or vote would show sound files as damaged. */
static void a_snapshot_witnesses_no_vote_before_it_is_stored(void **state)
{
    const struct raft_request_vote request = {
        .term = 2, .candidate_id = 2, .last_log_index = 2, .last_log_term = 1, .disrupt_leader = true};
    (void)state;
    begin("123");
    files = script.node.unguarded;
    script.node.unguarded.set_term = set_unwitnessed_term;
    script.node.unguarded.set_vote = set_unwitnessed_vote;
    script_want_snapshot();
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    assert_int_equal(script.node.witness.stored.term, 2);
    assert_int_equal(script.node.witness.stored.vote, 2);
}

/* The node is in term 5 with a worse log, so only the candidate can win, and only in a later term. */
static void a_refused_pre_vote_tells_the_candidate_the_term(void **state)
{
    struct raft_request_vote request = {
        .term = 5, .candidate_id = 3, .last_log_index = 1, .last_log_term = 1, .disrupt_leader = true};
    (void)state;
    begin("123");
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 3, .request_vote = request});
    request = (struct raft_request_vote){
        .term = 2, .candidate_id = 2, .last_log_index = 9, .last_log_term = 1, .pre_vote = true};
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    assert_false(script.sent.request_vote_result.vote_granted);
    assert_int_equal(script.sent.request_vote_result.term, 5);
}

static void no_log_from_before_a_recovery_gets_a_vote(void **state)
{
    struct raft_request_vote request = {
        .term = 6, .candidate_id = 2, .last_log_index = 9, .last_log_term = 4, .disrupt_leader = true};
    (void)state;
    begin("123");
    script.replica.recovery.generation_term = 5;
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    assert_int_equal(raft_voted_for(raft), 0);
    request.last_log_term = 5;
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 2, .request_vote = request});
    assert_int_equal(raft_voted_for(raft), 2);
}

static void a_promotion_continues_after_a_lack_of_space(void **state)
{
    (void)state;
    begin("1234s");
    lead();
    raft_index last = raft_last_index(raft);
    script.replica.reports[0] = (struct report){.id = 4, .answers = true};
    receive_result(4, 0, last - 1, UINT16_MAX);
    work_as_leader();
    receive_result(2, 0, last, 0);
    receive_result(3, 0, last, 0);
    script_excuse_leaks(true);
    acknowledge(4);
    script_excuse_leaks(false);
    assert_members("1234s");
    acknowledge(2);
    acknowledge(3);
    work_as_leader();
    assert_members("1234");
}

/* ---- entries ---- */

static void the_commit_index_never_goes_back(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 4, .entries = "- - - -");
    APPEND(.term = 1, .after = 2, .after_term = 1, .commit = 5);
    assert_int_equal(raft_commit_index(raft), 4);
}

static void entries_that_a_snapshot_has_replaced_are_not_appended(void **state)
{
    (void)state;
    begin("123");
    script_receive(script_snapshot(1, 9, "1234", 7));
    APPEND(.term = 1, .commit = 9, .entries = "123 -");
    assert_int_equal(raft_last_index(raft), 9);
    assert_members("1234");
}

static void a_contradicted_entry_stops_the_node(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 2, .after = 1, .after_term = 1, .commit = 3, .entries = "- -");
    APPEND(.term = 1, .after = 1, .after_term = 1, .entries = "-");
    assert_false(replica_has_failed(&script.replica)); /* that leader is deposed */
    APPEND(.term = 3, .after = 2, .after_term = 2, .entries = "-");
    assert_non_null(strstr(script.replica.failure.message, "different Raft entries at index 3"));
    script_restart();
    APPEND(.term = 3, .after = 3, .after_term = 2, .commit = 3);
    APPEND(.term = 4, .after = 2, .after_term = 4, .entries = "-");
    assert_non_null(strstr(script.replica.failure.message, "different Raft entries at index 2"));
}

static void a_second_leader_of_the_term_stops_the_node(void **state)
{
    (void)state;
    begin("123");
    lead();
    raft_index last = raft_last_index(raft);
    APPEND(.term = raft_current_term(raft), .after = last, .after_term = raft_current_term(raft), .entries = "-");
    assert_non_null(strstr(script.replica.failure.message, "both lead in term 2"));
    assert_int_equal(raft_last_index(raft), last);
}

static int refuse_entries(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[],
                          unsigned count, raft_io_append_cb appended)
{
    (void)io, (void)request, (void)entries, (void)count, (void)appended;
    return RAFT_IOERR;
}

static int refuse_number(struct raft_io *io, unsigned long long number)
{
    (void)io, (void)number;
    return RAFT_IOERR;
}

static int refuse_message(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                          raft_io_send_cb sent)
{
    (void)io, (void)request, (void)message, (void)sent;
    return RAFT_NOCONNECTION;
}

static void entries_are_freed_once_after_an_error(void **state)
{
    (void)state;
    begin("123");
    script.node.unguarded.send = refuse_message;
    APPEND(.term = 1, .after = 5, .after_term = 1, .entries = "-");
    assert_int_equal(script.batch_frees, 1);
}

static void a_failed_write_stops_the_node(void **state)
{
    (void)state;
    begin("123");
    script.node.unguarded.set_term = refuse_number;
    APPEND(.term = 2, .after = 1, .after_term = 1, .entries = "-");
    assert_true(replica_has_failed(&script.replica));
    unsigned sent_count = script.sent_count;
    APPEND(.term = 2, .after = 2, .after_term = 2);
    assert_int_equal(script.sent_count, sent_count);
    script_restart();
    script.node.unguarded.set_vote = refuse_number;
    APPEND(.term = 2, .after = 1, .after_term = 1, .entries = "-");
    assert_true(replica_has_failed(&script.replica));
    script_restart();
    script.node.unguarded.append = refuse_entries;
    APPEND(.term = 2, .after = 1, .after_term = 1, .entries = "-");
    assert_true(replica_has_failed(&script.replica));
}

/* As when libraft gets no descriptor for the writer of a segment. The leader's turn goes on with its next entry. */
static void an_append_that_fails_at_once_stops_the_leader(void **state)
{
    struct raft_barrier requests[2];
    (void)state;
    begin("123");
    lead();
    script.node.unguarded.append = refuse_entries;
    for (size_t i = 0; i < 2; i++)
        (void)raft_barrier(raft, &requests[i], NULL);
    assert_true(replica_has_failed(&script.replica));
    assert_int_equal(raft->last_stored, 2);
    script_restart();
    assert_int_equal(raft_last_index(raft), 2);
}

/* The node has led, and its message with entry 3 still waits for a connection. */
static void an_entry_that_returns_while_it_is_being_sent_stops_the_node(void **state)
{
    const struct script_entries returned = {.term = 4, .old_term = 2, .after = 2, .after_term = 2, .entries = "-"};
    struct raft_barrier request;
    (void)state;
    begin("123");
    lead();
    script.holds_entries = true;
    assert_int_equal(raft_barrier(raft, &request, NULL), 0);
    script_settle();
    APPEND(.term = 3, .after = 2, .after_term = 2, .entries = "-");
    script_excuse_leaks(true);
    script_append(returned);
    script_excuse_leaks(false);
    assert_true(replica_has_failed(&script.replica));
    script_release_entries();
    script_restart();
    script_append(returned);
    assert_int_equal(raft_term_at(raft, 3), 2);
}

static void a_write_that_fails_later_stops_the_node(void **state)
{
    struct rlimit usual;
    (void)state;
    begin("123");
    unsigned sent_count = script.sent_count;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_ptr_not_equal(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){0, usual.rlim_max}), 0);
    APPEND(.term = 1, .after = 1, .after_term = 1, .entries = "-");
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_true(replica_has_failed(&script.replica));
    assert_int_equal(script.sent_count, sent_count);
    script_restart();
    assert_int_equal(raft_last_index(raft), 1);
}

/* The limit on a file's size stands for a full disk. With their headers, 84 entries fill a segment. */
static void a_long_message_stays_within_its_segment(void **state)
{
    struct rlimit usual;
    char hundred[200] = {0};
    (void)state;
    for (size_t i = 0; i < sizeof hundred - 1; i++)
        hundred[i] = i % 2 == 0 ? '-' : ' ';
    script_prepare();
    script_set_segment_bytes(4096);
    assert_int_equal(raft_start(raft), 0);
    APPEND(.term = 1, .commit = 1, .entries = "123");
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_ptr_not_equal(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){4096, usual.rlim_max}), 0);
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 101, .entries = hundred);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_false(replica_has_failed(&script.replica));
    assert_int_equal(script.sent.append_entries_result.last_log_index, 85);
    assert_int_equal(raft_commit_index(raft), 85);
    APPEND(.term = 1, .after = 85, .after_term = 1, .commit = 86, .entries = "- -");
    APPEND(.term = 1, .after = 1, .after_term = 1, .commit = 101, .entries = hundred);
    assert_int_equal(raft_commit_index(raft), 86);
    script_restart();
    assert_int_equal(raft_last_index(raft), 87);
}

static struct raft_io_append *waiting_append;

static int keep_entries(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[],
                        unsigned count, raft_io_append_cb appended)
{
    (void)io, (void)entries, (void)count;
    request->cb = appended;
    waiting_append = request;
    return 0;
}

/* As when the append has waited for a segment, and libraft then gets no descriptor for its writer. */
static void an_append_that_fails_later_stops_the_node(void **state)
{
    struct raft_barrier request;
    (void)state;
    begin("123");
    lead();
    script.node.unguarded.append = keep_entries;
    assert_int_equal(raft_barrier(raft, &request, NULL), 0);
    waiting_append->cb(waiting_append, RAFT_IOERR);
    assert_true(replica_has_failed(&script.replica));
    script_stop();
}

static void a_node_closes_only_between_writes(void **state)
{
    struct raft_barrier request;
    (void)state;
    begin("123");
    lead();
    assert_int_equal(raft_barrier(raft, &request, NULL), 0);
    (void)replica_note(&script.replica, PHASE_STOP_BEGAN);
    assert_true(raft_writes_delay_close(&script.node));
    raft_index stored = raft->last_stored;
    while (raft_writes_delay_close(&script.node))
        script_settle();
    assert_int_equal(raft->last_stored, stored);
    unsigned sent_count = script.sent_count;
    script_tick(raft->heartbeat_timeout);
    APPEND(.term = 9, .after = 1, .after_term = 1, .entries = "-");
    assert_int_equal(script.sent_count, sent_count);
    assert_false(raft_writes_delay_close(&script.node));
    script_stop();
}

/* ---- results ---- */

static void the_answer_to_an_earlier_term_claims_no_entry(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 3, .after = 1, .after_term = 1);
    APPEND(.term = 2, .after = 1, .after_term = 1, .entries = "-");
    assert_int_equal(script.sent.append_entries_result.term, 3);
    assert_int_equal(script.sent.append_entries_result.rejected, 0);
    assert_int_equal(script.sent.append_entries_result.last_log_index, 0);
}

static void a_snapshot_of_an_earlier_term_gets_no_answer(void **state)
{
    (void)state;
    begin("123");
    APPEND(.term = 3, .after = 1, .after_term = 1);
    unsigned sent_count = script.sent_count;
    script_receive(script_snapshot(2, 9, "123", 1));
    assert_int_equal(script.sent_count, sent_count);
}

static void a_result_beyond_the_log_commits_nothing(void **state)
{
    (void)state;
    begin("123");
    lead();
    script.replica.leader_requests.remove_id = 3;
    work_as_leader();
    receive_result(2, 0, UINT64_C(0x7ffd12345678), UINT16_MAX);
    assert_int_equal(raft_commit_index(raft), raft_last_index(raft) - 1);
    acknowledge(2);
    assert_int_equal(raft_commit_index(raft), raft_last_index(raft));
}

static void a_leader_gives_way_if_a_follower_has_lost_entries(void **state)
{
    (void)state;
    begin("123");
    lead();
    receive_result(2, raft_last_index(raft), 0, UINT16_MAX);
    assert_int_equal(script.node.leadership.forgetful, 2);
    script.node.leadership.step_down_ms = 0; /* no other node took over in time */
    receive_result(2, raft_last_index(raft), 0, UINT16_MAX);
    assert_int_equal(raft_state(raft), RAFT_FOLLOWER);
}

static void a_new_term_has_no_leader_yet(void **state)
{
    const struct raft_request_vote request = {
        .term = 2, .candidate_id = 3, .last_log_index = 1, .last_log_term = 1, .disrupt_leader = true};
    (void)state;
    begin("123");
    assert_int_equal(leader_of_term(&script.node), 2);
    script_receive((struct raft_message){.type = RAFT_REQUEST_VOTE, .server_id = 3, .request_vote = request});
    assert_int_equal(leader_of_term(&script.node), 0);
}

static void propose_chunk(void)
{
    const raft_index last = raft_last_index(raft);
    struct proposal *proposal = proposal_create(COMMAND_BARRIER, 0);
    assert_non_null(proposal);
    outbox_add(script.replica.outbox, proposal, NULL, true, monotonic_ms());
    work_as_leader();
    assert_int_equal(raft_last_index(raft), last + 1);
}

static void the_first_entry_after_a_pause_is_sent_at_once(void **state)
{
    const struct outbox_config config = {.origin = {.node = 1, .epoch = 1, .session = 1}};
    (void)state;
    begin("12");
    lead();
    outbox_destroy(script.replica.outbox);
    script.replica.outbox = outbox_create(&config);
    /* With this roster, the node stamps its chunks without a report of another clock. */
    script.replica.identity.roster = (struct roster){.count = 1, .members = {{.id = 1, .is_voter = true}}};

    /* The first tick sends no heartbeat, so the second one has no answer. That answer then comes too late. */
    const unsigned heartbeat_ms = raft->heartbeat_timeout;
    script_tick(heartbeat_ms / 2);
    script_tick(heartbeat_ms);
    acknowledge(2);

    const unsigned sent_count = script.sent_count;
    propose_chunk();
    assert_int_equal(script.sent_count, sent_count + 1);
    assert_int_equal(script.sent.append_entries.n_entries, 1);
    assert_int_equal(raft->heartbeat_timeout, heartbeat_ms);

    /* Without a pause, a follower that does not answer gets nothing more. The test may be slow, so it sets the time. */
    assert_int_not_equal(script.node.leadership.proposed_ms, 0);
    script.node.leadership.proposed_ms = monotonic_ms() + UINT32_MAX;
    propose_chunk();
    assert_int_equal(script.sent_count, sent_count + 1);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(a_dropped_change_leaves_the_one_before),
        TEST(a_dropped_change_leaves_one_that_is_not_applied),
        TEST(a_change_within_a_message_has_its_own_index),
        TEST(a_restarted_node_drops_only_its_last_change),
        TEST(a_deposed_leader_drops_its_change),
        TEST(no_change_begins_before_the_leader_has_committed_an_entry),
        TEST(the_only_voter_restarts_in_a_new_term),
        TEST(a_snapshot_has_the_committed_members),
        TEST(a_snapshot_has_the_last_of_the_changes_that_commit_together),
        TEST(a_snapshot_has_no_later_members),
        TEST(an_installed_snapshot_replaces_all_changes),
        TEST(an_installed_snapshot_undoes_no_applied_change),
        TEST(the_log_corrects_a_snapshot_with_earlier_members),
        TEST(the_members_follow_a_random_log),
        TEST(a_message_with_an_invalid_change_changes_nothing),
        TEST(a_log_with_an_invalid_change_does_not_start),
        TEST(a_standby_votes),
        TEST(a_standby_forgets_a_silent_leader),
        TEST(a_repeated_request_does_not_clear_the_vote),
        TEST(a_snapshot_witnesses_no_vote_before_it_is_stored),
        TEST(a_refused_pre_vote_tells_the_candidate_the_term),
        TEST(no_log_from_before_a_recovery_gets_a_vote),
        TEST(a_promotion_continues_after_a_lack_of_space),
        TEST(the_commit_index_never_goes_back),
        TEST(entries_that_a_snapshot_has_replaced_are_not_appended),
        TEST(a_contradicted_entry_stops_the_node),
        TEST(a_second_leader_of_the_term_stops_the_node),
        TEST(entries_are_freed_once_after_an_error),
        TEST(a_failed_write_stops_the_node),
        TEST(an_append_that_fails_at_once_stops_the_leader),
        TEST(an_entry_that_returns_while_it_is_being_sent_stops_the_node),
        TEST(a_write_that_fails_later_stops_the_node),
        TEST(a_long_message_stays_within_its_segment),
        TEST(an_append_that_fails_later_stops_the_node),
        TEST(a_node_closes_only_between_writes),
        TEST(the_answer_to_an_earlier_term_claims_no_entry),
        TEST(a_snapshot_of_an_earlier_term_gets_no_answer),
        TEST(a_result_beyond_the_log_commits_nothing),
        TEST(a_leader_gives_way_if_a_follower_has_lost_entries),
        TEST(a_new_term_has_no_leader_yet),
        TEST(the_first_entry_after_a_pause_is_sent_at_once),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
