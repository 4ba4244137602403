/*
 * model_budget.c - what the total of a directory may free, and what it must.
 */
#include "model.h"

#include <string.h>

#include <walrus/walrus_budget.h>

#include "store/retain/janitor.h"
#include "store/topic/directory_space.h"

bool model_sets_totals;

static bool is_below(const char *name, const char *directory)
{
    return strncmp(name, directory, strlen(directory)) == 0 && name[strlen(directory)] == '/';
}

static const char *place_of(const struct run *run, const struct model_topic *topic)
{
    return topic_names[run->names[topic - run->topics]];
}

bool has_totals(const struct run *run)
{
    for (size_t d = 0; d < DIRECTORIES; d++) {
        if (run->directories[d].total_bytes != 0)
            return true;
    }
    return false;
}

uint64_t before_totals(const struct run *run, const struct model_topic *topic, bool surely)
{
    const struct walrus_directory_settings settings = settings_in_force(run, topic);
    const enum walrus_retention_mode mode = settings.retention.mode;
    const bool yields = mode == WALRUS_RETAIN_AGE || mode == WALRUS_RETAIN_BYTES || settings.total_bytes != 0;
    for (size_t d = 0; yields && topic->count > 0 && d < DIRECTORIES; d++) {
        if (run->directories[d].total_bytes != 0 && is_below(place_of(run, topic), directory_names[d]))
            return before_any_jobs(run, topic, topic->count - 1, surely);
    }
    return 0;
}

/* The space below one directory, counted block by block. */
struct count {
    struct run *run;
    const char *directory;
    uint64_t bytes;
    uint64_t settled_bytes;
    uint64_t spare_bytes;
    struct walrus_budget told;
};

static uint64_t sure_limit_of(struct run *run, const char *name)
{
    for (size_t t = 0; t < TOPICS; t++) {
        if (run->topics[t].exists && strcmp(name_of(run, &run->topics[t]), name) == 0)
            return before_totals(run, &run->topics[t], true);
    }
    return 0;
}

static int count_topic(const struct walrus_node *node, void *context)
{
    struct count *count = context;
    struct walrus_topic *topic;
    struct walrus_error error = {};
    if (!is_below(node->name, count->directory))
        return 0;
    must(count->run, walrus_topic_open(count->run->log, node->name, 0, nullptr, &topic, &error), &error, "open");
    uint64_t limit = sure_limit_of(count->run, node->name);
    for (size_t i = 0; i < topic->blocks.count; i++) {
        const struct block *block = topic->blocks.items[i];
        const bool is_finished = i + 1 < topic->blocks.count;
        const bool waits = is_finished && block_waits_for_packing(block) && directory_space_expects_packs(topic->log);
        limit = waits ? 0 : limit;
        count->bytes += block->disk_bytes;
        count->settled_bytes += waits ? 0 : block->disk_bytes;
        if (is_finished && limit > topic->first.sequence && topic->blocks.items[i + 1]->first_sequence <= limit)
            count->spare_bytes += block->disk_bytes;
    }
    walrus_topic_close(topic);
    return 0;
}

static int note_budget(const struct walrus_budget *budget, void *context)
{
    struct count *count = context;
    if (strcmp(budget->directory, count->directory) == 0)
        count->told = *budget;
    return 0;
}

void look_at_totals(struct run *run, uint64_t clock_ns)
{
    /* Each plan may find a dead letter, which only the next one knows. */
    for (size_t round = 0; has_totals(run) && round <= TOPICS; round++) {
        atomic_store(&run->log->budgets.retry_at_ns, 0);
        janitor_note_budgets(&run->log->janitor);
        janitor_look(&run->log->janitor, clock_ns);
    }
    for (size_t d = 0; d < DIRECTORIES; d++) {
        struct count count = {run, directory_names[d]};
        struct walrus_error error = {};
        const uint64_t total = run->directories[d].total_bytes;
        must(run, walrus_budget_list(run->log, note_budget, &count, &error), &error, "list the budgets");
        if (count.told.limit_bytes != total)
            differ(run, "%s: the total is %" PRIu64 ", not %" PRIu64, count.directory, count.told.limit_bytes, total);
        if (total == 0)
            continue;
        must(run, walrus_list_topics(run->log, count_topic, &count, &error), &error, "list the topics");
        if (count.told.used_bytes != count.bytes)
            differ(run, "%s: counts %" PRIu64 " bytes, but its blocks have %" PRIu64, count.directory,
                   count.told.used_bytes, count.bytes);
        if (count.settled_bytes > total && count.spare_bytes > total / 4)
            differ(run, "%s: takes %" PRIu64 " bytes of %" PRIu64 ", although %" PRIu64 " could go", count.directory,
                   count.settled_bytes, total, count.spare_bytes);
    }
}
