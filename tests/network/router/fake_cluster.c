#include "fake_cluster.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/core/empty_id.h"
#include "service/core/holders.h"
#include "service/base/clock.h"
#include "network/remote/client/client.h"
#include "service/core/local.h"
#include "network/remote/gateway/gateway.h"
#include "tests/support/comes_true.h"

#define UNITS_MAX 256
#define PATIENCE_MS 60000
#define CLIENT_TIMEOUT_MS 20000
#define IDLE_MS 150
#define LATE_MAX 8

struct fake_cluster fake;

static struct {
    pthread_mutex_t mutex;
    struct gateway *gateway;
    int directory_fd;
    struct holder_id late[LATE_MAX][2]; /* exchanges that have timed out, and will be applied */
    size_t late_count;
} hosts[FAKE_SHARDS + 1];

static struct {
    pthread_mutex_t mutex;
    struct unit {
        char name[WALRUS_NAME_MAX + 1];
        struct assignment assignment;
    } units[UNITS_MAX];
    size_t count;
    uint64_t last_ticket;
    uint64_t turn;
} map = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static void require(bool holds)
{
    if (!holds)
        abort();
}

/* ---- the shards ---- */

static enum walrus_code barrier(struct service *service, enum barrier_reason reason, struct walrus_error *error)
{
    struct fake_shard *shard = service->own;
    if (reason == BARRIER_NAMES || reason == BARRIER_STRICT)
        shard->may_lag = false;
    return shard->is_down ? service_fail(error, WALRUS_E_IO, EIO, "the shard has no majority") : WALRUS_OK;
}

static void apply_late_exchanges(struct fake_shard *shard)
{
    for (size_t i = 0; i < hosts[shard->id].late_count; i++) {
        const struct holder_id *pair = hosts[shard->id].late[i];
        (void)holders_exchange(shard->service->holders, pair[0], pair[1], NULL);
    }
    hosts[shard->id].late_count = 0;
}

static void apply(struct fake_shard *shard, struct mutation *mutation)
{
    pthread_mutex_lock(&hosts[shard->id].mutex);
    apply_late_exchanges(shard);
    mutation_resolve(mutation, realtime_ns() + shard->clock_lead_ns);
    mutation->stamp.first_id = shard->id > FIRST_SHARD ? (shard->id - 1) << SHARD_ID_BITS : 0;
    mutation->result.code = fence_check(&shard->fence, shard->service->log, mutation);
    if (mutation->result.code == WALRUS_OK)
        (void)mutation_apply(shard->service, mutation);
    pthread_mutex_unlock(&hosts[shard->id].mutex);
}

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    struct fake_shard *shard = service->own;
    if (mutation_must_not_wait(mutation))
        return SUBMIT_WOULD_WAIT;
    if (shard->hooked_kind == mutation->kind) {
        shard->hooked_kind = 0;
        shard->hook();
    }
    if (mutation->deferred && atomic_exchange(&shard->parks, false)) {
        shard->parked = mutation;
        return SUBMIT_PENDING;
    }
    mutation->result.code = barrier(service, BARRIER_NAMES, mutation->result.error);
    if (mutation->result.code == WALRUS_OK)
        mutation->result.code = empty_id_check(service, mutation);
    if (mutation->result.code == WALRUS_OK)
        apply(shard, mutation);
    return SUBMIT_DONE;
}

void fake_complete(struct fake_shard *shard)
{
    struct mutation *mutation = atomic_exchange(&shard->parked, NULL);
    apply(shard, mutation);
    mutation->complete(mutation);
}

/* ---- the directory ---- */

static struct unit *find_locked(const char *name, size_t length)
{
    for (size_t i = 0; i < map.count; i++) {
        if (strlen(map.units[i].name) == length && memcmp(map.units[i].name, name, length) == 0)
            return &map.units[i];
    }
    return NULL;
}

static struct unit *assign_locked(const char *name, uint64_t shard, uint64_t old_ticket)
{
    struct unit *unit = find_locked(name, strlen(name));
    if (unit == NULL) {
        require(map.count < UNITS_MAX);
        unit = &map.units[map.count++];
        if (shard == 0)
            shard = fake.next_shard != 0 ? fake.next_shard : FIRST_SHARD + map.turn++ % FAKE_SHARDS;
        (void)snprintf(unit->name, sizeof unit->name, "%s", name);
        unit->assignment = (struct assignment){shard, old_ticket, strchr(name, '/') != NULL};
    }
    if (unit->assignment.ticket == old_ticket)
        unit->assignment.ticket = ++map.last_ticket;
    return unit;
}

void fake_retire(const char *unit)
{
    pthread_mutex_lock(&map.mutex);
    struct unit *found = find_locked(unit, strlen(unit));
    require(found != NULL);
    fake.shards[found->assignment.shard].fence.floor = found->assignment.ticket + 1;
    *found = map.units[--map.count];
    pthread_mutex_unlock(&map.mutex);
}

static void put_assignment(struct buffer *to, struct assignment assignment)
{
    wire_put_number(to, assignment.shard);
    wire_put_number(to, assignment.ticket);
    wire_put_number(to, assignment.is_partition);
}

static bool answer_find_locked(struct wire_reader *from, struct buffer *to)
{
    const char *name = row_get_text(from);
    size_t top = strcspn(name, "/");
    const struct unit *unit = name[top] != '\0' ? find_locked(name, top + 1 + strcspn(name + top + 1, "/")) : NULL;
    unit = unit != NULL ? unit : find_locked(name, top);
    if (wire_number(from) == 0 && fake.stale_shard != 0)
        put_assignment(to, (struct assignment){fake.stale_shard, 1});
    else if (unit != NULL)
        put_assignment(to, unit->assignment);
    return to->length > 0;
}

static void answer_list_locked(struct wire_reader *from, struct buffer *to)
{
    const char *topic = row_get_text(from);
    size_t length = strlen(topic);
    for (const struct unit *unit = map.units; unit < map.units + map.count; unit++) {
        if (length == 0 ? !unit->assignment.is_partition
                        : strncmp(unit->name, topic, length) == 0 && unit->name[length] == '/') {
            row_put_text(to, unit->name);
            put_assignment(to, unit->assignment);
        }
    }
}

static enum walrus_code answer(const struct walrus_slice *argument, struct service_reply *reply, void *request,
                               struct walrus_error *error)
{
    struct wire_reader from = {.at = argument->data, .left = argument->length};
    struct buffer to = {0};
    bool is_found = true;
    if (fake.is_converting)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "the cluster is being converted");
    pthread_mutex_lock(&map.mutex);
    if (strcmp(request, DIRECTORY_FIND_REQUEST) == 0) {
        is_found = answer_find_locked(&from, &to);
    } else if (strcmp(request, DIRECTORY_LIST_REQUEST) == 0) {
        answer_list_locked(&from, &to);
    } else if (strcmp(request, DIRECTORY_ASSIGN_REQUEST) == 0) {
        const char *unit = row_get_text(&from);
        uint64_t shard = wire_number(&from);
        put_assignment(&to, assign_locked(unit, shard, wire_number(&from))->assignment);
    } else {
        wire_put_number(&to, FAKE_SHARDS);
        wire_put_number(&to, 0);
    }
    pthread_mutex_unlock(&map.mutex);
    *reply = (struct service_reply){to.bytes, to.length};
    return is_found ? WALRUS_OK : service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "no assignment");
}

static int register_name(const struct walrus_node *node, void *context)
{
    (void)context;
    pthread_mutex_lock(&map.mutex);
    (void)assign_locked(node->name, FIRST_SHARD, 0);
    pthread_mutex_unlock(&map.mutex);
    return 0;
}

void fake_convert(void)
{
    for (size_t i = FIRST_SHARD; i <= FAKE_SHARDS; i++)
        fake.shards[i].fence.floor = 1;
    require(walrus_list(fake.shards[FIRST_SHARD].service->log, "", register_name, NULL, NULL) == WALRUS_OK);
    fake.is_sharded = true;
}

/* ---- clients ---- */

struct peer {
    struct fake_shard *shard;
    struct link link;
};

static void *serve(void *argument)
{
    struct peer *peer = argument;
    struct fake_shard *shard = peer->shard;
    gateway_serve(hosts[shard->id].gateway, &peer->link,
                  &(struct credential){"peer", RIGHT_ANY, CREDENTIAL_NO_ID, CREDENTIAL_NO_ID});
    link_close(&peer->link);
    free(peer);
    shard->connections--;
    return NULL;
}

static enum walrus_code dial(void *context, uint64_t shard, uint64_t attempt, struct link *link,
                             struct walrus_error *error)
{
    int ends[2];
    pthread_t thread;
    (void)context, (void)attempt;
    if (fake.shards[shard].is_down)
        return service_fail(error, WALRUS_E_IO, ECONNREFUSED, "no node has the shard");
    struct peer *peer = malloc(sizeof *peer);
    require(peer != NULL && socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0);
    peer->shard = &fake.shards[shard];
    require(link_begin(&peer->link, ends[0], NULL, true, LINK_NEVER) == 0);
    require(link_begin(link, ends[1], NULL, false, LINK_NEVER) == 0);
    peer->shard->connections++;
    require(pthread_create(&thread, NULL, serve, peer) == 0 && pthread_detach(thread) == 0);
    return WALRUS_OK;
}

static enum walrus_code connect_shard(void *context, uint64_t shard, struct service **client,
                                      struct walrus_error *error)
{
    const struct client_config config = {.shard = shard,
                                         .dial = dial,
                                         .timeout_ms = fake.shards[shard].is_down ? IDLE_MS : CLIENT_TIMEOUT_MS,
                                         .hears_changes = true,
                                         .renews_session = true};
    (void)context;
    return client_create(&config, client, error);
}

static bool is_sharded(void *context)
{
    (void)context;
    return fake.is_sharded;
}

static void locate(void *context, uint64_t shard, struct buffer *addresses)
{
    (void)context, (void)shard, (void)addresses;
}

/* ---- life ---- */

static void open_shard(struct walrus_options options, uint64_t id)
{
    static const struct service_backend backend = {
        .reads = &local_reads, .submit = submit, .barrier = barrier, .defers_acks = true};
    static const atomic_bool read_only;
    struct fake_shard *shard = &fake.shards[id];
    struct walrus_log *log;
    char path[300];
    (void)snprintf(path, sizeof path, "%s/%u", options.data_dir, (unsigned)id);
    (void)mkdir(path, 0700);
    options.data_dir = path;
    shard->id = id;
    pthread_mutex_init(&hosts[id].mutex, NULL);
    require(walrus_open_replica(&options, &log, NULL) == WALRUS_OK);
    walrus_replica_set_level(log, 4);
    require(service_create(&backend, shard, log, 2, &shard->service, NULL) == WALRUS_OK);
    local_set_directory(shard->service, path);
    hosts[id].directory_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const struct gateway_config config = {.service = shard->service,
                                          .locate = locate,
                                          .directory_fd = hosts[id].directory_fd,
                                          .read_only = &read_only,
                                          .claim_timeout_ms = PATIENCE_MS,
                                          .request_timeout_ms = PATIENCE_MS};
    require(gateway_start(&config, &hosts[id].gateway, NULL) == WALRUS_OK);
    require(gateway_add_shard(hosts[id].gateway, id, shard->service, (struct gateway_cluster){0}, NULL) == WALRUS_OK);
}

static enum walrus_code exchange_holders(struct service *local, const struct holder_id *one,
                                         const struct holder_id *other, struct walrus_error *error)
{
    if (fake.exchange == EXCHANGE_IS_UNKNOWN)
        return service_fail(error, WALRUS_E_VERSION, EOPNOTSUPP, "the level is too low");

    struct fake_shard *shard = local->own;
    pthread_mutex_lock(&hosts[shard->id].mutex);
    if (fake.exchange == EXCHANGE_IS_LATE) {
        require(hosts[shard->id].late_count < LATE_MAX);
        struct holder_id *pair = hosts[shard->id].late[hosts[shard->id].late_count++];
        pair[0] = *one;
        pair[1] = *other;
    } else {
        apply_late_exchanges(shard);
    }
    pthread_mutex_unlock(&hosts[shard->id].mutex);

    const bool is_applied = fake.exchange == EXCHANGE_WORKS || fake.exchange == EXCHANGE_IS_UNANSWERED;
    enum walrus_code code = is_applied ? holders_exchange(local->holders, *one, *other, error) : WALRUS_OK;
    return fake.exchange == EXCHANGE_WORKS ? code : service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "no majority");
}

struct service *fake_open(const struct walrus_options *options, bool keeps_units)
{
    static const char *const requests[] = {DIRECTORY_FIND_REQUEST, DIRECTORY_ASSIGN_REQUEST, DIRECTORY_LIST_REQUEST,
                                           DIRECTORY_SHARDS_REQUEST};
    const struct router_config config = {.connect = connect_shard,
                                         .is_sharded = is_sharded,
                                         .exchange_holders = exchange_holders,
                                         .timeout_ms = PATIENCE_MS,
                                         .idle_ms = IDLE_MS};
    struct service *router = NULL;
    (void)signal(SIGPIPE, SIG_IGN);
    memset(&fake, 0, sizeof fake);
    if (!keeps_units)
        map.count = map.turn = 0;
    require(router_open(&config, &router, NULL) == WALRUS_OK);
    for (uint64_t id = 0; id <= FAKE_SHARDS; id++) {
        open_shard(*options, id);
        require(router_attach(router, id, fake.shards[id].service, NULL) == WALRUS_OK);
    }
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        const struct service_offer offer = {requests[i], .handle = answer, .context = (void *)requests[i]};
        require(service_offer(fake.shards[DIRECTORY_SHARD].service, &offer, NULL) == WALRUS_OK);
    }
    return router;
}

void fake_close(struct service *router)
{
    require(service_close(router, NULL) == WALRUS_OK);
    for (uint64_t id = 0; id <= FAKE_SHARDS; id++) {
        gateway_remove_shard(hosts[id].gateway, id);
        require(COMES_TRUE(fake.shards[id].connections == 0));
        require(service_close(fake.shards[id].service, NULL) == WALRUS_OK);
        gateway_free(hosts[id].gateway);
        close(hosts[id].directory_fd);
        pthread_mutex_destroy(&hosts[id].mutex);
    }
}
