/*
 * topic_history.h - tells a reader when its log has lost entries that it has seen.
 *
 * A restored or recovered log gives sequences and offsets out again. A reader that kept only its position would skip
 * the new entries before that position. So it also keeps a *mark*: the end of the topic as it last saw it, with the
 * time of the last entry. That time has nanoseconds, so a log that has this entry at this place has the same history.
 *
 * A reader that has not come to the first lost entry has nothing to skip. To prove that, it keeps an *anchor*: an
 * earlier mark that it has not passed yet. The reader goes on in the new history if the log still has the anchor, or if
 * no retained entry is before the reader. So each call names the reader's position, by its sequence or its offset. The
 * other field may be 0.
 *
 * Comparing the mark with the log costs a few queries. It is done only after a back end has announced that some log may
 * have changed, or if the log belongs to another process, which announces nothing.
 *
 * A group's cursor needs no mark, because it is part of the log and goes back with it.
 */
#ifndef WALRUS_SERVICE_TOPIC_HISTORY_H
#define WALRUS_SERVICE_TOPIC_HISTORY_H

#include <pthread.h>

#include "service/core/service.h"

struct handover;
struct handover_record;

struct topic_mark {
    uint64_t sequence; /* after the last entry; 0: there was none */
    uint64_t offset;
    uint64_t time_ns;
};

/* Starts zeroed. The calls below only pass on to the service until it has begun. Thread-safe from then on. */
struct topic_history {
    bool has_begun;
    pthread_mutex_t mutex; /* guards the rest, and is never held during a query */
    struct topic_mark mark;
    struct topic_mark anchor;     /* moves to the mark when `reach` passes it */
    struct walrus_position reach; /* the highest sequence and the highest offset that the reader has come to */
    uint64_t epoch;               /* the count of announcements at which the log last had the mark; 0: unknown */
    bool is_lost;
    bool is_undecided;
};

/* For back ends. Call it before an open handle can answer from a log that may lack entries of the previous one. */
void topic_history_announce_change(void);

/* Sets the mark to the end that `info` shows. It also begins again after a loss. */
void topic_history_begin(struct topic_history *history, const struct walrus_topic_info *info);

/* The reader has a new handle, so the next call compares. */
void topic_history_doubt(struct topic_history *history);

/*
 * service_topic_info_with(), which also moves the mark to the present end. WALRUS_E_IO with ESTALE once the log has
 * lost entries, unless they are known to be after `at` and every earlier position. Every later call then fails too.
 */
enum walrus_code topic_history_info(struct topic_history *history, struct service_topic *topic,
                                    struct walrus_position at, struct walrus_topic_info *info, enum read_mode mode,
                                    struct walrus_error *error);

/* Reads by position, and sets the sequence or the offset at which it has ended. A repeat must start where it did. */
typedef enum walrus_code topic_history_reader(void *context, struct walrus_position *end, struct walrus_error *error);

/* Calls `read`, again if the log changes meanwhile. Fails like topic_history_info(); the results do not count then. */
enum walrus_code topic_history_read(struct topic_history *history, struct service_topic *topic,
                                    struct walrus_position start, topic_history_reader *read, void *context,
                                    struct walrus_error *error);

/* service_read_stream_with(), or service_read_stream_cached(), through topic_history_read(). */
enum walrus_code topic_history_read_stream(struct topic_history *history, struct service_topic *topic,
                                           struct walrus_position *position, uint64_t offset, void *buffer, size_t size,
                                           size_t *got, bool cached, enum read_mode mode, struct walrus_error *error);

bool topic_history_is_lost(struct topic_history *history);

/* Whether the last comparison has found a log that lacks the mark, but may only be behind. */
bool topic_history_is_undecided(struct topic_history *history);

/* After a loss, it is what the log lacks. */
struct topic_mark topic_history_mark(struct topic_history *history);

/* For a restart. */
void topic_history_save(struct topic_history *history, struct handover *state);
void topic_history_restore(struct topic_history *history, const struct handover_record *record);

#endif
