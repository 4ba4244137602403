/* seek.h - finding a place in a topic, and getting past a damaged one. */
#ifndef WALRUS_STORE_SEEK_H
#define WALRUS_STORE_SEEK_H

#include "store/read/read.h"

/* The calls of walrus.h, arguments checked. */
enum walrus_code topic_seek_sequence(struct walrus_topic *topic, uint64_t sequence, struct walrus_position *position,
                                     struct walrus_error *error);
enum walrus_code topic_seek_offset(struct walrus_topic *topic, uint64_t offset, bool with_lingering,
                                   struct walrus_position *position, struct walrus_error *error);
enum walrus_code topic_seek_time(struct walrus_topic *topic, uint64_t time_ns, struct walrus_position *position,
                                 struct walrus_error *error);

/* That takes a stored time, and this a clock time (topic/eras.h). With `sequence`, it is walrus_seek_in_era(). */
enum walrus_code topic_seek_clock(struct walrus_topic *topic, const uint64_t *sequence, uint64_t clock_ns,
                                  struct walrus_position *position, struct walrus_error *error);
enum walrus_code topic_skip_damage(struct walrus_topic *topic, struct walrus_position *position,
                                   uint64_t *skipped_entries, struct walrus_error *error);

/* The time of the last entry of a block that ends at `end_sequence`. 0 or a negated errno: -ENOENT if it is lost. */
int seek_newest_time(struct walrus_topic *topic, struct block *block, uint64_t end_sequence, uint64_t *newest_ns);

#endif
