#include "network/cluster/raft/raft_receive.h"

#include <errno.h>
#include <stdio.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/raft/patience.h"
#include "network/cluster/raft/raft_writes.h"
#include "network/cluster/raft/sent_entries.h"
#include "network/cluster/raft_log/raft_segment.h"
#include "network/cluster/replica/space.h"

/* ---- snapshots ---- */

static void drop_install(struct raft_message *message)
{
    raft_configuration_close(&message->install_snapshot.conf);
    raft_free(message->install_snapshot.data.base);
}

/* The applier fetches the state, and raft_receive_work() then passes the message on. */
static void begin_catch_up(struct raft_node *node, const struct raft_message *message)
{
    struct catch_up *state = &node->catch_up;
    struct replica *replica = node->replica;
    INVARIANT(!state->running); /* the held message would be lost */
    say(SAY_INFO, "this node is too far behind for the Raft log of node %llu; copying what it lacks",
        message->server_id);
    (void)snprintf(state->address, sizeof state->address, "%s", message->server_address);
    state->message = *message;
    state->message.server_address = state->address;
    state->running = true;
    pthread_mutex_lock(&replica->mutex);
    replica->repair.offered_index = message->install_snapshot.last_index;
    replica->repair_pending = true;
    pthread_mutex_unlock(&replica->mutex);
}

/* Guard: a snapshot that version 0.2.2 has stored can lack a change of members which this node has applied. */
static void keep_applied_members(struct raft_node *node, struct raft_install_snapshot *install)
{
    struct raft_configuration members;
    raft_index index = 0;
    if (raft_members_at(&node->members, raft_last_applied(&node->raft), &members, &index) != 0)
        return;
    if (index <= install->conf_index || index > install->last_index) {
        raft_configuration_close(&members);
        return;
    }
    raft_configuration_close(&install->conf);
    install->conf = members;
    install->conf_index = index;
}

/* The leader sends a snapshot again if it gets no answer, so dropping one is safe. */
static void receive_install(struct raft_node *node, struct raft_message *message, bool may_fetch)
{
    const struct raft_install_snapshot *install = &message->install_snapshot;
    const uint8_t *content = install->data.base;
    /* Guard: libraft can send a snapshot with the term of an older one. */
    bool matches = install->data.len == SNAPSHOT_BYTES && wire_load64(content) == install->last_index &&
                   wire_load64(content + 8) == install->last_term;
    /* Guard: a snapshot that arrives while libraft stores its own crashes it. */
    bool busy = node->own_snapshot.taking || node->raft.snapshot.installing || node->catch_up.running;
    /* Guard: a stop that cancels a snapshot during a truncation closes libraft twice. */
    busy |= raft_truncates(node);
    bool has_state =
        install->last_index <= node->replica->stored_index || install->last_index <= raft_last_applied(&node->raft);
    /* Guard: libraft answers a snapshot of an earlier term with a success, and with an index that it has not set. */
    bool usable = matches && !busy && install->term >= raft_current_term(&node->raft);
    if (usable && has_state) {
        keep_applied_members(node, &message->install_snapshot);
        node->receive(&node->io, message);
    } else if (usable && may_fetch) {
        begin_catch_up(node, message);
    } else {
        drop_install(message);
    }
}

static bool catch_up_has_ended(struct raft_node *node)
{
    pthread_mutex_lock(&node->replica->mutex);
    bool ended = node->replica->repair.offered_index == 0;
    pthread_mutex_unlock(&node->replica->mutex);
    return ended;
}

void raft_receive_work(struct raft_node *node)
{
    if (node->catch_up.running && catch_up_has_ended(node)) {
        node->catch_up.running = false;
        receive_install(node, &node->catch_up.message, false);
    }
}

/* ---- entries ---- */

static void drop_entries(struct raft_append_entries *append)
{
    if (append->n_entries > 0) {
        raft_free(append->entries[0].batch);
        raft_free(append->entries);
    }
    append->entries = NULL;
    append->n_entries = 0;
}

/* A record of libraft's trail names the last entry of one term. */
raft_term raft_term_at(struct raft *raft, raft_index index)
{
    const struct raft_trail *trail = &raft->trail;
    for (unsigned i = trail->front; index > trail->offset && i != trail->back; i = (i + 1) % trail->size) {
        if (index <= trail->records[i].index)
            return trail->records[i].term;
    }
    return index == trail->snapshot.index ? trail->snapshot.term : 0;
}

/* The first committed entry to which the message gives another term, or 0. */
static raft_index find_contradiction(struct raft *raft, const struct raft_append_entries *append)
{
    for (unsigned i = 0; i <= append->n_entries && append->prev_log_index + i <= raft_commit_index(raft); i++) {
        raft_term own = raft_term_at(raft, append->prev_log_index + i);
        if (own != 0 && own != (i == 0 ? append->prev_log_term : append->entries[i - 1].term))
            return append->prev_log_index + i;
    }
    return 0;
}

/* Guard: libraft gives up on such a message, and tells nobody. The node would go on serving the other history. */
static bool stop_if_contradicted(struct raft_node *node, const struct raft_message *message)
{
    struct walrus_error error;
    if (message->append_entries.term < raft_current_term(&node->raft))
        return false;
    raft_index index = find_contradiction(&node->raft, &message->append_entries);
    if (index == 0)
        return false;
    (void)service_fail(&error, WALRUS_E_DAMAGED, EBADMSG,
                       "this node and its leader, node %llu, have committed different Raft entries at index %llu; "
                       "move this node's data directory aside, and start the node again",
                       message->server_id, index);
    replica_fail(node->replica, &error);
    return true;
}

/* The first entry to which the message gives another term, or 0. */
static raft_index find_replaced(struct raft *raft, const struct raft_append_entries *append)
{
    for (unsigned i = 0; i < append->n_entries; i++) {
        raft_term own = raft_term_at(raft, append->prev_log_index + 1 + i);
        if (own != 0 && own != append->entries[i].term)
            return append->prev_log_index + 1 + i;
    }
    return 0;
}

static bool can_append(struct raft_node *node, const struct raft_append_entries *append)
{
    const raft_index replaced = find_replaced(&node->raft, append);
    /* Guard: libraft can forget a truncation while it stores a snapshot. The old entries would stay in its files. */
    if (raft_stores_own_snapshot(node) && replaced != 0)
        return false;
    /*
     * Guard: raft_close() never ends if two segments wait for a truncation. Nor can libraft take back a replaced entry
     * before its write has ended, which is before the truncation.
     */
    if (raft_truncates(node))
        return false;
    /* Guard: if a snapshot has replaced entry 1, libraft takes a message that begins with it for new entries. */
    if (append->prev_log_index == 0 && node->raft.trail.offset > 0)
        return false;
    /* Guard: libraft would keep the members of the changes before an invalid one, but not their entries. */
    for (unsigned i = 0; i < append->n_entries; i++) {
        if (!raft_members_entry_is_valid(&append->entries[i]))
            return false;
    }
    if (replaced == 0 || append->term < raft_current_term(&node->raft)) /* libraft refuses a message of an old term */
        return true;
    /* Guard: a truncation that fails stops the node. So a full node keeps its old entries until it has room. */
    return space_allows_truncation(node->replica, replaced, node->raft.last_stored);
}

/*
 * Guard: libraft writes a message's entries to one segment, even beyond the space that it has allocated. That fails on
 * a full disk. The node takes the entries that fit, and the leader sends the others again.
 */
static void fit_into_segment(const struct raft_node *node, struct raft_append_entries *append)
{
    size_t data_bytes = 0;
    for (unsigned i = 0; i < append->n_entries; i++) {
        data_bytes += append->entries[i].buf.len;
        if (i > 0 && raft_segment_bytes(i + 1, data_bytes) > node->replica->space.segment_bytes)
            append->n_entries = i;
    }
}

/* Guard: after most errors libraft frees the entries' bytes twice. It copies what it keeps, so the node frees them. */
static void pass_entries(struct raft_node *node, struct raft_message *message)
{
    struct raft_append_entries *append = &message->append_entries;
    void *batch = append->n_entries > 0 ? append->entries[0].batch : NULL;
    for (unsigned i = 0; i < append->n_entries; i++)
        append->entries[i].batch = NULL;
    raft_index commit_index = raft_commit_index(&node->raft);
    node->answers_old_term = append->term < raft_current_term(&node->raft);
    node->receive(&node->io, message);
    node->answers_old_term = false;
    /* Guard: libraft cannot take back an entry that a waiting message still has, but counts it all the same. */
    raft_index last_index = raft_last_index(&node->raft);
    if (node->append_index != last_index + 1 || node->last_term != raft_term_at(&node->raft, last_index))
        (void)raft_writes_stop_on_error(node, RAFT_BUSY);
    RAFT_INVARIANT(node, raft_commit_index(&node->raft) >= commit_index);
    if (batch != NULL)
        raft_free(batch);
}

/*
 * A refusal makes the leader send its entries again, which is of no use until this node has room for them. So the node
 * answers for the entries that it has, and refuses later.
 */
static void postpone_refusal(struct raft_node *node, struct raft_message *message)
{
    struct raft *raft = &node->raft;
    struct raft_append_entries *append = &message->append_entries;
    struct owed_refusal *refusal = &node->owed_refusal;
    if (raft_state(raft) != RAFT_FOLLOWER || append->term != raft_current_term(raft) ||
        append->prev_log_index + append->n_entries <= raft_last_index(raft))
        return;
    const raft_index match = raft->follower_state.match;
    if (match == 0 || raft_term_at(raft, match) == 0)
        return;
    (void)snprintf(refusal->address, sizeof refusal->address, "%s", message->server_address);
    refusal->is_owed = true;
    refusal->message = *message;
    refusal->message.server_address = refusal->address;
    struct raft_append_entries *heartbeat = &refusal->message.append_entries;
    heartbeat->prev_log_index += append->n_entries;
    if (append->n_entries > 0)
        heartbeat->prev_log_term = append->entries[append->n_entries - 1].term;
    heartbeat->entries = NULL;
    heartbeat->n_entries = 0;
    if (append->prev_log_index > raft_last_index(raft)) {
        append->prev_log_index = match;
        append->prev_log_term = raft_term_at(raft, match);
    }
}

static void receive_entries(struct raft_node *node, struct raft_message *message, bool is_congested)
{
    struct raft_append_entries *append = &message->append_entries;
    if (stop_if_contradicted(node, message)) {
        drop_entries(append);
        return;
    }
    fit_into_segment(node, append);
    if (is_congested)
        postpone_refusal(node, message); /* any entries are dropped next */
    if (append->n_entries > 0 && (is_congested || !can_append(node, append))) {
        drop_entries(append);
        /* Treat the message as a heartbeat. Reply only now and then, because a refusal makes the leader resend. */
        if (monotonic_ms() < node->throttled_ms + node->raft.heartbeat_timeout)
            return;
        node->throttled_ms = monotonic_ms();
    }
    /* Guard: libraft lets a follower's commit index move backwards. */
    raft_index commit = raft_commit_index(&node->raft);
    if (append->prev_log_index + append->n_entries < commit && append->leader_commit > commit)
        append->leader_commit = commit;
    /* Only now, because libraft names the former leader until it has seen a message of the new one. */
    node->led_term = append->term > node->led_term ? append->term : node->led_term;
    pass_entries(node, message);
}

struct raft_message *raft_receive_take_postponed(struct raft_node *node)
{
    struct raft_message *message = &node->owed_refusal.message;
    if (!node->owed_refusal.is_owed)
        return NULL;
    node->owed_refusal.is_owed = false;
    if (raft_state(&node->raft) != RAFT_FOLLOWER || message->append_entries.term != raft_current_term(&node->raft))
        return NULL;
    return message;
}

/* ---- results and votes ---- */

/*
 * Guard: libraft never sends an entry again that a follower has acknowledged, but a new leader does. So this leader
 * hands over (leader.c). If that fails, a result with a higher term makes it step down. The rejection of an older
 * message proves nothing, because a snapshot may have replaced the entries that it named.
 */
static void receive_result(struct raft_node *node, struct raft_message *message)
{
    struct raft_append_entries_result *result = &message->append_entries_result;
    struct leadership *leadership = &node->leadership;
    raft_index match = 0;
    /* Guard: for an index beyond the end of this log, libraft would count all entries. */
    if (result->rejected == 0 && result->term <= raft_current_term(&node->raft) &&
        result->last_log_index > raft_last_index(&node->raft))
        return;
    if (result->rejected > 0)
        sent_entries_forget(node, message->server_id);
    if (result->rejected > 0 && result->term == leadership->term && raft_state(&node->raft) == RAFT_LEADER &&
        raft_match_index(&node->raft, message->server_id, &match) == 0 && result->last_log_index < match &&
        result->rejected >= match) {
        if (leadership->forgetful == 0) {
            say(SAY_WARN, "node %llu has lost Raft entries; another leader will send them again", message->server_id);
            leadership->forgetful = message->server_id;
            leadership->step_down_ms = monotonic_ms() + 2 * (uint64_t)node->raft.election_timeout;
        }
        /* No other node has taken over in time. libraft has no call to step down, but does so for a later term. */
        if (monotonic_ms() >= leadership->step_down_ms)
            result->term = leadership->term + 1;
    } else if (result->rejected == 0 && message->server_id == leadership->forgetful &&
               raft_match_index(&node->raft, message->server_id, &match) == 0 && result->last_log_index > match) {
        leadership->forgetful = 0;
    }
    node->receive(&node->io, message);
}

/*
 * Guard: a node that has not received its promotion refuses its vote, which the candidate may need to send it. A
 * candidate asks only its voters, so the node answers as one. A vote changes no configuration.
 */
static void receive_vote_request(struct raft_node *node, struct raft_message *message)
{
    const struct raft_configuration *members = &node->raft.configuration;
    struct raft_server *self = NULL;
    for (unsigned i = 0; i < members->n; i++) {
        if (members->servers[i].id == node->raft.id && members->servers[i].role != RAFT_VOTER &&
            raft_state(&node->raft) == RAFT_FOLLOWER)
            self = &members->servers[i];
    }
    const struct raft_server *servers = members->servers;
    int role = self != NULL ? self->role : RAFT_VOTER;
    /* Guard: only a voter's election timeout makes libraft forget a leader, and until then it refuses every vote. */
    if (self != NULL && monotonic_ms() >= node->caution.led_ms + node->raft.election_timeout)
        message->request_vote.disrupt_leader = true;
    if (self != NULL)
        self->role = RAFT_VOTER;
    node->receive(&node->io, message);
    if (self != NULL && members->servers == servers)
        self->role = role;
}

/* Guard: libraft would let a leader take the entries of a second leader, as if it were a follower. */
static bool stop_if_rivalled(struct raft_node *node, const struct raft_message *message)
{
    struct walrus_error error;
    raft_term term = raft_current_term(&node->raft);
    bool claims_term = (message->type == RAFT_APPEND_ENTRIES && message->append_entries.term == term) ||
                       (message->type == RAFT_INSTALL_SNAPSHOT && message->install_snapshot.term == term);
    if (!claims_term || raft_state(&node->raft) != RAFT_LEADER)
        return false;
    (void)service_fail(&error, WALRUS_E_DAMAGED, EBADMSG,
                       "this node and node %llu both lead in term %llu; check that no node runs twice or from a copy "
                       "of its data directory",
                       message->server_id, term);
    replica_fail(node->replica, &error);
    return true;
}

/* Guard: libraft reads its candidate's state in any role. Part of a pointer then decides if it takes the term. */
static bool is_late_vote(struct raft_node *node, const struct raft_message *message)
{
    return message->type == RAFT_REQUEST_VOTE_RESULT && raft_state(&node->raft) != RAFT_CANDIDATE;
}

void raft_receive(struct raft_node *node, struct raft_message *message, bool is_congested)
{
    if (message->type == RAFT_REQUEST_VOTE_RESULT)
        patience_note_vote(node, &message->request_vote_result);
    if (stop_if_rivalled(node, message) || is_late_vote(node, message))
        raft_receive_drop(message);
    else if (message->type == RAFT_APPEND_ENTRIES_RESULT)
        receive_result(node, message);
    else if (message->type == RAFT_INSTALL_SNAPSHOT)
        receive_install(node, message, !replica_is_stopping(node->replica));
    else if (message->type == RAFT_APPEND_ENTRIES)
        receive_entries(node, message, is_congested);
    else if (message->type == RAFT_REQUEST_VOTE)
        receive_vote_request(node, message);
    else
        node->receive(&node->io, message);
}

void raft_receive_drop(struct raft_message *message)
{
    if (message->type == RAFT_INSTALL_SNAPSHOT)
        drop_install(message);
    else if (message->type == RAFT_APPEND_ENTRIES)
        drop_entries(&message->append_entries);
}
