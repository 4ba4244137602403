#include "service/cluster/votes.h"

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/cluster/takeover.h"
#include "service/node/health.h"

/* In election timeouts. */
#define CAUTION_TIMEOUTS 5
#define UNFIT_TIMEOUTS 4

void votes_testify(struct raft_node *node)
{
    const struct raft *raft = &node->raft;
    witness_note(&node->witness, (struct testimony){raft->last_stored, raft->current_term, raft->voted_for});
}

static bool may_support(struct raft_node *node, uint64_t candidate, uint64_t last_term, uint64_t last_index)
{
    struct shard *shard = node->shard;
    const struct roster *roster = &shard->identity.roster;
    uint64_t running_ms = monotonic_ms() - node->caution.started_ms;
    bool in_doubt = shard->in_doubt;
    bool supports = true;
    if (!takeover_accepts_log(node, last_term))
        return false;
    if (!in_doubt && (node->caution.has_caught_up || running_ms > CAUTION_TIMEOUTS * shard->config.election_timeout_ms))
        return true;
    pthread_mutex_lock(&shard->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = shard_report_locked(shard, member->id);
        if (!member->is_voter || member->id == candidate || member->id == shard->config.node_id)
            continue;
        if (report->answers && report->level >= LEVEL_DIGESTS)
            supports &=
                report->last_term < last_term || (report->last_term == last_term && report->last_index <= last_index);
        else
            supports &= !in_doubt && (report->is_asked || running_ms > shard->config.election_timeout_ms);
    }
    pthread_mutex_unlock(&shard->mutex);
    return supports;
}

/* An unfit node stands only if no other has won for long, as when it alone has the newest entries. */
static bool may_stand(struct raft_node *node)
{
    struct shard *shard = node->shard;
    if (health_is_unfit(shard) &&
        monotonic_ms() < node->caution.led_ms + UNFIT_TIMEOUTS * shard->config.election_timeout_ms)
        return false;
    return may_support(node, shard->config.node_id, node->last_term, raft_last_index(&node->raft));
}

bool votes_admit(struct raft_node *node, const struct raft_message *message)
{
    const struct raft_request_vote *request = &message->request_vote;
    if (takeover_is_frozen(node) || (node->shard->in_doubt && !node->caution.knows_term))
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

/* A founder that receives the log again is at first its only member, and could elect itself without a message. */
void votes_before_tick(struct raft_node *node)
{
    struct shard *shard = node->shard;
    struct raft *raft = &node->raft;
    unsigned voters = 0;
    if (raft_state(raft) == RAFT_FOLLOWER && !takeover_accepts_log(node, node->last_term))
        raft->election_timer_start = node->io.time(&node->io);
    if (!shard->in_doubt || raft_state(raft) != RAFT_FOLLOWER)
        return;
    for (unsigned i = 0; i < raft->configuration.n; i++)
        voters += raft->configuration.servers[i].role == RAFT_VOTER;
    pthread_mutex_lock(&shard->mutex);
    if (voters == 1 && roster_voters(&shard->identity.roster) > 1)
        raft->election_timer_start = node->io.time(&node->io);
    pthread_mutex_unlock(&shard->mutex);
}

/* Every majority that this node was part of shares a member with the voters that have answered. */
static bool find_highest_term(struct shard *shard, uint64_t *term)
{
    const struct roster *roster = &shard->identity.roster;
    unsigned sound = 0;
    bool all_answer = true;
    pthread_mutex_lock(&shard->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct report *report = shard_report_locked(shard, roster->members[i].id);
        if (!roster->members[i].is_voter || roster->members[i].id == shard->config.node_id)
            continue;
        all_answer &= report->answers;
        sound += report->answers && !report->in_doubt;
        *term = report->term > *term ? report->term : *term;
    }
    unsigned voters = roster_voters(roster);
    pthread_mutex_unlock(&shard->mutex);
    return all_answer || sound > voters - (voters / 2 + 1);
}

/* A vote for itself is how a node abstains for good. */
static void abstain(struct raft_node *node)
{
    struct raft *raft = &node->raft;
    uint64_t term = raft->current_term;
    if (!find_highest_term(node->shard, &term))
        return;
    if (raft_state(raft) != RAFT_LEADER && term > 0 && (term > raft->current_term || raft->voted_for == 0)) {
        if (node->io.set_term(&node->io, term) != 0 || node->io.set_vote(&node->io, raft->id) != 0)
            return;
        raft->current_term = term;
        raft->voted_for = raft->id;
    }
    node->caution.knows_term = true;
}

/* This run's first command came after everything that the node can have acknowledged before. */
static void note_catching_up(struct raft_node *node)
{
    struct shard *shard = node->shard;
    struct caution *caution = &node->caution;
    if (caution->begun_index == 0 && outbox_has_begun(shard->outbox))
        caution->begun_index =
            raft_last_applied(&node->raft) > shard->stored_index ? raft_last_applied(&node->raft) : shard->stored_index;
    caution->has_caught_up = caution->begun_index != 0 && node->raft.last_stored >= caution->begun_index &&
                             raft_commit_index(&node->raft) >= caution->begun_index;
}

void votes_work(struct raft_node *node, uint64_t now_ms)
{
    struct shard *shard = node->shard;
    votes_testify(node);
    if (raft_state(&node->raft) == RAFT_LEADER)
        node->caution.led_ms = now_ms;
    if (!node->caution.has_caught_up)
        note_catching_up(node);
    if (shard->in_doubt && !node->caution.knows_term && !takeover_is_frozen(node))
        abstain(node);
    if (shard->in_doubt && node->caution.has_caught_up) {
        shard->in_doubt = false;
        say(SAY_INFO, "this node has caught up, and can vote");
    }
}
