/* Appends to RocksDB. Its C interface is loaded at run time, so that walrus does not depend on it. */
#include <dlfcn.h>
#include <endian.h>
#include <err.h>
#include <inttypes.h>
#include <sysexits.h>

#include "tools/bench/loops/loop.h"

/* So large that it is seldom flushed, and the loop measures the write-ahead log. */
constexpr size_t MEMORY_TABLE_BYTES = 1 << 30;

static void *library;
static void *database;
static void *write_options;

/* The timed functions are looked up once. */
static void (*put_entry)(void *, void *, const void *, size_t, const char *, size_t, char **);
static void (*put_into_batch)(void *, const void *, size_t, const char *, size_t);
static void (*write_batch)(void *, void *, void *, char **);
static void (*clear_batch)(void *);

static void *find(const char *name)
{
    void *function = dlsym(library, name);

    if (function == nullptr)
        errx(EX_UNAVAILABLE, "a RocksDB with %s", name);
    return function;
}

/* The function rocksdb_NAME, which has this type. */
#define ROCKSDB(name, ...)                                                                                             \
    (union {                                                                                                           \
        void *address;                                                                                                 \
        typeof(__VA_ARGS__) *function;                                                                                 \
    }){.address = find("rocksdb_" #name)}                                                                              \
        .function

static void require(const char *error)
{
    if (error != nullptr)
        errx(EX_IOERR, "RocksDB: %s", error);
}

static void begin(const struct plan *plan)
{
    char *error = nullptr;

    library = dlopen("librocksdb.so", RTLD_NOW);
    if (library == nullptr)
        library = dlopen("librocksdb.so.7.8", RTLD_NOW);
    if (library == nullptr)
        errx(EX_UNAVAILABLE, "RocksDB (apt-get install librocksdb-dev), and a walrus that is not static");
    put_entry = ROCKSDB(put, *put_entry);
    put_into_batch = ROCKSDB(writebatch_put, *put_into_batch);
    write_batch = ROCKSDB(write, *write_batch);
    clear_batch = ROCKSDB(writebatch_clear, *clear_batch);

    void *options = ROCKSDB(options_create, void *(void))();
    ROCKSDB(options_set_create_if_missing, void(void *, unsigned char))(options, 1);
    ROCKSDB(options_set_write_buffer_size, void(void *, size_t))(options, MEMORY_TABLE_BYTES);
    database = ROCKSDB(open, void *(void *, const char *, char **))(options, plan->place, &error);
    require(error);
    ROCKSDB(options_destroy, void(void *))(options);
    write_options = ROCKSDB(writeoptions_create, void *(void))();
    ROCKSDB(writeoptions_set_sync, void(void *, unsigned char))(write_options, plan_syncs_each(plan));
}

static void enter(struct thread *thread)
{
    thread->state = ROCKSDB(writebatch_create, void *(void))();
}

static void leave(struct thread *thread)
{
    ROCKSDB(writebatch_destroy, void(void *))(thread->state);
}

static uint64_t append(struct thread *thread)
{
    const struct plan *plan = thread->plan;
    char *error = nullptr;

    for (uint64_t i = 0; i < plan->batch; i++) {
        const uint64_t key[] = {htobe64(thread->index), htobe64(thread->done + i)}; /* keeps the entries in order */
        const size_t bytes = plan_next_bytes(plan, &thread->seed);

        if (plan->batch == 1)
            put_entry(database, write_options, key, sizeof(key), payload, bytes, &error);
        else
            put_into_batch(thread->state, key, sizeof(key), payload, bytes);
    }
    if (plan->batch > 1) {
        write_batch(database, write_options, thread->state, &error);
        clear_batch(thread->state);
    }
    require(error);
    return plan->batch;
}

static void check_entries([[maybe_unused]] const struct plan *plan, uint64_t done)
{
    unsigned char (*is_valid)(void *) = ROCKSDB(iter_valid, *is_valid);
    void (*advance)(void *) = ROCKSDB(iter_next, *advance);
    void *options = ROCKSDB(readoptions_create, void *(void))();
    void *iterator = ROCKSDB(create_iterator, void *(void *, void *))(database, options);
    uint64_t held = 0;

    for (ROCKSDB(iter_seek_to_first, void(void *))(iterator); is_valid(iterator) != 0; advance(iterator))
        held++;
    if (held != done)
        errx(EX_DATAERR, "RocksDB holds %" PRIu64 " entries instead of %" PRIu64, held, done);
    ROCKSDB(iter_destroy, void(void *))(iterator);
    ROCKSDB(readoptions_destroy, void(void *))(options);
    ROCKSDB(close, void(void *))(database);
}

const struct loop rocksdb_append = {
    .name = "rocksdb-append", .begin = begin, .enter = enter, .step = append, .leave = leave, .end = check_entries};
