/*
 * volatile_disk.c - an nbdkit plugin: a disk in memory with a volatile cache. What was written is read back at once,
 * and is safe once it was flushed; a power cut takes any part of the rest, sector by sector, in any order. It also
 * fails writes and flushes on request, and lies about flushes (volatile_control.h).
 *
 *   nbdkit -f -U SOCKET libvolatile_disk.so size=BYTES control=FILE
 */
#define NBDKIT_API_VERSION 2
#include <nbdkit-plugin.h>

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "../support/random.h"
#include "volatile_control.h"

#define THREAD_MODEL NBDKIT_THREAD_MODEL_SERIALIZE_ALL_REQUESTS
#define SECTOR_BYTES 512u

struct unflushed {
    struct unflushed *next;
    uint64_t offset;
    uint32_t length;
    uint8_t bytes[];
};

static uint64_t disk_bytes;
static struct volatile_control *control;
static uint8_t *safe, *shown; /* the same but for what is not flushed */
static struct unflushed *oldest, **newest = &oldest;
static uint64_t unflushed_count;
static bool dark; /* the cut was carried out */

/* ---- cutting ---- */

enum loss { LOSE_ALL, LOSE_NOTHING, LOSE_WRITES, LOSE_SECTORS, LOSE_NEWEST, LOSE_OLDEST, LOSSES };

/* How much of a request, from a byte on, reaches the disk or not as one. */
static bool is_kept(struct random_source *random, enum loss loss, unsigned percent, uint64_t number, uint64_t edge)
{
    switch (loss) {
    case LOSE_ALL:
        return false;
    case LOSE_NOTHING:
        return true;
    case LOSE_NEWEST:
        return number < edge || (number == edge && random_percent(random, 50));
    case LOSE_OLDEST:
        return number >= edge;
    default:
        return random_percent(random, percent);
    }
}

/* What is not flushed is settled one way or the other, and the disk shows what is left. */
static void settle(uint64_t seed)
{
    struct random_source random = {seed};
    enum loss loss = (enum loss)random_below(&random, LOSSES);
    unsigned percent = (unsigned)random_between(&random, 5, 95);
    uint64_t edge = unflushed_count > 0 ? random_below(&random, unflushed_count) : 0;
    uint64_t number = 0;
    for (struct unflushed *write = oldest; write; write = write->next, number++) {
        bool whole = loss == LOSE_WRITES && random_percent(&random, percent);
        for (uint32_t at = 0; at < write->length;) {
            uint32_t part = SECTOR_BYTES - (uint32_t)((write->offset + at) % SECTOR_BYTES);
            part = part < write->length - at ? part : write->length - at;
            bool kept = loss == LOSE_WRITES ? whole : is_kept(&random, loss, percent, number, edge);
            if (kept)
                memcpy(safe + write->offset + at, write->bytes + at, part);
            atomic_fetch_add(kept ? &control->kept_sectors : &control->lost_sectors, 1);
            at += part;
        }
    }
    while (oldest) {
        struct unflushed *write = oldest;
        oldest = write->next;
        memcpy(shown + write->offset, safe + write->offset, write->length);
        free(write);
    }
    newest = &oldest;
    unflushed_count = 0;
}

/* False: there is no power. */
static bool has_power(void)
{
    bool cut = atomic_load(&control->cut) != 0;
    if (cut && !dark)
        settle(atomic_load(&control->seed));
    dark = cut;
    return !cut;
}

/* Whether this request is to fail, *error telling how. */
static bool fails(_Atomic uint32_t *failing)
{
    uint32_t left = atomic_load(failing);
    if (left == 0)
        return false;
    atomic_store(failing, left - 1);
    atomic_fetch_add(&control->failed, 1);
    uint32_t error = atomic_load(&control->error);
    nbdkit_set_error(error != 0 ? (int)error : EIO);
    return true;
}

static int no_power(void)
{
    nbdkit_set_error(EIO);
    return -1;
}

/* ---- requests ---- */

static int volatile_pread(void *handle, void *buffer, uint32_t count, uint64_t offset, uint32_t flags)
{
    (void)handle;
    (void)flags;
    if (!has_power())
        return no_power();
    memcpy(buffer, shown + offset, count);
    return 0;
}

static int volatile_flush(void *handle, uint32_t flags)
{
    (void)handle;
    (void)flags;
    if (!has_power())
        return no_power();
    atomic_fetch_add(&control->flushes, 1);
    if (fails(&control->failing_flushes))
        return -1; /* all stays in the cache: another file's sync may have it flushed, and be told the truth */
    if (atomic_load(&control->lies) != 0)
        return 0;
    while (oldest) {
        struct unflushed *write = oldest;
        oldest = write->next;
        memcpy(safe + write->offset, write->bytes, write->length);
        free(write);
    }
    newest = &oldest;
    unflushed_count = 0;
    return 0;
}

static int volatile_pwrite(void *handle, const void *buffer, uint32_t count, uint64_t offset, uint32_t flags)
{
    if (!has_power())
        return no_power();
    atomic_fetch_add(&control->writes, 1);
    if (fails(&control->failing_writes))
        return -1;
    struct unflushed *write = malloc(sizeof(*write) + count);
    if (!write) {
        nbdkit_set_error(ENOMEM);
        return -1;
    }
    *write = (struct unflushed){.offset = offset, .length = count};
    memcpy(write->bytes, buffer, count);
    memcpy(shown + offset, buffer, count);
    *newest = write;
    newest = &write->next;
    unflushed_count++;
    return flags & NBDKIT_FLAG_FUA ? volatile_flush(handle, 0) : 0;
}

/* ---- the plugin ---- */

static int volatile_config(const char *key, const char *value)
{
    if (strcmp(key, "size") == 0) {
        int64_t size = nbdkit_parse_size(value);
        disk_bytes = size > 0 ? (uint64_t)size : 0;
        return size > 0 ? 0 : -1;
    }
    if (strcmp(key, "control") != 0) {
        nbdkit_error("unknown parameter '%s'", key);
        return -1;
    }
    int fd = open(value, O_RDWR | O_CLOEXEC);
    void *mapped = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof(*control), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (fd >= 0)
        close(fd);
    if (mapped == MAP_FAILED) {
        nbdkit_error("%s: %m", value);
        return -1;
    }
    control = mapped;
    return 0;
}

static int volatile_get_ready(void)
{
    if (disk_bytes == 0 || !control) {
        nbdkit_error("needs size= and control=");
        return -1;
    }
    const int prot = PROT_READ | PROT_WRITE, flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    safe = mmap(NULL, disk_bytes, prot, flags, -1, 0);
    shown = mmap(NULL, disk_bytes, prot, flags, -1, 0);
    if (safe == MAP_FAILED || shown == MAP_FAILED) {
        nbdkit_error("no memory");
        return -1;
    }
    return 0;
}

static void *volatile_open(int readonly)
{
    (void)readonly;
    return NBDKIT_HANDLE_NOT_NEEDED;
}

static int64_t volatile_get_size(void *handle)
{
    (void)handle;
    return (int64_t)disk_bytes;
}

static int volatile_can_fua(void *handle)
{
    (void)handle;
    return NBDKIT_FUA_NATIVE;
}

static struct nbdkit_plugin plugin = {
    .name = "volatile-disk",
    .longname = "disk in memory with a volatile cache",
    .config = volatile_config,
    .get_ready = volatile_get_ready,
    .open = volatile_open,
    .get_size = volatile_get_size,
    .can_fua = volatile_can_fua,
    .pread = volatile_pread,
    .pwrite = volatile_pwrite,
    .flush = volatile_flush,
};

struct nbdkit_plugin *plugin_init(void); /* the macro defines it without a prototype */
NBDKIT_REGISTER_PLUGIN(plugin)
