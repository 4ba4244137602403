/* lost_shards.c - the census of a shard on made-up nodes, and the decision that no copy of it is left. */
#include "network/cluster/shards/lost_shards.h"

#include <errno.h>

#include "network/cluster/monitor/status.h"
#include "network/cluster/shards/census.h"
#include "network/cluster/shards/node_calls.h"
#include "service/report/json_value.h"
#include "tests/simulation/situations/situations.h"

#define NODE_COUNT 3

static struct cluster_node asker;
static struct layout layout;

static struct holder {
    bool answers, has_files, is_open, in_doubt, leads;
    uint64_t term;
    uint64_t members_index; /* an odd one lists only the nodes up to this one */
} holders[NODE_COUNT + 1];

REPLACE(void, node_neighbors, struct cluster_node *node, struct neighbors *neighbors)
{
    if (node != &asker) {
        REAL(node_neighbors)(node, neighbors);
        return;
    }
    *neighbors = (struct neighbors){.roster.count = NODE_COUNT};
    for (unsigned i = 0; i < NODE_COUNT; i++) {
        neighbors->roster.members[i].id = i + 1;
        neighbors->answers[i] = true;
    }
}

static unsigned count_voters(uint64_t id)
{
    return holders[id].members_index % 2 != 0 ? (unsigned)id : NODE_COUNT;
}

static json_t *describe_copy(uint64_t id)
{
    static struct status status;
    const struct holder *holder = &holders[id];
    status = (struct status){.client_address = "", .roster = {holder->members_index, count_voters(id)}};
    status.report = (struct report){.id = id, .answers = true, .level = LEVEL_NEWEST, .term = holder->term};
    status.report.is_leader = holder->leads;
    status.report.in_doubt = holder->in_doubt;
    status.view = (struct replica_view){id, holder->leads ? ROLE_LEADER : ROLE_FOLLOWER, holder->term};
    status.view.in_doubt = holder->in_doubt;
    for (unsigned i = 0; i < status.roster.count; i++)
        status.roster.members[i] = (struct roster_member){i + 1, true, "node:1"};
    json_t *copy = status_print(&status);
    (void)json_object_update_new(copy, json_pack("{s:i, s:i}", "shard", FIRST_SHARD, "group", SITUATION_GROUP));
    return copy;
}

REPLACE(enum walrus_code, node_call, struct cluster_node *node, const struct roster_member *member,
        const uint64_t arguments[4], struct buffer *reply, struct walrus_error *error)
{
    if (node != &asker)
        return REAL(node_call)(node, member, arguments, reply, error);
    const struct holder *holder = &holders[member->id];
    if (!holder->answers)
        return service_fail(error, WALRUS_E_IO, ETIMEDOUT, "the node is silent");
    json_add(reply, json_pack("{s:s, s:s, s:o, s:o}", "zone", "", "client_address", "", "replicas",
                              holder->is_open ? json_pack("[o]", describe_copy(member->id)) : json_array(), "stored",
                              holder->has_files ? json_pack("[i]", FIRST_SHARD) : json_array()));
    return WALRUS_OK;
}

struct layout *situation_layout(void)
{
    return &layout;
}

struct cluster_node *situation_asker(void)
{
    asker.directory = situation_replica();
    asker.is_marked = true;
    for (uint64_t id = 1; id <= NODE_COUNT; id++)
        holders[id] = (struct holder){.answers = true};
    return &asker;
}

static void choose_holders(bool are_open)
{
    struct layout_shard *place = &layout.shards[FIRST_SHARD];
    layout.shard_count = 1;
    *place = (struct layout_shard){.group_id = SITUATION_GROUP, .takes_names = true};
    for (uint64_t id = 1; id <= NODE_COUNT; id++) {
        struct holder *holder = &holders[id];
        *holder = (struct holder){.answers = sim_percent(75), .has_files = sim_percent(are_open ? 90 : 25)};
        holder->is_open = holder->answers && holder->has_files && are_open;
        holder->in_doubt = seldom();
        holder->leads = sim_percent(35);
        holder->term = sim_below(3) * NODE_COUNT + id;
        holder->members_index = sim_below(3) * NODE_COUNT + id;
        if (id == 1 || sim_percent(50))
            place->wanted[place->wanted_count++] = id;
    }
}

static void judge_census(void)
{
    uint64_t best = 0;
    uint64_t best_rank = 0;
    unsigned others = 0; /* than node 1, that can vote */
    choose_holders(true);
    for (uint64_t id = 1; id <= NODE_COUNT; id++) {
        const uint64_t rank = holders[id].leads ? UINT32_MAX + holders[id].term : holders[id].members_index;
        if (holders[id].is_open && rank > best_rank) {
            best = id;
            best_rank = rank;
        }
    }
    const unsigned voters = best != 0 ? count_voters(best) : 0;
    for (uint64_t id = 2; id <= voters; id++)
        others += holders[id].is_open && !holders[id].in_doubt;
    struct census *census = census_take(&asker, &layout);
    SIM_CHECK(census != NULL, "out of memory");
    const struct shard_facts *facts = &census->facts.shards[FIRST_SHARD];
    RULE(facts->leader == (holders[best].leads ? best : 0) && facts->voter_count == voters,
         "a census has the voters of the latest leader, or else the newest list");
    RULE(census_needs_node(census, FIRST_SHARD, SITUATION_GROUP, 1) == (2 * others <= voters),
         "a node may go at once only if the other copies are a majority");
    census_free(census);
}

static void judge_loss(void)
{
    const struct layout_shard *place = &layout.shards[FIRST_SHARD];
    const bool forgets_node = sim_percent(50);
    bool is_missing[SHARDS_MAX + 1] = {0};
    bool may_exist = false;
    struct walrus_error error;
    choose_holders(false);
    holders[1].answers &= !forgets_node;
    for (uint64_t id = forgets_node ? 2 : 1; id <= NODE_COUNT; id++)
        may_exist |= holders[id].answers ? holders[id].has_files : layout_wants(place, id);
    if (forgets_node)
        (void)lost_shards_forget_node(&asker, 1, is_missing, &error);
    else
        (void)lost_shards_mark_missing(&asker, FIRST_SHARD, &error);
    RULE(place->awaits_restore == !may_exist, "a shard is given up if no node can have a copy, and only then");
    RULE(!forgets_node || place->awaits_restore || (place->wanted_count > 0 && !layout_wants(place, 1)),
         "a shard that outlasts a lost node is wanted on another one");
}

void situations_of_lost_shards(void)
{
    asker.directory = situation_replica();
    if (sim_percent(20))
        judge_census();
    else
        judge_loss();
}
