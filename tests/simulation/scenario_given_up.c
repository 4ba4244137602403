/*
 * scenario_given_up.c - after a recovery, the nodes that were given up boot again and again, amid the faults.
 *
 * They boot alone or as the old majority, with or without a way to the survivors, and new nodes join through them.
 * The rescue of the manual must go on finding their entries, and the recovered cluster must not notice them.
 */
#include <inttypes.h>
#include <stdio.h>

#include "service/base/outage.h"
#include "network/cluster/replica/heal.h"
#include "network/cluster/replica/replica_files.h"
#include "network/remote/router/directory_calls.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_checks.h"

#define TOPIC_COUNT 4
#define NEW_NODES 2
#define APPENDS_MAX 4096

static struct topic {
    const char *name;
    uint64_t shard;
    uint64_t acknowledged[APPENDS_MAX]; /* the number of the append, by sequence */
} topics[TOPIC_COUNT] = {{"a"}, {"b"}, {"c"}, {"d"}};

/* Of a node that was given up. */
static struct old_copy {
    uint64_t entry_count;  /* at the loss */
    bool may_be_replaying; /* an old leader may have made it roll back, and it has not caught up since */
} old_copies[SIM_NODES_MAX + 1][SIM_SHARDS_MAX + 1];

static unsigned shard_count; /* 0: the cluster has no shards */
static uint64_t lost_nodes;  /* a mask */
static bool has_survivor[SIM_SHARDS_MAX + 1];
static bool has_old_cluster_run; /* the old majority has elected a leader of all nodes */
static uint64_t append_count;
static uint64_t waited_nodes;            /* a mask; the directory has timed out in the node's present boot */
static struct sim_node *stops_in_replay; /* may be NULL */

static bool is_lost(const struct sim_node *node)
{
    return (lost_nodes & NODE_BIT(node)) != 0;
}

static bool is_new(const struct sim_node *node)
{
    return node->id > sim.settings.first_node_count;
}

static bool is_survivor(const struct sim_node *node)
{
    return !is_lost(node) && !is_new(node);
}

static uint64_t widest_shard(void)
{
    return shard_count > 0 ? DIRECTORY_SHARD : FIRST_SHARD;
}

static uint64_t last_shard(void)
{
    return shard_count > 0 ? shard_count : FIRST_SHARD;
}

static struct sim_node *pick_node(bool (*is_wanted)(const struct sim_node *node))
{
    for (;;) {
        struct sim_node *node = &sim.nodes[sim_below(sim.settings.node_count)];
        if (is_wanted(node))
            return node;
    }
}

/* ---- the entries of the recovered cluster ---- */

static void append(struct sim_node *node, struct topic *topic)
{
    struct service_topic *handle = NULL;
    struct walrus_receipt receipt;
    const uint64_t number = ++append_count;
    if (service_topic_open(node->service, topic->name, 0, NULL, &handle, NULL) != WALRUS_OK)
        return;
    if (service_append(handle, &number, sizeof number, 0, &receipt, NULL) == WALRUS_OK) {
        SIM_CHECK(receipt.sequence < APPENDS_MAX && topic->acknowledged[receipt.sequence] == 0,
                  "a new append replaces entry %" PRIu64 " of topic %s", receipt.sequence, topic->name);
        topic->acknowledged[receipt.sequence] = number;
    }
    service_topic_close(handle);
}

static void fill_topics(struct sim_node *node, void *argument)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0600, .retention.mode = WALRUS_RETAIN_ALL};
    (void)argument;
    for (struct topic *topic = topics; topic < topics + TOPIC_COUNT; topic++) {
        struct service_topic *handle = NULL;
        struct walrus_error error;
        while (service_topic_open(node->service, topic->name, WALRUS_CREATE, &settings, &handle, &error) != WALRUS_OK)
            SIM_CHECK(error_is_outage(&error), "cannot create topic %s: %s", topic->name, error.message);
        topic->shard = FIRST_SHARD + (handle->id >> SHARD_ID_BITS);
        service_topic_close(handle);
        for (uint64_t left = 1 + sim_below(12); left > 0; left--)
            append(node, topic);
    }
}

static void run_writer(void)
{
    struct sim_node *node = sim_own_node();
    while (!sim.is_set_up)
        sim_sleep_ms(sim_election_ms());
    for (sim_sleep_ms(1); !sim.is_calm && is_survivor(node) && node_enter(node); sim_sleep_ms(sim_election_ms())) {
        struct topic *topic = &topics[sim_below(TOPIC_COUNT)];
        if (has_survivor[topic->shard])
            append(node, topic);
        node_leave(node);
    }
}

/* Returns false if the topic cannot be read now. */
static bool compare_entries(struct service *service, const struct topic *topic)
{
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct service_topic *handle = NULL;
    struct walrus_position position;
    struct walrus_entries entries = {0};
    uint64_t count = 0;
    if (service_topic_open(service, topic->name, 0, NULL, &handle, NULL) != WALRUS_OK)
        return false;
    enum walrus_code code = service_seek_sequence(handle, 0, &position, NULL);
    while (code == WALRUS_OK &&
           (code = service_read_entries(handle, &position, &limits, &entries, NULL)) == WALRUS_OK &&
           entries.count > 0) {
        for (size_t i = 0; i < entries.count && count < APPENDS_MAX; i++, count++)
            SIM_CHECK(topic->acknowledged[count] == 0 ||
                          memcmp(entries.items[i].data, &topic->acknowledged[count], sizeof(uint64_t)) == 0,
                      "entry %" PRIu64 " of topic %s has changed", count, topic->name);
    }
    for (; code == WALRUS_OK && count < APPENDS_MAX; count++)
        SIM_CHECK(topic->acknowledged[count] == 0, "entry %" PRIu64 " of topic %s is lost", count, topic->name);
    walrus_entries_free(&entries);
    service_topic_close(handle);
    return code == WALRUS_OK;
}

static void check_topics(struct sim_node *node, void *argument)
{
    (void)argument;
    for (const struct topic *topic = topics; topic < topics + TOPIC_COUNT; topic++)
        DRILL_AWAIT(!has_survivor[topic->shard] || compare_entries(node->service, topic), sim.settings.settle_ms,
                    "node %" PRIu64 " cannot read topic %s", node->id, topic->name);
}

/* ---- the rescue ---- */

/* What `walrus -D` finds in the node's copy of the shard. */
static uint64_t count_rescued(const struct sim_node *node, uint64_t shard)
{
    char dir[PATH_MAX];
    struct walrus_options options = node->config.log;
    struct walrus_log *log = NULL;
    uint64_t count = 0;
    replica_files_log_dir(node->dir, shard, dir);
    options.data_dir = dir;
    options.access = WALRUS_READ_ONLY;
    if (walrus_open(&options, &log, NULL) != WALRUS_OK)
        return 0;
    for (const struct topic *topic = topics; topic < topics + TOPIC_COUNT; topic++) {
        struct walrus_topic *handle = NULL;
        struct walrus_topic_info info = {0};
        if (walrus_topic_open(log, topic->name, 0, NULL, &handle, NULL) == WALRUS_OK)
            (void)walrus_topic_info(handle, &info, NULL);
        walrus_topic_close(handle);
        count += info.next_sequence;
    }
    (void)walrus_close(log, NULL);
    return count;
}

static void check_copies(const struct sim_node *node)
{
    for (uint64_t shard = FIRST_SHARD; shard <= last_shard(); shard++) {
        const struct old_copy *copy = &old_copies[node->id][shard];
        struct replica_files files;
        if (copy->entry_count == 0 || copy->may_be_replaying)
            continue;
        /* A shard that has gone on, among the survivors or the old majority, may have let this copy go. */
        replica_files_examine(node->dir, shard, &files);
        if (shard_count > 0 && !files.identity.joined && (has_survivor[shard] || has_old_cluster_run))
            continue;
        const uint64_t count = count_rescued(node, shard);
        SIM_CHECK(count >= copy->entry_count,
                  "the copy of shard %" PRIu64 " on node %" PRIu64 " has %" PRIu64 " of its %" PRIu64 " entries left",
                  shard, node->id, count, copy->entry_count);
        sim_count("rescues");
    }
}

/* Whether a replica of the same Raft group and generation leads. */
static bool has_leader(const struct replica *replica)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        const struct replica *other = own->replica;
        if (other->group_id == replica->group_id && replica_leads(other) &&
            other->identity.generation.id == replica->identity.generation.id)
            return true;
    }
    return false;
}

static void follow_old_copy(const struct sim_replica *own)
{
    struct replica *replica = own->replica;
    struct old_copy *copy = &old_copies[own->node->id][replica->id];
    const bool is_led = has_leader(replica);
    /* The only voter of a shard always leads, which shows nothing. */
    const bool is_only_voter = roster_voters(&replica->identity.roster) == 1;
    has_old_cluster_run |= is_led && replica->id == widest_shard();
    if (replica->id == DIRECTORY_SHARD && outbox_has_timed_out(replica->outbox))
        waited_nodes |= NODE_BIT(own->node);
    const bool may_go_on = has_old_cluster_run || (waited_nodes & NODE_BIT(own->node)) != 0;
    SIM_CHECK(!outbox_has_begun(replica->outbox) || !is_only_voter || may_go_on,
              "node %" PRIu64 " changes its only copy of shard %" PRIu64 " without waiting for the directory",
              own->node->id, replica->id);
    if (outbox_has_begun(replica->outbox))
        copy->may_be_replaying = false;
    else if (!is_only_voter)
        copy->may_be_replaying |= is_led;
    else if (may_go_on && own->node != stops_in_replay)
        copy->may_be_replaying |= is_led || !replica->keeps_files; /* its start rolls back before Raft runs */
}

static void check(void)
{
    shard_checks_follow();
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        const struct identity *identity = &own->replica->identity;
        if (is_lost(own->node))
            follow_old_copy(own);
        /* A new node shares the fate of the old majority only if that has admitted it. */
        if (is_new(own->node) && own->replica->id == widest_shard() && identity->joined)
            own->node->may_refuse_start |= identity->generation.number == 0;
        SIM_CHECK(!is_survivor(own->node) || identity->given_up_by == 0, "the survivor %" PRIu64 " is given up",
                  own->node->id);
    }
}

/* ---- the boots ---- */

/* Nobody empties these nodes, whatever they ask for. */
static void on_old_node_failed(void *context, const struct walrus_error *error)
{
    struct sim_node *node = context;
    SIM_CHECK(error != NULL && strstr(error->message, "was given up") != NULL, "node %" PRIu64 " has failed: %s",
              node->id, error != NULL ? error->message : "it was removed");
    (void)service_fail(&node->failure, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s", error->message);
    sim_wake(node);
}

static bool knows_its_fate(const struct sim_node *node)
{
    struct replica_files files;
    replica_files_examine(node->dir, widest_shard(), &files);
    return files.identity.given_up_by != 0;
}

static void boot(struct sim_node *node)
{
    static bool is_being_checked[SIM_NODES_MAX + 1]; /* the check blocks */
    if (node->state != NODE_DOWN || is_being_checked[node->id])
        return;
    is_being_checked[node->id] = true;
    check_copies(node);
    is_being_checked[node->id] = false;
    waited_nodes &= ~NODE_BIT(node);
    node_start(node);
    node->is_retired = true;
    node->wants_stop = knows_its_fate(node); /* it refuses to start, which is no failure here */
    sim_count("boots of a given-up node");
}

static void end_boot(struct sim_node *node)
{
    if (node->state != NODE_DOWN && sim_percent(50))
        node_stop(node);
    else
        node_crash(node);
}

static void hide_survivors(void)
{
    FOR_EACH_NODE(node)
    {
        FOR_EACH_NODE(other)
        {
            if (!is_lost(node) || !is_survivor(other))
                continue;
            network_cut(node, other);
            network_cut(other, node);
        }
    }
}

static void boot_for_a_while(uint64_t nodes)
{
    if (sim_percent(85))
        hide_survivors();
    FOR_EACH_NODE(node)
    {
        if ((nodes & NODE_BIT(node)) != 0)
            boot(node);
    }
    sim_sleep_ms(sim_percent(50) ? sim_spread(sim_election_ms()) : sim_below(8 * sim_election_ms()));
    FOR_EACH_NODE(node)
    {
        if ((nodes & NODE_BIT(node)) != 0)
            end_boot(node);
    }
}

static void boot_alone(void)
{
    boot_for_a_while(NODE_BIT(pick_node(is_lost)));
}

static void boot_old_majority(void)
{
    boot_for_a_while(lost_nodes);
}

static void join_through(struct sim_node *node, const struct sim_node *given_up, bool knows_survivor)
{
    node->keeps_seeds = node->config.must_join = true;
    node->config.seed_count = 0;
    node->config.seeds[node->config.seed_count++] = given_up->config.address;
    if (knows_survivor)
        node->config.seeds[node->config.seed_count++] = pick_node(is_survivor)->config.address;
    node_start(node);
    sim_count("joins through a given-up node");
}

static void join_amid_faults(void)
{
    struct sim_node *node = pick_node(is_new);
    struct sim_node *given_up = pick_node(is_lost);
    if (!node->is_retired)
        return;
    hide_survivors();
    boot(given_up);
    sim_sleep_ms(sim_spread(2 * sim_election_ms()));
    if (node->is_retired && !sim.is_calm)
        join_through(node, given_up, true);
}

/* The new node knows only the given-up one, which cannot reach the survivors. */
static void drill_join(void)
{
    struct sim_node *node = pick_node(is_new);
    struct sim_node *given_up = pick_node(is_lost);
    hide_survivors();
    boot(given_up);
    join_through(node, given_up, false);
    DRILL_AWAIT(node->state == NODE_RUNNING, sim.settings.settle_ms, "the new node does not find the survivors");
    SIM_CHECK(node->end_count == 0, "the new node has had to start again");
    node->config.seeds[node->config.seed_count++] = pick_node(is_survivor)->config.address;
    node_crash(given_up);
    network_heal();
}

/* The stop comes at the worst moment: the files are rolled back, and the replay has not begun. */
REPLACE(void, heal_roll_back, struct healer *healer)
{
    struct replica *replica = healer->replica;
    const bool kept_files = replica->keeps_files;
    REAL(heal_roll_back)(healer);
    if (stops_in_replay == NULL || sim_own_node() != stops_in_replay || !kept_files || replica->keeps_files)
        return;
    node_stop(stops_in_replay);
    replica_begin_stop(replica);
    sim_count("stops during a replay");
}

/* An only copy goes on when the directory has timed out. A stop during its replay must take no entry from it. */
static void drill_stop_in_replay(void)
{
    struct sim_node *node = pick_node(is_lost);
    if (old_copies[node->id][FIRST_SHARD].entry_count + old_copies[node->id][last_shard()].entry_count == 0)
        return;
    hide_survivors();
    stops_in_replay = node;
    boot(node);
    DRILL_AWAIT(node->state == NODE_DOWN, sim.settings.settle_ms, "an only copy waits for the directory for ever");
    stops_in_replay = NULL;
    check_copies(node);
    network_heal();
}

/* ---- the scenario ---- */

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    shard_count = sim_percent(40) ? 0 : 2;
    settings->changes_members = settings->loses_files = false;
    settings->loses_unsynced_writes = false; /* a replica does not sync its log, so no rescue could count on it */
    settings->loses_history = true;
    settings->first_node_count = 3 + (unsigned)sim_below(2);
    settings->node_count = settings->first_node_count + NEW_NODES;
    settings->config.segment_entries = 0;
    settings->fault_gap_ms = sim_election_ms() * (1 + sim_below(2));
    settings->topic_count = settings->remote_client_count = 0;
}

static void insist(const char *name, const char *argument)
{
    DRILL_AWAIT(node_request(pick_node(is_survivor), name, argument, NULL, NULL) == WALRUS_OK, sim.settings.settle_ms,
                "the request %s fails", name);
}

static void lose(struct sim_node *node)
{
    node->is_retired = node->keeps_seeds = true;
    end_boot(node);
    DRILL_AWAIT(node->state == NODE_DOWN, sim.settings.settle_ms, "node %" PRIu64 " does not stop", node->id);
    node->config.failed = on_old_node_failed;
    lost_nodes |= NODE_BIT(node);
    for (uint64_t shard = FIRST_SHARD; shard <= last_shard(); shard++)
        old_copies[node->id][shard].entry_count = count_rescued(node, shard);
}

static void lose_all_but_one(void)
{
    const struct sim_node *survivor = pick_node(is_survivor);
    char ids[4 * SIM_NODES_MAX] = "";
    for (uint64_t shard = FIRST_SHARD; shard <= last_shard(); shard++)
        has_survivor[shard] = shard_checks_replica(survivor, shard) != NULL;
    FOR_EACH_NODE(node)
    {
        if (node == survivor || is_new(node))
            continue;
        lose(node);
        (void)snprintf(ids + strlen(ids), sizeof ids - strlen(ids), " %" PRIu64, node->id);
    }
    DRILL_AWAIT(sim_leader(widest_shard()) == NULL, sim.settings.settle_ms, "the survivor goes on leading");
    insist(CLUSTER_RECOVER_REQUEST, ids);
}

static void set_up(void)
{
    char text[24];
    const unsigned copies = 1 + (unsigned)sim_below(3);
    (void)snprintf(text, sizeof text, "%u %u", shard_count, copies);
    if (shard_count > 0) {
        insist(CLUSTER_SHARDS_REQUEST, text);
        shard_checks_await_balance();
    }
    SIM_CHECK(node_run(node_pick_running(), fill_topics, NULL), "a node has ended");
    sim_settle();
    lose_all_but_one();
    if (shard_count > 0 && copies == 1)
        drill_stop_in_replay();
    if (sim_percent(30))
        drill_join();
}

static void calm(void)
{
    sim_sleep_ms(sim_election_ms());
    FOR_EACH_NODE(node)
    {
        if (is_lost(node))
            node_crash(node);
    }
    network_heal();
}

static void finish(void)
{
    FOR_EACH_NODE(node)
    {
        if (!is_lost(node))
            continue;
        boot(node);
        DRILL_AWAIT(node->state == NODE_DOWN, sim.settings.settle_ms, "node %" PRIu64 " goes on running", node->id);
        SIM_CHECK(knows_its_fate(node), "node %" PRIu64 " does not store that it was given up", node->id);
        check_copies(node);
    }
    sim_settle();
    FOR_EACH_NODE(node)
    (void)node_run(node, check_topics, NULL);
}

static const struct fault faults[] = {{"boot of a given-up node", 20, boot_alone},
                                      {"boot of the old majority", 6, boot_old_majority},
                                      {"join through a given-up node", 6, join_amid_faults},
                                      {0}};

const struct scenario given_up_scenario = {.name = "given-up",
                                           .weight = 1,
                                           .configure = configure,
                                           .set_up = set_up,
                                           .on_start = run_writer,
                                           .faults = faults,
                                           .check = check,
                                           .calm = calm,
                                           .finish = finish};
