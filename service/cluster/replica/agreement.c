#include "service/cluster/replica/agreement.h"

#include <inttypes.h>

#include "service/base/say.h"
#include "service/cluster/replica/health.h"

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

/* How many other voters have this digest. */
static unsigned count_digest_locked(struct shard *shard, struct digest digest)
{
    const struct roster *roster = &shard->identity.roster;
    unsigned count = 0;
    for (unsigned i = 0; i < roster->count; i++) {
        const struct digest *theirs =
            find_digest(shard_report_locked(shard, roster->members[i].id)->digests, digest.index);
        count += roster->members[i].is_voter && theirs != NULL && theirs->sum == digest.sum;
    }
    return count;
}

/* The index of a digest in which a majority differs from this node, or 0. */
static uint64_t find_outvoted_locked(struct shard *shard, const struct digest own[DIGESTS_KEPT])
{
    for (unsigned i = 0; i < MEMBERS_MAX * DIGESTS_KEPT; i++) {
        const struct digest theirs = shard->reports[i / DIGESTS_KEPT].digests[i % DIGESTS_KEPT];
        const struct digest *ours = find_digest(own, theirs.index);
        if (ours != NULL && ours->index > shard->trouble.diverged_index && ours->sum != theirs.sum &&
            2 * count_digest_locked(shard, theirs) > roster_voters(&shard->identity.roster))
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
static struct difference find_difference_locked(struct shard *shard, const struct digest own[DIGESTS_KEPT])
{
    const struct roster *roster = &shard->identity.roster;
    struct difference found = {0};
    unsigned agreeing = 0;
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = shard_report_locked(shard, member->id);
        uint64_t index = report->answers ? compare(own, report) : 0;
        if (index != 0)
            found = (struct difference){.peer = member->id, .index = index};
        agreeing += member->is_voter && index == 0 && (report->answers || member->id == shard->config.node_id);
    }
    found.is_disputed = found.peer != 0 && 2 * agreeing <= roster_voters(roster);
    return found;
}

void agreement_check(struct shard *shard)
{
    struct trouble *trouble = &shard->trouble;
    struct digest own[DIGESTS_KEPT];
    pthread_mutex_lock(&shard->machine.mutex);
    memcpy(own, shard->machine.digests, sizeof own);
    pthread_mutex_unlock(&shard->machine.mutex);
    pthread_mutex_lock(&shard->mutex);
    uint64_t outvoted_index = find_outvoted_locked(shard, own);
    if (outvoted_index != 0)
        trouble->diverged_index = own[0].index;
    /* The digests of a state that is being replaced say nothing more. */
    const struct difference found =
        own[0].index > trouble->diverged_index ? find_difference_locked(shard, own) : (struct difference){0};
    bool is_new = found.is_disputed ? !trouble->is_disputed : found.peer != 0 && !trouble->sees_difference;
    trouble->sees_difference = found.peer != 0;
    trouble->is_disputed = found.is_disputed;
    pthread_mutex_unlock(&shard->mutex);
    if (outvoted_index != 0)
        health_report_divergence(shard, outvoted_index);
    else if (is_new)
        say(found.is_disputed ? SAY_ERROR : SAY_WARN,
            "this node's state at Raft entry %" PRIu64 " differs from that of node %" PRIu64 "%s", found.index,
            found.peer, found.is_disputed ? ", and no majority agrees with it; see 'walrus cluster status'" : "");
}
