#include "fs/state/node_size.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/state/answer_use.h"
#include "fs/state/node_entry.h"
#include "fs/state/resizers.h"
#include "fs/helpers/notify_process.h"
#include "fs/process/workers.h"
#include "service/base/clock.h"

static void expect_splice_locked(struct node_table *table, struct node_entry *entry, pid_t caller)
{
    for (size_t i = 0; i < watched_slots(entry); i++) {
        struct new_reader *reader = &entry->watched->readers[i];
        if (reader->file != NULL && reader->opener == caller) {
            begin_use_locked(table, entry, &reader->use, caller, now_ms(table) + SHORT_PAGE_USE_MS);
        }
    }
}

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

/* A thread that makes a request has used its earlier answers, also those for another node. */
static void note_request_locked(struct node_table *table, struct node_entry *entry, pid_t caller)
{
    uint64_t *used_id = &table->used_nodes[(unsigned)caller % NODE_USE_SLOTS];
    end_uses_of_locked(table, entry, caller);
    if (*used_id != 0) {
        end_uses_of_locked(table, node_entry_find_locked(table, *used_id), caller);
        *used_id = 0;
    }
}

static void note_asker_locked(struct node_table *table, struct node_entry *entry, pid_t caller)
{
    note_request_locked(table, entry, caller);
    if (entry->last_asker != 0 && entry->last_asker != caller) {
        entry->has_many_askers = true;
    }
    entry->last_asker = caller;
}

/* Until when a thread other than the caller may be using an answer. Readers count up to `limit_ms`. */
static uint64_t used_until_ms(const struct node_entry *entry, pid_t caller, uint64_t limit_ms)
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

/* Answers that are given during the wait do not prolong it. The caller's request keeps the entry in the table. */
static void await_uses_locked(struct node_table *table, const struct node_entry *entry, pid_t caller)
{
    const uint64_t end_ms = used_until_ms(entry, caller, UINT64_MAX);
    for (uint64_t at_ms = now_ms(table); at_ms < MIN(end_ms, used_until_ms(entry, caller, end_ms));
         at_ms = now_ms(table)) {
        wait_ms(&table->answer_used, &table->mutex, end_ms - at_ms);
    }
}

/* The answer to a SETATTR would undo a later delivery. Its own delivery can take long, and its use begins only then. */
static void await_setattr_locked(struct node_table *table, const struct node_entry *entry)
{
    const unsigned answered_count = entry->setattr_count;
    if (!entry->is_setting) {
        return;
    }
    const uint64_t end_ms = now_ms(table) + ANSWER_WAIT_MS;
    while (entry->setattr_count == answered_count && now_ms(table) < end_ms) {
        wait_ms(&table->answer_used, &table->mutex, SHORT_PAGE_USE_MS);
    }
}

static void raise_size_locked(struct node_entry *entry, uint64_t size)
{
    if (size > entry->told_size) {
        entry->told_size = size;
        node_entry_keep_locked(entry);
    }
}

/* Whether other threads may have requests for the node, apart from the caller's `own_files`. */
static bool is_contested(const struct node_table *table, const struct node_entry *entry, unsigned own_files)
{
    return entry->has_many_askers || entry->node.open_count > own_files || now_ms(table) < entry->contested_until_ms;
}

/*
 * `is_far_by_name`: the question is for stat(2) or for the permissions of an open, so no reader relies on the answer,
 * and a delivery would be slow. One such thread at a time may become a resizer.
 */
static bool needs_delivery(const struct node_table *table, const struct node_entry *entry, uint64_t size,
                           bool is_far_by_name)
{
    if (entry->reader_count == 0 || MAX(size, entry->told_size) <= entry->sure_size) {
        return false;
    }
    if (entry->is_cached || size < entry->told_size) {
        return true;
    }
    if (is_far_by_name && entry->writer_count == 0 && entry->resizer_wait_count == 0 &&
        !resizers_exist_locked(table, entry)) {
        return false;
    }
    return is_contested(table, entry, 1);
}

static enum size_answer tell_locked(struct node_table *table, struct node_entry *entry, uint64_t size,
                                    enum size_question question, pid_t caller, bool may_wait)
{
    note_asker_locked(table, entry, caller);
    if (question != SIZE_FOR_STAT && question != SIZE_FOR_FAR_STAT) {
        end_use_locked(table, &entry->setattr_use); /* that call has released the inode's lock */
    }
    const bool is_far_by_name =
        question == SIZE_FOR_FAR_STAT && caller != 0 && entry->awaits_stat && entry->last_caller == caller;
    /* A delivery cannot lower the size, which a seek needs after an unfinished line. */
    const bool must_lower = question == SIZE_FOR_SEEK && entry->write_end > size && !entry->is_cached;
    /* Readers such as tail -f never use the kernel's size, except in a seek. */
    const bool is_used = question == SIZE_FOR_SEEK || may_use_cache(entry);
    const bool delivers = is_used && !must_lower && needs_delivery(table, entry, size, is_far_by_name);
    if (delivers && !may_wait) {
        return SIZE_MUST_WAIT;
    }
    if (entry->last_caller == caller) {
        entry->awaits_stat = false;
    }
    raise_size_locked(entry, size);
    /* A reader may come before a touch has used its answer. The end of a chmod is unknown, so it would wait in vain. */
    if (question == SIZE_FOR_TOUCH || (question == SIZE_FOR_SETATTR && entry->reader_count > 0)) {
        entry->is_setting = true;
    }
    if (size_question_sets(question) && entry->reader_count == 0) {
        entry->sure_size = MIN(entry->sure_size, size);
    }
    return delivers ? SIZE_MUST_BE_DELIVERED : SIZE_ARRIVES;
}

/* Storing the first byte of a page makes that page valid, with zeros after it. */
static bool leaves_short_page(uint64_t size)
{
    return size % (uint64_t)sysconf(_SC_PAGESIZE) == 1;
}

/* Unlocks the table while it waits for answers that are in use. */
static struct size_delivery plan_delivery_locked(struct node_table *table, struct node_entry *entry, bool is_setattr,
                                                 pid_t caller)
{
    const struct size_delivery delivery = {.sure_size = entry->sure_size,
                                           .size = entry->told_size,
                                           .must_drop = entry->is_cached || entry->has_stored_page};
    entry->has_stored_page |= leaves_short_page(delivery.size);
    if (!is_setattr) {
        await_setattr_locked(table, entry);
    }
    await_uses_locked(table, entry, caller);
    return delivery;
}

enum size_answer node_size_tell(struct node_table *table, uint64_t node_id, uint64_t size, enum size_question question,
                                pid_t caller, bool may_wait, struct size_delivery *delivery)
{
    enum size_answer answer = SIZE_ARRIVES;
    *delivery = (struct size_delivery){.size = size};
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        answer = tell_locked(table, entry, size, question, caller, may_wait);
    }
    if (answer == SIZE_MUST_BE_DELIVERED) {
        *delivery = plan_delivery_locked(table, entry, size_question_sets(question), caller);
    } else if (entry != NULL && entry->reader_count > 0) {
        delivery->size = MAX(size, entry->told_size);
    }
    if (entry != NULL && answer == SIZE_ARRIVES) {
        delivery->resize_number = resizers_add_locked(table, entry, delivery->size, caller, false);
    }
    if (answer != SIZE_MUST_WAIT) {
        expect_splice_locked(table, entry, caller);
    }
    pthread_mutex_unlock(&table->mutex);
    return answer;
}

void node_size_note_sent(struct node_table *table, uint64_t node_id, uint64_t resize_number)
{
    pthread_mutex_lock(&table->mutex);
    resizers_note_sent_locked(node_entry_find_locked(table, node_id), resize_number);
    pthread_mutex_unlock(&table->mutex);
}

/* A delivery can take seconds, and requests for other topics need this thread's pool. */
static void await_delivery_locked(struct node_table *table, const struct node_entry *entry)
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

/*
 * False if the last write was over already. Unlocks the table meanwhile. Newer kernels drop the page before they raise
 * the size, so a blocked writer may be waiting for this very read, and then overlaps the next attempt too.
 */
static bool await_writer_locked(struct node_table *table, struct node_entry *entry)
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

/* Once the kernel has added the write to its size, the store of an older size no longer pads the page. */
static void await_write_locked(struct node_table *table, struct node_entry *entry)
{
    const uint64_t end_ms = now_ms(table) + ANSWER_WAIT_MS;
    while ((entry->is_writing || now_ms(table) < entry->write_use.until_ms) && now_ms(table) < end_ms) {
        wait_ms(&table->answer_used, &table->mutex, WRITE_USE_MS);
    }
    if (!entry->has_writer_run) {
        (void)await_writer_locked(table, entry);
    }
}

void node_size_begin_delivery(struct node_table *table, uint64_t node_id, struct size_delivery *delivery)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        await_delivery_locked(table, entry);
        entry->is_delivering = true;
        resizers_await_locked(table, entry);
        entry->is_padding = leaves_short_page(delivery->size);
        if (entry->is_padding && delivery->size < entry->write_end) {
            await_write_locked(table, entry);
        }
        delivery->must_drop = delivery->must_drop || entry->is_cached;
    }
    pthread_mutex_unlock(&table->mutex);
}

void node_size_end_delivery(struct node_table *table, uint64_t node_id, uint64_t size)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        entry->sure_size = MAX(entry->sure_size, MIN(size, entry->told_size));
        entry->has_short_page = entry->has_short_page || leaves_short_page(size);
        entry->short_page_count += leaves_short_page(size);
        entry->is_delivering = entry->is_padding = false;
        pthread_cond_broadcast(&table->answer_used);
    }
    pthread_mutex_unlock(&table->mutex);
}

void node_size_answer_setattr(struct node_table *table, uint64_t node_id, pid_t caller)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && entry->is_setting) {
        entry->is_setting = false;
        entry->setattr_count++;
        begin_use_locked(table, entry, &entry->setattr_use, caller, now_ms(table) + SIZE_USE_MS);
        pthread_cond_broadcast(&table->answer_used);
    }
    pthread_mutex_unlock(&table->mutex);
}

/* A withdrawal would make the kernel ignore the size that a lone reader is getting, so the lookup repeats that size. */
static bool tell_lookup_locked(const struct node_table *table, struct node_entry *entry, uint64_t *size)
{
    const uint64_t coming_size = may_use_cache(entry) && !entry->is_cached ? resizers_size_locked(table, entry) : 0;
    if (coming_size > MAX(entry->sure_size, entry->write_end)) {
        *size = coming_size;
        return true;
    }
    raise_size_locked(entry, *size);
    if (entry->reader_count > 0) {
        *size = entry->told_size;
    }
    return !may_use_cache(entry) || *size <= entry->sure_size;
}

/*
 * The kernel caches the answer to a lookup of a node that is not open. If another thread's older answer reaches the
 * inode first, the kernel ignores this one, and stat(2) shows the older size. After a withdrawal it asks again. A
 * second withdrawal could leave an opening reader with the old size in the inode, so nothing is cached for a while.
 */
static void check_cached_lookup_locked(const struct node_table *table, struct node_entry *entry, pid_t caller,
                                       struct lookup_answer *answer)
{
    struct cached_lookup *last = &entry->cached_lookup;
    const bool has_others = last->exists && (last->thread != caller || caller == 0);
    if (has_others && last->size != answer->size) {
        answer->must_withdraw = true;
        last->resume_ms = now_ms(table) + SIZE_USE_MS;
    }
    answer->may_cache =
        entry->node.open_count == 0 && now_ms(table) >= last->resume_ms && answer->size >= entry->told_size;
    *last = (struct cached_lookup){answer->may_cache, has_others ? 0 : caller, answer->size, last->resume_ms};
}

struct lookup_answer node_size_tell_lookup(struct node_table *table, uint64_t node_id, uint64_t size, pid_t caller)
{
    struct lookup_answer answer = {.size = size};
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        note_asker_locked(table, entry, caller);
        answer.must_withdraw = !tell_lookup_locked(table, entry, &answer.size);
        if (!notify_process_is(caller)) { /* it needs no size, and its answer is not cached */
            check_cached_lookup_locked(table, entry, caller, &answer);
        }
        answer.resize_number = answer.must_withdraw ? 0 : resizers_add_locked(table, entry, answer.size, caller, true);
    }
    pthread_mutex_unlock(&table->mutex);
    return answer;
}

int node_size_touch(struct node_table *table, uint64_t node_id, int stop_fd)
{
    int status = notify_process_touch(node_id, stop_fd, -1);
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL && status == 0 && notify_process_is(entry->setattr_use.thread)) {
        end_use_locked(table, &entry->setattr_use);
    }
    pthread_mutex_unlock(&table->mutex);
    return status;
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
    expect_splice_locked(table, entry, caller);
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

/* The kernel may have ignored the size that the opener got for its lookup. */
static bool open_needs_delivery(const struct node_table *table, const struct node_entry *entry, unsigned own_files)
{
    return entry != NULL && entry->told_size > entry->sure_size && is_contested(table, entry, own_files);
}

bool node_size_note_open(struct node_table *table, uint64_t node_id, pid_t caller)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        note_asker_locked(table, entry, caller);
        entry->has_many_askers |= caller == 0; /* every thread outside the daemon's PID namespace */
    }
    const bool reader_waits = resizers_exist_locked(table, entry) || open_needs_delivery(table, entry, 0);
    pthread_mutex_unlock(&table->mutex);
    return reader_waits;
}

bool node_size_tell_open(struct node_table *table, uint64_t node_id, pid_t caller, struct size_delivery *delivery)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    const bool delivers = open_needs_delivery(table, entry, 1);
    if (delivers) {
        note_request_locked(table, entry, caller); /* two openers must not wait for each other's splice */
        *delivery = plan_delivery_locked(table, entry, false, caller);
        expect_splice_locked(table, entry, caller);
    }
    pthread_mutex_unlock(&table->mutex);
    return delivers;
}

void node_size_await_resizers(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        resizers_await_locked(table, entry);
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
    const bool may_overlap = await_writer_locked(table, entry) || used_ms > arrived_ms;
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
    note_asker_locked(table, entry, caller);
    end_use_locked(table, &entry->setattr_use); /* a write holds the inode's lock */
    if (!may_wait &&
        (entry->has_short_page || entry->is_padding || now_ms(table) < used_until_ms(entry, caller, UINT64_MAX))) {
        return WRITE_MUST_WAIT;
    }
    await_uses_locked(table, entry, caller);
    /*
     * Until the cache is used, only deliveries wait for resizers, so that appends stay fast. From then on no new
     * ones come, and the remaining ones have set `has_short_page`, so a write that may not wait has returned above.
     */
    if (entry->is_cached && may_wait) {
        resizers_await_locked(table, entry);
    }
    if (entry->is_padding) {
        await_delivery_locked(table, entry);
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
        entry->told_size = entry->sure_size = entry->write_end = 0;
        entry->node.last_write.end = 0;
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
