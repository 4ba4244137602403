/*
 * crate_position.c - finds the crate's read positions among its blocks.
 *
 * A position is a number of a block and an offset in it. The number is a count that the crate kept in memory, and the
 * files do not tell that count for certain: it includes empty blocks and the blocks of files that the crate has since
 * deleted, and it starts anew at a restart. So every block that the position can mean is tried, and the earliest wins.
 */
#include "import/crate_log.h"

/* The number is the id of the topic's newest block. Without the flag it is an index into the topic's chain. */
#define TAIL_FLAG ((uint64_t)1 << 63)
/* The crate deletes only full files, of 100 units. Half of that allows for a position that was saved late. */
#define DELETED_UNITS_MIN 50U

/* What a position can mean. */
struct meanings {
    bool found;              /* it fits a block if no file was deleted */
    uint64_t least, most;    /* then: the number of entries before it */
    uint64_t missing_blocks; /* it fits an earlier block if so many were deleted */
};

/* A place in the walk over a topic's blocks. */
struct chain_walk {
    uint64_t index;        /* of the block, without empty ones */
    uint64_t empty_blocks; /* that the crate may have counted before it */
    uint64_t entries;      /* before it */
    const struct crate_block *previous;
    const struct crate_block *overlooked; /* the first block that the crate does not find after a restart */
    uint64_t entries_before_overlooked;
};

struct finding {
    uint64_t wanted; /* offset in the block */
    uint64_t before; /* entries that end there or before */
    bool exact;      /* one ends there */
};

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

/* Whether the offset lies between two entries of the block. `before` receives how many precede it. */
static bool offset_fits(struct crate_log *log, const struct crate_block *block, uint64_t offset, uint64_t *before)
{
    struct finding finding = {.wanted = offset, .exact = offset == 0};
    struct crate_error ignored;
    if (offset > 0 && !crate_block_read(log, block, count_before, &finding, &ignored))
        return false;
    *before = finding.before;
    return finding.exact;
}

/* A process counts the units of the files that it finds, and then its own blocks. It may have begun at any file. */
static bool may_have_id(const struct crate_log *log, const struct crate_block *block, uint64_t id)
{
    for (uint32_t i = 0; i <= block->file; i++) {
        if (log->files[i].first_recovered_id + (block->allocated_id - log->files[i].first_allocated_id) == id)
            return true;
    }
    return block->recovered_id == id;
}

static bool may_have_index(const struct chain_walk *walk, uint64_t index)
{
    return index >= walk->index && index - walk->index <= walk->empty_blocks;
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

static void add_meaning(struct meanings *meanings, uint64_t entries)
{
    if (!meanings->found || entries < meanings->least)
        meanings->least = entries;
    if (entries > meanings->most)
        meanings->most = entries;
    meanings->found = true;
}

static void try_block(struct crate_log *log, const struct crate_block *block, const struct chain_walk *walk,
                      struct meanings *meanings)
{
    const struct crate_topic *topic = &log->topics[block->topic];
    bool is_tail = (topic->stored_block & TAIL_FLAG) != 0;
    uint64_t stored = topic->stored_block & ~TAIL_FLAG;
    uint64_t number = is_tail ? block->allocated_id : walk->index;
    bool is_named = is_tail ? may_have_id(log, block, stored) : may_have_index(walk, stored);
    bool is_earlier = number < stored && meanings->missing_blocks == 0;
    uint64_t before = 0;
    if ((!is_named && !is_earlier) || !offset_fits(log, block, topic->stored_offset, &before))
        return;
    if (!is_named) {
        meanings->missing_blocks = stored - number;
        return;
    }
    add_meaning(meanings, walk->entries + before);
    /* The reader may have come here after a restart, without ever seeing that block. */
    if (walk->overlooked != NULL && walk->overlooked->file < block->file)
        add_meaning(meanings, walk->entries_before_overlooked);
}

static struct meanings find_meanings(struct crate_log *log, uint32_t index)
{
    const struct crate_topic *topic = &log->topics[index];
    struct meanings meanings = {0};
    struct chain_walk walk = {0};
    bool gap = false;
    for (size_t i = 0; i < log->block_count; i++) {
        const struct crate_block *block = &log->blocks[i];
        gap = gap || (i > 0 && block->allocated_id != block[-1].allocated_id + 1);
        if (block->topic != index)
            continue;
        walk.empty_blocks += follows_empty_block(block, walk.previous, gap);
        if (block->overlooked && walk.overlooked == NULL) {
            walk.overlooked = block;
            walk.entries_before_overlooked = walk.entries;
        }
        try_block(log, block, &walk, &meanings);
        walk.entries += block->entry_count;
        walk.index++;
        walk.previous = block;
        gap = false;
    }
    if (topic->stored_offset == 0 && may_have_index(&walk, topic->stored_block))
        add_meaning(&meanings, walk.entries);
    if (!meanings.found)
        meanings.missing_blocks = topic->stored_block & ~TAIL_FLAG;
    return meanings;
}

/* The fewest blocks that can have filled a deleted file, if none was larger than those that are left. */
static uint64_t deleted_blocks_min(const struct crate_log *log)
{
    uint64_t units = 1;
    for (size_t i = 0; i < log->block_count; i++) {
        if (log->blocks[i].bytes / CRATE_UNIT_BYTES > units)
            units = log->blocks[i].bytes / CRATE_UNIT_BYTES;
    }
    return units < DELETED_UNITS_MIN ? DELETED_UNITS_MIN / units : 1;
}

void crate_positions_find(struct crate_log *log)
{
    uint64_t limit = deleted_blocks_min(log);
    uint64_t missing_in_chains = 0;
    bool may_be_deleted = false;
    for (uint32_t i = 0; i < log->topic_count; i++) {
        struct crate_topic *topic = &log->topics[i];
        if (!topic->has_position)
            continue;
        struct meanings meanings = find_meanings(log, i);
        topic->position_lost = !meanings.found;
        topic->consumed_count = meanings.least;
        topic->repeated_count = meanings.most - meanings.least;
        /* An id counts the blocks of all topics, and an index only those of its own. */
        if ((topic->stored_block & TAIL_FLAG) == 0)
            missing_in_chains += meanings.missing_blocks;
        may_be_deleted = may_be_deleted || meanings.missing_blocks >= limit || missing_in_chains >= limit;
    }
    /* Any position may lie in the deleted file, and that may have been the first. Only the first entry is safe. */
    for (uint32_t i = 0; may_be_deleted && i < log->topic_count; i++) {
        struct crate_topic *topic = &log->topics[i];
        topic->repeated_count += topic->consumed_count;
        topic->position_lost = topic->position_lost || topic->consumed_count > 0;
        topic->consumed_count = 0;
    }
}
