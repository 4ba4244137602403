#include "fs/consuming/consuming.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/mutation.h"

struct service_topic *consuming_topic(const struct open_file *file)
{
    return follower_topic(file->consuming->follower);
}

enum walrus_code consuming_update_framing(struct open_file *file, enum read_mode mode, struct walrus_error *error)
{
    struct walrus_topic_info info;
    if (file->framing_is_final) {
        return WALRUS_OK;
    }
    enum walrus_code code = service_topic_info_with(consuming_topic(file), &info, mode, error);
    /* A node describes a topic that it no longer has by its id alone. */
    if (code == WALRUS_OK && info.created_ns != 0) {
        open_file_keep_settings(file, &info);
    }
    return code;
}

void consuming_note(const struct fs *fs, const struct open_file *file, int error_number, const char *format, ...)
{
    char text[ERROR_TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    error_list_add(fs->errors, realtime_ns(), file->topic_id, file->uid, error_number, text);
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
        describe_missed(text, consumer_group(file->consuming->consumer), consuming_topic(file), missed);
        consuming_note(fs, file, ERANGE, "%s", text);
    }
}

static void on_missed(const struct mutation *mutation, void *context)
{
    const struct fs *fs = context;
    char text[ERROR_TEXT_BYTES];
    if (!file_asks) {
        describe_missed(text, mutation->name, mutation->topic, mutation->count);
        error_list_add(fs->errors, realtime_ns(), service_topic_id(mutation->topic), geteuid(), ERANGE, text);
    }
}

int consuming_listen(struct fs *fs)
{
    struct walrus_error error;
    enum walrus_code code = service_listen(fs->log, CHANGE_MISSED, on_missed, fs, &error);
    return code == WALRUS_OK ? 0 : error.system_errno;
}

void consuming_unlisten(struct fs *fs)
{
    service_unlisten(fs->log, on_missed, fs);
}

void consuming_unlocking(struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    if (consuming == NULL || consuming->consumer == NULL) {
        return;
    }
    consumer_sent(consuming->consumer, atomic_load(&file->read_end) >= consuming->last_end);
    /* An entry's length is known only after reading it. So one entry may exceed the limit, and the next is refused. */
    size_t size =
        consuming->entries.buffer_capacity + consuming->spare_entries.buffer_capacity + consuming->spare_text_bytes;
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

struct peek_read {
    struct open_file *file;
    size_t bytes;
    struct consumer_peek before;
};

static enum walrus_code peek_retained(struct open_file *file, size_t bytes, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = bytes, .count_delimiters = true};
    struct consuming *consuming = file->consuming;
    struct service_topic *topic = consuming_topic(file);
    struct walrus_position *position = &consuming->peek.position;
    struct walrus_topic_info info;
    for (;;) {
        enum walrus_code code =
            consumer_peek(consuming->consumer, topic, &consuming->peek, &limits, &consuming->entries, error);
        if (code != WALRUS_E_RANGE || service_topic_info(topic, &info, NULL) != WALRUS_OK ||
            position->sequence >= info.first_sequence) {
            return code;
        }
        *position = (struct walrus_position){.sequence = info.first_sequence, .offset = info.first_offset};
    }
}

static enum walrus_code read_peek(void *context, struct walrus_position *end, struct walrus_error *error)
{
    const struct peek_read *read = context;
    read->file->consuming->peek = read->before;
    enum walrus_code code = peek_retained(read->file, read->bytes, error);
    end->sequence = read->file->consuming->peek.position.sequence;
    return code;
}

enum walrus_code consuming_peek(struct open_file *file, size_t bytes, struct walrus_error *error)
{
    struct consuming *consuming = file->consuming;
    for (;;) {
        struct peek_read read = {file, bytes, consuming->peek};
        enum walrus_code code =
            topic_history_read(&file->history, consuming_topic(file), read.before.position, read_peek, &read, error);
        if (code != WALRUS_OK) {
            consuming->peek = read.before;
        }
        if (code != WALRUS_OK || consuming->entries.count > 0 || !follower_step(consuming->follower)) {
            return code;
        }
        if ((code = consuming_begin_peek(file, error)) != WALRUS_OK) {
            return code;
        }
    }
}

enum walrus_code consuming_begin_peek(struct open_file *file, struct walrus_error *error)
{
    struct walrus_topic_info info;
    file->consuming->peek = (struct consumer_peek){};
    enum walrus_code code = consumer_peek_begin(file->consuming->consumer, &file->consuming->peek, error);
    /* A turn to another topic has left the framing open. */
    if (code == WALRUS_OK && !file->framing_is_final &&
        (code = service_topic_info(consuming_topic(file), &info, error)) == WALRUS_OK) {
        topic_history_begin(&file->history, &info);
    }
    return code;
}

size_t consuming_shown_length_of_all(const struct open_file *file, const struct walrus_entries *entries)
{
    size_t sum = 0;
    for (size_t i = 0; i < entries->count; i++) {
        sum += consuming_shown_length(file, &entries->items[i]);
    }
    return sum;
}

void consuming_show_all(const struct open_file *file, const struct walrus_entries *entries, char *to)
{
    for (size_t i = 0; i < entries->count; i++) {
        const struct walrus_entry *entry = &entries->items[i];
        if (entry->length > 0) {
            to = mempcpy(to, entry->data, entry->length);
        }
        if (file->delimiter_length > 0) {
            *to++ = (char)file->delimiter;
        }
    }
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

bool consuming_has_unread_bytes(const struct open_file *file, uint64_t position)
{
    const struct consuming *consuming = file->consuming;
    return position > consuming->last_start && position + file->delimiter_length < consuming->last_end;
}
