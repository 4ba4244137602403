#include "service/core/last_consumers.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#define KEY_BYTES 17

/* Two levels: a topic has `groups`, and a group has `consumer`. A topic's `name` is its id, which outlasts a rename. */
struct named {
    struct named *groups;
    struct service_last_consumer consumer;
    UT_hash_handle hh;
    char name[];
};

struct last_consumers {
    pthread_mutex_t mutex;
    struct named *topics;
};

struct last_consumers *last_consumers_create(void)
{
    struct last_consumers *table = calloc(1, sizeof *table);
    if (table != NULL)
        pthread_mutex_init(&table->mutex, NULL);
    return table;
}

void last_consumers_destroy(struct last_consumers *table)
{
    if (table == NULL)
        return;
    last_consumers_forget(table, 0, NULL);
    pthread_mutex_destroy(&table->mutex);
    free(table);
}

static const char *key_of(uint64_t topic_id, char key[KEY_BYTES])
{
    (void)snprintf(key, KEY_BYTES, "%" PRIx64, topic_id);
    return key;
}

static struct named *find(struct named *index, const char *name)
{
    struct named *found;
    HASH_FIND_STR(index, name, found);
    return found;
}

static struct named *find_or_add(struct named **index, const char *name)
{
    struct named *node = find(*index, name);
    if (node != NULL)
        return node;
    size_t length = strlen(name);
    node = calloc(1, sizeof *node + length + 1);
    if (node == NULL)
        return NULL;
    memcpy(node->name, name, length + 1);
    HASH_ADD_KEYPTR(hh, *index, node->name, length, node);
    if (node->hh.tbl != NULL)
        return node;
    free(node);
    return NULL;
}

static void drop(struct named **index, struct named *node)
{
    HASH_DEL(*index, node); // NOLINT(clang-analyzer-unix.Malloc): it assumes a first node that has a predecessor
    free(node);
}

void last_consumers_set(struct last_consumers *table, uint64_t topic_id, const char *group,
                        const struct service_last_consumer *consumer)
{
    char key[KEY_BYTES];
    pthread_mutex_lock(&table->mutex);
    struct named *node = find_or_add(&table->topics, key_of(topic_id, key));
    if (node != NULL)
        node = find_or_add(&node->groups, group);
    if (node != NULL) {
        const struct service_last_consumer before = node->consumer;
        node->consumer = *consumer;
        if (before.time_ns != 0 && before.first_sequence < consumer->first_sequence)
            node->consumer.first_sequence = before.first_sequence;
        node->consumer.program[SERVICE_PROGRAM_MAX - 1] = '\0';
    }
    pthread_mutex_unlock(&table->mutex);
}

struct service_last_consumer last_consumers_get(struct last_consumers *table, uint64_t topic_id, const char *group)
{
    struct service_last_consumer consumer = {0};
    char key[KEY_BYTES];
    pthread_mutex_lock(&table->mutex);
    const struct named *node = find(table->topics, key_of(topic_id, key));
    if (node != NULL)
        node = find(node->groups, group);
    if (node != NULL)
        consumer = node->consumer;
    pthread_mutex_unlock(&table->mutex);
    return consumer;
}

/* The node with this name, or with NULL the first of all nodes; next_match() gives the others. */
static struct named *first_match(struct named *index, const char *name)
{
    return name != NULL ? find(index, name) : index;
}

static struct named *next_match(const struct named *node, const char *name)
{
    return name != NULL ? NULL : node->hh.next;
}

void last_consumers_forget(struct last_consumers *table, uint64_t topic_id, const char *group)
{
    char key[KEY_BYTES];
    const char *topic = topic_id != 0 ? key_of(topic_id, key) : NULL;
    struct named *next_topic;
    struct named *next_group;
    pthread_mutex_lock(&table->mutex);
    for (struct named *outer = first_match(table->topics, topic); outer != NULL; outer = next_topic) {
        next_topic = next_match(outer, topic);
        for (struct named *inner = first_match(outer->groups, group); inner != NULL; inner = next_group) {
            next_group = next_match(inner, group);
            drop(&outer->groups, inner);
        }
        if (outer->groups == NULL)
            drop(&table->topics, outer);
    }
    pthread_mutex_unlock(&table->mutex);
}
