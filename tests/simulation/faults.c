/* faults.c - the faults that all scenarios share, and the fiber that chooses among them and a scenario's own. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "network/cluster/shards/node_state.h"
#include "network/remote/router/directory_calls.h"
#include "tests/simulation/holds.h"
#include "tests/simulation/nodes.h"
#include "tests/simulation/old_chunks.h"
#include "tests/simulation/raft_io.h"
#include "tests/simulation/shard_checks.h"
#include "tests/simulation/stops.h"

#define FAULTS_MAX 64
#define MEMBERS_MIN 2 /* that removals leave */

static unsigned running_count;
static unsigned removal_count;    /* of the requests that have no answer yet */
static uint64_t removal_ended_ms; /* a removal that has timed out may still happen for a while */
static struct sim_node *loser;    /* of files, until it has healed */

/* Most faults last about as long as an election, where they do most harm. */
static uint64_t duration_ms(void)
{
    return sim_percent(20) ? sim_spread(sim_election_ms()) : sim_election_ms() + sim_below(5 * sim_election_ms());
}

/* The leader of the Raft group that has all nodes. */
static struct sim_replica *widest_leader(void)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        if (own->replica->id == DIRECTORY_SHARD)
            return sim_leader(DIRECTORY_SHARD);
    }
    return sim_leader(FIRST_SHARD);
}

/* A leader is chosen more often than the others. */
static struct sim_node *pick_victim(void)
{
    struct sim_node *chosen = &sim.nodes[0];
    unsigned count = 0;
    bool wants_leader = sim_percent(40);
    for (const struct sim_replica *own = sim.replicas; wants_leader && own != NULL; own = own->next) {
        if (own->runs_raft && raft_state(&own->raft->raft) == RAFT_LEADER && sim_below(++count) == 0)
            chosen = own->node;
    }
    if (count > 0)
        return chosen;
    FOR_EACH_NODE(node)
    {
        if (!node->is_retired && sim_below(++count) == 0)
            chosen = node;
    }
    return chosen;
}

/* ---- processes ---- */

static void crash(void)
{
    node_crash(pick_victim());
}

static void cut_power(void)
{
    node_cut_power(pick_victim());
}

static void cut_all_power(void)
{
    FOR_EACH_NODE(node)
    node_cut_power(node);
}

static void stop(void)
{
    struct sim_node *node = pick_victim();
    if (node->state != NODE_DOWN)
        node_stop(node);
}

static void suspend(void)
{
    struct sim_node *node = pick_victim();
    node->paused_until_ms = sim_now_ms() + duration_ms();
    sim_note("node %" PRIu64 " is suspended until %" PRIu64, node->id, node->paused_until_ms);
}

static void slow_disk(void)
{
    struct sim_node *node = pick_victim();
    node->sync_ns = sim.settings.sync_ns + sim_spread(sim_election_ms() * MS_NS);
    sim_note("a sync of node %" PRIu64 " takes %" PRIu64 " ns", node->id, node->sync_ns);
    sim_sleep_ms(duration_ms());
    node->sync_ns = sim.settings.sync_ns;
}

/* ---- the network ---- */

/* It replaces the partition before it. */
static void divide(uint64_t side, bool is_one_way)
{
    static uint64_t count;
    uint64_t own_number = ++count;
    network_divide(side, is_one_way);
    sim_sleep_ms(duration_ms());
    if (count == own_number)
        network_heal();
}

static void isolate(void)
{
    uint64_t side = NODE_BIT(pick_victim());
    divide(sim_percent(50) ? side : ~side, sim_percent(30));
}

static void partition(void)
{
    divide(sim_below((uint64_t)2 << sim.settings.node_count), sim_percent(15));
}

static void cut_one_link(void)
{
    const struct sim_node *from = pick_victim();
    const struct sim_node *to = pick_victim();
    sim_note("node %" PRIu64 " does not reach node %" PRIu64, from->id, to->id);
    network_cut(from, to);
    if (sim_percent(50))
        network_cut(to, from);
    sim_sleep_ms(duration_ms());
    network_heal();
}

static void reset_connections(void)
{
    const struct sim_node *one = pick_victim();
    network_reset(one, sim_percent(20) ? NULL : pick_victim());
}

/* A remote client's change is applied, and the client must ask again for its result. */
static void lose_replies(void)
{
    for (uint64_t left = 1 + sim_below(4); left > 0; left--) {
        if (!sim_wait(&sim.applied_for_client, sim_now_ms() + 3 * sim_election_ms()) || sim.is_calm)
            return;
        FOR_EACH_NODE(node)
        network_reset(node, NULL);
        sim_count("replies lost");
        sim_sleep_ms(sim_election_ms() / 2);
    }
}

static void slow_network(void)
{
    struct sim_node *node = pick_victim();
    node->extra_lag_ns = sim_below(sim_election_ms() * MS_NS / 4);
    sim_note("the packets of node %" PRIu64 " take %" PRIu64 " ns longer", node->id, node->extra_lag_ns);
    sim_sleep_ms(duration_ms());
    node->extra_lag_ns = 0;
}

/* ---- members ---- */

static enum walrus_code request_for(const char *name, const struct sim_node *subject)
{
    char id[24];
    struct sim_node *asked = node_pick_running();
    (void)snprintf(id, sizeof id, "%" PRIu64, subject->id);
    return asked != NULL ? node_request(asked, name, id, NULL, NULL) : WALRUS_E_TIMED_OUT;
}

static void transfer(void)
{
    (void)request_for(CLUSTER_TRANSFER_REQUEST, pick_victim());
}

static bool has_left(const struct sim_node *node, const struct sim_replica *leader)
{
    if (leader == NULL)
        return false;
    const struct raft *raft = &leader->raft->raft;
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        if (raft->configuration.servers[i].id == node->id)
            return false;
    }
    /* A deposed leader may not know that the node has joined again. */
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        if (own->replica->id == leader->replica->id && own->runs_raft &&
            own->raft->raft.current_term > raft->current_term)
            return false;
    }
    return raft->configuration_uncommitted_index == 0;
}

static bool is_removed(const struct sim_node *node)
{
    if (!node->may_be_removed || node->state != NODE_RUNNING || !has_left(node, widest_leader()))
        return false;
    /* A node that joins during the conversion is in the first shard before it is in the directory. */
    return node->node->is_marked || has_left(node, sim_leader(FIRST_SHARD));
}

void faults_retire_removed(void)
{
    FOR_EACH_NODE(node)
    {
        if (!is_removed(node))
            continue;
        node_wipe(node);
        node->is_retired = true;
    }
}

static void join(void)
{
    struct sim_node *chosen = NULL;
    unsigned count = 0;
    FOR_EACH_NODE(node)
    {
        if (node->is_retired && node->state == NODE_DOWN && sim_below(++count) == 0)
            chosen = node;
    }
    if (chosen != NULL)
        node_start(chosen);
}

static void join_several(void)
{
    for (unsigned i = 0; i < 3; i++)
        join();
}

static unsigned count_voters(const struct raft_configuration *members)
{
    unsigned count = 0;
    for (unsigned i = 0; i < members->n; i++)
        count += members->servers[i].role == RAFT_VOTER;
    return count;
}

static bool is_whole(const struct sim_node *node)
{
    if (node->state != NODE_RUNNING)
        return false;
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        if (own->node == node && (replica_in_doubt(own->replica) || !replica_is_loaded(own->replica)))
            return false;
    }
    return true;
}

static void remove_member(void)
{
    struct sim_node *node = pick_victim();
    const struct sim_replica *leader = widest_leader();
    if (leader == NULL || count_voters(&leader->raft->raft.configuration) <= MEMBERS_MIN + removal_count)
        return;
    node->may_be_removed = true;
    removal_count++;
    (void)request_for(CLUSTER_REMOVE_REQUEST, node);
    removal_count--;
    removal_ended_ms = sim_now_ms();
}

/* Cuts the leader off just when it changes the members, so that the change reaches only a few. */
static void interrupt_change(void)
{
    bool is_changing = true;
    for (uint64_t left = 1 + sim_below(4); is_changing && left > 0; left--)
        is_changing = sim_wait(&sim.changed_members, sim_now_ms() + 5 * sim_election_ms());
    if (!is_changing || sim.is_calm)
        return;
    uint64_t side = NODE_BIT(sim.changed_members);
    for (uint64_t left = sim_below(3); left > 0; left--)
        side |= NODE_BIT(pick_victim());
    divide(side, false);
}

/* The founder restarts while it is the only voter, and has standbys. */
void faults_interrupt_founding(void *argument)
{
    (void)argument;
    for (uint64_t left = 1 + sim_below(2); left > 0; left--) {
        if (!sim_wait(&sim.changed_members, sim_now_ms() + 10 * sim_election_ms()))
            return;
    }
    fiber_sleep_ns(sim_below(4 * sim.settings.sync_ns));
    node_crash(&sim.nodes[0]);
    sim.nodes[0].restart_at_ms = 0;
}

/* ---- lost files ---- */

/* A shard can keep a voter that is gone, or that has lost its files and gets no new copy. */
static bool has_empty_voter(const struct sim_replica *leader)
{
    const struct raft_configuration *members = &leader->raft->raft.configuration;
    for (unsigned i = 0; i < members->n; i++) {
        const struct sim_node *node = &sim.nodes[members->servers[i].id - 1];
        bool has_copy = !node->may_refuse_start && !node->may_be_removed;
        for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next)
            has_copy |= own->node == node && own->replica->id == leader->replica->id && !replica_in_doubt(own->replica);
        if (members->servers[i].role == RAFT_VOTER && !has_copy)
            return true;
    }
    return false;
}

/* While all nodes of a shard are down or starting, no open replica shows whether it can lose a copy. */
static bool has_shard_without_leader(void)
{
    const struct layout *layout = shard_checks_layout();
    for (uint64_t shard = FIRST_SHARD; shard <= layout->shard_count; shard++) {
        if (layout->shards[shard].group_id != 0 && sim_leader(shard) == NULL)
            return true;
    }
    return false;
}

/* One node at a time may lose its files, and only while every Raft group has two other voters. */
bool node_may_lose_files(const struct sim_node *node)
{
    if (loser != NULL && loser != node && !loser->is_retired && !is_whole(loser))
        return false;
    if (node->is_retired || removal_count > 0 ||
        (removal_ended_ms != 0 && sim_now_ms() < removal_ended_ms + sim.settings.config.write_timeout_ms))
        return false;
    if (has_shard_without_leader())
        return false;
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        const struct sim_replica *leader = sim_leader(own->replica->id);
        if (leader == NULL || count_voters(&leader->raft->raft.configuration) < 3 ||
            count_voters(&leader->raft->raft.configuration_committed) < 3)
            return false;
        if (replica_has_siblings(own->replica) && has_empty_voter(leader))
            return false;
    }
    return sim.replicas != NULL;
}

void node_note_loss(struct sim_node *node)
{
    loser = node;
    node->may_refuse_start = true;
    sim_count("losses of files");
}

struct old_copy {
    char path[PATH_MAX];
    /* By shard, if the node was its only voter: a bit for each member that the copy knows. Otherwise 0. */
    uint64_t known[SHARDS_MAX + 1];
};

/* The manual's limit: the copy of an only voter cannot learn of later voters if none of its standbys knows of one. */
static bool may_restore(const struct sim_node *node, const struct old_copy *copy)
{
    for (uint64_t shard = 0; shard <= SHARDS_MAX; shard++) {
        bool can_learn = copy->known[shard] == 0;
        for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next)
            can_learn |= own->replica->id == shard && own->node != node && (copy->known[shard] & NODE_BIT(own->node)) &&
                         roster_voters(&own->replica->stored_identity.roster) > 1;
        if (!can_learn)
            return false;
    }
    return true;
}

static bool copy_directory(const struct sim_node *node, struct old_copy *copy)
{
    static unsigned count;
    if (node->state != NODE_RUNNING)
        return false;
    *copy = (struct old_copy){0};
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        const struct roster *roster = &own->replica->stored_identity.roster;
        for (unsigned i = 0; own->node == node && roster_voters(roster) == 1 && i < roster->count; i++)
            copy->known[own->replica->id] |= NODE_BIT(&sim.nodes[roster->members[i].id - 1]);
    }
    (void)snprintf(copy->path, PATH_MAX, "%s/copy-%u", sim.dir, ++count);
    files_copy_tree(node->dir, copy->path);
    sim_note("the directory of node %" PRIu64 " is copied", node->id);
    return true;
}

static void damage_raft_log(struct sim_node *node)
{
    char path[PATH_MAX] = "";
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        if (own->node == node && replica_is_running(own->replica) && (path[0] == '\0' || sim_percent(50)))
            memcpy(path, own->replica->files.raft_path, sizeof path);
    }
    node_crash(node);
    power_sync_all(node); /* if a power cut took the witness back too, nothing would show the loss */
    sim_note("'%s' loses its end", path);
    if (path[0] != '\0')
        raft_disk_lose_tail(path, 1 + (unsigned)sim_below(30));
}

/* The node gets the old copy of its directory if there is one. Otherwise it loses all, or the end of a Raft log. */
static bool lose_files(struct sim_node *node, const struct old_copy *copy)
{
    if (sim.is_calm || !node_may_lose_files(node) || (copy != NULL && !may_restore(node, copy)))
        return false;
    node_note_loss(node);
    if (copy == NULL && sim_percent(50)) {
        damage_raft_log(node);
        return true;
    }
    node_wipe(node);
    if (copy != NULL) {
        sim_note("node %" PRIu64 " gets its old directory", node->id);
        SIM_CHECK(rename(copy->path, node->dir) == 0, "cannot restore %s", copy->path);
    }
    return true;
}

/* A quick return finds the leader that still counts on what the node had. */
static void lose_some_files(void)
{
    struct sim_node *node = pick_victim();
    struct old_copy copy;
    bool has_copy = sim_percent(40) && copy_directory(node, &copy);
    if (has_copy)
        sim_sleep_ms(2 * duration_ms());
    if (lose_files(node, has_copy ? &copy : NULL) && sim_percent(50))
        node->restart_at_ms = 0;
}

/* Evenly spread copies seldom fall between the first joins and their promotions. */
static void restore_only_voter(void *argument)
{
    (void)argument;
    struct sim_node *founder = &sim.nodes[0];
    const struct sim_replica *leader = widest_leader();
    struct old_copy copy;
    if (leader == NULL || count_voters(&leader->raft->raft.configuration) > 1)
        return;
    join_several();
    while (founder->state == NODE_RUNNING && leader == widest_leader() && !sim.is_calm &&
           leader->replica->stored_identity.roster.count == 1)
        sim_sleep_ms(1);
    if (!copy_directory(founder, &copy))
        return;
    sim_sleep_ms(2 * duration_ms());
    if (lose_files(founder, &copy))
        sim_count("old copies of an only voter");
}

/* Lets the node learn the term from all voters, and kills the others before it has caught up. The laggard stays behind.
 */
static void kill_others_in_catch_up(const struct sim_node *node, const struct sim_node *laggard)
{
    const uint64_t end_ms = sim_now_ms() + 5 * sim_election_ms();
    network_heal();
    FOR_EACH_NODE(other)
    {
        if (other != node && other != laggard)
            network_cut(other, laggard);
    }
    while (sim_wait(&sim.catching_up, end_ms) && sim.catching_up != node) {
    }
    FOR_EACH_NODE(other)
    {
        if (other == node || other == laggard || other->state == NODE_DOWN || sim.is_calm)
            continue;
        node_crash(other);
        other->restart_at_ms = sim_now_ms() + 6 * sim_election_ms();
    }
}

/* One node lags, a second forgets, and the leader is cut off or killed. The two must not elect one of themselves. */
static void lose_files_and_leader(void)
{
    const struct sim_node *laggard = pick_victim();
    struct sim_node *node = node_pick_running();
    struct old_copy copy;
    if (node == NULL || node == laggard || !node_may_lose_files(node))
        return;
    bool has_copy = sim_percent(40) && copy_directory(node, &copy);
    network_divide(NODE_BIT(laggard), false);
    sim_sleep_ms(sim_election_ms() + sim_below(3 * sim_election_ms()));
    if (!lose_files(node, has_copy ? &copy : NULL)) {
        network_heal();
        return;
    }
    node->restart_at_ms = 0;
    if (sim_percent(50))
        kill_others_in_catch_up(node, laggard);
    else
        network_divide(NODE_BIT(laggard) | NODE_BIT(node), false);
    sim_sleep_ms((3 + sim_below(6)) * sim_election_ms());
    network_heal();
}

/* ---- choosing ---- */

static const struct fault machine_faults[] = {{"crash", 4, crash},
                                              {"power cut", 3, cut_power},
                                              {"power cut of all", 1, cut_all_power},
                                              {"stop", 2, stop},
                                              {"suspend", 3, suspend},
                                              {"slow disk", 3, slow_disk},
                                              {"isolation", 5, isolate},
                                              {"partition", 5, partition},
                                              {"cut link", 2, cut_one_link},
                                              {"reset", 2, reset_connections},
                                              {"slow network", 3, slow_network},
                                              {"transfer", 3, transfer},
                                              {"old chunks", 2, old_chunks_send_again},
                                              {0}};
static const struct fault client_faults[] = {{"lost replies", 6, lose_replies}, {0}};
static const struct fault member_faults[] = {{"join", 4, join},
                                             {"several joins", 3, join_several},
                                             {"removal", 7, remove_member},
                                             {"interrupted change", 6, interrupt_change},
                                             {0}};
static const struct fault file_faults[] = {
    {"lost files", 10, lose_some_files}, {"lost files and leader", 5, lose_files_and_leader}, {0}};

struct choice {
    const struct fault *faults[FAULTS_MAX];
    unsigned limits[FAULTS_MAX]; /* the sums of the weights */
    unsigned count;
};

/* Each run leaves some common kinds out and stresses others, because one mixture for all runs finds fewer bugs. */
static void offer(struct choice *choice, const struct fault *faults)
{
    const unsigned factors[] = {faults == sim.scenario->faults, 1, 1, 3};
    for (const struct fault *fault = faults; fault != NULL && fault->name != NULL; fault++) {
        unsigned before = choice->count > 0 ? choice->limits[choice->count - 1] : 0;
        SIM_CHECK(choice->count < FAULTS_MAX, "too many kinds of faults");
        choice->faults[choice->count] = fault;
        choice->limits[choice->count++] = before + fault->weight * factors[sim_below(4)];
    }
}

struct errand {
    void (*run)(void *argument);
    void *argument;
};

static void run_counted(void *argument)
{
    const struct errand *errand = argument;
    errand->run(errand->argument);
    running_count--;
    free(argument);
}

void sim_spawn_fault(void (*run)(void *argument), void *argument)
{
    struct errand *errand = sim_allocate(sizeof *errand);
    *errand = (struct errand){run, argument};
    running_count++;
    sim_spawn(NULL, "fault", run_counted, errand);
}

static void cause(void *argument)
{
    const struct fault *fault = argument;
    sim_note("%s", fault->name);
    sim_count("faults");
    fault->cause();
}

void faults_run(void)
{
    struct choice choice = {0};
    uint64_t end_ms = sim_now_ms() + sim.settings.fault_ms;
    offer(&choice, sim.scenario->faults);
    offer(&choice, sim.settings.has_common_faults ? machine_faults : NULL);
    offer(&choice, sim.settings.has_common_faults && sim.settings.changes_members ? member_faults : NULL);
    offer(&choice, sim.settings.has_common_faults && sim.settings.loses_files ? file_faults : NULL);
    offer(&choice, sim.settings.has_common_faults && sim.settings.remote_client_count > 0 ? client_faults : NULL);
    unsigned total = choice.count > 0 ? choice.limits[choice.count - 1] : 0;
    sim.is_calm = false;
    sim_spawn(NULL, "stops", stops_run, NULL);
    sim_spawn(NULL, "holds", holds_run, NULL);
    if (sim.settings.has_common_faults && sim.settings.loses_files && sim.settings.changes_members)
        sim_spawn_fault(restore_only_voter, NULL);
    while (sim_now_ms() < end_ms) {
        uint64_t point = total > 0 ? sim_below(total) : 0;
        for (unsigned i = 0; i < choice.count; i++) {
            if (point >= choice.limits[i])
                continue;
            sim_spawn_fault(cause, (void *)choice.faults[i]);
            break;
        }
        (void)fiber_wait(NULL, MIN(sim.now_ns + sim_below(2 * sim.settings.fault_gap_ms * MS_NS), end_ms * MS_NS));
    }
}

void faults_end(void)
{
    sim_note("the faults end");
    sim.is_calm = true;
    network_heal();
    FOR_EACH_NODE(node)
    {
        node->sync_ns = sim.settings.sync_ns;
        node->restart_at_ms = 0;
    }
}

bool faults_have_ended(void)
{
    return running_count == 0;
}
