/* cases_log.c - conformance of names, topics, appends, reads, undo, watches, listeners and named requests. */
#include "tests/service/short_calls.h"
#include "cases.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "service/core/mutation.h"
#include "tests/service/watched_thread.h"
#include "tests/support/comes_true.h"

static int count_node(const struct walrus_node *node, void *context)
{
    assert_non_null(node->name);
    ++*(unsigned *)context;
    return 0;
}

/* A visitor may call the service, if it asks for no barrier. */
static int look_up_and_stop(const struct walrus_node *node, void *context)
{
    struct walrus_node found;
    OK(service_lookup_with(service, node->name, &found, READ_NO_WAIT, &error));
    assert_int_equal(found.id, node->id);
    return count_node(node, context) + 1;
}

void test_names(void **state)
{
    struct service_topic *other;
    struct walrus_log_info log;
    struct walrus_node node;
    unsigned counts[3] = {0};
    (void)state;
    FAILS(WALRUS_E_NOT_FOUND, service_topic_open(service, "a/b", 0, NULL, &other, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_topic_open(service, "a/b", WALRUS_CREATE, NULL, &other, &error));
    FAILS(WALRUS_E_EXISTS, service_topic_open(service, "t", WALRUS_CREATE | WALRUS_EXCLUSIVE, NULL, &other, &error));
    FAILS(WALRUS_E_INVALID, service_topic_open(service, ".hidden", WALRUS_CREATE, NULL, &other, &error));
    other = open_topic("a/b", WALRUS_CREATE | WALRUS_CREATE_PARENTS);
    assert_string_equal(service_topic_name(other), "a/b");
    OK(service_lookup(service, "a/b", &node, &error));
    assert_int_equal(node.kind, WALRUS_NODE_TOPIC);
    assert_int_equal(node.id, info_of(other).id);
    assert_null(node.name);
    service_topic_close(other);
    FAILS(WALRUS_E_NOT_TOPIC, service_topic_open(service, "a", WALRUS_CREATE, NULL, &other, &error));
    OK(service_namespace_create(service, "a/c", NULL, &error));
    FAILS(WALRUS_E_EXISTS, service_namespace_create(service, "a/c", NULL, &error));
    reopen();
    OK(service_list(service, "a", count_node, &counts[0], &error));
    OK(service_list_topics(service, count_node, &counts[1], &error));
    OK(service_list_topics(service, look_up_and_stop, &counts[2], &error));
    assert_memory_equal(counts, ((unsigned[]){2, 2, 1}), sizeof counts);
    OK(service_log_info(service, &log, &error));
    assert_int_equal(log.topic_count, 2);
    FAILS(WALRUS_E_NOT_NAMESPACE, service_list(service, "t", count_node, counts, &error));
    FAILS(WALRUS_E_NOT_EMPTY, service_namespace_remove(service, "a", &error));
    OK(service_namespace_remove(service, "a/c", &error));
    OK(service_topic_delete(service, "a/b", &error));
    FAILS(WALRUS_E_NOT_FOUND, service_lookup(service, "a/b", &node, &error));
}

void test_attributes(void **state)
{
    const struct walrus_attributes first = {.mode = 0640, .uid = 7, .gid = 8};
    const struct walrus_attributes second = {.mode = 0600, .uid = 9, .gid = 10};
    uint64_t id = info_of(topic).id;
    struct walrus_node node;
    (void)state;
    OK(service_set_attributes(service, "t", &first, &error));
    OK(service_change_attributes(service, "t", id, &second, WALRUS_SET_UID, &error));
    FAILS(WALRUS_E_DELETED, service_change_attributes(service, "t", id + 1, &second, WALRUS_SET_MODE, &error));
    FAILS(WALRUS_E_INVALID, service_set_attributes(service, "t", NULL, &error));
    OK(service_lookup(service, "t", &node, &error));
    assert_memory_equal(&node.attributes, (&(struct walrus_attributes){0640, 9, 8}), sizeof first);
    OK(service_namespace_create(service, "n", &second, &error));
    OK(service_lookup(service, "n", &node, &error));
    assert_memory_equal(&node.attributes, &second, sizeof second);
}

void test_settings(void **state)
{
    struct walrus_topic_settings settings = {.framing = WALRUS_FRAMING_NUL,
                                             .retention = {WALRUS_RETAIN_BYTES, 1 << 20}};
    const struct walrus_retention by_age = {WALRUS_RETAIN_AGE, 3600000};
    struct walrus_log_info log;
    (void)state;
    OK(service_topic_configure(topic, &settings, WALRUS_SET_FRAMING | WALRUS_SET_RETENTION, &error));
    assert_int_equal(info_of(topic).settings.framing, WALRUS_FRAMING_NUL);
    assert_int_equal(info_of(topic).settings.retention.limit, 1 << 20);
    append_letters(topic, "a");
    settings.framing = WALRUS_FRAMING_LINE;
    FAILS(WALRUS_E_NOT_EMPTY, service_topic_configure(topic, &settings, WALRUS_SET_FRAMING, &error));
    OK(service_log_configure(service, NULL, &by_age, &error));
    OK(service_log_info(service, &log, &error));
    assert_int_equal(log.retention.limit, by_age.limit);
    service_log_release_memory(service);
}

static struct walrus_topic_extras extras_of(struct service_topic *of)
{
    struct walrus_topic_extras extras;
    OK(service_topic_get_extras(of, &extras, &error));
    assert_int_equal(info_of(of).has_size_limit, extras.retention_bytes != 0);
    assert_int_equal(info_of(of).has_annotation, extras.annotation[0] != '\0');
    return extras;
}

void test_extras(void **state)
{
    const unsigned both = WALRUS_SET_RETENTION | WALRUS_SET_ANNOTATION;
    struct walrus_topic_settings settings = {.attributes.mode = 0644, .retention = {WALRUS_RETAIN_ALL}};
    struct walrus_topic_extras extras = {.retention_bytes = 1 << 20, .annotation = "first"};
    struct service_topic *made = NULL;
    (void)state;
    FAILS(WALRUS_E_INVALID, service_topic_configure_with_extras(topic, &settings, &extras, both, &error));
    FAILS(WALRUS_E_INVALID, service_topic_configure(topic, &settings, WALRUS_SET_ANNOTATION, &error));
    settings.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    OK(service_topic_open_with_extras(service, "made", WALRUS_CREATE, &settings, &extras, &made, &error));
    extras = extras_of(made);
    assert_int_equal(extras.retention_bytes, 1 << 20);
    assert_string_equal(extras.annotation, "first");

    /* A program that knows one limit writes back what it has read. The topic then keeps more, never less. */
    settings = info_of(made).settings;
    OK(service_topic_configure(made, &settings, WALRUS_SET_RETENTION, &error));
    assert_int_equal(info_of(made).settings.retention.limit, 3600000);
    assert_int_equal(extras_of(made).retention_bytes, 0);
    assert_string_equal(extras_of(made).annotation, "first");

    memset(extras.annotation, 'a', WALRUS_ANNOTATION_MAX);
    FAILS(WALRUS_E_BUSY, service_topic_configure_with_extras(made, &settings, &extras, both, &error));
    extras.version = extras_of(made).version;
    OK(service_topic_configure_with_extras(made, &settings, &extras, both, &error));
    assert_int_equal(strlen(extras_of(made).annotation), WALRUS_ANNOTATION_MAX);
    service_topic_close(made);
}

void test_appends(void **state)
{
    static const struct walrus_slice too_many[WALRUS_BATCH_ENTRIES_MAX + 1];
    const struct walrus_slice slices[] = {{"bb", 2}, {NULL, 0}, {"c", 1}};
    struct walrus_receipt receipt;
    (void)state;
    OK(service_append(topic, "a", 1, WALRUS_DURABLE, &receipt, &error));
    assert_int_equal(receipt.sequence, 0);
    OK(service_append_batch(topic, slices, 3, 0, &receipt, &error));
    assert_memory_equal(&receipt, (&(struct walrus_receipt){1, 2}), sizeof receipt);
    OK(service_append_batch(topic, NULL, 0, 0, &receipt, &error));
    assert_memory_equal(&receipt, (&(struct walrus_receipt){4, 8}), sizeof receipt);
    FAILS(WALRUS_E_TOO_MANY, service_append_batch(topic, too_many, WALRUS_BATCH_ENTRIES_MAX + 1, 0, NULL, &error));
    FAILS(WALRUS_E_INVALID, service_append(topic, NULL, 1, 0, NULL, &error));
    FAILS(WALRUS_E_INVALID, service_append(topic, "x", 1, 1U << 20, NULL, &error));
    /* A durable append has to wait, so it must be refused. */
    FAILS(WALRUS_E_WOULD_BLOCK, service_append(topic, "x", 1, WALRUS_DURABLE | WALRUS_NONBLOCK, NULL, &error));
    OK(service_topic_sync(topic, &error));
    OK(service_sync(service, &error));
    assert_int_equal(info_of(topic).durable_sequence, 4);
    reopen();
    expect_stream(topic, "a\nbb\n\nc\n");
}

void test_append_in_two_steps(void **state)
{
    struct walrus_pending pending[3];
    struct walrus_receipt receipt;
    char payload = 'a';
    const struct walrus_slice slice = {&payload, 1};
    (void)state;
    /* The payload may be reused as soon as the first step returns. */
    for (size_t i = 0; i < 3; i++, payload++)
        OK(service_append_start(topic, &slice, 1, WALRUS_DURABLE, &pending[i], i == 2 ? &receipt : NULL, &error));
    assert_int_equal(receipt.sequence, 2);
    for (size_t i = 0; i < 3; i++)
        OK(service_append_complete(topic, &pending[i], &error));
    expect_stream(topic, "a\nb\nc\n");
}

void test_batches_over_topics(void **state)
{
    enum { MANY = 300 };
    struct service_topic *other = open_topic("u", WALRUS_CREATE);
    struct service_batch_entry batch[MANY] = {{topic, "a", 1}, {other, "b", 1}, {other, "c", 1}, {topic, "d", 1}};
    struct walrus_receipt receipts[MANY];
    (void)state;
    OK(service_append_batch_topics(service, batch, 4, 0, receipts, &error));
    assert_memory_equal(receipts, ((struct walrus_receipt[]){{0, 0}, {0, 0}, {1, 2}, {1, 2}}), 4 * sizeof *receipts);
    expect_stream(topic, "a\nd\n");
    expect_stream(other, "b\nc\n");
    FAILS(WALRUS_E_INVALID, service_append_batch_topics(service, batch, 5, 0, NULL, &error));
    for (size_t i = 4; i < MANY; i++)
        batch[i] = batch[i % 4];
    OK(service_append_batch_topics(service, batch, MANY, 0, receipts, &error));
    assert_int_equal(receipts[MANY - 1].sequence, 1 + MANY / 2);
    OK(service_topic_delete(service, "u", &error));
    FAILS(WALRUS_E_DELETED, service_append_batch_topics(service, batch, 4, 0, NULL, &error));
    assert_int_equal(info_of(topic).next_sequence, 2 + MANY / 2);
    service_topic_close(other);
}

void test_reads(void **state)
{
    const struct walrus_read_limits two = {.max_bytes = 100, .max_entries = 2};
    struct walrus_entries entries = {0};
    struct walrus_position position;
    (void)state;
    append_letters(topic, "abcde");
    OK(service_seek_offset(topic, 3, &position, &error));
    assert_int_equal(position.sequence, 1);
    OK(service_read_entries(topic, &position, &two, &entries, &error));
    expect_entries(&entries, "bc");
    OK(service_read_entries(topic, &position, &two, &entries, &error));
    expect_entries(&entries, "de");
    assert_int_equal(entries.items[1].offset, 8);
    uint64_t last_ns = entries.items[1].time_ns;
    OK(service_read_entries(topic, &position, &two, &entries, &error));
    expect_entries(&entries, "");
    OK(service_seek_time(topic, last_ns + 1, &position, &error));
    assert_int_equal(position.sequence, 5);
    FAILS(WALRUS_E_RANGE, service_seek_sequence(topic, 6, &position, &error));
    OK(service_seek_sequence(topic, 0, &position, &error));
    OK(service_read_entries(topic, &position, &two, &entries, &error));
    OK(service_topic_trim(topic, 3, &error));
    FAILS(WALRUS_E_RANGE, service_topic_trim(topic, 6, &error));
    FAILS(WALRUS_E_RANGE, service_read_entries(topic, &position, &two, &entries, &error));
    expect_entries(&entries, "");
    expect_stream(topic, "d\ne\n");
    uint64_t answer = 0;
    OK(service_stream_after(topic, 6, 3, &answer, &error));
    assert_int_equal(answer, 9);
    OK(service_stream_gone(topic, 6, 10, &answer, &error));
    assert_int_equal(answer, 0);
    walrus_entries_free(&entries);
}

/* A handle stays with its topic, even when another one takes the name. */
void test_deleted_topic(void **state)
{
    (void)state;
    append_letters(topic, "a");
    OK(service_topic_delete(service, "t", &error));
    struct service_topic *successor = open_topic("t", WALRUS_CREATE);
    FAILS(WALRUS_E_DELETED, service_append(topic, "b", 1, 0, NULL, &error));
    FAILS(WALRUS_E_DELETED, service_topic_wait(topic, 1, 0, &error));
    assert_true(info_of(topic).deleted);
    expect_stream(topic, "a\n");
    expect_stream(successor, "");
    service_topic_close(successor);
}

static int keep_deleted(const struct walrus_deleted_topic *deleted, void *context)
{
    assert_string_equal(deleted->name, "u");
    *(struct walrus_deleted_topic *)context = *deleted;
    return 0;
}

void test_undo(void **state)
{
    const struct walrus_undo_settings settings = {.time_ms = 3600000, .bytes = 1 << 30};
    struct service_topic *other = open_topic("u", WALRUS_CREATE);
    struct walrus_deleted_topic deleted = {0};
    struct service_space space;
    bool restorable = false;
    uint64_t purged = 0;
    (void)state;
    append_letters(other, "ab");
    service_topic_close(other);
    OK(service_undo_configure(service, &settings, &error));
    OK(service_topic_unlink(service, "u", &restorable, &error));
    assert_true(restorable);
    reopen();
    OK(service_space_info(service, &space, &error));
    assert_true(space.total_bytes > 0 && space.free_bytes <= space.total_bytes);
    assert_int_equal(space.undo.settings.bytes, settings.bytes);
    assert_int_equal(space.undo.deleted_topics, 1);
    OK(service_deleted_list(service, keep_deleted, &deleted, &error));
    assert_int_equal(deleted.next_sequence, 2);
    FAILS(WALRUS_E_EXISTS, service_topic_restore(service, "u", 0, "t", &error));
    OK(service_topic_restore(service, NULL, deleted.id, "v", &error));
    other = open_topic("v", 0);
    expect_stream(other, "a\nb\n");
    service_topic_close(other);
    OK(service_topic_unlink(service, "v", NULL, &error));
    OK(service_topic_purge(service, NULL, 0, &purged, &error));
    assert_int_equal(purged, 1);
    FAILS(WALRUS_E_NOT_FOUND, service_topic_restore(service, "v", 0, NULL, &error));
}

static void post(void *semaphore)
{
    sem_post(semaphore);
}

void test_watch(void **state)
{
    const struct timespec limit = {.tv_sec = time(NULL) + 60};
    struct service_watch *watch;
    sem_t woken;
    (void)state;
    sem_init(&woken, 0, 0);
    FAILS(WALRUS_E_TIMED_OUT, service_topic_wait(topic, 0, 1, &error));
    OK(service_watch_create(topic, post, &woken, &watch, &error));
    for (uint64_t sequence = 0; sequence < 3; sequence++) {
        append_letters(topic, "a");
        assert_int_equal(sem_timedwait(&woken, &limit), 0);
        OK(service_topic_wait(topic, sequence, UINT32_MAX, &error));
    }
    service_watch_destroy(watch);
    sem_destroy(&woken);
}

static void count_change(const struct mutation *mutation, void *context)
{
    atomic_uint *counts = context;
    if (strcmp(service_topic_name(mutation->topic), "t") == 0 && service_topic_id(mutation->topic) != 0)
        counts[mutation->kind]++;
}

struct slow_listener {
    sem_t entered;
    struct watched_thread remover;
    atomic_bool returned;
    bool unlisten_waited;
};

static void hear_slowly(const struct mutation *mutation, void *context)
{
    struct slow_listener *listener = context;
    (void)mutation;
    sem_post(&listener->entered);
    listener->returned =
        COMES_TRUE(watched_thread_sleeps_or_has_returned(&listener->remover)) && !listener->remover.has_returned;
}

static void *unlisten_meanwhile(void *context)
{
    struct slow_listener *listener = context;
    sem_wait(&listener->entered);
    watched_thread_enter(&listener->remover);
    service_unlisten(holder_service(), hear_slowly, listener);
    listener->remover.has_returned = true;
    listener->unlisten_waited = listener->returned;
    return NULL;
}

static void check_that_unlisten_waits(void)
{
    struct slow_listener listener = {0};
    pthread_t thread;
    sem_init(&listener.entered, 0, 0);
    OK(service_listen(holder_service(), CHANGE_APPEND, hear_slowly, &listener, &error));
    assert_int_equal(pthread_create(&thread, NULL, unlisten_meanwhile, &listener), 0);
    append_letters(topic, "e");
    pthread_join(thread, NULL);
    sem_destroy(&listener.entered);
    assert_true(listener.unlisten_waited);
}

void test_listeners(void **state)
{
    static atomic_uint counts[MUTATION_KIND_END];
    const struct walrus_topic_settings settings = {.framing = WALRUS_FRAMING_WRITE};
    struct walrus_pending pending;
    (void)state;
    memset(counts, 0, sizeof counts);
    OK(service_listen(holder_service(), CHANGE_APPEND | CHANGE_OTHER, count_change, counts, &error));
    OK(service_topic_configure(topic, &settings, WALRUS_SET_FRAMING, &error));
    append_letters(topic, "ab");
    OK(service_append_start(topic, &(struct walrus_slice){"c", 1}, 1, WALRUS_DURABLE, &pending, NULL, &error));
    OK(service_append_complete(topic, &pending, &error));
    FAILS(WALRUS_E_INVALID, service_append(topic, "x", 1, 1U << 20, NULL, &error));
    OK(service_namespace_create(service, "unheard", NULL, &error));
    service_unlisten(holder_service(), count_change, counts);
    append_letters(topic, "d");
    assert_int_equal(counts[MUTATION_TOPIC_CONFIGURE], 1);
    assert_int_equal(counts[MUTATION_APPEND], 3);
    assert_int_equal(counts[MUTATION_NAMESPACE_CREATE], 0);
    check_that_unlisten_waits();
}

#define LARGE_REPLY_BYTES ((size_t)3 << 20)

static atomic_uint released;

static void release_count(void *held)
{
    released += *(unsigned *)held;
    free(held);
}

/* Replies with the first byte of the argument many times, and counts the caller's requests. */
static enum walrus_code repeat_byte(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                    struct walrus_error *failure)
{
    (void)context;
    if (argument->length == 0)
        return service_fail(failure, WALRUS_E_RANGE, ERANGE, "no argument");
    if (reply->held == NULL)
        reply->held = calloc(1, sizeof(unsigned));
    reply->data = malloc(LARGE_REPLY_BYTES);
    if (reply->held == NULL || reply->data == NULL)
        return service_fail_memory(failure, "reply");
    ++*(unsigned *)reply->held;
    reply->length = LARGE_REPLY_BYTES;
    memset(reply->data, *(const char *)argument->data, reply->length);
    return WALRUS_OK;
}

void test_named_requests(void **state)
{
    const struct service_offer offer = {.name = "repeat", .handle = repeat_byte, .release = release_count};
    struct service_reply reply;
    (void)state;
    released = 0;
    FAILS(WALRUS_E_VERSION, service_request(service, "repeat", NULL, &reply, &error));
    OK(service_offer(holder_service(), &offer, &error));
    FAILS(WALRUS_E_EXISTS, service_offer(holder_service(), &offer, &error));
    FAILS(WALRUS_E_RANGE, service_request(service, "repeat", NULL, &reply, &error));
    for (int i = 0; i < 2; i++) {
        OK(service_request(service, "repeat", &(struct walrus_slice){"x", 1}, &reply, &error));
        assert_int_equal(reply.length, LARGE_REPLY_BYTES);
        assert_int_equal(strspn(reply.data, "x"), LARGE_REPLY_BYTES);
        free(reply.data);
    }
    assert_int_equal(released, 0);
    reopen();
    assert_int_equal(released, 2);
}
