/*
 * line_stamp.h - lets the log itself say whether a closed line was appended before a crash.
 *
 * A line gets its stamp before it is appended, and is saved with it. A successor repeats the append with that stamp,
 * and the log stores the line only if it has not seen the stamp. An equal line of another writer makes no difference.
 *
 * A stamp is a producer and an epoch (service/core/broker.h). The log keeps state for each pair of a topic and a
 * producer, so a file passes its producer on when it is closed. A producer serves one line at a time. So if the log
 * knows a later epoch, the line has had its turn too. Any thread may make these calls.
 */
#ifndef WALRUSFS_LINE_STAMP_H
#define WALRUSFS_LINE_STAMP_H

#include <stdint.h>

#include <walrus/walrus.h>

struct service_topic;

struct line_stamp {
    uint64_t producer; /* 0: there is no stamp yet */
    uint32_t epoch;
};

/* A stamp that no line has had. */
struct line_stamp line_stamp_take(void);

/* The stamp for the same file's next line. A successor computes the same one. */
struct line_stamp line_stamp_next(struct line_stamp stamp);

/* No line needs this stamp any more. */
void line_stamp_give_back(struct line_stamp stamp);

/* As service_append(), unless the topic has had the stamp. */
[[nodiscard]] enum walrus_code line_stamp_append(struct line_stamp stamp, struct service_topic *topic,
                                                 struct walrus_slice line, unsigned flags, struct walrus_error *error);

#endif
