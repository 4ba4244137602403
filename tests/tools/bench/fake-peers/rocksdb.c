/*
 * As much of RocksDB's C interface as `walrus bench peers` calls. FAKE_PEER=refuse: writes fail; lose: one in a hundred
 * is forgotten. FAKE_PEER_LOG: whether writes are to be synced goes there.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#pragma GCC diagnostic ignored "-Wmissing-prototypes" /* rocksdb/c.h has them */

struct db {
    pthread_mutex_t mutex;
    size_t written;
    size_t held;
};
struct options {
    unsigned char create;
    size_t buffer;
};
struct batch {
    size_t count;
};
struct iterator {
    size_t left;
};

static int is_fault(const char *name)
{
    const char *fault = getenv("FAKE_PEER");

    return fault != NULL && strcmp(fault, name) == 0;
}

void *rocksdb_options_create(void)
{
    return calloc(1, sizeof(struct options));
}
void rocksdb_options_destroy(struct options *options)
{
    free(options);
}
void rocksdb_options_set_create_if_missing(struct options *options, unsigned char on)
{
    options->create = on;
}
void rocksdb_options_set_write_buffer_size(struct options *options, size_t bytes)
{
    options->buffer = bytes;
}
struct db *rocksdb_open(const struct options *options, const char *path, char **error)
{
    struct db *db = calloc(1, sizeof(*db));

    pthread_mutex_init(&db->mutex, NULL);
    if (!options->create || options->buffer == 0 || path[0] == '\0')
        *error = strdup("these options cannot be meant");
    if (is_fault("ends"))
        *error = strdup("IO error: not today");
    return db;
}
void rocksdb_close(struct db *db)
{
    free(db);
}
void *rocksdb_writeoptions_create(void)
{
    return calloc(1, 1);
}
void rocksdb_writeoptions_destroy(void *options)
{
    free(options);
}
void rocksdb_writeoptions_set_sync(unsigned char *options, unsigned char on)
{
    const char *path = getenv("FAKE_PEER_LOG");
    FILE *log = path != NULL ? fopen(path, "a") : NULL;

    *options = on;
    if (log != NULL) {
        fprintf(log, "rocksdb %s\n", on ? "sync" : "no sync");
        fclose(log);
    }
}
static void add(struct db *db, size_t count, char **error)
{
    pthread_mutex_lock(&db->mutex);
    if (is_fault("refuse"))
        *error = strdup("IO error: not today");
    for (size_t i = 0; *error == NULL && i < count; i++)
        db->held += ++db->written % 100 == 0 && is_fault("lose") ? 0 : 1;
    pthread_mutex_unlock(&db->mutex);
}
void rocksdb_put(struct db *db, const void *options, const char *key, size_t key_length, const char *value,
                 size_t value_length, char **error)
{
    (void)options, (void)key, (void)key_length, (void)value, (void)value_length;
    add(db, 1, error);
}
void rocksdb_write(struct db *db, const void *options, struct batch *batch, char **error)
{
    (void)options;
    add(db, batch->count, error);
}
struct batch *rocksdb_writebatch_create(void)
{
    return calloc(1, sizeof(struct batch));
}
void rocksdb_writebatch_destroy(struct batch *batch)
{
    free(batch);
}
void rocksdb_writebatch_clear(struct batch *batch)
{
    batch->count = 0;
}
void rocksdb_writebatch_put(struct batch *batch, const char *key, size_t key_length, const char *value,
                            size_t value_length)
{
    (void)key, (void)key_length, (void)value, (void)value_length;
    batch->count++;
}
void *rocksdb_readoptions_create(void)
{
    return calloc(1, 1);
}
void rocksdb_readoptions_destroy(void *options)
{
    free(options);
}
struct iterator *rocksdb_create_iterator(const struct db *db, const void *options)
{
    struct iterator *iterator = calloc(1, sizeof(*iterator));

    (void)options;
    iterator->left = db->held;
    return iterator;
}
void rocksdb_iter_seek_to_first(struct iterator *iterator)
{
    (void)iterator;
}
unsigned char rocksdb_iter_valid(const struct iterator *iterator)
{
    return iterator->left > 0;
}
void rocksdb_iter_next(struct iterator *iterator)
{
    iterator->left--;
}
void rocksdb_iter_destroy(struct iterator *iterator)
{
    free(iterator);
}
void rocksdb_free(void *pointer)
{
    free(pointer);
}
