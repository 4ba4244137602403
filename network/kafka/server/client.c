/*
 * client.c - a connection keeps its buffers while it is busy, because mapping them anew would cost more than filling
 * them. It waits for the budget with as little as possible, so that those who wait do not block each other.
 */
#include "network/kafka/server/client.h"

#include <stdlib.h>

#include "service/base/clock.h"

#define RETRY_MS 5
#define WAITERS_PER_MS 4 /* many waiters try less often */

bool kafka_client_count(struct kafka_client *client)
{
    size_t bytes = client->in.capacity + client->out.capacity + kafka_batch_bytes(&client->batch) +
                   client->entries_bytes + client->slots_bytes;
    size_t counted = bytes > KAFKA_SMALL_BYTES ? bytes - KAFKA_SMALL_BYTES : 0;
    return (counted == 0 && client->counted_bytes == 0) ||
           budget_count(&client->share, &client->counted_bytes, counted);
}

void kafka_shrink_buffer(struct buffer *buffer)
{
    if (buffer->length == 0 && !buffer->failed) {
        buffer_free(buffer);
    } else if (buffer->length > 0 && buffer->length < buffer->capacity) {
        uint8_t *smaller = realloc(buffer->bytes, buffer->length);
        if (smaller != NULL)
            *buffer = (struct buffer){.bytes = smaller, buffer->length, buffer->length, buffer->failed};
    }
}

void kafka_client_shrink(struct kafka_client *client)
{
    kafka_batch_free(&client->batch);
    walrus_entries_free(&client->entries);
    client->entries_bytes = 0;
    kafka_shrink_buffer(&client->out);
    (void)kafka_client_count(client);
}

static bool pause_until(struct kafka_client *client, uint64_t end_ms)
{
    sleep_ms(RETRY_MS + ++client->shared->waiting / WAITERS_PER_MS);
    client->shared->waiting--;
    return monotonic_ms() < end_ms && !client->shared->is_stopping;
}

/* What the connection cannot free does not count against it, or it could wait for itself. */
bool kafka_client_await_room(struct kafka_client *client)
{
    if (kafka_client_count(client) && budget_is_kept(&client->share, 0))
        return true;
    uint64_t end_ms = monotonic_ms() + client->shared->config.request_timeout_ms;
    kafka_client_shrink(client);
    while (!budget_is_kept(&client->share, client->counted_bytes)) {
        if (!pause_until(client, end_ms))
            return false;
    }
    return true;
}

bool kafka_client_reserve_input(struct kafka_client *client, size_t size)
{
    struct buffer *in = &client->in;
    if (size <= in->capacity)
        return true;
    uint64_t end_ms = monotonic_ms() + client->shared->config.request_timeout_ms;
    while (size > KAFKA_SMALL_BYTES && !budget_take(&client->share, size - in->capacity)) {
        kafka_shrink_buffer(in);
        kafka_client_shrink(client);
        if (!pause_until(client, end_ms))
            return false;
    }
    client->counted_bytes += size > KAFKA_SMALL_BYTES ? size - in->capacity : 0;
    uint8_t *larger = realloc(in->bytes, size);
    if (larger != NULL)
        *in = (struct buffer){.bytes = larger, in->length, size};
    return larger != NULL;
}
