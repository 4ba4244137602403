#include "network/cluster/raft/logged_chunks.h"

#include "network/cluster/raft/raft_receive.h"

/* The node's record, or else the oldest one. */
static struct logged_chunks *find_record(struct raft_node *node, uint64_t id)
{
    struct logged_chunks *oldest = node->logged_chunks;
    for (struct logged_chunks *record = oldest; record < node->logged_chunks + MEMBERS_MAX; record++) {
        if (record->origin.node == id)
            return record;
        if (record->index < oldest->index)
            oldest = record;
    }
    return oldest;
}

/*
 * A log that still has the last entry also has all before it. After a recovery the state may be ahead of the log, and
 * then skips the entries of earlier terms.
 */
static bool describes(struct raft_node *node, const struct logged_chunks *record, const struct origin *origin)
{
    return record->index != 0 && record->origin.node == origin->node && record->origin.epoch == origin->epoch &&
           record->origin.session == origin->session && record->term >= node->replica->recovery.generation_term &&
           raft_term_at(&node->raft, record->index) == record->term;
}

void logged_chunks_note(struct raft_node *node, const struct raft_entry entries[], unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const uint64_t index = node->append_index + i;
        struct chunk chunk;
        if (entries[i].type != RAFT_COMMAND || !chunk_decode(entries[i].buf.base, entries[i].buf.len, &chunk))
            continue;
        struct logged_chunks *record = find_record(node, chunk.origin.node);
        if (record->index >= index || !describes(node, record, &chunk.origin) ||
            record->last_serial + 1 != chunk.serial)
            *record = (struct logged_chunks){.origin = chunk.origin, .first_serial = chunk.serial};
        record->last_serial = chunk.serial;
        record->index = index;
        record->term = entries[i].term;
    }
}

/*
 * A sender repeats its chunks in order, so the log has an effective entry for the previous chunk. That entry is in the
 * record or before it. So the record's entry for this chunk comes later, and the state machine accepts it.
 */
bool logged_chunks_include(struct raft_node *node, const struct chunk *chunk)
{
    const struct logged_chunks *record = find_record(node, chunk->origin.node);
    return describes(node, record, &chunk->origin) && chunk->serial >= record->first_serial &&
           chunk->serial <= record->last_serial;
}
