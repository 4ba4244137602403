/* tail_state.h - the members of an open file that describe a `tail -f`. Only fs/callers changes them. */
#ifndef WALRUSFS_TAIL_STATE_H
#define WALRUSFS_TAIL_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* When the tail needs an inotify event. Other versions read these numbers. */
enum tail_events {
    TAIL_POLLS = 0,
    TAIL_AFTER_APPENDS = 1,
    TAIL_REGULARLY = 2, /* a control file can get bytes without an append, as when a job becomes due */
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
    struct tail_hold *_Atomic hold; /* of a tail that polls a topic (fs/callers/tail_hold.h); may be NULL */
    /* A round is the reads from one end of the file to the next. Guarded by the file's mutex. */
    uint64_t round_start;
    uint64_t round_start_ns;
};

static inline bool tail_is(const struct tail_state *tail, pid_t thread_id)
{
    return thread_id != 0 && atomic_load_explicit(&tail->thread_id, memory_order_relaxed) == thread_id;
}

#endif
