#include "network/cluster/placement/placement.h"

#include <string.h>
#include <sys/param.h>

#include "service/base/invariant.h"

#define MIB ((uint64_t)1 << 20)
/* A shard weighs this much more than its bytes, for its threads and its Raft log, and for what it will get. */
#define SHARD_BASE_BYTES (256 * MIB)
/* With the default settings, space.c gives an empty copy the first amount, and a share of the disk up to the second. */
#define COPY_BASE_BYTES (16 * MIB)
#define COPY_RESERVE_BYTES_MAX (24 * MIB)
#define COPY_RESERVE_SHARE 256
#define SIZE_STEP_BYTES (16 * MIB)
#define COST_COUNT 5
#define STARTING_MAX 4 /* shards at a time, so that their elections do not slow each other down */

struct plan {
    struct layout *layout;
    const struct facts *facts;
    bool has_changed;
};

static const struct node_facts *find_facts(const struct facts *facts, uint64_t id)
{
    for (unsigned i = 0; i < facts->node_count; i++) {
        if (facts->nodes[i].id == id)
            return &facts->nodes[i];
    }
    return NULL;
}

bool shard_has_voter(const struct shard_facts *facts, uint64_t node)
{
    for (unsigned i = 0; i < facts->voter_count; i++) {
        if (facts->voters[i] == node)
            return true;
    }
    return false;
}

bool placement_is_settled(const struct layout_shard *shard, const struct shard_facts *facts)
{
    bool is_settled = facts->leader != 0 && !facts->is_changing && facts->voter_count == shard->wanted_count;
    for (unsigned i = 0; i < shard->wanted_count; i++)
        is_settled &= shard_has_voter(facts, shard->wanted[i]);
    return is_settled;
}

unsigned placement_count_missing(unsigned copies, unsigned voters, unsigned sound)
{
    unsigned due = voters > copies ? voters : copies;
    return due > sound ? due - sound : 0;
}

bool placement_uses_node(const struct layout *layout, const struct facts *facts, uint64_t node)
{
    for (unsigned id = 1; id <= layout->shard_count; id++) {
        if (layout_wants(&layout->shards[id], node) || shard_has_voter(&facts->shards[id], node))
            return true;
    }
    return false;
}

unsigned placement_count_serving(const struct layout *layout)
{
    unsigned count = 0;
    for (unsigned i = 0; i < layout->node_count; i++)
        count += layout->nodes[i].duty == DUTY_SERVING;
    return count;
}

/* ---- facts ---- */

static bool note_nodes(struct layout *layout, const struct facts *facts)
{
    struct layout_node nodes[MEMBERS_MAX];
    unsigned count = 0;
    bool has_changed = false;
    for (const struct node_facts *told = facts->nodes; told < facts->nodes + facts->node_count; told++) {
        const struct layout_node *known = layout_find_node(layout, told->id);
        if (known == NULL && !told->answers)
            continue;
        struct layout_node *node = &nodes[count++];
        *node = known != NULL ? *known : (struct layout_node){.id = told->id};
        if (!told->answers)
            continue;
        has_changed |= known == NULL || strcmp(node->zone, told->zone) != 0 ||
                       strcmp(node->client_address, told->client_address) != 0;
        memcpy(node->zone, told->zone, sizeof node->zone);
        memcpy(node->client_address, told->client_address, sizeof node->client_address);
    }
    has_changed |= count != layout->node_count;
    layout->node_count = count;
    memcpy(layout->nodes, nodes, count * sizeof *nodes);
    return has_changed;
}

bool placement_note_facts(struct layout *layout, const struct facts *facts)
{
    bool has_changed = note_nodes(layout, facts);
    for (unsigned id = 1; id <= layout->shard_count; id++) {
        uint64_t known = layout->shards[id].bytes;
        uint64_t told = facts->shards[id].bytes;
        if (facts->shards[id].leader != 0 &&
            (told > known ? told - known : known - told) > SIZE_STEP_BYTES + known / 8) {
            layout->shards[id].bytes = told;
            has_changed = true;
        }
    }
    return has_changed;
}

/* ---- measures ---- */

static uint64_t weight_of(const struct layout_shard *shard)
{
    return shard->bytes + SHARD_BASE_BYTES;
}

static uint64_t load_of(const struct layout *layout, uint64_t node)
{
    uint64_t load = 0;
    for (unsigned id = 1; id <= layout->shard_count; id++)
        load += layout_wants(&layout->shards[id], node) ? weight_of(&layout->shards[id]) : 0;
    return load;
}

static bool answers(const struct plan *plan, uint64_t node)
{
    const struct node_facts *facts = find_facts(plan->facts, node);
    return facts != NULL && facts->answers;
}

/* A shard that takes no names yet is empty, so its copies cost nothing. */
static bool is_receiving(const struct plan *plan, uint64_t node)
{
    for (unsigned id = 1; id <= plan->layout->shard_count; id++) {
        const struct layout_shard *shard = &plan->layout->shards[id];
        const struct shard_facts *facts = &plan->facts->shards[id];
        if (shard->takes_names && facts->leader != 0 && layout_wants(shard, node) && !shard_has_voter(facts, node))
            return true;
    }
    return false;
}

/* How many wanted nodes of the shard, apart from `node` and `leaving`, are in the zone of `node`. */
static unsigned count_neighbors(const struct layout *layout, const struct layout_shard *shard, uint64_t node,
                                uint64_t leaving)
{
    const struct layout_node *own = layout_find_node(layout, node);
    unsigned count = 0;
    for (unsigned i = 0; own != NULL && own->zone[0] != '\0' && i < shard->wanted_count; i++) {
        const struct layout_node *other = layout_find_node(layout, shard->wanted[i]);
        count += other != NULL && other != own && other->id != leaving && strcmp(other->zone, own->zone) == 0;
    }
    return count;
}

/* How often `node` shares a shard with this one's nodes. With few such pairs, a node's peers share its failure. */
static unsigned count_pairs(const struct layout *layout, const struct layout_shard *shard, uint64_t node)
{
    unsigned count = 0;
    for (const struct layout_shard *other = layout->shards + 1; other <= layout->shards + layout->shard_count;
         other++) {
        for (unsigned i = 0; layout_wants(other, node) && i < shard->wanted_count; i++)
            count += layout_wants(other, shard->wanted[i]);
    }
    return count;
}

/* The node must answer. */
static bool has_room(const struct plan *plan, unsigned id, uint64_t node, uint64_t further_bytes)
{
    const struct shard_facts *facts = &plan->facts->shards[id];
    return shard_has_voter(facts, node) ||
           find_facts(plan->facts, node)->room_bytes > facts->bytes + facts->bytes / 4 + further_bytes;
}

static bool can_take(const struct plan *plan, unsigned id, const struct layout_node *node)
{
    return node->duty == DUTY_SERVING && answers(plan, node->id) &&
           !layout_wants(&plan->layout->shards[id], node->id) && has_room(plan, id, node->id, 0);
}

/* Whether the node lacks the room for the Raft logs of this copy and of the others that it is about to get. */
static bool would_fill(const struct plan *plan, unsigned id, uint64_t node)
{
    const uint64_t share_bytes = find_facts(plan->facts, node)->total_bytes / COPY_RESERVE_SHARE;
    unsigned count = 1;
    for (unsigned other = 1; other <= plan->layout->shard_count; other++)
        count +=
            layout_wants(&plan->layout->shards[other], node) && !shard_has_voter(&plan->facts->shards[other], node);
    return !has_room(plan, id, node, count * (COPY_BASE_BYTES + MIN(share_bytes, COPY_RESERVE_BYTES_MAX)));
}

/* ---- repairs ---- */

/* The best further node for a shard that `leaving` leaves, or 0. */
static uint64_t choose_node(const struct plan *plan, unsigned id, uint64_t leaving)
{
    const struct layout *layout = plan->layout;
    const struct layout_shard *shard = &layout->shards[id];
    uint64_t best = 0;
    uint64_t best_costs[COST_COUNT] = {0};
    for (const struct layout_node *node = layout->nodes; node < layout->nodes + layout->node_count; node++) {
        if (!can_take(plan, id, node))
            continue;
        const uint64_t costs[COST_COUNT] = {
            count_neighbors(layout, shard, node->id, leaving), !shard_has_voter(&plan->facts->shards[id], node->id),
            would_fill(plan, id, node->id), load_of(layout, node->id), count_pairs(layout, shard, node->id)};
        unsigned first = 0;
        while (first < COST_COUNT - 1 && costs[first] == best_costs[first])
            first++;
        if (best == 0 || costs[first] < best_costs[first]) {
            best = node->id;
            memcpy(best_costs, costs, sizeof costs);
        }
    }
    return best;
}

static bool must_wait(const struct plan *plan, unsigned id, uint64_t node)
{
    return plan->layout->shards[id].takes_names && !shard_has_voter(&plan->facts->shards[id], node) &&
           is_receiving(plan, node);
}

/* Without a `node`, the shard has one copy less. With the slot after the last, it has one more. */
static void replace(struct plan *plan, struct layout_shard *shard, unsigned slot, uint64_t node)
{
    INVARIANT(!shard->awaits_restore && slot < COPIES_MAX);
    if (node != 0) {
        /* A node that was listed twice would count as two copies. */
        INVARIANT(!layout_wants(shard, node));
        INVARIANT(answers(plan, node));
        shard->wanted[slot] = node;
        if (slot == shard->wanted_count)
            shard->wanted_count++;
    } else {
        INVARIANT(shard->wanted_count > 1 || plan->layout->copies == 0);
        shard->wanted[slot] = shard->wanted[--shard->wanted_count];
    }
    plan->has_changed = true;
}

static void replace_unfit(struct plan *plan, unsigned id)
{
    struct layout_shard *shard = &plan->layout->shards[id];
    for (unsigned slot = shard->wanted_count; slot-- > 0;) {
        uint64_t old = shard->wanted[slot];
        const struct layout_node *node = layout_find_node(plan->layout, old);
        bool has_copy = shard_has_voter(&plan->facts->shards[id], old);
        if (node != NULL && node->duty == DUTY_SERVING && (has_copy || answers(plan, old)))
            continue;
        uint64_t next = choose_node(plan, id, old);
        if (next != 0 && !must_wait(plan, id, next))
            replace(plan, shard, slot, next);
        else if (shard->wanted_count > 1 && (node == NULL || !has_copy))
            replace(plan, shard, slot, 0);
    }
}

static unsigned count_starting(const struct layout *layout)
{
    unsigned count = 0;
    for (unsigned id = 1; id <= layout->shard_count; id++)
        count += layout->shards[id].wanted_count > 0 && !layout->shards[id].takes_names;
    return count;
}

static void fill(struct plan *plan, unsigned id)
{
    struct layout_shard *shard = &plan->layout->shards[id];
    bool is_new = shard->group_id == 0 && shard->wanted_count == 0;
    if (is_new && count_starting(plan->layout) >= STARTING_MAX)
        return;
    while (shard->wanted_count < plan->layout->copies) {
        uint64_t next = choose_node(plan, id, 0);
        if (next == 0 || must_wait(plan, id, next))
            break;
        replace(plan, shard, shard->wanted_count, next);
    }
    /* The first node founds the shard and leads it, so that role goes round. */
    if (is_new && shard->wanted_count > 0) {
        uint64_t founder = shard->wanted[id % shard->wanted_count];
        shard->wanted[id % shard->wanted_count] = shard->wanted[0];
        shard->wanted[0] = founder;
    }
}

static void shrink(struct plan *plan, struct layout_shard *shard)
{
    while (shard->wanted_count > plan->layout->copies) {
        unsigned worst = 0;
        for (unsigned slot = 1; slot < shard->wanted_count; slot++) {
            unsigned near = count_neighbors(plan->layout, shard, shard->wanted[slot], 0);
            unsigned worst_near = count_neighbors(plan->layout, shard, shard->wanted[worst], 0);
            if (near != worst_near
                    ? near > worst_near
                    : load_of(plan->layout, shard->wanted[slot]) > load_of(plan->layout, shard->wanted[worst]))
                worst = slot;
        }
        replace(plan, shard, worst, 0);
    }
}

/* ---- improvements ---- */

struct move {
    unsigned id; /* 0: none */
    unsigned slot;
    uint64_t node;
    int zone_gain;
    int64_t load_gain;
};

/* A move must leave its two nodes clearly closer than they were, so no move is ever undone. */
static void weigh_move(const struct plan *plan, struct move move, struct move *best)
{
    const struct layout *layout = plan->layout;
    const struct layout_shard *shard = &layout->shards[move.id];
    uint64_t old = shard->wanted[move.slot];
    uint64_t weight = weight_of(shard);
    move.zone_gain = (int)count_neighbors(layout, shard, old, 0) - (int)count_neighbors(layout, shard, move.node, old);
    move.load_gain = (int64_t)(load_of(layout, old) - load_of(layout, move.node) - weight - weight / 2);
    if (move.zone_gain < 0 || (move.zone_gain == 0 && move.load_gain <= 0))
        return;
    if (best->id == 0 ||
        (move.zone_gain != best->zone_gain ? move.zone_gain > best->zone_gain : move.load_gain > best->load_gain))
        *best = move;
}

static bool is_sound(const struct plan *plan, unsigned id)
{
    const struct layout_shard *shard = &plan->layout->shards[id];
    bool is_sound = shard->takes_names && placement_is_settled(shard, &plan->facts->shards[id]);
    for (unsigned slot = 0; slot < shard->wanted_count; slot++)
        is_sound &= answers(plan, shard->wanted[slot]);
    return is_sound;
}

static bool improve(struct plan *plan)
{
    struct layout *layout = plan->layout;
    struct move best = {0};
    for (const struct layout_node *node = layout->nodes; node < layout->nodes + layout->node_count; node++) {
        if (is_receiving(plan, node->id))
            continue;
        for (unsigned id = 1; id <= layout->shard_count; id++) {
            bool may_move = can_take(plan, id, node) && !would_fill(plan, id, node->id) && is_sound(plan, id);
            for (unsigned slot = 0; may_move && slot < layout->shards[id].wanted_count; slot++)
                weigh_move(plan, (struct move){.id = id, .slot = slot, .node = node->id}, &best);
        }
    }
    if (best.id != 0)
        replace(plan, &layout->shards[best.id], best.slot, best.node);
    return best.id != 0;
}

bool placement_step(struct layout *layout, const struct facts *facts)
{
    struct plan plan = {layout, facts, false};
    for (unsigned id = 1; layout->is_ready && id <= layout->shard_count; id++) {
        struct layout_shard *shard = &layout->shards[id];
        /* Without a leader, a shard cannot change its members, and its voters are not known for sure. */
        if (shard->awaits_restore || (shard->group_id != 0 && facts->shards[id].leader == 0))
            continue;
        replace_unfit(&plan, id);
        fill(&plan, id);
        shrink(&plan, shard);
    }
    while (layout->is_ready && count_starting(layout) == 0 && improve(&plan)) {
    }
    return plan.has_changed;
}
