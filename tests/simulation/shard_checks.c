#include "tests/simulation/shard_checks.h"

#include <inttypes.h>
#include <stdio.h>

#include "network/cluster/runner/balancer_step.h"
#include "network/cluster/runner/runner_facts.h"
#include "network/cluster/runner/runner_step.h"
#include "tests/simulation/groups.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_faults.h"
#include "tests/simulation/situations/situations.h"

/* The newest committed members of a shard's Raft group. Bit N of `voters` stands for node N. */
struct members {
    uint64_t group_id;
    uint64_t generation;
    uint64_t index;
    uint64_t voters;
};

static struct layout layout;
static uint64_t layout_generation;         /* of the directory; a recovery can take the version back */
static unsigned least_copies = COPIES_MAX; /* that any layout has asked for */
static struct members committed[SIM_SHARDS_MAX + 1];

static uint64_t bit_of(uint64_t node_id)
{
    return (uint64_t)1 << node_id;
}

static unsigned count_bits(uint64_t mask)
{
    return (unsigned)__builtin_popcountll(mask);
}

static unsigned smaller(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

const struct layout *shard_checks_layout(void)
{
    return &layout;
}

struct sim_replica *shard_checks_replica(const struct sim_node *node, uint64_t shard)
{
    struct sim_replica *own = sim.replicas;
    while (own != NULL && (own->node != node || own->replica->id != shard))
        own = own->next;
    return own;
}

/* ---- following the cluster ---- */

static bool is_recovered(uint64_t group_id)
{
    FOR_EACH_NODE(node)
    {
        if (group_id != 0 && node->config.recover_from == group_id)
            return true;
    }
    return false;
}

static void follow_layout(const struct sim_replica *directory)
{
    const struct cluster_node *node = directory->node->node;
    uint64_t generation = directory->replica->stored_identity.generation.number;
    SIM_CHECK(!node->layout_is_current || node->directory != directory->replica ||
                  outbox_has_begun(directory->replica->outbox),
              "node %" PRIu64 " takes its layout for current before it has reached the directory", directory->node->id);
    if (!node->layout_is_current || generation < layout_generation ||
        (generation == layout_generation && node->layout.version <= layout.version))
        return;
    /* Once a shard takes names, only a recovery may give its Raft group up. */
    for (uint64_t shard = FIRST_SHARD; generation == 0 && shard <= layout.shard_count; shard++)
        SIM_CHECK(!layout.shards[shard].takes_names ||
                      layout.shards[shard].group_id == node->layout.shards[shard].group_id ||
                      is_recovered(layout.shards[shard].group_id),
                  "a second Raft group replaces the first one of shard %" PRIu64, shard);
    layout = node->layout;
    layout_generation = generation;
    if (layout.node_count > 0)
        least_copies = smaller(least_copies, smaller(layout.copies, layout.node_count));
}

static void follow_members(const struct replica *replica)
{
    const struct replica_view *view = &replica->view;
    struct members *known = &committed[replica->id];
    struct members seen = {replica->group_id, replica->stored_identity.generation.number, view->members_index};
    bool is_same_history = seen.group_id == known->group_id && seen.generation == known->generation;
    if (view->role != ROLE_LEADER || !view->membership_settled || seen.group_id != layout.shards[replica->id].group_id)
        return;
    if (is_same_history ? seen.index <= known->index
                        : seen.group_id == known->group_id && seen.generation < known->generation)
        return;
    for (unsigned i = 0; i < view->member_count; i++)
        seen.voters |= view->members[i].is_voter ? bit_of(view->members[i].id) : 0;
    /* A removal from before the conversion knows no number of copies. */
    if (is_same_history && layout.is_ready && layout.node_count > 0 &&
        count_bits(seen.voters) < count_bits(known->voters)) {
        SIM_CHECK(count_bits(seen.voters) >= least_copies,
                  "a removal leaves shard %" PRIu64 " with %u of its %u copies", replica->id, count_bits(seen.voters),
                  least_copies);
        sim_count("voters removed from a shard");
    }
    *known = seen;
}

void shard_checks_follow(void)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        if (own->replica->id == DIRECTORY_SHARD)
            follow_layout(own);
        else if (layout.version != 0)
            follow_members(own->replica);
    }
}

/* ---- no change of the layout is lost ---- */

struct edit {
    layout_editor *run;
    void *context;
    uint64_t version; /* that the last attempt has changed, or 0 */
    uint64_t directory_id;
};

static enum walrus_code watch_edit(struct layout *edited, void *context, struct walrus_error *error)
{
    struct edit *edit = context;
    const uint64_t version = edited->version;
    const unsigned serving = placement_count_serving(edited);
    const unsigned node_count = edited->node_count;
    const bool may_drain = edit->run != balancer_edit;
    edit->directory_id = edited->directory_id;
    enum walrus_code code = edit->run(edited, edit->context, error);
    edit->version = code == WALRUS_OK ? version : 0;
    SIM_CHECK(code != WALRUS_OK || !may_drain || edited->node_count != node_count ||
                  placement_count_serving(edited) >= smaller(serving, edited->copies),
              "a node is drained, though the others are too few for the copies");
    return code;
}

REPLACE(enum walrus_code, layout_update, struct service *directory, layout_editor *run, void *context,
        struct walrus_error *error)
{
    static struct table writers; /* by the version that each has changed */
    static uint64_t count;
    struct edit edit = {run, context};
    if (situation_is_running())
        return run(situation_layout(), context, error);
    enum walrus_code code = REAL(layout_update)(directory, watch_edit, &edit, error);
    if (code == WALRUS_OK && edit.version != 0 && !sim.settings.loses_history &&
        edit.directory_id == layout.directory_id)
        SIM_CHECK(table_agrees(&writers, edit.version, ++count),
                  "two changes of layout %" PRIu64 " have both succeeded", edit.version);
    return code;
}

/* ---- jobs keep their holder in a move, unless their copy fails or is removed as silent ---- */

void shard_checks_excuse_jobs(struct sim_node *node)
{
    /* A request that has timed out may still take effect for a while. */
    node->unsafe_jobs_ns = sim.now_ns + 2 * sim.settings.config.write_timeout_ms * MS_NS;
}

REPLACE(enum walrus_code, service_cursor_open_for, struct service_topic *topic, const char *group,
        const struct walrus_consistency *consistency, const struct service_worker *worker,
        struct service_cursor **cursor, struct walrus_error *error)
{
    shard_faults_interrupt_switch();
    return REAL(service_cursor_open_for)(topic, group, consistency, worker, cursor, error);
}

REPLACE(enum walrus_code, replicated_exchange_holders, struct service *service, const struct holder_id *one,
        const struct holder_id *other, struct walrus_error *error)
{
    shard_faults_interrupt_switch();
    return REAL(replicated_exchange_holders)(service, one, other, error);
}

/* ---- no copy goes while it is needed ---- */

REPLACE(enum walrus_code, replica_files_delete, const char *dir, uint64_t id, struct walrus_error *error)
{
    const struct sim_node *node = sim_own_node();
    struct replica_files files;
    replica_files_examine(dir, id, &files);
    if (id != DIRECTORY_SHARD && files.identity.group_id != 0 && files.identity.group_id == committed[id].group_id) {
        /* A voter that has lost its files, and has not got them back yet, has nothing left to delete. */
        bool is_lost = node->may_refuse_start && !files.identity.joined;
        SIM_CHECK(is_lost || (committed[id].voters & bit_of(node->id)) == 0,
                  "node %" PRIu64 " deletes its copy of shard %" PRIu64 ", in which it still votes", node->id, id);
        sim_count(files.identity.joined ? "copies deleted" : "unfinished copies deleted");
    }
    return REAL(replica_files_delete)(dir, id, error);
}

/* The members that the replica knows to be silent, in doubt or unsound. */
static uint64_t find_unfit(const struct replica *replica)
{
    uint64_t unfit = 0;
    for (const struct report *report = replica->reports; report < replica->reports + MEMBERS_MAX; report++) {
        if (report->id != 0 && (!report->answers || report->in_doubt || !report->is_sound))
            unfit |= bit_of(report->id);
    }
    return unfit;
}

static uint64_t unfit_before_facts[SIM_NODES_MAX + 1][SIM_SHARDS_MAX + 1];

REPLACE(void, runner_facts_of_replica, struct replica *replica, struct replica_facts *facts)
{
    unfit_before_facts[replica->config.node_id][replica->id] = find_unfit(replica);
    REAL(runner_facts_of_replica)(replica, facts);
}

/* A report can arrive while the runner gathers its facts, so only a member that was unfit before and after counts. */
REPLACE(const struct runner_action *, runner_step, struct runner_state *state, const struct runner_event *event,
        uint64_t now_ms)
{
    const struct runner_action *action = REAL(runner_step)(state, event, now_ms);
    const struct sim_node *node = sim_own_node();
    const struct layout_shard *place = &event->facts.place;
    if (situation_is_running())
        return action;
    if (event->code != WALRUS_OK)
        shard_faults_follow_advice(&event->error);
    if (action->verb == RUNNER_CLAIM && layout_generation == 0)
        shard_faults_delay_claim();
    if (action->verb == RUNNER_FOUND)
        shard_faults_interrupt_founding(state->shard);
    if (action->call.operation != CALL_REMOVE)
        return action;
    if (action->verb == RUNNER_CHANGE_MEMBER)
        shard_checks_excuse_jobs(&sim.nodes[action->call.arguments[0] - 1]);
    uint64_t unfit =
        unfit_before_facts[node->id][state->shard] & find_unfit(shard_checks_replica(node, state->shard)->replica);
    for (unsigned i = 0; i < place->wanted_count; i++)
        SIM_CHECK((unfit & bit_of(place->wanted[i])) == 0,
                  "node %" PRIu64 " is to leave shard %" PRIu64 ", though the copy on node %" PRIu64 " is unfit",
                  action->call.arguments[0], state->shard, place->wanted[i]);
    return action;
}

/* ---- balance ---- */

static const char *explain(const char *subject, uint64_t id, const char *trouble)
{
    static char reason[120];
    (void)snprintf(reason, sizeof reason, "%s %" PRIu64 " %s", subject, id, trouble);
    return reason;
}

static uint64_t wanted_of(uint64_t shard)
{
    uint64_t nodes = 0;
    for (unsigned i = 0; i < layout.shards[shard].wanted_count; i++)
        nodes |= bit_of(layout.shards[shard].wanted[i]);
    return nodes;
}

static uint64_t holders_of(uint64_t shard)
{
    uint64_t nodes = 0;
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next)
        nodes |= own->replica->id == shard ? bit_of(own->node->id) : 0;
    return nodes;
}

/* A zone's name is one letter. */
static unsigned count_zones(uint64_t nodes)
{
    uint64_t zones = 0;
    FOR_EACH_NODE(node)
    {
        if ((nodes & bit_of(node->id)) != 0 && node->config.zone[0] != '\0')
            zones |= bit_of((uint64_t)(node->config.zone[0] - 'a'));
    }
    return count_bits(zones);
}

static const char *find_misplaced(uint64_t shard, uint64_t serving)
{
    const struct layout_shard *place = &layout.shards[shard];
    uint64_t wanted = wanted_of(shard);
    if (!place->takes_names || place->awaits_restore)
        return "takes no names";
    if (wanted != holders_of(shard) || wanted != committed[shard].voters ||
        committed[shard].group_id != place->group_id)
        return "is not on the wanted nodes";
    if ((wanted & serving) != serving && count_bits(wanted & serving) != layout.copies)
        return "has too few or too many copies";
    if ((wanted & ~serving) != 0)
        return "is on a node that drains";
    if (count_zones(wanted) < smaller(count_zones(serving), layout.copies))
        return "is in too few zones";
    return NULL;
}

/* The shards are small, so they weigh the same. Zones go before the load. */
static const char *find_overloaded(uint64_t serving)
{
    unsigned loads[SIM_NODES_MAX + 1] = {0};
    FOR_EACH_NODE(node)
    {
        for (uint64_t shard = FIRST_SHARD; shard <= layout.shard_count; shard++)
            loads[node->id] += count_bits(wanted_of(shard) & bit_of(node->id));
    }
    FOR_EACH_NODE(node)
    {
        FOR_EACH_NODE(other)
        {
            if ((serving & bit_of(other->id)) != 0 && strcmp(node->config.zone, other->config.zone) == 0 &&
                loads[node->id] > loads[other->id] + 1)
                return explain("node", node->id, "has too many copies");
        }
    }
    return NULL;
}

static const char *find_leftover(void)
{
    FOR_EACH_NODE(node)
    {
        for (uint64_t shard = FIRST_SHARD; !node->is_retired && shard <= layout.shard_count; shard++) {
            struct replica_files files;
            if (layout_wants(&layout.shards[shard], node->id))
                continue;
            replica_files_examine(node->dir, shard, &files);
            if (files.has_folder)
                return explain("node", node->id, "still has the folder of a copy that it does not need");
        }
    }
    return NULL;
}

const char *shard_checks_find_unbalanced(void)
{
    uint64_t serving = 0;
    uint64_t leaving = 0;
    unsigned count = 0;
    FOR_EACH_NODE(node)
    {
        if (node->is_retired)
            continue;
        if (node->state != NODE_RUNNING)
            return explain("node", node->id, "does not run");
        const struct layout_node *known = layout_find_node(&node->node->layout, node->id);
        if (known == NULL || !node->node->layout_is_current || !node->node->is_ready)
            return explain("node", node->id, "is not in its layout");
        /* After a recovery, the newest layout is not the one with the highest version. */
        if (count++ == 0)
            layout = node->node->layout;
        if (node->node->layout.version != layout.version)
            return explain("node", node->id, "has another layout");
        serving |= known->duty == DUTY_SERVING ? bit_of(node->id) : 0;
        leaving |= known->duty == DUTY_LEAVING ? bit_of(node->id) : 0;
    }
    if (count != layout.node_count)
        return "the layout has a node that is gone";
    if (leaving != 0)
        return explain("node", (uint64_t)__builtin_ctzll(leaving), "has not left");
    for (uint64_t shard = FIRST_SHARD; shard <= layout.shard_count; shard++) {
        const char *trouble = find_misplaced(shard, serving);
        if (trouble != NULL)
            return explain("shard", shard, trouble);
    }
    const char *reason = find_overloaded(serving);
    return reason != NULL ? reason : find_leftover();
}

void shard_checks_await_balance(void)
{
    const uint64_t deadline_ms = sim_now_ms() + sim.settings.settle_ms;
    for (const char *reason; (reason = fiber_observe(shard_checks_find_unbalanced)) != NULL;) {
        SIM_CHECK(sim_now_ms() < deadline_ms, "the shards do not settle: %s", reason);
        sim_sleep_ms(sim.settings.config.election_timeout_ms / 2);
    }
    sim_settle();
}
