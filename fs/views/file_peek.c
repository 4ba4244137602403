/*
 * file_peek.c - .peek: replay from the entry that the group would get next. It consumes nothing. Later entries are
 * shown even if other consumers hold them.
 */
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/consuming.h"
#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"
#include "service/consumer/consumer.h"

static int peek_open(struct request *request, struct open_file *file, const struct node *node)
{
    struct walrus_error error;
    struct walrus_position position;
    uint64_t sequence;
    bool found;
    int status = consuming_open(request, file, node);
    if (status != 0) {
        return status;
    }
    enum walrus_code code = consumer_find_next(file->consuming->consumer, file, &sequence, &found, &error);
    if (code == WALRUS_E_DAMAGED) { /* the first read reports it */
        code = consumer_position(file->consuming->consumer, &sequence, &error);
    }
    if (code == WALRUS_OK) {
        code = file_topic_seek(file, sequence, &position, &error);
    }
    if (code != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    file->base_offset = position.offset;
    return 0;
}

const struct file_kind file_kind_peek = {
    .open_waits = true,
    .open = peek_open,
    .restore = consuming_restore,
    .read = file_topic_read,
    .sync = file_topic_sync,
    .close_waits = open_file_close_waits,
    .close = consuming_close,
};
