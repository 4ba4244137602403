/* api_point_source.c - reads the ranges of a point from the directory of its log. */
#include <walrus/walrus_backup.h>

#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "io/io.h"
#include "store/files/segment_set.h"

#define CHECKSUM_PIECE_BYTES ((size_t)256 << 10)

struct reader {
    struct io *io;
    struct io_file *file; /* of the segment that was read last, or NULL */
    uint64_t segment;
    uint8_t piece[CHECKSUM_PIECE_BYTES];
};

static enum walrus_code read_range(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                                   struct walrus_error *error)
{
    struct reader *reader = context;
    char name[SEGMENT_NAME_BYTES];
    int rc = 0;
    segment_name(segment, name);
    if (reader->file && reader->segment != segment) {
        reader->file->ops->close(reader->file);
        reader->file = NULL;
    }
    reader->segment = segment;
    if (!reader->file)
        rc = reader->io->ops->open(reader->io, name, IO_READ_ONLY, &reader->file);
    if (rc == 0)
        rc = io_full_read(reader->file, buffer, size, offset);
    return rc < 0 ? error_system(error, rc, "read %s", name) : WALRUS_OK;
}

static enum walrus_code checksum_range(void *context, uint64_t segment, uint64_t offset, uint64_t size, uint32_t *crc,
                                       struct walrus_error *error)
{
    struct reader *reader = context;
    *crc = 0;
    for (uint64_t done = 0; done < size; done += CHECKSUM_PIECE_BYTES) {
        size_t piece = min_u64(size - done, CHECKSUM_PIECE_BYTES);
        enum walrus_code code = read_range(reader, segment, offset + done, reader->piece, piece, error);
        if (code != WALRUS_OK)
            return code;
        *crc = crc32c(*crc, reader->piece, piece);
    }
    return WALRUS_OK;
}

enum walrus_code walrus_point_source_open(const char *data_dir, const char *instance_key,
                                          struct walrus_point_source *source, struct walrus_error *error)
{
    if (!data_dir || !source)
        return error_set(error, WALRUS_E_INVALID, 0, "the directory or the source is NULL");
    struct reader *reader = calloc(1, sizeof(*reader));
    int rc = reader ? io_fd_open(data_dir, instance_key, false, false, &reader->io) : -ENOMEM;
    if (rc < 0) {
        free(reader);
        return error_system(error, rc, "open '%s'", data_dir);
    }
    *source = (struct walrus_point_source){.read = read_range, .checksum = checksum_range, .context = reader};
    return WALRUS_OK;
}

void walrus_point_source_close(struct walrus_point_source *source)
{
    struct reader *reader = source->context;
    if (!reader)
        return;
    if (reader->file)
        reader->file->ops->close(reader->file);
    reader->io->ops->destroy(reader->io);
    free(reader);
    source->context = NULL;
}
