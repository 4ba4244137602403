#include "tools/queue/holder.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#define RULES_MAX_AGE_NS 1000000000U /* a running worker follows `group config` within this time */

void holder_begin(struct holder *holder, struct service *service, struct service_topic *topic,
                  struct service_cursor *cursor)
{
    holder->service = service;
    holder->topic = topic;
    holder->cursor = cursor;
    holder->rules_ns = 0;
    holder->old_daemon = false;
}

static enum walrus_code read_rules(struct holder *holder, struct walrus_error *error)
{
    struct walrus_queue_settings *rules = &holder->rules;
    enum walrus_code code = service_group_get_queue(holder->service, holder->group, rules, error);

    holder->old_daemon = code == WALRUS_E_VERSION;
    /* The take reports a group that was deleted. */
    if (holder->old_daemon || code == WALRUS_E_NOT_FOUND)
        *rules = (struct walrus_queue_settings){0};
    else if (code != WALRUS_OK)
        return code;
    queue_options_apply(&holder->options, rules);
    if (holder->old_daemon && rules->max_deliveries > 0)
        return code;
    if (rules->max_deliveries > 0 && rules->dead_letter[0] == '\0')
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "--max-deliveries needs --dead-letter, because group '%s' has no dead-letter topic",
                            holder->group);
    if (strcmp(rules->dead_letter, service_topic_name(holder->topic)) == 0) {
        rules->max_deliveries = 0;
        rules->dead_letter[0] = '\0';
    }
    holder->rules_ns = cli_clock_ns();
    return WALRUS_OK;
}

enum walrus_code holder_take(struct holder *holder, struct walrus_entries *entries, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    enum walrus_code code = WALRUS_OK;
    uint64_t moved = 0;

    if (holder->rules_ns == 0 || cli_clock_ns() - holder->rules_ns >= RULES_MAX_AGE_NS)
        code = read_rules(holder, error);
    if (code != WALRUS_OK)
        return code;
    struct walrus_queue_settings settings = holder->rules;
    /* Nobody else may get the entry until the worker has ended the job. */
    if (holder->runs_jobs)
        settings.job_timeout_ms = 0;
    if (holder->old_daemon || (!holder->runs_jobs && settings.job_timeout_ms == 0 && settings.max_deliveries == 0))
        return service_cursor_take(holder->cursor, &one, 0, settings.job_timeout_ms, entries, error);
    code = service_cursor_take_jobs(holder->cursor, &one, 0, &settings, entries, &moved, error);
    if (moved > 0)
        cli_note(holder->cli, "moved %" PRIu64 " %s to '%s' after %" PRIu32 " deliveries (--max-deliveries)", moved,
                 moved == 1 ? "entry" : "entries", settings.dead_letter, settings.max_deliveries);
    return code;
}

uint32_t holder_deliveries(const struct holder *holder, uint64_t sequence)
{
    struct walrus_error error;
    uint32_t deliveries;

    if (holder->old_daemon || service_cursor_deliveries(holder->cursor, sequence, &deliveries, &error) != WALRUS_OK)
        return 0;
    return deliveries;
}

/* A kill between the two steps leaves the entry in both topics. */
static enum walrus_code append_and_acknowledge(const struct holder *holder, const struct walrus_entry *entry,
                                               struct walrus_error *error)
{
    struct walrus_topic_info info;
    struct walrus_receipt receipt;
    struct service_topic *dead;
    enum walrus_code code = service_topic_info(holder->topic, &info, error);

    if (code != WALRUS_OK)
        return code;
    const struct walrus_topic_settings settings = {.attributes = info.settings.attributes,
                                                   .framing = info.settings.framing};
    code = service_topic_open(holder->service, holder->rules.dead_letter, WALRUS_CREATE | WALRUS_CREATE_PARENTS,
                              &settings, &dead, error);
    if (code != WALRUS_OK)
        return code;
    code = service_append(dead, entry->data, entry->length, WALRUS_DURABLE, &receipt, error);
    service_topic_close(dead);
    return code == WALRUS_OK ? service_cursor_acknowledge(holder->cursor, entry->sequence, 1, error) : code;
}

static enum walrus_code submit(const struct holder *holder, const struct walrus_entry *entry, enum outcome outcome,
                               uint64_t *moved, struct walrus_error *error)
{
    if (outcome == OUTCOME_DONE)
        return service_cursor_acknowledge(holder->cursor, entry->sequence, 1, error);
    if (outcome == OUTCOME_DEAD) {
        *moved = 1;
        return holder->old_daemon
                   ? append_and_acknowledge(holder, entry, error)
                   : service_cursor_dead_letter(holder->cursor, entry->sequence, holder->rules.dead_letter, error);
    }
    if (outcome == OUTCOME_FAILED && holder->rules.max_deliveries > 0)
        return service_cursor_reject(holder->cursor, entry->sequence, 1, &holder->rules, moved, error);
    if (outcome == OUTCOME_INTERRUPTED && !holder->old_daemon)
        return service_cursor_release(holder->cursor, entry->sequence, 1, error);
    return service_cursor_give_back(holder->cursor, entry->sequence, 1, error);
}

enum walrus_code holder_settle(struct holder *holder, const struct walrus_entry *entry, enum outcome outcome,
                               const char *why, struct walrus_error *error)
{
    uint64_t moved = 0;
    enum walrus_code code = submit(holder, entry, outcome, &moved, error);

    if (code == WALRUS_E_RANGE) {
        cli_note(holder->cli,
                 "entry %" PRIu64 " is no longer held by this consumer: %sthe cursor of group '%s' was moved",
                 entry->sequence, holder->rules.job_timeout_ms > 0 && !holder->runs_jobs ? "it timed out, or " : "",
                 holder->group);
        return WALRUS_OK;
    }
    if (code == WALRUS_OK && moved > 0)
        cli_note(holder->cli, "entry %" PRIu64 " was moved to '%s': %s", entry->sequence, holder->rules.dead_letter,
                 why);
    else if (code == WALRUS_OK && outcome != OUTCOME_DONE && holder->runs_jobs)
        cli_note(holder->cli, "entry %" PRIu64 " was given back: %s", entry->sequence, why);
    return code;
}
