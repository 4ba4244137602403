/*
 * produce.c - a connection starts the batches of all requests that have arrived before it completes the first, so they
 * share a sync or a round of replication. The error code and the offset have a fixed size in the reply, and are filled
 * in afterwards.
 */
#include "network/kafka/server/produce.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/core/broker.h"
#include "service/core/entry_ids.h"
#include "network/kafka/server/configs.h"
#include "network/kafka/server/slots.h"
#include "service/host/budget.h"

#define ACKS_ALL (-1)
#define STARTED_MAX 4096
#define NO_TRANSACTIONS "walrus does not support transactions; remove transactional.id"

struct started_batch {
    struct service_batch batch;
    struct kafka_slot *slot;
    struct kafka_stream_place place;
    size_t reply_at; /* where its error code is in client->out; 0 without a reply */
    struct started_batch *prev, *next;
};

struct produce {
    struct kafka_client *client;
    struct kafka_request *request;
    int16_t acks;
    bool is_transactional;
    struct kafka_stream_place place; /* of the present batch */
    const char *problem;
    struct walrus_error error;
};

static enum kafka_error error_of(struct kafka_slot *slot, enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_E_DELETED)
        kafka_slot_give_up(slot);
    if (code == WALRUS_E_TOO_MANY && error->system_errno == EDQUOT) /* a unique topic's limit of ids */
        return KAFKA_E_POLICY_VIOLATION;
    switch (code) {
    case SERVICE_E_FENCED:
        return KAFKA_E_INVALID_PRODUCER_EPOCH;
    case SERVICE_E_OUT_OF_ORDER:
        return KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER;
    case WALRUS_E_NO_SPACE: /* all clients retry this, and know that nothing was stored */
        return KAFKA_E_NOT_ENOUGH_REPLICAS;
    case WALRUS_E_TOO_LARGE: /* splitting the batch would not help */
        return KAFKA_E_RECORD_LIST_TOO_LARGE;
    case WALRUS_E_INVALID: /* such as a malformed walrus.not-before; no client retries this */
        return KAFKA_E_INVALID_RECORD;
    default:
        return kafka_error_of(code);
    }
}

/* The log keeps the order of a producer that it knows. For any other, the connection must. `slot` may be NULL. */
static void note_outcome(struct kafka_client *client, struct kafka_slot *slot, struct kafka_stream_place place,
                         enum kafka_error error)
{
    bool shows_producer = error == KAFKA_E_NONE || error == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER ||
                          error == KAFKA_E_INVALID_PRODUCER_EPOCH;
    if (slot != NULL && shows_producer)
        slot->known_stream = place.stream;
    else if (slot == NULL || slot->is_gone || slot->known_stream != place.stream)
        client->must_end |= !kafka_gaps_note(&client->gaps, place);
}

/* Turns "out of order" into a code that is retried, while the missing batch may still come. `slot` may be NULL. */
static enum kafka_error excuse_gap(struct kafka_client *client, struct kafka_slot *slot, enum kafka_error error)
{
    enum kafka_error answer = kafka_make_error_retriable(&client->gaps, error);
    if (slot != nullptr && client->shared->config.site.is_cluster && kafka_gaps_may_close(&slot->gap_end_ms, error))
        return KAFKA_E_NOT_ENOUGH_REPLICAS;
    return answer;
}

void kafka_produce_complete(struct kafka_client *client)
{
    for (struct started_batch *started = client->started, *next; started != NULL; started = next) {
        struct walrus_error error;
        enum walrus_code code = service_batch_complete(&started->batch, &error);
        if (code != WALRUS_OK)
            kafka_log_refusal(&(struct kafka_request){.key = KAFKA_PRODUCE, .host = client->host}, "%s", error.message);
        enum kafka_error outcome = error_of(started->slot, code, &error);
        started->slot->has_first_batch = false;
        started->slot->has_timed_out = code == WALRUS_E_TIMED_OUT;
        note_outcome(client, started->slot, started->place, outcome);
        outcome = excuse_gap(client, started->slot, outcome);
        /* This batch may have been stored. Its retry finds has_timed_out set, and is sent to another node. */
        if (code != WALRUS_E_TIMED_OUT)
            outcome = kafka_error_for(KAFKA_PRODUCE, outcome);
        if (started->reply_at != 0 && !client->out.failed) {
            uint8_t *place = client->out.bytes + started->reply_at;
            kafka_store16(place, (uint16_t)outcome);
            /* A client counts each record's offset from this one, so a batch with repeats has none. */
            bool has_offset = code == WALRUS_OK && started->batch.receipt.sequence != WALRUS_REPEATED;
            kafka_store64(place + 2, has_offset ? started->batch.receipt.sequence : UINT64_MAX);
        }
        client->must_end |= started->reply_at == 0 && code != WALRUS_OK;
        next = started->next;
        free(started);
    }
    client->started = NULL;
    client->started_count = 0;
}

static enum kafka_error decode(struct produce *produce, struct walrus_slice records)
{
    struct kafka_client *client = produce->client;
    produce->problem = "the server's buffers are full";
    if (!kafka_client_await_room(client))
        return KAFKA_E_REQUEST_TIMED_OUT;
    while (sem_wait(&client->shared->decoders) != 0) {
    }
    enum kafka_error error = kafka_batch_decode(&client->batch, records);
    (void)kafka_client_count(client);
    sem_post(&client->shared->decoders);
    if (client->batch.plain.length + client->batch.slices.length > KAFKA_SMALL_BYTES)
        client->busy_ms = monotonic_ms();
    produce->problem = error != KAFKA_E_NONE ? client->batch.problem : NULL;
    return error;
}

static enum kafka_error start(struct produce *produce, struct kafka_slot *slot)
{
    struct kafka_client *client = produce->client;
    const struct kafka_batch *batch = &client->batch;
    struct started_batch *started = malloc(sizeof *started);
    if (started == NULL)
        return KAFKA_E_REQUEST_TIMED_OUT;
    *started =
        (struct started_batch){.batch = {.topic = slot->topic,
                                         .entries = batch->values,
                                         .metadata = batch->fields.length > 0 ? batch->metadata : NULL,
                                         .count = batch->count,
                                         .flags = produce->acks == ACKS_ALL ? WALRUS_DURABLE : 0,
                                         .has_producer = batch->producer_id >= 0,
                                         .producer = {(uint64_t)batch->producer_id, (uint32_t)batch->producer_epoch,
                                                      (uint32_t)batch->first_number}},
                               .slot = slot,
                               .place = produce->place,
                               .reply_at = produce->acks != 0 ? client->out.length : 0};
    enum walrus_code code = entry_ids_are_given(started->batch.metadata, batch->count)
                                ? entry_ids_check_topic(slot->topic, service_topic_name(slot->topic), &produce->error)
                                : WALRUS_OK;
    if (code == WALRUS_OK)
        code = service_batch_start(&started->batch, &produce->error);
    if (code != WALRUS_OK) {
        free(started);
        produce->problem = produce->error.message;
        return error_of(slot, code, &produce->error);
    }
    DL_APPEND(client->started, started);
    client->started_count++;
    slot->has_first_batch = produce->place.stream != 0 && produce->place.stream != slot->known_stream;
    return KAFKA_E_NONE;
}

static enum kafka_error append(struct produce *produce, struct kafka_slot *slot, struct walrus_slice records)
{
    if (!kafka_may(produce->request, MUTATION_APPEND, &(struct mutation){.topic = slot->topic})) {
        produce->problem = "the client may not write to this topic, or the log is read-only";
        return KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    }
    /* Without a majority this read fails at once, whereas each batch would hold up the connection's other shards. */
    if (slot->has_timed_out &&
        service_topic_info_current(slot->topic, &(struct walrus_topic_info){0}, &produce->error) != WALRUS_OK) {
        produce->problem = produce->error.message;
        return error_of(slot, produce->error.code, &produce->error);
    }
    if (kafka_slot_read_limit(slot, &produce->error) != WALRUS_OK) {
        produce->problem = produce->error.message;
        return error_of(slot, produce->error.code, &produce->error);
    }
    if (records.length > slot->batch_bytes_max) {
        produce->problem = "the batch is larger than the topic's max.message.bytes";
        return KAFKA_E_MESSAGE_TOO_LARGE;
    }
    if (budget_check_request(records.length, &produce->error) != WALRUS_OK) {
        produce->problem = produce->error.message;
        return KAFKA_E_MESSAGE_TOO_LARGE;
    }
    enum kafka_error error = decode(produce, records);
    return error == KAFKA_E_NONE ? start(produce, slot) : error;
}

/* Asks the log only about a slot's first batch of a producer. */
static bool may_overtake_first_batch(const struct produce *produce, struct kafka_slot *slot,
                                     struct walrus_slice records)
{
    uint64_t id = 0;
    uint32_t number = 0;
    return produce->client->shared->config.site.is_cluster && slot->known_stream != produce->place.stream &&
           kafka_batch_peek_producer(records, &id, &number) && number != 0 &&
           !service_producer_is_known(slot->topic, id) && kafka_gaps_delays_stranger(&slot->stranger, produce->place);
}

/* No batch starts behind one whose producer the log may not know, because the log could store only the later one. */
static enum kafka_error append_in_order(struct produce *produce, struct kafka_wanted *wanted, int32_t partition,
                                        struct walrus_slice records)
{
    struct kafka_client *client = produce->client;
    struct kafka_slot *slot = NULL;
    if (produce->acks < ACKS_ALL || produce->acks > 1)
        return KAFKA_E_INVALID_REQUIRED_ACKS;
    if (produce->is_transactional) {
        produce->problem = NO_TRANSACTIONS;
        return KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    }
    enum kafka_error error = kafka_slot_get(client, produce->request, wanted, partition, &slot);
    if (client->started_count >= STARTED_MAX || (slot != NULL && slot->has_first_batch))
        kafka_produce_complete(client);
    produce->place = kafka_gaps_place(wanted->name, partition, records);
    bool may_lack_note = client->must_end && produce->place.stream != 0;
    if (kafka_gaps_is_early(&client->gaps, produce->place) || may_lack_note)
        error = KAFKA_E_NOT_ENOUGH_REPLICAS;
    /* The slot keeps the order meanwhile. The connection has no room to note this for many partitions. */
    if (error == KAFKA_E_NONE && slot != NULL && may_overtake_first_batch(produce, slot, records))
        return KAFKA_E_NOT_ENOUGH_REPLICAS;
    if (error == KAFKA_E_NONE && slot != NULL)
        error = append(produce, slot, records);
    if (error == KAFKA_E_NONE)
        return error;
    note_outcome(client, slot, produce->place, error);
    return excuse_gap(client, slot, error);
}

static void produce_partition(struct produce *produce, struct kafka_wanted *wanted)
{
    struct kafka_request *request = produce->request;
    struct kafka_writer *out = &request->out;
    int32_t partition = kafka_get_i32(&request->in);
    struct walrus_slice records = kafka_get_bytes(&request->in);
    kafka_get_tags(&request->in);
    kafka_put_i32(out, partition);
    produce->problem = NULL;
    enum kafka_error error =
        produce->client->is_trial ? KAFKA_E_NONE : append_in_order(produce, wanted, partition, records);
    if (produce->problem != NULL)
        kafka_log_refusal(request, "topic '%.*s': %s", (int)wanted->name.length, (const char *)wanted->name.data,
                          produce->problem);
    produce->client->must_end |= error != KAFKA_E_NONE && produce->acks == 0;
    kafka_put_i16(out, kafka_error_for(KAFKA_PRODUCE, error));
    kafka_put_i64(out, -1); /* the first offset */
    if (request->version >= 2)
        kafka_put_i64(out, -1); /* the time of the append */
    if (request->version >= 5)
        kafka_put_i64(out, -1); /* the start of the log */
    if (request->version >= 8) {
        kafka_put_array(out, 0);
        kafka_put_text(out, produce->problem);
    }
    kafka_put_tags(out);
}

void kafka_produce(struct kafka_client *client, struct kafka_request *request)
{
    struct produce produce = {.client = client, .request = request};
    struct kafka_wanted wanted = {.now_ms = monotonic_ms()};
    produce.is_transactional = request->version >= 3 && kafka_get_string(&request->in).data != NULL;
    produce.acks = kafka_get_i16(&request->in);
    (void)kafka_get_i32(&request->in); /* the timeout: --write-timeout applies instead */
    client->is_silent = produce.acks == 0;
    for (int32_t topics = kafka_echo_array(request); topics > 0; topics--) {
        wanted.name = kafka_echo_string(request);
        wanted.is_looked_up = false;
        for (int32_t partitions = kafka_echo_array(request); partitions > 0; partitions--)
            produce_partition(&produce, &wanted);
        kafka_echo_tags(request);
    }
    if (request->version >= 1)
        kafka_put_i32(&request->out, 0);
    kafka_echo_tags(request);
}

/* A producer that asks again gets a new id, not a higher epoch. Kafka does the same without a transaction. */
void kafka_init_producer_id(struct kafka_client *client, struct kafka_request *request)
{
    enum kafka_error error = KAFKA_E_NONE;
    uint64_t id = UINT64_MAX;
    bool is_transactional = kafka_get_string(&request->in).data != NULL;
    (void)kafka_get_i32(&request->in);
    if (request->version >= 3) {
        (void)kafka_get_i64(&request->in);
        (void)kafka_get_i16(&request->in);
    }
    if (!kafka_end_request(request) || client->is_trial)
        return;
    if (is_transactional) {
        kafka_log_refusal(request, NO_TRANSACTIONS);
        error = KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    } else if ((request->user->rights & RIGHT_WRITE) == 0) {
        kafka_log_refusal(request, "the client may not write, or the log is read-only");
        error = KAFKA_E_CLUSTER_AUTHORIZATION_FAILED;
    } else if (service_producer_id(&id, NULL) != WALRUS_OK) {
        error = KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS;
    }
    kafka_put_i32(&request->out, 0);
    kafka_put_i16(&request->out, error);
    kafka_put_i64(&request->out, (int64_t)id);
    kafka_put_i16(&request->out, error == KAFKA_E_NONE ? 0 : -1);
    kafka_put_tags(&request->out);
}
