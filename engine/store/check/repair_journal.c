/*
 * repair_journal.c - what a crash left in the journal, and the segment files that it belongs into.
 *
 * An open gives up what has no place any more. A repair makes room for it first: where a segment file is missing, cut
 * off, or set aside because another file stood over it, what was made durable last is in the journal still.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "format/block_header.h"
#include "store/files/journal.h"
#include "store/check/repair.h"

/* Behind what the journal has of the segment. */
static uint64_t end_in_journal(const struct journal_contents *contents, uint64_t segment_id)
{
    uint64_t end = 0;
    for (size_t i = 0; i < contents->range_count; i++) {
        if (contents->ranges[i].segment_id == segment_id)
            end = max_u64(end, contents->ranges[i].offset + contents->ranges[i].length);
    }
    return end;
}

/* Of a segment file that the catalogue has. */
static void plan_room(struct repair *repair, const struct recovery *recovery, uint64_t segment_id, uint64_t end)
{
    char name[SEGMENT_NAME_BYTES];
    struct io_file *file = NULL;
    uint64_t size = 0;
    size_t known_blocks;
    segment_name(segment_id, name);
    int rc = repair->io->ops->open(repair->io, name, IO_READ_ONLY, &file);
    if (rc == 0) {
        rc = file->ops->size(file, &size);
        file->ops->close(file);
    }
    if ((!repair_could(repair, rc, name) && rc != -ENOENT) || size >= end)
        return;
    /* The journal has entries, and no headers of blocks. Where nothing tells of a block, nobody would find them. */
    (void)recovery_marked_blocks(recovery, segment_id, &known_blocks);
    if (size <= SEGMENT_FIRST_BLOCK && known_blocks == 0)
        return;
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_FILE_LENGTHENED, name);
    if (!step)
        return;
    step->grows_to = end;
    repair_note(step, "%s, but the journal has data for it: %s to take that data; its other contents are gone",
                file ? "the file is truncated" : "the file is missing", file ? "lengthened" : "recreated");
}

enum walrus_code repair_plan_room(struct repair *repair, struct walrus_error *error)
{
    struct inspection look; /* of the catalogue: what is on record as removed must not come back */
    enum walrus_code code = inspection_begin(&look, repair->io, error);
    struct journal_contents *contents = &look.recovery.journal;
    if (code == WALRUS_OK)
        code = inspection_read_journal(&look, error);
    if (code == WALRUS_OK && contents->range_count > 0)
        code = inspect_catalog(&look, error);
    if (code == WALRUS_OK && contents->range_count > 0)
        code = inspection_load_witness(&look, error);
    for (size_t i = 0; code == WALRUS_OK && i < look.recovery.expected_segment_count; i++) {
        const struct expected_segment *segment = &look.recovery.expected_segments[i];
        uint64_t end = segment->settled ? 0 : end_in_journal(contents, segment->id);
        if (end > 0)
            plan_room(repair, &look.recovery, segment->id, end);
    }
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
