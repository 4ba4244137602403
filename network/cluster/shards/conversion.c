#include "network/cluster/shards/conversion.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/placement/backup_part.h"
#include "network/remote/router/router.h"
#include "network/cluster/shards/backup_points.h"
#include "network/cluster/shards/directory_requests.h"
#include "network/cluster/shards/folder_aside.h"
#include "network/cluster/replica/peer.h"
#include "network/cluster/replica/replica_files.h"

#define AWAIT_STEP_MS 10

/* ---- the directory's replica ---- */

static void on_ended(void *context, const struct walrus_error *error)
{
    struct cluster_node *node = context;
    node->has_left_directory = error == NULL;
    if (!node->is_marked && !node->resumes_directory)
        return;
    /* Without the directory, the node's other replicas cannot tell whether they still count. */
    if (error != NULL) {
        node->stopping = true;
        node_tell(node);
    }
    node->config.failed(node->config.context, error);
}

static uint64_t chosen_directory(struct cluster_node *node)
{
    struct peer_visit visit;
    struct replica *first = peer_port_borrow(node->port, FIRST_SHARD, &visit);
    uint64_t id = first != NULL ? first->machine.fence.directory_id : 0;
    peer_port_return(node->port, &visit);
    return id;
}

/* Until the first shard is current, it may only be replaying an earlier choice. */
static bool has_chosen_another(struct cluster_node *node, uint64_t directory_id)
{
    struct peer_visit visit;
    struct replica *first = peer_port_borrow(node->port, FIRST_SHARD, &visit);
    bool has = first != NULL && outbox_has_begun(first->outbox) && first->machine.fence.directory_id != directory_id;
    peer_port_return(node->port, &visit);
    return has;
}

static bool is_cancelled(void *context)
{
    struct cluster_node *node = context;
    if (node->joining_directory != 0 &&
        (node->conversion_waiters > 0 || has_chosen_another(node, node->joining_directory)))
        return true;
    return node->stopping || (node->config.is_cancelled != NULL && node->config.is_cancelled(node->config.context));
}

static void hear_layout(const struct mutation *mutation, void *context)
{
    struct cluster_node *node = context;
    (void)mutation;
    node->has_new_layout = true;
    node_wake_manager(node);
}

static enum walrus_code open_directory(struct cluster_node *node, struct cluster_config *config,
                                       struct walrus_error *error)
{
    node->has_left_directory = false;
    config->failed = on_ended;
    config->is_cancelled = is_cancelled;
    config->context = node;
    int before = say_of_shard(DIRECTORY_SHARD);
    enum walrus_code code = replica_open(config, node->port, &node->directory, error);
    (void)say_of_shard(before);
    node->joining_directory = 0;
    if (code != WALRUS_OK)
        return code;
    node->has_directory = true;
    node->replica_count++;
    code = service_listen(node->directory->service, CHANGE_APPEND | CHANGE_RELOAD, hear_layout, node, error);
    if (code == WALRUS_OK)
        code = directory_offer(node, node->directory->service, error);
    if (code == WALRUS_OK)
        code = backup_points_offer(node->directory, error);
    if (code == WALRUS_OK)
        code = backup_points_revoke_again(node->directory, node->dir, error);
    if (code != WALRUS_OK)
        conversion_close_directory(node);
    return code;
}

void conversion_close_directory(struct cluster_node *node)
{
    if (node->directory == NULL)
        return;
    gateway_remove_shard(node->gateway, DIRECTORY_SHARD);
    router_detach(node->router, DIRECTORY_SHARD);
    (void)service_close(node->directory->service, NULL);
    node->directory = NULL;
    node->replica_count--;
}

static enum walrus_code put_to_use(struct cluster_node *node, struct walrus_error *error)
{
    struct replica *directory = node->directory;
    node->is_marked = true;
    say_shards_exist();
    node->has_new_layout = true;
    enum walrus_code code =
        gateway_add_shard(node->gateway, DIRECTORY_SHARD, directory->service, replica_for_gateway(directory), error);
    if (code == WALRUS_OK)
        code = router_attach(node->router, DIRECTORY_SHARD, directory->service, error);
    node_tell(node);
    return code;
}

enum walrus_code conversion_resume(struct cluster_node *node, struct walrus_error *error)
{
    struct cluster_config config;
    struct replica_files files;
    replica_files_examine(node->dir, DIRECTORY_SHARD, &files);
    node_configure_replica(node, DIRECTORY_SHARD, node->directory_log, &config);
    config.order.founds = files.has_log && !files.was_member; /* a restored backup */
    if (config.order.founds && node->config.must_join)
        return service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY,
                            "cannot join a cluster: '%s' holds a backup of shard 0, which only the first node of a "
                            "restored cluster may have",
                            node->dir);
    struct backup_part part;
    if (config.order.founds && backup_part_check(node->directory_log, DIRECTORY_SHARD, &part, error) != WALRUS_OK)
        return error->code;
    if (files.identity.group_id != 0 && files.identity.group_id == node->config.recover_from)
        config.recover_from = node->config.recover_from;
    config.segment_entries = config.order.founds ? node->config.segment_entries : 0;
    node->resumes_directory = true;
    enum walrus_code code = open_directory(node, &config, error);
    return code == WALRUS_OK ? put_to_use(node, error) : code;
}

enum directory_stage { DIRECTORY_UNKNOWN, DIRECTORY_BEGUN, DIRECTORY_READY };

/* DIRECTORY_UNKNOWN unless the node's directory runs, and its layout is that of the first shard's cluster. */
static enum directory_stage find_stage(const struct cluster_node *node, const struct replica *first)
{
    enum directory_stage stage = DIRECTORY_UNKNOWN;
    struct layout *layout = node->directory != NULL ? malloc(sizeof *layout) : NULL;
    if (layout != NULL && layout_read(node->directory->service, READ_STALE, layout, NULL) == WALRUS_OK &&
        layout->cluster_id == first->group_id)
        stage = layout->is_ready ? DIRECTORY_READY : DIRECTORY_BEGUN;
    free(layout);
    return stage;
}

/* A log that the node cannot recognize may be another cluster's directory, or a part of a backup, so it is kept. */
static enum walrus_code discard_directory(struct cluster_node *node, const struct replica *first,
                                          struct walrus_error *error)
{
    const bool is_own = find_stage(node, first) == DIRECTORY_BEGUN;
    struct replica_files files;
    /* Once the node is marked, its directory is the cluster's, and has the map of all names. */
    INVARIANT(!node->is_marked);
    conversion_close_directory(node);
    node->has_directory = false;
    replica_files_examine(node->dir, DIRECTORY_SHARD, &files);
    if (!files.has_folder)
        return WALRUS_OK;
    if (is_own || (!files.has_log && !files.is_unreadable))
        return replica_files_delete(node->dir, DIRECTORY_SHARD, error);
    return folder_set_aside(node->dir, DIRECTORY_SHARD, files.identity.group_id,
                            "the folder .shard-0 holds a shard directory that this cluster does not use; it", error);
}

static enum walrus_code send_fence(struct replica *first, enum fence_verb verb, uint64_t directory_id,
                                   struct walrus_error *error)
{
    uint8_t body[16];
    wire_store64(body, verb);
    wire_store64(body + 8, directory_id);
    return replicated_command(first->service, COMMAND_FENCE, body, sizeof body, error);
}

/* ---- steps 2 and 3 ---- */

static bool has_member(struct replica *replica, uint64_t id)
{
    struct replica_view view;
    replica_view(replica, &view);
    return view_member(&view, id) != NULL;
}

/* A node that was removed without hearing of it would return to the cluster through the directory. */
static enum walrus_code check_membership(struct replica *first, struct walrus_error *error)
{
    enum walrus_code code = replicated_command(first->service, COMMAND_BARRIER, NULL, 0, error);
    if (code == WALRUS_OK && !has_member(first, first->config.node_id))
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "this node is no member of the cluster");
    return code;
}

/* Behind the fence, the directory may have been recovered under another id. */
static enum walrus_code join_directory(struct cluster_node *node, struct replica *first,
                                       const struct identity *identity, struct walrus_error *error)
{
    struct cluster_config config;
    const bool is_member = identity->joined;
    enum walrus_code code = !is_member && first->machine.fence.floor == 0 ? check_membership(first, error) : WALRUS_OK;
    const uint64_t chosen = first->machine.fence.directory_id;
    const bool is_fenced = first->machine.fence.floor != 0;
    /* A new request may have withdrawn the choice during the barrier. A join without an id could not be cancelled. */
    if (code != WALRUS_OK || (!is_member && !is_fenced && chosen == 0))
        return code;
    node_configure_replica(node, DIRECTORY_SHARD, node->directory_log, &config);
    node_neighbors(node, &node->directory_seeds);
    if (!is_member && !is_fenced)
        node->joining_directory = config.order.group_id = chosen;
    /* A copy from an earlier run may wait for a peer's state too, which never comes if the others have discarded it. */
    if (identity->group_id != 0 && !is_fenced)
        node->joining_directory = identity->group_id;
    for (unsigned i = 0; !is_member && i < node->directory_seeds.roster.count && config.seed_count < CLUSTER_SEEDS_MAX;
         i++) {
        if (node->directory_seeds.roster.members[i].id != config.node_id)
            config.seeds[config.seed_count++] = node->directory_seeds.roster.members[i].address;
    }
    return open_directory(node, &config, error);
}

static bool has_all_members(struct replica *directory, struct replica *first)
{
    struct replica_view members;
    struct replica_view voters;
    replica_view(first, &members);
    replica_view(directory, &voters);
    bool has_all = voters.membership_settled && members.member_count > 0;
    for (unsigned i = 0; i < members.member_count; i++) {
        const struct member *voter = view_member(&voters, members.members[i].id);
        has_all &= voter != NULL && voter->is_voter;
    }
    return has_all;
}

/* A member of the directory that the first shard lacks, or 0. */
static uint64_t find_removed(const struct replica_view *directory, struct replica *first)
{
    for (unsigned i = 0; i < directory->member_count; i++) {
        if (!has_member(first, directory->members[i].id))
            return directory->members[i].id;
    }
    return 0;
}

/*
 * Until the fence closes, the first shard says who is in the cluster, so a node that has left it must leave the
 * directory first. Each node joins the first shard before the directory. So after a barrier, this node's copy of that
 * shard lacks only those of `members` that were removed.
 */
static enum walrus_code close_fence(struct replica *directory, struct replica *first, struct walrus_error *error)
{
    struct replica_view members;
    replica_view(directory, &members);
    enum walrus_code code = replicated_command(first->service, COMMAND_BARRIER, NULL, 0, error);
    if (code != WALRUS_OK || first->machine.fence.floor != 0)
        return code;
    const struct peer_call removal = {CALL_REMOVE, {find_removed(&members, first)}};
    if (removal.arguments[0] != 0)
        return peer_call_leader(directory, directory->config.address, &removal, error);
    return send_fence(first, FENCE_CLOSE, directory->group_id, error);
}

static enum walrus_code advance(struct cluster_node *node, struct replica *first, struct walrus_error *error)
{
    struct replica_files files = {0};
    /* In this order, so that the id is at least as new as this run of the node. */
    bool is_current = outbox_has_begun(first->outbox);
    uint64_t chosen = first->machine.fence.directory_id;
    bool is_fenced = first->machine.fence.floor != 0;
    enum walrus_code code = WALRUS_OK;
    if (node->directory == NULL && (chosen != 0 || node->has_directory))
        replica_files_examine(node->dir, DIRECTORY_SHARD, &files);
    uint64_t own = node->directory != NULL ? node->directory->group_id : files.identity.group_id;
    bool is_unfinished = files.has_log && !files.was_member;
    /* The node was removed from the cluster, and the first shard's runner stops it. */
    if (node->has_left_directory && replica_has_failed(first))
        return WALRUS_OK;
    /* A replica that has failed is opened again in the next step. */
    if (node->directory != NULL && replica_has_failed(node->directory)) {
        conversion_close_directory(node);
        return WALRUS_OK;
    }
    /*
     * A later request has chosen another directory. This node's has no names yet, because the fence is still open.
     * Until the first shard is current, it may only be replaying an earlier choice, so that is no reason to delete.
     */
    bool is_replaced = is_current && !is_fenced && own != 0 && own != chosen;
    if (is_unfinished || is_replaced)
        return discard_directory(node, first, error);
    if (node->directory == NULL && (own != 0 || (chosen != 0 && is_current) || is_fenced))
        code = join_directory(node, first, &files.identity, error);
    if (code != WALRUS_OK || node->directory == NULL)
        return code;
    if (!is_fenced && own == chosen && replica_leads(node->directory) && has_all_members(node->directory, first))
        return close_fence(node->directory, first, error);
    if (!is_fenced && find_stage(node, first) != DIRECTORY_READY)
        return WALRUS_OK;
    code = replica_files_mark(node->dir, error);
    return code == WALRUS_OK ? put_to_use(node, error) : code;
}

void conversion_step(struct cluster_node *node)
{
    struct walrus_error error;
    struct peer_visit visit;
    pthread_mutex_lock(&node->conversion_mutex);
    struct replica *first = peer_port_borrow(node->port, FIRST_SHARD, &visit);
    enum walrus_code code = first != NULL && !node->is_marked ? advance(node, first, &error) : WALRUS_OK;
    if (code != WALRUS_OK && !node->stopping && !node->is_marked)
        replica_complain(first, "the conversion to shards is waiting: %s", error.message);
    peer_port_return(node->port, &visit);
    pthread_mutex_unlock(&node->conversion_mutex);
}

/* ---- changes of members meanwhile ---- */

bool conversion_has_begun(struct cluster_node *node)
{
    return node->is_marked || chosen_directory(node) != 0;
}

enum walrus_code conversion_catch_up(struct cluster_node *node, struct walrus_error *error)
{
    struct peer_visit visit;
    struct replica *first = peer_port_borrow(node->port, FIRST_SHARD, &visit);
    enum walrus_code code = first != NULL && !node->is_marked
                                ? replicated_command(first->service, COMMAND_BARRIER, NULL, 0, error)
                                : WALRUS_OK;
    peer_port_return(node->port, &visit);
    return code;
}

static bool runs_chosen_directory(struct cluster_node *node)
{
    struct peer_visit visit;
    const uint64_t chosen = chosen_directory(node);
    struct replica *directory = peer_port_borrow(node->port, DIRECTORY_SHARD, &visit);
    const bool runs = directory != NULL && directory->group_id == chosen && outbox_has_begun(directory->outbox);
    peer_port_return(node->port, &visit);
    return runs;
}

bool conversion_await_directory(struct cluster_node *node)
{
    const uint64_t end_ms = monotonic_ms() + node->config.write_timeout_ms;
    /* Behind the fence, shards may have copies on any node, and only a marked node knows them. */
    while (!node->is_marked && (node_is_sharded(node) || !runs_chosen_directory(node))) {
        if (node->stopping || monotonic_ms() >= end_ms)
            return false;
        sleep_ms(AWAIT_STEP_MS);
    }
    return true;
}

/* ---- step 1 ---- */

struct wish {
    struct cluster_node *node;
    struct replica *first;
    unsigned shard_count;
    unsigned copies;
};

static enum walrus_code make_layout(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct wish *wish = context;
    (void)error;
    *layout = (struct layout){.directory_id = wish->node->directory->group_id,
                              .cluster_id = wish->first->group_id,
                              .copies = wish->copies,
                              .shard_count = wish->shard_count};
    layout->shards[FIRST_SHARD] = (struct layout_shard){.group_id = wish->first->group_id, .takes_names = true};
    return WALRUS_OK;
}

/* WALRUS_E_BUSY once shards may exist. */
static enum walrus_code change_wish(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct wish *wish = context;
    if (layout->is_ready)
        return service_fail(error, WALRUS_E_BUSY, EBUSY, "the cluster has shards already");
    layout->shard_count = wish->shard_count;
    layout->copies = wish->copies;
    return WALRUS_OK;
}

static enum walrus_code check_members(struct cluster_node *node, struct walrus_error *error)
{
    struct neighbors neighbors;
    node_neighbors(node, &neighbors);
    for (unsigned i = 0; i < neighbors.roster.count; i++) {
        if (!neighbors.answers[i])
            return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                                "cannot add shards: node %" PRIu64 " does not answer; start it or remove it",
                                neighbors.roster.members[i].id);
    }
    return WALRUS_OK;
}

static enum walrus_code check_no_total(struct replica *first, struct walrus_error *error)
{
    struct service_space space;
    const enum walrus_code code = service_space_info(first->service, &space, error);
    if (code != WALRUS_OK || space.budget_bytes == 0)
        return code;
    return service_fail(
        error, WALRUS_E_INVALID, EINVAL,
        "a cluster with shards cannot have a total for the whole log; take total:SIZE out of the option "
        "retention, and set it on directories");
}

static enum walrus_code begin_locked(struct cluster_node *node, struct wish *wish, struct walrus_error *error)
{
    struct cluster_config config;
    enum walrus_code code = replicated_command(wish->first->service, COMMAND_BARRIER, NULL, 0, error);
    if (code == WALRUS_OK && wish->first->machine.fence.floor == 0)
        code = check_members(node, error);
    if (code == WALRUS_OK && wish->first->machine.fence.floor == 0)
        code = check_no_total(wish->first, error);
    /* A conversion that is under way goes on, unless its directory has no majority. */
    if (code == WALRUS_OK && node->directory != NULL &&
        node->directory->group_id == wish->first->machine.fence.directory_id) {
        enum walrus_code changed = layout_update(node->directory->service, change_wish, wish, error);
        if (changed == WALRUS_OK || changed == WALRUS_E_BUSY)
            return changed == WALRUS_OK ? changed : WALRUS_E_EXISTS;
    }
    /* No fence can close for an earlier directory after this. */
    if (code == WALRUS_OK)
        code = send_fence(wish->first, FENCE_CHOOSE, 0, error);
    if (code == WALRUS_OK)
        code = discard_directory(node, wish->first, error);
    if (code != WALRUS_OK)
        return code;
    node_configure_replica(node, DIRECTORY_SHARD, node->directory_log, &config);
    node_copy_rules(wish->first, &config);
    config.order.founds = true;
    config.seed_count = 0;
    code = open_directory(node, &config, error);
    if (code == WALRUS_OK)
        code = layout_update(node->directory->service, make_layout, wish, error);
    return code == WALRUS_OK ? send_fence(wish->first, FENCE_CHOOSE, node->directory->group_id, error) : code;
}

enum walrus_code conversion_begin(struct cluster_node *node, unsigned shard_count, unsigned copies,
                                  struct walrus_error *error)
{
    struct peer_visit visit;
    node->conversion_waiters++;
    pthread_mutex_lock(&node->conversion_mutex);
    node->conversion_waiters--;
    struct wish wish = {node, peer_port_borrow(node->port, FIRST_SHARD, &visit), shard_count, copies};
    enum walrus_code code = wish.first != NULL && !node->is_marked
                                ? begin_locked(node, &wish, error)
                                : service_fail(error, WALRUS_E_EXISTS, EEXIST, "the cluster has shards already");
    peer_port_return(node->port, &visit);
    pthread_mutex_unlock(&node->conversion_mutex);
    node_wake_manager(node);
    return code;
}
