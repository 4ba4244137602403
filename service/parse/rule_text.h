/* rule_text.h - the value of a setting (service/rules/rule.h) as people write and read it. */
#ifndef WALRUS_SERVICE_RULE_TEXT_H
#define WALRUS_SERVICE_RULE_TEXT_H

#include <walrus/walrus_budget.h>

#include "service/rules/rule.h"

/* Room for any value except a topic's name. */
#define RULE_TEXT_MAX ((size_t)WALRUS_LIMITS_TEXT_MAX)

/* What reports put after an inherited value. The parser reads such a text as "log". */
#define RULE_INHERITED_REMARK " (log)"
#define RULE_DIRECTORY_REMARK " (directory)"

/* The length of the name of the directory that has the value. 0 if no directory has. */
uint32_t rule_directory_bytes(const struct rule *rule, const void *rules);

/*
 * Sets the member from `text`. WALRUS_E_INVALID leaves it undefined. The message calls the setting `label`, which is
 * its name or its flag.
 */
enum walrus_code rule_parse(const struct rule *rule, const char *label, const char *text, void *rules,
                            struct walrus_error *error);

/* The value in force. The result points into `room`, into `rules` or to a constant. */
const char *rule_text(const struct rule *rule, const void *rules, char room[RULE_TEXT_MAX]);

#define RULE_KEY_MAX 48

/* The key under which JSON and .stat say whether the setting is inherited. Returns `key`. */
const char *rule_inherited_key(const struct rule *rule, char key[RULE_KEY_MAX]);

/* True if a list of NAME=VALUE has this setting. */
bool rule_is_listed(const struct rule *rule, const void *rules);

#endif
