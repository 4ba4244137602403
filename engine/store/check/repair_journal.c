/*
 * repair_journal.c - what a crash left in the journal, and the segment files that it belongs into.
 *
 * An open gives up what has no place any more. A repair makes room for it first: where a segment file is missing, cut
 * off, or set aside because another file stood over it, what was made durable last is in the journal still.
 *
 * The journal has records, and no headers of blocks. So a record is found only in a block whose header is in the file,
 * or that the clean mark lists. No other range gets room, and the replay reports it as damage.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/error.h"
#include "store/files/journal.h"
#include "store/check/repair.h"

/* The end of the block that may hold the range, or 0. */
static uint64_t end_of_block(const struct recovery *recovery, const struct kept_range *range)
{
    const struct segment *segment = segment_set_find(&recovery->log->segments, range->segment_id);
    const uint64_t end = range->offset + range->length;
    if (segment && end <= segment->used_end)
        return segment->used_end;
    size_t count;
    const struct marked_block *marked = recovery_marked_blocks(recovery, range->segment_id, &count);
    for (size_t i = 0; i < count; i++) {
        const struct mark_block *block = &marked[i].record;
        if (block->segment_offset <= range->offset && end <= block->segment_offset + block->bytes)
            return block->segment_offset + block->bytes;
    }
    return 0;
}

/* A file that the catalog has, and that is too short for some range. */
struct short_file {
    uint64_t segment_id;
    uint64_t size;
    bool is_missing;
};

static bool is_beyond(const struct kept_range *range, const struct short_file *file)
{
    return range->segment_id == file->segment_id && range->offset + range->length > file->size;
}

static bool has_range_beyond(const struct journal_contents *contents, const struct short_file *file)
{
    for (size_t i = 0; i < contents->range_count; i++) {
        if (is_beyond(&contents->ranges[i], file))
            return true;
    }
    return false;
}

/* Fills in *found. False: the file has room for all its ranges, or cannot be read. */
static bool is_short(struct repair *repair, const struct journal_contents *contents, uint64_t segment_id,
                     struct short_file *found)
{
    char name[SEGMENT_NAME_BYTES];
    *found = (struct short_file){.segment_id = segment_id};
    if (!has_range_beyond(contents, found))
        return false;
    segment_name(segment_id, name);
    int rc = repair_file_size(repair, name, &found->size);
    found->is_missing = rc == -ENOENT;
    return (repair_could(repair, rc, name) || found->is_missing) && has_range_beyond(contents, found);
}

/* The file gets whole blocks, because appends cannot use the journal while a block ends beyond its file. */
static void plan_room(struct repair *repair, const struct recovery *recovery, const struct short_file *file)
{
    char name[SEGMENT_NAME_BYTES];
    uint64_t end = 0;
    for (size_t i = 0; i < recovery->journal.range_count; i++) {
        const struct kept_range *range = &recovery->journal.ranges[i];
        if (is_beyond(range, file) && range->offset + range->length > end)
            end = max_u64(end, end_of_block(recovery, range));
    }
    segment_name(file->segment_id, name);
    struct repair_step *step = end > 0 ? repair_plan(repair, WALRUS_REPAIR_FILE_LENGTHENED, name) : NULL;
    if (!step)
        return;
    step->grows_to = end;
    repair_note(step, "%s, but the journal has data for it: %s to take that data; its other contents are gone",
                file->is_missing ? "the file is missing" : "the file is truncated",
                file->is_missing ? "recreated" : "lengthened");
}

/* The catalog must be read: a file that is on record as removed must not come back. */
static enum walrus_code plan_short_files(struct repair *repair, struct inspection *look, struct walrus_error *error)
{
    struct recovery *recovery = &look->recovery;
    struct short_file *files = calloc(recovery->expected_segment_count + 1, sizeof(*files));
    size_t count = 0;
    if (!files)
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "repair: out of memory");
    /* The search for blocks settles each file that exists, so this comes first. */
    for (size_t i = 0; i < recovery->expected_segment_count; i++) {
        const struct expected_segment *segment = &recovery->expected_segments[i];
        if (!segment->settled && is_short(repair, &recovery->journal, segment->id, &files[count]))
            count++;
    }
    enum walrus_code code = count > 0 ? recovery_find_blocks(recovery, error) : WALRUS_OK;
    if (code == WALRUS_OK && count > 0)
        code = inspection_load_witness(look, error);
    for (size_t i = 0; code == WALRUS_OK && i < count; i++)
        plan_room(repair, recovery, &files[i]);
    free(files);
    return code;
}

enum walrus_code repair_plan_room(struct repair *repair, struct walrus_error *error)
{
    struct inspection look;
    enum walrus_code code = inspection_begin(&look, repair->io, error);
    const struct journal_contents *contents = &look.recovery.journal;
    if (code == WALRUS_OK)
        code = inspection_read_journal(&look, error);
    if (code == WALRUS_OK && contents->range_count > 0)
        code = inspect_catalog(&look, error);
    if (code == WALRUS_OK && contents->range_count > 0)
        code = plan_short_files(repair, &look, error);
    inspection_end(&look);
    return code;
}

void repair_plan_journal(struct repair *repair, const struct journal_damage *damage)
{
    struct repair_step *gone = inspection_misses_journal(repair->inspection)
                                   ? repair_plan(repair, WALRUS_REPAIR_FILE_GONE, JOURNAL_NAME)
                                   : NULL;
    if (gone)
        repair_note(gone, "the file is missing; the most recently synced entries may be lost");
    struct repair_step *step = damage->what ? repair_plan(repair, WALRUS_REPAIR_FILE_MOVED, JOURNAL_NAME) : NULL;
    if (step)
        repair_note(step, "damaged at %" PRIu64 ": %s; it is kept as %s", damage->at, damage->what,
                    JOURNAL_DAMAGED_NAME);
}
