#include "service/cluster/replica/cross_check.h"

#include <inttypes.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/cluster/replica/entry_sums.h"
#include "service/cluster/replica/health.h"
#include "service/cluster/replica/peer.h"

#define STEP_BYTES ((uint64_t)4 << 20)
#define REST_FACTOR 9 /* the comparison works for a tenth of the time, so that it slows no client down */
#define RETRY_MS 1000
#define DELETED_RETRY_MS 10000
#define CALL_TIMEOUT_MS 10000

/* One comparison of the whole log. */
struct pass {
    struct cross_check *check;
    struct replica *replica;
    struct topic_list topics;
    struct peer peer;
    uint64_t peer_id; /* 0: `peer` is closed */
};

enum verdict { VERDICT_AGREED, VERDICT_OUTVOTED, VERDICT_DISPUTED, VERDICT_OPEN };

static bool goes_on(const struct pass *pass)
{
    return !replica_is_stopping(pass->replica) && !pass->check->is_owed;
}

/* Other threads also wake replica_wait(). */
static void rest(const struct pass *pass, uint64_t ms)
{
    uint64_t end_ms = monotonic_ms() + ms;
    for (uint64_t now_ms = monotonic_ms(); now_ms < end_ms && goes_on(pass); now_ms = monotonic_ms())
        (void)replica_wait(pass->replica, MIN(end_ms - now_ms, RETRY_MS));
}

/* ---- the peers ---- */

static void disconnect(struct pass *pass)
{
    if (pass->peer_id != 0)
        peer_close(&pass->peer);
    pass->peer_id = 0;
}

/* The other voters that answer and know the call. Returns the number of all voters. */
static unsigned find_judges(struct replica *replica, struct roster *judges)
{
    const struct roster *roster = &replica->identity.roster;
    judges->count = 0;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct report *report = replica_report_locked(replica, roster->members[i].id);
        if (roster->members[i].is_voter && report->answers && report->level >= LEVEL_4)
            judges->members[judges->count++] = roster->members[i];
    }
    unsigned voters = roster_voters(roster);
    pthread_mutex_unlock(&replica->mutex);
    return voters;
}

static bool ask(struct pass *pass, const struct roster_member *judge, struct entry_range range, uint64_t *sum)
{
    const struct peer_call call = {CALL_SUM, {range.topic_id, range.from, range.until}};
    struct walrus_slice result = {0};
    enum walrus_code code = WALRUS_OK;
    if (pass->peer_id != judge->id) {
        disconnect(pass);
        pass->peer_id = judge->id;
        code = peer_dial(pass->replica, judge->address, judge->id, PURPOSE_CALLS, &pass->peer, NULL);
    }
    if (code == WALRUS_OK)
        code = peer_call(&pass->peer, &call, CALL_TIMEOUT_MS, &result, NULL);
    if (code != WALRUS_OK || result.length != sizeof *sum) {
        disconnect(pass);
        return false;
    }
    *sum = wire_load64(result.data);
    return true;
}

/* One peer that agrees is enough. Only a majority of the voters can make the node give up its blocks. */
static enum verdict judge(struct pass *pass, const struct roster *judges, unsigned voters, const struct entry_sum *own)
{
    uint64_t sums[MEMBERS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < judges->count && goes_on(pass); i++) {
        uint64_t sum = 0;
        unsigned same = 0;
        if (!ask(pass, &judges->members[i], own->range, &sum))
            continue;
        if (sum == own->sum)
            return VERDICT_AGREED;
        sums[count++] = sum;
        for (unsigned j = 0; j < count; j++)
            same += sums[j] == sum;
        if (2 * same > voters)
            return VERDICT_OUTVOTED;
    }
    return count > 0 && count + 1 >= voters ? VERDICT_DISPUTED : VERDICT_OPEN;
}

/* ---- the entries ---- */

/* The node may have copied the log again while it asked its peers. */
static bool is_unchanged(struct pass *pass, const struct entry_sum *own)
{
    struct entry_sum again;
    struct walrus_error error;
    return entry_sums_read(pass->replica, &pass->topics, own->range, UINT64_MAX, &again, &error) == WALRUS_OK &&
           again.sum == own->sum;
}

/* Compares the first entries of `left`, and removes them from it. After a failure it has removed none. */
static enum walrus_code compare_some(struct pass *pass, struct entry_range *left)
{
    struct replica *replica = pass->replica;
    struct roster judges;
    struct entry_sum own;
    struct walrus_error error;
    unsigned voters = find_judges(replica, &judges);
    if (judges.count == 0)
        return WALRUS_E_WOULD_BLOCK;
    enum walrus_code code = entry_sums_read(replica, &pass->topics, *left, STEP_BYTES, &own, &error);
    if (code != WALRUS_OK)
        return code;
    /* Later entries were applied to the peer's state, so the digests cover them. */
    left->until = MIN(left->until, own.next_sequence);
    enum verdict verdict = own.range.from < own.range.until ? judge(pass, &judges, voters, &own) : VERDICT_AGREED;
    if (verdict == VERDICT_OUTVOTED && is_unchanged(pass, &own))
        health_report_divergence(replica, replica->machine.applied_index);
    if (verdict == VERDICT_OUTVOTED || verdict == VERDICT_OPEN)
        return WALRUS_E_WOULD_BLOCK;
    if (verdict == VERDICT_DISPUTED)
        say(SAY_ERROR,
            "entries %" PRIu64 " to %" PRIu64 " of the topic with id %" PRIu64
            " differ from those of the other nodes, and no majority shows which are right",
            own.range.from, own.range.until - 1, left->topic_id);
    left->from = own.range.until;
    return WALRUS_OK;
}

/* False if the topic must be compared later. A deleted one cannot be read, but it may be restored. */
static bool compare_topic(struct pass *pass, uint64_t id)
{
    struct entry_range left = {.topic_id = id, .until = UINT64_MAX};
    while (left.from < left.until && goes_on(pass)) {
        uint64_t began_ms = monotonic_ms();
        enum walrus_code code = compare_some(pass, &left);
        if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED)
            return code == WALRUS_E_NOT_FOUND;
        rest(pass, code == WALRUS_OK ? MIN(REST_FACTOR * (monotonic_ms() - began_ms), RETRY_MS) : RETRY_MS);
    }
    return left.from >= left.until;
}

static void *compare_all(void *argument)
{
    struct cross_check *check = argument;
    struct pass pass = {.check = check, .replica = check->replica};
    struct topic_list wanted = {0}; /* an id of 0 stands for a topic that is done */
    struct walrus_error error;
    while (goes_on(&pass) && topic_list_renew(&wanted, pass.replica, &error) != WALRUS_OK)
        rest(&pass, RETRY_MS);
    for (size_t left = wanted.count; left > 0 && goes_on(&pass);) {
        for (size_t i = 0; i < wanted.count; i++) {
            if (wanted.items[i].id != 0 && compare_topic(&pass, wanted.items[i].id)) {
                wanted.items[i].id = 0;
                left--;
            }
        }
        disconnect(&pass);
        if (left > 0)
            rest(&pass, DELETED_RETRY_MS);
    }
    topic_list_free(&wanted);
    topic_list_free(&pass.topics);
    check->has_ended = true;
    return NULL;
}

/* ---- the applier's side ---- */

void cross_check_init(struct cross_check *check, struct replica *replica)
{
    *check = (struct cross_check){.replica = replica, .is_owed = node_files_are_unchecked(&replica->files)};
}

void cross_check_owe(struct cross_check *check)
{
    struct walrus_error error;
    check->is_owed = true;
    /* A full node may need the new state to get room, so it goes on without the file. */
    if (node_files_set_unchecked(&check->replica->files, true, &error) != WALRUS_OK)
        replica_complain(check->replica, "%s", error.message);
}

void cross_check_end(struct cross_check *check)
{
    if (check->is_running)
        pthread_join(check->thread, NULL);
    check->is_running = false;
}

void cross_check_work(struct cross_check *check)
{
    struct replica *replica = check->replica;
    if (check->is_running && check->has_ended) {
        cross_check_end(check);
        if (!check->is_owed && !replica_is_stopping(replica))
            (void)node_files_set_unchecked(&replica->files, false, NULL);
    }
    if (!check->is_owed || check->is_running)
        return;
    check->is_owed = false;
    check->has_ended = false;
    check->is_running = replica_start_thread(&check->thread, "walrus-compare", compare_all, check, NULL) == WALRUS_OK;
    if (!check->is_running)
        check->is_owed = true;
}
