/*
 * colocation.h - keeps a lone, busy caller and the thread that serves it on one CPU.
 *
 * The two take turns, so one CPU is all they need. But the scheduler wakes each on an idle CPU if there is one, and
 * waking that CPU takes several times as long as the request. It makes one exception: a CPU on which only SCHED_IDLE
 * threads run counts as idle (sched(7); select_idle_sibling() in Linux 5.4 and later). So a serving thread that is kept
 * busy by one caller gets that policy, and, unless it has a CPU of its own, is pinned to the caller's. So are the
 * kernel's threads that carry out its io_uring writes.
 *
 * With that policy it would starve beside other work, so it is only lent: a thread of normal priority looks every few
 * milliseconds, and ends the lease when the server has had less than a quarter of a CPU, other callers have come, or
 * no CPU is idle any more. After leases that were in vain the next one is put off, for up to a second. The thread
 * keeps its I/O priority throughout.
 *
 * The way back from SCHED_IDLE takes CAP_SYS_NICE or an RLIMIT_NICE of 20. The daemon has given up the first, so it
 * asks the mounter (mounter.h). Whether that works is tried at the start; if not, nothing is ever lent.
 */
#ifndef WALRUSFS_COLOCATION_H
#define WALRUSFS_COLOCATION_H

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct fuse_in_header;

/* One for each thread that serves. Zero-initialise but for `follows`; it has to outlive colocation_stop(). */
struct colocation_server {
    bool follows; /* it has no CPU of its own, and goes to the caller's */
    /* the thread's own */
    unsigned run_count; /* requests of one caller in a row */
    uint64_t run_began_ns;
    /* written by the thread, read by the watch */
    _Atomic pid_t caller;
    _Atomic uint32_t request_count;
    _Atomic uint32_t change_count; /* of the caller */
    /* the other way round */
    _Atomic uint64_t not_before_ns; /* when it may ask again; UINT64_MAX: it is in the list */
    /* guarded by the mutex */
    struct colocation_server *next;
    pid_t thread_id;
    clockid_t cpu_clock;
    int cpu;             /* that it follows the caller to; -1: none */
    int ring_cpu;        /* that its io_uring workers were brought to last */
    unsigned looks;      /* at this lease */
    bool lent;           /* it has SCHED_IDLE */
    bool ends;           /* at this look */
    uint64_t put_off_ns; /* after the last lease */
    uint64_t looked_ns;  /* the last look; and what the clock and the counts were then */
    uint64_t looked_cpu_ns;
    uint32_t looked_requests;
    uint32_t looked_changes;
};

/* Has colocation_restore() called for this process, by somebody who may. False: nobody is there. */
typedef bool colocation_restorer(void *context);

/* Zero-initialised it does nothing. */
struct colocation {
    atomic_bool works;
    const char *_Atomic reason; /* why it does not; NULL: it does, or was never started */
    colocation_restorer *restore;
    void *context;
    const char *stat_path; /* NULL: /proc/stat. Tests set it before the start */
    int nice;              /* of the daemon at the start */
    bool has_thread;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    /* guarded by mutex */
    pid_t thread_id;
    bool stopping;
    struct colocation_server *servers; /* that have a lease, or ask for one */
    nlink_t thread_count;              /* at the last restoring, as /proc counts them */
    bool has_spare_cpu;                /* as judged last; when that was, and how long the CPUs had been idle by then */
    uint64_t judged_ns;
    uint64_t idle_ns;
};

/* Before the first request. Where it cannot be had, `reason` says why. */
void colocation_start(struct colocation *colocation, colocation_restorer *restore, void *context);

/* Ends all leases. colocation_note() may still be called. */
void colocation_stop(struct colocation *colocation);

/* The server's thread has received this request. Never waits. */
void colocation_note(struct colocation *colocation, struct colocation_server *server, const struct fuse_in_header *in);

/* Whether the server has a lease, or has just asked for one. */
static inline bool colocation_has_lease(struct colocation_server *server)
{
    return atomic_load_explicit(&server->not_before_ns, memory_order_relaxed) == UINT64_MAX;
}

/* Gives every SCHED_IDLE thread of the process the normal policy, as far as the caller may. */
void colocation_restore(pid_t process);

#endif
