/* io_changes.h - a list of changes to the files of a directory, which can be carried out later in the same order. */
#ifndef WALRUS_IO_IO_CHANGES_H
#define WALRUS_IO_IO_CHANGES_H

#include "io/io.h"

/* A file that the changes refer to. */
struct changed_file {
    bool is_wanted;         /* false: CHANGE_OPEN and CHANGE_SYNC skip the file, because it was only read */
    struct io_file *opened; /* set by CHANGE_OPEN; the owner of this struct closes it */
};

enum change_kind {
    CHANGE_OPEN,
    CHANGE_WRITE,
    CHANGE_PUNCH,
    CHANGE_UNRESERVE,
    CHANGE_ALLOCATE,
    CHANGE_TRUNCATE, /* to `offset` */
    CHANGE_SYNC,
    CHANGE_RENAME,
    CHANGE_UNLINK,
    CHANGE_SYNC_DIRECTORY,
};

/* The file and the names are not copied. */
struct io_change {
    enum change_kind kind;
    struct changed_file *file;
    unsigned open_flags;
    uint64_t offset, length;
    const char *name, *new_name;
    uint8_t *bytes; /* CHANGE_WRITE: io_changes_add() provides `length` bytes, which the caller fills */
    struct io_change *prev, *next;
};

/* Appends a copy of `change` and returns it. NULL: out of memory. */
struct io_change *io_changes_add(struct io_change **changes, struct io_change change);

/* Stops at the first failure, and returns it as a negated errno. The files then look as after a crash at that step. */
int io_changes_carry_out(const struct io_change *changes, struct io *io);

void io_changes_free(struct io_change *changes);

#endif
