#include "network/cluster/raft/raft_load.h"

#include <stdio.h>

#include "network/cluster/raft/laggards.h"
#include "network/cluster/raft/votes.h"
#include "network/cluster/raft_log/raft_files.h"

/* The entries of a segment share one allocation, their batch. It goes with the last of them. */
static void free_loaded_bytes(const struct raft_entry entries[], size_t count, size_t i)
{
    if (entries[i].batch == NULL)
        raft_free(entries[i].buf.base);
    else if (i + 1 == count || entries[i].batch != entries[i + 1].batch)
        raft_free(entries[i].batch);
}

/* Guard: libraft frees a batch when its last entry leaves the log, even if a message still has an earlier one. */
static int separate_entries(struct raft_entry entries[], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        void *own = raft_malloc(entries[i].buf.len > 0 ? entries[i].buf.len : 1);
        if (own == NULL)
            return RAFT_NOMEM;
        memcpy(own, entries[i].buf.base, entries[i].buf.len);
        free_loaded_bytes(entries, count, i);
        entries[i].buf.base = own;
        entries[i].batch = NULL;
    }
    return 0;
}

static void free_loaded(struct raft_snapshot *snapshot, struct raft_entry entries[], size_t count)
{
    for (size_t i = 0; i < count; i++)
        free_loaded_bytes(entries, count, i);
    if (entries != NULL)
        raft_free(entries);
    if (snapshot == NULL)
        return;
    raft_configuration_close(&snapshot->configuration);
    raft_free(snapshot->bufs[0].base);
    raft_free(snapshot->bufs);
    raft_free(snapshot);
}

/* Whether the entries are those that the snapshot should have replaced: they end before it, or contradict it. */
static bool is_replaced(const struct raft_snapshot *snapshot, raft_index start_index, const struct raft_entry entries[],
                        size_t count)
{
    if (snapshot == NULL || (count > 0 && snapshot->index < start_index))
        return false;
    return start_index + count <= snapshot->index || count == 0 ||
           entries[snapshot->index - start_index].term != snapshot->term;
}

/* Guard: libraft ignores an invalid change of members at its start, and runs with a part of its log. */
static int load_members(struct raft_node *node, const struct raft_snapshot *snapshot, raft_index start_index,
                        const struct raft_entry entries[], size_t count)
{
    int status = snapshot != NULL ? raft_members_restore(&node->members, snapshot) : 0;
    if (status == 0)
        status = raft_members_append(&node->members, start_index, entries, count);
    if (status != RAFT_MALFORMED)
        return status;
    (void)snprintf(node->io.errmsg, sizeof node->io.errmsg, "a change of members is invalid");
    return RAFT_CORRUPT;
}

/*
 * Guard: the only voter elects itself without a new term. A standby may have entries of that term which the voter has
 * lost in a crash, and would take the voter's next entries for the same.
 *
 * libraft also elects the only voter at once, although a node in doubt must ask first. It does not if it finds no
 * member with its id, so the id is hidden until start_io().
 */
static int guard_only_voter(struct raft_node *node, raft_term *term, raft_id *vote)
{
    struct raft_configuration members;
    raft_index index = 0;
    int status = raft_members_at(&node->members, UINT64_MAX, &members, &index);
    if (status != 0)
        return status == RAFT_NOTFOUND ? 0 : status;
    bool leads_standbys = members.n > 1;
    for (unsigned i = 0; i < members.n; i++)
        leads_standbys &= (members.servers[i].role == RAFT_VOTER) == (members.servers[i].id == node->raft.id);
    bool may_lead = votes_allow_lead_at_start(node);
    raft_configuration_close(&members);
    if (!may_lead)
        node->raft.id = 0;
    if (!may_lead || !leads_standbys)
        return 0;
    *vote = 0;
    return node->unguarded.set_term(&node->io, ++*term);
}

/*
 * Guard: a crash between storing an installed snapshot and deleting the old log can fail the next load. The load after
 * it works but leaves the old segments. A later crash would then number the entries wrongly, and a log that reaches
 * beyond the snapshot would be taken for its continuation.
 */
int raft_load(struct raft_node *node, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
              raft_index *start_index, struct raft_entry *entries[], size_t *count)
{
    struct raft_io *io = &node->io;
    int status = node->unguarded.load(io, term, vote, snapshot, start_index, entries, count);
    if (status == RAFT_CORRUPT && strstr(io->errmsg, "behind last snapshot") != NULL)
        status = node->unguarded.load(io, term, vote, snapshot, start_index, entries, count);
    if (status == 0 && is_replaced(*snapshot, *start_index, *entries, *count)) {
        free_loaded(*snapshot, *entries, *count);
        if (raft_files_remove_from(node->replica->files.raft_path, 0) != 0)
            return RAFT_IOERR;
        status = node->unguarded.load(io, term, vote, snapshot, start_index, entries, count);
    }
    if (status != 0)
        return status;
    status = separate_entries(*entries, *count);
    if (status == 0 && *snapshot != NULL)
        status = laggards_keep_snapshot(node, *snapshot);
    if (status == 0)
        status = load_members(node, *snapshot, *start_index, *entries, *count);
    if (status == 0)
        status = guard_only_voter(node, term, vote);
    if (status != 0)
        free_loaded(*snapshot, *entries, *count);
    return status;
}
