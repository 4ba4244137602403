/* topic_rules.h - the settings of a topic. service_topic_get_rules() reads them, and _set_rules() changes them. */
#ifndef WALRUS_SERVICE_TOPIC_RULES_H
#define WALRUS_SERVICE_TOPIC_RULES_H

#include "service/rules/group_rules.h"

/* What happens to a last line that has no delimiter. */
enum { UNFINISHED_APPEND, UNFINISHED_DROP };

struct topic_rules {
    struct own_sync sync;
    struct own_retention retention;
    enum walrus_framing framing;
    uint32_t unfinished;
    uint32_t unique_ms;
    bool is_queue;
    struct group_rules group; /* of a queue's own group */
};

/*
 * The rows of the table, in the order in which they are shown. The numbers before TOPIC_RULE_QUEUE are tags, so add a
 * row just before that one.
 */
enum topic_rule {
    TOPIC_RULE_SYNC,
    TOPIC_RULE_RETENTION,
    TOPIC_RULE_FRAMING,
    TOPIC_RULE_UNFINISHED,
    TOPIC_RULE_UNIQUE,
    TOPIC_RULE_QUEUE,
    TOPIC_RULE_JOB_TIMEOUT,
    TOPIC_RULE_MAX_DELIVERIES,
    TOPIC_RULE_DEAD_LETTER,
    TOPIC_RULE_BACKOFF,
    TOPIC_RULE_ORDERED,
    TOPIC_RULE_PAUSED,
    TOPIC_RULE_MAX_RUNNING,
    TOPIC_RULE_RATE,
    TOPIC_RULE_COUNT
};

/* The rows from this one up to those of a queue travel in MUTATION_TOPIC_SET_RULE and QUERY_TOPIC_RULE. */
#define TOPIC_RULE_FIRST_TAGGED TOPIC_RULE_UNIQUE

#define TOPIC_RULES_ALL (RULE_BIT(TOPIC_RULE_COUNT) - 1)

/* The rows from TOPIC_RULE_QUEUE on. They travel together in MUTATION_TOPIC_SET_QUEUE, and only a queue shows them. */
#define TOPIC_RULES_OF_QUEUE (TOPIC_RULES_ALL & -RULE_BIT(TOPIC_RULE_QUEUE))

/* The rows that a topic gets in the same step that creates it. Every version knows them. */
#define TOPIC_RULES_AT_CREATION                                                                                        \
    (RULE_BIT(TOPIC_RULE_SYNC) | RULE_BIT(TOPIC_RULE_RETENTION) | RULE_BIT(TOPIC_RULE_FRAMING))

/* The rows that a directory can pass on. */
#define TOPIC_RULES_OF_DIRECTORY (RULE_BIT(TOPIC_RULE_SYNC) | RULE_BIT(TOPIC_RULE_RETENTION))

extern const struct rule_table topic_rule_table;

/* The rows that apply to a topic with these rules. */
unsigned topic_rules_present(const struct topic_rules *rules);

/* The rows to set so that a new topic has these rules. A queue begins with other values than the table's defaults. */
unsigned topic_rules_to_set(const struct topic_rules *rules);

/*
 * For a topic that is to be created with the rows `given`: if it is a queue, fills in the other rows that a queue
 * begins with. WALRUS_E_INVALID if the given ones do not fit together.
 */
[[nodiscard]] enum walrus_code topic_rules_complete(struct topic_rules *rules, unsigned given, const char *name,
                                                    struct walrus_error *error);

/* WALRUS_E_INVALID if the rows `which` would give a topic a total, which only directories and the log can have. */
[[nodiscard]] enum walrus_code topic_rules_check_total(const struct topic_rules *rules, unsigned which,
                                                       struct walrus_error *error);

/* True if a setting has a value that is not in `info`, but in the topic's extras or in its directory. */
bool topic_rules_need_extras(const struct walrus_topic_info *info);

/* False if all tagged settings and those of a queue have their default, which saves asking for them. */
bool topic_rules_need_tags(const struct walrus_topic_info *info);

/* NULL unless this version knows the tag. */
const struct rule *topic_rule_of_tag(uint64_t tag);

/* WALRUS_E_VERSION for an unknown tag, and WALRUS_E_INVALID for a value beyond its limit. */
enum walrus_code topic_rule_check(uint64_t tag, uint64_t value, struct walrus_error *error);

/* These two call the engine, after that check. */
enum walrus_code topic_rule_get(struct walrus_topic *topic, uint64_t tag, uint64_t *value, struct walrus_error *error);
enum walrus_code topic_rule_set(struct walrus_topic *topic, uint64_t tag, uint64_t value, struct walrus_error *error);

/* `extras` may be NULL. The tagged settings get their defaults. */
void topic_rules_from_info(struct topic_rules *rules, const struct walrus_topic_info *info,
                           const struct walrus_topic_extras *extras);

/* Everything that a new topic starts with. */
struct topic_template {
    struct walrus_attributes attributes;
    struct topic_rules rules;
    char annotation[WALRUS_ANNOTATION_MAX + 1]; /* Kafka's configs */
};

/* Either struct may be NULL, which gives the defaults. */
void topic_template_from_settings(struct topic_template *template, const struct walrus_topic_settings *settings,
                                  const struct walrus_topic_extras *extras);

/* The arguments of walrus_topic_configure(). */
struct topic_change {
    struct walrus_topic_settings settings;
    struct walrus_topic_extras extras;
    bool has_extras; /* false unless they are needed */
    unsigned flags;
};

void topic_rules_to_change(const struct topic_rules *rules, unsigned which, struct topic_change *change);

/* The same, with the attributes and the annotation. */
void topic_template_to_change(const struct topic_template *template, unsigned which, struct topic_change *change);

#endif
