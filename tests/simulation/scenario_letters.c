/*
 * scenario_letters.c - the rules of groups on a cluster with shards.
 *
 * Workers fail most jobs, which must each become one dead letter, mostly on another shard. Meanwhile an operator
 * changes the settings of another group, which all shards must get and obey.
 */
#include <inttypes.h>
#include <stdio.h>

#include <walrus/walrus_metadata.h>

#include "tests/service/short_calls.h"
#include "service/base/outage.h"
#include "network/cluster/shards/node_state.h"
#include "service/core/broker.h"
#include "service/parse/rule_text.h"
#include "tests/simulation/couriers.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_checks.h"
#include "tests/simulation/shard_faults.h"

#define JOBS_MAX 4096
#define BURST_MAX 8 /* more than a round of the courier takes */
#define NAME_BYTES 32
#define READ_BYTES (1 << 20)
#define WORKERS "workers"
#define TUNED "tuned"
#define HOUR_MS 3600000

static struct job {
    bool is_stored;
    bool may_be_finished; /* a worker has sent its acknowledgement */
    bool is_finished;
    unsigned letter_count;
} jobs[JOBS_MAX];

static uint64_t job_count;
static struct walrus_queue_settings queue;

#define INSIST(call, error) DRILL_AWAIT((call) == WALRUS_OK, sim.settings.settle_ms, "%s: %s", #call, (error).message)

static void run_on_any_node(void (*run)(struct sim_node *node, void *argument), void *argument)
{
    SIM_CHECK(node_run(node_pick_running(), run, argument), "a node has ended");
}

/* ---- jobs ---- */

static uint64_t number_of(const struct walrus_entry *entry)
{
    const uint64_t number = entry->length == sizeof number ? wire_load64(entry->data) : JOBS_MAX;
    SIM_CHECK(number < job_count, "nobody has made the job in entry %" PRIu64, entry->sequence);
    return number;
}

/* Each shard has a topic of jobs. */
static enum walrus_code open_source(struct sim_node *node, uint64_t shard, struct service_topic **topic,
                                    struct walrus_error *error)
{
    char name[NAME_BYTES];
    (void)snprintf(name, sizeof name, "jobs-%" PRIu64, shard);
    return operator_create_on(node, shard, name, topic, error);
}

static void produce(struct service_topic *topic)
{
    uint8_t payloads[BURST_MAX][sizeof job_count];
    struct walrus_slice entries[BURST_MAX];
    const struct walrus_slice metadata[BURST_MAX] = {0};
    const uint64_t first = job_count;
    const size_t count = 1 + sim_below(BURST_MAX);
    SIM_CHECK(job_count + count <= JOBS_MAX, "too many jobs");
    for (size_t i = 0; i < count; i++) {
        wire_store64(payloads[i], job_count++);
        entries[i] = (struct walrus_slice){payloads[i], sizeof payloads[i]};
    }
    if (service_append_with_metadata(topic, entries, metadata, count, 0, NULL, NULL) != WALRUS_OK)
        return;
    for (size_t i = 0; i < count; i++)
        jobs[first + i].is_stored = true;
}

static enum walrus_code answer(struct service_cursor *cursor, const struct walrus_entry *entry,
                               struct walrus_error *error)
{
    struct job *job = &jobs[number_of(entry)];
    if (!sim_percent(15))
        return service_cursor_reject(cursor, entry->sequence, 1, NULL, NULL, error);
    job->may_be_finished = true;
    enum walrus_code code = service_cursor_acknowledge(cursor, entry->sequence, 1, error);
    job->is_finished |= code == WALRUS_OK;
    return code;
}

/* Returns after a failure, or when no job is ready. */
static void work(struct service_topic *topic)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES, .max_entries = BURST_MAX};
    struct service_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    struct walrus_error error;
    enum walrus_code code = service_cursor_open(topic, WORKERS, NULL, &cursor, &error);
    SIM_CHECK(code != WALRUS_E_NOT_FOUND, "the shard of %s lacks the group", service_topic_name(topic));
    while (code == WALRUS_OK &&
           (code = service_cursor_take_jobs(cursor, &limits, 0, NULL, &entries, NULL, &error)) == WALRUS_OK &&
           entries.count > 0) {
        for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++)
            code = answer(cursor, &entries.items[i], &error);
    }
    if (code != WALRUS_OK)
        sim_note("a worker fails: %s", error.message);
    walrus_entries_free(&entries);
    (void)service_cursor_close(cursor, NULL);
}

static void run_client(void)
{
    struct sim_node *node = sim_own_node();
    while (!sim.is_set_up)
        sim_sleep_ms(sim_election_ms());
    for (sim_sleep_ms(1); !sim.is_calm && node_enter(node); sim_sleep_ms(sim_below(8 * sim_election_ms()))) {
        const uint64_t shard = FIRST_SHARD + sim_below(shard_checks_layout()->shard_count);
        struct service_topic *topic = NULL;
        struct walrus_error error;
        if (node->node->layout.shards[shard].takes_names && open_source(node, shard, &topic, &error) == WALRUS_OK) {
            produce(topic);
            work(topic);
            service_topic_close(topic);
        }
        node_leave(node);
    }
}

/* ---- a target that is too open ---- */

static void set_target_mode(struct sim_node *node, void *mode)
{
    const struct walrus_attributes attributes = {.mode = *(const uint32_t *)mode};
    (void)service_change_attributes(node->service, queue.dead_letter, 0, &attributes, WALRUS_SET_MODE, NULL);
}

/* A target with more readers than the source makes rounds of the courier fail. No letter may be lost by that. */
static void open_target(void)
{
    (void)node_run(operator_pick_member(), set_target_mode, &(uint32_t){0644});
    sim_sleep_ms(sim_below(4 * sim_election_ms()));
    (void)node_run(operator_pick_member(), set_target_mode, &(uint32_t){0600});
}

/* ---- every job is accounted for ---- */

static void note_stored(const struct walrus_entry *entry)
{
    jobs[number_of(entry)].is_stored = true;
}

static void note_letter(const struct walrus_entry *entry)
{
    sim_note("dead letter %" PRIu64 " is job %" PRIu64, entry->sequence, number_of(entry));
    jobs[number_of(entry)].letter_count++;
}

static void read_all(struct service_topic *topic, void (*note)(const struct walrus_entry *entry))
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES};
    struct walrus_position position;
    struct walrus_entries entries = {0};
    struct walrus_error error;
    INSIST(service_seek_sequence(topic, 0, &position, &error), error);
    do {
        INSIST(service_read_entries(topic, &position, &limits, &entries, &error), error);
        for (size_t i = 0; i < entries.count; i++)
            note(&entries.items[i]);
    } while (entries.count > 0);
    walrus_entries_free(&entries);
}

static bool works_off(struct sim_node *node, struct service_topic *topic)
{
    struct service_cursor_report report;
    set_target_mode(node, &(uint32_t){0600});
    work(topic);
    return service_cursor_find(topic, WORKERS, &report, NULL) == WALRUS_OK && report.cursor.lag_entries == 0;
}

static void finish_jobs(struct sim_node *node, void *argument)
{
    struct walrus_error error;
    (void)argument;
    for (uint64_t shard = FIRST_SHARD; shard <= shard_checks_layout()->shard_count; shard++) {
        struct service_topic *topic = NULL;
        INSIST(open_source(node, shard, &topic, &error), error);
        DRILL_AWAIT(works_off(node, topic), sim.settings.settle_ms, "jobs stay in %s", service_topic_name(topic));
        read_all(topic, note_stored);
        service_topic_close(topic);
    }
}

static void count_letters(struct sim_node *node, void *argument)
{
    struct service_topic *target = NULL;
    struct walrus_error error;
    enum walrus_code code;
    (void)argument;
    DRILL_AWAIT((code = service_topic_open(node->service, queue.dead_letter, 0, NULL, &target, &error)) == WALRUS_OK ||
                    code == WALRUS_E_NOT_FOUND,
                sim.settings.settle_ms, "%s", error.message);
    if (code == WALRUS_OK)
        read_all(target, note_letter);
    service_topic_close(target);
}

static void check_jobs(void)
{
    run_on_any_node(finish_jobs, NULL);
    couriers_await_delivery();
    run_on_any_node(count_letters, NULL);
    for (uint64_t number = 0; number < job_count; number++) {
        const struct job *job = &jobs[number];
        SIM_CHECK(job->letter_count <= 1, "job %" PRIu64 " has become %u dead letters", number, job->letter_count);
        SIM_CHECK(job->letter_count == 0 || (job->is_stored && !job->is_finished),
                  "job %" PRIu64 " has become a dead letter without a reason", number);
        SIM_CHECK(job->letter_count == 1 || !job->is_stored || job->may_be_finished,
                  "job %" PRIu64 " is lost: it has used up its deliveries, and is no dead letter", number);
        if (job->letter_count == 1)
            sim_count("dead letters");
    }
}

/* ---- settings ---- */

static struct group_rules tuned; /* what the operator has asked for last */
static unsigned unsure_rows;     /* a change of these has failed, and may still be applied at any time */
static bool is_tuning;

/* No job of a run reaches these counts and times. */
static void choose_value(const struct rule *rule, bool is_default, struct group_rules *rules)
{
    char text[NAME_BYTES];
    memset(rule_member(rule, rules), 0, rule->bytes);
    if (is_default)
        return;
    if (rule->type == RULE_SWITCH || rule->type == RULE_CHOICE) {
        rule_store_number(rule, rules, 1);
    } else if (rule->type == RULE_COUNT || rule->type == RULE_TIME_MS) {
        const uint32_t most = rule_most(rule) < HOUR_MS ? rule_most(rule) : HOUR_MS;
        rule_store_number(rule, rules, most - (uint32_t)sim_below(most / 2));
    } else if (rule->type == RULE_RATE) {
        rule_store_number(rule, rules, rule_rate(1000 + (uint32_t)sim_below(1000), 1));
    } else {
        (void)snprintf(text, sizeof text, "%s%" PRIu64, rule->type == RULE_CONSISTENCY ? "at-least-once:" : "topic-",
                       1 + sim_below(100));
        SIM_CHECK(rule_parse(rule, rule->name, text, rules, NULL) == WALRUS_OK, "no value for '%s'", rule->name);
    }
}

/* Rows that change together get their defaults together, because one may need the other. */
static void choose_values(unsigned which, bool is_default)
{
    for (unsigned row = 0; row < group_rule_table.count; row++) {
        if ((which & RULE_BIT(row)) != 0)
            choose_value(&group_rule_table.rows[row], is_default, &tuned);
    }
}

struct tuning {
    unsigned which;
    enum walrus_code code;
    struct walrus_error error;
};

static void send_settings(struct sim_node *node, void *argument)
{
    struct tuning *tuning = argument;
    tuning->code = service_group_set_rules(node->service, TUNED, &tuned, tuning->which, &tuning->error);
    SIM_CHECK(tuning->code != WALRUS_E_INVALID, "%s", tuning->error.message);
}

static bool store_settings(unsigned which)
{
    struct tuning tuning = {which};
    return node_run(operator_pick_member(), send_settings, &tuning) && tuning.code == WALRUS_OK;
}

static void tune(void)
{
    const unsigned which = group_rules_with_companions(RULE_BIT(sim_below(group_rule_table.count)));
    if (is_tuning)
        return;
    is_tuning = true;
    choose_values(which, sim_percent(30));
    if (store_settings(which))
        sim_count("settings changed");
    else
        unsure_rows |= which;
    is_tuning = false;
}

static const char *name_first_row(unsigned rows)
{
    return group_rule_table.rows[__builtin_ctz(rows)].name;
}

/* The rows in which the node's copy of the shard differs from `tuned`. 0 if it has no copy. */
static unsigned find_differing(const struct sim_node *node, uint64_t shard)
{
    struct group_rules rules = {0};
    struct walrus_error error;
    struct peer_visit visit;
    struct replica *replica = peer_port_borrow(node->node->port, shard, &visit);
    if (replica != NULL)
        INSIST(service_group_get_rules(replica->service, TUNED, GROUP_RULES_ALL, &rules, READ_FRESH, &error), error);
    peer_port_return(node->node->port, &visit);
    return replica != NULL ? rules_differing(&group_rule_table, &rules, &tuned) : 0;
}

static void check_directory(struct sim_node *node, void *argument)
{
    struct group_rules rules;
    struct walrus_error error;
    (void)argument;
    INSIST(service_group_get_rules(node->service, TUNED, GROUP_RULES_ALL, &rules, READ_FRESH, &error), error);
    const unsigned lost = rules_differing(&group_rule_table, &rules, &tuned) & ~unsure_rows;
    SIM_CHECK(lost == 0, "the cluster has lost the setting '%s'", name_first_row(lost));
    tuned = rules;
}

static void await_agreement(struct sim_node *node, void *argument)
{
    unsigned rows;
    (void)argument;
    for (uint64_t shard = DIRECTORY_SHARD; shard <= shard_checks_layout()->shard_count; shard++)
        DRILL_AWAIT((rows = find_differing(node, shard)) == 0, 20 * sim_election_ms(),
                    "shard %" PRIu64 " and the directory differ in the setting '%s'", shard, name_first_row(rows));
}

static void check_agreement(void)
{
    FOR_EACH_NODE(node)
    SIM_CHECK(node_run(node, await_agreement, NULL), "a node has ended");
}

/* Offers two jobs with one key in a new topic, and counts how many a worker gets at once. */
static enum walrus_code count_started(struct sim_node *node, uint64_t shard, size_t *count, struct walrus_error *error)
{
    static unsigned probe_count;
    char name[NAME_BYTES];
    uint8_t key[NAME_BYTES];
    struct walrus_slice metadata = {key};
    struct service_topic *topic = NULL;
    struct service_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    (void)snprintf(name, sizeof name, "probe-%u", ++probe_count);
    enum walrus_code code = walrus_metadata_add(key, sizeof key, &metadata.length,
                                                &(struct walrus_field){WALRUS_FIELD_KEY, .value = {"k", 1}}, error);
    if (code == WALRUS_OK)
        code = operator_create_on(node, shard, name, &topic, error);
    if (code == WALRUS_OK && tuned.owner != 0) /* such a group serves only its owner's topics */
        code = service_change_attributes(node->service, name, 0, &(struct walrus_attributes){.uid = tuned.owner},
                                         WALRUS_SET_UID, error);
    if (code == WALRUS_OK)
        code = service_append_with_metadata(topic, (struct walrus_slice[]){{"a", 1}, {"b", 1}},
                                            (struct walrus_slice[]){metadata, metadata}, 2, 0, NULL, error);
    if (code == WALRUS_OK)
        code = service_cursor_open(topic, TUNED, NULL, &cursor, error);
    if (code == WALRUS_OK)
        code = service_cursor_take_jobs(cursor, &(struct walrus_read_limits){.max_bytes = READ_BYTES}, 0, NULL,
                                        &entries, NULL, error);
    *count = entries.count;
    walrus_entries_free(&entries);
    (void)service_cursor_close(cursor, NULL);
    service_topic_close(topic);
    return code;
}

static void check_behaviour(struct sim_node *node, void *first_shard)
{
    size_t expected = tuned.is_ordered ? 1 : 2;
    if (tuned.is_paused)
        expected = 0;
    for (uint64_t shard = *(uint64_t *)first_shard; shard <= shard_checks_layout()->shard_count; shard++) {
        struct walrus_error error;
        size_t count = 0;
        INSIST(count_started(node, shard, &count, &error), error);
        SIM_CHECK(count == expected, "shard %" PRIu64 " starts %zu jobs of one key, and its settings allow %zu", shard,
                  count, expected);
    }
}

/* A new shard has missed every change, and must obey the settings from its first name on. */
static void check_new_shard(void)
{
    uint64_t shard = shard_checks_layout()->shard_count + 1;
    choose_values(GROUP_RULES_ALL, false);
    tuned.is_paused = sim_percent(50);
    DRILL_AWAIT(store_settings(GROUP_RULES_ALL), sim.settings.settle_ms, "cannot change the settings");
    DRILL_AWAIT(operator_set_shards((unsigned)shard, 0) == WALRUS_OK, sim.settings.settle_ms, "cannot add a shard");
    DRILL_AWAIT(shard_checks_layout()->shards[shard].takes_names, sim.settings.settle_ms, "a new shard takes no names");
    run_on_any_node(check_behaviour, &shard);
    shard_checks_await_balance();
    check_agreement();
}

/* ---- the scenario ---- */

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->changes_members = settings->loses_files = false;
    settings->node_count = settings->first_node_count = 3 + (unsigned)sim_below(2);
    settings->config.retention_interval_ms = sim_election_ms() * (1 + sim_below(4));
    settings->config.segment_entries = 0;
    settings->config.claim_timeout_ms = 3 * sim_election_ms(); /* the jobs of a killed worker must come back */
    settings->fault_ms = 25 * sim_election_ms();
    settings->fault_gap_ms = sim_election_ms();
    settings->topic_count = 0;
    couriers_set_failures((unsigned)sim_below(25));
    queue.max_deliveries = 1 + (uint32_t)sim_below(2);
    queue.job_timeout_ms = sim_percent(30) ? 2 * (uint32_t)sim_election_ms() : 0;
    (void)snprintf(queue.dead_letter, sizeof queue.dead_letter, "%s", sim_percent(50) ? "dead" : "dead/letters");
}

static void create_groups(struct sim_node *node, void *argument)
{
    const struct group_rules rules = {.queue = queue};
    const char *const names[] = {WORKERS, TUNED};
    struct walrus_error error;
    enum walrus_code code;
    (void)argument;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        DRILL_AWAIT((code = service_group_create(node->service, names[i], NULL, &error)) == WALRUS_OK ||
                        code == WALRUS_E_EXISTS,
                    sim.settings.settle_ms, "%s", error.message);
    INSIST(service_group_set_rules(node->service, WORKERS, &rules, GROUP_RULES_QUEUE, &error), error);
}

/* The conversion copies the first settings to the directory. */
static void set_up(void)
{
    run_on_any_node(create_groups, NULL);
    for (uint64_t left = sim_below(group_rule_table.count); left > 0; left--)
        tune();
    operator_convert(2 + (unsigned)sim_below(2), 1 + (unsigned)sim_below(3));
    shard_checks_await_balance();
}

static void finish(void)
{
    drill_begin();
    check_jobs();
    run_on_any_node(check_directory, NULL);
    check_agreement();
    run_on_any_node(check_behaviour, &(uint64_t){FIRST_SHARD});
    if (sim_percent(50))
        check_new_shard();
}

const struct scenario letters_scenario = {.name = "letters",
                                          .weight = 2,
                                          .configure = configure,
                                          .set_up = set_up,
                                          .on_start = run_client,
                                          .faults =
                                              (const struct fault[]){{"other settings", 30, tune},
                                                                     {"open target", 3, open_target},
                                                                     {"drain", 4, operator_drain},
                                                                     {"short drain", 4, operator_drain_and_refill},
                                                                     {"new shard", 4, operator_add_shard},
                                                                     {0}},
                                          .check = shard_checks_follow,
                                          .unsettled = shard_checks_find_unbalanced,
                                          .finish = finish};
