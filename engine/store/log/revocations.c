#include "store/log/revocations.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/error.h"
#include "store/state/log_state.h"

/* Names with the same checksum take the next free number, so that none replaces another. */
static enum walrus_code put_locked(struct notes *notes, const char *name, struct walrus_error *error)
{
    char text[NOTE_TEXT_MAX + 1];
    struct note found;
    const struct walrus_slice bytes = {name, strlen(name)};
    struct note note = {.key = {NOTE_REVOCATION, crc32c(0, bytes.data, bytes.length)}, .count = 1, .text = bytes};
    for (; notes_get(notes, note.key, &found, text); note.key.second++) {
        if (strcmp(text, name) == 0)
            return WALRUS_OK;
    }
    return notes_put(notes, &note, error);
}

/* A known name is synced too, because the sync of its first addition may have failed. */
enum walrus_code revocations_add(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    pthread_mutex_lock(&log->settings.change_lock);
    enum walrus_code code = put_locked(&log->notes, name, error);
    pthread_mutex_unlock(&log->settings.change_lock);
    return code == WALRUS_OK ? notes_sync(&log->notes, error) : code;
}

enum walrus_code revocations_list(struct walrus_log *log, int (*visit)(const char *name, void *context), void *context,
                                  struct walrus_error *error)
{
    char name[NOTE_TEXT_MAX + 1];
    struct note note;
    size_t count = 0;
    struct note_key *keys = notes_keys(&log->notes, NOTE_REVOCATION, &count);
    if (!keys)
        return error_system(error, -ENOMEM, "list the revoked names");
    for (size_t i = 0; i < count; i++) {
        if (notes_get(&log->notes, keys[i], &note, name) && visit(name, context) != 0)
            break;
    }
    free(keys);
    return WALRUS_OK;
}
