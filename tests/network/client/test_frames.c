/* The client turns a reply with frames into text, and finds the entries in that text. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <isa-l/crc.h>

#include "network/remote/client/client_frames.h"
#include "service/core/frames.h"

constexpr uint64_t FIRST_SEQUENCE = 70;
constexpr uint64_t FIRST_OFFSET = 5000;

struct reply {
    struct buffer bytes;
    struct unpacked unpacked;
};

/* A reply with one frame, which is not compressed. */
static struct reply reply_of(const char *text, uint64_t entry_count)
{
    struct reply reply = {};
    const uint32_t length = (uint32_t)strlen(text);
    wire_put_number(&reply.bytes, FIRST_SEQUENCE + entry_count);
    uint8_t *head = buffer_extend(&reply.bytes, FRAME_HEAD_BYTES);
    wire_store64(head, FIRST_SEQUENCE);
    wire_store64(head + 8, FIRST_OFFSET);
    wire_store32(head + 16, length);
    wire_store32(head + 20, length);
    wire_store32(head + 24, ~crc32_iscsi((unsigned char *)text, (int)length, ~0U));
    buffer_append(&reply.bytes, text, length);
    return reply;
}

static void a_position_does_not_depend_on_the_one_before(void **)
{
    static const char text[] = "one\n\nthree\n4\n\n\nseven and more\n8\n";
    struct unpacker *unpacker = unpacker_create();
    struct reply reply = reply_of(text, 8);
    assert_true(unpacker_unpack(unpacker, &reply.bytes, &reply.unpacked));
    uint64_t sequence = FIRST_SEQUENCE;
    for (size_t end = 0; end < sizeof text; end++) {
        for (size_t before = 0; before < sizeof text; before++) {
            (void)unpacked_position(&reply.unpacked, FIRST_OFFSET + before);
            assert_int_equal(unpacked_position(&reply.unpacked, FIRST_OFFSET + end).sequence, sequence);
        }
        sequence += text[end] == '\n';
    }
    unpacker_take_back(unpacker, &reply.unpacked);
    buffer_free(&reply.bytes);
    unpacker_destroy(unpacker);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_position_does_not_depend_on_the_one_before),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
