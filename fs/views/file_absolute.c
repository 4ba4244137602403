/*
 * file_absolute.c - .absolute: byte N of the file is stream offset N of the topic, for ever. What retention, a trim or
 * a repair has freed reads as zeros, like a hole that was punched into an ordinary file. The last byte of a hole
 * is the delimiter, so that a reader of lines does not join the zeros to the first entry after them.
 */
#include "fs/views/file_absolute.h"

#include <errno.h>
#include <string.h>

#include "fs/state/fs_state.h"
#include "fs/state/replay.h"
#include "fs/transport/request.h"
#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"

/* Entries that were freed after the open may linger. If the one that the reader needs next does, the hole ends there.
 */
static uint64_t find_first_readable(const struct open_file *file, uint64_t offset, const struct walrus_topic_info *info)
{
    uint64_t next = offset > file->first_offset ? offset : file->first_offset;
    struct walrus_position position = file->replay->position;
    size_t got = 0;
    char byte;
    bool lingers = next < info->first_offset && service_stream_after(file->topic, next, 0, &next, NULL) == WALRUS_OK &&
                   service_read_stream(file->topic, &position, next, &byte, 1, &got, NULL) != WALRUS_E_RANGE;
    return lingers ? file->first_offset : info->first_offset;
}

/* Reads one run of zeros or of data. *got is 0 at the end of the topic. */
static enum walrus_code read_run(struct open_file *file, uint64_t offset, char *buffer, size_t size, size_t *got,
                                 struct walrus_error *error)
{
    struct service_topic *topic = file->topic;
    struct walrus_position *position = &file->replay->position;
    const struct walrus_position at = {.offset = offset};
    struct walrus_topic_info info;
    enum walrus_code code = WALRUS_OK;
    *got = 0;
    /* The first round tries entries that may linger. Another follows if the entries are freed during a round. */
    for (int round = 0; round < 3; round++) {
        code = topic_history_info(&file->history, topic, at, &info, READ_FRESH, error);
        if (code != WALRUS_OK || offset >= info.next_offset) {
            return code;
        }
        uint64_t data = 0;
        uint64_t first = round == 0 ? find_first_readable(file, offset, &info) : info.first_offset;
        code = service_stream_after(topic, offset > first ? offset : first, 0, &data, error);
        if (code != WALRUS_OK) {
            return code;
        }
        if (data > offset) {
            *got = data - offset < size ? (size_t)(data - offset) : size;
            *position = (struct walrus_position){0};
            memset(buffer, 0, *got);
            if (offset + *got == data && info.settings.framing == WALRUS_FRAMING_LINE) {
                buffer[*got - 1] = '\n';
            }
            return WALRUS_OK;
        }
        code = topic_history_read_stream(&file->history, topic, position, offset, buffer, size, got, false, READ_FRESH,
                                         error);
        if (code != WALRUS_E_RANGE) {
            break;
        }
    }
    return code;
}

int file_absolute_fill_locked(struct request *request, struct open_file *file, size_t *got)
{
    struct walrus_error error;
    *got = 0;
    for (size_t run = 1; run > 0 && *got < request->size; *got += run) {
        if (read_run(file, (uint64_t)request->offset + *got, (char *)request->reply + *got, request->size - *got, &run,
                     &error) != WALRUS_OK) {
            return fs_errno(request->fs, &error);
        }
    }
    replay_keep(file->replay, &file->history, file->handle, file->kept.marks.opened);
    return 0;
}

static bool read_absolute(struct request *request, bool may_wait)
{
    if (!may_wait) {
        return false;
    }
    struct open_file *file = open_file_of(request);
    struct replay *replay = open_file_replay(file);
    if (replay == NULL) {
        fuse_reply_err(request->req, ENOMEM);
        return true;
    }
    size_t length = 0;
    int status = fs_lock(request->fs, &replay->mutex);
    if (status != 0) {
        fuse_reply_err(request->req, status);
        return true;
    }
    status = file_absolute_fill_locked(request, file, &length);
    pthread_mutex_unlock(&replay->mutex);
    if (status != 0 && length == 0) {
        fuse_reply_err(request->req, status);
    } else {
        fuse_reply_buf(request->req, request->reply, length);
    }
    return true;
}

const struct file_kind file_kind_absolute = {
    .lingers = true,
    .reads_on_readers = true,
    .read = read_absolute,
    .sync = file_topic_sync,
    .close_waits = file_topic_close_waits,
};
