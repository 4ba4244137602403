/*
 * rule.h - the description of one setting of a topic or a group.
 *
 * All settings of a topic are one struct with one table (topic_rules.h), and so are those of a group (group_rules.h).
 * The files of the mount, the flags, JSON, the copies between partitions and shards, and the check of the cluster level
 * loop over these tables. CONTRIBUTING.md shows how to add a row.
 *
 * In the functions below, `rules` points to the struct that the table describes. A struct of zeros has the defaults.
 */
#ifndef WALRUS_SERVICE_RULE_H
#define WALRUS_SERVICE_RULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "service/base/level.h"

/*
 * A topic or group inherits each of these three, unless it has its own. A read gives the one in force. If that comes
 * from a directory and not from the log, `directory_bytes` is the length of the directory's name.
 */
struct own_sync {
    bool is_own;
    struct walrus_sync_policy policy;
    uint32_t directory_bytes;
};

struct own_retention {
    bool is_own;
    struct walrus_retention rule;
    uint64_t size_limit; /* in bytes, beside an age limit; or 0 */
    uint32_t directory_bytes;
    uint64_t total_limit; /* in bytes, of a directory or the log (walrus_budget.h); or 0 */
};

struct own_consistency {
    bool is_own;
    struct walrus_consistency policy;
};

/* The comments give the type of the member. */
enum rule_type {
    RULE_SWITCH,      /* bool: yes or no */
    RULE_COUNT,       /* uint32_t; 0 is "none" */
    RULE_TIME_MS,     /* uint32_t; 0 is "none" */
    RULE_RATE,        /* uint64_t: rule_rate(); 0 is "none" */
    RULE_CHOICE,      /* uint32_t: an index into `words` */
    RULE_TOPIC_NAME,  /* an array of char; it may be empty */
    RULE_FRAMING,     /* enum walrus_framing */
    RULE_SYNC,        /* struct own_sync */
    RULE_RETENTION,   /* struct own_retention */
    RULE_CONSISTENCY, /* struct own_consistency */
};

struct rule {
    const char *name; /* as in NAME=VALUE and --NAME */
    const char *json_key;
    enum rule_type type;
    size_t offset; /* of the member; RULE_MEMBER() sets this and the next */
    size_t bytes;
    uint32_t most;            /* the limit of a count or a time; 0: what the member can hold */
    const char *const *words; /* of RULE_CHOICE, with NULL at the end; of RULE_COUNT, one for UINT32_MAX */
    bool hides_default;       /* a list of NAME=VALUE leaves it out while it has its default */

    enum cluster_level level; /* the first that can store it */
    const char *action;       /* completes "cannot ... before cluster level N"; NULL: the operation's name does */

    /* The flag. Without `help` there is none. */
    const char *help;
    const char *help_to_create; /* follows `help` in the command that creates, or NULL */
    const char *help_to_change; /* likewise, in the command that changes */
    const char *opposite;       /* of RULE_SWITCH: the name of the flag that turns it off */
    const char *opposite_help;

    /* How the engine stores a count or a time of a topic. It travels with its row's number as the tag. */
    enum walrus_code (*set_of_topic)(struct walrus_topic *topic, uint32_t value, struct walrus_error *error);
    enum walrus_code (*get_of_topic)(struct walrus_topic *topic, uint32_t *value, struct walrus_error *error);

    /* Of the other settings: the bits of enum walrus_topic_setting or enum walrus_group_setting that change it. */
    unsigned engine_flags;
    unsigned queue_flag;  /* of a setting that only a queue has: its bit of enum walrus_queue_setting */
    size_t engine_offset; /* of a group's switch, count or time in struct walrus_group_settings */
};

#define RULE_MEMBER(type, member) .offset = offsetof(type, member), .bytes = sizeof(((type *)NULL)->member)

struct rule_table {
    const struct rule *rows;
    unsigned count;
};

/* A parameter named `which` is a set of rows, with this bit for each. */
#define RULE_BIT(row) (1U << (row))
#define RULES_MAX 31

static inline void *rule_member(const struct rule *rule, void *rules)
{
    return (char *)rules + rule->offset;
}

static inline const void *rule_value(const struct rule *rule, const void *rules)
{
    return (const char *)rules + rule->offset;
}

/* True for the three types that can follow the log. */
bool rule_can_inherit(const struct rule *rule);
bool rule_is_inherited(const struct rule *rule, const void *rules);

/* For a switch, a count, a time, a rate or a choice. Check a number with rule_allows() before storing it. */
uint32_t rule_most(const struct rule *rule);
bool rule_allows(const struct rule *rule, uint64_t number);
uint64_t rule_load_number(const struct rule *rule, const void *rules);
void rule_store_number(const struct rule *rule, void *rules, uint64_t number);

/* A rate travels as one number, so that both of its parts change in one step. */
static inline uint64_t rule_rate(uint32_t entries, uint32_t period_ms)
{
    return (uint64_t)entries << 32 | period_ms;
}

static inline uint32_t rule_rate_entries(uint64_t rate)
{
    return (uint32_t)(rate >> 32);
}

static inline uint32_t rule_rate_period_ms(uint64_t rate)
{
    return (uint32_t)rate;
}

bool rule_is_default(const struct rule *rule, const void *rules);

/* The rows that do not have their default. */
unsigned rules_not_default(const struct rule_table *table, const void *rules);

/* The rows in which the two differ. Two inherited settings are equal, whatever is in force. */
unsigned rules_differing(const struct rule_table *table, const void *left, const void *right);

void rules_copy(const struct rule_table *table, void *to, const void *from, unsigned which);

#endif
