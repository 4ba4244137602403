#include "tools/cli/format.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "service/base/escape.h"
#include "service/parse/words.h"
#include "service/report/json.h"
#include "service/report/metadata_json.h"

static const char escape_letters[] = "ntr0\\";
static const char escape_bytes[] = "\n\t\r\0\\";

static int hex_value(char digit)
{
    return isdigit((unsigned char)digit) ? digit - '0' : tolower((unsigned char)digit) - 'a' + 10;
}

bool format_check(const char *format, const char **bad)
{
    for (const char *at = format; *at != '\0'; at++) {
        *bad = at;
        if (*at == '%') {
            at++;
            if (*at == '{' && at[1] != '}' && strchr(at, '}') != NULL)
                at = strchr(at, '}');
            else if (*at == '\0' || strchr("tposSTIRkKhP%", *at) == NULL)
                return false;
        } else if (*at == '\\') {
            at++;
            if (*at == 'x') {
                if (!isxdigit((unsigned char)at[1]) || !isxdigit((unsigned char)at[2]))
                    return false;
                at += 2;
            } else if (*at == '\0' || strchr(escape_letters, *at) == NULL) {
                return false;
            }
        }
    }
    return true;
}

/* Escapes what would blur where a name, a value or the list ends, and what a terminal would obey. */
static void print_header_text(struct out *out, struct walrus_slice text, const char *special)
{
    const char *at = text.data;

    for (size_t left = text.length, plain = 0; left > 0; at++, left--) {
        plain = plain > 0 ? plain : escape_plain_length(at, left);
        if (plain == 0 || strchr(special, *at) != NULL)
            out_printf(out, "\\x%02x", (unsigned char)*at);
        else
            out_write(out, at, 1);
        plain -= plain > 0;
    }
}

void print_headers(struct out *out, struct walrus_slice metadata)
{
    struct walrus_field field;

    for (const char *comma = ""; walrus_metadata_next(&metadata, &field);) {
        if (field.kind != WALRUS_FIELD_HEADER)
            continue;
        out_text(out, comma);
        print_header_text(out, field.name, "\\,=\"");
        out_text(out, field.value.data != NULL ? "=" : "");
        print_header_text(out, field.value, "\\,\"");
        comma = ",";
    }
}

/* The value of the last header of that name. */
static void print_header(struct out *out, struct walrus_slice metadata, const char *name, size_t length)
{
    struct walrus_slice value = {0};
    struct walrus_field field;

    while (walrus_metadata_next(&metadata, &field)) {
        if (field.kind == WALRUS_FIELD_HEADER && field.name.length == length &&
            memcmp(field.name.data, name, length) == 0)
            value = field.value;
    }
    if (value.length > 0)
        out_write(out, value.data, value.length);
}

/* %k, %K or %P */
static void print_field(struct out *out, struct walrus_slice metadata, char token)
{
    struct walrus_field field;

    if (!walrus_metadata_find(metadata, token == 'P' ? WALRUS_FIELD_PRODUCER_TIME : WALRUS_FIELD_KEY, NULL, &field))
        out_text(out, token == 'k' ? "" : "-1");
    else if (token == 'k')
        out_write(out, field.value.data, field.value.length);
    else
        out_printf(out, "%" PRIu64, token == 'K' ? field.value.length : field.time_ns / 1000000u);
}

static void print_token(struct out *out, const struct entry_printer *printer, const struct walrus_entry *entry,
                        char token)
{
    const struct walrus_slice payload = printed_payload(printer, entry);
    uint8_t length_be[4];
    char time[TIME_TEXT_MAX];

    switch (token) {
    case 't':
        out_text(out, printer->topic);
        break;
    case 'p':
        out_printf(out, "%" PRIu32, printer->partition);
        break;
    case 'o':
        out_printf(out, "%" PRIu64, entry->sequence);
        break;
    case 's':
        out_write(out, payload.data, payload.length);
        break;
    case 'S':
        out_printf(out, "%zu", payload.length);
        break;
    case 'T':
        out_printf(out, "%" PRIu64, printed_time_ns(printer, entry) / 1000000u);
        break;
    case 'I':
        out_printf(out, "%.23sZ", time_text(printed_time_ns(printer, entry), time)); /* up to the milliseconds */
        break;
    case 'k':
    case 'K':
    case 'P':
        print_field(out, walrus_entry_metadata(entry), token);
        break;
    case 'h':
        print_headers(out, walrus_entry_metadata(entry));
        break;
    case 'R':
        for (int i = 0; i < 4; i++)
            length_be[i] = (uint8_t)(payload.length >> (24 - 8 * i));
        out_write(out, length_be, sizeof(length_be));
        break;
    default:
        out_write(out, &token, 1);
        break;
    }
}

static void print_format(struct out *out, const struct entry_printer *printer, const struct walrus_entry *entry)
{
    const char *at = printer->format;

    while (*at != '\0') {
        size_t literal = strcspn(at, "%\\");

        out_write(out, at, literal);
        at += literal;
        if (*at == '%' && at[1] == '{') {
            size_t length = strcspn(at + 2, "}");

            print_header(out, walrus_entry_metadata(entry), at + 2, length);
            at += length + 3;
        } else if (*at == '%') {
            print_token(out, printer, entry, at[1]);
            at += 2;
        } else if (*at == '\\' && at[1] == 'x') {
            char byte = (char)(hex_value(at[2]) << 4 | hex_value(at[3]));

            out_write(out, &byte, 1);
            at += 4;
        } else if (*at == '\\') {
            out_write(out, &escape_bytes[strchr(escape_letters, at[1]) - escape_letters], 1);
            at += 2;
        }
    }
}

static int write_json(const char *data, size_t length, void *out)
{
    return out_write(out, data, length) ? 0 : -1;
}

static bool print_json(struct out *out, const struct entry_printer *printer, const struct walrus_entry *entry)
{
    static struct buffer line; /* keeps its memory from one entry to the next */
    struct walrus_entry shown = *entry;

    shown.time_ns = printed_time_ns(printer, entry);
    buffer_clear(&line);
    json_begin_entry(&line, &shown, false);
    if (printer->json_has_topic) {
        const size_t length = strlen(printer->topic);

        buffer_append(&line, ",\"topic\":", strlen(",\"topic\":"));
        if (utf8_is_valid(printer->topic, length)) {
            buffer_append(&line, "\"", 1);
            json_add_escaped(&line, printer->topic, length);
            buffer_append(&line, "\"", 1);
        } else {
            json_add(&line, json_name(printer->topic));
        }
    }
    if (printer->is_partition)
        buffer_printf(&line, ",\"partition\":%" PRIu32, printer->partition);
    const bool is_text = json_begin_payload(&line, entry);
    for (size_t done = 0; !json_add_payload(&line, entry, is_text, &done);)
        continue;
    if (line.failed)
        out->error = out->error != 0 ? out->error : ENOMEM;
    else
        (void)json_write_text(line.chars, line.length, write_json, out);
    if (entry->length > sizeof(out->buffer))
        buffer_free(&line);
    return out->error == 0;
}

struct walrus_slice printed_payload(const struct entry_printer *printer, const struct walrus_entry *entry)
{
    const char *line = entry->data;
    size_t end = entry->length;

    if (!printer->cleans_lines || end == 0)
        return (struct walrus_slice){line, end};
    const size_t start = word_bom_length(line, end);
    while (end > start && line[end - 1] == '\r')
        end--;
    return (struct walrus_slice){line + start, end - start};
}

bool print_entry(struct out *out, const struct entry_printer *printer, const struct walrus_entry *entry)
{
    if (printer->json)
        return print_json(out, printer, entry);
    if (printer->format != NULL) {
        print_format(out, printer, entry);
        return out->error == 0;
    }
    out_write(out, entry->data, entry->length);
    if (printer->framing != WALRUS_FRAMING_WRITE)
        out_write(out, printer->framing == WALRUS_FRAMING_NUL ? "\0" : "\n", 1);
    return out->error == 0;
}

void print_entries(struct out *out, const struct entry_printer *printer, const struct walrus_entry *entries, size_t count,
                   uint64_t *ends)
{
    const bool is_plain =
        !printer->json && printer->format == NULL && printer->framing != WALRUS_FRAMING_WRITE && out->memory == NULL;
    const char delimiter = printer->framing == WALRUS_FRAMING_NUL ? '\0' : '\n';

    for (size_t i = 0; i < count;) {
        print_entry(out, printer, &entries[i]);
        ends[i++] = out->queued;
        /* The lines that fit the buffer need none of its calls, which take longer than a short line's copy. */
        const uint64_t before = out->queued - out->used;
        size_t used = out->used;

        for (; is_plain && out->error == 0 && i < count && entries[i].length < sizeof(out->buffer) - used; i++) {
            const size_t length = entries[i].length;

            *(char *)mempcpy(out->buffer + used, entries[i].data, length) = delimiter;
            used += length + 1;
            ends[i] = before + used;
        }
        out->used = used;
        out->queued = before + used;
    }
}
