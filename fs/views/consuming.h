/*
 * consuming.h - the part of an open file that uses a group's cursor: .consume, .drain, .peek, .cursor, and topics
 * opened with O_NONBLOCK. The file's mutex guards it.
 */
#ifndef WALRUSFS_CONSUMING_H
#define WALRUSFS_CONSUMING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include <walrus/walrus.h>

struct fs;
struct handover;
struct handover_record;
struct node;
struct open_file;
struct request;

struct consuming {
    struct consumer *consumer;     /* shared by all files of the group on this topic; constant */
    char *group;                   /* constant */
    struct consumer_part *part;    /* the entry that leaves in pieces, if it needs an acknowledgement */
    bool delivers;                 /* the file took entries and keeps the consumer locked until it has replied */
    struct walrus_entries entries; /* the last ones that were taken */
    size_t entries_bytes;          /* the memory of `entries` and `spare_entries`, as counted in the file's share */

    /* .consume and .drain */
    struct walrus_entries spare_entries; /* a take reads into these, so that finding none keeps the last entry */
    uint64_t last_start;                 /* the file position of the last entry */
    uint64_t last_end;

    /* O_NONBLOCK */
    struct walrus_position peek_position;
    size_t piece_done; /* bytes of entries.items[0] that were returned */
    bool piece_active;
};

/* Attaches the file to the group that `node` names (NULL: the default group). May wait. Returns 0 or an errno. */
int consuming_attach(struct fs *fs, struct open_file *file, const struct node *node);

/* The hooks of struct file_kind for a kind that adds nothing else. */
int consuming_open(struct request *request, struct open_file *file, const struct node *node);
void consuming_unlocking(struct open_file *file);
void consuming_close(struct fs *fs, struct open_file *file);

/* The hooks for a restart. They carry over the last entry, how much of it was returned, and the file's hold on it. */
void consuming_save(struct open_file *file, struct handover *state);
int consuming_restore(struct fs *fs, struct open_file *file, const struct node *node,
                      const struct handover_record *record);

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

/* Unlocks the consumer. The entries that the file took were sent, or will never be. */
void consuming_end_delivery(struct open_file *file);

/* The reader wants no more of the entry that leaves in pieces. */
void consuming_drop_part(struct open_file *file);

/* The length of an entry with its delimiter. */
size_t consuming_shown_length(const struct open_file *file, const struct walrus_entry *entry);

/* Points `parts` at `size` bytes of an entry and its delimiter, from byte `start` on. Returns the number of parts. */
int consuming_entry_parts(const struct open_file *file, const struct walrus_entry *entry, size_t start, size_t size,
                          struct iovec parts[2]);

#endif
