/* api_files.c - notices that the files of an open log are no longer where the next open would look for them. */
#include <walrus/walrus_inspect.h>

#include <limits.h>

#include "base/error.h"
#include "store/files/catalog.h"
#include "store/state/log_state.h"

enum walrus_code walrus_log_check_files(struct walrus_log *log, struct walrus_error *error)
{
    char name[NAME_MAX + 1];
    struct io *io = log->io;
    if (io->ops->find_lost != NULL && io->ops->find_lost(io, CATALOG_NAME, name, sizeof name)) {
        sync_figures_note_lost_files(&log->syncs);
        if (name[0] == '\0')
            return error_set(error, WALRUS_E_REFUSED, 0, "another log has taken the place of the log's directory");
        return error_set(error, WALRUS_E_REFUSED, 0, "the log's file '%s' was deleted, replaced or moved away", name);
    }
    if (atomic_load(&log->syncs.has_lost_files))
        return error_set(error, WALRUS_E_REFUSED, 0, "%s", sync_figures_refusal(&log->syncs));
    return WALRUS_OK;
}
