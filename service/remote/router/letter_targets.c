#include "service/remote/router/letter_targets.h"

#include <errno.h>
#include <stdio.h>

#include <walrus/walrus_replica.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "service/request/permission.h"

#define MEMO_MS 1000U
#define MEMO_FACTOR 20U /* a memo lasts this many times as long as its look took, so an outage slows no worker much */
#define REFUSAL "open the dead-letter topic '%s': "

/* The attributes of the namespaces above a name, and then those of the name. */
struct path {
    struct walrus_attributes nodes[WALRUS_NAME_MAX / 2 + 1];
    size_t count;
};

enum path_end { END_UNKNOWN, END_MISSING, END_TOPIC, END_NAMESPACE, END_BELOW_TOPIC };

/* `last` gets the last name that was looked up. */
static enum path_end walk(struct router *router, const char *name, struct path *path, char last[WALRUS_NAME_MAX + 1])
{
    struct walrus_node node = {0};
    struct walrus_error ignored;
    const struct query lookup = {QUERY_LOOKUP, .name = last, .row = &node, .connect_ms = WAIT_SPARE_MS};
    path->count = 0;
    for (size_t length = strcspn(name, "/");; length += 1 + strcspn(name + length + 1, "/")) {
        (void)snprintf(last, WALRUS_NAME_MAX + 1, "%.*s", (int)length, name);
        enum walrus_code code = names_ask(router, &lookup, BARRIER_NAMES, NULL, &ignored);
        if (code != WALRUS_OK)
            return code == WALRUS_E_NOT_FOUND ? END_MISSING : END_UNKNOWN;
        path->nodes[path->count++] = node.attributes;
        if (name[length] == '\0')
            return node.kind == WALRUS_NODE_TOPIC ? END_TOPIC : END_NAMESPACE;
        if (node.kind == WALRUS_NODE_TOPIC)
            return END_BELOW_TOPIC;
    }
}

static enum walrus_code check_dead_letter(struct router *router, const char *source, const char *target,
                                          struct walrus_error *error)
{
    char last[WALRUS_NAME_MAX + 1];
    struct path from;
    struct path to;
    struct walrus_error cause;
    const enum path_end end = walk(router, target, &to, last);
    if (end == END_NAMESPACE)
        return service_fail(error, WALRUS_E_NOT_TOPIC, EISDIR, REFUSAL "'%s' is a namespace, not a topic", target,
                            last);
    if (end == END_BELOW_TOPIC)
        return service_fail(error, WALRUS_E_NOT_NAMESPACE, ENOTDIR, REFUSAL "'%s' is a topic, not a namespace", target,
                            last);
    if (end != END_TOPIC || walk(router, source, &from, last) != END_TOPIC)
        return WALRUS_OK;
    enum walrus_code code = walrus_letter_check_readers(source, from.nodes, from.count, to.nodes, to.count, &cause);
    return code == WALRUS_OK ? code
                             : service_fail(error, code, cause.system_errno, REFUSAL "%s", target, cause.message);
}

/* The way back creates no topic, and its target may have any readers. */
static enum walrus_code check_origin(struct router *router, const char *target, struct walrus_error *error)
{
    struct service_topic *topic = NULL;
    struct walrus_error cause;
    const struct query open = {QUERY_TOPIC_OPEN, .name = target, .opened = &topic, .connect_ms = WAIT_SPARE_MS};
    enum walrus_code code = names_ask(router, &open, BARRIER_NAMES, NULL, &cause);
    if (code == WALRUS_OK)
        routed_topic_close(topic);
    if (code != WALRUS_E_NOT_FOUND && code != WALRUS_E_NOT_TOPIC && code != WALRUS_E_NOT_NAMESPACE)
        return WALRUS_OK;
    *error = cause;
    return code;
}

/* The shard itself refuses an invalid name. */
static enum walrus_code check_target(struct service_topic *source, const char *target, enum mutation_kind kind,
                                     struct walrus_error *error)
{
    struct router *router = routed(source)->shard->router;
    struct wait_optional optional;
    if (target == NULL || units_check_name(target, &(struct walrus_error){0}) != WALRUS_OK)
        return WALRUS_OK;
    wait_optional_begin(&optional);
    enum walrus_code code = kind == MUTATION_REDRIVE ? check_origin(router, target, error)
                                                     : check_dead_letter(router, source->name, target, error);
    wait_optional_end(&optional);
    return code;
}

static bool read_queue(struct routed_shard *shard, const char *group, struct walrus_queue_settings *queue)
{
    struct route *route;
    struct walrus_error ignored;
    if (route_enter(shard, USE_READ, &route, &ignored) != WALRUS_OK)
        return false;
    enum walrus_code code = service_group_get_queue_with(route->service, group, queue, READ_STALE, &ignored);
    route_leave(route, USE_READ);
    return code == WALRUS_OK;
}

static uint64_t memo_key(const struct router *router, const struct mutation *change)
{
    const char *own = change->has_queue && change->other_name != NULL ? change->other_name : "";
    return units_hash(own, strlen(own)) + router->name_change_count;
}

/* Few takes and returns move a letter, so they share one look for a while. */
static void check_queue(struct service_topic *source, const char *group, struct target_memo *memo,
                        struct mutation *change, struct target_verdict *verdict)
{
    struct routed_shard *shard = routed(source)->shard;
    struct walrus_queue_settings groups = {0};
    const uint64_t key = memo_key(shard->router, change);
    const uint64_t began_ms = monotonic_ms();
    if (memo->key == key && began_ms < memo->until_ms)
        return;
    if (!change->has_queue && !read_queue(shard, group, &groups))
        return;
    const char *target = permission_letter_target(change, &groups, source->name);
    if (check_target(source, target, change->kind, &verdict->refusal) == WALRUS_OK) {
        const uint64_t now_ms = monotonic_ms();
        memo->key = key;
        memo->until_ms = now_ms + MEMO_MS + MEMO_FACTOR * (now_ms - began_ms);
        return;
    }
    verdict->max_deliveries = permission_stop_letters(change, &groups);
    if (change->kind == MUTATION_TAKE_JOBS)
        change->limits.max_entries = 1;
}

enum walrus_code letter_targets_check(struct service_topic *source, const char *group, struct target_memo *memo,
                                      struct mutation *change, struct target_verdict *verdict,
                                      struct walrus_error *error)
{
    verdict->refusal.code = WALRUS_OK;
    if (!operation_moves_letters(operation_of(change->kind)) || !router_has_shards(routed(source)->shard->router))
        return WALRUS_OK;
    if (!mutation_names_target(change)) {
        if (!change->has_queue || change->max_deliveries > 0)
            check_queue(source, group, memo, change, verdict);
        return WALRUS_OK;
    }
    enum walrus_code code = check_target(source, change->other_name, change->kind, &verdict->refusal);
    if (code != WALRUS_OK && error != NULL)
        *error = verdict->refusal;
    return code;
}

enum walrus_code letter_targets_end_take(struct service_cursor *inner, struct walrus_entries *taken,
                                         const struct target_verdict *verdict, struct walrus_error *error)
{
    uint32_t deliveries = 0;
    if (verdict->refusal.code == WALRUS_OK || taken == NULL || taken->count == 0)
        return WALRUS_OK;
    const uint64_t sequence = taken->items[0].sequence;
    if (service_cursor_deliveries(inner, sequence, &deliveries, NULL) == WALRUS_OK &&
        deliveries <= verdict->max_deliveries)
        return WALRUS_OK;
    (void)service_cursor_release(inner, sequence, 1, NULL);
    taken->count = 0;
    if (error != NULL)
        *error = verdict->refusal;
    return verdict->refusal.code;
}
