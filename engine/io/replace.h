/*
 * replace.h - the two steps that replace a file durably. The caller writes the new file between them.
 *
 * Both return 0 or a negated errno. Neither draws on the ballast; rollback_replace_file() is the form that does.
 */
#ifndef WALRUS_IO_REPLACE_H
#define WALRUS_IO_REPLACE_H

#include "io/io.h"

/* Creates the empty file `new_name`, in place of one that a crash has left. */
static inline int replace_begin(struct io *io, const char *new_name, struct io_file **file)
{
    int rc = io->ops->unlink(io, new_name);
    return rc == 0 || rc == -ENOENT ? io->ops->open(io, new_name, IO_CREATE, file) : rc;
}

/* The content is durable before the name, so a crash leaves the old file or the whole new one. `file` stays open. */
static inline int replace_finish(struct io *io, struct io_file *file, const char *new_name, const char *name)
{
    int rc = file->ops->sync(file);
    if (rc == 0)
        rc = io->ops->rename(io, new_name, name);
    return rc == 0 ? io->ops->sync_directory(io) : rc;
}

#endif
