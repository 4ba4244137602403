/*
 * record_range.h - with --records, widens a range of entries so that it cuts no record.
 *
 * Damage and freed entries end a record. They are no error here, because the search reports those that it meets.
 */
#ifndef WALRUS_GREP_RECORD_RANGE_H
#define WALRUS_GREP_RECORD_RANGE_H

#include "tools/report/replay.h"

/*
 * Moves *sequence back to the first entry of its record, but not before `floor`. If the entry is yet to be written, its
 * record is the topic's last. The replay only gives the topic.
 */
[[nodiscard]] enum walrus_code record_range_find_start(const struct replay *replay, uint64_t floor, uint64_t *sequence,
                                                       struct walrus_error *error);

/* Widens each of the pieces, within `limits`. They do not overlap afterwards, and none is empty. */
[[nodiscard]] enum walrus_code record_range_widen(const struct replay *replay, struct period_piece limits,
                                                  struct buffer *pieces, struct walrus_error *error);

#endif
