/*
 * consumer.h - what the handles that consume one topic share: its cursor, and who is in the middle of an entry.
 *
 * Entries larger than a reader's buffer leave in pieces, and their cursor moves with the last piece. In between, the
 * handle has a claim: others find nothing rather than the same entry, and are woken when it ends. Consumers on other
 * nodes know of no claim, so on a cluster the claimed entry is also taken.
 *
 * At least once, the cursor must not become durable behind entries that are on their way: should the daemon be killed
 * then, they would never come again. So whoever may make it durable has the consumer locked (readers of the mount, who
 * acknowledges, clients of the control socket), who took entries keeps it locked until they are answered, and who locks
 * it waits until the answers have arrived. (What is taken to be acknowledged, by .consume for reading and writing or by
 * a client, needs no such care: the durable cursor stays before it.)
 *
 * So it is with an entry of .drain and .consume that is larger than its reader's buffer, at least once: it is taken,
 * and acknowledged when its last piece has arrived, or its reader wants no more of it. Who has the consumer next does
 * that.
 */
#ifndef WALRUSFS_CONSUMER_H
#define WALRUSFS_CONSUMER_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "service/core/service.h"

struct fs;
struct open_file;
struct waiting;
struct consumer;      /* entry of the table; see consumer_state.h */
struct consumer_part; /* an entry that leaves in pieces; likewise */

/* An answer to a reader that may still be on its way. With `entry` NULL it has arrived. */
struct consumer_answer {
    const void *entry;
    uint32_t number;
};

/* How a transport that delivers answers asynchronously reports on them. */
struct consumer_transport {
    struct consumer_answer (*last_answer)(void); /* that this thread gave */
    bool (*has_arrived)(struct consumer_answer answer);
};

struct consumer_table {
    struct fs *fs; /* constant, as the next two */
    void (*close_waiting)(struct waiting *waiting);
    void (*wake_waiting)(struct waiting *waiting);
    const struct consumer_transport *transport; /* NULL: answers arrive at once. Set it before the first reader */
    pthread_mutex_t mutex;                      /* never held while a cursor is opened or closed */
    pthread_cond_t settled;                     /* a consumer has finished opening or closing */
    struct consumer *index; /* by topic and group */
};

/* `close_waiting` ends what consumer_waiting() has made; `wake_waiting` has those who wait look again. */
void consumer_table_init(struct consumer_table *table, struct fs *fs, void (*close_waiting)(struct waiting *waiting),
                         void (*wake_waiting)(struct waiting *waiting));
void consumer_table_fini(struct consumer_table *table);

/* Whose consumer on what. Topic and group are named, and must be those with these ids. */
struct consumer_place {
    const char *topic;
    uint64_t topic_id;
    const char *group; /* NULL: the default group */
    uint64_t group_id; /* 0 with it */
};

/*
 * Shares the consumer of a group on a topic, opening its cursor if it is the first. WALRUS_E_DELETED when the topic's
 * name, and WALRUS_E_NOT_FOUND when the group's, stands for it no more. May wait for the disk.
 */
enum walrus_code consumer_open(struct consumer_table *table, struct service *log, const struct consumer_place *place,
                               struct consumer **consumer, struct walrus_error *error);

/* Drops a share and its claim; the last one persists the cursor, which may wait. NULL is allowed. */
enum walrus_code consumer_close(struct consumer_table *table, struct consumer *consumer, const struct open_file *holder,
                                struct walrus_error *error);

struct fs *consumer_fs(const struct consumer *consumer);

/* The handle that the sharers read through. */
struct service_cursor *consumer_cursor(const struct consumer *consumer);

/* Those who wait for an entry (waiting.h); made when first asked for. NULL without memory. */
struct waiting *consumer_waiting(struct consumer *consumer,
                                 struct waiting *(*make)(struct fs *fs, struct service_topic *topic));

/* Waits until what was taken before has arrived, too: a moment. */
void consumer_lock(struct consumer *consumer);
void consumer_unlock(struct consumer *consumer);

/* As consumer_lock(). Returns false, still locked, if another holder has a claim on the next entry. */
bool consumer_lock_for(struct consumer *consumer, const struct open_file *holder);

/* For a restart: whether the holder has the claim, and on which entry; and giving it back to the holder afterwards. */
bool consumer_claim_of(struct consumer *consumer, const struct open_file *holder, uint64_t *sequence);
void consumer_restore_claim(struct consumer *consumer, const struct open_file *holder, uint64_t sequence);

/* Unlocks for who took entries: they are in the last answer that this thread gave. */
void consumer_unlock_answered(struct consumer *consumer);

/* No answer is on its way any more, and none will be given: for the end of the session, before the rings go. */
void consumer_table_settle(struct consumer_table *table);

/* Next sequence of the group. */
enum walrus_code consumer_position(struct consumer *consumer, uint64_t *sequence, struct walrus_error *error);

/*
 * Moves the cursor, durably; WALRUS_E_RANGE as service_cursor_set(). Claims end. Under the lock of the consumer, so that
 * it can be where it was found before.
 */
enum walrus_code consumer_move_locked(struct consumer *consumer, uint64_t sequence, struct walrus_error *error);

/* The entry that the holder would get now; *found false: none, *sequence is where new ones will come. */
enum walrus_code consumer_find_next(struct consumer *consumer, const struct open_file *holder, uint64_t *sequence,
                                    bool *found, struct walrus_error *error);

/* Who takes, and what he has room for. */
struct consumer_reader {
    const struct open_file *file;
    size_t bytes;
    size_t delimiter_length; /* that each entry comes with */
};

/*
 * Takes one entry. count 0: nothing there, or another handle's claim is on it. With may_wait false only an entry that
 * is at hand, and WALRUS_E_WOULD_BLOCK for all else. With an entry the consumer is locked: consumer_unlock_answered().
 * But not with *part, which is for consumer_end_part(): it is larger than the reader's room.
 */
enum walrus_code consumer_take_one(struct consumer *consumer, const struct consumer_reader *reader, bool may_wait,
                                   struct walrus_entries *entries, struct consumer_part **part,
                                   struct walrus_error *error);

/* The last piece is in the last answer that this thread gave; `answered` false: nobody is to see it. Needs no lock. */
void consumer_end_part(struct consumer_part *part, bool answered);

/* For a restart: ends a part without acknowledging it; and takes it again afterwards, which is no new delivery. */
void consumer_abandon_part(struct consumer_part *part);
enum walrus_code consumer_restore_part(struct consumer *consumer, uint64_t sequence, struct consumer_part **part,
                                       struct walrus_error *error);

/*
 * Takes all entries that the reader has room for. If the first one alone is too large (*too_large), it has to leave in
 * pieces: it is handed out without being taken, and the reader's claim is put on it. (But taken it is where a smaller
 * one before it was trimmed or freed at that very moment.) count 0 as above. *taken: the consumer is locked.
 */
enum walrus_code consumer_take_fitting(struct consumer *consumer, const struct consumer_reader *reader,
                                       struct walrus_entries *entries, bool *taken, bool *too_large,
                                       struct walrus_error *error);

/* Takes the entry that the holder's claim is on, and ends the claim: the consumer is locked then. On failure the claim
 * stays. *taken false: there was no claim any more. */
enum walrus_code consumer_take_claimed(struct consumer *consumer, const struct open_file *holder, bool *taken,
                                       struct walrus_error *error);

#endif
