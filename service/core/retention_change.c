#include "service/core/retention_change.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_retention.h>

#include "service/base/buffer.h"
#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/base/say.h"
#include "service/core/backend.h"
#include "service/core/budgets.h"

#define MS_NS UINT64_C(1000000)
#define DAY_MS UINT64_C(86400000)
#define PART_BYTES 64U

/* ---- measuring ---- */

/* Where a topic will begin. */
struct new_start {
    struct walrus_position position;
    bool is_upper_bound;
};

static uint64_t age_limit_ms(const struct own_retention *retention)
{
    return retention->rule.mode == WALRUS_RETAIN_AGE ? retention->rule.limit : UINT64_MAX;
}

static uint64_t size_limit(const struct own_retention *retention)
{
    if (retention->rule.mode == WALRUS_RETAIN_BYTES)
        return retention->rule.limit;
    return retention->size_limit != 0 ? retention->size_limit : UINT64_MAX;
}

static bool may_free_more(const struct own_retention *before, const struct own_retention *after)
{
    if (after->rule.mode == WALRUS_RETAIN_CONSUMED)
        return before->rule.mode != WALRUS_RETAIN_CONSUMED;
    if (after->rule.mode == WALRUS_RETAIN_DEFAULT)
        return false;
    return age_limit_ms(after) < age_limit_ms(before) || size_limit(after) < size_limit(before);
}

/* The default retention is `consumed` without undo. With undo it stays as it is here. */
static struct own_retention settle_default(struct walrus_retention rule, const struct walrus_undo_info *undo)
{
    bool has_undo = undo->settings.time_ms > 0 && undo->settings.bytes > 0;
    if (rule.mode == WALRUS_RETAIN_DEFAULT && !has_undo)
        rule.mode = WALRUS_RETAIN_CONSUMED;
    return (struct own_retention){.rule = rule};
}

static bool get_rule_of_log(struct service *log, struct own_retention *rule, struct walrus_undo_info *undo)
{
    struct walrus_log_info info;
    if (service_log_info(log, &info, NULL) != WALRUS_OK || service_undo_info(log, undo, NULL) != WALRUS_OK)
        return false;
    if (undo->default_retention)
        info.retention.mode = WALRUS_RETAIN_DEFAULT;
    *rule = settle_default(info.retention, undo);
    return true;
}

/* For a caller who may not seek, or a damaged block. */
static struct new_start start_at_end(const struct walrus_topic_info *info)
{
    return (struct new_start){{.sequence = info->next_sequence, .offset = info->next_offset}, true};
}

static struct new_start start_by_age(struct service_topic *topic, const struct walrus_topic_info *info,
                                     uint64_t limit_ms)
{
    struct new_start start = {0};
    uint64_t now_ns = realtime_ns();
    if (limit_ms >= now_ns / MS_NS)
        return start;
    uint64_t oldest_ns = now_ns - limit_ms * MS_NS;
    if (service_seek_time(topic, oldest_ns, &start.position, NULL) != WALRUS_OK && info->created_ns < oldest_ns)
        return start_at_end(info);
    return start;
}

static struct new_start start_by_size(struct service_topic *topic, const struct walrus_topic_info *info, uint64_t limit)
{
    struct new_start start = {.is_upper_bound = true};
    if (info->block_count <= 1 || info->next_offset - info->first_offset <= limit)
        return start;
    if (service_seek_offset(topic, info->next_offset - limit, &start.position, NULL) != WALRUS_OK)
        return start_at_end(info);
    return start;
}

static int note_cursor(const struct service_cursor_report *report, void *context)
{
    uint64_t *lowest = context;
    if (report->cursor.sequence < *lowest)
        *lowest = report->cursor.sequence;
    return 0;
}

static struct new_start start_by_cursors(struct service_topic *topic, const struct walrus_topic_info *info)
{
    struct new_start start = {.is_upper_bound = true};
    uint64_t lowest = UINT64_MAX;
    if (info->block_count <= 1 || service_topic_cursor_reports(topic, note_cursor, &lowest, NULL) != WALRUS_OK)
        return start;
    if (lowest == UINT64_MAX || lowest <= info->first_sequence)
        return start;
    if (service_seek_sequence(topic, lowest, &start.position, NULL) != WALRUS_OK)
        return start_at_end(info);
    return start;
}

static struct new_start find_start(struct service_topic *topic, const struct walrus_topic_info *info,
                                   const struct own_retention *retention)
{
    if (retention->rule.mode == WALRUS_RETAIN_CONSUMED)
        return start_by_cursors(topic, info);
    if (retention->rule.mode == WALRUS_RETAIN_BYTES)
        return start_by_size(topic, info, retention->rule.limit);
    if (retention->rule.mode != WALRUS_RETAIN_AGE)
        return (struct new_start){0};
    struct new_start by_age = start_by_age(topic, info, retention->rule.limit);
    if (retention->size_limit == 0)
        return by_age;
    struct new_start by_size = start_by_size(topic, info, retention->size_limit);
    return by_size.position.sequence > by_age.position.sequence ? by_size : by_age;
}

static void add_topic(struct retention_change *change, struct service_topic *topic,
                      const struct walrus_topic_info *info)
{
    struct new_start start = find_start(topic, info, &change->rule);
    change->held_count += info->next_sequence - info->first_sequence;
    if (start.position.sequence <= info->first_sequence)
        return;
    uint64_t entry_count = start.position.sequence - info->first_sequence;
    change->topic_count++;
    change->entry_count += entry_count;
    change->stream_bytes += start.position.offset - info->first_offset;
    change->is_upper_bound = change->is_upper_bound || start.is_upper_bound;
}

static size_t parent_bytes(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash != NULL ? (size_t)(slash - name) : 0;
}

/* What is passed on by the directory that the first `bytes` of `name` are. That is the log if there are none. */
static bool get_rule_of_directory(struct service *log, const char *name, size_t bytes, struct own_retention *rule)
{
    char directory[WALRUS_NAME_MAX + 1];
    struct topic_rules rules;
    (void)snprintf(directory, sizeof directory, "%.*s", (int)bytes, name);
    if (service_directory_get_rules(log, directory, &rules, &(struct walrus_error){0}) != WALRUS_OK)
        return false;
    *rule = rules.retention;
    return rule->directory_bytes > 0 || get_rule_of_log(log, rule, &(struct walrus_undo_info){0});
}

/* `name` is the one that the topic will have. Without `wanted`, it keeps a retention of its own. */
static void measure_topic(struct retention_change *change, struct service *log, struct service_topic *topic,
                          const char *name, const struct own_retention *wanted)
{
    struct walrus_topic_info info;
    struct topic_rules present;
    if (service_topic_info(topic, &info, NULL) != WALRUS_OK ||
        service_topic_get_rules(topic, &info, &present, NULL) != WALRUS_OK)
        return;
    struct own_retention before = present.retention;
    struct own_retention after = wanted != NULL ? *wanted : before;
    /* A caller who may not ask the log still has the rule that the topic has reported. */
    if (!before.is_own && before.directory_bytes == 0)
        (void)get_rule_of_log(log, &before, &(struct walrus_undo_info){0});
    if (!after.is_own && !get_rule_of_directory(log, name, parent_bytes(name), &after))
        return;
    if (!may_free_more(&before, &after))
        return;
    change->rule = after;
    add_topic(change, topic, &info);
}

void retention_change_of_topic(struct retention_change *change, struct service *log, struct service_topic *topic,
                               const struct own_retention *wanted)
{
    measure_topic(change, log, topic, service_topic_name(topic), wanted);
}

void retention_change_of_rules(struct retention_change *change, struct service *log, struct service_topic *topic,
                               const struct topic_rules *rules, unsigned which)
{
    const struct own_retention of_queue = {.is_own = true, .rule.mode = WALRUS_RETAIN_CONSUMED};
    struct walrus_topic_info info;
    if ((which & RULE_BIT(TOPIC_RULE_RETENTION)) != 0)
        retention_change_of_topic(change, log, topic, &rules->retention);
    else if (rules->is_queue && service_topic_info(topic, &info, nullptr) == WALRUS_OK && !info.is_queue)
        retention_change_of_topic(change, log, topic, &of_queue);
}

void retention_change_of_rename(struct retention_change *change, struct service *log, const char *name,
                                const char *new_name)
{
    struct service_topic *topic = NULL;
    const size_t bytes = parent_bytes(name);
    const bool stays = bytes == parent_bytes(new_name) && strncmp(name, new_name, bytes) == 0;
    if (!stays && service_topic_open(log, name, 0, NULL, &topic, NULL) == WALRUS_OK)
        measure_topic(change, log, topic, new_name, NULL);
    service_topic_close(topic);
}

static int collect_name(const struct walrus_node *node, void *names)
{
    buffer_append(names, node->name, strlen(node->name) + 1);
    return 0;
}

/* Measures the topics below `directory` ("": the log) that get their retention from there or from above. */
static void add_following(struct retention_change *change, struct service *log, const char *directory)
{
    struct buffer names = {0};
    const size_t bytes = strlen(directory);
    (void)service_list_topics(log, collect_name, &names, NULL);
    for (size_t at = 0; at < names.length; at += strlen(names.chars + at) + 1) {
        const char *name = names.chars + at;
        struct service_topic *topic = NULL;
        struct walrus_topic_info info;
        if (bytes > 0 && (strncmp(name, directory, bytes) != 0 || name[bytes] != '/'))
            continue;
        if (service_topic_open(log, name, 0, NULL, &topic, NULL) == WALRUS_OK &&
            service_topic_info(topic, &info, NULL) == WALRUS_OK && info.retention_inherited &&
            info.retention_directory <= bytes)
            add_topic(change, topic, &info);
        service_topic_close(topic);
    }
    buffer_free(&names);
}

void retention_change_of_log(struct retention_change *change, struct service *log,
                             const struct walrus_retention *wanted)
{
    struct own_retention before;
    struct walrus_undo_info undo;
    if (!get_rule_of_log(log, &before, &undo))
        return;
    change->rule = settle_default(*wanted, &undo);
    if (may_free_more(&before, &change->rule))
        add_following(change, log, "");
}

void retention_change_of_directory(struct retention_change *change, struct service *log, const char *directory,
                                   const struct own_retention *wanted)
{
    struct own_retention before;
    struct own_retention after = *wanted;
    if (!get_rule_of_directory(log, directory, strlen(directory), &before) ||
        (!after.is_own && !get_rule_of_directory(log, directory, parent_bytes(directory), &after)) ||
        !may_free_more(&before, &after))
        return;
    change->rule = after;
    add_following(change, log, directory);
}

void retention_change_of_open(struct retention_change *change, struct service *log,
                              const struct walrus_retention *named)
{
    struct walrus_retention_effect effect;
    if (named->mode == WALRUS_RETAIN_INHERIT || !log->backend->applies_inline)
        return;
    walrus_retention_effect_of_open(log->log, &effect);
    change->rule = (struct own_retention){.rule = *named};
    change->topic_count += effect.topic_count;
    change->entry_count += effect.entry_count;
    change->stream_bytes += effect.stream_bytes;
}

/* ---- telling ---- */

struct unit {
    uint64_t factor;
    const char *one;
    const char *many;
};

static const struct unit times[] = {{DAY_MS, "day", "days"},
                                    {3600000, "hour", "hours"},
                                    {60000, "minute", "minutes"},
                                    {1000, "second", "seconds"},
                                    {1, "millisecond", "milliseconds"}};
static const struct unit sizes[] = {{UINT64_C(1) << 40, "TiB", "TiB"},
                                    {1U << 30, "GiB", "GiB"},
                                    {1U << 20, "MiB", "MiB"},
                                    {1U << 10, "KiB", "KiB"},
                                    {1, "byte", "bytes"}};
static const struct unit entries[] = {{1, "entry", "entries"}};

/* In the largest unit that is exact. The last of the units has the factor 1. */
static const char *in_words(uint64_t amount, const struct unit *unit, char text[PART_BYTES])
{
    while (amount % unit->factor != 0)
        unit++;
    amount /= unit->factor;
    (void)snprintf(text, PART_BYTES, "%" PRIu64 " %s", amount, amount == 1 ? unit->one : unit->many);
    return text;
}

static void describe_rule(const struct own_retention *retention, char *text, size_t size)
{
    const struct walrus_retention *rule = &retention->rule;
    char age[PART_BYTES];
    char bytes[PART_BYTES];
    if (rule->mode == WALRUS_RETAIN_BYTES)
        (void)snprintf(text, size, "the newest %s", in_words(rule->limit, sizes, bytes));
    else if (rule->mode != WALRUS_RETAIN_AGE)
        (void)snprintf(text, size, "only entries that are not consumed");
    else if (retention->size_limit == 0)
        (void)snprintf(text, size, "entries for %s", in_words(rule->limit, times, age));
    else
        (void)snprintf(text, size, "entries for %s, and at most the newest %s", in_words(rule->limit, times, age),
                       in_words(retention->size_limit, sizes, bytes));
}

bool retention_change_text(const struct retention_change *change, char text[RETENTION_CHANGE_TEXT_BYTES])
{
    char rule[3 * PART_BYTES];
    char count[PART_BYTES];
    char topics[PART_BYTES] = "";
    if (change->entry_count == 0)
        return false;
    describe_rule(&change->rule, rule, sizeof rule);
    if (change->topic_count > 1)
        (void)snprintf(topics, sizeof topics, " in %" PRIu64 " topics", change->topic_count);
    int length = snprintf(text, RETENTION_CHANGE_TEXT_BYTES,
                          "the new retention keeps %s, so it frees %s%s (%" PRIu64 " bytes)%s", rule,
                          change->is_upper_bound ? "up to " : "", in_words(change->entry_count, entries, count),
                          change->stream_bytes, topics);
    return length > 0;
}

bool retention_change_warning(const struct retention_change *change, char text[RETENTION_CHANGE_TEXT_BYTES])
{
    char age[PART_BYTES];
    char count[PART_BYTES];
    if (change->held_count == 0 || age_limit_ms(&change->rule) >= DAY_MS)
        return false;
    int length = snprintf(text, RETENTION_CHANGE_TEXT_BYTES,
                          "the new retention keeps entries for %s, so it will soon free the topic's %s",
                          in_words(change->rule.rule.limit, times, age), in_words(change->held_count, entries, count));
    return length > 0;
}

void retention_change_report(const struct retention_change *change, const char *topic)
{
    char text[RETENTION_CHANGE_TEXT_BYTES];
    if (!retention_change_text(change, text))
        return;
    if (topic != NULL)
        report_note("topic '%s': %s", topic, text);
    else
        report_note("%s", text);
}

static constexpr uint64_t NOTICE_PAUSE_MS = 3600000;
static constexpr size_t TOLD_MAX = 1024;

static struct {
    pthread_mutex_t mutex;
    void (*hear)(void *context, int code, const char *text);
    void *context;
    struct told {
        uint64_t name_sum, until_ms;
    } told[TOLD_MAX]; /* a ring of the topics that were reported last */
    size_t told_count;
} listener = {PTHREAD_MUTEX_INITIALIZER};

void retention_listen(void (*hear)(void *context, int code, const char *text), void *context)
{
    pthread_mutex_lock(&listener.mutex);
    listener.hear = hear;
    listener.context = context;
    pthread_mutex_unlock(&listener.mutex);
}

/* A busy queue gives way all the time, so each topic is reported once an hour. */
static bool note_if_new_locked(const char *topic)
{
    const uint64_t name_sum = crc64_sum(0, topic, strlen(topic));
    const uint64_t now_ms = monotonic_ms();
    for (size_t i = 0; i < TOLD_MAX; i++) {
        if (listener.told[i].name_sum == name_sum && now_ms < listener.told[i].until_ms)
            return false;
    }
    listener.told[listener.told_count++ % TOLD_MAX] = (struct told){name_sum, now_ms + NOTICE_PAUSE_MS};
    return true;
}

static void tell_locked(int code, const char *text)
{
    report_note("%s", text);
    if (listener.hear != nullptr)
        listener.hear(listener.context, code, text);
}

static void report_low_disk(const char *topic, bool is_deleted)
{
    char text[WALRUS_NAME_MAX + 200];
    (void)snprintf(text, sizeof text,
                   is_deleted ? "the disk is low, so the deleted topic '%s' makes room, and cannot be restored"
                              : "the disk is low, so '%s' gives up entries that its workers have finished; to keep "
                                "them, set its retention to `all`",
                   topic);
    pthread_mutex_lock(&listener.mutex);
    if (is_deleted || note_if_new_locked(topic))
        tell_locked(ENOSPC, text);
    pthread_mutex_unlock(&listener.mutex);
}

static void report_hold(const char *topic, const char *group)
{
    char text[WALRUS_NAME_MAX + WALRUS_NAME_COMPONENT_MAX + 200];
    if (group != nullptr)
        (void)snprintf(text, sizeof text,
                       "'%s' keeps entries beyond its inherited retention, because the group '%s' has unfinished jobs "
                       "there; finish or cancel them, or give the topic a retention of its own",
                       topic, group);
    else
        (void)snprintf(text, sizeof text,
                       "'%s' keeps entries beyond its inherited retention, because dead letters wait there; redrive or "
                       "cancel them, or give the topic a retention of its own",
                       topic);
    pthread_mutex_lock(&listener.mutex);
    tell_locked(EBUSY, text);
    pthread_mutex_unlock(&listener.mutex);
}

static void report_budget(const struct walrus_budget *budget)
{
    char text[BUDGET_NOTE_BYTES];
    (void)budget_note(budget, text);
    pthread_mutex_lock(&listener.mutex);
    tell_locked(budget->state == WALRUS_BUDGET_JOBS_STAY ? EBUSY : EDQUOT, text);
    pthread_mutex_unlock(&listener.mutex);
}

void retention_start_reports(struct service *log)
{
    walrus_undo_set_notice(log->log, report_low_disk);
    walrus_retention_set_notice(log->log, report_hold);
    walrus_budget_set_notice(log->log, report_budget);
}
