/* Consumers that hold entries: settling, deadlines, remote reads, restarts and peeking. */
#include "service/consumer/consumer_rig.h"

#include <errno.h>
#include <string.h>

#include "service/base/clock.h"
#include "service/consumer/late_take.h"
#include "service/core/backend.h"
#include "service/consumer/sequence_runs.h"
#include "service/core/handover.h"
#include "service/core/mutation.h"
#include "support/random.h"
#include "tests/service/sample_settings.h"
#include "support/test_seed.h"
#include "tests/support/comes_true.h"

#define HOUR_MS 3600000

static struct consumer_tally settle(struct consumer *consumer, enum consumer_outcome outcome)
{
    const struct consumer_rules rules = {.settings = {.max_deliveries = 2, .dead_letter = "dead"}};
    struct consumer_tally tally = {0};
    OK(consumer_settle(consumer, outcome, &rules, &tally, NULL));
    assert_false(consumer_has_unsettled(consumer));
    return tally;
}

static uint64_t take_timed(struct consumer *consumer, uint32_t timeout_ms)
{
    const struct consumer_rules rules = {.settings.job_timeout_ms = timeout_ms};
    OK(consumer_take(consumer, &rules, &rig_entries, &(struct consumer_tally){0}, NULL));
    return rig_first();
}

static void await_in_flight(uint64_t count)
{
    assert_true(COMES_TRUE(rig_report().queue.in_flight == count));
}

static uint32_t deliveries_of(struct consumer *consumer, uint64_t sequence)
{
    uint32_t deliveries = 0;
    OK(service_cursor_deliveries(consumer_cursor(consumer), sequence, &deliveries, NULL));
    return deliveries;
}

static void submit(struct consumer *consumer, enum mutation_kind kind, uint64_t sequence, uint64_t count)
{
    OK(consumer_submit(consumer, &(struct mutation){.kind = kind, .sequence = sequence, .count = count}, NULL));
}

static void a_job_with_rules_is_at_hand_unless_its_delivery_is_the_last(void **state)
{
    const struct walrus_queue_settings last = {.max_deliveries = 1, .dead_letter = "dead"};
    const struct consumer_rules timed = {.settings.job_timeout_ms = HOUR_MS};
    struct consumer_tally tally = {0};
    uint32_t timeout_ms = 0;
    (void)state;
    struct consumer *worker = rig_open(CONSUMER_HOLDS);
    OK(consumer_take(worker, &timed, &rig_entries, &tally, NULL));
    assert_true(consumer_take_at_hand(worker, &rig_entries, &timeout_ms));
    assert_int_equal(timeout_ms, 0);
    OK(consumer_settle(worker, CONSUMER_ACKNOWLEDGE, NULL, &tally, NULL));
    OK(set_group_queue(rig_log, "default", &last, NULL));
    assert_false(consumer_take_at_hand(worker, &rig_entries, &timeout_ms));
    OK(set_group_queue(rig_log, "default", &timed.settings, NULL));
    assert_true(consumer_take_at_hand(worker, &rig_entries, &timeout_ms));
    assert_int_equal(rig_entries.items[0].sequence, 2);
    assert_int_equal(timeout_ms, HOUR_MS);
    OK(consumer_close(worker, NULL));
}

static void set_consistency(struct walrus_consistency consistency)
{
    struct mutation change = {MUTATION_GROUP_CONFIGURE, .name = "default", .has_consistency = true};
    change.consistency = consistency;
    OK(service_submit(rig_log, &change, NULL));
}

static void an_ack_is_done_at_once_unless_it_needs_a_sync(void **state)
{
    const struct walrus_consistency lax = {WALRUS_AT_LEAST_ONCE, 1000};
    const struct walrus_consistency strict = {WALRUS_STRICTLY_AT_ONCE, 0};
    struct consumer_tally tally = {0};
    (void)state;
    struct consumer *worker = rig_open(CONSUMER_HOLDS);
    set_consistency(lax);
    assert_int_equal(consumer_ack_start(worker, NULL, 0), ACK_NOT_STARTED);
    assert_int_equal(rig_take(worker), 0);
    assert_int_equal(consumer_ack_start(worker, NULL, 0), ACK_DONE);
    assert_false(consumer_has_unsettled(worker));

    set_consistency(strict);
    assert_int_equal(rig_take(worker), 1);
    service_pause(rig_log);
    assert_int_equal(consumer_ack_start(worker, NULL, 0), ACK_NOT_STARTED);
    service_resume(rig_log);
    assert_int_equal(consumer_ack_start(worker, NULL, 0), ACK_PENDING);
    OK(consumer_ack_complete(worker, &tally, NULL));
    assert_int_equal(tally.lost, 0);

    assert_int_equal(rig_take(worker), 2);
    assert_int_equal(consumer_ack_start(worker, NULL, 0), ACK_PENDING);
    OK(service_cursor_give_back(consumer_cursor(worker), 2, 1, NULL));
    OK(consumer_ack_complete(worker, &tally, NULL));
    assert_int_equal(tally.lost, 1);
    assert_false(consumer_has_unsettled(worker));
    OK(consumer_close(worker, NULL));
}

static void started_results_that_lose_their_topic_give_the_job_back(void **state)
{
    const struct walrus_result result = {"out", {"result", 6}};
    struct service_topic *out = NULL;
    (void)state;
    struct consumer *worker = rig_open(CONSUMER_HOLDS);
    OK(service_topic_open(rig_log, "out", WALRUS_CREATE, NULL, &out, NULL));
    service_topic_close(out);
    assert_int_equal(rig_take(worker), 0);
    assert_int_equal(consumer_ack_start(worker, &result, 1), ACK_PENDING);
    OK(service_topic_delete(rig_log, "out", NULL));
    assert_int_equal(consumer_ack_complete(worker, &(struct consumer_tally){0}, NULL), WALRUS_E_DELETED);
    assert_int_equal(rig_take(worker), 0);
    OK(consumer_close(worker, NULL));
}

static void each_outcome_has_its_effect(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    assert_int_equal(rig_take(consumer), 0);
    assert_true(consumer_has_unsettled(consumer));
    (void)settle(consumer, CONSUMER_RELEASE);
    assert_int_equal(rig_take(consumer), 0);
    assert_int_equal(deliveries_of(consumer, 0), 1);
    (void)settle(consumer, CONSUMER_GIVE_BACK);
    assert_int_equal(rig_take(consumer), 0);
    assert_int_equal(rig_take(consumer), 1);
    assert_int_equal(settle(consumer, CONSUMER_REJECT).dead_letters, 1);
    for (uint64_t sequence = 1; sequence < 4; sequence++)
        assert_int_equal(rig_take(consumer), sequence);
    struct consumer_tally tally = settle(consumer, CONSUMER_DEAD_LETTER);
    assert_int_equal(tally.dead_letters, 3);
    assert_int_equal(tally.lost, 0);
    assert_int_equal(rig_take(consumer), 4);
    (void)settle(consumer, CONSUMER_ACKNOWLEDGE);
    assert_int_equal(rig_report().cursor.lag_entries, RIG_ENTRIES - 5);
    OK(consumer_close(consumer, NULL));
}

static void lost_entries_are_counted_and_the_others_settled(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    for (uint64_t sequence = 0; sequence < 7; sequence++)
        assert_int_equal(rig_take(consumer), sequence);
    OK(service_cursor_give_back(consumer_cursor(consumer), 2, 2, NULL)); /* as the job timeout does */
    assert_int_equal(rig_take(consumer), 2);
    assert_int_equal(settle(consumer, CONSUMER_ACKNOWLEDGE).lost, 1);
    assert_int_equal(rig_take(consumer), 3);
    assert_int_equal(rig_take(consumer), 7);
    OK(consumer_close(consumer, NULL));
}

static void a_failed_settle_can_be_repeated(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    struct consumer *other = rig_open(CONSUMER_HOLDS);
    struct consumer_tally tally = {0};
    for (uint64_t sequence = 0; sequence < 6; sequence++)
        assert_int_equal(rig_take(sequence % 2 == 0 ? consumer : other), sequence);
    rig_failing_sequence = 2;
    assert_int_equal(consumer_settle(consumer, CONSUMER_ACKNOWLEDGE, NULL, &tally, NULL), WALRUS_E_IO);
    assert_int_equal(settle(consumer, CONSUMER_ACKNOWLEDGE).lost, 0);
    assert_int_equal(rig_report().queue.in_flight, 3);
    OK(consumer_close(other, NULL));
    OK(consumer_close(consumer, NULL));
}

static void only_the_entries_of_late_takes_are_released(void **state)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    /* The consumer does not learn of the odd entries. */
    for (uint64_t sequence = 0; sequence < 4; sequence += 2) {
        assert_int_equal(rig_take(consumer), sequence);
        OK(service_cursor_take(consumer_cursor(consumer), &one, 0, 0, &rig_entries, NULL));
    }
    rig_failing_sequence = 2;
    assert_int_equal(consumer_settle_run(consumer, (struct walrus_run){2, 3}, CONSUMER_ACKNOWLEDGE, NULL,
                                         &(struct consumer_tally){0}, NULL),
                     WALRUS_E_IO);

    OK(consumer_release_late_takes(consumer, NULL));
    assert_int_equal(rig_report().queue.in_flight, 2);
    for (uint64_t sequence = 1; sequence < 4; sequence += 2) {
        assert_int_equal(rig_take(consumer), sequence);
        assert_int_equal(deliveries_of(consumer, sequence), 1);
    }
    OK(consumer_close(consumer, NULL));
}

static void a_forbidden_limit_leaves_the_entry_in_the_queue(void **state)
{
    (void)state;
    const struct consumer_rules rules = {.forbidden_limit = 1};
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    struct consumer_tally tally = {0};
    struct walrus_error error;
    OK(consumer_take(consumer, &rules, &rig_entries, &tally, NULL));
    (void)settle(consumer, CONSUMER_GIVE_BACK);
    assert_int_equal(consumer_take(consumer, &rules, &rig_entries, &tally, &error), WALRUS_E_INVALID);
    assert_int_equal(error.system_errno, EACCES);
    assert_false(consumer_has_unsettled(consumer));
    assert_int_equal(rig_take(consumer), 0);
    assert_int_equal(deliveries_of(consumer, 0), 2);
    OK(consumer_close(consumer, NULL));
}

static void extending_moves_the_deadline(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    struct consumer_tally tally = {0};
    assert_int_equal(take_timed(consumer, HOUR_MS), 0);
    OK(consumer_extend(consumer, 2 * HOUR_MS, &tally, NULL));
    assert_int_equal(tally.lost, 0);
    assert_int_equal(deliveries_of(consumer, 0), 1);
    OK(consumer_extend(consumer, 1, &tally, NULL));
    await_in_flight(0);
    OK(consumer_extend(consumer, HOUR_MS, &tally, NULL));
    assert_int_equal(tally.lost, 1);
    assert_int_equal(settle(consumer, CONSUMER_ACKNOWLEDGE).lost, 1);
    OK(consumer_close(consumer, NULL));
}

static uint64_t finish(struct consumer *consumer)
{
    struct consumer_tally tally = {0};
    OK(consumer_finish(consumer, NULL, &(struct walrus_result){"t", {"result", 6}}, 1, &tally, NULL));
    return tally.lost;
}

static uint64_t count_results(void)
{
    struct walrus_topic_info info;
    OK(service_topic_info(rig_topic, &info, NULL));
    return info.next_sequence - RIG_ENTRIES;
}

static void results_need_all_of_their_entries(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    for (uint64_t sequence = 0; sequence < 3; sequence++)
        assert_int_equal(rig_take(consumer), sequence);
    OK(service_topic_trim(rig_topic, 1, NULL));
    consumer = rig_restart(consumer, CONSUMER_HOLDS, NULL); /* it loses the trimmed entry */
    assert_int_equal(finish(consumer), 1);
    assert_int_equal(count_results(), 0);
    assert_int_equal(rig_report().queue.in_flight, 0);

    for (uint64_t sequence = 1; sequence < 3; sequence++)
        assert_int_equal(rig_take(consumer), sequence);
    assert_int_equal(finish(consumer), 0);
    assert_int_equal(rig_take(consumer), 3);
    assert_int_equal(finish(consumer), 0);
    assert_int_equal(count_results(), 2);
    OK(consumer_close(consumer, NULL));
    assert_int_equal(rig_report().cursor.sequence, 4);
}

static void a_replaced_group_is_not_consumed(void **state)
{
    (void)state;
    struct walrus_group_info group;
    struct consumer *consumer = NULL;
    OK(service_group_create(rig_log, "g", NULL, NULL));
    OK(service_group_find(rig_log, "g", &group, NULL));
    OK(service_group_delete(rig_log, "g", NULL));
    OK(service_group_create(rig_log, "g", NULL, NULL));
    struct consumer_config config = {.service = rig_log, .topic = rig_topic, .group = "g", .group_id = group.id};
    assert_int_equal(consumer_open(&config, &consumer, NULL), WALRUS_E_NOT_FOUND);
    config.style = CONSUMER_SHARES;
    assert_int_equal(consumer_open(&config, &consumer, NULL), WALRUS_E_NOT_FOUND);
}

/* ---- remote clients ---- */

static uint64_t read_many(struct consumer *consumer)
{
    OK(consumer_read(consumer, &(struct walrus_read_limits){.max_bytes = 4096}, WALRUS_KEEP, &rig_entries, NULL));
    return rig_first();
}

static void a_remote_read_counts_when_the_client_goes_on(void **state)
{
    (void)state;
    struct consumer *client = rig_open(CONSUMER_REMOTE);
    assert_int_equal(read_many(client), 0);
    assert_int_equal(rig_entries.count, 10);
    rig_failing_sequence = 0;
    assert_int_equal(consumer_confirm(client, NULL), WALRUS_E_IO);
    assert_int_equal(read_many(client), 10);
    OK(consumer_close(client, NULL));

    client = rig_open(CONSUMER_REMOTE);
    assert_int_equal(read_many(client), 10);
    submit(client, MUTATION_GIVE_BACK, 13, 2);
    submit(client, MUTATION_ACKNOWLEDGE, 17, 1);
    client = rig_restart(client, CONSUMER_REMOTE, NULL);
    assert_int_equal(rig_report().queue.in_flight, 7);
    OK(consumer_confirm(client, NULL));
    OK(consumer_close(client, NULL));
    assert_int_equal(rig_report().cursor.sequence, 13);
    assert_int_equal(rig_report().cursor.lag_entries, RIG_ENTRIES - 18);
}

static uint64_t submit_take(struct consumer *client, uint32_t lease_ms)
{
    struct mutation take = {.kind = MUTATION_CURSOR_TAKE, .lease_ms = lease_ms, .result.entries = &rig_entries};
    OK(consumer_submit(client, &take, NULL));
    return rig_first();
}

static void a_remote_take_is_never_confirmed(void **state)
{
    (void)state;
    struct consumer *client = rig_open(CONSUMER_REMOTE);
    assert_int_equal(read_many(client), 0);
    submit(client, MUTATION_CURSOR_SET, 0, 0);
    assert_int_equal(submit_take(client, 0), 0);
    assert_int_equal(read_many(client), 1);
    assert_int_equal(submit_take(client, 0), 11);
    assert_int_equal(rig_report().queue.in_flight, 2);
    client = rig_restart(client, CONSUMER_REMOTE, NULL);
    OK(consumer_confirm(client, NULL));
    assert_int_equal(rig_report().queue.in_flight, 2);
    submit(client, MUTATION_ACKNOWLEDGE, 11, 1);
    OK(consumer_close(client, NULL));
    assert_int_equal(rig_report().cursor.sequence, 0);
}

/* ---- restarts ---- */

static void trim_two(void)
{
    OK(service_topic_trim(rig_topic, 2, NULL));
}

static void a_restart_keeps_held_entries_and_reports_lost_ones(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    struct consumer *other = rig_open(CONSUMER_HOLDS);
    for (uint64_t sequence = 0; sequence < 8; sequence++)
        assert_int_equal(rig_take(sequence == 4 ? other : consumer), sequence);
    OK(service_cursor_give_back(consumer_cursor(consumer), 6, 1, NULL));
    consumer = rig_restart(consumer, CONSUMER_HOLDS, trim_two);
    consumer = rig_restart(consumer, CONSUMER_HOLDS, NULL);
    assert_int_equal(deliveries_of(consumer, 7), 1);
    assert_int_equal(rig_take(other), 6);
    assert_int_equal(rig_take(other), 8);
    assert_int_equal(settle(consumer, CONSUMER_ACKNOWLEDGE).lost, 3);
    assert_int_equal(rig_report().queue.in_flight, 3);
    OK(consumer_close(other, NULL));
    OK(consumer_close(consumer, NULL));
}

static void a_restart_keeps_deadlines(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    struct consumer *client = rig_open(CONSUMER_REMOTE);
    assert_int_equal(take_timed(consumer, 100), 0);
    assert_int_not_equal(submit_take(client, 100), NONE);
    consumer = rig_restart(consumer, CONSUMER_HOLDS, NULL);
    client = rig_restart(client, CONSUMER_REMOTE, NULL);
    await_in_flight(0);
    OK(consumer_close(client, NULL));
    OK(consumer_close(consumer, NULL));
}

static void a_restart_keeps_the_terms_of_a_client(void **state)
{
    (void)state;
    struct consumer_config config = rig_config(CONSUMER_REMOTE);
    struct mutation take = {.kind = MUTATION_TAKE_JOBS, .result.entries = &rig_entries};
    struct consumer *client = NULL;
    config.consistency = &(struct walrus_consistency){.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = 3};
    OK(consumer_open(&config, &client, NULL));
    OK(set_group_queue(rig_log, NULL, &(struct walrus_queue_settings){.job_timeout_ms = 100}, NULL));
    OK(consumer_submit(client, &take, NULL));
    OK(set_group_queue(rig_log, NULL, &(struct walrus_queue_settings){0}, NULL));
    client = rig_restart(client, CONSUMER_REMOTE, NULL);
    await_in_flight(0); /* the job timeout of the take has started again */
    assert_int_equal(read_many(client), 0);
    assert_int_equal(read_many(client), 1);
    assert_int_equal(rig_entries.count, 3);
    OK(consumer_close(client, NULL));
}

/* ---- against a model ---- */

static struct random_source seeded(void)
{
    uint64_t seed = test_seed();
    print_message("WALRUS_TEST_SEED=%llu\n", (unsigned long long)seed);
    return (struct random_source){.state = seed};
}

static uint64_t take_with(struct consumer *consumer, enum consumer_style style, uint32_t hours, uint32_t limit)
{
    const struct consumer_rules rules = {.settings = {hours * HOUR_MS, limit, "dead"}};
    struct mutation take = {.kind = MUTATION_TAKE_JOBS,
                            .limits.max_entries = 1,
                            .has_queue = true,
                            .lease_ms = hours * HOUR_MS,
                            .max_deliveries = limit,
                            .other_name = "dead",
                            .result.entries = &rig_entries};
    if (style == CONSUMER_REMOTE)
        OK(consumer_submit(consumer, &take, NULL));
    else
        OK(consumer_take(consumer, &rules, &rig_entries, &(struct consumer_tally){0}, NULL));
    return rig_first();
}

static void note_hours(const struct service_job *job, void *context)
{
    const uint64_t hour_ns = HOUR_MS * UINT64_C(1000000);
    int *hours = context;
    hours[job->sequence] = job->due_ns == 0 ? 0 : (int)((job->due_ns + hour_ns / 2 - realtime_ns()) / hour_ns);
}

/* `hours` has the timeout of each job, or -1 if it is not held. */
static void check_timeouts(const int hours[RIG_ENTRIES])
{
    int found[RIG_ENTRIES];
    struct service_job_page page = {.states = WALRUS_JOB_HELD, .visit = note_hours, .context = found};
    memset(found, -1, sizeof found);
    while (page.from != WALRUS_NO_JOB)
        OK(service_jobs_list(rig_topic, NULL, &page, NULL));
    assert_memory_equal(found, hours, sizeof found);
}

static void keep_timeouts_through_restarts(enum consumer_style style)
{
    struct random_source source = seeded();
    struct consumer *consumer = rig_open(style);
    int hours[RIG_ENTRIES];
    memset(hours, -1, sizeof hours);
    for (unsigned step = 1; step <= 2000; step++) {
        uint64_t sequence = random_next(&source) % RIG_ENTRIES;
        uint32_t timeout = (uint32_t)(random_next(&source) % 3);
        uint64_t action = random_next(&source) % 4;
        struct mutation extend = {.kind = MUTATION_EXTEND, .sequence = sequence, .lease_ms = timeout * HOUR_MS};
        if (action == 0 && hours[sequence] >= 0) {
            submit(consumer, MUTATION_RELEASE, sequence, 1);
            hours[sequence] = -1;
        } else if (action == 1 && hours[sequence] >= 0) {
            for (; sequence < RIG_ENTRIES && hours[sequence] >= 0 && extend.count < 3; extend.count++)
                hours[sequence++] = (int)timeout;
            OK(consumer_submit(consumer, &extend, NULL));
        } else if ((sequence = take_with(consumer, style, timeout, 0)) != NONE) {
            hours[sequence] = (int)timeout;
        }
        if (step % 100 == 0) {
            consumer = rig_restart(consumer, style, NULL);
            check_timeouts(hours);
        }
    }
    OK(consumer_close(consumer, NULL));
}

static void a_restart_keeps_the_timeout_of_each_job(void **state)
{
    (void)state;
    keep_timeouts_through_restarts(CONSUMER_REMOTE);
    keep_timeouts_through_restarts(CONSUMER_HOLDS);
}

/* Many jobs pass meanwhile, so that the consumer drops its notes on them. */
static void a_restart_keeps_the_limit_of_each_job(void **state)
{
    (void)state;
    struct consumer *client = rig_open(CONSUMER_REMOTE);
    struct mutation extend = {.kind = MUTATION_EXTEND, .count = 3, .lease_ms = HOUR_MS};
    for (uint32_t sequence = 0; sequence < 3; sequence++)
        assert_int_equal(take_with(client, CONSUMER_REMOTE, 1, sequence), sequence);
    OK(consumer_submit(client, &extend, NULL));
    for (uint32_t i = 0; i < 1000; i++) {
        OK(service_append(rig_topic, "x", 1, 0, NULL, NULL));
        submit(client, MUTATION_ACKNOWLEDGE, take_with(client, CONSUMER_REMOTE, 1 + i % 2, 5), 1);
    }
    client = rig_restart(client, CONSUMER_REMOTE, NULL);
    extend.lease_ms = 1;
    OK(consumer_submit(client, &extend, NULL));
    assert_true(COMES_TRUE(rig_report().queue.dead_letters == 1));
    assert_int_equal(take_with(client, CONSUMER_REMOTE, 0, 0), 0);
    assert_int_equal(take_with(client, CONSUMER_REMOTE, 0, 0), 2);
    OK(consumer_close(client, NULL));
}

static unsigned count_saved_runs(struct consumer *consumer)
{
    struct handover *saved = handover_create();
    unsigned count = 0;
    handover_begin(saved, "consumer");
    consumer_save(consumer, saved);
    assert_int_equal(handover_seal(saved), 0);
    const struct handover_record *record = handover_first(saved, "consumer");
    while ((record = handover_following(record, "held_run")) != NULL)
        count++;
    handover_free(saved);
    return count;
}

/* On a cluster, each saved run costs a commit. */
static void a_restart_claims_neighbors_together(void **state)
{
    (void)state;
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    for (uint64_t sequence = 0; sequence < 20; sequence++) {
        const uint64_t taken_ms = monotonic_ms();
        assert_int_equal(take_timed(consumer, 10 * HOUR_MS), sequence);
        assert_true(COMES_TRUE(monotonic_ms() > taken_ms));
    }
    assert_in_range(count_saved_runs(consumer), 1, 2);
    for (uint32_t sequence = 20; sequence < 30; sequence++)
        assert_int_equal(take_timed(consumer, sequence * HOUR_MS), sequence);
    OK(consumer_extend(consumer, HOUR_MS, &(struct consumer_tally){0}, NULL));
    assert_int_equal(count_saved_runs(consumer), 1);
    OK(consumer_close(consumer, NULL));
}

static void a_full_share_refuses_a_take_and_keeps_the_timeouts(void **state)
{
    (void)state;
    static const _Atomic uint64_t batch_bytes_max = 1;
    struct budget budget;
    struct budget_share share;
    struct consumer_config config = rig_config(CONSUMER_HOLDS);
    struct consumer *consumer = NULL;
    enum walrus_code code = WALRUS_OK;
    int hours[RIG_ENTRIES];
    memset(hours, -1, sizeof hours);
    budget_init(&budget, &batch_bytes_max);
    assert_true(budget_join(&budget, 1000, &share));
    config.share = &share;
    OK(consumer_open(&config, &consumer, NULL));
    hours[take_timed(consumer, HOUR_MS)] = 1;
    for (size_t bytes = (size_t)1 << 30; bytes > 0;)
        bytes /= budget_take(&share, bytes) ? 1 : 2;
    for (int sequence = 1; code == WALRUS_OK && sequence < RIG_ENTRIES; sequence++) {
        const struct consumer_rules rules = {.settings.job_timeout_ms = (uint32_t)(1 + sequence % 2) * HOUR_MS};
        code = consumer_take(consumer, &rules, &rig_entries, &(struct consumer_tally){0}, NULL);
        hours[sequence] = code == WALRUS_OK ? 1 + sequence % 2 : -1;
    }
    consumer = rig_restart(consumer, CONSUMER_HOLDS, NULL);
    check_timeouts(hours);
    assert_int_equal(code, WALRUS_E_NO_MEMORY);
    OK(consumer_close(consumer, NULL));
    budget_leave(&share);
    budget_fini(&budget);
}

static void peeking_shows_what_comes_next(void **state)
{
    (void)state;
    static const enum mutation_kind fates[] = {MUTATION_ACKNOWLEDGE, MUTATION_GIVE_BACK, 0 /* stays held */};
    struct random_source source = seeded();
    struct consumer *client = rig_open(CONSUMER_REMOTE);
    struct consumer *consumer = rig_open(CONSUMER_HOLDS);
    for (unsigned round = 0; round < 30; round++) {
        const struct walrus_read_limits limits = {.max_bytes = 1 + random_next(&source) % 200};
        uint64_t taken = random_next(&source) % (RIG_ENTRIES + 1);
        uint64_t shown[RIG_ENTRIES];
        size_t count = 0;
        struct consumer_peek peek;
        submit(client, MUTATION_CURSOR_SET, 0, 0);
        for (uint64_t sequence = 0; sequence < taken; sequence++)
            assert_int_equal(submit_take(client, 0), sequence);
        for (uint64_t sequence = 0; sequence < taken; sequence++) {
            enum mutation_kind fate = fates[random_next(&source) % 3];
            if (fate != 0)
                submit(client, fate, sequence, 1);
        }
        OK(consumer_peek_begin(consumer, &peek, NULL));
        do {
            OK(consumer_peek(consumer, rig_topic, &peek, &limits, &rig_entries, NULL));
            assert_true(count + rig_entries.count <= RIG_ENTRIES);
            for (size_t i = 0; i < rig_entries.count; i++)
                shown[count++] = rig_entries.items[i].sequence;
        } while (rig_entries.count > 0);
        for (size_t i = 0; i < count; i++)
            assert_int_equal(rig_take(consumer), shown[i]);
        assert_int_equal(rig_take(consumer), NONE);
        (void)settle(consumer, CONSUMER_GIVE_BACK);
    }
    OK(consumer_close(consumer, NULL));
    OK(consumer_close(client, NULL));
}

static void runs_are_a_set(void **state)
{
    (void)state;
    struct random_source source = seeded();
    struct sequence_runs runs = {0};
    bool is_in[40] = {0};
    for (unsigned step = 0; step < 5000; step++) {
        uint64_t first = random_next(&source) % 32;
        uint64_t count = random_next(&source) % 8;
        assert_true(sequence_runs_reserve(&runs, 8));
        for (uint64_t sequence = first; sequence < first + count; sequence++) {
            if (step % 3 != 0 && !is_in[sequence])
                sequence_runs_add(&runs, (struct sequence_run){sequence, 1});
            is_in[sequence] = step % 3 != 0;
        }
        if (step % 3 == 0)
            sequence_runs_remove(&runs, (struct sequence_run){first, count});
        for (uint64_t sequence = 0; sequence < 40; sequence++)
            assert_int_equal(sequence_runs_contain(&runs, sequence), is_in[sequence]);
    }
    sequence_runs_free(&runs);
}

static void runs_count_against_their_share(void **state)
{
    (void)state;
    static const _Atomic uint64_t batch_bytes_max = 1;
    struct budget budget;
    struct budget_share share;
    struct sequence_runs runs = {.share = &share};
    uint64_t next = 0;
    budget_init(&budget, &batch_bytes_max);
    assert_true(budget_join(&budget, 1000, &share));
    for (; next < 1000 && sequence_runs_reserve(&runs, 1); next++)
        sequence_runs_add(&runs, (struct sequence_run){next, 1});
    assert_int_equal(runs.count, 1);
    while (runs.count < 100000000 && sequence_runs_reserve(&runs, 1))
        sequence_runs_add(&runs, (struct sequence_run){next += 2, 1});
    assert_in_range(runs.count, 1000000, 10000000);
    sequence_runs_free(&runs);
    assert_int_equal(budget.used_bytes, 0);
    budget_leave(&share);
    budget_fini(&budget);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_job_with_rules_is_at_hand_unless_its_delivery_is_the_last),
        RIG_TEST(an_ack_is_done_at_once_unless_it_needs_a_sync),
        RIG_TEST(started_results_that_lose_their_topic_give_the_job_back),
        RIG_TEST(each_outcome_has_its_effect),
        RIG_TEST(lost_entries_are_counted_and_the_others_settled),
        RIG_TEST(a_failed_settle_can_be_repeated),
        RIG_TEST(only_the_entries_of_late_takes_are_released),
        RIG_TEST(a_forbidden_limit_leaves_the_entry_in_the_queue),
        RIG_TEST(extending_moves_the_deadline),
        RIG_TEST(results_need_all_of_their_entries),
        RIG_TEST(a_replaced_group_is_not_consumed),
        RIG_TEST(a_remote_read_counts_when_the_client_goes_on),
        RIG_TEST(a_remote_take_is_never_confirmed),
        RIG_TEST(a_restart_keeps_held_entries_and_reports_lost_ones),
        RIG_TEST(a_restart_keeps_deadlines),
        RIG_TEST(a_restart_keeps_the_terms_of_a_client),
        RIG_TEST(a_restart_keeps_the_timeout_of_each_job),
        RIG_TEST(a_restart_keeps_the_limit_of_each_job),
        RIG_TEST(a_restart_claims_neighbors_together),
        RIG_TEST(a_full_share_refuses_a_take_and_keeps_the_timeouts),
        RIG_TEST(peeking_shows_what_comes_next),
        cmocka_unit_test(runs_are_a_set),
        cmocka_unit_test(runs_count_against_their_share),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
