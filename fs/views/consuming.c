#include "fs/views/consuming.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/process/report.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/core/consumer.h"

int consuming_attach(struct fs *fs, struct open_file *file, const struct node *node)
{
    struct walrus_error error;
    struct consumer_place place = {.topic = service_topic_name(file->topic), .topic_id = file->topic_id};
    file->consuming = calloc(1, sizeof *file->consuming);
    if (file->consuming == NULL) {
        return ENOMEM;
    }
    if (node != NULL && node->group != NULL) {
        place.group = node->group;
        place.group_id = node->group_id;
    }
    enum walrus_code code = consumer_open(&fs->consumers, fs->log, &place, &file->consuming->consumer, &error);
    return code == WALRUS_OK ? 0 : fs_errno(fs, &error);
}

int consuming_open(struct request *request, struct open_file *file, const struct node *node)
{
    return consuming_attach(request->fs, file, node);
}

void consuming_close(struct fs *fs, struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    struct walrus_error error;
    if (consuming == NULL) {
        return;
    }
    consuming_drop_part(file);
    enum walrus_code code = consumer_close(&fs->consumers, consuming->consumer, file, &error);
    if (code != WALRUS_OK && code != WALRUS_E_DELETED) {
        report("%s: cannot store the cursor, so entries may be delivered again: %s", service_topic_name(file->topic),
               error.message);
    }
    walrus_entries_free(&consuming->entries);
    walrus_entries_free(&consuming->spare_entries);
    free(consuming);
    file->consuming = NULL;
}

void consuming_end_delivery(struct open_file *file)
{
    if (file->consuming->delivers) {
        file->consuming->delivers = false;
        consumer_unlock_answered(file->consuming->consumer);
    }
}

void consuming_drop_part(struct open_file *file)
{
    if (file->consuming->part != NULL) {
        consumer_end_part(file->consuming->part, false);
        file->consuming->part = NULL;
    }
}

void consuming_unlocking(struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    if (consuming == NULL) {
        return;
    }
    consuming_end_delivery(file);
    if (consuming->part != NULL && atomic_load(&file->read_end) >= consuming->last_end) {
        consumer_end_part(consuming->part, true);
        consuming->part = NULL;
    }
    /* An entry's length is known only after reading it. So one entry may exceed the limit, and the next is refused. */
    size_t size = consuming->entries.buffer_capacity + consuming->spare_entries.buffer_capacity;
    if (size != consuming->entries_bytes) {
        (void)budget_count(&file->share, &consuming->entries_bytes, size);
    }
}

int consuming_check_share(struct fs *fs, struct open_file *file)
{
    if (budget_is_kept(&file->share, file->consuming->entries_bytes)) {
        return 0;
    }
    fs_note_error(fs, ENOMEM, "cannot read the next entry: " BUDGET_REFUSAL);
    return ENOMEM;
}

size_t consuming_shown_length(const struct open_file *file, const struct walrus_entry *entry)
{
    return entry->length + file->delimiter_length;
}

int consuming_entry_parts(const struct open_file *file, const struct walrus_entry *entry, size_t start, size_t size,
                          struct iovec parts[2])
{
    size_t payload = start < entry->length ? entry->length - start : 0;
    int count = 0;
    if (payload > size) {
        payload = size;
    }
    if (payload > 0) {
        parts[count++] = (struct iovec){.iov_base = (char *)entry->data + start, .iov_len = payload};
    }
    if (size > payload) {
        parts[count++] = (struct iovec){.iov_base = (void *)&file->delimiter, .iov_len = size - payload};
    }
    return count;
}
