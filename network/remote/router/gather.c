/* gather.c - sends one operation to several shards at once, each on a thread, and keeps their answers. */
#include "network/remote/router/router_state.h"

#include <stdlib.h>

#include "service/base/parallel.h"
#include "service/base/wait_scope.h"

#define HASTE_MS 3000U

bool gather_is_local(const struct router *router)
{
    return wait_scope_stays_local() && !router->config.is_remote;
}

static int keep_row(const void *row, void *context)
{
    struct shard_answer *answer = context;
    row_put(&answer->rows, operation_of(READ_OPERATION(answer->gathering->query->kind))->row, row);
    return answer->rows.failed;
}

static void keep_topic(const char *name, const struct service_topic_report *report, void *context)
{
    struct shard_answer *answer = context;
    wire_put_number(&answer->rows, REPORT_TOPIC);
    row_put_text(&answer->rows, name);
    row_put(&answer->rows, &row_topic_report, report);
}

static int keep_report(const struct service_cursor_report *report, void *context)
{
    struct shard_answer *answer = context;
    wire_put_number(&answer->rows, REPORT_CURSOR);
    row_put(&answer->rows, &row_report, report);
    return answer->rows.failed;
}

static enum walrus_code ask(struct shard_answer *answer)
{
    const struct gathering *gathering = answer->gathering;
    const struct service_report_reader reader = {.topic = keep_topic, .report = keep_report, .context = answer};
    struct query query = *gathering->query;
    unsigned results = operation_of(READ_OPERATION(query.kind))->results;
    query.context = answer;
    query.connect_ms = gathering->is_hasty ? HASTE_MS : 0;
    if ((results & RESULT_ROWS) != 0)
        query.visit = keep_row;
    else if ((results & RESULT_REPORTS) != 0)
        query.reader = &reader;
    else
        query.row = &answer->row;
    buffer_free(&answer->rows);
    enum walrus_code code = shard_ask(gathering->router, answer->shard, &query, gathering->reason, &answer->error);
    return code == WALRUS_OK && answer->rows.failed ? service_fail_memory(&answer->error, "ask the shards") : code;
}

static enum walrus_code change(struct shard_answer *answer)
{
    const struct gathering *gathering = answer->gathering;
    struct router *router = gathering->router;
    struct mutation mutation = *gathering->mutation;
    struct walrus_node root;
    enum walrus_code code = WALRUS_OK;
    mutation.result.number = &answer->row.number;
    mutation.connect_ms = gathering->is_hasty ? HASTE_MS : 0;
    /* A replica that knows that it has no majority fails a read at once, but a change only after its timeout. */
    if (gathering->is_hasty && shard_is_local(&router->shards[answer->shard]))
        code = shard_ask(router, answer->shard, &(struct query){QUERY_LOOKUP, .name = "", .row = &root}, BARRIER_NAMES,
                         &answer->error);
    return code == WALRUS_OK ? shard_submit(router, answer->shard, &mutation, mutation.ticket, &answer->error) : code;
}

static void get_answer(void *argument)
{
    struct shard_answer *answer = argument;
    struct wait_scope *outer = wait_scope_enter(answer->gathering->scope);
    answer->code = answer->gathering->query != NULL ? ask(answer) : change(answer);
    (void)wait_scope_enter(outer);
}

static bool needs_thread(const void *argument)
{
    const struct shard_answer *answer = argument;
    const struct gathering *gathering = answer->gathering;
    bool may_wait = gathering->query == NULL || gathering->reason == BARRIER_NAMES ||
                    gathering->reason == BARRIER_STRICT || !shard_is_local(&gathering->router->shards[answer->shard]);
    return may_wait && gathering->count > 1 && route_telling() == NULL;
}

enum walrus_code gather(struct gathering *gathering, struct walrus_error *error)
{
    size_t count = 0;
    gather_free(gathering);
    gathering->scope = wait_scope_current();
    for (size_t shard = 0; shard <= SHARDS_MAX; shard++)
        count += gathering->wanted[shard];
    struct shard_answer *answers = gathering->answers = calloc(count + 1, sizeof *answers);
    if (answers == NULL)
        return service_fail_memory(error, "ask the shards");
    for (size_t shard = 0; shard <= SHARDS_MAX; shard++) {
        if (gathering->wanted[shard])
            answers[gathering->count++] = (struct shard_answer){.gathering = gathering, .shard = shard};
    }
    const struct parallel_calls calls = {.items = answers,
                                         .item_bytes = sizeof *answers,
                                         .count = count,
                                         .call = get_answer,
                                         .needs_thread = needs_thread};
    parallel_run(&calls);
    return WALRUS_OK;
}

enum walrus_code gather_all(struct gathering *gathering, struct walrus_error *error)
{
    struct router *router = gathering->router;
    bool is_current =
        gathering->query == NULL || gathering->reason == BARRIER_NAMES || gathering->reason == BARRIER_STRICT;
    unsigned count = 0;
    enum walrus_code code = units_count_shards(router, is_current, &count, error);
    for (unsigned shard = FIRST_SHARD; shard <= count; shard++)
        gathering->wanted[shard] = !gather_is_local(router) || shard_is_local(&router->shards[shard]);
    return code == WALRUS_OK ? gather(gathering, error) : code;
}

void gather_free(struct gathering *gathering)
{
    for (size_t i = 0; i < gathering->count; i++)
        buffer_free(&gathering->answers[i].rows);
    free(gathering->answers);
    gathering->answers = NULL;
    gathering->count = 0;
}

enum walrus_code gather_failure(const struct gathering *gathering, enum walrus_code accepted,
                                struct walrus_error *error)
{
    for (size_t i = 0; i < gathering->count; i++) {
        if (gathering->answers[i].code != WALRUS_OK && gathering->answers[i].code != accepted)
            return answer_failure(&gathering->answers[i], error);
    }
    return WALRUS_OK;
}

enum walrus_code gather_shortfall(const struct gathering *gathering, struct walrus_error *error)
{
    for (size_t i = 0; i < gathering->count; i++) {
        if (is_silence(gathering->answers[i].code) && gathering->answers[i].error.system_errno != EINTR)
            return service_fail(
                error, WALRUS_E_IO, SERVICE_INCOMPLETE,
                "the result is incomplete, because shard %u is unavailable; see 'walrus cluster status'",
                (unsigned)gathering->answers[i].shard);
    }
    return gather_failure(gathering, WALRUS_OK, error);
}
