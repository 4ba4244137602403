#include "fs/views/worker_options.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "fs/consuming/consuming.h"
#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "service/parse/words.h"
#include "service/report/metadata_json.h"

#define BATCH_WORD "batch"

/* ---- the words ---- */

/* 0 if the text is not a number within the limit. */
static uint32_t parse_batch(const char *bytes, size_t length)
{
    const char *digits = word_trim(bytes, &length);
    uint32_t count = 0;
    for (size_t i = 0; i < length; i++) {
        if (!isdigit((unsigned char)digits[i]) || count > WALRUS_BATCH_ENTRIES_MAX) {
            return 0;
        }
        count = count * 10 + (uint32_t)(digits[i] - '0');
    }
    return count <= WALRUS_BATCH_ENTRIES_MAX ? count : 0;
}

enum option_line { LINE_IS_OPTION, LINE_IS_BLANK, LINE_IS_BAD_BATCH, LINE_IS_OTHER };

static enum option_line parse_line(const char *bytes, size_t length, struct worker_options *options)
{
    const size_t word_length = strlen(BATCH_WORD);
    const char *line = word_trim(bytes, &length);
    if (word_is(line, length, "metadata")) {
        options->shows_metadata = true;
    } else if (word_is(line, length, "ack-on-read")) {
        options->acks_on_read = true;
    } else if (length >= word_length && strncasecmp(line, BATCH_WORD, word_length) == 0) {
        options->batch_jobs = parse_batch(line + word_length, length - word_length);
        return options->batch_jobs > 0 ? LINE_IS_OPTION : LINE_IS_BAD_BATCH;
    } else {
        return length == 0 ? LINE_IS_BLANK : LINE_IS_OTHER;
    }
    return LINE_IS_OPTION;
}

bool worker_options_take(struct request *request, struct open_file *file, int *status)
{
    struct worker_options options = file->consuming->options;
    enum option_line last = LINE_IS_BLANK;
    bool has_option = false;
    const char *end = (const char *)request->data + request->size;
    for (const char *line = request->data; line < end && (last == LINE_IS_OPTION || last == LINE_IS_BLANK);) {
        const char *newline = memchr(line, '\n', (size_t)(end - line));
        const char *next = newline != NULL ? newline + 1 : end;
        last = parse_line(line, (size_t)(next - line), &options);
        has_option |= last == LINE_IS_OPTION || last == LINE_IS_BAD_BATCH;
        line = next;
    }
    if (!has_option || !file->kind->is_stream) {
        return false;
    }
    if (last == LINE_IS_BAD_BATCH) {
        *status = refusal(request, NULL, EINVAL, "batch: expected a number from 1 to %u", WALRUS_BATCH_ENTRIES_MAX);
    } else if (last == LINE_IS_OTHER) {
        *status = refusal(request, NULL, EINVAL, "expected metadata, ack-on-read or batch N on each line");
    } else if (consumer_has_unsettled(file->consuming->consumer)) {
        /* The worker could not tell whether the word applies to the job that it holds. */
        *status =
            refusal(request, NULL, EBUSY, "a job is held; write metadata, ack-on-read and batch before the first read");
    } else {
        file->consuming->options = options;
        *status = 0;
    }
    return true;
}

/* ---- the text of the jobs ---- */

uint32_t worker_options_batch(const struct open_file *file)
{
    const struct worker_options *options = &file->consuming->options;
    const bool can_tell_jobs_apart = file->delimiter_length > 0 || options->shows_metadata;
    return can_tell_jobs_apart && options->batch_jobs > 1 ? options->batch_jobs : 1;
}

static enum walrus_code add_metadata(struct buffer *text, const struct open_file *file, const struct walrus_entry *job,
                                     struct walrus_error *error)
{
    uint32_t deliveries = 0;
    enum walrus_code code =
        service_cursor_deliveries(consumer_cursor(file->consuming->consumer), job->sequence, &deliveries, error);
    buffer_printf(text, "{\"sequence\":%" PRIu64 ",\"deliveries\":%" PRIu32 ",\"time_ns\":%" PRIu64 ",\"bytes\":%zu",
                  job->sequence, deliveries, job->time_ns, consuming_shown_length(file, job));
    json_add_metadata(text, walrus_entry_metadata(job));
    buffer_printf(text, "}\n");
    /* A job that is lost already is still shown, and its answer fails, as without the line. */
    return code == WALRUS_E_RANGE ? WALRUS_OK : code;
}

/* Adds the first job, and the next ones as far as they fit. `*count` gets their number. */
static enum walrus_code add_jobs(struct buffer *text, const struct open_file *file, const struct walrus_entries *jobs,
                                 size_t room_bytes, size_t *count, struct walrus_error *error)
{
    /* The framing of a topic that was empty may have changed since the take asked for a batch. */
    const size_t most = worker_options_batch(file);
    enum walrus_code code = WALRUS_OK;
    for (*count = 0; *count < jobs->count && *count < most && code == WALRUS_OK; (*count)++) {
        const struct walrus_entry *job = &jobs->items[*count];
        const size_t length_before = text->length;
        if (file->consuming->options.shows_metadata) {
            code = add_metadata(text, file, job, error);
        }
        buffer_append(text, job->data, job->length);
        buffer_append(text, &file->delimiter, file->delimiter_length);
        if (*count > 0 && text->length > room_bytes) {
            text->length = length_before;
            break;
        }
    }
    return code == WALRUS_OK && text->failed ? service_fail_memory(error, "hand out a job") : code;
}

enum walrus_code worker_options_join(struct open_file *file, struct walrus_entries *jobs, size_t room_bytes,
                                     struct walrus_error *error)
{
    struct consumer *consumer = file->consuming->consumer;
    struct walrus_entry *first = &jobs->items[0];
    struct buffer text = {0};
    size_t count = 0;
    if (jobs->count == 1 && !file->consuming->options.shows_metadata) {
        return WALRUS_OK;
    }
    enum walrus_code code = add_jobs(&text, file, jobs, room_bytes, &count, error);
    if (code == WALRUS_OK && count < jobs->count) {
        const struct walrus_run rest = {first->sequence + count, first->sequence + jobs->count};
        code = consumer_settle_run(consumer, rest, CONSUMER_RELEASE, NULL, &(struct consumer_tally){0}, error);
    }
    if (code != WALRUS_OK) {
        buffer_free(&text);
        (void)consumer_release_unseen(consumer, &(struct walrus_error){0});
        return code;
    }
    free(jobs->buffer);
    jobs->count = 1;
    first->data = jobs->buffer = text.bytes;
    first->length = jobs->buffer_used = text.length - file->delimiter_length;
    jobs->buffer_capacity = text.capacity;
    return WALRUS_OK;
}
