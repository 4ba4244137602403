#include "network/cluster/replica/applier.h"

#include <stdlib.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "network/cluster/replica/heal.h"

#define CARE_INTERVAL_MS 20

struct task {
    struct task *prev, *next;
    uint64_t index;
    size_t size; /* 0: store an image */
    uint8_t bytes[];
};

struct applier {
    struct replica *replica;
    struct healer healer;
    pthread_t thread;
    bool is_running;
    _Atomic uint64_t backlog_bytes;
    atomic_bool has_missed_entry; /* one has failed, or could not be queued */

    pthread_mutex_t mutex; /* guards the queue */
    pthread_cond_t queued;
    struct task *tasks;
};

static void apply(struct applier *applier, const struct task *task)
{
    struct replica *replica = applier->replica;
    struct machine *machine = &replica->machine;
    struct walrus_error error;
    uint64_t now_ms = monotonic_ms();
    uint64_t level = machine->level;
    if (task->index > machine->applied_index)
        applier->healer.saver.unsaved_bytes += task->size;
    applier->healer.applying_index = task->index;
    replica->state.progress.marks[PROGRESS_APPLIER] = task->index;
    enum walrus_code code = machine_apply(machine, task->index, task->bytes, task->size, now_ms, &error);
    replica->state.progress.marks[PROGRESS_APPLIER] = 0;
    heal_after_apply(&applier->healer, code, &error);
    if (code != WALRUS_OK)
        applier->has_missed_entry = true;
    if (machine->level > level) /* only an image keeps an older version from starting */
        saver_owe(&applier->healer.saver, task->index);
    replica->applied_ms = now_ms;
    replica_set_quiet(replica, false);
    /* A seal that is replayed after a restart, or that an earlier leader made, is no reason to rotate. */
    bool rotates =
        machine->sealed_by == replica->config.node_id && task->index > replica->start_index && replica_leads(replica);
    if (rotates || replica->reader_count > 0) {
        pthread_mutex_lock(&replica->mutex);
        replica->leader_requests.rotate |= rotates;
        pthread_mutex_unlock(&replica->mutex);
        pthread_cond_broadcast(&replica->applied);
    }
    uint64_t backlog = atomic_fetch_sub(&applier->backlog_bytes, task->size);
    if (rotates || backlog > replica->config.raft_log_bytes / 2)
        replica_wake_loop(replica); /* it may be holding proposals back */
}

static struct task *next_task(struct applier *applier)
{
    pthread_mutex_lock(&applier->mutex);
    if (applier->tasks == NULL && !replica_is_stopping(applier->replica))
        wait_ms(&applier->queued, &applier->mutex, replica_pace_ms(applier->replica, CARE_INTERVAL_MS));
    struct task *task = applier->tasks;
    if (task != NULL)
        DL_DELETE(applier->tasks, task);
    pthread_mutex_unlock(&applier->mutex);
    return task;
}

static void put_back(struct applier *applier, struct task *task)
{
    pthread_mutex_lock(&applier->mutex);
    DL_PREPEND(applier->tasks, task);
    pthread_mutex_unlock(&applier->mutex);
}

static void *run(void *argument)
{
    struct applier *applier = argument;
    while (!replica_is_stopping(applier->replica)) {
        struct task *task = next_task(applier);
        if (task != NULL)
            heal_roll_back(&applier->healer);
        heal_work(&applier->healer);
        if (task != NULL && replica_is_stopping(applier->replica)) {
            put_back(applier, task);
            break;
        }
        if (task != NULL && task->size == 0)
            saver_owe(&applier->healer.saver, task->index);
        else if (task != NULL)
            apply(applier, task);
        free(task);
        heal_work(&applier->healer);
    }
    return NULL;
}

void applier_apply(struct applier *applier, uint64_t index, const void *bytes, size_t size)
{
    struct task *task = malloc(sizeof *task + size);
    if (task == NULL) {
        struct walrus_error error;
        (void)service_fail_memory(&error, "apply a Raft entry");
        applier->has_missed_entry = true;
        replica_fail(applier->replica, &error);
        return;
    }
    *task = (struct task){.index = index, .size = size};
    if (size > 0)
        memcpy(task->bytes, bytes, size);
    applier->backlog_bytes += size;
    pthread_mutex_lock(&applier->mutex);
    DL_APPEND(applier->tasks, task);
    pthread_mutex_unlock(&applier->mutex);
    pthread_cond_signal(&applier->queued);
}

void applier_save(struct applier *applier, uint64_t index)
{
    applier_apply(applier, index, NULL, 0);
}

uint64_t applier_backlog_bytes(struct applier *applier)
{
    return applier->backlog_bytes;
}

enum walrus_code applier_create(struct replica *replica, struct walrus_error *error)
{
    struct applier *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the node");
    *made =
        (struct applier){.replica = replica, .mutex = PTHREAD_MUTEX_INITIALIZER, .queued = PTHREAD_COND_INITIALIZER};
    replica->applier = made;
    return heal_begin(&made->healer, replica, error);
}

enum walrus_code applier_start(struct applier *applier, struct walrus_error *error)
{
    enum walrus_code code = replica_start_thread(&applier->thread, "walrus-apply", run, applier, error);
    applier->is_running = code == WALRUS_OK;
    return code;
}

/*
 * The replica may stop because its node was given up, and then never starts again. Its copy may be the last one with
 * the entries that the rollback has taken out of its log.
 */
static void finish_replay(struct applier *applier)
{
    struct replica *replica = applier->replica;
    if (replica->keeps_files || !replica_is_loaded(replica))
        return;
    for (const struct task *task = applier->tasks; task != NULL && !applier->has_missed_entry; task = task->next) {
        if (task->size > 0 && task->index <= replica->start_index)
            apply(applier, task);
    }
}

static bool has_sound_state(struct applier *applier)
{
    struct replica *replica = applier->replica;
    return !applier->has_missed_entry && !replica->keeps_files && !replica->repair_pending &&
           replica_is_loaded(replica) && replica->service->log != NULL;
}

void applier_stop(struct applier *applier)
{
    if (applier == NULL)
        return;
    pthread_mutex_lock(&applier->mutex);
    pthread_cond_signal(&applier->queued);
    pthread_mutex_unlock(&applier->mutex);
    if (applier->is_running)
        pthread_join(applier->thread, NULL);
    finish_replay(applier);
    if (has_sound_state(applier))
        saver_finish(&applier->healer.saver);
    heal_end(&applier->healer);
    for (struct task *task = applier->tasks, *next = NULL; task != NULL; task = next) {
        next = task->next;
        free(task);
    }
    free(applier);
}
