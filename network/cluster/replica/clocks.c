#include "network/cluster/replica/clocks.h"

#include <stdlib.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"

#define SECOND_NS INT64_C(1000000000)
/* Reports arrive a little late, so the node's own clock serves when it is this close to the agreed time. */
#define NEAR_NS (SECOND_NS / 4)
#define WRONG_NS (5 * SECOND_NS)
/* Stamps that are ahead run this much slower than the clocks, until those catch up. */
#define SLEW_SHARE 64
/* Even an idle shard asks its peers more often than once in so many election timeouts. */
#define OUTDATED_ELECTIONS 10

struct readings {
    int64_t own_ns;
    int64_t times_ns[MEMBERS_MAX + 1]; /* the latest first */
    unsigned count;
    unsigned voter_count;
    unsigned majority;
    unsigned outdated; /* among `count` */
    unsigned awaited;  /* outdated, and the voter has not failed to answer since */
};

static void add_reading(struct readings *readings, int64_t time_ns)
{
    unsigned at = readings->count++;
    for (; at > 0 && readings->times_ns[at - 1] < time_ns; at--)
        readings->times_ns[at] = readings->times_ns[at - 1];
    readings->times_ns[at] = time_ns;
}

struct clock_pair clocks_own(void)
{
    return (struct clock_pair){.monotonic_ns = (int64_t)monotonic_ns(), .wall_ns = (int64_t)realtime_ns()};
}

/* A suspend shows as a step of the wall clock if the monotonic clock stood still, and otherwise as a long silence. */
static bool is_outdated(const struct replica *replica, const struct report *report, struct clock_pair now)
{
    int64_t passed_ns = now.monotonic_ns - report->asked_at.monotonic_ns;
    int64_t step_ns = now.wall_ns - report->asked_at.wall_ns - passed_ns;
    int64_t passed_max_ns = WRONG_NS + OUTDATED_ELECTIONS * (int64_t)replica->config.election_timeout_ms * 1000000;
    return report->level != 0 && (llabs(step_ns) > NEAR_NS || passed_ns > passed_max_ns);
}

bool clocks_await(const struct replica *replica, const struct report *report, struct clock_pair now)
{
    return report->answers && is_outdated(replica, report, now);
}

/* The last report of a voter counts also while that voter is down. */
static void read_clocks(struct replica *replica, struct clock_pair now, struct readings *readings)
{
    const struct roster *roster = &replica->identity.roster;
    pthread_mutex_lock(&replica->mutex);
    *readings = (struct readings){.own_ns = now.wall_ns};
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = replica_report_locked(replica, member->id);
        if (!member->is_voter)
            continue;
        if (member->id == replica->config.node_id)
            add_reading(readings, readings->own_ns);
        else if (report->level != 0)
            add_reading(readings, now.monotonic_ns + report->clock_ns);
        if (is_outdated(replica, report, now)) {
            readings->outdated++;
            readings->awaited += report->answers;
        }
    }
    readings->voter_count = roster_voters(roster);
    readings->majority = readings->voter_count / 2 + 1;
    /* No clock counts twice, and none of a node that does not vote. */
    INVARIANT(readings->count <= readings->voter_count);
    INVARIANT(readings->outdated <= readings->count);
    pthread_mutex_unlock(&replica->mutex);
}

static unsigned count_reached(const struct readings *readings, int64_t time_ns)
{
    unsigned count = 0;
    for (unsigned i = 0; i < readings->count; i++)
        count += readings->times_ns[i] >= time_ns;
    return count;
}

static bool has_majority(const struct readings *readings)
{
    return readings->count >= readings->majority;
}

static int64_t agreed_ns(const struct readings *readings)
{
    if (readings->count == 0 || !has_majority(readings))
        return 0;
    /* The times are sorted, the latest first. So this is the latest time that a majority of the clocks has reached. */
    unsigned needed = readings->majority;
    int64_t time_ns = readings->times_ns[needed - 1];
    /*
     * Retention deletes by this time, so a minority of fast clocks must not decide it. Nor may a minority of slow ones
     * keep it back. Both are counted against all voters, so that they also catch a wrong `needed` or `majority`.
     */
    INVARIANT(2 * count_reached(readings, time_ns) > readings->voter_count);
    INVARIANT(2 * count_reached(readings, time_ns + 1) <= readings->voter_count);
    if (llabs(readings->own_ns - time_ns) <= NEAR_NS)
        return readings->own_ns;
    return MAX(time_ns, 1);
}

/*
 * This node cannot tell a jump of its own clock from a suspend of all nodes. Only new reports can. If the clocks agree
 * and the peers do not answer, nothing is left to wait for.
 */
static bool needs_new_reports(const struct readings *readings)
{
    if (readings->outdated == 0)
        return false;
    bool lacks_majority = readings->count - readings->outdated < readings->majority;
    if (agreed_ns(readings) == readings->own_ns)
        return lacks_majority && readings->awaited > 0;
    return lacks_majority || readings->awaited > 0;
}

uint64_t clocks_agreed_ns(struct replica *replica, struct clock_pair now)
{
    struct readings readings;
    read_clocks(replica, now, &readings);
    return needs_new_reports(&readings) ? 0 : (uint64_t)agreed_ns(&readings);
}

void clocks_note_stamp(struct replica *replica, uint64_t time_ns)
{
    replica->stamp_noted_ns = monotonic_ns();
    replica->stamp_ns = time_ns;
}

uint64_t clocks_stamp_at(struct replica *replica, struct clock_pair now)
{
    struct readings readings;
    read_clocks(replica, now, &readings);
    int64_t time_ns = agreed_ns(&readings);
    if (readings.awaited > 0)
        pthread_cond_broadcast(&replica->changed); /* the monitor of an idle shard would sleep for seconds */
    /* A node can win an election before its voters have reported their clocks. Its own clock must not decide then. */
    if (!has_majority(&readings) || needs_new_reports(&readings))
        return 0;
    time_ns = time_ns != 0 ? time_ns : readings.own_ns;
    uint64_t last_ns = replica->stamp_ns;
    uint64_t noted_ns = replica->stamp_noted_ns;
    /* Another thread may have noted a stamp since `now`. */
    uint64_t passed_ns = MAX((uint64_t)now.monotonic_ns, noted_ns) - noted_ns;
    int64_t running_ns = last_ns != 0 ? (int64_t)(last_ns + passed_ns - passed_ns / SLEW_SHARE) : 0;
    if (readings.count >= readings.majority) {
        /* A majority's clocks are at or before this time. */
        int64_t latest_ns = readings.times_ns[readings.count - readings.majority];
        if (latest_ns > 0 && (int64_t)last_ns - latest_ns > 2 * (int64_t)TIME_STEP_NS)
            return (uint64_t)latest_ns;
    }
    return (uint64_t)(running_ns > time_ns ? running_ns : time_ns);
}

uint64_t clocks_next_stamp(struct replica *replica)
{
    return clocks_stamp_at(replica, clocks_own());
}

void clocks_check(struct replica *replica, struct clock_pair now)
{
    struct readings readings;
    bool is_wrong = false;
    read_clocks(replica, now, &readings);
    if (needs_new_reports(&readings))
        return;
    int64_t offset_ns = agreed_ns(&readings) != 0 ? readings.own_ns - agreed_ns(&readings) : 0;
    /* Only a majority whose clocks agree with each other can call this one wrong. */
    for (unsigned i = 0; i + readings.majority <= readings.count; i++)
        is_wrong |= readings.times_ns[i] - readings.times_ns[i + readings.majority - 1] <= WRONG_NS &&
                    llabs(offset_ns) > WRONG_NS;
    replica->clock_offset_ns = offset_ns;
    if (atomic_exchange(&replica->has_wrong_clock, is_wrong) == is_wrong)
        return;
    if (is_wrong)
        say(SAY_WARN,
            "this node's clock is %lld s %s those of the majority; the node does not lead until that is corrected",
            llabs(offset_ns) / SECOND_NS, offset_ns > 0 ? "ahead of" : "behind");
    else
        say(SAY_INFO, "this node's clock agrees with the majority again");
}
