/* Retention in a script: the look of the log's thread, and that of a call which has found the disk full. */
#include "crash_script.h"

#include "store/retain/janitor.h"
#include "store/state/log_state.h"

_Thread_local struct script *running_script;

/* The entries before this one are done with, for every group that has a cursor. */
static uint64_t consumed(const struct model_topic *topic)
{
    uint64_t lowest = UINT64_MAX;
    for (size_t g = 0; g < MODEL_GROUPS; g++) {
        uint64_t low = model_cursor_low(&topic->cursors[g]);
        if (topic->cursors[g].exists && low < lowest)
            lowest = low;
    }
    return lowest == UINT64_MAX ? 0 : lowest;
}

/* Retention may free what every group has passed durably, or all if everything is too old. */
static void allow_freeing(struct script *script, bool is_all_old)
{
    for (size_t i = 0; i < MODEL_TOPICS; i++) {
        struct model_topic *topic = &script->model.topics[i];
        if (topic->exists && (is_all_old || script->visits->options.retention.mode == WALRUS_RETAIN_CONSUMED))
            model_topic_trimming(topic, is_all_old ? topic->count : consumed(topic));
    }
}

static void check_freed(struct script *script, struct model_topic *topic, bool is_all_old)
{
    struct walrus_topic *handle = NULL;
    struct walrus_topic_info info;
    if (!topic->exists || walrus_topic_open(script->log, topic->name, 0, NULL, &handle, NULL) != WALRUS_OK)
        return;
    walrus_topic_info(handle, &info, NULL);
    walrus_topic_close(handle);
    if (info.first_sequence > topic->first_high)
        finding_set(&script->visits->finding,
                    "retention freed up to %llu of %s, consumed up to %llu\n  again: --script %llu",
                    (unsigned long long)info.first_sequence, topic->name, (unsigned long long)topic->first_high,
                    (unsigned long long)script->plan->seed);
    if (is_all_old && !script->may_fail && info.first_sequence < topic->count)
        finding_set(&script->visits->finding, "%s has entries from %llu on, all of which are too old", topic->name,
                    (unsigned long long)info.first_sequence);
    model_topic_trimmed(topic, info.first_sequence);
}

void script_retain(struct script *script)
{
    bool is_all_old = script->visits->options.retention.mode == WALRUS_RETAIN_AGE;
    script_note(script, "retention", "of the log");
    allow_freeing(script, is_all_old);
    uint64_t faults = memory_disk_fault_hits(script->disk, MEMORY_DISK_SYNC);
    janitor_look(&script->log->janitor, UINT64_MAX);
    for (size_t i = 0; i < MODEL_TOPICS; i++) {
        struct model_topic *topic = &script->model.topics[i];
        if (memory_disk_fault_hits(script->disk, MEMORY_DISK_SYNC) > faults &&
            topic->first_high > topic->doubtful_first)
            topic->doubtful_first = topic->first_high;
        check_freed(script, topic, is_all_old);
    }
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
__typeof__(janitor_free_now) __real_janitor_free_now, __wrap_janitor_free_now;

/* It uses the real time, by which nothing is too old. */
void __wrap_janitor_free_now(struct janitor *janitor, const struct janitor_errand *errand)
{
    struct script *script = running_script;
    if (script == NULL || script->log != janitor->log) {
        __real_janitor_free_now(janitor, errand);
        return;
    }
    allow_freeing(script, false);
    __real_janitor_free_now(janitor, errand);
    for (size_t i = 0; i < MODEL_TOPICS; i++)
        check_freed(script, &script->model.topics[i], false);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
