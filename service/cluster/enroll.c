#include "service/cluster/enroll.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/random.h>

#include "service/cluster/fetch.h"
#include "service/base/clock.h"
#include "service/base/say.h"

#define JOIN_PATIENCE_MS 60000
#define JOIN_RETRY_MS 200

static uint64_t random_id(void)
{
    uint64_t id = 0;
    while (getrandom(&id, sizeof id, 0) != sizeof id || id == 0) {
    }
    return id;
}

enum walrus_code enroll_identify(struct shard *shard, struct origin *origin, struct walrus_error *error)
{
    const struct cluster_config *config = &shard->config;
    struct identity *identity = &shard->identity;
    enum walrus_code code = node_files_read_identity(&shard->files, identity, error);
    if (code != WALRUS_OK)
        return code;
    if (identity->cluster_id != 0 && identity->node_id != config->node_id)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "'%s' belongs to node %" PRIu64 ", not to node %" PRIu64
                            "; correct --node-id or --data-dir",
                            config->log.data_dir, identity->node_id, config->node_id);
    if (identity->joined && strcmp(identity->address, config->address) != 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "the cluster knows node %" PRIu64 " as %s, not as %s; keep that address, or remove the "
                            "node and add a new one",
                            config->node_id, identity->address, config->address);
    /* The clock orders the runs of a node that was removed and added again. The stored epoch covers a clock error. */
    identity->epoch = shard->started_ns > identity->epoch ? shard->started_ns : identity->epoch + 1;
    identity->node_id = config->node_id;
    memcpy(identity->address, config->address, sizeof identity->address);
    *origin = (struct origin){.node = config->node_id, .epoch = identity->epoch, .session = random_id()};
    return WALRUS_OK;
}

/* Tries the seeds in turn, for as long as the failures may pass. */
static enum walrus_code with_seeds(struct shard *shard,
                                   enum walrus_code (*attempt)(struct shard *, const char *, struct walrus_error *),
                                   struct walrus_error *error)
{
    const struct cluster_config *config = &shard->config;
    uint64_t deadline_ms = monotonic_ms() + JOIN_PATIENCE_MS;
    for (unsigned i = 0;; i++) {
        struct walrus_error own;
        const char *seed = config->seeds[i % config->seed_count];
        enum walrus_code code = attempt(shard, seed, &own);
        if (code == WALRUS_OK)
            return code;
        if (!peer_may_recover(code) || monotonic_ms() >= deadline_ms ||
            (config->is_cancelled != NULL && config->is_cancelled(config->context)))
            return service_fail(error, code, own.system_errno, "cannot join through %s: %s", seed, own.message);
        shard_complain(shard, "cannot join through %s yet: %s", seed, own.message);
        sleep_ms(JOIN_RETRY_MS);
    }
}

static enum walrus_code copy_from(struct shard *shard, const char *seed, struct walrus_error *error)
{
    struct peer peer;
    struct image *image = NULL;
    enum walrus_code code = peer_dial(shard, seed, 0, PURPOSE_CALLS, &peer, error);
    if (code == WALRUS_OK)
        code = fetch_image(shard, &peer, NULL, &image, error);
    if (code == WALRUS_OK)
        code = node_files_write_image(&shard->files, &image->bytes, error);
    if (code == WALRUS_OK)
        shard->identity.cluster_id = peer.cluster_id;
    image_release(image);
    peer_close(&peer);
    return code;
}

static enum walrus_code check_undamaged(struct shard *shard, struct walrus_error *error)
{
    struct walrus_log_info info;
    enum walrus_code code = walrus_log_info(shard->service->log, &info, error);
    if (code == WALRUS_OK && (info.recovered_damages > 0 || info.damaged_cursors > 0))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "cannot found a cluster on the damaged log in '%s'; run 'walrus check --repair' first",
                            shard->config.log.data_dir);
    return code;
}

/* The log becomes the first image. The node then loads that like any other, so it starts exactly as its peers will. */
static enum walrus_code found(struct shard *shard, struct walrus_error *error)
{
    const struct cluster_config *config = &shard->config;
    const struct replica_rules rules = {config->log.consistency, config->log.batch_entries_max};
    struct image *image = NULL;
    uint64_t segment_entries = config->segment_entries != 0 ? config->segment_entries : SEGMENT_ENTRIES_DEFAULT;
    enum walrus_code code = machine_found(&shard->machine, &rules, segment_entries, error);
    if (code == WALRUS_OK)
        code = check_undamaged(shard, error);
    if (code == WALRUS_OK)
        code = machine_save(&shard->machine, 0, &image, error);
    if (code == WALRUS_OK)
        code = walrus_sync(shard->service->log, error);
    if (code == WALRUS_OK)
        code = node_files_write_image(&shard->files, &image->bytes, error);
    image_release(image);
    shard->identity.cluster_id = random_id();
    shard->identity.is_founder = true;
    shard->identity.joined = true;
    return code;
}

static enum walrus_code begin(struct shard *shard, struct walrus_error *error)
{
    if (shard->config.seed_count == 0)
        return found(shard, error);
    if (node_files_have_log(&shard->files))
        return service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY,
                            "cannot join a cluster: '%s' already holds a log; use an empty directory, or leave out "
                            "--join to found a cluster on this log",
                            shard->config.log.data_dir);
    return with_seeds(shard, copy_from, error);
}

static enum walrus_code load_image(struct shard *shard, struct walrus_error *error)
{
    struct buffer bytes = {0};
    struct image *image = NULL;
    enum walrus_code code = node_files_read_image(&shard->files, &bytes, error);
    if (code == WALRUS_OK)
        code = image_wrap(&bytes, &image, error);
    buffer_free(&bytes);
    if (code == WALRUS_OK)
        code = machine_load(&shard->machine, image, monotonic_ms(), error);
    shard_set_image(shard, image);
    return code;
}

/* An earlier machine with this node id may have had a clock that ran ahead. */
static enum walrus_code pass_earlier_epoch(struct shard *shard, struct walrus_error *error)
{
    for (size_t i = 0; i < shard->machine.session_count; i++) {
        const struct origin *earlier = &shard->machine.sessions[i].origin;
        if (earlier->node != shard->config.node_id || earlier->epoch < shard->identity.epoch)
            continue;
        shard->identity.epoch = earlier->epoch + 1;
        outbox_set_epoch(shard->outbox, shard->identity.epoch);
        return node_files_write_identity(&shard->files, &shard->identity, error);
    }
    return WALRUS_OK;
}

/* A node with the data of another cluster would otherwise wait for its own peers without a word. */
static enum walrus_code check_seeds(struct shard *shard, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (unsigned i = 0; i < shard->config.seed_count && code != WALRUS_E_PERMISSION; i++) {
        struct peer peer;
        if (strcmp(shard->config.seeds[i], shard->config.address) == 0)
            continue;
        code = peer_dial(shard, shard->config.seeds[i], 0, PURPOSE_CALLS, &peer, error);
        peer_close(&peer);
        /* A different key is no reason to stop: the nodes get a new key one after another. */
        if (code == WALRUS_E_PERMISSION && error->system_errno != EPERM)
            code = WALRUS_OK;
    }
    return code == WALRUS_E_PERMISSION ? code : WALRUS_OK;
}

enum walrus_code enroll_load(struct shard *shard, bool *founds, struct walrus_error *error)
{
    const struct cluster_config *config = &shard->config;
    if (config->recover_from != 0 && shard->identity.cluster_id == 0)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "cannot recover: '%s' holds no cluster node",
                            config->log.data_dir);
    if (config->recover_from != 0 && config->recover_from != shard->identity.cluster_id)
        say(SAY_WARN, "ignoring --recover: this node belongs to cluster %016" PRIx64, shard->identity.cluster_id);
    enum walrus_code code = shard->identity.cluster_id == 0 ? begin(shard, error) : check_seeds(shard, error);
    /* In this order, a log never takes offline writes once there is an image to go back to. */
    if (code == WALRUS_OK)
        code = node_files_mark_replica(&shard->files, error);
    if (code == WALRUS_OK)
        code = node_files_write_identity(&shard->files, &shard->identity, error);
    if (code == WALRUS_OK)
        code = load_image(shard, error);
    if (code == WALRUS_OK)
        code = pass_earlier_epoch(shard, error);
    if (code != WALRUS_OK)
        return code;
    *founds = shard->identity.is_founder && shard->stored_index == 0;
    if (config->segment_entries != 0 && config->segment_entries != shard->machine.segments.size)
        say(SAY_WARN, "ignoring the segment size %" PRIu64 ": the cluster was founded with %" PRIu64,
            config->segment_entries, shard->machine.segments.size);
    return WALRUS_OK;
}

enum walrus_code enroll_refound(struct shard *shard, struct walrus_error *error)
{
    say(SAY_WARN, "recovering: this node leaves cluster %016" PRIx64 " and founds a new one with its data",
        shard->identity.cluster_id);
    shard->identity.cluster_id = random_id();
    shard->identity.joined = true;
    return node_files_write_identity(&shard->files, &shard->identity, error);
}

static enum walrus_code ask_to_join(struct shard *shard, const char *seed, struct walrus_error *error)
{
    return peer_call_leader(shard, seed, &(struct peer_call){.operation = CALL_JOIN}, error);
}

enum walrus_code enroll_join(struct shard *shard, struct walrus_error *error)
{
    struct identity identity = shard->identity;
    if (identity.joined)
        return WALRUS_OK;
    if (shard->config.seed_count == 0)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "this node has not finished joining; use --join again");
    enum walrus_code code = with_seeds(shard, ask_to_join, error);
    identity.joined = true;
    return code == WALRUS_OK ? node_files_write_identity(&shard->files, &identity, error) : code;
}
