/*
 * file_config.c - .config: the settings of a topic (topic_config.h), to be read and written. One write(2) is one
 * change, all of it or nothing, and carries its errno; it is durable when it returns. The reason of a refusal is in
 * .walrus/errors, and so is a note if a new retention frees entries at once.
 */
#include <errno.h>
#include <stdio.h>

#include "fs/state/access.h"
#include "fs/views/file_text.h"
#include "fs/views/file_topic.h"
#include "fs/state/fs_state.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/views/kinds.h"
#include "service/base/buffer.h"
#include "service/core/retention_change.h"
#include "service/parse/topic_config.h"
#include "service/request/permission.h"

/* The topic may have been renamed since its handle was opened. */
static const char *present_name(struct fs *fs, const struct open_file *file, char name[WALRUS_NAME_MAX + 1])
{
    const struct topic_identity wanted = {file->topic_id, .name = service_topic_name(file->topic)};
    if (service_topic_locate(fs->log, &wanted, name, READ_FRESH, &(struct walrus_error){0}) != WALRUS_OK) {
        (void)snprintf(name, WALRUS_NAME_MAX + 1, "%s", wanted.name);
    }
    return name;
}

static int fill_config(struct request *request, const struct open_file *file, struct buffer *text)
{
    struct walrus_topic_info info;
    struct walrus_error error;
    struct topic_rules rules;
    if (service_topic_info(file->topic, &info, &error) != WALRUS_OK ||
        service_topic_get_rules(file->topic, &info, &rules, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    char name[WALRUS_NAME_MAX + 1] = "";
    if (info.sync_directory > 0 || info.retention_directory > 0) {
        (void)present_name(request->fs, file, name);
    }
    for (unsigned row = 0; row < TOPIC_RULE_COUNT; row++) {
        topic_config_write_row(name, &rules, row, false, text);
    }
    return 0;
}

TEXT_FILE_HOOKS(config)

/* The kernel has checked only that the user may write the topic. 0 or an errno. */
static int check_letters(struct request *request, const struct open_file *file, const struct topic_rules *rules)
{
    const struct permission_scope scope = {request->fs->log, request->fs->log, READ_FRESH};
    struct walrus_error error;
    struct caller caller;
    if (caller_init(&caller, request->req) != 0) {
        return ENOMEM;
    }
    const struct user user = access_user(&caller);
    const enum walrus_code code =
        permission_check_queue_target(scope, &user, file->topic, rules->group.queue.dead_letter, &error);
    caller_fini(&caller);
    return code == WALRUS_OK ? 0 : refusal(request, nullptr, error.system_errno, "%s", error.message);
}

static int change(struct request *request, const struct open_file *file)
{
    struct fs *fs = request->fs;
    struct topic_rules rules = {0};
    struct walrus_error error;
    unsigned which;
    char reason[ERROR_TEXT_BYTES];
    int status = topic_config_parse(request->data, request->size, &rules, &which, reason, sizeof reason);
    if (status != 0) {
        fs_note_refusal(request, status, reason);
        return status;
    }
    if (which == 0) {
        return 0;
    }
    char name[WALRUS_NAME_MAX + 1];
    if (topic_config_resolve(fs->log, present_name(fs, file, name), &rules, &error) != WALRUS_OK) {
        fs_note_refusal(request, error.system_errno, error.message);
        return error.system_errno;
    }
    status = (which & RULE_BIT(TOPIC_RULE_DEAD_LETTER)) != 0 ? check_letters(request, file, &rules) : 0;
    if (status != 0) {
        return status;
    }
    struct retention_change freed = {0};
    retention_change_of_rules(&freed, fs->log, file->topic, &rules, which);
    if (service_topic_set_rules(file->topic, &rules, which, &error) != WALRUS_OK) {
        fs_note_error(fs, error.system_errno, error.message);
        return error.system_errno;
    }
    if (retention_change_text(&freed, reason)) {
        (void)refusal(request, NULL, ENODATA, "%s", reason); /* so that .stat does not show it as an error */
        retention_change_report(&freed, service_topic_name(file->topic));
    }
    return service_topic_sync(file->topic, &error) == WALRUS_OK ? 0 : fs_errno(fs, &error);
}

static bool write_config(struct request *request, bool may_wait)
{
    if (!may_wait) {
        return false;
    }
    int status = change(request, open_file_of(request));
    request_reply_write(request, status);
    return true;
}

const struct file_kind file_kind_config = {
    .reads_on_readers = true,
    .open = open_config,
    .read = text_file_read,
    .write = write_config,
    .punch = file_topic_punch,
    .close = text_file_close,
    .save = text_file_save,
    .restore = restore_config,
};
