#include "fs/callers/consumers/take_hooks.h"

#include <errno.h>

#include "fs/state/open_file.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/transport/requester.h"
#include "service/base/clock.h"

/* The manual states these. */
#define ROUND_BYTES ((uint64_t)256 << 10)
#define ROUND_NS UINT64_C(1000000000)

#define LOCK_WAIT_NS UINT64_C(1000000000)

static bool is_from_tail(const struct request *request)
{
    return tail_is(&open_file_of(request)->tail, fuse_req_ctx(request->req)->pid);
}

/* True if the tail holds bytes that it prints only once it finds the end of the file. */
static bool end_round(struct tail_state *tail, uint64_t position)
{
    bool holds_bytes = tail->events != TAIL_POLLS && position != tail->round_start;
    tail->round_start = position;
    return holds_bytes;
}

/*
 * A tail that waits for events prints nothing before the end of the file. It loses what it holds if it is killed, or if
 * a read fails. So its rounds are short, and they end before an error.
 */
static bool round_is_over(struct tail_state *tail, uint64_t position, uint64_t now_ns)
{
    if (position == tail->round_start) {
        tail->round_start_ns = now_ns;
    }
    bool is_long = position - tail->round_start >= ROUND_BYTES || now_ns - tail->round_start_ns >= ROUND_NS;
    return is_long && end_round(tail, position);
}

static enum take_verdict read_by_tail(struct take_hooks *hooks, struct request *request, uint64_t offset,
                                      enum take_place place, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (tail_output_needs_look(&hooks->tail_output, file, offset)) {
        if (!may_wait) {
            return TAKE_NEEDS_WORKER;
        }
        tail_output_look(&hooks->tail_output, file, offset, hooks->cut_off.may_hold);
    }
    if (hooks->tail_output.is_broken) {
        hooks->cut_off.has_failed = true;
    }
    if (place == TAKE_NEXT && offset == file->tail.round_start) {
        cut_off_at_end(&hooks->cut_off);
    }
    if (place != TAKE_ELSEWHERE && hooks->tail_output.is_broken) {
        fuse_reply_err(request->req,
                       refusal(request, NULL, EPIPE, "tail gets no more entries, because it cannot write its output"));
        return TAKE_IS_ANSWERED;
    }
    if (place == TAKE_NEXT && round_is_over(&file->tail, offset, monotonic_ns())) {
        fuse_reply_buf(request->req, NULL, 0);
        return TAKE_IS_ANSWERED;
    }
    return TAKE_NEVER_WAITS;
}

enum take_verdict take_hooks_read(struct take_hooks *hooks, struct request *request, uint64_t offset,
                                  enum take_place place, bool may_wait)
{
    const bool is_tail = is_from_tail(request);
    atomic_store_explicit(&hooks->cut_off.is_tail, is_tail, memory_order_relaxed);
    if (is_tail) {
        return read_by_tail(hooks, request, offset, place, may_wait);
    }
    if (place == TAKE_NEXT) {
        cut_off_came_back(&hooks->cut_off, open_file_of(request)->waiting != NULL);
    }
    return TAKE_GOES_ON;
}

void take_hooks_took(struct take_hooks *hooks, const struct walrus_entry *entries, size_t count, uint64_t position,
                     size_t bytes)
{
    cut_off_took(&hooks->cut_off, entries, count, bytes);
    tail_output_took(&hooks->tail_output, position, entries[0].sequence);
}

bool take_hooks_missed(struct take_hooks *hooks, const struct request *request, bool has_error)
{
    if (is_from_tail(request)) {
        /* An error that lasts comes again at the next read. */
        return end_round(&open_file_of(request)->tail, (uint64_t)request->offset) || !has_error;
    }
    if (!has_error) {
        cut_off_at_end(&hooks->cut_off);
    }
    return false;
}

/* Another thread may poll while the reader still works on its entry. */
void take_hooks_polled(struct take_hooks *hooks, const struct request *request)
{
    if (fuse_req_ctx(request->req)->pid == hooks->cut_off.reader && !is_from_tail(request)) {
        cut_off_came_back(&hooks->cut_off, true);
    }
}

/*
 * A tail that closes the file and lives on, as after a rotation, will still write what it holds. The thread that
 * has answered its last read may still have the file. If a call keeps it for long, the note only goes back too far.
 */
static void look_at_tail(struct take_hooks *hooks, struct open_file *file, pid_t closer)
{
    struct cut_off *cut_off = &hooks->cut_off;
    struct requester_state state;
    const struct timespec end = timespec_of(realtime_ns() + LOCK_WAIT_NS);
    if (pthread_mutex_timedlock(&file->mutex, &end) != 0) {
        return;
    }
    if ((tail_is(&file->tail, closer) && requester_read_state(closer, &state) && state.has_memory) ||
        tail_output_is_complete(&hooks->tail_output, file, &cut_off->unwritten)) {
        cut_off->may_hold = false;
    }
    pthread_mutex_unlock(&file->mutex);
}

bool take_hooks_close(struct take_hooks *hooks, const struct request *request, bool may_wait)
{
    if (hooks->cut_off.is_tail && hooks->cut_off.may_hold) {
        if (!may_wait) {
            return false;
        }
        look_at_tail(hooks, open_file_of(request), fuse_req_ctx(request->req)->pid);
    }
    return cut_off_look_at_closer(&hooks->cut_off, request, may_wait);
}
