#include "tools/grep/chunk.h"

#include <string.h>

#include <isa-l/crc.h>

#include "service/base/array.h"

static enum chunk_fault decompress(struct chunk *chunk)
{
    const struct walrus_frame *frame = &chunk->frame;
    uint8_t *text = buffer_extend(&chunk->text, frame->stream_bytes);

    if (chunk->decompressor == NULL)
        chunk->decompressor = ZSTD_createDCtx();
    if (text == NULL || chunk->stored.failed || chunk->decompressor == NULL)
        return CHUNK_NO_MEMORY;
    if (frame->stored_bytes == frame->stream_bytes)
        memcpy(text, chunk->stored.bytes, frame->stream_bytes);
    else if (ZSTD_decompressDCtx(chunk->decompressor, text, frame->stream_bytes, chunk->stored.bytes,
                                 frame->stored_bytes) != frame->stream_bytes)
        return CHUNK_DAMAGED;
    return ~crc32_iscsi(text, (int)frame->stream_bytes, ~0U) == frame->crc ? CHUNK_SOUND : CHUNK_DAMAGED;
}

/* The end of an entry always ends a line, also in a topic whose entries have no newline. */
static enum chunk_fault join_entries(struct chunk *chunk)
{
    buffer_clear(&chunk->entry_ends);
    for (size_t i = 0; i < chunk->entries.count; i++) {
        const struct walrus_entry *entry = &chunk->entries.items[i];
        const char *data = entry->data;

        buffer_append(&chunk->text, data, entry->length);
        if (chunk->framing == WALRUS_FRAMING_LINE || entry->length == 0 || data[entry->length - 1] != '\n')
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

size_t chunk_record_start(const struct chunk *chunk, const struct selection *selection, size_t place)
{
    if (selection->is_of_entries && chunk->kind == CHUNK_ENTRIES) {
        const size_t index = entry_index(chunk, place);

        return index > 0 ? entry_ends(chunk)[index - 1] : 0;
    }
    const char *newline = memrchr(chunk->text.chars + chunk->start, '\n', place - chunk->start);
    return newline != NULL ? (size_t)(newline - chunk->text.chars) + 1 : chunk->start;
}

size_t chunk_record_end(const struct chunk *chunk, const struct selection *selection, size_t place)
{
    if (selection->is_of_entries && chunk->kind == CHUNK_ENTRIES)
        return entry_ends(chunk)[entry_index(chunk, place)];
    return (size_t)((const char *)rawmemchr(chunk->text.chars + place, '\n') - chunk->text.chars) + 1;
}

static void select_records(struct chunk *chunk, const struct selection *selection, size_t start, size_t end)
{
    struct span *last = chunk->spans.length > 0 ? (struct span *)(chunk->spans.bytes + chunk->spans.length) - 1 : NULL;
    struct span span = {start, end, 0};

    for (size_t at = start; at < end; at = chunk_record_end(chunk, selection, at))
        span.records++;
    if (last != NULL && last->end == start)
        *last = (struct span){last->start, end, last->records + span.records};
    else if (start < end)
        buffer_append(&chunk->spans, &span, sizeof(span));
}

static enum chunk_fault find_spans(struct chunk *chunk, const struct selection *selection, struct matcher *matcher)
{
    const char *text = chunk->text.chars;

    if (text[chunk->end - 1] != '\n')
        return CHUNK_DAMAGED;
    for (size_t at = chunk->start; at < chunk->end && !chunk->needs_no_spans;) {
        const size_t found = (size_t)(matcher_find_line(matcher, text + at, text + chunk->end) - text);
        const size_t start = found < chunk->end ? chunk_record_start(chunk, selection, found) : found;
        const size_t end = found < chunk->end ? chunk_record_end(chunk, selection, found) : found;

        if (matcher->has_failed)
            return CHUNK_NO_MEMORY;
        if (selection->is_inverted)
            select_records(chunk, selection, at, start);
        else
            select_records(chunk, selection, start, end);
        at = end;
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
