/* tail_state.h - the part of an open file that a `tail -f` reads. fs/ops/tail_reader.h explains it. */
#ifndef WALRUSFS_TAIL_STATE_H
#define WALRUSFS_TAIL_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct handover;
struct handover_record;

/* When the tail needs an inotify event. Other versions read these numbers. */
enum tail_events {
    TAIL_POLLS = 0,
    TAIL_AFTER_APPENDS = 1,
    TAIL_REGULARLY = 2, /* a control file can get bytes without an append, as when a job becomes due */
};

/* One of a list that only grows, so that it can be read without a lock. */
struct watched_name {
    struct watched_name *earlier;
    char text[];
};

/* Zero-initialize. */
struct tail_state {
    atomic_bool is_checked;  /* the file's first reader was looked at */
    _Atomic pid_t thread_id; /* 0: no tail follows the file */
    _Atomic enum tail_events events;
    atomic_bool has_begun; /* it has read once */
    /* The topic's next sequence plus one: at tail's last fstat(2), and at the last one that a read has followed. */
    _Atomic uint64_t offered_mark;
    _Atomic uint64_t read_mark;
    /* Of a tail that waits for events (fs/views/tail_name.h). */
    struct watched_name *_Atomic watched; /* the topic's name as the tail knows it; may be NULL */
    atomic_bool follows_name;
    atomic_bool has_seen_other; /* it has called stat(2) on another topic with that name */
    /* A round is the reads from one end of the file to the next. Guarded by the file's mutex. */
    uint64_t round_start;
    uint64_t round_start_ns;
};

static inline bool tail_is(const struct tail_state *tail, pid_t thread_id)
{
    return thread_id != 0 && atomic_load_explicit(&tail->thread_id, memory_order_relaxed) == thread_id;
}

/* `count` has the number of followed files. */
void tail_start(struct tail_state *tail, atomic_uint *count, pid_t thread_id, enum tail_events events);
void tail_end(struct tail_state *tail, atomic_uint *count);

/* The tail has closed the file. tail_end() may come much later. */
void tail_stop_events(struct tail_state *tail);

/* False if the thread is certainly not a tail that waits for events. Takes no lock. */
bool tail_may_wait_for_events(pid_t thread_id);

/* Without memory, the tail keeps its former name. The second call returns NULL if there is none. */
void tail_watch_name(struct tail_state *tail, const char *name);
const char *tail_watched_name(const struct tail_state *tail);

/*
 * A tail that waits for events prints nothing before the end of the file. It loses what it holds if it is killed, or if
 * a read fails. So its rounds are short, and they end before an error.
 *
 * True if a read that would consume at `position` must find the end of the file instead.
 */
bool tail_round_is_over(struct tail_state *tail, uint64_t position, uint64_t now_ns);

/* Ends the round. True if the tail holds bytes that it prints only once it finds the end of the file. */
bool tail_end_round(struct tail_state *tail, uint64_t position);

/* For a restart. */
void tail_save(const struct tail_state *tail, struct handover *state);
void tail_restore(struct tail_state *tail, atomic_uint *count, const struct handover_record *record);

#endif
