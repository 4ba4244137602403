#include "service/rules/group_rules.h"

#include <errno.h>
#include <inttypes.h>

#include <walrus/walrus_jobs.h>

#include "service/base/failure.h"

#define MEMBER(member) RULE_MEMBER(struct group_rules, member)

static enum walrus_code get_max_running(struct walrus_log *log, const char *group, uint32_t *value,
                                        struct walrus_error *error)
{
    struct walrus_limits limits = {0};
    enum walrus_code code = walrus_group_get_limits(log, group, &limits, error);
    *value = limits.max_running;
    return code;
}

static const struct rule rows[GROUP_RULE_COUNT] = {
    [GROUP_CONSISTENCY] =
        {
            .name = "consistency",
            .json_key = "consistency",
            .type = RULE_CONSISTENCY,
            MEMBER(consistency),
            .level = LEVEL_1,
            .help = "strict, at-least-once:N, or log to follow the log's setting (the default for a new group)",
        },
    [GROUP_JOB_TIMEOUT] =
        {
            .name = "job-timeout",
            .json_key = "job_timeout_ms",
            .type = RULE_TIME_MS,
            MEMBER(queue.job_timeout_ms),
            .hides_default = true,
            .level = LEVEL_1,
            .help = "a consumer loses an entry that it has not acknowledged within TIME; none turns this off",
        },
    [GROUP_MAX_DELIVERIES] =
        {
            .name = "max-deliveries",
            .json_key = "max_deliveries",
            .type = RULE_COUNT,
            MEMBER(queue.max_deliveries),
            .hides_default = true,
            .level = LEVEL_1,
            .help = "move an entry to the dead-letter topic after N deliveries without an acknowledgement; none turns "
                    "this off",
        },
    [GROUP_DEAD_LETTER] =
        {
            .name = "dead-letter",
            .json_key = "dead_letter",
            .type = RULE_TOPIC_NAME,
            MEMBER(queue.dead_letter),
            .hides_default = true,
            .level = LEVEL_1,
            .help = "the dead-letter topic; an empty name removes it and the limit",
        },
    [GROUP_BACKOFF] =
        {
            .name = "backoff",
            .json_key = "backoff_ms",
            .type = RULE_TIME_MS,
            MEMBER(backoff_ms),
            .hides_default = true,
            .level = LEVEL_2,
            .help = "deliver an entry again only after TIME; the delay doubles with each delivery, up to 64 times "
                    "TIME; none turns this off",
            .set_number = walrus_group_set_backoff,
            .get_number = walrus_group_get_backoff,
        },
    [GROUP_ORDERED] =
        {
            .name = "ordered",
            .json_key = "ordered",
            .type = RULE_SWITCH,
            MEMBER(is_ordered),
            .hides_default = true,
            .level = LEVEL_3,
            .help = "start a job only after all earlier jobs with its key in that topic are acknowledged or dead "
                    "letters",
            .opposite = "unordered",
            .opposite_help = "let jobs with the same key run side by side (the default)",
            .set_switch = walrus_group_set_ordered,
            .get_switch = walrus_group_get_ordered,
        },
    [GROUP_PAUSED] =
        {
            .name = "paused",
            .json_key = "paused",
            .type = RULE_SWITCH,
            MEMBER(is_paused),
            .hides_default = true,
            .level = LEVEL_4,
            .help = "deliver nothing, as after `walrus group pause`",
            .opposite = "resumed",
            .opposite_help = "deliver again, as after `walrus group resume` (the default)",
            .set_switch = walrus_group_set_paused,
            .get_switch = walrus_group_get_paused,
        },
    [GROUP_MAX_RUNNING] =
        {
            .name = "max-running",
            .json_key = "max_running",
            .type = RULE_COUNT,
            MEMBER(max_running),
            .hides_default = true,
            .level = LEVEL_6,
            .help = "run at most N jobs or batches of each topic at a time, across all workers; none turns this off",
            .set_number = walrus_group_set_max_running,
            .get_number = get_max_running,
        },
    [GROUP_RATE] =
        {
            .name = "rate",
            .json_key = "rate",
            .type = RULE_RATE,
            MEMBER(rate),
            .hides_default = true,
            .level = LEVEL_6,
            .help = "deliver N entries of each topic per TIME, as in 10/s or 500/15m, across all workers; up to N "
                    "can come at once; none turns this off",
        },
};

_Static_assert(GROUP_RULE_COUNT <= RULES_MAX, "a set of rows is one word");

const struct rule_table group_rule_table = {rows, GROUP_RULE_COUNT};

unsigned group_rules_with_companions(unsigned which)
{
    return (which & GROUP_RULES_QUEUE) != 0 ? which | GROUP_RULES_QUEUE : which;
}

const struct rule *group_rule_of_tag(uint64_t tag)
{
    return tag >= GROUP_BACKOFF && tag < GROUP_RULE_COUNT ? &rows[tag] : NULL;
}

enum walrus_code group_rule_check(uint64_t tag, uint64_t value, struct walrus_error *error)
{
    const struct rule *rule = group_rule_of_tag(tag);
    if (rule == NULL)
        return service_fail(error, WALRUS_E_VERSION, EPROTO,
                            "the program that holds the log does not know this setting of a group; upgrade it");
    if (rule_allows(rule, value))
        return WALRUS_OK;
    if (rule->type == RULE_RATE)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "a rate needs both a number of entries and a period");
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "the setting '%s' can be at most %" PRIu32, rule->name,
                        rule_most(rule));
}

enum walrus_code group_rule_get(struct walrus_log *log, const char *group, uint64_t tag, uint64_t *value,
                                struct walrus_error *error)
{
    enum walrus_code code = group_rule_check(tag, 0, error);
    *value = 0;
    if (code != WALRUS_OK)
        return code;
    if (rows[tag].type == RULE_SWITCH) {
        bool is_on = false;
        code = rows[tag].get_switch(log, group, &is_on, error);
        *value = is_on;
    } else if (rows[tag].type == RULE_RATE) {
        struct walrus_limits limits = {0};
        code = walrus_group_get_limits(log, group, &limits, error);
        *value = rule_rate(limits.rate_entries, limits.rate_period_ms);
    } else {
        uint32_t number = 0;
        code = rows[tag].get_number(log, group, &number, error);
        *value = number;
    }
    return code;
}

enum walrus_code group_rule_set(struct walrus_log *log, const char *group, uint64_t tag, uint64_t value,
                                struct walrus_error *error)
{
    enum walrus_code code = group_rule_check(tag, value, error);
    if (code != WALRUS_OK)
        return code;
    if (rows[tag].type == RULE_SWITCH)
        return rows[tag].set_switch(log, group, value != 0, error);
    if (rows[tag].type == RULE_RATE)
        return walrus_group_set_rate(log, group, rule_rate_entries(value), rule_rate_period_ms(value), error);
    return rows[tag].set_number(log, group, (uint32_t)value, error);
}
