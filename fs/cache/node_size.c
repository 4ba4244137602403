#include "fs/cache/node_size.h"

#include <sys/param.h>
#include <unistd.h>

#include "fs/helpers/notify_process.h"
#include "fs/cache/answer_use.h"
#include "fs/cache/askers.h"
#include "fs/cache/resizers.h"
#include "service/base/clock.h"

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
    entry->peak_size = MAX(entry->peak_size, size);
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
    askers_note_locked(table, entry, caller);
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
    askers_await_uses_locked(table, entry, caller);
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
        askers_expect_splice_locked(table, entry, caller);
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

/* Once the kernel has added the write to its size, the store of an older size no longer pads the page. */
static void await_write_locked(struct node_table *table, struct node_entry *entry)
{
    const uint64_t end_ms = now_ms(table) + ANSWER_WAIT_MS;
    while ((entry->is_writing || now_ms(table) < entry->write_use.until_ms) && now_ms(table) < end_ms) {
        wait_ms(&table->answer_used, &table->mutex, WRITE_USE_MS);
    }
    if (!entry->has_writer_run) {
        (void)askers_await_writer_locked(table, entry);
    }
}

void node_size_begin_delivery(struct node_table *table, uint64_t node_id, struct size_delivery *delivery)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        askers_await_delivery_locked(table, entry);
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
        entry->node.open_count == 0 && now_ms(table) >= last->resume_ms && answer->size >= entry->peak_size;
    *last = (struct cached_lookup){answer->may_cache, has_others ? 0 : caller, answer->size, last->resume_ms};
}

struct lookup_answer node_size_tell_lookup(struct node_table *table, uint64_t node_id, uint64_t size, pid_t caller)
{
    struct lookup_answer answer = {.size = size};
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        askers_note_locked(table, entry, caller);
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

/* The kernel may have ignored the size that the opener got for its lookup, which is at most `size`. */
static bool open_needs_delivery(const struct node_table *table, const struct node_entry *entry, uint64_t size,
                                unsigned own_files)
{
    return MAX(size, entry->told_size) > entry->sure_size && is_contested(table, entry, own_files);
}

bool node_size_note_open(struct node_table *table, uint64_t node_id, pid_t caller)
{
    bool reader_waits = false;
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    if (entry != NULL) {
        askers_note_locked(table, entry, caller);
        entry->has_many_askers |= caller == 0; /* every thread outside the daemon's PID namespace */
        reader_waits = resizers_exist_locked(table, entry) || open_needs_delivery(table, entry, entry->peak_size, 0);
    }
    pthread_mutex_unlock(&table->mutex);
    return reader_waits;
}

bool node_size_tell_open(struct node_table *table, uint64_t node_id, uint64_t size, pid_t caller,
                         struct size_delivery *delivery)
{
    pthread_mutex_lock(&table->mutex);
    struct node_entry *entry = node_entry_find_locked(table, node_id);
    const bool delivers = entry != NULL && open_needs_delivery(table, entry, MIN(size, entry->peak_size), 1);
    if (delivers) {
        raise_size_locked(entry, MIN(size, entry->peak_size));
        askers_note_request_locked(table, entry, caller); /* two openers must not wait for each other's splice */
        *delivery = plan_delivery_locked(table, entry, false, caller);
        askers_expect_splice_locked(table, entry, caller);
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

bool node_size_has_reader(struct node_table *table, uint64_t node_id)
{
    pthread_mutex_lock(&table->mutex);
    const struct node_entry *entry = node_entry_find_locked(table, node_id);
    bool has_reader = entry != NULL && entry->reader_count > 0;
    pthread_mutex_unlock(&table->mutex);
    return has_reader;
}
