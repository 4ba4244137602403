#include "network/cluster/calls/peer_server.h"

#include <errno.h>
#include <inttypes.h>

#include "network/cluster/raft/admin.h"
#include "network/cluster/replica/applier.h"
#include "network/cluster/replica/current.h"
#include "network/cluster/replica/entry_sums.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/raft/scrub.h"
#include "network/cluster/monitor/status.h"
#include "service/base/clock.h"

#define CALL_IDLE_MS 120000
#define IMAGE_WAIT_MS 20000
#define INBOX_RETRY_MS 10

struct caller {
    struct replica *replica;
    const struct peer_guests *guests;
    struct link *link;
    struct greeting greeting;
    struct buffer request;
    struct buffer reply;
    struct image *image; /* held for a copy */
    struct walrus_point_source source;
    struct topic_list topics; /* for CALL_SUM */
};

static bool send_reply(struct caller *caller, enum walrus_code code, const struct walrus_error *error)
{
    if (code != WALRUS_OK)
        peer_reply_failure(error, &caller->reply);
    return !caller->reply.failed && link_write_frame(caller->link, caller->reply.bytes, caller->reply.length,
                                                     monotonic_ms() + CALL_IDLE_MS) == 0;
}

/* ---- the greeting ---- */

static enum walrus_code check_member(struct replica *replica, const struct greeting *greeting,
                                     struct walrus_error *error)
{
    struct replica_view view;
    replica_view(replica, &view);
    const struct member *member = view_member(&view, greeting->from_id);
    bool is_elsewhere = member != NULL && strcmp(member->address, greeting->address) != 0;
    /* An empty node at a member's address has lost its files. It returns in doubt. */
    if (is_elsewhere && greeting->group_id == 0)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                            "duplicate node id: the cluster already has node %" PRIu64 " at %s; choose another "
                            "--node-id, or first run 'walrus cluster remove %" PRIu64 "'",
                            member->id, member->address, member->id);
    if (is_elsewhere && view.leader != 0 && greeting->purpose != PURPOSE_CALLS)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST, "duplicate node id: node %" PRIu64 " is at %s, not at %s",
                            member->id, member->address, greeting->address);
    if (member == NULL && (greeting->purpose == PURPOSE_FORWARD || greeting->purpose == PURPOSE_CLIENT))
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "node %" PRIu64 " is not a member of the cluster",
                            greeting->from_id);
    return WALRUS_OK;
}

/* A member that calls an empty node by its id shows that this node has a cluster. */
static enum walrus_code note_caller(struct replica *replica, const struct greeting *greeting,
                                    struct walrus_error *error)
{
    pthread_mutex_lock(&replica->mutex);
    if (greeting->to_id == replica->config.node_id)
        memcpy(replica->caller_address, greeting->address, ADDRESS_MAX);
    pthread_mutex_unlock(&replica->mutex);
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s has no data yet", replica->config.address);
}

static enum walrus_code check_generation(struct replica *replica, const struct greeting *greeting,
                                         struct walrus_error *error)
{
    if (greeting->generation_id == replica->recovery.generation_id)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                        "nodes %" PRIu64 " and %" PRIu64
                        " are of different recoveries: one was given up, has a version "
                        "that knows no recoveries, or has a directory from before the recovery and must be emptied",
                        greeting->from_id, replica->config.node_id);
}

static enum walrus_code refuse_stranger(struct replica *replica, const struct greeting *greeting,
                                        struct walrus_error *error)
{
    int reason = EPERM;
    pthread_mutex_lock(&replica->mutex);
    if (greeting->group_id != 0 && greeting->group_id == replica->identity.replaced_id)
        reason = PEER_REPLACED;
    else if (greeting->group_id != 0 && greeting->group_id == replica->identity.former_id)
        reason = PEER_REFOUNDED;
    pthread_mutex_unlock(&replica->mutex);
    return service_fail(error, WALRUS_E_PERMISSION, reason,
                        "node %" PRIu64 " at %s has the data of cluster %016" PRIx64 ", but node %" PRIu64
                        " at %s belongs to another cluster, %016" PRIx64,
                        greeting->from_id, greeting->address, greeting->group_id, replica->config.node_id,
                        replica->config.address, replica->group_id);
}

static enum walrus_code refuse_not_running(const struct replica *replica, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s is %s", replica->config.address,
                        replica_is_stopping(replica) ? "stopping" : "starting");
}

enum walrus_code peer_server_check(struct replica *replica, const struct greeting *greeting, struct walrus_error *error)
{
    bool is_new = greeting->group_id == 0 && greeting->purpose == PURPOSE_CALLS;
    if (!is_new && replica->group_id == 0)
        return note_caller(replica, greeting, error);
    if (!is_new && greeting->group_id != replica->group_id)
        return refuse_stranger(replica, greeting, error);
    if (greeting->to_id != 0 && greeting->to_id != replica->config.node_id)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "%s is node %" PRIu64 ", not node %" PRIu64,
                            replica->config.address, replica->config.node_id, greeting->to_id);
    if (!replica_is_running(replica) && greeting->purpose != PURPOSE_CALLS)
        return refuse_not_running(replica, error);
    if (replica->recovery.frozen_for != 0 && greeting->purpose == PURPOSE_RAFT)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s is waiting for 'walrus cluster recover' to end",
                            replica->config.address);
    /* Each call is checked by itself. */
    enum walrus_code code = greeting->purpose != PURPOSE_CALLS ? check_generation(replica, greeting, error) : WALRUS_OK;
    return code == WALRUS_OK ? check_member(replica, greeting, error) : code;
}

/* ---- forwarded chunks ---- */

/*
 * The sender repeats a chunk only on a new connection, so this one waits for room. False if it must end instead. A
 * sender that cannot write connects again, and without the limit its old connections would fill the peer port.
 */
static bool hand_in_chunk(struct caller *caller)
{
    struct replica *replica = caller->replica;
    const uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    do
        replica_receive_chunk(replica, &caller->request);
    while (caller->request.length > 0 && monotonic_ms() < deadline_ms && replica_wait(replica, INBOX_RETRY_MS));
    return caller->request.length == 0;
}

static void receive_chunks(struct caller *caller)
{
    struct chunk chunk;
    while (link_read_frame(caller->link, &caller->request, CHUNK_BYTES_MAX, LINK_NEVER) == 0 &&
           chunk_decode(caller->request.bytes, caller->request.length, &chunk) &&
           chunk.origin.node == caller->greeting.from_id &&
           check_generation(caller->replica, &caller->greeting, NULL) == WALRUS_OK && hand_in_chunk(caller)) {
    }
}

/* ---- calls ---- */

/* The stored image, or a new one if that is too old and this node has applied enough. NULL if there is none. */
static struct image *image_from(struct replica *replica, uint64_t index)
{
    struct replica_view view;
    uint64_t deadline_ms = monotonic_ms() + IMAGE_WAIT_MS;
    bool is_asked = false;
    do {
        struct image *image = replica_image(replica);
        replica_view(replica, &view);
        if (image != NULL && image->index >= index && view.health != HEALTH_DIVERGED)
            return image;
        image_release(image);
        if (!is_asked && view.applied_index >= index)
            applier_save(replica->applier, index);
        is_asked |= view.applied_index >= index;
    } while (view.health <= HEALTH_DAMAGED && view.commit_index >= index && monotonic_ms() < deadline_ms &&
             replica_wait(replica, 10));
    return NULL;
}

static enum walrus_code send_image(struct caller *caller, uint64_t index, struct walrus_error *error)
{
    image_release(caller->image);
    walrus_point_source_close(&caller->source);
    caller->image = image_from(caller->replica, index);
    if (caller->image == NULL)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "it is behind, or is healing itself");
    if (caller->image->bytes.length > UINT32_MAX - caller->reply.length)
        return service_fail(error, WALRUS_E_TOO_LARGE, EMSGSIZE,
                            "its snapshot exceeds 4 GiB; if topics have many ids, shorten their setting 'unique'");
    buffer_append(&caller->reply, caller->image->bytes.bytes, caller->image->bytes.length);
    return walrus_point_source_open(caller->replica->config.log.data_dir, NULL, &caller->source, error);
}

static void suspect(struct caller *caller, uint64_t segment)
{
    struct walrus_error error;
    if (caller->image == NULL || held_point_check(caller->image->held, NULL) != WALRUS_OK)
        return;
    (void)service_fail(&error, WALRUS_E_DAMAGED, EBADMSG, "node %" PRIu64 " could not copy entries from this node",
                       caller->greeting.from_id);
    error.segment = segment;
    health_report_damage(caller->replica, &error);
}

static enum walrus_code serve_copy(struct caller *caller, const struct peer_call *call, struct walrus_error *error)
{
    const struct walrus_point_source *source = &caller->source;
    const uint64_t *range = call->arguments;
    uint32_t crc = 0;
    if (source->context == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "no image was requested on this connection");
    enum walrus_code code = held_point_check(caller->image->held, error);
    if (code == WALRUS_OK && call->operation == CALL_READ) {
        uint8_t *to = buffer_extend(&caller->reply, range[2]);
        code = to != NULL ? source->read(source->context, range[0], range[1], to, range[2], error)
                          : service_fail_memory(error, "read for a peer");
        if (code == WALRUS_E_IO || code == WALRUS_E_NOT_FOUND)
            suspect(caller, range[0]);
    } else if (code == WALRUS_OK && call->operation == CALL_CHECKSUM) {
        code = source->checksum(source->context, range[0], range[1], range[2], &crc, error);
        wire_put_number(&caller->reply, crc);
    }
    return code;
}

/*
 * --recover changes the group during the start, when peers may already be connected. They would take the new group's
 * status for their own, and stop because it does not list them.
 */
static enum walrus_code check_group(const struct caller *caller, struct walrus_error *error)
{
    if (caller->greeting.group_id == 0 || caller->greeting.group_id == caller->replica->group_id)
        return WALRUS_OK;
    return refuse_stranger(caller->replica, &caller->greeting, error);
}

static enum walrus_code execute(struct caller *caller, const struct peer_call *call, struct walrus_error *error)
{
    if (call->operation == CALL_STATUS) {
        struct status status;
        status_gather(caller->replica, caller->greeting.from_id, realtime_ns(), &status);
        status_encode(&status, &caller->reply);
        return check_group(caller, error); /* afterwards, because the group can change meanwhile */
    }
    if (!replica_is_running(caller->replica))
        return refuse_not_running(caller->replica, error);
    enum walrus_code code = check_group(caller, error);
    if (code != WALRUS_OK)
        return code;
    if (call->operation == CALL_RECOVERY && caller->guests->recover != NULL && caller->greeting.group_id != 0)
        return caller->guests->recover(caller->guests->context, call, &caller->reply, error);
    code = check_generation(caller->replica, &caller->greeting, error);
    if (code != WALRUS_OK)
        return code;
    switch (call->operation) {
    case CALL_POSITION:
        current_answer(caller->replica, &caller->reply);
        return WALRUS_OK;
    case CALL_SCRUB:
        wire_put_number(&caller->reply, scrub_request(caller->replica));
        return WALRUS_OK;
    case CALL_SUSPECT:
        suspect(caller, call->arguments[0]);
        return WALRUS_OK;
    case CALL_SUM:
        return entry_sums_answer(caller->replica, &caller->topics, call, &caller->reply, error);
    case CALL_IMAGE:
        return send_image(caller, call->arguments[0], error);
    case CALL_READ:
    case CALL_CHECKSUM:
    case CALL_CONFIRM:
        return serve_copy(caller, call, error);
    case CALL_JOIN:
    case CALL_REMOVE:
    case CALL_TRANSFER:
    case CALL_MOVE:
        return admin_change(caller->replica, &caller->greeting, call, &caller->reply, error);
    default:
        if (call->operation == CALL_NODE && caller->guests->answer != NULL && caller->greeting.group_id != 0)
            return caller->guests->answer(caller->guests->context, call->arguments, &caller->reply, error);
        return service_fail(error, WALRUS_E_VERSION, ENOSYS, "%s does not know call %" PRIu64,
                            caller->replica->config.address, call->operation);
    }
}

static void serve_calls(struct caller *caller)
{
    bool open = true;
    while (open &&
           link_read_frame(caller->link, &caller->request, PEER_MESSAGE_MAX, monotonic_ms() + CALL_IDLE_MS) == 0) {
        struct walrus_error error;
        struct peer_call call;
        peer_reply_begin(&caller->reply);
        enum walrus_code code = peer_call_decode(&caller->request, &call, &error);
        if (code == WALRUS_OK)
            code = execute(caller, &call, &error);
        open = send_reply(caller, code, &error);
    }
}

bool peer_server_serve(struct raft_transport *transport, const struct peer_guests *guests, struct link *link,
                       const struct greeting *greeting)
{
    struct caller caller = {.replica = transport->replica, .guests = guests, .link = link, .greeting = *greeting};
    if (greeting->purpose == PURPOSE_RAFT)
        return raft_transport_serve(transport, link, greeting);
    if (greeting->purpose == PURPOSE_FORWARD)
        receive_chunks(&caller);
    else if (greeting->purpose == PURPOSE_CALLS)
        serve_calls(&caller);
    else if (guests->serve_client != NULL)
        guests->serve_client(guests->context, link);
    walrus_point_source_close(&caller.source);
    image_release(caller.image);
    topic_list_free(&caller.topics);
    buffer_free(&caller.request);
    buffer_free(&caller.reply);
    return false;
}
