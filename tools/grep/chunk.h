/*
 * chunk.h - a piece of a topic that one thread searches.
 *
 * A search selects records. A record is a line, or a whole entry if the output shows entries, or with --records the
 * lines that records.h joins. In the text, each record ends with a newline.
 */
#ifndef WALRUS_GREP_CHUNK_H
#define WALRUS_GREP_CHUNK_H

#include <zstd.h>

#include "service/core/frames.h"
#include "tools/grep/pattern.h"
#include "tools/grep/records.h"

struct selection {
    struct pattern pattern;
    bool is_inverted;
    bool is_of_entries;
    bool joins_lines; /* --records */
};

/* Selected records that follow each other in the text. */
struct span {
    size_t start;
    size_t end;
    uint64_t records;
};

/* Zero-initialize it. It keeps its memory from one use to the next. */
struct chunk {
    /* The reader sets the kind, and the members that it names. */
    enum {
        CHUNK_TEXT,    /* text and time_ns */
        CHUNK_FRAME,   /* frame, sequence, stored, start and end */
        CHUNK_ENTRIES, /* entries and framing */
    } kind;
    struct walrus_frame frame;
    uint64_t sequence; /* of the entry at `start` */
    struct buffer stored;
    struct walrus_entries entries;
    enum walrus_framing framing;
    uint64_t time_ns;    /* of all lines; only a merge needs it */
    bool needs_no_spans; /* for any kind */
    bool may_go_on;      /* likewise: the next chunk may have more lines of the last record */

    struct buffer text;
    size_t start; /* the part of the text that is searched */
    size_t end;
    size_t open_end;          /* with `may_go_on`, that record lies between `end` and this place */
    bool joins_lines;         /* as in the selection, unless no line has a time */
    struct buffer entry_ends; /* a size_t for each of `entries` */
    struct buffer spans;
    enum chunk_fault { CHUNK_SOUND, CHUNK_NO_MEMORY, CHUNK_DAMAGED } fault;

    ZSTD_DCtx *decompressor;
    bool is_searched; /* the pool's lock guards it */
};

/* Sets the text, the spans and the fault. */
void chunk_search(struct chunk *chunk, const struct selection *selection, struct matcher *matcher);

static inline struct lines chunk_lines(const struct chunk *chunk)
{
    return (struct lines){chunk->text.chars, chunk->start, chunk->end};
}

/* The end of the line that has the byte at `place`. */
size_t chunk_line_end(const struct chunk *chunk, size_t place);

/* The limits of the record that has that byte. If lines are joined, `place` must be the start of one. */
size_t chunk_record_start(const struct chunk *chunk, const struct selection *selection, size_t place);
size_t chunk_record_end(const struct chunk *chunk, const struct selection *selection, size_t place);

/* The entry that has that byte, in a CHUNK_ENTRIES. */
const struct walrus_entry *chunk_entry(const struct chunk *chunk, size_t place);

/* The end of an entry always ends a line, also in a topic whose entries have no newline. */
bool chunk_adds_newline(enum walrus_framing framing, const struct walrus_entry *entry);

/* The chunk can be used again. */
void chunk_free(struct chunk *chunk);

#endif
