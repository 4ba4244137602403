#include "fs/cache/askers.h"

#include <sys/param.h>

#include "fs/process/workers.h"
#include "fs/cache/answer_use.h"
#include "fs/cache/resizers.h"
#include "service/base/clock.h"

void askers_expect_splice_locked(struct node_table *table, struct node_entry *entry, pid_t caller)
{
    for (size_t i = 0; i < watched_slots(entry); i++) {
        struct new_reader *reader = &entry->watched->readers[i];
        if (reader->file != NULL && reader->opener == caller) {
            begin_use_locked(table, entry, &reader->use, caller, now_ms(table) + SHORT_PAGE_USE_MS);
        }
    }
}

static void end_uses_of_locked(struct node_table *table, struct node_entry *entry, pid_t caller)
{
    if (entry == NULL) {
        return;
    }
    if (entry->short_page_use.thread == caller) {
        end_use_locked(table, &entry->short_page_use);
    }
    if (entry->setattr_use.thread == caller) {
        end_use_locked(table, &entry->setattr_use);
    }
    resizers_forget_locked(table, entry, caller);
    for (size_t i = 0; i < watched_slots(entry); i++) {
        if (entry->watched->readers[i].opener == caller) {
            end_use_locked(table, &entry->watched->readers[i].use);
        }
    }
}

void askers_note_request_locked(struct node_table *table, struct node_entry *entry, pid_t caller)
{
    uint64_t *used_id = &table->used_nodes[(unsigned)caller % NODE_USE_SLOTS];
    end_uses_of_locked(table, entry, caller);
    if (*used_id != 0) {
        end_uses_of_locked(table, node_entry_find_locked(table, *used_id), caller);
        *used_id = 0;
    }
}

void askers_note_locked(struct node_table *table, struct node_entry *entry, pid_t caller)
{
    askers_note_request_locked(table, entry, caller);
    if (entry->last_asker != 0 && entry->last_asker != caller) {
        entry->has_many_askers = true;
    }
    entry->last_asker = caller;
}

uint64_t askers_used_until_ms(const struct node_entry *entry, pid_t caller, uint64_t limit_ms)
{
    const uint64_t page_ms = entry->short_page_use.thread != caller ? entry->short_page_use.until_ms : 0;
    const uint64_t setattr_ms = entry->setattr_use.thread != caller ? entry->setattr_use.until_ms : 0;
    uint64_t until_ms = MAX(page_ms, setattr_ms);
    for (size_t i = 0; entry->has_short_page && i < watched_slots(entry); i++) {
        const struct answer_use *use = &entry->watched->readers[i].use;
        if (use->thread != caller && use->until_ms <= limit_ms) {
            until_ms = MAX(until_ms, use->until_ms);
        }
    }
    return until_ms;
}

void askers_await_uses_locked(struct node_table *table, const struct node_entry *entry, pid_t caller)
{
    const uint64_t end_ms = askers_used_until_ms(entry, caller, UINT64_MAX);
    for (uint64_t at_ms = now_ms(table); at_ms < MIN(end_ms, askers_used_until_ms(entry, caller, end_ms));
         at_ms = now_ms(table)) {
        wait_ms(&table->answer_used, &table->mutex, end_ms - at_ms);
    }
}

void askers_await_delivery_locked(struct node_table *table, const struct node_entry *entry)
{
    const uint64_t stuck_ms = monotonic_ms() + WORKERS_STUCK_MS;
    while (entry->is_delivering) {
        wait_ms(&table->answer_used, &table->mutex, WORKERS_STUCK_MS);
        if (monotonic_ms() >= stuck_ms) {
            pthread_mutex_unlock(&table->mutex);
            (void)workers_relieve();
            pthread_mutex_lock(&table->mutex);
        }
    }
}

bool askers_await_writer_locked(struct node_table *table, struct node_entry *entry)
{
    const struct answer_use write_use = entry->write_use;
    pthread_mutex_unlock(&table->mutex);
    const enum progress progress = table->await_progress(write_use.thread, monotonic_ms() + ANSWER_WAIT_MS);
    pthread_mutex_lock(&table->mutex);
    if (progress == PROGRESS_BLOCKED) {
        entry->write_use.until_ms = now_ms(table) + WRITE_USE_MS;
    } else if (!entry->is_writing && entry->write_use.until_ms == write_use.until_ms) {
        entry->has_writer_run = true;
    }
    return progress != PROGRESS_NOT_NEEDED;
}
