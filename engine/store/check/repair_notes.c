/*
 * repair_notes.c - a damaged file ".notes".
 *
 * Only the clean mark tells damage from a torn write in this file, and a repair removes the mark. The next open would
 * then keep outdated producers, and refuse their batches for good. So the repair first does what an open does after
 * damage: it rewrites the file without producers, and notes that failed jobs may be forgotten.
 */
#include "base/error.h"
#include "store/check/repair.h"
#include "store/claims/failures.h"
#include "store/files/notes.h"

enum walrus_code repair_plan_notes(struct repair *repair, struct walrus_error *error)
{
    uint64_t invalid = 0;
    uint64_t size = 0;
    if (!repair->inspection->mark_clean)
        return WALRUS_OK;
    enum walrus_code code = notes_inspect(repair->io, repair->inspection->log->log_id, &invalid, error);
    if (code != WALRUS_OK || invalid == 0)
        return code;
    int rc = repair_file_size(repair, NOTES_NAME, &size);
    if (rc < 0)
        return error_system(error, rc, "open %s", NOTES_NAME);
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_NOTES, NOTES_NAME);
    repair->rewrites_notes = true;
    if (!step)
        return WALRUS_OK;
    step->shown.file_bytes = size;
    repair_note(step, "rewritten without its damaged records and its producers; revocations, the texts of commits and "
                      "the ids of unique topics may be lost too, so repeats may be stored again");
    return WALRUS_OK;
}

enum walrus_code repair_write_notes(struct repair *repair, struct walrus_error *error)
{
    struct walrus_log *log = repair->inspection->log;
    struct notes notes;
    uint64_t invalid = 0;
    notes_init(&notes, repair->io, &log->syncs, true); /* the log may be a replica, which also stores leases */
    enum walrus_code code = notes_load(&notes, log->log_id, true, &invalid, error);
    if (code == WALRUS_OK)
        code = notes_put(&notes, &(struct note){.key = FAILURES_LOST, .count = 1}, error);
    if (code == WALRUS_OK) {
        notes_remove_kind(&notes, NOTE_PRODUCER);
        code = notes_close(&notes, error);
    }
    notes_fini(&notes);
    /* The report has a copy of the old file, which should not stay on a full disk if nothing was dropped. */
    if (code == WALRUS_OK || notes_inspect(repair->io, log->log_id, &invalid, NULL) != WALRUS_OK || invalid == 0)
        repair->changed = true;
    return code;
}
