#include "fs/views/last_line.h"

#include <errno.h>

#include "fs/revive/pending.h"
#include "fs/state/open_file.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "service/core/handover.h"

void last_line_note_writer(struct last_line *line, const struct request *request)
{
    atomic_store(&line->writer, request->file_info.lock_owner);
}

bool last_line_is_callers(const struct last_line *line, const struct request *request)
{
    return atomic_load(&line->writer) == request->file_info.lock_owner;
}

bool last_line_flush(const struct last_line *line, struct request *request, bool may_wait,
                     const struct last_line_calls *calls)
{
    struct open_file *file = open_file_of(request);
    int status = 0;
    if (!last_line_is_callers(line, request)) {
        fuse_reply_err(request->req, 0);
        return true;
    }
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    bool is_due = calls->is_due(file);
    if (is_due && may_wait) {
        pending_note_change(request->requester.unique);
        status = calls->finish(request, file);
    }
    open_file_unlock(file);
    if (is_due && !may_wait) {
        return false;
    }
    fuse_reply_err(request->req, status);
    return true;
}

int last_line_refuse(const struct request *request, const char *reason)
{
    return refusal(request, NULL, EINVAL, "the last line has no newline and was not run: %s", reason);
}

void last_line_save(const struct last_line *line, struct handover *state)
{
    handover_put_number(state, "last_writer", atomic_load(&line->writer));
}

void last_line_restore(struct last_line *line, const struct handover_record *record)
{
    atomic_store(&line->writer, handover_number(record, "last_writer"));
}
