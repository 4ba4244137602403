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
/* The block is that with the id, which was the newest; else the one with the index in the topic's chain. */
#define TAIL_FLAG ((uint64_t)1 << 63)

struct finding {
    uint64_t wanted; /* offset in the block */
    uint64_t before; /* entries that end there or before */
    bool exact;      /* one ends there */
};

static uint64_t get(const uint8_t *bytes, unsigned count)
{
    uint64_t value = 0;

    while (count-- > 0)
        value = value << 8 | bytes[count];
    return value;
}

static bool count_before(const uint8_t *data, size_t length, uint64_t end, void *context)
{
    struct finding *finding = context;

    (void)data;
    (void)length;
    if (end > finding->wanted)
        return false;
    finding->before++;
    finding->exact = end == finding->wanted;
    return true;
}

/* Whether the position is in this block: then how many of its entries are before it. */
static bool try_block(struct crate_log *log, const struct crate_block *block, uint64_t offset, uint64_t *before)
{
    struct finding finding = {.wanted = offset, .exact = offset == 0};
    struct crate_error ignored;

    if (!crate_block_read(log, block, count_before, &finding, &ignored) || !finding.exact)
        return false;
    *before = finding.before;
    return true;
}

static bool is_wanted(const struct crate_block *block, uint64_t stored, uint64_t chain_index, bool recovered)
{
    if ((stored & TAIL_FLAG) == 0)
        return chain_index == stored;
    return (recovered ? block->recovered_id : block->allocated_id) == (stored & ~TAIL_FLAG);
}

/*
 * Whether the crate left an empty block in the topic's chain before this one. A process gives each topic one unit
 * first, and seals it unused if the entry needs more. `previous` is the topic's block before this one, or NULL; `gap`
 * says that an unused unit lies between the two. A new process begins a new file.
 */
static bool follows_empty_block(const struct crate_block *block, const struct crate_block *previous, bool gap)
{
    return block->bytes > CRATE_UNIT_BYTES && (previous == NULL || (gap && previous->file != block->file));
}

/* Looks for the position with blocks counted as the process that wrote them did, or as the crate does after a restart.
 */
static bool find_in_chain(struct crate_log *log, uint32_t index, bool recovered)
{
    struct crate_topic *topic = &log->topics[index];
    const struct crate_block *previous = NULL;
    uint64_t entries = 0;
    uint64_t chain_index = 0;
    bool gap = false;

    for (size_t i = 0; i < log->block_count; i++) {
        const struct crate_block *block = &log->blocks[i];
        uint64_t before;

        gap = gap || (i > 0 && block->allocated_id != block[-1].allocated_id + 1);
        if (block->topic != index)
            continue;
        if (!recovered && follows_empty_block(block, previous, gap)) {
            if (topic->stored_block == chain_index && topic->stored_offset == 0)
                break;
            chain_index++;
        }
        if (is_wanted(block, topic->stored_block, chain_index, recovered) &&
            try_block(log, block, topic->stored_offset, &before)) {
            topic->consumed_count = entries + before;
            return true;
        }
        entries += block->entry_count;
        chain_index++;
        previous = block;
        gap = false;
    }
    if (topic->stored_block != chain_index || topic->stored_offset != 0)
        return false;
    topic->consumed_count = entries;
    return true;
}

/* An offset at which no entry ends shows that the count was the wrong one. If both fit, the first gives the earlier
 * position: an entry is then read again rather than lost. */
static void find_position(struct crate_log *log, uint32_t index)
{
    log->topics[index].position_lost = !find_in_chain(log, index, false) && !find_in_chain(log, index, true);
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
    for (uint32_t i = 0; i < log->topic_count; i++)
        if (log->topics[i].has_position)
            find_position(log, i);
    return whole;
}

bool crate_index_apply(struct crate_log *log, struct crate_error *error)
{
    struct stat attributes;
    int fd = openat(log->directory, INDEX_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

    if (fd < 0 && errno == ENOENT) {
        log->index_missing = true;
        return true;
    }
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
