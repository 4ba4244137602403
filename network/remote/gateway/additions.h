/*
 * additions.h - what the gateway adds to a reply, so that a client needs no further request.
 *
 * docs/internals/network.md has the bytes. The functions may wait for the disk, but not for another node.
 */
#ifndef WALRUS_GATEWAY_ADDITIONS_H
#define WALRUS_GATEWAY_ADDITIONS_H

#include "service/base/wire.h"
#include "service/core/service.h"

/*
 * Appends where the entries begin in a read from `start` that has ended at `last`. `hint` is the position from before
 * that read.
 */
enum walrus_code additions_put_bounds(struct service_topic *topic, struct walrus_position hint, uint64_t start,
                                      const struct walrus_position *last, struct buffer *to,
                                      struct walrus_error *error);

/*
 * Appends what a consumer asks after a read or a take, or nothing if a part of it cannot be found. `sequence` is that
 * of the first entry that was taken, or WALRUS_NOWHERE.
 */
void additions_put_cursor(struct service_cursor *cursor, uint64_t sequence, struct buffer *to);

#endif
