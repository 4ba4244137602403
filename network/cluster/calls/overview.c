#include "network/cluster/calls/overview.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "service/base/escape.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/replica/health.h"
#include "service/report/json_value.h"

static enum walrus_code reply_with(json_t *value, struct service_reply *reply, struct walrus_error *error)
{
    struct buffer text = {0};
    json_add(&text, value);
    reply->data = text.bytes;
    reply->length = text.length;
    return text.failed ? service_fail_memory(error, "describe the cluster") : WALRUS_OK;
}

static bool is_word(const struct walrus_slice *argument, const char *word)
{
    return argument != NULL && argument->length == strlen(word) && memcmp(argument->data, word, argument->length) == 0;
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = ((const struct roster_member *)a)->id;
    uint64_t y = ((const struct roster_member *)b)->id;
    return (x > y) - (x < y);
}

static void list_members(struct replica *replica, struct roster *roster)
{
    pthread_mutex_lock(&replica->mutex);
    roster_of_view(&replica->view, roster);
    if (replica_in_doubt(replica) && replica->identity.roster.index > roster->index)
        *roster = replica->identity.roster;
    pthread_mutex_unlock(&replica->mutex);
    qsort(roster->members, roster->count, sizeof *roster->members, by_id);
}

/* ---- the status ---- */

json_t *overview_member(const struct roster_member *member, json_t *status)
{
    json_t *described = json_pack("{s:I, s:s, s:b, s:s}", "id", (json_int_t)member->id, "address", member->address,
                                  "voter", member->is_voter, "role", "unreachable");
    if (json_is_true(json_object_get(json_object_get(status, "peer"), "starting")))
        (void)json_object_set_new(described, "starting", json_true());
    else
        (void)json_object_update(described, status);
    (void)json_object_del(described, "peer");
    return described;
}

static json_t *ask_member(struct replica *replica, const struct roster_member *member)
{
    struct peer peer;
    struct walrus_slice answer;
    json_t *node = NULL;
    if (member->id == replica->config.node_id) {
        node = status_describe(replica, 0);
    } else {
        if (peer_dial(replica, member->address, member->id, PURPOSE_CALLS, &peer, NULL) == WALRUS_OK &&
            status_call(&peer, &answer, NULL) == WALRUS_OK)
            node = status_decode_json(answer);
        peer_close(&peer);
    }
    json_t *described = overview_member(member, node);
    json_decref(node);
    return described;
}

static json_int_t number_of(const json_t *node, const char *name)
{
    return json_integer_value(json_object_get(node, name));
}

void overview_add_lags(json_t *nodes)
{
    json_int_t committed = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        committed = number_of(node, "change_index") > committed ? number_of(node, "change_index") : committed;
        (void)json_object_del(node, "change_index");
    }
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        json_int_t lag = committed - number_of(node, "applied_index");
        if (json_object_get(node, "applied_index") != NULL)
            (void)json_object_set_new(node, "lag", json_integer(lag > 0 ? lag : 0));
    }
}

static json_t *describe_members(struct replica *replica)
{
    struct roster roster;
    json_t *nodes = json_array();
    list_members(replica, &roster);
    for (unsigned i = 0; i < roster.count; i++)
        (void)json_array_append_new(nodes, ask_member(replica, &roster.members[i]));
    overview_add_lags(nodes);
    return nodes;
}

/*
 * The best Raft log has every acknowledged entry that any survivor has. A node of level 1 does not report its log, nor
 * does one that is starting, and either may have the best. An emptied node has no log to recover from.
 */
json_t *overview_best_survivor(const json_t *nodes)
{
    const json_t *best = NULL;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        if (json_is_true(json_object_get(node, "starting")))
            return json_null();
        if (json_object_get(node, "lag") == NULL)
            continue;
        if (json_object_get(node, "last_index") == NULL)
            return json_null();
        if (number_of(node, "last_index") == 0)
            continue;
        json_int_t ahead = number_of(node, "last_term") - number_of(best, "last_term");
        if (best == NULL || ahead > 0 || (ahead == 0 && number_of(node, "last_index") > number_of(best, "last_index")))
            best = node;
    }
    return best != NULL ? json_integer(number_of(best, "id")) : json_null();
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
    if (service_topic_open_with(walk->service, node->name, 0, NULL, &topic, READ_NO_WAIT, NULL) != WALRUS_OK)
        return 0;
    if (service_topic_info_with(topic, &info, READ_NO_WAIT, NULL) == WALRUS_OK)
        (void)json_array_append_new(
            walk->topics, json_pack("{s:s, s:I, s:I}", "topic", escape_string(node->name, name, sizeof name),
                                    "sealed_segments", (json_int_t)(info.next_sequence / walk->segment_entries),
                                    "open_entries", (json_int_t)(info.next_sequence % walk->segment_entries)));
    service_topic_close(topic);
    return 0;
}

static uint64_t segment_entries_of(struct replica *replica)
{
    pthread_mutex_lock(&replica->machine.mutex);
    uint64_t size = replica->machine.segments.size;
    pthread_mutex_unlock(&replica->machine.mutex);
    return size;
}

json_t *overview_of(struct replica *replica, json_t *nodes, json_t *topics)
{
    struct replica_view view;
    char cluster_id[17];
    replica_view(replica, &view);
    health_correct_leader(replica, &view);
    (void)snprintf(cluster_id, sizeof cluster_id, "%016" PRIx64, replica->group_id);
    json_t *status =
        json_pack("{s:s, s:I, s:o, s:I, s:I, s:I, s:o, s:o}", "cluster", cluster_id, "node", (json_int_t)view.id,
                  "leader", view.leader != 0 ? json_integer((json_int_t)view.leader) : json_null(), "term",
                  (json_int_t)view.term, "level", (json_int_t)view.level, "segment_entries",
                  (json_int_t)segment_entries_of(replica), "nodes", nodes, "topics", topics);
    if (status != NULL && view.leader == 0)
        (void)json_object_set_new(status, "recover_node", overview_best_survivor(nodes));
    return status;
}

static enum walrus_code on_status(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                  struct walrus_error *error)
{
    struct replica *replica = context;
    struct topic_walk walk = {replica->service, segment_entries_of(replica), json_array()};
    /* The status must come at once, above all when there is no majority. */
    if (!is_word(argument, CLUSTER_NODES_ONLY) && walk.segment_entries > 0)
        (void)service_list_topics_with(replica->service, describe_topic, &walk, READ_NO_WAIT, NULL);
    if (is_word(argument, CLUSTER_TOPICS_ONLY))
        return reply_with(walk.topics, reply, error);
    return reply_with(overview_of(replica, describe_members(replica), walk.topics), reply, error);
}

/* ---- the verification ---- */

/* A node that cannot be asked is left out. */
static json_t *begin_scrubs(struct replica *replica)
{
    struct roster roster;
    json_t *counts = json_object();
    list_members(replica, &roster);
    for (unsigned i = 0; i < roster.count; i++) {
        const struct roster_member *member = &roster.members[i];
        struct walrus_slice count = {0};
        struct peer peer;
        char id[24];
        (void)snprintf(id, sizeof id, "%" PRIu64, member->id);
        if (peer_dial(replica, member->address, member->id, PURPOSE_CALLS, &peer, NULL) == WALRUS_OK &&
            peer_call(&peer, &(struct peer_call){.operation = CALL_SCRUB}, PEER_TIMEOUT_MS, &count, NULL) ==
                WALRUS_OK &&
            count.length == 8)
            (void)json_object_set_new(counts, id, json_integer((json_int_t)wire_load64(count.data)));
        peer_close(&peer);
    }
    return counts;
}

static enum walrus_code on_scrub(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                 struct walrus_error *error)
{
    (void)argument;
    return reply_with(begin_scrubs(context), reply, error);
}

static enum walrus_code on_digest(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                  struct walrus_error *error)
{
    struct replica *replica = context;
    (void)argument, (void)reply;
    return replicated_command(replica->service, COMMAND_DIGEST, NULL, 0, error);
}

/* ---- the upgrade ---- */

/* Lowers the goal to what the member supports. */
static enum walrus_code check_level(struct replica *replica, const struct roster_member *member,
                                    struct level_change *change, struct walrus_error *error)
{
    struct report report;
    struct walrus_error own;
    if (status_fetch(replica, member->address, member->id, &report, NULL, NULL, &own) != WALRUS_OK)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "cannot upgrade: node %" PRIu64 " does not answer (%s); start it or remove it", member->id,
                            own.message);
    if (report.level <= change->before)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "cannot upgrade: node %" PRIu64 " supports only level %" PRIu64
                            "; restart it with the new version first",
                            member->id, report.level);
    if (report.level < change->after)
        change->after = report.level;
    return WALRUS_OK;
}

enum walrus_code overview_commit_level(struct replica *replica, uint64_t level, struct walrus_error *error)
{
    uint8_t body[8];
    wire_store64(body, level);
    return replicated_command(replica->service, COMMAND_LEVEL, body, sizeof body, error);
}

enum walrus_code overview_upgrade(struct replica *replica, uint64_t wanted, struct level_change *change,
                                  struct walrus_error *error)
{
    struct roster roster;
    /* After the barrier, this node knows every member. */
    enum walrus_code code = replicated_command(replica->service, COMMAND_BARRIER, NULL, 0, error);
    change->before = change->after = replica->machine.level;
    /* Behind its fence, the first shard may have only some of the nodes. */
    if (code == WALRUS_OK && replica->machine.fence.floor != 0)
        return service_fail(
            error, WALRUS_E_WOULD_BLOCK, EAGAIN,
            "the cluster has shards, but this node has not joined their directory yet; use another node");
    if (code != WALRUS_OK || change->before >= wanted)
        return code;
    change->after = wanted;
    list_members(replica, &roster);
    for (unsigned i = 0; code == WALRUS_OK && i < roster.count; i++)
        code = check_level(replica, &roster.members[i], change, error);
    return code == WALRUS_OK ? overview_commit_level(replica, change->after, error) : code;
}

json_t *overview_level_change(const struct level_change *change)
{
    return json_pack("{s:I, s:I}", "previous_level", (json_int_t)change->before, "level", (json_int_t)change->after);
}

static enum walrus_code on_upgrade(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                   struct walrus_error *error)
{
    struct level_change change;
    (void)argument;
    enum walrus_code code = overview_upgrade(context, LEVEL_NEWEST, &change, error);
    return code == WALRUS_OK ? reply_with(overview_level_change(&change), reply, error) : code;
}

enum walrus_code overview_offer(struct replica *replica, struct walrus_error *error)
{
    const struct service_offer offers[] = {
        {.name = CLUSTER_STATUS_REQUEST, .handle = on_status, .context = replica},
        {.name = CLUSTER_SCRUB_REQUEST, .changes = true, .handle = on_scrub, .context = replica},
        {.name = CLUSTER_DIGEST_REQUEST, .changes = true, .handle = on_digest, .context = replica},
        {.name = CLUSTER_UPGRADE_REQUEST, .changes = true, .handle = on_upgrade, .context = replica},
    };
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < sizeof offers / sizeof offers[0]; i++)
        code = service_offer(replica->service, &offers[i], error);
    return code;
}
