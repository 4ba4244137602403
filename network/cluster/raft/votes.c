#include "network/cluster/raft/votes.h"

#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/raft/takeover.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/identity_store.h"
#include "network/cluster/replica/majority.h"

/* In election timeouts. */
#define CAUTION_TIMEOUTS 5
#define UNFIT_TIMEOUTS 4
#define LEADERLESS_TIMEOUTS 10

void votes_store_position(struct raft_node *node)
{
    const struct raft *raft = &node->raft;
    struct witness *witness = &node->witness;
    struct raft_position stored = witness->stored;
    RAFT_INVARIANT(node, raft->current_term >= stored.term);
    RAFT_INVARIANT(node, raft->current_term > stored.term || stored.vote == 0 || stored.vote == raft->voted_for);
    stored.last_index = raft->last_stored;
    /* libraft can begin a snapshot before it stores a new term or vote. */
    stored.term = node->replica->term;
    stored.vote = node->stored_vote;
    stored.group_id = node->replica->group_id;
    memcpy(stored.landmarks, witness->landmarks, sizeof stored.landmarks);
    witness->is_current = true;
    witness_note(witness, stored);
}

void votes_before_append(struct raft_node *node, const struct raft_entry entries[], unsigned count)
{
    struct witness *witness = &node->witness;
    for (unsigned i = 0; i < count; i++) {
        struct chunk chunk;
        if (entries[i].type != RAFT_COMMAND || !chunk_decode(entries[i].buf.base, entries[i].buf.len, &chunk))
            continue;
        /* A segment that begins with a stamp that goes back looks like a leftover, unless a landmark is in it. */
        bool goes_back = chunk.time_ns < witness->landmarks[LANDMARK_LAST].stamp_ns;
        witness->landmarks[LANDMARK_LAST] = (struct landmark){node->append_index + i, chunk.time_ns};
        if (goes_back || witness->renews_landmarks || witness->landmarks[LANDMARK_FIRST].index == 0)
            witness->landmarks[LANDMARK_FIRST] = witness->landmarks[LANDMARK_LAST];
        witness->renews_landmarks = false;
        if (goes_back)
            votes_store_position(node);
    }
}

/* The next start would drop a log that has another entry at a landmark's index, so those landmarks go first. */
void votes_before_truncation(struct raft_node *node, uint64_t index)
{
    for (size_t i = 0; i < LANDMARKS; i++) {
        if (node->witness.landmarks[i].index >= index)
            node->witness.landmarks[i] = (struct landmark){0};
    }
    votes_store_position(node);
}

void votes_before_snapshot(struct raft_node *node, uint64_t index, bool replaces_log)
{
    struct witness *witness = &node->witness;
    /* The stamps stay, because they show that a segment of the replaced log is old. */
    for (size_t i = 0; replaces_log && i < LANDMARKS; i++)
        witness->landmarks[i].index = 0;
    witness->renews_landmarks = true;
    votes_store_position(node);
    /* The next start takes a snapshot at or above the limit for one of another log, so the limit rises first. */
    struct raft_position stored = witness->stored;
    stored.snapshot_limit = index >= stored.snapshot_limit ? index + 1 : stored.snapshot_limit;
    witness_note(witness, stored);
}

/* Raft's order of logs: the later last term wins, and then the higher last index. */
static bool has_no_better_log(const struct report *report, uint64_t last_term, uint64_t last_index)
{
    if (report->last_term != last_term)
        return report->last_term < last_term;
    return report->last_index <= last_index;
}

/*
 * Whether a candidate whose log ends at this term and index may get this node's vote. libraft still makes its own
 * check.
 *
 * libraft compares the candidate's log only with this node's. That protects committed entries only if this node still
 * has all that it has acknowledged. Otherwise it could help to elect a leader that lacks a committed entry, and that
 * leader would erase the entry on the other nodes. So such a node also compares the candidate with the other voters.
 */
static bool may_support(struct raft_node *node, uint64_t candidate, uint64_t last_term, uint64_t last_index)
{
    struct replica *replica = node->replica;
    const struct roster *roster = &replica->identity.roster;
    uint64_t running_ms = monotonic_ms() - node->caution.started_ms;
    bool in_doubt = replica_in_doubt(replica);
    bool supports = true;
    if (!takeover_accepts_log(node, last_term))
        return false;
    /*
     * If no file shows a loss, the comparison only guards against a restore that has left no trace. It ends when the
     * node has caught up, or after a few timeouts, so that a voter which has the best log but cannot win blocks no
     * election.
     */
    bool is_trusted = replica->state.vote == VOTE_TRUSTED;
    bool has_waited = running_ms > CAUTION_TIMEOUTS * replica->config.election_timeout_ms;
    if (!in_doubt && (is_trusted || has_waited))
        return true;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = replica_report_locked(replica, member->id);
        if (!member->is_voter || member->id == candidate || member->id == replica->config.node_id)
            continue;
        if (report->answers) {
            supports &= has_no_better_log(report, last_term, last_index);
            continue;
        }
        /*
         * This voter is silent. It may have the last copy of an entry that this node has
         * lost, so a node in doubt must wait for it. Any other node waits only for its first status call to end, and at
         * most one timeout, because the cluster must be able to elect a leader while a voter is down.
         */
        supports &= !in_doubt && (report->is_asked || running_ms > replica->config.election_timeout_ms);
    }
    pthread_mutex_unlock(&replica->mutex);
    return supports;
}

/*
 * Whether a node in doubt has to stand for election. A win ends its doubt without a leader that brings it up to date,
 * so it leaves the election to the sound voters if they are a majority, or if one of them has an equal log.
 */
static bool is_needed(struct raft_node *node)
{
    struct replica *replica = node->replica;
    const struct roster *roster = &replica->identity.roster;
    unsigned sound = 0;
    bool has_equal = false;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct report *report = replica_report_locked(replica, roster->members[i].id);
        if (!roster->members[i].is_voter || !report->answers || report->in_doubt)
            continue;
        sound++;
        has_equal |= report->last_term == node->last_term && report->last_index == raft_last_index(&node->raft);
    }
    bool is_minority = 2 * sound <= roster_voters(roster);
    pthread_mutex_unlock(&replica->mutex);
    return is_minority && !has_equal;
}

/* An unfit node stands only if no other has won for long, as when it alone has the newest entries. */
static bool may_stand(struct raft_node *node)
{
    struct replica *replica = node->replica;
    if (health_is_unfit(replica) &&
        monotonic_ms() < node->caution.led_ms + UNFIT_TIMEOUTS * replica->config.election_timeout_ms)
        return false;
    if (replica_in_doubt(replica) && !is_needed(node))
        return false;
    return may_support(node, replica->config.node_id, node->last_term, raft_last_index(&node->raft));
}

bool votes_admit(struct raft_node *node, const struct raft_message *message)
{
    const struct raft_request_vote *request = &message->request_vote;
    /* The voters that this node does not know may need it to elect a leader, so the monitor asks a candidate too. */
    if (message->type == RAFT_REQUEST_VOTE && majority_is_unknown(node->replica))
        replica_note_leader(node->replica, message->server_id, message->server_address);
    /*
     * A frozen log must not change while a recovery compares it with others. A node in doubt may have forgotten its
     * term and vote. Until it has abstained, it could vote twice in one term, or acknowledge the entries of a deposed
     * leader.
     */
    if (takeover_is_frozen(node) || node->replica->state.vote == VOTE_IN_DOUBT)
        return false;
    if (message->type == RAFT_REQUEST_VOTE)
        return may_support(node, request->candidate_id, request->last_log_term, request->last_log_index);
    /* Without the results, a candidate never gets past its pre-vote. */
    if (message->type == RAFT_REQUEST_VOTE_RESULT || message->type == RAFT_TIMEOUT_NOW)
        return may_stand(node);
    if (message->type == RAFT_APPEND_ENTRIES)
        node->caution.led_ms = monotonic_ms();
    return true;
}

static unsigned count_voters(const struct raft *raft)
{
    unsigned voters = 0;
    for (unsigned i = 0; i < raft->configuration.n; i++)
        voters += raft->configuration.servers[i].role == RAFT_VOTER;
    return voters;
}

static bool is_only_voter_locked(const struct replica *replica)
{
    const struct roster_member *self = roster_find(&replica->identity.roster, replica->config.node_id);
    return self != NULL && self->is_voter && roster_voters(&replica->identity.roster) == 1;
}

/* Whether the Raft log has this node as its only voter, although the roster is later and has another one. */
static bool has_lost_promotion_locked(const struct raft_node *node)
{
    const struct replica *replica = node->replica;
    const struct member *self = view_member(&replica->view, replica->config.node_id);
    return self != NULL && self->is_voter && count_voters(&node->raft) == 1 && !is_only_voter_locked(replica) &&
           replica->identity.roster.index > replica->view.members_index;
}

/*
 * Whether the member may have entries that this node lacks. Its Raft log alone does not show that: a member in doubt
 * may have lost its log, and its state can include entries that its log does not have.
 */
static bool may_have_more(struct raft_node *node, const struct report *report)
{
    const uint64_t last_index = raft_last_index(&node->raft);
    if (!report->answers || report->in_doubt)
        return true;
    return report->state_index > last_index || !has_no_better_log(report, node->last_term, last_index);
}

/* A member of the roster that may have entries which this node lacks, or NULL. */
static const struct roster_member *find_rival_locked(struct raft_node *node)
{
    const struct replica *replica = node->replica;
    const struct roster *roster = &replica->identity.roster;
    for (unsigned i = 0; i < roster->count; i++) {
        const struct report *report = replica_report_locked(replica, roster->members[i].id);
        if (roster->members[i].id == replica->config.node_id)
            continue;
        if (may_have_more(node, report))
            return &roster->members[i];
    }
    return NULL;
}

/*
 * A roster also has a change that is not committed. If no member has a better log than this node, no log has the
 * promotion. The standby then never stands, so this node must lead as the only voter that it still is.
 */
static bool may_lead_alone_locked(struct raft_node *node)
{
    return is_only_voter_locked(node->replica) || (has_lost_promotion_locked(node) && find_rival_locked(node) == NULL);
}

/* The only voter leads without raising its term, so the term must be one in which no other node can lead. */
static bool has_own_term(const struct raft_node *node)
{
    return node->caution.own_term != 0 && node->caution.own_term == node->raft.current_term;
}

/*
 * The log of a node in doubt may be from a time when it was the only voter, while the cluster has other voters by now.
 * Leading would then start a second history.
 */
bool votes_allow_lead_at_start(struct raft_node *node)
{
    return !replica_in_doubt(node->replica);
}

/*
 * The only voter of a log elects itself without a message, so votes_admit() cannot stop it. Restarting its election
 * timer does. That is needed if a recovery has frozen or replaced its log or its group, or if it is in doubt and has
 * not heard from its standbys.
 */
void votes_before_tick(struct raft_node *node)
{
    struct replica *replica = node->replica;
    struct raft *raft = &node->raft;
    if (raft_state(raft) == RAFT_FOLLOWER && !takeover_accepts_log(node, node->last_term))
        raft->election_timer_start = node->io.time(&node->io);
    if (!replica_in_doubt(replica) || raft_state(raft) != RAFT_FOLLOWER || count_voters(raft) != 1)
        return;
    pthread_mutex_lock(&replica->mutex);
    if (!has_own_term(node) || !may_lead_alone_locked(node))
        raft->election_timer_start = node->io.time(&node->io);
    pthread_mutex_unlock(&replica->mutex);
}

/*
 * Each standby may have become a voter, so all must answer. The monitor takes a later roster before it keeps the
 * report. The term is a new one, because a standby may have entries of the last one that this node has lost.
 */
static bool find_own_term(struct raft_node *node, uint64_t *term)
{
    struct replica *replica = node->replica;
    const struct roster *roster = &replica->identity.roster;
    uint64_t silent_id = 0;
    pthread_mutex_lock(&replica->mutex);
    bool is_current = may_lead_alone_locked(node) && roster->index >= replica->view.members_index;
    for (unsigned i = 0; i < roster->count; i++) {
        const struct report *report = replica_report_locked(replica, roster->members[i].id);
        if (roster->members[i].id == replica->config.node_id)
            continue;
        is_current &= report->answers;
        silent_id = report->is_asked && !report->answers ? report->id : silent_id;
        *term = report->term > *term ? report->term : *term;
    }
    pthread_mutex_unlock(&replica->mutex);
    if (silent_id != 0)
        replica_complain(replica,
                         "waiting for node %" PRIu64 ", which may have become a voter; if it is lost, run 'walrus "
                         "cluster recover'",
                         silent_id);
    ++*term;
    return is_current;
}

/*
 * Finds the highest term in which this node may have voted for a leader or acknowledged its entries. Returns false
 * until enough voters have answered.
 *
 * A majority knew each such term. So the answers suffice if every majority that includes this node also includes a
 * voter that has answered. A voter in doubt does not count, because it may have forgotten the term too. If all voters
 * answer, nobody is left to ask.
 */
static bool find_highest_term(struct replica *replica, uint64_t *term)
{
    const struct roster *roster = &replica->identity.roster;
    unsigned sound = 0;
    bool all_answer = true;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct report *report = replica_report_locked(replica, roster->members[i].id);
        if (!roster->members[i].is_voter || roster->members[i].id == replica->config.node_id)
            continue;
        all_answer &= report->answers;
        sound += report->answers && !report->in_doubt;
        *term = report->term > *term ? report->term : *term;
    }
    unsigned voters = roster_voters(roster);
    pthread_mutex_unlock(&replica->mutex);
    return all_answer || sound > voters - (voters / 2 + 1);
}

/*
 * A node in doubt does not know for whom it has voted. So it stores a vote for itself in the highest term, and then
 * cannot give a second vote in that term or an earlier one.
 *
 * A leader that falls into doubt takes no message from its followers meanwhile, so it commits nothing and steps down.
 */
static void abstain(struct raft_node *node)
{
    struct raft *raft = &node->raft;
    uint64_t term = raft->current_term;
    if (raft_state(raft) != RAFT_LEADER && majority_is_unknown(node->replica))
        return;
    pthread_mutex_lock(&node->replica->mutex);
    bool wants_own_term = raft_state(raft) != RAFT_LEADER && may_lead_alone_locked(node);
    pthread_mutex_unlock(&node->replica->mutex);
    if (raft_state(raft) == RAFT_LEADER && count_voters(raft) > 1)
        return;
    if (wants_own_term ? !find_own_term(node, &term) : !find_highest_term(node->replica, &term))
        return;
    if (raft_state(raft) != RAFT_LEADER && term > 0 && (term > raft->current_term || raft->voted_for == 0)) {
        if (node->io.set_term(&node->io, term) != 0 || node->io.set_vote(&node->io, raft->id) != 0)
            return;
        raft->current_term = term;
        raft->voted_for = raft->id;
    }
    /* From here on the node takes Raft messages, so it must have no vote left in any term that it may have voted in. */
    INVARIANT(raft->current_term >= term || raft_state(raft) == RAFT_LEADER);
    RAFT_INVARIANT(node, raft->current_term == 0 || node->stored_vote != 0 || raft_state(raft) == RAFT_LEADER);
    node->caution.own_term = wants_own_term ? term : 0;
    (void)replica_note(node->replica, VOTE_TERM_KNOWN);
}

/*
 * For a node in doubt. Usually the promoted node has the entry, stands, and sends it again. If no log has it, this node
 * needs a term of its own, even if it has abstained before its last peer answered. Otherwise the operator must decide.
 * An only voter also needs a new term if a message has ended the one that it had taken.
 */
static void check_own_term(struct raft_node *node, uint64_t now_ms)
{
    struct replica *replica = node->replica;
    pthread_mutex_lock(&replica->mutex);
    bool is_follower = raft_state(&node->raft) == RAFT_FOLLOWER;
    bool is_lost = is_follower && has_lost_promotion_locked(node);
    bool needs_term = is_follower && (is_lost || node->caution.own_term != 0) && may_lead_alone_locked(node);
    const struct roster_member *rival = is_lost ? find_rival_locked(node) : NULL;
    uint64_t rival_id = rival != NULL ? rival->id : 0;
    pthread_mutex_unlock(&replica->mutex);
    if (needs_term && !has_own_term(node))
        abstain(node);
    if (rival_id != 0 && now_ms >= node->caution.led_ms + LEADERLESS_TIMEOUTS * replica->config.election_timeout_ms)
        replica_complain(replica,
                         "this node has lost the Raft entry that added a voter, and waits for node %" PRIu64
                         ", which may have more entries; if no leader is elected, run 'walrus cluster recover'",
                         rival_id);
}

/*
 * The first command of this run was committed after every entry that an earlier run can have helped to commit. A log
 * that has stored this command therefore has all those entries again.
 */
static bool has_caught_up(struct raft_node *node)
{
    struct replica *replica = node->replica;
    struct caution *caution = &node->caution;
    if (caution->begun_index == 0 && outbox_has_begun(replica->outbox)) {
        /* The command came with an entry or with a peer's image, whose index is set before the outbox hears of it. */
        const uint64_t state_index = replica_state_index(replica);
        const uint64_t last_applied = raft_last_applied(&node->raft);
        caution->begun_index = last_applied > state_index ? last_applied : state_index;
    }
    return caution->begun_index != 0 && node->raft.last_stored >= caution->begun_index &&
           raft_commit_index(&node->raft) >= caution->begun_index;
}

/* A new node learns the id with its first image. */
static void note_log_id(struct raft_node *node)
{
    struct raft_position stored = node->witness.stored;
    stored.log_id = replica_log_id(node->replica);
    witness_note(&node->witness, stored);
}

/* Stored at once, so that a kill does not take the vote away again. The monitor repeats a store that fails. */
static void end_doubt(struct raft_node *node, enum replica_event event, const char *why)
{
    struct replica *replica = node->replica;
    INVARIANT(event != VOTE_WON || raft_state(&node->raft) == RAFT_LEADER);
    INVARIANT(event != VOTE_CAUGHT_UP || outbox_has_begun(replica->outbox));
    INVARIANT(event != VOTE_CAUGHT_UP || node->witness.stored.last_index >= node->caution.begun_index);
    bool was_in_doubt = replica_in_doubt(replica);
    if (!replica_note(replica, event) || !was_in_doubt)
        return;
    (void)replica_store_identity(replica, NULL);
    say(SAY_INFO, "this node %s, and can vote", why);
}

/*
 * A copy has also taken the entries after its image from one peer, the leader. An earlier digest among them would
 * confirm it without covering the rest.
 */
static void extend_copy(struct replica *replica)
{
    const uint64_t applied_index = replica->machine.applied_index;
    pthread_mutex_lock(&replica->mutex);
    if (replica->identity.copied_index != 0 && replica->identity.copied_index < applied_index)
        replica->identity.copied_index = applied_index;
    pthread_mutex_unlock(&replica->mutex);
}

void votes_work(struct raft_node *node, uint64_t now_ms)
{
    struct replica *replica = node->replica;
    votes_store_position(node);
    if (node->witness.stored.log_id == 0)
        note_log_id(node);
    if (raft_state(&node->raft) == RAFT_LEADER)
        node->caution.led_ms = now_ms;
    if (replica->state.vote == VOTE_IN_DOUBT && !takeover_is_frozen(node))
        abstain(node);
    if (replica_in_doubt(replica) && !takeover_is_frozen(node))
        check_own_term(node, now_ms);
    /* It has won only because all voters answered and none had a better log, so there is nothing to catch up with. */
    if (replica->state.vote == VOTE_CATCHING_UP && raft_state(&node->raft) == RAFT_LEADER)
        end_doubt(node, VOTE_WON, "has the best Raft log of all voters");
    if (replica->state.vote != VOTE_TRUSTED && has_caught_up(node)) {
        extend_copy(replica);
        end_doubt(node, VOTE_CAUGHT_UP, "has caught up");
    }
}
