#include "tools/cli/produce_metadata.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_once.h>

#include "service/base/clock.h"
#include "service/base/failure.h"
#include "service/parse/due_header.h"
#include "service/parse/field_doubt.h"
#include "service/parse/words.h"
#include "tools/cli/time_options.h"

#define ID_BYTES_MAX 1024

static void examine(struct produce_metadata *metadata, const struct walrus_field *field)
{
    const char *doubt = metadata->remark[0] == '\0' ? field_doubt(field) : NULL;

    if (doubt != NULL)
        (void)snprintf(metadata->remark, sizeof(metadata->remark), FIELD_DOUBT_FORMAT, field_noun(field->kind), doubt);
}

/* Any line may lack a key. If the first one does, the file probably has another separator or a title. */
static enum walrus_code examine_first_line(struct produce_metadata *metadata, struct walrus_slice line,
                                           struct walrus_error *error)
{
    if (!metadata->has_separator || word_is(line.data, line.length, ""))
        return WALRUS_OK;
    const char *start = line.data;
    const char *cr = memchr(start, '\r', line.length);

    if (cr != NULL && memchr(cr + 1, metadata->separator, line.length - (size_t)(cr + 1 - start)) != NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "the lines seem to end in CR alone; save the text with LF, or add -d '\\r'");
    if (metadata->remark[0] == '\0' && metadata->key == NULL && memchr(start, metadata->separator, line.length) == NULL)
        (void)snprintf(metadata->remark, sizeof(metadata->remark),
                       "the first line lacks the --key-separator, so it has no key");
    return WALRUS_OK;
}

/* A shell that reads a list from Windows passes these on. A key or an id would then differ from the clean one. */
static void refuse_traces_of_editor(const char *argument, struct argp_state *state)
{
    const size_t length = strlen(argument);

    if (word_bom_length(argument, length) > 0 || (length > 0 && argument[length - 1] == '\r'))
        argp_error(state,
                   "'%s' has a byte order mark or a Windows line end; save its list without them, or use `walrus "
                   "batch` with =LENGTH if that is meant",
                   argument);
}

static void add_header(struct produce_metadata *metadata, const char *argument, struct argp_state *state)
{
    size_t name_length = strcspn(argument, "=");
    struct walrus_error error;

    if (name_length == 0 || argument[name_length] == '\0') {
        argp_error(state, "invalid value '%s' for --header: expected NAME=VALUE", argument);
        return;
    }
    const char *value = argument + name_length + 1;
    char due_time[DUE_HEADER_TEXT_MAX];
    struct walrus_field header = {
        .kind = WALRUS_FIELD_HEADER, .name = {argument, name_length}, .value = {value, strlen(value)}};

    due_header_correct(&header, due_time);
    examine(metadata, &header);
    if (walrus_metadata_add(metadata->headers, sizeof(metadata->headers), &metadata->header_bytes, &header, &error) !=
        WALRUS_OK)
        argp_error(state, "invalid --header: %s", error.message);
}

/* Finds what is wrong with the options before anything is created. */
static void try_options(struct produce_metadata *metadata, struct argp_state *state)
{
    struct walrus_slice entry = {"", 0};
    struct walrus_error error;
    const uint64_t began_ns = realtime_ns();
    uint64_t due_ns = 0;

    if (metadata->has_delay && metadata->has_due_time)
        argp_error(state, "--delay and --at exclude each other");
    if (metadata->is_used &&
        (produce_metadata_add(metadata, 0, &entry, &error) != WALRUS_OK ||
         walrus_metadata_not_before(*produce_metadata_list(metadata, 1), realtime_ns(), &due_ns, &error) != WALRUS_OK ||
         walrus_metadata_check_expiry(*produce_metadata_list(metadata, 1), realtime_ns(), &error) != WALRUS_OK))
        argp_error(state, "%s", error.message);
    if (metadata->lifetime_ns != 0 && began_ns + metadata->lifetime_ns <= due_ns)
        argp_error(state, "the jobs would expire before they are due; --expires counts from now, so let it reach "
                          "beyond --delay or --at");
    metadata->entry_count = 0;
}

error_t produce_metadata_parse(const struct cli *cli, struct produce_metadata *metadata, int key, const char *argument,
                               struct argp_state *state)
{
    if (key == KEY_ENTRY_KEY || key == KEY_ID || key == KEY_HEADER)
        refuse_traces_of_editor(argument, state);
    switch (key) {
    case KEY_ENTRY_KEY:
        metadata->key = argument;
        break;
    case KEY_ID:
        /* An empty one mostly comes from a variable that is not set, and would make repeats of all later runs. */
        if (argument[0] == '\0' || strlen(argument) > ID_BYTES_MAX || strchr(argument, '\t') != NULL)
            argp_error(state, "invalid value for --id: expected 1 to %d bytes, without a tab", ID_BYTES_MAX);
        metadata->id = argument;
        metadata->id_bytes = strlen(argument);
        buffer_clear(&metadata->id_text);
        buffer_printf(&metadata->id_text, "%s\t", argument);
        break;
    case KEY_HEADER:
        add_header(metadata, argument, state);
        break;
    case KEY_KEY_SEPARATOR:
        if (!cli_parse_byte(argument, &metadata->separator))
            argp_error(state, "invalid value '%s' for --key-separator: expected one character, \\n, \\t, \\0 or \\xHH",
                       argument);
        metadata->has_separator = true;
        break;
    case KEY_PRODUCER_TIME:
        metadata->time_ns = time_option_parse(cli, state, "--producer-time", argument);
        metadata->typed_time = argument;
        metadata->has_time = true;
        break;
    case KEY_EMPTY_AS_NULL:
        metadata->empty_is_null = true;
        break;
    case KEY_DELAY:
        metadata->delay_ns =
            cli_duration_option(state, "--delay", argument, 0, UINT64_MAX, "a time such as 30s or 10m");
        metadata->has_delay = true;
        break;
    case KEY_EXPIRES:
        metadata->lifetime_ns =
            cli_duration_option(state, "--expires", argument, 1, INT64_MAX, "a time such as 30s or 10m, from now");
        break;
    case KEY_AT:
        metadata->due_ns = time_option_parse_due(cli, state, "--at", argument);
        metadata->typed_due_time = argument;
        metadata->has_due_time = true;
        break;
    case ARGP_KEY_END:
        for (unsigned i = 0; i < cli->argument_count; i++) {
            time_option_check_quotes(cli, state, metadata->typed_time, cli->arguments[i]);
            time_option_check_quotes(cli, state, metadata->typed_due_time, cli->arguments[i]);
        }
        try_options(metadata, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
    metadata->is_used = true;
    return 0;
}

/* The entry's own key, or else that of --entry-key. Its data is NULL if there is neither. */
static struct walrus_slice take_key(const struct produce_metadata *metadata, struct walrus_slice *entry)
{
    const char *start = entry->data;
    const char *separator = metadata->has_separator ? memchr(start, metadata->separator, entry->length) : NULL;

    if (separator == NULL)
        return (struct walrus_slice){metadata->key, metadata->key != NULL ? strlen(metadata->key) : 0};
    size_t length = (size_t)(separator - start);

    *entry = (struct walrus_slice){separator + 1, entry->length - length - 1};
    /* A later mark stays, because `walrus cat` prints stored keys that have one, and a copy must keep its partition. */
    size_t mark = metadata->starts_lines ? word_bom_length(start, length) : 0;

    return (struct walrus_slice){start + mark, length - mark};
}

static enum walrus_code add_time_header(struct produce_metadata *metadata, const char *name, uint64_t time_ns,
                                        struct walrus_error *error)
{
    char text[TIME_TEXT_MAX];

    (void)time_text(time_ns, text);
    const struct walrus_field header = {
        .kind = WALRUS_FIELD_HEADER, .name = {name, strlen(name)}, .value = {text, strlen(text)}};

    return walrus_metadata_add(metadata->headers, sizeof(metadata->headers), &metadata->batch_header_bytes, &header,
                               error);
}

/*
 * The input may last for days, so --delay and --expires count anew from each batch. Their headers follow those of
 * --header, because the last header of a name counts.
 */
static enum walrus_code begin_batch(struct produce_metadata *metadata, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    buffer_clear(&metadata->bytes);
    metadata->batch_header_bytes = metadata->header_bytes;
    if (metadata->slices == NULL)
        metadata->slices = calloc(PRODUCE_ENTRIES_MAX, sizeof *metadata->slices);
    if (metadata->slices == NULL)
        return service_fail_memory(error, "add a key and headers");
    if (metadata->has_delay)
        code = add_time_header(metadata, WALRUS_NOT_BEFORE, realtime_ns() + metadata->delay_ns, error);
    else if (metadata->has_due_time)
        code = add_time_header(metadata, WALRUS_NOT_BEFORE, metadata->due_ns, error);
    if (code == WALRUS_OK && metadata->lifetime_ns != 0)
        code = add_time_header(metadata, WALRUS_EXPIRES, realtime_ns() + metadata->lifetime_ns, error);
    return code;
}

static enum walrus_code add_id(struct produce_metadata *metadata, uint8_t *room, size_t size, size_t *length,
                               struct walrus_error *error)
{
    struct buffer *text = &metadata->id_text;

    if (!text->failed) {
        text->length = metadata->id_bytes + 1;
        buffer_add_number(text, ++metadata->entry_count);
    }
    if (text->failed)
        return service_fail_memory(error, "add an id");
    const struct walrus_field header = {
        .kind = WALRUS_FIELD_HEADER,
        .name = {WALRUS_ID, strlen(WALRUS_ID)},
        .value = {text->chars, metadata->entry_count == 1 ? metadata->id_bytes : text->length}};

    return walrus_metadata_add(room, size, length, &header, error);
}

/* Adds the entry's metadata to metadata->bytes, and sets `*length`. Inlined, it would slow the entries that skip it. */
[[gnu::noinline]] static enum walrus_code build(struct produce_metadata *metadata, struct walrus_slice *entry,
                                                size_t *length, struct walrus_error *error)
{
    const size_t size = WALRUS_METADATA_BUFFER_BYTES;
    const struct walrus_slice line = *entry;
    const struct walrus_field key = {.kind = WALRUS_FIELD_KEY, .value = take_key(metadata, entry)};
    enum walrus_code code = WALRUS_OK;

    examine(metadata, &key);
    if (metadata->starts_lines && (code = examine_first_line(metadata, line, error)) != WALRUS_OK)
        return code;
    metadata->starts_lines = false;
    uint8_t *room = buffer_reserve(&metadata->bytes, size);

    if (room == NULL)
        return service_fail_memory(error, "add a key and headers");
    *length = metadata->batch_header_bytes;
    if (*length > 0)
        memcpy(room, metadata->headers, *length);
    if (metadata->id != NULL)
        code = add_id(metadata, room, size, length, error);
    if (code == WALRUS_OK && key.value.data != NULL)
        code = walrus_metadata_add(room, size, length, &key, error);
    if (code == WALRUS_OK && metadata->has_time) {
        const struct walrus_field time = {.kind = WALRUS_FIELD_PRODUCER_TIME, .time_ns = metadata->time_ns};

        code = walrus_metadata_add(room, size, length, &time, error);
    }
    if (code == WALRUS_OK && metadata->empty_is_null && entry->length == 0)
        code = walrus_metadata_add(room, size, length, &(struct walrus_field){.kind = WALRUS_FIELD_NULL}, error);
    if (code == WALRUS_OK && *length > WALRUS_METADATA_MAX)
        code = walrus_metadata_check((struct walrus_slice){room, *length}, entry->length, error);
    metadata->bytes.length += *length;
    return code;
}

/* The entries of a batch then share the bytes of the first one's metadata. */
static bool is_same_for_all(const struct produce_metadata *metadata)
{
    return !metadata->has_separator && metadata->id == NULL && !metadata->empty_is_null;
}

enum walrus_code produce_metadata_add(struct produce_metadata *metadata, size_t index, struct walrus_slice *entry,
                                      struct walrus_error *error)
{
    if (index > 0 && is_same_for_all(metadata)) {
        metadata->slices[index].length = metadata->slices[0].length;
        return WALRUS_OK;
    }
    const enum walrus_code code = index == 0 ? begin_batch(metadata, error) : WALRUS_OK;

    return code == WALRUS_OK ? build(metadata, entry, &metadata->slices[index].length, error) : code;
}

const struct walrus_slice *produce_metadata_list(struct produce_metadata *metadata, size_t count)
{
    const bool is_shared = is_same_for_all(metadata);

    if (!metadata->is_used)
        return NULL;
    for (size_t i = 0, at = 0; i < count; i++) {
        metadata->slices[i].data = metadata->bytes.bytes + at;
        at += is_shared ? 0 : metadata->slices[i].length;
    }
    return metadata->slices;
}

void produce_metadata_free(struct produce_metadata *metadata)
{
    buffer_free(&metadata->bytes);
    buffer_free(&metadata->id_text);
    free(metadata->slices);
    metadata->slices = NULL;
}
