#include "network/cluster/raft/sent_entries.h"

#include <sys/param.h>

/* The member's record in this term. A new one replaces the oldest. */
static struct sent_entries *take_record(struct raft_node *node, uint64_t id, uint64_t term)
{
    struct sent_entries *found = node->sent_entries;
    for (struct sent_entries *record = found; record < node->sent_entries + MEMBERS_MAX && found->id != id; record++) {
        if (record->id == id || record->index < found->index)
            found = record;
    }
    if (found->id != id || found->term != term)
        *found = (struct sent_entries){.id = id, .term = term};
    return found;
}

/* Until a member has acknowledged something, libraft searches for the end of its log and needs exact refusals. */
static bool has_matched(struct raft_node *node, uint64_t id)
{
    raft_index index = 0;
    return raft_match_index(&node->raft, id, &index) == 0 && index > 0;
}

struct raft_message sent_entries_omit(struct raft_node *node, const struct raft_message *message)
{
    struct raft_message rest = *message;
    struct raft_append_entries *append = &rest.append_entries;
    if (rest.type != RAFT_APPEND_ENTRIES || append->n_entries == 0)
        return rest;
    struct sent_entries *record = take_record(node, rest.server_id, append->term);
    const uint64_t last_index = append->prev_log_index + append->n_entries;
    if (record->index > append->prev_log_index && has_matched(node, rest.server_id)) {
        const unsigned count = (unsigned)(MIN(record->index, last_index) - append->prev_log_index);
        append->prev_log_index += count;
        append->prev_log_term = append->entries[count - 1].term;
        append->entries += count;
        append->n_entries -= count;
    }
    record->index = MAX(record->index, last_index);
    return rest;
}

void sent_entries_forget(struct raft_node *node, uint64_t id)
{
    for (struct sent_entries *record = node->sent_entries; record < node->sent_entries + MEMBERS_MAX; record++) {
        if (record->id == id)
            record->index = 0;
    }
}
