#include "network/cluster/machine/digest.h"

#include <stdio.h>
#include <stdlib.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_budget.h>
#include <walrus/walrus_directories.h>
#include <walrus/walrus_once.h>
#include <walrus/walrus_replica.h>
#include <walrus/walrus_undo.h>

#include "service/base/crc.h"
#include "service/base/failure.h"
#include "service/base/wire.h"
#include "service/core/job_rules.h"
#include "service/rules/group_rules.h"
#include "service/rules/topic_rules.h"

/* The lists have no order, so their items are summed. */
struct walk {
    struct walrus_log *log;
    _Atomic uint64_t *progress;
    uint64_t sum;
    struct walrus_topic *topic;
    uint64_t topic_id;
    enum walrus_code code;
    struct walrus_error *error;
};

uint64_t digest_numbers(uint64_t digest, const uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        digest = (digest ^ numbers[i]) * UINT64_C(0x9e3779b97f4a7c15);
        digest ^= digest >> 29;
    }
    return digest;
}

static uint64_t digest_name(const char *name)
{
    return crc64_sum(0, (const unsigned char *)name, strlen(name));
}

static int add_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct walk *walk = context;
    struct walrus_backlog_info backlog = {0};
    struct walrus_schedule_info schedule = {0};
    /* At the beginning of time no delay is over, so the result does not depend on this node's clock. */
    const struct walrus_stamp beginning = {.time_ns = 1};
    const struct walrus_stamp *before = walrus_stamp_use(&beginning);
    (void)walrus_cursor_find(walk->topic, cursor->group, NULL,
                             &(struct walrus_cursor_parts){.backlog = &backlog, .schedule = &schedule}, NULL);
    (void)walrus_stamp_use(before);
    walk->sum += DIGEST_OF(digest_name(cursor->group), walk->topic_id, cursor->sequence, cursor->lag_entries,
                           cursor->taken_entries, backlog.delayed_entries, backlog.next_due_in_ns);
    if (schedule.waiting_for_key != 0 || schedule.due_later != 0) /* never before level 3 */
        walk->sum +=
            DIGEST_OF(digest_name(cursor->group), walk->topic_id, schedule.waiting_for_key, schedule.due_later);
    return 0;
}

/* Only level 3 sets extras, so the digest of an earlier level stays the same. */
static void add_extras(struct walk *walk, struct walrus_topic *topic, const struct walrus_topic_info *info)
{
    struct walrus_topic_extras extras;
    if (!info->has_size_limit && !info->has_annotation)
        return;
    walk->code = walrus_topic_get_extras(topic, &extras, walk->error);
    if (walk->code == WALRUS_OK)
        walk->sum += DIGEST_OF(digest_name(extras.annotation), info->id, extras.retention_bytes);
}

/* No level before 9 has one. */
static int add_budget(const struct walrus_budget *budget, void *context)
{
    struct walk *walk = context;
    walk->sum += DIGEST_OF(digest_name(budget->directory), budget->limit_bytes);
    return 0;
}

/* No level before 5 has one. */
static void add_topic_rules(struct walk *walk, struct walrus_topic *topic, const struct walrus_topic_info *info)
{
    for (unsigned tag = TOPIC_RULE_FIRST_TAGGED; tag < TOPIC_RULE_QUEUE; tag++) {
        uint64_t value = 0;
        if (topic_rule_get(topic, tag, &value, NULL) == WALRUS_OK && value != 0)
            walk->sum += DIGEST_OF(info->id, tag, value);
    }
    if (info->is_unique)
        walk->sum += DIGEST_OF(info->id, info->unique.ids);
    struct walrus_job_rules rules;
    if (info->is_queue && walrus_topic_job_rules(topic, nullptr, &rules, nullptr) == WALRUS_OK)
        walk->sum += DIGEST_OF(digest_name(rules.queue.dead_letter), info->id, rules.queue.job_timeout_ms,
                               rules.queue.max_deliveries, rules.backoff_ms, rules.is_ordered, rules.is_paused,
                               rules.limits.max_running, rules.limits.rate_entries, rules.limits.rate_period_ms);
}

static int add_topic(const struct walrus_node *node, void *context)
{
    struct walk *walk = context;
    struct walrus_topic *topic = NULL;
    struct walrus_topic_info info;
    if (walk->progress != NULL)
        (*walk->progress)++;
    walk->code = walrus_topic_open(walk->log, node->name, 0, NULL, &topic, walk->error);
    if (walk->code == WALRUS_OK)
        walk->code = walrus_topic_info(topic, &info, walk->error);
    if (walk->code == WALRUS_OK)
        add_extras(walk, topic, &info);
    if (walk->code == WALRUS_OK)
        add_topic_rules(walk, topic, &info);
    if (walk->code == WALRUS_OK) {
        const struct walrus_topic_settings *settings = &info.settings;
        walk->sum +=
            DIGEST_OF(digest_name(node->name), info.id, info.first_sequence, info.next_sequence, info.first_offset,
                      info.next_offset, settings->attributes.mode, settings->attributes.uid, settings->attributes.gid,
                      settings->framing, settings->retention.mode, settings->retention.limit, info.drops_unfinished);
        walk->topic = topic;
        walk->topic_id = info.id;
        walk->code = walrus_cursor_list(topic, add_cursor, walk, walk->error);
    }
    walrus_topic_close(topic);
    return walk->code != WALRUS_OK;
}

struct namespace_walk {
    struct walk *walk;
    const char *parent;
};

static int add_partitions(const struct walrus_node *node, void *context)
{
    const struct namespace_walk *above = context;
    struct walk *walk = above->walk;
    char *name = NULL;
    if (node->kind != WALRUS_NODE_NAMESPACE)
        return 0;
    if (node->partitions != 0)
        walk->sum += DIGEST_OF(node->id, node->partitions);
    if (asprintf(&name, "%s%s%s", above->parent, above->parent[0] != '\0' ? "/" : "", node->name) < 0) {
        walk->code = service_fail_memory(walk->error, "compute a digest");
        return 1;
    }
    enum walrus_code code =
        walrus_list(walk->log, name, add_partitions, &(struct namespace_walk){walk, name}, walk->error);
    free(name);
    if (code != WALRUS_OK)
        walk->code = code;
    return walk->code != WALRUS_OK;
}

static int add_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    struct walk *walk = context;
    walk->sum += DIGEST_OF(digest_name(topic->name), topic->id, topic->first_sequence, topic->next_sequence);
    return 0;
}

/* A setting counts only while it is not 0, so the digest stays the same at the levels that lack it. */
static void add_tagged_rules(struct walk *walk, const struct walrus_group_info *group)
{
    for (unsigned tag = GROUP_FIRST_TAGGED_RULE; walk->code == WALRUS_OK && tag < GROUP_RULE_COUNT; tag++) {
        uint64_t value = 0;
        walk->code = group_rule_get(walk->log, group->name, tag, &value, walk->error);
        if (tag == GROUP_READER) /* below level 8, only the group's origin decides */
            value ^= walrus_group_begins_as_reader(group->name, group->is_temporary);
        if (value != 0)
            walk->sum += DIGEST_OF(group->id, tag, value);
    }
}

static int add_group(const struct walrus_group_info *group, void *context)
{
    struct walk *walk = context;
    struct walrus_queue_settings queue = {0};
    struct walrus_group_settings settings = {0};
    walk->code = walrus_group_get_queue(walk->log, group->name, &queue, walk->error);
    if (walk->code == WALRUS_OK)
        walk->code = walrus_group_find(walk->log, group->name, NULL, &settings, walk->error);
    if (settings.is_ordered) /* never before level 3 */
        walk->sum += DIGEST_OF(group->id, digest_name(group->name));
    walk->sum += DIGEST_OF(digest_name(group->name), group->id, group->consistency.mode, queue.job_timeout_ms,
                           queue.max_deliveries, settings.backoff_ms, group->is_temporary);
    add_tagged_rules(walk, group);
    return walk->code != WALRUS_OK;
}

enum walrus_code digest_log(struct walrus_log *log, _Atomic uint64_t *progress, uint64_t *digest,
                            struct walrus_error *error)
{
    struct walk walk = {.log = log, .progress = progress, .error = error};
    enum walrus_code code = walrus_list_topics(log, add_topic, &walk, error);
    if (code == WALRUS_OK && walk.code == WALRUS_OK)
        code = walrus_deleted_list(log, add_deleted, &walk, error);
    if (code == WALRUS_OK && walk.code == WALRUS_OK)
        code = walrus_group_list(log, add_group, &walk, error);
    if (code == WALRUS_OK && walk.code == WALRUS_OK)
        code = walrus_list(log, "", add_partitions, &(struct namespace_walk){&walk, ""}, error);
    if (code == WALRUS_OK && walk.code == WALRUS_OK)
        code = walrus_budget_list(log, add_budget, &walk, error);
    uint64_t of_broker = 0;
    if (code == WALRUS_OK && walk.code == WALRUS_OK)
        code = walrus_broker_digest(log, &of_broker, error);
    *digest = walk.sum + of_broker;
    return code != WALRUS_OK ? code : walk.code;
}

static int add_split(const struct walrus_node *node, void *context)
{
    uint64_t *sum = context;
    if (node->changed_ns > node->created_ns)
        *sum += DIGEST_OF(node->id, node->changed_ns);
    return 0;
}

enum walrus_code digest_splits(struct walrus_log *log, uint64_t *digest, struct walrus_error *error)
{
    *digest = 0;
    return walrus_list_topics(log, add_split, digest, error);
}
