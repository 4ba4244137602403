#include "fs/consuming/plain_readers.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "fs/consuming/consuming.h"
#include "fs/state/open_file.h"
#include "service/base/buffer.h"
#include "service/base/escape.h"
#include "service/host/proc.h"

/* The manual states both. */
static constexpr size_t PLACES = 256;
static constexpr size_t PLACES_OF_TOPIC = 8;

struct place {
    struct plain_reader reader; /* serial 0: the place is free */
    uint64_t topic_id;
    uint64_t topic_created_ns;
    char group[WALRUS_NAME_MAX + 1];
};

static struct {
    pthread_mutex_t mutex;
    uint64_t last_serial;
    struct place places[PLACES];
} list = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static bool is_of_topic(const struct place *place, uint64_t id, uint64_t created_ns)
{
    return place->reader.serial != 0 && place->topic_id == id && place->topic_created_ns == created_ns;
}

/* A topic that has its share of the places gives up its own oldest one, so that it cannot push out the others. */
static size_t choose_place_locked(const struct topic_identity *topic)
{
    size_t oldest = 0;
    size_t oldest_of_topic = 0;
    size_t count = 0;
    for (size_t i = 0; i < PLACES; i++) {
        const uint64_t serial = list.places[i].reader.serial;
        if (serial < list.places[oldest].reader.serial)
            oldest = i;
        if (is_of_topic(&list.places[i], topic->id, topic->created_ns) &&
            (count++ == 0 || serial < list.places[oldest_of_topic].reader.serial))
            oldest_of_topic = i;
    }
    return count < PLACES_OF_TOPIC ? oldest : oldest_of_topic;
}

static void publish(struct open_file *file)
{
    struct plain_reader *reader = &file->consuming->plain;
    pthread_mutex_lock(&list.mutex);
    if (reader->serial == 0 || list.places[reader->place].reader.serial != reader->serial) {
        const struct topic_identity topic = follower_identity(file->consuming->follower);
        const char *group = consumer_group(file->consuming->consumer);
        reader->serial = ++list.last_serial;
        reader->place = choose_place_locked(&topic);
        struct place *place = &list.places[reader->place];
        *place = (struct place){.topic_id = topic.id, .topic_created_ns = topic.created_ns};
        (void)snprintf(place->group, sizeof place->group, "%s", group != nullptr ? group : "default");
    }
    if (reader->first == reader->end)
        *reader = (struct plain_reader){.place = reader->place};
    list.places[reader->place].reader = *reader;
    pthread_mutex_unlock(&list.mutex);
}

void plain_readers_took(struct open_file *file, pid_t thread_id, const struct walrus_entry *entries, size_t count)
{
    struct plain_reader *reader = &file->consuming->plain;
    if (reader->serial == 0) {
        *reader = (struct plain_reader){.thread_id = thread_id, .first = UINT64_MAX};
        (void)proc_read(thread_id, "comm", reader->program, sizeof reader->program);
        reader->program[strcspn(reader->program, "\n")] = '\0';
    }
    for (size_t i = 0; i < count; i++) {
        reader->first = MIN(reader->first, entries[i].sequence);
        reader->end = MAX(reader->end, entries[i].sequence + 1);
    }
    publish(file);
}

void plain_readers_gave_back(struct open_file *file, uint64_t sequence)
{
    struct plain_reader *reader = &file->consuming->plain;
    if (reader->serial != 0) {
        reader->end = MAX(reader->first, sequence);
        publish(file);
    }
}

static const struct place *find_latest_locked(const struct open_file *file, uint64_t before_serial)
{
    const struct place *latest = nullptr;
    for (const struct place *place = list.places; place < list.places + PLACES; place++) {
        if (is_of_topic(place, file->topic_id, file->topic_created_ns) && place->reader.serial < before_serial &&
            (latest == nullptr || place->reader.serial > latest->reader.serial))
            latest = place;
    }
    return latest;
}

void plain_readers_describe(const struct open_file *file, struct buffer *text)
{
    pthread_mutex_lock(&list.mutex);
    const struct place *place = find_latest_locked(file, UINT64_MAX);
    for (unsigned number = 0; place != nullptr; number++) {
        const struct plain_reader *reader = &place->reader;
        const char *program = reader->program[0] != '\0' ? reader->program : "?";
        buffer_printf(text, "reader.%u first=%" PRIu64 " last=%" PRIu64 " pid=%d program=", number, reader->first,
                      reader->end - 1, reader->thread_id);
        escape_add(text, program, strlen(program));
        buffer_printf(text, " group=");
        escape_add(text, place->group, strlen(place->group));
        buffer_printf(text, "\n");
        place = find_latest_locked(file, reader->serial);
    }
    pthread_mutex_unlock(&list.mutex);
}
