/*
 * scenario_lost_consumers.c - a consumer holds a job, and then its machine goes silent or its node is removed.
 *
 * The job must come back soon after the claim timeout, but not before, and never while the consumer is alive.
 */
#include <inttypes.h>
#include <stdio.h>

#include <walrus/walrus_replica.h>

#include "network/cluster/replica/peer.h"
#include "service/core/holders.h"
#include "network/remote/gateway/session_upkeep.h"
#include "network/remote/router/remote_router.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define TOPIC "jobs"
#define CLAIM_ELECTIONS 8

struct consumer {
    struct service_topic *topic;
    struct service_cursor *cursor;
    uint32_t lease_ms; /* 0: none */
    bool holds_job;
};

static uint64_t claim_ms(void)
{
    return sim.settings.config.claim_timeout_ms;
}

static void take_from(struct service *service, struct consumer *consumer)
{
    struct walrus_entries entries = {0};
    struct walrus_error error;
    enum walrus_code code = WALRUS_OK;
    if (consumer->topic == NULL)
        code = service_topic_open(service, TOPIC, 0, NULL, &consumer->topic, &error);
    if (code == WALRUS_OK && consumer->cursor == NULL)
        code = service_cursor_open(consumer->topic, "default", NULL, &consumer->cursor, &error);
    if (code == WALRUS_OK)
        code = service_cursor_take(consumer->cursor, &(struct walrus_read_limits){0}, 0, consumer->lease_ms, &entries,
                                   &error);
    /* A take that times out may still be applied. The job then stays with this handle, so the handle must go. */
    if (code == WALRUS_E_TIMED_OUT && consumer->cursor != NULL) {
        (void)service_cursor_close(consumer->cursor, NULL);
        consumer->cursor = NULL;
    }
    SIM_CHECK(code == WALRUS_OK || code == WALRUS_E_TIMED_OUT, "cannot take a job: %s", error.message);
    consumer->holds_job = code == WALRUS_OK && entries.count > 0;
    walrus_entries_free(&entries);
}

static void take_on_node(struct sim_node *node, void *consumer)
{
    take_from(node->service, consumer);
}

/* The topic has one job. */
static bool gets_job(struct sim_node *node, struct consumer *consumer)
{
    SIM_CHECK(node_run(node, take_on_node, consumer), "node %" PRIu64 " has ended", node->id);
    return consumer->holds_job;
}

static void await_job(struct sim_node *node, struct consumer *consumer, uint64_t bound_ms, const char *failure)
{
    for (uint64_t end_ms = sim_now_ms() + bound_ms; !gets_job(node, consumer); sim_sleep_ms(sim_election_ms() / 2))
        SIM_CHECK(sim_now_ms() < end_ms, "%s", failure);
    sim_count("jobs of lost consumers");
}

/* The leadership moves meanwhile, because a new leader must not take the others for silent. */
static void expect_job_stays(struct sim_node *node, struct consumer *rival)
{
    char id[24];
    (void)snprintf(id, sizeof id, "%" PRIu64, node_pick_running()->id);
    sim_sleep_ms(sim_below(claim_ms()));
    (void)node_request(node, CLUSTER_TRANSFER_REQUEST, id, NULL, NULL);
    sim_sleep_ms(3 * claim_ms() / 2);
    SIM_CHECK(!gets_job(node, rival), "a living consumer has lost its job");
}

/* A client is last reported up to half a claim timeout before it goes silent. */
static void expect_job_returns(struct sim_node *node, struct consumer *rival, uint64_t least_ms)
{
    uint64_t silent_ms = sim_now_ms();
    await_job(node, rival, 2 * claim_ms() + 10 * sim_election_ms(), "the job of a silent consumer does not come back");
    SIM_CHECK(sim_now_ms() - silent_ms >= least_ms, "a job comes back after only %" PRIu64 " ms of silence",
              sim_now_ms() - silent_ms);
}

static void close_cursor(struct sim_node *node, void *argument)
{
    struct consumer *consumer = argument;
    (void)node;
    (void)service_cursor_close(consumer->cursor, NULL);
    consumer->cursor = NULL;
}

/* The node loses its job and comes back without a restart. Its consumer then takes the job with the same handle. */
static void lose_node_for_a_while(struct sim_node *node, struct consumer *holder, struct consumer *rival)
{
    drill_isolate(node);
    expect_job_returns(drill_next(node), rival, claim_ms() - sim_election_ms());
    network_heal();
    sim_settle();
    SIM_CHECK(node_run(drill_next(node), close_cursor, rival), "a node has ended");
    await_job(node, holder, sim.settings.settle_ms, "a consumer that was silent gets no job any more");
    sim_count("nodes that are lost twice");
}

static void lose_node(struct sim_node *node, struct consumer *rival)
{
    struct consumer holder = {0};
    await_job(node, &holder, sim.settings.settle_ms, "a consumer gets no job");
    if (sim_percent(70))
        lose_node_for_a_while(node, &holder, rival);
    expect_job_stays(drill_next(node), rival);
    if (sim_percent(50))
        drill_hold_down(node);
    else
        drill_isolate(node);
    expect_job_returns(drill_next(node), rival, claim_ms() - sim_election_ms());
    DRILL_AWAIT(!replica_report_locked(drill_replica(drill_next(node)), node->id)->answers, 2 * PEER_TIMEOUT_MS,
                "node %" PRIu64 " is silent, but a peer takes it for alive", node->id);
}

/* No request follows the take, so the leader must end the lease by itself. Waiting consumers wake up only then. */
static void let_lease_end(struct sim_node *node, struct consumer *rival)
{
    struct consumer holder = {.lease_ms = (uint32_t)(3 * sim_election_ms())};
    await_job(node, &holder, sim.settings.settle_ms, "a consumer gets no job");
    SIM_CHECK(!gets_job(drill_next(node), rival), "a lease ends too early");
    DRILL_AWAIT(walrus_consumers_next_deadline(drill_replica(node)->service->log) == UINT64_MAX,
                holder.lease_ms + 10 * sim_election_ms(), "the leader does not end a lease");
    await_job(drill_next(node), rival, sim_election_ms(), "a job does not come back after its lease");
}

static void isolate_all_nodes(void)
{
    for (const struct sim_node *from = sim.nodes; from < sim.nodes + sim.settings.node_count; from++) {
        FOR_EACH_NODE(to)
        {
            if (to != from)
                network_cut(from, to);
        }
    }
}

/* No node can report its clients meanwhile. */
static void lose_majority(void)
{
    isolate_all_nodes();
    sim_sleep_ms(2 * claim_ms());
    network_heal();
    sim_settle();
}

/* The close times out before any leader has it. Its node lives on, so nothing else would give the job back. */
static void close_without_majority(struct sim_node *node)
{
    struct consumer holder = {0};
    struct consumer rival = {0};
    await_job(node, &holder, sim.settings.settle_ms, "a consumer gets no job");
    isolate_all_nodes();
    sim_sleep_ms(3 * sim_election_ms());
    SIM_CHECK(node_run(node, close_cursor, &holder), "a node has ended");
    network_heal();
    sim_settle();
    await_job(node, &rival, 10 * sim_election_ms(), "the job of a closed cursor does not come back");
    SIM_CHECK(node_run(node, close_cursor, &rival), "a node has ended");
    sim_settle();
}

static void take_remotely(const struct sim_node *node, struct consumer *holder)
{
    char url[ADDRESS_MAX + 16];
    struct service *service = NULL;
    struct walrus_error error;
    (void)snprintf(url, sizeof url, "walrus://%s", node->config.client_address);
    const struct client_config config = {.url = url, .timeout_ms = sim.settings.settle_ms, .renews_session = true};
    SIM_CHECK(service_open_client(&config, &service, &error) == WALRUS_OK, "cannot connect: %s", error.message);
    take_from(service, holder);
    SIM_CHECK(holder->holds_job, "a remote consumer gets no job");
}

static void lose_client(struct sim_node *node, struct consumer *rival)
{
    struct consumer holder = {0};
    take_remotely(node, &holder);
    if (sim_percent(50))
        lose_majority();
    expect_job_stays(drill_next(node), rival);
    drill_isolate(NULL);
    expect_job_returns(drill_next(node), rival, claim_ms() / 2);
}

static uint64_t held_session; /* whose release must wait; 0: none */
static bool has_held_release;

/* Holds the leader up between its decision that a client is silent and the command that follows from it. */
REPLACE(struct session_action, session_upkeep_step, struct session_upkeep *upkeep, const struct session_event *event,
        uint64_t now_ms)
{
    const struct session_action action = REAL(session_upkeep_step)(upkeep, event, now_ms);
    while (action.kind == SESSIONS_END_SILENT && action.command.id == held_session) {
        has_held_release = true;
        (void)sim_wait(&held_session, SIM_NEVER);
    }
    return action;
}

static int note_session(const struct mutation *open, struct walrus_cursor *cursor, void *context)
{
    (void)cursor, (void)context;
    if (strcmp(open->topic->name, TOPIC) == 0)
        held_session = open->holder.session;
    return 0;
}

static void find_holder(struct sim_node *node, void *argument)
{
    (void)argument;
    (void)holders_list(drill_replica(node)->service->holders, note_session, NULL);
}

/* The client is heard again before the release is applied, so it keeps its job. */
static void bring_client_back(struct sim_node *node, struct consumer *rival)
{
    struct consumer holder = {0};
    take_remotely(node, &holder);
    DRILL_AWAIT(node_run(node, find_holder, NULL) && held_session != 0, sim.settings.settle_ms,
                "a remote consumer has no cursor");
    drill_isolate(NULL);
    DRILL_AWAIT(has_held_release, 2 * claim_ms() + 10 * sim_election_ms(), "the leader overlooks a silent client");
    network_heal();
    /* This take finds no further job, but it is a change, and so a sign of life. */
    take_from(NULL, &holder);
    held_session = 0;
    sim_wake(&held_session);
    sim_sleep_ms(sim_election_ms());
    SIM_CHECK(!gets_job(node, rival), "a late release takes the job of a client that has come back");
    sim_count("late releases");
}

/* A removed node needs no timeout. It also finds out by itself, even if it has missed its removal. */
static void remove_node(struct sim_node *node, struct consumer *rival)
{
    char id[24];
    struct consumer holder = {0};
    await_job(node, &holder, sim.settings.settle_ms, "a consumer gets no job");
    if (sim_percent(50))
        drill_isolate(node);
    (void)snprintf(id, sizeof id, "%" PRIu64, node->id);
    node->may_be_removed = true;
    DRILL_AWAIT(node_request(drill_next(node), CLUSTER_REMOVE_REQUEST, id, NULL, NULL) == WALRUS_OK ||
                    view_member(&drill_replica(drill_next(node))->view, node->id) == NULL,
                sim.settings.settle_ms, "a node cannot be removed");
    await_job(drill_next(node), rival, 10 * sim_election_ms(), "the job of a removed node does not come back");
    network_heal();
    DRILL_AWAIT(node->is_retired, sim.settings.settle_ms, "a removed node does not leave");
}

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->changes_members = false;
    settings->fault_ms /= 4;
    settings->remote_client_count = 1;
    settings->config.claim_timeout_ms = CLAIM_ELECTIONS * settings->config.election_timeout_ms;
}

static void finish(void)
{
    static void (*const losses[])(struct sim_node *, struct consumer *) = {lose_node, lose_client, bring_client_back,
                                                                           remove_node, let_lease_end};
    struct consumer rival = {0};
    drill_begin();
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    SIM_CHECK(drill_append(node_pick_running(), TOPIC, TOPIC) == WALRUS_OK, "cannot append a job");
    close_without_majority(node_pick_running());
    losses[sim_below(sizeof losses / sizeof losses[0])](node_pick_running(), &rival);
}

const struct scenario lost_consumers_scenario = {
    .name = "lost-consumers", .weight = 2, .configure = configure, .finish = finish};
