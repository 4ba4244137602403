#include "network/cluster/raft/takeover.h"

#include <errno.h>

#include "network/cluster/raft/raft_receive.h"

bool takeover_is_frozen(const struct raft_node *node)
{
    return node->replica->recovery.frozen_for != 0 || node->replica->recovery.leads_in != 0;
}

bool takeover_accepts_log(const struct raft_node *node, uint64_t last_term)
{
    /* A peer has replaced the shard directory with --recover. A starting node must not revive the old one beside it. */
    if (node->replica->recovery.sees_successor && !outbox_has_begun(node->replica->outbox))
        return false;
    /*
     * Only the log that the recovery chose has an entry of the generation's term. An older log still lists the members
     * that were given up, and its leader would undo the recovery.
     */
    return !takeover_is_frozen(node) && last_term >= node->replica->recovery.generation_term;
}

/* Takes the entry over, if there is one. */
static void append_as_leader(struct raft_node *node, uint64_t term, struct raft_entry *entry, uint64_t commit_index)
{
    struct raft_message message = {.type = RAFT_APPEND_ENTRIES,
                                   .server_id = TAKEOVER_SENDER,
                                   .server_address = "",
                                   .append_entries = {.term = term,
                                                      .prev_log_index = raft_last_index(&node->raft),
                                                      .prev_log_term = node->last_term,
                                                      .leader_commit = commit_index,
                                                      .entries = entry,
                                                      .n_entries = entry != NULL}};
    raft_receive(node, &message, false);
    node->led_term = 0; /* the view must not name the sender as the leader */
}

/* A higher term deposes a leader and ends a candidacy. */
static void step_down(struct raft_node *node)
{
    append_as_leader(node, raft_current_term(&node->raft) + 1, NULL, 0);
    RAFT_INVARIANT(node, raft_state(&node->raft) == RAFT_FOLLOWER);
}

/* ---- freezing ---- */

/*
 * The view shows the log's end after this turn, so the next one confirms the freeze. No stream from before the recovery
 * may outlast it, because its peer may be given up.
 */
static void freeze(struct raft_node *node, uint64_t number)
{
    struct raft *raft = &node->raft;
    raft_transport_cut(&node->transport);
    if (node->frozen_for == number && raft_state(raft) == RAFT_FOLLOWER) {
        node->replica->recovery.still_for = number;
        return;
    }
    step_down(node);
    node->frozen_for = number;
    replica_wake_loop(node->replica);
}

/* ---- taking over ---- */

/* A survivor that this log does not know has never had a part in it, and is left out. */
static int list_survivors(const struct raft_node *node, const struct identity *identity, struct raft_buffer *encoded)
{
    const struct raft_configuration *known = &node->raft.configuration;
    struct raft_configuration members;
    raft_configuration_init(&members);
    int status = raft_configuration_add(&members, node->raft.id, node->replica->config.address, RAFT_VOTER);
    for (unsigned i = 0; status == 0 && i < known->n; i++) {
        const struct raft_server *server = &known->servers[i];
        if (server->id != node->raft.id && generation_lists(&identity->generation, server->id))
            status = raft_configuration_add(&members, server->id, server->address, RAFT_STANDBY);
    }
    if (status == 0)
        status = raft_configuration_encode(&members, encoded);
    raft_configuration_close(&members);
    return status;
}

static void append_members(struct raft_node *node, const struct identity *identity)
{
    struct walrus_error error;
    struct raft_buffer encoded = {0};
    /* A change of members must not follow one that may still be rolled back. */
    RAFT_INVARIANT(node, raft_commit_index(&node->raft) == raft_last_index(&node->raft));
    struct raft_entry *entry = raft_malloc(sizeof *entry);
    int status = entry != NULL ? list_survivors(node, identity, &encoded) : RAFT_NOMEM;
    if (status != 0) {
        raft_free(entry);
        (void)service_fail(&error, WALRUS_E_IO, EIO, "cannot list the survivors: %s", raft_strerror(status));
        replica_fail(node->replica, &error);
        return;
    }
    *entry = (struct raft_entry){
        .term = identity->generation.term, .type = RAFT_CHANGE, .buf = encoded, .batch = encoded.base};
    append_as_leader(node, entry->term, entry, raft_last_index(&node->raft) + 1);
}

static void stand(struct raft_node *node, uint64_t generation_id)
{
    struct raft *raft = &node->raft;
    RAFT_INVARIANT(node, raft_commit_index(raft) == raft_last_index(raft));
    RAFT_INVARIANT(node, raft_role(raft) == RAFT_VOTER);
    (void)replica_note(node->replica, VOTE_CAUGHT_UP);
    raft->election_timer_start = 0;
    (void)atomic_compare_exchange_strong(&node->replica->recovery.leads_in, &generation_id, 0);
}

/* One step in each turn. The loop turns again when libraft has stored what the step has begun. */
static void take_over(struct raft_node *node, uint64_t generation_id)
{
    struct raft *raft = &node->raft;
    struct identity identity;
    uint64_t last_index = raft_last_index(raft);
    replica_stored_identity(node->replica, &identity);
    if (identity.generation.id != generation_id || raft->last_stored < last_index || raft->snapshot.installing)
        return;
    /* The recovery chose its term above that of every survivor, and this node has been frozen since. */
    RAFT_INVARIANT(node, raft_state(raft) == RAFT_FOLLOWER);
    RAFT_INVARIANT(node, raft_current_term(raft) <= identity.generation.term);
    if (node->last_term == identity.generation.term)
        stand(node, generation_id);
    else if (raft_commit_index(raft) < last_index)
        append_as_leader(node, identity.generation.term, NULL, last_index);
    else
        append_members(node, &identity);
    replica_wake_loop(node->replica);
}

void takeover_work(struct raft_node *node)
{
    struct recovery_state *recovery = &node->replica->recovery;
    uint64_t frozen_for = recovery->frozen_for;
    uint64_t leads_in = recovery->leads_in;
    if (frozen_for != 0) {
        freeze(node, frozen_for);
        return;
    }
    /* libraft elects the only voter of a log at its start, even if a later recovery has chosen another log. */
    if (raft_state(&node->raft) != RAFT_FOLLOWER && node->last_term < recovery->generation_term)
        step_down(node);
    /* A survivor's earlier votes no longer matter: the generation's term is above all of them. */
    if (node->frozen_for != 0)
        (void)replica_note(node->replica, VOTE_TERM_KNOWN);
    /* A later recovery may have overtaken this one, and chosen another log. */
    if (leads_in != 0 && leads_in != recovery->generation_id)
        (void)atomic_compare_exchange_strong(&recovery->leads_in, &leads_in, 0);
    else if (leads_in != 0)
        take_over(node, leads_in);
}
