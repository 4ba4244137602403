#include "fs/cache/resizers.h"

#include <sys/param.h>

#include "fs/process/workers.h"
#include "fs/cache/answer_use.h"
#include "service/base/clock.h"

uint64_t resizers_add_locked(struct node_table *table, struct node_entry *entry, uint64_t size, pid_t caller,
                             bool is_lookup)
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
    *chosen = (struct resizer){.number = ++entry->resize_count, .is_lookup = is_lookup};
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

void resizers_note_sent_locked(struct node_entry *entry, uint64_t number)
{
    struct resizer *resizer = find_resizer_locked(entry, number);
    if (resizer != NULL) {
        resizer->is_sent = true;
        resizer->answer = uring_last_answer();
    }
}

static const struct resizer *first_resizer_locked(const struct node_table *table, const struct node_entry *entry,
                                                  bool skips_lookups)
{
    for (size_t i = 0; i < watched_slots(entry); i++) {
        const struct resizer *resizer = &entry->watched->resizers[i];
        if (resizer->use.until_ms != 0 && now_ms(table) < resizer->use.until_ms &&
            !(skips_lookups && resizer->is_lookup)) {
            return resizer;
        }
    }
    return NULL;
}

bool resizers_exist_locked(const struct node_table *table, const struct node_entry *entry)
{
    return first_resizer_locked(table, entry, false) != NULL;
}

uint64_t resizers_size_locked(const struct node_table *table, const struct node_entry *entry)
{
    return first_resizer_locked(table, entry, true) != NULL ? entry->watched->resized_to : 0;
}

/* Unlocks the table meanwhile. */
static enum progress await_resizer_locked(struct node_table *table, pid_t thread)
{
    pthread_mutex_unlock(&table->mutex);
    const enum progress progress = table->await_progress(thread, monotonic_ms() + ANSWER_WAIT_MS);
    pthread_mutex_lock(&table->mutex);
    return progress;
}

/* Unlocks the table meanwhile. */
static void pause_locked(struct node_table *table)
{
    pthread_mutex_unlock(&table->mutex);
    (void)workers_relieve();
    sleep_ms(1);
    pthread_mutex_lock(&table->mutex);
}

void resizers_await_locked(struct node_table *table, struct node_entry *entry)
{
    const uint64_t end_ms = now_ms(table) + ANSWER_WAIT_MS;
    uint64_t blocked_end_ms = now_ms(table) + WRITE_USE_MS;
    const struct resizer *first;
    entry->resizer_wait_count++;
    while (may_use_cache(entry) && (first = first_resizer_locked(table, entry, false)) != NULL &&
           now_ms(table) < end_ms) {
        const uint64_t number = first->number;
        const bool was_reading = entry->end_read_count > 0;
        bool is_done = first->is_sent && uring_answer_has_arrived(&first->answer);
        if (is_done && await_resizer_locked(table, first->use.thread) == PROGRESS_BLOCKED) {
            if (was_reading || entry->end_read_count > 0) {
                blocked_end_ms = now_ms(table) + WRITE_USE_MS;
                is_done = false;
            } else {
                is_done = !entry->is_cached || now_ms(table) >= blocked_end_ms;
            }
        }
        struct resizer *same = find_resizer_locked(entry, number);
        if (same != NULL && is_done) {
            end_use_locked(table, &same->use);
        } else if (same != NULL && same->use.until_ms != 0) {
            pause_locked(table);
        }
    }
    entry->resizer_wait_count--;
}
