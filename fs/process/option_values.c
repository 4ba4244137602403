#include "fs/process/option_values.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include <walrus/walrus_budget.h>

#include "service/base/say.h"
#include "service/parse/words.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])
#define NS_PER_MS 1000000u

/* Each parser stores a value in `field`, or returns false with a message in `error`. */
typedef bool option_parser(const char *text, void *field, struct walrus_error *error);

static bool parse_flag(const char *text, void *field, struct walrus_error *error)
{
    return walrus_boolean_parse(text, field, error) == WALRUS_OK;
}

/* For `busy_poll=no`, as .walrus/options shows the option no_busy_poll. */
static bool parse_opposite_flag(const char *text, void *field, struct walrus_error *error)
{
    bool value = false;
    bool valid = parse_flag(text, &value, error);
    *(bool *)field = !value;
    return valid;
}

/* It sets two fields, so it gets the options as a whole. */
static bool parse_revive(const char *text, void *field, struct walrus_error *error)
{
    struct fs_options *options = field;
    options->revive = options->revive_is_optional = strcmp(text, "auto") == 0;
    return options->revive_is_optional || parse_flag(text, &options->revive, error);
}

static bool parse_atomic_flag(const char *text, void *field, struct walrus_error *error)
{
    bool value = false;
    bool valid = parse_flag(text, &value, error);
    atomic_store((atomic_bool *)field, value);
    return valid;
}

static bool parse_count(const char *text, void *field, struct walrus_error *error)
{
    return walrus_count_parse(text, field, error) == WALRUS_OK;
}

static bool parse_size(const char *text, void *field, struct walrus_error *error)
{
    return walrus_size_parse(text, field, error) == WALRUS_OK;
}

static bool parse_batch_bytes(const char *text, void *field, struct walrus_error *error)
{
    uint64_t bytes;
    if (!parse_size(text, &bytes, error)) {
        return false;
    }
    if (bytes == 0 || bytes > WALRUS_BATCH_BYTES_MAX) {
        snprintf(error->message, sizeof error->message,
                 "invalid value '%.100s' (expected a size from 1 to %lluG); a number without a unit means bytes", text,
                 (unsigned long long)(WALRUS_BATCH_BYTES_MAX >> 30));
        return false;
    }
    atomic_store((_Atomic uint64_t *)field, bytes);
    return true;
}

static bool is_off(const char *text)
{
    bool on = true;
    return walrus_boolean_parse(text, &on, NULL) == WALRUS_OK && !on;
}

static bool parse_time_ms(const char *text, void *field, struct walrus_error *error)
{
    uint64_t ns = 0;
    bool valid = is_off(text) || walrus_duration_parse(text, 0, &ns, error) == WALRUS_OK;
    *(struct optional_number *)field = (struct optional_number){valid, ns / NS_PER_MS + (ns % NS_PER_MS != 0)};
    return valid;
}

/* Entries are freed after this time, so it has the spellings of a retention's age. */
static bool parse_undo(const char *text, void *field, struct walrus_error *error)
{
    char age[128];
    struct walrus_retention retention;
    struct optional_number *time = field;
    snprintf(age, sizeof age, "age:%s", text);
    if (walrus_retention_parse(age, &retention, NULL) == WALRUS_OK) {
        *time = (struct optional_number){true, retention.limit};
        return true;
    }
    if (!parse_time_ms(text, field, error)) {
        return false;
    }
    time->given = time->value == 0;
    if (!time->given) {
        (void)service_fail(error, WALRUS_E_INVALID, EINVAL,
                           "'%s' could mean minutes or months; write the unit as in 6min or 6months", text);
    }
    return time->given;
}

static bool parse_undo_bytes(const char *text, void *field, struct walrus_error *error)
{
    struct optional_number *bytes = field;
    bytes->given = parse_size(text, &bytes->value, error);
    return bytes->given;
}

static bool parse_compress(const char *text, void *field, struct walrus_error *error)
{
    return compression_parse_setting(text, field, error) == WALRUS_OK;
}

static bool parse_compress_delay(const char *text, void *field, struct walrus_error *error)
{
    return compression_parse_delay(text, field, error) == WALRUS_OK;
}

static bool parse_sync(const char *text, void *field, struct walrus_error *error)
{
    return walrus_sync_policy_parse(text, field, error) == WALRUS_OK;
}

static bool parse_consistency(const char *text, void *field, struct walrus_error *error)
{
    return walrus_consistency_parse(text, field, error) == WALRUS_OK;
}

static bool parse_retention(const char *text, void *field, struct walrus_error *error)
{
    struct fs_options *options = field;
    struct walrus_retention_limits limits;
    if (walrus_retention_parse_limits(text, &limits, error) != WALRUS_OK) {
        return false;
    }
    if (limits.size_bytes != 0) {
        snprintf(error->message, sizeof error->message,
                 "a log's retention has age or bytes; only a topic can have both, from itself or its directory");
        return false;
    }
    options->log.retention = limits.rule;
    options->total_bytes = limits.total_bytes;
    return true;
}

/* An empty text stores NULL. */
static bool parse_text(const char *text, void *field, struct walrus_error *error)
{
    char **stored = field;
    free(*stored);
    *stored = text[0] != '\0' ? strdup(text) : NULL;
    snprintf(error->message, sizeof error->message, "out of memory");
    return *stored != NULL || text[0] == '\0';
}

/* The daemon leaves its directory, and its successor starts elsewhere, so a relative path would change its meaning. */
static bool parse_absolute_path(const char *text, void *field, struct walrus_error *error)
{
    if (text[0] != '\0' && text[0] != '/') {
        snprintf(error->message, sizeof error->message, "invalid path '%.200s' (it must start with /)", text);
        return false;
    }
    return parse_text(text, field, error);
}

static bool parse_key(const char *text, void *field, struct walrus_error *error)
{
    struct fs_options *options = field;
    bool stored = parse_text(text, &options->key_text, error);
    options->log.instance_key = options->key_text;
    return stored;
}

/* The index of `text` among two or three words, or -1. */
static int choose(const char *text, const char *const words[3], struct walrus_error *error)
{
    int count = words[2] != NULL ? 3 : 2;
    for (int i = 0; i < count; i++) {
        if (word_is(text, strlen(text), words[i])) {
            return i;
        }
    }
    snprintf(error->message, sizeof error->message, "invalid value '%s' (expected %s%s%s or %s)", text, words[0],
             count == 3 ? ", " : "", count == 3 ? words[1] : "", words[count - 1]);
    return -1;
}

/* The words are in the order of the type's values. */
#define CHOICE_PARSER(name, type, ...)                                                                                 \
    static bool name(const char *text, void *field, struct walrus_error *error)                                        \
    {                                                                                                                  \
        int index = choose(text, (const char *const[3]){__VA_ARGS__}, error);                                          \
        *(type *)field = index < 0 ? 0 : index; /* NOLINT(bugprone-macro-parentheses): a type */                       \
        return index >= 0;                                                                                             \
    }

CHOICE_PARSER(parse_nonblock, _Atomic enum nonblock_mode, "consume", "peek", "off")
CHOICE_PARSER(parse_backend, enum walrus_backend, "fd", "mmap")
CHOICE_PARSER(parse_transport, enum transport_choice, "auto", "uring", "plain")
CHOICE_PARSER(parse_sandbox, enum sandbox_choice, "try", "on", "off")
CHOICE_PARSER(parse_batch_io, atomic_bool, "auto", "uring")

#define AT(field) offsetof(struct fs_options, field)

static const struct option_rule {
    const char *name;
    option_parser *parse;
    size_t offset;
} rules[] = {
    {"sync", parse_sync, AT(log.sync)},
    {"consistency", parse_consistency, AT(log.consistency)},
    {"retention", parse_retention, 0 /* it sets two members */},
    {"undo", parse_undo, AT(undo_ms)},
    {"undo_bytes", parse_undo_bytes, AT(undo_bytes)},
    {"compress", parse_compress, AT(compression)},
    {"compress_delay", parse_compress_delay, AT(compression)},
    {"key", parse_key, 0},
    {"nonblock", parse_nonblock, AT(nonblock)},
    {"backend", parse_backend, AT(log.backend)},
    {"transport", parse_transport, AT(transport)},
    {"sandbox", parse_sandbox, AT(sandbox)},
    {"metrics", parse_text, AT(metrics_address)},
    {"log_file", parse_absolute_path, AT(log_file)},
    {"batch_io", parse_batch_io, AT(batch_uring)},
    {"batch_bytes", parse_batch_bytes, AT(batch_bytes_max)},
    {"topics_max", parse_count, AT(log.topics_max)},
    {"topic_bytes_max", parse_size, AT(log.topic_bytes_max)},
    {"free_bytes_min", parse_size, AT(log.free_bytes_min)},
    {"ro", parse_atomic_flag, AT(read_only)},
    {"showctl", parse_atomic_flag, AT(show_control_files)},
    {"local_locks", parse_atomic_flag, AT(local_locks)},
    {"guard", parse_flag, AT(guard_mountpoint)},
    {"revive", parse_revive, 0},
    {"revive_limit", parse_count, AT(revive_limit)},
    {"revive_reset", parse_time_ms, AT(revive_reset_ms)},
    {"no_uring", parse_flag, AT(log.io_uring_disabled)},
    {"no_busy_poll", parse_flag, AT(no_busy_poll)},
    {"close_waits", parse_flag, AT(close_waits)},
    {"busy_poll", parse_opposite_flag, AT(no_busy_poll)},
    {"debug", parse_flag, AT(debug)},
};

/* Bit i of options->fuse_flags. */
static const char *const fuse_flags[] = {"allow_other", "allow_root", "auto_unmount", "noexec",
                                         "nosuid",      "nodev",      "noatime"};

static unsigned fuse_flag_bit(const char *name)
{
    for (unsigned i = 0; i < COUNT(fuse_flags); i++) {
        if (strcmp(name, fuse_flags[i]) == 0) {
            return 1U << i;
        }
    }
    return 0;
}

bool option_has_fuse_flag(const struct fs_options *options, const char *name)
{
    return (options->fuse_flags & fuse_flag_bit(name)) != 0;
}

bool option_clear_fuse_flag(struct fs_options *options, const char *name)
{
    unsigned bit = fuse_flag_bit(name);
    options->fuse_flags &= ~bit;
    return bit != 0;
}

static bool add_fuse_option(struct fs_options *options, const char *text)
{
    return fuse_opt_add_arg(&options->fuse, "-o") == 0 && fuse_opt_add_arg(&options->fuse, text) == 0;
}

bool option_add_fuse_flags(struct fs_options *options)
{
    bool added = !options->read_only || add_fuse_option(options, "ro");
    for (unsigned i = 0; i < COUNT(fuse_flags) && added; i++) {
        added = (options->fuse_flags & 1U << i) == 0 || add_fuse_option(options, fuse_flags[i]);
    }
    return added;
}

static bool add_extra(struct fs_options *options, const char *name, const char *value)
{
    struct extra_option *extra = calloc(1, sizeof *extra);
    if (extra == NULL) {
        return false;
    }
    LL_APPEND(options->extras, extra);
    extra->name = strdup(name);
    extra->value = strdup(value);
    return extra->name != NULL && extra->value != NULL;
}

static const struct option_rule *find_rule(const char *name)
{
    for (size_t i = 0; i < COUNT(rules); i++) {
        if (strcmp(name, rules[i].name) == 0) {
            return &rules[i];
        }
    }
    return NULL;
}

enum option_outcome option_set(struct fs_options *options, const char *name, const char *value, const char *place)
{
    struct walrus_error error = {.message = "out of memory"};
    const struct option_rule *rule = find_rule(name);
    unsigned bit = fuse_flag_bit(name);
    const char *text = value != NULL ? value : "yes";
    bool valid;
    if (rule != NULL && value == NULL && rule->parse != parse_flag && rule->parse != parse_atomic_flag &&
        rule->parse != parse_revive && rule->parse != parse_compress &&
        rule->parse != parse_opposite_flag) {
        snprintf(error.message, sizeof error.message, "a value is required (see walrusfs --help)");
        valid = false;
    } else if (rule != NULL) {
        valid = rule->parse(text, (char *)options + rule->offset, &error);
    } else if (bit != 0) {
        bool on = false;
        valid = parse_flag(text, &on, &error);
        options->fuse_flags = on ? options->fuse_flags | bit : options->fuse_flags & ~bit;
    } else if (options->source.is_extra != NULL && options->source.is_extra(name)) {
        valid = add_extra(options, name, text);
    } else {
        return OPTION_UNKNOWN;
    }
    if (!valid) {
        report("%s%s: %s", place, name, error.message);
    }
    return valid ? OPTION_SET : OPTION_INVALID;
}
