/* api_deadlines.c - ends the leases that are due, and moves the jobs that are overdue (store/consume/overdue.h). */
#include <walrus/walrus.h>
#include <walrus/walrus_replica.h>

#include <errno.h>

#include "api/api_consume.h"
#include "api/api_room.h"
#include "base/bytes.h"
#include "store/consume/cursor_list.h"
#include "store/consume/cursor_table.h"
#include "store/consume/cursor_worker.h"
#include "store/consume/dead_letter.h"
#include "store/consume/overdue.h"
#include "store/state/log_state.h"
#include "store/topic/topic_faults.h"

struct reporter {
    void (*visit)(const struct walrus_overdue_report *report, void *context);
    void *context;
};

static bool must_be_repeated(const struct walrus_log *log, enum walrus_code code)
{
    if (log->is_replica) /* the other replicas may have moved the job */
        return !walrus_code_is_refusal(code);
    return (code == WALRUS_E_NO_SPACE || code == WALRUS_E_NO_MEMORY) && !atomic_load(&log->syncs.any_failed);
}

static enum walrus_code try_to_move(struct walrus_cursor *handle, const char *dead_letter, uint64_t *moved,
                                    struct walrus_error *error)
{
    struct letter_target target = {0};
    enum walrus_code code = api_open_dead_letter(handle, dead_letter, &target, error);
    if (code == WALRUS_OK)
        code = dead_letter_move_overdue(handle, &target, moved, error);
    walrus_topic_close(target.topic);
    return code;
}

/* A dead letter gets no ballast below free_bytes_min. */
static bool lacks_disk_space(struct walrus_log *log, enum walrus_code code, const struct walrus_error *error)
{
    uint64_t free_bytes = 0;
    if (!api_lacks_disk_space(log, code, error))
        return false;
    return log->options.free_bytes_min == 0 ||
           (log->io->ops->free_bytes(log->io, &free_bytes) == 0 && free_bytes >= log->options.free_bytes_min);
}

/* A job can hold back all that was consumed after it. Then its move frees space, and may draw on the ballast. */
static enum walrus_code move_with_ballast(struct walrus_cursor *handle, const char *dead_letter, uint64_t *moved,
                                          struct walrus_error *error)
{
    struct walrus_log *log = handle->shared->topic->log;
    struct ballast_draw draw = {&log->room.ballast, BALLAST_FOR_CONSUMER, overdue_bytes_that_pay(handle->shared), 0};
    enum walrus_code code = WALRUS_E_NO_SPACE;
    for (bool pays = draw.bytes > 0; ballast_retry(&draw, pays);) {
        code = try_to_move(handle, dead_letter, moved, error);
        pays = lacks_disk_space(log, code, error) && overdue_bytes_that_pay(handle->shared) > 0;
    }
    return code;
}

static enum walrus_code move_to(struct group_cursor *cursor, const char *dead_letter, uint64_t *moved,
                                struct walrus_error *error)
{
    struct walrus_log *log = cursor->topic->log;
    struct room_wanted wanted = {.bytes = DEAD_LETTER_ROOM_BYTES};
    struct walrus_cursor *handle = NULL; /* keeps the cursor from being deleted during the move */
    enum walrus_code code = group_cursor_enter(cursor->topic, cursor->group, &handle, error);
    if (code != WALRUS_OK)
        return code;
    /* No close follows that would store the slot, so each move does. */
    handle->has_own = true;
    handle->own.mode = WALRUS_STRICTLY_AT_ONCE;
    do
        code = try_to_move(handle, dead_letter, moved, error);
    while (api_retry(log, &wanted, &code, error));
    if (lacks_disk_space(log, code, error))
        code = move_with_ballast(handle, dead_letter, moved, error);
    group_cursor_leave(handle);
    return code;
}

/* Fails only if the move must be repeated. */
static enum walrus_code move_jobs_of(struct group_cursor *cursor, struct reporter reporter, struct walrus_error *error)
{
    struct walrus_topic *topic = cursor->topic;
    char dead_letter[WALRUS_NAME_MAX + 1];
    struct walrus_error own;
    if (!overdue_find(cursor, dead_letter))
        return WALRUS_OK;
    /* Since the take, the topic may have been deleted, or renamed to its dead-letter topic. */
    if (topic_is_given_up(topic) || strcmp(dead_letter, topic->name) == 0) {
        overdue_give_up(cursor);
        return WALRUS_OK;
    }
    struct walrus_overdue_report report = {
        .topic = topic->name, .group = cursor->group->name, .dead_letter = dead_letter};
    pthread_mutex_lock(&topic->log->timer.move_lock);
    enum walrus_code code = topic_note_fault(topic, move_to(cursor, dead_letter, &report.moved, &own), &own, NULL);
    pthread_mutex_unlock(&topic->log->timer.move_lock);
    if (code != WALRUS_OK && !must_be_repeated(topic->log, code)) {
        overdue_give_up(cursor);
        report.refusal = &own;
        code = WALRUS_OK;
    }
    /* The timer repeats the move, perhaps for hours. A replica's caller deals with the failure itself. */
    if (code != WALRUS_OK && !topic->log->is_replica && !cursor->has_told_failed_move)
        report.refusal = &own;
    cursor->has_told_failed_move = code != WALRUS_OK;
    if (reporter.visit && (report.moved > 0 || report.refusal))
        reporter.visit(&report, reporter.context);
    return error_pass(error, code, &own);
}

/* Cursors can share a dead-letter topic, so all replicas must take them in one order, and pass over none. */
static enum walrus_code move_overdue_jobs(struct walrus_log *log, struct reporter reporter, struct walrus_error *error)
{
    struct cursor_list list;
    enum walrus_code failure = WALRUS_OK;
    if (!cursor_list_fill(log, overdue_is_noted, &list))
        return error_system(error, -ENOMEM, "move jobs to their dead-letter topics");
    for (size_t i = 0; i < list.count && (failure == WALRUS_OK || !log->is_replica); i++) {
        enum walrus_code code = move_jobs_of(list.items[i], reporter, error);
        overdue_note_again(list.items[i]);
        if (code != WALRUS_OK)
            failure = code;
    }
    cursor_list_free(&list);
    return failure;
}

enum walrus_code walrus_consumers_expire_with(struct walrus_log *log,
                                              void (*visit)(const struct walrus_overdue_report *report, void *context),
                                              void *context, struct walrus_error *error)
{
    enum walrus_code code = log_check_writable(log, error);
    if (code != WALRUS_OK)
        return code;
    cursor_worker_expire(log);
    pthread_mutex_lock(&log->timer.round_lock);
    if (atomic_exchange(&log->timer.due_ns, UINT64_MAX) != UINT64_MAX)
        code = move_overdue_jobs(log, (struct reporter){visit, context}, error);
    if (code != WALRUS_OK)
        log_note_overdue(log, 0);
    pthread_mutex_unlock(&log->timer.round_lock);
    return code;
}

enum walrus_code walrus_consumers_expire(struct walrus_log *log, struct walrus_error *error)
{
    return walrus_consumers_expire_with(log, NULL, NULL, error);
}

uint64_t walrus_consumers_next_deadline(struct walrus_log *log)
{
    const uint64_t long_ago_ns = 1;
    uint64_t due_ns = atomic_load(&log->timer.due_ns);
    if (due_ns == 0)
        return long_ago_ns;
    if (due_ns != UINT64_MAX)
        due_ns += group_cursor_clock_offset_ns(log);
    return min_u64(due_ns, cursor_worker_next_deadline(log));
}

void walrus_consumers_set_timer(struct walrus_log *log, enum walrus_code (*expire)(void *context), void *context)
{
    pthread_mutex_lock(&log->timer.call_lock);
    log->timer.expire = expire;
    log->timer.context = context;
    pthread_mutex_unlock(&log->timer.call_lock);
}

void api_prepare_timer(struct walrus_log *log)
{
    if (!atomic_load(&log->timer.expire_itself))
        atomic_store(&log->timer.expire_itself, walrus_consumers_expire);
}
