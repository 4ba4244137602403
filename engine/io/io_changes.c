#include "io/io_changes.h"

#include <stdlib.h>

#include <utlist.h>

#include "io/drawing.h"

struct io_change *io_changes_add(struct io_change **changes, struct io_change change)
{
    struct io_change *added = malloc(sizeof(*added) + (change.kind == CHANGE_WRITE ? change.length : 0));
    if (!added)
        return NULL;
    *added = change;
    added->bytes = (uint8_t *)(added + 1);
    DL_APPEND(*changes, added);
    return added;
}

/* On a full disk the file only gets its size. A later write to the range then reports the lack of room. */
static int allocate(struct io_file *file, uint64_t offset, uint64_t length)
{
    uint64_t size = 0;
    int rc = file->ops->allocate(file, offset, length);
    if (!io_lacks_room(rc))
        return rc;
    rc = file->ops->size(file, &size);
    return rc == 0 && size < offset + length ? file->ops->truncate(file, offset + length) : rc;
}

static int change_file(const struct io_change *change, struct io *io, struct io_file *file)
{
    switch (change->kind) {
    case CHANGE_WRITE:
        return drawing_write(io, file, change->bytes, change->length, change->offset);
    case CHANGE_PUNCH:
        return file->ops->punch(file, change->offset, change->length);
    case CHANGE_UNRESERVE:
        (void)file->ops->unreserve(file, change->offset, change->length); /* the range is zero either way */
        return 0;
    case CHANGE_ALLOCATE:
        return allocate(file, change->offset, change->length);
    case CHANGE_TRUNCATE:
        return drawing_truncate(io, file, change->offset);
    default:
        return file->ops->sync(file);
    }
}

static int carry_out(const struct io_change *change, struct io *io)
{
    switch (change->kind) {
    case CHANGE_OPEN:
        return change->file->is_wanted ? drawing_open(io, change->name, change->open_flags, &change->file->opened) : 0;
    case CHANGE_RENAME:
        return drawing_rename(io, change->name, change->new_name);
    case CHANGE_UNLINK:
        return io->ops->unlink(io, change->name);
    case CHANGE_SYNC_DIRECTORY:
        return io->ops->sync_directory(io);
    default:
        return change->file->opened ? change_file(change, io, change->file->opened) : 0;
    }
}

int io_changes_carry_out(const struct io_change *changes, struct io *io)
{
    for (const struct io_change *change = changes; change; change = change->next) {
        int rc = carry_out(change, io);
        if (rc < 0)
            return rc;
    }
    return 0;
}

void io_changes_free(struct io_change *changes)
{
    while (changes) {
        struct io_change *next = changes->next;
        free(changes);
        changes = next;
    }
}
