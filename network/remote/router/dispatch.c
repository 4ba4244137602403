/*
 * dispatch.c - chooses the shards for an operation without a handle.
 *
 * Before the conversion everything goes to the first shard. Its answer may be the first to come after the conversion,
 * so the router looks again before it passes on one that the other shards could change. During the conversion all names
 * are still on the first shard. Reads go there, and changes wait.
 */
#include "network/remote/router/router_state.h"

#include "service/base/clock.h"

#define CONVERSION_POLL_MS 20U

/* ---- reads ---- */

static enum walrus_code ask_root(struct router *router, const struct query *query, enum barrier_reason reason,
                                 struct walrus_error *error)
{
    enum walrus_code code = shard_ask(router, DIRECTORY_SHARD, query, reason, error);
    /* Every path begins here, also those of the control files that say what is wrong. */
    if (is_silence(code) && query->kind == QUERY_LOOKUP && shard_is_local(&router->shards[DIRECTORY_SHARD]))
        code = shard_ask(router, DIRECTORY_SHARD, query, BARRIER_NONE, error);
    return code;
}

static enum walrus_code release_memory(struct router *router, const struct query *query)
{
    for (uint64_t shard = 0; shard <= SHARDS_MAX; shard++)
        shard_tell_local(&router->shards[shard], query);
    return WALRUS_OK;
}

static enum walrus_code ask_by_name(struct router *router, const struct query *query, enum barrier_reason reason,
                                    struct walrus_error *error)
{
    if (query->name == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot look a name up: no name given");
    if (query->name[0] == '\0' && query->kind != QUERY_TOPIC_OPEN)
        return ask_root(router, query, reason, error);
    return names_ask(router, query, reason, NULL, error);
}

static enum walrus_code ask_by_id(struct router *router, const struct query *query, enum barrier_reason reason,
                                  struct walrus_error *error)
{
    const uint64_t shard = (query->start >> SHARD_ID_BITS) + FIRST_SHARD;
    unsigned count = 0;
    enum walrus_code code = units_count_shards(router, reason != BARRIER_NONE, &count, error);
    if (code != WALRUS_OK)
        return code;
    if (shard > count)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "no topic has this id");
    return shard_ask(router, shard, query, reason, error);
}

static enum walrus_code ask_sharded(struct router *router, const struct query *query, enum barrier_reason reason,
                                    struct walrus_error *error)
{
    const struct operation_type *operation = operation_of(READ_OPERATION(query->kind));
    if (query->kind == QUERY_EXCERPTS && query->count == 1)
        return WALRUS_OK; /* the caller opens the topic, and so waits for no other shard */
    switch (operation->route) {
    case ROUTE_NAME:
        return ask_by_name(router, query, reason, error);
    case ROUTE_ID:
        return ask_by_id(router, query, reason, error);
    case ROUTE_NAMESPACE:
        return (query->name != NULL ? listings_of_namespace : listings_of_all)(router, query, reason, error);
    case ROUTE_AVAILABLE:
    case ROUTE_ALL:
        return (operation->results == RESULT_REPORTS ? listings_of_reports : listings_of_all)(router, query, reason,
                                                                                              error);
    case ROUTE_SUM:
        return listings_sum(router, query, reason, error);
    case ROUTE_SETTING:
        return (operation->results == RESULT_ROWS ? settings_list_groups : settings_ask_group)(router, query, reason,
                                                                                               error);
    case ROUTE_DIRECTORY:
        return shard_ask(router, DIRECTORY_SHARD, query, reason, error);
    default:
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "query %d is unknown", (int)query->kind);
    }
}

/* Passes the rows of the first shard on, unless the cluster has turned out to be sharded before the first of them. */
struct guard {
    struct router *router;
    const struct query *query;
    bool has_begun;
};

static bool lets_pass(struct guard *guard)
{
    guard->has_begun = guard->has_begun || !router_has_shards(guard->router);
    return guard->has_begun;
}

static int guard_row(const void *row, void *context)
{
    struct guard *guard = context;
    return lets_pass(guard) ? guard->query->visit(row, guard->query->context) : 1;
}

static void guard_topic(const char *name, const struct service_topic_report *report, void *context)
{
    struct guard *guard = context;
    if (lets_pass(guard) && guard->query->reader->topic != NULL)
        guard->query->reader->topic(name, report, guard->query->reader->context);
}

static int guard_report(const struct service_cursor_report *report, void *context)
{
    struct guard *guard = context;
    return lets_pass(guard) ? service_give_report(guard->query->reader, report) : 1;
}

/* False if the answer does not count. */
static bool ask_unsharded(struct router *router, const struct query *query, enum barrier_reason reason,
                          enum walrus_code *code, struct walrus_error *error)
{
    struct guard guard = {router, query};
    const struct service_report_reader reader = {.topic = guard_topic, .report = guard_report, .context = &guard};
    unsigned results = operation_of(READ_OPERATION(query->kind))->results;
    struct query own = *query;
    if ((results & RESULT_ROWS) != 0) {
        own.visit = guard_row;
        own.context = &guard;
    } else if ((results & RESULT_REPORTS) != 0) {
        own.reader = &reader;
    }
    *code = shard_ask(router, FIRST_SHARD, &own, reason, error);
    return (*code == WALRUS_OK && query->kind == QUERY_TOPIC_OPEN) || lets_pass(&guard);
}

/* WALRUS_E_WOULD_BLOCK during the conversion. */
static enum walrus_code check_converted(struct router *router, bool is_current, struct walrus_error *error)
{
    unsigned count;
    if (router->is_converted)
        return WALRUS_OK;
    enum walrus_code code = units_count_shards(router, false, &count, error);
    return code == WALRUS_E_WOULD_BLOCK && is_current ? units_count_shards(router, true, &count, error) : code;
}

enum walrus_code dispatch_query(struct router *router, const struct query *query, enum barrier_reason reason,
                                struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    if (operation_of(READ_OPERATION(query->kind))->route == ROUTE_LOCAL)
        return release_memory(router, query);
    if (!router_has_shards(router) && ask_unsharded(router, query, reason, &code, error))
        return code;
    if (gather_is_local(router))
        reason = BARRIER_NONE;
    code = check_converted(router, reason == BARRIER_NAMES || reason == BARRIER_STRICT, error);
    if (code == WALRUS_E_WOULD_BLOCK)
        return shard_ask(router, FIRST_SHARD, query, reason, error);
    return code == WALRUS_OK ? ask_sharded(router, query, reason, error) : code;
}

/* ---- changes ---- */

/* With `is_hasty`, an unavailable shard is no failure. */
static enum walrus_code change_all(struct router *router, const struct mutation *mutation, bool is_hasty,
                                   struct walrus_error *error)
{
    struct gathering shards = {router, .mutation = mutation, .is_hasty = is_hasty};
    uint64_t sum = 0;
    enum walrus_code code = gather_all(&shards, error);
    for (size_t i = 0; i < shards.count; i++) {
        const struct shard_answer *answer = &shards.answers[i];
        sum += answer->code == WALRUS_OK ? answer->row.number : 0;
        if (answer->code != WALRUS_OK && !(is_hasty && is_silence(answer->code)))
            code = answer_failure(answer, error);
    }
    if (mutation->result.number != NULL)
        *mutation->result.number = sum;
    gather_free(&shards);
    return code;
}

/* For a batch without entries. */
static enum walrus_code change_any(struct router *router, const struct mutation *mutation, struct walrus_error *error)
{
    unsigned count = 0;
    enum walrus_code code = units_count_shards(router, false, &count, error);
    for (unsigned shard = FIRST_SHARD; shard <= count; shard++) {
        code = shard_submit(router, shard, mutation, 0, error);
        if (!is_silence(code))
            break;
    }
    return code;
}

static enum walrus_code change_sharded(struct router *router, const struct mutation *mutation,
                                       struct walrus_error *error)
{
    enum mutation_kind kind = mutation->kind;
    switch (operation_of(kind)->route) {
    case ROUTE_NEW_NAME:
        return creation_submit(router, mutation, error);
    case ROUTE_NAME:
        if (kind == MUTATION_SET_ATTRIBUTES && mutation->name[0] == '\0')
            return settings_change(router, mutation, error);
        return names_change(router, mutation, error);
    case ROUTE_SETTING:
        return (kind == MUTATION_GROUP_DELETE ? settings_delete_group : settings_change)(router, mutation, error);
    case ROUTE_DIRECTORY:
        if (kind == MUTATION_GROUP_RESERVE)
            return settings_reserve_group(router, mutation, error);
        if (kind == MUTATION_BROKER_ANNOUNCE)
            return settings_announce_broker(router, mutation, error);
        return shard_submit(router, DIRECTORY_SHARD, mutation, 0, error);
    case ROUTE_AVAILABLE: /* also a sync, because what a shard has acknowledged is durable already */
        return change_all(router, mutation, true, error);
    case ROUTE_ALL:
        if (kind == MUTATION_TOPIC_PURGE)
            return names_purge(router, mutation, error);
        return change_all(router, mutation, false, error);
    case ROUTE_BATCH:
        return change_any(router, mutation, error);
    default:
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot %s on all shards", mutation_name(mutation->kind));
    }
}

static enum walrus_code await_conversion(struct router *router, struct walrus_error *error)
{
    const uint64_t began_ms = monotonic_ms();
    enum walrus_code code;
    while ((code = check_converted(router, true, error)) == WALRUS_E_WOULD_BLOCK) {
        if (monotonic_ms() - began_ms >= router->config.timeout_ms)
            return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                                "the cluster is being converted to shards, and nothing was changed; try again");
        sleep_ms(CONVERSION_POLL_MS);
    }
    return code;
}

enum walrus_code dispatch_mutation(struct router *router, const struct mutation *mutation, struct walrus_error *error)
{
    enum walrus_code code;
    if (!router_has_shards(router)) {
        code = shard_submit(router, FIRST_SHARD, mutation, 0, error);
        if (code == WALRUS_E_DELETED && error->system_errno == EREMCHG)
            router->is_sharded = true;
        else if (code != WALRUS_E_NOT_FOUND || !router_has_shards(router))
            return code;
    }
    code = await_conversion(router, error);
    if (code == WALRUS_OK)
        code = change_sharded(router, mutation, error);
    /* The router can refuse a name before any shard has seen the change. One log checks the rights first. */
    if ((code == WALRUS_E_NOT_FOUND || code == WALRUS_E_EXISTS || code == WALRUS_E_INVALID) &&
        router->config.is_forbidden != NULL && router->config.is_forbidden(router->config.context, mutation->kind))
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "the credential has no right to %s",
                            mutation_name(mutation->kind));
    return code;
}

enum walrus_code dispatch_keep_together(struct router *router, char *const *names, size_t count,
                                        struct walrus_error *error)
{
    if (!router_has_shards(router))
        return WALRUS_OK;
    enum walrus_code code = await_conversion(router, error);
    return code == WALRUS_OK ? creation_keep_together(router, names, count, error) : code;
}
