/* position_record.h - one record of the file ".positions". See "Exact positions" in docs/internals/format.md. */
#ifndef WALRUS_FORMAT_POSITION_RECORD_H
#define WALRUS_FORMAT_POSITION_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "format/cursor_slot.h"

#define POSITION_RECORD_BYTES 64U

/* Names one write of a cursor's slot. After a crash a generation may be used again, so the time belongs to the name. */
struct slot_version {
    uint64_t generation; /* 0: none */
    uint64_t time_ns;
};

/* Where a cursor really stands while its slot has one of two versions, which are ahead of it. */
struct position_record {
    uint64_t cache_id;  /* io/cache_id.h */
    uint32_t cache_tag; /* likewise; version 0.2.4 stores 0 */
    uint64_t sequence;
    uint64_t offset; /* may be 0 */
    struct slot_version older, newer;
};

void position_record_encode(const struct position_record *record, uint64_t log_id, uint64_t slot,
                            uint8_t bytes[POSITION_RECORD_BYTES]);
bool position_record_decode(const uint8_t bytes[POSITION_RECORD_BYTES], uint64_t log_id, uint64_t slot,
                            struct position_record *record);

/* Whether the record corrects this copy of its slot. The caller checks the cache id. */
bool position_record_corrects(const struct position_record *record, const struct cursor_record *copy);

#endif
