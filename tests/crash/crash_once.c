/* crash_once.c - a script of unique topics and results. Every crash state must keep each entry and result once. */
#include "crash_script.h"

#include <inttypes.h>

#include "once_model.h"

struct once_script {
    const struct script_plan *plan;
    struct crash_visits *visits;
    struct once_model model;
    uint64_t operation;
    pthread_t thread;
};

/* The probe takes the sequences of lost results, so the second cut shows whether a record still names those. */
static void visit(struct once_script *script, struct memory_disk *left, uint64_t crash_seed)
{
    struct once_model model = script->model;
    once_model_recover(&model, left);
    if (model.difference[0] == '\0')
        once_model_probe(&model);
    struct once_model again = model;
    struct memory_disk *second = memory_disk_crash(left, crash_seed + 2);
    once_model_close(&model);
    memory_disk_destroy(left);
    if (model.difference[0] == '\0') {
        once_model_recover(&again, second);
        once_model_close(&again);
    }
    memory_disk_destroy(second);
    (void)walrus_stamp_use(&script->model.stamp);
    script->visits->states += 2;
    script->visits->append_cuts++;
    const char *difference = model.difference[0] != '\0' ? model.difference : again.difference;
    if (difference[0] != '\0')
        finding_set(&script->visits->finding,
                    "%s\n  while: %s; crash %" PRIu64 "\n  again: --once --script %" PRIu64 " --operation %" PRIu64,
                    difference, script->model.call, crash_seed, script->plan->seed, script->operation);
}

static void explore(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct once_script *script = context;
    const struct script_plan *plan = script->plan;
    struct crash_visits *visits = script->visits;
    (void)kind;
    /* The log's worker writes while the script goes on, so the model would not match the disk. */
    if (!pthread_equal(pthread_self(), script->thread))
        return;
    script->operation++;
    if ((plan->only_operation != 0 && script->operation != plan->only_operation) || visits->finding.found ||
        visits->states >= plan->states_max)
        return;
    unsigned crashes = memory_disk_unsynced(disk) > 0 ? plan->crashes_per_operation : 1;
    for (unsigned i = 0; i < crashes && !visits->finding.found; i++, visits->first_cuts++) {
        uint64_t crash_seed = random_mix(random_mix(plan->seed, script->operation), i) | 1;
        visit(script, memory_disk_crash(disk, crash_seed), crash_seed);
    }
    if (!visits->finding.found && script->operation % 3 == 0) {
        visit(script, memory_disk_clone(disk), script->operation);
        visits->kills++;
    }
}

void script_run_once(const struct script_plan *plan, struct crash_visits *visits, uint64_t *operations, uint64_t *calls)
{
    struct once_script script = {.plan = plan, .visits = visits, .thread = pthread_self()};
    struct memory_disk *disk = memory_disk_create();
    struct memory_disk_knobs *knobs = memory_disk_knobs(disk);
    once_model_begin(&script.model, disk, plan->seed);
    knobs->atomic_sectors = plan->atomic_sectors;
    knobs->on_operation = explore;
    knobs->on_operation_context = &script;
    for (uint64_t left = 40 + plan->seed % 60; left > 0 && script.model.difference[0] == '\0'; left--, ++*calls)
        once_model_call(&script.model);
    once_model_close(&script.model);
    if (script.model.difference[0] != '\0')
        finding_set(&visits->finding, "%s\n  while: %s\n  again: --once --script %" PRIu64, script.model.difference,
                    script.model.call, plan->seed);
    *operations += script.operation;
    memory_disk_destroy(disk);
}
