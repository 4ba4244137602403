/* listings.c - merges what several shards list, and adds up their figures. */
#include "network/remote/router/router_state.h"

#include <stddef.h>

/* Above the ids of all shards, and within those of an inode number. */
#define UNKNOWN_ID_BIT ((uint64_t)SHARDS_MAX << SHARD_ID_BITS)

/* ---- namespaces ---- */

static bool has_namespace(const struct shard_answer *answer)
{
    struct walrus_node node = {0};
    for (struct wire_reader from = rows_of(answer); from.left > 0 && node.kind != WALRUS_NODE_NAMESPACE;)
        row_get(&from, &row_node, &node);
    return node.kind == WALRUS_NODE_NAMESPACE;
}

/* A namespace that is not on the shard of its assignment is a copy. True if the visitor has ended the listing. */
static bool give_nodes(const struct query *list, const struct shard_answer *answer, const struct unit_list *units)
{
    struct walrus_node node;
    for (struct wire_reader from = rows_of(answer); from.left > 0;) {
        row_get(&from, &row_node, &node);
        if ((node.kind == WALRUS_NODE_TOPIC || units_shard_of(units, node.name) == answer->shard) &&
            list->visit(&node, list->context) != 0)
            return true;
    }
    for (size_t i = 0; is_silence(answer->code) && i < units->count; i++) {
        const char *name = units->units[i].name;
        if (units->units[i].shard != answer->shard)
            continue;
        node = (struct walrus_node){.kind = WALRUS_NODE_TOPIC,
                                    .id = UNKNOWN_ID_BIT | units_hash(name, strlen(name)) % UNKNOWN_ID_BIT,
                                    .name = name};
        if (list->visit(&node, list->context) != 0)
            return true;
    }
    return false;
}

/* `home` is 0 for the root, and otherwise the shard of a partitioned topic. */
static enum walrus_code list_spread(struct router *router, const struct query *list, enum barrier_reason reason,
                                    uint64_t home, struct walrus_error *error)
{
    struct gathering shards = {router, list, reason, .is_hasty = true};
    struct unit_list units = {0};
    bool needs_units = false;
    enum walrus_code code = home != 0 ? units_list(router, list->name, &units, error) : gather_all(&shards, error);
    if (code == WALRUS_OK && home != 0) {
        shards.wanted[home] = true;
        for (size_t i = 0; i < units.count; i++)
            shards.wanted[units.units[i].shard] = true;
        code = gather(&shards, error);
    }
    for (size_t i = 0; code == WALRUS_OK && i < shards.count; i++) {
        const struct shard_answer *answer = &shards.answers[i];
        needs_units |= is_silence(answer->code) || has_namespace(answer);
        if (answer->code != WALRUS_OK && answer->code != WALRUS_E_NOT_FOUND && !is_silence(answer->code))
            code = answer_failure(answer, error);
    }
    if (code == WALRUS_OK && home == 0 && needs_units)
        code = units_list(router, "", &units, error);
    for (size_t i = 0; code == WALRUS_OK && i < shards.count && !give_nodes(list, &shards.answers[i], &units); i++) {
    }
    units_free(&units);
    gather_free(&shards);
    return code;
}

/* Without the directory, a copy cannot be told from its home. So the first of each name counts. */
static enum walrus_code list_local(struct router *router, const struct query *list, struct walrus_error *error)
{
    struct gathering shards = {router, list};
    struct walrus_node node;
    void *seen = NULL;
    bool has_ended = false;
    enum walrus_code code = gather_all(&shards, error);
    for (size_t i = 0; i < shards.count; i++) {
        for (struct wire_reader from = rows_of(&shards.answers[i]); code == WALRUS_OK && !has_ended && from.left > 0;) {
            bool is_new = false;
            row_get(&from, &row_node, &node);
            code = units_see(&seen, node.name, &is_new, error);
            has_ended = is_new && list->visit(&node, list->context) != 0;
        }
    }
    units_forget(seen);
    gather_free(&shards);
    return code;
}

static enum walrus_code list_namespace(struct router *router, const struct query *list, enum barrier_reason reason,
                                       struct walrus_error *error)
{
    struct walrus_node node = {0};
    uint64_t shard = 0;
    if (gather_is_local(router))
        return list_local(router, list, error);
    if (list->name[0] == '\0')
        return list_spread(router, list, reason, 0, error);
    enum walrus_code code =
        names_ask(router, &(struct query){QUERY_LOOKUP, .name = list->name, .row = &node}, reason, &shard, error);
    if (code != WALRUS_OK)
        return code;
    if (node.partitions != 0 && strchr(list->name, '/') == NULL)
        return list_spread(router, list, reason, shard, error);
    return shard_ask(router, shard, list, BARRIER_NONE, error);
}

struct noted_listing {
    struct router *router;
    const struct query *list;
};

static int note_shard(const void *row, void *context)
{
    const struct noted_listing *listing = context;
    const struct walrus_node *node = row;
    if (node->id < UNKNOWN_ID_BIT)
        names_note_listed(listing->router, listing->list->name, node->name, (node->id >> SHARD_ID_BITS) + FIRST_SHARD);
    return listing->list->visit(row, listing->list->context);
}

/* Listed names are often looked up next. A remote router notes their shards, so it need not ask the directory. */
enum walrus_code listings_of_namespace(struct router *router, const struct query *list, enum barrier_reason reason,
                                       struct walrus_error *error)
{
    struct noted_listing listing = {router, list};
    struct query own = *list;
    own.visit = note_shard;
    own.context = &listing;
    return list_namespace(router, router->config.is_remote ? &own : list, reason, error);
}

/* ---- all shards ---- */

/* The reader that has the oldest deleted topic next, or NULL. */
static struct wire_reader *find_oldest(struct wire_reader *readers, size_t count)
{
    struct wire_reader *oldest = NULL;
    uint64_t oldest_ns = 0;
    for (size_t i = 0; i < count; i++) {
        struct wire_reader ahead = readers[i];
        struct walrus_deleted_topic topic;
        if (ahead.left == 0)
            continue;
        row_get(&ahead, &row_deleted, &topic);
        if (oldest == NULL || topic.deleted_ns < oldest_ns) {
            oldest = &readers[i];
            oldest_ns = topic.deleted_ns;
        }
    }
    return oldest;
}

static struct wire_reader *find_first(struct wire_reader *readers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (readers[i].left > 0)
            return &readers[i];
    }
    return NULL;
}

enum walrus_code listings_of_all(struct router *router, const struct query *query, enum barrier_reason reason,
                                 struct walrus_error *error)
{
    bool is_hasty = operation_of(READ_OPERATION(query->kind))->route == ROUTE_AVAILABLE;
    struct gathering shards = {router, query, reason, .is_hasty = is_hasty};
    struct wire_reader readers[SHARDS_MAX] = {0};
    struct wire_reader *from;
    union any_row row;
    enum walrus_code code = gather_all(&shards, error);
    for (size_t i = 0; i < shards.count; i++)
        readers[i] = rows_of(&shards.answers[i]);
    while ((from = (query->kind == QUERY_DELETED ? find_oldest : find_first)(readers, shards.count)) != NULL) {
        row_get(from, operation_of(READ_OPERATION(query->kind))->row, &row);
        if (query->visit(&row, query->context) != 0)
            break;
    }
    if (code == WALRUS_OK && !is_hasty)
        code = gather_shortfall(&shards, error);
    gather_free(&shards);
    return code;
}

/* False if the reader's next topic is another one. */
static bool give_reports(struct wire_reader *from, const char *name, const struct service_report_reader *reader)
{
    struct wire_reader ahead = *from;
    struct service_topic_report topic;
    struct service_cursor_report report;
    bool wants_more = true;
    if (wire_number(&ahead) != REPORT_TOPIC || strcmp(row_get_text(&ahead), name) != 0)
        return false;
    row_get(&ahead, &row_topic_report, &topic);
    if (reader->topic != NULL)
        reader->topic(name, &topic, reader->context);
    for (*from = ahead; wire_number(&ahead) == REPORT_CURSOR; *from = ahead) {
        row_get(&ahead, &row_report, &report);
        report.topic = name;
        wants_more = wants_more && service_give_report(reader, &report) == 0;
    }
    return true;
}

/* A shard skips the names that it lacks, so many names go to all shards. */
enum walrus_code listings_of_reports(struct router *router, const struct query *query, enum barrier_reason reason,
                                     struct walrus_error *error)
{
    struct gathering shards = {router, query, reason};
    struct wire_reader readers[SHARDS_MAX] = {0};
    struct walrus_node node;
    uint64_t shard = 0;
    bool lacks_some = false;
    enum walrus_code code = WALRUS_OK;
    if (query->count == 1 && !gather_is_local(router)) {
        code = names_ask(router, &(struct query){QUERY_LOOKUP, .name = query->names[0], .row = &node}, reason, &shard,
                         error);
        if (code == WALRUS_OK)
            return shard_ask(router, shard, query, BARRIER_NONE, error);
        if (is_silence(code) && code != WALRUS_E_WOULD_BLOCK && error->system_errno == EIO)
            error->system_errno = SERVICE_INCOMPLETE;
        return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_NAMESPACE ? WALRUS_OK : code;
    }
    code = gather_all(&shards, error);
    for (size_t i = 0; i < shards.count; i++)
        readers[i] = rows_of(&shards.answers[i]);
    for (size_t name = 0; code == WALRUS_OK && name < query->count; name++) {
        size_t i = 0;
        while (i < shards.count && !give_reports(&readers[i], query->names[name], query->reader))
            i++;
        lacks_some |= i == shards.count;
    }
    if (lacks_some)
        code = gather_shortfall(&shards, error);
    gather_free(&shards);
    return code;
}

/* ---- figures ---- */

struct figure {
    size_t offset; /* of a uint64_t in union any_row */
    bool is_maximum;
};

#define LOG_SUM(field)                                                                                                 \
    {                                                                                                                  \
        offsetof(union any_row, log.field), false                                                                      \
    }
#define LOG_MAXIMUM(field)                                                                                             \
    {                                                                                                                  \
        offsetof(union any_row, log.field), true                                                                       \
    }
#define SPACE_SUM(field)                                                                                               \
    {                                                                                                                  \
        offsetof(union any_row, space.field), false                                                                    \
    }

static const struct figure log_figures[] = {LOG_SUM(topic_count),
                                            LOG_SUM(namespace_count),
                                            LOG_SUM(segment_count),
                                            LOG_SUM(block_count),
                                            LOG_SUM(block_bytes),
                                            LOG_SUM(reserved_bytes),
                                            LOG_SUM(appended_entries),
                                            LOG_SUM(batches),
                                            LOG_SUM(syncs),
                                            LOG_SUM(sync_failures),
                                            LOG_MAXIMUM(sync_p50_ns),
                                            LOG_MAXIMUM(sync_p99_ns),
                                            LOG_MAXIMUM(sync_max_ns),
                                            LOG_SUM(checkpoints),
                                            LOG_SUM(freed_blocks),
                                            LOG_SUM(freed_bytes),
                                            LOG_SUM(clean_marks),
                                            LOG_SUM(damaged_cursors),
                                            LOG_MAXIMUM(recovery_ns),
                                            LOG_SUM(recovery_walked_bytes),
                                            LOG_SUM(recovered_torn_tails),
                                            LOG_SUM(recovered_batches_dropped),
                                            LOG_SUM(recovered_damages),
                                            LOG_SUM(recovered_adopted)};
static const struct figure space_figures[] = {SPACE_SUM(undo.consumed_bytes), SPACE_SUM(undo.deleted_bytes),
                                              SPACE_SUM(undo.deleted_topics), SPACE_SUM(blocks.disk_bytes),
                                              SPACE_SUM(blocks.packed_bytes), SPACE_SUM(blocks.plain_bytes),
                                              SPACE_SUM(blocks.waiting_bytes)};

static void combine(union any_row *total, struct figure figure, const struct gathering *shards)
{
    uint64_t result = 0;
    for (size_t i = 0; i < shards->count; i++) {
        uint64_t value = 0;
        if (shards->answers[i].code == WALRUS_OK)
            memcpy(&value, (const char *)&shards->answers[i].row + figure.offset, sizeof value);
        if (!figure.is_maximum)
            result += value;
        else if (value > result)
            result = value;
    }
    memcpy((char *)total + figure.offset, &result, sizeof result);
}

/* The settings are the directory's, and the free space is that of its node. Unavailable shards count as nothing. */
enum walrus_code listings_sum(struct router *router, const struct query *query, enum barrier_reason reason,
                              struct walrus_error *error)
{
    struct gathering shards = {router, query, reason, .is_hasty = true};
    union any_row total;
    unsigned count = 0;
    bool is_log = query->kind == QUERY_LOG_INFO;
    enum walrus_code code = units_count_shards(router, false, &count, error);
    for (unsigned shard = FIRST_SHARD; shard <= count; shard++)
        shards.wanted[shard] = reason != BARRIER_NONE || shard_is_local(&router->shards[shard]);
    if (code == WALRUS_OK)
        code = shard_ask(router, DIRECTORY_SHARD, &(struct query){query->kind, .row = &total}, BARRIER_NONE, error);
    if (code == WALRUS_OK)
        code = gather(&shards, error);
    size_t figure_count = (is_log ? sizeof log_figures : sizeof space_figures) / sizeof(struct figure);
    for (size_t i = 0; code == WALRUS_OK && i < figure_count; i++)
        combine(&total, is_log ? log_figures[i] : space_figures[i], &shards);
    if (code == WALRUS_OK)
        memcpy(query->row, &total, is_log ? sizeof total.log : sizeof total.space);
    gather_free(&shards);
    return code;
}
