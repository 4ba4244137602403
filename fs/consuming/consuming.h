/*
 * consuming.h - the part of an open file that uses a group's cursor: .consume, .drain, .peek, .cursor, and topics
 * opened with O_NONBLOCK. The file's mutex guards it.
 */
#ifndef WALRUSFS_CONSUMING_H
#define WALRUSFS_CONSUMING_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "fs/callers/consumers/take_hooks.h"
#include "fs/consuming/read_pace.h"
#include "fs/state/access.h"
#include "service/consumer/follower.h"

struct fs;
struct node;
struct open_file;
struct request;

/* What a file knows about the thread that read it last. Another thread starts anew, as does a new daemon. */
struct batch_reader {
    pid_t thread_id;
    bool reads_all;
    bool writes_to_file; /* known only if it reads all */
    uint64_t named_ns;   /* when `reads_all` was looked up; 0: never */
    struct read_pace pace;
};

/* Describes `entries` if cat_batch.c has joined several into the first item. */
struct batch {
    bool is_joined;
    size_t count; /* of the items, of which only the first has lost its length; 0 after a restart */
    size_t sent_bytes;
};

/* What one open file has taken from one topic (plain_readers.h). Zeroed, it has taken nothing. The file's lock guards
 * it. */
struct plain_reader {
    uint64_t serial; /* a later reader has a higher one */
    size_t place;    /* where the list had it last */
    pid_t thread_id; /* of the first read */
    char program[16];
    uint64_t first; /* the lowest sequence; a job that comes again can lower it */
    uint64_t end;   /* after the highest */
};

/* What a worker on .work has asked for; see worker_options.h. */
struct worker_options {
    bool shows_metadata;
    bool acks_on_read;
    uint32_t batch_jobs; /* 0 is 1 */
    uint32_t most_held;  /* not 0: replies name their jobs (many_jobs.h) */
};

struct consuming {
    struct fs *fs;
    struct caller opener;          /* the kernel has checked only the file's own topic */
    struct follower *follower;     /* of the name under which the file was opened */
    struct consumer *consumer;     /* its active one, which a rotation changes */
    struct group_share *waiters;   /* keeps file->waiting, if the file has joined that */
    bool only_looks;               /* see struct consuming_use */
    uint32_t source;               /* of its parked reads */
    struct walrus_entries entries; /* the last ones that were taken */
    size_t entries_bytes;          /* the memory of `entries` and the spares, as counted in the file's share */

    /* .consume and .drain */
    struct walrus_entries spare_entries; /* a take reads into these, so that finding none keeps the last entry */
    uint8_t *spare_text;                 /* the next batch is joined in it; `spare_text_bytes` long */
    size_t spare_text_bytes;
    uint64_t last_start; /* the file position of the last entry */
    uint64_t last_end;
    struct batch_reader reader;
    struct batch batch;
    struct plain_reader plain;
    struct take_hooks hooks;
    _Atomic pid_t answered;         /* the thread that got the last answer; 0 once a read has asked for more */
    bool may_probe;                 /* the opener is CALLER_PROBES; constant */
    atomic_bool may_be_unseen_tail; /* callers_seek_end(); the mutex does not guard it */

    struct worker_options options;
    struct many_jobs *many; /* after `hold`, from the first use on; otherwise NULL */
    bool take_waited;       /* the last job came after a commit or a sync */
    bool took_fresh_jobs;   /* it is known that the last take has got only first deliveries */
    bool is_known_worker;   /* the active topic has recorded a take of jobs by this file */
    uint32_t worker_pid;    /* the opener of a file that holds entries */
    uint64_t job_sequence;  /* .work: of the last job that was taken; WALRUS_NO_JOB if a restart has dropped it */

    struct consumer_peek peek; /* .peek, and O_NONBLOCK with -o nonblock=peek */

    /* O_NONBLOCK */
    size_t piece_done; /* bytes of entries.items[0] that were returned */
    bool owes_nack;    /* a nack has timed out, so an ack would cover its entries by mistake */
    bool piece_active;
};

/* The topic of consuming->consumer, which is the file's own until a rotation. */
struct service_topic *consuming_topic(const struct open_file *file);

/* As open_file_update_framing(), for that topic. */
enum walrus_code consuming_update_framing(struct open_file *file, enum read_mode mode, struct walrus_error *error);

/* A hook of struct file_kind. consuming_life.h has the others. */
void consuming_unlocking(struct open_file *file);

/* Adds a line to .walrus/errors that the file's opener can see, also on a thread that runs no request. */
__attribute__((format(printf, 4, 5))) void consuming_note(const struct fs *fs, const struct open_file *file,
                                                          int error_number, const char *format, ...);

/* Reports entries that retention or a trim removed before the group got them. Call it after a take. May wait. */
void consuming_note_missed(const struct fs *fs, const struct open_file *file);

/* Starts and stops noting the same for consumers outside the mount. consuming_listen() returns 0 or an errno. */
int consuming_listen(struct fs *fs);
void consuming_unlisten(struct fs *fs);

/* Call before taking entries. Returns ENOMEM, and notes it, if the file's user is over the buffer limit; else 0. */
int consuming_check_share(struct fs *fs, struct open_file *file);

/* Puts the file's place at the entry that the group gets next from the active topic. May wait. */
enum walrus_code consuming_begin_peek(struct open_file *file, struct walrus_error *error);

/* As consumer_peek() at the file's place, but passes over freed entries, and goes on to later topics. May wait. */
enum walrus_code consuming_peek(struct open_file *file, size_t bytes, struct walrus_error *error);

/* The length of `entries` with their delimiters, and a copy of these bytes. */
size_t consuming_shown_length_of_all(const struct open_file *file, const struct walrus_entries *entries);
void consuming_show_all(const struct open_file *file, const struct walrus_entries *entries, char *to);

/* The length of an entry with its delimiter. */
size_t consuming_shown_length(const struct open_file *file, const struct walrus_entry *entry);

/* Whether a reader at this position has a part of the last entry, and lacks more of it than the delimiter. */
bool consuming_has_unread_bytes(const struct open_file *file, uint64_t position);

/* Points `parts` at `size` bytes of an entry and its delimiter, from byte `start` on. Returns the number of parts. */
int consuming_entry_parts(const struct open_file *file, const struct walrus_entry *entry, size_t start, size_t size,
                          struct iovec parts[2]);

#endif
