#include "tests/simulation/majority_checks.h"

#include <inttypes.h>

#include "network/cluster/machine/replicated.h"
#include "network/cluster/recovery/recovery_plan.h"
#include "network/cluster/replica/health.h"
#include "tests/simulation/groups.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/situations/situations.h"

/* ---- what has happened in each Raft group ---- */

static void follow_members(const struct sim_replica *own, struct group *group)
{
    const struct replica_view *view = &own->replica->view;
    if (view->role != ROLE_LEADER)
        return;
    SIM_CHECK(view->member_count > 1 || view->members_index >= group->members_index,
              "node %" PRIu64 " leads shard %" PRIu64 " alone, though other nodes have joined", own->node->id,
              own->replica->id);
    if (!view->membership_settled || view->members_index <= group->members_index)
        return;
    group->members_index = view->members_index;
    group->member_nodes = 0;
    for (unsigned i = 0; i < view->member_count; i++)
        group->member_nodes |= UINT64_C(1) << view->members[i].id;
}

static void note_replaced(struct group *group, const struct generation *successor)
{
    group->is_replaced = true;
    for (unsigned i = 0; i < successor->survivor_count; i++)
        group->survivor_nodes |= UINT64_C(1) << successor->survivors[i];
    FOR_EACH_NODE(node)
    {
        /* A node that is running may have counted its majority before the recovery. */
        group->unjudged_runs[node->id] = node->state != NODE_DOWN ? node->end_count : SIM_NEVER;
        group->present_nodes |= node->state != NODE_DOWN && !generation_lists(successor, node->id) ? NODE_BIT(node) : 0;
    }
}

void majority_checks_follow(const struct sim_node *node)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        const struct replica *replica = own->replica;
        if (own->node != node || !own->runs_raft)
            continue;
        const struct generation *generation = &replica->stored_identity.generation;
        struct group *group = group_of(replica);
        follow_members(own, group);
        group->has_own_log[node->id] |= replica_is_loaded(replica) && !replica->identity.keeps_nothing;
        group->present_nodes |= group->is_replaced ? NODE_BIT(node) : 0;
        group->was_led_since |= group->is_replaced && replica_leads(replica);
        struct group *earlier = generation->number != 0 ? group_with(group->id, generation->ancestors[0]) : NULL;
        if (earlier != NULL && !earlier->is_replaced)
            note_replaced(earlier, generation);
    }
}

/* ---- an outvote ---- */

static bool is_imposed;

void majority_impose_outvote(struct replica *replica)
{
    is_imposed = true;
    health_report_divergence(replica, replica->machine.applied_index);
}

/* The comparison of entries leaves no sums in the reports, so this counts the voters that can have decided. */
REPLACE(void, health_report_divergence, struct replica *replica, uint64_t index)
{
    const struct roster *roster = &replica->identity.roster;
    unsigned independent = 0;
    for (const struct report *report = replica->reports; report < replica->reports + MEMBERS_MAX; report++) {
        const struct roster_member *member = roster_find(roster, report->id);
        independent += member != NULL && member->is_voter && report->copied_index == 0;
    }
    SIM_CHECK(is_imposed || 2 * independent > roster_voters(roster),
              "node %" PRIu64 " is outvoted by %u independent voters of %u", replica->config.node_id, independent,
              roster_voters(roster));
    if (!is_imposed && !situation_is_running())
        sim_count("outvotes by a majority");
    is_imposed = false;
    REAL(health_report_divergence)(replica, index);
}

/* A full disk may have no room for the folder. */
void majority_check_fetch(const struct replica *replica, const struct fetch_order *order)
{
    const struct group *group = group_of(replica);
    const bool has_own_log = group->has_own_log[replica->config.node_id] && node_files_have_log(&replica->files);
    SIM_CHECK(!order->keeps_nothing || !has_own_log || sim_own_node()->free_bytes == 0,
              "node %" PRIu64 " replaces an outvoted log that it has not set aside", replica->config.node_id);
}

void majority_note_fetch(const struct replica *replica, const struct fetch_order *order, const struct image *image)
{
    struct group *group = group_of(replica);
    group->has_own_log[replica->config.node_id] &= !order->keeps_nothing;
    group->copies[replica->config.node_id] = order->state == NULL ? image->index + 1 : 0;
}

/* The peers know a copy only by this mark. A start loads the node's own image, which may be an earlier copy. */
void majority_check_image(const struct replica *replica, const struct image *image)
{
    uint64_t *copy = &group_of(replica)->copies[replica->config.node_id];
    SIM_CHECK(replica->state.phase == PHASE_OPENING || *copy != image->index + 1 || replica->identity.copied_index != 0,
              "node %" PRIu64 " takes a peer's state, and would count apart from its donor", replica->config.node_id);
    *copy = 0;
}

/* ---- a rollback ---- */

static const struct sim_replica *find_own(const struct service *service)
{
    const struct sim_replica *own = sim.replicas;
    while (own != NULL && own->replica->service != service)
        own = own->next;
    return own;
}

/* Only a majority of the old voters could commit the newest entries again. */
void majority_check_load(const struct service *service)
{
    const struct sim_replica *own = find_own(service);
    if (own == NULL || replica_keeps_files(service) || own->replica->identity.keeps_nothing)
        return;
    const struct group *group = group_of(own->replica);
    const struct roster *roster = &own->replica->identity.roster;
    unsigned present = 0;
    if (!group->is_replaced || (group->survivor_nodes & NODE_BIT(own->node)) != 0 ||
        group->unjudged_runs[own->node->id] == own->node->end_count)
        return;
    for (const struct roster_member *member = roster->members; member < roster->members + roster->count; member++)
        present += member->is_voter && (((group->present_nodes | NODE_BIT(own->node)) >> member->id) & 1) != 0;
    SIM_CHECK(group->was_led_since || 2 * present > roster_voters(roster),
              "node %" PRIu64 " was given up, and rolls shard %" PRIu64 " back without a majority", own->node->id,
              own->replica->id);
    sim_count("rollbacks of a given-up copy");
}

/* ---- a removal ---- */

REPLACE(void, replica_leave, struct replica *replica)
{
    if (!situation_is_running()) {
        const struct group *group = group_of(replica);
        SIM_CHECK(group->members_index != 0 && (group->member_nodes & NODE_BIT(sim_own_node())) == 0,
                  "node %" PRIu64 " leaves shard %" PRIu64 ", though no majority has removed it",
                  replica->config.node_id, replica->id);
        sim_count("exits after a removal");
    }
    REAL(replica_leave)(replica);
}

/* ---- a recovery ---- */

static const struct surveyed_copy *find_running(const struct survey *survey, const struct group_plan *group,
                                                uint64_t id)
{
    const struct surveyed_node *node = survey_find_node(survey, id);
    const struct surveyed_copy *copy = node != NULL ? survey_find_copy(node, group->shard, group->group_id) : NULL;
    return copy != NULL && copy->is_running ? copy : NULL;
}

/* Whether the best sound copy and a majority of its voters run, and no recovery has come between them. */
static bool has_majority(const struct survey *survey, const struct group_plan *group)
{
    const struct surveyed_copy *best = NULL;
    const struct surveyed_copy *first = NULL;
    unsigned sound = 0;
    bool votes = false;
    for (unsigned i = 0; i < survey->node_count; i++) {
        const struct surveyed_copy *copy = find_running(survey, group, survey->nodes[i].member.id);
        if (copy == NULL)
            continue;
        const struct report *report = &copy->report;
        first = first != NULL ? first : copy;
        if (report->promised > report->generation.number || report->generation.id != first->report.generation.id)
            return false;
        if (!report->in_doubt && (best == NULL || recovery_is_ahead(report, &best->report)))
            best = copy;
    }
    if (best == NULL || best->report.last_term < best->report.generation.term)
        return false;
    for (unsigned i = 0; i < best->voter_count; i++) {
        const struct surveyed_copy *copy = find_running(survey, group, best->voters[i]);
        sound += copy != NULL && !copy->report.in_doubt;
        votes |= copy == best;
    }
    return votes && 2 * sound > best->voter_count;
}

REPLACE(enum walrus_code, recovery_plan_make, const struct survey *survey, const struct layout *layout,
        struct recovery_plan *plan, struct walrus_error *error)
{
    enum walrus_code code = REAL(recovery_plan_make)(survey, layout, plan, error);
    bool is_needed = false;
    if (code != WALRUS_OK || plan->given_up_count == 0)
        return code;
    for (const struct group_plan *group = plan->groups; group < plan->groups + plan->group_count; group++)
        is_needed |=
            group->need == GROUP_IS_LOST || (group->need == GROUP_NEEDS_RECOVERY && !has_majority(survey, group));
    SIM_CHECK(is_needed, "a recovery gives node %" PRIu64 " up, though each Raft group has a majority",
              plan->given_up[0]);
    return code;
}
