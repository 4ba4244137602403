#include "fs/transport/request.h"

#include <linux/fuse.h>

#include "fs/transport/queued_calls.h"
#include "service/base/clock.h"

static _Thread_local struct request *current;

void request_set_current(struct request *request)
{
    current = request;
}

struct request *request_current(void)
{
    return current;
}

struct request *request_begin(fuse_req_t req)
{
    struct request *request = current;
    const struct fuse_in_header *in = request->buffer.mem;
    *request = (struct request){.fs = request->fs,
                                .source = request->source,
                                .buffer = request->buffer,
                                .reply = request->reply,
                                .ring_entry = request->ring_entry,
                                .req = req,
                                .opcode = in->opcode,
                                .requester = {(pid_t)in->pid, in->unique},
                                .read_mode = READ_NO_WAIT,
                                .workers = request->source->host->workers};
    if (request->source->host->lookups_wait) {
        request->requester.arrived_ms = monotonic_ms();
    }
    return request;
}

/* FNV-1a */
uint64_t request_name_hash(const struct request *request)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (const char *at = request->name; *at != '\0'; at++) {
        hash = (hash ^ (uint8_t)*at) * UINT64_C(0x100000001b3);
    }
    return hash != 0 ? hash : 1;
}

static struct queued_call queued_call_of(const struct request *request)
{
    return (struct queued_call){request->requester, request->node_id, request->opcode,
                                request->opcode == FUSE_LOOKUP ? request_name_hash(request) : 0};
}

void request_note_failed_wait(const struct request *request, uint64_t began_ms)
{
    const struct queued_call call = queued_call_of(request);
    queued_calls_note_failure(&call, began_ms);
}

static void run_on_worker(struct work *work)
{
    struct request *request = (struct request *)((char *)work - offsetof(struct request, work));
    struct requester_scope scope;
    request_set_current(request);
    requester_enter(&scope, request->requester);
    if (request->requester.arrived_ms != 0) {
        const struct queued_call call = queued_call_of(request);
        scope.waits.began_ms = queued_calls_began_ms(&call);
        scope.waits.fresh_ns = monotonic_ns();
    }
    request->read_mode = READ_FRESH;
    request->handler(request, true);
    requester_leave();
    if (current != NULL) {
        request_set_current(NULL);
        request_release(request);
    }
}

void request_defer(struct request *request, bool (*handler)(struct request *request, bool may_wait))
{
    request->handler = handler;
    request->work.run = run_on_worker;
    current = NULL;
    workers_submit(request->workers, &request->work);
}

void request_run(struct request *request, bool (*handler)(struct request *request, bool may_wait))
{
    if (request->source->host->always_waits || !handler(request, false)) {
        request_defer(request, handler);
    }
}

void request_leave(void)
{
    current = NULL;
}

bool request_park(void)
{
    return current == NULL || current->source->park(current);
}

void request_release(struct request *request)
{
    request_note_activity(request->source->host);
    request->source->release(request);
}

void request_reply_write(const struct request *request, int status)
{
    if (status == 0) {
        fuse_reply_write(request->req, request->size);
    } else {
        fuse_reply_err(request->req, status);
    }
}
