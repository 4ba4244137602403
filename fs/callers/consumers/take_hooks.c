#include "fs/callers/consumers/take_hooks.h"

#include <errno.h>

#include "fs/state/open_file.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "service/base/clock.h"

/* The manual states these. */
#define ROUND_BYTES ((uint64_t)256 << 10)
#define ROUND_NS UINT64_C(1000000000)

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
        tail_output_look(&hooks->tail_output, file, offset);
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
    return is_from_tail(request) ? read_by_tail(hooks, request, offset, place, may_wait) : TAKE_GOES_ON;
}

bool take_hooks_missed(const struct request *request, bool has_error)
{
    /* An error that lasts comes again at the next read. */
    return is_from_tail(request) && (end_round(&open_file_of(request)->tail, (uint64_t)request->offset) || !has_error);
}
