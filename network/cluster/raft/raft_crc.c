/*
 * raft_crc.c - replaces libraft's checksum, which reads one byte at a time, with ISA-L's.
 *
 * The linker option --wrap=byteCrc32 sends the calls in libraft.a here. That function is private to libraft, so the
 * build uses this file only after it has compared both sums.
 */
#include <stddef.h>

#include "service/base/crc.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names. */
unsigned __real_byteCrc32(const void *bytes, size_t size, unsigned sum);
unsigned __wrap_byteCrc32(const void *bytes, size_t size, unsigned sum);

/* Both use the same polynomial and bit order, but ISA-L inverts the sum before and after. */
unsigned __wrap_byteCrc32(const void *bytes, size_t size, unsigned sum)
{
    return ~crc32_sum(~sum, bytes, size);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
