#include "network/cluster/raft/leader.h"

#include <inttypes.h>
#include <stdlib.h>

#include <walrus/walrus_replica.h>

#include "network/cluster/replica/applier.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/raft/laggards.h"
#include "network/cluster/raft/logged_chunks.h"
#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/raft_receive.h"
#include "service/base/clock.h"
#include "service/base/say.h"

/* Busy topics must not cause a storm of elections. */
#define ROTATION_INTERVAL_MS 300
#define PROMOTION_LAG_ENTRIES 64
#define CATCH_UP_ELECTIONS 10 /* timeouts for which a leader waits for a word from a member that is behind */

/* ---- states ---- */

#define TO(state) (1U << (state))
#define TO_NEW_TERM (TO(LEADER_NONE) | TO(LEADER_SETTLING))

/* A change of members and a transfer exclude each other, and both need an entry of the leader's own term. */
static const unsigned legal_transitions[] = {
    [LEADER_NONE] = TO(LEADER_SETTLING),
    [LEADER_SETTLING] = TO_NEW_TERM | TO(LEADER_READY),
    [LEADER_READY] = TO_NEW_TERM | TO(LEADER_CHANGING) | TO(LEADER_DRAINING),
    [LEADER_CHANGING] = TO_NEW_TERM | TO(LEADER_READY),
    [LEADER_DRAINING] = TO_NEW_TERM | TO(LEADER_READY) | TO(LEADER_TRANSFERRING),
    [LEADER_TRANSFERRING] = TO_NEW_TERM | TO(LEADER_READY),
};

static void enter(struct leadership *leadership, enum leader_state state)
{
    INVARIANT((legal_transitions[leadership->state] & TO(state)) != 0);
    leadership->state = state;
}

/* The invariants of a leadership. They hold at the end of each turn. */
static void check_leadership(struct raft_node *node)
{
    const struct leadership *leadership = &node->leadership;
    struct raft *raft = &node->raft;
    enum leader_state state = leadership->state;
    INVARIANT((state == LEADER_NONE) == (raft_state(raft) != RAFT_LEADER));
    INVARIANT(leadership->term == (state == LEADER_NONE ? 0 : raft_current_term(raft)));
    INVARIANT((state == LEADER_DRAINING) == (leadership->successor != 0));
    if (state == LEADER_NONE || state == LEADER_SETTLING || replica_is_stopping(node->replica))
        return;
    /* Until then, the log may end in a change of members that another leader has begun. */
    INVARIANT(raft_term_at(raft, raft_commit_index(raft)) == leadership->term);
    INVARIANT(state != LEADER_CHANGING || raft_transferee(raft) == 0);
    INVARIANT(state != LEADER_TRANSFERRING || raft_commit_index(raft) == raft_last_index(raft));
}

uint64_t leader_of_term(struct raft_node *node)
{
    const char *address = NULL;
    raft_id leader = 0;
    /* While it hands over, libraft names no leader, though this node still is one. */
    if (raft_state(&node->raft) == RAFT_LEADER)
        return node->raft.id;
    /* Guard: libraft still names the leader of an earlier term. */
    if (node->led_term == raft_current_term(&node->raft))
        raft_leader(&node->raft, &leader, &address);
    return leader;
}

uint64_t leader_silence_ms(const struct raft_node *node, uint64_t id)
{
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        if (node->silences[i].id == id)
            return node->silences[i].ms;
    }
    return 0;
}

static uint64_t match_index(struct raft_node *node, uint64_t id)
{
    raft_index index = 0;
    return raft_match_index(&node->raft, id, &index) == 0 ? index : 0;
}

static bool keeps_up(struct raft_node *node, uint64_t id)
{
    uint64_t match = match_index(node, id);
    return match > 0 && match + PROMOTION_LAG_ENTRIES >= raft_last_index(&node->raft) &&
           leader_silence_ms(node, id) < node->raft.election_timeout / 2;
}

static struct report report_of(struct raft_node *node, uint64_t id)
{
    pthread_mutex_lock(&node->replica->mutex);
    struct report report = *replica_report_locked(node->replica, id);
    pthread_mutex_unlock(&node->replica->mutex);
    return report;
}

/* ---- proposing ---- */

/* A proposal fails only with the leadership, and the sender then repeats its chunk in the next term. */
static void on_proposed(struct raft_apply *request, int status, void *result)
{
    (void)status, (void)result;
    free(request);
}

/*
 * Guard: libraft takes a follower for unreachable after one tick without an answer, even if it has sent it nothing.
 * Until that follower acknowledges a new entry, it gets entries only when a heartbeat is due. So one is due for the
 * first entry after a pause.
 */
static int apply_at_once(struct raft_node *node, struct raft_apply *request, const struct raft_buffer *buffer)
{
    const unsigned heartbeat_ms = node->raft.heartbeat_timeout;
    const uint64_t now_ms = monotonic_ms();
    if (now_ms >= node->leadership.proposed_ms + heartbeat_ms / 2)
        node->raft.heartbeat_timeout = 0;
    node->leadership.proposed_ms = now_ms;
    int status = raft_apply(&node->raft, request, buffer, 1, on_proposed);
    node->raft.heartbeat_timeout = heartbeat_ms;
    return status;
}

bool leader_ends_outage(const struct leadership *leadership, uint64_t now_ms)
{
    /* After the grace, an answer that had waited would have come. */
    bool is_first = !leadership->has_proposed && now_ms < leadership->resumed_ms + WALRUS_OUTAGE_GRACE_MS;
    return is_first || commit_stalls_owe_time(&leadership->stalls, now_ms);
}

/* False if the log lacks the chunk and cannot take it now. */
static bool propose(struct raft_node *node, const struct buffer *chunk)
{
    struct chunk header;
    /* An entry that no node can decode would stop them all. */
    INVARIANT(chunk_decode(chunk->bytes, chunk->length, &header));
    INVARIANT(node->leadership.state != LEADER_DRAINING && node->leadership.state != LEADER_TRANSFERRING);
    if (logged_chunks_include(node, &header))
        return true;
    uint64_t stamp_ns = clocks_next_stamp(node->replica);
    if (stamp_ns == 0)
        return false; /* the node was suspended just now */

    /* Read after the stamp, so that it includes every pause that the stamp includes. */
    const uint64_t now_ms = monotonic_ms();
    struct raft_apply *request = malloc(sizeof *request);
    struct raft_buffer buffer = {.base = raft_malloc(chunk->length), .len = chunk->length};
    int status = RAFT_NOMEM;
    if (request != NULL && buffer.base != NULL) {
        memcpy(buffer.base, chunk->bytes, chunk->length);
        chunk_stamp(buffer.base, node->raft.id, stamp_ns);
        if (leader_ends_outage(&node->leadership, now_ms))
            chunk_mark_resuming(buffer.base);
        status = apply_at_once(node, request, &buffer);
    }
    if (status == 0) {
        node->leadership.has_proposed = true;
        commit_stalls_note_chunk(&node->leadership.stalls, now_ms);
        return true;
    }
    if (request == NULL || status == RAFT_NOTLEADER || status == RAFT_NOSPACE)
        raft_free(buffer.base);
    if (status == RAFT_NOSPACE)
        replica_complain(node->replica, "cannot commit changes: a majority of the nodes has no disk space");
    free(request);
    return false;
}

static bool take_chunk(struct raft_node *node)
{
    struct leadership *leadership = &node->leadership;
    return leadership->holds_chunk || replica_next_chunk(node->replica, &leadership->chunk) ||
           outbox_next(node->replica->outbox, leadership->term, &leadership->chunk);
}

/* No sender repeats a chunk within a term, so a leader drops none. */
static void propose_all(struct raft_node *node, uint64_t now_ms)
{
    struct leadership *leadership = &node->leadership;
    if (clocks_next_stamp(node->replica) == 0 || raft_hooks_congested(node))
        return;
    /* The state machine would skip the chunk. */
    if (raft_last_index(&node->raft) < replica_state_index(node->replica))
        return;
    if (leadership->resumed_ms == 0) {
        leadership->resumed_ms = now_ms;
        commit_stalls_begin(&leadership->stalls, now_ms);
    }
    const uint64_t commit_index = raft_commit_index(&node->raft);
    const bool awaits_commit = commit_index < raft_last_index(&node->raft) || leadership->holds_chunk;
    commit_stalls_watch(&leadership->stalls, awaits_commit ? commit_index + 1 : 0,
                        node->replica->state.progress.marks[PROGRESS_APPLIER], now_ms);
    while (take_chunk(node)) {
        leadership->holds_chunk = !propose(node, &leadership->chunk);
        if (leadership->holds_chunk)
            return;
    }
}

static void on_barrier(struct raft_barrier *request, int status)
{
    struct raft_node *node = request->data;
    struct leadership *leadership = &node->leadership;
    /* libraft calls back later, so the barrier may be of an earlier term. */
    if (status == 0 && leadership->state == LEADER_SETTLING &&
        raft_term_at(&node->raft, raft_commit_index(&node->raft)) == leadership->term)
        enter(leadership, LEADER_READY);
    free(request);
}

static void submit_barrier(struct raft_node *node)
{
    struct raft_barrier *request = malloc(sizeof *request);
    if (request == NULL)
        return;
    request->data = node;
    if (raft_barrier(&node->raft, request, on_barrier) == 0)
        node->leadership.has_barrier = true;
    else
        free(request);
}

/*
 * Followers learn of a commit with the next entry or heartbeat. An empty entry tells them at once. It is needed unless
 * an entry was proposed after the commit, or one that is still on its way will need its own.
 */
static void announce_commit(struct raft_node *node, uint64_t index_before, uint64_t now_ms)
{
    struct leadership *leadership = &node->leadership;
    bool urgent = leadership->announce_at_ms == 1;
    if (raft_last_index(&node->raft) > index_before || node->raft.configuration.n == 1)
        leadership->announce_at_ms = 0;
    if (leadership->announce_at_ms == 0 || now_ms < leadership->announce_at_ms)
        return;
    leadership->announce_at_ms = 0;
    if (urgent || raft_last_index(&node->raft) == raft_commit_index(&node->raft) ||
        raft_last_index(&node->raft) <= leadership->announce_index + 1)
        submit_barrier(node);
}

/* ---- members ---- */

static void on_changed(struct raft_change *request, int status)
{
    struct raft_node *node = request->data;
    if (node->leadership.state == LEADER_CHANGING)
        enter(&node->leadership, LEADER_READY);
    if (status != 0)
        say(SAY_DEBUG, "a change of the members failed: %s", raft_strerror(status));
}

static const struct raft_server *find_server(const struct raft_node *node, uint64_t id)
{
    for (unsigned i = 0; i < node->raft.configuration.n; i++) {
        if (node->raft.configuration.servers[i].id == id)
            return &node->raft.configuration.servers[i];
    }
    return NULL;
}

static unsigned count_other_voters(const struct raft_node *node, uint64_t id)
{
    unsigned count = 0;
    for (unsigned i = 0; i < node->raft.configuration.n; i++)
        count += node->raft.configuration.servers[i].id != id && node->raft.configuration.servers[i].role == RAFT_VOTER;
    return count;
}

enum members_step { MEMBERS_STAY, MEMBERS_ADD, MEMBERS_MOVE, MEMBERS_REMOVE, MEMBERS_STAND_BY, MEMBERS_PROMOTE };

struct members_action {
    enum members_step step;
    uint64_t id;
};

/* A new member first receives the log as a standby, and votes once it keeps up. */
static struct members_action choose_promotion(struct raft_node *node)
{
    for (unsigned i = 0; i < node->raft.configuration.n; i++) {
        const struct raft_server *server = &node->raft.configuration.servers[i];
        if (server->role == RAFT_SPARE)
            return (struct members_action){MEMBERS_STAND_BY, server->id};
        if (server->role != RAFT_STANDBY || !keeps_up(node, server->id))
            continue;
        const struct report report = report_of(node, server->id);
        /* A node in doubt would raise the size of a majority, but could not be relied on to vote. */
        if (report.answers && !report.in_doubt)
            return (struct members_action){MEMBERS_PROMOTE, server->id};
    }
    return (struct members_action){MEMBERS_STAY, 0};
}

/* A request may be older than the last change, so it is checked again against the members of the log. */
static struct members_action choose_change(struct raft_node *node, const struct leader_requests *requests)
{
    const struct raft_server *added = find_server(node, requests->add_id);
    /*
     * `remove_keeps` is how many voters must remain. Only this check sees all removals in order, so it keeps two
     * requests that are each harmless from leaving too few copies together.
     */
    if (requests->remove_id != node->raft.id && find_server(node, requests->remove_id) != NULL &&
        count_other_voters(node, requests->remove_id) >= requests->remove_keeps)
        return (struct members_action){MEMBERS_REMOVE, requests->remove_id};
    if (requests->moves && added != NULL && added->id != node->raft.id &&
        strcmp(added->address, requests->add_address) != 0)
        return (struct members_action){MEMBERS_MOVE, requests->add_id};
    if (!requests->moves && requests->add_id != 0 && added == NULL && node->raft.configuration.n < MEMBERS_MAX)
        return (struct members_action){MEMBERS_ADD, requests->add_id};
    return choose_promotion(node);
}

/*
 * libraft has no call for a new address, but a change of role sends its whole configuration. The node votes again once
 * it answers at that address.
 */
static int move_member(struct raft_node *node, uint64_t id, const char *address)
{
    struct raft_server *server = (struct raft_server *)find_server(node, id);
    char *before = server->address;
    server->address = raft_malloc(strlen(address) + 1);
    int status = server->address != NULL ? 0 : RAFT_NOMEM;
    if (status == 0) {
        memcpy(server->address, address, strlen(address) + 1);
        status = raft_assign(&node->raft, &node->leadership.change, id,
                             server->role == RAFT_STANDBY ? RAFT_SPARE : RAFT_STANDBY, on_changed);
    }
    if (status != 0) {
        raft_free(server->address);
        server->address = before;
    } else {
        raft_free(before);
    }
    return status;
}

/* If libraft lacks space for a promotion after its catch-up, it keeps the request for ever and never calls back. */
static void forget_lost_change(struct raft_node *node)
{
    struct raft *raft = &node->raft;
    if (raft->legacy.change != NULL && raft->leader_state.promotee_id == 0 &&
        raft->configuration_uncommitted_index == 0) {
        raft->legacy.change = NULL;
        if (node->leadership.state == LEADER_CHANGING)
            enter(&node->leadership, LEADER_READY);
    }
}

/* Returns libraft's status. */
static int begin_change(struct raft_node *node, struct members_action action, const struct leader_requests *requests)
{
    struct raft *raft = &node->raft;
    struct raft_change *change = &node->leadership.change;
    /* Without these two, two majorities that share no voter could each elect a leader. */
    INVARIANT(raft_term_at(raft, raft_commit_index(raft)) == raft_current_term(raft));
    INVARIANT(raft_members_last_index(&node->members) <= raft_commit_index(raft));
    INVARIANT(action.id != raft->id);
    change->data = node;
    switch (action.step) {
    case MEMBERS_ADD:
        INVARIANT(raft->configuration.n < MEMBERS_MAX);
        return raft_add(raft, change, action.id, requests->add_address, on_changed);
    case MEMBERS_MOVE:
        return move_member(node, action.id, requests->add_address);
    case MEMBERS_REMOVE:
        INVARIANT(count_other_voters(node, action.id) >= requests->remove_keeps);
        return raft_remove(raft, change, action.id, on_changed);
    case MEMBERS_PROMOTE:
        INVARIANT(match_index(node, action.id) > 0);
        return raft_assign(raft, change, action.id, RAFT_VOTER, on_changed);
    default:
        return raft_assign(raft, change, action.id, RAFT_STANDBY, on_changed);
    }
}

/* Raft allows one change at a time, and only after the leader has committed an entry of its own term. */
static void change_members(struct raft_node *node)
{
    struct leadership *leadership = &node->leadership;
    struct replica *replica = node->replica;
    forget_lost_change(node);
    if (leadership->state != LEADER_READY || node->raft.configuration_uncommitted_index != 0)
        return;
    pthread_mutex_lock(&replica->mutex);
    struct leader_requests requests = replica->leader_requests;
    replica->leader_requests.remove_id = 0;
    replica->leader_requests.add_id = 0;
    pthread_mutex_unlock(&replica->mutex);
    const struct members_action action = choose_change(node, &requests);
    if (action.step != MEMBERS_STAY && begin_change(node, action, &requests) == 0)
        enter(leadership, LEADER_CHANGING);
}

/* ---- handing over ---- */

/* A catch-up ends at the newest snapshot, not at the offered one, because only then does the usual log suffice. */
static void release_laggards(struct raft_node *node)
{
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        uint64_t id = node->leadership.laggards[i];
        if (id == 0)
            continue;
        if (find_server(node, id) == NULL || match_index(node, id) >= node->snapshot_index ||
            leader_silence_ms(node, id) >= CATCH_UP_ELECTIONS * (uint64_t)node->raft.election_timeout)
            node->leadership.laggards[i] = 0;
    }
}

/* The live and fit voter with the next higher id, or else the lowest. 0 if there is none. */
static uint64_t next_voter(struct raft_node *node)
{
    uint64_t best = 0;
    for (unsigned i = 0; i < node->raft.configuration.n; i++) {
        const struct raft_server *server = &node->raft.configuration.servers[i];
        const struct report report = report_of(node, server->id);
        if (server->id == node->raft.id || server->role != RAFT_VOTER || !keeps_up(node, server->id) ||
            server->id == node->leadership.forgetful || report.is_unfit || report.in_doubt)
            continue;
        if (best == 0 || server->id - node->raft.id < best - node->raft.id) /* unsigned: lower ids come last */
            best = server->id;
    }
    return best;
}

/*
 * A member can use a snapshot only in the term of the offer, and only this leader keeps the entries after it. So a
 * rotation would make it begin again. A member that has acknowledged nothing yet may be about to get an offer.
 */
static bool awaits_member(struct raft_node *node, uint64_t now_ms)
{
    if (laggards_exist(node))
        return true;
    if (now_ms >= node->leadership.since_ms + CATCH_UP_ELECTIONS * (uint64_t)node->raft.election_timeout)
        return false;
    for (unsigned i = 0; i < node->raft.configuration.n; i++) {
        uint64_t id = node->raft.configuration.servers[i].id;
        if (id != node->raft.id && match_index(node, id) == 0 && report_of(node, id).answers)
            return true;
    }
    return false;
}

static void choose_successor(struct raft_node *node, uint64_t now_ms)
{
    struct leadership *leadership = &node->leadership;
    struct replica *replica = node->replica;
    bool should_go = leadership->forgetful != 0 || health_is_unfit(replica);
    bool may_rotate = !awaits_member(node, now_ms);
    pthread_mutex_lock(&replica->mutex);
    uint64_t wanted = replica->leader_requests.transfer_id;
    if (wanted == 0 && ((replica->leader_requests.rotate && may_rotate) || should_go) &&
        now_ms >= leadership->since_ms + ROTATION_INTERVAL_MS)
        wanted = ANY_VOTER;
    if (wanted != 0) {
        replica->leader_requests.transfer_id = 0;
        replica->leader_requests.rotate = false;
    }
    pthread_mutex_unlock(&replica->mutex);
    leadership->successor = wanted == ANY_VOTER ? next_voter(node) : wanted;
    leadership->drain_until_ms = now_ms + node->raft.election_timeout / 2;
    if (leadership->successor != 0)
        enter(leadership, LEADER_DRAINING);
}

static void on_transferred(struct raft_transfer *request)
{
    struct raft_node *node = request->data;
    if (node->leadership.state == LEADER_TRANSFERRING)
        enter(&node->leadership, LEADER_READY);
    node->leadership.since_ms = monotonic_ms();
}

/* A transfer with writes in flight mostly fails, so they are held until the successor has every entry. */
static void hand_over(struct raft_node *node, uint64_t now_ms)
{
    struct leadership *leadership = &node->leadership;
    uint64_t last = raft_last_index(&node->raft);
    bool drained = match_index(node, leadership->successor) == last && raft_commit_index(&node->raft) == last;
    bool transfers = false;
    if (!drained && now_ms < leadership->drain_until_ms)
        return;
    if (drained) {
        say(SAY_DEBUG, "handing the leadership to node %" PRIu64, leadership->successor);
        leadership->transfer.data = node;
        transfers = raft_transfer(&node->raft, &leadership->transfer, leadership->successor, on_transferred) == 0;
    }
    leadership->successor = 0;
    leadership->since_ms = now_ms;
    enter(leadership, transfers ? LEADER_TRANSFERRING : LEADER_READY);
}

/* ---- each turn ---- */

static void begin_term(struct raft_node *node, uint64_t term, uint64_t now_ms)
{
    struct leadership *leadership = &node->leadership;
    INVARIANT(term == 0 || term > leadership->term);
    leadership->term = term;
    leadership->since_ms = now_ms;
    enter(leadership, term != 0 ? LEADER_SETTLING : LEADER_NONE);
    leadership->successor = 0;
    leadership->forgetful = 0;
    memset(leadership->laggards, 0, sizeof leadership->laggards);
    leadership->has_barrier = false;
    leadership->holds_chunk = false;
    leadership->resumed_ms = 0;
    leadership->has_proposed = false;
    pthread_mutex_lock(&node->replica->mutex);
    node->replica->leader_requests = (struct leader_requests){0};
    pthread_mutex_unlock(&node->replica->mutex);
}

static uint64_t lead(struct raft_node *node, uint64_t now_ms)
{
    struct leadership *leadership = &node->leadership;
    release_laggards(node);
    if (leadership->state == LEADER_READY)
        choose_successor(node, now_ms);
    if (leadership->state == LEADER_DRAINING)
        hand_over(node, now_ms);
    if (leadership->state == LEADER_DRAINING || leadership->state == LEADER_TRANSFERRING)
        return UINT64_MAX;
    uint64_t index_before = raft_last_index(&node->raft);
    /* After a recovery the state can be ahead of the Raft log, and the state machine would skip those indexes. */
    for (uint64_t index = index_before; index < replica_state_index(node->replica); index++)
        submit_barrier(node);
    if (leadership->state == LEADER_SETTLING && !leadership->has_barrier)
        submit_barrier(node);
    propose_all(node, now_ms);
    change_members(node);
    announce_commit(node, index_before, now_ms);
    return leadership->announce_at_ms != 0 ? leadership->announce_at_ms - now_ms : UINT64_MAX;
}

/* A node may lead only while these marks change. */
static void mark_progress(struct raft_node *node, uint64_t now_ms)
{
    struct replica_progress *progress = &node->replica->state.progress;
    uint64_t stored_index = node->raft.last_stored;
    progress->marks[PROGRESS_LOOP] = now_ms;
    progress->marks[PROGRESS_RAFT_LOG] = stored_index < raft_last_index(&node->raft) ? stored_index + 1 : 0;
}

uint64_t leader_work(struct raft_node *node, uint64_t now_ms)
{
    struct leadership *leadership = &node->leadership;
    uint64_t term = raft_state(&node->raft) == RAFT_LEADER ? raft_current_term(&node->raft) : 0;
    uint64_t next_ms = UINT64_MAX;
    if (term != leadership->term)
        begin_term(node, term, now_ms);
    if (leadership->state != LEADER_NONE)
        next_ms = lead(node, now_ms);
    /* The senders repeat their chunks to the next leader. */
    while (leadership->state == LEADER_NONE && replica_next_chunk(node->replica, &leadership->chunk)) {
    }
    check_leadership(node);
    mark_progress(node, now_ms);
    return next_ms;
}
