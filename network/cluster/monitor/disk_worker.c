#include "network/cluster/monitor/disk_worker.h"

#include <errno.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/identity_store.h"
#include "network/cluster/replica/space.h"
#include "service/core/file_check.h"
#include "service/core/points.h"

#define STORE_RETRY_MS 1000
#define LOG_CHECK_MS 2000

struct disk_worker {
    struct replica *replica;
    pthread_t thread;
    uint64_t store_at_ms; /* of the identity, after a failure; the thread's own */
    uint64_t check_at_ms; /* of the log's files; likewise */

    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t asked;
    struct monitor_actions waiting; /* only those for the disk */
    bool stores_generation;         /* the thread does so now */
    bool is_stopping;
};

static bool changes_generation(const struct monitor_actions *work)
{
    return work->follows || work->gives_up;
}

static void store_identity(struct disk_worker *worker)
{
    struct replica *replica = worker->replica;
    struct walrus_error error;
    if (monotonic_ms() < worker->store_at_ms || replica_identity_is_stored(replica) ||
        replica_store_identity(replica, &error) == WALRUS_OK)
        return;
    worker->store_at_ms = monotonic_ms() + STORE_RETRY_MS;
    replica_complain(replica, "%s", error.message);
}

/* A lost file of the log is damage, which the peers heal. Only a loss of the whole directory is a failure. */
static enum walrus_code check_log(struct replica *replica, struct walrus_error *loss)
{
    /* Reported before the log can be replaced, so that no finding outlives its repair. */
    points_use_log(replica->service->points);
    enum walrus_code code = service_check_files(replica->service, loss);
    if (code == WALRUS_E_DAMAGED)
        health_report_damage(replica, loss);
    points_leave_log(replica->service->points);
    return code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
}

/* The Raft log lies beside the log, and is not the engine's. */
static enum walrus_code find_lost_files(struct disk_worker *worker, struct walrus_error *loss)
{
    if (node_files_are_gone(&worker->replica->files))
        return service_fail(loss, WALRUS_E_IO, ENOENT, "the files of the Raft log were deleted");
    if (monotonic_ms() < worker->check_at_ms)
        return WALRUS_OK;
    worker->check_at_ms = monotonic_ms() + LOG_CHECK_MS;
    return check_log(worker->replica, loss);
}

static void check_files(struct disk_worker *worker)
{
    struct replica *replica = worker->replica;
    struct walrus_error loss;
    struct walrus_error error;
    if (find_lost_files(worker, &loss) != WALRUS_OK) {
        (void)service_fail(&error, WALRUS_E_IO, ENOENT,
                           "%s: %s; start the node again, and it copies what it lacks from its peers",
                           replica->config.log.data_dir, loss.message);
        replica_fail(replica, &error);
        return;
    }
    space_check(replica);
    store_identity(worker);
}

/* False if the thread must end. */
static bool await_work(struct disk_worker *worker, struct monitor_actions *work)
{
    pthread_mutex_lock(&worker->mutex);
    worker->stores_generation = false;
    while (!worker->waiting.checks_files && !changes_generation(&worker->waiting) && !worker->is_stopping)
        pthread_cond_wait(&worker->asked, &worker->mutex);
    *work = worker->waiting;
    worker->waiting = (struct monitor_actions){0};
    worker->stores_generation = changes_generation(work);
    pthread_mutex_unlock(&worker->mutex);
    return work->checks_files || changes_generation(work);
}

static void *run(void *argument)
{
    struct disk_worker *worker = argument;
    struct monitor_actions work;
    while (await_work(worker, &work)) {
        if (work.follows)
            (void)generation_follow(worker->replica, &work.generation, NULL);
        if (work.gives_up)
            generation_give_up(worker->replica, work.given_up_by);
        if (work.checks_files && !replica_is_stopping(worker->replica))
            check_files(worker);
    }
    return NULL;
}

enum walrus_code disk_worker_start(struct replica *replica, struct disk_worker **worker, struct walrus_error *error)
{
    struct disk_worker *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the node");
    *made =
        (struct disk_worker){.replica = replica, .mutex = PTHREAD_MUTEX_INITIALIZER, .asked = PTHREAD_COND_INITIALIZER};
    enum walrus_code code = replica_start_thread(&made->thread, "walrus-files", run, made, error);
    if (code == WALRUS_OK)
        *worker = made;
    else
        free(made);
    return code;
}

void disk_worker_take(struct disk_worker *worker, const struct monitor_actions *actions)
{
    struct monitor_actions *waiting = &worker->waiting;
    if (!actions->checks_files && !actions->follows && !actions->gives_up)
        return;
    pthread_mutex_lock(&worker->mutex);
    waiting->checks_files |= actions->checks_files;
    if (actions->follows) {
        waiting->follows = true;
        waiting->generation = actions->generation;
    }
    if (actions->gives_up) {
        waiting->gives_up = true;
        waiting->given_up_by = actions->given_up_by;
    }
    pthread_mutex_unlock(&worker->mutex);
    pthread_cond_signal(&worker->asked);
}

bool disk_worker_owes_generation(struct disk_worker *worker)
{
    pthread_mutex_lock(&worker->mutex);
    bool owes = worker->stores_generation || changes_generation(&worker->waiting);
    pthread_mutex_unlock(&worker->mutex);
    return owes;
}

void disk_worker_stop(struct disk_worker *worker)
{
    if (worker == NULL)
        return;
    pthread_mutex_lock(&worker->mutex);
    worker->is_stopping = true;
    pthread_cond_signal(&worker->asked);
    pthread_mutex_unlock(&worker->mutex);
    pthread_join(worker->thread, NULL);
    if (!replica_identity_is_stored(worker->replica))
        (void)replica_store_identity(worker->replica, NULL);
    free(worker);
}
