/*
 * node_options.c - the record and the cluster cannot change in one step. So the record first notes the value that an
 * option replaces. After a kill or a timeout, the option is sent again only if the cluster still has that value.
 */
#include "fs/node_options.h"

#include <string.h>

#include <walrus/walrus_undo.h>

#include "fs/process/options.h"
#include "service/base/say.h"
#include "service/core/broker.h"
#include "service/core/budgets.h"
#include "service/core/compression.h"
#include "service/core/retention_change.h"

#define BIT(option) (1U << (option))
#define UNDO_OPTIONS (BIT(LOG_OPTION_UNDO) | BIT(LOG_OPTION_UNDO_BYTES))

static const char *const names[LOG_OPTION_COUNT] = {"retention", "undo", "undo_bytes", "compress"};

/* The settings of the cluster. No value has the mode 0. */
struct settings {
    struct option_value values[LOG_OPTION_COUNT];
    bool has_undo; /* otherwise no node has turned it on yet, and `values` has its defaults */
};

static const struct option_value defaults[LOG_OPTION_COUNT] = {
    [LOG_OPTION_RETENTION] = {WALRUS_RETAIN_DEFAULT},
    [LOG_OPTION_UNDO] = {1, WALRUS_UNDO_TIME_MS_DEFAULT},
    [LOG_OPTION_UNDO_BYTES] = {1, WALRUS_UNDO_BYTES_DEFAULT}};

static bool is_same(struct option_value one, struct option_value other)
{
    return one.mode == other.mode && one.amount == other.amount;
}

static struct option_value value_of_number(struct optional_number number)
{
    return number.given ? (struct option_value){1, number.value} : (struct option_value){0};
}

static struct option_value value_of_retention(struct walrus_retention rule, uint64_t total_bytes)
{
    static_assert(WALRUS_TOTAL_BYTES_MAX == UINT64_MAX >> OPTION_TOTAL_SHIFT);
    return (struct option_value){total_bytes << OPTION_TOTAL_SHIFT | rule.mode, rule.limit};
}

/* ---- the cluster ---- */

static enum walrus_code read_settings(struct service *service, struct settings *settings, struct walrus_error *error)
{
    struct walrus_node root;
    struct walrus_log_info info;
    struct service_space space;
    /* A node that has just returned knows only the settings from before its outage. */
    enum walrus_code code = service_lookup_current(service, "", &root, error);
    if (code == WALRUS_OK) {
        code = service_log_info_with(service, &info, READ_STALE, error);
    }
    if (code == WALRUS_OK) {
        code = service_space_info_with(service, &space, READ_STALE, error);
    }
    if (code != WALRUS_OK) {
        return code;
    }
    const struct walrus_retention_limits retention = budgets_log_retention(&info, &space);
    if (!space.undo.configured) {
        space.undo.settings = (struct walrus_undo_settings){WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
    }
    if (space.compression == WALRUS_COMPRESSION_UNSET) {
        space.compression = WALRUS_COMPRESSION_OFF;
    }
    *settings =
        (struct settings){.values = {[LOG_OPTION_RETENTION] = value_of_retention(retention.rule, retention.total_bytes),
                                     [LOG_OPTION_UNDO] = {1, space.undo.settings.time_ms},
                                     [LOG_OPTION_UNDO_BYTES] = {1, space.undo.settings.bytes},
                                     [LOG_OPTION_COMPRESS] = {space.compression}},
                          .has_undo = space.undo.configured};
    return WALRUS_OK;
}

static enum walrus_code set_retention(struct service *service, const struct settings *settings,
                                      struct walrus_error *error)
{
    const struct option_value value = settings->values[LOG_OPTION_RETENTION];
    const struct walrus_retention retention = {(enum walrus_retention_mode)(uint8_t)value.mode, value.amount};
    struct retention_change freed = {0};
    retention_change_of_log(&freed, service, &retention);
    enum walrus_code code = budgets_set_log_retention(service, &retention, value.mode >> OPTION_TOTAL_SHIFT, error);
    if (code == WALRUS_OK || code == WALRUS_E_TIMED_OUT) { /* the change may have been made all the same */
        retention_change_report(&freed, NULL);
    }
    return code;
}

static enum walrus_code set_undo(struct service *service, const struct settings *settings, struct walrus_error *error)
{
    const struct walrus_undo_settings undo = {settings->values[LOG_OPTION_UNDO].amount,
                                              settings->values[LOG_OPTION_UNDO_BYTES].amount};
    return service_undo_configure(service, &undo, error);
}

static enum walrus_code set_compression(struct service *service, const struct settings *settings,
                                        struct walrus_error *error)
{
    return service_compression_set(service, settings->values[LOG_OPTION_COMPRESS].mode == WALRUS_COMPRESSION_ON, error);
}

/* Each is one record of the log. */
static const struct change {
    unsigned options;
    const char *name;
    enum walrus_code (*make)(struct service *service, const struct settings *settings, struct walrus_error *error);
} changes[] = {{BIT(LOG_OPTION_RETENTION), "retention", set_retention},
               {UNDO_OPTIONS, "undo", set_undo},
               {BIT(LOG_OPTION_COMPRESS), "compress", set_compression}};

/* ---- the record: these need the mutex ---- */

static enum walrus_code store_record(struct node_options *node, struct walrus_error *error)
{
    if (node->is_stored && memcmp(&node->stored, &node->record, sizeof node->record) == 0) {
        return WALRUS_OK;
    }
    enum walrus_code code = option_record_write(node->daemon_options->data_dir, &node->record, error);
    node->stored = node->record;
    node->is_stored = code == WALRUS_OK;
    return code;
}

static bool is_settled(const struct node_options *node, unsigned option)
{
    const struct recorded_option *recorded = &node->record.options[option];
    return is_same(recorded->given, node->wanted[option]) && recorded->replaces.mode == 0;
}

/* Whether the value keeps all the data that the cluster's setting keeps. */
static bool frees_nothing(unsigned option, struct option_value value, const struct settings *settings)
{
    const struct option_value present = settings->values[option];
    if (option == LOG_OPTION_COMPRESS || (option == LOG_OPTION_RETENTION && value.mode == WALRUS_RETAIN_ALL)) {
        return true;
    }
    if (option != LOG_OPTION_RETENTION && !settings->has_undo) {
        return true;
    }
    return value.mode == present.mode && value.amount >= present.amount;
}

static bool frees_more_than_default(unsigned option, struct option_value value)
{
    if (option == LOG_OPTION_RETENTION) {
        return value.mode != WALRUS_RETAIN_DEFAULT && value.mode != WALRUS_RETAIN_ALL;
    }
    return value.amount < defaults[option].amount;
}

static bool must_send(const struct node_options *node, unsigned option, const struct settings *settings)
{
    const struct recorded_option *recorded = &node->record.options[option];
    const struct option_value wanted = node->wanted[option];
    const struct option_value present = settings->values[option];
    if (wanted.mode == 0) {
        /* A founder may have started on a backup or a single log, which has the settings of another daemon. */
        const bool has_founded = recorded->given.mode == 0 && recorded->replaces.mode == OPTION_MODE_UNKNOWN;
        const bool is_removed = is_same(recorded->given, present) || is_same(recorded->replaces, present);
        return (has_founded || is_removed) && frees_more_than_default(option, present);
    }
    if (is_same(wanted, present)) {
        return false;
    }
    if (!is_same(recorded->given, wanted) || is_same(recorded->replaces, present)) {
        return true;
    }
    if (recorded->replaces.mode == OPTION_MODE_UNKNOWN && frees_nothing(option, wanted, settings)) {
        return true;
    }
    if (!node->has_compared) {
        say(SAY_WARN,
            "ignoring the option %s: the cluster has another value, and this one may be outdated; to apply it, reload "
            "or restart this node once without it and once with it",
            names[option]);
    }
    return false;
}

/* Brings the option's part of the record up to date. Returns whether the cluster must get the option. */
static bool decide(struct node_options *node, unsigned option, const struct settings *settings)
{
    struct recorded_option *recorded = &node->record.options[option];
    const bool is_due = must_send(node, option, settings);
    *recorded = (struct recorded_option){.given = node->wanted[option]};
    if (is_due) {
        recorded->replaces = settings->values[option];
    }
    return is_due;
}

/* Puts the options that are due into `settings`, and returns their bits. */
static unsigned plan(struct node_options *node, unsigned allowed, struct settings *settings)
{
    unsigned due = 0;
    for (unsigned option = 0; option < LOG_OPTION_COUNT; option++) {
        if ((allowed & BIT(option)) != 0 && decide(node, option, settings)) {
            settings->values[option] = node->wanted[option].mode != 0 ? node->wanted[option] : defaults[option];
            due |= BIT(option);
        }
    }
    if (!settings->has_undo) {
        due |= allowed & UNDO_OPTIONS;
    }
    node->has_compared = true;
    return due;
}

static void settle(struct node_options *node, unsigned options)
{
    for (unsigned option = 0; option < LOG_OPTION_COUNT; option++) {
        if ((options & BIT(option)) != 0) {
            node->record.options[option].replaces = (struct option_value){0};
        }
    }
}

static bool must_ask_cluster(const struct node_options *node, unsigned allowed)
{
    struct service_space space;
    for (unsigned option = 0; option < LOG_OPTION_COUNT; option++) {
        const bool awaits_comparison = node->wanted[option].mode != 0 && !node->has_compared;
        if ((allowed & BIT(option)) != 0 && (awaits_comparison || !is_settled(node, option))) {
            return true;
        }
    }
    return (allowed & UNDO_OPTIONS) != 0 &&
           (service_space_info_with(node->service, &space, READ_STALE, NULL) != WALRUS_OK || !space.undo.configured);
}

static enum walrus_code apply(struct node_options *node, unsigned *changed, struct walrus_error *error)
{
    struct settings settings;
    /* As on a single log, a read-only daemon sets only the retention. The rest waits for a remount. */
    const unsigned allowed = node->daemon_options->read_only ? BIT(LOG_OPTION_RETENTION) : BIT(LOG_OPTION_COUNT) - 1;
    if (!must_ask_cluster(node, allowed)) {
        return WALRUS_OK;
    }
    enum walrus_code code = read_settings(node->service, &settings, error);
    if (code != WALRUS_OK) {
        return code;
    }
    const unsigned due = plan(node, allowed, &settings);
    /* A failure must not stop the change, because a shorter retention may be what frees a full disk. */
    (void)store_record(node, NULL);
    for (const struct change *change = changes; change < changes + sizeof changes / sizeof *changes; change++) {
        if ((due & change->options) == 0) {
            continue;
        }
        code = change->make(node->service, &settings, error);
        if (code == WALRUS_E_TIMED_OUT) {
            return code;
        }
        if (code == WALRUS_OK) {
            settle(node, change->options);
            *changed |= due & change->options;
        } else {
            report("cannot change %s: %s", change->name, error->message);
        }
    }
    return WALRUS_OK;
}

/* ---- the calls ---- */

void node_options_set(struct node_options *node, const struct fs_options *options)
{
    pthread_mutex_lock(&node->mutex);
    node->wanted[LOG_OPTION_RETENTION] = value_of_retention(options->log.retention, options->total_bytes);
    node->wanted[LOG_OPTION_UNDO] = value_of_number(options->undo_ms);
    node->wanted[LOG_OPTION_UNDO_BYTES] = value_of_number(options->undo_bytes);
    node->wanted[LOG_OPTION_COMPRESS] = (struct option_value){options->compression.setting};
    pthread_mutex_unlock(&node->mutex);
}

void node_options_init(struct node_options *node, struct service *service, const struct fs_options *options)
{
    *node = (struct node_options){.service = service, .daemon_options = options, .mutex = PTHREAD_MUTEX_INITIALIZER};
    node_options_set(node, options);
    node->is_stored = option_record_read(options->data_dir, &node->record);
    node->stored = node->record;
    if (node->is_stored) {
        return;
    }
    for (unsigned option = 0; option < LOG_OPTION_COUNT; option++) {
        node->record.options[option].given = node->wanted[option];
        if (node->wanted[option].mode != 0) {
            node->record.options[option].replaces.mode = OPTION_MODE_UNKNOWN;
        }
    }
    (void)store_record(node, NULL); /* node_options_apply() tries again */
}

bool node_options_apply(struct node_options *node, unsigned *changed, struct walrus_error *error)
{
    *changed = 0;
    pthread_mutex_lock(&node->mutex);
    enum walrus_code code = apply(node, changed, error);
    const bool is_stored = store_record(node, code == WALRUS_OK ? error : NULL) == WALRUS_OK;
    pthread_mutex_unlock(&node->mutex);
    return code == WALRUS_OK && is_stored;
}
