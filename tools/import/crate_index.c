/* The crate's read positions: an rkyv archive of a map from a topic to a block and an offset in it. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "import/crate_log.h"

#define INDEX_NAME "read_offset_idx_index.db"
#define INDEX_BYTES_MAX ((off_t)256 << 20)
/* The root, at the end: count, where the displacements are, where the entries are (each relative to its own place). */
#define ROOT_BYTES 12u
#define ENTRY_BYTES 24u
#define ENTRY_KEY 16u

static uint64_t get(const uint8_t *bytes, unsigned count)
{
    uint64_t value = 0;

    while (count-- > 0)
        value = value << 8 | bytes[count];
    return value;
}

static bool take_entry(struct crate_log *log, const uint8_t *archive, size_t size, size_t place)
{
    const uint8_t *name;
    size_t length;

    if (!crate_string_decode(archive, size, place + ENTRY_KEY, &name, &length))
        return false;
    for (uint32_t i = 0; i < log->topic_count; i++) {
        struct crate_topic *topic = &log->topics[i];

        if (strlen(topic->name) != length || memcmp(topic->name, name, length) != 0)
            continue;
        topic->has_position = true;
        topic->stored_block = get(archive + place, 8);
        topic->stored_offset = get(archive + place + 8, 8);
        break;
    }
    return true; /* of a topic whose files are gone, perhaps */
}

static bool take_archive(struct crate_log *log, const uint8_t *archive, size_t size)
{
    if (size < ROOT_BYTES)
        return size == 0; /* the crate takes an empty file for none */
    size_t root = size - ROOT_BYTES;
    uint64_t count = get(archive + root, 4);
    int64_t entries = (int64_t)root + 8 + (int32_t)get(archive + root + 8, 4);
    if (entries < 0 || (uint64_t)entries > root || count > (root - (uint64_t)entries) / ENTRY_BYTES)
        return false;
    bool whole = true;
    for (uint64_t i = 0; whole && i < count; i++)
        whole = take_entry(log, archive, size, (size_t)entries + i * ENTRY_BYTES);
    /* Once for each topic, however often it stands there: it means reading blocks. */
    crate_positions_find(log);
    return whole;
}

bool crate_index_apply(struct crate_log *log, struct crate_error *error)
{
    struct stat attributes;
    int fd = openat(log->directory, INDEX_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

    if (fd < 0 && errno == ENOENT)
        return true;
    if (fd < 0 || fstat(fd, &attributes) != 0) {
        int error_number = errno;

        if (fd >= 0)
            close(fd);
        return crate_fail(error, error_number, "cannot read %s: %s", INDEX_NAME, strerror(error_number));
    }
    size_t size = S_ISREG(attributes.st_mode) && attributes.st_size <= INDEX_BYTES_MAX ? (size_t)attributes.st_size : 1;
    uint8_t *archive = malloc(size + 1);
    ssize_t got = archive == NULL ? -1 : read(fd, archive, size);
    int error_number = archive == NULL ? ENOMEM : errno;
    close(fd);
    if (got < 0) {
        free(archive);
        return crate_fail(error, error_number, "cannot read %s: %s", INDEX_NAME, strerror(error_number));
    }
    log->index_damaged = !take_archive(log, archive, (size_t)got);
    free(archive);
    return true;
}
