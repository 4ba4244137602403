/*
 * walrus_copy.h - appends the entries of another log, each once and with its time. See docs/internals/copy.md.
 *
 * A topic can have a *place*: a text that says where in its source the copied entries after it begin. The topic counts
 * those entries by its own length, so a crash keeps or loses each together with the progress of the copy. Any other
 * append first closes the place, which ends the count.
 */
#ifndef WALRUS_COPY_H
#define WALRUS_COPY_H

#include <walrus/walrus_consume.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

#define WALRUS_COPY_TEXT_MAX 895U /* bytes, without the NUL */

struct walrus_copy_place {
    uint64_t log_id;   /* of the topic's own log, also if there is no place */
    uint64_t version;  /* counts the topic's places; 0: it has none */
    uint64_t copied;   /* entries since this place was set */
    uint64_t last_ns;  /* the time of the last of them; 0: unknown */
    uint64_t floor_ns; /* an entry that was older than this has got this time instead */
    bool is_open;
    bool takes_logged_times; /* false on a replica below level 9 */
    char text[WALRUS_COPY_TEXT_MAX + 1];
};

/* Tells how far the copy into this topic has come. */
void walrus_copy_find(struct walrus_topic *topic, struct walrus_copy_place *place);

/*
 * Replaces the place by an open one with the next version. It and all entries before it are durable on return.
 * WALRUS_E_RANGE unless `version` and `copied` are those of the present place.
 */
enum walrus_code walrus_copy_move(struct walrus_topic *topic, uint64_t version, uint64_t copied, const char *text,
                                  struct walrus_error *error);

/* Does now what the first append with logged times would do, so that the sync of the next move covers it. */
enum walrus_code walrus_copy_begin_logged(struct walrus_topic *topic, struct walrus_error *error);

struct walrus_copies {
    uint64_t version; /* of the place */
    uint64_t copied;  /* entries between the place and the first of these */
    const struct walrus_slice *entries;
    const struct walrus_slice *metadata;
    const uint64_t *times_ns;
    size_t count;
    struct walrus_run stored; /* a result, also after a failure */
    bool has_logged_times;    /* the topic gets them too; see walrus_logged.h */
};

/*
 * Appends those of the entries that the topic lacks, also if it is unique. A failure may store a part, and a repeat
 * then stores the rest. WALRUS_E_RANGE if the place is closed or has another version, or if entries before these are
 * missing.
 */
enum walrus_code walrus_copy_append(struct walrus_topic *topic, struct walrus_copies *copies,
                                    struct walrus_error *error);

#pragma GCC visibility pop

#endif
