#include "service/consumer/cursor_move.h"

#include <inttypes.h>
#include <stdio.h>

#include "service/base/clock.h"
#include "service/core/logged_times.h"
#include "service/core/backend.h"

/* The listing reads each delayed job. */
#define UNDELAYED_COUNT_MAX 1000U
#define TEXT_BYTES (200U + WALRUS_NAME_COMPONENT_MAX)

static void note_delayed(const struct service_job *job, void *context)
{
    struct cursor_move *move = context;
    if (move->undelayed++ == 0)
        move->first_undelayed = job->sequence;
}

static void count_delayed(struct cursor_move *move)
{
    struct service_job_page page = {
        .from = move->to, .states = WALRUS_JOB_DELAYED, .visit = note_delayed, .context = move};
    while (page.from != WALRUS_NO_JOB && move->undelayed < UNDELAYED_COUNT_MAX) {
        page.max_jobs = UNDELAYED_COUNT_MAX - move->undelayed;
        if (service_jobs_list(move->topic, move->group, &page, NULL) != WALRUS_OK)
            return;
    }
}

/* The lag has grown by the revived jobs, by new entries, and by those that a move backward is meant to repeat. */
static void compare_lags(struct cursor_move *move, const struct service_cursor_report *before)
{
    struct service_cursor_report after = {0};
    struct walrus_topic_info info;
    if (service_cursor_find(move->topic, move->group, &after, NULL) != WALRUS_OK ||
        service_topic_info(move->topic, &info, NULL) != WALRUS_OK)
        return;
    if (move->to > move->from && after.cursor.durable_sequence < move->to)
        move->first_kept = after.cursor.durable_sequence;
    uint64_t explained = before->cursor.lag_entries + (info.next_sequence - before->next_sequence);
    if (move->to < move->from)
        explained += move->from - move->to;
    uint64_t unfinished = after.cursor.lag_entries + move->dropped;
    if (unfinished > explained)
        move->revived = unfinished - explained;
}

enum walrus_code cursor_move_submit(struct service_cursor *cursor, struct cursor_move *move, struct walrus_error *error)
{
    const uint64_t passed = move->to > move->from ? move->to - move->from : 0;
    struct mutation mutation = {
        .kind = MUTATION_CURSOR_MOVE, .sequence = move->to - passed, .count = passed, .result.number = &move->dropped};
    struct service_cursor_report before = {0};
    *move = (struct cursor_move){move->topic, move->group,     move->is_group_implied,     move->from,
                                 move->to,    move->is_to_end, .first_kept = WALRUS_NO_JOB};
    /* The warnings need the right to read, which the move does not. */
    const enum walrus_code found = service_cursor_find(move->topic, move->group, &before, NULL);
    if (found == WALRUS_E_NOT_FOUND && move->is_group_implied)
        move->users = topic_users_find(move->topic, move->group);
    if (found == WALRUS_OK && before.backlog.delayed_entries > 0)
        count_delayed(move);
    enum walrus_code code = service_submit_held(cursor, &mutation, error);
    if (code == WALRUS_OK && found == WALRUS_OK)
        compare_lags(move, &before);
    return code;
}

enum walrus_code cursor_move_plan_pass(struct service_cursor *cursor, const struct offset *offset,
                                       struct cursor_move *move, struct walrus_error *error)
{
    struct walrus_topic_info info;
    struct walrus_position place = {};
    uint64_t time_ns = 0;
    enum walrus_code code = service_cursor_get(cursor, &move->from, error);

    move->to = move->from;
    if (code != WALRUS_OK || (code = service_topic_info(move->topic, &info, error)) != WALRUS_OK)
        return code;
    if (offset->kind == OFFSET_END)
        place.sequence = info.next_sequence;
    else if (offset_resolve(offset, &(struct offset_origin){.now_ns = realtime_ns()}, &time_ns) == OFFSET_SEEK_TIME)
        code = service_seek_logged(move->topic, &info, time_ns, &place.sequence, error);
    move->is_to_end = offset->kind == OFFSET_END;
    if (move->is_to_end)
        move->from = info.first_sequence;
    if (code == WALRUS_OK && place.sequence > move->to)
        move->to = place.sequence;
    return code;
}

static const char *jobs_noun(uint64_t count)
{
    return count == 1 ? "job" : "jobs";
}

void cursor_move_warn(const struct cursor_move *move, void (*warn)(const char *text, void *context), void *context)
{
    char text[TEXT_BYTES];
    if (move->dropped > 0) {
        (void)snprintf(text, sizeof text, "the move to %" PRIu64 " dropped %" PRIu64 " unfinished %s", move->to,
                       move->dropped, jobs_noun(move->dropped));
        warn(text, context);
    }
    if (move->revived > 0) {
        (void)snprintf(text, sizeof text,
                       "%" PRIu64 " finished %s from %" PRIu64 " on will run again, even if cancelled; "
                       "`walrus job cancel` skips single jobs",
                       move->revived, jobs_noun(move->revived), move->to > move->from ? move->to : move->from);
        warn(text, context);
    }
    if (move->undelayed > 0) {
        (void)snprintf(text, sizeof text,
                       "the move ended the delay of %s%" PRIu64 " %s; the first is %" PRIu64
                       ", and `walrus job run --delay` postpones jobs again",
                       move->undelayed >= UNDELAYED_COUNT_MAX ? "at least " : "", move->undelayed,
                       jobs_noun(move->undelayed), move->first_undelayed);
        warn(text, context);
    }
    if (topic_users_are_others(&move->users)) {
        (void)snprintf(text, sizeof text,
                       "group 'default' had not used this topic, and now holds back its retention; "
                       "if you meant group '%s', `walrus cursor rm` undoes this move",
                       move->users.other);
        warn(text, context);
    }
}
