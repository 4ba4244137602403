/* sample_settings.h - sample values for the tables of settings, and short forms of service_group_set_rules(). */
#ifndef WALRUS_TESTS_SAMPLE_SETTINGS_H
#define WALRUS_TESTS_SAMPLE_SETTINGS_H

#include "service/base/invariant.h"
#include "service/core/service.h"
#include "service/parse/rule_text.h"

static inline const char *sample_text(const struct rule *rule)
{
    static const char *const texts[] = {
        [RULE_SWITCH] = "yes",
        [RULE_COUNT] = "1",
        [RULE_TIME_MS] = "1ms",
        [RULE_RATE] = "7/90s",
        [RULE_TOPIC_NAME] = "dead/letters",
        [RULE_FRAMING] = "nul",
        [RULE_SYNC] = "every:70ms",
        [RULE_RETENTION] = "age:3d,bytes:5000000",
        [RULE_CONSISTENCY] = "at-least-once:7",
    };
    return rule->type == RULE_CHOICE ? rule->words[1] : texts[rule->type];
}

/* Gives each row a value that is not its default. */
static inline void fill_with_samples(const struct rule_table *table, void *rules)
{
    for (const struct rule *rule = table->rows; rule < table->rows + table->count; rule++) {
        INVARIANT(rule_parse(rule, rule->name, sample_text(rule), rules, NULL) == WALRUS_OK);
    }
}

/* NULL follows the log. */
static inline enum walrus_code set_group_consistency(struct service *log, const char *group,
                                                     const struct walrus_consistency *consistency,
                                                     struct walrus_error *failure)
{
    struct group_rules rules = {0};
    if (consistency != NULL)
        rules.consistency = (struct own_consistency){true, *consistency};
    return service_group_set_rules(log, group, &rules, RULE_BIT(GROUP_CONSISTENCY), failure);
}

static inline enum walrus_code set_group_queue(struct service *log, const char *group,
                                               const struct walrus_queue_settings *queue, struct walrus_error *failure)
{
    return service_group_set_rules(log, group, &(struct group_rules){.queue = *queue}, GROUP_RULES_QUEUE, failure);
}

/* For a switch, a count or a time that has an operation to itself. */
static inline enum walrus_code set_group_number(struct service *log, const char *group, enum group_rule row,
                                                uint32_t number, struct walrus_error *failure)
{
    struct group_rules rules = {0};
    rule_store_number(&group_rule_table.rows[row], &rules, number);
    return service_group_set_rules(log, group, &rules, RULE_BIT(row), failure);
}

#endif
