/*
 * shard_moves.pml - the moves of one shard: network/cluster/runner/replica_runner.c and duties.c, and
 * change_members() in network/cluster/raft/leader.c.
 *
 * Raft is assumed: the members change one at a time, and only while a majority of the voters runs. The layout may
 * replace a wanted node at any time, also during a move. Each node learns of layouts and of members late, and a request
 * to remove a node can be delayed for any time. Nodes crash and keep their files.
 *
 * What must hold:
 *  - the shard always has COPIES voters, and each voter has its files;
 *  - in the end the voters are the wanted nodes, and no other node has files.
 */
#define NODES 4
#ifndef COPIES
#define COPIES 2
#endif
#ifndef LAYOUTS
#define LAYOUTS 3
#endif
#ifndef CRASHES
#define CRASHES 1
#endif

/* Sets of nodes are bit masks. */
#define FIRST ((1 << COPIES) - 1)
#define BIT(node) (1 << node)
#define HAS(set, node) (((set) & BIT(node)) != 0)
#define COUNT(set) (((set) & 1) + (((set) >> 1) & 1) + (((set) >> 2) & 1) + (((set) >> 3) & 1))

byte wanted[LAYOUTS] = FIRST;
byte version;

/* The Raft group. */
byte members = FIRST, voters = FIRST;
byte joins, removals; /* requests on their way to the leader */

/* The nodes. */
byte running = (1 << NODES) - 1;
byte has_files = FIRST, has_joined = FIRST;
byte known_version[NODES];
byte may_leave; /* duties_may_leave() has held for the members that the node knew then */

byte crashes = CRASHES;

#define WANTED_BY(node) wanted[known_version[node]]
#define ANSWERING (running & has_joined)
#define HAS_LEADER (2 * COUNT(voters & ANSWERING) > COUNT(voters))
#define HAS_ALL_WANTED(node) ((WANTED_BY(node) & ~(voters & ANSWERING)) == 0)
#define MAY_REMOVE(node, other) (!HAS(WANTED_BY(node), other) && HAS_ALL_WANTED(node))

#if defined(BUG_LEADER_DOES_NOT_COUNT)
#define KEEPS_ENOUGH(node) true
#elif defined(BUG_LEADER_COUNTS_STANDBYS)
#define KEEPS_ENOUGH(node) (COUNT(members & ~BIT(node)) >= COPIES)
#else
#define KEEPS_ENOUGH(node) (COUNT(voters & ~BIT(node)) >= COPIES)
#endif

inline add(set, node)
{
    set = set | BIT(node)
}

inline drop(set, node)
{
    set = set & ~BIT(node)
}

inline check()
{
    assert(COUNT(voters) >= COPIES && (voters & ~has_files) == 0)
}

inline delete_files(node)
{
    drop(has_files, node);
    drop(has_joined, node);
    drop(may_leave, node);
    check()
}

/* Whether some voter, as the leader, would remove this silent node: tend_members(). */
#define LEADS_AND_REMOVES(leader, node) (HAS(voters & ANSWERING, leader) && MAY_REMOVE(leader, node))
#define IS_DROPPED(node) \
    (LEADS_AND_REMOVES(0, node) || LEADS_AND_REMOVES(1, node) || LEADS_AND_REMOVES(2, node) || LEADS_AND_REMOVES(3, node))

/* A node's runner, and what the shard's leader does about that node. */
active [NODES] proctype node()
{
#define RUNS HAS(running, _pid)
#define IS_WANTED HAS(WANTED_BY(_pid), _pid)
end:
    do
    :: d_step { RUNS && known_version[_pid] < version -> known_version[_pid]++ }
    :: d_step { RUNS && crashes > 0 -> crashes--; drop(running, _pid); drop(may_leave, _pid) }
    :: d_step { !RUNS -> add(running, _pid) }

    /* Coming: open_if_due(), and promote_one(). */
    :: d_step {
        RUNS && IS_WANTED && !HAS(has_joined, _pid) && (!HAS(has_files, _pid) || !HAS(members | joins, _pid)) ->
        add(has_files, _pid);
        joins = joins | (BIT(_pid) & ~members)
    }
    :: d_step { HAS(joins, _pid) && HAS_LEADER -> drop(joins, _pid); add(members, _pid) }
    :: d_step { RUNS && HAS(members & has_files & ~has_joined, _pid) -> add(has_joined, _pid) }
    :: d_step { RUNS && !IS_WANTED && HAS(has_files & ~has_joined, _pid) -> delete_files(_pid) }
#ifdef BUG_PROMOTES_WITHOUT_AN_ANSWER
    :: d_step { HAS(members & ~voters, _pid) && HAS_LEADER -> add(voters, _pid); check() }
#else
    :: d_step { HAS(members & ~voters & ANSWERING, _pid) && HAS_LEADER -> add(voters, _pid); check() }
#endif

    /* Going: duties_leave(), tend_members(), and the leader's own count. */
    :: d_step {
        HAS(ANSWERING & members & ~may_leave & ~removals, _pid) && MAY_REMOVE(_pid, _pid) -> add(may_leave, _pid)
    }
    :: d_step { HAS(may_leave, _pid) -> drop(may_leave, _pid); add(removals, _pid) }
#ifndef BUG_SILENT_MEMBER_STAYS
    :: d_step { HAS(members & ~ANSWERING & ~removals, _pid) && IS_DROPPED(_pid) -> add(removals, _pid) }
#endif
    :: d_step {
        HAS(removals, _pid) && HAS_LEADER && KEEPS_ENOUGH(_pid) ->
        drop(removals, _pid);
        drop(members, _pid);
        drop(voters, _pid);
        check()
    }
    /* From the reply, or later from search_leader(). */
    :: d_step { HAS(ANSWERING & ~members, _pid) && HAS_LEADER -> delete_files(_pid) }
#ifdef BUG_DELETES_BY_THE_LAYOUT
    :: d_step { HAS(ANSWERING, _pid) && MAY_REMOVE(_pid, _pid) -> delete_files(_pid) }
#endif
    od
}

inline replace(old, new)
{
    HAS(wanted[version], old) && !HAS(wanted[version], new) && version + 1 < LAYOUTS ->
    wanted[version + 1] = wanted[version] & ~BIT(old) | BIT(new);
    version++
}

inline replace_by_any(old)
{
    if
    :: d_step { replace(old, 0) }
    :: d_step { replace(old, 1) }
    :: d_step { replace(old, 2) }
    :: d_step { replace(old, 3) }
    fi
}

active proctype balancer()
{
    do
    :: replace_by_any(0)
    :: replace_by_any(1)
    :: replace_by_any(2)
    :: replace_by_any(3)
    :: break
    od;
    timeout;
    assert(voters == wanted[version] && members == voters && has_files == voters)
}
