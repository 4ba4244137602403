/* What the Kafka port gets when one commit of a batch is refused, or when one shard does not answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "service/core/backend.h"
#include "service/core/broker.h"
#include "service/kafka/wire/topic_ids.h"
#include "service/remote/router/router.h"

#define REFUSED_TOPIC 2
#define RETRY_MS 2000

static unsigned submissions;
static enum walrus_code lookup_code;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
__typeof__(service_submit) __wrap_service_submit;
__typeof__(service_query) __wrap_service_query;
__typeof__(service_is_sharded) __wrap_service_is_sharded;
__typeof__(router_enter) __wrap_router_enter;
__typeof__(router_leave) __wrap_router_leave;
__typeof__(directory_find) __wrap_directory_find;

enum walrus_code __wrap_service_submit(struct service *service, struct mutation *mutation, struct walrus_error *error)
{
    (void)service;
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
    (void)service, (void)mode, (void)error;
    *(struct walrus_node *)query->row = (struct walrus_node){.id = 7, .created_ns = 1, .changed_ns = 2};
    return lookup_code;
}

bool __wrap_service_is_sharded(struct service *service)
{
    (void)service;
    return true;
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_a_single_server_finds_the_commit_without_space),
                                       cmocka_unit_test(a_guessed_id_is_soon_looked_up_again)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
