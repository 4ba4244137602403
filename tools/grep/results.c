#include "tools/grep/results.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* Those of GNU grep. */
#define COLOUR_MATCH "\33[01;31m\33[K"
#define COLOUR_NAME "\33[35m\33[K"
#define COLOUR_NUMBER "\33[32m\33[K"
#define COLOUR_SEPARATOR "\33[36m\33[K"
#define COLOUR_END "\33[m\33[K"

struct kept_record kept_first(const struct kept *kept)
{
    struct kept_record record;

    memcpy(&record, kept->bytes.bytes + kept->start, sizeof(record));
    return record;
}

static void kept_drop_first(struct kept *kept)
{
    kept->start += sizeof(struct kept_record) + kept_first(kept).length;
    kept->count--;
    if (kept->start > kept->bytes.length / 2) {
        kept->bytes.length -= kept->start;
        memmove(kept->bytes.bytes, kept->bytes.bytes + kept->start, kept->bytes.length);
        kept->start = 0;
    }
}

static void kept_write_first(const struct kept *kept, struct out *out)
{
    out_write(out, kept->bytes.bytes + kept->start + sizeof(struct kept_record), kept_first(kept).length);
}

/* ---- one record ---- */

struct record {
    struct source *source;
    struct chunk *chunk;
    size_t start;
    size_t end;
    bool is_selected;
};

static void put(const struct results *results, struct out *out, const char *colour, const char *text, size_t length)
{
    if (results->has_colour)
        out_write(out, colour, strlen(colour));
    out_write(out, text, length);
    if (results->has_colour)
        out_write(out, COLOUR_END, strlen(COLOUR_END));
}

static void put_name(const struct results *results, struct out *out, const struct source *source, const char *separator)
{
    if (!source->shows_name)
        return;
    put(results, out, COLOUR_NAME, source->printer.topic, strlen(source->printer.topic));
    put(results, out, COLOUR_SEPARATOR, separator, 1);
}

static size_t end_of(const struct results *results, const struct chunk *chunk, size_t start)
{
    return chunk_record_end(chunk, results->selection, start);
}

static void count_lines(struct results *results, struct source *source, const struct chunk *chunk, size_t end)
{
    for (; results->has_numbers && results->counted < end; source->lines++)
        results->counted = chunk_line_end(chunk, results->counted);
}

static void put_prefix(const struct results *results, struct out *out, const struct record *record)
{
    const char *separator = record->is_selected ? ":" : "-";
    char number[24];

    put_name(results, out, record->source, separator);
    if (!results->has_numbers)
        return;
    put(results, out, COLOUR_NUMBER, number,
        (size_t)snprintf(number, sizeof(number), "%" PRIu64, record->source->lines + 1));
    put(results, out, COLOUR_SEPARATOR, separator, 1);
}

static void format_line(struct results *results, struct out *out, const struct record *record, size_t start, size_t end)
{
    struct chunk *chunk = record->chunk;
    const char *line = chunk->text.chars + start;
    const size_t length = end - start - 1;
    const bool is_whole = results->kind == RESULTS_RECORDS;
    const struct match *matches = NULL;
    size_t count = 0;
    size_t done = 0;

    count_lines(results, record->source, chunk, start);
    if (record->is_selected != results->selection->is_inverted && (results->has_colour || !is_whole))
        matches = matcher_list(results->matcher, line, length, &count);
    if (results->matcher->has_failed)
        chunk->fault = CHUNK_NO_MEMORY;
    if (is_whole)
        put_prefix(results, out, record);
    for (size_t i = 0; i < count; done = matches[i++].end) {
        if (is_whole)
            out_write(out, line + done, matches[i].start - done);
        else
            put_prefix(results, out, record);
        put(results, out, COLOUR_MATCH, line + matches[i].start, matches[i].end - matches[i].start);
        if (!is_whole)
            out_write(out, "\n", 1);
    }
    if (is_whole)
        out_write(out, line + done, length + 1 - done);
}

static void format_record(struct results *results, struct out *out, const struct record *record)
{
    if (results->selection->is_of_entries) {
        print_entry(out, &record->source->printer, chunk_entry(record->chunk, record->start));
        return;
    }
    for (size_t start = record->start, end; start < record->end; start = end) {
        end = results->selection->joins_lines ? chunk_line_end(record->chunk, start) : record->end;
        format_line(results, out, record, start, end);
    }
}

/* Prints the record after the context that waits for it. */
static void format_with_context(struct results *results, struct out *out, const struct record *record)
{
    for (struct kept *context = &record->source->context; context->count > 0; kept_drop_first(context))
        kept_write_first(context, out);
    format_record(results, out, record);
}

uint64_t results_time_ns(const struct source *source, const struct chunk *chunk, size_t place)
{
    if (chunk->kind == CHUNK_ENTRIES)
        return printed_time_ns(&source->printer, chunk_entry(chunk, place));
    return source->gzip_ns != 0 ? source->gzip_ns : chunk->time_ns;
}

/* In merged results, context after a selected record becomes a part of it. */
static void keep_record(struct results *results, struct kept *kept, const struct record *record)
{
    const struct source *source = record->source;
    const bool is_new = kept != source->merged || record->is_selected || kept->count == 0;
    const size_t head = kept->bytes.length - (is_new ? 0 : kept->last);
    struct kept_record facts = {.time_ns = results_time_ns(source, record->chunk, record->start),
                                .begins_group = !source->is_in_group};

    if (is_new)
        buffer_append(&kept->bytes, &facts, sizeof(facts));
    else
        memcpy(&facts, kept->bytes.bytes + head, sizeof(facts));
    results->scratch.memory = &kept->bytes;
    (kept == source->merged ? format_with_context : format_record)(results, &results->scratch, record);
    if (kept->bytes.failed) {
        record->chunk->fault = CHUNK_NO_MEMORY;
        return;
    }
    kept->last = kept->bytes.length - head;
    facts.length = kept->last - sizeof(facts);
    memcpy(kept->bytes.bytes + head, &facts, sizeof(facts));
    kept->count += is_new;
}

/* A line -- stands between groups of lines. JSON and formats have none, since each of their records is an entry. */
static void separate(struct results *results, const struct source *source, bool begins_group)
{
    if (results->has_context && !results->selection->is_of_entries && results->last_printed != NULL &&
        (begins_group || results->last_printed != source)) {
        put(results, &std_out, COLOUR_SEPARATOR, "--", 2);
        out_write(&std_out, "\n", 1);
    }
    results->last_printed = source;
}

static void print_record(struct results *results, const struct record *record)
{
    struct source *source = record->source;

    if (source->merged != NULL) {
        keep_record(results, source->merged, record);
    } else {
        separate(results, source, !source->is_in_group);
        format_with_context(results, &std_out, record);
    }
    source->is_in_group = true;
}

void results_take_merged(struct results *results, struct source *source, struct kept *merged, bool prints)
{
    if (prints) {
        separate(results, source, kept_first(merged).begins_group);
        kept_write_first(merged, &std_out);
    } else if (merged->count == 1 && source->open.state == RECORD_PRINTED) {
        source->open.state = RECORD_DROPPED; /* a follower must not print the rest of it */
    }
    kept_drop_first(merged);
}

/* ---- a chunk ---- */

/* The records in this part of the text are not selected. The first ones and the last ones may be context. */
static void pass_over(struct results *results, struct source *source, struct chunk *chunk, size_t start, size_t end)
{
    struct record record = {source, chunk, .start = start};

    for (; record.start < end && source->context_owed > 0; source->context_owed--) {
        record.end = end_of(results, chunk, record.start);
        print_record(results, &record);
        record.start = record.end;
    }
    size_t first = end;
    for (uint64_t count = 0; count < results->before && first > record.start; count++)
        first = chunk_record_start(chunk, results->selection, first - 1);
    source->is_in_group &= first == record.start;
    for (record.start = first; record.start < end; record.start = record.end) {
        record.end = end_of(results, chunk, record.start);
        if (source->context.count == results->before) {
            kept_drop_first(&source->context);
            source->is_in_group = false;
        }
        keep_record(results, &source->context, &record);
    }
}

/* Returns where the last of the `count` records ends. */
static size_t print_span(struct results *results, struct source *source, struct chunk *chunk, const struct span *span,
                         uint64_t count)
{
    struct record record = {source, chunk, .start = span->start, .is_selected = true};

    if (results->kind == RESULTS_RECORDS && count == span->records && !results->has_context && !results->has_colour &&
        !results->has_numbers && !results->selection->is_of_entries && !source->shows_name && source->merged == NULL) {
        out_write(&std_out, chunk->text.chars + span->start, span->end - span->start);
        return span->end;
    }
    /* It takes time to find where joined lines end, and only a merge needs to know that within a span. */
    if (chunk->joins_lines && count == span->records && (source->merged == NULL || count == 1)) {
        record.end = span->end;
        print_record(results, &record);
        return span->end;
    }
    for (; count > 0; count--, record.start = record.end) {
        record.end = end_of(results, chunk, record.start);
        print_record(results, &record);
    }
    return record.start;
}

static bool prints_records(const struct results *results, const struct source *source)
{
    return results->kind <= RESULTS_MATCHES && source->counting == COUNTING_NOTHING;
}

void results_add(struct results *results, struct source *source, struct chunk *chunk)
{
    const struct span *spans = (const void *)chunk->spans.bytes;
    const bool prints = prints_records(results, source);
    size_t done = chunk->start;

    results->counted = chunk->start;
    for (size_t i = 0; i < chunk->spans.length / sizeof(*spans) && source->selected < results->selected_max; i++) {
        struct span span = spans[i];

        for (; source->unwanted > 0 && span.records > 0; source->unwanted--, span.records--)
            span.start = end_of(results, chunk, span.start);
        const uint64_t count = MIN(span.records, results->selected_max - source->selected);
        source->selected += count;
        if (!prints || count == 0)
            continue;
        pass_over(results, source, chunk, done, span.start);
        done = print_span(results, source, chunk, &span, count);
        source->context_owed = results->after;
    }
    if (prints && chunk->fault == CHUNK_SOUND) /* after a fault the rest is not searched, and may be missing */
        pass_over(results, source, chunk, done, chunk->end);
    if (chunk->fault == CHUNK_SOUND)
        count_lines(results, source, chunk, chunk->end);
}

bool results_select(const struct results *results, struct source *source)
{
    if (source->unwanted > 0) {
        source->unwanted--;
        return false;
    }
    if (source->selected >= results->selected_max)
        return false;
    source->selected++;
    return prints_records(results, source);
}

void results_add_lines(struct results *results, struct source *source, struct chunk *lines, bool prints)
{
    results->counted = lines->start;
    if (prints)
        print_record(results, &(struct record){source, lines, lines->start, lines->end, true});
    count_lines(results, source, lines, lines->end);
}

void results_drop_context(struct source *source)
{
    for (size_t i = 0; i < source->open.text.length; i++)
        source->lines += source->open.text.chars[i] == '\n';
    buffer_free(&source->open.text);
    source->open = (struct open_record){};
    buffer_free(&source->context.bytes);
    source->context = (struct kept){0};
    source->context_owed = 0;
    source->is_in_group = false;
}

bool results_are_complete(const struct results *results, const struct source *source)
{
    return source->selected >= results->selected_max && source->context_owed == 0;
}

void results_summarize(const struct results *results, const struct source *source)
{
    const char *name = source->printer.topic;
    const bool is_count = results->kind == RESULTS_COUNTS;

    if (!is_count && (results->kind != RESULTS_NAMES || source->selected == 0))
        return;
    if (source->printer.json) {
        out_json(&std_out, json_pack("{s:o, s:o*}", "topic", json_name(name), "count",
                                     is_count ? json_u64(source->selected) : NULL));
    } else if (is_count) {
        put_name(results, &std_out, source, ":");
        out_printf(&std_out, "%" PRIu64 "\n", source->selected);
    } else {
        put(results, &std_out, COLOUR_NAME, name, strlen(name));
        out_write(&std_out, "\n", 1);
    }
}
