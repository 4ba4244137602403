#include "network/cluster/runner/runner_step.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/runner/duties.h"
#include "network/cluster/runner/runner_invariants.h"

#define BUSY_TICK_MS 100
#define IDLE_TICK_MS 1000
#define PAUSE_MIN_MS 200
#define PAUSE_MAX_MS 30000

/* Why a folder stays closed. */
static const char NOT_LISTED[] = "this node does not list it as its own, and either the shard directory has not "
                                 "answered yet or the cluster has no such shard";
static const char LIST_UNKNOWN[] = "this node cannot read the file .sharded, which lists its own copies, and the shard "
                                   "directory has not confirmed this one";

static struct runner_action wait_until(uint64_t until_ms)
{
    return (struct runner_action){RUNNER_WAIT, .until_ms = until_ms};
}

static bool is_wanted(const struct runner_state *state, const struct runner_facts *facts)
{
    return layout_wants(&facts->place, state->config->node_id);
}

/* ---- a closed replica ---- */

static struct runner_action wait_while_closed(const struct runner_state *state, const struct runner_facts *facts,
                                              uint64_t now_ms)
{
    return wait_until(now_ms + (is_wanted(state, facts) ? BUSY_TICK_MS : PAUSE_MAX_MS));
}

static struct runner_action set_aside(uint64_t group_id)
{
    return (struct runner_action){RUNNER_SET_ASIDE, .group_id = group_id};
}

/* The shard has no Raft group: it is new, missing or abandoned. */
static struct runner_action found_if_due(const struct runner_state *state, const struct runner_facts *facts,
                                         bool has_part, uint64_t now_ms)
{
    const struct layout_shard *place = &facts->place;
    /*
     * Only the first wanted node founds a shard, so that two Raft groups rarely compete for it. A missing shard is also
     * founded by any node on which the operator has put its part of a backup.
     */
    bool is_first = place->wanted_count > 0 && place->wanted[0] == state->config->node_id;
    if (!is_first && !(place->awaits_restore && has_part))
        return wait_while_closed(state, facts, now_ms);
    return (struct runner_action){place->awaits_restore || has_part ? RUNNER_FOUND_ON_PART : RUNNER_FOUND};
}

/* A copy that was refounded with --recover has a new group, and the layout names its former one until its claim. */
static bool is_named_by_layout(const struct runner_facts *facts)
{
    const struct identity *identity = &facts->files.identity;
    const uint64_t group_id = facts->place.group_id;
    return group_id != 0 && (identity->group_id == group_id || identity->former_id == group_id);
}

/* Whether a replica has run in the folder, and neither the node's list nor a current layout says that it is its own. */
static bool is_stranger(const struct runner_facts *facts)
{
    const struct identity *identity = &facts->files.identity;
    const uint64_t own_id = facts->own.group_id;
    if (!facts->own.has_list || !facts->files.was_member)
        return false;
    /* A folder that has lost its identity counts as the copy that the node should have. */
    if (identity->group_id == 0)
        return !facts->files.is_unreadable && (own_id == 0 || own_id != facts->place.group_id);
    if (identity->group_id == own_id || is_named_by_layout(facts))
        return false;
    /* The node may have crashed before it could list a group that it had founded or recovered. */
    if (own_id == OWN_COPY_FOUNDING)
        return !identity->is_founder;
    return own_id == 0 || own_id != identity->former_id;
}

static struct runner_action keep_closed(struct runner_state *state, const struct runner_facts *facts,
                                        const char *reason, uint64_t now_ms)
{
    if (state->told_reason != reason)
        say(SAY_WARN, "the folder .shard-%" PRIu64 " stays closed for now, because %s", state->shard, reason);
    state->told_reason = reason;
    struct runner_action action = wait_while_closed(state, facts, now_ms);
    action.awaits_layout = !facts->has_place;
    return action;
}

/* A member opens without a layout, so that it votes at once. */
static struct runner_action open_if_due(struct runner_state *state, const struct runner_facts *facts, uint64_t now_ms)
{
    const struct replica_files *files = &facts->files;
    const struct identity *identity = &files->identity;
    const struct layout_shard *place = &facts->place;
    /* A copy that a recovery has replaced may have entries that the survivors lack, so it is kept for the operator. */
    if (identity->given_up_by != 0)
        return set_aside(identity->given_up_by);
    if (identity->joined && facts->has_place && place->former_id == identity->group_id)
        return set_aside(identity->group_id);
    /* Opening a copy takes its log back to the last image, so a stranger is never opened. */
    if (is_stranger(facts))
        return facts->has_place ? set_aside(identity->group_id) : keep_closed(state, facts, NOT_LISTED, now_ms);
    if (facts->own.is_unknown && files->was_member && !is_named_by_layout(facts))
        return keep_closed(state, facts, LIST_UNKNOWN, now_ms);
    /* A member runs even if the layout does not want it, because its Raft group counts on it until its removal. */
    if (identity->joined)
        return (struct runner_action){RUNNER_RESUME, .group_id = identity->group_id};
    if (!facts->has_place)
        return wait_while_closed(state, facts, now_ms);
    bool wanted = is_wanted(state, facts);
    bool has_part = files->has_log && !files->was_member;
    /* This copy never finished joining or founding. It has served no client, so it has no entry of its own. */
    if (identity->group_id != 0 && (!wanted || identity->group_id != place->group_id))
        return (struct runner_action){RUNNER_DELETE};
    if (place->group_id == 0)
        return found_if_due(state, facts, has_part, now_ms);
    /* A part of a backup waits, untouched, until the shard has no copy left. */
    if (has_part)
        return (struct runner_action){RUNNER_OFFER_PART};
    if (wanted)
        return (struct runner_action){RUNNER_JOIN, .group_id = place->group_id};
    /* This log has lost its identity. It may be the last copy of its entries, so only the operator may remove it. */
    if (files->has_log)
        return (struct runner_action){RUNNER_REFUSE_LOG};
    /* A folder that cannot be read, as without free descriptors, only looks empty. */
    if (files->has_folder && !files->is_unreadable)
        return (struct runner_action){RUNNER_DELETE};
    return wait_while_closed(state, facts, now_ms);
}

bool runner_cancels_open(const struct runner_state *state, const struct layout_shard *place)
{
    const struct runner_action *action = &state->action;
    if (action->verb == RUNNER_JOIN)
        return place->group_id != action->group_id || !layout_wants(place, state->config->node_id);
    return action->verb == RUNNER_RESUME && action->group_id != 0 && place->former_id == action->group_id;
}

static void begin_pause(struct runner_state *state, const struct runner_facts *facts, const char *reason,
                        uint64_t now_ms)
{
    state->phase = RUNNER_PAUSED;
    state->pause_ms = state->pause_ms < PAUSE_MIN_MS ? PAUSE_MIN_MS : 2 * state->pause_ms;
    if (state->pause_ms > PAUSE_MAX_MS)
        state->pause_ms = PAUSE_MAX_MS;
    state->until_ms = now_ms + state->pause_ms;
    if (!facts->is_stopping && reason != NULL)
        say(SAY_WARN, "%s; this node will try again", reason);
}

/* The pause ends early if the shard has become missing or has a new Raft group, because the attempt may now succeed. */
static struct runner_action continue_pause(struct runner_state *state, const struct runner_facts *facts,
                                           uint64_t now_ms)
{
    bool has_new_group = facts->has_place && facts->place.group_id != state->tried_group_id;
    if (now_ms < state->until_ms && !has_new_group)
        return wait_until(state->until_ms);
    state->phase = RUNNER_CLOSED;
    return wait_until(now_ms + BUSY_TICK_MS);
}

/* ---- a replica whose Raft group the layout does not name ---- */

static bool may_claim(const struct layout_shard *place, const struct replica_facts *replica)
{
    return place->group_id == 0 ? replica->is_founder : place->group_id == replica->former_id;
}

enum walrus_code runner_claim_shard(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct runner_claim *claim = context;
    struct layout_shard *place = &layout->shards[claim->shard];
    (void)error;
    INVARIANT(claim->replica->group_id != 0);
    /* The layout may have changed since the step saw it. Only the first claim wins. */
    if (!may_claim(place, claim->replica))
        return WALRUS_E_EXISTS;
    if (place->group_id != 0 || place->awaits_restore) {
        place->wanted_count = 1;
        place->wanted[0] = claim->node_id;
    }
    place->former_id = place->group_id;
    place->group_id = claim->replica->group_id;
    place->awaits_restore = false;
    place->backup_id = 0;
    return WALRUS_OK;
}

enum walrus_code runner_admit_names(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct runner_claim *claim = context;
    (void)error;
    if (layout->shards[claim->shard].takes_names)
        return WALRUS_E_EXISTS;
    layout->shards[claim->shard].takes_names = true;
    return WALRUS_OK;
}

static void end_run(struct runner_state *state, const struct runner_facts *facts, enum run_end end, uint64_t now_ms)
{
    state->phase = RUNNER_ENDED;
    state->end = end;
    state->group_id = facts->replica.group_id;
    state->until_ms = now_ms + state->config->write_timeout_ms;
}

/* A node that was down during the conversion hears that it has left the first shard before it hears why. */
static struct runner_action close_once_marked(struct runner_state *state, const struct runner_facts *facts,
                                              uint64_t now_ms)
{
    if (facts->is_marked)
        return (struct runner_action){RUNNER_CLOSE};
    if (facts->has_directory && now_ms < state->until_ms)
        return wait_until(now_ms + BUSY_TICK_MS);
    if (state->end == RUN_REMOVED && !state->ends_turn)
        return (struct runner_action){RUNNER_STOP_NODE};
    return wait_until(now_ms + IDLE_TICK_MS);
}

static struct runner_action handle_unknown_group(struct runner_state *state, const struct runner_facts *facts,
                                                 uint64_t now_ms)
{
    const struct layout_shard *place = &facts->place;
    const struct replica_facts *replica = &facts->replica;
    if (facts->is_attached || facts->is_served)
        return (struct runner_action){RUNNER_DETACH};
    if (may_claim(place, replica)) {
        /* The lost group may have retired any ticket, so the new group must refuse them all before it serves. */
        bool is_restored = place->awaits_restore && replica->roster_count == 1;
        return (struct runner_action){is_restored && !state->has_raised_floor ? RUNNER_RAISE_FLOOR : RUNNER_CLAIM};
    }
    if (place->former_id != 0 && (place->former_id == replica->group_id || place->former_id == replica->former_id)) {
        end_run(state, facts, RUN_REPLACED, now_ms);
        return close_once_marked(state, facts, now_ms);
    }
    /*
     * Another node may have founded the shard first. This group can go if it holds nothing. Until a command of this run
     * is applied, its topics may be only in the Raft log.
     */
    bool is_alone = replica->is_founder && replica->roster_count == 1 && replica->former_id == 0;
    if (is_alone && replica->has_begun)
        return (struct runner_action){RUNNER_CHECK_EMPTY};
    return (struct runner_action){RUNNER_WARN_OF_GROUP};
}

/* ---- an open replica ---- */

static struct runner_action wait_while_open(struct runner_state *state, const struct runner_facts *facts, bool is_busy,
                                            uint64_t now_ms)
{
    if (!is_busy && facts->is_attached)
        state->pause_ms = 0;
    return wait_until(now_ms + (is_busy ? BUSY_TICK_MS : IDLE_TICK_MS));
}

static struct runner_action tend(struct runner_state *state, const struct runner_facts *facts, uint64_t now_ms)
{
    struct runner_action action;
    if (!facts->has_place)
        return wait_while_open(state, facts, facts->has_directory, now_ms);
    if (state->ends_turn)
        return wait_while_open(state, facts, true, now_ms);
    if (facts->place.group_id != facts->replica.group_id)
        return handle_unknown_group(state, facts, now_ms);
    /* The duties follow a leave that fails, because it may need one of them: the removal of a silent voter. */
    if (!state->duties.has_failed_to_leave && duties_may_leave(state, facts)) {
        /* The clients go first, because a replica that is removed cannot complete their requests. */
        if (facts->is_attached || facts->is_served)
            return (struct runner_action){RUNNER_HAND_OVER};
        return (struct runner_action){RUNNER_LEAVE, .call = duties_removal(facts, state->config->node_id)};
    }
    if (duties_next(state, facts, now_ms, &action))
        return action;
    return wait_while_open(state, facts, duties_are_pending(facts) || !facts->is_attached, now_ms);
}

/* ---- the result of the last action ---- */

static void take_failure(struct runner_state *state, const struct runner_event *event, uint64_t now_ms)
{
    begin_pause(state, &event->facts, event->error.system_errno != EINTR ? event->error.message : NULL, now_ms);
}

static void take_opening(struct runner_state *state, const struct runner_event *event, uint64_t now_ms)
{
    state->duties = (struct duties){0};
    if (event->code == WALRUS_OK) {
        state->phase = RUNNER_RUNNING;
    } else if (state->action.verb == RUNNER_RESUME && event->facts.end == RUN_REMOVED) {
        state->phase = RUNNER_DISCARDING;
        state->end = RUN_REMOVED;
    } else {
        take_failure(state, event, now_ms);
    }
}

static void take_closing(struct runner_state *state, const struct runner_facts *facts, uint64_t now_ms)
{
    state->phase = RUNNER_DISCARDING;
    if (state->end == RUN_REMOVED)
        say(SAY_INFO, "this node has left the shard, and deletes its copy");
    if (state->end == RUN_FAILED)
        begin_pause(state, facts, "this node's replica has stopped", now_ms);
}

static void begin_turn(struct runner_state *state, const struct runner_facts *facts)
{
    state->ends_turn = false;
    state->has_raised_floor = false;
    duties_begin_turn(&state->duties);
    if (state->phase != RUNNER_PAUSED)
        state->tried_group_id = facts->place.group_id;
}

static void take_result(struct runner_state *state, const struct runner_event *event, uint64_t now_ms)
{
    const struct runner_facts *facts = &event->facts;
    bool has_succeeded = event->code == WALRUS_OK;
    switch (state->action.verb) {
    case RUNNER_WAIT:
        begin_turn(state, facts);
        break;
    case RUNNER_RESUME:
    case RUNNER_JOIN:
    case RUNNER_FOUND:
    case RUNNER_FOUND_ON_PART:
        take_opening(state, event, now_ms);
        break;
    case RUNNER_OFFER_PART:
    case RUNNER_REFUSE_LOG:
    case RUNNER_DELETE:
    case RUNNER_SET_ASIDE:
        state->phase = RUNNER_CLOSED;
        state->ends_turn = true;
        if (!has_succeeded)
            take_failure(state, event, now_ms);
        break;
    case RUNNER_CLOSE:
        take_closing(state, facts, now_ms);
        break;
    case RUNNER_HAND_OVER:
        state->duties.has_failed_to_leave = !has_succeeded;
        break;
    case RUNNER_LEAVE:
        /* Only a committed removal lets the copy be deleted. After a failure the group may still count on its vote. */
        state->ends_turn = has_succeeded;
        state->duties.has_failed_to_leave = !has_succeeded;
        if (has_succeeded)
            end_run(state, facts, RUN_REMOVED, now_ms);
        break;
    case RUNNER_CHECK_EMPTY:
        end_run(state, facts, has_succeeded ? RUN_REMOVED : RUN_REPLACED, now_ms);
        break;
    case RUNNER_RAISE_FLOOR:
        state->has_raised_floor = has_succeeded;
        state->ends_turn = !has_succeeded;
        break;
    case RUNNER_CLAIM:
    case RUNNER_WARN_OF_GROUP:
    case RUNNER_STOP_NODE:
        state->ends_turn = true;
        break;
    default:
        duties_take_result(state, has_succeeded, now_ms);
    }
    if (state->phase == RUNNER_RUNNING && facts->end != RUN_GOES_ON)
        end_run(state, facts, facts->end, now_ms);
    if (state->phase == RUNNER_CLOSED || state->phase == RUNNER_PAUSED)
        state->end = RUN_GOES_ON;
}

/* ---- the step ---- */

static struct runner_action choose_action(struct runner_state *state, const struct runner_facts *facts, uint64_t now_ms)
{
    if (facts->is_stopping && state->phase != RUNNER_DISCARDING)
        return (struct runner_action){RUNNER_EXIT};
    switch (state->phase) {
    case RUNNER_CLOSED:
        return state->ends_turn ? wait_while_closed(state, facts, now_ms) : open_if_due(state, facts, now_ms);
    case RUNNER_PAUSED:
        return continue_pause(state, facts, now_ms);
    case RUNNER_RUNNING:
        return tend(state, facts, now_ms);
    case RUNNER_ENDED:
        return close_once_marked(state, facts, now_ms);
    default:
        /* Only a removal ends the need for a copy. A replaced copy may have entries that no other has. */
        return state->end == RUN_REMOVED ? (struct runner_action){RUNNER_DELETE} : set_aside(state->group_id);
    }
}

void runner_state_init(struct runner_state *state, const struct cluster_config *config, uint64_t shard, bool is_open)
{
    INVARIANT(shard >= FIRST_SHARD && shard <= SHARDS_MAX);
    *state = (struct runner_state){config, shard, .phase = is_open ? RUNNER_RUNNING : RUNNER_CLOSED};
}

const struct runner_action *runner_step(struct runner_state *state, const struct runner_event *event, uint64_t now_ms)
{
    INVARIANT(state->action.verb != RUNNER_EXIT);
    take_result(state, event, now_ms);
    state->action = choose_action(state, &event->facts, now_ms);
    runner_check_invariants(state, &event->facts);
    return &state->action;
}
