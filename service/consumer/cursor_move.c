#include "service/consumer/cursor_move.h"

#include <inttypes.h>
#include <stdio.h>

#include "service/core/backend.h"

/* A report does not say where the held and waiting jobs are, so each may be before the target. */
static uint64_t most_dropped_by_set(const struct service_cursor_report *report, const struct cursor_move *move)
{
    if (move->to <= report->cursor.durable_sequence)
        return 0;
    uint64_t most = report->queue.in_flight + report->backlog.delayed_entries + report->schedule.waiting_for_key;
    if (move->to > report->cursor.sequence)
        most += move->to - report->cursor.sequence;
    return most < report->cursor.lag_entries ? most : report->cursor.lag_entries;
}

static enum walrus_code set_instead(struct service_cursor *cursor, struct cursor_move *move, uint64_t passed,
                                    struct walrus_error *error)
{
    struct service_cursor_report report = {0};
    enum walrus_code code = service_cursor_find(move->topic, move->group, &report, error);
    if (code == WALRUS_OK) {
        move->dropped = most_dropped_by_set(&report, move);
        move->is_estimate = move->dropped > 0;
    } else if (code == WALRUS_E_NOT_FOUND) { /* the group has no cursor yet */
        move->dropped = passed;
    } else {
        return code;
    }
    return service_cursor_set(cursor, move->to, error);
}

enum walrus_code cursor_move_submit(struct service_cursor *cursor, struct cursor_move *move, struct walrus_error *error)
{
    uint64_t passed = move->to > move->from ? move->to - move->from : 0;
    struct mutation mutation = {
        .kind = MUTATION_CURSOR_MOVE, .sequence = move->to - passed, .count = passed, .result.number = &move->dropped};
    move->dropped = 0;
    move->is_estimate = false;
    enum walrus_code code = service_submit_held(cursor, &mutation, error);
    return code == WALRUS_E_VERSION ? set_instead(cursor, move, passed, error) : code;
}

bool cursor_move_describe(const struct cursor_move *move, char text[CURSOR_MOVE_TEXT_BYTES])
{
    const char *reason = "; jobs that are held or wait are kept only from version 0.2.4 and cluster level 4 on";
    (void)snprintf(text, CURSOR_MOVE_TEXT_BYTES, "the move to %" PRIu64 " dropped %s%" PRIu64 " unfinished %s%s",
                   move->to, move->is_estimate ? "up to " : "", move->dropped, move->dropped == 1 ? "job" : "jobs",
                   move->is_estimate ? reason : "");
    return move->dropped > 0;
}
