/*
 * file_jobs.c - .jobs: the unfinished jobs of a group, as one JSON object on each line.
 *
 * The file shows one window of whole lines after the other. A read before the window starts the listing again.
 * Each line of a write is `cancel SEQUENCE` or `run SEQUENCE`, and is durable when the write returns. A program's
 * buffer can end in the middle of a number, so an unfinished last line waits for the next write or the close
 * (last_line.h). Only a write without any newline is a command by itself.
 */
#include "fs/jobs/file_jobs.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/transport/request.h"
#include "fs/views/kinds.h"
#include "fs/views/last_line.h"
#include "service/consumer/topic_users.h"
#include "service/core/handover.h"
#include "service/core/job_rules.h"
#include "service/jobs/job_json.h"
#include "service/jobs/job_steer.h"
#include "service/parse/words.h"

#define WINDOW_BYTES ((size_t)32 << 10) /* small enough for the brief form of a handover */
#define COMMAND_BYTES_MAX 64U

/* Guarded by the open file's mutex. */
struct jobs_file {
    struct job_pager pager;
    bool is_group_sure; /* the path names the group, or the group is known to fit the topic */
    bool knows_order;
    uint64_t next_sequence; /* after the last job in the window */
    uint64_t window_start;  /* in the file */
    struct buffer window;
    size_t counted_bytes;         /* in the file's share */
    char tail[COMMAND_BYTES_MAX]; /* the unfinished line of the last write */
    size_t tail_length;
    struct last_line last_line;
    char group[];
};

/* ---- reading ----------------------------------------------------------------------------------------------------- */

static enum walrus_code fill_window(struct jobs_file *jobs, struct walrus_error *error)
{
    struct group_rules rules;
    struct service_job job;
    enum walrus_code code = WALRUS_OK;
    if (!jobs->knows_order) {
        code = job_rules_of_topic(jobs->pager.topic, jobs->group, RULE_BIT(GROUP_ORDERED), &rules, READ_FRESH, error);
        jobs->pager.is_ordered = rules.is_ordered;
        jobs->knows_order = code == WALRUS_OK;
    }
    while (code == WALRUS_OK && jobs->window.length < WINDOW_BYTES && !jobs->window.failed) {
        code = job_pager_next(&jobs->pager, &job, error);
        if (code != WALRUS_OK || job.state == 0) {
            break;
        }
        job_json_add_line(&jobs->window, service_topic_name(jobs->pager.topic), NULL, jobs->group, &job);
        jobs->next_sequence = job.sequence + 1;
    }
    /* The next window reports a failure that lasts. */
    return jobs->window.length > 0 ? WALRUS_OK : code;
}

static void start_again(struct jobs_file *jobs)
{
    job_pager_reset(&jobs->pager);
    buffer_free(&jobs->window);
    jobs->knows_order = false;
    jobs->next_sequence = 0;
    jobs->window_start = 0;
}

/* Moves the window until it contains `offset`. At the end it is empty. */
static int move_window(struct fs *fs, struct open_file *file, uint64_t offset)
{
    struct jobs_file *jobs = file->state;
    struct walrus_error error;
    if (offset == 0 || offset < jobs->window_start) {
        start_again(jobs);
    }
    while (offset - jobs->window_start >= jobs->window.length) {
        jobs->window_start += jobs->window.length;
        buffer_clear(&jobs->window);
        if (fill_window(jobs, &error) != WALRUS_OK) {
            return fs_errno(fs, &error);
        }
        size_t bytes = jobs->window.capacity + job_pager_bytes(&jobs->pager);
        if (jobs->window.failed || !budget_count(&file->share, &jobs->counted_bytes, bytes)) {
            fs_note_error(fs, ENOMEM, "cannot list jobs: " BUDGET_REFUSAL);
            start_again(jobs);
            (void)budget_count(&file->share, &jobs->counted_bytes, 0);
            return ENOMEM;
        }
        if (jobs->window.length == 0) {
            break;
        }
    }
    return 0;
}

static bool read_jobs(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    const struct jobs_file *jobs = file->state;
    if (!may_wait || !open_file_lock_or_answer(request, true)) {
        return may_wait;
    }
    int status = move_window(request->fs, file, (uint64_t)request->offset);
    uint64_t skip = (uint64_t)request->offset - jobs->window_start;
    if (status != 0) {
        fuse_reply_err(request->req, status);
    } else if (skip >= jobs->window.length) {
        fuse_reply_buf(request->req, NULL, 0);
    } else {
        size_t left = jobs->window.length - (size_t)skip;
        size_t length = left < request->size ? left : request->size;
        file->read_end = (uint64_t)request->offset + length;
        fuse_reply_buf(request->req, jobs->window.chars + skip, length);
    }
    open_file_unlock(file);
    return true;
}

/* ---- steering ---------------------------------------------------------------------------------------------------- */

/* The line is trimmed. */
static bool parse_command(const char *line, size_t length, enum job_action *action, uint64_t *sequence)
{
    char text[COMMAND_BYTES_MAX + 1];
    if (length > COMMAND_BYTES_MAX || memchr(line, '\0', length) != NULL) {
        return false;
    }
    memcpy(text, line, length);
    text[length] = '\0';
    size_t verb_length = strcspn(text, " \t");
    const char *number = text + verb_length + strspn(text + verb_length, " \t");
    if (word_is(text, verb_length, "cancel")) {
        *action = JOB_CANCEL;
    } else if (word_is(text, verb_length, "run")) {
        *action = JOB_RUN;
    } else {
        return false;
    }
    errno = 0;
    *sequence = strtoull(number, NULL, 10);
    return errno == 0 && number[0] != '\0' && number[strspn(number, "0123456789")] == '\0';
}

static int check_group(struct request *request, const struct job_steering *steering)
{
    struct jobs_file *jobs = open_file_of(request)->state;
    char text[ERROR_TEXT_BYTES + WALRUS_NAME_COMPONENT_MAX];
    if (jobs->is_group_sure) {
        return 0;
    }
    const struct topic_users users = topic_users_find(steering->topic, steering->group);
    jobs->is_group_sure = !topic_users_are_others(&users);
    if (jobs->is_group_sure) {
        return 0;
    }
    (void)snprintf(text, sizeof text,
                   "group 'default' has not used this topic, so nothing was changed; did you mean .jobs/@%s? "
                   "Otherwise use .jobs/@default",
                   users.other);
    fs_note_refusal(request, ERANGE, text);
    return ERANGE;
}

static int run_command(struct request *request, struct job_steering *steering, const char *line, size_t length)
{
    struct walrus_error error;
    uint64_t sequence;
    if (!parse_command(line, length, &steering->action, &sequence)) {
        fs_note_refusal(request, EINVAL, "invalid command: expected 'cancel SEQUENCE' or 'run SEQUENCE'");
        return EINVAL;
    }
    if (check_group(request, steering) != 0) {
        return ERANGE;
    }
    if (steering->cursor == NULL &&
        service_cursor_open(steering->topic, steering->group, NULL, &steering->cursor, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    enum walrus_code code = job_steer_one(steering, sequence, &error);
    if (code == WALRUS_E_RANGE || code == WALRUS_E_BUSY) {
        int status = code == WALRUS_E_RANGE ? ERANGE : EBUSY;
        fs_note_refusal(request, status, error.message);
        return status;
    }
    return code == WALRUS_OK ? 0 : fs_errno(request->fs, &error);
}

static int run_line(struct request *request, struct job_steering *steering, const char *bytes, size_t length)
{
    const char *line = word_trim(bytes, &length);
    return length > 0 ? run_command(request, steering, line, length) : 0;
}

static int add_to_tail(struct request *request, struct jobs_file *jobs, const char *bytes, size_t length)
{
    if (length > sizeof jobs->tail - jobs->tail_length) {
        fs_note_refusal(request, EINVAL, "invalid command: the line is too long");
        return EINVAL;
    }
    memcpy(jobs->tail + jobs->tail_length, bytes, length);
    jobs->tail_length += length;
    return 0;
}

/* Stops at the first line that fails. */
static int run_lines(struct request *request, struct jobs_file *jobs, struct job_steering *steering)
{
    const char *at = request->data;
    const char *end = at + request->size;
    const char *newline = memchr(at, '\n', request->size);
    if (newline == NULL && jobs->tail_length == 0) {
        return run_line(request, steering, at, request->size);
    }
    for (; newline != NULL; newline = memchr(at, '\n', (size_t)(end - at))) {
        int status = add_to_tail(request, jobs, at, (size_t)(newline - at));
        if (status == 0) {
            status = run_line(request, steering, jobs->tail, jobs->tail_length);
        }
        if (status != 0) {
            return status;
        }
        jobs->tail_length = 0;
        at = newline + 1;
    }
    return add_to_tail(request, jobs, at, (size_t)(end - at));
}

void file_jobs_lose_line(struct open_file *file)
{
    ((struct jobs_file *)file->state)->tail_length = 0;
}

static int run_commands(struct request *request, struct open_file *file)
{
    struct jobs_file *jobs = file->state;
    struct job_steering steering = {.topic = file->topic, .group = jobs->group};
    open_file_lock(file, true);
    last_line_note_writer(&jobs->last_line, request);
    int status = run_lines(request, jobs, &steering);
    if (status != 0) {
        file_jobs_lose_line(file);
    }
    open_file_unlock(file);
    (void)service_cursor_close(steering.cursor, NULL); /* each change is durable already */
    return status;
}

static bool write_jobs(struct request *request, bool may_wait)
{
    if (!may_wait) {
        return false;
    }
    int status = run_commands(request, open_file_of(request));
    request_reply_write(request, status);
    return true;
}

static bool has_last_command(const struct open_file *file)
{
    const struct jobs_file *jobs = file->state;
    return !word_is(jobs->tail, jobs->tail_length, "");
}

/* `cancel 1` may be what a killed writer has left of `cancel 17`, but only if the topic has had a job 10. */
static int check_complete(struct request *request, const struct open_file *file)
{
    const struct jobs_file *jobs = file->state;
    struct walrus_topic_info info;
    struct walrus_error error;
    enum job_action action;
    uint64_t sequence = 0;
    size_t length = jobs->tail_length;
    const char *line = word_trim(jobs->tail, &length);
    if (!parse_command(line, length, &action, &sequence)) {
        return last_line_refuse(request, "expected 'cancel SEQUENCE' or 'run SEQUENCE'");
    }
    bool ends_in_digit = line + length == jobs->tail + jobs->tail_length;
    if (!ends_in_digit || sequence == 0) {
        return 0;
    }
    if (service_topic_info(file->topic, &info, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    if (info.next_sequence > 0 && sequence <= (info.next_sequence - 1) / 10) {
        return last_line_refuse(request, "its number may be the start of a later job's; end the line with a newline");
    }
    return 0;
}

static int run_last_command(struct request *request, struct open_file *file)
{
    struct jobs_file *jobs = file->state;
    struct job_steering steering = {.topic = file->topic, .group = jobs->group};
    int status = check_complete(request, file);
    if (status != 0) {
        return status;
    }
    status = run_line(request, &steering, jobs->tail, jobs->tail_length);
    jobs->tail_length = 0;
    (void)service_cursor_close(steering.cursor, NULL);
    return status;
}

static bool flush_jobs(struct request *request, bool may_wait)
{
    static const struct last_line_calls calls = {.is_due = has_last_command, .finish = run_last_command};
    const struct jobs_file *jobs = open_file_of(request)->state;
    return last_line_flush(&jobs->last_line, request, may_wait, &calls);
}

/* ---- opening, and restarts --------------------------------------------------------------------------------------- */

static int open_jobs(struct request *request, struct open_file *file, const struct node *node)
{
    const char *group = node->group != NULL ? node->group : "default";
    size_t group_bytes = strlen(group) + 1;
    struct jobs_file *jobs = calloc(1, sizeof *jobs + group_bytes);
    (void)request;
    if (jobs == NULL) {
        return ENOMEM;
    }
    jobs->is_group_sure = node->group != NULL;
    jobs->pager.topic = file->topic;
    jobs->pager.group = memcpy(jobs->group, group, group_bytes);
    file->state = jobs;
    return 0;
}

/* Only the unread part of the window goes along. */
static void save_jobs(struct open_file *file, struct handover *state)
{
    const struct jobs_file *jobs = file->state;
    uint64_t skip = file->read_end - jobs->window_start;
    if (skip > jobs->window.length) {
        skip = 0;
    }
    handover_put_number(state, "next_sequence", jobs->next_sequence);
    handover_put_number(state, "window_start", jobs->window_start + skip);
    handover_put_bytes(state, "tail", jobs->tail, jobs->tail_length);
    last_line_save(&jobs->last_line, state);
    if (skip < jobs->window.length) {
        handover_put_bytes(state, "window", jobs->window.bytes + skip, jobs->window.length - skip);
    }
}

static int restore_jobs(struct fs *fs, struct open_file *file, const struct node *node,
                        const struct handover_record *record)
{
    size_t length = 0;
    const void *bytes = handover_bytes(record, "window", &length);
    (void)fs;
    if (open_jobs(NULL, file, node) != 0) {
        return ENOMEM;
    }
    struct jobs_file *jobs = file->state;
    jobs->next_sequence = handover_number(record, "next_sequence");
    jobs->pager.next_page = jobs->next_sequence;
    jobs->window_start = handover_number(record, "window_start");
    if (length > 0) {
        buffer_append(&jobs->window, bytes, length);
    }
    last_line_restore(&jobs->last_line, record);
    bytes = handover_bytes(record, "tail", &length);
    if (length > 0 && length <= sizeof jobs->tail) {
        memcpy(jobs->tail, bytes, length);
        jobs->tail_length = length;
    }
    return jobs->window.failed ? ENOMEM : 0;
}

static void close_jobs(struct fs *fs, struct open_file *file)
{
    struct jobs_file *jobs = file->state;
    if (jobs != NULL && has_last_command(file) && !fs->abandoning) {
        fs_note_error(fs, EINVAL, "the last command for .jobs has no newline, so it was not run");
    }
    if (jobs != NULL) {
        start_again(jobs);
        (void)budget_count(&file->share, &jobs->counted_bytes, 0);
        free(jobs);
    }
}

const struct file_kind file_kind_jobs = {
    .open = open_jobs,
    .save = save_jobs,
    .restore = restore_jobs,
    .read = read_jobs,
    .write = write_jobs,
    .flush = flush_jobs,
    .close = close_jobs,
};
