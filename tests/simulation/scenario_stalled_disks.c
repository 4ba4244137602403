/*
 * scenario_stalled_disks.c - a disk completes nothing for many election timeouts, and then goes on.
 *
 * The node's process and its network still work, so only the node itself can say that it makes no progress. The drills
 * check that it does, that another node leads, and that a remote client goes on there without repeating a write. If all
 * disks are slow, the cluster must go on at their pace.
 */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "network/cluster/monitor/stalls.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/replica/health.h"
#include "network/remote/router/remote_router.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/stored_checks.h"
#include "tests/simulation/raft_io.h"

#define TOPIC "steady"
#define WRITES_PER_DRILL 3
#define SLOW_SYNC_ELECTIONS 2
#define SLOW_SYNCS_MAX 150      /* for an election and a write */
#define CLIENT_PATIENCE_MS 3000 /* with a node that does not answer its HELLO */

/* A device that hangs holds up the syncs. A frozen file system also holds up each write to the page cache. */
enum stall_kind { STALL_SYNCS, STALL_WRITES, STALL_APPLYING, STALL_KINDS };

static const char *const stall_names[STALL_KINDS] = {"syncs", "syncs and writes", "writes to its topics"};

static struct stall {
    uint64_t until_ms;
    enum stall_kind kind;
} stalls[SIM_NODES_MAX];

/* ---- the stall ---- */

static bool hangs(const struct sim_node *node, enum stall_kind work)
{
    const struct stall *stall = node != NULL ? &stalls[node->id - 1] : NULL;
    if (stall == NULL || sim_now_ms() >= stall->until_ms)
        return false;
    return stall->kind == work || (stall->kind == STALL_WRITES && work == STALL_SYNCS);
}

static void await_disk(enum stall_kind work)
{
    const struct sim_node *node = sim_own_node();
    while (hangs(node, work))
        (void)sim_wait(&stalls[node->id - 1], stalls[node->id - 1].until_ms);
}

/* The end of each fsync(). A long `sync_ns` would not do, because the queued writes would outlast the stall. */
REPLACE(void, power_note_sync, int fd, uint64_t began_ns)
{
    await_disk(STALL_SYNCS);
    REAL(power_note_sync)(fd, began_ns);
}

/* libraft writes its entries in the background, so its loop goes on. */
REPLACE(uint64_t, raft_disk_due_ns, const struct raft_disk *disk)
{
    const struct sim_node *node = sim_own_node();
    const uint64_t due_ns = REAL(raft_disk_due_ns)(disk);
    return hangs(node, STALL_SYNCS) ? MAX(due_ns, stalls[node->id - 1].until_ms * MS_NS) : due_ns;
}

REPLACE(bool, raft_disk_work, struct raft_disk *disk, bool cancels)
{
    return (cancels || !hangs(sim_own_node(), STALL_SYNCS)) && REAL(raft_disk_work)(disk, cancels);
}

/* The Raft loop writes this file itself. It has just synced a new term or vote, too. */
REPLACE(void, witness_note, struct witness *witness, struct raft_position stored)
{
    if (stored.term != witness->stored.term || stored.vote != witness->stored.vote)
        await_disk(STALL_SYNCS);
    if (memcmp(&stored, &witness->stored, sizeof stored) != 0)
        await_disk(STALL_WRITES);
    const struct raft_position before = witness->stored;
    REAL(witness_note)(witness, stored);
    check_witness_change(witness, &before);
}

REPLACE(bool, node_files_are_gone, const struct node_files *files)
{
    await_disk(STALL_WRITES);
    return REAL(node_files_are_gone)(files);
}

/* The applier calls this for each of the node's own commands, just before it writes to the log. */
REPLACE(struct mutation *, outbox_claim, struct outbox *outbox)
{
    struct mutation *waiter = REAL(outbox_claim)(outbox);
    await_disk(STALL_APPLYING);
    return waiter;
}

static void begin_stall(struct sim_node *node, enum stall_kind kind, uint64_t ms)
{
    sim_note("the %s of node %" PRIu64 " hang for %" PRIu64 " ms", stall_names[kind], node->id, ms);
    sim_count("stalled disks");
    stalls[node->id - 1] = (struct stall){.until_ms = sim_now_ms() + ms, .kind = kind};
}

static void stall_disk(void)
{
    const struct sim_replica *leader = sim_percent(50) ? sim_leader(FIRST_SHARD) : NULL;
    struct sim_node *node = leader != NULL ? leader->node : node_pick_running();
    uint64_t ms = (2 + sim_below(12)) * sim_election_ms();
    if (node == NULL || sim_now_ms() < stalls[node->id - 1].until_ms)
        return;
    if (sim_percent(30))
        ms += stalls_limit_ms(&node->config);
    begin_stall(node, (enum stall_kind)sim_below(STALL_KINDS), ms);
    sim_sleep_ms(ms);
}

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->changes_members = false;
    settings->has_common_faults = sim_percent(70);
    settings->remote_client_count = 1;
}

/* ---- the drills ---- */

/* The client knows only this node, and learns of the others from it. */
static struct service *connect_to(const struct sim_node *node)
{
    char url[ADDRESS_MAX + sizeof CLIENT_SCHEME];
    struct service *service = NULL;
    struct walrus_error error;
    (void)snprintf(url, sizeof url, CLIENT_SCHEME "%s", node->config.client_address);
    const struct client_config config = {.url = url, .timeout_ms = sim.settings.settle_ms};
    SIM_CHECK(service_open_client(&config, &service, &error) == WALRUS_OK, "cannot connect: %s", error.message);
    return service;
}

static void append(struct service_topic *topic)
{
    const char payload[DRILL_ENTRY_BYTES] = TOPIC;
    struct walrus_error error;
    SIM_CHECK(service_append(topic, payload, sizeof payload, 0, NULL, &error) == WALRUS_OK, "a remote write fails: %s",
              error.message);
}

static void ask_status(struct sim_node *asker, void *argument)
{
    struct report *report = argument;
    struct walrus_error error;
    const struct sim_node *node = &sim.nodes[report->id - 1];
    SIM_CHECK(status_fetch(drill_replica(asker), node->config.address, node->id, report, NULL, NULL, &error) ==
                  WALRUS_OK,
              "node %" PRIu64 " gives no status while its disk stalls: %s", node->id, error.message);
}

/* It must fail at the write timeout, and not wait for the disk. */
static void send_barrier(struct sim_node *node, void *argument)
{
    (void)argument;
    (void)replicated_command(drill_replica(node)->service, COMMAND_BARRIER, NULL, 0, NULL);
    SIM_CHECK(sim_now_ms() < stalls[node->id - 1].until_ms, "a request waits until the disk goes on");
}

static void check_stalled_node(struct sim_node *node)
{
    struct report report = {.id = node->id};
    DRILL_AWAIT(health_is_stalled(drill_replica(node)), 2 * stalls_limit_ms(&node->config),
                "node %" PRIu64 " does not notice its stalled disk", node->id);
    DRILL_AWAIT(node_run(drill_next(node), ask_status, &report) && !report.is_leader, 6 * sim_election_ms(),
                "node %" PRIu64 " still calls itself the leader", node->id);
    SIM_CHECK(report.is_unfit, "node %" PRIu64 " does not report its stalled disk", node->id);
}

/* The client is on the node whose disk stalls. */
static void drill_stall(struct sim_node *node, enum stall_kind kind)
{
    const uint64_t bound_ms = stalls_limit_ms(&node->config) + 10 * sim_election_ms() + CLIENT_PATIENCE_MS;
    const uint64_t count = drill_read(node, TOPIC, TOPIC);
    struct service *service = connect_to(node);
    struct service_topic *topic = NULL;
    struct walrus_error error;
    SIM_CHECK(service_topic_open(service, TOPIC, 0, NULL, &topic, &error) == WALRUS_OK, "%s", error.message);
    begin_stall(node, kind, bound_ms + 30 * sim_election_ms());
    const uint64_t began_ms = sim_now_ms();
    for (int i = 0; i < WRITES_PER_DRILL; i++)
        append(topic);
    SIM_CHECK(sim_now_ms() - began_ms < bound_ms, "remote writes take %" PRIu64 " ms while the %s of a node hang",
              sim_now_ms() - began_ms, stall_names[kind]);
    check_stalled_node(node);
    (void)node_run(node, send_barrier, NULL);
    stalls[node->id - 1].until_ms = 0;
    sim_wake(&stalls[node->id - 1]);
    service_topic_close(topic);
    (void)service_close(service, NULL);
    sim_settle();
    SIM_CHECK(!health_is_stalled(drill_replica(node)), "node %" PRIu64 " stays stalled", node->id);
    SIM_CHECK(drill_read(node, TOPIC, TOPIC) == count + WRITES_PER_DRILL, "a remote write was lost or repeated");
}

static void set_all_syncs(uint64_t sync_ns)
{
    FOR_EACH_NODE(node)
    {
        node->sync_ns = sync_ns;
    }
}

/* A voter syncs twice before it answers, so each vote takes several election timeouts. */
static void drill_slow_election(void)
{
    const uint64_t sync_ms = SLOW_SYNC_ELECTIONS * sim_election_ms();
    struct sim_node *dead = drill_leader();
    sim_note("each sync takes %" PRIu64 " ms", sync_ms);
    set_all_syncs(sync_ms * MS_NS);
    drill_hold_down(dead);
    DRILL_AWAIT(sim_leader(FIRST_SHARD) != NULL && sim_leader(FIRST_SHARD)->raft->leadership.state == LEADER_READY,
                SLOW_SYNCS_MAX * sync_ms, "nodes with slow disks elect no leader");
    set_all_syncs(sim.settings.sync_ns);
    node_start(dead);
    sim_settle();
}

static void finish(void)
{
    drill_begin();
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    struct sim_node *leader = drill_leader();
    drill_stall(sim_percent(50) ? leader : drill_next(leader), (enum stall_kind)sim_below(STALL_KINDS));
    drill_slow_election();
}

const struct scenario stalled_disks_scenario = {.name = "stalled-disks",
                                                .weight = 2,
                                                .configure = configure,
                                                .faults = (const struct fault[]){{"stalled disk", 25, stall_disk}, {0}},
                                                .finish = finish};
