#include "tools/cli/rule_options.h"

#include <stdio.h>
#include <string.h>

#include "service/base/invariant.h"
#include "service/parse/rule_text.h"

#define OWN_OPTIONS_MAX 8 /* of a command that also has a table */
#define HELP_MAX 512
#define FLAG_MAX 64

/* Completion offers topics for TOPIC, and the words of a|b. */
static const char *name_of_value(const struct rule *rule)
{
    switch (rule->type) {
    case RULE_COUNT:
        return "N";
    case RULE_TIME_MS:
        return "TIME";
    case RULE_RATE:
        return "N/TIME";
    case RULE_CHOICE:
        return "WORD";
    case RULE_TOPIC_NAME:
        return "TOPIC";
    case RULE_FRAMING:
        return "line|write|nul";
    case RULE_SYNC:
        return "POLICY";
    case RULE_RETENTION:
        return "WHICH";
    case RULE_CONSISTENCY:
        return "HOW";
    case RULE_SWITCH:
        break;
    }
    return NULL;
}

const struct argp_option *command_options(const struct command *command)
{
    static struct argp_option options[OWN_OPTIONS_MAX + 2 * RULES_MAX + 1];
    static char helps[RULES_MAX][HELP_MAX];
    size_t count = 0;

    if (command->rules == NULL)
        return command->options;
    for (const struct argp_option *own = command->options; own != NULL && own->name != NULL; own++) {
        INVARIANT(count < OWN_OPTIONS_MAX);
        options[count++] = *own;
    }
    for (int row = 0; row < (int)command->rules->count; row++) {
        const struct rule *rule = &command->rules->rows[row];
        const char *ending = command->creates ? rule->help_to_create : rule->help_to_change;

        if (rule->help == NULL)
            continue;
        (void)snprintf(helps[row], HELP_MAX, "%s%s", rule->help, ending != NULL ? ending : "");
        options[count++] = (struct argp_option){rule->name, RULE_KEY(row), name_of_value(rule), 0, helps[row], 0};
        if (rule->opposite != NULL)
            options[count++] = (struct argp_option){rule->opposite, RULE_KEY(row) + 1, NULL, 0, rule->opposite_help, 0};
    }
    options[count] = (struct argp_option){0};
    return options;
}

const struct argp_option *command_find_option(const struct command *command, const char *name)
{
    for (const struct argp_option *option = command_options(command);
         option != NULL && (option->name != NULL || option->key != 0 || option->doc != NULL); option++) {
        if (option->name != NULL && strcmp(option->name, name) == 0)
            return option;
    }
    return NULL;
}

error_t rule_options_parse(const struct rule_table *table, int key, const char *argument, struct argp_state *state,
                           void *rules, unsigned *which)
{
    struct walrus_error error = {0};
    char flag[FLAG_MAX];

    if (key < RULE_KEY(0) || key >= RULE_KEY((int)table->count))
        return ARGP_ERR_UNKNOWN;
    int row = (key - RULE_KEY(0)) / 2;
    const struct rule *rule = &table->rows[row];
    bool is_opposite = key != RULE_KEY(row);

    (void)snprintf(flag, sizeof flag, "--%s", is_opposite ? rule->opposite : rule->name);
    if (rule_parse(rule, flag, argument != NULL ? argument : "yes", rules, &error) != WALRUS_OK) {
        if (rule_can_inherit(rule))
            argp_error(state, "%s: %s", flag, error.message);
        else
            argp_error(state, "%s", error.message);
    }
    if (is_opposite)
        rule_store_number(rule, rules, rule_load_number(rule, rules) == 0);
    *which |= RULE_BIT(row);
    return 0;
}
