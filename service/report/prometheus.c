#include "service/report/prometheus.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/clock.h"
#include "service/base/escape.h"
#include "service/core/budgets.h"
#include "service/report/figures.h"
#include "service/report/holds.h"
#include "service/report/topic_names.h"
#include "service/report/topic_trouble.h"

#define TOPICS_PER_REQUEST 500

struct page {
    struct topic_names deleted; /* rotated topics in which a group has entries left */
    bool is_deleted;            /* `topic` is one of them */
    struct service *service;
    const struct prometheus_options *options;
    struct walrus_error *error;
    enum walrus_code code;

    char path[WALRUS_NAME_MAX + 1]; /* of the namespace being listed */
    struct buffer names;            /* of char *, each allocated */

    /* The format keeps all lines of one metric together, so each metric has a text of its own. */
    const char *topic;
    struct buffer of_topics[FIGURES_MAX];
    struct buffer of_cursors[FIGURES_MAX];
    struct buffer of_troubles;
    struct buffer of_letters;
    struct buffer of_sources;
    struct buffer of_shard_partitions;

    struct budget_list budgets;
    struct buffer of_budgets[3];

    struct holds *holds;
};

void prometheus_add_head(struct buffer *text, const char *name, const char *help)
{
    const char *suffix = strrchr(name, '_');
    bool counts = suffix != NULL && strcmp(suffix, "_total") == 0;
    buffer_printf(text, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, counts ? "counter" : "gauge");
}

static void add_sample(struct buffer *text, const struct figure *figure, const struct buffer *labels)
{
    buffer_append(text, figure->metric, strlen(figure->metric));
    buffer_append(text, labels->bytes, labels->length - (figure->kind == FIGURE_WORDS && labels->length > 0));
    if (figure->kind == FIGURE_WORDS) {
        buffer_printf(text, "%c%s=\"%s\"} 1", labels->length > 0 ? ',' : '{', figure->key, figure->words);
    } else if (figure->kind == FIGURE_DURATION) {
        buffer_printf(text, " %.9f", (double)figure->number / 1e9);
    } else {
        buffer_append(text, " ", 1);
        buffer_add_number(text, figure->number);
    }
    buffer_append(text, "\n", 1);
    text->failed = text->failed || labels->failed;
}

static void add_unlabeled(struct buffer *text, const struct figures *figures)
{
    for (const struct figure *figure = figures->items; figure < figures->items + figures->count; figure++) {
        if (figure->metric != NULL) {
            prometheus_add_head(text, figure->metric, figure->help);
            add_sample(text, figure, &(struct buffer){0});
        }
    }
}

static enum walrus_code add_log(struct buffer *text, struct service *service, const char *transport,
                                enum read_mode mode, struct walrus_error *error)
{
    struct walrus_log_info info;
    struct service_space space;
    struct figures figures;
    enum walrus_code code = service_log_info_with(service, &info, mode, error);
    if (code != WALRUS_OK) {
        return code;
    }
    figures_from_log(&figures, &info,
                     service_space_info_with(service, &space, mode, NULL) == WALRUS_OK ? &space : NULL);
    prometheus_add_head(text, "walrus_info", "Version and back end. Always 1.");
    buffer_printf(text, "walrus_info{version=\"%s\",backend=\"%s\"", walrus_version(), figures_backend(&info));
    if (transport != NULL) {
        buffer_printf(text, ",transport=\"%s\"", transport);
    }
    buffer_printf(text, "} 1\n");
    add_unlabeled(text, &figures);
    return WALRUS_OK;
}

/* True if the text starts with what add_label() writes for a byte that it escapes. */
static bool looks_escaped(const char *text)
{
    if (text[0] != '\\' || text[1] != 'x' || strspn(text + 2, "0123456789abcdef") < 2) {
        return false;
    }
    unsigned long byte = strtoul((const char[]){text[2], text[3], '\0'}, NULL, 16);
    return byte < 0x20 || byte >= 0x7f || byte == '\\';
}

/*
 * A label must be UTF-8, so other bytes become \xHH. If a name contains such a sequence itself, its backslash becomes
 * \x5c, so that no two names share a label. The text format then needs a backslash before backslashes and quotes.
 */
static void add_label(struct buffer *labels, const char *start, const char *name)
{
    buffer_printf(labels, "%s=\"", start);
    while (*name != '\0') {
        size_t plain = escape_plain_length(name, strcspn(name, "\\\""));
        buffer_append(labels, name, plain);
        name += plain;
        if (*name == '"' || (*name == '\\' && !looks_escaped(name))) {
            buffer_printf(labels, "\\%c", *name++);
        } else if (*name != '\0') {
            buffer_printf(labels, "\\\\x%02x", (unsigned char)*name++);
        }
    }
    buffer_append(labels, "\"", 1);
}

static void add_to_lines(struct buffer *lines, const struct figure *figure, const struct buffer *labels)
{
    if (lines->length == 0) {
        prometheus_add_head(lines, figure->metric, figure->help);
    }
    add_sample(lines, figure, labels);
}

/* One of `topic` and `group` may be NULL. */
static void add_samples(struct buffer lines[FIGURES_MAX], const struct figures *figures, const char *topic,
                        const char *group)
{
    struct buffer labels = {0};
    if (topic != NULL) {
        add_label(&labels, "{topic", topic);
    }
    if (group != NULL) {
        add_label(&labels, topic != NULL ? ",group" : "{group", group);
    }
    buffer_append(&labels, "}", 1);
    for (size_t i = 0; i < figures->count; i++) {
        const struct figure *figure = &figures->items[i];
        if (figure->metric != NULL) {
            add_to_lines(&lines[i], figure, &labels);
        }
    }
    buffer_free(&labels);
}

/* Only a topic that needs attention has these series. */
static void add_troubles(struct page *page, const char *name, const struct topic_troubles *troubles)
{
    struct figure figure = {.key = "reason",
                            .kind = FIGURE_WORDS,
                            .metric = "walrus_topic_attention",
                            .help = "1 for each reason why the topic needs attention."};
    const struct figure letters = {.number = troubles->letters,
                                   .metric = "walrus_topic_waiting_dead_letters",
                                   .help = "Dead letters that wait for a redrive or a cancel."};
    struct buffer labels = {0};
    add_label(&labels, "{topic", name);
    buffer_append(&labels, "}", 1);
    for (enum topic_trouble trouble = 0; trouble < TROUBLE_COUNT; trouble++) {
        figure.words = topic_trouble_name(trouble);
        if (troubles->has[trouble]) {
            add_to_lines(&page->of_troubles, &figure, &labels);
        }
    }
    if (troubles->letters > 0) {
        add_to_lines(&page->of_letters, &letters, &labels);
    }
    buffer_free(&labels);
}

static void add_source(struct page *page, const char *record, uint64_t heard_ns)
{
    const uint64_t now_ns = realtime_ns();
    const struct figure figure = {.kind = FIGURE_DURATION,
                                  .number = now_ns > heard_ns ? now_ns - heard_ns : 0,
                                  .metric = "walrus_source_last_heard_seconds",
                                  .help = "Time since a copy into this log has last reported."};
    char source[WALRUS_NAME_MAX + 1];
    struct buffer labels = {0};
    add_label(&labels, "{source", source_of_record(record, source));
    buffer_append(&labels, "}", 1);
    add_to_lines(&page->of_sources, &figure, &labels);
    buffer_free(&labels);
}

/* Adds the budget of that directory, or with nullptr all of them. */
static void add_budgets(struct page *page, const char *directory)
{
    for (size_t i = 0; i < page->budgets.count; i++) {
        const struct walrus_budget *budget = &page->budgets.items[i];
        const struct figure figures[] = {
            {.number = budget->limit_bytes,
             .metric = "walrus_budget_limit_bytes",
             .help = "The retention total:SIZE of a directory, or with an empty label of the log."},
            {.number = budget->used_bytes,
             .metric = "walrus_budget_used_bytes",
             .help = "Disk space of the topics that share that total."},
            {.number = budget_needs_attention(budget),
             .metric = "walrus_budget_attention",
             .help = "1 if the total is exceeded, or frees entries before their age limit or for a full disk."}};
        static_assert(sizeof figures / sizeof *figures == sizeof page->of_budgets / sizeof *page->of_budgets);
        if (directory != nullptr && strcmp(directory, budget->directory) != 0) {
            continue;
        }
        struct buffer labels = {0};
        add_label(&labels, "{directory", budget->directory);
        buffer_append(&labels, "}", 1);
        for (size_t k = 0; k < sizeof figures / sizeof *figures; k++) {
            add_to_lines(&page->of_budgets[k], &figures[k], &labels);
        }
        buffer_free(&labels);
    }
}

static void add_topic(const char *name, const struct service_topic_report *report, void *context)
{
    const struct walrus_topic_info *info = &report->info;
    struct page *page = context;
    struct figures figures;
    struct topic_rules rules;
    page->topic = name;
    page->is_deleted = info->deleted;
    if (info->deleted) { /* only its lag still counts */
        return;
    }
    topic_rules_from_info(&rules, info, NULL); /* no setting is a metric, so the extras are not needed */
    figures_from_topic(&figures, info, &report->space, &report->unique, &rules);
    add_samples(page->of_topics, &figures, name, NULL);
    struct topic_troubles troubles = topic_troubles_of(report);
    topic_troubles_add_source(&troubles, name, report);
    if (troubles.heard_ns != 0) {
        add_source(page, name, troubles.heard_ns);
    }
    if (topic_troubles_worst(&troubles) != TROUBLE_COUNT) {
        add_troubles(page, name, &troubles);
    }
    holds_add_topic(page->holds, name, info);
}

static int add_cursor(const struct service_cursor_report *report, void *context)
{
    struct page *page = context;
    struct figures figures;
    figures_from_cursor(&figures, report);
    add_samples(page->of_cursors, &figures, page->topic, report->cursor.group);
    if (!page->is_deleted) {
        holds_add_cursor(page->holds, &report->cursor);
    }
    return 0;
}

static void add_missing_cursor(const char *partition, const char *group, struct hold_lag lag, void *context)
{
    struct page *page = context;
    struct figures figures;
    figures_from_missing_cursor(&figures, &lag);
    add_samples(page->of_cursors, &figures, partition, group);
}

static void add_shard_partition(const char *partition, const char *parent, uint64_t cursors, void *context)
{
    struct page *page = context;
    const struct figure figure = {.metric = "walrus_shard_partition_cursors",
                                  .help = "Cursors in a partition of which retention=consumed could free a block.",
                                  .number = cursors};
    struct buffer labels = {0};
    add_label(&labels, "{topic", partition);
    add_label(&labels, ",parent", parent);
    buffer_append(&labels, "}", 1);
    add_to_lines(&page->of_shard_partitions, &figure, &labels);
    buffer_free(&labels);
}

static enum walrus_code add_holds(struct page *page, struct buffer *text)
{
    const struct hold_reader reader = {
        .missing_cursor = add_missing_cursor, .shard_partition = add_shard_partition, .context = page};
    struct hold_totals totals;
    struct figures figures;
    if (!holds_read(page->holds, page->service, page->options->mode, &reader, &totals)) {
        return service_fail_memory(page->error, "format the metrics");
    }
    figures_from_holds(&figures, &totals);
    add_unlabeled(text, &figures);
    return WALRUS_OK;
}

static void keep_name(struct page *page, const char *name)
{
    char **place = buffer_reserve(&page->names, sizeof *place);
    if (place == NULL || (*place = strdup(name)) == NULL) {
        page->code = service_fail_memory(page->error, "list the topics");
        return;
    }
    page->names.length += sizeof *place;
}

static int keep_topic(const struct walrus_node *node, void *context)
{
    struct page *page = context;
    keep_name(page, node->name);
    return page->code != WALRUS_OK;
}

static int keep_if_shown(const struct walrus_node *node, void *context);

/* Those of the namespace page->path, which the user may see. */
static void keep_deleted_if_shown(struct page *page)
{
    const size_t start = page->path[0] != '\0' ? strlen(page->path) + 1 : 0;
    for (size_t i = 0; i < page->deleted.count; i++) {
        const char *name = page->deleted.names[i];
        struct walrus_node node;
        if (topic_is_in(name, page->path) && strlen(name) > start && strchr(name + start, '/') == NULL &&
            service_lookup_with(page->service, name, &node, page->options->mode, NULL) == WALRUS_OK) {
            node.name = name + start;
            (void)keep_if_shown(&node, page);
        }
    }
}

static int keep_if_shown(const struct walrus_node *node, void *context)
{
    struct page *page = context;
    size_t length = strlen(page->path);
    if (!page->options->shows(node, page->options->context)) {
        return 0;
    }
    (void)snprintf(page->path + length, sizeof page->path - length, "%s%s", length > 0 ? "/" : "", node->name);
    if (node->kind == WALRUS_NODE_TOPIC) {
        keep_name(page, page->path);
    } else {
        /* Below the root, this is the visitor of a listing that has passed the barrier. */
        enum read_mode mode = page->path[0] == '\0' ? page->options->mode : READ_STALE;
        /* A namespace that was removed meanwhile is left out. */
        enum walrus_code code = service_list_with(page->service, page->path, keep_if_shown, page, mode, page->error);
        if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND) {
            page->code = code;
        }
        keep_deleted_if_shown(page);
        add_budgets(page, page->path);
    }
    page->path[length] = '\0';
    return page->code != WALRUS_OK;
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(*(char *const *)left, *(char *const *)right);
}

/* The page goes on without the topics of an unavailable shard. */
static enum walrus_code accept_incomplete(const struct page *page, enum walrus_code code)
{
    if (code != WALRUS_E_IO || page->error->system_errno != EREMOTEIO) {
        return code;
    }
    return WALRUS_OK;
}

static enum walrus_code collect(struct page *page)
{
    const struct service_report_reader reader = {.topic = add_topic, .report = add_cursor, .context = page};
    struct walrus_node root;
    enum walrus_code code;
    topic_names_add_unfinished(page->service, page->options->mode, &page->deleted);
    budgets_read(page->service, page->options->mode, &page->budgets);
    if (page->options->shows == NULL) {
        add_budgets(page, nullptr);
        for (size_t i = 0; i < page->deleted.count; i++) {
            keep_name(page, page->deleted.names[i]);
        }
        code = accept_incomplete(
            page, service_list_topics_with(page->service, keep_topic, page, page->options->mode, page->error));
    } else if ((code = service_lookup_with(page->service, "", &root, page->options->mode, page->error)) == WALRUS_OK) {
        root.name = "";
        (void)keep_if_shown(&root, page);
    }
    code = code != WALRUS_OK ? code : page->code;
    char **names = (void *)page->names.bytes;
    size_t count = page->names.length / sizeof *names;
    if (count > 0) {
        qsort(names, count, sizeof *names, compare_names);
    }
    for (size_t done = 0; code == WALRUS_OK && done < count; done += TOPICS_PER_REQUEST) {
        size_t step = count - done < TOPICS_PER_REQUEST ? count - done : TOPICS_PER_REQUEST;
        code = accept_incomplete(page, service_topic_reports_with(page->service, names + done, step, &reader,
                                                                  page->options->mode, page->error));
    }
    for (size_t i = 0; i < count; i++) {
        free(names[i]);
    }
    buffer_free(&page->names);
    topic_names_free(&page->deleted);
    budgets_free(&page->budgets);
    return code;
}

static void move_text(struct buffer *lines, struct buffer *text)
{
    buffer_append(text, lines->bytes, lines->length);
    text->failed = text->failed || lines->failed;
    buffer_free(lines);
}

static void move_lines(struct buffer lines[FIGURES_MAX], struct buffer *text)
{
    for (size_t i = 0; i < FIGURES_MAX; i++) {
        move_text(&lines[i], text);
    }
}

enum walrus_code prometheus_add_all(struct buffer *text, struct service *service,
                                    const struct prometheus_options *options, struct walrus_error *error)
{
    static const struct prometheus_options defaults;
    struct page page = {.service = service, .options = options != NULL ? options : &defaults, .error = error};
    page.holds = holds_create();
    if (page.holds == NULL) {
        return service_fail_memory(error, "format the metrics");
    }
    enum walrus_code code = add_log(text, service, page.options->transport, page.options->mode, error);
    if (code == WALRUS_OK) {
        code = collect(&page);
    }
    if (code == WALRUS_OK) {
        code = add_holds(&page, text);
    }
    holds_destroy(page.holds);
    for (size_t i = 0; i < sizeof page.of_budgets / sizeof *page.of_budgets; i++) {
        move_text(&page.of_budgets[i], text);
    }
    move_lines(page.of_topics, text);
    move_text(&page.of_troubles, text);
    move_text(&page.of_letters, text);
    move_text(&page.of_sources, text);
    move_lines(page.of_cursors, text);
    move_text(&page.of_shard_partitions, text);
    return code == WALRUS_OK && text->failed ? service_fail_memory(error, "format the metrics") : code;
}
