/*
 * RocksDB through its C interface, loaded when it is asked for, so that walrus does not depend on it. What is measured
 * is its write-ahead log: the memory table is so large that nothing is flushed.
 */
#include <dlfcn.h>
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/clock.h"
#include "tools/bench/compare/peers.h"

#define MEMTABLE_BYTES ((size_t)1 << 30) /* where nobody says how many entries come */
#define ENTRY_BYTES_MORE 128u            /* what the memory table takes for an entry, beside its payload */

/* What rocksdb/c.h declares, as far as it is used here. */
typedef struct rocksdb_t rocksdb_t;
typedef struct rocksdb_options_t rocksdb_options_t;
typedef struct rocksdb_readoptions_t rocksdb_readoptions_t;
typedef struct rocksdb_writeoptions_t rocksdb_writeoptions_t;
typedef struct rocksdb_writebatch_t rocksdb_writebatch_t;
typedef struct rocksdb_iterator_t rocksdb_iterator_t;

static struct {
    rocksdb_options_t *(*options_create)(void);
    void (*options_destroy)(rocksdb_options_t *options);
    void (*options_set_create_if_missing)(rocksdb_options_t *options, unsigned char on);
    void (*options_set_write_buffer_size)(rocksdb_options_t *options, size_t bytes);
    rocksdb_t *(*open)(const rocksdb_options_t *options, const char *path, char **error);
    void (*close)(rocksdb_t *db);
    rocksdb_writeoptions_t *(*writeoptions_create)(void);
    void (*writeoptions_destroy)(rocksdb_writeoptions_t *options);
    void (*writeoptions_set_sync)(rocksdb_writeoptions_t *options, unsigned char on);
    void (*put)(rocksdb_t *db, const rocksdb_writeoptions_t *options, const char *key, size_t key_length,
                const char *value, size_t value_length, char **error);
    void (*write)(rocksdb_t *db, const rocksdb_writeoptions_t *options, rocksdb_writebatch_t *batch, char **error);
    rocksdb_writebatch_t *(*writebatch_create)(void);
    void (*writebatch_destroy)(rocksdb_writebatch_t *batch);
    void (*writebatch_clear)(rocksdb_writebatch_t *batch);
    void (*writebatch_put)(rocksdb_writebatch_t *batch, const char *key, size_t key_length, const char *value,
                           size_t value_length);
    rocksdb_readoptions_t *(*readoptions_create)(void);
    void (*readoptions_destroy)(rocksdb_readoptions_t *options);
    rocksdb_iterator_t *(*create_iterator)(rocksdb_t *db, const rocksdb_readoptions_t *options);
    void (*iter_seek_to_first)(rocksdb_iterator_t *iterator);
    unsigned char (*iter_valid)(const rocksdb_iterator_t *iterator);
    void (*iter_next)(rocksdb_iterator_t *iterator);
    void (*iter_destroy)(rocksdb_iterator_t *iterator);
    void (*free)(void *pointer);
} api;

static const struct {
    const char *name;
    void **function;
} symbols[] = {
    {"rocksdb_options_create", (void **)&api.options_create},
    {"rocksdb_options_destroy", (void **)&api.options_destroy},
    {"rocksdb_options_set_create_if_missing", (void **)&api.options_set_create_if_missing},
    {"rocksdb_options_set_write_buffer_size", (void **)&api.options_set_write_buffer_size},
    {"rocksdb_open", (void **)&api.open},
    {"rocksdb_close", (void **)&api.close},
    {"rocksdb_writeoptions_create", (void **)&api.writeoptions_create},
    {"rocksdb_writeoptions_destroy", (void **)&api.writeoptions_destroy},
    {"rocksdb_writeoptions_set_sync", (void **)&api.writeoptions_set_sync},
    {"rocksdb_put", (void **)&api.put},
    {"rocksdb_write", (void **)&api.write},
    {"rocksdb_writebatch_create", (void **)&api.writebatch_create},
    {"rocksdb_writebatch_destroy", (void **)&api.writebatch_destroy},
    {"rocksdb_writebatch_clear", (void **)&api.writebatch_clear},
    {"rocksdb_writebatch_put", (void **)&api.writebatch_put},
    {"rocksdb_readoptions_create", (void **)&api.readoptions_create},
    {"rocksdb_readoptions_destroy", (void **)&api.readoptions_destroy},
    {"rocksdb_create_iterator", (void **)&api.create_iterator},
    {"rocksdb_iter_seek_to_first", (void **)&api.iter_seek_to_first},
    {"rocksdb_iter_valid", (void **)&api.iter_valid},
    {"rocksdb_iter_next", (void **)&api.iter_next},
    {"rocksdb_iter_destroy", (void **)&api.iter_destroy},
    {"rocksdb_free", (void **)&api.free},
};

bool peer_rocksdb_is_there(void)
{
    /* Debian 12's library package, then whatever the one for developers points at. */
    static const char *const files[] = {"librocksdb.so.7.8", "librocksdb.so"};
    static void *library;

    for (size_t i = 0; library == NULL && i < sizeof(files) / sizeof(files[0]); i++)
        library = dlopen(files[i], RTLD_NOW | RTLD_LOCAL);
    for (size_t i = 0; library != NULL && i < sizeof(symbols) / sizeof(symbols[0]); i++) {
        *symbols[i].function = dlsym(library, symbols[i].name);
        if (*symbols[i].function == NULL)
            return false;
    }
    return library != NULL;
}

/* ---- its life ---------------------------------------------------------------------------------------------------- */

static rocksdb_t *db;
static rocksdb_writeoptions_t *write_options;

/* Frees what the library says; returns an exit code. */
static int fail(struct bench *bench, char *error)
{
    int status = cli_error(bench->cli, CLI_IO, "RocksDB: %s", error);

    api.free(error);
    return status;
}

/* No larger than needed: as much, and a tenth, is reserved on the disk for the log. */
static size_t memtable_bytes(const struct bench_options *options)
{
    if (options->entries == 0)
        return MEMTABLE_BYTES;
    return ((size_t)64 << 20) + (size_t)(options->entries * (options->max_bytes + ENTRY_BYTES_MORE));
}

static int prepare(struct bench *bench)
{
    char path[PEER_PATH_BYTES];
    rocksdb_options_t *options = api.options_create();
    char *error = NULL;

    peer_directory(bench, PEER_ROCKSDB, path);
    api.options_set_create_if_missing(options, 1);
    api.options_set_write_buffer_size(options, memtable_bytes(bench->options));
    db = api.open(options, path, &error);
    api.options_destroy(options);
    if (error != NULL)
        return fail(bench, error);
    write_options = api.writeoptions_create();
    api.writeoptions_set_sync(write_options, bench->sync.mode == WALRUS_SYNC_EACH);
    return CLI_OK;
}

static int finish(struct bench *bench)
{
    char path[PEER_PATH_BYTES];
    rocksdb_readoptions_t *options = api.readoptions_create();
    rocksdb_iterator_t *iterator = api.create_iterator(db, options);
    uint64_t held = 0;

    for (api.iter_seek_to_first(iterator); api.iter_valid(iterator); api.iter_next(iterator))
        held++;
    api.iter_destroy(iterator);
    api.readoptions_destroy(options);
    api.writeoptions_destroy(write_options);
    api.close(db);
    peer_directory(bench, PEER_ROCKSDB, path);
    bench_remove_tree(path);
    return peer_check_count(bench, "RocksDB", held);
}

/* ---- the work ---------------------------------------------------------------------------------------------------- */

/* The thread that wrote it, and a count, so that entries stay in order. */
struct key {
    uint64_t thread;
    uint64_t count;
};

static struct key key_of(const struct bench_load *load, uint64_t count)
{
    return (struct key){htobe64(load->index), htobe64(count)};
}

static int work_error(struct bench_load *load, char *error)
{
    int status = peer_error(load, "RocksDB", error);

    api.free(error);
    return status;
}

static int put_each(struct bench_load *load)
{
    uint64_t entries = 0;
    uint64_t bytes = 0;

    while (entries < load->limit && !bench_stopped(load)) {
        bool sampled = (entries & load->sample_mask) == 0;
        uint64_t begin_ns = sampled ? monotonic_ns() : 0;
        size_t length = bench_next_size(load);
        struct key key = key_of(load, entries);
        char *error = NULL;

        memcpy(load->payload, &entries, sizeof(entries));
        api.put(db, write_options, (const char *)&key, sizeof(key), (const char *)load->payload, length, &error);
        if (error != NULL)
            return work_error(load, error);
        bytes += length;
        bench_count(load, ++entries, bytes);
        if (sampled)
            histogram_add(&load->latency, monotonic_ns() - begin_ns);
    }
    return CLI_OK;
}

static int put_batches(struct bench_load *load)
{
    rocksdb_writebatch_t *batch = api.writebatch_create();
    uint64_t entries = 0;
    uint64_t bytes = 0;
    char *error = NULL;

    while (error == NULL && entries < load->limit && !bench_stopped(load)) {
        uint64_t begin_ns = monotonic_ns();
        uint64_t end = entries + load->bench->options->batch_entries;

        for (end = end < load->limit ? end : load->limit; entries < end; entries++) {
            size_t length = bench_next_size(load);
            struct key key = key_of(load, entries);

            memcpy(load->payload, &entries, sizeof(entries));
            api.writebatch_put(batch, (const char *)&key, sizeof(key), (const char *)load->payload, length);
            bytes += length;
        }
        api.write(db, write_options, batch, &error);
        api.writebatch_clear(batch);
        if (error == NULL) {
            bench_count(load, entries, bytes);
            histogram_add(&load->latency, monotonic_ns() - begin_ns);
        }
    }
    api.writebatch_destroy(batch);
    return error == NULL ? CLI_OK : work_error(load, error);
}

struct bench_side peer_rocksdb_side(const struct bench *bench, bool many)
{
    bool each = bench->sync.mode == WALRUS_SYNC_EACH;

    return (struct bench_side){.name = many   ? each ? "RocksDB WriteBatch, sync" : "RocksDB WriteBatch"
                                       : each ? "RocksDB put, sync"
                                              : "RocksDB put",
                               .prepare = prepare,
                               .work = many ? put_batches : put_each,
                               .finish = finish};
}
