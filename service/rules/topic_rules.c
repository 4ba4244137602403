#include "service/rules/topic_rules.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_daemon.h>
#include <walrus/walrus_once.h>
#include <walrus/walrus_queue.h>

#include "service/base/failure.h"

#define MEMBER(member) RULE_MEMBER(struct topic_rules, member)
#define OF_QUEUE(member, flag) MEMBER(member), .level = LEVEL_9, .queue_flag = WALRUS_QUEUE_##flag

static const char *const unfinished_words[] = {[UNFINISHED_APPEND] = "append", [UNFINISHED_DROP] = "drop", NULL};

static const struct rule rows[TOPIC_RULE_COUNT] = {
    [TOPIC_RULE_SYNC] =
        {
            .name = "sync",
            .json_key = "sync",
            .type = RULE_SYNC,
            MEMBER(sync),
            .level = LEVEL_1,
            .help = "when appends are synced to disk: each, every:TIME (such as every:200ms) or none",
            .help_to_create = " (default: the setting of its directory, or else of the log)",
            .help_to_change = "; inherit or log means the setting of the directory, or else of the log",
            .engine_flags = WALRUS_SET_SYNC,
        },
    [TOPIC_RULE_RETENTION] =
        {
            .name = "retention",
            .json_key = "retention",
            .type = RULE_RETENTION,
            MEMBER(retention),
            .level = LEVEL_1,
            .help = "which entries to keep: consumed (until every group has consumed them), all, bytes:SIZE (such as "
                    "10G) or age:TIME (such as 7d); age:TIME,bytes:SIZE sets both limits. 7d or 10G alone also works. "
                    "On a directory, total:SIZE limits the disk space of its topics together",
            .help_to_create = " (default: the setting of its directory, or else of the log)",
            .help_to_change = "; inherit or log means the setting of the directory, or else of the log",
            .engine_flags = WALRUS_SET_RETENTION,
        },
    [TOPIC_RULE_FRAMING] =
        {
            .name = "framing",
            .json_key = "framing",
            .type = RULE_FRAMING,
            MEMBER(framing),
            .level = LEVEL_1,
            .help = "how a mount splits writes into entries",
            .help_to_create = " (default: line)",
            .help_to_change = "; it can be changed only while the topic is empty",
            .engine_flags = WALRUS_SET_FRAMING,
        },
    [TOPIC_RULE_UNFINISHED] =
        {
            .name = "unfinished",
            .json_key = "unfinished",
            .type = RULE_CHOICE,
            MEMBER(unfinished),
            .words = unfinished_words,
            .hides_default = true,
            .level = LEVEL_2,
            .engine_flags = WALRUS_SET_UNFINISHED_APPEND | WALRUS_SET_UNFINISHED_DROP,
        },
    [TOPIC_RULE_UNIQUE] =
        {
            .name = "unique",
            .json_key = "unique_ms",
            .type = RULE_TIME_MS,
            MEMBER(unique_ms),
            .hides_default = true,
            .level = LEVEL_5,
            .help = "store no entry whose id was appended within TIME; the id is that of `produce --id`, or else the "
                    "key and payload",
            .help_to_change = "; none turns this off, and forgets the ids",
            .set_of_topic = walrus_topic_set_unique,
            .get_of_topic = walrus_topic_get_unique,
        },
    [TOPIC_RULE_QUEUE] =
        {
            .name = "queue",
            .json_key = "queue",
            .type = RULE_SWITCH,
            OF_QUEUE(is_queue, IS_QUEUE),
            .help = "make it a work queue, with sync=each, unfinished=drop, retention=consumed, and a group of its "
                    "own that retries failed jobs",
            .opposite = "no-queue",
            .opposite_help = "make it a plain topic; a queue keeps its sync, unfinished and retention",
        },
    [TOPIC_RULE_JOB_TIMEOUT] =
        {
            .name = "job-timeout",
            .json_key = "job_timeout_ms",
            .type = RULE_TIME_MS,
            OF_QUEUE(group.queue.job_timeout_ms, JOB_TIMEOUT),
            .help = "of a queue: a job that is held for longer than TIME has failed (at first none)",
        },
    [TOPIC_RULE_MAX_DELIVERIES] =
        {
            .name = "max-deliveries",
            .json_key = "max_deliveries",
            .type = RULE_COUNT,
            OF_QUEUE(group.queue.max_deliveries, MAX_DELIVERIES),
            .help = "of a queue: a job becomes a dead letter after N deliveries (at first 3)",
        },
    [TOPIC_RULE_DEAD_LETTER] =
        {
            .name = "dead-letter",
            .json_key = "dead_letter",
            .type = RULE_TOPIC_NAME,
            OF_QUEUE(group.queue.dead_letter, DEAD_LETTER),
            .help = "of a queue: the topic of its dead letters (at first NAME.failed)",
        },
    [TOPIC_RULE_BACKOFF] =
        {
            .name = "backoff",
            .json_key = "backoff_ms",
            .type = RULE_TIME_MS,
            OF_QUEUE(group.backoff_ms, BACKOFF),
            .help = "of a queue: a failed job waits for TIME, and then twice as long each time (at first 1s)",
        },
    [TOPIC_RULE_ORDERED] =
        {
            .name = "ordered",
            .json_key = "ordered",
            .type = RULE_SWITCH,
            OF_QUEUE(group.is_ordered, ORDERED),
            .help = "of a queue: run the jobs of each key in order",
            .opposite = "unordered",
            .opposite_help = "of a queue: let the jobs of a key run side by side (the default)",
        },
    [TOPIC_RULE_PAUSED] =
        {
            .name = "paused",
            .json_key = "paused",
            .type = RULE_SWITCH,
            OF_QUEUE(group.is_paused, PAUSED),
            .help = "of a queue: start no job",
            .opposite = "resumed",
            .opposite_help = "of a queue: start jobs again (the default)",
        },
    [TOPIC_RULE_MAX_RUNNING] =
        {
            .name = "max-running",
            .json_key = "max_running",
            .type = RULE_COUNT,
            OF_QUEUE(group.max_running, MAX_RUNNING),
            .help = "of a queue: run at most N jobs at a time (at first none)",
        },
    [TOPIC_RULE_RATE] =
        {
            .name = "rate",
            .json_key = "rate",
            .type = RULE_RATE,
            OF_QUEUE(group.rate, RATE),
            .help = "of a queue: start at most N jobs in any TIME (at first none)",
        },
};

_Static_assert(TOPIC_RULE_COUNT <= RULES_MAX, "a set of rows is one word");
_Static_assert(WALRUS_FRAMING_LINE == 0 && sizeof(enum walrus_framing) == sizeof(uint32_t),
               "the framing is handled as a number, and its default is zero");

const struct rule_table topic_rule_table = {rows, TOPIC_RULE_COUNT};

/* The rows that queue=yes also sets. */
constexpr unsigned SET_BY_QUEUE =
    RULE_BIT(TOPIC_RULE_SYNC) | RULE_BIT(TOPIC_RULE_RETENTION) | RULE_BIT(TOPIC_RULE_UNFINISHED);

unsigned topic_rules_present(const struct topic_rules *rules)
{
    return rules->is_queue ? TOPIC_RULES_ALL : TOPIC_RULES_ALL & ~TOPIC_RULES_OF_QUEUE;
}

unsigned topic_rules_to_set(const struct topic_rules *rules)
{
    return rules_not_default(&topic_rule_table, rules) | (rules->is_queue ? SET_BY_QUEUE | TOPIC_RULES_OF_QUEUE : 0);
}

enum walrus_code topic_rules_complete(struct topic_rules *rules, unsigned given, const char *name,
                                      struct walrus_error *error)
{
    struct topic_rules first = {.sync = {.is_own = true, .policy.mode = WALRUS_SYNC_EACH},
                                .retention = {.is_own = true, .rule.mode = WALRUS_RETAIN_CONSUMED},
                                .unfinished = UNFINISHED_DROP,
                                .group.backoff_ms = WALRUS_FIRST_BACKOFF_MS};
    struct walrus_queue_settings *queue = &first.group.queue;
    if (topic_rules_check_total(rules, given, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    if (!rules->is_queue && (given & TOPIC_RULES_OF_QUEUE & ~RULE_BIT(TOPIC_RULE_QUEUE)) != 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "only a queue has settings for its jobs; add --queue, or give them to a group");
    if (!rules->is_queue)
        return WALRUS_OK;
    const bool lacks_letters =
        (given & RULE_BIT(TOPIC_RULE_DEAD_LETTER)) != 0 && rules->group.queue.dead_letter[0] == '\0';
    if (lacks_letters && rules->group.queue.max_deliveries > 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "a limit on deliveries needs a dead-letter topic");
    queue->max_deliveries = lacks_letters ? 0 : WALRUS_FIRST_MAX_DELIVERIES;
    const int length = snprintf(queue->dead_letter, sizeof queue->dead_letter, "%s" WALRUS_FAILED_ENDING, name);
    if (walrus_name_is_valid(name) && (length > (int)WALRUS_NAME_MAX || !walrus_name_is_valid(queue->dead_letter)))
        return service_fail(error, WALRUS_E_NAME_TOO_LONG, ENAMETOOLONG,
                            "the name of a queue must leave room for '" WALRUS_FAILED_ENDING
                            "', where its dead letters go");
    rules_copy(&topic_rule_table, rules, &first, (SET_BY_QUEUE | TOPIC_RULES_OF_QUEUE) & ~given);
    return WALRUS_OK;
}

bool topic_rules_need_extras(const struct walrus_topic_info *info)
{
    return info->has_size_limit || info->has_total;
}

enum walrus_code topic_rules_check_total(const struct topic_rules *rules, unsigned which, struct walrus_error *error)
{
    if ((which & RULE_BIT(TOPIC_RULE_RETENTION)) == 0 || !rules->retention.is_own || rules->retention.total_limit == 0)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "total:SIZE limits the topics of a directory together, so a topic cannot have it; set it on "
                        "the directory, or give the topic bytes:SIZE");
}

bool topic_rules_need_tags(const struct walrus_topic_info *info)
{
    return info->is_unique || info->is_queue;
}

const struct rule *topic_rule_of_tag(uint64_t tag)
{
    return tag >= TOPIC_RULE_FIRST_TAGGED && tag < TOPIC_RULE_QUEUE ? &rows[tag] : NULL;
}

enum walrus_code topic_rule_check(uint64_t tag, uint64_t value, struct walrus_error *error)
{
    const struct rule *rule = topic_rule_of_tag(tag);
    if (rule == NULL)
        return service_fail(error, WALRUS_E_VERSION, EPROTO,
                            "the program that holds the log does not know this setting of a topic; upgrade it");
    if (value > rule_most(rule))
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "the setting '%s' can be at most %" PRIu32, rule->name,
                            rule_most(rule));
    return WALRUS_OK;
}

enum walrus_code topic_rule_get(struct walrus_topic *topic, uint64_t tag, uint64_t *value, struct walrus_error *error)
{
    uint32_t number = 0;
    enum walrus_code code = topic_rule_check(tag, 0, error);
    if (code == WALRUS_OK)
        code = rows[tag].get_of_topic(topic, &number, error);
    *value = number;
    return code;
}

enum walrus_code topic_rule_set(struct walrus_topic *topic, uint64_t tag, uint64_t value, struct walrus_error *error)
{
    enum walrus_code code = topic_rule_check(tag, value, error);
    return code == WALRUS_OK ? rows[tag].set_of_topic(topic, (uint32_t)value, error) : code;
}

static struct topic_rules rules_of(const struct walrus_topic_settings *settings,
                                   const struct walrus_topic_extras *extras)
{
    return (struct topic_rules){
        .sync = {.is_own = settings->sync.mode != WALRUS_SYNC_INHERIT, .policy = settings->sync},
        .retention = {.is_own = settings->retention.mode != WALRUS_RETAIN_INHERIT,
                      .rule = settings->retention,
                      .size_limit = extras != NULL ? extras->retention_bytes : 0},
        .framing = settings->framing,
    };
}

void topic_template_from_settings(struct topic_template *template, const struct walrus_topic_settings *settings,
                                  const struct walrus_topic_extras *extras)
{
    struct walrus_topic_settings defaults;
    if (settings == NULL) {
        walrus_topic_settings_init(&defaults);
        settings = &defaults;
    }
    *template = (struct topic_template){.attributes = settings->attributes, .rules = rules_of(settings, extras)};
    if (extras != NULL)
        memcpy(template->annotation, extras->annotation, sizeof template->annotation);
}

void topic_rules_from_info(struct topic_rules *rules, const struct walrus_topic_info *info,
                           const struct walrus_topic_extras *extras)
{
    *rules = rules_of(&info->settings, extras);
    rules->sync.is_own = !info->sync_inherited;
    rules->retention.is_own = !info->retention_inherited;
    rules->sync.directory_bytes = info->sync_directory;
    rules->retention.directory_bytes = info->retention_directory;
    rules->unfinished = info->drops_unfinished ? UNFINISHED_DROP : UNFINISHED_APPEND;
}

void topic_rules_to_change(const struct topic_rules *rules, unsigned which, struct topic_change *change)
{
    *change =
        (struct topic_change){.settings = {.sync.mode = WALRUS_SYNC_INHERIT, .retention.mode = WALRUS_RETAIN_INHERIT}};
    for (unsigned row = 0; row < TOPIC_RULE_COUNT; row++) {
        if ((which & RULE_BIT(row)) != 0)
            change->flags |= rows[row].engine_flags;
    }
    if ((which & RULE_BIT(TOPIC_RULE_SYNC)) != 0 && rules->sync.is_own)
        change->settings.sync = rules->sync.policy;
    if ((which & RULE_BIT(TOPIC_RULE_RETENTION)) != 0 && rules->retention.is_own) {
        change->settings.retention = rules->retention.rule;
        change->extras.retention_bytes = rules->retention.size_limit;
    }
    if ((which & RULE_BIT(TOPIC_RULE_FRAMING)) != 0)
        change->settings.framing = rules->framing;
    /* This setting has a flag for each of its values. */
    change->flags &=
        ~(unsigned)(rules->unfinished == UNFINISHED_DROP ? WALRUS_SET_UNFINISHED_APPEND : WALRUS_SET_UNFINISHED_DROP);
    change->has_extras = change->extras.retention_bytes != 0;
}

void topic_template_to_change(const struct topic_template *template, unsigned which, struct topic_change *change)
{
    topic_rules_to_change(&template->rules, which, change);
    change->settings.attributes = template->attributes;
    memcpy(change->extras.annotation, template->annotation, sizeof template->annotation);
    change->has_extras |= template->annotation[0] != '\0';
    if (change->has_extras)
        change->flags |= WALRUS_SET_ANNOTATION;
}
