/*
 * served_shard.c - the sessions of one shard of the gateway.
 *
 * Each shard has its own thread, so one without a majority delays no other. The thread drives session_upkeep.h.
 */
#include "network/remote/gateway/gateway_state.h"

#include <stdlib.h>

#include <walrus/walrus_broker.h>

#include "service/base/clock.h"
#include "service/base/random_id.h"
#include "service/base/say.h"
#include "service/core/holders.h"
#include "network/remote/gateway/session_file.h"
#include "network/remote/gateway/session_upkeep.h"
#include "network/remote/protocol/revocations.h"

enum walrus_code served_shard_command(struct served_shard *shard, const struct session_command *command,
                                      struct walrus_error *error)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    struct buffer bytes = {0};
    if (shard->session_file != NULL)
        return session_file_command(shard->session_file, command, error);
    session_command_encode(command, &bytes);
    enum walrus_code code =
        bytes.failed ? service_fail_memory(error, "send a command") : cluster->send(cluster->context, &bytes, error);
    buffer_free(&bytes);
    return code;
}

struct gateway_names served_shard_names(const struct served_shard *shard)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    struct gateway_names names = {0};
    if (shard->session_file != NULL && shard->service->log != NULL)
        names = (struct gateway_names){.log = walrus_log_id(shard->service->log), .history = shard->run};
    else if (cluster->names != NULL)
        names = cluster->names(cluster->context);
    if (shard->id != GATEWAY_FIRST_SHARD)
        names.log = names.cluster = 0;
    return names;
}

struct gateway_generation served_shard_generation(const struct served_shard *shard)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    return cluster->generation != NULL ? cluster->generation(cluster->context) : (struct gateway_generation){0};
}

/* A stalled disk can hold up the thread that updates the standing, so this asks the replica itself. */
const char *served_shard_obstacle(const struct served_shard *shard)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    if (cluster->gives_way != NULL && cluster->gives_way(cluster->context))
        return "this node's disk has stalled";
    return shard->standing == NODE_CUT_OFF ? "this node cannot reach a majority" : NULL;
}

uint64_t served_shard_history(const struct served_shard *shard)
{
    return shard->cluster.history != NULL ? shard->cluster.history(shard->cluster.context) : 0;
}

/* ---- addresses ---- */

static void copy_address(uint64_t node, const char *address, void *context)
{
    wire_put_number(context, node);
    row_put_text(context, address);
}

void served_shard_put_addresses(struct served_shard *shard, struct buffer *to)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    struct buffer all = {0};
    if (shard->session_file == NULL)
        sessions_list_addresses(shard->sessions, copy_address, &all);
    for (struct wire_reader from = {.at = all.bytes, .left = all.length}; from.left > 0 && !from.failed;) {
        uint64_t node = wire_number(&from);
        const char *address = row_get_text(&from);
        if (!from.failed && cluster->is_member(cluster->context, node))
            row_put_text(to, address);
    }
    buffer_free(&all);
}

/* ---- upkeep ---- */

static void report_heard(struct served_shard *shard)
{
    struct buffer ids = {0};
    struct walrus_error error;
    pthread_mutex_lock(&shard->mutex);
    for (struct remote_client *client = shard->clients; client != NULL; client = client->next) {
        if (client->session != 0 && atomic_exchange(&client->is_heard, false))
            wire_put_number(&ids, client->session);
    }
    pthread_mutex_unlock(&shard->mutex);
    if (ids.length > 0)
        (void)served_shard_command(shard, &(struct session_command){SESSION_TOUCH, .ids = {ids.bytes, ids.length}},
                                   &error);
    buffer_free(&ids);
}

static enum node_standing update_standing(struct served_shard *shard)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    enum node_standing standing = shard->session_file != NULL ? NODE_LEADING : cluster->standing(cluster->context);
    shard->standing = standing;
    return standing;
}

/* A silent client keeps its cursor handles only while nobody needs them closed. Only the leader's notes count. */
static void end_obstacles(struct served_shard *shard)
{
    struct buffer ids = {0};
    struct session_command end;
    holders_take_obstacles(shard->service->holders, &ids);
    for (struct wire_reader from = {ids.bytes, ids.length}; from.left > 0 && shard->standing == NODE_LEADING;) {
        if (sessions_end_if_silent(shard->sessions, wire_number(&from), shard->gateway->config.claim_timeout_ms, &end))
            (void)served_shard_command(shard, &end, &(struct walrus_error){0});
    }
    buffer_free(&ids);
}

static struct session_event carry_out(struct served_shard *shard, const struct session_action *action)
{
    struct session_event event = {.done = action->kind};
    struct walrus_error error;
    if (action->kind == SESSIONS_CATCH_UP) {
        event.code = service_barrier(shard->service, BARRIER_STRICT, &error);
        shard->was_current = event.code == WALRUS_OK;
    } else if (action->kind == SESSIONS_REPORT_HEARD) {
        report_heard(shard);
    } else if (action->kind == SESSIONS_END_OBSTACLES) {
        end_obstacles(shard);
    } else if (action->kind != SESSIONS_WAIT) {
        event.code = served_shard_command(shard, &action->command, &error);
    }
    pthread_mutex_lock(&shard->mutex);
    if (action->kind == SESSIONS_WAIT && action->wait_ms > 0 && !shard->stopping)
        wait_ms(&shard->stopped, &shard->mutex, action->wait_ms);
    event.has_clients = shard->clients != NULL;
    pthread_mutex_unlock(&shard->mutex);
    if (action->kind == SESSIONS_WAIT)
        event.standing = update_standing(shard);
    event.history = served_shard_history(shard);
    return event;
}

static void *keep_up(void *argument)
{
    struct served_shard *shard = argument;
    struct session_upkeep upkeep = {.sessions = shard->sessions,
                                    .claim_timeout_ms = shard->gateway->config.claim_timeout_ms,
                                    .node = shard->cluster.node,
                                    .client_address =
                                        shard->session_file == NULL ? shard->cluster.client_address : NULL,
                                    .must_catch_up = shard->id == GATEWAY_DIRECTORY_SHARD};
    struct session_action action = {.kind = SESSIONS_WAIT};
    (void)pthread_setname_np(pthread_self(), "walrus-sessions");
    for (;;) {
        const struct session_event event = carry_out(shard, &action);
        if (shard->stopping)
            return NULL;
        action = session_upkeep_step(&upkeep, &event, monotonic_ms());
    }
}

/* ---- starting and stopping ---- */

/* Versions before 0.2.5 kept the names only in the session file. A full disk must not keep the server from starting. */
static void store_old_revocations(struct served_shard *shard)
{
    struct walrus_error error;
    if (*shard->gateway->config.read_only)
        return;
    if (revocations_store(shard->sessions, shard->service->log, &error) != WALRUS_OK)
        say(SAY_WARN, "cannot store the revoked credentials in the log, so a backup may lack them: %s", error.message);
}

enum walrus_code served_shard_start(struct gateway *gateway, uint64_t id, struct service *service,
                                    struct gateway_cluster cluster, struct served_shard **shard,
                                    struct walrus_error *error)
{
    struct served_shard *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the server");
    *made = (struct served_shard){.gateway = gateway,
                                  .id = id,
                                  .service = service,
                                  .cluster = cluster,
                                  .sessions = cluster.sessions,
                                  .run = random_id(),
                                  .standing = NODE_WAITING,
                                  .mutex = PTHREAD_MUTEX_INITIALIZER,
                                  .stopped = PTHREAD_COND_INITIALIZER};
    enum walrus_code code = made->sessions == NULL
                                ? session_file_open(service, gateway->config.directory_fd, &made->session_file, error)
                                : WALRUS_OK;
    if (made->session_file != NULL) {
        made->sessions = session_file_sessions(made->session_file);
        store_old_revocations(made);
    }
    if (code == WALRUS_OK)
        code = service_listen(service, notices_classes(GATEWAY_HEAR_CHANGES | GATEWAY_HEAR_APPENDS), notices_hear, made,
                              error);
    int status = code == WALRUS_OK ? pthread_create(&made->upkeep, NULL, keep_up, made) : 0;
    if (status != 0) {
        service_unlisten(service, notices_hear, made);
        code = service_fail(error, WALRUS_E_NO_MEMORY, status, "cannot start a thread: %s", strerror(status));
    }
    if (code == WALRUS_OK)
        *shard = made;
    else
        served_shard_free(made);
    return code;
}

void served_shard_stop(struct served_shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    bool has_thread = !atomic_exchange(&shard->stopping, true);
    pthread_cond_signal(&shard->stopped);
    for (struct remote_client *client = shard->clients; client != NULL; client = client->next)
        client_wake(client);
    pthread_mutex_unlock(&shard->mutex);
    if (!has_thread)
        return;
    sessions_hear_revocations(shard->sessions, NULL, NULL);
    pthread_join(shard->upkeep, NULL);
}

void served_shard_free(struct served_shard *shard)
{
    session_file_close(shard->session_file);
    pthread_cond_destroy(&shard->stopped);
    pthread_mutex_destroy(&shard->mutex);
    free(shard);
}
