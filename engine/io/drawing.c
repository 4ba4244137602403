#include "io/drawing.h"

#include "io/ballast.h"

#define PAGE_BYTES 4096U

int drawing_open(struct io *io, const char *name, unsigned flags, struct io_file **file)
{
    struct ballast_draw draw = {io->ballast, BALLAST_FOR_REMOVAL, io->name_bytes, 0};
    int rc;
    do
        rc = io->ops->open(io, name, flags, file);
    while (ballast_retry(&draw, io_lacks_room(rc)));
    return rc;
}

int drawing_rename(struct io *io, const char *from, const char *to)
{
    struct ballast_draw draw = {io->ballast, BALLAST_FOR_REMOVAL, PAGE_BYTES, 0};
    int rc;
    do
        rc = io->ops->rename(io, from, to);
    while (ballast_retry(&draw, io_lacks_room(rc)));
    return rc;
}

int drawing_truncate(struct io *io, struct io_file *file, uint64_t size)
{
    struct ballast_draw draw = {io->ballast, BALLAST_FOR_REMOVAL, 0, 0};
    int rc;
    do
        rc = file->ops->truncate(file, size);
    while (ballast_retry(&draw, io_lacks_room(rc)));
    return rc;
}

int drawing_write(struct io *io, struct io_file *file, const void *bytes, size_t size, uint64_t offset)
{
    struct ballast_draw draw = {io->ballast, BALLAST_FOR_REMOVAL, size, 0};
    int rc;
    do
        rc = io_full_write_bytes(file, bytes, size, offset);
    while (ballast_retry(&draw, io_lacks_room(rc)));
    return rc;
}
