/* crash_jobs.c - a script of jobs with keys and due times. Every crash state must deliver the rest in its turn. */
#include "crash_script.h"

#include <inttypes.h>

#include "job_model.h"

struct job_script {
    const struct script_plan *plan;
    struct crash_visits *visits;
    struct job_model model;
    pthread_t thread;
    uint64_t operation;
};

static void visit(struct job_script *script, struct memory_disk *left, uint64_t crash_seed)
{
    struct job_model model = script->model;
    job_model_recover(&model, left);
    if (model.difference[0] == '\0')
        job_model_drain(&model);
    job_model_close(&model);
    memory_disk_destroy(left);
    job_model_use_clock(&script->model);
    script->visits->states++;
    script->visits->entries_compared += model.count;
    if (model.difference[0] != '\0')
        finding_set(&script->visits->finding,
                    "%s\n  while: %s; crash %" PRIu64 "\n  again: --jobs --script %" PRIu64 " --operation %" PRIu64,
                    model.difference, script->model.call, crash_seed, script->plan->seed, script->operation);
}

static void explore(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct job_script *script = context;
    const struct script_plan *plan = script->plan;
    struct crash_visits *visits = script->visits;
    (void)kind;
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
        visit(script, memory_disk_clone(disk), 0);
        visits->kills++;
    }
}

void script_run_jobs(const struct script_plan *plan, struct crash_visits *visits, uint64_t *operations, uint64_t *calls)
{
    struct job_script script = {.plan = plan, .visits = visits, .thread = pthread_self()};
    struct memory_disk *disk = memory_disk_create();
    struct memory_disk_knobs *knobs = memory_disk_knobs(disk);
    job_model_begin(&script.model, disk, plan->seed);
    knobs->atomic_sectors = plan->atomic_sectors;
    knobs->on_operation = explore;
    knobs->on_operation_context = &script;
    for (uint64_t left = 40 + plan->seed % 60; left > 0 && script.model.difference[0] == '\0'; left--, ++*calls)
        job_model_call(&script.model);
    if (script.model.difference[0] != '\0')
        finding_set(&visits->finding, "%s\n  while: %s\n  again: --jobs --script %" PRIu64, script.model.difference,
                    script.model.call, plan->seed);
    job_model_close(&script.model);
    job_model_use_clock(NULL);
    *operations += script.operation;
    memory_disk_destroy(disk);
}
