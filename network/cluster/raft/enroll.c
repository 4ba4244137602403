#include "network/cluster/raft/enroll.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include <walrus/walrus_calls.h>

#include "service/base/clock.h"
#include "service/base/random_id.h"
#include "service/base/say.h"
#include "network/cluster/monitor/discover.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/identity_store.h"
#include "network/cluster/replica/known_hosts.h"
#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/monitor/refound_check.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/monitor/status.h"
#include "network/remote/gateway/session_file.h"
#include "network/remote/protocol/revocations.h"
#include "network/remote/router/directory_calls.h"

enum walrus_code enroll_identify(struct replica *replica, struct origin *origin, struct walrus_error *error)
{
    const struct cluster_config *config = &replica->config;
    struct identity *identity = &replica->identity;
    bool is_damaged = false;
    enum walrus_code code = node_files_read_identity(&replica->files, identity, &is_damaged, error);
    if (code != WALRUS_OK)
        return code;
    /* The runner's mark of an unfinished founding stays on disk until the real identity replaces it. */
    if (config->order.founds && identity->is_founder && !identity->joined)
        *identity = (struct identity){0};
    if (identity->group_id != 0 && identity->node_id != config->node_id)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "'%s' belongs to node %" PRIu64 ", not to node %" PRIu64
                            "; correct --node-id or --data-dir",
                            config->log.data_dir, identity->node_id, config->node_id);
    if (is_damaged && identity->group_id != 0)
        health_count_repair(replica, "one copy of the cluster node's 'identity' is damaged");
    replica->has_lost_identity = identity->group_id == 0 && (is_damaged || node_files_were_member(&replica->files));
    replica->has_single_log =
        identity->group_id == 0 && !replica->has_lost_identity && node_files_have_log(&replica->files);
    if (replica_has_false_start(replica)) {
        replica->false_start = (struct false_start){identity->group_id, identity->generation.number, identity->roster};
        *identity = (struct identity){.epoch = identity->epoch};
    }
    replica->group_id = identity->group_id;
    replica->stored_identity = *identity;
    code = generation_check_kept(replica, error);
    if (code != WALRUS_OK)
        return code;
    if (identity->in_doubt)
        (void)replica_note(replica, VOTE_DOUBTED);
    for (unsigned i = 0; i < identity->roster.count; i++)
        known_hosts_put(identity->roster.members[i].address, identity->roster.members[i].resolved);
    /* The clock orders the runs of a node that has lost its files. The stored epoch covers a clock error. */
    replica->previous_epoch = identity->epoch;
    replica->first_epoch = realtime_ns() > identity->epoch ? realtime_ns() : identity->epoch + 1;
    identity->epoch = replica->first_epoch;
    identity->node_id = config->node_id;
    *origin = (struct origin){.node = config->node_id, .epoch = identity->epoch, .session = random_id()};
    return WALRUS_OK;
}

/* ---- founding ---- */

static enum walrus_code check_undamaged(struct replica *replica, struct walrus_error *error)
{
    struct walrus_log_info info;
    enum walrus_code code = walrus_log_info(replica->service->log, &info, error);
    if (code == WALRUS_OK && (info.recovered_damages > 0 || info.damaged_cursors > 0))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "cannot found a cluster on the damaged log in '%s'; run 'walrus check --repair' first",
                            replica->config.log.data_dir);
    return code;
}

/* The log may be a single server's, or a backup. */
static enum walrus_code take_revocations(struct replica *replica, struct walrus_error *error)
{
    struct walrus_log *log = replica->service->log;
    enum walrus_code code = WALRUS_OK;
    if (replica->has_single_log)
        code = session_file_pass_revocations(replica->files.data_fd, log, error);
    return code == WALRUS_OK ? revocations_load(&replica->machine.clients, log, NULL, error) : code;
}

/* A node enters its cluster through the first shard, or through the directory if it was no member of that shard. */
static enum walrus_code note_new_member(const struct replica *replica, bool founds, struct walrus_error *error)
{
    const struct cluster_config *config = &replica->config;
    struct replica_files first;
    if (config->note_new_node == NULL)
        return WALRUS_OK;
    if (!config->order.is_placed)
        return config->note_new_node(config->log.data_dir, founds, error);
    if (replica->id != DIRECTORY_SHARD)
        return WALRUS_OK;
    replica_files_examine(config->order.node_dir, FIRST_SHARD, &first);
    return first.was_member ? WALRUS_OK : config->note_new_node(config->order.node_dir, founds, error);
}

static void stand_alone_locked(struct replica *replica)
{
    struct identity *identity = &replica->identity;
    identity->group_id = random_id();
    identity->joined = true;
    identity->generation = (struct generation){0};
    identity->promised = 0;
    identity->roster = (struct roster){.count = 1, .members = {{.id = identity->node_id, .is_voter = true}}};
    memcpy(identity->roster.members[0].address, replica->config.address, ADDRESS_MAX);
    (void)replica_note(replica, VOTE_FOUNDED);
}

/* The log becomes the first image. The node then loads that like any other, so it starts exactly as its peers will. */
static enum walrus_code found(struct replica *replica, struct walrus_error *error)
{
    const struct cluster_config *config = &replica->config;
    const struct replica_rules rules = {config->log.consistency, config->log.batch_entries_max};
    struct image *image = NULL;
    uint64_t segment_entries = config->segment_entries != 0 ? config->segment_entries : SEGMENT_ENTRIES_DEFAULT;
    replica->machine.fence.floor = config->order.is_placed && replica->id != 0;
    uint64_t level = config->level != 0 ? MAX(config->level, LEVEL_OLDEST) : LEVEL_NEWEST;
    /* A new shard gets the setting from the directory. */
    const bool before = walrus_compress_new_logs(config->compresses_new_log && !config->order.is_placed);
    enum walrus_code code = machine_found(&replica->machine, &rules, segment_entries, level, error);
    (void)walrus_compress_new_logs(before);
    if (code == WALRUS_OK)
        code = check_undamaged(replica, error);
    if (code == WALRUS_OK)
        code = take_revocations(replica, error);
    if (code == WALRUS_OK)
        code = walrus_answers_take_over(replica->service->log, error);
    if (code == WALRUS_OK)
        code = note_new_member(replica, true, error);
    if (code == WALRUS_OK)
        code = machine_save(&replica->machine, 0, &image, error);
    if (code == WALRUS_OK)
        code = walrus_sync(replica->service->log, error);
    if (code == WALRUS_OK)
        code = node_files_write_image(&replica->files, &image->bytes, error);
    /* Nothing holds the image's blocks until it is loaded, and the log may be packing them. */
    if (image != NULL)
        walrus_point_preserve(replica->service->log);
    image_release(image);
    pthread_mutex_lock(&replica->mutex);
    replica->identity.is_founder = true;
    stand_alone_locked(replica);
    pthread_mutex_unlock(&replica->mutex);
    return code;
}

enum walrus_code enroll_refound(struct replica *replica, struct walrus_error *error)
{
    say(SAY_WARN, "recovering: this node leaves cluster %016" PRIx64 " and founds a new one with its data",
        replica->group_id);
    pthread_mutex_lock(&replica->mutex);
    replica->identity.former_id = replica->group_id;
    if (replica->id == DIRECTORY_SHARD)
        replica->identity.replaced_id = replica->group_id;
    stand_alone_locked(replica);
    pthread_mutex_unlock(&replica->mutex);
    return replica_store_identity(replica, error);
}

/* ---- joining ---- */

static bool is_listed_here(const struct replica *replica, const struct roster *roster)
{
    const struct roster_member *self = roster_find(roster, replica->config.node_id);
    return self != NULL && strcmp(self->address, replica->config.address) == 0;
}

static enum walrus_code refuse_log(const struct replica *replica, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY,
                        "cannot join a cluster: '%s' already holds a log; use an empty directory, or leave out "
                        "--join to found a cluster on this log",
                        replica->config.log.data_dir);
}

/* The copies of a node that was given up could form a majority among themselves, with the old members. */
static enum walrus_code check_no_old_copies(const struct replica *replica, struct walrus_error *error)
{
    for (uint64_t id = FIRST_SHARD; id <= SHARDS_MAX; id++) {
        struct replica_files files;
        replica_files_examine(replica->config.order.node_dir, id, &files);
        if (files.identity.joined)
            return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                                "node %" PRIu64 " was given up by 'walrus cluster recover', and still has an old copy "
                                "of shard %" PRIu64
                                "; to add it again, start it with an empty data directory. " KEEP_OLD_COPIES,
                                replica->config.node_id, id);
    }
    return WALRUS_OK;
}

/* Without its identity, the node cannot tell that its files are of this cluster, and so keeps none of them. */
static enum walrus_code begin(struct replica *replica, struct walrus_error *error)
{
    struct discovery cluster;
    struct walrus_error own;
    const struct replica_order *order = &replica->config.order;
    if (order->founds && !replica->has_lost_identity) {
        enum walrus_code code = discover_none(replica, error);
        return code == WALRUS_OK ? found(replica, error) : code;
    }
    if (replica->has_single_log && replica->config.must_join)
        return refuse_log(replica, error);
    /*
     * A node that has lost its identity was a member somewhere, so founding would start a second cluster beside its
     * own. The runner decides whether a placed replica founds its shard.
     */
    bool had_cluster = replica->has_lost_identity || replica->false_start.group_id != 0;
    bool may_found = !replica->config.must_join && !had_cluster && !order->is_placed;
    enum walrus_code code = discover_cluster(replica, may_found, &cluster, &own);
    if (replica->has_lost_identity && !order->is_placed &&
        (code != WALRUS_OK ? own.system_errno != EXDEV : !is_listed_here(replica, &cluster.roster)))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "the cluster node's 'identity' in '%s' is damaged or missing, and no running cluster lists "
                            "this node; start it with --join and a member's address",
                            replica->config.log.data_dir);
    if (code != WALRUS_OK)
        return service_fail(error, code, own.system_errno, "%s", own.message);
    if (cluster.group_id == 0)
        return found(replica, error);
    if (replica->has_single_log)
        return refuse_log(replica, error);
    if (replica->id == DIRECTORY_SHARD && cluster.generation.number != 0 && !is_listed_here(replica, &cluster.roster) &&
        (code = check_no_old_copies(replica, error)) != WALRUS_OK)
        return code;
    if (is_listed_here(replica, &cluster.roster))
        say(SAY_WARN,
            "this node has lost its files; it copies them from its peers, and does not vote until it has caught up");
    else if ((code = note_new_member(replica, false, error)) != WALRUS_OK)
        return code;
    pthread_mutex_lock(&replica->mutex);
    replica->identity.group_id = cluster.group_id;
    replica->identity.roster = cluster.roster;
    replica->identity.generation = cluster.generation;
    replica->identity.replaced_id = cluster.replaced_id;
    replica->identity.keeps_nothing = true;
    /* The node may be a member that has lost its files, and with them votes and entries that it acknowledged. */
    (void)replica_note(replica, VOTE_DOUBTED);
    pthread_mutex_unlock(&replica->mutex);
    errno = raft_files_remove_all(replica->files.raft_path);
    return errno == 0 ? WALRUS_OK : node_files_failed("empty", "raft", error);
}

/* The only member may move by itself. Any other needs the cluster's word, or a copy of a node could take its place. */
static enum walrus_code check_address(struct replica *replica, struct walrus_error *error)
{
    const struct cluster_config *config = &replica->config;
    const struct identity *identity = &replica->identity;
    struct addresses peers;
    if (!identity->joined || strcmp(identity->address, config->address) == 0 ||
        config->recover_from == replica->group_id)
        return WALRUS_OK;
    if (identity->roster.count == 1 && identity->roster.members[0].id == config->node_id) {
        /* libraft stores the new address in an entry of term 1, which must not disqualify this log. */
        pthread_mutex_lock(&replica->mutex);
        replica->identity.generation.term = 0;
        pthread_mutex_unlock(&replica->mutex);
        return WALRUS_OK;
    }
    replica_peer_addresses(replica, false, &peers);
    for (unsigned i = 0; i < peers.count; i++) {
        struct report report;
        struct roster roster;
        if (status_fetch(replica, peers.items[i], 0, &report, &roster, NULL, NULL) != WALRUS_OK ||
            !is_listed_here(replica, &roster))
            continue;
        pthread_mutex_lock(&replica->mutex);
        replica->identity.roster = roster;
        pthread_mutex_unlock(&replica->mutex);
        return WALRUS_OK;
    }
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "the cluster knows node %" PRIu64 " as %s, not as %s; keep that address, or first run 'walrus "
                        "cluster move %" PRIu64 " %s' on another node",
                        config->node_id, identity->address, config->address, config->node_id, config->address);
}

enum walrus_code enroll_settle(struct replica *replica, struct walrus_error *error)
{
    const struct cluster_config *config = &replica->config;
    if (config->recover_from != 0 && replica->group_id == 0)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "cannot recover: '%s' holds no cluster node",
                            config->log.data_dir);
    if (config->recover_from != 0 && config->recover_from != replica->group_id)
        say(SAY_WARN, "ignoring --recover: this node belongs to cluster %016" PRIx64, replica->group_id);
    enum walrus_code code = replica->group_id == 0 ? begin(replica, error) : check_address(replica, error);
    if (code == WALRUS_OK && config->recover_from != 0 && config->recover_from == replica->group_id)
        code = refound_check(replica, error);
    if (code != WALRUS_OK)
        return code;
    pthread_mutex_lock(&replica->mutex);
    memcpy(replica->identity.address, config->address, ADDRESS_MAX);
    bool has_log = !replica->identity.keeps_nothing;
    pthread_mutex_unlock(&replica->mutex);
    /*
     * The marker makes commands refuse to write to the log offline. Once the identity is stored, every start rolls the
     * log back to its image, which would lose such writes. So a log that stays gets its marker before the identity.
     */
    code = has_log ? node_files_mark_replica(&replica->files, error) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = replica_store_identity(replica, error);
    return code == WALRUS_OK && !has_log ? node_files_mark_replica(&replica->files, error) : code;
}

/* A node that was given up meanwhile stays outside, so that it can begin again. */
static enum walrus_code note_joined(struct replica *replica, struct walrus_error *error)
{
    pthread_mutex_lock(&replica->mutex);
    const bool is_kept = replica->identity.given_up_by == 0;
    replica->identity.joined = is_kept;
    pthread_mutex_unlock(&replica->mutex);
    return is_kept ? replica_store_identity(replica, error) : generation_check_kept(replica, error);
}

enum walrus_code enroll_join(struct replica *replica, struct walrus_error *error)
{
    struct addresses peers;
    struct walrus_error own;
    uint64_t deadline_ms = monotonic_ms() + JOIN_PATIENCE_MS;
    for (unsigned i = 0; !replica->identity.joined; i++) {
        replica_peer_addresses(replica, false, &peers);
        if (peers.count == 0)
            return service_fail(error, WALRUS_E_INVALID, EINVAL,
                                "this node has not finished joining; use --join again");
        const char *peer = peers.items[i % peers.count];
        enum walrus_code code = peer_call_leader(replica, peer, &(struct peer_call){.operation = CALL_JOIN}, &own);
        if (code == WALRUS_OK)
            return note_joined(replica, error);
        if (!peer_may_recover(code) || monotonic_ms() >= deadline_ms || replica_is_cancelled(replica))
            return service_fail(error, code, own.system_errno, "cannot join through %s: %s", peer, own.message);
        replica_complain(replica, "cannot join through %s yet: %s", peer, own.message);
        sleep_ms(JOIN_RETRY_MS);
    }
    return WALRUS_OK;
}
