/*
 * fetch.c - a fetch builds its whole reply. If that has too few bytes, the fetch drops it, waits for a watch and builds
 * it again. A partition whose watch has not fired costs no call of the service.
 *
 * A node of a cluster may be behind. So it asks for the current end before it calls an offset out of range, and an idle
 * connection now and then checks that the node is not cut off.
 */
#include "network/kafka/server/fetch.h"

#include <sys/param.h>

#include "service/base/clock.h"
#include "service/core/broker.h"
#include "network/kafka/server/slots.h"

#define REPLY_BYTES_MAX ((size_t)16 << 20) /* a single entry may exceed it */
#define READ_BYTES ((size_t)256 << 10)
#define RECORD_BYTES_MIN 8
#define WAIT_MS_MAX 30000
#define SHRINK_MS 100 /* a fetch that has waited so long frees its buffers */
#define GATHER_MS 5   /* the pause before a reply that was too small is built again */
#define PROBE_MS 2000
/* kafka-python 2.0 fetches with version 4, and knows no control batches. It waits for the next record instead. */
#define GAP_VERSION_MIN 5

struct fetch {
    struct kafka_client *client;
    struct kafka_request *request;
    size_t bytes_max;
    struct buffer catalog;
    /* of one attempt */
    size_t bytes;
    size_t partitions;
    size_t probed_partition; /* counted from 1; 0: none */
    bool is_final;           /* it has an error, or no room for more */
};

enum kafka_error kafka_error_of_read(const struct kafka_request *request, enum walrus_code code,
                                     const struct walrus_error *error)
{
    if (code != WALRUS_OK && code != WALRUS_E_RANGE && code != WALRUS_E_DELETED)
        kafka_log_refusal(request, "%s", error->message);
    return code == WALRUS_E_DAMAGED ? KAFKA_E_CORRUPT_MESSAGE : kafka_error_of(code);
}

static enum kafka_error refresh(struct fetch *fetch, struct kafka_slot *slot, bool must_be_current)
{
    struct walrus_topic_info info;
    struct walrus_error error;
    slot->has_changed = false;
    enum walrus_code code = must_be_current ? service_topic_info_current(slot->topic, &info, &error)
                                            : service_topic_info(slot->topic, &info, &error);
    if (code == WALRUS_OK && info.deleted)
        code = WALRUS_E_DELETED;
    if (code == WALRUS_E_DELETED)
        kafka_slot_give_up(slot);
    if (code == WALRUS_OK) {
        slot->first_sequence = info.first_sequence;
        slot->next_sequence = info.next_sequence;
    } else {
        slot->has_changed = true;
    }
    return kafka_error_of_read(fetch->request, code, &error);
}

static enum kafka_error locate(struct fetch *fetch, struct kafka_slot *slot, int64_t offset)
{
    if (!kafka_may(fetch->request, READ_OPERATION(QUERY_ENTRIES), &(struct mutation){.topic = slot->topic}))
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    enum kafka_error error = kafka_slot_watch(slot);
    if (error == KAFKA_E_NONE && (slot->has_changed || (uint64_t)offset != slot->next_sequence))
        error = refresh(fetch, slot, false);
    if (error == KAFKA_E_NONE &&
        (offset > (int64_t)slot->next_sequence || fetch->partitions == fetch->probed_partition))
        error = refresh(fetch, slot, true);
    if (error == KAFKA_E_NONE && (offset < (int64_t)slot->first_sequence || offset > (int64_t)slot->next_sequence))
        error = KAFKA_E_OFFSET_OUT_OF_RANGE;
    return error;
}

static enum walrus_code read_some(struct kafka_client *client, struct kafka_slot *slot, size_t room,
                                  struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = MIN(room, READ_BYTES),
                                              .max_entries =
                                                  MIN(MIN(room / RECORD_BYTES_MIN + 1, WALRUS_BATCH_ENTRIES_MAX),
                                                      slot->next_sequence - slot->position.sequence)};
    enum walrus_code code = service_read_entries(slot->topic, &slot->position, &limits, &client->entries, error);
    client->entries_bytes =
        client->entries.buffer_capacity + client->entries.items_capacity * sizeof(struct walrus_entry);
    return code;
}

/* A partition's first entry may exceed the partition's limit. The reply's first entry may exceed every limit. */
static enum kafka_error put_records(struct fetch *fetch, struct kafka_slot *slot, uint64_t offset, size_t bytes_max)
{
    struct kafka_client *client = fetch->client;
    struct walrus_error error;
    enum walrus_code code = WALRUS_OK;
    size_t bytes = 0;
    if (fetch->bytes == 0 && !kafka_client_await_room(client))
        return KAFKA_E_REQUEST_TIMED_OUT;
    if (!slot->has_position || slot->position.sequence != offset)
        code = service_seek_sequence(slot->topic, offset, &slot->position, &error);
    while (code == WALRUS_OK && slot->position.sequence < slot->next_sequence) {
        size_t room = MIN(bytes_max - MIN(bytes, bytes_max), fetch->bytes_max - MIN(fetch->bytes, fetch->bytes_max));
        if (fetch->bytes > 0 &&
            ((bytes > 0 && room == 0) || fetch->bytes >= fetch->bytes_max || !kafka_client_count(client))) {
            fetch->is_final = true;
            break;
        }
        code = read_some(client, slot, room, &error);
        if (code != WALRUS_OK || client->entries.count == 0)
            break;
        size_t start = client->out.length;
        size_t taken = kafka_batch_encode(client->entries.items, client->entries.count, room, &client->out);
        size_t added = client->out.length - start;
        if (taken == client->entries.count && kafka_batch_is_gap(client->out.bytes + start) &&
            fetch->request->version < GAP_VERSION_MIN) {
            client->out.length = start;
            continue;
        }
        bool fits = bytes > 0 ? added <= room : fetch->bytes == 0 || fetch->bytes + added <= fetch->bytes_max;
        client->out.length = fits ? client->out.length : start;
        bytes += fits ? added : 0;
        fetch->bytes += fits ? added : 0;
        if (!fits || taken < client->entries.count) {
            fetch->is_final = true;
            break;
        }
    }
    slot->has_position = code == WALRUS_OK;
    return bytes > 0 ? KAFKA_E_NONE : kafka_error_of_read(fetch->request, code, &error);
}

static void fetch_partition(struct fetch *fetch, struct kafka_wanted *wanted)
{
    struct kafka_request *request = fetch->request;
    struct kafka_reader *in = &request->in;
    struct kafka_writer *out = &request->out;
    struct kafka_slot *slot = NULL;
    int32_t partition = kafka_get_i32(in);
    if (request->version >= 9)
        (void)kafka_get_i32(in); /* the leader's epoch */
    int64_t offset = kafka_get_i64(in);
    if (request->version >= 12)
        (void)kafka_get_i32(in); /* the last epoch that was fetched */
    if (request->version >= 5)
        (void)kafka_get_i64(in); /* the start of a follower's log */
    int32_t bytes_max = kafka_get_i32(in);
    kafka_get_tags(in);
    fetch->partitions++;
    if (fetch->client->is_trial)
        return;

    enum kafka_error error = kafka_slot_get(fetch->client, request, wanted, partition, &slot);
    if (error == KAFKA_E_NONE)
        error = locate(fetch, slot, offset);
    bool has_range = error == KAFKA_E_NONE || error == KAFKA_E_OFFSET_OUT_OF_RANGE;
    kafka_put_i32(out, partition);
    size_t error_at = out->buffer->length;
    kafka_put_i16(out, KAFKA_E_NONE);
    kafka_put_i64(out, has_range ? (int64_t)slot->next_sequence : -1); /* the high watermark */
    kafka_put_i64(out, has_range ? (int64_t)slot->next_sequence : -1); /* the last stable offset */
    if (request->version >= 5)
        kafka_put_i64(out, has_range ? (int64_t)slot->first_sequence : -1);
    kafka_put_array(out, 0); /* aborted transactions */
    if (request->version >= 11)
        kafka_put_i32(out, -1); /* the preferred replica */
    size_t mark = kafka_begin_length(out);
    size_t start = out->buffer->length;
    if (error == KAFKA_E_NONE && (uint64_t)offset < slot->next_sequence && !out->buffer->failed)
        error = put_records(fetch, slot, (uint64_t)offset, (size_t)MAX(bytes_max, 0));
    kafka_end_length(out, mark, out->buffer->length - start);
    kafka_put_tags(out);
    if (!out->buffer->failed)
        kafka_store16(out->buffer->bytes + error_at, (uint16_t)kafka_error_for(KAFKA_FETCH, error));
    fetch->is_final |= error != KAFKA_E_NONE;
}

static void fetch_topics(struct fetch *fetch)
{
    struct kafka_request *request = fetch->request;
    struct kafka_wanted wanted = {
        .is_uuid = request->version >= 13, .now_ms = monotonic_ms(), .catalog = &fetch->catalog};
    fetch->bytes = fetch->partitions = 0;
    for (int32_t topics = kafka_echo_array(request); topics > 0; topics--) {
        if (wanted.is_uuid) {
            wanted.name = (struct walrus_slice){kafka_get_uuid(&request->in), KAFKA_UUID_BYTES};
            kafka_put_raw(&request->out, wanted.name.data, KAFKA_UUID_BYTES);
        } else {
            wanted.name = kafka_echo_string(request);
        }
        wanted.is_looked_up = false;
        for (int32_t partitions = kafka_echo_array(request); partitions > 0; partitions--)
            fetch_partition(fetch, &wanted);
        kafka_echo_tags(request);
    }
}

/* The topics that a session forgets, and the client's rack. */
static void skip_rest(struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    for (int32_t topics = request->version >= 7 ? kafka_get_array(in) : 0; topics > 0; topics--) {
        if (request->version >= 13)
            (void)kafka_get_uuid(in);
        else
            (void)kafka_get_string(in);
        kafka_skip_numbers(in);
        kafka_get_tags(in);
    }
    if (request->version >= 11)
        (void)kafka_get_string(in);
}

static enum kafka_wakeup await_change(struct fetch *fetch, uint64_t end_ms)
{
    struct kafka_client *client = fetch->client;
    if (fetch->bytes > 0)
        sleep_ms(GATHER_MS);
    if (client->counted_bytes > 0 && monotonic_ms() + SHRINK_MS < end_ms) {
        enum kafka_wakeup wakeup = kafka_wait(&client->waiter, monotonic_ms() + SHRINK_MS);
        if (wakeup != KAFKA_TIMED_OUT)
            return wakeup;
        kafka_client_shrink(client);
    }
    return kafka_wait(&client->waiter, end_ms);
}

static void fetch_until(struct fetch *fetch, size_t bytes_min, uint64_t end_ms)
{
    struct kafka_client *client = fetch->client;
    const struct kafka_reader topics = fetch->request->in;
    size_t start = client->out.length;
    for (;;) {
        client->wants_wake = true;
        fetch_topics(fetch);
        fetch->probed_partition = 0;
        if (fetch->bytes >= bytes_min || fetch->is_final || client->is_trial || monotonic_ms() >= end_ms)
            break;
        enum kafka_wakeup wakeup = await_change(fetch, end_ms);
        if (wakeup == KAFKA_CANCELLED)
            break;
        uint64_t now_ms = monotonic_ms();
        if (wakeup == KAFKA_TIMED_OUT) {
            if (!fetch->request->site->is_cluster || fetch->partitions == 0 || now_ms < client->probed_ms + PROBE_MS)
                break;
            client->probed_ms = now_ms;
            fetch->probed_partition = client->probes++ % fetch->partitions + 1;
        }
        fetch->request->in = topics;
        client->out.length = start;
    }
    client->wants_wake = false;
}

void kafka_fetch(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_reader *in = &request->in;
    struct fetch fetch = {.client = client, .request = request};
    (void)kafka_get_i32(in); /* the replica */
    int32_t wait_ms = kafka_get_i32(in);
    int32_t bytes_min = kafka_get_i32(in);
    int32_t bytes_max = kafka_get_i32(in);
    (void)kafka_get_i8(in); /* the isolation level */
    kafka_put_i32(&request->out, 0);
    if (request->version >= 7) {
        (void)kafka_get_i32(in);
        /* The session 0 tells the client to name all partitions each time. A positive epoch continues a session. */
        bool continues_session = kafka_get_i32(in) > 0;
        kafka_put_i16(&request->out, continues_session ? KAFKA_E_FETCH_SESSION_ID_NOT_FOUND : KAFKA_E_NONE);
        kafka_put_i32(&request->out, 0);
        if (continues_session) {
            kafka_put_array(&request->out, 0);
            kafka_put_tags(&request->out);
            return;
        }
    }
    fetch.bytes_max = MIN((size_t)MAX(bytes_max, 0), REPLY_BYTES_MAX);
    request->out.limit += REPLY_BYTES_MAX + WALRUS_ENTRY_MAX;
    fetch_until(&fetch, (size_t)MAX(bytes_min, 0), monotonic_ms() + (uint64_t)MIN(MAX(wait_ms, 0), WAIT_MS_MAX));
    buffer_free(&fetch.catalog);
    skip_rest(request);
    kafka_echo_tags(request);
}
