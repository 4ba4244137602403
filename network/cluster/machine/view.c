#include "network/cluster/machine/view.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <jansson.h>

const char *role_name(enum node_role role)
{
    static const char *const names[] = {"learner", "follower", "candidate", "leader"};
    return role <= ROLE_LEADER ? names[role] : "unknown";
}

const char *health_name(enum node_health health)
{
    static const char *const names[HEALTH_COUNT] = {"ok",      "differs",  "damaged", "healing",
                                                    "stalled", "diverged", "full"};
    return names[health];
}

const struct member *view_member(const struct replica_view *view, uint64_t id)
{
    for (unsigned i = 0; i < view->member_count; i++) {
        if (view->members[i].id == id)
            return &view->members[i];
    }
    return NULL;
}

static json_t *leader_id(uint64_t term, uint64_t node)
{
    return json_pack("{s:I, s:I}", "term", (json_int_t)term, "node_id", (json_int_t)node);
}

static json_t *log_id(const struct replica_view *view, uint64_t index)
{
    if (index == 0)
        return json_null();
    return json_pack("{s:o, s:I}", "leader_id", leader_id(view->applied_term, view->applied_leader), "index",
                     (json_int_t)index);
}

/* The time since a majority last answered the leader. */
static json_t *quorum_silence(const struct replica_view *view)
{
    uint64_t least = UINT64_MAX;
    for (unsigned i = 0; view->role == ROLE_LEADER && i < view->member_count; i++) {
        unsigned voters = 0;
        unsigned heard = 0;
        for (unsigned j = 0; j < view->member_count; j++) {
            voters += view->members[j].is_voter;
            heard += view->members[j].is_voter && view->members[j].silent_ms <= view->members[i].silent_ms;
        }
        if (2 * heard > voters && view->members[i].silent_ms < least)
            least = view->members[i].silent_ms;
    }
    return least == UINT64_MAX ? json_null() : json_integer((json_int_t)least);
}

void view_describe(const struct replica_view *view, struct buffer *json)
{
    static const char *const states[] = {"Learner", "Follower", "Candidate", "Leader"};
    json_t *voters = json_array();
    json_t *nodes = json_object();
    json_t *replication = view->role == ROLE_LEADER ? json_object() : json_null();
    for (unsigned i = 0; i < view->member_count; i++) {
        const struct member *member = &view->members[i];
        char key[24];
        (void)snprintf(key, sizeof key, "%" PRIu64, member->id);
        if (member->is_voter)
            json_array_append_new(voters, json_integer((json_int_t)member->id));
        json_object_set_new(nodes, key, json_pack("{s:s}", "addr", member->address));
        json_object_set_new(replication, key, json_pack("{s:I}", "index", (json_int_t)member->match_index));
    }
    json_t *all = json_pack(
        "{s:{s:n}, s:I, s:I, s:{s:o, s:b}, s:I, s:o, s:o, s:n, s:s, s:o, s:o, s:n, s:{s:o, s:{s:[o], s:o}}, s:n, s:o}",
        "running_state", "Ok", "id", (json_int_t)view->id, "current_term", (json_int_t)view->term, "vote", "leader_id",
        leader_id(view->term, view->leader != 0 ? view->leader : view->vote), "committed", view->leader != 0,
        "last_log_index", (json_int_t)view->last_index, "last_applied", log_id(view, view->applied_index), "snapshot",
        log_id(view, view->snapshot_index), "purged", "state", states[view->role], "current_leader",
        view->leader != 0 ? json_integer((json_int_t)view->leader) : json_null(), "millis_since_quorum_ack",
        quorum_silence(view), "last_quorum_acked", "membership_config", "log_id", log_id(view, view->membership_index),
        "membership", "configs", voters, "nodes", nodes, "heartbeat", "replication", replication);
    char *text = json_dumps(all, JSON_INDENT(2));
    json->failed |= text == NULL;
    if (text != NULL)
        buffer_append(json, text, strlen(text));
    free(text);
    json_decref(all);
}
