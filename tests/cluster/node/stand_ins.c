/* stand_ins.c - the node's replicas, their helpers, its router and its gateway, and the clock. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/parallel.h"
#include "network/cluster/calls/overview.h"
#include "network/cluster/replica/peer.h"
#include "network/cluster/replica/applier.h"
#include "network/cluster/shards/backup_points.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/directory_requests.h"
#include "network/cluster/shards/reconciler.h"
#include "network/cluster/shards/letter_courier.h"
#include "network/cluster/shards/restored_part.h"
#include "network/cluster/shards/shared_retention.h"
#include "network/remote/router/router.h"
#include "tests/cluster/node/mock_node.h"
#include "tests/support/stand_in.h"

/* A stand-in needs few of its parameters. */
#pragma GCC diagnostic ignored "-Wunused-parameter"

/* NOLINTBEGIN(misc-unused-parameters,readability-non-const-parameter) */

static struct service router;
static struct router_config router_config;

/* NULL for a real log. */
static struct mock_copy *copy_of(const struct service *service)
{
    for (uint64_t id = 0; id <= MOCK_SHARDS; id++) {
        if (service == &mock.copies[id].service)
            return &mock.copies[id];
    }
    return NULL;
}

static enum walrus_code step_of(const char *verb, const struct service *service, struct walrus_error *error)
{
    return mock_step(error, "%s %" PRIu64, verb, copy_of(service)->replica.id);
}

/* ---- time, threads and the disk ---- */

STAND_IN(int, clock_gettime, clockid_t clock, struct timespec *now)
{
    if (!mock_is_running())
        return REAL(clock_gettime)(clock, now);
    *now = timespec_of_ms(mock_now_ms());
    return 0;
}

static uint64_t ms_of(const struct timespec *time)
{
    return (uint64_t)time->tv_sec * 1000 + (uint64_t)time->tv_nsec / 1000000;
}

STAND_IN(int, nanosleep, const struct timespec *duration, struct timespec *rest)
{
    if (!mock_is_running())
        return REAL(nanosleep)(duration, rest);
    mock_wait_until(mock_now_ms() + ms_of(duration));
    return 0;
}

STAND_IN(int, pthread_cond_clockwait, pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock,
         const struct timespec *end)
{
    if (!mock_is_running())
        return REAL(pthread_cond_clockwait)(condition, mutex, clock, end);
    pthread_mutex_unlock(mutex);
    mock_wait_until(ms_of(end));
    pthread_mutex_lock(mutex);
    return ETIMEDOUT;
}

STAND_IN(int, fsync, int fd)
{
    if (!mock_is_running() || mock_step(NULL, "fsync") == WALRUS_OK)
        return 0;
    errno = EIO;
    return -1;
}

static void *do_nothing(void *argument)
{
    return argument;
}

/* The test runs the function itself. The thread is only there to be joined. */
STAND_IN(enum walrus_code, replica_start_thread, pthread_t *thread, const char *name, void *(*run)(void *),
         void *argument, struct walrus_error *error)
{
    enum walrus_code code = mock_step(error, "start %s", name);
    if (code != WALRUS_OK)
        return code;
    mock_add_thread(run, argument);
    assert_int_equal(pthread_create(thread, NULL, do_nothing, NULL), 0);
    return WALRUS_OK;
}

STAND_IN(void, parallel_run, const struct parallel_calls *calls)
{
    for (size_t i = 0; i < calls->count; i++)
        calls->call((char *)calls->items + i * calls->item_bytes);
}

/* ---- replicas ---- */

STAND_IN(enum walrus_code, replica_open, const struct cluster_config *config, struct peer_port *port,
         struct replica **result, struct walrus_error *error)
{
    struct mock_copy *copy = &mock.copies[config->order.is_placed ? config->order.shard_id : FIRST_SHARD];
    assert_false(copy->is_open);
    copy->config = *config;
    enum walrus_code code = step_of("open", &copy->service, error);
    if (code != WALRUS_OK)
        return code;
    if (config->order.founds || config->recover_from != 0) {
        copy->replica.group_id = NEW_GROUP;
        copy->replica.identity.is_founder = true;
        mock_set_members(copy->replica.id, "1");
    }
    if (config->recover_from != 0)
        mock_make_folder(copy->replica.id, &(struct identity){NEW_GROUP, 1, .former_id = config->recover_from});
    copy->is_open = true;
    *result = &copy->replica;
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, service_close, struct service *service, struct walrus_error *error)
{
    struct mock_copy *copy = copy_of(service);
    if (service == &router)
        return router_config.close(router_config.context, error);
    if (copy == NULL)
        return REAL(service_close)(service, error);
    /* Each of these would go on using the freed replica. */
    assert_false(copy->is_served || copy->is_attached || copy->has_courier || copy->has_retention);
    assert_int_equal(copy->borrower_count, 0);
    copy->is_open = false;
    return step_of("close", service, error);
}

STAND_IN(struct replica *, peer_port_borrow, struct peer_port *port, uint64_t shard, struct peer_visit *visit)
{
    visit->fd = -1;
    if (shard > MOCK_SHARDS || !mock.copies[shard].is_open)
        return NULL;
    visit->fd = (int)shard;
    mock.copies[shard].borrower_count++;
    return &mock.copies[shard].replica;
}

STAND_IN(void, peer_port_return, struct peer_port *port, struct peer_visit *visit)
{
    if (visit->fd >= 0)
        mock.copies[visit->fd].borrower_count--;
}

STAND_IN(void, replica_view, struct replica *replica, struct replica_view *view)
{
    *view = replica->view;
    view->level = replica->machine.level;
}

STAND_IN(bool, outbox_has_begun, struct outbox *outbox)
{
    const struct mock_copy *copy = (struct mock_copy *)outbox;
    (void)step_of("has begun", &copy->service, NULL);
    return copy->has_begun;
}

STAND_IN(bool, outbox_is_stalled, struct outbox *outbox)
{
    return ((struct mock_copy *)outbox)->is_stalled;
}

STAND_IN(void, outbox_stop, struct outbox *outbox)
{
    (void)step_of("stop outbox", &((struct mock_copy *)outbox)->service, NULL);
}

STAND_IN(void, outbox_stall, struct outbox *outbox)
{
    ((struct mock_copy *)outbox)->is_stalled = true;
}

STAND_IN(enum walrus_code, replicated_command, struct service *service, enum command_type type, const void *body,
         size_t size, struct walrus_error *error)
{
    const uint8_t *bytes = body;
    const char *step = "close fence";
    if (type == COMMAND_BARRIER)
        return step_of("barrier", service, error);
    if (wire_load64(bytes) == FENCE_CHOOSE)
        step = wire_load64(bytes + 8) != 0 ? "choose directory" : "choose none";
    enum walrus_code code = mock_step(error, "%s", step);
    return code == WALRUS_OK ? fence_command(&copy_of(service)->replica.machine.fence, bytes, size, error) : code;
}

STAND_IN(enum walrus_code, peer_call_leader, struct replica *replica, const char *address, const struct peer_call *call,
         struct walrus_error *error)
{
    if (call->operation == CALL_MOVE)
        return mock_step(error, "move %" PRIu64 " to %s", call->arguments[0], call->address);
    return mock_step(error, "remove %" PRIu64 " from %" PRIu64, call->arguments[0], replica->id);
}

STAND_IN(enum walrus_code, service_request, struct service *service, const char *name,
         const struct walrus_slice *argument, struct service_reply *reply, struct walrus_error *error)
{
    return step_of(name, service, error);
}

STAND_IN(enum walrus_code, service_log_info, struct service *service, struct walrus_log_info *info,
         struct walrus_error *error)
{
    *info = (struct walrus_log_info){0};
    enum walrus_code code = step_of("count topics", service, error);
    if (code == WALRUS_OK)
        info->topic_count = copy_of(service)->topic_count;
    return code;
}

STAND_IN(enum walrus_code, service_log_info_with, struct service *service, struct walrus_log_info *info,
         enum read_mode mode, struct walrus_error *error)
{
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, service_undo_info, struct service *service, struct walrus_undo_info *info,
         struct walrus_error *error)
{
    *info = (struct walrus_undo_info){.deleted_topics = copy_of(service)->deleted_count};
    return step_of("count deleted", service, error);
}

STAND_IN(enum walrus_code, service_space_info, struct service *service, struct service_space *space,
         struct walrus_error *error)
{
    *space = (struct service_space){};
    return step_of("ask for the total", service, error);
}

STAND_IN(void, points_use_log, struct points *points)
{
    if (points != NULL)
        REAL(points_use_log)(points);
}

STAND_IN(void, points_leave_log, struct points *points)
{
    if (points != NULL)
        REAL(points_leave_log)(points);
}

STAND_IN(void, applier_save, struct applier *applier, uint64_t index)
{
    (void)mock_step(NULL, "save image");
}

STAND_IN(enum walrus_code, overview_commit_level, struct replica *replica, uint64_t level, struct walrus_error *error)
{
    replica->machine.level = level;
    return step_of("commit level", replica->service, error);
}

STAND_IN(enum walrus_code, overview_upgrade, struct replica *replica, uint64_t wanted, struct level_change *change,
         struct walrus_error *error)
{
    *change = (struct level_change){replica->machine.level, wanted};
    return step_of("upgrade", replica->service, error);
}

/* ---- the directory ---- */

STAND_IN(enum walrus_code, layout_read, struct service *directory, enum read_mode mode, struct layout *layout,
         struct walrus_error *error)
{
    if (copy_of(directory) == NULL)
        return REAL(layout_read)(directory, mode, layout, error);
    enum walrus_code code = mock_step(error, "read layout");
    *layout = mode != READ_FRESH && mock.stale_layout.version != 0 ? mock.stale_layout : mock.layout;
    return code;
}

STAND_IN(enum walrus_code, layout_update, struct service *directory, layout_editor *edit, void *context,
         struct walrus_error *error)
{
    static struct layout edited;
    if (copy_of(directory) == NULL)
        return REAL(layout_update)(directory, edit, context, error);
    enum walrus_code code = mock_step(error, "update layout");
    edited = mock.layout;
    if (code == WALRUS_OK)
        code = edit(&edited, context, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_EXISTS ? WALRUS_OK : code;
    edited.version = mock.layout.version + 1;
    mock.layout = edited;
    if (mock.node->layout_is_current)
        mock_publish_layout();
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, directory_find, struct service *directory, const char *unit, bool is_current,
         struct assignment *assignment, struct walrus_error *error)
{
    enum walrus_code code = mock_step(error, "find name");
    if (code != WALRUS_OK)
        return code;
    return mock.is_converted && is_current ? WALRUS_E_NOT_FOUND : WALRUS_E_WOULD_BLOCK;
}

STAND_IN(enum walrus_code, service_namespace_create, struct service *service, const char *name,
         const struct walrus_attributes *attributes, struct walrus_error *error)
{
    return mock_step(error, "create %s", name);
}

STAND_IN(enum walrus_code, service_lookup_with, struct service *service, const char *name, struct walrus_node *node,
         enum read_mode mode, struct walrus_error *error)
{
    char creation[80];
    if (copy_of(service) == NULL)
        return REAL(service_lookup_with)(service, name, node, mode, error);
    enum walrus_code code = mock_step(error, "look up");
    (void)snprintf(creation, sizeof creation, "create %s", name);
    if (mock_count(creation) == 0 || (mock.lacks_notes && mode != READ_FRESH))
        return code != WALRUS_OK ? code : WALRUS_E_NOT_FOUND;
    return code;
}

/* ---- the helpers of a shard ---- */

STAND_IN(enum walrus_code, reconciler_copy_settings, struct service *from, struct service *to,
         struct walrus_error *error)
{
    return step_of("copy settings to", to, error);
}

STAND_IN(enum walrus_code, reconciler_copy_missing_groups, struct service *from, struct service *to,
         struct walrus_error *error)
{
    return step_of("copy groups to", to, error);
}

STAND_IN(enum walrus_code, reconciler_copy_revocations, struct replica *from, struct replica *to,
         struct walrus_error *error)
{
    return step_of("copy revocations to", to->service, error);
}

STAND_IN(enum walrus_code, reconciler_check_names, struct cluster_node *node, struct replica *replica, bool converts,
         uint64_t *old_ticket, struct walrus_error *error)
{
    (void)mock_step(NULL, "old ticket %" PRIu64, (*old_ticket)++);
    return mock_step(error, converts ? "convert names" : "check names");
}

STAND_IN(enum walrus_code, backup_part_check, const char *folder, uint64_t shard, struct backup_part *part,
         struct walrus_error *error)
{
    return mock_is_running() && mock.has_sound_backup ? WALRUS_OK : REAL(backup_part_check)(folder, shard, part, error);
}

STAND_IN(enum walrus_code, restored_part_check, struct cluster_node *node, const struct cluster_config *config,
         const struct layout_shard *place, struct backup_part *part, struct walrus_error *error)
{
    return mock_step(error, "check part");
}

STAND_IN(enum walrus_code, restored_part_prepare, struct cluster_node *node, const struct cluster_config *config,
         const struct layout_shard *place, bool has_log, bool *has_skipped_ids, struct walrus_error *error)
{
    if (!*has_skipped_ids)
        (void)mock_step(NULL, "skip ids");
    *has_skipped_ids = true;
    return mock_step(error, has_log ? "prepare part" : "prepare empty log");
}

STAND_IN(enum walrus_code, restored_part_raise_floor, struct cluster_node *node, struct replica *replica,
         struct walrus_error *error)
{
    return mock_step(error, "raise floor");
}

STAND_IN(enum walrus_code, restored_part_skip_ids, struct cluster_node *node, struct replica *replica,
         struct walrus_error *error)
{
    return mock_step(error, "skip ids");
}

STAND_IN(void, courier_send, struct cluster_node *node, struct replica *replica, struct courier **courier)
{
    *courier = (struct courier *)copy_of(replica->service);
    copy_of(replica->service)->has_courier = true;
    (void)mock_step(NULL, "send letters");
}

STAND_IN(void, courier_end, struct courier **courier)
{
    if (*courier != NULL)
        ((struct mock_copy *)*courier)->has_courier = false;
    *courier = NULL;
}

STAND_IN(void, shared_retention_tend, struct cluster_node *node, struct replica *replica,
         struct shared_retention *retention)
{
    retention->replica = replica;
    copy_of(replica->service)->has_retention = true;
    (void)mock_step(NULL, "tend retention");
}

STAND_IN(void, shared_retention_end, struct shared_retention *retention)
{
    if (retention->replica != NULL)
        copy_of(retention->replica->service)->has_retention = false;
}

/* ---- offers ---- */

STAND_IN(enum walrus_code, service_offer, struct service *service, const struct service_offer *offer,
         struct walrus_error *error)
{
    if (!mock_is_running())
        return REAL(service_offer)(service, offer, error);
    mock_add_offer(offer);
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, service_listen, struct service *service, unsigned classes, service_applied *applied,
         void *context, struct walrus_error *error)
{
    /* A new layout also arrives in a peer's image. */
    assert_true((classes & CHANGE_APPEND) != 0 && (classes & CHANGE_RELOAD) != 0);
    return step_of("listen", service, error);
}

STAND_IN(enum walrus_code, directory_offer, struct cluster_node *node, struct service *directory,
         struct walrus_error *error)
{
    return mock_step(error, "offer directory");
}

STAND_IN(enum walrus_code, backup_points_offer, struct replica *replica, struct walrus_error *error)
{
    return step_of("offer points", replica->service, error);
}

STAND_IN(enum walrus_code, backup_points_revoke_again, struct replica *directory, const char *dir,
         struct walrus_error *error)
{
    return mock_step(error, "revoke again");
}

STAND_IN(enum walrus_code, shared_retention_offer, struct replica *replica, struct walrus_error *error)
{
    return step_of("offer retention", replica->service, error);
}

/* ---- the router, the gateway and the port ---- */

STAND_IN(enum walrus_code, router_open, const struct router_config *config, struct service **result,
         struct walrus_error *error)
{
    router_config = *config;
    *result = &router;
    return WALRUS_OK;
}

STAND_IN(enum walrus_code, router_attach, struct service *service, uint64_t shard, struct service *local,
         struct walrus_error *error)
{
    enum walrus_code code = step_of("attach", local, error);
    mock.copies[shard].is_attached = code == WALRUS_OK;
    return code;
}

STAND_IN(void, router_detach, struct service *service, uint64_t shard)
{
    /* The router's client could connect to this very copy. */
    assert_false(mock.copies[shard].is_served);
    mock.copies[shard].is_attached = false;
}

STAND_IN(enum walrus_code, router_hand_over, struct service *service, uint64_t shard, struct walrus_error *error)
{
    assert_false(mock.copies[shard].is_served);
    enum walrus_code code = mock_step(error, "hand over %" PRIu64, shard);
    mock.copies[shard].is_attached = code != WALRUS_OK;
    return code;
}

STAND_IN(enum walrus_code, gateway_start, const struct gateway_config *config, struct gateway **gateway,
         struct walrus_error *error)
{
    return mock_step(error, config->lacks_key ? "start gateway without key" : "start gateway");
}

STAND_IN(enum walrus_code, gateway_add_shard, struct gateway *gateway, uint64_t id, struct service *service,
         struct gateway_cluster cluster, struct walrus_error *error)
{
    enum walrus_code code = step_of("serve", service, error);
    mock.copies[id].is_served = code == WALRUS_OK;
    return code;
}

STAND_IN(void, gateway_remove_shard, struct gateway *gateway, uint64_t id)
{
    mock.copies[id].is_served = false;
}

STAND_IN(enum walrus_code, peer_port_start, const struct cluster_config *config, const struct peer_guests *guests,
         struct peer_port **port, struct walrus_error *error)
{
    return WALRUS_OK;
}

/* NOLINTEND(misc-unused-parameters,readability-non-const-parameter) */
