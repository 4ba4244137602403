/*
 * held_entries.h - .work, and .consume opened for reading and writing: takes entries under the group's rules, and
 * settles them by the answers of job_answer.h. The file's state is its opener, whose rights decide about dead letters.
 */
#ifndef WALRUSFS_HELD_ENTRIES_H
#define WALRUSFS_HELD_ENTRIES_H

#include <stdbool.h>

#include <walrus/walrus.h>

struct caller;
struct fs;
struct handover;
struct handover_record;
struct open_file;
struct request;
struct service;

/* These four keep the opener and its results. Opening and restoring return 0 or an errno. */
int held_entries_open(struct request *request, struct open_file *file);
void held_entries_save(struct open_file *file, struct handover *state);
int held_entries_restore(struct open_file *file, const struct handover_record *record);
void held_entries_close(struct fs *fs, struct open_file *file);

/*
 * Takes the next entry for the file, or a batch of up to `room_bytes`. The file holds that until it acknowledges it or is
 * closed. count 0: nothing there.
 */
enum walrus_code held_entries_take(struct fs *fs, struct open_file *file, size_t room_bytes,
                                   struct walrus_entries *entries, struct walrus_error *error);

/* The same for a thread that must not wait. False: nothing is taken. */
bool held_entries_take_at_hand(struct open_file *file, struct walrus_entries *entries);

/* The `write` of such a kind: `ack` acknowledges all that was read, `nack` gives it back, `extend` keeps it. */
bool held_entries_write(struct request *request, bool may_wait);

/* Whether the next read stands for an `ack`, given that the worker has read all of its jobs. The file is locked. */
bool held_entries_acks_on_read(const struct open_file *file);

/* Neither an errno nor success. */
#define HELD_ACK_WOULD_WAIT (-1) /* nothing was done */
#define HELD_ACK_IS_QUEUED (-2)  /* the file is unlocked, and the request is the queue's */

/*
 * Acknowledges for such a read. Returns 0, an errno for the read, or one of the above. Jobs that the file has lost are
 * only noted, because the worker would go on with its next job anyway.
 *
 * After HELD_ACK_IS_QUEUED, a worker calls `complete`. That must lock the file and call held_entries_complete_read(),
 * which returns 0 or an errno.
 */
int held_entries_ack_by_read(struct request *request, struct open_file *file, bool may_wait,
                             void (*complete)(struct request *request));
int held_entries_complete_read(struct request *request, struct open_file *file);

/*
 * For a read that would wait for the file's own answer. Returns an errno if the worker believes that it has answered,
 * because it would hang. The file is locked.
 */
int held_entries_check_early_read(struct request *request, struct open_file *file);

/* Names each worker on .work that has let its job time out, once, in .walrus/errors and the log. Any thread. */
void held_entries_report_overdue(struct fs *fs);

#endif
