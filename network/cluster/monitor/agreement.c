#include "network/cluster/monitor/agreement.h"

#include <inttypes.h>

#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/majority.h"

struct difference {
    uint64_t peer; /* 0: there is none */
    uint64_t index;
    bool is_disputed;
};

/* NULL if there is none with this index. */
static const struct digest *find_digest(const struct digest digests[DIGESTS_KEPT], uint64_t index)
{
    for (unsigned i = 0; index != 0 && i < DIGESTS_KEPT; i++) {
        if (digests[i].index == index)
            return &digests[i];
    }
    return NULL;
}

static bool has_digest(const struct report *report, struct digest digest)
{
    const struct digest *theirs = find_digest(report->digests, digest.index);
    return theirs != NULL && theirs->sum == digest.sum;
}

/* Whether the other voters that have this digest are a majority. */
static bool has_majority_locked(struct replica *replica, struct digest digest)
{
    struct majority majority = majority_of_roster(MAJORITY_ON_DATA, &replica->identity.roster);
    for (const struct report *report = replica->reports; report < replica->reports + MEMBERS_MAX; report++) {
        if (has_digest(report, digest))
            majority_add(&majority, report->id, report);
    }
    return majority_confirms(&majority);
}

static bool is_unanimous_locked(struct replica *replica, struct digest digest)
{
    const struct roster *roster = &replica->identity.roster;
    for (const struct roster_member *member = roster->members; member < roster->members + roster->count; member++) {
        if (member->is_voter && member->id != replica->config.node_id &&
            !has_digest(replica_report_locked(replica, member->id), digest))
            return false;
    }
    return true;
}

static void confirm_copy_locked(struct replica *replica, const struct digest own[DIGESTS_KEPT])
{
    struct identity *identity = &replica->identity;
    /* Until the node has caught up, it is still copying; see extend_copy() in votes.c. */
    if (replica->state.vote != VOTE_TRUSTED)
        return;
    for (unsigned i = 0; identity->copied_index != 0 && i < DIGESTS_KEPT && own[i].index > identity->copied_index;
         i++) {
        if (has_majority_locked(replica, own[i]) || is_unanimous_locked(replica, own[i]))
            identity->copied_index = 0;
    }
}

/* The index of a digest in which a majority differs from this node, or 0. */
static uint64_t find_outvoted_locked(struct replica *replica, const struct digest own[DIGESTS_KEPT])
{
    for (unsigned i = 0; i < MEMBERS_MAX * DIGESTS_KEPT; i++) {
        const struct digest theirs = replica->reports[i / DIGESTS_KEPT].digests[i % DIGESTS_KEPT];
        const struct digest *ours = find_digest(own, theirs.index);
        if (ours != NULL && ours->index > replica->repair.diverged_index && ours->sum != theirs.sum &&
            has_majority_locked(replica, theirs))
            return theirs.index;
    }
    return 0;
}

/* Compares the newest digest that both have. Returns its index if they differ in it, or else 0. */
static uint64_t compare(const struct digest own[DIGESTS_KEPT], const struct report *report)
{
    for (unsigned i = 0; i < DIGESTS_KEPT; i++) {
        const struct digest *theirs = find_digest(report->digests, own[i].index);
        if (theirs != NULL)
            return theirs->sum != own[i].sum ? own[i].index : 0;
    }
    return 0;
}

/* A voter that answers counts for this node until a digest shows otherwise, so that a slow one raises no dispute. */
static struct difference find_difference_locked(struct replica *replica, const struct digest own[DIGESTS_KEPT])
{
    const struct roster *roster = &replica->identity.roster;
    struct difference found = {0};
    struct majority agreeing = majority_of_roster(MAJORITY_ON_DATA, roster);
    majority_add_self_locked(&agreeing, replica);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = replica_report_locked(replica, member->id);
        uint64_t index = report->answers ? compare(own, report) : 0;
        if (index != 0)
            found = (struct difference){.peer = member->id, .index = index};
        else if (report->answers)
            majority_add(&agreeing, member->id, report);
    }
    found.is_disputed = found.peer != 0 && !majority_confirms(&agreeing);
    return found;
}

void agreement_check(struct replica *replica)
{
    struct repair_state *repair = &replica->repair;
    struct digest own[DIGESTS_KEPT];
    machine_final_digests(&replica->machine, own);
    /* Both searches take the first digest for the newest. */
    for (unsigned i = 1; i < DIGESTS_KEPT; i++)
        INVARIANT(own[i].index <= own[i - 1].index);
    pthread_mutex_lock(&replica->mutex);
    confirm_copy_locked(replica, own);
    uint64_t outvoted_index = find_outvoted_locked(replica, own);
    if (outvoted_index != 0) {
        /* The node gives up all its blocks now. Two majorities with different digests cannot exist. */
        INVARIANT(!has_majority_locked(replica, *find_digest(own, outvoted_index)));
        INVARIANT(outvoted_index > repair->diverged_index);
        repair->diverged_index = own[0].index;
    }
    /* The digests of a state that is being replaced say nothing more. */
    const struct difference found =
        own[0].index > repair->diverged_index ? find_difference_locked(replica, own) : (struct difference){0};
    bool is_new = found.is_disputed ? !repair->is_disputed : found.peer != 0 && !repair->sees_difference;
    repair->sees_difference = found.peer != 0;
    repair->is_disputed = found.is_disputed;
    pthread_mutex_unlock(&replica->mutex);
    if (outvoted_index != 0)
        health_report_divergence(replica, outvoted_index);
    else if (is_new)
        say(found.is_disputed ? SAY_ERROR : SAY_WARN,
            "this node's state at Raft entry %" PRIu64 " differs from that of node %" PRIu64 "%s", found.index,
            found.peer, found.is_disputed ? ", and no majority agrees with it; see 'walrus cluster status'" : "");
}
