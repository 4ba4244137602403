/*
 * journal_frame.h - the frames of the journal: what one sync made durable, side by side. docs/internals/format.md, "Journal".
 */
#ifndef WALRUS_FORMAT_JOURNAL_FRAME_H
#define WALRUS_FORMAT_JOURNAL_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define JOURNAL_FIRST_FRAME 4096u
#define JOURNAL_FRAME_ALIGNMENT 4096u
#define JOURNAL_FRAME_HEADER_BYTES 32u
#define JOURNAL_RANGE_BYTES 16u /* before the bytes of each range */
#define JOURNAL_ROUND_RANGE_BYTES 24U /* likewise in the frame of a round, whose ranges name their files */
#define JOURNAL_ROUND 0U              /* the segment id of such a frame */
#define JOURNAL_FRAME_MAX ((uint32_t)1 << 17)

/* Which journal of which log: what is left of an earlier one never passes for a frame of this. Each frame says it, too,
 * for a file whose header is lost. */
struct journal_identity {
    uint64_t log_id;
    uint64_t journal_id;
};

struct journal_frame {
    uint64_t number; /* grows by one from frame to frame */
    uint64_t segment_id;
    uint32_t bytes; /* of the header and all that follows */
};

/* Whole records of a file, which follow. */
struct journal_range {
    uint64_t offset;
    uint32_t length;
    bool is_of_queue;
    uint64_t file_id; /* as in the file's header */
};

void journal_range_encode(const struct journal_range *range, uint8_t bytes[JOURNAL_RANGE_BYTES]);
void journal_round_range_encode(const struct journal_range *range, uint8_t bytes[JOURNAL_ROUND_RANGE_BYTES]);

/* Whether the bytes are records of a segment file, each with the right checksum of its content. */
bool journal_range_holds_records(const uint8_t *bytes, uint32_t length);

/* The range at *at of a frame that holds, whose bytes stand there afterwards. False: there is none any more. */
bool journal_range_next(const struct journal_frame *frame, const uint8_t *bytes, uint32_t *at,
                        struct journal_range *range);

/* Puts the header before the ranges, which stand there already. */
void journal_frame_seal(const struct journal_frame *frame, const struct journal_identity *journal, uint8_t *bytes);

/* False unless a whole frame stands at the beginning of these bytes. */
bool journal_frame_decode(const uint8_t *bytes, size_t size, const struct journal_identity *journal,
                          struct journal_frame *frame);

/* The journal that a frame says it is of, whether it holds or not. `bytes`: at least a header. */
uint64_t journal_frame_journal_id(const uint8_t *bytes);

/*
 * Where the bytes are a frame of this journal but for one bit that changed, puts the bit right in `bytes`. For what
 * journal_frame_decode() refused. A frame that a power cut tore may look like that, once in some thousand times: who
 * calls asks the ranges, too.
 */
bool journal_frame_mend(uint8_t *bytes, size_t size, const struct journal_identity *journal,
                        struct journal_frame *frame);

#endif
