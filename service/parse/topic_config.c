#include "service/parse/topic_config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/parse/config_file.h"
#include "service/base/buffer.h"
#include "service/parse/words.h"

#define AS_LOG "log"

bool topic_config_log_is_default(struct service *log)
{
    struct walrus_undo_info undo;
    return service_undo_info(log, &undo, NULL) == WALRUS_OK && undo.default_retention;
}

void topic_config_name_default(struct walrus_topic_info *info, bool log_is_default)
{
    if (log_is_default && info->retention_inherited && info->settings.retention.mode == WALRUS_RETAIN_CONSUMED) {
        info->settings.retention.mode = WALRUS_RETAIN_DEFAULT;
    }
}

enum walrus_code topic_config_resolve(struct service *log, struct walrus_retention *retention,
                                      struct walrus_error *error)
{
    struct walrus_undo_info undo;
    if (retention->mode != WALRUS_RETAIN_DEFAULT) {
        return WALRUS_OK;
    }
    enum walrus_code code = service_undo_info(log, &undo, error);
    if (code == WALRUS_OK && !undo.default_retention) {
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "a topic can have the retention 'default' only while its log has it; use retention=log to "
                            "follow the log, or start the daemon with -o retention=default");
    }
    retention->mode = WALRUS_RETAIN_INHERIT;
    return code;
}

bool topic_config_inherits(const char *value)
{
    size_t length = strlen(value);
    const char *remark = strchr(value, '(');
    if (remark == NULL) {
        return word_is(value, length, AS_LOG) || word_is(value, length, "inherit");
    }
    return word_is(remark, strlen(remark), "(" AS_LOG ")");
}

/* A comma separates two limits only before a letter, so that "bytes:1,5G" keeps the advice about its number. */
static const char *find_second_limit(const char *value)
{
    const char *comma = strchr(value, ',');
    while (comma != NULL && comma[1] >= '0' && comma[1] <= '9') {
        comma = strchr(comma + 1, ',');
    }
    return comma != NULL ? comma + 1 : NULL;
}

enum walrus_code topic_config_parse_retention(const char *value, struct walrus_retention *retention,
                                              uint64_t *size_limit, struct walrus_error *error)
{
    const char *second = find_second_limit(value);
    struct walrus_retention limits[2] = {0};
    *retention = (struct walrus_retention){.mode = WALRUS_RETAIN_INHERIT};
    *size_limit = 0;
    if (topic_config_inherits(value)) {
        return WALRUS_OK;
    }
    if (second == NULL) {
        return walrus_retention_parse(value, retention, error);
    }
    char *first = strndup(value, (size_t)(second - 1 - value));
    if (first == NULL) {
        return service_fail_memory(error, "parse a retention");
    }
    enum walrus_code code = walrus_retention_parse(first, &limits[0], error);
    free(first);
    if (code == WALRUS_OK) {
        code = walrus_retention_parse(second, &limits[1], error);
    }
    if (code != WALRUS_OK) {
        return code;
    }
    size_t age = limits[0].mode == WALRUS_RETAIN_AGE ? 0 : 1;
    if (limits[age].mode != WALRUS_RETAIN_AGE || limits[1 - age].mode != WALRUS_RETAIN_BYTES) {
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "invalid value '%.60s' for retention (two limits must be age:TIME,bytes:SIZE)", value);
    }
    *retention = limits[age];
    *size_limit = limits[1 - age].limit;
    return WALRUS_OK;
}

const char *topic_config_retention_text(const struct walrus_retention *retention, uint64_t size_limit,
                                        char text[TOPIC_RETENTION_TEXT_MAX])
{
    size_t length = strlen(walrus_retention_text(retention, text));
    if (size_limit != 0) {
        (void)snprintf(text + length, TOPIC_RETENTION_TEXT_MAX - length, ",bytes:%" PRIu64, size_limit);
    }
    return text;
}

enum walrus_code topic_config_read_size_limit(struct service_topic *topic, const struct walrus_topic_info *info,
                                              uint64_t *size_limit, struct walrus_error *error)
{
    struct walrus_topic_extras extras = {0};
    enum walrus_code code = info->has_size_limit ? service_topic_get_extras(topic, &extras, error) : WALRUS_OK;
    *size_limit = extras.retention_bytes;
    return code;
}

enum walrus_code topic_config_apply(struct service_topic *topic, const struct walrus_topic_settings *settings,
                                    uint64_t size_limit, unsigned which, struct walrus_error *error)
{
    const struct walrus_topic_extras extras = {.retention_bytes = size_limit};
    return service_topic_configure_with_extras(topic, settings, size_limit != 0 ? &extras : NULL, which, error);
}

void topic_config_write(const struct walrus_topic_info *info, uint64_t size_limit, struct buffer *text)
{
    char words[TOPIC_RETENTION_TEXT_MAX];
    buffer_printf(text, "sync=%s\n",
                info->sync_inherited ? AS_LOG : walrus_sync_policy_text(&info->settings.sync, words));
    buffer_printf(text, "retention=%s\n",
                info->retention_inherited ? AS_LOG
                                          : topic_config_retention_text(&info->settings.retention, size_limit, words));
    buffer_printf(text, "framing=%s\n", walrus_framing_text(info->settings.framing));
    if (info->drops_unfinished) {
        buffer_printf(text, "unfinished=drop\n");
    }
}

/* Sets one setting. WALRUS_E_INVALID with a reason in `error`. */
static enum walrus_code set(const char *key, const char *value, struct walrus_topic_settings *settings,
                            uint64_t *size_limit, unsigned *which, struct walrus_error *error)
{
    bool as_log = topic_config_inherits(value);
    if (strcmp(key, "sync") == 0) {
        *which |= WALRUS_SET_SYNC;
        settings->sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_INHERIT};
        return as_log ? WALRUS_OK : walrus_sync_policy_parse(value, &settings->sync, error);
    }
    if (strcmp(key, "retention") == 0) {
        *which |= WALRUS_SET_RETENTION;
        return topic_config_parse_retention(value, &settings->retention, size_limit, error);
    }
    if (strcmp(key, "framing") == 0) {
        *which |= WALRUS_SET_FRAMING;
        return walrus_framing_parse(value, &settings->framing, error);
    }
    if (strcmp(key, "unfinished") == 0) {
        bool drops = word_is(value, strlen(value), "drop");
        *which &= ~TOPIC_CONFIG_UNFINISHED;
        *which |= drops ? WALRUS_SET_UNFINISHED_DROP : WALRUS_SET_UNFINISHED_APPEND;
        snprintf(error->message, sizeof error->message,
                 "invalid value '%.60s' for unfinished (expected append or drop)", value);
        return drops || word_is(value, strlen(value), "append") ? WALRUS_OK : WALRUS_E_INVALID;
    }
    snprintf(error->message, sizeof error->message,
             "unknown setting '%.60s' (expected sync, retention, framing or unfinished)", key);
    return WALRUS_E_INVALID;
}

int topic_config_parse(const char *lines, size_t length, struct walrus_topic_settings *settings, uint64_t *size_limit,
                       unsigned *which, char *reason, size_t reason_size)
{
    struct config_reader reader;
    struct walrus_error error;
    *which = 0;
    config_begin(&reader, lines, length);
    while (config_next(&reader)) {
        if (reader.value == NULL) {
            snprintf(reason, reason_size, "'%s' has no value (expected key=value)", reader.key);
            return EINVAL;
        }
        if (set(reader.key, reader.value, settings, size_limit, which, &error) != WALRUS_OK) {
            snprintf(reason, reason_size, "%s", error.message);
            return EINVAL;
        }
    }
    if (reader.problem != NULL) {
        snprintf(reason, reason_size, "line %u: %s", reader.line, reader.problem);
        return EINVAL;
    }
    return 0;
}
