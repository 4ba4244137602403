#include "fs/state/file_table.h"

#include <assert.h>
#include <stdlib.h>

#define FIRST_CHUNK_SLOTS UINT64_C(64)
#define HANDLE_MAX ((FIRST_CHUNK_SLOTS << FILE_TABLE_CHUNKS) - FIRST_CHUNK_SLOTS)

struct file_slot {
    struct open_file *_Atomic file;
    uint64_t next_free;
};

void file_table_init(struct file_table *table)
{
    *table = (struct file_table){.last_handle = 0};
    pthread_mutex_init(&table->mutex, NULL);
}

void file_table_fini(struct file_table *table)
{
    for (unsigned i = 0; i < FILE_TABLE_CHUNKS; i++) {
        free(atomic_load(&table->chunks[i]));
    }
    pthread_mutex_destroy(&table->mutex);
}

static unsigned chunk_of(uint64_t handle)
{
    return 63 - (unsigned)__builtin_clzll((handle - 1) / FIRST_CHUNK_SLOTS + 1);
}

/* NULL if its chunk does not exist. */
static struct file_slot *slot_of(struct file_table *table, uint64_t handle)
{
    if (handle == 0 || handle > HANDLE_MAX) {
        return NULL;
    }
    unsigned number = chunk_of(handle);
    struct file_slot *chunk = atomic_load_explicit(&table->chunks[number], memory_order_acquire);
    return chunk != NULL ? &chunk[handle - 1 + FIRST_CHUNK_SLOTS - (FIRST_CHUNK_SLOTS << number)] : NULL;
}

static void release_locked(struct file_table *table, uint64_t handle)
{
    struct file_slot *slot = slot_of(table, handle);
    if (slot != NULL) {
        atomic_store(&slot->file, NULL);
        slot->next_free = table->first_free;
        table->first_free = handle;
    }
}

/* Puts one new handle at the head of the free list. */
static bool grow_locked(struct file_table *table)
{
    uint64_t handle = table->last_handle + 1;
    if (handle > HANDLE_MAX) {
        return false;
    }
    if (slot_of(table, handle) == NULL) {
        struct file_slot *chunk = calloc(FIRST_CHUNK_SLOTS << chunk_of(handle), sizeof *chunk);
        if (chunk == NULL) {
            return false;
        }
        atomic_store(&table->chunks[chunk_of(handle)], chunk);
    }
    table->last_handle = handle;
    release_locked(table, handle);
    return true;
}

static uint64_t take_free_locked(struct file_table *table, struct open_file *file)
{
    uint64_t handle = table->first_free;
    struct file_slot *slot = slot_of(table, handle);
    if (slot != NULL) {
        assert(atomic_load(&slot->file) == NULL);
        table->first_free = slot->next_free;
        atomic_store(&slot->file, file);
    }
    return handle;
}

uint64_t file_table_add(struct file_table *table, struct open_file *file)
{
    pthread_mutex_lock(&table->mutex);
    uint64_t handle = table->first_free != 0 || grow_locked(table) ? take_free_locked(table, file) : 0;
    pthread_mutex_unlock(&table->mutex);
    return handle;
}

bool file_table_add_at(struct file_table *table, struct open_file *file, uint64_t handle)
{
    pthread_mutex_lock(&table->mutex);
    bool fits = handle > table->last_handle ? handle <= HANDLE_MAX : handle != 0 && handle == table->first_free;
    while (fits && table->last_handle < handle) {
        fits = grow_locked(table);
    }
    if (fits) {
        (void)take_free_locked(table, file);
    }
    pthread_mutex_unlock(&table->mutex);
    return fits;
}

void file_table_remove(struct file_table *table, uint64_t handle)
{
    pthread_mutex_lock(&table->mutex);
    release_locked(table, handle);
    pthread_mutex_unlock(&table->mutex);
}

struct open_file *file_table_find(struct file_table *table, uint64_t handle)
{
    struct file_slot *slot = slot_of(table, handle);
    return slot != NULL ? atomic_load_explicit(&slot->file, memory_order_acquire) : NULL;
}

bool file_table_any(struct file_table *table, bool (*visit)(struct open_file *file, void *context), void *context)
{
    bool found = false;
    pthread_mutex_lock(&table->mutex);
    for (uint64_t handle = 1; handle <= table->last_handle && !found; handle++) {
        struct open_file *file = file_table_find(table, handle);
        found = file != NULL && visit(file, context);
    }
    pthread_mutex_unlock(&table->mutex);
    return found;
}
