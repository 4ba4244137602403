/*
 * topic_configs.c - an annotation is a list of NUMBER=VALUE, each with a newline. Number 0 is the default rule. A limit
 * that was set outside Kafka is NUMBER:VALUE.
 */
#include "network/kafka/server/topic_configs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/failure.h"
#include "network/kafka/wire/records.h"

#define WEEK_MS ((int64_t)7 * 24 * 3600 * 1000)
#define AGE_MS_MAX (WEEK_MS * 5200) /* a longer retention means for ever */
#define SYNC_MS_MAX 3600000
#define UNLIMITED (-1)

/*
 * The retention.ms of a topic that frees consumed entries. Such a topic keeps unconsumed entries for ever, so only a
 * value that means "for ever" is safe to copy. It differs from -1, because setting that must end the rule. The log's
 * rule has a value of its own, because it may keep consumed entries longer. Both values are exact as doubles.
 */
#define MS_OF_LOG_CONSUMED "9000000000000000"
#define MS_OF_OWN_CONSUMED "8000000000000000"

/* A stored limit of a week without an annotation counts as Kafka's default, so other changes leave it in place. */
static const struct kafka_default_rule one_week = {.retention = {WALRUS_RETAIN_AGE, WEEK_MS}};

int64_t kafka_configs_number(const struct kafka_topic_configs *configs, enum kafka_config config)
{
    return strtoll(configs->of[config].value, NULL, 10);
}

static void put_text(struct kafka_topic_configs *configs, enum kafka_config config, enum kafka_config_origin origin,
                     const char *value)
{
    configs->of[config].origin = origin;
    (void)snprintf(configs->of[config].value, KAFKA_CONFIG_VALUE_BYTES, "%s", value);
}

static void put_number(struct kafka_topic_configs *configs, enum kafka_config config, enum kafka_config_origin origin,
                       int64_t value)
{
    configs->of[config].origin = origin;
    (void)snprintf(configs->of[config].value, KAFKA_CONFIG_VALUE_BYTES, "%" PRId64, value);
}

/* A topic that shows one of the two large values must have that rule, so a copy of them becomes -1. */
static const char *value_to_keep(enum kafka_config config, const char *value)
{
    bool describes_rule = strcmp(value, MS_OF_LOG_CONSUMED) == 0 || strcmp(value, MS_OF_OWN_CONSUMED) == 0;
    return config == CONFIG_RETENTION_MS && describes_rule ? "-1" : value;
}

/* ---- from configs to settings ---- */

static bool is_limit(enum kafka_config config)
{
    return config == CONFIG_RETENTION_MS || config == CONFIG_RETENTION_BYTES;
}

/* The engine's limit for a value of retention.ms or retention.bytes; 0: none. */
static uint64_t limit_of(enum kafka_config config, int64_t value)
{
    if (value < 0 || (config == CONFIG_RETENTION_MS && value > AGE_MS_MAX))
        return 0;
    return (uint64_t)MAX(value, 1);
}

/* The value of retention.ms or retention.bytes under a rule. */
static int64_t value_under(enum kafka_config config, struct walrus_retention rule)
{
    enum walrus_retention_mode mode = config == CONFIG_RETENTION_MS ? WALRUS_RETAIN_AGE : WALRUS_RETAIN_BYTES;
    return rule.mode == mode ? (int64_t)MIN(rule.limit, INT64_MAX) : UNLIMITED;
}

bool kafka_configs_keep_everything(const struct kafka_topic_configs *configs)
{
    return !kafka_list_has(configs->of[CONFIG_CLEANUP_POLICY].value, "delete");
}

static bool has_default_rule(const struct kafka_topic_configs *configs)
{
    enum kafka_config size = CONFIG_RETENTION_BYTES;
    if (kafka_configs_keep_everything(configs) || configs->of[CONFIG_RETENTION_MS].origin != ORIGIN_DEFAULT)
        return false;
    /* A topic that frees consumed entries has no size limit, so retention.bytes=-1 asks for nothing new. */
    if (configs->default_rule.retention.mode == WALRUS_RETAIN_CONSUMED)
        return limit_of(size, kafka_configs_number(configs, size)) == 0;
    return configs->of[size].origin == ORIGIN_DEFAULT;
}

static struct walrus_retention retention_of(const struct kafka_topic_configs *configs, uint64_t *size_limit)
{
    uint64_t ms = limit_of(CONFIG_RETENTION_MS, kafka_configs_number(configs, CONFIG_RETENTION_MS));
    uint64_t bytes = limit_of(CONFIG_RETENTION_BYTES, kafka_configs_number(configs, CONFIG_RETENTION_BYTES));
    *size_limit = 0;
    if (has_default_rule(configs) && configs->default_rule.is_inherited)
        return (struct walrus_retention){WALRUS_RETAIN_INHERIT};
    if (has_default_rule(configs))
        return configs->default_rule.retention;
    if (kafka_configs_keep_everything(configs) || (ms == 0 && bytes == 0))
        return (struct walrus_retention){WALRUS_RETAIN_ALL};
    if (ms == 0)
        return (struct walrus_retention){WALRUS_RETAIN_BYTES, bytes};
    *size_limit = bytes;
    return (struct walrus_retention){WALRUS_RETAIN_AGE, ms};
}

static struct walrus_sync_policy sync_of(const struct kafka_topic_configs *configs)
{
    bool has_ms = configs->of[CONFIG_FLUSH_MS].origin != ORIGIN_DEFAULT;
    int64_t ms = has_ms ? kafka_configs_number(configs, CONFIG_FLUSH_MS) : INT64_MAX;
    if (ms == 0 || kafka_configs_number(configs, CONFIG_FLUSH_MESSAGES) == 1)
        return (struct walrus_sync_policy){WALRUS_SYNC_EACH};
    if (ms <= SYNC_MS_MAX)
        return (struct walrus_sync_policy){WALRUS_SYNC_EVERY, (uint32_t)ms};
    return (struct walrus_sync_policy){WALRUS_SYNC_INHERIT};
}

static bool annotate(struct walrus_topic_extras *extras, enum kafka_config config, enum kafka_config_origin origin,
                     const char *value)
{
    char sign = origin == ORIGIN_SETTING ? ':' : '=';
    size_t length = strlen(extras->annotation);
    size_t room = sizeof extras->annotation - length;
    return (size_t)snprintf(extras->annotation + length, room, "%u%c%s\n", (unsigned)config, sign, value) < room;
}

enum walrus_code kafka_configs_store(const struct kafka_topic_configs *configs, struct walrus_topic_settings *settings,
                                     struct walrus_topic_extras *extras, struct walrus_error *error)
{
    const struct kafka_default_rule *rule = &configs->default_rule;
    char text[KAFKA_CONFIG_VALUE_BYTES];
    bool fits = true;
    settings->sync = sync_of(configs);
    settings->retention = retention_of(configs, &extras->retention_bytes);
    extras->annotation[0] = '\0';
    (void)snprintf(text, sizeof text, "%d %u %" PRIu64, rule->is_inherited, rule->retention.mode,
                   rule->retention.limit);
    if (!has_default_rule(configs) && (rule->is_inherited || rule->retention.mode == WALRUS_RETAIN_CONSUMED))
        fits = annotate(extras, CONFIG_NONE, ORIGIN_DEFAULT, text);
    /* A topic that keeps everything has its limits only here. A default rule counts only while all limits are here. */
    bool notes_limits = kafka_configs_keep_everything(configs) || extras->annotation[0] != '\0';
    for (enum kafka_config config = CONFIG_NONE + 1; config < CONFIG_END; config++) {
        enum kafka_config_origin origin = configs->of[config].origin;
        if (origin == ORIGIN_CLIENT || (origin == ORIGIN_SETTING && is_limit(config) && notes_limits))
            fits = fits && annotate(extras, config, origin, configs->of[config].value);
    }
    if (!fits)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "the values of a topic's configs may take about %d bytes in all", WALRUS_ANNOTATION_MAX);
    return WALRUS_OK;
}

/* ---- from settings to configs ---- */

static void reset(struct kafka_topic_configs *configs, enum kafka_config config)
{
    if (is_limit(config))
        put_number(configs, config, ORIGIN_DEFAULT, value_under(config, configs->default_rule.retention));
    else
        put_text(configs, config, ORIGIN_DEFAULT, kafka_config_rows[config].fallback);
}

static void init_with(struct kafka_topic_configs *configs, struct kafka_default_rule rule)
{
    *configs = (struct kafka_topic_configs){.default_rule = rule};
    configs->frees_consumed = rule.retention.mode == WALRUS_RETAIN_CONSUMED;
    for (enum kafka_config config = CONFIG_NONE + 1; config < CONFIG_END; config++)
        reset(configs, config);
}

struct kafka_default_rule kafka_rule_of_log(struct service *service)
{
    struct walrus_log_info log;
    if (service_log_info(service, &log, NULL) != WALRUS_OK)
        log.retention = (struct walrus_retention){WALRUS_RETAIN_CONSUMED};
    return (struct kafka_default_rule){true, log.retention};
}

void kafka_configs_init(struct kafka_topic_configs *configs, struct service *service)
{
    init_with(configs, kafka_rule_of_log(service));
}

static void read_default_rule(struct kafka_topic_configs *configs, const char *text)
{
    char *end = NULL;
    bool is_inherited = strtoul(text, &end, 10) == 1;
    unsigned long mode = strtoul(end, &end, 10);
    uint64_t limit = strtoull(end, &end, 10);
    if (*end == '\n' && (mode == WALRUS_RETAIN_CONSUMED || (is_inherited && mode <= WALRUS_RETAIN_AGE)))
        configs->default_rule = (struct kafka_default_rule){is_inherited, {(enum walrus_retention_mode)mode, limit}};
}

/* Any program can write an annotation, so lines that are not valid are skipped. */
static void read_annotation(struct kafka_topic_configs *configs, const char *line)
{
    for (const char *end = strchr(line, '\n'); end != NULL; line = end + 1, end = strchr(line, '\n')) {
        char value[KAFKA_CONFIG_VALUE_BYTES];
        char *sign = NULL;
        unsigned long number = strtoul(line, &sign, 10);
        if (sign == line || sign >= end || (*sign != '=' && *sign != ':') || number >= CONFIG_END)
            continue;
        enum kafka_config config = (enum kafka_config)number;
        struct walrus_slice given = {sign + 1, (size_t)(end - sign - 1)};
        if (config == CONFIG_NONE)
            read_default_rule(configs, given.data);
        else if (kafka_config_check(config, given, value, NULL) == WALRUS_OK)
            put_text(configs, config, *sign == '=' ? ORIGIN_CLIENT : ORIGIN_SETTING, value_to_keep(config, value));
    }
}

static void load_limit(struct kafka_topic_configs *configs, enum kafka_config config, int64_t in_force,
                       bool is_inherited)
{
    bool is_annotated = configs->of[config].origin != ORIGIN_DEFAULT;
    bool agrees = limit_of(config, kafka_configs_number(configs, config)) == limit_of(config, in_force);
    if (is_annotated && (kafka_configs_keep_everything(configs) || (agrees && !is_inherited)))
        return;
    reset(configs, config);
    if (!kafka_configs_keep_everything(configs) && in_force != kafka_configs_number(configs, config))
        put_number(configs, config, ORIGIN_SETTING, in_force);
}

static bool explains_rule(struct kafka_topic_configs *configs, struct walrus_retention rule, uint64_t size_limit)
{
    uint64_t stored_size_limit;
    for (enum kafka_config config = CONFIG_RETENTION_MS; config <= CONFIG_RETENTION_BYTES; config++) {
        if (configs->of[config].origin == ORIGIN_DEFAULT)
            reset(configs, config);
    }
    struct walrus_retention stored = retention_of(configs, &stored_size_limit);
    return stored.mode == rule.mode && stored.limit == rule.limit && stored_size_limit == size_limit;
}

static void load_retention(struct kafka_topic_configs *configs, const struct walrus_topic_info *info,
                           uint64_t size_limit)
{
    struct walrus_retention rule = info->settings.retention;
    configs->frees_consumed = rule.mode == WALRUS_RETAIN_CONSUMED;
    if (info->retention_inherited || configs->frees_consumed)
        configs->default_rule = (struct kafka_default_rule){info->retention_inherited, rule};
    else if (!explains_rule(configs, rule, size_limit))
        configs->default_rule = one_week; /* a rule from outside has ended the way back to the former one */
    /* Somebody has given a compacted topic another rule, so it deletes now. */
    if (info->retention_inherited || rule.mode != WALRUS_RETAIN_ALL)
        (void)kafka_list_add(configs->of[CONFIG_CLEANUP_POLICY].value, "delete");
    int64_t bytes = size_limit != 0 ? (int64_t)MIN(size_limit, INT64_MAX) : value_under(CONFIG_RETENTION_BYTES, rule);
    load_limit(configs, CONFIG_RETENTION_MS, value_under(CONFIG_RETENTION_MS, rule),
               info->retention_inherited || configs->frees_consumed);
    load_limit(configs, CONFIG_RETENTION_BYTES, bytes, info->retention_inherited && !configs->frees_consumed);
}

static void load_sync(struct kafka_topic_configs *configs, const struct walrus_topic_info *info)
{
    struct walrus_sync_policy sync = info->settings.sync;
    struct walrus_sync_policy stored = sync_of(configs);
    int64_t ms = sync.mode == WALRUS_SYNC_EVERY ? sync.interval_ms : 0;
    bool agrees = info->sync_inherited ? stored.mode == WALRUS_SYNC_INHERIT
                                       : stored.mode == sync.mode && stored.interval_ms == ms;
    if (sync.mode == WALRUS_SYNC_NONE)
        ms = INT64_MAX;
    if (!agrees) {
        reset(configs, CONFIG_FLUSH_MESSAGES);
        put_number(configs, CONFIG_FLUSH_MS, info->sync_inherited ? ORIGIN_DEFAULT : ORIGIN_SETTING, ms);
    } else if (configs->of[CONFIG_FLUSH_MS].origin == ORIGIN_DEFAULT) {
        put_number(configs, CONFIG_FLUSH_MS, ORIGIN_DEFAULT, ms);
    }
}

void kafka_configs_load(struct kafka_topic_configs *configs, const struct walrus_topic_info *info,
                        const struct walrus_topic_extras *extras)
{
    init_with(configs, one_week);
    read_annotation(configs, extras->annotation);
    load_retention(configs, info, extras->retention_bytes);
    load_sync(configs, info);
}

const char *kafka_configs_shown(const struct kafka_topic_configs *configs, enum kafka_config config)
{
    if (config != CONFIG_RETENTION_MS || !configs->frees_consumed)
        return configs->of[config].value;
    return configs->default_rule.is_inherited ? MS_OF_LOG_CONSUMED : MS_OF_OWN_CONSUMED;
}

/* ---- changes ---- */

void kafka_configs_compare(const struct kafka_topic_configs *first, struct kafka_config_changes *changes)
{
    changes->shows_consumed = first->frees_consumed;
    for (enum kafka_config config = CONFIG_NONE + 1; config < CONFIG_END; config++) {
        char value[KAFKA_CONFIG_VALUE_BYTES];
        bool is_set = changes->of[config].is_named && changes->of[config].operation == CONFIG_SET &&
                      kafka_config_check(config, changes->of[config].value, value, NULL) == WALRUS_OK;
        changes->of[config].is_shown = is_set && strcmp(value, kafka_configs_shown(first, config)) == 0;
        changes->of[config].is_from_client = first->of[config].origin == ORIGIN_CLIENT;
    }
}

/* Whether the request writes the whole description back, with or without retention.ms. */
static bool is_description(const struct kafka_config_changes *changes)
{
    for (enum kafka_config config = CONFIG_NONE + 1; config < CONFIG_END; config++) {
        bool is_left_out = config == CONFIG_RETENTION_MS && !changes->of[config].is_named;
        if (!changes->of[config].is_shown && !is_left_out)
            return false;
    }
    return true;
}

/*
 * Setting the shown value of a config usually makes that value the topic's own, as in Kafka. But it must not turn the
 * description of a rule into another rule, or shorten the retention of a partition that differs from partition 0.
 */
static bool is_left_alone(const struct kafka_topic_configs *configs, enum kafka_config config,
                          const struct kafka_config_changes *changes, const char *value)
{
    if (!changes->of[config].is_shown)
        return false;
    if (config == CONFIG_RETENTION_MS && changes->shows_consumed)
        return true;
    /*
     * Clients change all partitions, so two different values from clients usually mean an interrupted change, which the
     * request undoes. But a client may also have sent back a value that only partition 0 had, so no limit may shrink.
     */
    bool undoes_change = changes->of[config].is_from_client && configs->of[config].origin == ORIGIN_CLIENT;
    if (is_description(changes) && !undoes_change)
        return true;
    if (!is_limit(config))
        return false;
    uint64_t wanted = limit_of(config, strtoll(value, NULL, 10));
    uint64_t present = limit_of(config, kafka_configs_number(configs, config));
    return wanted != 0 && (present == 0 || wanted < present);
}

static void note_change(struct kafka_topic_configs *configs, enum kafka_config config)
{
    if (config == CONFIG_CLEANUP_POLICY || config == CONFIG_RETENTION_MS || config == CONFIG_RETENTION_BYTES)
        configs->changed |= WALRUS_SET_RETENTION;
    if (config == CONFIG_FLUSH_MS || config == CONFIG_FLUSH_MESSAGES)
        configs->changed |= WALRUS_SET_SYNC;
}

static void unset(struct kafka_topic_configs *configs, enum kafka_config config)
{
    if (configs->of[config].origin == ORIGIN_DEFAULT)
        return;
    reset(configs, config);
    note_change(configs, config);
}

static void set(struct kafka_topic_configs *configs, enum kafka_config config, const char *value)
{
    bool is_same = strcmp(value, configs->of[config].value) == 0;
    if (is_same && configs->of[config].origin != ORIGIN_DEFAULT)
        return;
    /* The same value only replaces a default. A setting from outside Kafka stays, as it may have no exact config. */
    bool replaces_default = config == CONFIG_FLUSH_MS || (is_limit(config) && has_default_rule(configs));
    put_text(configs, config, ORIGIN_CLIENT, value);
    if (!is_same || replaces_default)
        note_change(configs, config);
}

/* A request that does not even name a setting from outside Kafka must not cost entries or durability. */
static bool is_reset_by_omission(const struct kafka_topic_configs *configs, enum kafka_config config)
{
    if (configs->of[config].origin != ORIGIN_SETTING)
        return true;
    if (!is_limit(config))
        return false;
    uint64_t limit = limit_of(config, kafka_configs_number(configs, config));
    uint64_t by_default = limit_of(config, value_under(config, configs->default_rule.retention));
    /* The log's rule can change. */
    if (configs->default_rule.is_inherited || configs->default_rule.retention.mode == WALRUS_RETAIN_CONSUMED)
        return false;
    return by_default == 0 || (limit != 0 && limit <= by_default);
}

static enum walrus_code change_one(struct kafka_topic_configs *configs, enum kafka_config config,
                                   const struct kafka_config_changes *changes, struct walrus_error *error)
{
    enum kafka_config_operation operation = changes->of[config].operation;
    const struct kafka_config_row *row = &kafka_config_rows[config];
    char value[KAFKA_CONFIG_VALUE_BYTES];
    char list[KAFKA_CONFIG_VALUE_BYTES];
    if (operation == CONFIG_DELETE) {
        unset(configs, config);
        return WALRUS_OK;
    }
    if (operation != CONFIG_SET && row->type != CONFIG_TYPE_LIST)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "the config '%s' is not a list", row->name);
    enum walrus_code code = kafka_config_check(config, changes->of[config].value, value, error);
    if (code != WALRUS_OK)
        return code;
    if (is_left_alone(configs, config, changes, value))
        return WALRUS_OK;
    /* A description that a tool has stored can have 0 for the rule `consumed`. That must not free everything. */
    if (config == CONFIG_RETENTION_MS && changes->names_rule && strcmp(value, "0") == 0)
        (void)snprintf(value, sizeof value, "%d", UNLIMITED);
    memcpy(list, configs->of[config].value, sizeof list);
    if (operation == CONFIG_SUBTRACT)
        kafka_list_remove(list, value);
    if (operation == CONFIG_APPEND && !kafka_list_add(list, value))
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "%s may have at most %d bytes", row->name,
                            KAFKA_CONFIG_VALUE_BYTES - 1);
    set(configs, config, operation == CONFIG_SET ? value_to_keep(config, value) : list);
    return WALRUS_OK;
}

enum walrus_code kafka_configs_change(struct kafka_topic_configs *configs, const struct kafka_config_changes *changes,
                                      struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (enum kafka_config config = CONFIG_NONE + 1; code == WALRUS_OK && config < CONFIG_END; config++) {
        if (changes->of[config].is_named)
            code = change_one(configs, config, changes, error);
        else if (changes->resets_others && is_reset_by_omission(configs, config))
            unset(configs, config);
    }
    configs->frees_consumed = configs->frees_consumed && has_default_rule(configs);
    if (code == WALRUS_OK && kafka_configs_number(configs, CONFIG_MIN_COMPACTION_LAG) >
                                 kafka_configs_number(configs, CONFIG_MAX_COMPACTION_LAG))
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "min.compaction.lag.ms exceeds max.compaction.lag.ms");
    return code;
}
