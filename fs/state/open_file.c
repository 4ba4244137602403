#include "fs/state/open_file.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "fs/state/fs_state.h"
#include "fs/process/report.h"
#include "fs/transport/request.h"

/* What an open file takes at most while nothing is unfinished in it: itself, its handle, lists that it keeps. */
#define OPEN_FILE_BYTES ((size_t)4096)

void open_file_list_init(struct open_file_list *list)
{
    *list = (struct open_file_list){0};
    pthread_mutex_init(&list->mutex, NULL);
}

void open_file_list_fini(struct open_file_list *list)
{
    pthread_mutex_destroy(&list->mutex);
}

static void go_by_framing(struct open_file *file, enum walrus_framing framing)
{
    file->delimiter = framing == WALRUS_FRAMING_NUL ? '\0' : '\n';
    file->delimiter_length = framing == WALRUS_FRAMING_WRITE ? 0 : 1;
    file->framing.mode = framing;
}

struct open_file *open_file_create(struct open_file_list *list, const struct file_kind *kind,
                                   struct walrus_topic *topic, const struct walrus_topic_info *info)
{
    struct open_file *file = calloc(1, sizeof *file);
    if (file == NULL) {
        walrus_topic_close(topic);
        return NULL;
    }
    file->kind = kind;
    file->topic = topic;
    pthread_mutex_init(&file->mutex, NULL);
    pthread_mutex_init(&file->replay_mutex, NULL);
    if (info != NULL) {
        file->topic_id = info->id;
        file->base_offset = info->first_offset;
        file->append_waits = info->settings.sync.mode == WALRUS_SYNC_EACH;
        framing_init(&file->framing, info->settings.framing);
        go_by_framing(file, info->settings.framing);
    }
    pthread_mutex_lock(&list->mutex);
    DL_APPEND(list->head, file);
    pthread_mutex_unlock(&list->mutex);
    return file;
}

int open_file_count_open(struct fs *fs, fuse_req_t req, struct budget_share *opened)
{
    uid_t uid = fuse_req_ctx(req)->uid;
    *opened = (struct budget_share){0};
    if (!budget_join(&fs->opens, uid, opened)) {
        return ENOMEM;
    }
    if (!budget_take(opened, OPEN_FILE_BYTES)) {
        error_list_add(fs->errors, fs_now_ns(), 0, uid, ENFILE, "as many files are open as one user may have");
        return ENFILE;
    }
    return 0;
}

void open_file_destroy(struct fs *fs, struct open_file *file)
{
    pthread_mutex_lock(&fs->files.mutex);
    DL_DELETE(fs->files.head, file);
    pthread_mutex_unlock(&fs->files.mutex);
    if (file->node_id != 0) {
        node_table_remove_opener(&fs->nodes, file->node_id, file->writes);
    }
    file_lock_close(&fs->locks, file);
    /* A worker may have answered the file's last request and not yet unlocked it. */
    open_file_lock(file, true);
    open_file_unlock(file);
    pthread_mutex_lock(&file->replay_mutex);
    pthread_mutex_unlock(&file->replay_mutex);
    if (file->waiting != NULL) {
        waiting_set_poll(file->waiting, file, NULL);
    }
    if (file->waiting != NULL && file->consumer == NULL && file->consuming == NULL) {
        waiting_close(file->waiting);
    }
    if (file->kind->close != NULL) {
        file->kind->close(fs, file);
    }
    walrus_entries_free(&file->entries);
    walrus_entries_free(&file->spare_entries);
    cut_entry_fini(&file->cut);
    framing_fini(&file->framing);
    budget_leave(&file->share);
    budget_leave(&file->opened);
    walrus_topic_close(file->topic);
    pthread_mutex_destroy(&file->replay_mutex);
    pthread_mutex_destroy(&file->mutex);
    free(file);
}

void open_file_destroy_all(struct fs *fs)
{
    while (fs->files.head != NULL) {
        open_file_destroy(fs, fs->files.head);
    }
}

size_t open_file_count(struct open_file_list *list)
{
    const struct open_file *file;
    size_t count = 0;
    pthread_mutex_lock(&list->mutex);
    DL_FOREACH(list->head, file)
    {
        count++;
    }
    pthread_mutex_unlock(&list->mutex);
    return count;
}

void open_file_follow_framing(struct fs *fs, struct open_file *file)
{
    struct walrus_topic_info info;
    unsigned changes = atomic_load(&fs->framing_changes);
    if (file->framing_changes != changes && walrus_topic_info(file->topic, &info, NULL) == WALRUS_OK) {
        file->framing_changes = changes;
        go_by_framing(file, info.settings.framing);
    }
}

bool open_file_topic_info(struct open_file_list *list, uint64_t topic_id, struct walrus_topic_info *info)
{
    struct open_file *file;
    pthread_mutex_lock(&list->mutex);
    DL_FOREACH(list->head, file)
    {
        if (file->topic != NULL && file->topic_id == topic_id) {
            break;
        }
    }
    bool found = file != NULL && walrus_topic_info(file->topic, info, NULL) == WALRUS_OK;
    pthread_mutex_unlock(&list->mutex);
    return found;
}

bool open_file_lock(struct open_file *file, bool may_wait)
{
    return (may_wait ? pthread_mutex_lock(&file->mutex) : pthread_mutex_trylock(&file->mutex)) == 0;
}

void open_file_end_delivery(struct open_file *file)
{
    if (file->delivers) {
        file->delivers = false;
        consumer_unlock_answered(file->consumer);
    }
}

void open_file_drop_part(struct open_file *file)
{
    if (file->part != NULL) {
        consumer_end_part(file->part, false);
        file->part = NULL;
    }
}

/* How long an entry is, is known when it is read. So one may be too much, and the next is refused. */
static void count_entries(struct open_file *file)
{
    size_t size = file->entries.buffer_capacity + file->spare_entries.buffer_capacity;
    if (size != file->entries_bytes) {
        (void)budget_count(&file->share, &file->entries_bytes, size);
    }
}

int open_file_check_share(struct fs *fs, struct open_file *file)
{
    if (budget_is_kept(&file->share, file->entries_bytes)) {
        return 0;
    }
    fs_note_error(fs, ENOMEM, "the next entry finds " BUDGET_REFUSAL);
    return ENOMEM;
}

void open_file_unlock(struct open_file *file)
{
    open_file_end_delivery(file);
    if (file->part != NULL && atomic_load(&file->read_end) >= file->last_end) {
        consumer_end_part(file->part, true);
        file->part = NULL;
    }
    count_entries(file);
    if (file->kind->unlocking != NULL) {
        file->kind->unlocking(file);
    }
    pthread_mutex_unlock(&file->mutex);
}

struct open_file *open_file_of(const struct request *request)
{
    return (struct open_file *)(uintptr_t)request->file_info.fh;
}

int open_file_open_consuming(struct request *request, struct open_file *file, const struct node *node)
{
    struct walrus_error error;
    struct fs *fs = request->fs;
    struct consumer_place place = {.topic = walrus_topic_name(file->topic), .topic_id = file->topic_id};
    if (node != NULL && node->group != NULL) {
        place.group = node->group;
        place.group_id = node->group_id;
    }
    enum walrus_code code = consumer_open(&fs->consumers, fs->log, &place, &file->consumer, &error);
    return code == WALRUS_OK ? 0 : fs_errno(fs, &error);
}

void open_file_end_consumer(struct fs *fs, struct open_file *file)
{
    struct walrus_error error;
    open_file_drop_part(file);
    enum walrus_code code = consumer_close(&fs->consumers, file->consumer, file, &error);
    if (code != WALRUS_OK && code != WALRUS_E_DELETED) {
        report("%s: the cursor could not be stored: %s", walrus_topic_name(file->topic), error.message);
    }
}

bool open_file_close_waits(struct open_file *file)
{
    (void)file;
    return true;
}

size_t open_file_shown_length(const struct open_file *file, const struct walrus_entry *entry)
{
    return entry->length + file->delimiter_length;
}

int open_file_entry_part(const struct open_file *file, const struct walrus_entry *entry, size_t start, size_t size,
                         struct iovec parts[2])
{
    size_t payload = start < entry->length ? entry->length - start : 0;
    int count = 0;
    if (payload > size) {
        payload = size;
    }
    if (payload > 0) {
        parts[count++] = (struct iovec){.iov_base = (char *)entry->data + start, .iov_len = payload};
    }
    if (size > payload) {
        parts[count++] = (struct iovec){.iov_base = (void *)&file->delimiter, .iov_len = size - payload};
    }
    return count;
}
