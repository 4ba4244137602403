/* What a replica concludes from its peers: their clocks, their generations and their failures. */
#include "rig.h"
#include "service/base/clock.h"
#include "network/cluster/monitor/monitor.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/fetch.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/peer.h"

#define HOUR_NS (3600 * SECOND_NS)

/* ---- clocks ---- */

static const struct clock_pair now = {.monotonic_ns = 10 * HOUR_NS, .wall_ns = 1000 * HOUR_NS};

/* The two peers have just reported clocks that are so far ahead of this node's. */
static void set_clocks(int64_t second_ns, int64_t third_ns)
{
    set_voters(3);
    report_of(2)->asked_at = report_of(3)->asked_at = now;
    report_of(2)->clock_ns = now.wall_ns - now.monotonic_ns + second_ns;
    report_of(3)->clock_ns = now.wall_ns - now.monotonic_ns + third_ns;
}

/* Both are counted from this node's clock. The last stamp is 64 seconds old. */
static int64_t stamp_after(int64_t last_ns)
{
    replica->stamp_ns = (uint64_t)(now.wall_ns + last_ns);
    replica->stamp_noted_ns = (uint64_t)(now.monotonic_ns - 64 * SECOND_NS);
    return (int64_t)clocks_stamp_at(replica, now) - now.wall_ns;
}

static void timeouts_run_while_the_stamps_are_ahead(void **state)
{
    (void)state;
    set_clocks(0, 0);
    assert_int_equal(stamp_after(-HOUR_NS), 0);
    assert_int_equal(stamp_after(15 * SECOND_NS), (15 + 63) * SECOND_NS);
    replica->stamp_noted_ns = (uint64_t)(now.monotonic_ns + SECOND_NS); /* by another thread, just now */
    assert_int_equal(clocks_stamp_at(replica, now), replica->stamp_ns);
}

static void only_a_majority_sets_the_time_back(void **state)
{
    (void)state;
    set_clocks(0, HOUR_NS);
    assert_int_equal(stamp_after(HOUR_NS), 0);
    set_clocks(HOUR_NS, HOUR_NS);
    assert_true(stamp_after(HOUR_NS) > HOUR_NS);
}

static void old_reports_decide_no_time(void **state)
{
    const struct clock_pair later = {now.monotonic_ns + HOUR_NS, now.wall_ns + HOUR_NS};
    const struct clock_pair set_back = {now.monotonic_ns, now.wall_ns - HOUR_NS};
    (void)state;
    set_clocks(0, 0);
    assert_false(clocks_await(replica, report_of(2), now));
    assert_true(clocks_await(replica, report_of(2), later) && clocks_await(replica, report_of(2), set_back));
    assert_int_equal(clocks_agreed_ns(replica, later), 0);
    report_of(2)->answers = report_of(3)->answers = false;
    assert_int_equal(clocks_agreed_ns(replica, later), later.wall_ns);
    assert_int_equal(clocks_agreed_ns(replica, set_back), 0);

    /* The two new reports differ, so the third one decides. */
    set_clocks(HOUR_NS, HOUR_NS);
    report_of(3)->asked_at = set_back;
    assert_int_equal(clocks_agreed_ns(replica, now), 0);
}

static bool is_called_wrong(int64_t second_ns, int64_t third_ns)
{
    set_clocks(second_ns, third_ns);
    clocks_check(replica, now);
    return replica->has_wrong_clock;
}

static void only_a_majority_that_agrees_calls_a_clock_wrong(void **state)
{
    (void)state;
    assert_true(is_called_wrong(HOUR_NS, HOUR_NS));
    assert_false(is_called_wrong(HOUR_NS, 2 * HOUR_NS));
    assert_true(is_called_wrong(-HOUR_NS, -HOUR_NS));
    assert_false(is_called_wrong(0, HOUR_NS));
    clocks_check(replica, (struct clock_pair){now.monotonic_ns, now.wall_ns + 9 * HOUR_NS});
    assert_false(replica->has_wrong_clock); /* all nodes may have been suspended */
}

/* ---- generations ---- */

static void only_a_descendant_replaces_a_generation(void **state)
{
    const struct generation own = {.number = 2, .id = 20, .survivor_count = 2, .survivors = {1, 2}};
    const struct {
        struct generation theirs;
        enum generation_verdict verdict;
    } cases[] = {
        {own, GENERATION_SAME},
        {{3, 30, 0, 1, {4}, {[ANCESTORS_KEPT - 1] = 20}}, GENERATION_GIVE_UP},
        {{3, 30, 0, 1, {2}, {10}}, GENERATION_GIVE_UP}, /* node 2 has missed the end of the earlier recovery */
        {{3, 30, 0, 1, {4}, {10}}, GENERATION_OTHER},
        {{2, 30, 0, 1, {2}, {10}}, GENERATION_OTHER},
        {{1, 10, 0, 2, {1, 2}}, GENERATION_OTHER},
        {{3, 30, 0, 2, {1, 2}, {20}}, GENERATION_FOLLOW},
        {{4, 40, 0, 2, {1, 2}, {20}}, GENERATION_GIVE_UP}, /* this copy did not freeze for it */
    };
    (void)state;
    replica->identity.generation = own;
    replica->identity.promised = 3;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct report report = {.id = PEER_ID, .generation = cases[i].theirs};
        if (generation_judge(replica, &report) != cases[i].verdict)
            fail_msg("case %zu is judged wrongly", i);
    }
}

static void a_replica_that_is_given_up_stops_even_if_it_cannot_store_that(void **state)
{
    (void)state;
    disk = (struct disk){.failing_step = 1, .failure = EIO};
    generation_give_up(replica, 30);
    generation_give_up(replica, 30);
    assert_int_equal(rig.failure_count, 1);
    FAILS(WALRUS_E_TIMED_OUT, change(append_of(1)));
    FAILS(WALRUS_E_WOULD_BLOCK, generation_freeze(replica, 9, NULL));
    assert_int_equal(replica->identity.promised, 0);
}

static void a_replaced_directory_gives_way_only_if_it_has_found_no_leader(void **state)
{
    (void)state;
    assert_false(generation_must_give_way(replica, PEER_ID));
    assert_true(replica->recovery.sees_successor);
    outbox_stall(replica->outbox);
    assert_true(generation_must_give_way(replica, PEER_ID));
    OK(change(append_of(1)));
    outbox_stall(replica->outbox);
    assert_false(generation_must_give_way(replica, PEER_ID));
    assert_false(replica->recovery.sees_successor);
    OK(rig_restart());
    outbox_stop(replica->outbox);
    assert_false(generation_must_give_way(replica, PEER_ID));
}

/* ---- earlier runs ---- */

/* The node's files do not remember that run, and its clock was ahead. */
static void a_node_passes_the_epoch_of_an_earlier_run_for_good(void **state)
{
    struct buffer stream = {0};
    struct monitor monitor;
    struct monitor_actions actions;
    (void)state;
    put_command(&stream, COMMAND_BARRIER, NULL, 0);
    OK(commit_chunk((struct origin){OWN_ID, 500, 77}, 1, &stream));
    OK(change(append_of(1)));
    set_voters(1);
    replica->config.write_timeout_ms = HOUR_MS;
    monitor_init(&monitor, replica);
    monitor_step(&monitor, &(struct monitor_event){.kind = MONITOR_WAKE}, now, &actions);
    assert_int_equal(replica->identity.epoch, 501);
}

/* ---- a peer of level 1, which answers with the image that it has ---- */

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
REPLACE(enum walrus_code, peer_dial, struct replica *own, const char *address, uint64_t id, enum peer_purpose purpose,
        struct peer *peer, struct walrus_error *failure)
{
    (void)own, (void)address, (void)id, (void)purpose;
    *peer = (struct peer){.link.fd = -1};
    if (rig.dial_errno != 0)
        return service_fail(failure, WALRUS_E_IO, rig.dial_errno, "a planted failure");
    return WALRUS_OK;
}

REPLACE(enum walrus_code, peer_call, struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
        struct walrus_slice *result, struct walrus_error *failure)
{
    (void)peer, (void)timeout_ms, (void)failure;
    assert_int_equal(call->operation, CALL_IMAGE);
    *result = (struct walrus_slice){replica->image->bytes.bytes, replica->image->bytes.length};
    return WALRUS_OK;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static void an_image_that_is_too_old_is_not_taken(void **state)
{
    struct fetch_order order = {.address = "node2:1", .least_index = replica->stored_index + 1};
    struct image *image = NULL;
    (void)state;
    replica->config.log.data_dir = rig.directory;
    FAILS(WALRUS_E_WOULD_BLOCK, fetch_image(replica, &order, &image, &error));
    order.least_index--;
    OK(fetch_image(replica, &order, &image, &error));
    image_release(image);
}

/* ---- failed calls ---- */

/* A recovery gives a node up, or founds a group again, by these conclusions. */
static void a_failed_call_shows_no_more_than_it_can(void **state)
{
    const struct {
        enum walrus_code code;
        int number;
        bool is_silent;
        bool may_hide_group;
    } cases[] = {
        {WALRUS_E_IO, ECONNREFUSED, true, false},
        {WALRUS_E_IO, ETIMEDOUT, true, false},
        {WALRUS_E_IO, EMFILE, false, true},
        {WALRUS_E_IO, ENFILE, false, true},
        {WALRUS_E_IO, ENOMEM, false, true},
        {WALRUS_E_IO, ENOBUFS, false, true},
        {WALRUS_E_IO, EADDRNOTAVAIL, false, true},
        {WALRUS_E_VERSION, EPROTONOSUPPORT, false, true},
        {WALRUS_E_PERMISSION, EACCES, false, true},
        {WALRUS_E_PERMISSION, EPERM, false, false},
        {WALRUS_E_PERMISSION, PEER_REPLACED, false, false},
        {WALRUS_E_PERMISSION, PEER_REFOUNDED, false, false},
        {WALRUS_E_WOULD_BLOCK, EAGAIN, false, false},
    };
    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct walrus_slice result;
        struct buffer reply = {0};
        (void)service_fail(&error, cases[i].code, cases[i].number, "a failure");
        peer_reply_failure(&error, &reply);
        error = (struct walrus_error){0};
        FAILS(cases[i].code, peer_reply_decode(&reply, &result, &error));
        buffer_free(&reply);
        if (peer_is_silent(&error) != cases[i].is_silent || peer_may_hide_group(&error) != cases[i].may_hide_group)
            fail_msg("case %zu is judged wrongly", i);
    }
}

/* ---- whom a replica asks ---- */

static void assert_asks(bool answering, const char *expected)
{
    struct addresses addresses;
    struct buffer all = {0};
    replica_peer_addresses(replica, answering, &addresses);
    for (unsigned i = 0; i < addresses.count; i++) {
        buffer_append(&all, addresses.items[i], strlen(addresses.items[i]));
        buffer_append(&all, " ", 1);
    }
    buffer_append(&all, "", 1);
    assert_string_equal((const char *)all.bytes, expected);
    buffer_free(&all);
}

static void a_replica_finds_its_peers_although_its_roster_is_old(void **state)
{
    (void)state;
    set_voters(3);
    replica->config.election_timeout_ms = HOUR_MS;
    replica->config.seeds[replica->config.seed_count++] = "seed:1";
    report_of(2)->answers = report_of(3)->answers = false;
    report_of(3)->is_asked = false;
    assert_asks(false, "node2:1 node3:1 ");
    assert_asks(true, "node3:1 ");
    replica_note_leader(replica, 4, "node4:1");
    assert_asks(true, "node3:1 node4:1 ");
    assert_false(replica_has_unlisted_leader_locked(replica, monotonic_ms() + 3 * (uint64_t)HOUR_MS));
    replica_note_leader(replica, 3, "node3:1");
    assert_asks(true, "node3:1 ");
    replica_note_leader(replica, 3, "moved:1");
    assert_asks(true, "node3:1 moved:1 ");
    replica->identity.joined = false;
    assert_asks(true, "node3:1 moved:1 seed:1 ");
    replica->identity.joined = true;
    replica->config.order.group_id = 7;
    replica->state.copy = COPY_ABSENT;
    assert_asks(true, "node3:1 moved:1 seed:1 ");
}

static void forwarded_chunks_keep_their_order_and_have_a_limit(void **state)
{
    struct buffer bytes = {0};
    uint64_t count = 0;
    (void)state;
    for (unsigned round = 0; round < 2; round++) {
        for (uint64_t i = 0; i < 1000; i++) {
            wire_put_number(&bytes, i);
            replica_receive_chunk(replica, &bytes);
            buffer_free(&bytes);
        }
        for (count = 0; replica_next_chunk(replica, &bytes); count++)
            assert_int_equal(wire_load64(bytes.bytes), count);
        buffer_free(&bytes);
        assert_in_range(count, 4 * MEMBERS_MAX, 999);
    }
}

int run_peer_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(timeouts_run_while_the_stamps_are_ahead),
        CASE(only_a_majority_sets_the_time_back),
        CASE(old_reports_decide_no_time),
        CASE(only_a_majority_that_agrees_calls_a_clock_wrong),
        CASE(only_a_descendant_replaces_a_generation),
        CASE(a_replica_that_is_given_up_stops_even_if_it_cannot_store_that),
        CASE(a_replaced_directory_gives_way_only_if_it_has_found_no_leader),
        CASE(a_node_passes_the_epoch_of_an_earlier_run_for_good),
        CASE(an_image_that_is_too_old_is_not_taken),
        CASE(a_failed_call_shows_no_more_than_it_can),
        CASE(a_replica_finds_its_peers_although_its_roster_is_old),
        CASE(forwarded_chunks_keep_their_order_and_have_a_limit),
    };
    return cmocka_run_group_tests_name("peers", tests, NULL, NULL);
}
