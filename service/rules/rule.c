#include "service/rules/rule.h"

#include <string.h>

#include "service/base/invariant.h"

bool rule_can_inherit(const struct rule *rule)
{
    return rule->type == RULE_SYNC || rule->type == RULE_RETENTION || rule->type == RULE_CONSISTENCY;
}

bool rule_is_inherited(const struct rule *rule, const void *rules)
{
    /* Each of the three structs starts with `is_own`. */
    return rule_can_inherit(rule) && !*(const bool *)rule_value(rule, rules);
}

uint32_t rule_most(const struct rule *rule)
{
    if (rule->type == RULE_SWITCH)
        return 1;
    if (rule->type == RULE_CHOICE) {
        uint32_t last = 0;
        while (rule->words[last + 1] != NULL)
            last++;
        return last;
    }
    return rule->most != 0 ? rule->most : UINT32_MAX;
}

bool rule_allows(const struct rule *rule, uint64_t number)
{
    if (rule->type == RULE_RATE)
        return (rule_rate_entries(number) == 0) == (rule_rate_period_ms(number) == 0);
    return number <= rule_most(rule);
}

uint64_t rule_load_number(const struct rule *rule, const void *rules)
{
    if (rule->type == RULE_RATE)
        return *(const uint64_t *)rule_value(rule, rules);
    if (rule->type == RULE_SWITCH)
        return *(const bool *)rule_value(rule, rules);
    return *(const uint32_t *)rule_value(rule, rules);
}

void rule_store_number(const struct rule *rule, void *rules, uint64_t number)
{
    if (rule->type == RULE_SWITCH) {
        *(bool *)rule_member(rule, rules) = number != 0;
    } else if (rule->type == RULE_RATE) {
        *(uint64_t *)rule_member(rule, rules) = number;
    } else {
        INVARIANT(rule->bytes == sizeof(uint32_t));
        *(uint32_t *)rule_member(rule, rules) = (uint32_t)number;
    }
}

bool rule_is_default(const struct rule *rule, const void *rules)
{
    if (rule_can_inherit(rule))
        return rule_is_inherited(rule, rules);
    if (rule->type == RULE_TOPIC_NAME)
        return *(const char *)rule_value(rule, rules) == '\0';
    return rule_load_number(rule, rules) == 0;
}

unsigned rules_not_default(const struct rule_table *table, const void *rules)
{
    unsigned which = 0;
    for (unsigned row = 0; row < table->count; row++) {
        if (!rule_is_default(&table->rows[row], rules))
            which |= RULE_BIT(row);
    }
    return which;
}

static bool is_same_sync(const struct own_sync *left, const struct own_sync *right)
{
    return left->policy.mode == right->policy.mode && left->policy.interval_ms == right->policy.interval_ms;
}

static bool is_same_retention(const struct own_retention *left, const struct own_retention *right)
{
    return left->rule.mode == right->rule.mode && left->rule.limit == right->rule.limit &&
           left->size_limit == right->size_limit && left->total_limit == right->total_limit;
}

static bool is_same_consistency(const struct own_consistency *left, const struct own_consistency *right)
{
    return left->policy.mode == right->policy.mode && left->policy.interval_entries == right->policy.interval_entries;
}

static bool is_same(const struct rule *rule, const void *left, const void *right)
{
    if (rule_is_inherited(rule, left) || rule_is_inherited(rule, right))
        return rule_is_inherited(rule, left) && rule_is_inherited(rule, right);
    switch (rule->type) {
    case RULE_SYNC:
        return is_same_sync(rule_value(rule, left), rule_value(rule, right));
    case RULE_RETENTION:
        return is_same_retention(rule_value(rule, left), rule_value(rule, right));
    case RULE_CONSISTENCY:
        return is_same_consistency(rule_value(rule, left), rule_value(rule, right));
    case RULE_TOPIC_NAME:
        return strcmp(rule_value(rule, left), rule_value(rule, right)) == 0;
    case RULE_SWITCH:
    case RULE_COUNT:
    case RULE_TIME_MS:
    case RULE_RATE:
    case RULE_CHOICE:
    case RULE_FRAMING:
        break;
    }
    return rule_load_number(rule, left) == rule_load_number(rule, right);
}

unsigned rules_differing(const struct rule_table *table, const void *left, const void *right)
{
    unsigned which = 0;
    for (unsigned row = 0; row < table->count; row++) {
        if (!is_same(&table->rows[row], left, right))
            which |= RULE_BIT(row);
    }
    return which;
}

void rules_copy(const struct rule_table *table, void *to, const void *from, unsigned which)
{
    for (unsigned row = 0; row < table->count; row++) {
        const struct rule *rule = &table->rows[row];
        if ((which & RULE_BIT(row)) != 0)
            memcpy(rule_member(rule, to), rule_value(rule, from), rule->bytes);
    }
}
