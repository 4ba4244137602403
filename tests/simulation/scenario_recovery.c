/*
 * scenario_recovery.c - nodes are lost, operators run `cluster recover` amid other faults, and the lost nodes return.
 *
 * A recovery may lose acknowledged entries, so the common clients do not fit. The writers here check what must stay:
 * all that a survivor had applied at the loss, and all that was appended after it.
 */
#include <inttypes.h>
#include <stdio.h>

#include "service/base/outage.h"
#include "network/cluster/replica/replica_files.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/nodes.h"
#include "tests/simulation/raft_io.h"
#include "tests/simulation/shard_checks.h"
#include "tests/simulation/shard_faults.h"
#include "tests/simulation/shard_names.h"

#define ENTRIES_MAX 4096
#define UNCOMMITTED_APPENDS 4 /* as many chunks as an outbox sends ahead */

static struct topic {
    const char *name;
    uint64_t shard;
    uint64_t created_index;        /* in the Raft log, if the cluster has no shards */
    bool is_destroyed;             /* a fault has cut its creation from the last files that had it */
    uint64_t survived_count;       /* of its entries, on the furthest survivor at the loss */
    uint64_t numbers[ENTRIES_MAX]; /* of the acknowledged appends, by sequence */
    bool must_stay[ENTRIES_MAX];
} topics[] = {{"a"}, {"b"}, {"c"}};

/* NOLINTNEXTLINE(bugprone-macro-parentheses): the argument is declared */
#define FOR_EACH_TOPIC(name) for (struct topic *name = topics; name < topics + sizeof topics / sizeof topics[0]; name++)

static unsigned shard_count; /* 0: the cluster has no shards */
static enum { BEFORE_LOSS, RECOVERING, RECOVERED } stage;
static bool is_lost[SIM_NODES_MAX + 1];
static bool has_survivor[SIM_SHARDS_MAX + 1];
static uint64_t first_group_ids[SIM_SHARDS_MAX + 1];
static char lost_ids[4 * SIM_NODES_MAX];
static unsigned operator_count;
static uint64_t append_count;

/* ---- the writers ---- */

static void append(struct sim_node *node, struct topic *topic)
{
    struct service_topic *handle = NULL;
    struct walrus_receipt receipt;
    const uint64_t number = ++append_count;
    const bool must_stay = stage != BEFORE_LOSS;
    if (service_topic_open(node->service, topic->name, 0, NULL, &handle, NULL) != WALRUS_OK)
        return;
    if (service_append(handle, &number, sizeof number, 0, &receipt, NULL) == WALRUS_OK) {
        uint64_t at = receipt.sequence;
        SIM_CHECK(at < ENTRIES_MAX, "too many appends");
        SIM_CHECK(!must_stay || (at >= topic->survived_count && !topic->must_stay[at]),
                  "a new append replaces entry %" PRIu64 " of topic %s", at, topic->name);
        if (!topic->must_stay[at]) {
            topic->numbers[at] = number;
            topic->must_stay[at] = must_stay;
        }
    }
    service_topic_close(handle);
}

/* Lost nodes that return may acknowledge writes among themselves, until they hear of the recovery. */
static void run_writer(void *argument)
{
    struct sim_node *node = argument;
    while (!sim.is_set_up)
        sim_sleep_ms(sim_election_ms());
    for (sim_sleep_ms(1); !sim.is_calm && !is_lost[node->id] && node_enter(node);
         sim_sleep_ms(sim_below(sim_election_ms()))) {
        append(node, &topics[sim_below(sizeof topics / sizeof topics[0])]);
        node_leave(node);
    }
}

static void on_start(void)
{
    sim_spawn(sim_own_node(), "writer", run_writer, sim_own_node());
    shard_names_run_client();
}

static enum walrus_code create_topic(struct service *service, const char *name, struct walrus_node *found,
                                     struct walrus_error *error)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0600, .retention.mode = WALRUS_RETAIN_ALL};
    struct service_topic *handle = NULL;
    enum walrus_code code = service_topic_open(service, name, WALRUS_CREATE, &settings, &handle, error);
    if (code != WALRUS_OK)
        return code;
    service_topic_close(handle);
    return service_lookup(service, name, found, error);
}

static void create_topics(struct sim_node *node, void *argument)
{
    struct walrus_error error;
    struct walrus_node found;
    (void)argument;
    FOR_EACH_TOPIC(topic)
    {
        while (create_topic(node->service, topic->name, &found, &error) != WALRUS_OK)
            SIM_CHECK(error_is_outage(&error), "cannot create topic %s: %s", topic->name, error.message);
        topic->shard = FIRST_SHARD + (found.id >> SHARD_ID_BITS);
        topic->created_index = drill_replica(node)->machine.applied_index;
    }
}

/* Returns false if the topic cannot be read now. A destroyed topic counts as empty. */
static bool read_numbers(struct service *service, const struct topic *topic, uint64_t numbers[ENTRIES_MAX],
                         uint64_t *count)
{
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct service_topic *handle = NULL;
    struct walrus_position position;
    struct walrus_entries entries = {0};
    *count = 0;
    enum walrus_code code = service_topic_open(service, topic->name, 0, NULL, &handle, NULL);
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND && topic->is_destroyed;
    code = service_seek_sequence(handle, 0, &position, NULL);
    while (code == WALRUS_OK &&
           (code = service_read_entries(handle, &position, &limits, &entries, NULL)) == WALRUS_OK &&
           entries.count > 0) {
        SIM_CHECK(*count + entries.count <= ENTRIES_MAX, "too many appends");
        for (size_t i = 0; i < entries.count; i++)
            memcpy(&numbers[(*count)++], entries.items[i].data, sizeof *numbers);
    }
    walrus_entries_free(&entries);
    service_topic_close(handle);
    return code == WALRUS_OK;
}

static void check_topics(struct sim_node *node, void *argument)
{
    static uint64_t numbers[ENTRIES_MAX];
    const uint64_t deadline_ms = sim_now_ms() + sim.settings.settle_ms;
    (void)argument;
    FOR_EACH_TOPIC(topic)
    {
        uint64_t count = 0;
        if (!has_survivor[topic->shard])
            continue;
        while (!read_numbers(node->service, topic, numbers, &count)) {
            SIM_CHECK(sim_now_ms() < deadline_ms, "node %" PRIu64 " cannot read topic %s", node->id, topic->name);
            sim_sleep_ms(sim_election_ms());
        }
        SIM_CHECK(count >= topic->survived_count, "the recovery has lost entries of topic %s that a survivor had",
                  topic->name);
        for (uint64_t at = 0; at < ENTRIES_MAX; at++) {
            if (topic->must_stay[at] || (at < topic->survived_count && topic->numbers[at] != 0))
                SIM_CHECK(at < count && numbers[at] == topic->numbers[at], "entry %" PRIu64 " of topic %s is lost", at,
                          topic->name);
        }
    }
}

/* ---- the loss ---- */

/* Only an entry that the replica has stored outlasts its next crash. */
static void note_survived(struct sim_replica *own)
{
    struct replica *replica = own->replica;
    if (!own->runs_raft || !sim_log_is_readable(own) || replica->machine.applied_index > own->raft->raft.last_stored)
        return;
    FOR_EACH_TOPIC(topic)
    {
        struct walrus_topic *handle = NULL;
        struct walrus_topic_info info = {0};
        if (walrus_topic_open(replica->service->log, topic->name, 0, NULL, &handle, NULL) != WALRUS_OK)
            continue;
        (void)walrus_topic_info(handle, &info, NULL);
        walrus_topic_close(handle);
        if (info.next_sequence > topic->survived_count)
            topic->survived_count = info.next_sequence;
    }
}

static const char *note_survivors(void)
{
    for (struct sim_replica *own = sim.replicas; own != NULL; own = own->next)
        note_survived(own);
    FOR_EACH_NODE(node)
    {
        for (uint64_t shard = FIRST_SHARD; !is_lost[node->id] && shard <= SIM_SHARDS_MAX; shard++)
            has_survivor[shard] |= shard_count == 0 || layout_wants(&shard_checks_layout()->shards[shard], node->id);
    }
    return NULL;
}

static void append_once(void *argument)
{
    struct sim_node *node = argument;
    if (!node_enter(node))
        return;
    append(node, &topics[0]);
    node_leave(node);
}

/* A node that has stored an entry of a later term than this one, and does not lead. NULL if there is none. */
static const struct sim_node *find_later_follower(uint64_t shard, raft_term term)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        struct raft *raft = &own->raft->raft;
        if (own->replica->id == shard && own->runs_raft && own->raft->last_term > term &&
            raft_state(raft) == RAFT_FOLLOWER && raft->last_stored == raft_last_index(raft))
            return own->node;
    }
    return NULL;
}

/*
 * The longest log need not be the best. A leader that is cut off goes on appending, while the others begin a later
 * term. Returns that leader and one of the others as a mask, or 0 if they have elected nobody.
 */
static uint64_t make_logs_differ(void)
{
    const struct sim_replica *leader = sim_leader(FIRST_SHARD);
    if (leader == NULL || leader->node->state != NODE_RUNNING)
        return 0;
    struct sim_node *old = leader->node;
    const raft_term term = raft_current_term(&leader->raft->raft);
    network_divide(NODE_BIT(old), false);
    for (unsigned i = 0; i < UNCOMMITTED_APPENDS && old->state == NODE_RUNNING; i++) {
        sim_spawn(old, "writer", append_once, old);
        sim_sleep_ms(2);
    }
    const struct sim_node *later = NULL;
    for (uint64_t end_ms = sim_now_ms() + 5 * sim_election_ms(); later == NULL && sim_now_ms() < end_ms;) {
        sim_sleep_ms(1);
        later = find_later_follower(FIRST_SHARD, term);
    }
    network_heal();
    return later != NULL ? NODE_BIT(old) | NODE_BIT(later) : 0;
}

/*
 * Names move between the shards while a node is cut off. Returns that node and one that has only the other shard as a
 * mask, or 0 if there are no such two. Each shard then has those names.
 */
static uint64_t make_names_differ(void)
{
    const struct layout_shard *shards = shard_checks_layout()->shards;
    const uint64_t shard = FIRST_SHARD + sim_below(2);
    const struct layout_shard *other = &shards[2 * FIRST_SHARD + 1 - shard];
    struct sim_node *laggard = NULL;
    struct sim_node *current = NULL;
    FOR_EACH_NODE(node)
    {
        if (layout_wants(&shards[shard], node->id))
            laggard = node;
        else if (layout_wants(other, node->id))
            current = node;
    }
    if (laggard == NULL || current == NULL || shards[shard].wanted_count < 3)
        return 0;
    (void)node_run(current, shard_names_move, NULL);
    network_divide(NODE_BIT(laggard), false);
    sim_sleep_ms(3 * sim_election_ms());
    (void)node_run(current, shard_names_move, NULL);
    network_heal();
    sim_count("names moved behind a survivor");
    return NODE_BIT(laggard) | NODE_BIT(current);
}

static uint64_t choose_survivors(void)
{
    if (sim.settings.node_count <= 3 || !sim_percent(60))
        return 0;
    return shard_count == 0 ? make_logs_differ() : make_names_differ();
}

/* The nodes of the mask survive. */
static void lose_nodes(uint64_t spared)
{
    const unsigned node_count = sim.settings.node_count;
    uint64_t left = node_count / 2 + sim_below((node_count + 1) / 2);
    if (spared != 0)
        left = node_count - (unsigned)__builtin_popcountll(spared);
    while (left > 0) {
        struct sim_node *node = &sim.nodes[sim_below(node_count)];
        if (is_lost[node->id] || (spared & NODE_BIT(node)) != 0)
            continue;
        left--;
        is_lost[node->id] = true;
        node->is_unplugged = node->state != NODE_DOWN && sim_percent(50);
        node_crash(node);
        node->is_retired = true;
        (void)snprintf(lost_ids + strlen(lost_ids), sizeof lost_ids - strlen(lost_ids), " %" PRIu64, node->id);
    }
    sim_note("the nodes%s are lost", lost_ids);
    (void)fiber_observe(note_survivors);
    stage = RECOVERING;
}

static void store_image(struct sim_node *node, void *index)
{
    struct replica *replica = drill_replica(node);
    *(uint64_t *)index = replica->machine.applied_index;
    applier_save(replica->applier, *(uint64_t *)index);
}

/*
 * The only survivor has its newest entries in its image, and no longer in its Raft log. If it has restarted and found
 * no leader since, it has not applied its log again. Then the image lacks those entries too, and they are gone.
 */
static void shorten_only_log(void)
{
    struct sim_node *node = node_pick_running();
    char path[PATH_MAX];
    uint64_t index = 0;
    unsigned count = 0;
    FOR_EACH_NODE(other)
    count += !is_lost[other->id];
    if (count > 1 || node == NULL || !node_run(node, store_image, &index))
        return;
    const uint64_t end_count = node->end_count;
    sim_sleep_ms(sim_election_ms());
    if (node->end_count != end_count || node->state != NODE_RUNNING || drill_replica(node)->stored_index < index)
        return;
    memcpy(path, drill_replica(node)->files.raft_path, sizeof path);
    const uint64_t image_index = drill_replica(node)->stored_index;
    node_note_loss(node);
    node_crash(node);
    power_sync_all(node);
    raft_disk_lose_tail(path, 1 + (unsigned)sim_below(30));
    const uint64_t last_index = raft_disk_last_index(path);
    FOR_EACH_TOPIC(topic)
    {
        topic->is_destroyed = topic->created_index > image_index && topic->created_index > last_index;
        if (topic->is_destroyed)
            sim_count("topics cut from their last copy");
    }
}

/* The pause before the replica opens again grows with each failure, so a survey may find only its files. */
static void fail_copy(void)
{
    struct sim_node *node = node_pick_running();
    uint64_t shard = FIRST_SHARD + sim_below(2);
    for (uint64_t left = 1 + sim_below(12); node != NULL && left > 0 && !sim.is_calm; left--) {
        shard_faults_fail(node, shard);
        sim_sleep_ms(sim_election_ms() / 2);
    }
}

/* ---- the operators ---- */

static bool ask_survivor(const char *name, const char *argument)
{
    struct sim_node *node = node_pick_running();
    return node != NULL && node_request(node, name, argument, NULL, NULL) == WALRUS_OK;
}

/* As the manual says: whatever interrupts the command, it is run again. */
static void insist(const char *name, const char *argument)
{
    while (!ask_survivor(name, argument))
        sim_sleep_ms(sim_election_ms());
}

static void run_operator(void *argument)
{
    (void)argument;
    sim_sleep_ms(sim_spread(4 * sim_election_ms()));
    insist(CLUSTER_RECOVER_REQUEST, lost_ids);
    operator_count--;
    sim_wake(&operator_count);
}

static bool is_founded_anew(uint64_t shard)
{
    uint64_t group_id = shard_checks_layout()->shards[shard].group_id;
    return group_id != 0 && group_id != first_group_ids[shard];
}

static void abandon_missing_shards(void)
{
    for (uint64_t shard = FIRST_SHARD; shard <= shard_count; shard++) {
        char text[24];
        (void)snprintf(text, sizeof text, "%" PRIu64, shard);
        if (has_survivor[shard])
            continue;
        /* A request that has timed out may have taken effect. */
        while (!ask_survivor(CLUSTER_ABANDON_REQUEST, text) && !is_founded_anew(shard))
            sim_sleep_ms(sim_election_ms());
        sim_count("shards abandoned");
    }
}

/* The command gives no node up while every Raft group has a majority. */
static bool is_given_up(const struct sim_node *node)
{
    FOR_EACH_NODE(survivor)
    {
        struct replica_files files;
        replica_files_examine(survivor->dir, shard_count > 0 ? DIRECTORY_SHARD : FIRST_SHARD, &files);
        if (files.identity.generation.number != 0 && !generation_lists(&files.identity.generation, node->id))
            return true;
    }
    return false;
}

static void bring_back(struct sim_node *node)
{
    node->may_refuse_start = is_given_up(node);
    if (node->may_refuse_start && sim_percent(30))
        return;
    if (node->may_refuse_start && sim_percent(30))
        node_wipe(node);
    node_start(node);
}

static void run_disaster(void *argument)
{
    (void)argument;
    sim_sleep_ms(sim_below(sim.settings.fault_ms / 2));
    lose_nodes(choose_survivors());
    if (shard_count == 0 && sim_percent(70))
        shorten_only_log();
    operator_count = sim_percent(30) ? 2 : 1;
    for (unsigned i = 0; i < operator_count; i++)
        sim_spawn(NULL, "operator", run_operator, NULL);
    while (operator_count > 0)
        (void)sim_wait(&operator_count, SIM_NEVER);
    sim_count("recoveries");
    abandon_missing_shards();
    FOR_EACH_NODE(node)
    {
        if (is_lost[node->id])
            bring_back(node);
    }
    stage = RECOVERED;
}

/* ---- the scenario ---- */

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    shard_count = sim_percent(35) ? 0 : 2;
    settings->changes_members = false;
    settings->loses_files = false;
    settings->loses_history = true;
    settings->node_count = settings->first_node_count = 3 + (unsigned)sim_below(3);
    settings->config.retention_interval_ms = sim_election_ms();
    settings->config.segment_entries = 0;
    settings->fault_ms = 30 * sim_election_ms();
    settings->fault_gap_ms = sim_election_ms() * (1 + sim_below(4));
    settings->topic_count = 0;
    settings->remote_client_count = 0;
}

static void set_up(void)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%u %u", shard_count, 2 + (unsigned)sim_below(2));
    if (shard_count > 0) {
        insist(CLUSTER_SHARDS_REQUEST, text);
        shard_checks_await_balance();
    }
    for (uint64_t shard = FIRST_SHARD; shard <= shard_count; shard++)
        first_group_ids[shard] = shard_checks_layout()->shards[shard].group_id;
    SIM_CHECK(node_run(node_pick_running(), create_topics, NULL), "a node has ended");
    sim_settle(); /* a recovery may lose a topic that no survivor has stored */
    sim_spawn(NULL, "disaster", run_disaster, NULL);
}

static void check(void)
{
    shard_checks_follow();
    shard_names_follow();
    for (uint64_t shard = FIRST_SHARD; shard <= shard_count; shard++)
        SIM_CHECK(!has_survivor[shard] || !shard_checks_layout()->shards[shard].awaits_restore,
                  "shard %" PRIu64 " is given up, though a survivor has a copy", shard);
}

/* A shard that was behind may bring a name back that another shard has by now. Its reconciler then sets it aside. */
static const char *find_unsettled(void)
{
    if (stage != RECOVERED)
        return "the recovery has not ended";
    const char *reason = shard_count > 0 ? shard_checks_find_unbalanced() : NULL;
    return reason != NULL ? reason : shard_names_find_double();
}

static void finish(void)
{
    FOR_EACH_NODE(node)
    (void)node_run(node, check_topics, NULL);
    shard_names_check_lookups();
}

const struct scenario recovery_scenario = {.name = "recovery",
                                           .weight = 2,
                                           .configure = configure,
                                           .set_up = set_up,
                                           .on_start = on_start,
                                           .faults = (const struct fault[]){{"failed copy", 12, fail_copy}, {0}},
                                           .check = check,
                                           .unsettled = find_unsettled,
                                           .finish = finish};
