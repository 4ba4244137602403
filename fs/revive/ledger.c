/*
 * ledger.c - blocks lie one after the other in a sparse memory file. Each keeps its size, a power of two, for good.
 *
 * A new version is written to a free block, which then gets its type; only then is the old one freed. After a kill
 * between the two steps, the higher version wins. The lists of free blocks are private and are rebuilt by a scan.
 */
#include "fs/revive/ledger.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "service/base/array.h"
#include "service/base/say.h"
#include "service/core/handover.h"

#define LEDGER_LAYOUT UINT64_C(0x57414c5245560002)
#define FIRST_BLOCK 4096U
#define SHIFT_MIN 8U
#define SHIFT_MAX 27U

_Static_assert(sizeof(struct ledger_header) <= FIRST_BLOCK, "the header fits");

atomic_bool ledger_records;

static pthread_mutex_t mutex = PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP; /* each request takes it often, and briefly */

/* Guarded by the mutex. */
static struct ledger {
    int fd;
    struct ledger_header *header; /* the start of the mapping */
    struct handover *draft;
    uint64_t generation; /* of the blocks that this process writes */
    uint64_t version;
    struct ledger_block *free[SHIFT_MAX + 1];
    struct ledger_block **found;
    size_t found_count;
} ledger = {.fd = -1};

void ledger_lock(void)
{
    pthread_mutex_lock(&mutex);
}

void ledger_unlock(void)
{
    pthread_mutex_unlock(&mutex);
}

int ledger_fd(void)
{
    return ledger.fd;
}

struct ledger_header *ledger_header(void)
{
    return ledger.header;
}

bool ledger_file_is_full(int fd)
{
    uint32_t is_full = 1;
    return pread(fd, &is_full, sizeof is_full, offsetof(struct ledger_header, is_full)) < 0 || is_full != 0;
}

/* ---- blocks ---- */

static struct ledger_block *block_at(uint64_t offset)
{
    return (struct ledger_block *)((char *)ledger.header + offset);
}

/* A ledger that has missed a change would revive the mount with a wrong state. The mark tells the keeper not to try. */
static void give_up_locked(void)
{
    atomic_store(&ledger_records, false);
    if (atomic_exchange(&ledger.header->is_full, 1) == 0) {
        report("-o revive: there is no room for the mount's state, so a crash will end the mount; mount it again");
    }
}

struct ledger_block *ledger_allocate_locked(uint64_t key, size_t length)
{
    unsigned shift = SHIFT_MIN;
    while (shift <= SHIFT_MAX && (size_t)1 << shift < sizeof(struct ledger_block) + length) {
        shift++;
    }
    uint64_t end = atomic_load_explicit(&ledger.header->end, memory_order_relaxed);
    if (shift > SHIFT_MAX || (ledger.free[shift] == NULL && end + ((size_t)1 << shift) > LEDGER_BYTES)) {
        give_up_locked();
        return NULL;
    }
    struct ledger_block *block = ledger.free[shift];
    if (block != NULL) {
        ledger.free[shift] = block->next;
    } else {
        block = block_at(end);
        block->size_shift = shift;
        atomic_store_explicit(&ledger.header->end, end + ((size_t)1 << shift), memory_order_release);
    }
    block->generation = ledger.generation;
    block->version = ++ledger.version;
    block->key = key;
    block->length = length;
    return block;
}

void ledger_free_locked(struct ledger_block *block)
{
    atomic_store_explicit(&block->type, LEDGER_FREE, memory_order_release);
    block->next = ledger.free[block->size_shift];
    ledger.free[block->size_shift] = block;
}

struct handover *ledger_draft(size_t limit)
{
    ledger_lock();
    handover_draft_reset(ledger.draft, limit);
    return ledger.draft;
}

/* Field by field, because another thread may be storing the poll handle. */
static void copy_marks(struct ledger_marks *to, const struct ledger_marks *from)
{
    *to = (struct ledger_marks){.write = from->write,
                                .read = from->read,
                                .opened = from->opened,
                                .poll_handle = from->poll_handle,
                                .write_status = from->write_status,
                                .read_bytes = from->read_bytes,
                                .flags = from->flags};
}

void ledger_put(struct ledger_block **block, enum ledger_type type, uint64_t key, const struct ledger_marks *marks)
{
    static const struct ledger_marks no_marks;
    size_t length = 0;
    const void *bytes = handover_draft_bytes(ledger.draft, &length);
    if (bytes == NULL) {
        give_up_locked();
    }
    struct ledger_block *made = bytes != NULL && ledger_is_on() ? ledger_allocate_locked(key, length) : NULL;
    if (made != NULL) {
        copy_marks(&made->marks, marks != NULL ? marks : &no_marks);
        memcpy(made->bytes, bytes, length);
        atomic_store_explicit(&made->type, type, memory_order_release);
        if (*block != NULL) {
            ledger_free_locked(*block);
        }
        *block = made;
    }
    ledger_unlock();
}

void ledger_drop(struct ledger_block **block)
{
    if (*block != NULL && ledger_is_on()) {
        ledger_lock();
        ledger_free_locked(*block);
        ledger_unlock();
    }
    *block = NULL;
}

/* ---- what a predecessor left ---- */

static int compare_names(const struct ledger_block *block, uint32_t type, uint64_t key)
{
    if (block->type != type) {
        return block->type < type ? -1 : 1;
    }
    return (block->key > key) - (block->key < key);
}

static int compare_blocks(const void *left, const void *right)
{
    const struct ledger_block *a = *(struct ledger_block *const *)left;
    const struct ledger_block *b = *(struct ledger_block *const *)right;
    int order = compare_names(a, b->type, b->key);
    return order != 0 ? order : (a->version > b->version) - (a->version < b->version);
}

static void keep_last_versions(void)
{
    size_t kept = 0;
    qsort(ledger.found, ledger.found_count, sizeof(struct ledger_block *), compare_blocks);
    for (size_t i = 0; i < ledger.found_count; i++) {
        struct ledger_block *block = ledger.found[i];
        if (i + 1 < ledger.found_count && compare_names(ledger.found[i + 1], block->type, block->key) == 0) {
            ledger_free_locked(block);
        } else {
            ledger.found[kept++] = block;
        }
    }
    ledger.found_count = kept;
}

static int scan(void)
{
    uint64_t end = ledger.header->end;
    if (ledger.header->layout != LEDGER_LAYOUT || end > LEDGER_BYTES) {
        return EPROTO;
    }
    ledger.found = calloc((size_t)(end >> SHIFT_MIN) + 1, sizeof(struct ledger_block *));
    if (ledger.found == NULL) {
        return ENOMEM;
    }
    ledger.generation = ledger.header->generation;
    for (uint64_t offset = FIRST_BLOCK; offset < end;) {
        struct ledger_block *block = block_at(offset);
        uint64_t size = block->size_shift >= SHIFT_MIN && block->size_shift <= SHIFT_MAX ? 1U << block->size_shift : 0;
        if (size == 0 || size > end - offset || block->length > size - sizeof *block) {
            return EBADMSG;
        }
        offset += size;
        ledger.version = block->version > ledger.version ? block->version : ledger.version;
        /*
         * A block of another generation is either replaced, or from a successor that died before it had written all of
         * its own. Requests belong to no generation, because the kernel waits for them until some daemon answers.
         */
        if (block->type == LEDGER_REQUEST || (block->type != LEDGER_FREE && block->generation == ledger.generation)) {
            ledger.found[ledger.found_count++] = block;
        } else {
            ledger_free_locked(block);
        }
    }
    keep_last_versions();
    return 0;
}

/* The place of the first block that is not before this type and key. */
static size_t search(uint32_t type, uint64_t key)
{
    return LOWER_BOUND(i, ledger.found_count, compare_names(ledger.found[i], type, key) < 0);
}

struct ledger_block *const *ledger_found(enum ledger_type type, size_t *count)
{
    size_t first = search(type, 0);
    *count = search(type + 1, 0) - first;
    return *count > 0 ? ledger.found + first : NULL;
}

const struct ledger_block *ledger_find(enum ledger_type type, uint64_t key)
{
    size_t at = search(type, key);
    return at < ledger.found_count && compare_names(ledger.found[at], type, key) == 0 ? ledger.found[at] : NULL;
}

/* ---- life ---- */

static int map(int fd)
{
    void *memory = mmap(NULL, LEDGER_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, fd, 0);
    int status = memory != MAP_FAILED ? 0 : errno;
    ledger = (struct ledger){.fd = fd, .header = status == 0 ? memory : NULL, .draft = handover_draft_create()};
    if (status == 0) {
        (void)madvise(memory, LEDGER_BYTES, MADV_DONTDUMP); /* a core dump would fill every hole */
    }
    return status == 0 && ledger.draft == NULL ? ENOMEM : status;
}

int ledger_create(void)
{
    int fd = memfd_create("walrus-ledger", MFD_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int status = map(fd);
    if (status == 0 && ftruncate(fd, (off_t)LEDGER_FILE_BYTES) != 0) {
        status = errno;
    }
    if (status != 0 || ledger.header == NULL) {
        ledger_detach();
        return status;
    }
    ledger.header->layout = LEDGER_LAYOUT;
    ledger.header->end = FIRST_BLOCK;
    return 0;
}

int ledger_attach(int fd)
{
    int status = map(fd);
    if (status == 0 && ledger.header != NULL) {
        status = scan();
    }
    if (status != 0) {
        ledger_detach();
    }
    return status;
}

void ledger_detach(void)
{
    ledger_pause();
    if (ledger.header != NULL) {
        munmap(ledger.header, LEDGER_BYTES);
    }
    if (ledger.fd >= 0) {
        close(ledger.fd);
    }
    handover_free(ledger.draft);
    free(ledger.found);
    ledger = (struct ledger){.fd = -1};
}

void ledger_pause(void)
{
    atomic_store(&ledger_records, false);
}

void ledger_begin_generation(void)
{
    ledger_lock();
    ledger.generation = ledger.header->generation + 1;
    atomic_store(&ledger_records, ledger.header->is_full == 0);
    ledger_unlock();
}

void ledger_commit_generation(void)
{
    ledger_lock();
    /* This store switches to the new blocks. The old ones go only after it, so a kill always leaves a whole set. */
    atomic_store(&ledger.header->generation, ledger.generation);
    for (size_t i = 0; i < ledger.found_count; i++) {
        if (ledger.found[i]->type != LEDGER_REQUEST) {
            ledger_free_locked(ledger.found[i]);
        }
    }
    free(ledger.found);
    ledger.found = NULL;
    ledger.found_count = 0;
    ledger_unlock();
}
