/* api_files.c - notices that the files of an open log are no longer where the next open would look for them. */
#include <walrus/walrus_inspect.h>

#include <limits.h>

#include "base/error.h"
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

enum walrus_code walrus_log_check_files(struct walrus_log *log, struct walrus_error *error)
{
    char name[NAME_MAX + 1];
    struct io *io = log->io;
    if (io->ops->find_lost == NULL || !io->ops->find_lost(io, CATALOG_NAME, name, sizeof name)) {
        if (atomic_load(&log->syncs.has_lost_files))
            return error_set(error, WALRUS_E_REFUSED, 0, "%s", sync_figures_refusal(&log->syncs));
        return WALRUS_OK;
    }
    if (log->is_replica && name[0] != '\0')
        return report_damage(name, error);
    sync_figures_note_lost_files(&log->syncs);
    if (name[0] == '\0')
        return error_set(error, WALRUS_E_REFUSED, 0, "another log has taken the place of the log's directory");
    return error_set(error, WALRUS_E_REFUSED, 0, LOST_FILE, name);
}
