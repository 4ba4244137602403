#include "tests/simulation/old_chunks.h"

#include "network/cluster/raft/logged_chunks.h"
#include "network/cluster/shards/node_state.h"
#include "tests/simulation/groups.h"
#include "tests/simulation/kernel.h"

#define KEPT_MAX 64
#define KEPT_BYTES_MAX 1024
#define SENT_MAX 8

/* The first half has the first chunks of runs, because those can begin a session. */
static struct kept {
    const struct group *group;
    uint64_t shard;
    size_t size;
    uint8_t bytes[KEPT_BYTES_MAX];
} kept[KEPT_MAX];

void old_chunks_note(const struct replica *replica, const struct chunk *chunk, const uint8_t *bytes, size_t size)
{
    static unsigned counts[2];
    const unsigned half = chunk->serial != 1;
    if (size > KEPT_BYTES_MAX)
        return;
    struct kept *place = &kept[half * KEPT_MAX / 2 + counts[half]++ % (KEPT_MAX / 2)];
    *place = (struct kept){group_of(replica), replica->id, size};
    memcpy(place->bytes, bytes, size);
}

static void receive(struct sim_node *node, void *argument)
{
    const struct kept *old = argument;
    struct peer_visit visit;
    struct buffer bytes = {0};
    struct replica *replica = peer_port_borrow(node->node->port, old->shard, &visit);
    buffer_append(&bytes, old->bytes, old->size);
    if (replica != NULL && replica_is_running(replica) && group_of(replica) == old->group) {
        replica_receive_chunk(replica, &bytes);
        sim_count("old chunks sent again");
    }
    peer_port_return(node->node->port, &visit);
    buffer_free(&bytes);
}

void old_chunks_send_again(void)
{
    for (unsigned i = 0; i < SENT_MAX; i++) {
        struct kept old = kept[sim_below(sim_percent(50) ? KEPT_MAX / 8 : KEPT_MAX)];
        const struct sim_replica *leader = old.group != NULL ? sim_leader(old.shard) : NULL;
        if (leader != NULL)
            (void)node_run(leader->node, receive, &old);
    }
}

static bool has_mishap(unsigned divisor)
{
    return !sim.is_calm && sim_percent(sim.settings.mishap_percent / divisor);
}

static void reset_later(void *argument)
{
    struct sim_node **ends = argument;
    sim_sleep_ms(sim_below(sim_election_ms()));
    network_reset(ends[0], ends[1]);
    free(ends);
}

/*
 * The inbox may be full. Or a chunk is lost with its connection, whose sender notices that only later, so that its next
 * chunk comes too early.
 */
REPLACE(void, replica_receive_chunk, struct replica *replica, struct buffer *bytes)
{
    struct chunk chunk;
    if (has_mishap(2))
        return;
    if (!has_mishap(4) || !chunk_decode(bytes->bytes, bytes->length, &chunk)) {
        REAL(replica_receive_chunk)(replica, bytes);
        return;
    }
    struct sim_node **ends = sim_allocate(sizeof(struct sim_node *[2]));
    ends[0] = sim_own_node();
    ends[1] = &sim.nodes[chunk.origin.node - 1];
    sim_spawn_fault(reset_later, ends);
    buffer_free(bytes);
}

/* A leader may have forgotten its log's chunks, and that of an older version knows none. */
REPLACE(bool, logged_chunks_include, struct raft_node *node, const struct chunk *chunk)
{
    return (sim.is_calm || sim_percent(70)) && REAL(logged_chunks_include)(node, chunk);
}
