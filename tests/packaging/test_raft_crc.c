/* The checksum that replaces libraft's gives the same sums, so both kinds of build read each other's Raft files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#define SIZE_MOST (1 << 20)
#define OFFSETS 17

/* The linker sends the first name to the replacement, and the second to libraft's function. */
unsigned byteCrc32(const void *bytes, size_t size, unsigned sum);
unsigned __real_byteCrc32(const void *bytes, size_t size, unsigned sum); /* NOLINT: the linker chooses this name. */

static unsigned char bytes[SIZE_MOST + OFFSETS];

static void the_replacement_is_linked(void **state)
{
    (void)state;
    unsigned (*volatile replacement)(const void *, size_t, unsigned) = byteCrc32;
    assert_true(replacement != __real_byteCrc32);
}

/* CRC-32/MPEG-2 has the same polynomial and bit order, and this is its check value. */
static void the_known_sum_comes_out(void **state)
{
    (void)state;
    assert_int_equal(byteCrc32("123456789", 9, UINT32_MAX), 0x0376E6E7);
    assert_int_equal(byteCrc32(NULL, 0, 7), 7);
}

/* ISA-L chooses its code by the size, and libraft continues a sum from one entry of a batch to the next. */
static void sums_agree_at_every_size_and_alignment(void **state)
{
    (void)state;
    unsigned sum = 0;
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (unsigned char)((i * i * 0x9E3779B97F4A7C15U) >> 56);
    for (size_t size = 0; size <= SIZE_MOST; size += size < 1100 ? 1 : size / 2) {
        for (size_t offset = 0; offset < OFFSETS; offset++) {
            assert_int_equal(byteCrc32(bytes + offset, size, 0), __real_byteCrc32(bytes + offset, size, 0));
            unsigned next = __real_byteCrc32(bytes + offset, size, sum);
            assert_int_equal(byteCrc32(bytes + offset, size, sum), next);
            sum = next;
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_replacement_is_linked),
        cmocka_unit_test(the_known_sum_comes_out),
        cmocka_unit_test(sums_agree_at_every_size_and_alignment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
