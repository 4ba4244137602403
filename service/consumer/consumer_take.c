/* consumer_take.c - the ways to take entries through a consumer, whole or in pieces. */
#include "service/consumer/consumer_state.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

/* Entries of one bulk read at most: bounds what a read of very short entries allocates for their descriptions. */
#define TAKE_ENTRIES_MAX ((size_t)65536)

/* Before something is taken that may have to wait for the disk. Strictly at once nobody waits for an answer: what is
 * lost on its way is lost. */
static void prepare_taking_locked(struct consumer *consumer)
{
    struct walrus_group_info group;
    consumer_settle_locked(consumer);
    bool may_wait = service_thread_may_wait(false); /* this node's copy of the group will do */
    consumer->repeats = service_group_find(consumer->log, consumer->group, &group, NULL) != WALRUS_OK ||
                        group.consistency.mode == WALRUS_AT_LEAST_ONCE;
    (void)service_thread_may_wait(may_wait);
}

/* False: so much is on its way that one more answer finds no room. */
static bool forget_arrived_locked(struct consumer *consumer)
{
    unsigned left = 0;
    for (unsigned i = 0; i < consumer->answer_count; i++) {
        if (!consumer_has_arrived(consumer, consumer->answers[i])) {
            consumer->answers[left++] = consumer->answers[i];
        }
    }
    consumer->answer_count = left;
    return left < ANSWERS_MAX;
}

static bool claimed_by_another(const struct consumer *consumer, const struct open_file *holder)
{
    return consumer->claimant != NULL && consumer->claimant != holder;
}

bool consumer_lock_for(struct consumer *consumer, const struct open_file *holder)
{
    consumer_lock(consumer);
    return !claimed_by_another(consumer, holder);
}

bool consumer_claim_of(struct consumer *consumer, const struct open_file *holder, uint64_t *sequence)
{
    pthread_mutex_lock(&consumer->mutex);
    bool has_claim = consumer->claimant == holder;
    *sequence = consumer->claimed_sequence;
    pthread_mutex_unlock(&consumer->mutex);
    return has_claim;
}

void consumer_restore_claim(struct consumer *consumer, const struct open_file *holder, uint64_t sequence)
{
    pthread_mutex_lock(&consumer->mutex);
    consumer->claimant = holder;
    consumer->claimed_sequence = sequence;
    consumer->holds_claimed = service_lookups_wait(consumer->log) &&
                              service_cursor_claim(consumer->cursor, sequence, 1, 0, NULL) == WALRUS_OK;
    pthread_mutex_unlock(&consumer->mutex);
}

static enum walrus_code find_next_locked(struct consumer *consumer, uint64_t *sequence, bool *found,
                                         struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_entries entries = {0};
    enum walrus_code code = service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, &entries, error);
    *found = code == WALRUS_OK && entries.count > 0;
    if (*found) {
        *sequence = entries.items[0].sequence;
    } else if (code == WALRUS_OK) {
        code = service_cursor_get(consumer->cursor, sequence, error);
    }
    walrus_entries_free(&entries);
    return code;
}

enum walrus_code consumer_find_next(struct consumer *consumer, const struct open_file *holder, uint64_t *sequence,
                                    bool *found, struct walrus_error *error)
{
    pthread_mutex_lock(&consumer->mutex);
    enum walrus_code code = find_next_locked(consumer, sequence, found, error);
    *found = *found && !claimed_by_another(consumer, holder);
    pthread_mutex_unlock(&consumer->mutex);
    return code;
}

static void unlock_unless_taken(struct consumer *consumer, bool taken)
{
    if (!taken) {
        consumer_unlock(consumer);
    }
}

static bool is_too_large(const struct consumer_reader *reader, const struct walrus_entry *entry)
{
    return entry->length + reader->delimiter_length > reader->bytes;
}

/* Whether the next entry has to leave in pieces, and is to come again if the last one does not arrive. */
static bool is_next_in_parts(struct consumer *consumer, const struct consumer_reader *reader,
                             struct walrus_entries *entries)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    return consumer->repeats && service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, entries, NULL) == WALRUS_OK &&
           entries->count > 0 && is_too_large(reader, &entries->items[0]);
}

static enum walrus_code take_part(struct consumer *consumer, struct walrus_entries *entries,
                                  struct consumer_part **taken, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct consumer_part *part = calloc(1, sizeof *part);
    if (part == NULL) {
        return service_fail_memory(error, "take an entry");
    }
    enum walrus_code code = service_cursor_take(consumer->cursor, &one, 0, 0, entries, error);
    if (code != WALRUS_OK || entries->count == 0) {
        free(part);
        return code;
    }
    part->table = consumer->table;
    part->sequence = entries->items[0].sequence;
    LL_PREPEND(consumer->parts, part);
    *taken = part;
    return WALRUS_OK;
}

void consumer_end_part(struct consumer_part *part, bool answered)
{
    if (answered) {
        part->last_answer = consumer_last_answer(part->table);
    }
    atomic_store(&part->ended, true);
}

void consumer_abandon_part(struct consumer_part *part)
{
    part->abandoned = true;
    atomic_store(&part->ended, true);
}

enum walrus_code consumer_restore_part(struct consumer *consumer, uint64_t sequence, struct consumer_part **part,
                                       struct walrus_error *error)
{
    struct consumer_part *made = calloc(1, sizeof *made);
    if (made == NULL) {
        return service_fail_memory(error, "take an entry");
    }
    made->table = consumer->table;
    made->sequence = sequence;
    consumer_lock(consumer);
    enum walrus_code code = service_cursor_claim(consumer->cursor, sequence, 1, 0, error);
    if (code == WALRUS_OK) {
        LL_PREPEND(consumer->parts, made);
        *part = made;
    } else {
        free(made);
    }
    consumer_unlock(consumer);
    return code;
}

/* Makes nothing durable, so what is on its way need not have arrived. */
static enum walrus_code take_at_hand_locked(struct consumer *consumer, const struct consumer_reader *reader,
                                            struct walrus_entries *entries, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_bytes = reader->bytes, .max_entries = 1, .count_delimiters = true};
    if (claimed_by_another(consumer, reader->file) || !forget_arrived_locked(consumer)) {
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "another reader is using the cursor");
    }
    consumer->repeats = true; /* else nothing is at hand */
    return service_cursor_read(consumer->cursor, &one, WALRUS_AT_HAND, entries, error);
}

static enum walrus_code take_next_locked(struct consumer *consumer, const struct consumer_reader *reader,
                                         struct walrus_entries *entries, struct consumer_part **part,
                                         struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    if (claimed_by_another(consumer, reader->file)) {
        entries->count = 0;
        return WALRUS_OK;
    }
    prepare_taking_locked(consumer);
    return is_next_in_parts(consumer, reader, entries) ? take_part(consumer, entries, part, error)
                                                       : service_cursor_read(consumer->cursor, &one, 0, entries, error);
}

enum walrus_code consumer_take_one(struct consumer *consumer, const struct consumer_reader *reader, bool may_wait,
                                   struct walrus_entries *entries, struct consumer_part **part,
                                   struct walrus_error *error)
{
    *part = NULL;
    if (may_wait) {
        pthread_mutex_lock(&consumer->mutex);
    } else if (pthread_mutex_trylock(&consumer->mutex) != 0) {
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "another reader is using the cursor");
    }
    enum walrus_code code = take_at_hand_locked(consumer, reader, entries, error);
    if (code == WALRUS_E_WOULD_BLOCK && may_wait) {
        code = take_next_locked(consumer, reader, entries, part, error);
    }
    unlock_unless_taken(consumer, *part == NULL && code == WALRUS_OK && entries->count > 0);
    return code;
}

static enum walrus_code acknowledge_claimed_locked(struct consumer *consumer, bool *taken, struct walrus_error *error)
{
    enum walrus_code code = service_cursor_acknowledge(consumer->cursor, consumer->claimed_sequence, 1, error);
    *taken = code == WALRUS_OK;
    if (code != WALRUS_OK && code != WALRUS_E_RANGE) { /* out of range: the cursor was moved */
        return code;
    }
    consumer->holds_claimed = false;
    consumer_end_claim_locked(consumer);
    return WALRUS_OK;
}

/* Puts the reader's claim on the entry that was peeked at. On a cluster the take may find another entry, or none. */
static enum walrus_code claim_locked(struct consumer *consumer, const struct consumer_reader *reader,
                                     struct walrus_entries *entries, bool *taken, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    if (service_lookups_wait(consumer->log)) {
        consumer_end_claim_locked(consumer);
        enum walrus_code code = service_cursor_take(consumer->cursor, &one, 0, 0, entries, error);
        if (code != WALRUS_OK || entries->count == 0) {
            return code;
        }
        consumer->holds_claimed = true;
    }
    consumer->claimant = reader->file;
    consumer->claimed_sequence = entries->items[0].sequence;
    return is_too_large(reader, &entries->items[0]) ? WALRUS_OK : acknowledge_claimed_locked(consumer, taken, error);
}

enum walrus_code consumer_take_fitting(struct consumer *consumer, const struct consumer_reader *reader,
                                       struct walrus_entries *entries, bool *taken, bool *too_large,
                                       struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    const struct walrus_read_limits fitting = {
        .max_bytes = reader->bytes, .max_entries = TAKE_ENTRIES_MAX, .count_delimiters = true};
    enum walrus_code code = WALRUS_OK;
    *taken = false;
    *too_large = false;
    pthread_mutex_lock(&consumer->mutex);
    prepare_taking_locked(consumer);
    if (claimed_by_another(consumer, reader->file)) {
        entries->count = 0;
    } else {
        code = service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, entries, error);
        if (code == WALRUS_OK && entries->count > 0) {
            if (is_too_large(reader, &entries->items[0])) {
                code = claim_locked(consumer, reader, entries, taken, error);
            } else {
                code = service_cursor_read(consumer->cursor, &fitting, 0, entries, error);
                *taken = code == WALRUS_OK && entries->count > 0;
            }
            /* Looked at again: an entry that is larger than what was asked for comes alone. */
            *too_large = code == WALRUS_OK && entries->count > 0 && is_too_large(reader, &entries->items[0]);
        }
    }
    unlock_unless_taken(consumer, *taken);
    return code;
}

enum walrus_code consumer_take_claimed(struct consumer *consumer, const struct open_file *holder, bool *taken,
                                       struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_entries entries = {0};
    enum walrus_code code = WALRUS_OK;
    *taken = false;
    pthread_mutex_lock(&consumer->mutex);
    prepare_taking_locked(consumer);
    if (consumer->claimant == holder && consumer->holds_claimed) {
        code = acknowledge_claimed_locked(consumer, taken, error);
    } else if (consumer->claimant == holder) {
        /* A client of the control socket knows of no claim, and may have been faster. */
        code = service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, &entries, error);
        if (code == WALRUS_OK && entries.count > 0 && entries.items[0].sequence == consumer->claimed_sequence) {
            code = service_cursor_read(consumer->cursor, &one, 0, &entries, error);
            *taken = code == WALRUS_OK;
        }
        if (code == WALRUS_OK) {
            consumer_end_claim_locked(consumer);
        }
    }
    unlock_unless_taken(consumer, *taken);
    walrus_entries_free(&entries);
    return code;
}
