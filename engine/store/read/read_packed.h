/* read_packed.h - reads the stream or the logged times of a topic from packs, without rebuilding their records. */
#ifndef WALRUS_STORE_READ_PACKED_H
#define WALRUS_STORE_READ_PACKED_H

#include <walrus/walrus_daemon.h>

#include "store/topic/topic.h"

/*
 * Copies up to `size` bytes from `offset` on, which must all be readable, and moves the position as
 * topic_read_stream() does. Returns their number. It stops before anything unusual, such as a plain block, damage or an
 * error, and without `may_wait` before a frame that is not decoded or queued. The caller reads the rest from the
 * records.
 */
size_t read_packed_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset, void *buffer,
                          size_t size, bool may_wait);

/*
 * For a reader of records that has just read these offsets, the last of them in `block`. If it goes straight through
 * packs, another thread decodes its next frames while it passes the entries on.
 */
void read_packed_records_ahead(struct walrus_topic *topic, const struct block *block, uint64_t start_offset,
                               uint64_t end_offset);

/* walrus_read_frame() */
struct walrus_frame;
bool read_packed_frame(struct walrus_topic *topic, uint64_t offset, struct walrus_frame *frame, void *buffer,
                       size_t size);

/*
 * Gets the logged times of some entries from `sequence` on, at most `most`, and returns their number. It decodes no
 * payload. It stops before anything unusual too, and the caller then reads the entries.
 */
size_t read_packed_logged(struct walrus_topic *topic, uint64_t sequence, size_t most, uint64_t *times_ns);

#endif
