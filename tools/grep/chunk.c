#include "tools/grep/chunk.h"

#include <string.h>

#include "service/base/array.h"

static enum chunk_fault decompress(struct chunk *chunk)
{
    const struct walrus_frame *frame = &chunk->frame;
    uint8_t *text = buffer_extend(&chunk->text, frame->stream_bytes);

    if (chunk->decompressor == NULL)
        chunk->decompressor = ZSTD_createDCtx();
    if (text == NULL || chunk->stored.failed || chunk->decompressor == NULL)
        return CHUNK_NO_MEMORY;
    return frames_decompress(chunk->decompressor, frame, chunk->stored.bytes, text) ? CHUNK_SOUND : CHUNK_DAMAGED;
}

bool chunk_adds_newline(enum walrus_framing framing, const struct walrus_entry *entry)
{
    const char *data = entry->data;

    return framing == WALRUS_FRAMING_LINE || entry->length == 0 || data[entry->length - 1] != '\n';
}

static enum chunk_fault join_entries(struct chunk *chunk)
{
    buffer_clear(&chunk->entry_ends);
    for (size_t i = 0; i < chunk->entries.count; i++) {
        const struct walrus_entry *entry = &chunk->entries.items[i];

        buffer_append(&chunk->text, entry->data, entry->length);
        if (chunk_adds_newline(chunk->framing, entry))
            buffer_append(&chunk->text, "\n", 1);
        buffer_append(&chunk->entry_ends, &chunk->text.length, sizeof(size_t));
    }
    return chunk->text.failed || chunk->entry_ends.failed ? CHUNK_NO_MEMORY : CHUNK_SOUND;
}

static const size_t *entry_ends(const struct chunk *chunk)
{
    return (const void *)chunk->entry_ends.bytes;
}

static size_t entry_index(const struct chunk *chunk, size_t place)
{
    return LOWER_BOUND(i, chunk->entries.count, entry_ends(chunk)[i] <= place);
}

const struct walrus_entry *chunk_entry(const struct chunk *chunk, size_t place)
{
    return &chunk->entries.items[entry_index(chunk, place)];
}

size_t chunk_line_end(const struct chunk *chunk, size_t place)
{
    const struct lines lines = chunk_lines(chunk);

    return lines_end_of(&lines, place);
}

size_t chunk_record_start(const struct chunk *chunk, const struct selection *selection, size_t place)
{
    const struct lines lines = chunk_lines(chunk);

    if (selection->is_of_entries && chunk->kind == CHUNK_ENTRIES) {
        const size_t index = entry_index(chunk, place);

        return index > 0 ? entry_ends(chunk)[index - 1] : 0;
    }
    return lines_start_of(&lines, place);
}

size_t chunk_record_end(const struct chunk *chunk, const struct selection *selection, size_t place)
{
    const struct lines lines = chunk_lines(chunk);

    if (selection->is_of_entries && chunk->kind == CHUNK_ENTRIES)
        return entry_ends(chunk)[entry_index(chunk, place)];
    return chunk->joins_lines ? records_end(&lines, place) : lines_end_of(&lines, place);
}

static uint64_t count_records(const struct chunk *chunk, const struct selection *selection, size_t start, size_t end)
{
    const struct lines lines = chunk_lines(chunk);
    uint64_t count = 0;

    if (chunk->joins_lines)
        return records_count(&lines, start, end);
    for (size_t at = start; at < end; at = chunk_record_end(chunk, selection, at))
        count++;
    return count;
}

static void select_span(struct chunk *chunk, struct span span)
{
    struct span *last = chunk->spans.length > 0 ? (struct span *)(chunk->spans.bytes + chunk->spans.length) - 1 : NULL;

    if (span.start == span.end)
        return;
    if (last != NULL && last->end == span.start)
        *last = (struct span){last->start, span.end, last->records + span.records};
    else
        buffer_append(&chunk->spans, &span, sizeof(span));
}

static struct span record_at(const struct chunk *chunk, const struct selection *selection, struct record_walk *walk,
                             size_t place)
{
    const struct lines lines = chunk_lines(chunk);

    if (!chunk->joins_lines)
        return (struct span){chunk_record_start(chunk, selection, place), chunk_record_end(chunk, selection, place), 1};
    const size_t start = records_walk_to(&lines, walk, place);
    return (struct span){start, walk->floor, 1};
}

/* Leaves out the last record if it may go on. A text without times is searched by lines, which is faster. */
static void prepare_records(struct chunk *chunk)
{
    const struct lines lines = chunk_lines(chunk);
    size_t head;
    const bool ends_in_record = records_find_last(&lines, &head);

    chunk->joins_lines = ends_in_record || chunk->end - chunk->start > RECORD_BYTES_MAX;
    if (ends_in_record && chunk->may_go_on)
        chunk->end = head;
}

static enum chunk_fault find_spans(struct chunk *chunk, const struct selection *selection, struct matcher *matcher)
{
    const char *text = chunk->text.chars;
    struct record_walk walk = {.floor = chunk->start};

    if (text[chunk->end - 1] != '\n')
        return CHUNK_DAMAGED;
    if (selection->joins_lines && !chunk->needs_no_spans)
        prepare_records(chunk);
    for (size_t at = chunk->start; at < chunk->end && !chunk->needs_no_spans;) {
        const size_t found = (size_t)(matcher_find_line(matcher, text + at, text + chunk->end) - text);
        const struct span match =
            found < chunk->end ? record_at(chunk, selection, &walk, found) : (struct span){found, found, 0};

        if (matcher->has_failed)
            return CHUNK_NO_MEMORY;
        if (selection->is_inverted)
            select_span(chunk, (struct span){at, match.start, count_records(chunk, selection, at, match.start)});
        else
            select_span(chunk, match);
        at = match.end;
    }
    return chunk->spans.failed ? CHUNK_NO_MEMORY : CHUNK_SOUND;
}

void chunk_search(struct chunk *chunk, const struct selection *selection, struct matcher *matcher)
{
    buffer_clear(&chunk->spans);
    chunk->fault = CHUNK_SOUND;
    if (chunk->kind == CHUNK_ENTRIES)
        chunk->fault = join_entries(chunk);
    if (chunk->kind == CHUNK_FRAME) {
        chunk->fault = decompress(chunk);
    } else {
        chunk->start = 0;
        chunk->end = chunk->text.length;
    }
    chunk->open_end = chunk->end;
    chunk->joins_lines = false;
    if (chunk->fault == CHUNK_SOUND)
        chunk->fault = find_spans(chunk, selection, matcher);
}

void chunk_free(struct chunk *chunk)
{
    buffer_free(&chunk->stored);
    walrus_entries_free(&chunk->entries);
    buffer_free(&chunk->text);
    buffer_free(&chunk->entry_ends);
    buffer_free(&chunk->spans);
    ZSTD_freeDCtx(chunk->decompressor);
    *chunk = (struct chunk){0};
}
