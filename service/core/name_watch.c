#include "service/core/name_watch.h"

#include <pthread.h>
#include <string.h>

#include <utlist.h>
#include <walrus/walrus_names.h>

#include "service/base/crc.h"
#include "service/core/backend.h"

constexpr size_t BUCKET_COUNT = 256;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards the buckets, and is held during hear() */
static struct name_watch *buckets[BUCKET_COUNT];

static struct name_watch **bucket_of(const char *name)
{
    return &buckets[crc64_sum(0, name, strlen(name)) % BUCKET_COUNT];
}

void name_watch_begin(struct name_watch *watch)
{
    struct name_watch **bucket = bucket_of(watch->name);
    pthread_mutex_lock(&mutex);
    DL_APPEND(*bucket, watch);
    pthread_mutex_unlock(&mutex);
}

void name_watch_end(struct name_watch *watch)
{
    struct name_watch **bucket = bucket_of(watch->name);
    pthread_mutex_lock(&mutex);
    DL_DELETE(*bucket, watch);
    pthread_mutex_unlock(&mutex);
}

/* A null name stands for all. */
static void tell_locked(struct name_watch *bucket, const char *name, bool is_rotation)
{
    for (struct name_watch *watch = bucket; watch != nullptr; watch = watch->next) {
        if (name == nullptr || strcmp(watch->name, name) == 0)
            watch->hear(watch, is_rotation);
    }
}

static bool is_known(const char *name)
{
    return name != nullptr && name[0] != '\0';
}

void name_watches_tell(const struct mutation *mutation, enum change_class class)
{
    const char *name = mutation->name;
    const char *new_name = mutation->other_name;
    const bool is_rename = mutation->kind == MUTATION_TOPIC_RENAME || mutation->kind == MUTATION_TOPIC_REPLACE;

    pthread_mutex_lock(&mutex);
    if (class == CHANGE_NAME && name != nullptr) {
        tell_locked(*bucket_of(name), name, false);
    } else if (is_rename && is_known(name) && is_known(new_name)) {
        tell_locked(*bucket_of(name), name, walrus_name_is_rotation(name, new_name));
        tell_locked(*bucket_of(new_name), new_name, false);
    } else {
        for (size_t i = 0; i < BUCKET_COUNT; i++)
            tell_locked(buckets[i], nullptr, false);
    }
    pthread_mutex_unlock(&mutex);
}

uint64_t service_move_count(const struct service *service)
{
    return service->move_count;
}
