/* node_last_page.c - the part of node_size.h about the last cached page: its readers, and the writes that pass it. */
#include <stdlib.h>
#include <sys/param.h>

#include "fs/cache/answer_use.h"
#include "fs/cache/askers.h"
#include "fs/cache/node_size.h"
#include "fs/cache/resizers.h"
#include "service/base/clock.h"

/* Returns the reader's opener, or 0. */
static pid_t forget_reader_locked(struct node_table *table, struct node_entry *entry, const unsigned *uses)
{
    for (size_t i = 0; i < watched_slots(entry); i++) {
        struct new_reader *reader = &entry->watched->readers[i];
        if (reader->file == uses) {
            reader->file = NULL;
            end_use_locked(table, &reader->use);
            return reader->opener;
        }
    }
    return 0;
}

/* Takes a free slot, or else that of the reader that was seen longest ago. */
static void add_reader_locked(struct node_table *table, struct node_entry *entry, const unsigned *uses, pid_t caller)
{
    struct new_reader *chosen = &entry->watched->readers[0];
    for (size_t i = 1; i < WATCHED_SLOTS && chosen->file != NULL; i++) {
        struct new_reader *reader = &entry->watched->readers[i];
        if (reader->file == NULL || reader->use.until_ms < chosen->use.until_ms) {
            chosen = reader;
        }
    }
    *chosen = (struct new_reader){.file = uses, .opener = caller};
    askers_expect_splice_locked(table, entry, caller);
}

void node_size_add_reader(struct node_table *table, uint64_t node_id, const unsigned *uses, pid_t caller)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->watched == NULL) {
        entry->watched = calloc(1, sizeof *entry->watched);
    }
    if (watched_slots(entry) > 0) {
        add_reader_locked(table, entry, uses, caller);
    }
    pthread_mutex_unlock(&table->mutex);
}

void node_size_remove_reader(struct node_table *table, uint64_t node_id, const unsigned *uses)
{
    pthread_mutex_lock(&table->mutex);
    (void)forget_reader_locked(table, node_entry_find_locked(table, node_id), uses);
    pthread_mutex_unlock(&table->mutex);
}

static void note_short_page_locked(struct node_entry *entry)
{
    entry->has_short_page = true;
    entry->short_page_count++;
}

uint64_t node_size_use_cache(struct node_table *table, uint64_t node_id, unsigned *uses)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    uint64_t size = entry != NULL ? entry->told_size : 0;
    if (entry != NULL && node_entry_is_plain_reader(*uses)) {
        entry->plain_reader_count--;
    }
    *uses |= NODE_CACHES;
    if (entry != NULL && !entry->is_cached) {
        entry->is_cached = true;
        if (resizers_exist_locked(table, entry)) { /* one can make a full page short */
            note_short_page_locked(entry);
        }
        node_entry_keep_locked(entry);
    }
    pthread_mutex_unlock(&table->mutex);
    return size;
}

void node_size_note_plain_read(struct node_table *table, uint64_t node_id, unsigned *uses)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && (*uses & (NODE_READS | NODE_HAS_READ)) == NODE_READS) {
        entry->new_reader_count--;
        *uses |= NODE_HAS_READ;
        resizers_forget_locked(table, entry, forget_reader_locked(table, entry, uses));
    }
    pthread_mutex_unlock(&table->mutex);
}

bool node_size_begin_read(struct node_table *table, uint64_t node_id, uint64_t end)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    const bool is_counted = entry != NULL && end >= entry->sure_size;
    if (is_counted) {
        entry->end_read_count++;
    }
    pthread_mutex_unlock(&table->mutex);
    return is_counted;
}

void node_size_end_read(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && --entry->end_read_count == 0) {
        pthread_cond_broadcast(&table->answer_used);
    }
    pthread_mutex_unlock(&table->mutex);
}

void node_size_await_reads(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    const struct node_entry *entry = node_entry_find_locked(table, node_id);
    const uint64_t end_ms = monotonic_ms() + ANSWER_WAIT_MS;
    while (entry != NULL && entry->end_read_count > 0 &&
           wait_until_ms(&table->answer_used, &table->mutex, end_ms) == 0) {
    }
    pthread_mutex_unlock(&table->mutex);
}

uint64_t node_size_count_short_pages(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    const struct node_entry *entry = node_entry_find_locked(table, node_id);
    const bool may_be_held = entry != NULL && entry->short_page_count > entry->released_count;
    const uint64_t page_count = may_be_held ? entry->short_page_count : 0;
    pthread_mutex_unlock(&table->mutex);
    return page_count;
}

void node_size_await_splices(struct node_table *table, uint64_t node_id, uint64_t page_count,
                             const struct node_ids *threads, pid_t caller, uint64_t began_ms)
{
    const uint64_t end_ms = began_ms + ANSWER_WAIT_MS;
    for (size_t i = 0; i < threads->count; i++) {
        if ((pid_t)threads->items[i] != caller) {
            (void)table->await_progress((pid_t)threads->items[i], end_ms);
        }
    }
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        entry->released_count = MAX(entry->released_count, page_count);
    }
    pthread_mutex_unlock(&table->mutex);
}

/*
 * A short answer makes the kernel lower its size, but only if no write has changed that size since the read began.
 * Otherwise the zeros stay visible. So a read that may have overlapped a write fails, and the next write waits for the
 * kernel's second attempt.
 */
static enum short_page pass_write_locked(struct node_table *table, struct node_entry *entry, pid_t caller,
                                         uint64_t arrived_ms)
{
    if (entry->is_writing) {
        const uint64_t end_ms = arrived_ms + ANSWER_WAIT_MS;
        for (uint64_t at_ms = now_ms(table); entry->is_writing && at_ms < end_ms; at_ms = now_ms(table)) {
            begin_use_locked(table, entry, &entry->short_page_use, caller, at_ms + SHORT_PAGE_USE_MS);
            wait_ms(&table->answer_used, &table->mutex, SHORT_PAGE_USE_MS / 2);
        }
        return now_ms(table) < end_ms ? SHORT_PAGE_IS_OLD : SHORT_PAGE_MUST_FAIL;
    }
    const uint64_t used_ms = entry->write_use.until_ms;
    if (entry->write_use.thread == caller || (used_ms <= arrived_ms && entry->has_writer_run)) {
        return SHORT_PAGE_IS_SAFE;
    }
    begin_use_locked(table, entry, &entry->short_page_use, caller, MAX(used_ms, now_ms(table)) + SHORT_PAGE_USE_MS);
    for (uint64_t at_ms = now_ms(table); at_ms < used_ms; at_ms = now_ms(table)) {
        wait_ms(&table->answer_used, &table->mutex, used_ms - at_ms);
    }
    const bool may_overlap = askers_await_writer_locked(table, entry) || used_ms > arrived_ms;
    begin_use_locked(table, entry, &entry->short_page_use, caller, now_ms(table) + SHORT_PAGE_USE_MS);
    return may_overlap ? SHORT_PAGE_MUST_FAIL : SHORT_PAGE_IS_OLD;
}

enum short_page node_size_end_page(struct node_table *table, uint64_t node_id, uint64_t end, pid_t caller,
                                   uint64_t arrived_ms)
{
    enum short_page verdict = SHORT_PAGE_IS_SAFE;
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && end < entry->told_size) {
        verdict = SHORT_PAGE_IS_OLD;
    } else if (entry != NULL && end < entry->write_end) {
        verdict = pass_write_locked(table, entry, caller, arrived_ms);
    }
    if (entry != NULL && verdict == SHORT_PAGE_IS_SAFE) {
        note_short_page_locked(entry);
        begin_use_locked(table, entry, &entry->short_page_use, caller, now_ms(table) + SHORT_PAGE_USE_MS);
    }
    pthread_mutex_unlock(&table->mutex);
    return verdict;
}

bool node_size_watches_writes(const struct node_table *table)
{
    return table->mixed_count > 0;
}

static enum write_start begin_write_locked(struct node_table *table, struct node_entry *entry, uint64_t end,
                                           pid_t caller, bool may_wait)
{
    askers_note_locked(table, entry, caller);
    end_use_locked(table, &entry->setattr_use); /* a write holds the inode's lock */
    if (!may_wait && (entry->has_short_page || entry->is_padding ||
                      now_ms(table) < askers_used_until_ms(entry, caller, UINT64_MAX))) {
        return WRITE_MUST_WAIT;
    }
    askers_await_uses_locked(table, entry, caller);
    /*
     * Until the cache is used, only deliveries wait for resizers, so that appends stay fast. From then on no new
     * ones come, and the remaining ones have set `has_short_page`, so a write that may not wait has returned above.
     */
    if (entry->is_cached && may_wait) {
        resizers_await_locked(table, entry);
    }
    if (entry->is_padding) {
        askers_await_delivery_locked(table, entry);
    }
    if (entry->has_short_page) {
        entry->has_short_page = false;
        return WRITE_MUST_DROP;
    }
    entry->is_writing = true;
    entry->has_writer_run = false;
    entry->write_end = end;
    entry->write_use.thread = caller;
    return WRITE_MAY_START;
}

enum write_start node_size_begin_write(struct node_table *table, uint64_t node_id, uint64_t end, pid_t caller,
                                       bool may_wait, uint64_t *sure_size)
{
    enum write_start start = WRITE_MAY_START;
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->reader_count > 0 && !entry->is_writing) {
        start = begin_write_locked(table, entry, end, caller, may_wait);
        *sure_size = entry->sure_size;
    }
    pthread_mutex_unlock(&table->mutex);
    return start;
}

void node_size_end_write(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->is_writing) {
        entry->is_writing = false;
        entry->write_use.until_ms = now_ms(table) + WRITE_USE_MS;
        pthread_cond_broadcast(&table->answer_used);
    }
    pthread_mutex_unlock(&table->mutex);
}
