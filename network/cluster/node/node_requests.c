#include "network/cluster/node/node_requests.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/report/json_value.h"
#include "network/cluster/replica/peer.h"
#include "network/cluster/shards/census.h"
#include "network/cluster/shards/conversion.h"
#include "network/cluster/shards/levels.h"
#include "network/cluster/shards/lost_shards.h"
#include "network/cluster/shards/node_calls.h"
#include "network/cluster/placement/placement.h"
#include "network/cluster/node/shards_status.h"

#define AWAIT_STEP_MS 10

struct request {
    struct cluster_node *node;
    const char *name;
    char text[ADDRESS_MAX + 24];
    struct buffer reply;
    struct walrus_error *error;
    uint64_t numbers[2];
    bool forces;
    layout_editor *edit;
};

static enum walrus_code parse_numbers(struct request *request, const char *text, unsigned count)
{
    char copy[sizeof request->text];
    char *rest = copy;
    enum walrus_code code = WALRUS_OK;
    (void)snprintf(copy, sizeof copy, "%s", text);
    for (unsigned i = 0; code == WALRUS_OK && i < count; i++) {
        const char *word = i + 1 < count ? strsep(&rest, " ") : rest;
        code = walrus_count_parse(word != NULL ? word : "", &request->numbers[i], request->error);
    }
    return code;
}

static enum walrus_code pass_to(struct request *request, uint64_t shard)
{
    struct cluster_node *node = request->node;
    struct service_reply answer = {0};
    struct peer_visit visit;
    struct replica *replica = peer_port_borrow(node->port, shard, &visit);
    enum walrus_code code =
        replica != NULL
            ? service_request(replica->service, request->name,
                              &(struct walrus_slice){request->text, strlen(request->text)}, &answer, request->error)
            : service_fail(request->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "the node is starting");
    peer_port_return(node->port, &visit);
    if (code == WALRUS_OK && answer.length > 0)
        buffer_append(&request->reply, answer.data, answer.length);
    free(answer.data);
    return code;
}

/* Has the Raft group of all nodes answer. */
static enum walrus_code pass_on(struct request *request)
{
    return pass_to(request, request->node->is_marked ? DIRECTORY_SHARD : FIRST_SHARD);
}

/* ---- reports ---- */

static bool names_shard(const struct request *request)
{
    return strncmp(request->text, CLUSTER_ONE_SHARD, strlen(CLUSTER_ONE_SHARD)) == 0;
}

static enum walrus_code ask_shard(struct request *request, enum node_verb verb)
{
    if (!names_shard(request))
        return pass_on(request);
    enum walrus_code code = parse_numbers(request, request->text + strlen(CLUSTER_ONE_SHARD), 1);
    return code == WALRUS_OK ? node_call_shard(request->node, (uint64_t[4]){verb, request->numbers[0]}, &request->reply,
                                               request->error)
                             : code;
}

static enum walrus_code answer_status(struct request *request)
{
    if (names_shard(request) || !request->node->is_marked)
        return ask_shard(request, NODE_STATUS_OF_NODES);
    json_add(&request->reply, shards_status(request->node, strcmp(request->text, CLUSTER_NODES_ONLY) != 0));
    return WALRUS_OK;
}

static enum walrus_code answer_scrub(struct request *request)
{
    return ask_shard(request, NODE_SCRUB);
}

static enum walrus_code answer_digest(struct request *request)
{
    return ask_shard(request, NODE_DIGEST);
}

/* ---- shards ---- */

/* The monitor notices a node that has just started or stopped only later. The drain of a stopped one might never end.
 */
static bool answers_now(struct cluster_node *node, const struct roster_member *member)
{
    struct buffer reply = {0};
    bool answers = member->id == node->config.node_id ||
                   node_call(node, member, (uint64_t[4]){NODE_DESCRIBE}, &reply, NULL) == WALRUS_OK;
    buffer_free(&reply);
    return answers;
}

/* The balancer lists a new member a moment after it joins. A request must count it before that, and may name it. */
static void list_new_members(struct cluster_node *node, struct layout *layout)
{
    struct replica_view view;
    struct roster roster = {0};
    replica_view(node->directory, &view);
    roster_of_view(&view, &roster);
    for (unsigned i = 0; i < roster.count && layout->node_count < MEMBERS_MAX; i++) {
        const struct roster_member *member = &roster.members[i];
        if (layout_find_node(layout, member->id) == NULL && answers_now(node, member))
            layout->nodes[layout->node_count++] = (struct layout_node){.id = member->id};
    }
}

static enum walrus_code edit_with_all_members(struct layout *layout, void *context, struct walrus_error *error)
{
    struct request *request = context;
    list_new_members(request->node, layout);
    return request->edit(layout, request, error);
}

static enum walrus_code edit_layout(struct request *request, layout_editor *edit)
{
    request->edit = edit;
    return layout_update(request->node->directory->service, edit_with_all_members, request, request->error);
}

static enum walrus_code check_copies(uint64_t copies, unsigned nodes, struct walrus_error *error)
{
    if (copies <= nodes)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "%" PRIu64 " copies need as many nodes, but the cluster has %u; add nodes, or lower --copies",
                        copies, nodes);
}

static enum walrus_code set_shards(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct request *request = context;
    uint64_t copies = request->numbers[1] != 0 ? request->numbers[1] : layout->copies;
    if (request->numbers[0] < layout->shard_count)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "the cluster has %u shards, and a shard cannot be removed",
                            layout->shard_count);
    if (request->numbers[0] == layout->shard_count && copies == layout->copies)
        return WALRUS_E_EXISTS;
    enum walrus_code code =
        copies > layout->copies ? check_copies(copies, placement_count_serving(layout), error) : WALRUS_OK;
    layout->shard_count = (unsigned)request->numbers[0];
    layout->copies = (unsigned)copies;
    return code;
}

/* WALRUS_E_EXISTS if the node is marked, or has become so. */
static enum walrus_code convert(struct request *request)
{
    struct cluster_node *node = request->node;
    struct neighbors neighbors;
    uint64_t copies = request->numbers[1] != 0 ? request->numbers[1] : COPIES_DEFAULT;
    node_neighbors(node, &neighbors);
    enum walrus_code code =
        request->numbers[1] != 0 ? check_copies(copies, neighbors.roster.count, request->error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = conversion_begin(node, (unsigned)request->numbers[0], (unsigned)copies, request->error);
    if (code != WALRUS_E_EXISTS)
        return code;
    for (uint64_t end_ms = monotonic_ms() + node->config.write_timeout_ms;
         !node->is_marked && !node->stopping && monotonic_ms() < end_ms;)
        sleep_ms(AWAIT_STEP_MS);
    if (node->is_marked)
        return WALRUS_E_EXISTS;
    return service_fail(request->error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                        "the cluster has shards, but this node has not joined their directory yet; use another node");
}

static enum walrus_code answer_shards(struct request *request)
{
    enum walrus_code code = parse_numbers(request, request->text, 2);
    if (code == WALRUS_OK && (request->numbers[0] == 0 || request->numbers[0] > SHARDS_MAX))
        return service_fail(request->error, WALRUS_E_INVALID, EINVAL, "a cluster has 1 to %d shards", SHARDS_MAX);
    if (code == WALRUS_OK && request->numbers[1] > COPIES_MAX)
        return service_fail(request->error, WALRUS_E_INVALID, EINVAL, "a shard has at most %d copies", COPIES_MAX);
    if (code != WALRUS_OK || (!request->node->is_marked && (code = convert(request)) != WALRUS_E_EXISTS))
        return code;
    return edit_layout(request, set_shards);
}

static enum walrus_code answer_abandon(struct request *request)
{
    enum walrus_code code = parse_numbers(request, request->text, 1);
    if (code == WALRUS_OK && !request->node->is_marked)
        return service_fail(request->error, WALRUS_E_INVALID, EINVAL, "this cluster has no shards");
    return code == WALRUS_OK ? lost_shards_abandon(request->node, request->numbers[0], request->error) : code;
}

/* ---- nodes ---- */

/* WALRUS_E_TOO_MANY if the other nodes are too few for the copies. */
static enum walrus_code set_duty(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct request *request = context;
    struct layout_node *member = (struct layout_node *)layout_find_node(layout, request->numbers[0]);
    if (member == NULL)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the cluster has no node %" PRIu64, request->numbers[0]);
    if (member->duty == request->numbers[1])
        return WALRUS_E_EXISTS;
    member->duty = (enum node_duty)request->numbers[1];
    if (member->duty == DUTY_SERVING || placement_count_serving(layout) >= layout->copies)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_TOO_MANY, EINVAL,
                        "cannot empty node %" PRIu64 ": %u copies of each shard need as many other nodes; add a node "
                        "first, or lower the copies with 'walrus cluster shards %u --copies N'",
                        member->id, layout->copies, layout->shard_count);
}

static enum walrus_code change_duty(struct request *request, enum node_duty duty)
{
    enum walrus_code code = parse_numbers(request, request->text, 1);
    if (code == WALRUS_OK && !request->node->is_marked)
        return service_fail(request->error, WALRUS_E_INVALID, EINVAL,
                            "every node of this cluster stores everything; run 'walrus cluster shards' first, or use "
                            "'walrus cluster remove'");
    request->numbers[1] = duty;
    return code == WALRUS_OK ? edit_layout(request, set_duty) : code;
}

static enum walrus_code answer_drain(struct request *request)
{
    enum walrus_code code = change_duty(request, DUTY_DRAINING);
    return code == WALRUS_E_TOO_MANY ? (request->error->code = WALRUS_E_INVALID) : code;
}

static enum walrus_code answer_refill(struct request *request)
{
    return change_duty(request, DUTY_SERVING);
}

/* A node that goes at once must leave each of its shards a majority. */
static enum walrus_code check_majorities(struct request *request, const struct layout *layout,
                                         const struct census *census, bool answers)
{
    for (unsigned id = FIRST_SHARD; id <= layout->shard_count; id++) {
        if (census_needs_node(census, id, layout->shards[id].group_id, request->numbers[0]))
            return service_fail(request->error, WALRUS_E_INVALID, EINVAL,
                                "cannot remove node %" PRIu64 ": shard %u would have no majority; %s",
                                request->numbers[0], id,
                                answers ? "add a node, or lower the copies with 'walrus cluster shards'"
                                        : "start its nodes or recover it first, or use --force if its copies are lost");
    }
    return WALRUS_OK;
}

static unsigned count_other_serving(const struct layout *layout, uint64_t node)
{
    const struct layout_node *member = layout_find_node(layout, node);
    unsigned count = placement_count_serving(layout);
    return member != NULL && member->duty == DUTY_SERVING ? count - 1 : count;
}

/* For a node that goes without a drain. */
static enum walrus_code check_removal(struct request *request, const struct layout *layout, bool answers, bool forces)
{
    const uint64_t id = request->numbers[0];
    struct census *census = census_take(request->node, layout);
    if (census == NULL)
        return service_fail_memory(request->error, "remove a node");
    enum walrus_code code = check_majorities(request, layout, census, answers);
    bool loses_copies =
        placement_uses_node(layout, &census->facts, id) && count_other_serving(layout, id) < layout->copies;
    census_free(census);
    if (code != WALRUS_OK || !loses_copies || !answers || forces)
        return code;
    return service_fail(request->error, WALRUS_E_INVALID, EINVAL,
                        "cannot remove node %" PRIu64 ": %u copies of each shard need as many other nodes; add a node "
                        "first, lower the copies with 'walrus cluster shards %u --copies N', or use --force",
                        id, layout->copies, layout->shard_count);
}

/* The reply lists sentences for the operator. */
static void tell_costs(struct request *request, const struct layout *layout, const bool is_missing[SHARDS_MAX + 1])
{
    json_t *costs = json_array();
    unsigned serving = count_other_serving(layout, request->numbers[0]);
    if (serving < layout->copies)
        (void)json_array_append_new(costs,
                                    json_sprintf("the shards are degraded, with at most %u of their %u copies, until "
                                                 "you add a node or lower the copies with 'walrus cluster shards'",
                                                 serving, layout->copies));
    for (unsigned id = FIRST_SHARD; id <= layout->shard_count; id++) {
        if (is_missing[id])
            (void)json_array_append_new(costs, json_sprintf("shard %u has no copies left; restore it from a backup, or "
                                                            "give its topics up with 'walrus cluster abandon %u'",
                                                            id, id));
    }
    json_add(&request->reply, json_pack("{s:o}", "costs", costs));
}

/* A node with another cluster key or protocol answers no census, but it is running and has its copies. */
static enum walrus_code check_lost(struct request *request)
{
    struct cluster_node *node = request->node;
    struct neighbors neighbors;
    struct walrus_error cause;
    enum walrus_code code = WALRUS_OK;
    unsigned attempt = 0;
    node_neighbors(node, &neighbors);
    const struct roster_member *member = roster_find(&neighbors.roster, request->numbers[0]);
    if (member == NULL)
        return WALRUS_OK;
    do {
        struct peer peer;
        code = peer_dial_briefly(node->directory, member->address, member->id, node->config.election_timeout_ms, &peer,
                                 &cause);
        peer_close(&peer);
    } while (code != WALRUS_OK && peer_deserves_retry(&cause, attempt++));
    /* Other refusals show that another node has taken the address. */
    if (code != WALRUS_E_VERSION && (code != WALRUS_E_PERMISSION || cause.system_errno != EACCES))
        return WALRUS_OK;
    return service_fail(request->error, WALRUS_E_INVALID, EINVAL,
                        "cannot remove node %" PRIu64 " as lost: it may be running (%s); correct that, or stop it",
                        member->id, cause.message);
}

/* After a recovery of the directory, a lost node is no member, but shards still wait for it. */
static enum walrus_code remove_lost(struct request *request, bool is_member, bool is_missing[SHARDS_MAX + 1])
{
    enum walrus_code code = check_lost(request);
    if (code == WALRUS_OK && is_member)
        code = pass_on(request);
    if (code == WALRUS_OK)
        code = lost_shards_forget_node(request->node, request->numbers[0], is_missing, request->error);
    return is_member && code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static enum walrus_code remove_at_once(struct request *request, bool is_member, bool answers, bool forces)
{
    bool is_missing[SHARDS_MAX + 1] = {0};
    struct layout *layout = malloc(sizeof *layout);
    if (layout == NULL)
        return service_fail_memory(request->error, "remove a node");
    enum walrus_code code = layout_read(request->node->directory->service, READ_FRESH, layout, request->error);
    if (code == WALRUS_OK)
        list_new_members(request->node, layout);
    if (code == WALRUS_OK && forces && !answers)
        code = remove_lost(request, is_member, is_missing);
    else if (code == WALRUS_OK && (code = check_removal(request, layout, answers, forces)) == WALRUS_OK)
        code = pass_on(request);
    if (code == WALRUS_OK)
        tell_costs(request, layout, is_missing);
    free(layout);
    return code;
}

/* A node that answers is emptied first, if the others can take its copies. The reply then says so. */
static enum walrus_code remove_with_shards(struct request *request)
{
    struct neighbors neighbors;
    enum walrus_code code = parse_numbers(request, request->text, 1);
    node_neighbors(request->node, &neighbors);
    int index = neighbors_find(&neighbors, request->numbers[0]);
    if (code != WALRUS_OK || (index < 0 && !request->forces))
        return pass_on(request);
    bool answers =
        index >= 0 && neighbors.answers[index] && answers_now(request->node, &neighbors.roster.members[index]);
    code = answers ? change_duty(request, DUTY_LEAVING) : WALRUS_E_TOO_MANY;
    if (code == WALRUS_OK)
        json_add(&request->reply, json_pack("{s:b}", "draining", true));
    if (code == WALRUS_E_TOO_MANY || code == WALRUS_E_NOT_FOUND)
        return remove_at_once(request, index >= 0, answers, request->forces);
    return code;
}

/* ---- nodes, before the conversion has ended ---- */

typedef enum walrus_code request_handler(struct request *request);

/*
 * If the directory's founder has died, only a new request ends the conversion. Its directory takes the members from the
 * first shard, and then has the change already.
 */
static enum walrus_code fail_as_incomplete(struct request *request)
{
    return service_fail(request->error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                        "the change is incomplete, because the cluster is being converted to shards; run 'walrus "
                        "cluster shards' again, and then repeat this command unless 'walrus cluster status' shows the "
                        "change");
}

/* This node's copy of the directory may not know a member that has just joined. */
static enum walrus_code change_in_directory(struct request *request, request_handler *with_shards)
{
    struct cluster_node *node = request->node;
    struct peer_visit visit;
    if (!conversion_await_directory(node))
        return fail_as_incomplete(request);
    struct replica *directory = peer_port_borrow(node->port, DIRECTORY_SHARD, &visit);
    enum walrus_code code = directory != NULL
                                ? replicated_command(directory->service, COMMAND_BARRIER, NULL, 0, request->error)
                                : WALRUS_OK;
    peer_port_return(node->port, &visit);
    if (code != WALRUS_OK)
        return fail_as_incomplete(request);
    return node->is_marked ? with_shards(request) : pass_to(request, DIRECTORY_SHARD);
}

/*
 * Removes or moves a node. During the conversion it is a member of both the first shard and the directory. A conversion
 * can begin at any time, so the request looks for one after its change.
 */
static enum walrus_code change_member(struct request *request, request_handler *with_shards)
{
    struct cluster_node *node = request->node;
    if (node->is_marked)
        return with_shards(request);
    const enum walrus_code first = node_is_sharded(node) ? WALRUS_E_NOT_FOUND : pass_to(request, FIRST_SHARD);
    if (first != WALRUS_OK && first != WALRUS_E_NOT_FOUND)
        return first;
    /* A node that has left hears nothing more, so it joins only a directory that it knows already. */
    const bool is_self = strtoull(request->text, NULL, 10) == node->config.node_id;
    /* The change is committed, so a failure to catch up must not fail the request. */
    if (first == WALRUS_OK && !is_self)
        (void)conversion_catch_up(node, request->error);
    if (!conversion_has_begun(node))
        return first;
    enum walrus_code code = change_in_directory(request, with_shards);
    return code == WALRUS_E_NOT_FOUND ? first : code;
}

/* A running node may be joining the directory at this moment, and would arrive there after its removal. */
static enum walrus_code check_not_converting(struct request *request)
{
    struct cluster_node *node = request->node;
    struct neighbors neighbors;
    if (node_is_sharded(node) || !conversion_has_begun(node) || parse_numbers(request, request->text, 1) != WALRUS_OK)
        return WALRUS_OK;
    node_neighbors(node, &neighbors);
    int index = neighbors_find(&neighbors, request->numbers[0]);
    if (index < 0 || !neighbors.answers[index] || !answers_now(node, &neighbors.roster.members[index]))
        return WALRUS_OK;
    return service_fail(request->error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                        "cannot remove node %" PRIu64 " while it runs and the cluster is being converted to shards; "
                        "stop the node, or wait until 'walrus cluster shards' has succeeded",
                        request->numbers[0]);
}

static enum walrus_code answer_remove(struct request *request)
{
    char *force = strstr(request->text, CLUSTER_BY_FORCE);
    request->forces = force != NULL;
    if (force != NULL)
        *force = '\0';
    enum walrus_code code = check_not_converting(request);
    return code == WALRUS_OK ? change_member(request, remove_with_shards) : code;
}

static enum walrus_code answer_move(struct request *request)
{
    return change_member(request, pass_on);
}

/* ---- leaders and levels ---- */

/* The node leads the directory, and every shard in which it can. */
static enum walrus_code answer_transfer(struct request *request)
{
    struct layout_shard place;
    enum walrus_code code = pass_on(request);
    if (code == WALRUS_OK)
        code = parse_numbers(request, request->text, 1);
    for (uint64_t id = FIRST_SHARD; code == WALRUS_OK && node_place(request->node, id, &place); id++) {
        if (layout_wants(&place, request->numbers[0]))
            code = node_call_shard(request->node, (uint64_t[4]){NODE_TRANSFER, id, request->numbers[0]},
                                   &request->reply, request->error);
        code = code == WALRUS_E_INVALID || code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
    }
    return code;
}

static enum walrus_code answer_upgrade(struct request *request)
{
    return request->node->is_marked ? levels_upgrade(request->node, &request->reply, request->error) : pass_on(request);
}

/* ---- the offers ---- */

static const struct request_type {
    const char *name;
    enum walrus_code (*answer)(struct request *request);
} types[NODE_REQUEST_COUNT] = {
    {CLUSTER_STATUS_REQUEST, answer_status},     {CLUSTER_SCRUB_REQUEST, answer_scrub},
    {CLUSTER_DIGEST_REQUEST, answer_digest},     {CLUSTER_UPGRADE_REQUEST, answer_upgrade},
    {CLUSTER_MOVE_REQUEST, answer_move},         {CLUSTER_REMOVE_REQUEST, answer_remove},
    {CLUSTER_TRANSFER_REQUEST, answer_transfer}, {CLUSTER_SHARDS_REQUEST, answer_shards},
    {CLUSTER_ABANDON_REQUEST, answer_abandon},   {CLUSTER_DRAIN_REQUEST, answer_drain},
    {CLUSTER_REFILL_REQUEST, answer_refill},
};

/* The context is an element of node->offers, whose place names the request. */
static enum walrus_code on_request(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                   struct walrus_error *error)
{
    struct cluster_node **offer = context;
    const struct request_type *type = &types[offer - (*offer)->offers];
    struct request request = {.node = *offer, .name = type->name, .error = error};
    (void)snprintf(request.text, sizeof request.text, "%.*s",
                   (int)(argument->length < sizeof request.text ? argument->length : sizeof request.text),
                   (const char *)argument->data);
    enum walrus_code code = type->answer(&request);
    reply->data = request.reply.bytes;
    reply->length = request.reply.length;
    return code == WALRUS_OK && request.reply.failed ? service_fail_memory(error, "describe the cluster") : code;
}

enum walrus_code node_requests_offer(struct cluster_node *node, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < NODE_REQUEST_COUNT; i++) {
        const struct service_offer offer = {types[i].name, .changes = types[i].answer != answer_status,
                                            .handle = on_request, .context = &node->offers[i]};
        node->offers[i] = node;
        code = service_offer(node->router, &offer, error);
    }
    return code;
}
