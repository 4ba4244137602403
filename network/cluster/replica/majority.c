#include "network/cluster/replica/majority.h"

#include "network/remote/router/directory_calls.h"

struct majority majority_of_voters(enum majority_subject subject, const uint64_t *ids, unsigned count)
{
    struct majority majority = {.subject = subject, .voter_count = count};
    INVARIANT(count <= MEMBERS_MAX);
    memcpy(majority.uncounted, ids, count * sizeof *ids);
    return majority;
}

struct majority majority_of_roster(enum majority_subject subject, const struct roster *roster)
{
    struct majority majority = {.subject = subject};
    for (unsigned i = 0; i < roster->count; i++) {
        if (roster->members[i].is_voter)
            majority.uncounted[majority.voter_count++] = roster->members[i].id;
    }
    return majority;
}

bool majority_is_independent(enum majority_subject subject, const struct report *report)
{
    if (subject == MAJORITY_ON_DATA)
        return report->copied_index == 0;
    if (subject == MAJORITY_ON_LEADER)
        return !report->in_doubt;
    return true;
}

static void count_voter(struct majority *majority, uint64_t id)
{
    for (unsigned i = 0; id != 0 && i < majority->voter_count; i++) {
        if (majority->uncounted[i] != id)
            continue;
        majority->uncounted[i] = 0;
        majority->confirming_count++;
        return;
    }
}

void majority_add(struct majority *majority, uint64_t id, const struct report *report)
{
    if (majority_is_independent(majority->subject, report))
        count_voter(majority, id);
}

void majority_add_self_locked(struct majority *majority, const struct replica *replica)
{
    const struct report own = {.in_doubt = replica_in_doubt(replica), .copied_index = replica->identity.copied_index};
    majority_add(majority, replica->config.node_id, &own);
}

bool majority_confirms(const struct majority *majority)
{
    return 2 * majority->confirming_count > majority->voter_count;
}

/* A leader that has lost its majority calls itself the leader for up to an election timeout. */
bool majority_backs_leader(const struct report *leader, const struct roster *roster, uint64_t absent_id)
{
    struct majority majority = majority_of_roster(MAJORITY_ON_PRESENCE, roster);
    /* A replica that is stopping still reports its last role. */
    if (!leader->answers || !leader->is_leader)
        return false;
    count_voter(&majority, leader->id);
    for (unsigned i = 0; i < leader->heard_count; i++) {
        if (leader->heard[i] != absent_id)
            count_voter(&majority, leader->heard[i]);
    }
    return majority_confirms(&majority);
}

bool majority_is_present(struct replica *replica)
{
    if (replica->has_backed_leader || replica_leads(replica))
        return true;
    if (majority_is_unknown(replica))
        return false;
    pthread_mutex_lock(&replica->mutex);
    struct majority majority = majority_of_roster(MAJORITY_ON_PRESENCE, &replica->identity.roster);
    majority_add_self_locked(&majority, replica);
    for (const struct report *report = replica->reports; report < replica->reports + MEMBERS_MAX; report++) {
        if (report->answers)
            majority_add(&majority, report->id, report);
    }
    pthread_mutex_unlock(&replica->mutex);
    return majority_confirms(&majority);
}

bool majority_is_unknown(struct replica *replica)
{
    const struct roster *roster = &replica->identity.roster;
    if (!replica_in_doubt(replica) || replica->is_confirmed_alone)
        return false;
    if (replica->id == DIRECTORY_SHARD || !replica_has_siblings(replica))
        return false;
    pthread_mutex_lock(&replica->mutex);
    const bool is_alone = roster->count == 1 && roster->members[0].id == replica->config.node_id;
    pthread_mutex_unlock(&replica->mutex);
    return is_alone;
}
