#include "service/cluster/raft/admin.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/cluster/replica/health.h"
#include "service/cluster/replica/status.h"

#define RETRY_MS 50

/* ---- changes, on the leader ---- */

struct change {
    enum peer_operation operation;
    uint64_t id;
    const char *address;
    uint64_t keeps; /* of a removal: so many other voters must be alive */
};

static enum walrus_code check_join(const struct replica_view *view, const struct change *change,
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

/* The voters that remain must include a live majority, or the change could never be committed. */
static enum walrus_code check_others(const struct replica *replica, const struct replica_view *view,
                                     const struct change *change, const char *action, struct walrus_error *error)
{
    uint64_t id = change->id;
    unsigned voters = 0;
    unsigned live = 0;
    unsigned unknown = 0;
    for (unsigned i = 0; i < view->member_count; i++) {
        const struct member *member = &view->members[i];
        if (member->id == id || !member->is_voter)
            continue;
        voters++;
        /* A new leader has not counted much silence yet, so a member is live only once it has answered in this term. */
        if (member->silent_ms < 2 * replica->config.election_timeout_ms) {
            live += member->match_index > 0;
            unknown += member->match_index == 0;
        }
    }
    if (live < change->keeps)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "cannot %s node %" PRIu64 " yet: the shard would lose a copy", action, id);
    if (2 * live > voters)
        return WALRUS_OK;
    return service_fail(error, 2 * (live + unknown) > voters ? WALRUS_E_WOULD_BLOCK : WALRUS_E_INVALID, EINVAL,
                        "cannot %s node %" PRIu64 ": the remaining voters would have no live majority", action, id);
}

static enum walrus_code check_move(const struct replica *replica, const struct replica_view *view,
                                   const struct change *change, struct walrus_error *error)
{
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
    return code == WALRUS_OK ? check_others(replica, view, change, "move", error) : code;
}

static enum walrus_code check_transfer(struct replica *replica, const struct member *member, uint64_t id,
                                       struct walrus_error *error)
{
    pthread_mutex_lock(&replica->mutex);
    const struct report *report = replica_report_locked(replica, id);
    bool is_unfit = report->answers && report->is_unfit;
    pthread_mutex_unlock(&replica->mutex);
    if (member == NULL || !member->is_voter)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "node %" PRIu64 " cannot lead: it is not a voter", id);
    if (is_unfit)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "node %" PRIu64 " cannot lead: it is healing, its disk is full or its clock is wrong; see "
                            "'walrus cluster status'",
                            id);
    return WALRUS_OK;
}

static enum walrus_code check_change(struct replica *replica, const struct replica_view *view,
                                     const struct change *change, struct walrus_error *error)
{
    const struct member *member = view_member(view, change->id);
    if (change->operation == CALL_JOIN)
        return check_join(view, change, error);
    if (change->operation == CALL_MOVE)
        return check_move(replica, view, change, error);
    if (change->operation == CALL_REMOVE)
        return member != NULL ? check_others(replica, view, change, "remove", error) : WALRUS_OK;
    return check_transfer(replica, member, change->id, error);
}

/* An address is stored only if the new node answers there, and understands all that the cluster sends. */
static enum walrus_code call_back(struct replica *replica, const struct change *change, struct walrus_error *error)
{
    struct report report;
    struct walrus_error own;
    enum walrus_code code = address_check_reachable(change->address, error);
    if (code != WALRUS_OK)
        return code;
    code = status_fetch(replica, change->address, change->id, &report, NULL, NULL, &own);
    if (code != WALRUS_OK)
        return service_fail(error, peer_may_recover(code) ? WALRUS_E_WOULD_BLOCK : WALRUS_E_INVALID, own.system_errno,
                            "the leader cannot reach this node at %s (%s); check --raft-advertise-host",
                            change->address, own.message);
    if (report.level < replica->machine.level)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "the cluster has level %" PRIu64 ", which needs a newer version of walrus",
                            replica->machine.level);
    return WALRUS_OK;
}

static bool is_done(const struct replica_view *view, const struct change *change)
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

static void ask_leader(struct replica *replica, const struct change *change)
{
    pthread_mutex_lock(&replica->mutex);
    if (change->operation == CALL_JOIN || (change->operation == CALL_MOVE && change->id != replica->config.node_id)) {
        replica->leader_requests.add_id = change->id;
        replica->leader_requests.moves = change->operation == CALL_MOVE;
        (void)snprintf(replica->leader_requests.add_address, ADDRESS_MAX, "%s", change->address);
    } else if (change->operation == CALL_TRANSFER) {
        replica->leader_requests.transfer_id = change->id;
    } else if (change->id == replica->config.node_id) {
        replica->leader_requests.transfer_id = ANY_VOTER; /* the next leader removes or moves this node */
    } else {
        replica->leader_requests.remove_id = change->id;
        replica->leader_requests.remove_keeps = change->keeps;
    }
    pthread_mutex_unlock(&replica->mutex);
    replica_wake_loop(replica);
}

enum walrus_code admin_change(struct replica *replica, const struct greeting *caller, const struct peer_call *call,
                              struct buffer *reply, struct walrus_error *error)
{
    const struct change change = {.operation = (enum peer_operation)call->operation,
                                  .id = call->operation == CALL_JOIN ? caller->from_id : call->arguments[0],
                                  .address = call->operation == CALL_JOIN ? caller->address : call->address,
                                  .keeps = call->operation == CALL_REMOVE ? call->arguments[1] : 0};
    bool has_called_back = call->operation != CALL_JOIN;
    uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    struct replica_view view;
    do {
        replica_view(replica, &view);
        const struct member *leader = view_member(&view, view.leader);
        if (view.role != ROLE_LEADER && leader != NULL) {
            buffer_append(reply, leader->address, strlen(leader->address));
            return WALRUS_OK;
        }
        enum walrus_code code = view.role == ROLE_LEADER ? check_change(replica, &view, &change, error) : WALRUS_OK;
        if (code != WALRUS_OK || is_done(&view, &change))
            return code;
        if (view.role == ROLE_LEADER && !has_called_back && (code = call_back(replica, &change, error)) != WALRUS_OK)
            return code;
        has_called_back |= view.role == ROLE_LEADER;
        if (view.role == ROLE_LEADER)
            ask_leader(replica, &change);
    } while (monotonic_ms() < deadline_ms && replica_wait(replica, RETRY_MS));
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s",
                        view.role == ROLE_LEADER ? "the change did not complete in time; see 'walrus cluster status'"
                                                 : "the cluster has no leader; see 'walrus cluster status'");
}

/* ---- changes, on the node that was asked ---- */

static enum walrus_code request_change(struct replica *replica, enum peer_operation operation,
                                       const struct walrus_slice *argument, struct walrus_error *error)
{
    struct peer_call call = {.operation = operation};
    struct replica_view view;
    char text[ADDRESS_MAX + 24];
    (void)snprintf(text, sizeof text, "%.*s", (int)(argument->length < sizeof text ? argument->length : sizeof text),
                   (const char *)argument->data);
    char *address = operation == CALL_MOVE ? strchr(text, ' ') : NULL;
    if (address != NULL) {
        *address = '\0';
        (void)snprintf(call.address, sizeof call.address, "%s", address + 1);
    }
    enum walrus_code code = walrus_count_parse(text, &call.arguments[0], error);
    replica_view(replica, &view);
    if (code == WALRUS_OK && view_member(&view, call.arguments[0]) == NULL)
        code = service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the cluster has no node %s", text);
    if (code != WALRUS_OK)
        return code;
    uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    do
        code = peer_call_leader(replica, replica->config.address, &call, error);
    while (peer_may_recover(code) && monotonic_ms() < deadline_ms && replica_wait(replica, RETRY_MS));
    return code;
}

static enum walrus_code on_remove(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                  struct walrus_error *error)
{
    (void)reply;
    return request_change(context, CALL_REMOVE, argument, error);
}

static enum walrus_code on_transfer(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                    struct walrus_error *error)
{
    (void)reply;
    return request_change(context, CALL_TRANSFER, argument, error);
}

static enum walrus_code on_move(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                struct walrus_error *error)
{
    (void)reply;
    return request_change(context, CALL_MOVE, argument, error);
}

enum walrus_code admin_offer(struct replica *replica, struct walrus_error *error)
{
    const struct service_offer offers[] = {
        {.name = CLUSTER_MOVE_REQUEST, .changes = true, .handle = on_move, .context = replica},
        {.name = CLUSTER_REMOVE_REQUEST, .changes = true, .handle = on_remove, .context = replica},
        {.name = CLUSTER_TRANSFER_REQUEST, .changes = true, .handle = on_transfer, .context = replica},
    };
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < sizeof offers / sizeof offers[0]; i++)
        code = service_offer(replica->service, &offers[i], error);
    return code;
}
