#include "network/cluster/raft/scrub.h"

#include "service/base/clock.h"
#include "network/cluster/replica/applier.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/raft_log/raft_check.h"
#include "network/cluster/replica/identity_store.h"

#define FIRST_PASS_MS 60000
#define STEP_BYTES ((uint64_t)8 << 20)
#define STEP_PAUSE_MS 1000 /* at most; a large log gets shorter pauses, so that a pass fits its interval */
#define LOOK_INTERVAL_MS 10

uint64_t scrub_request(struct replica *replica)
{
    pthread_mutex_lock(&replica->mutex);
    uint64_t count = replica->scrub.wanted_count = replica->scrub.begun_count + 1;
    pthread_cond_broadcast(&replica->changed);
    pthread_mutex_unlock(&replica->mutex);
    return count;
}

/* Waits until `end_ms`, unless an operator is waiting for a pass. False once the shard is stopping. */
static bool rest(struct replica *replica, uint64_t end_ms)
{
    pthread_mutex_lock(&replica->mutex);
    while (!replica_is_stopping(replica) && replica->scrub.wanted_count <= replica->scrub.ended_count &&
           wait_until_ms(&replica->changed, &replica->mutex, end_ms) == 0) {
    }
    pthread_mutex_unlock(&replica->mutex);
    return !replica_is_stopping(replica);
}

static void await_loop(struct replica *replica, _Atomic uint64_t *request)
{
    uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    replica_wake_loop(replica);
    while (*request != 0 && monotonic_ms() < deadline_ms && replica_wait(replica, LOOK_INTERVAL_MS)) {
    }
}

/* A snapshot closes the open segments, and makes the entries before it needless. So any damaged segment can go. */
static void check_raft_files(struct replica *replica)
{
    char finding[RAFT_FINDING_MAX];
    const bool takes_snapshots = !replica->keeps_files; /* one would roll the files back */
    if (takes_snapshots) {
        replica->scrub.renews_raft_files = 1;
        await_loop(replica, &replica->scrub.renews_raft_files);
    }
    uint64_t index = raft_check_closed(replica->files.raft_path, finding);
    if (index == 0)
        return;
    if (takes_snapshots) {
        replica->scrub.drops_raft_until = index;
        (void)replicated_command(replica->service, COMMAND_BARRIER, NULL, 0, NULL);
        await_loop(replica, &replica->scrub.drops_raft_until);
    }
    if (takes_snapshots && replica->scrub.drops_raft_until == 0)
        health_count_repair(replica, finding);
    else
        replica_complain(replica, "the Raft log is damaged, and the next snapshot will repair it: %s", finding);
}

static void check_node_files(struct replica *replica)
{
    struct buffer bytes = {0};
    struct identity identity;
    struct walrus_error error;
    bool is_damaged = false;
    uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    (void)node_files_mark_replica(&replica->files, NULL);
    if (node_files_read_identity(&replica->files, &identity, &is_damaged, NULL) == WALRUS_OK &&
        (is_damaged || identity.group_id == 0) && replica_store_identity(replica, NULL) == WALRUS_OK)
        health_count_repair(replica, "the cluster node's 'identity' is damaged");
    struct image *before = replica_image(replica);
    struct image *now = NULL;
    const bool has_bad_image = before != NULL && node_files_read_image(&replica->files, &bytes, &error) != WALRUS_OK;
    if (has_bad_image && replica->keeps_files) {
        replica_complain(replica, "%s; the next snapshot will repair it", error.message);
    } else if (has_bad_image) {
        applier_save(replica->applier, 0);
        do {
            image_release(now);
            now = replica_image(replica);
        } while (now == before && monotonic_ms() < deadline_ms && replica_wait(replica, LOOK_INTERVAL_MS));
        health_count_repair(replica, error.message);
    }
    image_release(now);
    image_release(before);
    buffer_free(&bytes);
}

static void check_log(struct replica *replica)
{
    struct service *service = replica->service;
    struct walrus_scrub scrub = {0};
    uint64_t pause_ms = 0;
    while (!scrub.complete && rest(replica, monotonic_ms() + pause_ms)) {
        struct walrus_log_info info = {0};
        struct walrus_error error;
        uint64_t before = scrub.done_bytes;
        points_use_log(service->points);
        /* Reported before the log can be replaced, so that no finding outlives its repair. */
        if (service->log != NULL && walrus_log_info(service->log, &info, NULL) == WALRUS_OK &&
            walrus_scrub_step(service->log, &scrub, STEP_BYTES, &error) == WALRUS_E_DAMAGED)
            health_report_damage(replica, &error);
        bool has_log = service->log != NULL;
        points_leave_log(service->points);
        replica->scrub.total_bytes = (info.block_bytes > scrub.done_bytes ? info.block_bytes : scrub.done_bytes) + 1;
        replica->scrub.done_bytes = scrub.done_bytes;
        pause_ms = replica->config.scrub_interval_ms / 2 / (info.block_bytes / STEP_BYTES + 1);
        pause_ms = scrub.done_bytes == before ? 0 : pause_ms < STEP_PAUSE_MS ? pause_ms : STEP_PAUSE_MS;
        if (!has_log)
            (void)replica_wait(replica, STEP_PAUSE_MS / 10);
    }
    replica->scrub.total_bytes = 0;
}

void *scrub_run(void *argument)
{
    struct replica *replica = argument;
    uint64_t interval_ms = replica->config.scrub_interval_ms;
    uint64_t due_ms = monotonic_ms() + (interval_ms < FIRST_PASS_MS ? interval_ms : FIRST_PASS_MS);
    while (rest(replica, due_ms)) {
        due_ms = monotonic_ms() + interval_ms;
        pthread_mutex_lock(&replica->mutex);
        replica->scrub.begun_count++;
        pthread_mutex_unlock(&replica->mutex);
        check_log(replica);
        check_node_files(replica); /* before the snapshot for the Raft files replaces the image */
        check_raft_files(replica);
        pthread_mutex_lock(&replica->mutex);
        replica->scrub.ended_count++;
        pthread_mutex_unlock(&replica->mutex);
    }
    return NULL;
}
