#include "service/core/budgets.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/core/backend.h"

constexpr size_t PART_BYTES = 48;

static int keep_budget(const void *row, void *context)
{
    struct budget_list *list = context;
    struct walrus_budget budget = *(const struct walrus_budget *)row;
    char *directory = strdup(budget.directory);
    char *topic = strdup(budget.topic);
    if (directory == nullptr || topic == nullptr || !ARRAY_RESERVE(&list->items, &list->capacity, list->count + 1)) {
        free(directory);
        free(topic);
        return 1;
    }
    budget.directory = directory;
    budget.topic = topic;
    list->items[list->count++] = budget;
    return 0;
}

void budgets_read(struct service *log, enum read_mode mode, struct budget_list *list)
{
    *list = (struct budget_list){};
    struct query query = {QUERY_BUDGETS, .visit = keep_budget, .context = list};
    (void)service_query(log, &query, mode, &(struct walrus_error){});
}

void budgets_free(struct budget_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        free((void *)list->items[i].directory);
        free((void *)list->items[i].topic);
    }
    free(list->items);
    *list = (struct budget_list){};
}

enum walrus_code budgets_set_log_retention(struct service *log, const struct walrus_retention *rule,
                                           uint64_t total_bytes, struct walrus_error *error)
{
    struct mutation configure = {
        .kind = MUTATION_LOG_CONFIGURE, .flags = WALRUS_SET_RETENTION, .settings.retention = *rule};
    mutation_put_total(&configure, total_bytes);
    return service_submit(log, &configure, error);
}

struct walrus_retention_limits budgets_log_retention(const struct walrus_log_info *info,
                                                     const struct service_space *space)
{
    if (space != nullptr && space->undo.default_retention)
        return (struct walrus_retention_limits){.rule.mode = WALRUS_RETAIN_DEFAULT};
    return (struct walrus_retention_limits){info->retention, .total_bytes = space != nullptr ? space->budget_bytes : 0};
}

/* ---- words ---- */

const char *budget_condition(const struct walrus_budget *budget)
{
    if (budget->state == WALRUS_BUDGET_SUFFICES)
        return "has room";
    if (budget->state == WALRUS_BUDGET_SHRINKS)
        return "total shrunk";
    return budget->state == WALRUS_BUDGET_FREES ? "total reached" : "total exceeded";
}

bool budget_needs_attention(const struct walrus_budget *budget)
{
    return budget->state == WALRUS_BUDGET_FREES ? budget->age_limit_ms != 0 : budget->state != WALRUS_BUDGET_SUFFICES;
}

static const char *size_in_words(uint64_t bytes, char text[PART_BYTES])
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    double amount = (double)bytes;
    size_t unit = 0;
    for (; amount >= 1024; unit++)
        amount /= 1024;
    (void)snprintf(text, PART_BYTES, "%.4g %s", amount, units[unit]);
    return text;
}

static const char *age_in_words(uint64_t age_ms, char text[PART_BYTES])
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {{86'400'000, "days"}, {3'600'000, "hours"}, {60'000, "minutes"}, {1000, "seconds"}};
    size_t unit = 0;
    while (units[unit].ms > 1000 && age_ms < 2 * units[unit].ms)
        unit++;
    const uint64_t count = age_ms / units[unit].ms;
    (void)snprintf(text, PART_BYTES, "%" PRIu64 " %s", count, count == 1 ? "second" : units[unit].name);
    return text;
}

static void describe_freeing(const struct walrus_budget *budget, char *text, size_t size)
{
    char kept[PART_BYTES];
    char limit[PART_BYTES];
    const uint64_t now_ns = realtime_ns();
    (void)age_in_words(now_ns > budget->oldest_ns ? (now_ns - budget->oldest_ns) / 1'000'000 : 0, kept);
    if (budget->state == WALRUS_BUDGET_SHRINKS)
        (void)snprintf(text, size, ", because the disk was full; '%s' keeps about %s; free space, or lower the total",
                       budget->topic, kept);
    else if (budget->age_limit_ms == 0)
        (void)snprintf(text, size, ", so its largest topics lose their oldest entries; '%s' keeps about %s",
                       budget->topic, kept);
    else
        (void)snprintf(text, size,
                       ", so the total and not the age limits its largest topics; '%s' keeps about %s instead of %s",
                       budget->topic, kept, age_in_words(budget->age_limit_ms, limit));
}

static void describe_excess(const struct walrus_budget *budget, char *text, size_t size)
{
    if (budget->state == WALRUS_BUDGET_JOBS_STAY)
        (void)snprintf(text, size,
                       ", because unfinished jobs or dead letters stay, most of them in '%s'; finish or cancel them, "
                       "or raise the total",
                       budget->topic);
    else if (budget->state == WALRUS_BUDGET_RULE_KEEPS)
        (void)snprintf(text, size,
                       ", because it frees nothing of '%s', whose retention is `all` or `consumed`; change that, or "
                       "raise the total",
                       budget->topic);
    else
        (void)snprintf(text, size, ", because each topic keeps its newest entries; remove topics, or raise the total");
}

const char *budget_note(const struct walrus_budget *budget, char text[BUDGET_NOTE_BYTES])
{
    char limit[PART_BYTES];
    const bool shrinks = budget->state == WALRUS_BUDGET_SHRINKS;
    const bool is_met = shrinks || budget->state == WALRUS_BUDGET_FREES;
    const char *verb = shrinks ? "has lost entries within" : is_met ? "has reached" : "exceeds";
    const bool is_log = budget->directory[0] == '\0';
    const int length =
        snprintf(text, BUDGET_NOTE_BYTES, "%s%.*s%s %s its total of %s", is_log ? "the log" : "'", (int)WALRUS_NAME_MAX,
                 budget->directory, is_log ? "" : "'", verb, size_in_words(budget->limit_bytes, limit));
    (is_met ? describe_freeing : describe_excess)(budget, text + length, BUDGET_NOTE_BYTES - (size_t)length);
    return text;
}
