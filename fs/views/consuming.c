#include "fs/views/consuming.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/process/report.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/consumer/consumer.h"
#include "service/core/handover.h"
#include "service/core/mutation.h"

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
    file->consuming->group = strdup(place.group != NULL ? place.group : "default");
    if (file->consuming->group == NULL) {
        return ENOMEM;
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
    if (fs->abandoning && consuming->part != NULL) {
        consumer_abandon_part(consuming->part);
    } else {
        consuming_drop_part(file);
    }
    enum walrus_code code = consumer_close(&fs->consumers, consuming->consumer, file, &error);
    if (code != WALRUS_OK && code != WALRUS_E_DELETED) {
        report("%s: cannot store the cursor, so entries may be delivered again: %s", service_topic_name(file->topic),
               error.message);
    }
    walrus_entries_free(&consuming->entries);
    walrus_entries_free(&consuming->spare_entries);
    free(consuming->group);
    free(consuming);
    file->consuming = NULL;
}

void consuming_save(struct open_file *file, struct handover *state)
{
    const struct consuming *consuming = file->consuming;
    uint64_t claimed;
    handover_put_number(state, "last_start", consuming->last_start);
    handover_put_number(state, "last_end", consuming->last_end);
    handover_put_number(state, "peek_sequence", consuming->peek_position.sequence);
    if (!consuming->piece_active && consuming->last_start == consuming->last_end) {
        return;
    }
    /* The bytes go along, because the log may have freed a consumed entry. */
    const struct walrus_entry *entry = &consuming->entries.items[0];
    handover_put_number(state, "has_entry", true);
    handover_put_number(state, "entry_sequence", entry->sequence);
    handover_put_bytes(state, "entry", entry->data, entry->length);
    handover_put_number(state, "entry_is_part", consuming->part != NULL);
    handover_put_number(state, "entry_is_claimed", consumer_claim_of(consuming->consumer, file, &claimed));
    handover_put_number(state, "piece_active", consuming->piece_active);
    handover_put_number(state, "piece_done", consuming->piece_done);
}

static int restore_entry(struct walrus_entries *entries, const struct handover_record *record)
{
    size_t length = 0;
    const void *data = handover_bytes(record, "entry", &length);
    *entries = (struct walrus_entries){.items = calloc(1, sizeof *entries->items), .buffer = malloc(length + 1)};
    if (entries->items == NULL || entries->buffer == NULL) {
        return ENOMEM;
    }
    if (length > 0) {
        memcpy(entries->buffer, data, length);
    }
    entries->count = entries->items_capacity = 1;
    entries->buffer_used = length;
    entries->buffer_capacity = length + 1;
    entries->items[0] = (struct walrus_entry){
        .data = entries->buffer, .length = length, .sequence = handover_number(record, "entry_sequence")};
    return 0;
}

int consuming_restore(struct fs *fs, struct open_file *file, const struct node *node,
                      const struct handover_record *record)
{
    struct walrus_error error;
    int status = consuming_attach(fs, file, node);
    if (status != 0) {
        return status;
    }
    struct consuming *consuming = file->consuming;
    consuming->last_start = handover_number(record, "last_start");
    consuming->last_end = handover_number(record, "last_end");
    consuming->peek_position.sequence = handover_number(record, "peek_sequence");
    if (!handover_number(record, "has_entry")) {
        return 0;
    }
    status = restore_entry(&consuming->entries, record);
    if (status != 0) {
        return status;
    }
    (void)budget_count(&file->share, &consuming->entries_bytes, consuming->entries.buffer_capacity);
    consuming->piece_active = handover_number(record, "piece_active");
    consuming->piece_done = handover_number(record, "piece_done");
    uint64_t sequence = consuming->entries.items[0].sequence;
    if (handover_number(record, "entry_is_claimed")) {
        consumer_restore_claim(consuming->consumer, file, sequence);
    }
    /* If the entry was trimmed meanwhile, there is nothing left to acknowledge. */
    if (handover_number(record, "entry_is_part") &&
        consumer_restore_part(consuming->consumer, sequence, &consuming->part, &error) != WALRUS_OK &&
        error.code != WALRUS_E_RANGE) {
        return fs_errno(fs, &error);
    }
    return 0;
}

void consuming_note(const struct fs *fs, const struct open_file *file, int error_number, const char *format, ...)
{
    char text[ERROR_TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    error_list_add(fs->errors, fs_now_ns(), file->topic_id, file->uid, error_number, text);
    report("%s", text);
}

static void describe_missed(char text[ERROR_TEXT_BYTES], const char *group, const struct service_topic *topic,
                            uint64_t missed)
{
    snprintf(text, ERROR_TEXT_BYTES,
             "group '%s' missed %" PRIu64 " %s of '%s', which retention or a trim removed before %s consumed",
             group != NULL ? group : "default", missed, missed == 1 ? "entry" : "entries", service_topic_name(topic),
             missed == 1 ? "it was" : "they were");
}

/* Set while a file asks. The file writes that note itself, so that its opener can see it. */
static _Thread_local bool file_asks;

void consuming_note_missed(const struct fs *fs, const struct open_file *file)
{
    char text[ERROR_TEXT_BYTES];
    struct walrus_error error;
    uint64_t missed = 0;
    file_asks = true;
    enum walrus_code code = service_cursor_missed(consumer_cursor(file->consuming->consumer), &missed, &error);
    file_asks = false;
    if (code == WALRUS_OK && missed > 0) {
        describe_missed(text, file->consuming->group, file->topic, missed);
        consuming_note(fs, file, ERANGE, "%s", text);
    }
}

static void on_missed(const struct mutation *mutation, void *context)
{
    const struct fs *fs = context;
    char text[ERROR_TEXT_BYTES];
    if (!file_asks) {
        describe_missed(text, mutation->name, mutation->topic, mutation->count);
        error_list_add(fs->errors, fs_now_ns(), service_topic_id(mutation->topic), geteuid(), ERANGE, text);
    }
}

int consuming_listen(struct fs *fs)
{
    struct walrus_error error;
    enum walrus_code code = service_listen(fs->log, MUTATION_BIT(MUTATION_TAKE_MISSED), on_missed, fs, &error);
    return code == WALRUS_OK ? 0 : error.system_errno;
}

void consuming_unlisten(struct fs *fs)
{
    service_unlisten(fs->log, on_missed, fs);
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
