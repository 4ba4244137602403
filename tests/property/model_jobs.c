/* model_jobs.c - long runs of jobs with keys and due times, with closes, kills and power cuts in between. */
#include "model.h"

#include <stdio.h>

#include "../crash/job_model.h"

#define SESSIONS_OF_A_LOG 12U

static struct memory_disk *restart(struct job_model *model, struct memory_disk *disk)
{
    enum ending ending = (enum ending)random_below(&model->random, 3);
    if (ending == ENDS_CLOSED) {
        job_model_close(model);
    } else {
        struct memory_disk *left =
            ending == ENDS_KILLED ? memory_disk_clone(disk) : memory_disk_crash(disk, random_next(&model->random));
        struct job_model dead = *model;
        job_model_close(&dead);
        memory_disk_destroy(disk);
        disk = left;
    }
    model->call = "open";
    job_model_recover(model, disk);
    return disk;
}

bool run_jobs(uint64_t seed, uint64_t ops)
{
    static struct job_model model;
    uint64_t op = 0;
    uint64_t handed_out = 0;
    uint64_t held_back = 0;
    while (op < ops && model.difference[0] == '\0') {
        struct memory_disk *disk = memory_disk_create();
        job_model_begin(&model, disk, random_mix(seed, op));
        for (unsigned session = 0; session < SESSIONS_OF_A_LOG && model.difference[0] == '\0'; session++) {
            for (uint64_t left = random_below(&model.random, 250); left > 0 && model.difference[0] == '\0';
                 left--, op++)
                job_model_call(&model);
            if (model.difference[0] == '\0')
                disk = restart(&model, disk);
        }
        if (model.difference[0] == '\0')
            job_model_drain(&model);
        if (model.difference[0] != '\0')
            printf("DIFFERENCE in operation %" PRIu64 " (%s): %s\n", op, model.call, model.difference);
        job_model_close(&model);
        memory_disk_destroy(disk);
        handed_out += model.handed_out;
        held_back += model.held_back;
    }
    printf("jobs: %" PRIu64 " operations, seed %" PRIu64 ": %" PRIu64 " jobs handed out, %" PRIu64
           " calls left out a job that was not ready\n",
           op, seed, handed_out, held_back);
    return model.difference[0] == '\0' && held_back > 0;
}
