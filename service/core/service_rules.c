/*
 * service_rules.c - the calls of service.h that read and change the settings of a topic or a group.
 *
 * During a roll-out, a daemon or the level of a cluster may not know a new setting. It then reads as its default.
 */
#include "service/core/backend.h"

#include <stdio.h>
#include <string.h>

#include "service/base/invariant.h"
#include "service/core/job_rules.h"

/* ---- topics ------------------------------------------------------------------------------------------------------ */

/* The handle may have a name that the topic has left. */
static enum walrus_code get_total(struct service_topic *topic, struct own_retention *retention,
                                  struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];
    struct walrus_directory_settings found = {0};
    struct query query = {QUERY_DIRECTORY_SETTINGS, .name = name, .row = &found};
    const struct topic_identity wanted = {.id = topic->id, .name = service_topic_name(topic)};
    if (service_topic_locate(topic->service, &wanted, name, READ_FRESH, &(struct walrus_error){0}) != WALRUS_OK)
        (void)snprintf(name, sizeof name, "%s", wanted.name);
    const enum walrus_code code = service_query(topic->service, &query, READ_FRESH, error);
    retention->total_limit = found.total_bytes;
    return code;
}

enum walrus_code service_topic_get_rules(struct service_topic *topic, const struct walrus_topic_info *info,
                                         struct topic_rules *rules, struct walrus_error *error)
{
    struct walrus_topic_extras extras = {0};
    enum walrus_code code = WALRUS_OK;
    if (topic_rules_need_extras(info))
        code = service_topic_get_extras(topic, &extras, error);
    topic_rules_from_info(rules, info, &extras);
    if (code == WALRUS_OK && info->has_total)
        code = get_total(topic, &rules->retention, error);
    return code == WALRUS_OK ? service_topic_get_tagged_rules(topic, info, rules, error) : code;
}

enum walrus_code service_topic_get_tagged_rules(struct service_topic *topic, const struct walrus_topic_info *info,
                                                struct topic_rules *rules, struct walrus_error *error)
{
    for (unsigned row = TOPIC_RULE_FIRST_TAGGED; topic_rules_need_tags(info) && row < TOPIC_RULE_QUEUE; row++) {
        uint64_t number = 0;
        struct query query = {QUERY_TOPIC_RULE, .topic = topic, .start = row, .row = &number};
        enum walrus_code code = service_query(topic->service, &query, READ_FRESH, error);
        if (code != WALRUS_OK && code != WALRUS_E_VERSION)
            return code;
        rule_store_number(&topic_rule_table.rows[row], rules, (uint32_t)number);
    }
    if (!info->is_queue)
        return WALRUS_OK;
    const enum walrus_code code = job_rules_of_topic(topic, nullptr, JOB_RULES_ALL, &rules->group, READ_FRESH, error);
    rules->is_queue = rules->group.is_of_queue;
    if (!rules->is_queue) /* it has just stopped being one */
        rules->group = (struct group_rules){};
    return code;
}

enum walrus_code service_topic_unique_info(struct service_topic *topic, const struct walrus_topic_info *info,
                                           struct walrus_unique_info *unique, struct walrus_error *error)
{
    struct query query = {QUERY_TOPIC_UNIQUE, .topic = topic, .row = unique};
    *unique = (struct walrus_unique_info){0};
    return info->is_unique ? service_query(topic->service, &query, READ_FRESH, error) : WALRUS_OK;
}

static enum walrus_code set_tagged(struct service_topic *topic, const struct topic_rules *rules, unsigned row,
                                   struct walrus_error *error)
{
    const uint64_t number = rule_load_number(&topic_rule_table.rows[row], rules);
    struct mutation change = {.kind = MUTATION_TOPIC_SET_RULE, .topic = topic, .id = row, .sequence = number};
    enum walrus_code code = service_submit(topic->service, &change, error);
    /* Where a setting is unknown, every topic has its default already. */
    return code == WALRUS_E_VERSION && number == 0 ? WALRUS_OK : code;
}

/* One step, so that no job comes under only a part of the settings. */
static enum walrus_code set_with_queue(struct service_topic *topic, const struct topic_rules *rules, unsigned which,
                                       const struct topic_change *others, struct walrus_error *error)
{
    struct mutation change = {.topic = topic,
                              .flags = others->flags,
                              .has_settings = true,
                              .settings = others->settings,
                              .has_extras = others->has_extras,
                              .retention_bytes = others->extras.retention_bytes,
                              .annotation = others->extras.annotation};
    job_rules_put_change(&change, rules, which);
    return service_submit(topic->service, &change, error);
}

enum walrus_code service_topic_set_rules(struct service_topic *topic, const struct topic_rules *rules, unsigned which,
                                         struct walrus_error *error)
{
    struct topic_change change;
    if (topic_rules_check_total(rules, which, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    /* These come first, because an older daemon or level refuses them. Nothing has changed then. */
    for (unsigned row = TOPIC_RULE_FIRST_TAGGED; row < TOPIC_RULE_QUEUE; row++) {
        enum walrus_code code = (which & RULE_BIT(row)) != 0 ? set_tagged(topic, rules, row, error) : WALRUS_OK;
        if (code != WALRUS_OK)
            return code;
    }
    topic_rules_to_change(rules, which, &change);
    if ((which & TOPIC_RULES_OF_QUEUE) != 0) {
        /* Where queues are unknown, no topic is one. */
        const bool ends_queue = (which & RULE_BIT(TOPIC_RULE_QUEUE)) != 0 && !rules->is_queue;
        const enum walrus_code code = set_with_queue(topic, rules, which, &change, error);
        if (code != WALRUS_E_VERSION || !ends_queue)
            return code;
    }
    if (which != 0 && change.flags == 0)
        return WALRUS_OK;
    return service_topic_configure_with_extras(topic, &change.settings, change.has_extras ? &change.extras : NULL,
                                               change.flags, error);
}

enum walrus_code service_topic_create(struct service *service, const char *name, unsigned flags,
                                      const struct topic_template *template, struct walrus_error *error)
{
    struct service_topic *topic = NULL;
    struct topic_change change;
    /* A mount creates a plain topic first, and that would lose a chosen sync or retention when it becomes a queue. */
    const unsigned others =
        topic_rules_to_set(&template->rules) & ~(template->rules.is_queue ? 0 : TOPIC_RULES_AT_CREATION);
    if (topic_rules_check_total(&template->rules, TOPIC_RULES_ALL, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    topic_template_to_change(template, TOPIC_RULES_AT_CREATION, &change);
    flags |= WALRUS_CREATE | WALRUS_EXCLUSIVE | (template->rules.is_queue ? WALRUS_CREATE_QUEUE : 0);
    enum walrus_code code = service_topic_open_with_extras(service, name, flags, &change.settings,
                                                           change.has_extras ? &change.extras : NULL, &topic, error);
    if (code == WALRUS_E_INVALID && template->rules.is_queue && error != nullptr &&
        strstr(error->message, "does not accept the flags") != nullptr) /* that is all that 0.4.0 says */
        return service_fail(error, WALRUS_E_VERSION, EPROTO,
                            "the daemon that holds the log is older than this program, and has no queues");
    if (code == WALRUS_OK && others != 0 &&
        (code = service_topic_set_rules(topic, &template->rules, others, error)) != WALRUS_OK && error != NULL) {
        const size_t length = strlen(error->message);
        (void)snprintf(error->message + length, sizeof error->message - length, "; the topic was created without it");
    }
    service_topic_close(topic);
    return code;
}

/* ---- directories ------------------------------------------------------------------------------------------------- */

enum walrus_code service_directory_get_rules(struct service *service, const char *name, struct topic_rules *rules,
                                             struct walrus_error *error)
{
    struct walrus_directory_settings found = {0};
    struct query query = {QUERY_DIRECTORY_SETTINGS, .name = name, .row = &found};
    enum walrus_code code = name[0] != '\0' ? service_query(service, &query, READ_FRESH, error) : WALRUS_OK;
    const size_t length = strlen(name);
    *rules =
        (struct topic_rules){.sync = {length > 0 && found.sync_directory == length, found.sync, found.sync_directory},
                             .retention = {length > 0 && found.retention_directory == length, found.retention,
                                           found.retention_bytes, found.retention_directory, found.total_bytes}};
    /* No shard has the name. */
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

enum walrus_code service_directory_set_rules(struct service *service, const char *name, const struct topic_rules *rules,
                                             unsigned which, struct walrus_error *error)
{
    struct topic_change change;
    INVARIANT((which & ~TOPIC_RULES_OF_DIRECTORY) == 0);
    topic_rules_to_change(rules, which, &change);
    struct mutation configure = {.kind = MUTATION_DIRECTORY_CONFIGURE,
                                 .name = name,
                                 .flags = change.flags,
                                 .settings = change.settings,
                                 .sequence = change.extras.retention_bytes};
    if ((which & RULE_BIT(TOPIC_RULE_RETENTION)) != 0 && rules->retention.is_own)
        mutation_put_total(&configure, rules->retention.total_limit);
    return service_submit(service, &configure, error);
}

/* ---- reading the settings of a group ----------------------------------------------------------------------------- */

static enum walrus_code get_consistency(struct service *service, const char *group, struct group_rules *rules,
                                        enum read_mode mode, struct walrus_error *error)
{
    struct walrus_group_info info;
    enum walrus_code code = service_group_find_with(service, group != NULL ? group : "default", &info, mode, error);
    if (code == WALRUS_OK)
        rules->consistency = (struct own_consistency){!info.consistency_inherited, info.consistency};
    return code;
}

static enum walrus_code get_number(struct service *service, const char *group, unsigned row, struct group_rules *rules,
                                   enum read_mode mode, struct walrus_error *error)
{
    uint64_t number = 0;
    struct query query = {.name = group, .row = &number};
    if (row == GROUP_BACKOFF) {
        query.kind = QUERY_GROUP_BACKOFF;
    } else if (row == GROUP_ORDERED) {
        query.kind = QUERY_GROUP_ORDERED;
    } else {
        query.kind = QUERY_GROUP_RULE;
        query.start = row;
    }
    enum walrus_code code = service_query(service, &query, mode, error);
    rule_store_number(&group_rule_table.rows[row], rules, number);
    return code == WALRUS_E_VERSION ? WALRUS_OK : code;
}

enum walrus_code service_group_get_rules(struct service *service, const char *group, unsigned which,
                                         struct group_rules *rules, enum read_mode mode, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    *rules = (struct group_rules){0};
    if ((which & RULE_BIT(GROUP_CONSISTENCY)) != 0)
        code = get_consistency(service, group, rules, mode, error);
    if (code == WALRUS_OK && (which & GROUP_RULES_QUEUE) != 0)
        code = service_group_get_queue_with(service, group, &rules->queue, mode, error);
    for (unsigned row = GROUP_BACKOFF; code == WALRUS_OK && row < GROUP_RULE_COUNT; row++) {
        if ((which & RULE_BIT(row)) != 0)
            code = get_number(service, group, row, rules, mode, error);
    }
    return code;
}

/* ---- changing them ----------------------------------------------------------------------------------------------- */

/* `change` comes with the group and the ticket, as for the next two. */
static enum walrus_code set_number(struct service *service, struct mutation change, unsigned row,
                                   const struct group_rules *rules, struct walrus_error *error)
{
    const struct rule *rule = &group_rule_table.rows[row];
    uint64_t number = rule_load_number(rule, rules);
    if (row == GROUP_BACKOFF) {
        change.kind = MUTATION_GROUP_SET_BACKOFF;
        change.delay_ms = (uint32_t)number;
    } else if (row == GROUP_ORDERED) {
        change.kind = MUTATION_GROUP_SET_ORDERED;
        change.flags = (uint32_t)number;
    } else {
        change.kind = MUTATION_GROUP_SET_RULE;
        change.id = row;
        change.sequence = number;
    }
    enum walrus_code code = service_submit(service, &change, error);
    /* Where a setting is unknown, every group has its default already. */
    return code == WALRUS_E_VERSION && number == 0 ? WALRUS_OK : code;
}

static enum walrus_code set_consistency(struct service *service, struct mutation change,
                                        const struct group_rules *rules, struct walrus_error *error)
{
    change.kind = MUTATION_GROUP_CONFIGURE;
    change.has_consistency = rules->consistency.is_own;
    if (rules->consistency.is_own)
        change.consistency = rules->consistency.policy;
    return service_submit(service, &change, error);
}

static enum walrus_code set_queue(struct service *service, struct mutation change, const struct group_rules *rules,
                                  struct walrus_error *error)
{
    change.kind = MUTATION_GROUP_SET_QUEUE;
    enum walrus_code code = service_put_queue(&change, &rules->queue, error);
    return code == WALRUS_OK ? service_submit(service, &change, error) : code;
}

enum walrus_code service_group_set_rules_with_ticket(struct service *service, const char *group,
                                                     const struct group_rules *rules, unsigned which, uint64_t ticket,
                                                     struct walrus_error *error)
{
    const struct mutation change = {.name = group != NULL ? group : "default", .ticket = ticket};
    enum walrus_code code = WALRUS_OK;
    /* Otherwise a setting that the caller has never read would be overwritten. */
    INVARIANT(which == group_rules_with_companions(which));
    for (unsigned row = GROUP_RULE_COUNT - 1; code == WALRUS_OK && row >= GROUP_BACKOFF; row--) {
        if ((which & RULE_BIT(row)) != 0)
            code = set_number(service, change, row, rules, error);
    }
    if (code == WALRUS_OK && (which & RULE_BIT(GROUP_CONSISTENCY)) != 0)
        code = set_consistency(service, change, rules, error);
    if (code == WALRUS_OK && (which & GROUP_RULES_QUEUE) != 0)
        code = set_queue(service, change, rules, error);
    return code;
}

enum walrus_code service_group_set_rules(struct service *service, const char *group, const struct group_rules *rules,
                                         unsigned which, struct walrus_error *error)
{
    return service_group_set_rules_with_ticket(service, group, rules, which, 0, error);
}
