#include "fs/transport/busy_poll.h"

#include <poll.h>
#include <stdbool.h>

#include "service/base/clock.h"

static bool is_ready(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0) != 0;
}

/* What is found only afterwards does not count: this thread was made to give way, perhaps to the caller. */
static bool comes_in_time(int fd, uint64_t limit_ns)
{
    uint64_t end_ns = monotonic_ns() + limit_ns;
    for (;;) {
        bool came = is_ready(fd);
        bool in_time = monotonic_ns() < end_ns;
        if (came || !in_time) {
            return in_time;
        }
    }
}

void busy_poll(struct busy_poll *state, int fd, uint64_t limit_ns)
{
    if (state->pause > 0) {
        state->pause--;
        return;
    }
    /* That one is waiting already says nothing about whether looking pays. If one always is, asking is in vain, too. */
    if (is_ready(fd)) {
        state->pause = ++state->waiting_count >= BUSY_POLL_WAITING_MIN ? BUSY_POLL_WAITING_MIN : 0;
        return;
    }
    state->waiting_count = 0;
    if (comes_in_time(fd, limit_ns)) {
        state->last_pause /= 2;
    } else {
        state->last_pause =
            state->last_pause < BUSY_POLL_PAUSE_MAX / 2 ? state->last_pause * 2 + 1 : BUSY_POLL_PAUSE_MAX;
        state->pause = state->last_pause;
    }
}
