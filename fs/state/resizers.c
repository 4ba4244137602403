#include "fs/state/resizers.h"

#include <sys/param.h>

#include "fs/process/workers.h"
#include "fs/state/answer_use.h"
#include "fs/state/node_size.h"
#include "service/base/clock.h"

uint64_t resizers_add_locked(struct node_table *table, struct node_entry *entry, uint64_t size, pid_t caller)
{
    if (entry->watched == NULL || size <= entry->sure_size) {
        return 0;
    }
    struct resizer *chosen = &entry->watched->resizers[0];
    for (size_t i = 1; i < WATCHED_SLOTS; i++) {
        if (entry->watched->resizers[i].use.until_ms < chosen->use.until_ms) {
            chosen = &entry->watched->resizers[i];
        }
    }
    *chosen = (struct resizer){.number = ++entry->resize_count};
    begin_use_locked(table, entry, &chosen->use, caller, now_ms(table) + ANSWER_WAIT_MS);
    entry->watched->resized_to = MAX(entry->watched->resized_to, size);
    return chosen->number;
}

void resizers_forget_locked(struct node_table *table, struct node_entry *entry, pid_t thread)
{
    for (size_t i = 0; i < watched_slots(entry); i++) {
        if (entry->watched->resizers[i].use.thread == thread) {
            end_use_locked(table, &entry->watched->resizers[i].use);
        }
    }
}

static struct resizer *find_resizer_locked(const struct node_entry *entry, uint64_t number)
{
    for (size_t i = 0; i < watched_slots(entry); i++) {
        if (entry->watched->resizers[i].number == number) {
            return &entry->watched->resizers[i];
        }
    }
    return NULL;
}

const struct resizer *resizers_first_locked(const struct node_table *table, const struct node_entry *entry)
{
    const bool may_use_cache = entry->is_cached || entry->new_reader_count > 0;
    for (size_t i = 0; may_use_cache && i < watched_slots(entry); i++) {
        const struct resizer *resizer = &entry->watched->resizers[i];
        if (resizer->use.until_ms != 0 && now_ms(table) < resizer->use.until_ms) {
            return resizer;
        }
    }
    return NULL;
}

void resizers_await_locked(struct node_table *table, struct node_entry *entry)
{
    const uint64_t end_ms = now_ms(table) + ANSWER_WAIT_MS;
    uint64_t blocked_end_ms = now_ms(table) + SHORT_PAGE_USE_MS;
    const struct resizer *first;
    entry->resizer_wait_count++;
    while ((first = resizers_first_locked(table, entry)) != NULL && now_ms(table) < end_ms) {
        const struct resizer resizer = *first;
        if (entry->end_read_count > 0) {
            blocked_end_ms = now_ms(table) + SHORT_PAGE_USE_MS;
        }
        pthread_mutex_unlock(&table->mutex);
        const bool is_done =
            resizer.is_sent &&
            (table->await_progress(resizer.use.thread, monotonic_ms() + ANSWER_WAIT_MS) != PROGRESS_BLOCKED ||
             now_ms(table) >= blocked_end_ms);
        if (!is_done) {
            (void)workers_relieve();
        }
        pthread_mutex_lock(&table->mutex);
        struct resizer *same = find_resizer_locked(entry, resizer.number);
        if (same != NULL && is_done) {
            end_use_locked(table, &same->use);
        } else if (same != NULL && same->use.until_ms != 0 && same->is_sent == resizer.is_sent) {
            wait_ms(&table->answer_used, &table->mutex, 1);
        }
    }
    entry->resizer_wait_count--;
}

void node_size_note_sent(struct node_table *table, uint64_t node_id, uint64_t resize_number)
{
    pthread_mutex_lock(&table->mutex);
    struct resizer *resizer = find_resizer_locked(node_entry_find_locked(table, node_id), resize_number);
    if (resizer != NULL) {
        resizer->is_sent = true;
    }
    pthread_mutex_unlock(&table->mutex);
}
