/* api_consume.h - argument checks that the consuming calls share. */
#ifndef WALRUS_API_API_CONSUME_H
#define WALRUS_API_API_CONSUME_H

#include <string.h>

#include "api/api_check.h"
#include "store/consume/group_table.h"

/* Only NULL means the default group. "" names none, so an unset variable consumes nothing. */
static inline const char *api_group_name(const char *group)
{
    return group ? group : DEFAULT_GROUP_NAME;
}

static inline enum walrus_code api_check_queue(const struct walrus_queue_settings *settings, struct walrus_error *error)
{
    if (!settings)
        return error_set(error, WALRUS_E_INVALID, 0, "'settings' must not be NULL");
    if (!memchr(settings->dead_letter, '\0', sizeof(settings->dead_letter)))
        return error_set(error, WALRUS_E_NAME_TOO_LONG, 0, "the dead-letter topic's name is longer than %u bytes",
                         WALRUS_NAME_MAX);
    if (settings->dead_letter[0] != '\0')
        return error_prefix(error, api_check_name(settings->dead_letter, error), "dead-letter topic");
    if (settings->max_deliveries > 0)
        return error_set(error, WALRUS_E_INVALID, 0, "a limit on deliveries needs a dead-letter topic; set that too");
    return WALRUS_OK;
}

/* How much of what undo keeps is freed at a time when a move finds no space. */
#define DEAD_LETTER_ROOM_BYTES 65536u

struct letter_target;

/* Opens or creates the topic to which the dead letters of `cursor` are appended. The caller closes target->topic. */
enum walrus_code api_open_dead_letter(struct walrus_cursor *cursor, const char *name, struct letter_target *target,
                                      struct walrus_error *error);

/*
 * Opens the transit topic from `source` to `name`, or leaves `*topic` alone if entries may go straight there. Each kind
 * of entry has its own `suffix`, of a few bytes.
 */
enum walrus_code api_open_transit(struct walrus_topic *source, const char *name, const char *suffix,
                                  struct walrus_topic **topic, struct walrus_error *error);

/* Completes a walrus_cursor_finish_start() whose outcome nobody has asked for. */
void api_end_started_finish(struct walrus_cursor *cursor);

/* Call it before a job of the log can be in its last delivery. */
void api_prepare_timer(struct walrus_log *log);

enum walrus_code api_check_group_name(const char *group, struct walrus_error *error);

/* WALRUS_E_INVALID unless the runs ascend without overlap, and none is empty. */
enum walrus_code api_check_runs(const struct walrus_run *runs, size_t run_count, struct walrus_error *error);

#endif
