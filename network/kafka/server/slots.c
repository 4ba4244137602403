/* slots.c - an open handle keeps the disk space of a deleted topic, so a slot that is not used is closed soon. */
#include "network/kafka/server/slots.h"

#include <stdlib.h>

#include "service/core/broker.h"

#define UNUSED_MS 10000
#define SWEEP_MS 1000
#define SLOTS_FREE 256 /* further ones need room in the budget */
#define SLOTS_MAX 32768
#define HANDLE_BYTES 256 /* about what a handle and a watch take */
#define KEY_HEAD_BYTES 5 /* the partition, and whether a uuid follows */

/* A row of the catalog is a uuid, and the name with a NUL. The name is empty if the uuid is not known. */
static void add_row(struct buffer *catalog, const uint8_t *uuid, const char *name)
{
    buffer_append(catalog, uuid, KAFKA_UUID_BYTES);
    buffer_append(catalog, name, strlen(name) + 1);
}

static void add_to_catalog(const struct kafka_topic *topic, void *context)
{
    add_row(context, topic->uuid, kafka_topic_has_uuid(topic) ? topic->name : "");
    if (kafka_topic_is_known_as(topic, topic->other_uuid))
        add_row(context, topic->other_uuid, topic->name);
}

static enum kafka_error find_by_uuid(const struct kafka_request *request, struct kafka_wanted *wanted)
{
    struct buffer *catalog = wanted->catalog;
    bool is_complete = true;
    if (catalog->length == 0 && kafka_topics_list(request->site, true, add_to_catalog, catalog) != KAFKA_E_NONE)
        catalog->failed = true;
    if (catalog->failed)
        return KAFKA_E_REQUEST_TIMED_OUT;
    for (size_t at = 0; at < catalog->length;) {
        const char *name = catalog->chars + at + KAFKA_UUID_BYTES;
        is_complete &= name[0] != '\0';
        if (name[0] != '\0' && memcmp(catalog->bytes + at, wanted->name.data, KAFKA_UUID_BYTES) == 0) {
            enum kafka_error error =
                kafka_topic_find(request, (struct walrus_slice){name, strlen(name)}, &wanted->topic);
            kafka_topic_identify(request->site, &wanted->topic);
            if (error != KAFKA_E_NONE || kafka_topic_is_known_as(&wanted->topic, wanted->name.data))
                return error;
            is_complete &= kafka_topic_has_uuid(&wanted->topic);
        }
        at += KAFKA_UUID_BYTES + strlen(name) + 1;
    }
    /* A node without a majority lists its own copy. */
    is_complete =
        is_complete && service_lookup_current(request->site->service, "", &(struct walrus_node){0}, NULL) == WALRUS_OK;
    return is_complete ? KAFKA_E_UNKNOWN_TOPIC_ID : KAFKA_E_REQUEST_TIMED_OUT;
}

static size_t slot_bytes(size_t key_bytes)
{
    return sizeof(struct kafka_slot) + key_bytes + HANDLE_BYTES;
}

static enum kafka_error add_slot(struct kafka_client *client, struct service_topic *topic, const uint8_t *key,
                                 size_t key_bytes, struct kafka_slot **added)
{
    unsigned count = HASH_COUNT(client->slots);
    bool has_room = count < SLOTS_FREE || (count < SLOTS_MAX && kafka_client_count(client));
    struct kafka_slot *slot = has_room ? calloc(1, sizeof *slot + key_bytes) : NULL;
    if (slot != NULL) {
        slot->client = client;
        slot->topic = topic;
        memcpy(slot->key, key, key_bytes);
        HASH_ADD_KEYPTR(hh, client->slots, slot->key, key_bytes, slot);
    }
    if (slot == NULL || slot->hh.tbl == NULL) {
        service_topic_close(topic);
        free(slot);
        return KAFKA_E_REQUEST_TIMED_OUT;
    }
    client->slots_bytes += slot_bytes(key_bytes);
    *added = slot;
    return KAFKA_E_NONE;
}

enum kafka_error kafka_slot_get(struct kafka_client *client, const struct kafka_request *request,
                                struct kafka_wanted *wanted, int32_t partition, struct kafka_slot **slot)
{
    uint8_t key[KEY_HEAD_BYTES + WALRUS_NAME_MAX];
    size_t key_bytes = KEY_HEAD_BYTES + wanted->name.length;
    if (wanted->name.length == 0 || key_bytes > sizeof key)
        return KAFKA_E_INVALID_TOPIC;
    kafka_store32(key, (uint32_t)partition);
    key[KEY_HEAD_BYTES - 1] = wanted->is_uuid;
    memcpy(key + KEY_HEAD_BYTES, wanted->name.data, wanted->name.length);
    HASH_FIND(hh, client->slots, key, key_bytes, *slot);
    if (*slot == NULL) {
        struct service_topic *topic = NULL;
        if (!wanted->is_looked_up)
            wanted->topic.error = wanted->is_uuid ? find_by_uuid(request, wanted)
                                                  : kafka_topic_find(request, wanted->name, &wanted->topic);
        wanted->is_looked_up = true;
        enum kafka_error error = kafka_partition_open(request, &wanted->topic, partition, &topic);
        if (error == KAFKA_E_NONE)
            error = add_slot(client, topic, key, key_bytes, slot);
        if (error != KAFKA_E_NONE)
            return error;
    }
    /* Kafka knows no rename, so its clients see a topic that was deleted and another that is new. */
    if (!(*slot)->is_gone && service_topic_has_lost_name((*slot)->topic))
        kafka_slot_give_up(*slot);
    (*slot)->used_ms = wanted->now_ms;
    return (*slot)->is_gone ? KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION : KAFKA_E_NONE;
}

static void on_change(void *context)
{
    struct kafka_slot *slot = context;
    slot->has_changed = true;
    if (atomic_exchange(&slot->client->wants_wake, false))
        kafka_wake(&slot->client->waiter);
}

enum kafka_error kafka_slot_watch(struct kafka_slot *slot)
{
    if (slot->watch != NULL)
        return KAFKA_E_NONE;
    slot->has_changed = true;
    return kafka_error_of(service_watch_create(slot->topic, on_change, slot, &slot->watch, NULL));
}

void kafka_slot_give_up(struct kafka_slot *slot)
{
    slot->is_gone = true;
    slot->client->swept_ms = 0;
}

void kafka_slots_sweep(struct kafka_client *client, uint64_t now_ms)
{
    if (client->swept_ms != 0 && now_ms - client->swept_ms < SWEEP_MS)
        return;
    client->swept_ms = now_ms;
    for (struct kafka_slot *slot = client->slots, *next; slot != NULL; slot = next) {
        next = slot->hh.next;
        if (!slot->is_gone && now_ms - slot->used_ms < UNUSED_MS)
            continue;
        client->slots_bytes -= slot_bytes(slot->hh.keylen);
        HASH_DEL(client->slots, slot); /* NOLINT(clang-analyzer-unix.Malloc): it takes the first slot for another one */
        service_watch_destroy(slot->watch);
        service_topic_close(slot->topic);
        free(slot);
    }
}
