/*
 * file_batch.c - .batch: entries are staged per open file and appended as one batch by COMMIT, or never.
 *
 * The write(2) that holds the COMMIT carries its errno; on a read-write descriptor a read returns the same in words,
 * one line per COMMIT, ABORT or error.
 */
#include "fs/views/file_batch.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/revive/pending.h"
#include "fs/state/access.h"
#include "service/base/clock.h"
#include "service/base/escape.h"
#include "service/parse/batch_parser.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/kinds.h"
#include "fs/views/last_line.h"
#include "service/parse/words.h"
#include "service/core/handover.h"
#include "service/request/permission.h"

/* Replies that nobody reads: the oldest go first. */
#define REPLY_BYTES_MAX ((size_t)64 << 10)
#define REPLY_LINE_MAX 640
#define SMALL_GROUP_BYTES 2048u /* counted with the open file */

struct batch_session {
    struct caller caller;
    struct batch_parser parser;
    uint8_t *replies;
    size_t reply_length;
    size_t reply_capacity;
    struct last_line last_line;
    bool is_lost; /* a crash has failed the batch, and no call has said so yet */
};

static struct batch_session *attach(struct open_file *file, uint64_t total_bytes)
{
    const struct batch_limits limits = {.entry_count = WALRUS_BATCH_ENTRIES_MAX,
                                        .total_bytes = total_bytes,
                                        .entry_bytes = WALRUS_ENTRY_MAX,
                                        .total_advice = "split it or raise -o batch_bytes"};
    struct batch_session *session = calloc(1, sizeof *session);
    if (session != NULL) {
        batch_parser_init(&session->parser, &limits);
        session->parser.share = &file->share;
    }
    file->state = session;
    return session;
}

static int count_groups(struct open_file *file, const struct caller *caller)
{
    size_t group_bytes = (size_t)caller->group_count * sizeof(gid_t);
    return group_bytes <= SMALL_GROUP_BYTES || budget_take(&file->share, group_bytes) ? 0 : ENOMEM;
}

/* Later writes count as the opener's, whoever makes them. */
static int batch_open(struct request *request, struct open_file *file, const struct node *node)
{
    (void)node;
    struct batch_session *session = attach(file, request->fs->options->batch_bytes_max);
    if (session == NULL || caller_init(&session->caller, request->req) != 0) {
        return ENOMEM;
    }
    caller_read_umask(&session->caller, request->req);
    return count_groups(file, &session->caller);
}

/* Closing without COMMIT drops a batch, as it has to when the writer was killed. One who forgot it finds out here. */
static void note_dropped(struct fs *fs, const struct batch_session *session)
{
    const struct batch_parser *parser = &session->parser;
    char text[ERROR_TEXT_BYTES];
    if (parser->entry_count > 0 && !fs->abandoning) {
        const char *cause = batch_parser_missed_commit(parser);
        snprintf(text, sizeof text, ".batch: closed without COMMIT, %zu %s dropped%s%s", parser->entry_count,
                 parser->entry_count == 1 ? "entry" : "entries", cause != NULL ? "; " : "", cause != NULL ? cause : "");
        error_list_add(fs->errors, realtime_ns(), 0, session->caller.uid, ECANCELED, text);
    }
}

static void batch_close(struct fs *fs, struct open_file *file)
{
    struct batch_session *session = file->state;
    if (session != NULL) {
        note_dropped(fs, session);
        caller_fini(&session->caller);
        batch_parser_fini(&session->parser);
        budget_shrink(&file->share, &session->replies, &session->reply_capacity, 0);
        free(session);
    }
}

static void add_reply(struct batch_session *session, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void add_reply(struct batch_session *session, const char *format, ...)
{
    char line[REPLY_LINE_MAX];
    va_list arguments;
    va_start(arguments, format);
    int formatted = vsnprintf(line, sizeof line - 1, format, arguments);
    va_end(arguments);
    size_t length = formatted < (int)sizeof line - 1 ? (size_t)formatted : sizeof line - 2;
    line[length++] = '\n';

    while (session->reply_length + length > REPLY_BYTES_MAX) {
        uint8_t *next = (uint8_t *)memchr(session->replies, '\n', session->reply_length) + 1;
        session->reply_length -= (size_t)(next - session->replies);
        memmove(session->replies, next, session->reply_length);
    }
    if (!budget_grow(session->parser.share, &session->replies, &session->reply_capacity, session->reply_length + length,
                     false)) {
        return; /* the errno of the write(2) says it all the same */
    }
    memcpy(session->replies + session->reply_length, line, length);
    session->reply_length += length;
}

/* Says why a batch was refused, here and in .walrus/errors, since shells read no replies. */
static void add_refusal(struct fs *fs, struct batch_session *session, int status, const char *reason)
{
    char line[REPLY_LINE_MAX];
    add_reply(session, "ERR %d %s", status, escape_string(reason, line, sizeof line));
    snprintf(line, sizeof line, ".batch: %s", reason);
    fs_note_error(fs, status, line);
}

/* May the opener of .batch look into every namespace on the way to `name`? `parent` receives the last one's attributes.
 */
static int check_path(struct fs *fs, const struct caller *caller, const char *name, struct walrus_attributes *parent)
{
    char above[WALRUS_NAME_MAX + 1];
    struct walrus_error error;
    struct found_name found;
    const struct user user = access_user(caller);
    const char *slash = strrchr(name, '/');
    snprintf(above, sizeof above, "%.*s", slash != NULL ? (int)(slash - name) : 0, name);
    const struct permission_scope scope = {fs->log, fs->log, READ_FRESH};
    enum walrus_code code = permission_find(scope, &user, above, &found, &error);
    if (code == WALRUS_OK && !found.is_reachable) {
        return EACCES;
    }
    if (code != WALRUS_OK || !found.exists) {
        return fs_errno(fs, &error);
    }
    if (found.node.kind != WALRUS_NODE_NAMESPACE) {
        return ENOTDIR;
    }
    *parent = found.node.attributes;
    return permission_grants(&user, parent, ACCESS_EXECUTE) ? 0 : EACCES;
}

static int create_topic(struct fs *fs, const struct caller *caller, const char *name,
                        const struct walrus_attributes *parent, struct service_topic **topic)
{
    struct walrus_error error;
    struct walrus_topic_settings settings = {
        .attributes = {.mode = 0666 & ~caller->umask,
                       .uid = caller->uid,
                       .gid = (parent->mode & S_ISGID) != 0 ? parent->gid : caller->gid}};
    if (service_topic_open(fs->log, name, WALRUS_CREATE, &settings, topic, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    return 0;
}

/* Whether the opener of .batch may write the topic: an existing one, or one that somebody else made in between. */
static int check_topic(struct fs *fs, const struct caller *caller, struct service_topic *topic)
{
    struct walrus_topic_info info;
    struct walrus_error error;
    if (service_topic_info(topic, &info, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    return access_allowed(caller, &info.settings.attributes, ACCESS_WRITE) ? 0 : EACCES;
}

/*
 * Opens the topic for appending on behalf of the opener of .batch. With `create` it is made if it is missing; without,
 * *topic is NULL then, once it is clear that he may make it. 0 or an errno.
 */
static int open_target(struct fs *fs, const struct caller *caller, const char *name, bool create,
                       struct service_topic **topic)
{
    struct walrus_attributes parent;
    struct walrus_error error;
    *topic = NULL;
    int status = check_path(fs, caller, name, &parent);
    if (status != 0) {
        return status;
    }
    enum walrus_code code = service_topic_open(fs->log, name, 0, NULL, topic, &error);
    if (code == WALRUS_E_NOT_FOUND) {
        if (!access_allowed(caller, &parent, ACCESS_WRITE | ACCESS_EXECUTE)) {
            return EACCES;
        }
        if (!create) {
            return 0;
        }
        status = create_topic(fs, caller, name, &parent, topic);
    } else if (code != WALRUS_OK) {
        status = fs_errno(fs, &error);
    }
    if (status == 0) {
        status = check_topic(fs, caller, *topic);
    }
    if (status != 0) {
        service_topic_close(*topic);
        *topic = NULL;
    }
    return status;
}

static void close_targets(struct service_topic **topics, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        service_topic_close(topics[i]);
    }
    free(topics);
}

/* Opens all topics of the batch. None is made before all could be: a batch that is refused leaves nothing behind. */
static int open_targets(struct fs *fs, struct batch_session *session, struct service_topic **topics)
{
    const struct batch_parser *parser = &session->parser;
    bool lacks_some = false;
    for (int create = 0; create < 2; create++) {
        struct walrus_error error;
        if (lacks_some && service_keep_together(fs->log, parser->topics, parser->topic_count, &error) != WALRUS_OK) {
            add_refusal(fs, session, error.system_errno, error.message);
            return error.system_errno;
        }
        for (size_t i = 0; i < parser->topic_count; i++) {
            if (topics[i] != NULL) {
                continue;
            }
            int status = open_target(fs, &session->caller, parser->topics[i], create != 0, &topics[i]);
            if (status != 0) {
                char reason[REPLY_LINE_MAX];
                snprintf(reason, sizeof reason, "%.400s: %s", parser->topics[i], strerrordesc_np(status));
                add_refusal(fs, session, status, reason);
                return status;
            }
            lacks_some = lacks_some || topics[i] == NULL;
        }
    }
    return 0;
}

static int append_staged(struct fs *fs, struct batch_session *session, struct service_topic **topics)
{
    const struct batch_parser *parser = &session->parser;
    struct walrus_error error;
    struct service_batch_entry *entries = malloc(parser->entry_count * sizeof *entries);
    struct walrus_receipt *receipts = malloc(parser->entry_count * sizeof *receipts);
    struct walrus_slice *metadata = malloc(parser->entry_count * sizeof *metadata);
    int status = 0;
    if (entries == NULL || receipts == NULL || metadata == NULL) {
        add_refusal(fs, session, ENOMEM, "out of memory");
        free(entries);
        free(receipts);
        free(metadata);
        return ENOMEM;
    }
    for (size_t i = 0; i < parser->entry_count; i++) {
        const struct batch_staged_entry *entry = &parser->entries[i];
        assert(entry->topic < parser->topic_count && topics[entry->topic] != NULL);
        assert(entry->offset + entry->length <= parser->data_length);
        entries[i] = (struct service_batch_entry){.topic = topics[entry->topic],
                                                  .data = entry->length > 0 ? parser->data + entry->offset : NULL,
                                                  .length = entry->length};
        metadata[i] = batch_parser_metadata(parser, i);
    }
    unsigned flags = fs->options->batch_uring ? WALRUS_USE_RING : 0;
    if (service_append_topics_with_metadata(fs->log, entries, metadata, parser->entry_count, flags, receipts, &error) !=
        WALRUS_OK) {
        status = error.system_errno;
        add_refusal(fs, session, status, error.message);
    } else if (parser->topic_count > 1) {
        add_reply(session, "OK entries=%zu topics=%zu", parser->entry_count, parser->topic_count);
    } else {
        add_reply(session, "OK entries=%zu sequence=%llu offset=%llu", parser->entry_count,
                  (unsigned long long)receipts[0].sequence, (unsigned long long)receipts[0].offset);
    }
    free(entries);
    free(receipts);
    free(metadata);
    return status;
}

/* Appends what is staged. Whatever the outcome, the next batch starts empty. */
static int commit(struct fs *fs, struct batch_session *session)
{
    size_t topic_count = session->parser.topic_count;
    int status = 0;
    assert(session->parser.failed_errno == 0); /* a batch with a refused line is never appended in part */
    if (session->parser.entry_count == 0) {
        add_reply(session, "OK entries=0");
    } else {
        struct service_topic **topics = calloc(topic_count, sizeof(struct service_topic *));
        if (topics == NULL) {
            status = ENOMEM;
            add_refusal(fs, session, ENOMEM, "out of memory");
        } else {
            status = open_targets(fs, session, topics);
            if (status == 0) {
                status = append_staged(fs, session, topics);
            }
            close_targets(topics, topic_count);
        }
    }
    batch_parser_reset(&session->parser);
    return status;
}

/* Works through one write(2). 0, or the errno of the first thing in it that failed. */
static int take_input(struct fs *fs, struct batch_session *session, const void *data, size_t length)
{
    int first_status = 0;
    bool was_failed = session->parser.failed_errno != 0;
    while (length > 0) {
        int status = 0;
        switch (batch_parser_feed(&session->parser, &data, &length)) {
        case BATCH_MORE:
            break;
        case BATCH_COMMIT:
            status = commit(fs, session);
            break;
        case BATCH_ABORT:
            add_reply(session, "OK aborted=%zu", session->parser.aborted_count);
            break;
        case BATCH_FAILED:
            status = session->parser.failed_errno;
            if (!was_failed) {
                add_refusal(fs, session, status, session->parser.reason);
            }
            break;
        }
        if (first_status == 0) {
            first_status = status;
        }
    }
    return first_status;
}

static bool batch_write(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!may_wait) {
        return false;
    }
    open_file_lock(file, true);
    struct batch_session *session = file->state;
    last_line_note_writer(&session->last_line, request);
    /* A writer that has not heard of the loss may be inside a payload, where ABORT is no command. */
    int status = session->is_lost ? EIO : take_input(request->fs, session, request->data, request->size);
    session->is_lost = false;
    kept_file_note_write(&file->kept, request->requester.unique, status);
    open_file_unlock(file);
    if (status == 0) {
        fuse_reply_write(request->req, request->size);
    } else {
        fuse_reply_err(request->req, status);
    }
    return true;
}

/* The writer closes the file or asks for the reply, so a last command counts without its newline. */
static bool ends_input(const struct request *request, const struct batch_session *session)
{
    return last_line_is_callers(&session->last_line, request) &&
           batch_parser_last_command(&session->parser) != BATCH_MORE;
}

/* A last line with a TAB is staged as it is. Any other matters only if the close would drop something. */
static bool close_is_due(const struct open_file *file)
{
    const struct batch_session *session = file->state;
    size_t length = session->parser.state == BATCH_IN_HEAD ? session->parser.head_length : 0;
    const char *head = word_trim(session->parser.head, &length);
    bool has_staged = session->parser.entry_count > 0 || session->parser.metadata_length > 0;
    return session->is_lost || (has_staged && length > 0 && head[0] != '#');
}

static int finish_input(struct request *request, struct open_file *file)
{
    struct batch_session *session = file->state;
    if (session->is_lost) {
        session->is_lost = false;
        return EIO;
    }
    if (ends_input(request, session)) {
        return take_input(request->fs, session, "\n", 1);
    }
    return last_line_refuse(request, session->parser.metadata_length > 0 ? BATCH_LOOSE_METADATA
                                                                         : "it may be the start of a topic's name");
}

static bool batch_flush(struct request *request, bool may_wait)
{
    static const struct last_line_calls calls = {.is_due = close_is_due, .finish = finish_input};
    const struct batch_session *session = open_file_of(request)->state;
    return last_line_flush(&session->last_line, request, may_wait, &calls);
}

static bool batch_read(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    struct batch_session *session = file->state;
    if (ends_input(request, session)) {
        if (!may_wait) {
            open_file_unlock(file);
            return false;
        }
        pending_note_change(request->requester.unique);
        (void)take_input(request->fs, session, "\n", 1); /* the reply carries the outcome */
    }
    size_t size = session->reply_length < request->size ? session->reply_length : request->size;
    fuse_reply_buf(request->req, (const char *)session->replies, size);
    session->reply_length -= size;
    session->is_lost = session->is_lost && (size == 0 || session->reply_length > 0);
    if (size > 0) {
        memmove(session->replies, session->replies + size, session->reply_length);
    }
    open_file_unlock(file);
    return true;
}

static void lose_batch(struct batch_session *session)
{
    struct batch_parser *parser = &session->parser;
    batch_parser_reset(parser);
    parser->state = BATCH_IN_FAILURE;
    parser->failed_errno = EIO;
    snprintf(parser->reason, sizeof parser->reason, "the daemon crashed during this batch; write ABORT to go on");
    session->is_lost = true;
    add_reply(session, "ERR %d %s", EIO, parser->reason);
}

void file_batch_lose(struct open_file *file, bool is_told)
{
    struct batch_session *session = file->state;
    session->reply_length = 0; /* they may have been read already */
    lose_batch(session);
    session->is_lost = !is_told;
}

static void batch_save(struct open_file *file, struct handover *state)
{
    const struct batch_session *session = file->state;
    const struct batch_parser *parser = &session->parser;
    handover_put_number(state, "gid", session->caller.gid);
    handover_put_number(state, "umask", session->caller.umask);
    handover_put_bytes(state, "groups", session->caller.groups, (size_t)session->caller.group_count * sizeof(gid_t));
    last_line_save(&session->last_line, state);
    handover_put_bytes(state, "replies", session->replies, session->reply_length);
    handover_put_number(state, "total_bytes", parser->limits.total_bytes);
    handover_put_number(state, "owes_error", session->is_lost);
    if (handover_is_brief(state) && parser->entry_count > 0) {
        handover_put_number(state, "batch_is_lost", true);
        handover_put_number(state, "line", parser->line);
        return;
    }
    handover_put_number(state, "parser_state", parser->state);
    handover_put_number(state, "line", parser->line);
    handover_put_bytes(state, "head", parser->head, parser->head_length);
    handover_put_number(state, "bytes_left", parser->bytes_left);
    handover_put_number(state, "errno", (uint64_t)parser->failed_errno);
    handover_put_text(state, "reason", parser->reason);
    if (parser->metadata_length + parser->field_length > 0) {
        const uint8_t *field = parser->data + parser->data_length - parser->field_length;
        handover_put_bytes(state, "metadata", field - parser->metadata_length, parser->metadata_length);
        handover_put_bytes(state, "field", field, parser->field_length);
    }
    handover_put_number(state, "field_kind", parser->field_kind);
    for (size_t i = 0; i < parser->entry_count; i++) {
        const struct batch_staged_entry *entry = &parser->entries[i];
        handover_begin(state, "batch_entry");
        handover_put_text(state, "topic", parser->topics[entry->topic]);
        handover_put_bytes(state, "payload", entry->length > 0 ? parser->data + entry->offset : NULL, entry->length);
        if (entry->metadata_length > 0) {
            handover_put_bytes(state, "metadata", batch_parser_metadata(parser, i).data, entry->metadata_length);
        }
    }
}

/* Stages the metadata that the record has, for the entry that comes next. */
static bool restore_metadata(struct batch_parser *parser, const struct handover_record *record)
{
    struct walrus_slice metadata = {0};
    struct walrus_slice field = {0};
    metadata.data = handover_bytes(record, "metadata", &metadata.length);
    field.data = handover_bytes(record, "field", &field.length);
    return batch_parser_restage_metadata(parser, metadata, (enum walrus_field_kind)handover_number(record, "field_kind"),
                                         field);
}

static int restore_parser(struct batch_parser *parser, const struct handover_record *record)
{
    size_t length = 0;
    for (const struct handover_record *entry = handover_following(record, "batch_entry"); entry != NULL;
         entry = handover_following(entry, "batch_entry")) {
        const char *topic = handover_text(entry, "topic");
        const void *payload = handover_bytes(entry, "payload", &length);
        if (!restore_metadata(parser, entry) ||
            !batch_parser_restage(parser, topic != NULL ? topic : "", payload, length)) {
            return parser->failed_errno;
        }
    }
    if (!restore_metadata(parser, record)) {
        return parser->failed_errno;
    }
    const void *head = handover_bytes(record, "head", &length);
    const char *reason = handover_text(record, "reason");
    uint64_t parser_state = handover_number(record, "parser_state");
    bool in_entry = (parser_state == BATCH_IN_TEXT || parser_state == BATCH_IN_BYTES) && parser->field_kind == 0;
    if (length >= sizeof parser->head || parser_state > BATCH_AFTER_CR || (in_entry && parser->entry_count == 0)) {
        return EPROTO;
    }
    if (length > 0) {
        memcpy(parser->head, head, length);
    }
    parser->head_length = length;
    parser->state = (enum batch_parser_state)parser_state;
    parser->line = handover_number(record, "line");
    parser->bytes_left = handover_number(record, "bytes_left");
    parser->failed_errno = (int)handover_number(record, "errno");
    snprintf(parser->reason, sizeof parser->reason, "%s", reason != NULL ? reason : "");
    return 0;
}

static int batch_restore(struct fs *fs, struct open_file *file, const struct node *node,
                         const struct handover_record *record)
{
    (void)fs;
    (void)node;
    size_t group_bytes = 0;
    size_t reply_length = 0;
    const void *groups = handover_bytes(record, "groups", &group_bytes);
    const void *replies = handover_bytes(record, "replies", &reply_length);
    struct batch_session *session = attach(file, handover_number(record, "total_bytes"));
    if (session == NULL) {
        return ENOMEM;
    }
    last_line_restore(&session->last_line, record);
    session->caller = (struct caller){.uid = file->uid,
                                      .gid = (gid_t)handover_number(record, "gid"),
                                      .umask = (mode_t)handover_number(record, "umask"),
                                      .groups = malloc(group_bytes + sizeof(gid_t)),
                                      .group_count = (int)(group_bytes / sizeof(gid_t))};
    if (session->caller.groups == NULL || count_groups(file, &session->caller) != 0 ||
        !budget_grow(&file->share, &session->replies, &session->reply_capacity, reply_length, true)) {
        return ENOMEM;
    }
    if (group_bytes > 0) {
        memcpy(session->caller.groups, groups, group_bytes);
    }
    if (reply_length > 0) {
        memcpy(session->replies, replies, reply_length);
    }
    session->reply_length = reply_length;
    session->is_lost = handover_number(record, "owes_error") != 0;
    int status = restore_parser(&session->parser, record);
    if (handover_number(record, "batch_is_lost") != 0) {
        lose_batch(session);
    }
    return status;
}

/* A shell that reads replies from a file without positions reads them byte by byte, and loses none. */
const struct file_kind file_kind_batch = {
    .nonseekable = true,
    .appends = true,
    .open = batch_open,
    .read = batch_read,
    .write = batch_write,
    .flush = batch_flush,
    .close = batch_close,
    .save = batch_save,
    .restore = batch_restore,
};
