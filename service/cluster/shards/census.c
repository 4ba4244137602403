#include "service/cluster/shards/census.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>

#include "service/cluster/replica/replica_files.h"
#include "service/cluster/replica/status.h"
#include "service/cluster/shards/node_calls.h"

static uint64_t number_of(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static json_t *describe_replica(struct replica *replica)
{
    struct walrus_log_info info = {0};
    json_t *status = status_describe(replica, 0);
    bool might_wait = service_thread_may_wait(false);
    if (replica->is_loaded) {
        (void)service_log_info(replica->service, &info, NULL);
        (void)json_object_set_new(json_object_get(status, "peer"), "group_level",
                                  json_integer((json_int_t)replica->machine.level));
    }
    (void)service_thread_may_wait(might_wait);
    (void)json_object_update_new(status, json_pack("{s:I, s:I, s:I, s:I}", "shard", (json_int_t)replica->id, "group",
                                                   (json_int_t)replica->group_id, "bytes", (json_int_t)info.block_bytes,
                                                   "topics", (json_int_t)info.topic_count));
    return status;
}

/* The shards of which this node has been a member and still has files, whether or not their replicas are open. */
static json_t *list_stored(const struct cluster_node *node)
{
    json_t *stored = json_array();
    for (uint64_t id = FIRST_SHARD; id <= SHARDS_MAX; id++) {
        struct replica_files files;
        replica_files_examine(node->dir, id, &files);
        if (files.was_member && json_array_append_new(stored, json_integer((json_int_t)id)) != 0) {
            json_decref(stored);
            return NULL;
        }
    }
    return stored;
}

json_t *census_describe_node(struct cluster_node *node)
{
    struct statvfs disk = {0};
    json_t *replicas = json_array();
    for (uint64_t id = 0; id <= SHARDS_MAX; id++) {
        struct peer_visit visit;
        struct replica *replica = peer_port_borrow(node->port, id, &visit);
        if (replica != NULL)
            (void)json_array_append_new(replicas, describe_replica(replica));
        peer_port_return(node->port, &visit);
    }
    (void)statvfs(node->dir, &disk);
    return json_pack("{s:s, s:s, s:I, s:I, s:o, s:o}", "zone", node->config.zone, "client_address",
                     node->config.client_address, "free_bytes", (json_int_t)disk.f_bavail * (json_int_t)disk.f_frsize,
                     "total_bytes", (json_int_t)disk.f_blocks * (json_int_t)disk.f_frsize, "replicas", replicas,
                     "stored", list_stored(node));
}

json_t *census_find_replica(const json_t *answer, uint64_t id, uint64_t group_id)
{
    const json_t *replicas = json_object_get(answer, "replicas");
    for (size_t i = 0; i < json_array_size(replicas); i++) {
        json_t *replica = json_array_get(replicas, i);
        if (number_of(replica, "shard") == id && number_of(replica, "group") == group_id && group_id != 0)
            return replica;
    }
    return NULL;
}

static void read_node(const json_t *answer, uint64_t directory_id, struct node_facts *facts)
{
    const char *zone = json_string_value(json_object_get(answer, "zone"));
    const char *address = json_string_value(json_object_get(answer, "client_address"));
    facts->answers = zone != NULL && address != NULL;
    if (!facts->answers)
        return;
    facts->room_bytes = number_of(census_find_replica(answer, DIRECTORY_SHARD, directory_id), "room_bytes");
    (void)snprintf(facts->zone, sizeof facts->zone, "%s", zone);
    (void)snprintf(facts->client_address, sizeof facts->client_address, "%s", address);
}

/* A node of level 2 does not report it, but no shard is below that level. */
static uint64_t group_level_of(const json_t *replica)
{
    uint64_t level = number_of(json_object_get(replica, "peer"), "group_level");
    return level > LEVEL_DIGESTS ? level : LEVEL_DIGESTS;
}

static void read_shard(struct census *census, uint64_t id, uint64_t group_id)
{
    struct shard_facts *facts = &census->facts.shards[id];
    uint64_t best_term = 0;
    uint64_t best_index = 0;
    for (unsigned i = 0; i < census->roster.count; i++) {
        const json_t *replica = census_find_replica(census->answers[i], id, group_id);
        struct report report;
        struct roster roster;
        if (replica == NULL)
            continue;
        status_read(replica, &report, &roster);
        if (report.answers && group_level_of(replica) > census->levels[id])
            census->levels[id] = group_level_of(replica);
        bool is_better = report.is_leader ? facts->leader == 0 || report.term > best_term
                                          : facts->leader == 0 && roster.index >= best_index;
        if (!report.answers || !is_better)
            continue;
        best_term = report.term;
        best_index = roster.index;
        *facts = (struct shard_facts){.leader = report.is_leader ? report.id : 0,
                                      .bytes = number_of(replica, "bytes"),
                                      .is_changing = !report.is_settled || roster_voters(&roster) < roster.count};
        for (unsigned j = 0; j < roster.count; j++) {
            if (roster.members[j].is_voter)
                facts->voters[facts->voter_count++] = roster.members[j].id;
        }
    }
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = ((const struct roster_member *)a)->id;
    uint64_t y = ((const struct roster_member *)b)->id;
    return (x > y) - (x < y);
}

struct question {
    struct cluster_node *node;
    const struct roster_member *member;
    json_t **answer;
    pthread_t thread;
    bool has_thread;
};

static void *ask(void *argument)
{
    const struct question *question = argument;
    struct buffer reply = {0};
    if (question->member->id == question->node->config.node_id)
        *question->answer = census_describe_node(question->node);
    else if (node_call(question->node, question->member, (uint64_t[4]){NODE_DESCRIBE}, &reply, NULL) == WALRUS_OK)
        *question->answer = json_loadb((const char *)reply.bytes, reply.length, 0, NULL);
    buffer_free(&reply);
    return NULL;
}

struct census *census_take(struct cluster_node *node, const struct layout *layout)
{
    struct question questions[MEMBERS_MAX] = {0};
    struct neighbors neighbors;
    struct census *census = calloc(1, sizeof *census);
    if (census == NULL)
        return NULL;
    node_neighbors(node, &neighbors);
    census->roster = neighbors.roster;
    census->facts.node_count = census->roster.count;
    qsort(census->roster.members, census->roster.count, sizeof *census->roster.members, by_id);
    for (unsigned i = 0; i < census->roster.count; i++) {
        struct question *question = &questions[i];
        *question = (struct question){node, &census->roster.members[i], &census->answers[i]};
        if (!neighbors.answers[neighbors_find(&neighbors, question->member->id)])
            continue;
        question->has_thread =
            replica_start_thread(&question->thread, "walrus-census", ask, question, NULL) == WALRUS_OK;
        if (!question->has_thread)
            (void)ask(question);
    }
    for (unsigned i = 0; i < census->roster.count; i++) {
        if (questions[i].has_thread)
            pthread_join(questions[i].thread, NULL);
        census->facts.nodes[i].id = census->roster.members[i].id;
        read_node(census->answers[i], node->directory->group_id, &census->facts.nodes[i]);
    }
    for (uint64_t id = 1; id <= layout->shard_count; id++)
        read_shard(census, id, layout->shards[id].group_id);
    return census;
}

void census_free(struct census *census)
{
    for (unsigned i = 0; census != NULL && i < census->roster.count; i++)
        json_decref(census->answers[i]);
    free(census);
}
