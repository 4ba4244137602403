/*
 * gateway_life.c - the parts of the gateway that belong to no connection.
 *
 * Its thread reports the clients that this node has heard from, four times in each claim timeout. On the leader it also
 * ends the claims and then the sessions of the clients that no node has reported. Time without a majority does not
 * count.
 */
#include "service/gateway/gateway_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/gateway/journal.h"

#define CONNECTIONS_PER_CREDENTIAL 512U
#define TICK_MS_MAX 200U

enum walrus_code gateway_command(struct gateway *gateway, const struct session_command *command,
                                 struct walrus_error *error)
{
    const struct gateway_cluster *cluster = &gateway->config.cluster;
    struct buffer bytes = {0};
    if (gateway->journal != NULL)
        return journal_command(gateway->journal, command, error);
    session_command_encode(command, &bytes);
    enum walrus_code code =
        bytes.failed ? service_fail_memory(error, "send a command") : cluster->send(cluster->context, &bytes, error);
    buffer_free(&bytes);
    return code;
}

/* ---- credentials ---- */

enum walrus_code gateway_check(struct gateway *gateway, const struct credential *credential, struct walrus_error *error)
{
    if (credential->expires_s != 0 && realtime_ns() / 1000000000 >= credential->expires_s)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "the credential '%s' has expired", credential->name);
    if (sessions_is_revoked(gateway->sessions, credential->name))
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "the credential '%s' was revoked", credential->name);
    return WALRUS_OK;
}

static enum walrus_code on_revoke(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                  struct walrus_error *error)
{
    char name[CREDENTIAL_NAME_MAX + 1] = "";
    (void)reply;
    if (argument->length > 0 && argument->length < sizeof name)
        memcpy(name, argument->data, argument->length);
    if (!credential_name_is_valid(name) || strlen(name) != argument->length)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "that is not the name of a credential");
    enum walrus_code code = gateway_command(context, &(struct session_command){SESSION_REVOKE, .text = name}, error);
    if (code == WALRUS_OK)
        say(SAY_INFO, "revoked the credential '%s'", name);
    return code;
}

enum walrus_code gateway_enter(struct remote_client *client, struct walrus_error *error)
{
    struct gateway *gateway = client->gateway;
    struct account *account;
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&gateway->mutex);
    for (account = gateway->accounts; account != NULL && strcmp(account->name, client->credential.name) != 0;)
        account = account->next;
    if (account == NULL && (account = calloc(1, sizeof *account)) != NULL) {
        memcpy(account->name, client->credential.name, sizeof account->name);
        DL_APPEND(gateway->accounts, account);
    }
    if (account == NULL) {
        code = service_fail_memory(error, "serve a client");
    } else if (account->connections >= CONNECTIONS_PER_CREDENTIAL) {
        code = service_fail(error, WALRUS_E_TOO_MANY, EUSERS,
                            "the credential '%s' has %u connections already; end some, or use a further credential",
                            account->name, CONNECTIONS_PER_CREDENTIAL);
    } else {
        account->connections++;
        client->account = account;
        DL_APPEND(gateway->clients, client);
    }
    pthread_mutex_unlock(&gateway->mutex);
    return code;
}

void gateway_leave(struct remote_client *client)
{
    struct gateway *gateway = client->gateway;
    gateway->hearing -= client->heard_kinds != 0;
    pthread_mutex_lock(&gateway->mutex);
    DL_DELETE(gateway->clients, client);
    if (--client->account->connections == 0) {
        DL_DELETE(gateway->accounts, client->account);
        free(client->account);
    }
    pthread_mutex_unlock(&gateway->mutex);
}

/* ---- addresses ---- */

static void copy_address(uint64_t node, const char *address, void *context)
{
    wire_put_number(context, node);
    row_put_text(context, address);
}

void gateway_put_addresses(struct gateway *gateway, struct buffer *to)
{
    const struct gateway_cluster *cluster = &gateway->config.cluster;
    struct buffer all = {0};
    if (gateway->journal == NULL)
        sessions_list_addresses(gateway->sessions, copy_address, &all);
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

static void announce_address(struct gateway *gateway)
{
    const struct gateway_cluster *cluster = &gateway->config.cluster;
    struct session_command announcement = {SESSION_ADDRESS, cluster->node, .text = cluster->client_address};
    struct walrus_error error;
    sessions_list_addresses(gateway->sessions, clear_if_announced, &announcement);
    if (announcement.id != 0)
        (void)gateway_command(gateway, &announcement, &error);
}

/* ---- upkeep ---- */

static void report_heard(struct gateway *gateway)
{
    struct buffer ids = {0};
    struct walrus_error error;
    pthread_mutex_lock(&gateway->mutex);
    for (struct remote_client *client = gateway->clients; client != NULL; client = client->next) {
        if (client->session != 0 && atomic_exchange(&client->is_heard, false))
            wire_put_number(&ids, client->session);
    }
    pthread_mutex_unlock(&gateway->mutex);
    if (ids.length > 0)
        (void)gateway_command(gateway, &(struct session_command){SESSION_TOUCH, .ids = {ids.bytes, ids.length}},
                              &error);
    buffer_free(&ids);
}

static void end_silent(struct gateway *gateway)
{
    struct session_command command;
    struct walrus_error error;
    while (!gateway->stopping && sessions_find_silent(gateway->sessions, gateway->config.claim_timeout_ms, &command) &&
           gateway_command(gateway, &command, &error) == WALRUS_OK)
        say(SAY_DEBUG, "a client is silent; %s",
            command.verb == SESSION_END ? "its session has expired" : "giving back the entries that it holds");
}

static bool await_tick(struct gateway *gateway, uint64_t ms)
{
    pthread_mutex_lock(&gateway->mutex);
    if (!gateway->stopping)
        wait_ms(&gateway->stopped, &gateway->mutex, ms);
    pthread_mutex_unlock(&gateway->mutex);
    return !gateway->stopping;
}

static void *keep_up(void *argument)
{
    struct gateway *gateway = argument;
    const struct gateway_cluster *cluster = &gateway->config.cluster;
    uint64_t report_interval_ms = gateway->config.claim_timeout_ms / 4;
    uint64_t tick_ms = MIN(report_interval_ms / 2, TICK_MS_MAX);
    uint64_t reported_ms = 0;
    (void)pthread_setname_np(pthread_self(), "walrus-sessions");
    do {
        gateway->standing = gateway->journal != NULL ? NODE_LEADING : cluster->standing(cluster->context);
        if (gateway->standing < NODE_FOLLOWING)
            continue;
        sessions_tick(gateway->sessions, tick_ms);
        if (gateway->journal == NULL)
            announce_address(gateway);
        if (monotonic_ms() >= reported_ms + report_interval_ms) {
            reported_ms = monotonic_ms();
            report_heard(gateway);
        }
        if (gateway->standing == NODE_LEADING)
            end_silent(gateway);
    } while (await_tick(gateway, tick_ms));
    return NULL;
}

/* ---- starting and stopping ---- */

enum walrus_code gateway_start(const struct gateway_config *config, struct gateway **gateway,
                               struct walrus_error *error)
{
    struct gateway *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the server");
    *made = (struct gateway){.config = *config, .sessions = config->cluster.sessions, .standing = NODE_WAITING};
    pthread_mutex_init(&made->mutex, NULL);
    pthread_cond_init(&made->stopped, NULL);
    enum walrus_code code =
        made->sessions == NULL ? journal_open(config->service, config->directory_fd, &made->journal, error) : WALRUS_OK;
    if (made->journal != NULL)
        made->sessions = journal_sessions(made->journal);
    made->stopping = code != WALRUS_OK;
    int status = code == WALRUS_OK ? pthread_create(&made->upkeep, NULL, keep_up, made) : 0;
    if (status != 0) {
        made->stopping = true;
        code = service_fail(error, WALRUS_E_NO_MEMORY, status, "cannot start a thread: %s", strerror(status));
    }
    *gateway = made;
    if (code == WALRUS_OK)
        code = service_listen(config->service, notices_kinds(GATEWAY_HEAR_CHANGES | GATEWAY_HEAR_APPENDS), notices_hear,
                              made, error);
    const struct service_offer offer = {GATEWAY_REVOKE_REQUEST, .changes = true, .handle = on_revoke, .context = made};
    return code == WALRUS_OK ? service_offer(config->service, &offer, error) : code;
}

void gateway_stop(struct gateway *gateway)
{
    if (gateway == NULL)
        return;
    pthread_mutex_lock(&gateway->mutex);
    bool has_thread = !atomic_exchange(&gateway->stopping, true);
    pthread_cond_signal(&gateway->stopped);
    pthread_mutex_unlock(&gateway->mutex);
    if (has_thread)
        pthread_join(gateway->upkeep, NULL);
}

void gateway_free(struct gateway *gateway)
{
    if (gateway == NULL)
        return;
    journal_close(gateway->journal);
    pthread_cond_destroy(&gateway->stopped);
    pthread_mutex_destroy(&gateway->mutex);
    free(gateway);
}
