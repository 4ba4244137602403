/*
 * A follower gets random messages while libraft's file operations run in a random order. After each stop or kill, its
 * files must have all that it has acknowledged. Usage: test_raft_interleavings [ROUNDS]
 */
#include <fcntl.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/raft_receive.h"
#include "network/cluster/raft/raft_writes.h"
#include "network/cluster/raft_log/raft_check.h"
#include "network/cluster/raft_log/raft_files.h"
#include "tests/cluster/scripted_peers.h"
#include "tests/cluster/scripted_pool.h"
#include "tests/support/random.h"
#include "tests/support/test_seed.h"

#define LIVES 4        /* of the node, in one round */
#define LOG_MAX 4096   /* entries */
#define STEPS_MAX 9999 /* for anything to end; more are a hang */
#define ENTRY_BYTES 512U

struct log {
    raft_index last;
    raft_term terms[LOG_MAX];
};

static struct {
    struct random_source random;
    struct log leader, rival; /* the rival has led before, and may lead again */
    struct log acknowledged;  /* and not replaced since */
    raft_term term;
    raft_index commit;
    struct raft_position witness; /* for the next start */
    uint64_t slow_job;            /* the job at this place is seldom advanced */
    bool is_killed, is_closed;
    bool was_installing; /* at the kill */
    char copy[80];       /* the directory at the kill */
} model;

static unsigned long rounds = 100;
static int (*guarded_load)(struct raft_io *, raft_term *, raft_id *, struct raft_snapshot **, raft_index *,
                           struct raft_entry **, size_t *);

static uint64_t below(uint64_t bound)
{
    return random_below(&model.random, bound);
}

/* ---- the leaders ---- */

static raft_index shared_with_leader(const struct log *log)
{
    raft_index index = 0;
    while (index < log->last && index < model.leader.last && log->terms[index + 1] == model.leader.terms[index + 1])
        index++;
    return index;
}

static void propose(uint64_t count)
{
    while (count-- > 0 && model.leader.last + 1 < LOG_MAX)
        model.leader.terms[++model.leader.last] = model.term;
}

static void change_leader(void)
{
    const struct log deposed = model.leader;
    if (below(3) == 0 && shared_with_leader(&model.rival) >= model.commit)
        model.leader = model.rival;
    else
        model.leader.last = model.commit + below(model.leader.last - model.commit + 1);
    model.rival = deposed;
    model.term++;
    propose(1 + below(3));
}

/* The leader's entries up to `last` replace those that differ. The clock must not decide if the node answers. */
static void deliver(struct raft_message message, raft_index last)
{
    raft_index shared = shared_with_leader(&model.acknowledged);
    if (shared < last)
        model.acknowledged.last = shared;
    script.node.throttled_ms = below(2) == 0 ? 0 : UINT64_MAX / 2;
    message.server_id = 2;
    script_receive(message);
}

/* Each entry has its index in its bytes. */
static void send_entries(uint64_t most)
{
    raft_index after = raft_last_index(raft) < model.leader.last ? raft_last_index(raft) : model.leader.last;
    while (raft_term_at(raft, after) != model.leader.terms[after])
        after--;
    after -= after > 1 && below(8) == 0;
    unsigned count = (unsigned)(model.leader.last - after < most ? model.leader.last - after : most);
    struct raft_entry *entries = count > 0 ? raft_calloc(count, sizeof *entries) : NULL;
    uint8_t *batch = count > 0 ? raft_calloc(count, ENTRY_BYTES) : NULL;
    for (size_t i = 0; i < count; i++) {
        entries[i] =
            (struct raft_entry){.term = model.leader.terms[after + 1 + i], .type = RAFT_BARRIER, .batch = batch};
        entries[i].buf = (struct raft_buffer){batch + i * ENTRY_BYTES, ENTRY_BYTES};
        wire_store64(entries[i].buf.base, after + 1 + i);
    }
    const struct raft_append_entries append = {.term = model.term,
                                               .prev_log_index = after,
                                               .prev_log_term = model.leader.terms[after],
                                               .leader_commit = model.commit,
                                               .entries = entries,
                                               .n_entries = count};
    deliver((struct raft_message){.type = RAFT_APPEND_ENTRIES, .append_entries = append}, after + count);
}

static void send_snapshot(void)
{
    uint64_t stored_index = script.replica.stored_index;
    struct raft_message message = script_snapshot(model.leader.terms[model.commit], model.commit, "12345", 1);
    assert_true(stored_index <= model.commit);
    message.install_snapshot.term = model.term;
    deliver(message, model.commit);
}

static int note_answer(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                       raft_io_send_cb sent)
{
    const struct raft_append_entries_result *result = &message->append_entries_result;
    struct log *log = &model.acknowledged;
    (void)io;
    assert_int_equal(message->type, RAFT_APPEND_ENTRIES_RESULT);
    for (raft_index i = 1; !model.is_killed && result->rejected == 0 && i <= result->last_log_index; i++) {
        log->terms[i] = i <= raft->trail.offset ? model.leader.terms[i] : raft_term_at(raft, i);
        log->last = i > log->last ? i : log->last;
    }
    sent(request, 0);
    return 0;
}

/* ---- the node ---- */

static void copy_files(const char *from, const char *to)
{
    struct raft_listing listing;
    int from_fd = open(from, O_RDONLY | O_DIRECTORY);
    int to_fd = open(to, O_RDONLY | O_DIRECTORY);
    assert_int_equal(raft_files_list(from, &listing), 0);
    for (int i = 0; i < listing.count; i++) {
        const char *name = listing.entries[i]->d_name;
        if (name[0] == '.')
            continue;
        int in = openat(from_fd, name, O_RDONLY);
        int out = openat(to_fd, name, O_WRONLY | O_CREAT | O_EXCL, 0600);
        assert_true(sendfile(out, in, NULL, 1U << 30) >= 0);
        close(in);
        close(out);
    }
    raft_files_free_listing(&listing);
    close(from_fd);
    close(to_fd);
}

/* The node goes on until it can stop, but nothing that it does from here on counts. */
static void kill_node(void)
{
    assert_int_equal(mkdir(model.copy, 0700), 0);
    copy_files(script.path, model.copy);
    model.witness = script.node.witness.stored;
    model.is_killed = true;
    model.was_installing = raft->snapshot.installing;
}

static void work(void)
{
    uint64_t job = below(pool_jobs() + 1);
    if (job < pool_jobs() && (job != model.slow_job || below(8) == 0)) {
        pool_advance((unsigned)job);
    } else if (job == pool_jobs()) {
        (void)uv_run(&script.node.loop, UV_RUN_NOWAIT);
        if (!replica_is_stopping(&script.replica))
            raft_hooks_work(&script.node, 0);
    }
    raft_writes_check(&script.node);
    assert_false(replica_has_failed(&script.replica));
}

static void store_image(void)
{
    if (script.replica.stored_index < raft_last_applied(raft))
        script.replica.stored_index = raft_last_applied(raft);
}

static void step(void)
{
    uint64_t choice = model.is_killed || replica_is_stopping(&script.replica) ? 99 : below(100);
    if (choice < 14) {
        propose(below(4) == 0 ? below(12) : 1);
        send_entries(below(16));
    } else if (choice < 18) {
        change_leader();
        send_entries(1 + below(8));
    } else if (choice < 21) {
        raft_index index = model.commit + below(model.leader.last - model.commit + 1);
        model.commit = model.leader.terms[index] == model.term ? index : model.commit;
    } else if (choice < 22) {
        propose(below(4));
        model.commit = below(2) == 0 ? model.leader.last : model.commit;
        send_snapshot();
    } else if (choice < 25) {
        script_want_snapshot();
    } else if (choice < 31) {
        store_image();
    } else if (choice < 32) {
        model.slow_job = below(3);
    } else {
        work();
    }
}

/* A job is held up between two of its system calls. */
static void pause_job(void)
{
    static unsigned depth;
    if (!model.is_killed && below(100) == 0)
        kill_node();
    depth++;
    for (uint64_t steps = depth <= 2 && below(4) == 0 ? below(40) : 0; steps > 0; steps--)
        step();
    depth--;
}

static void on_closed(struct raft *closed)
{
    (void)closed;
    assert_false(model.is_closed);
    model.is_closed = true;
}

/* As raft_loop.c does it. */
static void stop_node(void)
{
    unsigned steps = 0;
    (void)replica_note(&script.replica, PHASE_STOP_BEGAN);
    for (; raft_writes_delay_close(&script.node); work())
        assert_true(++steps < STEPS_MAX);
    model.is_closed = false;
    script_close(on_closed);
    for (; !model.is_closed || pool_jobs() > 0; work())
        assert_true(++steps < STEPS_MAX);
    script_stop();
    close(script.replica.files.shard_fd);
    if (model.is_killed) {
        assert_int_equal(raft_files_remove_all(script.path), 0);
        assert_int_equal(rename(model.copy, script.path), 0);
    } else {
        model.witness = script.node.witness.stored;
        model.witness.is_final = script.node.witness.is_current;
    }
    model.is_killed = false;
}

static int check_load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
                      raft_index *first, struct raft_entry *entries[], size_t *count)
{
    int status = guarded_load(io, term, vote, snapshot, first, entries, count);
    for (size_t i = 0; status == 0 && i < *count; i++) {
        if ((*entries)[i].type == RAFT_BARRIER)
            assert_int_equal(wire_load64((*entries)[i].buf.base), *first + i);
    }
    return status;
}

/* As raft_start.c does it. Only a kill may look like damage, and only as in a_crash_late_in_an_install_leaves_a_doubt.
 */
static void start(void)
{
    struct raft_verdict verdict;
    struct node_files files = {.shard_fd = open(script.path, O_RDONLY | O_DIRECTORY)};
    uint64_t truncation = node_files_read_truncation(&files);
    assert_int_equal(truncation != 0 ? raft_files_finish_truncation(script.path, truncation) : 0, 0);
    assert_int_equal(raft_check(script.path, 1, &model.witness, WITNESS_SOUND, true, &verdict), 0);
    if (!model.was_installing || strstr(verdict.loss, "does not follow the segment before it") == NULL)
        assert_string_equal(verdict.loss, "");
    model.was_installing = false;
    assert_string_equal(verdict.damage, "");
    script_prepare();
    script.replica.files.shard_fd = files.shard_fd;
    script.node.witness.stored =
        (struct raft_position){.last_index = verdict.last_index, .snapshot_limit = verdict.snapshot_index + 1};
    script.node.unguarded.send = note_answer;
    guarded_load = script.node.io.load;
    script.node.io.load = check_load;
    script_set_segment_bytes((size_t)16 * ENTRY_BYTES);
    assert_int_equal(raft_start(raft), 0);
    raft_index covered = raft->trail.snapshot.index;
    assert_int_equal(raft_last_index(raft), verdict.last_index);
    assert_true(covered <= model.commit && raft_term_at(raft, covered) == model.leader.terms[covered]);
    for (raft_index i = covered + 1; i <= model.acknowledged.last; i++)
        assert_int_equal(raft_term_at(raft, i), model.acknowledged.terms[i]);
}

static void settle(void)
{
    for (unsigned steps = 0; !model.is_killed && (shared_with_leader(&model.acknowledged) < model.leader.last ||
                                                  script.node.own_snapshot.taking || pool_jobs() > 0);
         steps++) {
        assert_true(steps < STEPS_MAX);
        store_image();
        if (steps % 8 == 0)
            send_entries(16);
        work();
    }
}

/* The node gets its members with a snapshot. */
static void play_round(void)
{
    script.holds_image = script.skips_settling = true;
    model.term = model.commit = model.leader.last = model.leader.terms[1] = 1;
    start();
    script_receive(script_snapshot(1, 1, "12345", 1));
    settle();
    for (unsigned life = 0; life < LIVES; life++) {
        pool_pause = pause_job;
        for (uint64_t steps = below(300); steps > 0 && !model.is_killed; steps--)
            step();
        if (below(4) == 0) {
            pool_pause = NULL;
            settle();
        }
        if (!model.is_killed && below(2) == 0)
            kill_node();
        stop_node();
        start();
    }
    pool_pause = NULL;
    settle();
    stop_node();
}

/* Each round has the next seed, so that it can be repeated alone. */
static void a_restart_finds_what_the_node_has_acknowledged(void **state)
{
    uint64_t seed = test_seed();
    for (unsigned long round = 0; round < rounds; round++, seed++) {
        print_message("WALRUS_TEST_SEED=%" PRIu64 "\n", seed);
        assert_int_equal(script_set_up(state), 0);
        memset(&model, 0, sizeof model);
        model.random = (struct random_source){seed};
        (void)snprintf(model.copy, sizeof model.copy, "%s.killed", script.path);
        play_round();
        assert_int_equal(script_tear_down(state), 0);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_restart_finds_what_the_node_has_acknowledged)};
    if (argc > 1)
        rounds = strtoul(argv[1], NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
