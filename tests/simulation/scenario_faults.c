/* scenario_faults.c - the common faults, and some that disturb a node's stream of commands. */
#include <inttypes.h>
#include <stdio.h>

#include <walrus/walrus_replica.h>

#include "network/cluster/shards/node_state.h"
#include "service/core/mutation_codec.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/history.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/nodes.h"
#include "tests/simulation/packs.h"
#include "tests/simulation/readers.h"

#define SET_BACK_NS (4000 * (int64_t)MS_NS) /* too little to make a clock wrong */

/* An outbox sends four chunks ahead, so the rest of this entry waits until the first one is applied. */
#define HUGE_BYTES (4 * CHUNK_PAYLOAD_MAX + 3000)

static void append_huge(void *node)
{
    clients_append_on(node, HUGE_BYTES);
}

/* The sender stands still, so another node stores an image with the beginning of the command, and starts from that. */
static void interrupt_large_append(void)
{
    static bool has_run;
    struct sim_node *sender = node_pick_running();
    /* Such an entry costs as much CPU as the rest of a run. */
    if (has_run || sender == NULL || !sim_percent(25))
        return;
    has_run = true;
    sim_spawn(sender, "client", append_huge, sender);
    if (!sim_wait(&sim.applied_part, sim_now_ms() + 2 * sim_election_ms()) || sim.is_calm)
        return;
    sender->paused_until_ms = sim_now_ms() + 6 * sim_election_ms();
    sim_sleep_ms(4 * sim_election_ms());
    struct sim_node *other = node_pick_running();
    if (other == NULL || other == sender)
        return;
    node_stop(other);
    sim_count("stops within a large append");
}

/* The node's next run has a lower epoch than its last one, which the cluster remembers. */
static void lose_files_and_time(void)
{
    static bool has_run;
    struct sim_node *node = node_pick_running();
    if (has_run || node == NULL || !sim.settings.loses_files || !node_may_lose_files(node))
        return;
    has_run = true;
    node_note_loss(node);
    node_wipe(node);
    node->wall_offset_ns -= SET_BACK_NS;
    node->restart_at_ms = 0;
    sim_count("runs with an earlier epoch");
}

/* A trim that retention has computed is overtaken by a change after which it may keep more. */
static void send_late_trim(struct sim_node *node, struct replica *replica)
{
    static unsigned count;
    char name[16];
    uint8_t body[256];
    struct service_topic *topic = NULL;
    struct walrus_topic_info info = {0};
    if (service_topic_open(replica->service, sim.settings.topics[0], 0, NULL, &topic, NULL) != WALRUS_OK)
        return;
    const struct mutation trim = {.kind = MUTATION_TOPIC_TRIM, .topic = topic, .sequence = history_end(0)};
    wire_store64(body, replica->machine.policy_version);
    (void)mutation_encode(&trim, body + 8);
    (void)snprintf(name, sizeof name, "space-%u", ++count);
    if (service_namespace_create(node->service, name, &(struct walrus_attributes){.mode = 0700}, NULL) == WALRUS_OK &&
        replicated_command(replica->service, COMMAND_EXPIRY, body, 8 + mutation_encoded_size(&trim), NULL) == WALRUS_OK)
        (void)service_topic_info(topic, &info, NULL);
    SIM_CHECK(info.first_sequence == 0, "a trim counts, though a later change has cancelled it");
    service_topic_close(topic);
}

static void visit_for_trim(struct sim_node *node, void *argument)
{
    struct peer_visit visit;
    struct replica *replica = peer_port_borrow(node->node->port, FIRST_SHARD, &visit);
    (void)argument;
    if (replica != NULL)
        send_late_trim(node, replica);
    peer_port_return(node->node->port, &visit);
}

static void trim_late(void)
{
    struct sim_node *node = node_pick_running();
    if (node != NULL)
        (void)node_run(node, visit_for_trim, NULL);
}

/* ---- changes of retention that race with the leader's trims ---- */

static bool changes_retention;

struct listing {
    int (*visit)(const struct walrus_expiry *expiry, void *context);
    void *context;
};

static int visit_late(const struct walrus_expiry *expiry, void *context)
{
    const struct listing *listing = context;
    if (changes_retention && !sim.is_calm && sim_percent(50))
        sim_sleep_ms(sim_below(2 * sim_election_ms()));
    return listing->visit(expiry, listing->context);
}

/* Holds the leader between computing a trim and sending it. Its locks are the same when no trim is due. */
REPLACE(enum walrus_code, walrus_expiry_list, struct walrus_log *log, uint64_t now_ns,
        int (*visit)(const struct walrus_expiry *expiry, void *context), void *context, struct walrus_error *error)
{
    return REAL(walrus_expiry_list)(log, now_ns, visit_late, &(struct listing){visit, context}, error);
}

static bool retain(struct service_topic *topic, struct walrus_retention retention)
{
    const struct walrus_topic_settings settings = {.retention = retention};
    return service_topic_configure(topic, &settings, WALRUS_SET_RETENTION, NULL) == WALRUS_OK;
}

/* Only this node changes the topic, so its changes apply in their order, also after a timeout. */
static void keep_all_again(struct service_topic *topic)
{
    static const char payload[DRILL_ENTRY_BYTES];
    struct walrus_topic_info kept = {0};
    struct walrus_topic_info later = {0};
    for (unsigned i = 0; i < 3; i++)
        (void)service_append(topic, payload, sizeof payload, 0, NULL, NULL);
    (void)retain(topic, (struct walrus_retention){WALRUS_RETAIN_AGE, 1});
    sim_sleep_ms(sim_below(3 * sim.settings.config.retention_interval_ms));
    if (!retain(topic, (struct walrus_retention){WALRUS_RETAIN_ALL}) ||
        service_topic_info(topic, &kept, NULL) != WALRUS_OK)
        return;
    sim_sleep_ms(sim_below(3 * sim_election_ms()));
    if (service_topic_info(topic, &later, NULL) != WALRUS_OK)
        return;
    SIM_CHECK(later.first_sequence == kept.first_sequence, "retention frees entries of a topic that keeps all");
    sim_count("changes of retention");
}

static void change_retention(void)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0600, .retention.mode = WALRUS_RETAIN_ALL};
    struct sim_node *node = sim_own_node();
    char name[32];
    (void)snprintf(name, sizeof name, "aging-%" PRIu64, node->id);
    while (changes_retention && !sim.is_set_up)
        sim_sleep_ms(sim_election_ms());
    for (sim_sleep_ms(sim_election_ms()); changes_retention && !sim.is_calm && node_enter(node); sim_sleep_ms(5)) {
        struct service_topic *topic = NULL;
        if (service_topic_open(node->service, name, WALRUS_CREATE, &settings, &topic, NULL) == WALRUS_OK) {
            keep_all_again(topic);
            service_topic_close(topic);
        }
        node_leave(node);
    }
}

static void configure(void)
{
    changes_retention = sim_percent(30);
    if (changes_retention)
        sim.settings.config.retention_interval_ms = sim_election_ms() / 2;
    sim.settings.expects_no_damage = true;
    sim.settings.expects_no_loss = true;
}

static void finish(void)
{
    clients_check_speed();
    readers_drill();
    packs_drill();
}

const struct scenario faults_scenario = {
    .name = "faults",
    .weight = 20,
    .configure = configure,
    .on_start = change_retention,
    .finish = finish,
    .faults = (const struct fault[]){{"interrupted large append", 1, interrupt_large_append},
                                     {"lost files and time", 2, lose_files_and_time},
                                     {"late trim", 1, trim_late},
                                     {0}}};
