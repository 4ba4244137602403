#include "network/cluster/monitor/monitor.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/monitor/agreement.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/known_hosts.h"
#include "network/cluster/replica/majority.h"

#define TICK_MS 50
#define JOINING_INTERVAL_MS 20
#define JOINING_SHARD_INTERVAL_MS 80
#define QUIET_AFTER_MS 500
#define QUIET_PROBE_FACTOR 40
#define QUIET_DIRECTORY_PROBE_FACTOR 3
#define PROBES_PER_HEARTBEAT 4U

/* ---- a peer's answer ---- */

/*
 * Whether a majority of a leader's voters has been in no later term since this node joined. A later leader needs the
 * vote of one of them, so no such leader can have added or moved this node.
 */
static bool is_confirmed_locked(struct replica *replica, const struct report *leader, const struct roster *roster)
{
    struct majority majority = majority_of_roster(MAJORITY_ON_LEADER, roster);
    majority_add(&majority, leader->id, leader);
    if (replica->term <= leader->term)
        majority_add_self_locked(&majority, replica);
    for (const struct report *report = replica->reports; report < replica->reports + MEMBERS_MAX; report++) {
        if (report->is_after_join && report->term <= leader->term)
            majority_add(&majority, report->id, report);
    }
    return majority_confirms(&majority);
}

/* Only a leader's committed roster shows that this node has no place any more. */
static void check_membership(struct replica *replica, const struct report *report, const struct roster *roster)
{
    const struct roster_member *self = roster_find(roster, replica->config.node_id);
    struct walrus_error error;
    pthread_mutex_lock(&replica->mutex);
    /*
     * An earlier term's leader may not know that this node has joined again. But a removed node can raise its term in
     * elections that nobody answers. Without a doubt, its own log has its last join, so a later roster is proof.
     */
    bool is_current =
        report->term >= replica->term || (replica->view.role == ROLE_CANDIDATE && !replica_in_doubt(replica) &&
                                          roster->index > replica->view.members_index);
    bool counts = replica->identity.joined && report->is_leader && report->is_settled && is_current &&
                  roster->count > 0 && roster->index >= replica->identity.roster.index;
    /*
     * A committed removal that follows this node's own roster is a majority's word. But a node in doubt may not know
     * the entry of its join, and no node needs to have that of its move. A deposed leader would pass then.
     */
    const bool is_proof = self == NULL && !replica_in_doubt(replica);
    if (!is_proof && !is_confirmed_locked(replica, report, roster))
        counts = false;
    if (replica_in_doubt(replica) && roster->index > replica->identity.roster.index)
        replica->identity.roster = *roster;
    pthread_mutex_unlock(&replica->mutex);
    if (counts && self == NULL) {
        replica_leave(replica);
    } else if (counts && strcmp(self->address, replica->config.address) != 0) {
        (void)service_fail(&error, WALRUS_E_INVALID, EINVAL,
                           "the cluster now expects node %" PRIu64 " at %s; start it with that address", self->id,
                           self->address);
        replica_fail(replica, &error);
    }
}

/* The leader's roster counts, because this node's own may be old. */
static void note_backing(struct replica *replica, const struct report *report, const struct roster *roster)
{
    if (majority_backs_leader(report, roster, 0))
        replica->has_backed_leader = true;
}

void monitor_check_membership(struct replica *replica, const struct report *report, const struct roster *roster)
{
    if (!generation_compare(replica, report))
        return;
    note_backing(replica, report, roster);
    check_membership(replica, report, roster);
}

static bool may_answer(const struct report *report, uint64_t id)
{
    bool is_heard = false;
    for (unsigned i = 0; i < report->heard_count; i++)
        is_heard |= report->heard[i] == id;
    return is_heard;
}

/*
 * No leader calls a node that was removed, and the leader may have joined after the node's last Raft entry. Only that
 * leader can confirm the removal, so the members that this node does not know are asked in turn.
 */
static void note_unlisted_member(struct monitor *monitor, const struct report *report, const struct roster *roster)
{
    struct replica *replica = monitor->replica;
    const struct roster *own = &replica->identity.roster;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; roster->index > own->index && i < roster->count; i++) {
        const struct roster_member *member = &roster->members[(monitor->inquiry_count + i) % roster->count];
        const struct roster_member *known = roster_find(own, member->id);
        const bool is_watched = known != NULL && strcmp(known->address, member->address) == 0;
        if (is_watched || member->id == replica->config.node_id || !may_answer(report, member->id))
            continue;
        monitor->unlisted.id = member->id;
        memcpy(monitor->unlisted.address, member->address, ADDRESS_MAX);
        break;
    }
    pthread_mutex_unlock(&replica->mutex);
}

/* The peer knows a run of this node that the directory does not, so the directory is a restored copy. */
static void check_epoch(struct replica *replica, const struct report *report)
{
    if (report->our_epoch <= replica->previous_epoch || report->our_epoch == replica->first_epoch ||
        outbox_has_begun(replica->outbox) || !replica_note(replica, VOTE_DOUBTED))
        return;
    say(SAY_WARN, "this node's directory is older than its last run; the node does not vote until it has caught up");
}

/* `report` is NULL if the peer did not answer. Its last report then stays. */
static void keep_report(struct monitor *monitor, unsigned slot, const struct report *report, struct clock_pair now)
{
    struct replica *replica = monitor->replica;
    const struct watched_peer *peer = &monitor->peers[slot];
    struct report *kept = &replica->reports[slot];
    pthread_mutex_lock(&replica->mutex);
    const struct report before = *kept;
    bool is_same_peer = kept->id == peer->probe.id && strcmp(peer->address, peer->probe.address) == 0;
    if (is_same_peer && report != NULL) {
        *kept = *report;
        kept->id = peer->probe.id;
        kept->is_after_join = peer->had_joined;
        kept->asked_at = peer->asked_at;
        kept->clock_ns = (int64_t)(report->wall_ns - (uint64_t)now.monotonic_ns);
        kept->our_free_bytes = replica->space.free_bytes;
    }
    if (is_same_peer) {
        kept->is_asked = true;
        kept->answers = report != NULL;
    }
    bool is_news = kept->answers != before.answers || kept->in_doubt != before.in_doubt || !before.is_asked ||
                   clocks_await(replica, &before, now);
    pthread_mutex_unlock(&replica->mutex);
    if (is_news)
        replica_wake_loop(replica);
}

static void take_answer(struct monitor *monitor, const struct monitor_event *event, struct clock_pair now,
                        struct monitor_actions *actions)
{
    struct replica *replica = monitor->replica;
    struct watched_peer *peer = &monitor->peers[event->slot];
    const struct report *report = event->report;
    enum generation_verdict verdict = generation_judge(replica, report);
    if (verdict == GENERATION_FOLLOW) {
        /* The peer's reports count only after this replica has stored the generation. */
        actions->follows = peer->is_urgent = true;
        actions->generation = report->generation;
        return;
    }
    if (verdict != GENERATION_SAME) {
        actions->gives_up = verdict == GENERATION_GIVE_UP;
        actions->given_up_by = report->generation.id;
        keep_report(monitor, event->slot, NULL, now);
        return;
    }
    check_epoch(replica, report);
    note_backing(replica, report, event->roster);
    /* An answer from before the join would look like a removal. */
    if (peer->had_joined) {
        check_membership(replica, report, event->roster);
        note_unlisted_member(monitor, report, event->roster);
    }
    /* After the doubt and the roster, because the report can let a vote pass. */
    keep_report(monitor, event->slot, report, now);
}

static void end_probe(struct monitor *monitor, const struct monitor_event *event, struct clock_pair now,
                      struct monitor_actions *actions)
{
    struct replica *replica = monitor->replica;
    INVARIANT(event->slot < MEMBERS_MAX && monitor->peers[event->slot].is_awaited);
    struct watched_peer *peer = &monitor->peers[event->slot];
    peer->is_awaited = false;
    peer->ended_ms = clocks_ms(now);
    if (event->kind == MONITOR_REPLACED) {
        actions->gives_up = generation_must_give_way(replica, peer->probe.id);
        actions->given_up_by = replica->group_id;
    }
    if (event->kind == MONITOR_ANSWER && event->report->answers)
        take_answer(monitor, event, now, actions);
    else
        keep_report(monitor, event->slot, NULL, now);
}

/* ---- the next probes ---- */

static uint64_t probe_interval_ms_locked(const struct replica *replica, const struct report *report)
{
    const struct roster_member *member = roster_find(&replica->identity.roster, report->id);
    uint64_t interval_ms = replica->config.election_timeout_ms / HEARTBEATS_PER_ELECTION;
    /* A new member votes as soon as the leader has heard that it is ready. */
    if (member != NULL && !member->is_voter && report->answers)
        interval_ms = replica_has_siblings(replica) ? JOINING_SHARD_INTERVAL_MS : JOINING_INTERVAL_MS;
    if (!replica->is_quiet)
        return interval_ms;
    /* The directory's reports tell a node which others are alive, so they stay fresh. */
    return interval_ms * (replica->id == 0 ? QUIET_DIRECTORY_PROBE_FACTOR : QUIET_PROBE_FACTOR);
}

/*
 * All members ask each other, so the work grows with the square of their number. While there is a leader, a follower
 * without a doubt needs no fresh reports of the other followers.
 */
static uint64_t least_interval_ms_locked(const struct replica *replica, const struct report *report)
{
    const unsigned member_count = replica->identity.roster.count;
    const uint64_t leader = replica->view.leader;
    if (member_count <= PROBES_PER_HEARTBEAT + 1 || leader == 0 || leader == replica->config.node_id ||
        leader == report->id || replica_in_doubt(replica))
        return 0;
    return replica->config.election_timeout_ms / HEARTBEATS_PER_ELECTION * (member_count - 1) / PROBES_PER_HEARTBEAT;
}

static uint64_t probe_due_ms_locked(const struct monitor *monitor, unsigned slot, struct clock_pair now)
{
    const struct replica *replica = monitor->replica;
    const struct watched_peer *peer = &monitor->peers[slot];
    const struct report *report = &replica->reports[slot];
    if (report->id == 0 || peer->is_awaited)
        return UINT64_MAX;
    if (!report->is_asked || peer->is_urgent || clocks_await(replica, report, now))
        return 0;
    uint64_t due_ms =
        peer->ended_ms + MAX(probe_interval_ms_locked(replica, report), least_interval_ms_locked(replica, report));
    return clocks_ms(peer->asked_at) < replica->reports_due_ms ? MIN(due_ms, replica->reports_due_ms) : due_ms;
}

static void begin_probes(struct monitor *monitor, struct clock_pair now, struct monitor_actions *actions)
{
    struct replica *replica = monitor->replica;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++) {
        struct watched_peer *peer = &monitor->peers[slot];
        if (replica->reports[slot].id == 0 && !peer->is_awaited)
            actions->unused_slots |= 1U << slot;
        if (probe_due_ms_locked(monitor, slot, now) > clocks_ms(now))
            continue;
        /* A report of this node would count it twice in a majority. */
        INVARIANT(replica->reports[slot].id != replica->config.node_id);
        peer->probe = (struct probe){.id = replica->reports[slot].id};
        memcpy(peer->probe.address, peer->address, sizeof peer->address);
        peer->asked_at = now;
        peer->had_joined = replica->identity.joined;
        peer->is_awaited = true;
        peer->is_urgent = false;
        actions->probed_slots |= 1U << slot;
    }
    pthread_mutex_unlock(&replica->mutex);
}

/*
 * Asks a node that the roster lacks. A leader that calls comes first: a node in doubt takes no Raft message until the
 * voters have told it the term, so its log cannot tell it who they are. A node that has not rolled its files back
 * must hear that the leader has a majority. An answer from before the join would look like a removal.
 */
static void begin_inquiry(struct monitor *monitor, uint64_t now_ms, struct monitor_actions *actions)
{
    struct replica *replica = monitor->replica;
    if (now_ms < monitor->inquire_at_ms)
        return;
    actions->inquiry = monitor->unlisted;
    monitor->unlisted.id = 0;
    pthread_mutex_lock(&replica->mutex);
    const bool needs_leader = replica_in_doubt(replica) || replica->keeps_files;
    if (needs_leader && replica->identity.joined && replica_has_unlisted_leader_locked(replica, now_ms)) {
        actions->inquiry.id = replica->calling_leader.id;
        memcpy(actions->inquiry.address, replica->calling_leader.address, ADDRESS_MAX);
    }
    pthread_mutex_unlock(&replica->mutex);
    if (actions->inquiry.id == 0)
        return;
    monitor->inquire_at_ms = now_ms + replica->config.election_timeout_ms;
    monitor->inquiry_count++;
}

uint64_t monitor_deadline_ms_locked(const struct monitor *monitor, struct clock_pair now)
{
    const struct replica *replica = monitor->replica;
    uint64_t deadline_ms = monitor->looked_ms + replica_pace_ms(replica, TICK_MS);
    if (replica->view.members_index != monitor->members_index)
        deadline_ms = 0;
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++) {
        uint64_t due_ms = probe_due_ms_locked(monitor, slot, now);
        deadline_ms = MIN(deadline_ms, due_ms);
    }
    return MAX(deadline_ms, clocks_ms(now));
}

/* ---- this node ---- */

static void assign_slots_locked(struct monitor *monitor)
{
    struct replica *replica = monitor->replica;
    const struct roster *roster = &replica->identity.roster;
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++) {
        const struct roster_member *member = roster_find(roster, replica->reports[slot].id);
        if (member == NULL || strcmp(member->address, monitor->peers[slot].address) != 0)
            replica->reports[slot] = (struct report){0};
    }
    for (unsigned i = 0, slot = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        if (member->id == replica->config.node_id || replica_report_locked(replica, member->id)->id != 0)
            continue;
        while (slot < MEMBERS_MAX && replica->reports[slot].id != 0)
            slot++;
        /* Only members have slots, and each has one. */
        INVARIANT(slot < MEMBERS_MAX && !replica->reports[slot].answers);
        replica->reports[slot].id = member->id;
        memcpy(monitor->peers[slot].address, member->address, ADDRESS_MAX);
    }
}

/* While the node is in doubt, its Raft log may list members of long ago. */
static void update_roster(struct monitor *monitor)
{
    struct replica *replica = monitor->replica;
    struct roster *roster = &replica->identity.roster;
    pthread_mutex_lock(&replica->mutex);
    monitor->members_index = replica->view.members_index;
    if (replica->view.member_count > 0 && (!replica_in_doubt(replica) || replica->view.members_index > roster->index))
        roster_of_view(&replica->view, roster);
    for (unsigned i = 0; i < roster->count; i++)
        known_hosts_get(roster->members[i].address, roster->members[i].resolved);
    assign_slots_locked(monitor);
    pthread_mutex_unlock(&replica->mutex);
}

/* The session may have got a higher epoch than the run began with. The next run must begin above it. */
static void update_epoch(struct replica *replica)
{
    struct machine *machine = &replica->machine;
    uint64_t epoch = 0;
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.session == outbox_origin(replica->outbox)->session)
            epoch = machine->sessions[i].origin.epoch;
    }
    pthread_mutex_unlock(&machine->mutex);
    pthread_mutex_lock(&replica->mutex);
    replica->identity.epoch = MAX(replica->identity.epoch, epoch);
    pthread_mutex_unlock(&replica->mutex);
}

static void check_quiet(struct replica *replica, uint64_t now_ms)
{
    const struct roster *roster = &replica->identity.roster;
    bool is_quiet = replica_has_siblings(replica) && replica_is_loaded(replica) && !replica->repair_pending &&
                    !replica_in_doubt(replica) && now_ms >= replica->applied_ms + QUIET_AFTER_MS;
    pthread_mutex_lock(&replica->mutex);
    is_quiet &= replica->view.leader != 0;
    for (unsigned i = 0; i < replica->view.member_count; i++)
        is_quiet &= replica->view.members[i].silent_ms < replica->config.election_timeout_ms;
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        is_quiet &= member->is_voter &&
                    (member->id == replica->config.node_id || replica_report_locked(replica, member->id)->answers);
    }
    pthread_mutex_unlock(&replica->mutex);
    replica_set_quiet(replica, is_quiet);
}

static void look(struct monitor *monitor, struct clock_pair now, struct monitor_actions *actions)
{
    struct replica *replica = monitor->replica;
    monitor->looked_ms = clocks_ms(now);
    update_roster(monitor);
    clocks_check(replica, now);
    agreement_check(replica);
    update_epoch(replica);
    actions->checks_files = true;
    if (stalls_check(&monitor->stalls, replica, clocks_ms(now)))
        replica_set_quiet(replica, false);
    else
        check_quiet(replica, clocks_ms(now));
    /* The Raft loop does this too, unless it waits for the disk. */
    if (health_is_stalled(replica))
        outbox_expire(replica->outbox, clocks_ms(now));
}

void monitor_init(struct monitor *monitor, struct replica *replica)
{
    *monitor = (struct monitor){.replica = replica};
}

void monitor_step(struct monitor *monitor, const struct monitor_event *event, struct clock_pair now,
                  struct monitor_actions *actions)
{
    *actions = (struct monitor_actions){0};
    if (event->kind != MONITOR_WAKE) {
        end_probe(monitor, event, now, actions);
        return;
    }
    look(monitor, now, actions);
    if (replica_is_stopping(monitor->replica))
        return;
    begin_probes(monitor, now, actions);
    begin_inquiry(monitor, clocks_ms(now), actions);
}
