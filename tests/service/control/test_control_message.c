/*
 * What the control socket's messages consist of: numbers, texts, structures that may grow.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#ifdef TEST_PEERS
#include "network/cluster/replica/peer_message.h"
#endif
#include "service/control/control_message.h"
#include "service/core/rows.h"

static void structures_survive(void **state)
{
    (void)state;
    struct walrus_topic_info in = {.id = UINT64_MAX,
                                   .settings = {.attributes = {.mode = 0640, .uid = 7, .gid = UINT32_MAX},
                                                .sync = {.mode = WALRUS_SYNC_EVERY, .interval_ms = 5},
                                                .framing = WALRUS_FRAMING_NUL,
                                                .retention = {.mode = WALRUS_RETAIN_AGE, .limit = 1}},
                                   .deleted = true,
                                   .first_offset = (uint64_t)1 << 40};
    struct walrus_topic_info out;
    struct buffer writer = {0};
    memset(&out, 0xa5, sizeof out);
    row_put(&writer, &row_topic_info, &in);
    wire_put_number(&writer, 42);
    struct wire_reader reader = {.at = writer.bytes, .left = writer.length};
    row_get(&reader, &row_topic_info, &out);
    assert_int_equal(wire_number(&reader), 42);
    assert_true(!reader.failed && reader.left == 0);
    assert_int_equal(out.id, in.id);
    assert_int_equal(out.settings.attributes.gid, UINT32_MAX);
    assert_int_equal(out.settings.sync.interval_ms, 5);
    assert_int_equal(out.settings.retention.mode, WALRUS_RETAIN_AGE);
    assert_true(out.deleted);
    assert_false(out.refuses_appends);
    assert_int_equal(out.first_offset, in.first_offset);
    buffer_free(&writer);
}

/* An older sender knows fewer fields, a newer one more. */
static void structures_grow(void **state)
{
    (void)state;
    struct walrus_receipt receipt;
    struct buffer writer = {0};
    wire_put_number(&writer, 8);
    wire_put_number(&writer, 11);
    wire_put_number(&writer, 24);
    wire_put_number(&writer, 12);
    wire_put_number(&writer, 13);
    wire_put_number(&writer, 14);
    struct wire_reader reader = {.at = writer.bytes, .left = writer.length};
    row_get(&reader, &row_receipt, &receipt);
    assert_int_equal(receipt.sequence, 11);
    assert_int_equal(receipt.offset, 0);
    row_get(&reader, &row_receipt, &receipt);
    assert_int_equal(receipt.sequence, 12);
    assert_int_equal(receipt.offset, 13);
    assert_true(!reader.failed && reader.left == 0);
    buffer_free(&writer);
}

/* A text ends where it says, and nowhere else. */
static void texts_are_texts(void **state)
{
    (void)state;
    static const struct {
        const char *bytes;
        uint64_t length;
        bool good;
    } cases[] = {{"abc", 3, true},   {"", 0, true},     {"abcd", 3, false},
                 {"a\0b", 3, false}, {"abc", 4, false}, {"abc", UINT64_MAX, false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buffer writer = {0};
        wire_put_number(&writer, cases[i].length);
        buffer_append(&writer, cases[i].bytes, cases[i].length < 4 ? cases[i].length + 1 : 4);
        struct wire_reader reader = {.at = writer.bytes, .left = writer.length};
        const char *text = row_get_text(&reader);
        assert_int_equal(reader.failed, !cases[i].good);
        assert_string_equal(text, cases[i].good ? cases[i].bytes : "");
        buffer_free(&writer);
    }
}

/* A mount takes 0 for success, and the kernel refuses a reply with an errno above 511. */
static void a_failure_has_a_valid_errno(void **state)
{
    (void)state;
    static const int sent_and_read[][2] = {{0, EIO}, {-2, EIO}, {512, EIO}, {1, 1}, {ESTALE, ESTALE}, {511, 511}};
    for (size_t i = 0; i < sizeof sent_and_read / sizeof sent_and_read[0]; i++) {
        struct walrus_error error = {.code = WALRUS_E_BUSY, .system_errno = sent_and_read[i][0], .message = "why"};
        struct buffer writer = {0};
        row_put(&writer, &row_error, &error);
        struct wire_reader reader = {.at = writer.bytes, .left = writer.length};
        row_get(&reader, &row_error, &error);
        assert_false(reader.failed);
        assert_int_equal(error.code, WALRUS_E_BUSY);
        assert_int_equal(error.system_errno, sent_and_read[i][1]);
        assert_string_equal(error.message, "why");
        buffer_free(&writer);
    }
}

#ifdef TEST_PEERS
static void a_failure_of_a_peer_has_an_errno(void **state)
{
    (void)state;
    struct walrus_error error = {.code = WALRUS_E_BUSY};
    struct walrus_slice result;
    struct buffer reply = {0};
    peer_reply_failure(&error, &reply);
    assert_int_equal(peer_reply_decode(&reply, &result, &error), WALRUS_E_BUSY);
    assert_int_equal(error.system_errno, EIO);
    buffer_free(&reply);
}
#endif

/* What a client gets in place of a reply, if the daemon dies after it has read that much of the request. */
static int status_after_reading(size_t bytes)
{
    const struct buffer no_fields = {0};
    struct control_header header;
    char request[CONTROL_HEADER_BYTES];
    int ends[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    assert_int_equal(control_send(ends[0], 1, 0, &no_fields, NULL, 0), 0);
    assert_int_equal(read(ends[1], request, bytes), bytes);
    close(ends[1]);
    int status = control_receive_header(ends[0], &header);
    close(ends[0]);
    return status;
}

static void only_a_request_that_was_read_whole_is_in_doubt(void **state)
{
    (void)state;
    assert_int_equal(status_after_reading(0), EPIPE);
    assert_int_equal(status_after_reading(CONTROL_HEADER_BYTES - 1), EPIPE);
    assert_int_equal(status_after_reading(CONTROL_HEADER_BYTES), ECONNRESET);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(structures_survive),
        cmocka_unit_test(structures_grow),
        cmocka_unit_test(texts_are_texts),
        cmocka_unit_test(only_a_request_that_was_read_whole_is_in_doubt),
        cmocka_unit_test(a_failure_has_a_valid_errno),
#ifdef TEST_PEERS
        cmocka_unit_test(a_failure_of_a_peer_has_an_errno),
#endif
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
