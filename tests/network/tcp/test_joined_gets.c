/* test_joined_gets.c - equal GETs in a row share one read, which never consumes more entries than it answers GETs. */
#include <errno.h>

#include "network/tcp/text_protocol.h"
#include "service/consumer/consumer_rig.h"

#define REPLY_BYTES_ENOUGH ((size_t)256 << 10)

static bool loses_next_read;
static unsigned read_count;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
typeof(consumer_read) __real_consumer_read, __wrap_consumer_read;

/* A cluster may apply a read whose caller has got a timeout. */
enum walrus_code __wrap_consumer_read(struct consumer *consumer, const struct walrus_read_limits *limits,
                                      unsigned flags, struct walrus_entries *entries, struct walrus_error *error)
{
    enum walrus_code code = __real_consumer_read(consumer, limits, flags, entries, error);

    read_count++;
    if (!loses_next_read)
        return code;
    loses_next_read = false;
    return service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "late");
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void add_frames(struct buffer *frames, const char *text, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        wire_store32(buffer_extend(frames, 4), (uint32_t)strlen(text));
        buffer_append(frames, text, strlen(text));
    }
}

/* Runs a session once and closes it, as when its client has gone. Returns the bytes that it has used. */
static size_t run_once(const struct buffer *requests, size_t arrived_bytes, struct buffer *replies)
{
    struct text_session *session = text_session_create(rig_log, NULL);
    bool is_broken = false;

    read_count = 0;
    const size_t used = text_session_run(session, requests->bytes, arrived_bytes, replies, &is_broken);
    text_session_destroy(session);
    assert_false(is_broken);
    return used;
}

/* Frees both buffers. */
static void expect_replies(struct buffer *requests, size_t arrived_bytes, struct buffer *wanted)
{
    struct buffer replies = {0};

    (void)run_once(requests, arrived_bytes, &replies);
    assert_int_equal(replies.length, wanted->length);
    assert_memory_equal(replies.bytes, wanted->bytes, wanted->length);
    buffer_free(&replies);
    buffer_free(requests);
    buffer_free(wanted);
}

static void each_get_of_a_failed_read_has_its_error(void **state)
{
    struct buffer requests = {0};
    struct buffer wanted = {0};

    (void)state;
    add_frames(&requests, "GET t", 5);
    add_frames(&requests, "PUT t x", 1);
    add_frames(&requests, "GET t", 1);
    add_frames(&wanted, "ERR late", 5);
    add_frames(&wanted, "OK", 1);
    add_frames(&wanted, "OK entry 5", 1);
    loses_next_read = true;
    expect_replies(&requests, requests.length, &wanted);
}

static void a_get_that_is_cut_off_consumes_nothing(void **state)
{
    struct buffer requests = {0};
    struct buffer wanted = {0};

    (void)state;
    add_frames(&requests, "GET t", 3);
    add_frames(&wanted, "OK entry 0", 1);
    add_frames(&wanted, "OK entry 1", 1);
    expect_replies(&requests, requests.length - 1, &wanted);
    assert_int_equal(read_count, 1);
    add_frames(&requests, "GET t", 1);
    add_frames(&wanted, "OK entry 2", 1);
    expect_replies(&requests, requests.length, &wanted);
}

static void equal_requests_that_read_nothing_have_a_reply_each(void **state)
{
    struct buffer requests = {0};
    struct buffer wanted = {0};

    (void)state;
    add_frames(&requests, "GET \xff", 2);
    add_frames(&requests, "GET   ", 2);
    add_frames(&requests, "GET u", 2);
    add_frames(&requests, "REGISTER u", 2);
    add_frames(&requests, "GET u", 2);
    add_frames(&requests, "GET t", 1);
    add_frames(&wanted, "ERR invalid utf-8", 2);
    add_frames(&wanted, "ERR GET requires a topic", 2);
    add_frames(&wanted, "ERR unknown topic u", 2);
    add_frames(&wanted, "OK", 2);
    add_frames(&wanted, "EMPTY", 2);
    add_frames(&wanted, "OK entry 0", 1);
    expect_replies(&requests, requests.length, &wanted);
}

/* A client that goes, or a kill of the server, loses what was consumed for one send. */
static void one_send_consumes_a_bounded_amount(void **state)
{
    enum { LENGTH = 50000, COUNT = 20 };
    static char payload[LENGTH];
    struct service_topic *topic = NULL;
    struct buffer requests = {0};
    struct buffer replies = {0};

    (void)state;
    memset(payload, 'x', sizeof(payload));
    OK(service_topic_open(rig_log, "u", WALRUS_CREATE, NULL, &topic, NULL));
    for (unsigned i = 0; i < 2 * COUNT; i++)
        OK(service_append(topic, payload, sizeof(payload), 0, NULL, NULL));
    service_topic_close(topic);
    add_frames(&requests, "GET u", 4);
    add_frames(&requests, "GET t", 1);
    add_frames(&requests, "GET u", COUNT);
    const size_t answered = run_once(&requests, requests.length, &replies) / (4 + strlen("GET u"));
    assert_in_range(replies.length, REPLY_BYTES_ENOUGH, REPLY_BYTES_ENOUGH + LENGTH);
    assert_int_equal(answered, 1 + replies.length / LENGTH);
    buffer_free(&requests);
    buffer_free(&replies);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(each_get_of_a_failed_read_has_its_error),
        RIG_TEST(a_get_that_is_cut_off_consumes_nothing),
        RIG_TEST(equal_requests_that_read_nothing_have_a_reply_each),
        RIG_TEST(one_send_consumes_a_bounded_amount),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
