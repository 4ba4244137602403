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
struct node;
struct open_file;
struct request;

struct consuming {
    struct consumer *consumer;     /* shared by all files of the group on this topic; constant */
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
