#include "service/core/result_list.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_lines.h>

#include "service/base/failure.h"
#include "service/base/wire.h"

/* Most results are short: they have the topic of the one before, no metadata, and a length that takes one byte. */
#define SHORT_HEAD_BYTES 3U
#define SHORT_PAYLOAD_MAX 0x7fU

static const char text_mark;
const struct walrus_slice results_are_text = {&text_mark, 0};

static void put_short(struct buffer *to, struct walrus_slice payload)
{
    uint8_t *at = buffer_extend(to, SHORT_HEAD_BYTES + payload.length);
    if (at == NULL)
        return;
    at[0] = at[1] = 0;
    at[2] = (uint8_t)payload.length;
    if (payload.length > 0)
        memcpy(at + SHORT_HEAD_BYTES, payload.data, payload.length);
}

/* False, with nothing read, unless a whole short result comes next. */
static bool get_short(struct wire_reader *from, struct walrus_result *result)
{
    const uint8_t *at = from->at;
    if (from->left < SHORT_HEAD_BYTES || at[0] != 0 || at[1] != 0 ||
        at[2] > MIN(SHORT_PAYLOAD_MAX, from->left - SHORT_HEAD_BYTES))
        return false;
    result->metadata = (struct walrus_slice){at, 0};
    result->payload = (struct walrus_slice){at + SHORT_HEAD_BYTES, at[2]};
    from->at += SHORT_HEAD_BYTES + at[2];
    from->left -= SHORT_HEAD_BYTES + at[2];
    return true;
}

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
        if (!names_topic && results[i].metadata.length == 0 && results[i].payload.length <= SHORT_PAYLOAD_MAX) {
            put_short(to, results[i].payload);
            continue;
        }
        wire_put_varint(to, names_topic);
        if (names_topic)
            buffer_append(to, results[i].topic, strlen(results[i].topic) + 1);
        put_slice(to, results[i].metadata);
        put_slice(to, results[i].payload);
    }
    if (result_count > 0 && results->metadata.data == results_are_text.data)
        wire_put_varint(to, 1);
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

static enum walrus_code get_results(struct wire_reader *from, bool keeps_results, struct result_list *list,
                                    struct walrus_error *error)
{
    const uint64_t count = wire_varint(from);
    if (count > RESULTS_MAX)
        return service_fail(error, WALRUS_E_TOO_MANY, E2BIG, "cannot store more than %u results at once", RESULTS_MAX);
    if (count > from->left)
        return refuse(error);
    list->results = keeps_results ? calloc(count + 1, sizeof *list->results) : NULL;
    list->topics = (const char **)calloc(MIN(count, WALRUS_BATCH_ENTRIES_MAX) + 1, sizeof *list->topics);
    if ((keeps_results && list->results == NULL) || list->topics == NULL)
        return service_fail_memory(error, "store results");
    struct walrus_result result = {0};
    for (; !from->failed && list->result_count < count; list->result_count++) {
        if (!get_short(from, &result)) {
            if (wire_varint(from) != 0)
                result.topic = get_topic(from, list);
            result.metadata = get_slice(from);
            result.payload = get_slice(from);
            list->has_metadata |= result.metadata.length > 0;
        }
        from->failed |= result.topic == NULL;
        if (keeps_results)
            list->results[list->result_count] = result;
    }
    list->has_text = !from->failed && from->left == 1 && *from->at == 1;
    return from->failed || from->left != list->has_text ? refuse(error) : WALRUS_OK;
}

static enum walrus_code get_list(const struct mutation *finish, bool keeps_results, struct result_list *list,
                                 struct walrus_error *error)
{
    *list = (struct result_list){0};
    if (finish->count != 1 || finish->slices == NULL)
        return refuse(error);
    struct wire_reader from = {.at = finish->slices->data, .left = finish->slices->length};
    enum walrus_code code = get_runs(&from, list, error);
    return code == WALRUS_OK ? get_results(&from, keeps_results, list, error) : code;
}

enum walrus_code result_list_get(const struct mutation *finish, struct result_list *list, struct walrus_error *error)
{
    return get_list(finish, true, list, error);
}

enum walrus_code result_list_outline(const struct mutation *finish, struct result_list *list,
                                     struct walrus_error *error)
{
    return get_list(finish, false, list, error);
}

size_t result_list_count_entries(const struct result_list *list, const struct walrus_result *result)
{
    const bool is_text = list->has_text && result->topic == list->results->topic;
    return 1 + (is_text ? count_delimiters(result->payload.data, result->payload.length, '\n') : 0);
}

void result_list_free(struct result_list *list)
{
    free(list->runs);
    free(list->results);
    free((void *)list->topics);
}
