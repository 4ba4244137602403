#include "tools/consume/output_topic.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_lines.h>

#include "service/base/array.h"
#include "service/core/lines.h"
#include "service/core/result_list.h"
#include "service/parse/binary.h"
#include "service/request/permission.h"
#include "tools/cli/cli.h"

enum walrus_code output_topic_limit_rights(struct output_topic *output, struct service *log,
                                           struct service_topic *input, struct walrus_error *error)
{
    return permission_limit_readers(log, input, &output->attributes, error);
}

enum walrus_code output_topic_open(struct output_topic *output, struct service *log, enum walrus_framing framing,
                                   struct walrus_error *error)
{
    const struct walrus_topic_settings settings = {.attributes = output->attributes, .framing = framing};
    struct topic_set *set = &output->set;
    enum walrus_code code =
        topic_set_open(set, log, output->name, WALRUS_CREATE | WALRUS_CREATE_PARENTS, &settings, error);

    if (code != WALRUS_OK)
        return code;
    output->last_index = topic_set_any(set);
    code = topic_set_learn(set, output->last_index, error);
    output->delimiter = set->framing == WALRUS_FRAMING_NUL ? '\0' : '\n';
    output->may_have_text = set->framing == WALRUS_FRAMING_LINE && !set->found.is_directory;
    return code;
}

void output_topic_close(struct output_topic *output)
{
    topic_set_close(&output->set);
    free(output->results);
    output->results = NULL;
    output->result_capacity = 0;
    buffer_free(&output->fields);
}

/* output->fields may still move, so the result gets its pointer only when it is routed. */
static bool add_fields(struct output_topic *output, struct walrus_result *result)
{
    if (produce_metadata_add(output->metadata, 0, &result->payload, &output->refusal) != WALRUS_OK)
        return false;
    const struct walrus_slice *fields = produce_metadata_list(output->metadata, 1);

    buffer_append(&output->fields, fields->data, fields->length);
    result->metadata.length = fields->length;
    return true;
}

static enum output_verdict add_text(struct output_topic *output, struct walrus_slice text)
{
    const size_t more_lines = output->more_lines + count_delimiters(text.data, text.length, '\n');

    if (output->result_count + more_lines >= RESULTS_MAX)
        return OUTPUT_TOO_MANY_LINES;
    if (!ARRAY_RESERVE(&output->results, &output->result_capacity, output->result_count + 1 + OUTPUT_EXTRAS_MAX))
        return OUTPUT_NO_MEMORY;
    output->results[output->result_count++] = (struct walrus_result){.payload = text};
    output->more_lines = more_lines;
    return OUTPUT_ADDED;
}

bool output_topic_cut_text(struct output_topic *output)
{
    const size_t capacity = output->result_count + output->more_lines + OUTPUT_EXTRAS_MAX;
    struct walrus_result *results = calloc(capacity, sizeof(*results));
    size_t count = 0;

    if (results == nullptr)
        return false;
    for (size_t i = 0; i < output->result_count; i++) {
        struct splitter splitter =
            splitter_of(output->results[i].payload.data, output->results[i].payload.length, '\n');
        const char *start = splitter.at;

        for (const char *end; (end = splitter_next(&splitter)) != nullptr; start = end + 1)
            results[count++].payload = (struct walrus_slice){start, (size_t)(end - start)};
        results[count++].payload = (struct walrus_slice){start, (size_t)(splitter.end - start)};
    }
    free(output->results);
    output->results = results;
    output->result_capacity = capacity;
    output->result_count = count;
    output->more_lines = 0;
    output->may_have_text = false;
    return true;
}

enum output_verdict output_topic_add(struct output_topic *output, const struct buffer *lines)
{
    size_t count = output->result_count;
    /* Reading such a topic adds no delimiter, so its entries keep theirs. */
    bool is_raw = output->set.framing == WALRUS_FRAMING_WRITE;
    bool is_open = lines->length > 0 && lines->chars[lines->length - 1] != output->delimiter;
    bool is_file = (is_open || is_raw) && binary_format_of(lines->bytes, lines->length) != NULL;
    /* Other binary data is one intact entry if it has no delimiter, as on the mount. */
    bool is_binary = is_file || (is_open && output->delimiter != '\0' &&
                                 memchr(lines->bytes, output->delimiter, lines->length) != NULL &&
                                 binary_is_likely(lines->bytes, lines->length));

    if (is_binary && !is_raw)
        return is_file ? OUTPUT_BINARY_FILE : OUTPUT_BINARY;
    if (count == 0) {
        buffer_clear(&output->fields);
        output->more_lines = 0;
    }
    if (output->may_have_text && output->metadata == NULL && lines->length >= LINES_BYTES_MIN)
        return add_text(output, (struct walrus_slice){lines->bytes, lines->length - !is_open});
    for (size_t start = 0, length; start < lines->length; start += length) {
        const char *line = lines->chars + start;
        const char *end = is_binary ? NULL : memchr(line, output->delimiter, lines->length - start);

        if (count + output->more_lines == RESULTS_MAX)
            return OUTPUT_TOO_MANY_LINES;
        if (!ARRAY_RESERVE(&output->results, &output->result_capacity, count + 1))
            return OUTPUT_NO_MEMORY;
        length = end != NULL ? (size_t)(end + 1 - line) : lines->length - start;
        output->results[count++] = (struct walrus_result){.payload = {line, length - (end != NULL && !is_raw)}};
        if (output->metadata != NULL && !add_fields(output, &output->results[count - 1]))
            return OUTPUT_INVALID_KEY;
    }
    if (output->fields.failed || !ARRAY_RESERVE(&output->results, &output->result_capacity, count + OUTPUT_EXTRAS_MAX))
        return OUTPUT_NO_MEMORY;
    output->result_count = count;
    return OUTPUT_ADDED;
}

enum walrus_code output_topic_route(struct output_topic *output, struct walrus_error *error)
{
    struct topic_set *set = &output->set;

    if (output->result_count == 0)
        return WALRUS_OK;
    enum walrus_code code = topic_set_refresh(set, error);
    if (output->more_lines > 0 && set->found.is_directory && !output_topic_cut_text(output))
        return service_fail_memory(error, "store results");
    output->last_index = (output->last_index + 1) % set->found.count;
    if (code == WALRUS_OK && set->found.is_directory)
        code = topic_set_learn(set, output->last_index, error);
    for (size_t i = 0, at = 0; code == WALRUS_OK && i < output->result_count; i++) {
        struct walrus_result *result = &output->results[i];
        uint32_t index = output->last_index;

        result->metadata.data = result->metadata.length > 0 ? output->fields.bytes + at : NULL;
        at += result->metadata.length;
        if (set->found.is_directory)
            (void)partitions_of_entry(result->payload, result->metadata, set->is_unique, set->found.count, &index);
        code = topic_set_write(set, index, error);
        result->topic = code == WALRUS_OK ? service_topic_name(set->topics[index]) : NULL;
    }
    if (output->more_lines > 0)
        output->results->metadata = results_are_text;
    return code;
}
