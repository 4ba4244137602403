#include "fs/transport/request.h"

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
    *request = (struct request){.fs = request->fs,
                                .source = request->source,
                                .buffer = request->buffer,
                                .reply = request->reply,
                                .ring_entry = request->ring_entry,
                                .req = req,
                                .workers = request->source->host->workers};
    return request;
}

static void run_on_worker(struct work *work)
{
    struct request *request = (struct request *)((char *)work - offsetof(struct request, work));
    request_set_current(request);
    request->handler(request, true);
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
    if (!handler(request, false)) {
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
