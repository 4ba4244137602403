/* Every block and entry of the crate's files, what is damaged, and where reading goes on behind it. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "import/crate_log.h"

/* The most units that a block can have: an entry of 1 GiB and its header. */
#define UNITS_MAX 104u

/* Orders in which compilers were seen, or allowed, to put the fields: 1.70 and later, earlier, as they are declared. */
static const struct crate_layout layouts[] = {
    {.topic = 0, .next = 8, .checksum = 16, .size = 24},
    {.next = 0, .checksum = 8, .size = 16, .topic = 20},
    {.size = 0, .topic = 4, .next = 16, .checksum = 24},
};

struct walk {
    struct crate_log *log;
    const struct crate_block *block;
    bool (*visit)(const uint8_t *data, size_t length, uint64_t end, void *context);
    void *context;
    bool report; /* damage */
    struct crate_error *error;
};

static void *grow(void *items, size_t count, size_t size)
{
    /* Doubling, without a capacity of its own: grown whenever the count is a power of two. */
    return (count & (count - 1)) == 0 ? realloc(items, (count == 0 ? 1 : count * 2) * size) : items;
}

static bool note_damage(struct crate_log *log, const struct crate_damage *damage, struct crate_error *error)
{
    struct crate_damage *larger = grow(log->damages, log->damage_count, sizeof(*larger));

    if (larger == NULL)
        return crate_fail(error, ENOMEM, "out of memory");
    log->damages = larger;
    log->damages[log->damage_count++] = *damage;
    return true;
}

/* Whether an entry of the topic stands at `at`, whole. */
static bool holds(const struct crate_log *log, const struct crate_block *block, uint64_t at,
                  struct crate_header *header)
{
    const char *name = log->topics[block->topic].name;

    if (at + CRATE_HEADER_BYTES > block->bytes || !crate_header_decode(&log->layout, log->buffer + at, header))
        return false;
    return header->payload_bytes <= block->bytes - at - CRATE_HEADER_BYTES && header->topic_bytes == strlen(name) &&
           memcmp(header->topic, name, header->topic_bytes) == 0;
}

static bool verifies(const struct crate_log *log, const struct crate_block *block, uint64_t at,
                     struct crate_header *header)
{
    return holds(log, block, at, header) &&
           crate_checksum(log->buffer + at + CRATE_HEADER_BYTES, header->payload_bytes) == header->checksum;
}

/* The first entry from `from` on that verifies; block->bytes: none. All headers of a block say where the next block
 * would begin: that is what is looked for. */
static uint64_t find_next(const struct crate_log *log, const struct crate_block *block, uint64_t from)
{
    uint64_t next_block = block->offset + block->bytes;
    size_t name_bytes = strlen(log->topics[block->topic].name);
    size_t before = 2 + (name_bytes <= 7 ? 0 : (name_bytes + 7) / 8 * 8) + log->layout.next;
    struct crate_header header;
    uint8_t pattern[8];

    for (unsigned i = 0; i < sizeof(pattern); i++)
        pattern[i] = (uint8_t)(next_block >> 8 * i);
    for (uint64_t at = from; at + CRATE_HEADER_BYTES <= block->bytes;) {
        const uint8_t *found =
            at < log->loaded_bytes ? memmem(log->buffer + at, log->loaded_bytes - at, pattern, sizeof(pattern)) : NULL;

        if (found == NULL)
            break;
        uint64_t place = (uint64_t)(found - log->buffer);
        if (place >= from + before && verifies(log, block, place - before, &header))
            return place - before;
        at = place + 1;
    }
    return block->bytes;
}

static bool damaged(const struct walk *walk, enum crate_damage_kind kind, uint64_t at, uint64_t next)
{
    struct crate_damage damage = {.kind = kind,
                                  .file = walk->block->file,
                                  .topic = walk->block->topic,
                                  .offset = walk->block->offset + at,
                                  .bytes = next - at};

    return !walk->report || note_damage(walk->log, &damage, walk->error);
}

/* The block is in the buffer. */
static bool walk_block(const struct walk *walk)
{
    const struct crate_block *block = walk->block;
    const struct crate_log *log = walk->log;
    struct crate_header header;

    for (uint64_t at = 0; at + CRATE_HEADER_BYTES <= block->bytes;) {
        if (verifies(log, block, at, &header)) {
            uint64_t end = at + CRATE_HEADER_BYTES + header.payload_bytes;

            if (!walk->visit(log->buffer + at + CRATE_HEADER_BYTES, header.payload_bytes, end, walk->context))
                return true;
            at = end;
            continue;
        }
        enum crate_damage_kind kind = CRATE_DAMAGED_HEADER;
        uint64_t next;
        if (crate_header_is_zero(log->buffer + at)) {
            next = find_next(log, block, at);
            if (next == block->bytes)
                return true; /* the end */
            kind = CRATE_DAMAGED_ZEROS;
        } else if (holds(log, block, at, &header)) {
            next = at + CRATE_HEADER_BYTES + header.payload_bytes;
            kind = CRATE_DAMAGED_ENTRY;
            /* If an entry does not follow, it may be the length that is damaged. */
            if (!holds(log, block, next, &header)) {
                uint64_t found = find_next(log, block, at + 1);
                bool is_end = next + CRATE_HEADER_BYTES > block->bytes || crate_header_is_zero(log->buffer + next);
                next = found < block->bytes || !is_end ? found : next;
            }
        } else {
            next = find_next(log, block, at + 1);
        }
        if (!damaged(walk, kind, at, next))
            return false;
        at = next;
    }
    return true;
}

/* ---- which blocks there are ---- */

static uint32_t topic_of(struct crate_log *log, const struct crate_header *header, struct crate_error *error)
{
    for (uint32_t i = log->topic_count; i-- > 0;)
        if (strlen(log->topics[i].name) == header->topic_bytes &&
            memcmp(log->topics[i].name, header->topic, header->topic_bytes) == 0)
            return i;
    struct crate_topic *larger = grow(log->topics, log->topic_count, sizeof(*larger));
    if (larger != NULL)
        log->topics = larger;
    char *name = strndup((const char *)header->topic, header->topic_bytes);
    if (larger == NULL || name == NULL) {
        free(name);
        (void)crate_fail(error, ENOMEM, "out of memory");
        return CRATE_NO_TOPIC;
    }
    log->topics[log->topic_count] = (struct crate_topic){.name = name};
    return log->topic_count++;
}

/* Sets the layout, if an entry that begins here verifies in one. */
static bool try_layouts(struct crate_log *log, uint32_t file, uint64_t offset, struct crate_error *error)
{
    for (size_t i = 0; !log->has_layout && i < sizeof(layouts) / sizeof(layouts[0]); i++) {
        struct crate_header header;

        if (!crate_load(log, file, offset, CRATE_HEADER_BYTES, error))
            return false;
        if (!crate_header_decode(&layouts[i], log->buffer, &header) || header.topic_bytes == 0 ||
            header.payload_bytes > log->files[file].bytes - offset)
            continue;
        log->layout = layouts[i];
        uint64_t checksum = header.checksum;
        uint64_t payload_bytes = header.payload_bytes;
        if (!crate_load(log, file, offset, CRATE_HEADER_BYTES + payload_bytes, error))
            return false;
        log->has_layout = crate_checksum(log->buffer + CRATE_HEADER_BYTES, payload_bytes) == checksum;
    }
    return true;
}

/* How many units the block has that begins here, by its first header; 0: that is none. */
static unsigned block_units(const struct crate_log *log, uint64_t offset, struct crate_header *header)
{
    if (!log->has_layout || !crate_header_decode(&log->layout, log->buffer, header) || header->next_block <= offset ||
        header->topic_bytes == 0 || memchr(header->topic, '\0', header->topic_bytes) != NULL)
        return 0;
    uint64_t units = (header->next_block - offset) / CRATE_UNIT_BYTES;
    return units <= UNITS_MAX && (header->next_block - offset) % CRATE_UNIT_BYTES == 0 ? (unsigned)units : 0;
}

/* The first header of the block is damaged: a later one tells whose block it is, if it is of one unit. */
static bool find_owner(const struct crate_log *log, uint64_t offset, struct crate_header *header)
{
    uint64_t next_block = offset + CRATE_UNIT_BYTES;

    for (uint64_t at = 2; at < log->loaded_bytes && at + CRATE_HEADER_BYTES < CRATE_UNIT_BYTES; at++) {
        const uint8_t *bytes = log->buffer + at;

        if (bytes[1] == 0 && bytes[0] >= 32 && bytes[0] % 8 == 0 && crate_header_decode(&log->layout, bytes, header) &&
            header->next_block == next_block && header->topic_bytes > 0 &&
            header->payload_bytes <= CRATE_UNIT_BYTES - at - CRATE_HEADER_BYTES &&
            crate_checksum(bytes + CRATE_HEADER_BYTES, header->payload_bytes) == header->checksum)
            return true;
    }
    return false;
}

struct counting {
    struct crate_log *log;
    struct crate_block *block;
    uint64_t bytes;
    size_t damages; /* when the last entry came */
};

static bool count_entry(const uint8_t *data, size_t length, uint64_t end, void *context)
{
    struct counting *counting = context;

    (void)data;
    (void)end;
    counting->block->entry_count++;
    counting->bytes += length;
    counting->damages = counting->log->damage_count;
    return true;
}

/* The block is in the buffer. */
static bool take_block(struct crate_log *log, struct crate_block *block, struct crate_error *error)
{
    struct counting counting = {.block = block, .log = log};
    struct walk walk = {
        .log = log, .block = block, .visit = count_entry, .context = &counting, .report = true, .error = error};
    size_t damages = log->damage_count;

    counting.damages = damages;
    if (!walk_block(&walk))
        return false;
    if (log->damage_count == counting.damages + 1) {
        log->damages[counting.damages].ends_block = true;
        log->damages[counting.damages].block = log->block_count;
    }
    struct crate_block *larger = grow(log->blocks, log->block_count, sizeof(*larger));
    if (larger == NULL)
        return crate_fail(error, ENOMEM, "out of memory");
    log->blocks = larger;
    log->blocks[log->block_count++] = *block;
    struct crate_topic *topic = &log->topics[block->topic];
    topic->entry_count += block->entry_count;
    topic->payload_bytes += counting.bytes;
    topic->damage_count += log->damage_count - damages;
    topic->block_count++;
    topic->last_block = log->block_count - 1;
    return true;
}

static bool unit_is_hole(const struct crate_file *file, uint64_t offset)
{
    off_t data = lseek(file->fd, (off_t)offset, SEEK_DATA);

    return data < 0 ? errno == ENXIO : (uint64_t)data >= offset + CRATE_UNIT_BYTES;
}

/* A unit at which no block begins that can be told: empty, or damaged. */
static bool odd_unit(struct crate_log *log, uint32_t file, uint64_t offset, struct crate_block *block, bool *found,
                     struct crate_error *error)
{
    struct crate_header header;
    bool zero = crate_header_is_zero(log->buffer);

    *found = false;
    if (zero && unit_is_hole(&log->files[file], offset))
        return true;
    if (!crate_load(log, file, offset, CRATE_UNIT_BYTES, error))
        return false;
    if (log->has_layout && find_owner(log, offset, &header)) {
        *found = true;
        block->topic = topic_of(log, &header, error);
        block->bytes = CRATE_UNIT_BYTES;
        return block->topic != CRATE_NO_TOPIC;
    }
    struct crate_damage damage = {.kind = CRATE_DAMAGED_HEADER,
                                  .file = file,
                                  .topic = CRATE_NO_TOPIC,
                                  .offset = offset,
                                  .bytes = CRATE_UNIT_BYTES};
    return zero || note_damage(log, &damage, error);
}

/* Looks at the unit at *offset and goes behind the block that begins there. */
static bool scan_unit(struct crate_log *log, uint32_t file, uint64_t *offset, bool *reached, struct crate_error *error)
{
    struct crate_block block = {.file = file, .offset = *offset};
    struct crate_header header;

    if (!crate_load(log, file, *offset, CRATE_HEADER_BYTES, error))
        return false;
    bool zero = crate_header_is_zero(log->buffer);
    if (!zero && !log->has_layout && !try_layouts(log, file, *offset, error))
        return false;
    unsigned units = zero ? 0 : block_units(log, *offset, &header);
    bool found = units > 0;
    block.bytes = units * CRATE_UNIT_BYTES;
    if (found)
        block.topic = topic_of(log, &header, error);
    if (found ? block.topic == CRATE_NO_TOPIC || !crate_load(log, file, *offset, block.bytes, error)
              : !odd_unit(log, file, *offset, &block, &found, error))
        return false;
    /* A topic's first block has one unit. This one did not fit behind it, so that one ends the file before. */
    if (units > 1 && *offset == 0 && file > 0 && log->topics[block.topic].block_count == 0)
        log->next_allocated_id++;
    block.allocated_id = log->next_allocated_id++;
    block.recovered_id = log->next_recovered_id;
    if (*offset == 0) {
        log->files[file].first_allocated_id = block.allocated_id;
        log->files[file].first_recovered_id = block.recovered_id;
    }
    unsigned steps = units > 0 ? units : 1;
    /* The crate stops at the first unit of a file that begins with zeros, and steps through large blocks by the unit.
     */
    *reached = *reached && !zero;
    block.overlooked = !*reached;
    if (*reached)
        log->next_recovered_id += steps;
    *offset += steps * CRATE_UNIT_BYTES;
    return !found || take_block(log, &block, error);
}

/* Damage at the very end of a topic is what a crash in the middle of a write leaves. */
static void find_unfinished(struct crate_log *log)
{
    for (size_t i = 0; i < log->damage_count; i++) {
        struct crate_damage *damage = &log->damages[i];

        if (damage->ends_block && log->topics[damage->topic].last_block == damage->block) {
            damage->kind = CRATE_UNFINISHED;
            log->topics[damage->topic].damage_count--;
        }
    }
}

bool crate_log_scan(struct crate_log *log, bool (*done)(uint64_t bytes, void *context), void *context,
                    struct crate_error *error)
{
    uint64_t before = 0;

    log->next_allocated_id = log->next_recovered_id = 1;
    for (uint32_t file = 0; file < log->file_count; file++) {
        bool reached = true;
        uint64_t last_used = log->next_allocated_id;

        for (uint64_t offset = 0; offset < log->files[file].bytes;) {
            size_t blocks = log->block_count;

            if (!scan_unit(log, file, &offset, &reached, error))
                return false;
            if (log->block_count > blocks)
                last_used = log->next_allocated_id;
            if (!done(before + offset, context))
                return crate_fail(error, EINTR, "interrupted");
        }
        log->next_allocated_id = last_used; /* what follows the last block was never given out */
        before += log->files[file].bytes;
    }
    if (log->block_count == 0 && log->damage_count > 0)
        return crate_fail(error, 0,
                          "the files contain no valid walrus-rust entry; check that this is the crate's directory");
    find_unfinished(log);
    return crate_index_apply(log, error);
}

bool crate_block_read(struct crate_log *log, const struct crate_block *block,
                      bool (*visit)(const uint8_t *data, size_t length, uint64_t end, void *context), void *context,
                      struct crate_error *error)
{
    struct walk walk = {.log = log, .block = block, .visit = visit, .context = context, .error = error};

    return crate_load(log, block->file, block->offset, block->bytes, error) && walk_block(&walk);
}
