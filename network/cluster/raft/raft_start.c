#include "network/cluster/raft/raft_start.h"

#include <errno.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/monitor/discover.h"
#include "network/cluster/raft/enroll.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/identity_store.h"
#include "network/cluster/replica/majority.h"
#include "network/cluster/replica/space.h"
#include "network/cluster/raft_log/raft_check.h"
#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/raft/raft_hooks.h"

static bool recovers(const struct replica *replica)
{
    return replica->config.recover_from == replica->group_id;
}

static bool is_alone(struct replica *replica)
{
    pthread_mutex_lock(&replica->mutex);
    const struct roster *roster = &replica->identity.roster;
    bool alone = roster->count == 1 && roster->members[0].id == replica->config.node_id;
    pthread_mutex_unlock(&replica->mutex);
    return alone;
}

/* Old files of the only voter do not know the nodes that have joined since, but the node's flags may name one. */
static enum walrus_code ask_seeds(struct replica *replica, struct walrus_error *error)
{
    pthread_mutex_lock(&replica->mutex);
    bool has_voters = roster_voters(&replica->identity.roster) > 1;
    pthread_mutex_unlock(&replica->mutex);
    return has_voters || recovers(replica) ? WALRUS_OK : discover_later_roster(replica, error);
}

/*
 * The doubt is stored before the files are repaired. Repaired files look sound, so after a crash in between the node
 * would vote as if it had lost nothing.
 */
static enum walrus_code fall_into_doubt(struct replica *replica, const char *why, bool has_lost,
                                        struct walrus_error *error)
{
    enum walrus_code code = ask_seeds(replica, error);
    if (code != WALRUS_OK)
        return code;
    /* No peer can give the entries back, so going on would lose acknowledged writes. The operator must decide that. */
    if (is_alone(replica) && has_lost && !recovers(replica))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "the Raft log is damaged (%s), and the cluster has no other node; --recover %016llx starts "
                            "with what is left",
                            why, (unsigned long long)replica->group_id);
    (void)replica_note(replica, VOTE_DOUBTED);
    if (is_alone(replica)) {
        if (!has_lost && !majority_is_unknown(replica))
            say(SAY_WARN,
                "%s; this node takes writes as the cluster's only one. If other nodes have joined since the copy was "
                "made, stop it now, because those writes would be lost",
                why);
        return replica_store_identity(replica, error);
    }
    if (has_lost)
        health_count_repair(replica, why);
    say(SAY_WARN, "%s; this node does not vote until it has caught up", why);
    return replica_store_identity(replica, error);
}

/* No file shows which part of such a mixture is the right one, so the node changes nothing. */
static enum walrus_code check_owner(struct replica *replica, const struct raft_position *stored,
                                    struct walrus_error *error)
{
    uint64_t log_id = replica_log_id(replica);
    bool is_same_cluster = stored->group_id == replica->group_id || stored->group_id == replica->identity.former_id;
    bool is_same_log = stored->log_id == 0 || log_id == 0 || stored->log_id == log_id;
    if (stored->node_id == 0 || (stored->node_id == replica->config.node_id && is_same_cluster && is_same_log))
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                        "'%s' mixes the files of different nodes, shards or clusters; copy it again into an empty "
                        "directory, or empty it and start the node again",
                        replica->config.log.data_dir);
}

static enum walrus_code check_files(struct raft_node *node, struct walrus_error *error)
{
    struct replica *replica = node->replica;
    const char *path = replica->files.raft_path;
    uint64_t id = replica->config.node_id;
    struct raft_verdict verdict = {0};
    struct raft_position stored = {0};
    /* Version 0.2.1 leaves an old witness in place, and forgets that there is one. */
    enum witness_state witness = replica->identity.has_witness ? witness_read(&replica->files, &stored) : WITNESS_SOUND;
    enum walrus_code code = check_owner(replica, &stored, error);
    if (code != WALRUS_OK)
        return code;
    uint64_t truncation = node_files_read_truncation(&replica->files);
    int status = truncation != 0 ? raft_files_finish_truncation(path, truncation) : 0;
    /* The first check changes no file. The second one repairs them, after fall_into_doubt() has stored a loss. */
    if (status == 0)
        status = raft_check(path, id, &stored, witness, false, &verdict);
    if (status == 0 && verdict.loss[0] != '\0')
        code = fall_into_doubt(replica, verdict.loss, true, error);
    else if (status == 0 && witness != WITNESS_SOUND)
        code = fall_into_doubt(replica, "the directory is a copy, or its 'witness' is damaged", false, error);
    if (status == 0 && code == WALRUS_OK && verdict.damage[0] != '\0')
        health_count_repair(replica, verdict.damage);
    if (status == 0 && code == WALRUS_OK && recovers(replica) && verdict.last_index == 0)
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "cannot recover: this node has lost its Raft log; choose another survivor");
    if (status == 0 && code == WALRUS_OK)
        status = raft_check(path, id, &stored, witness, true, &verdict);
    node->witness.stored = (struct raft_position){.last_index = verdict.last_index,
                                                  .group_id = replica->group_id,
                                                  .node_id = id,
                                                  .log_id = replica_log_id(replica),
                                                  .snapshot_limit = verdict.snapshot_index + 1};
    memcpy(node->witness.stored.landmarks, verdict.landmarks, sizeof verdict.landmarks);
    memcpy(node->witness.landmarks, verdict.landmarks, sizeof verdict.landmarks);
    node->is_new = verdict.last_index == 0 && verdict.loss[0] == '\0';
    errno = status;
    return status != 0 ? node_files_failed("check", "raft", error) : code;
}

static enum walrus_code begin_witness(struct raft_node *node, struct walrus_error *error)
{
    struct replica *replica = node->replica;
    struct space_draw draw = {.replica = replica};
    enum walrus_code code;
    do
        code = witness_create(&node->witness, &replica->files, error);
    while (space_retry(&draw, code == WALRUS_E_NO_SPACE));
    if (code != WALRUS_OK || replica->identity.has_witness)
        return code;
    pthread_mutex_lock(&replica->mutex);
    replica->identity.has_witness = true;
    pthread_mutex_unlock(&replica->mutex);
    return replica_store_identity(replica, error);
}

/* Makes this node the only member, with raft_bootstrap() or raft_recover(). */
static int stand_alone(struct raft_node *node, int (*configure)(struct raft *, const struct raft_configuration *))
{
    struct raft_configuration members;
    raft_configuration_init(&members);
    int status = raft_configuration_add(&members, node->raft.id, node->replica->config.address, RAFT_VOTER);
    if (status == 0)
        status = configure(&node->raft, &members);
    raft_configuration_close(&members);
    return status;
}

/*
 * Only a founder that has not applied any entry begins a Raft log. A founder that has lost its log must not begin
 * another one, because it would lead a second history beside the nodes that have joined since.
 */
static bool may_begin_log(struct raft_node *node)
{
    struct replica *replica = node->replica;
    bool is_unused = node->is_new && replica_is_loaded(replica) && replica->stored_index == 0;
    return replica->identity.is_founder && is_unused && (!replica_in_doubt(replica) || is_alone(replica));
}

/*
 * Guard: libraft stores the first term before the first entry. After a crash between the two, it refuses to begin
 * again. So that term goes before libraft reads it. The new witness has no term yet, so a second crash shows no loss.
 */
static enum walrus_code undo_half_begun_log(struct raft_node *node, struct walrus_error *error)
{
    const char *path = node->replica->files.raft_path;
    if (!may_begin_log(node) || !raft_check_vote(path, &(struct raft_position){.term = 1}))
        return WALRUS_OK;
    int status = raft_files_remove_all(path);
    errno = status;
    return status == 0 ? WALRUS_OK : node_files_failed("empty", "raft", error);
}

/* A later term or a vote shows that the group has run. The node then waits for a leader to send it the log. */
static int begin_log(struct raft_node *node)
{
    int status = stand_alone(node, raft_bootstrap);
    return status == RAFT_CANTBOOTSTRAP ? 0 : status;
}

static int settle_members(struct raft_node *node)
{
    struct replica *replica = node->replica;
    bool has_moved =
        is_alone(replica) && strcmp(replica->identity.roster.members[0].address, replica->config.address) != 0;
    if (may_begin_log(node))
        return begin_log(node);
    int status = recovers(replica) || has_moved ? stand_alone(node, raft_recover) : 0;
    return status == 0 && recovers(replica) && enroll_refound(replica, NULL) != WALRUS_OK ? RAFT_IOERR : status;
}

static int start(struct raft_node *node)
{
    struct replica *replica = node->replica;
    unsigned election_ms = (unsigned)replica->config.election_timeout_ms;
    int status = raft_uv_init(&node->io, &node->loop, replica->files.raft_path, &node->transport.uv);
    node->has_io = status == 0;
    if (status != 0)
        return status;
    raft_uv_set_segment_size(&node->io, replica->space.segment_bytes);
    /* Recovery would discard acknowledged entries after one damaged byte, and let the node vote. */
    raft_uv_set_auto_recovery(&node->io, false);
    raft_uv_set_connect_retry_delay(&node->io, election_ms / HEARTBEATS_PER_ELECTION);
    raft_uv_set_disk_retry(&node->io, 500);
    raft_hooks_install(node);
    node->raft.data = node;
    status = raft_init(&node->raft, &node->io, &node->fsm, replica->config.node_id, replica->config.address);
    node->has_raft = status == 0;
    if (status != 0)
        return status;
    raft_set_election_timeout(&node->raft, election_ms);
    raft_set_heartbeat_timeout(&node->raft, election_ms / HEARTBEATS_PER_ELECTION);
    raft_set_install_snapshot_timeout(&node->raft, 2 * election_ms);
    raft_set_pre_vote(&node->raft, true);
    raft_set_snapshot_threshold(&node->raft, RAFT_ENTRIES_MAX);
    status = settle_members(node);
    return status == 0 ? raft_start(&node->raft) : status;
}

enum walrus_code raft_node_start(struct raft_node *node, struct walrus_error *error)
{
    struct replica *replica = node->replica;
    if (recovers(replica) && !replica_is_loaded(replica))
        return service_fail(error, WALRUS_E_DAMAGED, EBADMSG,
                            "cannot recover: this node's copy of the log is damaged; start it without --recover beside "
                            "another survivor first, or choose that one");
    enum walrus_code code = check_files(node, error);
    if (code == WALRUS_OK)
        code = begin_witness(node, error);
    if (code == WALRUS_OK)
        code = undo_half_begun_log(node, error);
    int status = code == WALRUS_OK ? start(node) : 0;
    node->caution.started_ms = node->caution.led_ms = monotonic_ms();
    if (status == 0)
        return code;
    return service_fail(error, status == RAFT_CORRUPT ? WALRUS_E_DAMAGED : WALRUS_E_IO, EIO,
                        "cannot start Raft in '%s': %s (%s)%s", replica->files.raft_path, raft_strerror(status),
                        node->raft.errmsg[0] != '\0' ? node->raft.errmsg : node->io.errmsg,
                        status == RAFT_CORRUPT ? "; empty the data directory and start the node again" : "");
}
