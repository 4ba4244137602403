/*
 * packed_reads.h - the packed forms of a reply to GATEWAY_READ_PACKED. docs/internals/network.md has their bytes.
 *
 * Both calls return false and add nothing if the data is not in sound packs of retained entries. The usual reply
 * follows then, so it alone reports trims, damage and every other failure.
 */
#ifndef WALRUS_GATEWAY_PACKED_READS_H
#define WALRUS_GATEWAY_PACKED_READS_H

#include "service/base/buffer.h"
#include "service/core/service.h"

/* Adds the frames that have these bytes of the stream. With `follows_part`, it leaves out one that begins earlier. */
[[nodiscard]] bool packed_put_frames(struct service_topic *topic, uint64_t start, uint64_t count, bool follows_part,
                                     struct buffer *to);

/* Adds all about the entries except their payloads, which the client reads from the stream. They end at `after`. */
[[nodiscard]] bool packed_put_columns(struct service_topic *topic, const struct walrus_entries *entries,
                                      const struct walrus_position *after, struct buffer *to);

#endif
