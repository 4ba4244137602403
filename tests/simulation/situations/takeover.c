/* takeover.c - what the Raft loop does for a recovery: the freeze, and the first step of the chosen log. */
#include "network/cluster/raft/takeover.h"
#include "network/cluster/raft/raft_node.h"
#include "tests/simulation/situations/situations.h"

#define NUMBER 3
#define GENERATION_ID 77
#define GENERATION_TERM (SITUATION_TERM + 9)

static struct raft_node node;
static bool has_cut_streams;
static bool has_committed;

REPLACE(void, raft_transport_cut, struct raft_transport *transport)
{
    if (transport == &node.transport)
        has_cut_streams = true;
    else
        REAL(raft_transport_cut)(transport);
}

static void receive(struct raft_io *io, struct raft_message *message)
{
    (void)io;
    node.raft.state = RAFT_FOLLOWER;
    node.raft.current_term = message->append_entries.term;
    has_committed |= message->append_entries.leader_commit > node.raft.commit_index;
}

static struct replica *make_node(void)
{
    struct replica *replica = situation_replica();
    struct raft *raft = &node.raft;
    node = (struct raft_node){.replica = replica, .last_term = SITUATION_TERM, .append_index = SITUATION_INDEX + 1};
    node.receive = receive;
    raft->id = replica->config.node_id;
    raft->state = sim_percent(50) ? RAFT_FOLLOWER : RAFT_LEADER;
    raft->current_term = raft->trail.snapshot.term = SITUATION_TERM;
    raft->trail.offset = raft->trail.snapshot.index = raft->last_stored = SITUATION_INDEX;
    raft->commit_index = SITUATION_INDEX - 1;
    has_cut_streams = has_committed = false;
    return replica;
}

static void judge_freeze(void)
{
    struct replica *replica = make_node();
    node.frozen_for = sim_below(NUMBER);
    replica->recovery.frozen_for = NUMBER;
    takeover_work(&node);
    RULE(replica->recovery.still_for != NUMBER, "a freeze is confirmed only after the view has shown the log's end");
    has_cut_streams = false;
    takeover_work(&node);
    RULE(replica->recovery.still_for == NUMBER && raft_state(&node.raft) == RAFT_FOLLOWER, "a frozen node follows");
    RULE(has_cut_streams, "no connection with a node that may be given up outlasts a freeze");
}

static void judge_old_leader(void)
{
    make_node()->recovery.generation_term = GENERATION_TERM;
    takeover_work(&node);
    RULE(raft_state(&node.raft) == RAFT_FOLLOWER, "no node leads with a log from before a recovery");
}

static void judge_first_step(void)
{
    struct replica *replica = make_node();
    const bool is_overtaken = seldom();
    const bool is_stored = !seldom();
    node.raft.state = RAFT_FOLLOWER;
    node.raft.last_stored -= !is_stored;
    replica->stored_identity.generation =
        (struct generation){.number = NUMBER, .id = GENERATION_ID + is_overtaken, .term = GENERATION_TERM};
    replica->recovery.generation_id = replica->stored_identity.generation.id;
    replica->recovery.generation_term = GENERATION_TERM;
    replica->recovery.leads_in = GENERATION_ID;
    takeover_work(&node);
    RULE(has_committed == (is_stored && !is_overtaken), "the chosen log is committed once it is stored, and no other");
    RULE(takeover_is_frozen(&node) == !is_overtaken, "a winner that a later recovery has overtaken follows that one");
}

void situations_of_takeover(void)
{
    judge_freeze();
    judge_old_leader();
    judge_first_step();
}
