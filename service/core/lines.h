/* lines.h - appends and reads many lines as text, so that no layer above the engine handles each of them. */
#ifndef WALRUS_SERVICE_LINES_H
#define WALRUS_SERVICE_LINES_H

#include <walrus/walrus_lines.h>

#include "service/core/broker.h"
#include "service/core/mutation.h"

/* Less text is better appended line by line: it gains no time, and damage then costs fewer entries. */
constexpr size_t LINES_BYTES_MIN = 1024;

/* As service_append_start(), but each slice is one or more entries, as with WALRUS_LINES. */
[[nodiscard]] enum walrus_code service_append_lines(struct service_topic *topic, const struct walrus_slice *slices,
                                                    size_t slice_count, unsigned flags, struct walrus_pending *pending,
                                                    struct walrus_receipt *receipt, struct walrus_error *error);

/* Starts and completes the batch. Its flags may have WALRUS_LINES, which then works as in the call above. */
[[nodiscard]] enum walrus_code service_batch_append(struct service_batch *batch, struct walrus_error *error);

/* As walrus_read_lines(). Over the network, nothing is joined. */
enum walrus_code service_read_lines(struct service_topic *topic, struct walrus_position *position,
                                    const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                    struct walrus_error *error);

/* The number of entries of a MUTATION_APPEND. Any other kind gives its count. */
uint64_t mutation_entry_count(const struct mutation *mutation);

#endif
