/* api_options.c - options from defaults, environment and text. */
#include <walrus/walrus.h>
#include <walrus/walrus_budget.h>
#include <walrus/walrus_daemon.h>

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/value_text.h"

#define DEFAULT_INTERVAL_MS 200u
#define INTERVAL_MS_MAX 3600000u

#define TEXT_OF(x) #x
#define VERSION_TEXT(major, minor, patch) TEXT_OF(major) "." TEXT_OF(minor) "." TEXT_OF(patch)

const char *walrus_version(void)
{
    return VERSION_TEXT(WALRUS_VERSION_MAJOR, WALRUS_VERSION_MINOR, WALRUS_VERSION_PATCH);
}

static enum walrus_code invalid(const char *what, const char *text, const char *expected, struct walrus_error *error)
{
    struct value_text value = value_text_of(text);
    return error_set(error, WALRUS_E_INVALID, 0, "invalid %s '%.*s' (%s)", what, (int)min_u64(value.length, 100),
                     value.bytes, expected);
}

static const char *size_advice(enum value_verdict verdict)
{
    return verdict == VALUE_TOO_LARGE ? "it must be less than 16384P" : "expected a size such as 4096, 64K or 1.5GiB";
}

static const char *duration_advice(enum value_verdict verdict)
{
    switch (verdict) {
    case VALUE_TOO_LARGE:
        return "it must be less than 584 years";
    case VALUE_NO_UNIT:
        return "add a unit: ms, s, m, h, d or w";
    case VALUE_AMBIGUOUS:
        return "'M' could mean minutes or months; write m for minutes, or use days";
    default:
        return "expected a duration such as 500ms, 30s, 1.5h or 7d";
    }
}

static const char *age_advice(enum value_verdict verdict)
{
    switch (verdict) {
    case VALUE_NO_UNIT:
        return "add a unit: ms, s, min, h, d, weeks, months or years";
    case VALUE_AMBIGUOUS:
        return "'m' could mean minutes or months; write the unit as in 6min or 6months";
    case VALUE_INVALID:
        return "expected a duration such as 30s, 1.5h, 7d, 6months or 1year";
    default:
        return duration_advice(verdict);
    }
}

enum walrus_code walrus_size_parse(const char *text, uint64_t *bytes, struct walrus_error *error)
{
    enum value_verdict verdict = value_size(value_text_of(text), bytes);
    return verdict == VALUE_OK ? WALRUS_OK : invalid("size", text, size_advice(verdict), error);
}

enum walrus_code walrus_count_parse(const char *text, uint64_t *count, struct walrus_error *error)
{
    if (value_count(value_text_of(text), count) == VALUE_OK)
        return WALRUS_OK;
    return invalid("number", text, "expected a whole number from 0 to 18446744073709551615", error);
}

enum walrus_code walrus_duration_parse(const char *text, uint64_t bare_unit_ns, uint64_t *duration_ns,
                                       struct walrus_error *error)
{
    enum value_verdict verdict = value_duration(value_text_of(text), bare_unit_ns, 1, duration_ns);
    return verdict == VALUE_OK ? WALRUS_OK : invalid("duration", text, duration_advice(verdict), error);
}

enum walrus_code walrus_boolean_parse(const char *text, bool *value, struct walrus_error *error)
{
    struct value_text word = value_text_of(text);
    bool yes = value_text_is(word, "yes|y|true|on|1");
    if (!yes && !value_text_is(word, "no|n|false|off|0"))
        return invalid("value", text, "expected yes or no", error);
    *value = yes;
    return WALRUS_OK;
}

enum walrus_code walrus_sync_policy_parse(const char *text, struct walrus_sync_policy *policy,
                                          struct walrus_error *error)
{
    struct value_text value = value_text_of(text);
    struct walrus_sync_policy parsed = {.mode = WALRUS_SYNC_EVERY, .interval_ms = DEFAULT_INTERVAL_MS};
    if (value_text_is(value, "each|sync-each")) {
        parsed = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    } else if (value_text_is(value, "none|no-fsync")) {
        parsed = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    } else if (!value_text_is(value, "async")) {
        uint64_t interval_ms;
        (void)value_text_skip(&value, "every");
        if (value_duration(value, VALUE_MS_NS, VALUE_MS_NS, &interval_ms) != VALUE_OK || interval_ms == 0 ||
            interval_ms > INTERVAL_MS_MAX)
            return invalid("sync policy", text,
                           "expected each, none, async, or every:TIME from 1ms to 1h; a number without a unit means ms",
                           error);
        parsed.interval_ms = (uint32_t)interval_ms;
    }
    *policy = parsed;
    return WALRUS_OK;
}

enum walrus_code walrus_consistency_parse(const char *text, struct walrus_consistency *consistency,
                                          struct walrus_error *error)
{
    struct value_text value = value_text_of(text);
    uint64_t count;
    if (value_text_is(value, "strict|strictly-at-once")) {
        *consistency = (struct walrus_consistency){.mode = WALRUS_STRICTLY_AT_ONCE};
        return WALRUS_OK;
    }
    if (!value_text_skip(&value, "at-least-once") || value_count(value, &count) != VALUE_OK || count == 0 ||
        count > UINT32_MAX)
        return invalid("read consistency", text, "expected strict, or at-least-once:N with N from 1 to 4294967295",
                       error);
    *consistency = (struct walrus_consistency){.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = (uint32_t)count};
    return WALRUS_OK;
}

static const char *const times[] = {"ms", "s", "min", "h", "d"};
static const uint64_t time_factors[] = {1, 1000, 60000, 3600000, 86400000};

/*
 * Reads a limit without "age:" or "bytes:" by its unit. A wrong guess would free entries that the user wants to keep, so
 * it refuses what could mean something else: "6m" (months?), "100k" (entries?) or "30s" (meant for another option?).
 */
static bool read_limit_by_unit(struct value_text value, struct walrus_retention *retention)
{
    const uint64_t least_age_ms = 3600000;
    const uint64_t least_bytes = 1 << 20;
    uint64_t age_ms = 0;
    uint64_t bytes = 0;
    enum value_verdict as_age = value_age_ms(value, &age_ms);
    enum value_verdict as_size = value_size(value, &bytes);
    if (as_age == VALUE_OK && as_size == VALUE_INVALID && age_ms >= least_age_ms) {
        *retention = (struct walrus_retention){.mode = WALRUS_RETAIN_AGE, .limit = age_ms};
        return true;
    }
    if (as_size == VALUE_OK && as_age == VALUE_INVALID && bytes >= least_bytes &&
        tolower((unsigned char)value.bytes[value.length - 1]) != 'k') {
        *retention = (struct walrus_retention){.mode = WALRUS_RETAIN_BYTES, .limit = bytes};
        return true;
    }
    return false;
}

static enum walrus_code parse_limit(struct value_text value, const char *text, struct walrus_retention_limits *parsed,
                                    struct walrus_error *error)
{
    struct walrus_retention *rule = &parsed->rule;
    uint64_t *amount = &rule->limit;
    enum value_verdict verdict = VALUE_OK;
    *parsed = (struct walrus_retention_limits){.rule.mode = WALRUS_RETAIN_CONSUMED};
    if (value_text_is(value, "all")) {
        rule->mode = WALRUS_RETAIN_ALL;
        amount = NULL;
    } else if (value_text_is(value, "default")) {
        rule->mode = WALRUS_RETAIN_DEFAULT;
        amount = NULL;
    } else if (value_text_is(value, "consumed")) {
        amount = NULL;
    } else if (value_text_skip(&value, "total")) {
        rule->mode = WALRUS_RETAIN_ALL;
        amount = &parsed->total_bytes;
        verdict = value_size(value, amount);
    } else if (value_text_skip(&value, "bytes")) {
        rule->mode = WALRUS_RETAIN_BYTES;
        verdict = value_size(value, amount);
    } else if (value_text_skip(&value, "age")) {
        rule->mode = WALRUS_RETAIN_AGE;
        verdict = value_age_ms(value, amount);
    } else if (!read_limit_by_unit(value, rule)) {
        return invalid("retention", text, "expected default, consumed, all, bytes:SIZE, age:TIME or total:SIZE", error);
    }
    if (verdict != VALUE_OK)
        return invalid("retention", text, (rule->mode == WALRUS_RETAIN_AGE ? age_advice : size_advice)(verdict), error);
    if (amount && *amount == 0)
        return invalid("retention", text, "the limit must be more than 0; 'all' keeps everything", error);
    /* No block is that small, so the unit was forgotten, and nearly everything would be freed. */
    if (parsed->total_bytes > 0 && parsed->total_bytes < 1024)
        return invalid("retention", text, "a total must be at least 1K; add a unit, as in total:100G", error);
    if (parsed->total_bytes > WALRUS_TOTAL_BYTES_MAX)
        return invalid("retention", text, "a total must be less than 64P", error);
    return WALRUS_OK;
}

/* The length of the first limit in a list. A comma between digits is more likely meant as part of a number. */
static size_t first_limit_length(struct value_text list)
{
    for (size_t i = 1; i + 1 < list.length; i++) {
        if (list.bytes[i] == ',' && !(isdigit((unsigned char)list.bytes[i - 1]) && isdigit((unsigned char)list.bytes[i + 1])))
            return i;
    }
    return list.length;
}

enum walrus_code walrus_retention_parse_limits(const char *text, struct walrus_retention_limits *limits,
                                               struct walrus_error *error)
{
    struct value_text rest = value_text_of(text);
    struct walrus_retention_limits one;
    uint64_t age_ms = 0, size_bytes = 0, total_bytes = 0;
    if (first_limit_length(rest) == rest.length) {
        const enum walrus_code code = parse_limit(rest, text, &one, error);
        if (code == WALRUS_OK)
            *limits = one;
        return code;
    }
    while (rest.length > 0) {
        char item[128];
        const size_t length = first_limit_length(rest);
        snprintf(item, sizeof(item), "%.*s", length < sizeof(item) ? (int)length : 0, rest.bytes);
        if (parse_limit(value_text_of(item), item, &one, error) != WALRUS_OK)
            return WALRUS_E_INVALID;
        uint64_t *place = one.total_bytes != 0                   ? &total_bytes
                          : one.rule.mode == WALRUS_RETAIN_AGE   ? &age_ms
                          : one.rule.mode == WALRUS_RETAIN_BYTES ? &size_bytes
                                                                 : NULL;
        if (!place || *place != 0)
            return invalid("retention", text, "a list can have age:TIME, bytes:SIZE and total:SIZE, each once", error);
        *place = max_u64(one.total_bytes, one.rule.limit);
        const size_t used = min_u64(length + 1, rest.length);
        rest = (struct value_text){rest.bytes + used, rest.length - used};
    }
    if (age_ms != 0)
        *limits = (struct walrus_retention_limits){{WALRUS_RETAIN_AGE, age_ms}, size_bytes, total_bytes};
    else
        *limits = (struct walrus_retention_limits){{WALRUS_RETAIN_BYTES, size_bytes}, 0, total_bytes};
    return WALRUS_OK;
}

enum walrus_code walrus_retention_parse(const char *text, struct walrus_retention *retention,
                                        struct walrus_error *error)
{
    struct walrus_retention_limits limits;
    if (walrus_retention_parse_limits(text, &limits, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    if (limits.size_bytes != 0)
        return invalid("retention", text, "a log's retention has one limit; only a topic can have both age and bytes",
                       error);
    if (limits.total_bytes != 0)
        return invalid("retention", text, "only a directory or the daemon's option retention can have a total", error);
    *retention = limits.rule;
    return WALRUS_OK;
}

const char *walrus_retention_limits_text(const struct walrus_retention_limits *limits, char *text)
{
    const bool has_only_total = limits->total_bytes != 0 && limits->rule.mode == WALRUS_RETAIN_ALL;
    size_t length = has_only_total ? 0 : strlen(walrus_retention_text(&limits->rule, text));
    if (limits->size_bytes != 0)
        length += (size_t)snprintf(text + length, WALRUS_LIMITS_TEXT_MAX - length, ",bytes:%" PRIu64, limits->size_bytes);
    if (limits->total_bytes != 0)
        snprintf(text + length, WALRUS_LIMITS_TEXT_MAX - length, "%stotal:%" PRIu64, length > 0 ? "," : "",
                 limits->total_bytes);
    return text;
}

const char *walrus_sync_policy_text(const struct walrus_sync_policy *policy, char *text)
{
    switch (policy->mode) {
    case WALRUS_SYNC_EACH:
        return strcpy(text, "each");
    case WALRUS_SYNC_NONE:
        return strcpy(text, "none");
    case WALRUS_SYNC_INHERIT:
        return strcpy(text, "inherit");
    case WALRUS_SYNC_EVERY:
        break;
    }
    snprintf(text, WALRUS_POLICY_TEXT_MAX, "every:%" PRIu32 "ms", policy->interval_ms);
    return text;
}

const char *walrus_consistency_text(const struct walrus_consistency *consistency, char *text)
{
    if (consistency->mode == WALRUS_STRICTLY_AT_ONCE)
        return strcpy(text, "strict");
    snprintf(text, WALRUS_POLICY_TEXT_MAX, "at-least-once:%" PRIu32, consistency->interval_entries);
    return text;
}

const char *walrus_retention_text(const struct walrus_retention *retention, char *text)
{
    switch (retention->mode) {
    case WALRUS_RETAIN_INHERIT:
        return strcpy(text, "inherit");
    case WALRUS_RETAIN_CONSUMED:
        return strcpy(text, "consumed");
    case WALRUS_RETAIN_DEFAULT:
        return strcpy(text, "default");
    case WALRUS_RETAIN_ALL:
        return strcpy(text, "all");
    case WALRUS_RETAIN_BYTES:
        snprintf(text, WALRUS_POLICY_TEXT_MAX, "bytes:%" PRIu64, retention->limit);
        return text;
    case WALRUS_RETAIN_AGE:
        break;
    }
    size_t unit = sizeof(time_factors) / sizeof(time_factors[0]) - 1;
    while (unit > 0 && (retention->limit == 0 || retention->limit % time_factors[unit] != 0))
        unit--;
    snprintf(text, WALRUS_POLICY_TEXT_MAX, "age:%" PRIu64 "%s", retention->limit / time_factors[unit], times[unit]);
    return text;
}

const char *walrus_framing_text(enum walrus_framing framing)
{
    return framing == WALRUS_FRAMING_LINE ? "line" : framing == WALRUS_FRAMING_WRITE ? "write" : "nul";
}

enum walrus_code walrus_framing_parse(const char *text, enum walrus_framing *framing, struct walrus_error *error)
{
    static const enum walrus_framing framings[] = {WALRUS_FRAMING_LINE, WALRUS_FRAMING_WRITE, WALRUS_FRAMING_NUL};
    for (size_t i = 0; text && i < sizeof(framings) / sizeof(framings[0]); i++) {
        if (value_text_is(value_text_of(text), walrus_framing_text(framings[i]))) {
            *framing = framings[i];
            return WALRUS_OK;
        }
    }
    return invalid("framing", text, "expected line, write or nul", error);
}

static bool is_set(const char *variable)
{
    const char *value = getenv(variable);
    bool set = value_text_of(value).length > 0;
    (void)walrus_boolean_parse(value, &set, NULL); /* any other word means yes */
    return set;
}

void walrus_options_defaults(struct walrus_options *options)
{
    *options = (struct walrus_options){
        .data_dir = "wal_files",
        .sync = {.mode = WALRUS_SYNC_EVERY, .interval_ms = DEFAULT_INTERVAL_MS},
        .consistency = {.mode = WALRUS_STRICTLY_AT_ONCE},
        .retention = {.mode = WALRUS_RETAIN_INHERIT},
        .backend = WALRUS_BACKEND_FD,
        .create = true,
        .lock_wait_ms = 1000,
        .batch_entries_max = WALRUS_BATCH_ENTRIES_MAX,
        .segment_bytes = (uint64_t)1 << 30,
        .block_bytes_max = 4u << 20,
        .mark_bytes = (uint64_t)512 << 20,
        .journal_bytes = (uint64_t)4 << 20,
    };
}

enum walrus_code walrus_options_init(struct walrus_options *options, struct walrus_error *error)
{
    if (!options)
        return error_set(error, WALRUS_E_INVALID, 0, "the options are NULL");
    struct walrus_options filled;
    walrus_options_defaults(&filled);
    const char *value = getenv("WALRUS_DATA_DIR");
    if (value && value[0])
        filled.data_dir = value;
    value = getenv("WALRUS_INSTANCE_KEY");
    if (value && value[0])
        filled.instance_key = value;
    filled.quiet = is_set("WALRUS_QUIET");
    filled.io_uring_disabled = is_set("WALRUS_DISABLE_IO_URING");
    value = getenv("WALRUS_BACKEND");
    if (value_text_is(value_text_of(value), "mmap"))
        filled.backend = WALRUS_BACKEND_MMAP;
    else if (!value_text_is(value_text_of(value), "|fd"))
        return error_prefix(error, invalid("backend", value, "expected fd or mmap", error), "WALRUS_BACKEND");
    value = getenv("WALRUS_FSYNC");
    if (value_text_of(value).length > 0) {
        enum walrus_code code = walrus_sync_policy_parse(value, &filled.sync, error);
        if (code != WALRUS_OK)
            return error_prefix(error, code, "WALRUS_FSYNC");
    }
    value = getenv("WALRUS_RETENTION");
    if (value_text_of(value).length > 0) {
        enum walrus_code code = walrus_retention_parse(value, &filled.retention, error);
        if (code != WALRUS_OK)
            return error_prefix(error, code, "WALRUS_RETENTION");
    }
    *options = filled;
    return WALRUS_OK;
}
