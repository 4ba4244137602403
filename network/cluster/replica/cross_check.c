#include "network/cluster/replica/cross_check.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/replica/entry_sums.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/majority.h"
#include "network/cluster/replica/peer.h"

#define STEP_BYTES ((uint64_t)4 << 20)
#define REST_FACTOR 9 /* the comparison works for a tenth of the time, so that it slows no client down */
#define RETRY_MS 1000
#define ROUND_PAUSE_MS 10000 /* before deleted and disputed topics are tried again */
#define CALL_TIMEOUT_MS 10000
#define STOP_CHECK_MS 100

/* One comparison of the whole log. */
struct pass {
    struct cross_check *check;
    struct replica *replica;
    struct topic_list topics;
    struct peer peer;
    uint64_t peer_id; /* 0: `peer` is closed */
    bool has_dispute; /* in this round through the topics */
};

struct judges {
    struct roster present; /* the other voters that answer, know the call, and are no unconfirmed copy */
    unsigned other_count;  /* the voters apart from this node, which may be a standby */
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

static void find_judges(struct replica *replica, struct judges *judges)
{
    const struct roster *roster = &replica->identity.roster;
    *judges = (struct judges){0};
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = replica_report_locked(replica, member->id);
        if (!member->is_voter || member->id == replica->config.node_id)
            continue;
        judges->other_count++;
        if (report->answers && majority_is_independent(MAJORITY_ON_DATA, report))
            judges->present.members[judges->present.count++] = *member;
    }
    pthread_mutex_unlock(&replica->mutex);
}

/* Waits in short steps, so that a frozen peer does not hold up a stop. */
static enum walrus_code await_reply(struct pass *pass, struct walrus_slice *result)
{
    const uint64_t end_ms = monotonic_ms() + CALL_TIMEOUT_MS;
    enum walrus_code code = WALRUS_OK;
    while (!peer_try_receive(&pass->peer, &code, result)) {
        if (!goes_on(pass) || monotonic_ms() >= end_ms)
            return WALRUS_E_IO;
        (void)poll(&(struct pollfd){.fd = pass->peer.link.fd, .events = POLLIN}, 1, STOP_CHECK_MS);
    }
    return code;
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
        code = peer_send(&pass->peer, &call, PEER_TIMEOUT_MS, NULL);
    if (code == WALRUS_OK)
        code = await_reply(pass, &result);
    if (code != WALRUS_OK || result.length != sizeof *sum) {
        disconnect(pass);
        return false;
    }
    *sum = wire_load64(result.data);
    return true;
}

struct answer {
    uint64_t id;
    uint64_t sum;
};

/* The reports are read again, because a judge may have taken a peer's state since it was chosen. */
static bool has_majority(struct replica *replica, const struct answer *answers, unsigned count, uint64_t sum)
{
    pthread_mutex_lock(&replica->mutex);
    struct majority majority = majority_of_roster(MAJORITY_ON_DATA, &replica->identity.roster);
    for (unsigned i = 0; i < count; i++) {
        if (answers[i].sum == sum)
            majority_add(&majority, answers[i].id, replica_report_locked(replica, answers[i].id));
    }
    pthread_mutex_unlock(&replica->mutex);
    return majority_confirms(&majority);
}

/* One peer that agrees is enough. Only a majority of the voters can make the node give up its blocks. */
static enum verdict judge(struct pass *pass, const struct judges *judges, const struct entry_sum *own)
{
    struct answer answers[MEMBERS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < judges->present.count && goes_on(pass); i++) {
        uint64_t sum = 0;
        if (!ask(pass, &judges->present.members[i], own->range, &sum))
            continue;
        if (sum == own->sum)
            return VERDICT_AGREED;
        answers[count++] = (struct answer){judges->present.members[i].id, sum};
        if (has_majority(pass->replica, answers, count, sum))
            return VERDICT_OUTVOTED;
    }
    return count > 0 && count == judges->other_count ? VERDICT_DISPUTED : VERDICT_OPEN;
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

static void report_dispute(struct pass *pass, struct entry_range range)
{
    pass->has_dispute = true;
    if (health_set_disputed_entries(pass->replica, true))
        say(SAY_ERROR,
            "entries %" PRIu64 " to %" PRIu64 " of the topic with id %" PRIu64
            " differ from those of the other nodes, and no majority shows which are right",
            range.from, range.until - 1, range.topic_id);
}

/*
 * Compares the first entries of `left`, and removes them from it. After a failure it has removed none. A dispute gives
 * WALRUS_E_REFUSED.
 */
static enum walrus_code compare_some(struct pass *pass, struct entry_range *left)
{
    struct replica *replica = pass->replica;
    struct judges judges;
    struct entry_sum own;
    struct walrus_error error;
    find_judges(replica, &judges);
    /* An operator settles a dispute by a recovery, which leaves one voter. */
    if (judges.other_count == 0)
        (void)health_set_disputed_entries(replica, false);
    if (judges.present.count == 0)
        return WALRUS_E_WOULD_BLOCK;
    enum walrus_code code = entry_sums_read(replica, &pass->topics, *left, STEP_BYTES, &own, &error);
    if (code != WALRUS_OK)
        return code;
    /* Later entries were applied to the peer's state, so the digests cover them. */
    left->until = MIN(left->until, own.next_sequence);
    enum verdict verdict = own.range.from < own.range.until ? judge(pass, &judges, &own) : VERDICT_AGREED;
    if (verdict == VERDICT_OUTVOTED && is_unchanged(pass, &own))
        health_report_divergence(replica, replica->machine.applied_index);
    if (verdict == VERDICT_OUTVOTED || verdict == VERDICT_OPEN)
        return WALRUS_E_WOULD_BLOCK;
    if (verdict == VERDICT_DISPUTED) {
        report_dispute(pass, own.range);
        return WALRUS_E_REFUSED;
    }
    left->from = own.range.until;
    return WALRUS_OK;
}

/*
 * False if the rest of the topic must be compared later. A deleted one cannot be read, but it may be restored. A
 * dispute can end by a trim, or by a change of the voters.
 */
static bool compare_topic(struct pass *pass, struct entry_range *left)
{
    while (left->from < left->until && goes_on(pass)) {
        uint64_t began_ms = monotonic_ms();
        enum walrus_code code = compare_some(pass, left);
        if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED || code == WALRUS_E_REFUSED)
            return code == WALRUS_E_NOT_FOUND;
        rest(pass, code == WALRUS_OK ? REST_FACTOR * (monotonic_ms() - began_ms) : RETRY_MS);
    }
    return left->from >= left->until;
}

/* A range for all entries of each topic. NULL after a failure. */
static struct entry_range *list_ranges(struct pass *pass, size_t *count)
{
    struct walrus_error error;
    if (topic_list_renew(&pass->topics, pass->replica, &error) != WALRUS_OK)
        return NULL;
    struct entry_range *ranges = calloc(pass->topics.count + 1, sizeof *ranges);
    if (ranges == NULL)
        return NULL;
    *count = pass->topics.count;
    for (size_t i = 0; i < *count; i++)
        ranges[i] = (struct entry_range){.topic_id = pass->topics.items[i].id, .until = UINT64_MAX};
    return ranges;
}

/* Moves the ranges that are not done to the front, and returns their number. */
static size_t compare_round(struct pass *pass, struct entry_range *ranges, size_t count)
{
    size_t left_count = 0;
    pass->has_dispute = false;
    for (size_t i = 0; i < count; i++) {
        if (!compare_topic(pass, &ranges[i]))
            ranges[left_count++] = ranges[i];
    }
    disconnect(pass);
    if (goes_on(pass) && !pass->has_dispute)
        (void)health_set_disputed_entries(pass->replica, false);
    return left_count;
}

static void *compare_all(void *argument)
{
    struct cross_check *check = argument;
    struct pass pass = {.check = check, .replica = check->replica};
    struct entry_range *ranges = NULL;
    size_t count = 0;
    while (goes_on(&pass) && (ranges = list_ranges(&pass, &count)) == NULL)
        rest(&pass, RETRY_MS);
    while (ranges != NULL && goes_on(&pass) && (count = compare_round(&pass, ranges, count)) > 0)
        rest(&pass, ROUND_PAUSE_MS);
    free(ranges);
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

static void remove_marker(struct replica *replica)
{
    if (node_files_are_unchecked(&replica->files) &&
        node_files_set_unchecked(&replica->files, false, NULL) == WALRUS_OK)
        say(SAY_INFO, "the peers have confirmed the entries that this node had kept");
}

void cross_check_work(struct cross_check *check)
{
    struct replica *replica = check->replica;
    if (check->is_running && check->has_ended) {
        cross_check_end(check);
        if (!check->is_owed && !replica_is_stopping(replica))
            remove_marker(replica);
    }
    if (!check->is_owed || check->is_running)
        return;
    check->is_owed = false;
    check->has_ended = false;
    check->is_running = replica_start_thread(&check->thread, "walrus-compare", compare_all, check, NULL) == WALRUS_OK;
    if (!check->is_running)
        check->is_owed = true;
}
