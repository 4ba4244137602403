/*
 * file_stat.c - .stat: the figures of a topic (figures.h), its last plain readers, and its last error.
 */

#include "fs/consuming/plain_readers.h"
#include "fs/state/error_list.h"
#include "service/report/figures.h"
#include "fs/views/file_text.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/kinds.h"
#include "service/base/buffer.h"

static void add_last_error(struct fs *fs, uint64_t topic_id, struct buffer *text)
{
    struct error_item item;
    if (error_list_of_topic(fs->errors, topic_id, &item)) {
        buffer_printf(text, "last_error_ns %llu\n", (unsigned long long)item.time_ns);
        buffer_printf(text, "last_error %s %s\n", error_number_name(item.error_number), item.text);
    }
}

static int fill_stat(struct request *request, const struct open_file *file, struct buffer *text)
{
    struct walrus_error error;
    if (figures_of_topic(request->fs->log, file->topic, text, &error) != 0) {
        return fs_errno(request->fs, &error);
    }
    plain_readers_describe(file, text);
    add_last_error(request->fs, file->topic_id, text);
    return 0;
}

TEXT_FILE_HOOKS(stat)

const struct file_kind file_kind_stat = {
    .reads_on_readers = true,
    .open = open_stat,
    .read = text_file_read,
    .close = text_file_close,
    .save = text_file_save,
    .restore = restore_stat,
};
