#include "network/cluster/recovery/survey.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/parallel.h"
#include "network/cluster/placement/node_report.h"

#define ROUNDS_MAX 4

struct question {
    const struct recovery_host *host;
    const struct survey *survey;
    struct surveyed_node *node;
    struct roster roster; /* of the node's copy of the group that has all nodes */
    bool is_sharded;
    enum walrus_code code;
    struct walrus_error error;
};

/* A replica without a group's id is still looking for its group, and has nothing. NULL then, or if it is known. */
static struct surveyed_copy *add_copy(struct surveyed_node *node, uint64_t shard, uint64_t group_id)
{
    if (group_id == 0 || survey_find_copy(node, shard, group_id) != NULL)
        return NULL;
    struct surveyed_copy *copy = &node->copies[node->copy_count++];
    *copy = (struct surveyed_copy){.shard = shard, .group_id = group_id, .report.id = node->member.id};
    return copy;
}

static void add_open_copy(struct question *question, const struct open_copy *open)
{
    struct surveyed_copy *copy = add_copy(question->node, open->shard, open->group_id);
    if (copy == NULL)
        return;
    copy->is_running = open->report.answers;
    copy->report = open->report;
    copy->report.id = question->node->member.id;
    for (unsigned i = 0; i < open->roster.count; i++) {
        if (open->roster.members[i].is_voter)
            copy->voters[copy->voter_count++] = open->roster.members[i].id;
    }
    if (copy->shard == question->survey->widest_shard)
        question->roster = open->roster;
}

static void ask(void *argument)
{
    struct question *question = argument;
    struct surveyed_node *node = question->node;
    struct node_report report;
    json_t *answer = NULL;
    const struct peer_call call = {CALL_RECOVERY, {RECOVERY_SURVEY}};
    unsigned attempt = 0;
    do
        question->code = recovery_call(question->host, &node->member, &call, &answer, &question->error);
    while (question->code != WALRUS_OK && peer_deserves_retry(&question->error, attempt++));
    node->answers = question->code == WALRUS_OK;
    if (node_report_read(answer, &report))
        node->copies = calloc(report.open_count + report.stored_count + 1, sizeof *node->copies);
    question->is_sharded = report.is_sharded;
    if (node->copies == NULL)
        question->code = service_fail_memory(&question->error, "plan a recovery");
    for (size_t i = 0; node->copies != NULL && i < report.open_count; i++)
        add_open_copy(question, &report.open[i]);
    for (size_t i = 0; node->copies != NULL && i < report.stored_count; i++) {
        struct surveyed_copy *copy = add_copy(node, report.stored[i].shard, report.stored[i].group_id);
        if (copy != NULL)
            copy->awaits_layout = node_report_awaits_layout(&report, copy->shard);
    }
    node_report_free(&report);
}

static enum walrus_code check_answer(const struct question *question, struct walrus_error *error)
{
    uint64_t id = question->node->member.id;
    bool is_refused = question->code != WALRUS_OK && !peer_is_silent(&question->error);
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
        survey->nodes[i] = (struct surveyed_node){.member = roster->members[i]};
        questions[i] = (struct question){.host = host, .survey = survey, .node = &survey->nodes[i]};
    }
    const struct parallel_calls calls = {.items = questions,
                                         .item_bytes = sizeof *questions,
                                         .count = roster->count,
                                         .call = ask,
                                         .thread_name = "walrus-survey"};
    parallel_run(&calls);
}

/* The plan counts each id as one node. */
static bool has_distinct_ids(const struct roster *roster)
{
    for (unsigned i = 0; i < roster->count; i++) {
        if (roster->members[i].id == 0 || roster_find(roster, roster->members[i].id) != &roster->members[i])
            return false;
    }
    return true;
}

/* Replaces the roster by that of the most advanced node. Returns true if it has other nodes or addresses. */
static bool learn_members(const struct survey *survey, const struct question *questions, struct roster *roster)
{
    const struct report *best = NULL;
    const struct roster *known = roster;
    for (unsigned i = 0; i < survey->node_count; i++) {
        const struct surveyed_copy *copy = survey_find_copy(&survey->nodes[i], survey->widest_shard, survey->widest_id);
        if (copy == NULL || questions[i].roster.count == 0 || !has_distinct_ids(&questions[i].roster))
            continue;
        if (best == NULL || recovery_is_ahead(&copy->report, best)) {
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
