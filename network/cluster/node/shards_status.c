#include "network/cluster/node/shards_status.h"

#include <inttypes.h>
#include <stdlib.h>

#include "network/cluster/calls/overview.h"
#include "network/cluster/shards/census.h"
#include "network/cluster/shards/node_calls.h"

static json_int_t number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static void set_number(json_t *object, const char *name, uint64_t number)
{
    (void)json_object_set_new(object, name, json_integer((json_int_t)number));
}

static json_t *group_text(uint64_t id)
{
    return id != 0 ? json_sprintf("%016" PRIx64, id) : json_null();
}

static json_t *id_or_null(uint64_t id)
{
    return id != 0 ? json_integer((json_int_t)id) : json_null();
}

static json_t *status_of(const struct open_copy *copy)
{
    return copy != NULL ? copy->status : NULL;
}

/* ---- nodes ---- */

static json_t *describe_node(const struct census *census, unsigned index, const struct layout *layout,
                             uint64_t directory_id)
{
    static const char *const duties[] = {"serving", "draining", "leaving"};
    const struct roster_member *member = &census->roster.members[index];
    const struct node_report *report = &census->reports[index];
    const struct layout_node *known = layout_find_node(layout, member->id);
    json_t *node = overview_member(member, status_of(node_report_find(report, DIRECTORY_SHARD, directory_id)));
    uint64_t bytes = 0;
    uint64_t count = 0;
    (void)json_object_del(node, "shard");
    (void)json_object_del(node, "group");
    (void)json_object_del(node, "topics");
    (void)json_object_set_new(node, "zone",
                              known != NULL && known->zone[0] != '\0' ? json_string(known->zone) : json_null());
    (void)json_object_set_new(node, "duty", json_string(duties[known != NULL ? known->duty : DUTY_SERVING]));
    for (const struct open_copy *copy = report->open; copy < report->open + report->open_count; copy++) {
        if (copy->shard != DIRECTORY_SHARD) {
            bytes += copy->bytes;
            count++;
        }
    }
    if (report->answer != NULL) {
        set_number(node, "bytes", bytes);
        set_number(node, "shards", count);
        set_number(node, "free_bytes", report->free_bytes);
        set_number(node, "total_bytes", report->total_bytes);
    }
    return node;
}

/* ---- shards ---- */

static json_t *describe_copy(const struct roster_member *known, const struct shard_facts *facts,
                             const struct layout_shard *place, json_t *replica)
{
    struct roster_member member = *known;
    member.is_voter = shard_has_voter(facts, member.id);
    json_t *copy = overview_member(&member, replica);
    /* A replica that is still copying does not run Raft yet, but its progress matters. */
    if (replica != NULL && json_object_get(copy, "catch_up_bytes") == NULL) {
        (void)json_object_set_new(copy, "role", json_string(role_name(ROLE_LEARNER)));
        set_number(copy, "catch_up_bytes", (uint64_t)number_of(replica, "catch_up_bytes"));
        set_number(copy, "catch_up_total_bytes", (uint64_t)number_of(replica, "catch_up_total_bytes"));
    }
    (void)json_object_set_new(copy, "wanted", json_boolean(layout_wants(place, member.id)));
    (void)json_object_del(copy, "shard");
    (void)json_object_del(copy, "group");
    return copy;
}

static bool is_sound(const json_t *copy)
{
    const char *health = json_string_value(json_object_get(copy, "health"));
    return json_is_true(json_object_get(copy, "voter")) && json_is_true(json_object_get(copy, "votes")) &&
           health != NULL && strcmp(health, health_name(HEALTH_OK)) == 0;
}

static const char *judge(const struct census *census, const struct layout *layout, uint64_t id, unsigned sound)
{
    const struct layout_shard *place = &layout->shards[id];
    const struct shard_facts *facts = &census->facts.shards[id];
    if (place->awaits_restore)
        return "missing";
    if (!place->takes_names)
        return "starting";
    if (facts->leader == 0)
        return "unavailable";
    if (placement_count_missing(layout->copies, facts->voter_count, sound) > 0)
        return "degraded";
    return placement_is_settled(place, facts) ? "ok" : "moving";
}

static json_t *describe_shard(const struct census *census, const struct layout *layout, uint64_t id)
{
    const struct layout_shard *place = &layout->shards[id];
    const struct shard_facts *facts = &census->facts.shards[id];
    json_t *copies = json_array();
    json_int_t topics = 0;
    unsigned sound = 0;
    for (unsigned i = 0; i < census->roster.count; i++) {
        const struct roster_member *member = &census->roster.members[i];
        const struct open_copy *replica = node_report_find(&census->reports[i], id, place->group_id);
        if (replica == NULL && !layout_wants(place, member->id) && !shard_has_voter(facts, member->id))
            continue;
        json_t *copy = describe_copy(member, facts, place, status_of(replica));
        /* A copy that has failed to open may never open, so nobody should wait for its later attempts. */
        if ((replica == NULL || !replica->report.answers) && node_report_is_opening(&census->reports[i], id))
            (void)json_object_set_new(copy, "starting", json_true());
        else
            (void)json_object_del(copy, "starting");
        if (replica != NULL && (json_int_t)replica->topic_count > topics)
            topics = (json_int_t)replica->topic_count;
        if (is_sound(copy))
            sound++;
        (void)json_array_append_new(copies, copy);
    }
    overview_add_lags(copies);
    json_t *shard = json_pack("{s:I, s:o, s:o, s:s, s:I, s:I, s:i, s:o}", "id", (json_int_t)id, "group",
                              group_text(place->group_id), "leader", id_or_null(facts->leader), "health",
                              judge(census, layout, id, sound), "bytes",
                              (json_int_t)(facts->voter_count > 0 ? facts->bytes : place->bytes), "topics", topics,
                              "sound_copies", (int)sound, "nodes", copies);
    (void)json_object_set_new(shard, "level", id_or_null(census->levels[id]));
    if (shard != NULL && facts->leader == 0)
        (void)json_object_set_new(shard, "recover_node", overview_best_survivor(copies));
    return shard;
}

/* ---- the whole ---- */

/* Whether every shard is where the layout wants it, and the balancer would change nothing. Changes the layout. */
static bool is_balanced(const struct census *census, struct layout *layout)
{
    bool is_settled = layout->is_ready;
    for (unsigned id = 1; id <= layout->shard_count; id++) {
        const struct layout_shard *place = &layout->shards[id];
        is_settled &= place->takes_names && placement_is_settled(place, &census->facts.shards[id]);
        for (unsigned i = 0; i < census->roster.count; i++)
            is_settled &= layout_wants(place, census->roster.members[i].id) ||
                          node_report_find(&census->reports[i], id, place->group_id) == NULL;
    }
    (void)placement_note_facts(layout, &census->facts);
    for (const struct layout_node *node = layout->nodes; node < layout->nodes + layout->node_count; node++)
        is_settled &= node->duty == DUTY_SERVING ||
                      (node->duty == DUTY_DRAINING && !placement_uses_node(layout, &census->facts, node->id));
    return is_settled && !placement_step(layout, &census->facts);
}

static json_t *ask_for_json(struct cluster_node *node, enum node_verb verb, uint64_t id)
{
    struct buffer reply = {0};
    json_t *answer = node_call_shard(node, (uint64_t[4]){verb, id}, &reply, NULL) == WALRUS_OK
                         ? json_loadb((const char *)reply.bytes, reply.length, 0, NULL)
                         : NULL;
    buffer_free(&reply);
    return answer;
}

static json_t *describe_topics(struct cluster_node *node, const struct layout *layout)
{
    json_t *topics = json_array();
    for (uint64_t id = FIRST_SHARD; id <= layout->shard_count; id++) {
        json_t *some = layout->shards[id].takes_names ? ask_for_json(node, NODE_TOPICS, id) : NULL;
        for (size_t i = 0; i < json_array_size(some); i++)
            set_number(json_array_get(some, i), "shard", id);
        (void)json_array_extend(topics, some);
        json_decref(some);
    }
    return topics;
}

static json_t *describe(struct cluster_node *node, const struct census *census, struct layout *layout, bool with_topics)
{
    struct replica *directory = node->directory;
    json_t *nodes = json_array();
    json_t *shards = json_array();
    for (unsigned i = 0; i < census->roster.count; i++)
        (void)json_array_append_new(nodes, describe_node(census, i, layout, directory->group_id));
    overview_add_lags(nodes);
    for (uint64_t id = FIRST_SHARD; id <= layout->shard_count; id++)
        (void)json_array_append_new(shards, describe_shard(census, layout, id));
    json_t *status = overview_of(directory, nodes, with_topics ? describe_topics(node, layout) : json_array());
    json_t *more = json_pack("{s:o, s:o, s:b, s:i, s:o}", "cluster", group_text(layout->cluster_id), "directory",
                             group_text(directory->group_id), "converting", !layout->is_ready, "copies",
                             (int)layout->copies, "shards", shards);
    (void)json_object_set_new(more, "balanced", json_boolean(is_balanced(census, layout)));
    if (json_object_update_new(status, more) == 0)
        return status;
    json_decref(status);
    return NULL;
}

json_t *shards_status(struct cluster_node *node, bool with_topics)
{
    struct replica_view view;
    struct layout *layout = malloc(sizeof *layout);
    if (layout == NULL)
        return NULL;
    replica_view(node->directory, &view);
    /* A drain that another node has just begun must not look finished. */
    if (view.leader == 0 || view.stale ||
        layout_read(node->directory->service, READ_FRESH, layout, NULL) != WALRUS_OK) {
        pthread_mutex_lock(&node->mutex);
        *layout = node->layout;
        pthread_mutex_unlock(&node->mutex);
    }
    struct census *census = census_take(node, layout);
    json_t *status = census != NULL ? describe(node, census, layout, with_topics) : NULL;
    census_free(census);
    free(layout);
    return status;
}
