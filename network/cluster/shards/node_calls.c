#include "network/cluster/shards/node_calls.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "network/remote/client/client.h"
#include "service/core/rows.h"
#include "network/cluster/replica/peer.h"

/*
 * The nodes that may have a shard: those that answer before the rest, and among them the wanted ones first. This node
 * can be one, because its gateway gets a replica before its router does. A backup of a single node also dials itself.
 */
static void list_holders(struct cluster_node *node, uint64_t shard, unsigned turn, bool only_answering,
                         struct roster *holders)
{
    struct neighbors neighbors;
    struct layout_shard place;
    (void)node_place(node, shard, &place);
    node_neighbors(node, &neighbors);
    holders->count = 0;
    for (unsigned rank = 0; rank < (only_answering ? 2U : 4U); rank++) {
        for (unsigned step = 0; step < neighbors.roster.count; step++) {
            unsigned i = (step + turn) % neighbors.roster.count;
            const struct roster_member *member = &neighbors.roster.members[i];
            if ((neighbors.answers[i] ? 0U : 2U) + (layout_wants(&place, member->id) ? 0U : 1U) == rank &&
                (member->id != node->config.node_id || layout_wants(&place, member->id) || neighbors.roster.count == 1))
                holders->members[holders->count++] = *member;
        }
    }
}

static enum walrus_code dial_member(struct cluster_node *node, const struct roster_member *member,
                                    enum peer_purpose purpose, struct peer *peer, struct walrus_error *error)
{
    struct peer_visit visit;
    struct replica *directory = peer_port_borrow(node->port, DIRECTORY_SHARD, &visit);
    *peer = (struct peer){.link.fd = -1};
    enum walrus_code code = directory != NULL
                                ? peer_dial(directory, member->address, member->id, purpose, peer, error)
                                : service_fail(error, WALRUS_E_IO, EIO, "this node is still joining the cluster");
    peer_port_return(node->port, &visit);
    return code;
}

enum walrus_code node_call(struct cluster_node *node, const struct roster_member *member, const uint64_t arguments[4],
                           struct buffer *reply, struct walrus_error *error)
{
    struct peer_call call = {.operation = CALL_NODE};
    struct walrus_slice result = {0};
    struct peer peer;
    uint64_t timeout_ms = PEER_TIMEOUT_MS + (arguments[0] != NODE_DESCRIBE ? node->config.write_timeout_ms : 0);
    memcpy(call.arguments, arguments, sizeof call.arguments);
    enum walrus_code code = dial_member(node, member, PURPOSE_CALLS, &peer, error);
    if (code == WALRUS_OK)
        code = peer_call(&peer, &call, timeout_ms, &result, error);
    if (code == WALRUS_OK && result.length > 0)
        buffer_append(reply, result.data, result.length);
    peer_close(&peer);
    return code;
}

enum walrus_code node_call_shard(struct cluster_node *node, const uint64_t arguments[4], struct buffer *reply,
                                 struct walrus_error *error)
{
    struct roster holders;
    enum walrus_code code = node_answer_for_replica(node, arguments, reply, error);
    if (code != WALRUS_E_DELETED || !node->is_marked)
        return code;
    list_holders(node, arguments[1], node->last_located++, true, &holders);
    for (unsigned i = 0; i < holders.count && (code == WALRUS_E_DELETED || code == WALRUS_E_IO); i++)
        code = node_call(node, &holders.members[i], arguments, reply, error);
    if (code == WALRUS_E_DELETED || code == WALRUS_E_IO)
        return service_fail(error, WALRUS_E_IO, EIO,
                            "no node with shard %" PRIu64 " answers; see 'walrus cluster status'", arguments[1]);
    return code;
}

static enum walrus_code ask_replica(struct replica *replica, const uint64_t arguments[4], struct buffer *reply,
                                    struct walrus_error *error)
{
    static const char *const requests[][2] = {[NODE_STATUS] = {CLUSTER_STATUS_REQUEST, ""},
                                              [NODE_STATUS_OF_NODES] = {CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY},
                                              [NODE_TOPICS] = {CLUSTER_STATUS_REQUEST, CLUSTER_TOPICS_ONLY},
                                              [NODE_SCRUB] = {CLUSTER_SCRUB_REQUEST, ""},
                                              [NODE_DIGEST] = {CLUSTER_DIGEST_REQUEST, ""},
                                              [NODE_TRANSFER] = {CLUSTER_TRANSFER_REQUEST, NULL}};
    struct service_reply answer = {0};
    char number[24];
    if (arguments[0] == NODE_STATE) {
        replica_describe_topic(replica, arguments[2], arguments[3], reply);
        return WALRUS_OK;
    }
    if (arguments[0] < NODE_STATUS || arguments[0] > NODE_TRANSFER)
        return service_fail(error, WALRUS_E_VERSION, ENOSYS, "%s does not know that call", replica->config.address);
    (void)snprintf(number, sizeof number, "%" PRIu64, arguments[2]);
    const char *text = requests[arguments[0]][1] != NULL ? requests[arguments[0]][1] : number;
    enum walrus_code code = service_request(replica->service, requests[arguments[0]][0],
                                            &(struct walrus_slice){text, strlen(text)}, &answer, error);
    if (code == WALRUS_OK && answer.length > 0)
        buffer_append(reply, answer.data, answer.length);
    free(answer.data);
    return code;
}

enum walrus_code node_answer_for_replica(struct cluster_node *node, const uint64_t arguments[4], struct buffer *reply,
                                         struct walrus_error *error)
{
    struct peer_visit visit;
    struct layout_shard place;
    struct replica *replica = peer_port_borrow(node->port, arguments[1], &visit);
    bool is_stranger = replica != NULL && replica->id != DIRECTORY_SHARD && node_place(node, replica->id, &place) &&
                       place.group_id != replica->group_id;
    enum walrus_code code =
        replica != NULL && replica_is_running(replica) && !is_stranger &&
                (replica_is_loaded(replica) || !node->is_marked)
            ? ask_replica(replica, arguments, reply, error)
            : service_fail(error, WALRUS_E_DELETED, ESTALE, "node %" PRIu64 " has no shard %" PRIu64,
                           node->config.node_id, arguments[1]);
    peer_port_return(node->port, &visit);
    return code;
}

/* ---- clients ---- */

/* Every other attempt goes to one of the likeliest nodes, and the rest go round all of them. */
static enum walrus_code dial_in_turn(void *context, uint64_t shard, unsigned turn, uint64_t attempt, struct link *link,
                                     struct walrus_error *error)
{
    struct roster holders;
    struct peer peer;
    list_holders(context, shard, turn, attempt % 8 != 7, &holders);
    if (holders.count == 0)
        return service_fail(error, WALRUS_E_IO, EIO, "no node with shard %" PRIu64 " answers", shard);
    const struct roster_member *member = &holders.members[attempt % 2 == 0 ? 0 : attempt / 2 % holders.count];
    enum walrus_code code = dial_member(context, member, PURPOSE_CLIENT, &peer, error);
    if (code == WALRUS_OK) {
        *link = peer.link;
        peer.link = (struct link){.fd = -1};
    }
    peer_close(&peer);
    if (code != WALRUS_OK && error != NULL)
        error->code = WALRUS_E_IO; /* any refusal may pass, and another node may do */
    return code == WALRUS_OK ? code : WALRUS_E_IO;
}

static enum walrus_code dial(void *context, uint64_t shard, uint64_t attempt, struct link *link,
                             struct walrus_error *error)
{
    return dial_in_turn(context, shard, ((struct cluster_node *)context)->last_located++, attempt, link, error);
}

static enum walrus_code dial_same(void *context, uint64_t shard, uint64_t attempt, struct link *link,
                                  struct walrus_error *error)
{
    return dial_in_turn(context, shard, (unsigned)shard, attempt, link, error);
}

static int keep_waiting(void *context, uint64_t waited_ms, bool is_connected)
{
    const struct cluster_node *node = context;
    (void)waited_ms, (void)is_connected;
    if (node->config.waits != NULL)
        node->config.waits(node->config.context);
    return node->stopping || node->gives_up ? EINTR : 0;
}

enum walrus_code node_connect(void *context, uint64_t shard, struct service **client, struct walrus_error *error)
{
    const struct cluster_node *node = context;
    const struct client_config config = {.shard = shard,
                                         .dial = dial,
                                         .gives_up = keep_waiting,
                                         .context = context,
                                         .timeout_ms = node->config.write_timeout_ms,
                                         .hears_changes = true,
                                         .renews_session = true};
    return client_create(&config, client, error);
}

enum walrus_code node_connect_same(struct cluster_node *node, uint64_t shard, struct service **client,
                                   struct walrus_error *error)
{
    const struct client_config config = {.shard = shard,
                                         .dial = dial_same,
                                         .gives_up = keep_waiting,
                                         .context = node,
                                         .timeout_ms = node->config.write_timeout_ms};
    return client_create(&config, client, error);
}

/* The first address changes from call to call, which spreads the clients over the shard's nodes. */
void node_locate(void *context, uint64_t shard, struct buffer *addresses)
{
    struct cluster_node *node = context;
    unsigned turn = node->last_located++;
    pthread_mutex_lock(&node->mutex);
    const struct layout *layout = &node->layout;
    const struct layout_shard *place = &layout->shards[shard <= layout->shard_count ? shard : DIRECTORY_SHARD];
    for (unsigned step = 0; step < place->wanted_count; step++) {
        const struct layout_node *holder = layout_find_node(layout, place->wanted[(step + turn) % place->wanted_count]);
        if (holder != NULL)
            row_put_text(addresses, holder->client_address);
    }
    for (unsigned i = 0; place->wanted_count == 0 && i < layout->node_count; i++)
        row_put_text(addresses, layout->nodes[i].client_address);
    pthread_mutex_unlock(&node->mutex);
}
