#include "store/check/which_log.h"

#include <stdio.h>
#include <string.h>

#include "format/pack_index.h"
#include "store/files/cursor_file.h"
#include "store/files/segment_set.h"

int which_log_header(struct io *io, const char *name, struct file_header *header, bool *known)
{
    struct io_file *file = NULL;
    uint8_t bytes[FILE_HEADER_BYTES];
    *known = false;
    int rc = io->ops->open(io, name, IO_READ_ONLY, &file);
    if (rc < 0)
        return rc;
    rc = io_read_padded(file, bytes, sizeof(bytes), 0);
    file->ops->close(file);
    for (enum file_kind kind = FILE_CATALOG; rc == 0 && !*known && kind <= FILE_MARK; kind++)
        *known = file_header_decode(bytes, kind, header) != FILE_HEADER_INVALID;
    return rc;
}

static int block_at(struct io_file *file, uint64_t at, struct block_header *header)
{
    uint8_t page[BLOCK_ALIGNMENT];
    int rc = io_read_padded(file, page, sizeof(page), at);
    if (rc < 0)
        return rc;
    if (block_header_decode(page, sizeof(page), header) && header->segment_offset == at)
        return 1;
    return pack_trailer_decode(page, header) && header->segment_offset + header->block_bytes == at + sizeof(page);
}

int which_log_next_block(struct io_file *file, uint64_t *at, uint64_t end, struct block_header *header)
{
    int rc = 0;
    while (rc == 0 && *at < end) {
        uint64_t data = 0;
        rc = file->ops->next_data(file, *at, &data);
        if (rc < 0 || data >= end)
            break;
        *at = data / BLOCK_ALIGNMENT * BLOCK_ALIGNMENT;
        rc = block_at(file, *at, header);
        *at += BLOCK_ALIGNMENT;
    }
    return rc == -ENXIO ? 0 : rc;
}

int which_log_has_packs(struct io *io, const char *name, uint64_t log_id)
{
    struct io_file *file = NULL;
    struct block_header header;
    uint64_t at = SEGMENT_FIRST_BLOCK;
    uint64_t id = 0;
    int rc = io->ops->open(io, name, IO_READ_ONLY, &file);
    if (rc < 0)
        return rc;
    (void)segment_name_parse(name, &id);
    do
        rc = which_log_next_block(file, &at, UINT64_MAX, &header);
    while (rc > 0 && (header.log_id != log_id || header.segment_id != id));
    file->ops->close(file);
    return rc > 0 ? block_header_is_pack(&header) : rc;
}

uint64_t which_log_of_most(const uint64_t *ids, size_t count)
{
    uint64_t best = 0;
    size_t best_votes = 0;
    for (size_t i = 0; i < count; i++) {
        size_t votes = 0;
        for (size_t j = 0; j < count; j++)
            votes += ids[j] == ids[i];
        if (votes > best_votes) {
            best = ids[i];
            best_votes = votes;
        }
    }
    return best;
}

struct names {
    char names[WHICH_LOG_FILES_MAX][SEGMENT_NAME_BYTES];
    size_t count;
};

static void collect(const char *name, void *context)
{
    struct names *names = context;
    uint64_t id;
    if (names->count < WHICH_LOG_FILES_MAX && (segment_name_parse(name, &id) || strcmp(name, CURSOR_FILE_NAME) == 0))
        snprintf(names->names[names->count++], SEGMENT_NAME_BYTES, "%s", name);
}

uint64_t which_log_by_files(struct io *io)
{
    struct names names = {.count = 0};
    uint64_t ids[WHICH_LOG_FILES_MAX];
    size_t count = 0;
    (void)io->ops->list(io, collect, &names);
    for (size_t i = 0; i < names.count; i++) {
        struct file_header header;
        bool known;
        if (which_log_header(io, names.names[i], &header, &known) == 0 && known)
            ids[count++] = header.log_id;
    }
    return which_log_of_most(ids, count);
}
