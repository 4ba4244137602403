#include "service/cluster/recovery/survey.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/cluster/replica/status.h"

#define ROUNDS_MAX 4

struct question {
    const struct recovery_host *host;
    const struct survey *survey;
    struct surveyed_node *node;
    struct roster roster; /* of the node's copy of the group that has all nodes */
    bool is_sharded;
    enum walrus_code code;
    struct walrus_error error;
    pthread_t thread;
    bool has_thread;
};

static uint64_t number_of(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

/* A replica without a group's id is still looking for its group, and has nothing. */
static void add_copy(struct question *question, const json_t *replica, bool is_open)
{
    struct surveyed_node *node = question->node;
    struct surveyed_copy copy = {.shard = number_of(replica, "shard"), .group_id = number_of(replica, "group")};
    struct roster roster = {0};
    if (copy.group_id == 0 || survey_find_copy(node, copy.shard, copy.group_id) != NULL)
        return;
    if (is_open)
        status_read(replica, &copy.report, &roster);
    copy.is_running = copy.report.answers;
    copy.report.id = node->member.id;
    for (unsigned i = 0; i < roster.count; i++) {
        if (roster.members[i].is_voter)
            copy.voters[copy.voter_count++] = roster.members[i].id;
    }
    if (copy.shard == question->survey->widest_shard)
        question->roster = roster;
    node->copies[node->copy_count++] = copy;
}

static void *ask(void *argument)
{
    struct question *question = argument;
    struct surveyed_node *node = question->node;
    json_t *answer = NULL;
    question->code = recovery_call(question->host, &node->member, &(struct peer_call){CALL_RECOVERY, {RECOVERY_SURVEY}},
                                   &answer, &question->error);
    const json_t *open = json_object_get(answer, "replicas");
    const json_t *stored = json_object_get(answer, "stored");
    node->answers = question->code == WALRUS_OK;
    node->copies = calloc(json_array_size(open) + json_array_size(stored) + 1, sizeof *node->copies);
    question->is_sharded = json_is_true(json_object_get(answer, "sharded"));
    if (node->copies == NULL)
        question->code = service_fail_memory(&question->error, "plan a recovery");
    for (size_t i = 0; node->copies != NULL && i < json_array_size(open); i++)
        add_copy(question, json_array_get(open, i), true);
    for (size_t i = 0; node->copies != NULL && i < json_array_size(stored); i++)
        add_copy(question, json_array_get(stored, i), false);
    json_decref(answer);
    return NULL;
}

/* Only the peer's silence makes it lost, and not a lack of descriptors or memory on this node. */
static bool is_silent(const struct question *question)
{
    int number = question->error.system_errno;
    return question->code == WALRUS_E_IO && number != EMFILE && number != ENFILE && number != ENOMEM &&
           number != ENOBUFS && number != EADDRNOTAVAIL;
}

static enum walrus_code check_answer(const struct question *question, struct walrus_error *error)
{
    uint64_t id = question->node->member.id;
    bool is_refused = question->code != WALRUS_OK && !is_silent(question);
    /* A node that has left the first shard refuses this node's greeting. */
    if (question->survey->widest_shard != DIRECTORY_SHARD &&
        (question->is_sharded || (is_refused && question->error.system_errno == ENXIO)))
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "this node has missed the conversion to shards; run the command on node %" PRIu64, id);
    if (!is_refused)
        return WALRUS_OK;
    if (question->error.system_errno == PEER_REPLACED)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "node %" PRIu64 " has replaced the directory with --recover; stop this node, delete its "
                            "folder .shard-0 and nothing else, and start it with --join",
                            id);
    if (question->code == WALRUS_E_VERSION)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "node %" PRIu64 " has a version without recoveries; restart it with the new version", id);
    return service_fail(
        error, peer_may_recover(question->code) ? WALRUS_E_WOULD_BLOCK : WALRUS_E_INVALID, question->error.system_errno,
        "node %" PRIu64 " cannot take part (%s); correct that, or stop it to give it up", id, question->error.message);
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = ((const struct roster_member *)a)->id;
    uint64_t y = ((const struct roster_member *)b)->id;
    return (x > y) - (x < y);
}

static void ask_all(const struct recovery_host *host, const struct roster *roster, struct survey *survey,
                    struct question questions[MEMBERS_MAX])
{
    survey_clear(survey);
    survey->node_count = roster->count;
    for (unsigned i = 0; i < roster->count; i++) {
        struct question *question = &questions[i];
        survey->nodes[i] = (struct surveyed_node){.member = roster->members[i]};
        *question = (struct question){.host = host, .survey = survey, .node = &survey->nodes[i]};
        question->has_thread =
            replica_start_thread(&question->thread, "walrus-survey", ask, question, NULL) == WALRUS_OK;
        if (!question->has_thread)
            (void)ask(question);
    }
    for (unsigned i = 0; i < roster->count; i++) {
        if (questions[i].has_thread)
            pthread_join(questions[i].thread, NULL);
    }
}

/* Replaces the roster by that of the most advanced node. Returns true if it has other nodes or addresses. */
static bool learn_members(const struct survey *survey, const struct question *questions, struct roster *roster)
{
    const struct report *best = NULL;
    const struct roster *known = roster;
    for (unsigned i = 0; i < survey->node_count; i++) {
        const struct surveyed_copy *copy = survey_find_copy(&survey->nodes[i], survey->widest_shard, survey->widest_id);
        if (copy != NULL && questions[i].roster.count > 0 && (best == NULL || recovery_is_ahead(&copy->report, best))) {
            best = &copy->report;
            known = &questions[i].roster;
        }
    }
    bool differs = known->count != roster->count;
    for (unsigned i = 0; i < known->count; i++) {
        const struct roster_member *asked = roster_find(roster, known->members[i].id);
        differs |= asked == NULL || strcmp(asked->address, known->members[i].address) != 0;
    }
    if (differs)
        *roster = *known;
    return differs;
}

static enum walrus_code begin(const struct recovery_host *host, struct survey *survey, struct roster *roster,
                              struct walrus_error *error)
{
    struct peer_visit visit;
    struct replica *widest = recovery_borrow_widest(host, &visit);
    roster->count = 0;
    if (widest != NULL) {
        survey->widest_shard = widest->id;
        survey->widest_id = widest->group_id;
        pthread_mutex_lock(&widest->mutex);
        *roster = widest->identity.roster;
        pthread_mutex_unlock(&widest->mutex);
    }
    peer_port_return(*host->port, &visit);
    return roster->count > 0 ? WALRUS_OK : service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "this node is starting");
}

enum walrus_code survey_take(const struct recovery_host *host, struct survey *survey, struct walrus_error *error)
{
    struct roster roster;
    struct question *questions = calloc(MEMBERS_MAX, sizeof *questions);
    if (questions == NULL)
        return service_fail_memory(error, "plan a recovery");
    enum walrus_code code = begin(host, survey, &roster, error);
    bool asks_again = true;
    for (unsigned round = 0; code == WALRUS_OK && asks_again && round < ROUNDS_MAX; round++) {
        qsort(roster.members, roster.count, sizeof *roster.members, by_id);
        ask_all(host, &roster, survey, questions);
        asks_again = learn_members(survey, questions, &roster);
    }
    if (code == WALRUS_OK && asks_again)
        code = service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "the members of the cluster are changing");
    for (unsigned i = 0; code == WALRUS_OK && i < survey->node_count; i++)
        code = check_answer(&questions[i], error);
    const struct surveyed_node *self = survey_find_node(survey, host->config->node_id);
    if (code == WALRUS_OK && (self == NULL || !self->answers))
        code = service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "this node is no member, or cannot reach its own Raft address; use another node");
    free(questions);
    return code;
}

void survey_clear(struct survey *survey)
{
    for (unsigned i = 0; i < survey->node_count; i++)
        free(survey->nodes[i].copies);
    survey->node_count = 0;
}
