/*
 * acknowledged_record.h - what a group has acknowledged out of turn, as a closed log keeps it. docs/internals/format.md,
 * "Acknowledged out of turn".
 */
#ifndef WALRUS_FORMAT_ACKNOWLEDGED_RECORD_H
#define WALRUS_FORMAT_ACKNOWLEDGED_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#define ACKNOWLEDGED_RECORD_BYTES 48u

/* Entries first .. end - 1 of the topic are done with for the group. */
struct acknowledged_record {
    uint64_t topic_id;
    uint64_t group_id;
    uint64_t generation; /* of the group's cursor there when this was written: at another one it says nothing */
    uint64_t first, end; /* sequences */
};

void acknowledged_record_encode(const struct acknowledged_record *record, uint64_t log_id,
                                uint8_t bytes[ACKNOWLEDGED_RECORD_BYTES]);

/* False: no such record of this log. */
bool acknowledged_record_decode(const uint8_t bytes[ACKNOWLEDGED_RECORD_BYTES], uint64_t log_id,
                                struct acknowledged_record *record);

#endif
