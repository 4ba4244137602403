/*
 * pack_sections.h - whole records, taken apart into three sections that compress well, and put together again.
 * docs/internals/format-pack.md, "Sections".
 */
#ifndef WALRUS_FORMAT_PACK_SECTIONS_H
#define WALRUS_FORMAT_PACK_SECTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SECTIONS_PLAIN_MAX (512U << 10)
#define NO_DELIMITER (-1)

/* What it takes to compute the parts of a block's records that the sections leave out. */
struct record_origin {
    uint32_t seed;
    int delimiter; /* a byte, or NO_DELIMITER */
    uint64_t first_sequence;
    bool stores_steps; /* for sections_split(): the log has FORMAT_LOGGED_TIMES */
};

enum section_name { SECTION_STREAM, SECTION_COLUMNS, SECTION_METADATA, SECTION_COUNT };

struct frame_sections {
    const uint8_t *data[SECTION_COUNT];
    uint32_t bytes[SECTION_COUNT];
    uint32_t record_count;
    uint32_t times_bytes; /* of the column of times */
    /* These three are those of the first record. */
    uint32_t index;
    uint32_t stream_offset;
    uint64_t time_ns;
};

/* The memory that sections_split() needs. */
size_t sections_scratch_bytes(void);

/*
 * Takes up to SECTIONS_PLAIN_MAX bytes apart. The sections then point into `scratch`, and together have at most `size`
 * bytes. False unless sections_join() would give exactly these bytes.
 */
bool sections_split(const struct record_origin *origin, const uint8_t *plain, size_t size, void *scratch,
                    struct frame_sections *sections);

/* Trusts no content. False unless the records have exactly `size` bytes and use up every section. */
bool sections_join(const struct record_origin *origin, const struct frame_sections *sections, uint8_t *plain,
                   size_t size);

/*
 * Needs only the columns. Returns the number of entries, or 0 if the length of one is stored, because delimiters then
 * do not tell where the entries end.
 */
uint32_t sections_count_delimited(const struct frame_sections *sections);

/*
 * Needs only the columns and the metadata. Gets the logged times of at most `most` entries after the first `skipped`,
 * and returns their number. It stops at the first entry of the frame that has no step.
 */
size_t sections_read_logged(const struct frame_sections *sections, size_t skipped, size_t most, uint64_t *times_ns);

#endif
