#include "service/rules/topic_rules.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include <walrus/walrus_daemon.h>
#include <walrus/walrus_once.h>

#include "service/base/failure.h"

#define MEMBER(member) RULE_MEMBER(struct topic_rules, member)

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
                    "10G) or age:TIME (such as 7d); age:TIME,bytes:SIZE sets both limits. 7d or 10G alone also works",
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
};

_Static_assert(TOPIC_RULE_COUNT <= RULES_MAX, "a set of rows is one word");
_Static_assert(WALRUS_FRAMING_LINE == 0 && sizeof(enum walrus_framing) == sizeof(uint32_t),
               "the framing is handled as a number, and its default is zero");

const struct rule_table topic_rule_table = {rows, TOPIC_RULE_COUNT};

bool topic_rules_need_extras(const struct walrus_topic_info *info)
{
    return info->has_size_limit;
}

bool topic_rules_need_tags(const struct walrus_topic_info *info)
{
    return info->is_unique;
}

const struct rule *topic_rule_of_tag(uint64_t tag)
{
    return tag >= TOPIC_RULE_FIRST_TAGGED && tag < TOPIC_RULE_COUNT ? &rows[tag] : NULL;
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
