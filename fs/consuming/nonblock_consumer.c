#include "fs/consuming/nonblock_consumer.h"

#include "fs/consuming/consuming.h"
#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"

void nonblock_consumer_note(const struct request *request, struct open_file *file, uint64_t first_sequence)
{
    if (file->consumer_is_noted) {
        return;
    }
    struct service_last_consumer consumer = {.pid = (uint32_t)fuse_req_ctx(request->req)->pid,
                                             .first_sequence = first_sequence};
    caller_name_of(request->req, consumer.program, sizeof consumer.program);
    service_note_consumer(consuming_topic(file), NULL, &consumer);
    file->consumer_is_noted = true;
}
