/* logged_time.c - the logged time of one entry, and the steps between such times. */
#include <walrus/walrus_logged.h>

#include "base/bytes.h"
#include "format/metadata.h"

/* The low bits of a step choose its unit, and the next one is its sign. */
constexpr unsigned UNIT_BITS = 2;
static const int64_t units_ns[1 << UNIT_BITS] = {1'000'000'000, 1'000'000, 1'000, 1};
constexpr int64_t STEP_NS_MAX = INT64_MAX >> UNIT_BITS;

bool walrus_logged_field_read(struct walrus_slice metadata, uint64_t *time_ns)
{
    if (metadata.length != LOGGED_FIELD_BYTES || memcmp(metadata.data, LOGGED_FIELD_HEAD, LOGGED_HEAD_BYTES) != 0)
        return false;
    *time_ns = load_le64((const uint8_t *)metadata.data + LOGGED_HEAD_BYTES);
    return *time_ns <= INT64_MAX;
}

void walrus_logged_field_write(uint64_t time_ns, uint8_t field[LOGGED_FIELD_BYTES])
{
    memcpy(field, LOGGED_FIELD_HEAD, LOGGED_HEAD_BYTES);
    store_le64(field + LOGGED_HEAD_BYTES, time_ns);
}

uint64_t walrus_entry_logged_ns(const struct walrus_entry *entry)
{
    struct walrus_slice rest = metadata_before(entry->data);
    struct walrus_field field;
    if (walrus_logged_field_read(rest, &field.time_ns))
        return field.time_ns;
    while (metadata_next(&rest, &field)) {
        if (field.kind == WALRUS_FIELD_PRODUCER_TIME)
            return field.time_ns;
    }
    return entry->time_ns;
}

bool walrus_logged_step(uint64_t from_ns, uint64_t to_ns, uint64_t *step)
{
    const int64_t elapsed_ns = (int64_t)(to_ns - from_ns);
#pragma GCC unroll 4 /* so that each division is by a constant */
    for (unsigned unit = 0; unit < 1 << UNIT_BITS; unit++) {
        if (elapsed_ns % units_ns[unit] != 0)
            continue;
        const int64_t count = elapsed_ns / units_ns[unit];
        *step = (count < 0 ? ~((uint64_t)count << 1) : (uint64_t)count << 1) << UNIT_BITS | unit;
        return count >= -STEP_NS_MAX && count <= STEP_NS_MAX;
    }
    return false;
}

uint64_t walrus_logged_after(uint64_t from_ns, uint64_t step)
{
    const uint64_t folded = step >> UNIT_BITS;
    const uint64_t count = folded % 2 != 0 ? ~(folded >> 1) : folded >> 1;
    return from_ns + count * (uint64_t)units_ns[step % (1 << UNIT_BITS)];
}
