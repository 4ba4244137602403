#include "service/cluster/applier.h"

#include <inttypes.h>
#include <stdlib.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/say.h"

enum task_kind { TASK_APPLY, TASK_SAVE, TASK_INSTALL };

struct task {
    struct task *prev, *next;
    enum task_kind kind;
    uint64_t index;
    struct image *image;
    size_t size;
    uint8_t bytes[];
};

struct applier {
    struct shard *shard;
    pthread_t thread;
    _Atomic uint64_t backlog_bytes;
    /* A second thread syncs and stores an image while entries go on being applied. */
    pthread_t saver;
    bool saving;
    struct image *saved;

    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t queued;
    pthread_cond_t installed;
    struct task *tasks;
    bool installing;
    bool ending;
};

static void *store_image(void *argument)
{
    struct applier *applier = argument;
    struct shard *shard = applier->shard;
    struct walrus_error error;
    if (walrus_sync(shard->service->log, &error) == WALRUS_OK &&
        node_files_write_image(&shard->files, &applier->saved->bytes, &error) == WALRUS_OK) {
        say(SAY_DEBUG, "stored a snapshot at index %" PRIu64, applier->saved->index);
        shard_set_image(shard, applier->saved);
        return NULL;
    }
    /* Either image may be the stored one now, so the blocks of both must stay. */
    walrus_point_preserve(shard->service->log);
    image_release(applier->saved);
    shard_fail(shard, &error);
    return NULL;
}

static void await_saver(struct applier *applier)
{
    if (applier->saving)
        pthread_join(applier->saver, NULL);
    applier->saving = false;
}

static enum walrus_code save(struct applier *applier, uint64_t index, struct walrus_error *error)
{
    await_saver(applier);
    enum walrus_code code = machine_save(&applier->shard->machine, index, &applier->saved, error);
    if (code != WALRUS_OK)
        return code;
    code = shard_start_thread(&applier->saver, "walrus-snapshot", store_image, applier, error);
    applier->saving = code == WALRUS_OK;
    if (code != WALRUS_OK)
        image_release(applier->saved);
    return code;
}

/* Storing the image decides: a start after that loads it, and finds the staged files. */
static enum walrus_code install(struct applier *applier, struct image *image, struct walrus_error *error)
{
    struct shard *shard = applier->shard;
    await_saver(applier);
    if (image->index <= shard->machine.applied_index || image->index <= shard->stored_index)
        return WALRUS_OK;
    walrus_point_preserve(shard->service->log);
    enum walrus_code code = node_files_write_image(&shard->files, &image->bytes, error);
    if (code == WALRUS_OK)
        code = machine_load(&shard->machine, image, monotonic_ms(), error);
    if (code == WALRUS_OK)
        shard_set_image(shard, image_share(image));
    return code;
}

static enum walrus_code apply(struct shard *shard, const struct task *task, struct walrus_error *error)
{
    struct machine *machine = &shard->machine;
    enum walrus_code code = machine_apply(machine, task->index, task->bytes, task->size, monotonic_ms(), error);
    /* A seal that is replayed after a restart, or that an earlier leader made, is no reason to rotate. */
    if (machine->sealed_by == shard->config.node_id && machine->time_ns >= shard->started_ns && shard->leads) {
        pthread_mutex_lock(&shard->mutex);
        shard->wishes.rotate = true;
        pthread_mutex_unlock(&shard->mutex);
        shard_wake_loop(shard);
    }
    return code;
}

static void run_task(struct applier *applier, struct task *task)
{
    struct shard *shard = applier->shard;
    struct walrus_error error;
    enum walrus_code code = WALRUS_OK;
    if (!shard->stopping)
        code = task->kind == TASK_APPLY  ? apply(shard, task, &error)
               : task->kind == TASK_SAVE ? save(applier, task->index, &error)
                                         : install(applier, task->image, &error);
    if (code != WALRUS_OK)
        shard_fail(shard, &error);
    image_release(task->image);
    uint64_t backlog = atomic_fetch_sub(&applier->backlog_bytes, task->size);
    if (backlog > shard->config.raft_log_bytes / 2)
        shard_wake_loop(shard); /* it may be holding proposals back */
}

static void *run(void *argument)
{
    struct applier *applier = argument;
    (void)service_thread_may_wait(false);
    pthread_mutex_lock(&applier->mutex);
    while (applier->tasks != NULL || !applier->ending) {
        struct task *task = applier->tasks;
        if (task == NULL) {
            pthread_cond_wait(&applier->queued, &applier->mutex);
            continue;
        }
        DL_DELETE(applier->tasks, task);
        pthread_mutex_unlock(&applier->mutex);
        run_task(applier, task);
        pthread_mutex_lock(&applier->mutex);
        if (task->kind == TASK_INSTALL) {
            applier->installing = false;
            pthread_cond_signal(&applier->installed);
        }
        free(task);
    }
    pthread_mutex_unlock(&applier->mutex);
    await_saver(applier);
    return NULL;
}

static bool enqueue(struct applier *applier, const struct task *model, const void *bytes)
{
    struct task *task = malloc(sizeof *task + model->size);
    if (task == NULL) {
        struct walrus_error error;
        (void)service_fail_memory(&error, "apply a Raft entry");
        shard_fail(applier->shard, &error);
        return false;
    }
    *task = *model;
    if (bytes != NULL)
        memcpy(task->bytes, bytes, task->size);
    applier->backlog_bytes += task->size;
    pthread_mutex_lock(&applier->mutex);
    applier->installing |= task->kind == TASK_INSTALL;
    DL_APPEND(applier->tasks, task);
    pthread_mutex_unlock(&applier->mutex);
    pthread_cond_signal(&applier->queued);
    return true;
}

void applier_apply(struct applier *applier, uint64_t index, const void *bytes, size_t size)
{
    (void)enqueue(applier, &(struct task){.kind = TASK_APPLY, .index = index, .size = size}, bytes);
}

void applier_save(struct applier *applier, uint64_t index)
{
    (void)enqueue(applier, &(struct task){.kind = TASK_SAVE, .index = index}, NULL);
}

void applier_install(struct applier *applier, struct image *image)
{
    if (!enqueue(applier, &(struct task){.kind = TASK_INSTALL, .image = image}, NULL))
        image_release(image);
    pthread_mutex_lock(&applier->mutex);
    while (applier->installing)
        pthread_cond_wait(&applier->installed, &applier->mutex);
    pthread_mutex_unlock(&applier->mutex);
}

uint64_t applier_backlog_bytes(struct applier *applier)
{
    return applier->backlog_bytes;
}

enum walrus_code applier_start(struct shard *shard, struct applier **applier, struct walrus_error *error)
{
    struct applier *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the node");
    *made = (struct applier){.shard = shard,
                             .mutex = PTHREAD_MUTEX_INITIALIZER,
                             .queued = PTHREAD_COND_INITIALIZER,
                             .installed = PTHREAD_COND_INITIALIZER};
    enum walrus_code code = shard_start_thread(&made->thread, "walrus-apply", run, made, error);
    if (code == WALRUS_OK)
        *applier = made;
    else
        free(made);
    return code;
}

void applier_stop(struct applier *applier)
{
    if (applier == NULL)
        return;
    pthread_mutex_lock(&applier->mutex);
    applier->ending = true;
    pthread_cond_signal(&applier->queued);
    pthread_mutex_unlock(&applier->mutex);
    pthread_join(applier->thread, NULL);
    free(applier);
}
