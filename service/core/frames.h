/*
 * frames.h - reads a packed stream without decompressing it, so that the reader can do that on all its cores.
 *
 * A list has frames that follow each other in the stream. Each is its sequence and offset (8 bytes each), its stream
 * bytes, stored bytes and checksum (4 bytes each), and then the stored bytes. All numbers are little-endian.
 */
#ifndef WALRUS_SERVICE_FRAMES_H
#define WALRUS_SERVICE_FRAMES_H

#include <walrus/walrus_compress.h>
#include <zstd.h>

#include "service/base/wire.h"
#include "service/core/service.h"

#define FRAME_HEAD_BYTES 28
#define FRAMES_BYTES (FRAME_HEAD_BYTES + WALRUS_FRAME_BYTES_MAX) /* a list of this size has room for any frame */

/*
 * Reads a list whose first frame has the stream offset. The list is empty where walrus_read_frame() fails.
 */
enum walrus_code service_read_frames(struct service_topic *topic, uint64_t offset, void *list, size_t size, size_t *got,
                                     struct walrus_error *error);

/* The same for a log in this process, but the list ends with the first frame that begins at or after `until`. */
enum walrus_code service_read_frames_until(struct service_topic *topic, uint64_t offset, uint64_t until, void *list,
                                           size_t size, size_t *got);

/* Answers a QUERY_FRAMES for the local back end. Returns the size of the list. */
struct query;
size_t frames_copy(struct walrus_topic *topic, const struct query *read);

/* Takes the next frame from a list, and returns its stored bytes. Returns NULL at the end. */
const uint8_t *frames_next(struct wire_reader *list, struct walrus_frame *frame);

/* Writes the frame's stream bytes to `text`. False if the frame is not sound. */
[[nodiscard]] bool frames_decompress(ZSTD_DCtx *decompressor, const struct walrus_frame *frame, const uint8_t *stored,
                                     uint8_t *text);

#endif
