#include "network/cluster/raft/member_change.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "network/cluster/replica/clocks.h"

#define RETRY_MS 50

/* ---- what may be done ---- */

static enum walrus_code check_join(const struct replica_view *view, const struct member_change *change,
                                   struct walrus_error *error)
{
    for (unsigned i = 0; i < view->member_count; i++) {
        const struct member *member = &view->members[i];
        bool same_address = strcmp(member->address, change->address) == 0;
        if (member->id == change->id && same_address)
            return WALRUS_OK;
        if (member->id == change->id || same_address)
            return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                                "duplicate node %s: the cluster already has node %" PRIu64 " at %s",
                                same_address ? "address" : "id", member->id, member->address);
    }
    if (view->member_count == MEMBERS_MAX)
        return service_fail(error, WALRUS_E_TOO_MANY, E2BIG, "a cluster has at most %d nodes", MEMBERS_MAX);
    return WALRUS_OK;
}

/* The voters that remain after a removal or during a move. */
struct others {
    unsigned voters;
    unsigned sound;
    unsigned awaited; /* live, but without a report yet */
    unsigned unready; /* in doubt, or without an answer in this term */
};

static struct others count_others(const struct member_change *change, const struct change_event *event)
{
    const struct replica_view *view = event->view;
    struct others others = {0};
    for (unsigned i = 0; i < view->member_count; i++) {
        const struct member *member = &view->members[i];
        if (member->id == change->id || !member->is_voter)
            continue;
        others.voters++;
        if (member->silent_ms >= 2 * change->election_timeout_ms)
            continue;
        /* A new leader has not counted much silence yet, so a member is live only once it has answered in this term. */
        if (member->match_index == 0 || event->words[i] == WORD_IN_DOUBT)
            others.unready++;
        else if (event->words[i] == WORD_AWAITED)
            others.awaited++;
        else
            others.sound++;
    }
    return others;
}

/* They must include a sound majority, or they could neither commit the change nor elect a leader. */
static enum walrus_code check_others(const struct member_change *change, const struct change_event *event,
                                     const char *action, struct walrus_error *error)
{
    const struct others others = count_others(change, event);
    unsigned live = others.sound + others.awaited;
    if (live < change->keeps)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "cannot %s node %" PRIu64 " yet: the shard would lose a copy", action, change->id);
    if (2 * live > others.voters)
        return WALRUS_OK;
    return service_fail(error, 2 * (live + others.unready) > others.voters ? WALRUS_E_WOULD_BLOCK : WALRUS_E_INVALID,
                        EINVAL, "cannot %s node %" PRIu64 ": the remaining voters would have no live majority%s",
                        action, change->id, others.unready > 0 ? "; a voter counts only once it has caught up" : "");
}

/* Whether check_others() has passed only because of voters that have not reported yet. */
static bool awaits_reports(const struct member_change *change, const struct change_event *event)
{
    if (!member_change_needs_reports(change))
        return false;
    const struct others others = count_others(change, event);
    return others.sound < change->keeps || 2 * others.sound <= others.voters;
}

static enum walrus_code check_move(const struct member_change *change, const struct change_event *event,
                                   struct walrus_error *error)
{
    const struct replica_view *view = event->view;
    enum walrus_code code = address_check_reachable(change->address, error);
    for (unsigned i = 0; code == WALRUS_OK && i < view->member_count; i++) {
        if (strcmp(view->members[i].address, change->address) == 0 && view->members[i].id == change->id)
            return WALRUS_OK;
        if (strcmp(view->members[i].address, change->address) == 0)
            code = service_fail(error, WALRUS_E_EXISTS, EEXIST, "node %" PRIu64 " has the address %s",
                                view->members[i].id, change->address);
    }
    if (code == WALRUS_OK && view_member(view, change->id) == NULL)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the cluster has no node %" PRIu64, change->id);
    if (code == WALRUS_OK && view->member_count == 1)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "the only node of a cluster needs no command to move; start it with its new address");
    return code == WALRUS_OK ? check_others(change, event, "move", error) : code;
}

static enum walrus_code check_transfer(const struct member *member, uint64_t id, bool is_unfit,
                                       struct walrus_error *error)
{
    if (member == NULL || !member->is_voter)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "node %" PRIu64 " cannot lead: it is not a voter", id);
    if (is_unfit)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "node %" PRIu64 " cannot lead: it is healing, its disk is full or its clock is wrong; see "
                            "'walrus cluster status'",
                            id);
    return WALRUS_OK;
}

static enum walrus_code check_change(const struct member_change *change, const struct change_event *event,
                                     struct walrus_error *error)
{
    const struct replica_view *view = event->view;
    const struct member *member = view_member(view, change->id);
    if (change->operation == CALL_JOIN)
        return check_join(view, change, error);
    if (change->operation == CALL_MOVE)
        return check_move(change, event, error);
    if (change->operation == CALL_REMOVE)
        return member != NULL ? check_others(change, event, "remove", error) : WALRUS_OK;
    return check_transfer(member, change->id, event->is_unfit, error);
}

/* An address is stored only if the new node answers there, and understands all that the cluster sends. */
static enum walrus_code check_probe(const struct member_change *change, const struct change_event *event,
                                    struct walrus_error *error)
{
    const struct walrus_error *failure = event->failure;
    if (event->report == NULL)
        return service_fail(error, peer_may_recover(failure->code) ? WALRUS_E_WOULD_BLOCK : WALRUS_E_INVALID,
                            failure->system_errno,
                            "the leader cannot reach this node at %s (%s); check --raft-advertise-host",
                            change->address, failure->message);
    if (event->report->level < event->view->level)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "the cluster has level %" PRIu64 ", which needs a newer version of walrus",
                            event->view->level);
    return WALRUS_OK;
}

static bool is_done(const struct replica_view *view, const struct member_change *change)
{
    if (change->operation == CALL_TRANSFER)
        return view->leader == change->id;
    const struct member *member = view_member(view, change->id);
    if (change->operation == CALL_MOVE)
        return view->role == ROLE_LEADER && view->membership_settled && member != NULL &&
               strcmp(member->address, change->address) == 0;
    return view->role == ROLE_LEADER && view->membership_settled &&
           (member != NULL) == (change->operation == CALL_JOIN);
}

/* ---- the step ---- */

struct member_change member_change_of(const struct greeting *caller, const struct peer_call *call,
                                      const struct cluster_config *config, uint64_t now_ms)
{
    bool joins = call->operation == CALL_JOIN;
    return (struct member_change){.state = joins ? CHANGE_UNPROBED : CHANGE_PENDING,
                                  .operation = (enum peer_operation)call->operation,
                                  .id = joins ? caller->from_id : call->arguments[0],
                                  .address = joins ? caller->address : call->address,
                                  .keeps = call->operation == CALL_REMOVE ? call->arguments[1] : 0,
                                  .election_timeout_ms = config->election_timeout_ms,
                                  .began_ms = now_ms,
                                  .deadline_ms = now_ms + config->write_timeout_ms};
}

bool member_change_needs_reports(const struct member_change *change)
{
    return change->operation == CALL_REMOVE || change->operation == CALL_MOVE;
}

/* A report from before the request does not count, because the voter may have died or lost its files since. */
enum member_word member_change_word(const struct member_change *change, const struct report *report)
{
    if (!report->answers || clocks_ms(report->asked_at) <= change->began_ms)
        return WORD_AWAITED;
    return report->in_doubt ? WORD_IN_DOUBT : WORD_SOUND;
}

static struct change_action reply(struct member_change *change, enum walrus_code code)
{
    change->state = CHANGE_ENDED;
    return (struct change_action){.kind = CHANGE_REPLY, .code = code};
}

static struct change_action probe(struct member_change *change, struct walrus_error *error)
{
    enum walrus_code code = address_check_reachable(change->address, error);
    if (code != WALRUS_OK)
        return reply(change, code);
    change->state = CHANGE_PROBING;
    return (struct change_action){.kind = CHANGE_PROBE};
}

static enum walrus_code fail_late(bool leads, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s; see 'walrus cluster status'",
                        leads ? "the change did not complete in time" : "the cluster has no leader");
}

struct change_action member_change_step(struct member_change *change, const struct change_event *event, uint64_t now_ms,
                                        struct walrus_error *error)
{
    const struct replica_view *view = event->view;
    const struct member *leader = view_member(view, view->leader);
    bool leads = view->role == ROLE_LEADER;
    bool has_probed = change->state == CHANGE_PROBING;
    INVARIANT(change->state != CHANGE_ENDED);
    INVARIANT(has_probed == (event->report != NULL || event->failure != NULL));
    enum walrus_code code = has_probed ? check_probe(change, event, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return reply(change, code);
    if (has_probed)
        change->state = CHANGE_PENDING;
    if (!leads && leader != NULL) {
        change->state = CHANGE_ENDED;
        return (struct change_action){.kind = CHANGE_REDIRECT, .leader_address = leader->address};
    }
    /* Checked before each request, because a member may have died since the last one. */
    if (leads)
        code = check_change(change, event, error);
    if (code != WALRUS_OK || is_done(view, change))
        return reply(change, code);
    /* A join gets one request however slow its probe was, so that the caller's next attempt finds it done. */
    if (event->is_stopping || (now_ms >= change->deadline_ms && !has_probed))
        return reply(change, fail_late(leads, error));
    if (leads && change->state == CHANGE_UNPROBED)
        return probe(change, error);
    bool asks = leads && !awaits_reports(change, event);
    return (struct change_action){.kind = asks ? CHANGE_ASK_LEADER : CHANGE_WAIT, .next_ms = now_ms + RETRY_MS};
}

void member_change_request(const struct member_change *change, uint64_t own_id, struct leader_requests *requests)
{
    INVARIANT(change->state == CHANGE_PENDING);
    if (change->operation == CALL_JOIN || (change->operation == CALL_MOVE && change->id != own_id)) {
        requests->add_id = change->id;
        requests->moves = change->operation == CALL_MOVE;
        (void)snprintf(requests->add_address, ADDRESS_MAX, "%s", change->address);
    } else if (change->operation == CALL_TRANSFER) {
        requests->transfer_id = change->id;
    } else if (change->id == own_id) {
        requests->transfer_id = ANY_VOTER; /* the next leader removes or moves this node */
    } else {
        requests->remove_id = change->id;
        requests->remove_keeps = change->keeps;
    }
}
