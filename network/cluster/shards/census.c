#include "network/cluster/shards/census.h"

#include <stdlib.h>
#include <sys/statvfs.h>

#include "service/base/disk_space.h"
#include "service/base/parallel.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/shards/node_calls.h"

static json_t *describe_replica(struct replica *replica)
{
    struct walrus_log_info info = {0};
    json_t *status = status_describe(replica, 0);
    if (replica_is_loaded(replica)) {
        (void)service_log_info_with(replica->service, &info, READ_NO_WAIT, NULL);
        (void)json_object_set_new(json_object_get(status, "peer"), "group_level",
                                  json_integer((json_int_t)replica->machine.level));
    }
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

/* The stored copies that the node is about to open for the first time since its start. */
static json_t *list_opening(const struct cluster_node *node, const json_t *stored)
{
    json_t *opening = json_array();
    for (size_t i = 0; i < json_array_size(stored); i++) {
        const uint64_t id = (uint64_t)json_integer_value(json_array_get(stored, i));
        struct replica_files files;
        if (node->has_tried_copy[id])
            continue;
        replica_files_examine(node->dir, id, &files);
        if (files.identity.joined && files.identity.given_up_by == 0)
            (void)json_array_append(opening, json_array_get(stored, i));
    }
    return opening;
}

static json_t *list_awaiting_layout(const struct cluster_node *node)
{
    json_t *shards = json_array();
    for (uint64_t id = FIRST_SHARD; id <= SHARDS_MAX; id++) {
        if (node->awaits_layout[id])
            (void)json_array_append_new(shards, json_integer((json_int_t)id));
    }
    return shards;
}

json_t *census_describe_node(struct cluster_node *node)
{
    struct statvfs disk = {0};
    json_t *stored = list_stored(node);
    json_t *opening = list_opening(node, stored); /* first, so that a copy which opens meanwhile is in one list */
    json_t *replicas = json_array();
    for (uint64_t id = 0; id <= SHARDS_MAX; id++) {
        struct peer_visit visit;
        struct replica *replica = peer_port_borrow(node->port, id, &visit);
        if (replica != NULL)
            (void)json_array_append_new(replicas, describe_replica(replica));
        peer_port_return(node->port, &visit);
    }
    (void)statvfs(node->dir, &disk);
    disk_space_correct(&disk);
    return json_pack("{s:s, s:s, s:I, s:I, s:o, s:o, s:o, s:o}", "zone", node->config.zone, "client_address",
                     node->config.client_address, "free_bytes", (json_int_t)disk.f_bavail * (json_int_t)disk.f_frsize,
                     "total_bytes", (json_int_t)disk.f_blocks * (json_int_t)disk.f_frsize, "replicas", replicas,
                     "stored", stored, "opening", opening, "awaiting_layout", list_awaiting_layout(node));
}

static void note_node(const struct node_report *report, uint64_t directory_id, struct node_facts *facts)
{
    const struct open_copy *directory = node_report_find(report, DIRECTORY_SHARD, directory_id);
    facts->answers = report->is_complete;
    if (!facts->answers)
        return;
    facts->room_bytes = directory != NULL ? directory->report.room_bytes : 0;
    facts->total_bytes = report->total_bytes;
    memcpy(facts->zone, report->zone, sizeof facts->zone);
    memcpy(facts->client_address, report->client_address, sizeof facts->client_address);
}

/* The leader of the latest term knows a shard best, and without a leader the copy with the newest list of members. */
static bool knows_better(const struct open_copy *copy, const struct open_copy *best)
{
    if (best == NULL)
        return true;
    if (best->report.is_leader)
        return copy->report.is_leader && copy->report.term > best->report.term;
    return copy->report.is_leader || copy->roster.index >= best->roster.index;
}

static void note_shard(struct census *census, uint64_t id, uint64_t group_id)
{
    struct shard_facts *facts = &census->facts.shards[id];
    const struct open_copy *best = NULL;
    for (unsigned i = 0; i < census->roster.count; i++) {
        const struct open_copy *copy = node_report_find(&census->reports[i], id, group_id);
        if (copy == NULL || !copy->report.answers)
            continue;
        if (copy->level > census->levels[id])
            census->levels[id] = copy->level;
        if (knows_better(copy, best))
            best = copy;
    }
    if (best == NULL)
        return;
    facts->leader = best->report.is_leader ? best->report.id : 0;
    facts->bytes = best->bytes;
    facts->is_changing = !best->report.is_settled || roster_voters(&best->roster) < best->roster.count;
    for (unsigned i = 0; i < best->roster.count; i++) {
        if (best->roster.members[i].is_voter)
            facts->voters[facts->voter_count++] = best->roster.members[i].id;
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
    bool is_reachable;
    json_t *answer;
};

static bool is_reachable(const void *argument)
{
    const struct question *question = argument;
    return question->is_reachable;
}

static void ask(void *argument)
{
    struct question *question = argument;
    struct buffer reply = {0};
    if (!question->is_reachable)
        return;
    if (question->member->id == question->node->config.node_id)
        question->answer = census_describe_node(question->node);
    else if (node_call(question->node, question->member, (uint64_t[4]){NODE_DESCRIBE}, &reply, NULL) == WALRUS_OK)
        question->answer = json_loadb((const char *)reply.bytes, reply.length, 0, NULL);
    buffer_free(&reply);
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
        const struct roster_member *member = &census->roster.members[i];
        questions[i] = (struct question){.node = node, .member = member};
        questions[i].is_reachable = neighbors.answers[neighbors_find(&neighbors, member->id)];
    }
    const struct parallel_calls calls = {.items = questions,
                                         .item_bytes = sizeof *questions,
                                         .count = census->roster.count,
                                         .call = ask,
                                         .needs_thread = is_reachable,
                                         .thread_name = "walrus-census"};
    parallel_run(&calls);
    bool has_memory = true;
    for (unsigned i = 0; i < census->roster.count; i++) {
        has_memory &= node_report_read(questions[i].answer, &census->reports[i]);
        census->facts.nodes[i].id = census->roster.members[i].id;
        note_node(&census->reports[i], node->directory->group_id, &census->facts.nodes[i]);
    }
    for (uint64_t id = 1; id <= layout->shard_count; id++)
        note_shard(census, id, layout->shards[id].group_id);
    if (has_memory)
        return census;
    census_free(census);
    return NULL;
}

bool census_has_answer(const struct census *census, uint64_t node)
{
    const struct roster_member *member = roster_find(&census->roster, node);
    return member != NULL && census->reports[member - census->roster.members].answer != NULL;
}

/* A node that has come back empty answers and is still listed as a voter, but has no copy to vote with. */
static bool can_vote(const struct census *census, uint64_t node, uint64_t shard, uint64_t group_id)
{
    const struct roster_member *member = roster_find(&census->roster, node);
    if (member == NULL)
        return false;
    const struct open_copy *copy = node_report_find(&census->reports[member - census->roster.members], shard, group_id);
    return copy != NULL && copy->report.answers && !copy->report.in_doubt;
}

bool census_needs_node(const struct census *census, uint64_t shard, uint64_t group_id, uint64_t node)
{
    const struct shard_facts *facts = &census->facts.shards[shard];
    bool is_voter = false;
    unsigned others = 0;
    for (unsigned i = 0; i < facts->voter_count; i++) {
        is_voter |= facts->voters[i] == node;
        if (facts->voters[i] != node && can_vote(census, facts->voters[i], shard, group_id))
            others++;
    }
    /* If no replica answers, any node may have one. */
    return group_id != 0 && (facts->voter_count == 0 || (is_voter && 2 * others <= facts->voter_count));
}

void census_free(struct census *census)
{
    for (unsigned i = 0; census != NULL && i < census->roster.count; i++)
        node_report_free(&census->reports[i]);
    free(census);
}
