#include "fs/state/open_file.h"

#include "fs/state/replay.h"
#include "fs/transport/request.h"
#include "service/core/broker.h"
#include "service/core/service.h"

void open_file_keep_settings(struct open_file *file, const struct walrus_topic_info *info)
{
    file->drops_unfinished = info->drops_unfinished;
    if (file->framing_is_final) {
        return;
    }
    file->framing = info->settings.framing;
    file->delimiter = file->framing == WALRUS_FRAMING_NUL ? '\0' : '\n';
    file->delimiter_length = file->framing == WALRUS_FRAMING_WRITE ? 0 : 1;
    file->framing_is_final = info->next_sequence > 0;
}

static enum walrus_code read_settings(struct open_file *file, enum read_mode mode, struct walrus_error *error)
{
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info_with(file->topic, &info, mode, error);
    /* A node describes a topic that it no longer has by its id alone. */
    if (code == WALRUS_OK && info.created_ns != 0) {
        open_file_keep_settings(file, &info);
    }
    return code;
}

enum walrus_code open_file_update_framing(struct open_file *file, enum read_mode mode, struct walrus_error *error)
{
    return file->framing_is_final ? WALRUS_OK : read_settings(file, mode, error);
}

enum walrus_code open_file_confirm_settings(struct open_file *file, struct walrus_error *error)
{
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info_current(file->topic, &info, error);
    if (code == WALRUS_OK && info.created_ns != 0) {
        open_file_keep_settings(file, &info);
    }
    return code == WALRUS_E_DELETED ? WALRUS_OK : code; /* nothing can be stored there any more */
}

void open_file_refresh_settings(struct open_file *file, enum read_mode mode)
{
    if (read_settings(file, mode, NULL) != WALRUS_OK) {
        (void)read_settings(file, READ_NO_WAIT, NULL);
    }
}

struct replay *open_file_replay(struct open_file *file)
{
    struct replay *replay = atomic_load(&file->replay);
    if (replay != NULL) {
        return replay;
    }
    struct replay *made = replay_create(&file->share);
    if (made == NULL || atomic_compare_exchange_strong(&file->replay, &replay, made)) {
        return made;
    }
    replay_destroy(made);
    return replay;
}

bool open_file_lock(struct open_file *file, bool may_wait)
{
    bool locked = (may_wait ? pthread_mutex_lock(&file->mutex) : pthread_mutex_trylock(&file->mutex)) == 0;
    if (locked && file->kept.block != NULL) {
        kept_file_locked(&file->kept);
    }
    return locked;
}

void open_file_unlock(struct open_file *file)
{
    if (file->kind->unlocking != NULL) {
        file->kind->unlocking(file);
    }
    if (file->kept.block != NULL) {
        kept_file_unlocking(&file->kept, file);
    }
    pthread_mutex_unlock(&file->mutex);
}

struct open_file *open_file_of(const struct request *request)
{
    return request->file;
}

bool open_file_close_waits(struct open_file *file)
{
    (void)file;
    return true;
}
