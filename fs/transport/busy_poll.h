/*
 * busy_poll.h - the thread that reads /dev/fuse looks for the next request for a moment before it sleeps.
 *
 * A caller that comes back at once, as one does who writes or reads line after line, finds that thread asleep and its
 * CPU halted, and waking both takes several times as long as the request. This spares it on our side. It is what
 * net.core.busy_poll does for sockets.
 *
 * Looking in vain wastes the CPU, and delays a caller who waits for that very one. So each time that nothing came,
 * twice as many requests are slept for before the next try.
 *
 * A worker asks for its next job as soon as its `ack` is synced. So after an `ack` the thread looks for longer, and
 * counts those tries apart. On a slow disk they fail and become rare, without stopping the ordinary ones. It does so
 * only for a lone worker, because several workers and the threads that serve them need the CPU.
 */
#ifndef WALRUSFS_BUSY_POLL_H
#define WALRUSFS_BUSY_POLL_H

#include <stdint.h>

#define BUSY_POLL_NS UINT64_C(100000)
#define BUSY_POLL_ACK_NS UINT64_C(500000)
#define BUSY_POLL_PAUSE_MAX 255u
#define BUSY_POLL_WAITING_MIN 16u /* so many in a row that were there at once: as many are read without looking */

/* Zero-initialise. One thread's. */
struct busy_poll {
    unsigned pause;         /* calls that are still to return at once */
    unsigned last_pause;    /* what that began with, the last time that nothing came */
    unsigned waiting_count; /* looks in a row that found a request at once */
};

/* Before a read that would sleep: returns when `fd` has something or an error, after `limit_ns`, or at once. */
void busy_poll(struct busy_poll *state, int fd, uint64_t limit_ns);

#endif
