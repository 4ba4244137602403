/* comparisons.c - the entries that a node has kept count as right only after a peer has confirmed each of them. */
#include <sched.h>
#include <stdlib.h>
#include <sys/param.h>

#include "network/cluster/replica/cross_check.h"
#include "network/cluster/replica/entry_sums.h"
#include "tests/cluster/watch/watch.h"

#define TOPIC_COUNT 2
#define ENTRY_COUNT 3
#define LATER_MS 30000

/* Each read covers one entry. The nodes can differ only in the last entry of the last topic. */
static struct logs {
    uint64_t last_sums[NODE_COUNT + 1]; /* by node */
    enum walrus_code read_code;         /* of this node's last topic */
    enum walrus_code list_code;
    bool heals_during_call;
    bool replaces_during_call;
    uint8_t reply[8];
} logs;

static struct cross_check check;

static uint64_t sum_of(uint64_t node, uint64_t topic_id, uint64_t sequence)
{
    return topic_id == TOPIC_COUNT && sequence == ENTRY_COUNT - 1 ? logs.last_sums[node] : 0;
}

STAND_IN(enum walrus_code, topic_list_renew, struct topic_list *list, struct replica *replica,
         struct walrus_error *error)
{
    (void)replica, (void)error;
    if (logs.list_code != WALRUS_OK)
        return logs.list_code;
    list->items = calloc(TOPIC_COUNT, sizeof *list->items);
    for (; list->items != NULL && list->count < TOPIC_COUNT; list->count++)
        list->items[list->count].id = list->count + 1;
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, entry_sums_read, struct replica *replica, struct topic_list *topics,
         struct entry_range range, uint64_t most_bytes, struct entry_sum *result, struct walrus_error *error)
{
    (void)replica, (void)topics, (void)most_bytes, (void)error;
    range.until = MIN(range.from + 1, ENTRY_COUNT);
    *result = (struct entry_sum){range, ENTRY_COUNT, sum_of(1, range.topic_id, range.from)};
    return range.topic_id == TOPIC_COUNT ? logs.read_code : WALRUS_OK;
}

STAND_IN(enum walrus_code, peer_send, struct peer *peer, const struct peer_call *call, uint64_t timeout_ms,
         struct walrus_error *error)
{
    const uint64_t sum = sum_of(rig.dialed_id, call->arguments[0], call->arguments[1]);
    (void)peer, (void)timeout_ms, (void)error;
    wire_store64(logs.reply, sum);
    if (sum != 0 && logs.heals_during_call)
        logs.last_sums[1] = sum;
    if (sum != 0 && logs.replaces_during_call)
        check.is_owed = true;
    return WALRUS_OK;
}

STAND_IN(bool, peer_try_receive, struct peer *peer, enum walrus_code *code, struct walrus_slice *result)
{
    (void)peer;
    *code = WALRUS_OK;
    *result = (struct walrus_slice){logs.reply, sizeof logs.reply};
    return true;
}

/* `sums` has a digit for each voter. A '-' stands for one that cannot be reached. */
static void begin(const char *sums)
{
    rig_reset();
    rig_set_voters((unsigned)strlen(sums));
    logs = (struct logs){0};
    for (uint64_t id = 1; id <= strlen(sums); id++) {
        if (sums[id - 1] == '-')
            rig_fail(id, WALRUS_E_IO, ETIMEDOUT);
        else
            logs.last_sums[id] = (uint64_t)(sums[id - 1] - '0');
    }
}

enum outcome { CONFIRMED, OUTVOTED, DISPUTED, OPEN };

/* Only one of the two threads uses the rig at a time. */
static void run_comparison(void)
{
    cross_check_work(&check);
    assert_true(check.is_running);
    while (!check.has_ended)
        sched_yield();
}

/* The comparison begins because a restart finds the marker. */
static enum outcome compare(void)
{
    const struct repair_state *repair = &rig.replica.repair;
    cross_check_init(&check, &rig.replica);
    cross_check_owe(&check);
    cross_check_init(&check, &rig.replica);
    run_comparison();
    cross_check_work(&check);
    cross_check_end(&check);
    if (repair->has_diverged)
        return OUTVOTED;
    if (repair->has_disputed_entries)
        return DISPUTED;
    return node_files_are_unchecked(&rig.replica.files) ? OPEN : CONFIRMED;
}

static void test_only_a_majority_of_the_voters_outvotes_entries(void **state)
{
    static const struct {
        const char *sums;
        enum outcome outcome;
    } rows[] = {{"111", CONFIRMED}, {"121", CONFIRMED}, {"1-1", CONFIRMED}, {"122", OUTVOTED},
                {"123", DISPUTED},  {"12", DISPUTED},   {"12-", OPEN},      {"1--", OPEN},
                {"1223", DISPUTED}, {"122--", OPEN},    {"12322", OUTVOTED}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        begin(rows[i].sums);
        if (compare() != rows[i].outcome)
            fail_msg("the sums %s have the wrong outcome", rows[i].sums);
    }
}

static void test_a_standby_is_no_judge(void **state)
{
    (void)state;
    begin("1122");
    rig.replica.identity.roster.members[1].is_voter = false;
    assert_int_equal(compare(), OUTVOTED);
}

static void test_an_unconfirmed_copy_is_no_judge(void **state)
{
    (void)state;
    begin("122");
    rig.replica.reports[3].copied_index = 1;
    assert_int_equal(compare(), OPEN);
}

static void let_reads_succeed_later(void)
{
    if (rig_waited_ms() >= LATER_MS)
        logs.read_code = logs.list_code = WALRUS_OK;
}

static void test_entries_that_cannot_be_read_are_compared_later(void **state)
{
    static const enum walrus_code codes[] = {WALRUS_E_DELETED, WALRUS_E_DAMAGED, WALRUS_E_WOULD_BLOCK};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(codes); i++) {
        begin("122");
        logs.read_code = codes[i];
        rig.on_wait = let_reads_succeed_later;
        assert_int_equal(compare(), OUTVOTED);
    }
    begin("122");
    logs.list_code = WALRUS_E_WOULD_BLOCK;
    rig.on_wait = let_reads_succeed_later;
    assert_int_equal(compare(), OUTVOTED);

    begin("122");
    logs.read_code = WALRUS_E_NOT_FOUND; /* the topic is gone for good */
    assert_int_equal(compare(), CONFIRMED);
}

static void test_a_verdict_on_entries_that_were_replaced_meanwhile_does_not_count(void **state)
{
    (void)state;
    begin("122");
    logs.heals_during_call = true;
    assert_int_equal(compare(), CONFIRMED);

    begin("111");
    logs.replaces_during_call = true;
    assert_int_equal(compare(), OPEN);
}

static void agree_later(void)
{
    if (rig_waited_ms() >= LATER_MS)
        logs.last_sums[3] = logs.last_sums[1];
}

static void lose_peers_later(void)
{
    if (rig_waited_ms() >= LATER_MS)
        rig_set_voters(1);
}

static void test_a_dispute_ends_with_an_agreement_or_a_recovery(void **state)
{
    (void)state;
    begin("123");
    rig.on_wait = agree_later;
    assert_int_equal(compare(), CONFIRMED);
    begin("123");
    rig.on_wait = lose_peers_later;
    assert_int_equal(compare(), OPEN);
}

int run_comparisons(void)
{
    const struct CMUnitTest tests[] = {
        WATCH_TEST(test_only_a_majority_of_the_voters_outvotes_entries),
        WATCH_TEST(test_a_standby_is_no_judge),
        WATCH_TEST(test_an_unconfirmed_copy_is_no_judge),
        WATCH_TEST(test_entries_that_cannot_be_read_are_compared_later),
        WATCH_TEST(test_a_verdict_on_entries_that_were_replaced_meanwhile_does_not_count),
        WATCH_TEST(test_a_dispute_ends_with_an_agreement_or_a_recovery),
    };
    return cmocka_run_group_tests_name("comparisons", tests, NULL, NULL);
}
