#include "format/record_header.h"

#include "base/checksum.h"

uint32_t record_seed(uint64_t salt)
{
    uint8_t bytes[8];
    store_le64(bytes, salt);
    return crc32c(0, bytes, sizeof(bytes));
}

uint64_t record_salt_of(uint32_t seed)
{
    /* The checksum is linear in the salt's bits, and those of its first four bytes reach every value: solve for them.
     */
    uint32_t rows[32] = {0}, bits[32] = {0}, wanted = seed ^ record_seed(0), salt = 0;
    for (unsigned i = 0; i < 32; i++) {
        uint32_t row = record_seed(UINT64_C(1) << i) ^ record_seed(0), bit = UINT32_C(1) << i;
        for (unsigned top = 32; top-- > 0 && row != 0;) {
            if (!(row >> top & 1))
                continue;
            if (rows[top] == 0) {
                rows[top] = row;
                bits[top] = bit;
                break;
            }
            row ^= rows[top];
            bit ^= bits[top];
        }
    }
    for (unsigned top = 32; top-- > 0;) {
        if (!(wanted >> top & 1))
            continue;
        wanted ^= rows[top];
        salt ^= bits[top];
    }
    return salt;
}

uint64_t record_lag_decode(uint64_t sequence, uint8_t lag)
{
    if (lag >= 63)
        return 0;
    uint64_t behind = (UINT64_C(1) << lag) - 1;
    return sequence > behind ? sequence - behind : 0;
}

void batch_commit_encode(const struct batch_commit *commit, uint8_t bytes[BATCH_COMMIT_BYTES])
{
    store_le64(bytes, commit->first_sequence);
    store_le32(bytes + 8, commit->entry_count);
    store_le32(bytes + 12, commit->headers_crc);
    store_le64(bytes + 16, commit->payload_bytes);
}

void batch_commit_decode(const uint8_t bytes[BATCH_COMMIT_BYTES], struct batch_commit *commit)
{
    commit->first_sequence = load_le64(bytes);
    commit->entry_count = load_le32(bytes + 8);
    commit->headers_crc = load_le32(bytes + 12);
    commit->payload_bytes = load_le64(bytes + 16);
}

void shared_commit_encode(const struct batch_commit *commit, const struct shared_commit *shared,
                          uint8_t bytes[SHARED_COMMIT_BYTES])
{
    batch_commit_encode(commit, bytes);
    bytes += BATCH_COMMIT_BYTES;
    store_le64(bytes, shared->batch_id);
    store_le32(bytes + 8, shared->part_count);
    store_le32(bytes + 12, shared->part);
    store_le64(bytes + 16, shared->next_topic_id);
    store_le64(bytes + 24, shared->next_sequence);
}

void shared_commit_decode(const uint8_t bytes[SHARED_COMMIT_BYTES], struct shared_commit *shared)
{
    bytes += BATCH_COMMIT_BYTES;
    shared->batch_id = load_le64(bytes);
    shared->part_count = load_le32(bytes + 8);
    shared->part = load_le32(bytes + 12);
    shared->next_topic_id = load_le64(bytes + 16);
    shared->next_sequence = load_le64(bytes + 24);
}
