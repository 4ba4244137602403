#include "service/core/result_list.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/failure.h"
#include "service/base/wire.h"

static void put_slice(struct buffer *to, struct walrus_slice slice)
{
    wire_put_varint(to, slice.length);
    if (slice.length > 0)
        buffer_append(to, slice.data, slice.length);
}

void result_list_put(struct buffer *to, const struct walrus_run *runs, size_t run_count,
                     const struct walrus_result *results, size_t result_count)
{
    wire_put_varint(to, run_count);
    for (size_t i = 0; i < run_count; i++) {
        wire_put_varint(to, runs[i].first);
        wire_put_varint(to, runs[i].end - runs[i].first);
    }
    wire_put_varint(to, result_count);
    for (size_t i = 0; i < result_count; i++) {
        const bool names_topic = i == 0 || results[i].topic != results[i - 1].topic;
        wire_put_varint(to, names_topic);
        if (names_topic)
            buffer_append(to, results[i].topic, strlen(results[i].topic) + 1);
        put_slice(to, results[i].metadata);
        put_slice(to, results[i].payload);
    }
}

static struct walrus_slice get_slice(struct wire_reader *from)
{
    const uint64_t length = wire_varint(from);
    const void *data = wire_take(from, length);
    return (struct walrus_slice){data, data != NULL ? (size_t)length : 0};
}

/* Returns the list's own pointer for that name. The number of names is limited, because each is searched for. */
static const char *get_topic(struct wire_reader *from, struct result_list *list)
{
    const uint8_t *end = from->left > 0 ? memchr(from->at, '\0', from->left) : NULL;
    const char *name = (const char *)wire_take(from, end != NULL ? (uint64_t)(end - from->at) + 1 : UINT64_MAX);
    if (name == NULL)
        return NULL;
    for (const char **known = list->topics; *known != NULL; known++) {
        if (strcmp(*known, name) == 0)
            return *known;
    }
    if (list->topic_count == WALRUS_BATCH_ENTRIES_MAX)
        return NULL;
    list->topics[list->topic_count++] = name;
    return name;
}

static enum walrus_code refuse(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot store results: their list is malformed");
}

static enum walrus_code get_runs(struct wire_reader *from, struct result_list *list, struct walrus_error *error)
{
    const uint64_t count = wire_varint(from);
    if (count > RESULT_RUNS_MAX)
        return service_fail(error, WALRUS_E_TOO_MANY, E2BIG, "cannot store the results of more than %u separate jobs",
                            RESULT_RUNS_MAX);
    if (from->failed || count > from->left / 2)
        return refuse(error);
    list->runs = calloc(count + 1, sizeof *list->runs);
    if (list->runs == NULL)
        return service_fail_memory(error, "store results");
    for (; list->run_count < count; list->run_count++) {
        const uint64_t first = wire_varint(from);
        list->runs[list->run_count] = (struct walrus_run){first, first + wire_varint(from)};
    }
    return WALRUS_OK;
}

static enum walrus_code get_results(struct wire_reader *from, struct result_list *list, struct walrus_error *error)
{
    const uint64_t count = wire_varint(from);
    if (count > RESULTS_MAX)
        return service_fail(error, WALRUS_E_TOO_MANY, E2BIG, "cannot store more than %u results at once", RESULTS_MAX);
    if (count > from->left)
        return refuse(error);
    list->results = calloc(count + 1, sizeof *list->results);
    list->topics = (const char **)calloc(MIN(count, WALRUS_BATCH_ENTRIES_MAX) + 1, sizeof *list->topics);
    if (list->results == NULL || list->topics == NULL)
        return service_fail_memory(error, "store results");
    const char *topic = NULL;
    for (; !from->failed && list->result_count < count; list->result_count++) {
        struct walrus_result *result = &list->results[list->result_count];
        if (wire_varint(from) != 0)
            topic = get_topic(from, list);
        from->failed |= topic == NULL;
        result->topic = topic;
        result->metadata = get_slice(from);
        result->payload = get_slice(from);
    }
    return from->failed || from->left != 0 ? refuse(error) : WALRUS_OK;
}

enum walrus_code result_list_get(const struct mutation *finish, struct result_list *list, struct walrus_error *error)
{
    *list = (struct result_list){0};
    if (finish->count != 1 || finish->slices == NULL)
        return refuse(error);
    struct wire_reader from = {.at = finish->slices->data, .left = finish->slices->length};
    enum walrus_code code = get_runs(&from, list, error);
    return code == WALRUS_OK ? get_results(&from, list, error) : code;
}

void result_list_free(struct result_list *list)
{
    free(list->runs);
    free(list->results);
    free((void *)list->topics);
}
