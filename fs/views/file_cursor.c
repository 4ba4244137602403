/*
 * file_cursor.c - .cursor: where a group stands on a topic. Reading gives the sequence of the entry that comes next for
 * it; writing a place (offset_text.h) moves it there. +5 and -10 count from where it stands. One write(2) is one move,
 * durable when it returns, and carries its errno: ERANGE for a place before the first retained entry or behind the end,
 * never a place nearby instead. A move to the end or to a time also passes what the group has left in rotated topics.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "fs/views/file_text.h"
#include "fs/views/file_topic.h"
#include "fs/views/kinds.h"
#include "fs/state/fs_state.h"
#include "fs/consuming/consuming_life.h"
#include "service/parse/offset_text.h"
#include "fs/transport/request.h"
#include "service/base/buffer.h"
#include "service/base/clock.h"
#include "service/core/logged_times.h"
#include "service/consumer/cursor_move.h"
#include "service/core/handover.h"
#include "service/parse/words.h"

static enum walrus_code get_position(const struct open_file *file, uint64_t *sequence, struct walrus_error *error)
{
    return service_cursor_get(consumer_cursor(file->consuming->consumer), sequence, error);
}

static int fill_cursor(struct request *request, const struct open_file *file, struct buffer *text)
{
    struct walrus_error error;
    uint64_t sequence;
    const struct node *node = node_table_find(&request->fs->nodes, file->node_id);
    if (file->consuming == NULL && node == NULL) {
        return ESTALE;
    }
    enum walrus_code code = file->consuming != NULL ? get_position(file, &sequence, &error)
                                                    : consumer_position(file->topic, node->group, &sequence, &error);
    if (code != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    buffer_printf(text, "%" PRIu64 "\n", sequence);
    return 0;
}

static int open_cursor(struct request *request, struct open_file *file, const struct node *node)
{
    const struct consuming_use use = {.style = CONSUMER_SHARES,
                                      .stays = (request->file_info.flags & O_ACCMODE) == O_RDONLY};
    int status = consuming_attach(request, file, node, use);
    /* A group with Kafka members gives out no handles, but a reader can do without one. */
    if (status == EBUSY && use.stays) {
        consuming_close(request->fs, file);
        status = 0;
    }
    return status == 0 ? text_file_open(file, fill_cursor) : status;
}

static int restore_cursor(struct fs *fs, struct open_file *file, const struct node *node,
                          const struct handover_record *record)
{
    int status = handover_number(record, "uses_cursor") != 0 ? consuming_restore(fs, file, node, record) : 0;
    return status == 0 ? text_file_restore(file, fill_cursor, record) : status;
}

static void close_cursor(struct fs *fs, struct open_file *file)
{
    text_file_close(fs, file);
    consuming_close(fs, file);
}

/* ---- moving ---- */

/* ERANGE if what was appended at that time may be gone, since the first retained entry is younger. */
static int check_retained(struct fs *fs, struct service_topic *topic, const struct walrus_position *found,
                          uint64_t time_ns)
{
    struct walrus_topic_info info;
    struct walrus_error error;
    struct walrus_entries entries = {0};
    struct walrus_position position = *found;
    const struct walrus_read_limits one = {.max_entries = 1};
    if (service_topic_info(topic, &info, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    if (info.first_sequence == 0 || found->sequence > info.first_sequence) {
        return 0;
    }
    int status = service_read_entries(topic, &position, &one, &entries, &error) == WALRUS_OK ? 0 : fs_errno(fs, &error);
    if (status == 0 && entries.count > 0 && entries.items[0].time_ns > time_ns) {
        status = ERANGE;
    }
    walrus_entries_free(&entries);
    return status;
}

static int find_time(struct fs *fs, struct service_topic *topic, const struct walrus_topic_info *info, uint64_t time_ns,
                     uint64_t *sequence)
{
    struct walrus_error error;
    struct walrus_position position = {};
    if (service_seek_logged(topic, info, time_ns, &position.sequence, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    *sequence = position.sequence;
    return check_retained(fs, topic, &position, time_ns);
}

/* Finds the move's target. A relative place counts from `move->from`. 0 or an errno. */
static int resolve(struct fs *fs, const struct offset *offset, struct cursor_move *move)
{
    struct service_topic *topic = move->topic;
    struct walrus_topic_info info;
    struct walrus_error error;
    if (service_topic_info(topic, &info, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    const struct offset_origin origin = {.first_sequence = info.first_sequence,
                                         .next_sequence = info.next_sequence,
                                         .plus = move->from,
                                         .minus = move->from,
                                         .stored = move->from,
                                         .now_ns = realtime_ns()};
    enum offset_result result = offset_resolve(offset, &origin, &move->to);
    if (offset->kind == OFFSET_END) { /* scripts empty a queue this way, so it passes the jobs before the cursor too */
        move->from = info.first_sequence;
        move->is_to_end = true;
    }
    if (result == OFFSET_SEEK_TIME) {
        return find_time(fs, topic, &info, move->to, &move->to);
    }
    return result == OFFSET_FOUND ? 0 : ERANGE;
}

static void note_range(const struct request *request, struct service_topic *topic)
{
    struct walrus_topic_info info;
    char text[200 + OFFSET_TEXT_MAX];
    size_t length = request->size;
    const char *word = word_trim(request->data, &length);
    if (service_topic_info(topic, &info, NULL) == WALRUS_OK) {
        snprintf(text, sizeof text,
                 "'%.*s' is out of range: the topic has sequences %" PRIu64 " to %" PRIu64
                 "; a number without a unit counts entries",
                 (int)length, word, info.first_sequence, info.next_sequence);
        fs_note_refusal(request, ERANGE, text);
    }
}

static int parse(const struct request *request, struct offset *offset)
{
    char text[ERROR_TEXT_BYTES];
    const struct time_context context = {.now_ns = realtime_ns()};
    const char *why = offset_target_from_text(request->data, request->size, &context, offset);
    if (why == NULL && offset->kind != OFFSET_STORED) {
        return 0;
    }
    snprintf(text, sizeof text, "invalid position: %s", why != NULL ? why : "'stored' is where the cursor is already");
    fs_note_refusal(request, EINVAL, text);
    return EINVAL;
}

/* The beginning, the end and times are clipped to what is there, even if retention has just moved on. */
static enum walrus_code move_clipped_locked(struct open_file *file, enum offset_kind kind, struct cursor_move *move,
                                            struct walrus_error *error)
{
    bool clips = kind == OFFSET_START || kind == OFFSET_END || kind == OFFSET_TIME || kind == OFFSET_AGO;
    for (;;) {
        struct walrus_topic_info info;
        uint64_t now;
        enum walrus_code code = consumer_move_locked(file->consuming->consumer, move, error);
        if (code != WALRUS_E_RANGE || !clips || get_position(file, &now, NULL) != WALRUS_OK ||
            service_topic_info(file->topic, &info, NULL) != WALRUS_OK) {
            return code;
        }
        /* While entries are being freed, a new cursor is behind them already. */
        uint64_t first = info.first_sequence > move->to ? info.first_sequence : now;
        if (first <= move->to) {
            return code;
        }
        move->to = first;
    }
}

static void note_warning(const char *text, void *request)
{
    fs_note_refusal(request, ECANCELED, text);
}

struct passing {
    struct request *request;
    struct offset offset;
};

static enum walrus_code pass_rotated(void *context, struct consumer *consumer, struct service_topic *topic,
                                     struct walrus_error *error)
{
    const struct passing *passing = context;
    struct cursor_move move = {.topic = topic, .group = consumer_group(consumer)};
    consumer_lock(consumer);
    enum walrus_code code = cursor_move_plan_pass(consumer_cursor(consumer), &passing->offset, &move, error);
    const bool passes = code == WALRUS_OK && move.to > move.from;
    if (passes) {
        code = consumer_move_locked(consumer, &move, error);
    }
    consumer_unlock(consumer);
    if (passes && code == WALRUS_OK) {
        cursor_move_warn(&move, note_warning, passing->request);
    }
    return code;
}

static int move_cursor(struct request *request, struct open_file *file)
{
    struct fs *fs = request->fs;
    struct walrus_error error;
    struct offset offset;
    const struct node *node = node_table_find(&fs->nodes, file->node_id);
    struct cursor_move move = {.topic = file->topic,
                               .group = consumer_group(file->consuming->consumer),
                               .is_group_implied = node != NULL && node->group == NULL};
    int status = parse(request, &offset);
    if (status != 0) {
        return status;
    }
    consumer_lock(file->consuming->consumer);
    if (get_position(file, &move.from, &error) != WALRUS_OK) {
        status = fs_errno(fs, &error);
    } else {
        status = resolve(fs, &offset, &move);
    }
    if (status == 0 && move_clipped_locked(file, offset.kind, &move, &error) != WALRUS_OK) {
        status = fs_errno(fs, &error);
    }
    if (status == 0) {
        consuming_note_missed(fs, file);
    }
    consumer_unlock(file->consuming->consumer);
    if (status == 0) {
        cursor_move_warn(&move, note_warning, request);
    }
    if (status == ERANGE) {
        note_range(request, file->topic);
    }
    struct passing passing = {request, offset};
    if (status == 0 && follower_visit_rotated(file->consuming->follower, pass_rotated, &passing, &error) != WALRUS_OK) {
        status = fs_errno(fs, &error);
    }
    return status;
}

static bool write_cursor(struct request *request, bool may_wait)
{
    if (!may_wait) {
        return false;
    }
    /* Some programs write the newline apart from the position. A blank write without a position before it is wrong. */
    bool ends_line = request->offset > 0 && word_is(request->data, request->size, "");
    int status = ends_line ? 0 : move_cursor(request, open_file_of(request));
    request_reply_write(request, status);
    return true;
}

const struct file_kind file_kind_cursor = {
    .open_waits = true,
    .open = open_cursor,
    .save = text_file_save,
    .restore = restore_cursor,
    .read = text_file_read,
    .write = write_cursor,
    .sync = file_topic_sync,
    .close_waits = open_file_close_waits,
    .close = close_cursor,
};
