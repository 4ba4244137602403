/* calls_members.c - FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/partitions/partitions.h"
#include "service/core/broker.h"
#include "network/kafka/groups/calls.h"

#define KEY_GROUP 0
#define KEY_TRANSACTION 1
#define BUSY_PAUSE_MS 500 /* some clients repeat a refused join at once */
#define WAIT_STEP_MS 60000

/* ---- FindCoordinator --------------------------------------------------------------------------------------------- */

static void put_broker(struct kafka_request *request, const struct kafka_broker *broker)
{
    kafka_put_i32(&request->out, broker->id);
    kafka_put_text(&request->out, broker->host);
    kafka_put_i32(&request->out, broker->port);
}

void handle_find_coordinator(struct kafka_groups *groups, struct kafka_request *request)
{
    struct kafka_reader keys = {0};
    struct kafka_broker broker;
    const char *message = NULL;
    if (request->version < 4)
        (void)kafka_get_string(&request->in);
    int type = request->version >= 1 ? (uint8_t)kafka_get_i8(&request->in) : KEY_GROUP;
    if (request->version >= 4)
        keys = skip_strings(&request->in);
    if (!kafka_end_request(request))
        return;
    enum kafka_error error = KAFKA_E_INVALID_REQUEST;
    if (type == KEY_GROUP) {
        error = coordinator_locate(groups, &broker);
    } else if (type == KEY_TRANSACTION) {
        /* Clients stop at this code. They retry the codes that would fit better until they time out. */
        error = KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        message = "walrus does not support transactions; remove transactional.id";
        kafka_log_refusal(request, "%s", message);
    }
    if (error != KAFKA_E_NONE)
        broker = (struct kafka_broker){.id = -1, .port = -1};
    put_throttle_time(request, 1);
    if (request->version < 4) {
        put_error(request, error);
        if (request->version >= 1)
            kafka_put_text(&request->out, message);
        put_broker(request, &broker);
    } else {
        int32_t count = get_count(&keys);
        kafka_put_array(&request->out, count);
        for (; count > 0; count--) {
            kafka_put_string(&request->out, not_null(kafka_get_string(&keys)));
            put_broker(request, &broker);
            put_error(request, error);
            kafka_put_text(&request->out, message);
            kafka_put_tags(&request->out);
        }
    }
    kafka_put_tags(&request->out);
}

/* ---- waiting for the other members ------------------------------------------------------------------------------- */

struct pending_answer {
    struct group_answer answer; /* first, so that wake() finds the rest */
    struct kafka_waiter *waiter;
};

static void wake(struct group_answer *answer)
{
    kafka_wake(((struct pending_answer *)answer)->waiter);
}

/* The group's timeouts end the wait. */
static enum kafka_error await_answer(struct visit *visit, struct pending_answer *pending)
{
    (void)visit_lock(visit);
    while (!pending->answer.is_done) {
        visit_unlock(visit);
        enum kafka_wakeup wakeup = kafka_wait(pending->waiter, monotonic_ms() + WAIT_STEP_MS);
        (void)visit_lock(visit);
        if (wakeup == KAFKA_CANCELLED)
            group_abandon(&visit->entry->group, &pending->answer, monotonic_ms());
    }
    visit_unlock(visit);
    return pending->answer.error;
}

/* ---- JoinGroup --------------------------------------------------------------------------------------------------- */

struct repeats_check {
    const struct member_profile *profile;
    struct walrus_error *failure;
    enum walrus_code code;
    bool has_any;
};

static int check_cursor(const struct service_offset *cursor, void *context)
{
    struct repeats_check *check = context;
    struct walrus_slice directory = {cursor->topic, 0};
    uint32_t index = 0;
    check->has_any = true;
    if (!profile_subscribes_to(check->profile, slice_of_text(cursor->topic)) &&
        !(partitions_parse_name(cursor->topic, &directory.length, &index) &&
          profile_subscribes_to(check->profile, directory)))
        return 0;
    check->code = service_fail(check->failure, WALRUS_E_BUSY, EBUSY,
                               "job %" PRId64 " of '%s' is unfinished, so Kafka members would repeat the finished jobs "
                               "after it; finish it through the mount, or move the group's cursor",
                               cursor->offset, cursor->topic);
    return 1;
}

/* An offset cannot say which later jobs are finished. A node that cannot answer keeps no member out. */
static enum walrus_code check_repeats(struct visit *visit, const struct member_profile *profile, enum read_mode mode,
                                      struct walrus_error *failure)
{
    struct repeats_check check = {.profile = profile, .failure = failure};
    (void)service_repeats_list(visit->groups->site->service, visit->entry->name, check_cursor, &check, mode, NULL);
    visit->entry->may_repeat = check.has_any;
    return check.code;
}

/* WALRUS_E_BUSY while the mount has the group, or has left jobs that only it can finish. */
static enum walrus_code take_from_mount(struct visit *visit, const struct member_profile *profile, bool is_first,
                                        struct walrus_error *failure)
{
    enum walrus_code code = WALRUS_OK;
    /* Only the check under the reservation is sure. This one keeps a waiting member out of the way of the mount. */
    if (is_first) {
        code = check_repeats(visit, profile, READ_STALE, failure);
    }
    if (code == WALRUS_OK)
        code = visit_reserve(visit, failure);
    if (code == WALRUS_OK && (is_first || visit->entry->may_repeat))
        code = check_repeats(visit, profile, READ_FRESH, failure);
    return code;
}

static enum kafka_error join(struct visit *visit, struct walrus_slice member_id, const struct member_profile *profile,
                             struct pending_answer *pending)
{
    struct walrus_error failure;
    enum walrus_code code = WALRUS_OK;
    pthread_rwlock_wrlock(&visit->entry->turn);
    enum kafka_error error = visit_lock(visit);
    bool is_first = visit->entry->group.state == GROUP_EMPTY;
    if (error == KAFKA_E_NONE && is_first && HASH_COUNT(visit->groups->entries) > LIVE_GROUPS_MAX)
        error = KAFKA_E_GROUP_MAX_SIZE_REACHED;
    visit_unlock(visit);
    if (error == KAFKA_E_NONE) {
        code = take_from_mount(visit, profile, is_first, &failure);
        error = visit_error(visit, code, &failure);
    }
    if (error == KAFKA_E_NONE) {
        error = visit_lock(visit);
        if (error == KAFKA_E_NONE)
            group_join(&visit->entry->group, member_id, profile, &pending->answer, monotonic_ms());
        visit_unlock(visit);
    }
    pthread_rwlock_unlock(&visit->entry->turn);
    for (uint64_t end_ms = monotonic_ms() + BUSY_PAUSE_MS; code == WALRUS_E_BUSY;) {
        if (kafka_wait(pending->waiter, end_ms) != KAFKA_WOKEN)
            break;
    }
    if (error == KAFKA_E_NONE)
        error = await_answer(visit, pending);
    if (error == KAFKA_E_GROUP_MAX_SIZE_REACHED || error == KAFKA_E_INVALID_REQUEST)
        kafka_log_refusal(visit->request, "group '%s': the member exceeds a limit on groups, members or their sizes",
                          visit->entry->name);
    return error;
}

/*
 * A client may ignore the answer to its first join, as librdkafka does after a change of its subscription. Without its
 * id it would join as a second member, and the group would wait for the first until its session ends.
 */
static enum kafka_error offer_id(struct visit *visit, const struct member_profile *profile, char id[MEMBER_ID_SIZE])
{
    enum kafka_error error = visit_lock(visit);
    if (error == KAFKA_E_NONE)
        member_id_offer(&visit->groups->pool.ids, profile, id);
    visit_unlock(visit);
    return error == KAFKA_E_NONE ? KAFKA_E_MEMBER_ID_REQUIRED : error;
}

static void put_join_reply(struct kafka_request *request, enum kafka_error error, const struct group_answer *answer,
                           struct walrus_slice member_id)
{
    struct kafka_writer *out = &request->out;
    put_throttle_time(request, 2);
    put_error(request, error);
    kafka_put_i32(out, error == KAFKA_E_NONE ? answer->generation : -1);
    if (request->version >= 7)
        kafka_put_string(out, answer->protocol_type);
    kafka_put_string(out, request->version >= 7 ? answer->protocol : not_null(answer->protocol));
    kafka_put_string(out, not_null(answer->leader_id));
    if (request->version >= 9)
        kafka_put_bool(out, error == KAFKA_E_NONE && answer->skips_assignment);
    kafka_put_string(out, not_null(error == KAFKA_E_NONE ? answer->member_id : member_id));
    kafka_put_array(out, (int32_t)answer->peer_count);
    for (size_t i = 0; i < answer->peer_count; i++) {
        kafka_put_string(out, answer->peers[i].member_id);
        if (request->version >= 5)
            kafka_put_string(out, null_if_empty(answer->peers[i].instance_id));
        kafka_put_bytes(out, answer->peers[i].metadata);
        kafka_put_tags(out);
    }
    kafka_put_tags(out);
}

void handle_join_group(struct kafka_groups *groups, struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    struct member_protocol protocols[MEMBER_PROTOCOLS_MAX + 1]; /* one more, so that the group refuses too many */
    struct member_profile profile = {
        .client_id = request->client_id, .client_host = slice_of_text(request->host), .protocols = protocols};
    struct walrus_slice name = kafka_get_string(in);
    profile.session_timeout_ms = kafka_get_i32(in);
    profile.rebalance_timeout_ms = request->version >= 1 ? kafka_get_i32(in) : -1;
    if (profile.rebalance_timeout_ms < 0)
        profile.rebalance_timeout_ms = profile.session_timeout_ms;
    struct walrus_slice member_id = kafka_get_string(in);
    if (request->version >= 5)
        profile.instance_id = kafka_get_string(in);
    profile.protocol_type = kafka_get_string(in);
    for (int32_t count = get_count(in); count > 0; count--) {
        struct member_protocol protocol = {.name = kafka_get_string(in)};
        protocol.metadata = kafka_get_bytes(in);
        kafka_get_tags(in);
        if (profile.protocol_count <= MEMBER_PROTOCOLS_MAX)
            protocols[profile.protocol_count++] = protocol;
    }
    if (request->version >= 8)
        (void)kafka_get_string(in); /* why the member joins */
    if (!kafka_end_request(request))
        return;
    struct visit visit;
    struct pending_answer pending = {.answer = {wake, .can_skip_assignment = request->version >= 9},
                                     .waiter = request->waiter};
    char offered[MEMBER_ID_SIZE] = "";
    bool needs_id = request->version >= 4 && member_id.length == 0 && profile.instance_id.length == 0;
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_WRITE);
    if (error == KAFKA_E_NONE) {
        error = needs_id ? offer_id(&visit, &profile, offered) : join(&visit, member_id, &profile, &pending);
        visit_end(&visit);
    }
    put_join_reply(request, error, &pending.answer, needs_id ? slice_of_text(offered) : member_id);
    group_answer_free(&pending.answer);
}

/* ---- SyncGroup --------------------------------------------------------------------------------------------------- */

static enum kafka_error synchronize(struct kafka_groups *groups, struct kafka_request *request,
                                    struct walrus_slice name, const struct group_sync *sync,
                                    struct pending_answer *pending)
{
    struct visit visit;
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_WRITE);
    if (error != KAFKA_E_NONE)
        return error;
    error = visit_lock(&visit);
    if (error == KAFKA_E_NONE)
        group_sync(&visit.entry->group, sync, &pending->answer, monotonic_ms());
    visit_unlock(&visit);
    if (error == KAFKA_E_NONE)
        error = await_answer(&visit, pending);
    if (error == KAFKA_E_GROUP_MAX_SIZE_REACHED)
        kafka_log_refusal(request, "group '%s': the assignment is too large", visit.entry->name);
    visit_end(&visit);
    return error;
}

void handle_sync_group(struct kafka_groups *groups, struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    struct walrus_slice name = kafka_get_string(in);
    struct group_sync sync = {.caller = get_caller(request, 3)};
    if (request->version >= 5) {
        sync.protocol_type = kafka_get_string(in);
        sync.protocol = kafka_get_string(in);
    }
    sync.assignment_count = (size_t)get_count(in);
    struct group_assignment *assignments = calloc(sync.assignment_count + 1, sizeof *assignments);
    if (assignments == NULL) {
        request->out.buffer->failed = true;
        return;
    }
    for (size_t i = 0; i < sync.assignment_count; i++) {
        assignments[i].member_id = kafka_get_string(in);
        assignments[i].bytes = kafka_get_bytes(in);
        kafka_get_tags(in);
    }
    sync.assignments = assignments;
    if (kafka_end_request(request)) {
        struct pending_answer pending = {.answer.wake = wake, .waiter = request->waiter};
        enum kafka_error error = synchronize(groups, request, name, &sync, &pending);
        put_throttle_time(request, 1);
        put_error(request, error);
        if (request->version >= 5) {
            kafka_put_string(&request->out, pending.answer.protocol_type);
            kafka_put_string(&request->out, pending.answer.protocol);
        }
        kafka_put_bytes(&request->out, not_null(pending.answer.assignment));
        kafka_put_tags(&request->out);
        group_answer_free(&pending.answer);
    }
    free(assignments);
}

/* ---- Heartbeat and LeaveGroup ------------------------------------------------------------------------------------ */

void handle_heartbeat(struct kafka_groups *groups, struct kafka_request *request)
{
    struct visit visit;
    struct walrus_slice name = kafka_get_string(&request->in);
    struct group_caller caller = get_caller(request, 3);
    if (!kafka_end_request(request))
        return;
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_WRITE);
    if (error == KAFKA_E_NONE) {
        error = visit_lock(&visit);
        if (error == KAFKA_E_NONE)
            error = group_heartbeat(&visit.entry->group, &caller, monotonic_ms());
        visit_unlock(&visit);
        visit_end(&visit);
    }
    put_throttle_time(request, 1);
    put_error(request, error);
    kafka_put_tags(&request->out);
}

static struct group_caller get_leaver(const struct kafka_request *request, struct kafka_reader *in)
{
    struct group_caller caller = {.member_id = kafka_get_string(in)};
    if (request->version >= 3) {
        caller.instance_id = kafka_get_string(in);
        kafka_get_tags(in);
    }
    return caller;
}

static enum kafka_error leave(struct visit *visit, const struct group_caller *caller)
{
    enum kafka_error error = visit_lock(visit);
    if (error == KAFKA_E_NONE)
        error = group_leave(&visit->entry->group, caller, monotonic_ms());
    visit_unlock(visit);
    return error;
}

void handle_leave_group(struct kafka_groups *groups, struct kafka_request *request)
{
    struct visit visit;
    struct walrus_slice name = kafka_get_string(&request->in);
    int32_t count = request->version >= 3 ? get_count(&request->in) : 1;
    struct kafka_reader leavers = request->in;
    for (int32_t i = 0; i < count; i++)
        (void)get_leaver(request, &request->in);
    if (!kafka_end_request(request))
        return;
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_WRITE);
    bool has_visit = error == KAFKA_E_NONE;
    if (has_visit && request->version < 3) {
        struct group_caller caller = get_leaver(request, &leavers);
        error = leave(&visit, &caller);
    }
    put_throttle_time(request, 1);
    put_error(request, error);
    if (request->version >= 3)
        kafka_put_array(&request->out, has_visit ? count : 0);
    for (int32_t i = 0; request->version >= 3 && has_visit && i < count; i++) {
        struct group_caller caller = get_leaver(request, &leavers);
        kafka_put_string(&request->out, not_null(caller.member_id));
        kafka_put_string(&request->out, caller.instance_id);
        put_error(request, leave(&visit, &caller));
        kafka_put_tags(&request->out);
    }
    kafka_put_tags(&request->out);
    if (has_visit) { /* before the reply, so that a script can go on with the mount once its consumer has exited */
        pthread_rwlock_wrlock(&visit.entry->turn);
        visit_release(&visit);
        pthread_rwlock_unlock(&visit.entry->turn);
        visit_end(&visit);
    }
}
