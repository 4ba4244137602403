#include "service/parse/batch_parser.h"

#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include <walrus/walrus_calls.h>

#include <walrus/walrus_lines.h>

#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/parse/due_header.h"
#include "service/parse/field_doubt.h"
#include "service/parse/words.h"

/* Memory above this is given back with the batch that needed it. */
#define DATA_KEEP_BYTES ((size_t)1 << 20)

#define LENGTH_DIGITS_MAX 19

/* As metadata, a field takes at most this much more than its text. */
#define FIELD_GROWTH_BYTES 16
#define FIELD_TIME_MAX 100

static const char *const field_words[] = {
    [WALRUS_FIELD_KEY] = "@key", [WALRUS_FIELD_HEADER] = "@header", [WALRUS_FIELD_PRODUCER_TIME] = "@time"};

void batch_parser_init(struct batch_parser *parser, const struct batch_limits *limits)
{
    *parser = (struct batch_parser){.limits = *limits, .line = 1};
}

static void forget_topics(struct batch_parser *parser)
{
    while (parser->topic_count > 0) {
        char *name = parser->topics[--parser->topic_count];
        budget_give_back(parser->share, strlen(name) + 1);
        free(name);
    }
}

void batch_parser_fini(struct batch_parser *parser)
{
    forget_topics(parser);
    budget_shrink(parser->share, &parser->data, &parser->data_capacity, 0);
    free(parser->topics);
    free(parser->entries);
    (void)budget_count(parser->share, &parser->entry_bytes, 0);
    parser->topics = NULL;
    parser->entries = NULL;
}

void batch_parser_reset(struct batch_parser *parser)
{
    forget_topics(parser);
    parser->entry_count = 0;
    parser->has_metadata = false;
    parser->data_length = 0;
    parser->metadata_length = 0;
    parser->field_kind = 0;
    parser->field_length = 0;
    parser->head_length = 0;
    parser->state = BATCH_IN_HEAD;
    parser->failed_errno = 0;
    parser->reason[0] = '\0';
    if (parser->data_capacity > DATA_KEEP_BYTES) {
        budget_shrink(parser->share, &parser->data, &parser->data_capacity, 0);
    }
}

static bool fail(struct batch_parser *parser, int failed_errno, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* False, for the caller to return. */
static bool fail(struct batch_parser *parser, int failed_errno, const char *format, ...)
{
    /* Written before the reset, which clears what the arguments may point to. */
    char reason[sizeof parser->reason];
    int length = snprintf(reason, sizeof reason, "line %llu: ", (unsigned long long)parser->line);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason + length, sizeof reason - (size_t)length, format, arguments);
    va_end(arguments);
    batch_parser_reset(parser);
    memcpy(parser->reason, reason, sizeof reason);
    parser->state = BATCH_IN_FAILURE;
    parser->failed_errno = failed_errno;
    return false;
}

static bool fail_for_memory(struct batch_parser *parser)
{
    return fail(parser, ENOMEM, "cannot stage the entry: " BUDGET_REFUSAL);
}

static bool fail_for_entry_size(struct batch_parser *parser)
{
    return fail(parser, EMSGSIZE, "the entry exceeds the limit of %llu bytes; split it",
                (unsigned long long)parser->limits.entry_bytes);
}

static bool fail_for_metadata_size(struct batch_parser *parser)
{
    return fail(parser, EMSGSIZE, "the key and headers exceed the limit of %u bytes; move data into the payload",
                WALRUS_METADATA_MAX);
}

/* `bytes` may lie in the unused part of the data. */
static bool add_data(struct batch_parser *parser, const void *bytes, size_t length)
{
    if (length > parser->limits.total_bytes - parser->data_length) {
        return fail(parser, EFBIG, "the batch exceeds the limit of %llu bytes; %s",
                    (unsigned long long)parser->limits.total_bytes,
                    parser->limits.total_advice != NULL ? parser->limits.total_advice : "split it");
    }
    size_t needed = parser->data_length + length;
    if (!budget_grow(parser->share, &parser->data, &parser->data_capacity, needed, false)) {
        return fail_for_memory(parser);
    }
    if (length > 0) {
        memmove(parser->data + parser->data_length, bytes, length);
    }
    parser->data_length = needed;
    return true;
}

/* Adds bytes to the field that is being read, or else to the last entry. */
static bool stage_bytes(struct batch_parser *parser, const uint8_t *bytes, size_t length)
{
    if (parser->field_kind != 0) {
        parser->field_length += length;
        return parser->metadata_length + parser->field_length > WALRUS_METADATA_BUFFER_BYTES
                   ? fail_for_metadata_size(parser)
                   : add_data(parser, bytes, length);
    }
    struct batch_staged_entry *entry = &parser->entries[parser->entry_count - 1];
    if (length > parser->limits.entry_bytes - entry->length) {
        return fail_for_entry_size(parser);
    }
    if (parser->is_null && length > 0) {
        return fail(parser, EINVAL, "an entry after @null must have an empty payload");
    }
    entry->length += length;
    return add_data(parser, bytes, length);
}

/* A program writes the form with a length, so only the text form raises a doubt. */
static bool check_doubt(struct batch_parser *parser, const char *noun, const char *doubt)
{
    return doubt == NULL || parser->state != BATCH_IN_TEXT ||
           fail(parser, EINVAL, "a %s has %s; if that is meant, use the form with =LENGTH", noun, doubt);
}

/* ---- metadata ---- */

static bool read_time(struct batch_parser *parser, struct walrus_slice text, uint64_t *time_ns)
{
    char string[FIELD_TIME_MAX];
    const char *start = word_trim(text.data, &text.length);
    if (text.length >= sizeof string || memchr(start, '\0', text.length) != NULL) {
        return fail(parser, EINVAL, "invalid @time: it is too long, or has a NUL byte");
    }
    memcpy(string, start, text.length);
    string[text.length] = '\0';

    const struct time_context context = {.now_ns = realtime_ns()};
    struct typed_time time;
    const char *problem = time_text_parse(string, &context, &time);
    if (problem != NULL) {
        return fail(parser, EINVAL, "invalid @time: %s", problem);
    }
    if (parser->doubtful_time_line == 0 && (time.doubt == TIME_SKIPPED || time.doubt == TIME_REPEATED)) {
        parser->doubtful_time = time;
        parser->doubtful_time_line = parser->line;
    }
    *time_ns = time.time_ns;
    return true;
}

static bool read_field(struct batch_parser *parser, struct walrus_slice text, struct walrus_field *field)
{
    const char *start = text.data;
    if (field->kind == WALRUS_FIELD_PRODUCER_TIME) {
        return read_time(parser, text, &field->time_ns);
    }
    if (field->kind != WALRUS_FIELD_HEADER) {
        field->value = text;
        return true;
    }
    const char *equals = memchr(start, '=', text.length);
    field->name = (struct walrus_slice){start, equals != NULL ? (size_t)(equals - start) : text.length};
    if (equals != NULL) {
        field->value = (struct walrus_slice){equals + 1, text.length - field->name.length - 1};
    }
    return field->name.length > 0 || fail(parser, EINVAL, "a header needs a name: @header TAB <name>=<value>");
}

/* Replaces the text of the field that has ended, if there is one, with its metadata. */
static bool end_field(struct batch_parser *parser)
{
    struct walrus_field field = {.kind = parser->field_kind};
    struct walrus_error error;
    size_t room = parser->field_length + FIELD_GROWTH_BYTES;
    size_t length = 0;
    if (field.kind == 0) {
        return true;
    }
    if (!budget_grow(parser->share, &parser->data, &parser->data_capacity, parser->data_length + room, false)) {
        return fail_for_memory(parser);
    }
    uint8_t *end = parser->data + parser->data_length;
    if (!read_field(parser, (struct walrus_slice){end - parser->field_length, parser->field_length}, &field)) {
        return false;
    }
    char due_time[DUE_HEADER_TEXT_MAX];
    due_header_correct(&field, due_time);
    if (!check_doubt(parser, field_noun(field.kind), field_doubt(&field))) {
        return false;
    }
    enum walrus_code code = walrus_metadata_add(end, room, &length, &field, &error);
    if (code != WALRUS_OK) {
        return code == WALRUS_E_TOO_LARGE ? fail_for_metadata_size(parser) : fail(parser, EINVAL, "%s", error.message);
    }
    parser->data_length -= parser->field_length;
    parser->field_kind = 0;
    parser->field_length = 0;
    parser->metadata_length += length;
    return parser->metadata_length > WALRUS_METADATA_BUFFER_BYTES ? fail_for_metadata_size(parser)
                                                                  : add_data(parser, end, length);
}

/* Checks the metadata that is staged for the next entry. */
static bool check_metadata(struct batch_parser *parser)
{
    struct walrus_slice metadata = {parser->data + parser->data_length - parser->metadata_length,
                                    parser->metadata_length};
    struct walrus_field field;
    struct walrus_error error;
    enum walrus_code code = walrus_metadata_check(metadata, 0, &error);
    if (code != WALRUS_OK) {
        return code == WALRUS_E_TOO_LARGE ? fail_for_metadata_size(parser) : fail(parser, EINVAL, "%s", error.message);
    }
    parser->is_null = walrus_metadata_find(metadata, WALRUS_FIELD_NULL, NULL, &field);
    return true;
}

bool batch_add_metadata_lines(struct buffer *text, struct walrus_slice metadata)
{
    struct walrus_field field;
    char time[TIME_TEXT_MAX];
    while (walrus_metadata_next(&metadata, &field)) {
        bool is_header = field.kind == WALRUS_FIELD_HEADER;
        size_t equals = is_header && field.value.data != NULL;
        if (is_header && (field.name.length == 0 || memchr(field.name.data, '=', field.name.length) != NULL)) {
            return false;
        }
        if (field.kind == WALRUS_FIELD_NULL) {
            buffer_printf(text, "@null\n");
        } else if (field.kind == WALRUS_FIELD_PRODUCER_TIME) {
            buffer_printf(text, "@time\t%s\n", time_text(field.time_ns, time));
        } else {
            buffer_printf(text, "%s =%zu\n", field_words[field.kind], field.name.length + equals + field.value.length);
            buffer_append(text, field.name.data, field.name.length);
            buffer_append(text, "=", equals);
            buffer_append(text, field.value.data, field.value.length);
            buffer_append(text, "\n", 1);
        }
    }
    return true;
}

/* ---- entries ---- */

/* The place of a name in the table, where it is put if need be. */
static bool find_topic(struct batch_parser *parser, const char *name, size_t *index)
{
    /* The last one first: entries of one topic mostly come together. */
    for (size_t i = parser->topic_count; i-- > 0;) {
        if (strcmp(parser->topics[i], name) == 0) {
            *index = i;
            return true;
        }
    }
    if (!ARRAY_RESERVE(&parser->topics, &parser->topic_capacity, parser->topic_count + 1)) {
        return fail(parser, ENOMEM, "out of memory");
    }
    size_t size = strlen(name) + 1;
    if (!budget_take(parser->share, size)) {
        return fail_for_memory(parser);
    }
    char *copy = strdup(name);
    if (copy == NULL) {
        budget_give_back(parser->share, size);
        return fail_for_memory(parser);
    }
    *index = parser->topic_count;
    parser->topics[parser->topic_count++] = copy;
    return true;
}

/* Starts an entry for the topic whose name is the first `length` bytes of the head. */
static bool stage_entry(struct batch_parser *parser, size_t length)
{
    char topic[sizeof parser->head];
    memcpy(topic, parser->head, length);
    topic[length] = '\0';
    if (length > WALRUS_NAME_MAX) {
        return fail(parser, ENAMETOOLONG, "the topic name exceeds the limit of %u bytes", WALRUS_NAME_MAX);
    }
    const bool is_answer = parser->takes_results && strcmp(topic, WALRUS_ANSWER) == 0;
    if (strlen(topic) != length || !(is_answer || walrus_name_is_valid(topic))) {
        return fail(parser, EINVAL,
                    "invalid topic name '%.60s' (each part needs 1 to %u bytes, no control characters, and no leading "
                    "'.' or '@')",
                    topic, WALRUS_NAME_COMPONENT_MAX);
    }
    if (parser->entry_count == parser->limits.entry_count) {
        return fail(parser, E2BIG, "the batch exceeds the limit of %zu entries; split it", parser->limits.entry_count);
    }
    if (parser->entry_count == parser->entry_capacity) {
        size_t capacity = parser->entry_capacity > 0 ? parser->entry_capacity * 2 : 64;
        struct batch_staged_entry *entries = realloc(parser->entries, capacity * sizeof *entries);
        if (entries == NULL) {
            return fail(parser, ENOMEM, "out of memory");
        }
        parser->entries = entries;
        parser->entry_capacity = capacity;
        if (!budget_count(parser->share, &parser->entry_bytes, capacity * sizeof *entries)) {
            return fail_for_memory(parser);
        }
    }
    size_t index = 0;
    if (!find_topic(parser, topic, &index)) {
        return false;
    }
    parser->is_null = false;
    if (parser->metadata_length > 0 && !check_metadata(parser)) {
        return false;
    }
    parser->entries[parser->entry_count++] = (struct batch_staged_entry){
        .topic = index, .offset = parser->data_length, .metadata_length = parser->metadata_length};
    parser->has_metadata |= parser->metadata_length > 0;
    parser->metadata_length = 0;
    parser->head_length = 0;
    return true;
}

/* Starts the field or the entry that the first `length` bytes of the head name. */
static bool stage_line(struct batch_parser *parser, size_t length)
{
    bool may_be_field = parser->head[0] == '@' || parser->head[0] == ' ';
    for (unsigned kind = WALRUS_FIELD_KEY; may_be_field && kind <= WALRUS_FIELD_PRODUCER_TIME; kind++) {
        if (word_is(parser->head, length, field_words[kind])) {
            parser->field_kind = (enum walrus_field_kind)kind;
            parser->head_length = 0;
            return true;
        }
    }
    /* A result may go to any topic that exists, which the caller checks. */
    return stage_entry(parser, length) &&
           (parser->takes_results ||
            check_doubt(parser, "topic's name",
                        field_doubt_of_topic(parser->topics[parser->entries[parser->entry_count - 1].topic])));
}

/* The command in the head, which a comment may follow. BATCH_MORE if there is none. */
static enum batch_event command_in_head(const struct batch_parser *parser)
{
    const char *comment = memchr(parser->head, '#', parser->head_length);
    size_t length = comment != NULL ? (size_t)(comment - parser->head) : parser->head_length;
    if (word_is(parser->head, length, "COMMIT")) {
        return BATCH_COMMIT;
    }
    return word_is(parser->head, length, "ABORT") ? BATCH_ABORT : BATCH_MORE;
}

/* Whether the head is <topic> SPACE = <length>. If so, the digits are the bytes from *start up to *end. */
static bool is_binary_head(const struct batch_parser *parser, size_t *start, size_t *end)
{
    size_t at = parser->head_length;
    while (at > 0 && (parser->head[at - 1] == ' ' || parser->head[at - 1] == '\r')) {
        at--;
    }
    *end = at;
    while (at > 0 && parser->head[at - 1] >= '0' && parser->head[at - 1] <= '9') {
        at--;
    }
    *start = at;
    return at < *end && at >= 3 && parser->head[at - 1] == '=' && parser->head[at - 2] == ' ';
}

static bool start_binary(struct batch_parser *parser, size_t at, size_t end)
{
    size_t digits = end - at;
    if (digits > LENGTH_DIGITS_MAX) {
        return fail_for_entry_size(parser);
    }
    uint64_t length = 0;
    for (size_t i = at; i < end; i++) {
        length = length * 10 + (uint64_t)(parser->head[i] - '0');
    }
    if (length > parser->limits.entry_bytes) {
        return fail_for_entry_size(parser);
    }
    if (!stage_line(parser, at - 2)) {
        return false;
    }
    parser->line++;
    parser->bytes_left = length;
    parser->state = length > 0 ? BATCH_IN_BYTES : BATCH_AFTER_BYTES;
    return true;
}

/* A whole line without a TAB. A binary entry comes first, since its topic may be called "COMMIT" or "#1". */
static bool end_head(struct batch_parser *parser, enum batch_event *event)
{
    size_t start;
    size_t end;
    if (is_binary_head(parser, &start, &end)) {
        return start_binary(parser, start, end);
    }
    size_t length = parser->head_length;
    const char *text = word_trim(parser->head, &length);
    if (parser->takes_results && !word_is(text, length, "@null")) {
        return fail(parser, EINVAL, "expected 'emit <topic> TAB <payload>' or 'emit <topic> =<length>'");
    }
    *event = command_in_head(parser);
    if (*event == BATCH_COMMIT && parser->metadata_length > 0) {
        return fail(parser, EINVAL, BATCH_LOOSE_METADATA);
    }
    if (word_is(text, length, "@null")) {
        parser->field_kind = WALRUS_FIELD_NULL;
        if (!end_field(parser)) {
            return false;
        }
    } else if (*event == BATCH_MORE && length > 0 && text[0] != '#') {
        return fail(parser, EINVAL, "expected '<topic> TAB <payload>', '<topic> =<length>', COMMIT or ABORT");
    }
    parser->line++;
    parser->head_length = 0;
    return true;
}

/* The input of each state: takes a part, returns false after fail(). */

/* Stages the whole lines for the last entry's topic that come next, as long as they need no more memory. */
static void take_same_lines(struct batch_parser *parser, const uint8_t **at, const uint8_t *end)
{
    const size_t topic = parser->entries[parser->entry_count - 1].topic;
    const char *name = parser->topics[topic];
    const size_t name_length = strlen(name);
    const size_t count_max = MIN(parser->entry_capacity, parser->limits.entry_count);
    const size_t data_max = MIN(parser->data_capacity, parser->limits.total_bytes);
    struct splitter splitter = splitter_of(*at, (size_t)(end - *at), '\n');
    const char *line = (const char *)*at;
    size_t count = parser->entry_count;
    size_t offset = parser->data_length;
    for (const char *stop; count < count_max && (stop = splitter_next(&splitter)) != NULL; line = stop + 1) {
        if ((size_t)(stop - line) <= name_length || line[name_length] != '\t' || memcmp(line, name, name_length) != 0) {
            break;
        }
        const size_t length = (size_t)(stop - line) - name_length - 1;
        if (length >= data_max - offset || length > parser->limits.entry_bytes) {
            break;
        }
        memcpy(parser->data + offset, stop - length, length);
        parser->entries[count++] = (struct batch_staged_entry){.topic = topic, .offset = offset, .length = length};
        offset += length;
    }
    parser->line += count - parser->entry_count;
    parser->entry_count = count;
    parser->data_length = offset;
    *at = (const uint8_t *)line;
}

/* Most lines are for the topic of the line before, whose name has passed every check. False if this one is not. */
static bool take_same_head(struct batch_parser *parser, const uint8_t **at, const uint8_t *end)
{
    const size_t count = parser->entry_count;
    if (parser->head_length > 0 || parser->metadata_length > 0 || count == 0 || count == parser->entry_capacity ||
        count == parser->limits.entry_count) {
        return false;
    }
    const size_t topic = parser->entries[count - 1].topic;
    const size_t length = strlen(parser->topics[topic]);
    if ((size_t)(end - *at) <= length || (*at)[length] != '\t' || memcmp(*at, parser->topics[topic], length) != 0) {
        return false;
    }
    parser->is_null = false;
    if (!parser->takes_results) {
        take_same_lines(parser, at, end);
    }
    if (parser->entry_count > count) {
        return true;
    }
    *at += length + 1;
    parser->entries[parser->entry_count++] = (struct batch_staged_entry){.topic = topic, .offset = parser->data_length};
    parser->state = BATCH_IN_TEXT;
    return true;
}

static bool take_head(struct batch_parser *parser, const uint8_t **at, const uint8_t *end, enum batch_event *event)
{
    while (*at < end) {
        uint8_t byte = *(*at)++;
        if (byte == '\t') {
            parser->state = BATCH_IN_TEXT;
            return stage_line(parser, parser->head_length);
        }
        if (byte == '\n') {
            return end_head(parser, event);
        }
        if (parser->head_length == sizeof parser->head - 1) {
            return fail(parser, EINVAL, "no TAB or '=<length>' within %zu bytes; a line must start with a topic name",
                        parser->head_length);
        }
        /* No name has a zero byte, and nearly all text in UTF-16 does. */
        if (byte == '\0' && parser->head_length >= 2 &&
            (memcmp(parser->head, "\xff\xfe", 2) == 0 || memcmp(parser->head, "\xfe\xff", 2) == 0)) {
            return fail(parser, EINVAL, "the text is UTF-16; save it as UTF-8");
        }
        parser->head[parser->head_length++] = (char)byte;
        /* Each of several files that are concatenated may start with a byte order mark. */
        if (byte == 0xbf && word_bom_length(parser->head, parser->head_length) > 0) {
            parser->head_length = 0;
        }
    }
    return true;
}

static bool take_text(struct batch_parser *parser, const uint8_t **at, const uint8_t *end)
{
    const uint8_t *stop = memchr(*at, '\n', (size_t)(end - *at));
    const uint8_t *start = *at;
    *at = stop != NULL ? stop + 1 : end;
    if (!stage_bytes(parser, start, (size_t)((stop != NULL ? stop : end) - start))) {
        return false;
    }
    if (stop != NULL) {
        /* A Windows line end is no part of a key or a header. The form with a length keeps a CR. */
        if (parser->field_length > 0 && parser->data[parser->data_length - 1] == '\r') {
            parser->field_length--;
            parser->data_length--;
        }
        if (parser->field_kind != 0 && !end_field(parser)) {
            return false;
        }
        parser->line++;
        parser->state = BATCH_IN_HEAD;
    }
    return true;
}

static bool take_bytes(struct batch_parser *parser, const uint8_t **at, const uint8_t *end)
{
    size_t size = (size_t)(end - *at);
    const uint8_t *start = *at;
    if (size > parser->bytes_left) {
        size = (size_t)parser->bytes_left;
    }
    *at += size;
    if (!stage_bytes(parser, start, size)) {
        return false;
    }
    for (size_t i = 0; i < size; i++) {
        parser->line += start[i] == '\n';
    }
    parser->bytes_left -= size;
    if (parser->bytes_left == 0) {
        parser->state = BATCH_AFTER_BYTES;
    }
    return true;
}

static bool take_end_of_bytes(struct batch_parser *parser, const uint8_t **at)
{
    uint8_t byte = *(*at)++;
    if (byte == '\r' && parser->state == BATCH_AFTER_BYTES) {
        parser->state = BATCH_AFTER_CR;
        return true;
    }
    if (byte != '\n') {
        return fail(parser, EINVAL, "no newline after the bytes of an entry; check its length");
    }
    if (!end_field(parser)) {
        return false;
    }
    parser->line++;
    parser->state = BATCH_IN_HEAD;
    return true;
}

static enum batch_event take_after_failure(struct batch_parser *parser, const uint8_t **at, const uint8_t *end)
{
    size_t length = (size_t)(end - *at);
    bool is_abort = length > 0 && end[-1] == '\n' && word_is(*at, length, "ABORT");
    for (const uint8_t *byte = *at; byte < end; byte++) {
        parser->line += *byte == '\n';
    }
    *at = end;
    if (!is_abort) {
        return BATCH_FAILED;
    }
    batch_parser_reset(parser);
    parser->aborted_count = 0;
    return BATCH_ABORT;
}

static void abort_batch(struct batch_parser *parser)
{
    size_t count = parser->entry_count;
    batch_parser_reset(parser);
    parser->aborted_count = count;
}

enum batch_event batch_parser_feed(struct batch_parser *parser, const void **data, size_t *length)
{
    const uint8_t *at = *data;
    const uint8_t *end = at + *length;
    enum batch_event event = BATCH_MORE;
    if (parser->state == BATCH_IN_FAILURE) {
        event = take_after_failure(parser, &at, end);
    }
    while (at < end && event == BATCH_MORE) {
        bool taken = false;
        const uint8_t *start = at;
        switch (parser->state) {
        case BATCH_IN_HEAD:
            taken = take_same_head(parser, &at, end) || take_head(parser, &at, end, &event);
            break;
        case BATCH_IN_TEXT:
            taken = take_text(parser, &at, end);
            break;
        case BATCH_IN_BYTES:
            taken = take_bytes(parser, &at, end);
            break;
        case BATCH_AFTER_BYTES:
        case BATCH_AFTER_CR:
            taken = take_end_of_bytes(parser, &at);
            break;
        case BATCH_IN_FAILURE:
            break;
        }
        if (!taken) {
            /* Nothing of this part was counted yet. */
            for (at = start; at < end; at++) {
                parser->line += *at == '\n';
            }
            event = BATCH_FAILED;
        }
        if (parser->takes_results && batch_parser_is_between_lines(parser)) {
            break;
        }
    }
    if (event == BATCH_ABORT) {
        abort_batch(parser);
    }
    *data = at;
    *length = (size_t)(end - at);
    return event;
}

/* A writer that was killed after "commit" of the line "commits TAB ..." must not commit half of its batch. */
static bool head_starts_a_topic(const struct batch_parser *parser)
{
    for (size_t i = 0; i < parser->topic_count; i++) {
        if (strncmp(parser->topics[i], parser->head, parser->head_length) == 0) {
            return true;
        }
    }
    return false;
}

enum batch_event batch_parser_last_command(const struct batch_parser *parser)
{
    enum batch_event event =
        parser->state == BATCH_IN_HEAD && !head_starts_a_topic(parser) ? command_in_head(parser) : BATCH_MORE;
    return event == BATCH_COMMIT && parser->metadata_length > 0 ? BATCH_MORE : event;
}

/* Where the word COMMIT begins that ends the last payload, after at least one other byte. Otherwise NULL. */
static const char *find_commit_in_payload(const struct batch_parser *parser)
{
    static const char word[] = "COMMIT";
    const size_t word_length = sizeof word - 1;
    if (parser->entry_count == 0 || parser->entries[parser->entry_count - 1].length <= word_length) {
        return NULL;
    }
    const struct batch_staged_entry *last = &parser->entries[parser->entry_count - 1];
    const char *payload = (const char *)parser->data + last->offset;
    size_t length = last->length;
    const char *text = word_trim(payload, &length);
    if (length < word_length) {
        return NULL;
    }
    const char *found = text + length - word_length;
    return found != payload && strncasecmp(found, word, word_length) == 0 ? found : NULL;
}

bool batch_parser_has_commit_after_cr(const struct batch_parser *parser)
{
    const char *found = find_commit_in_payload(parser);
    return found != NULL && found[-1] == '\r';
}

const char *batch_parser_missed_commit(const struct batch_parser *parser)
{
    if (batch_parser_has_commit_after_cr(parser)) {
        return BATCH_CR_ALONE;
    }
    return find_commit_in_payload(parser) != NULL ? "the last entry ends in COMMIT; add a newline to the line before COMMIT"
                                                  : NULL;
}

bool batch_parser_restage_metadata(struct batch_parser *parser, struct walrus_slice metadata,
                                   enum walrus_field_kind kind, struct walrus_slice field)
{
    parser->metadata_length = metadata.length;
    parser->field_kind = kind;
    return add_data(parser, metadata.data, metadata.length) && (kind == 0 || stage_bytes(parser, field.data, field.length));
}

bool batch_parser_restage(struct batch_parser *parser, const char *topic, const void *payload, size_t length)
{
    size_t name_length = strnlen(topic, sizeof parser->head - 1);
    memcpy(parser->head, topic, name_length);
    return stage_entry(parser, name_length) && stage_bytes(parser, payload, length);
}
