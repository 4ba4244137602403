/*
 * repair_queue.c - a damaged file "queue.state".
 *
 * Only the clean mark tells damage from a torn write in this file, and a repair removes the mark. A check would then
 * call the damage a harmless result of a crash. So the repair first erases the invalid records, as an open does.
 */
#include "base/error.h"
#include "store/check/repair.h"
#include "store/queue/queue_open.h"

enum walrus_code repair_plan_queue(struct repair *repair, struct walrus_error *error)
{
    uint64_t invalid = 0;
    uint64_t size = 0;
    if (!repair->inspection->mark_clean)
        return WALRUS_OK;
    enum walrus_code code = queue_file_inspect(repair->io, repair->inspection->log->log_id, &invalid, error);
    if (code != WALRUS_OK || invalid == 0)
        return code;
    int rc = repair_file_size(repair, QUEUE_FILE_NAME, &size);
    if (rc < 0)
        return error_system(error, rc, "open %s", QUEUE_FILE_NAME);
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_CURSOR, QUEUE_FILE_NAME);
    repair->erases_queue_damage = true;
    if (!step)
        return WALRUS_OK;
    step->shown.file_bytes = size;
    repair_note(step, "its invalid records are erased, so acknowledged entries may be delivered again");
    return WALRUS_OK;
}
