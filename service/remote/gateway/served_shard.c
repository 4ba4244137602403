/*
 * served_shard.c - the sessions of one shard of the gateway.
 *
 * Each shard has its own thread, so one without a majority delays no other. The thread reports the clients that this
 * node has heard from, four times in each claim timeout. On the leader it also ends the claims and then the sessions of
 * the clients that no node has reported. Time without a majority does not count.
 */
#include "service/remote/gateway/gateway_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <walrus/walrus_broker.h>

#include "service/base/clock.h"
#include "service/base/random_id.h"
#include "service/base/say.h"
#include "service/remote/gateway/journal.h"

#define IDLE_TICK_MS_MAX 1000U
#define TICK_MS_MAX 200U

enum walrus_code served_shard_command(struct served_shard *shard, const struct session_command *command,
                                      struct walrus_error *error)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    struct buffer bytes = {0};
    if (shard->journal != NULL)
        return journal_command(shard->journal, command, error);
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
    if (shard->journal != NULL && shard->service->log != NULL)
        names = (struct gateway_names){.log = walrus_log_id(shard->service->log), .history = shard->run};
    else if (cluster->names != NULL)
        names = cluster->names(cluster->context);
    if (shard->id != GATEWAY_FIRST_SHARD)
        names.log = names.cluster = 0;
    return names;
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
    if (shard->journal == NULL)
        sessions_list_addresses(shard->sessions, copy_address, &all);
    for (struct wire_reader from = {.at = all.bytes, .left = all.length}; from.left > 0 && !from.failed;) {
        uint64_t node = wire_number(&from);
        const char *address = row_get_text(&from);
        if (!from.failed && cluster->is_member(cluster->context, node))
            row_put_text(to, address);
    }
    buffer_free(&all);
}

static void clear_if_announced(uint64_t node, const char *address, void *context)
{
    struct session_command *announcement = context;
    if (node == announcement->id && strcmp(address, announcement->text) == 0)
        announcement->id = 0;
}

static void announce_address(struct served_shard *shard)
{
    const struct gateway_cluster *cluster = &shard->cluster;
    struct session_command announcement = {SESSION_ADDRESS, cluster->node, .text = cluster->client_address};
    struct walrus_error error;
    sessions_list_addresses(shard->sessions, clear_if_announced, &announcement);
    if (announcement.id != 0)
        (void)served_shard_command(shard, &announcement, &error);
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

static void end_silent(struct served_shard *shard)
{
    struct session_command command;
    struct walrus_error error;
    while (!shard->stopping &&
           sessions_find_silent(shard->sessions, shard->gateway->config.claim_timeout_ms, &command) &&
           served_shard_command(shard, &command, &error) == WALRUS_OK)
        say(SAY_DEBUG, "a client is silent; %s",
            command.verb == SESSION_END ? "its session has expired" : "giving back the entries that it holds");
}

/* A node may have many shards, so those without clients tick slowly. */
static bool await_tick(struct served_shard *shard, uint64_t most_ms, uint64_t *ms)
{
    pthread_mutex_lock(&shard->mutex);
    *ms = MIN(most_ms, shard->clients == NULL && shard->standing >= NODE_FOLLOWING ? IDLE_TICK_MS_MAX : TICK_MS_MAX);
    if (!shard->stopping)
        wait_ms(&shard->stopped, &shard->mutex, *ms);
    pthread_mutex_unlock(&shard->mutex);
    return !shard->stopping;
}

static void *keep_up(void *argument)
{
    struct served_shard *shard = argument;
    const struct gateway_cluster *cluster = &shard->cluster;
    uint64_t report_interval_ms = shard->gateway->config.claim_timeout_ms / 4;
    uint64_t tick_ms = 0;
    uint64_t reported_ms = 0;
    (void)pthread_setname_np(pthread_self(), "walrus-sessions");
    do {
        shard->standing = shard->journal != NULL ? NODE_LEADING : cluster->standing(cluster->context);
        if (shard->standing < NODE_FOLLOWING)
            continue;
        sessions_tick(shard->sessions, tick_ms);
        if (shard->id == GATEWAY_DIRECTORY_SHARD && !shard->was_current)
            shard->was_current =
                service_barrier(shard->service, BARRIER_STRICT, &(struct walrus_error){0}) == WALRUS_OK;
        if (shard->journal == NULL)
            announce_address(shard);
        if (monotonic_ms() >= reported_ms + report_interval_ms) {
            reported_ms = monotonic_ms();
            report_heard(shard);
        }
        if (shard->standing == NODE_LEADING)
            end_silent(shard);
    } while (await_tick(shard, report_interval_ms / 2, &tick_ms));
    return NULL;
}

/* ---- starting and stopping ---- */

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
    enum walrus_code code =
        made->sessions == NULL ? journal_open(service, gateway->config.directory_fd, &made->journal, error) : WALRUS_OK;
    if (made->journal != NULL)
        made->sessions = journal_sessions(made->journal);
    if (code == WALRUS_OK)
        code = service_listen(service, notices_kinds(GATEWAY_HEAR_CHANGES | GATEWAY_HEAR_APPENDS), notices_hear, made,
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
    if (has_thread)
        pthread_join(shard->upkeep, NULL);
}

void served_shard_free(struct served_shard *shard)
{
    journal_close(shard->journal);
    pthread_cond_destroy(&shard->stopped);
    pthread_mutex_destroy(&shard->mutex);
    free(shard);
}
