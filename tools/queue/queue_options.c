#include "tools/queue/queue_options.h"

error_t queue_options_parse(int key, const char *argument, struct argp_state *state, struct queue_options *options)
{
    return rule_options_parse(&group_rule_table, key, argument, state, &options->rules, &options->given);
}

void queue_options_apply(const struct queue_options *options, struct group_rules *rules)
{
    rules_copy(&group_rule_table, rules, &options->rules, options->given);
    /* Removing the dead-letter topic removes the limit that depends on it. */
    if (queue_options_have(options, GROUP_DEAD_LETTER) && rules->queue.dead_letter[0] == '\0' &&
        !queue_options_have(options, GROUP_MAX_DELIVERIES))
        rules->queue.max_deliveries = 0;
}
