/* What the Kafka port does when one commit or one batch of several is refused, or when one shard does not answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "service/core/backend.h"
#include "service/core/broker.h"
#include "service/core/local.h"
#include "network/kafka/server/port.h"
#include "network/kafka/wire/records.h"
#include "network/kafka/wire/topic_ids.h"
#include "network/remote/router/router.h"
#include "store/log/log.h"
#include "store/write/unique.h"
#include "support/memory_disk.h"

#define REFUSED_TOPIC 2
#define RETRY_MS 2000
#define RECORDS_MAX 4

static struct service *real_service; /* while it is open, the wrappers pass calls on */
static unsigned submissions;
static enum walrus_code lookup_code;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
__typeof__(service_submit) __real_service_submit, __wrap_service_submit;
__typeof__(service_query) __real_service_query, __wrap_service_query;
__typeof__(service_is_sharded) __wrap_service_is_sharded;
__typeof__(router_enter) __wrap_router_enter;
__typeof__(router_leave) __wrap_router_leave;
__typeof__(directory_find) __wrap_directory_find;

enum walrus_code __wrap_service_submit(struct service *service, struct mutation *mutation, struct walrus_error *error)
{
    if (real_service != NULL)
        return __real_service_submit(service, mutation, error);
    submissions++;
    *error = (struct walrus_error){0};
    for (size_t i = 0; i < mutation->count; i++) {
        if (mutation->batch[i].topic->id == REFUSED_TOPIC)
            return WALRUS_E_NO_SPACE;
    }
    return WALRUS_OK;
}

/* Partition 0 remembers its split. */
enum walrus_code __wrap_service_query(struct service *service, struct query *query, enum read_mode mode,
                                      struct walrus_error *error)
{
    if (real_service != NULL)
        return __real_service_query(service, query, mode, error);
    *(struct walrus_node *)query->row = (struct walrus_node){.id = 7, .created_ns = 1, .changed_ns = 2};
    return lookup_code;
}

bool __wrap_service_is_sharded(struct service *service)
{
    (void)service;
    return real_service == NULL;
}

enum walrus_code __wrap_router_enter(struct service *service, uint64_t shard, struct service **entered,
                                     struct walrus_error *error)
{
    (void)shard, (void)error;
    *entered = service;
    return WALRUS_OK;
}

void __wrap_router_leave(struct service *service, uint64_t shard, struct service *entered)
{
    (void)service, (void)shard, (void)entered;
}

enum walrus_code __wrap_directory_find(struct service *service, const char *name, bool is_fresh,
                                       struct assignment *assignment, struct walrus_error *error)
{
    (void)service, (void)name, (void)is_fresh, (void)error;
    assignment->shard = FIRST_SHARD + 1;
    return WALRUS_OK;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void only_a_single_server_finds_the_commit_without_space(void **state)
{
    enum { TOPICS = 5 };
    static struct service_backend backend;
    static struct service service = {.backend = &backend};
    struct service_topic topics[TOPICS];
    struct service_commit commits[TOPICS];
    (void)state;
    for (size_t i = 0; i < TOPICS; i++) {
        topics[i] = (struct service_topic){.service = &service, .id = i};
        commits[i] = (struct service_commit){.topic = &topics[i]};
    }
    assert_int_equal(service_offsets_commit(&service, "g", 0, commits, TOPICS, NULL), WALRUS_E_NO_SPACE);
    assert_int_equal(submissions, 1);

    backend.applies_inline = true;
    assert_int_equal(service_offsets_commit(&service, "g", 0, commits, TOPICS, NULL), WALRUS_E_NO_SPACE);
    for (size_t i = 0; i < TOPICS; i++)
        assert_int_equal(commits[i].code, i == REFUSED_TOPIC ? WALRUS_E_NO_SPACE : WALRUS_OK);
}

/* Checks the shown id and how long it is cached, and then lets it expire. */
static void expect_id(struct topic_id_cache *cache, enum walrus_code code, uint8_t id, bool is_retried_soon)
{
    uint8_t directory[KAFKA_UUID_BYTES];
    uint64_t until_ms = 0;
    topic_id_of_node(&(struct walrus_node){.id = 3, .created_ns = 1}, directory);
    lookup_code = code;
    uint64_t before_ms = monotonic_ms();
    struct topic_ids ids = topic_ids_of_directory(NULL, cache, "t", directory);
    assert_int_equal(ids.shown[KAFKA_UUID_BYTES - 1], id);
    for (size_t i = 0; i < TOPIC_ID_CACHE_ENTRIES; i++) {
        until_ms += cache->entries[i].fresh_until_ms;
        cache->entries[i].fresh_until_ms = 0;
    }
    if (is_retried_soon)
        assert_in_range(until_ms, before_ms + RETRY_MS, monotonic_ms() + RETRY_MS);
    else
        assert_true(until_ms > before_ms + 10 * (uint64_t)RETRY_MS);
}

static void a_guessed_id_is_soon_looked_up_again(void **state)
{
    static struct topic_id_cache cache;
    (void)state;
    topic_id_cache_init(&cache);
    expect_id(&cache, WALRUS_E_IO, 3, true);
    expect_id(&cache, WALRUS_E_IO, 3, true);
    expect_id(&cache, WALRUS_OK, 7, false);
    expect_id(&cache, WALRUS_E_IO, 7, false);
    expect_id(&cache, WALRUS_E_IO, 7, false);
    topic_id_cache_fini(&cache);
}

/* A Produce of version 3 for the topic "t". Its batch has a record for each character of `values`. */
static void put_produce(struct buffer *request, const char *values)
{
    uint8_t stored[RECORDS_MAX][3] = {0}; /* a payload follows the length of its metadata */
    struct walrus_entry entries[RECORDS_MAX];
    struct kafka_writer out = {.buffer = request, .limit = SIZE_MAX};
    struct buffer batch = {0};
    size_t count = 0;
    for (; count < RECORDS_MAX && values[count] != '\0'; count++) {
        stored[count][2] = (uint8_t)values[count];
        entries[count] = (struct walrus_entry){.data = &stored[count][2], .length = 1, .sequence = count};
    }
    assert_int_equal(kafka_batch_encode(entries, count, SIZE_MAX, &batch), count);
    kafka_put_i32(&out, 0); /* the length */
    kafka_put_i16(&out, KAFKA_PRODUCE);
    kafka_put_i16(&out, 3);
    kafka_put_i32(&out, 1);     /* the correlation id */
    kafka_put_text(&out, NULL); /* the client's id */
    kafka_put_text(&out, NULL); /* the transactional id */
    kafka_put_i16(&out, 1);     /* acks */
    kafka_put_i32(&out, 0);     /* the timeout */
    kafka_put_array(&out, 1);
    kafka_put_text(&out, "t");
    kafka_put_array(&out, 1);
    kafka_put_i32(&out, 0);
    kafka_put_bytes(&out, (struct walrus_slice){batch.bytes, batch.length});
    assert_false(request->failed);
    kafka_store32(request->bytes, (uint32_t)request->length - 4);
    buffer_free(&batch);
}

static void expect_produce(struct kafka_port *port, const char *values, enum kafka_error error, int64_t offset)
{
    struct buffer request = {0};
    uint8_t reply[256];
    int fds[2];
    put_produce(&request, values);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    assert_int_equal(write(fds[0], request.bytes, request.length), request.length);
    assert_int_equal(shutdown(fds[0], SHUT_WR), 0);
    kafka_port_serve(port, fds[1]);
    close(fds[1]);
    const ssize_t length = read(fds[0], reply, sizeof reply);
    close(fds[0]);
    buffer_free(&request);
    assert_true(length > 0);

    struct kafka_reader in = {.wire = {.at = reply, .left = (size_t)length}};
    (void)kafka_get_i64(&in); /* the length and the correlation id */
    assert_int_equal(kafka_get_array(&in), 1);
    (void)kafka_get_string(&in);
    assert_int_equal(kafka_get_array(&in), 1);
    assert_int_equal(kafka_get_i32(&in), 0);
    assert_int_equal(kafka_get_i16(&in), error);
    assert_int_equal(kafka_get_i64(&in), offset);
    assert_false(in.wire.failed);
}

static void a_batch_over_the_limit_of_ids_violates_the_policy(void **state)
{
    static const struct service_backend backend = {.reads = &local_reads, .applies_inline = true};
    static const atomic_bool read_only;
    struct memory_disk *disk = memory_disk_create();
    const struct walrus_options options = {.data_dir = "memory",
                                           .sync = {WALRUS_SYNC_EACH, 0},
                                           .consistency = {WALRUS_STRICTLY_AT_ONCE, 0},
                                           .create = true,
                                           .batch_entries_max = WALRUS_BATCH_ENTRIES_MAX,
                                           .segment_bytes = 65536,
                                           .block_bytes_max = 8192};
    struct walrus_log *log = NULL;
    struct walrus_topic *topic = NULL;
    struct kafka_port *port = NULL;
    (void)state;
    assert_int_equal(log_open_on(memory_disk_open(disk), &options, &log, NULL), WALRUS_OK);
    assert_int_equal(walrus_topic_open(log, "t", WALRUS_CREATE, NULL, &topic, NULL), WALRUS_OK);
    assert_int_equal(walrus_topic_set_unique(topic, 3600000, NULL), WALRUS_OK);
    walrus_topic_close(topic);
    assert_int_equal(service_create(&backend, NULL, log, 1, &real_service, NULL), WALRUS_OK);
    const struct kafka_port_config config = {.site = {.service = real_service, .self = {1, 9092, "localhost"}},
                                             .fd = -1,
                                             .read_only = &read_only,
                                             .request_timeout_ms = 30000};
    assert_int_equal(kafka_port_start(&config, &port, NULL), WALRUS_OK);

    unique_ids_max = 3;
    expect_produce(port, "ab", KAFKA_E_NONE, 0);
    expect_produce(port, "cd", KAFKA_E_POLICY_VIOLATION, -1);
    expect_produce(port, "c", KAFKA_E_NONE, 2); /* the refused batch has left no entry and no id */
    expect_produce(port, "ad", KAFKA_E_POLICY_VIOLATION, -1);
    expect_produce(port, "ac", KAFKA_E_NONE, -1); /* repeats need no room */
    unique_ids_max = WALRUS_UNIQUE_IDS_MAX;
    expect_produce(port, "d", KAFKA_E_NONE, 3);

    kafka_port_stop(port);
    assert_int_equal(service_close(real_service, NULL), WALRUS_OK);
    real_service = NULL;
    memory_disk_destroy(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_single_server_finds_the_commit_without_space),
                                       cmocka_unit_test(a_guessed_id_is_soon_looked_up_again),
                                       cmocka_unit_test(a_batch_over_the_limit_of_ids_violates_the_policy)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
