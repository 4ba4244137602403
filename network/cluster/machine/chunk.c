#include "network/cluster/machine/chunk.h"

#include "service/base/wire.h"

size_t chunk_size(size_t payload_bytes)
{
    return CHUNK_HEADER_BYTES + (payload_bytes + 7) / 8 * 8;
}

void chunk_finish(uint8_t *bytes, const struct origin *origin, uint64_t serial, size_t payload_bytes)
{
    size_t used = CHUNK_HEADER_BYTES + payload_bytes;
    wire_store32(bytes + 4, (uint32_t)payload_bytes);
    wire_store64(bytes + 8, origin->node);
    wire_store64(bytes + 16, origin->epoch);
    wire_store64(bytes + 24, origin->session);
    wire_store64(bytes + 32, serial);
    chunk_stamp(bytes, 0, 0);
    memset(bytes + used, 0, chunk_size(payload_bytes) - used);
}

void chunk_stamp(uint8_t *bytes, uint64_t leader, uint64_t time_ns)
{
    wire_store32(bytes, CHUNK_VERSION);
    wire_store64(bytes + 40, leader);
    wire_store64(bytes + 48, time_ns);
}

void chunk_mark_resuming(uint8_t *bytes)
{
    wire_store32(bytes, CHUNK_VERSION_RESUMING);
}

bool chunk_decode(const uint8_t *bytes, size_t size, struct chunk *chunk)
{
    if (size < CHUNK_HEADER_BYTES || size > CHUNK_BYTES_MAX || chunk_size(wire_load32(bytes + 4)) != size)
        return false;
    const uint32_t version = wire_load32(bytes);
    if (version != CHUNK_VERSION && version != CHUNK_VERSION_RESUMING)
        return false;
    *chunk = (struct chunk){.origin = {.node = wire_load64(bytes + 8),
                                       .epoch = wire_load64(bytes + 16),
                                       .session = wire_load64(bytes + 24)},
                            .serial = wire_load64(bytes + 32),
                            .leader = wire_load64(bytes + 40),
                            .time_ns = wire_load64(bytes + 48),
                            .resumes = version == CHUNK_VERSION_RESUMING,
                            .payload = {bytes + CHUNK_HEADER_BYTES, wire_load32(bytes + 4)}};
    return chunk->origin.node != 0 && chunk->origin.session != 0 && chunk->serial != 0;
}
