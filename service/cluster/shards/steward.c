#include "service/cluster/shards/steward.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/remote/router/router.h"
#include "service/cluster/shards/backup_points.h"
#include "service/cluster/shards/duties.h"
#include "service/cluster/shards/lost_shards.h"
#include "service/cluster/shards/restored_part.h"
#include "service/cluster/replica/replica_files.h"

#define BUSY_TICK_MS 100
#define IDLE_TICK_MS 1000
#define PAUSE_MIN_MS 200
#define PAUSE_MAX_MS 30000

enum fate { FATE_RUNNING, FATE_FAILED, FATE_REMOVED, FATE_REPLACED /* by a recovery */ };

struct steward {
    struct cluster_node *node;
    uint64_t id;
    pthread_t thread;
    bool has_thread;
    _Atomic enum fate fate;
    /* The rest is the thread's. */
    uint64_t seen_news;
    struct replica *replica; /* NULL while it is closed */
    uint64_t joining_id;     /* of the group that it is joining; 0: it has its identity */
    uint64_t member_id;      /* of the group whose member it is opening, or 0 */
    bool is_attached;
    bool is_served;
    bool has_skipped_ids;    /* in the restored log that it is preparing */
    uint64_t tried_group_id; /* that the layout had at the start of this turn */
    uint64_t pause_ms;
    enum walrus_code close_code;
    struct walrus_error close_error;
    struct duties duties;
    struct neighbors seeds;
    char log_dir[PATH_MAX];
};

/* ---- opening and closing ---- */

static void on_ended(void *context, const struct walrus_error *error)
{
    struct steward *steward = context;
    struct cluster_node *node = steward->node;
    if (!node_is_sharded(node) && (error != NULL || !node->has_directory))
        node->config.failed(node->config.context, error);
    steward->fate = error != NULL ? FATE_FAILED : FATE_REMOVED;
    node_tell(node);
}

static bool is_cancelled(void *context)
{
    struct steward *steward = context;
    struct cluster_node *node = steward->node;
    struct layout_shard place;
    if (!steward->has_thread)
        return node->config.is_cancelled != NULL && node->config.is_cancelled(node->config.context);
    if (node->stopping || !node_place(node, steward->id, &place))
        return node->stopping;
    if (steward->joining_id != 0)
        return place.group_id != steward->joining_id || !layout_wants(&place, node->config.node_id);
    return steward->member_id != 0 && place.former_id == steward->member_id;
}

static enum walrus_code open_with(struct steward *steward, struct cluster_config *config, struct walrus_error *error)
{
    struct cluster_node *node = steward->node;
    config->failed = on_ended;
    config->is_cancelled = is_cancelled;
    config->context = steward;
    steward->fate = FATE_RUNNING;
    steward->duties = (struct duties){0};
    node->replica_count++;
    enum walrus_code code = replica_open(config, node->port, &steward->replica, error);
    node->replica_count -= code != WALRUS_OK;
    steward->joining_id = steward->member_id = 0;
    return code;
}

/* Without a key, only the nodes of a sharded cluster use the gateway. */
static enum walrus_code lend(struct steward *steward, struct walrus_error *error)
{
    struct cluster_node *node = steward->node;
    struct replica *replica = steward->replica;
    enum walrus_code code = WALRUS_OK;
    if (node_is_sharded(node))
        code = backup_points_offer(replica, error);
    if (code == WALRUS_OK && node_is_sharded(node))
        code = shared_retention_offer(replica, error);
    if (code == WALRUS_OK && !steward->is_served && (node->config.key != NULL || node_is_sharded(node))) {
        code = gateway_add_shard(node->gateway, steward->id, replica->service, replica_for_gateway(replica), error);
        steward->is_served = code == WALRUS_OK;
    }
    if (!steward->is_attached && code == WALRUS_OK) {
        code = router_attach(node->router, steward->id, replica->service, error);
        steward->is_attached = code == WALRUS_OK;
    }
    return code;
}

static void take_back(struct steward *steward)
{
    if (steward->is_served)
        gateway_remove_shard(steward->node->gateway, steward->id);
    if (steward->is_attached)
        router_detach(steward->node->router, steward->id);
    steward->is_attached = steward->is_served = false;
}

static void close_replica(struct steward *steward)
{
    if (steward->replica == NULL)
        return;
    courier_end(&steward->duties.courier);
    shared_retention_end(&steward->duties.retention);
    take_back(steward);
    steward->close_code = service_close(steward->replica->service, &steward->close_error);
    steward->replica = NULL;
    steward->node->replica_count--;
}

enum walrus_code steward_open_first(struct steward *steward, struct walrus_error *error)
{
    struct cluster_config config = steward->node->config;
    int before = say_of_shard(SAY_ONLY_SHARD);
    enum walrus_code code = open_with(steward, &config, error);
    (void)say_of_shard(before);
    return code == WALRUS_OK ? lend(steward, error) : code;
}

enum walrus_code steward_recover(struct steward *steward, struct walrus_error *error)
{
    struct cluster_config config;
    node_configure_replica(steward->node, steward->id, steward->log_dir, &config);
    config.recover_from = steward->node->config.recover_from;
    config.seed_count = 0;
    int before = say_of_shard((int)steward->id);
    enum walrus_code code = open_with(steward, &config, error);
    (void)say_of_shard(before);
    return code;
}

/* Any node may still have the shard, but the wanted ones are the likeliest. */
static void add_seeds(struct steward *steward, const struct layout_shard *place, struct cluster_config *config)
{
    const struct roster *roster = &steward->seeds.roster;
    node_neighbors(steward->node, &steward->seeds);
    for (int wanted = 1; wanted >= 0; wanted--) {
        for (unsigned i = 0; i < roster->count; i++) {
            if (roster->members[i].id != config->node_id && layout_wants(place, roster->members[i].id) == wanted)
                config->seeds[config->seed_count++] = roster->members[i].address;
        }
    }
}

static enum walrus_code set_aside(struct steward *steward, uint64_t group_id, struct walrus_error *error)
{
    say(SAY_WARN,
        "the shard was recovered on another node; this node's old copy stays in .shard-%" PRIu64 ".%016" PRIx64
        " until you delete it",
        steward->id, group_id);
    return replica_files_set_aside(steward->node->dir, steward->id, group_id, error);
}

/* A member without a usable copy stays in here until a peer has healed it. */
static enum walrus_code open_member(struct steward *steward, struct cluster_config *config, uint64_t group_id,
                                    struct walrus_error *error)
{
    struct layout_shard place;
    if (node_place(steward->node, steward->id, &place) && place.former_id == group_id)
        return set_aside(steward, group_id, error);
    steward->member_id = config->order.group_id = group_id;
    add_seeds(steward, &place, config);
    enum walrus_code code = open_with(steward, config, error);
    return code != WALRUS_OK && steward->fate == FATE_REMOVED
               ? replica_files_delete(steward->node->dir, steward->id, error)
               : code;
}

static enum walrus_code refuse_part(const struct steward *steward, enum walrus_code code, struct walrus_error *error)
{
    const struct walrus_error cause = *error;
    return service_fail(error, code, cause.system_errno, "cannot restore shard %" PRIu64 ": %s", steward->id,
                        cause.message);
}

/* Founds the shard: a new one, a missing one on its part of a backup, or an abandoned one on an empty log. */
static enum walrus_code found_if_due(struct steward *steward, struct cluster_config *config,
                                     const struct layout_shard *place, bool is_restored, struct walrus_error *error)
{
    bool is_first = place->wanted_count > 0 && place->wanted[0] == config->node_id;
    config->order.founds = is_first || (place->awaits_restore && is_restored);
    if (!config->order.founds)
        return WALRUS_OK;
    node_copy_rules(steward->node->directory, config);
    if (place->awaits_restore || is_restored) {
        enum walrus_code code =
            restored_part_prepare(steward->node, config, place, is_restored, &steward->has_skipped_ids, error);
        if (code != WALRUS_OK)
            return refuse_part(steward, code, error);
    }
    return open_with(steward, config, error);
}

/* A part of a backup waits, untouched, until the shard has no copy left. */
static enum walrus_code offer_part(struct steward *steward, const struct cluster_config *config,
                                   const struct layout_shard *place, struct walrus_error *error)
{
    struct backup_part part;
    enum walrus_code code = restored_part_check(steward->node, config, place, &part, error);
    if (code == WALRUS_OK)
        code = lost_shards_mark_missing(steward->node, steward->id, error);
    if (code == WALRUS_OK)
        return code;
    const struct walrus_error cause = *error;
    return service_fail(error, code, cause.system_errno,
                        "'%s' holds a log that is no member of the shard, and cannot restore it: %s", steward->log_dir,
                        cause.message);
}

/* Opens the replica if its files or the layout call for that. A member needs no layout, so that it votes at once. */
static enum walrus_code open_if_due(struct steward *steward, struct walrus_error *error)
{
    struct cluster_node *node = steward->node;
    struct cluster_config config;
    struct replica_files files;
    struct layout_shard place;
    replica_files_examine(node->dir, steward->id, &files);
    node_configure_replica(node, steward->id, steward->log_dir, &config);
    config.seed_count = 0;
    if (files.identity.given_up_by != 0)
        return set_aside(steward, files.identity.given_up_by, error);
    if (files.identity.joined)
        return open_member(steward, &config, files.identity.group_id, error);
    if (!node_place(node, steward->id, &place))
        return WALRUS_OK;
    bool wanted = layout_wants(&place, config.node_id);
    bool is_restored = files.has_log && !files.was_member;
    if (files.identity.group_id != 0 && (!wanted || files.identity.group_id != place.group_id))
        return replica_files_delete(node->dir, steward->id, error); /* an unfinished copy */
    if (place.group_id == 0)
        return found_if_due(steward, &config, &place, is_restored, error);
    steward->has_skipped_ids = false;
    if (is_restored)
        return offer_part(steward, &config, &place, error);
    if (files.has_log && !wanted)
        return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                            "'%s' holds a log that is no member of the running shard; move its folder away",
                            steward->log_dir);
    if (!wanted)
        return files.has_folder ? replica_files_delete(node->dir, steward->id, error) : WALRUS_OK;
    steward->joining_id = config.order.group_id = place.group_id;
    add_seeds(steward, &place, &config);
    say(SAY_INFO, "this node gets a copy");
    return open_with(steward, &config, error);
}

/* ---- a replica that the layout does not name ---- */

struct claim {
    uint64_t id;
    struct identity identity;
};

static bool may_claim(const struct layout_shard *place, const struct identity *identity)
{
    return place->group_id == 0 ? identity->is_founder : place->group_id == identity->former_id;
}

static enum walrus_code claim_shard(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct claim *claim = context;
    struct layout_shard *place = &layout->shards[claim->id];
    (void)error;
    if (!may_claim(place, &claim->identity))
        return WALRUS_E_EXISTS;
    if (place->group_id != 0 || place->awaits_restore) {
        place->wanted_count = 1;
        place->wanted[0] = claim->identity.node_id;
    }
    place->former_id = place->group_id;
    place->group_id = claim->identity.group_id;
    place->awaits_restore = false;
    place->backup_id = 0;
    return WALRUS_OK;
}

static void try_claim(struct steward *steward, const struct layout_shard *place, struct claim *claim)
{
    struct walrus_error error;
    bool is_restored = place->awaits_restore && claim->identity.roster.count == 1;
    if (is_restored && restored_part_raise_floor(steward->node, steward->replica, &error) != WALRUS_OK)
        replica_complain(steward->replica, "cannot restore the shard yet: %s", error.message);
    else
        (void)layout_update(steward->node->directory->service, claim_shard, claim, NULL);
}

static bool has_never_served(struct replica *replica)
{
    pthread_mutex_lock(&replica->mutex);
    bool is_alone =
        replica->identity.is_founder && replica->identity.roster.count == 1 && replica->identity.former_id == 0;
    pthread_mutex_unlock(&replica->mutex);
    struct walrus_log_info info;
    struct walrus_undo_info undo;
    return is_alone && service_log_info(replica->service, &info, NULL) == WALRUS_OK && info.topic_count == 0 &&
           service_undo_info(replica->service, &undo, NULL) == WALRUS_OK && undo.deleted_topics == 0;
}

static void tend_stranger(struct steward *steward, const struct layout_shard *place)
{
    struct replica *replica = steward->replica;
    struct claim claim = {.id = steward->id};
    take_back(steward);
    pthread_mutex_lock(&replica->mutex);
    claim.identity = replica->identity;
    pthread_mutex_unlock(&replica->mutex);
    if (may_claim(place, &claim.identity))
        try_claim(steward, place, &claim);
    else if (place->former_id != 0 &&
             (place->former_id == claim.identity.group_id || place->former_id == claim.identity.former_id))
        steward->fate = FATE_REPLACED;
    else if (has_never_served(replica))
        steward->fate = FATE_REMOVED; /* another node has founded the shard first */
    else
        replica_complain(replica,
                         "this node's replica belongs to the Raft group %016" PRIx64
                         ", which the cluster does not use; "
                         "stop the node and move the folder .shard-%" PRIu64 " away",
                         claim.identity.group_id, steward->id);
}

/* ---- each turn ---- */

/* Returns true if something is under way. */
static bool tend(struct steward *steward)
{
    struct cluster_node *node = steward->node;
    struct replica *replica = steward->replica;
    struct layout_shard place;
    struct walrus_error error;
    if (!node_place(node, steward->id, &place))
        return node->has_directory;
    if (place.group_id != replica->group_id) {
        tend_stranger(steward, &place);
        return true;
    }
    if (duties_may_leave(node, replica, &place)) {
        take_back(steward);
        if (duties_leave(node, replica, &place))
            steward->fate = FATE_REMOVED;
        return true;
    }
    /* Until its first command is applied, the replica may have been removed without knowing it. */
    if (outbox_has_begun(replica->outbox) && lend(steward, &error) != WALRUS_OK)
        replica_complain(replica, "%s", error.message);
    return duties_perform(node, replica, &place, &steward->duties) || !steward->is_attached;
}

/* A node that was down during the conversion hears that it has left the first shard before it hears why. */
static bool await_mark(struct steward *steward)
{
    struct cluster_node *node = steward->node;
    uint64_t end_ms = monotonic_ms() + node->config.write_timeout_ms;
    while (!node->is_marked && node->has_directory && monotonic_ms() < end_ms &&
           node_wait(node, &steward->seen_news, BUSY_TICK_MS)) {
    }
    if (!node->is_marked && !node->stopping && steward->fate == FATE_REMOVED)
        node->config.failed(node->config.context, NULL);
    return node->is_marked;
}

static enum walrus_code meet_fate(struct steward *steward, struct walrus_error *error)
{
    const char *dir = steward->node->dir;
    enum fate fate = steward->fate;
    uint64_t group_id = steward->replica->group_id;
    close_replica(steward);
    steward->close_code = WALRUS_OK;
    if (fate == FATE_FAILED)
        return service_fail(error, WALRUS_E_IO, EIO, "this node's replica has stopped");
    if (fate == FATE_REMOVED) {
        say(SAY_INFO, "this node has left the shard, and deletes its copy");
        return replica_files_delete(dir, steward->id, error);
    }
    return set_aside(steward, group_id, error);
}

/* Whether the shard has become missing or got a new Raft group, so that an attempt that has failed may now succeed. */
static bool has_new_group(struct steward *steward)
{
    struct layout_shard place;
    return node_place(steward->node, steward->id, &place) && place.group_id != steward->tried_group_id;
}

static void pause_after(struct steward *steward, const struct walrus_error *error)
{
    steward->pause_ms = steward->pause_ms < PAUSE_MIN_MS ? PAUSE_MIN_MS : 2 * steward->pause_ms;
    steward->pause_ms = steward->pause_ms < PAUSE_MAX_MS ? steward->pause_ms : PAUSE_MAX_MS;
    if (!steward->node->stopping && error->system_errno != EINTR)
        say(SAY_WARN, "%s; this node will try again", error->message);
    uint64_t end_ms = monotonic_ms() + steward->pause_ms;
    for (uint64_t now_ms = monotonic_ms();
         now_ms < end_ms && !has_new_group(steward) && node_wait(steward->node, &steward->seen_news, end_ms - now_ms);)
        now_ms = monotonic_ms();
}

static bool is_wanted(const struct steward *steward)
{
    struct layout_shard place;
    return node_place(steward->node, steward->id, &place) && layout_wants(&place, steward->node->config.node_id);
}

static void *run(void *argument)
{
    struct steward *steward = argument;
    struct cluster_node *node = steward->node;
    bool is_busy = true;
    (void)say_of_shard(steward->id == FIRST_SHARD ? SAY_ONLY_SHARD : (int)steward->id);
    do {
        struct walrus_error error;
        struct layout_shard place;
        enum walrus_code code = WALRUS_OK;
        (void)node_place(node, steward->id, &place);
        steward->tried_group_id = place.group_id;
        if (steward->replica == NULL && !node->stopping)
            code = open_if_due(steward, &error);
        is_busy = steward->replica != NULL ? steward->fate == FATE_RUNNING && tend(steward) : is_wanted(steward);
        if (steward->replica != NULL && steward->fate != FATE_RUNNING && !node->stopping && await_mark(steward)) {
            code = meet_fate(steward, &error);
            is_busy = true;
        }
        if (code != WALRUS_OK) {
            pause_after(steward, &error);
            is_busy = true;
        } else if (steward->is_attached && !is_busy) {
            steward->pause_ms = 0;
        }
    } while (node_wait(node, &steward->seen_news,
                       is_busy                    ? BUSY_TICK_MS
                       : steward->replica != NULL ? IDLE_TICK_MS
                                                  : PAUSE_MAX_MS));
    close_replica(steward); /* here, so that all replicas hand over their leadership at once */
    return NULL;
}

enum walrus_code steward_create(struct cluster_node *node, uint64_t id, struct walrus_error *error)
{
    node->stewards[id] = calloc(1, sizeof *node->stewards[id]);
    if (node->stewards[id] == NULL)
        return service_fail_memory(error, "start a replica");
    node->stewards[id]->node = node;
    node->stewards[id]->id = id;
    return WALRUS_OK;
}

enum walrus_code steward_start(struct steward *steward, struct walrus_error *error)
{
    if (steward->has_thread)
        return WALRUS_OK;
    steward->has_thread = true;
    enum walrus_code code = replica_start_thread(&steward->thread, "walrus-steward", run, steward, error);
    if (code != WALRUS_OK)
        steward->has_thread = false;
    return code;
}

enum walrus_code steward_free(struct steward *steward, struct walrus_error *error)
{
    if (steward == NULL)
        return WALRUS_OK;
    if (steward->has_thread)
        pthread_join(steward->thread, NULL);
    close_replica(steward);
    enum walrus_code code = steward->close_code;
    if (code != WALRUS_OK && error != NULL)
        *error = steward->close_error;
    free(steward);
    return code;
}
