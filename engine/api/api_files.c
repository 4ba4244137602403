/* api_files.c - notices that the files of an open log are no longer where the next open would look for them. */
#include <walrus/walrus_inspect.h>

#include <limits.h>

#include "base/error.h"
#include "format/file_header.h"
#include "store/files/catalog.h"
#include "store/files/segment_set.h"
#include "store/state/log_state.h"

#define LOST_FILE "the log's file '%s' was deleted, replaced or moved away"

/* A replica repairs itself from its state in memory and from its peers, and needs a working log for that. */
static enum walrus_code report_damage(const char *name, struct walrus_error *error)
{
    uint64_t segment = 0;
    enum walrus_code code = error_set(error, WALRUS_E_DAMAGED, 0, LOST_FILE, name);
    if (segment_name_parse(name, &segment))
        error_place(error, segment, 0, WALRUS_NOWHERE);
    return code;
}

/*
 * The next open would take a copy for this log, without its later entries. An unrelated log takes nothing away, so a
 * user may rename a log and begin the next one. A replica cannot allow that, because its node finds files by the path.
 */
static bool is_replaced(const struct walrus_log *log)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    ssize_t count = log->io->ops->read_replacement(log->io, CATALOG_NAME, bytes, sizeof bytes);
    if (log->is_replica)
        return count >= 0;
    return count == sizeof bytes && file_header_decode(bytes, FILE_CATALOG, &header) != FILE_HEADER_INVALID &&
           header.log_id == log->log_id;
}

enum walrus_code walrus_log_check_files(struct walrus_log *log, struct walrus_error *error)
{
    char name[NAME_MAX + 1];
    struct io *io = log->io;
    if (io->ops->find_lost == NULL)
        return WALRUS_OK;
    if (is_replaced(log)) {
        sync_figures_note_lost_files(&log->syncs);
        return error_set(error, WALRUS_E_REFUSED, 0, "a copy has taken the place of the log's directory");
    }
    if (io->ops->find_lost(io, name, sizeof name)) {
        if (log->is_replica)
            return report_damage(name, error);
        sync_figures_note_lost_files(&log->syncs);
        return error_set(error, WALRUS_E_REFUSED, 0, LOST_FILE, name);
    }
    if (atomic_load(&log->syncs.has_lost_files))
        return error_set(error, WALRUS_E_REFUSED, 0, "%s", sync_figures_refusal(&log->syncs));
    return WALRUS_OK;
}
