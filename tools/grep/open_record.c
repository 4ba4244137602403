#include "tools/grep/open_record.h"

static bool has_match(struct matcher *matcher, struct open_record *open)
{
    const char *from = open->text.chars + open->searched_bytes;
    const char *end = open->text.chars + open->text.length;

    open->searched_bytes = open->text.length;
    return from < end && matcher_find_line(matcher, from, end) < end;
}

static enum chunk_fault hand_over(struct results *results, struct source *source, bool is_whole)
{
    struct open_record *open = &source->open;
    const bool is_inverted = results->selection->is_inverted;
    struct chunk lines = {.kind = CHUNK_TEXT, .text = open->text, .end = open->text.length, .time_ns = open->time_ns};

    if (open->text.failed)
        return CHUNK_NO_MEMORY;
    if (open->text.length == 0)
        return CHUNK_SOUND;
    if (open->state == RECORD_UNDECIDED) {
        const bool matches = has_match(results->matcher, open);

        if (results->matcher->has_failed)
            return CHUNK_NO_MEMORY;
        if (!matches && !is_inverted && !is_whole)
            return CHUNK_SOUND;
        open->state = matches != is_inverted && results_select(results, source) ? RECORD_PRINTED : RECORD_DROPPED;
    }
    results_add_lines(results, source, &lines, open->state == RECORD_PRINTED);
    buffer_clear(&open->text);
    return lines.fault;
}

enum chunk_fault open_record_flush(struct results *results, struct source *source)
{
    return hand_over(results, source, false);
}

enum chunk_fault open_record_close(struct results *results, struct source *source)
{
    const enum chunk_fault fault = hand_over(results, source, true);

    source->open.state = RECORD_NONE;
    return fault;
}

static void append(struct open_record *open, const struct chunk *chunk, size_t start, size_t end)
{
    buffer_append(&open->text, chunk->text.chars + start, end - start);
    open->bytes += end - start;
}

/* The thread took each of the lines before `start` for a record by itself. */
static void drop_first_lines(struct chunk *chunk, size_t start)
{
    struct span *spans = (void *)chunk->spans.bytes;

    for (size_t i = 0; i < chunk->spans.length / sizeof(*spans) && spans[i].start < start; i++) {
        for (; spans[i].start < start && spans[i].records > 0; spans[i].records--)
            spans[i].start = chunk_line_end(chunk, spans[i].start);
    }
    chunk->start = start;
}

void open_record_add(struct results *results, struct source *source, struct chunk *chunk)
{
    struct open_record *open = &source->open;
    size_t start = chunk->start;

    if (open->state != RECORD_NONE && chunk->fault == CHUNK_SOUND) {
        const struct lines lines = chunk_lines(chunk);

        start = records_extend(&lines, chunk->start, open->bytes);
        append(open, chunk, chunk->start, start);
        if (start == chunk->open_end)
            return;
    }
    const enum chunk_fault fault = open_record_close(results, source);
    if (chunk->fault == CHUNK_SOUND)
        chunk->fault = fault;
    if (chunk->fault != CHUNK_SOUND)
        return;
    drop_first_lines(chunk, start);
    results_add(results, source, chunk);
    if (chunk->end < chunk->open_end) {
        *open = (struct open_record){RECORD_UNDECIDED, results_time_ns(source, chunk, chunk->end), .text = open->text};
        append(open, chunk, chunk->end, chunk->open_end);
    }
}
