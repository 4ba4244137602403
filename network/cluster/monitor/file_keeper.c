#include "network/cluster/monitor/file_keeper.h"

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

struct file_keeper {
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

static void store_identity(struct file_keeper *keeper)
{
    struct replica *replica = keeper->replica;
    struct walrus_error error;
    if (monotonic_ms() < keeper->store_at_ms || replica_identity_is_stored(replica) ||
        replica_store_identity(replica, &error) == WALRUS_OK)
        return;
    keeper->store_at_ms = monotonic_ms() + STORE_RETRY_MS;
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
static enum walrus_code find_lost_files(struct file_keeper *keeper, struct walrus_error *loss)
{
    if (node_files_are_gone(&keeper->replica->files))
        return service_fail(loss, WALRUS_E_IO, ENOENT, "the files of the Raft log were deleted");
    if (monotonic_ms() < keeper->check_at_ms)
        return WALRUS_OK;
    keeper->check_at_ms = monotonic_ms() + LOG_CHECK_MS;
    return check_log(keeper->replica, loss);
}

static void check_files(struct file_keeper *keeper)
{
    struct replica *replica = keeper->replica;
    struct walrus_error loss;
    struct walrus_error error;
    if (find_lost_files(keeper, &loss) != WALRUS_OK) {
        (void)service_fail(&error, WALRUS_E_IO, ENOENT,
                           "%s: %s; start the node again, and it copies what it lacks from its peers",
                           replica->config.log.data_dir, loss.message);
        replica_fail(replica, &error);
        return;
    }
    space_check(replica);
    store_identity(keeper);
}

/* False if the thread must end. */
static bool await_work(struct file_keeper *keeper, struct monitor_actions *work)
{
    pthread_mutex_lock(&keeper->mutex);
    keeper->stores_generation = false;
    while (!keeper->waiting.checks_files && !changes_generation(&keeper->waiting) && !keeper->is_stopping)
        pthread_cond_wait(&keeper->asked, &keeper->mutex);
    *work = keeper->waiting;
    keeper->waiting = (struct monitor_actions){0};
    keeper->stores_generation = changes_generation(work);
    pthread_mutex_unlock(&keeper->mutex);
    return work->checks_files || changes_generation(work);
}

static void *run(void *argument)
{
    struct file_keeper *keeper = argument;
    struct monitor_actions work;
    while (await_work(keeper, &work)) {
        if (work.follows)
            (void)generation_follow(keeper->replica, &work.generation, NULL);
        if (work.gives_up)
            generation_give_up(keeper->replica, work.given_up_by);
        if (work.checks_files && !replica_is_stopping(keeper->replica))
            check_files(keeper);
    }
    return NULL;
}

enum walrus_code file_keeper_start(struct replica *replica, struct file_keeper **keeper, struct walrus_error *error)
{
    struct file_keeper *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the node");
    *made =
        (struct file_keeper){.replica = replica, .mutex = PTHREAD_MUTEX_INITIALIZER, .asked = PTHREAD_COND_INITIALIZER};
    enum walrus_code code = replica_start_thread(&made->thread, "walrus-files", run, made, error);
    if (code == WALRUS_OK)
        *keeper = made;
    else
        free(made);
    return code;
}

void file_keeper_take(struct file_keeper *keeper, const struct monitor_actions *actions)
{
    struct monitor_actions *waiting = &keeper->waiting;
    if (!actions->checks_files && !actions->follows && !actions->gives_up)
        return;
    pthread_mutex_lock(&keeper->mutex);
    waiting->checks_files |= actions->checks_files;
    if (actions->follows) {
        waiting->follows = true;
        waiting->generation = actions->generation;
    }
    if (actions->gives_up) {
        waiting->gives_up = true;
        waiting->given_up_by = actions->given_up_by;
    }
    pthread_mutex_unlock(&keeper->mutex);
    pthread_cond_signal(&keeper->asked);
}

bool file_keeper_owes_generation(struct file_keeper *keeper)
{
    pthread_mutex_lock(&keeper->mutex);
    bool owes = keeper->stores_generation || changes_generation(&keeper->waiting);
    pthread_mutex_unlock(&keeper->mutex);
    return owes;
}

void file_keeper_stop(struct file_keeper *keeper)
{
    if (keeper == NULL)
        return;
    pthread_mutex_lock(&keeper->mutex);
    keeper->is_stopping = true;
    pthread_cond_signal(&keeper->asked);
    pthread_mutex_unlock(&keeper->mutex);
    pthread_join(keeper->thread, NULL);
    if (!replica_identity_is_stored(keeper->replica))
        (void)replica_store_identity(keeper->replica, NULL);
    free(keeper);
}
