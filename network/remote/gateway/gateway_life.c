/* gateway_life.c - what the connections to all shards share: the list of shards, and the credentials. */
#include "network/remote/gateway/gateway_state.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/say.h"

#define CONNECTIONS_PER_CREDENTIAL 512U
#define START_WAIT_MS 5000U /* for this node to learn the revocations */
#define START_POLL_MS 20U

/* ---- shards ---- */

bool gateway_is_sharded(const struct gateway *gateway)
{
    return gateway->config.is_sharded != NULL && gateway->config.is_sharded(gateway->config.context);
}

/* NULL if the shard is not here. */
static struct served_shard *use_shard(struct gateway *gateway, uint64_t id)
{
    pthread_mutex_lock(&gateway->mutex);
    struct served_shard *shard = id <= GATEWAY_SHARD_MAX ? gateway->shards[id] : NULL;
    if (shard != NULL)
        shard->user_count++;
    pthread_mutex_unlock(&gateway->mutex);
    return shard;
}

static void leave_shard(struct served_shard *shard)
{
    struct gateway *gateway = shard->gateway;
    pthread_mutex_lock(&gateway->mutex);
    if (--shard->user_count == 0)
        pthread_cond_broadcast(&gateway->user_left);
    pthread_mutex_unlock(&gateway->mutex);
}

struct gateway_generations gateway_generations_of(const struct remote_client *client)
{
    struct gateway_generations generations = {0};
    struct served_shard *directory = use_shard(client->gateway, GATEWAY_DIRECTORY_SHARD);
    if (client->shard != NULL)
        generations.shard = served_shard_generation(client->shard);
    if (directory != NULL) {
        generations.directory = served_shard_generation(directory);
        leave_shard(directory);
    }
    return generations;
}

bool gateway_join(struct remote_client *client, uint64_t shard)
{
    client->shard = use_shard(client->gateway, shard);
    if (client->shard == NULL)
        return false;
    pthread_mutex_lock(&client->shard->mutex);
    DL_APPEND(client->shard->clients, client);
    pthread_mutex_unlock(&client->shard->mutex);
    return true;
}

static void end_shard(struct served_shard *shard)
{
    struct gateway *gateway = shard->gateway;
    served_shard_stop(shard);
    pthread_mutex_lock(&gateway->mutex);
    while (shard->user_count > 0)
        pthread_cond_wait(&gateway->user_left, &gateway->mutex);
    pthread_mutex_unlock(&gateway->mutex);
    service_unlisten(shard->service, notices_hear, shard);
    served_shard_free(shard);
}

/* Has every connection check its credential now. */
static void wake_all(void *context)
{
    struct gateway *gateway = context;
    pthread_mutex_lock(&gateway->mutex);
    for (uint64_t id = 0; id <= GATEWAY_SHARD_MAX; id++) {
        struct served_shard *shard = gateway->shards[id];
        if (shard == NULL)
            continue;
        pthread_mutex_lock(&shard->mutex);
        for (struct remote_client *client = shard->clients; client != NULL; client = client->next)
            client_wake(client);
        pthread_mutex_unlock(&shard->mutex);
    }
    pthread_mutex_unlock(&gateway->mutex);
}

enum walrus_code gateway_add_shard(struct gateway *gateway, uint64_t id, struct service *service,
                                   struct gateway_cluster cluster, struct walrus_error *error)
{
    struct served_shard *shard = NULL;
    if (id > GATEWAY_SHARD_MAX)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "a cluster has at most %u shards", GATEWAY_SHARD_MAX);
    enum walrus_code code = served_shard_start(gateway, id, service, cluster, &shard, error);
    if (code != WALRUS_OK)
        return code;
    pthread_mutex_lock(&gateway->mutex);
    bool is_free = gateway->shards[id] == NULL;
    if (is_free)
        gateway->shards[id] = shard;
    pthread_mutex_unlock(&gateway->mutex);
    if (is_free) {
        /* A client that has read ahead sends no request, so it must be told. */
        sessions_hear_revocations(shard->sessions, wake_all, gateway);
        return WALRUS_OK;
    }
    end_shard(shard);
    return service_fail(error, WALRUS_E_EXISTS, EEXIST, "shard %u is served already", (unsigned)id);
}

void gateway_remove_shard(struct gateway *gateway, uint64_t id)
{
    if (id > GATEWAY_SHARD_MAX)
        return;
    pthread_mutex_lock(&gateway->mutex);
    struct served_shard *shard = gateway->shards[id];
    gateway->shards[id] = NULL;
    pthread_mutex_unlock(&gateway->mutex);
    if (shard != NULL)
        end_shard(shard);
}

/* ---- credentials ---- */

/* The directory has the revocations of a sharded cluster, and the first shard those from before. */
static bool is_revoked(struct gateway *gateway, const char *name)
{
    bool found = false;
    for (uint64_t id = GATEWAY_DIRECTORY_SHARD; id <= GATEWAY_FIRST_SHARD && !found; id++) {
        struct served_shard *shard = use_shard(gateway, id);
        if (shard != NULL) {
            found = sessions_is_revoked(shard->sessions, name);
            leave_shard(shard);
        }
    }
    return found;
}

enum walrus_code gateway_check(struct gateway *gateway, const struct credential *credential, struct walrus_error *error)
{
    if (credential->expires_s != 0 && realtime_ns() / 1000000000 >= credential->expires_s)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "the credential '%s' has expired", credential->name);
    if (is_revoked(gateway, credential->name))
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "the credential '%s' was revoked", credential->name);
    return WALRUS_OK;
}

/* The shard that takes new revocations. NULL while it is not open on this node. */
static struct served_shard *use_revoking_shard(struct gateway *gateway)
{
    struct served_shard *shard = use_shard(gateway, GATEWAY_DIRECTORY_SHARD);
    return shard == NULL && !gateway_is_sharded(gateway) ? use_shard(gateway, GATEWAY_FIRST_SHARD) : shard;
}

static enum walrus_code catch_up(struct served_shard *shard, bool is_new, struct walrus_error *error)
{
    enum node_standing standing = shard->standing;
    bool lacks_leader = standing == NODE_CUT_OFF || standing == NODE_WAITING;
    /* Working shards stay usable while the directory has no majority. It cannot take a revocation then. */
    if (shard->was_current) {
        if (is_new && !lacks_leader)
            (void)service_barrier(shard->service, BARRIER_STRICT, &(struct walrus_error){0});
        return WALRUS_OK;
    }
    return is_new || lacks_leader ? service_barrier(shard->service, BARRIER_STRICT, error) : WALRUS_OK;
}

static enum walrus_code try_catching_up(struct gateway *gateway, bool is_new, struct walrus_error *error)
{
    struct served_shard *shard = use_revoking_shard(gateway);
    if (shard != NULL) {
        bool is_directory = shard->id == GATEWAY_DIRECTORY_SHARD;
        enum walrus_code code = catch_up(shard, is_new, error);
        leave_shard(shard);
        /* The first shard may just have told this node of the directory. */
        if (code != WALRUS_OK || is_directory || !gateway_is_sharded(gateway))
            return code;
    }
    return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                        "this node is still starting, and cannot check a credential yet; try again");
}

/* A node that has not found its peers yet fails a barrier at once, but a valid client should get in soon. */
static enum walrus_code await_revocations(struct gateway *gateway, bool is_new, struct walrus_error *error)
{
    enum walrus_code code = try_catching_up(gateway, is_new, error);
    uint64_t end_ms = code != WALRUS_OK ? monotonic_ms() + START_WAIT_MS : 0;
    while (code != WALRUS_OK && monotonic_ms() < end_ms) {
        sleep_ms(START_POLL_MS);
        code = try_catching_up(gateway, true, error);
    }
    return code;
}

enum walrus_code gateway_admit(struct gateway *gateway, const struct credential *credential, bool is_new,
                               struct walrus_error *error)
{
    /* The cluster key has no name, and cannot be revoked. */
    enum walrus_code code = credential->name[0] != '\0' ? await_revocations(gateway, is_new, error) : WALRUS_OK;
    return gateway_check(gateway, credential, error) != WALRUS_OK ? WALRUS_E_PERMISSION : code;
}

static enum walrus_code on_revoke(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                  struct walrus_error *error)
{
    char name[CREDENTIAL_NAME_MAX + 1] = "";
    (void)reply;
    if (((const struct gateway *)context)->config.lacks_key)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "this server has no --cluster-key, so it admits no credential");
    if (argument->length > 0 && argument->length < sizeof name)
        memcpy(name, argument->data, argument->length);
    if (!credential_name_is_valid(name) || strlen(name) != argument->length)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "that is not the name of a credential");
    struct served_shard *shard = use_revoking_shard(context);
    if (shard == NULL)
        return service_fail(error, WALRUS_E_IO, EIO, "this node is still joining the cluster; try again");
    enum walrus_code code = served_shard_command(shard, &(struct session_command){SESSION_REVOKE, .text = name}, error);
    leave_shard(shard);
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
    }
    pthread_mutex_unlock(&gateway->mutex);
    return code;
}

void gateway_leave(struct remote_client *client)
{
    struct gateway *gateway = client->gateway;
    struct served_shard *shard = client->shard;
    if (shard != NULL) {
        shard->hearing -= client->heard_classes != 0;
        pthread_mutex_lock(&shard->mutex);
        DL_DELETE(shard->clients, client);
        pthread_mutex_unlock(&shard->mutex);
        leave_shard(shard);
    }
    pthread_mutex_lock(&gateway->mutex);
    if (--client->account->connections == 0) {
        DL_DELETE(gateway->accounts, client->account);
        free(client->account);
    }
    pthread_mutex_unlock(&gateway->mutex);
}

/* ---- starting and stopping ---- */

enum walrus_code gateway_start(const struct gateway_config *config, struct gateway **gateway,
                               struct walrus_error *error)
{
    struct gateway *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the server");
    *made =
        (struct gateway){.config = *config, .mutex = PTHREAD_MUTEX_INITIALIZER, .user_left = PTHREAD_COND_INITIALIZER};
    *gateway = made;
    enum walrus_code code = config->locate == NULL
                                ? gateway_add_shard(made, GATEWAY_FIRST_SHARD, config->service, config->cluster, error)
                                : WALRUS_OK;
    const struct service_offer offer = {GATEWAY_REVOKE_REQUEST, .changes = true, .handle = on_revoke, .context = made};
    return code == WALRUS_OK ? service_offer(config->service, &offer, error) : code;
}

void gateway_stop(struct gateway *gateway)
{
    for (uint64_t id = 0; gateway != NULL && id <= GATEWAY_SHARD_MAX; id++) {
        struct served_shard *shard = use_shard(gateway, id);
        if (shard != NULL) {
            served_shard_stop(shard);
            leave_shard(shard);
        }
    }
}

void gateway_free(struct gateway *gateway)
{
    if (gateway == NULL)
        return;
    for (uint64_t id = 0; id <= GATEWAY_SHARD_MAX; id++) {
        if (gateway->shards[id] != NULL)
            served_shard_free(gateway->shards[id]);
    }
    pthread_cond_destroy(&gateway->user_left);
    pthread_mutex_destroy(&gateway->mutex);
    free(gateway);
}
