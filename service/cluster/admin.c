#include "service/cluster/admin.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <jansson.h>

#include "service/base/clock.h"
#include "service/base/escape.h"

#define RETRY_MS 50

/* ---- changes, on the leader ---- */

struct change {
    enum peer_operation operation;
    uint64_t id;
    const char *address;
};

static enum walrus_code check_join(const struct shard_view *view, const struct change *change,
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
static enum walrus_code check_remove(const struct shard *shard, const struct shard_view *view, uint64_t id,
                                     struct walrus_error *error)
{
    unsigned voters = 0;
    unsigned live = 0;
    for (unsigned i = 0; i < view->member_count; i++) {
        const struct member *member = &view->members[i];
        voters += member->id != id && member->is_voter;
        live += member->id != id && member->is_voter && member->silent_ms < 2 * shard->config.election_timeout_ms;
    }
    if (2 * live > voters)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "cannot remove node %" PRIu64 ": the remaining voters would have no live majority", id);
}

static enum walrus_code check_change(const struct shard *shard, const struct shard_view *view,
                                     const struct change *change, struct walrus_error *error)
{
    const struct member *member = view_member(view, change->id);
    if (change->operation == CALL_JOIN)
        return check_join(view, change, error);
    if (change->operation == CALL_REMOVE)
        return member != NULL ? check_remove(shard, view, change->id, error) : WALRUS_OK;
    if (member == NULL || !member->is_voter)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "node %" PRIu64 " cannot lead: it is not a voter",
                            change->id);
    return WALRUS_OK;
}

static bool is_done(const struct shard_view *view, const struct change *change)
{
    if (change->operation == CALL_TRANSFER)
        return view->leader == change->id;
    return view->role == ROLE_LEADER && view->membership_settled &&
           (view_member(view, change->id) != NULL) == (change->operation == CALL_JOIN);
}

static void wish(struct shard *shard, const struct change *change)
{
    pthread_mutex_lock(&shard->mutex);
    if (change->operation == CALL_JOIN) {
        shard->wishes.add_id = change->id;
        (void)snprintf(shard->wishes.add_address, ADDRESS_MAX, "%s", change->address);
    } else if (change->operation == CALL_TRANSFER) {
        shard->wishes.transfer_id = change->id;
    } else if (change->id == shard->config.node_id) {
        shard->wishes.transfer_id = ANY_VOTER; /* the next leader removes this node */
    } else {
        shard->wishes.remove_id = change->id;
    }
    pthread_mutex_unlock(&shard->mutex);
    shard_wake_loop(shard);
}

enum walrus_code admin_change(struct shard *shard, const struct greeting *caller, const struct peer_call *call,
                              struct buffer *reply, struct walrus_error *error)
{
    const struct change change = {.operation = (enum peer_operation)call->operation,
                                  .id = call->operation == CALL_JOIN ? caller->from_id : call->arguments[0],
                                  .address = caller->address};
    uint64_t deadline_ms = monotonic_ms() + shard->config.write_timeout_ms;
    struct shard_view view;
    do {
        shard_view(shard, &view);
        const struct member *leader = view_member(&view, view.leader);
        if (view.role != ROLE_LEADER && leader != NULL) {
            buffer_append(reply, leader->address, strlen(leader->address));
            return WALRUS_OK;
        }
        enum walrus_code code = view.role == ROLE_LEADER ? check_change(shard, &view, &change, error) : WALRUS_OK;
        if (code != WALRUS_OK || is_done(&view, &change))
            return code;
        if (view.role == ROLE_LEADER)
            wish(shard, &change);
    } while (monotonic_ms() < deadline_ms && shard_wait(shard, RETRY_MS));
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "%s",
                        view.role == ROLE_LEADER ? "the change did not complete in time; see 'walrus cluster status'"
                                                 : "the cluster has no leader; see 'walrus cluster status'");
}

/* ---- changes, on the node that was asked ---- */

static enum walrus_code request_change(struct shard *shard, enum peer_operation operation,
                                       const struct walrus_slice *argument, struct walrus_error *error)
{
    struct peer_call call = {.operation = operation};
    struct shard_view view;
    char text[24];
    (void)snprintf(text, sizeof text, "%.*s", (int)(argument->length < 23 ? argument->length : 23),
                   (const char *)argument->data);
    enum walrus_code code = walrus_count_parse(text, &call.arguments[0], error);
    shard_view(shard, &view);
    if (code == WALRUS_OK && view_member(&view, call.arguments[0]) == NULL)
        code = service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the cluster has no node %s", text);
    if (code != WALRUS_OK)
        return code;
    uint64_t deadline_ms = monotonic_ms() + shard->config.write_timeout_ms;
    do
        code = peer_call_leader(shard, shard->config.address, &call, error);
    while (peer_may_recover(code) && monotonic_ms() < deadline_ms && shard_wait(shard, RETRY_MS));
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

/* ---- status ---- */

static json_t *describe_self(const struct shard_view *view)
{
    return json_pack("{s:I, s:s, s:I, s:I, s:I, s:b, s:I, s:I}", "change_index", (json_int_t)view->change_index, "role",
                     role_name(view->role), "term", (json_int_t)view->term, "commit_index",
                     (json_int_t)view->commit_index, "applied_index", (json_int_t)view->applied_index, "stale",
                     view->stale, "catch_up_bytes",
                     (json_int_t)(view->fetch_total_bytes > 0 ? view->fetch_done_bytes : 0), "catch_up_total_bytes",
                     (json_int_t)view->fetch_total_bytes);
}

void admin_describe_node(struct shard *shard, struct buffer *json)
{
    struct shard_view view;
    shard_view(shard, &view);
    json_t *node = describe_self(&view);
    char *text = json_dumps(node, JSON_COMPACT);
    if (text != NULL)
        buffer_append(json, text, strlen(text));
    free(text);
    json_decref(node);
}

static json_t *ask_member(struct shard *shard, const struct shard_view *view, const struct member *member)
{
    struct walrus_slice answer = {0};
    struct peer peer;
    json_t *node = member->id == view->id ? describe_self(view) : NULL;
    if (node == NULL) {
        if (peer_dial(shard, member->address, member->id, PURPOSE_CALLS, &peer, NULL) == WALRUS_OK &&
            peer_call(&peer, &(struct peer_call){.operation = CALL_STATUS}, PEER_TIMEOUT_MS, &answer, NULL) ==
                WALRUS_OK)
            node = json_loadb(answer.data, answer.length, 0, NULL);
        peer_close(&peer);
    }
    json_t *described = json_pack("{s:I, s:s, s:b, s:s}", "id", (json_int_t)member->id, "address", member->address,
                                  "voter", member->is_voter, "role", "unreachable");
    (void)json_object_update(described, node);
    json_decref(node);
    return described;
}

static json_t *describe_members(struct shard *shard, const struct shard_view *view)
{
    json_t *nodes = json_array();
    json_t *node = NULL;
    json_int_t committed = 0;
    size_t i = 0;
    for (unsigned member = 0; member < view->member_count; member++) {
        node = ask_member(shard, view, &view->members[member]);
        json_int_t index = json_integer_value(json_object_get(node, "change_index"));
        (void)json_object_del(node, "change_index");
        committed = index > committed ? index : committed;
        (void)json_array_append_new(nodes, node);
    }
    json_array_foreach(nodes, i, node)
    {
        const json_t *applied = json_object_get(node, "applied_index");
        json_int_t lag = committed - json_integer_value(applied);
        if (applied != NULL)
            (void)json_object_set_new(node, "lag", json_integer(lag > 0 ? lag : 0));
    }
    return nodes;
}

struct topic_walk {
    struct service *service;
    uint64_t segment_entries;
    json_t *topics;
};

static int describe_topic(const struct walrus_node *node, void *context)
{
    struct topic_walk *walk = context;
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    char name[4 * WALRUS_NAME_MAX + 1];
    if (service_topic_open(walk->service, node->name, 0, NULL, &topic, NULL) != WALRUS_OK)
        return 0;
    if (service_topic_info(topic, &info, NULL) == WALRUS_OK)
        (void)json_array_append_new(
            walk->topics, json_pack("{s:s, s:I, s:I}", "topic", escape_string(node->name, name, sizeof name),
                                    "sealed_segments", (json_int_t)(info.next_sequence / walk->segment_entries),
                                    "open_entries", (json_int_t)(info.next_sequence % walk->segment_entries)));
    service_topic_close(topic);
    return 0;
}

static enum walrus_code on_status(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                  struct walrus_error *error)
{
    struct shard *shard = context;
    struct topic_walk walk = {.service = shard->service, .topics = json_array()};
    struct shard_view view;
    char cluster_id[17];
    (void)argument;
    pthread_mutex_lock(&shard->machine.mutex);
    walk.segment_entries = shard->machine.segments.size;
    pthread_mutex_unlock(&shard->machine.mutex);
    /* The status must come at once, above all when there is no majority. */
    bool may_wait = service_thread_may_wait(false);
    (void)service_list_topics(shard->service, describe_topic, &walk, NULL);
    (void)service_thread_may_wait(may_wait);
    shard_view(shard, &view);
    (void)snprintf(cluster_id, sizeof cluster_id, "%016" PRIx64, shard->identity.cluster_id);
    json_t *status =
        json_pack("{s:s, s:I, s:o, s:I, s:I, s:o, s:o}", "cluster", cluster_id, "node", (json_int_t)view.id, "leader",
                  view.leader != 0 ? json_integer((json_int_t)view.leader) : json_null(), "term", (json_int_t)view.term,
                  "segment_entries", (json_int_t)walk.segment_entries, "nodes", describe_members(shard, &view),
                  "topics", walk.topics);
    reply->data = json_dumps(status, JSON_COMPACT);
    json_decref(status);
    if (reply->data == NULL)
        return service_fail_memory(error, "describe the cluster");
    reply->length = strlen(reply->data);
    return WALRUS_OK;
}

enum walrus_code admin_offer(struct shard *shard, struct walrus_error *error)
{
    const struct service_offer offers[] = {
        {.name = CLUSTER_STATUS_REQUEST, .handle = on_status, .context = shard},
        {.name = CLUSTER_REMOVE_REQUEST, .changes = true, .handle = on_remove, .context = shard},
        {.name = CLUSTER_TRANSFER_REQUEST, .changes = true, .handle = on_transfer, .context = shard},
    };
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < sizeof offers / sizeof offers[0]; i++)
        code = service_offer(shard->service, &offers[i], error);
    return code;
}
