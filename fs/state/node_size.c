#include "fs/state/node_size.h"

#include "fs/state/node_entry.h"
#include "fs/process/notify_process.h"

/* A touch takes two requests. It takes longer only if its process is stopped or the log does not answer. */
#define TOUCH_WAIT_MS 1000

static void raise_size_locked(struct node_entry *entry, uint64_t size)
{
    if (size > entry->told_size) {
        entry->told_size = size;
        node_entry_keep_locked(entry);
    }
}

/* Whether the kernel may ignore an answer with this size, or overwrite it with a smaller one. */
static bool may_be_lost(const struct node_table *table, const struct node_entry *entry, uint64_t size)
{
    if (entry == NULL || entry->reader_count == 0 || !(entry->is_cached || node_entry_topic_was_cached(table, entry))) {
        return false;
    }
    bool may_be_new = size > entry->told_size || entry->unsure_size > 0;
    return entry->touch_count > 0 || ((entry->was_touched || entry->has_many_askers) && may_be_new);
}

static void end_delivery_locked(struct node_entry *entry, uint64_t size)
{
    if (entry != NULL && size >= entry->unsure_size) {
        entry->unsure_size = 0;
    }
}

static void note_asker_locked(struct node_entry *entry, pid_t caller)
{
    if (entry != NULL && entry->reader_count > 0) {
        entry->has_many_askers =
            entry->has_many_askers || entry->reader_count > 1 || (entry->last_told != 0 && entry->last_told != caller);
        entry->last_told = caller;
    }
}

static int touch(struct node_table *table, uint64_t node_id, int stop_fd, int timeout_ms)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    bool is_counted = entry != NULL;
    uint64_t size = is_counted ? entry->unsure_size : 0;
    if (is_counted) {
        entry->touch_count++;
    }
    pthread_mutex_unlock(&table->mutex);

    int status = notify_process_touch(node_id, stop_fd, timeout_ms);

    pthread_mutex_lock(&table->mutex);
    entry = is_counted ? node_entry_find_locked(table, node_id) : NULL;
    if (entry != NULL) {
        entry->touch_count--;
        entry->was_touched = timeout_ms < 0;
        end_delivery_locked(entry, size); /* also after a failure, or every later stat would wait in vain */
    }
    pthread_mutex_unlock(&table->mutex);
    return status;
}

int node_size_touch(struct node_table *table, uint64_t node_id, int stop_fd)
{
    return touch(table, node_id, stop_fd, -1);
}

enum size_answer node_size_tell(struct node_table *table, uint64_t node_id, uint64_t size, pid_t caller, bool may_wait)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    note_asker_locked(entry, caller);
    enum size_answer answer = SIZE_ARRIVES;
    if (may_be_lost(table, entry, size)) {
        answer = may_wait ? SIZE_MAY_BE_LOST : SIZE_MUST_WAIT;
    }
    if (answer != SIZE_MUST_WAIT && entry != NULL) {
        if (entry->reader_count > 0 && size > entry->told_size) {
            entry->unsure_size = size;
        }
        raise_size_locked(entry, size);
        entry->was_touched = false;
    }
    pthread_mutex_unlock(&table->mutex);
    return answer;
}

void node_size_deliver(struct node_table *table, uint64_t node_id)
{
    (void)touch(table, node_id, -1, TOUCH_WAIT_MS); /* touches take turns, so this one comes last */
}

uint64_t node_size_to_deliver(struct node_table *table, uint64_t node_id, uint64_t size)
{
    pthread_mutex_lock(&table->mutex);
    const struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->unsure_size > size) {
        size = entry->unsure_size;
    }
    pthread_mutex_unlock(&table->mutex);
    return size;
}

void node_size_end_delivery(struct node_table *table, uint64_t node_id, uint64_t size)
{
    pthread_mutex_lock(&table->mutex);
    end_delivery_locked(node_entry_find_locked(table, node_id), size);
    pthread_mutex_unlock(&table->mutex);
}

uint64_t node_size_for_touch(struct node_table *table, uint64_t node_id, uint64_t size)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->is_cached) {
        size = entry->told_size;
    } else if (entry != NULL) {
        raise_size_locked(entry, size);
    }
    pthread_mutex_unlock(&table->mutex);
    return size;
}

uint64_t node_size_use_cache(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    uint64_t size = entry != NULL ? entry->told_size : 0;
    if (entry != NULL && !entry->is_cached) {
        entry->is_cached = true;
        table->cached_topics[entry->node.id % NODE_CACHED_TOPICS] = entry->node.id;
        node_entry_keep_locked(entry);
    }
    pthread_mutex_unlock(&table->mutex);
    return size;
}

bool node_size_has_reader(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    const struct node_entry *entry = node_entry_find_locked(table, node_id);
    bool has_reader = entry != NULL && entry->reader_count > 0;
    pthread_mutex_unlock(&table->mutex);
    return has_reader;
}

void node_size_move_base(struct node_table *table, uint64_t node_id, uint64_t first_offset)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->node.base_offset < first_offset && entry->reader_count == 0 &&
        (entry->writer_count == 0 || entry->follows_head)) {
        entry->node.base_offset = first_offset;
        entry->told_size = 0;
        node_entry_keep_locked(entry);
    }
    pthread_mutex_unlock(&table->mutex);
}

void node_size_follow_head(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        entry->follows_head = true;
    }
    pthread_mutex_unlock(&table->mutex);
}
