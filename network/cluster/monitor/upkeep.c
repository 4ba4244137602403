#include "network/cluster/monitor/upkeep.h"

#include <inttypes.h>

#include <walrus/walrus_replica.h>

#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/health.h"

#define LOOK_INTERVAL_MS 50
#define DIGEST_INTERVAL_MS 10000
#define FULL_RETENTION_INTERVAL_MS 500

bool upkeep_may_decide(const struct replica *replica)
{
    return replica_leads(replica) && replica_is_loaded(replica) && !replica_is_blocked(replica);
}

bool upkeep_is_retention_due(const struct replica *replica, uint64_t last_ms, uint64_t now_ms)
{
    uint64_t waited_ms = now_ms - last_ms;
    const struct space *space = &replica->space;
    const bool is_short = space->room_bytes < space->reserve_bytes || space->exceeds_budget ||
                          (space->disk_bytes != 0 && space->least_room_bytes < WALRUS_LOW_ROOM_BYTES);
    return waited_ms >= replica->config.retention_interval_ms || (is_short && waited_ms >= FULL_RETENTION_INTERVAL_MS);
}

static struct upkeep_action enter(struct upkeep *upkeep, enum upkeep_stage stage, struct upkeep_action action)
{
    upkeep->stage = stage;
    upkeep->awaited = action.kind;
    return action;
}

static struct upkeep_action send_command(struct upkeep *upkeep, enum upkeep_stage stage, enum command_type command)
{
    return enter(upkeep, stage, (struct upkeep_action){.kind = UPKEEP_SEND, .command = command});
}

/* ---- a round, from its end to its beginning. Each part goes on with the next one if it has nothing to do ---- */

static struct upkeep_action rest(struct upkeep *upkeep)
{
    uint64_t wait_ms = upkeep->lease_ends_soon ? LOOK_INTERVAL_MS : replica_pace_ms(upkeep->replica, LOOK_INTERVAL_MS);
    upkeep->lease_ends_soon = false;
    return enter(upkeep, UPKEEP_STAGE_RESTING, (struct upkeep_action){.kind = UPKEEP_WAIT, .wait_ms = wait_ms});
}

static struct upkeep_action end_retention(struct upkeep *upkeep, struct clock_pair now)
{
    upkeep->retention_ms = clocks_ms(now);
    return rest(upkeep);
}

static struct upkeep_action apply_retention(struct upkeep *upkeep, struct clock_pair now)
{
    if (!upkeep_is_retention_due(upkeep->replica, upkeep->retention_ms, clocks_ms(now)))
        return rest(upkeep);
    uint64_t time_ns = clocks_agreed_ns(upkeep->replica, now);
    if (time_ns == 0)
        return end_retention(upkeep, now);
    return enter(upkeep, UPKEEP_STAGE_EXPIRIES,
                 (struct upkeep_action){.kind = UPKEEP_SEND_EXPIRIES, .time_ns = time_ns});
}

/* A digest is a change too, but none follows it, so an idle cluster writes nothing. */
static struct upkeep_action request_digest(struct upkeep *upkeep, struct clock_pair now)
{
    struct machine *machine = &upkeep->replica->machine;
    if (clocks_ms(now) < upkeep->digest_ms + DIGEST_INTERVAL_MS)
        return apply_retention(upkeep, now);
    upkeep->digest_ms = clocks_ms(now);
    pthread_mutex_lock(&machine->mutex);
    bool is_due = machine->applied_index > machine->digests[0].index;
    pthread_mutex_unlock(&machine->mutex);
    return is_due ? send_command(upkeep, UPKEEP_STAGE_DIGEST, COMMAND_DIGEST) : apply_retention(upkeep, now);
}

/* The record of a member of the view. A new member gets the place of a node that has left. */
static struct upkeep_member *recall_member(struct upkeep *upkeep, const struct replica_view *view, uint64_t id)
{
    struct upkeep_member *unused = NULL;
    for (struct upkeep_member *known = upkeep->members; known < upkeep->members + MEMBERS_MAX; known++) {
        if (known->id == id)
            return known;
        if (view_member(view, known->id) == NULL)
            unused = known;
    }
    INVARIANT(unused != NULL);
    *unused = (struct upkeep_member){.id = id};
    return unused;
}

/*
 * Only a committed change of the members shows that a node was removed. The first command of a node that returns can
 * arrive before its first Raft message, so a session that has become active again gets the whole timeout anew.
 */
static bool must_end(struct upkeep *upkeep, const struct replica_view *view, const struct session *session,
                     uint64_t now_ms)
{
    const uint64_t timeout_ms = upkeep->replica->config.claim_timeout_ms;
    const struct member *member = view_member(view, session->origin.node);
    if (member == NULL)
        return view->membership_settled && session->state != SESSION_FORGOTTEN;
    struct upkeep_member *known = recall_member(upkeep, view, member->id);
    if (known->was_released)
        known->spared_until_ms = now_ms + timeout_ms;
    known->was_released = session->state != SESSION_ACTIVE;
    return session->state == SESSION_ACTIVE && member->silent_ms >= timeout_ms && now_ms >= known->spared_until_ms;
}

/* Ends one session whose node is silent or has been removed. */
static struct upkeep_action end_session(struct upkeep *upkeep, struct clock_pair now)
{
    struct replica *replica = upkeep->replica;
    struct machine *machine = &replica->machine;
    struct replica_view view;
    struct origin origin = {0};
    replica_view(replica, &view);
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count && origin.node == 0; i++) {
        if (must_end(upkeep, &view, &machine->sessions[i], clocks_ms(now)))
            origin = machine->sessions[i].origin;
    }
    pthread_mutex_unlock(&machine->mutex);
    if (origin.node == 0 || view.role != ROLE_LEADER)
        return request_digest(upkeep, now);
    bool is_member = view_member(&view, origin.node) != NULL;
    /* A leader is never silent to itself. Its consumers would lose the jobs that they are working on. */
    INVARIANT(!is_member || origin.node != replica->config.node_id);
    /* The node may return before the next round has seen the release. */
    if (is_member)
        recall_member(upkeep, &view, origin.node)->was_released = true;
    say(SAY_INFO, "node %" PRIu64 " %s; giving back the entries that its consumers hold", origin.node,
        is_member ? "is silent" : "was removed");
    struct upkeep_action action =
        send_command(upkeep, UPKEEP_STAGE_SESSION, is_member ? COMMAND_RELEASE : COMMAND_FORGET);
    action.session = origin.session;
    return action;
}

static struct upkeep_action end_leases(struct upkeep *upkeep, uint64_t end_ns, struct clock_pair now)
{
    struct replica *replica = upkeep->replica;
    uint64_t time_ns = clocks_stamp_at(replica, now);
    upkeep->lease_ends_soon = end_ns <= time_ns + 2 * replica_pace_ms(replica, LOOK_INTERVAL_MS) * 1000000;
    /* Leases learn from a Raft entry that the clocks were set back, and an idle cluster writes none. */
    if (time_ns != 0 && end_ns != UINT64_MAX && time_ns + 2 * TIME_STEP_NS < replica->stamp_ns)
        return send_command(upkeep, UPKEEP_STAGE_LEASES, COMMAND_BARRIER);
    if (end_ns <= time_ns)
        return enter(upkeep, UPKEEP_STAGE_LEASES, (struct upkeep_action){.kind = UPKEEP_END_LEASES});
    return end_session(upkeep, now);
}

/* A copy of a peer's state counts in no majority until a digest has confirmed it, so it does not wait for the leader's.
 */
static bool has_new_copy(struct upkeep *upkeep)
{
    struct replica *replica = upkeep->replica;
    pthread_mutex_lock(&replica->mutex);
    const uint64_t copied_index = replica->identity.copied_index;
    pthread_mutex_unlock(&replica->mutex);
    if (copied_index == 0 || copied_index == upkeep->copied_index || replica->state.copy != COPY_SERVING ||
        replica->machine.applied_index < copied_index)
        return false;
    upkeep->copied_index = copied_index;
    return true;
}

static struct upkeep_action begin_round(struct upkeep *upkeep)
{
    if (has_new_copy(upkeep))
        return send_command(upkeep, UPKEEP_STAGE_CONFIRMING, COMMAND_DIGEST);
    if (!upkeep_may_decide(upkeep->replica))
        return rest(upkeep);
    return enter(upkeep, UPKEEP_STAGE_READING, (struct upkeep_action){.kind = UPKEEP_READ_LEASES});
}

/* ---- the majority ---- */

/* A barrier is repeated until one gets through. The first one also ends the session of this node's previous run. */
static struct upkeep_action seek_majority(struct upkeep *upkeep)
{
    if (!upkeep->has_warned && outbox_is_stalled(upkeep->replica->outbox) && !health_is_stalled(upkeep->replica)) {
        say(SAY_WARN, "a majority of the cluster does not answer: %s",
            upkeep->replica->config.allows_stale_reads ? "writes fail, and reads may be out of date"
                                                       : "writes and reads fail");
        upkeep->has_warned = true;
    }
    return send_command(upkeep, UPKEEP_STAGE_SEEKING, COMMAND_BARRIER);
}

/* A node that gives up its requests stops the outbox first, and each barrier then fails at once. */
static struct upkeep_action pause_seeking(struct upkeep *upkeep)
{
    return enter(upkeep, UPKEEP_STAGE_ALONE, (struct upkeep_action){.kind = UPKEEP_WAIT, .wait_ms = LOOK_INTERVAL_MS});
}

static struct upkeep_action note_majority(struct upkeep *upkeep)
{
    if (upkeep->has_warned)
        say(SAY_INFO, "a majority of the cluster answers again");
    upkeep->has_warned = false;
    return rest(upkeep);
}

void upkeep_init(struct upkeep *upkeep, struct replica *replica, uint64_t now_ms)
{
    *upkeep = (struct upkeep){.replica = replica, .retention_ms = now_ms, .digest_ms = now_ms};
}

struct upkeep_action upkeep_step(struct upkeep *upkeep, const struct upkeep_event *event, struct clock_pair now)
{
    INVARIANT(event->done == upkeep->awaited);
    switch (upkeep->stage) {
    case UPKEEP_STAGE_ALONE:
        return seek_majority(upkeep);
    case UPKEEP_STAGE_SEEKING:
        return event->code == WALRUS_OK ? note_majority(upkeep) : pause_seeking(upkeep);
    case UPKEEP_STAGE_CONFIRMING:
        return rest(upkeep);
    case UPKEEP_STAGE_RESTING:
        return outbox_is_stalled(upkeep->replica->outbox) ? seek_majority(upkeep) : begin_round(upkeep);
    case UPKEEP_STAGE_READING:
        return end_leases(upkeep, event->lease_end_ns, now);
    case UPKEEP_STAGE_LEASES:
        return end_session(upkeep, now);
    case UPKEEP_STAGE_SESSION:
        return request_digest(upkeep, now);
    case UPKEEP_STAGE_DIGEST:
        return apply_retention(upkeep, now);
    case UPKEEP_STAGE_EXPIRIES:
        /* The next listing must see these expiries applied, or it would send them again. */
        return event->has_sent ? send_command(upkeep, UPKEEP_STAGE_TRIMMING, COMMAND_BARRIER)
                               : end_retention(upkeep, now);
    case UPKEEP_STAGE_TRIMMING:
        break;
    }
    return end_retention(upkeep, now);
}
