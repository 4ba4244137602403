/*
 * scenario_once.c - unique topics and results, with or without shards.
 *
 * Producers repeat their jobs, whatever became of the first attempt. Workers store each job's results with its
 * acknowledgement, in a plain and in a unique topic. Another topic has so short a window that its ids expire.
 */
#include <inttypes.h>
#include <stdio.h>

#include "network/cluster/shards/node_state.h"
#include "tests/simulation/couriers.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_checks.h"
#include "tests/simulation/shard_faults.h"

#define JOBS_MAX 4096
#define BURST_MAX 8
#define PLAIN_MAX 2 /* results of one job in the plain topic */
#define BRIEF_IDS 6
#define READ_BYTES (1 << 20)

enum topic_index { JOBS_A, JOBS_B, PLAIN, UNIQUE, BRIEF, TOPIC_COUNT };

static const char *const names[TOPIC_COUNT] = {"jobs-a", "jobs-b", "plain", "unique", "brief"};

static struct job {
    enum topic_index topic;
    bool is_confirmed; /* an append of it has succeeded */
    bool is_finished;  /* a worker has been told so */
    unsigned stored_count;
    unsigned plain_count;
    unsigned unique_count; /* two neighbors have the same result there, and the even one counts it */
} jobs[JOBS_MAX];

static uint64_t job_count;
static unsigned shard_count;            /* 0: the cluster has no shards */
static uint64_t brief_ms;               /* the window of BRIEF */
static uint64_t brief_at_ns[BRIEF_IDS]; /* the time of the last entry with each id */

#define INSIST(call, error) DRILL_AWAIT((call) == WALRUS_OK, sim.settings.settle_ms, "%s: %s", #call, (error).message)

static void run_on_any_node(void (*run)(struct sim_node *node, void *argument))
{
    SIM_CHECK(node_run(node_pick_running(), run, NULL), "a node has ended");
}

static unsigned plain_results_of(uint64_t number)
{
    return (unsigned)(number % (PLAIN_MAX + 1));
}

/* Each payload is a number. */
struct payloads {
    uint8_t bytes[BURST_MAX * (PLAIN_MAX + 1)][sizeof(uint64_t)];
    size_t count;
};

static struct walrus_slice add_payload(struct payloads *payloads, uint64_t number)
{
    wire_store64(payloads->bytes[payloads->count], number);
    return (struct walrus_slice){payloads->bytes[payloads->count++], sizeof number};
}

static uint64_t number_of(const struct walrus_entry *entry, uint64_t end)
{
    const uint64_t number = entry->length == sizeof number ? wire_load64(entry->data) : end;
    SIM_CHECK(number < end, "nobody has sent entry %" PRIu64, entry->sequence);
    return number;
}

/* ---- clients ---- */

/* A batch has new jobs, and repeats of any earlier ones. */
static void produce(struct service_topic *topic, enum topic_index index)
{
    struct payloads payloads = {0};
    struct walrus_slice entries[BURST_MAX];
    uint64_t numbers[BURST_MAX];
    const size_t count = 1 + sim_below(BURST_MAX);
    SIM_CHECK(job_count + count <= JOBS_MAX, "too many jobs");
    for (size_t i = 0; i < count; i++) {
        numbers[i] = job_count - sim_spread(job_count);
        if (numbers[i] == job_count || jobs[numbers[i]].topic != index) {
            numbers[i] = job_count++;
            jobs[numbers[i]].topic = index;
        }
        entries[i] = add_payload(&payloads, numbers[i]);
    }
    if (service_append_batch(topic, entries, count, 0, NULL, NULL) != WALRUS_OK)
        return;
    for (size_t i = 0; i < count; i++)
        jobs[numbers[i]].is_confirmed = true;
}

static enum walrus_code finish_jobs(struct service_cursor *cursor, const struct walrus_entries *entries)
{
    struct payloads payloads = {0};
    struct walrus_result results[BURST_MAX * (PLAIN_MAX + 1)];
    const struct walrus_run run = {entries->items[0].sequence, entries->items[entries->count - 1].sequence + 1};
    size_t count = 0;
    for (size_t i = 0; i < entries->count; i++) {
        const uint64_t number = number_of(&entries->items[i], job_count);
        for (unsigned k = 0; k < plain_results_of(number); k++)
            results[count++] = (struct walrus_result){names[PLAIN], add_payload(&payloads, number)};
        results[count++] = (struct walrus_result){names[UNIQUE], add_payload(&payloads, number - number % 2)};
    }
    enum walrus_code code = service_cursor_finish(cursor, &run, 1, results, count, NULL);
    for (size_t i = 0; code == WALRUS_OK && i < entries->count; i++) {
        struct job *job = &jobs[number_of(&entries->items[i], job_count)];
        SIM_CHECK(!job->is_finished, "job %td was finished twice", job - jobs);
        job->is_finished = true;
    }
    return code;
}

/* Returns after a failure, or when no job is ready. */
static void work(struct service_topic *topic)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES, .max_entries = 1 + sim_below(BURST_MAX)};
    const uint32_t lease_ms = sim.is_calm ? 0 : sim.settings.lease_ms;
    struct service_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    enum walrus_code code = service_cursor_open(topic, NULL, NULL, &cursor, NULL);
    while (code == WALRUS_OK && service_cursor_take(cursor, &limits, 0, lease_ms, &entries, NULL) == WALRUS_OK &&
           entries.count > 0) {
        if (lease_ms != 0 && sim_percent(10))
            sim_sleep_ms(sim_below((uint64_t)2 * lease_ms));
        code = finish_jobs(cursor, &entries);
    }
    walrus_entries_free(&entries);
    (void)service_cursor_close(cursor, NULL);
}

static enum walrus_code append_brief(struct service_topic *topic, uint64_t id, struct walrus_receipt *receipt,
                                     struct walrus_error *error)
{
    struct payloads payloads = {0};
    const struct walrus_slice payload = add_payload(&payloads, id);
    return service_append(topic, payload.data, payload.length, 0, receipt, error);
}

static void use_topic(struct sim_node *node, enum topic_index index)
{
    struct service_topic *topic = NULL;
    if (service_topic_open(node->service, names[index], 0, NULL, &topic, NULL) != WALRUS_OK)
        return;
    if (index == BRIEF) {
        for (uint64_t left = sim_below(BRIEF_IDS); left > 0; left--)
            (void)append_brief(topic, sim_below(BRIEF_IDS), NULL, NULL);
    } else {
        produce(topic, index);
        work(topic);
    }
    service_topic_close(topic);
}

static void run_client(void)
{
    struct sim_node *node = sim_own_node();
    while (!sim.is_set_up)
        sim_sleep_ms(sim_election_ms());
    for (sim_sleep_ms(1); !sim.is_calm && node_enter(node); sim_sleep_ms(sim_below(sim_election_ms()))) {
        use_topic(node, sim_percent(50) ? JOBS_A : JOBS_B);
        use_topic(node, BRIEF);
        node_leave(node);
    }
}

/* ---- what the topics must have ---- */

static struct service_topic *open_topic(struct sim_node *node, enum topic_index index)
{
    struct service_topic *topic = NULL;
    struct walrus_error error;
    INSIST(service_topic_open(node->service, names[index], 0, NULL, &topic, &error), error);
    return topic;
}

static void note_entry(enum topic_index index, const struct walrus_entry *entry)
{
    const uint64_t number = number_of(entry, index == BRIEF ? BRIEF_IDS : job_count);
    if (index == BRIEF) {
        SIM_CHECK(entry->time_ns >= brief_at_ns[number] + brief_ms * MS_NS,
                  "id %" PRIu64 " is stored twice within its window", number);
        if (brief_at_ns[number] != 0)
            sim_count("ids that have expired");
        brief_at_ns[number] = entry->time_ns;
        return;
    }
    jobs[number].stored_count += index == JOBS_A || index == JOBS_B;
    jobs[number].plain_count += index == PLAIN;
    jobs[number].unique_count += index == UNIQUE;
}

static void read_topics(struct sim_node *node, void *argument)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES};
    struct walrus_position position;
    struct walrus_entries entries = {0};
    struct walrus_error error;
    (void)argument;
    for (enum topic_index index = 0; index < TOPIC_COUNT; index++) {
        struct service_topic *topic = open_topic(node, index);
        INSIST(service_seek_sequence(topic, 0, &position, &error), error);
        do {
            INSIST(service_read_entries(topic, &position, &limits, &entries, &error), error);
            for (size_t i = 0; i < entries.count; i++)
                note_entry(index, &entries.items[i]);
        } while (entries.count > 0);
        service_topic_close(topic);
    }
    walrus_entries_free(&entries);
}

static bool works_off(struct service_topic *topic)
{
    struct service_cursor_report report;
    struct walrus_topic_info info;
    work(topic);
    return service_topic_info_current(topic, &info, NULL) == WALRUS_OK &&
           (info.next_sequence == 0 ||
            (service_cursor_find(topic, NULL, &report, NULL) == WALRUS_OK && report.cursor.lag_entries == 0));
}

static void drain_jobs(struct sim_node *node, void *argument)
{
    (void)argument;
    for (enum topic_index index = JOBS_A; index <= JOBS_B; index++) {
        struct service_topic *topic = open_topic(node, index);
        DRILL_AWAIT(works_off(topic), sim.settings.settle_ms, "jobs stay in %s", names[index]);
        service_topic_close(topic);
    }
}

/* Every id counts as new again at some time. */
static void await_expiry(struct sim_node *node, void *argument)
{
    struct service_topic *topic = open_topic(node, BRIEF);
    struct walrus_receipt receipt;
    const uint64_t id = sim_below(BRIEF_IDS);
    (void)argument;
    DRILL_AWAIT(append_brief(topic, id, &receipt, NULL) == WALRUS_OK && receipt.sequence != WALRUS_REPEATED,
                sim.settings.settle_ms, "id %" PRIu64 " never expires", id);
    service_topic_close(topic);
}

static void check_job(uint64_t number)
{
    const struct job *job = &jobs[number];
    SIM_CHECK(job->stored_count <= 1, "job %" PRIu64 " is stored %u times", number, job->stored_count);
    SIM_CHECK(job->stored_count == 1 || !job->is_confirmed, "job %" PRIu64 " is lost", number);
    SIM_CHECK(job->plain_count == job->stored_count * plain_results_of(number),
              "job %" PRIu64 " has %u results instead of %u", number, job->plain_count,
              job->stored_count * plain_results_of(number));
    SIM_CHECK(job->unique_count == (number % 2 == 0 && job[0].stored_count + job[1].stored_count > 0),
              "the unique topic has the result of job %" PRIu64 " %u times", number, job->unique_count);
    if (job->stored_count == 1)
        sim_count("jobs with results");
}

/* ---- the scenario ---- */

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    shard_count = sim_percent(60) ? 2 + (unsigned)sim_below(2) : 0;
    if (shard_count > 0) {
        settings->changes_members = settings->loses_files = false;
        settings->node_count = settings->first_node_count = 3 + (unsigned)sim_below(2);
        settings->config.segment_entries = 0;
    }
    settings->config.retention_interval_ms = sim_election_ms() * (1 + sim_below(4));
    settings->config.claim_timeout_ms = 3 * sim_election_ms(); /* the jobs of a killed worker must come back */
    settings->fault_gap_ms *= 2;                               /* the couriers need working shards on both sides */
    settings->topic_count = 0;
    brief_ms = sim_election_ms() * (1 + sim_below(8));
    couriers_set_failures(20 + (unsigned)sim_below(30));
}

static void create_topics(struct sim_node *node, void *argument)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0600, .retention.mode = WALRUS_RETAIN_ALL};
    struct walrus_error error;
    (void)argument;
    for (enum topic_index index = 0; index < TOPIC_COUNT; index++) {
        const struct topic_rules rules = {.unique_ms = index == BRIEF ? (uint32_t)brief_ms : SIM_LONG_MS};
        struct service_topic *topic = NULL;
        if (shard_count > 0)
            INSIST(operator_create_on(node, FIRST_SHARD + index % shard_count, names[index], &topic, &error), error);
        else
            INSIST(service_topic_open(node->service, names[index], WALRUS_CREATE, &settings, &topic, &error), error);
        if (index != PLAIN)
            INSIST(service_topic_set_rules(topic, &rules, RULE_BIT(TOPIC_RULE_UNIQUE), &error), error);
        service_topic_close(topic);
    }
}

static void set_up(void)
{
    if (shard_count > 0) {
        operator_convert(shard_count, 1 + (unsigned)sim_below(3));
        shard_checks_await_balance();
    }
    run_on_any_node(create_topics);
}

static void move_copies(void)
{
    if (shard_count > 0)
        operator_drain_and_refill();
}

static void follow(void)
{
    if (shard_count > 0)
        shard_checks_follow();
}

static const char *find_unbalanced(void)
{
    return shard_count > 0 ? shard_checks_find_unbalanced() : NULL;
}

static void finish(void)
{
    drill_begin();
    run_on_any_node(drain_jobs);
    if (shard_count > 0)
        couriers_await_delivery();
    run_on_any_node(await_expiry);
    run_on_any_node(read_topics);
    for (uint64_t number = 0; number < job_count; number++)
        check_job(number);
}

const struct scenario once_scenario = {.name = "once",
                                       .weight = 2,
                                       .configure = configure,
                                       .set_up = set_up,
                                       .on_start = run_client,
                                       .faults = (const struct fault[]){{"short drain", 6, move_copies}, {0}},
                                       .check = follow,
                                       .unsettled = find_unbalanced,
                                       .finish = finish};
