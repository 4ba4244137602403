/*
 * file_group_config.c - .config/@GROUP: the settings of a group, as lines of key=value. A write is checked as a whole
 * before it changes anything, and is durable when it returns. The reason of a refusal is in .walrus/errors.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "fs/state/access.h"
#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "fs/views/file_text.h"
#include "fs/views/kinds.h"
#include "service/base/buffer.h"
#include "service/parse/rule_text.h"
#include "service/parse/topic_config.h"
#include "service/request/permission.h"

/* Another group may have taken the name since the file was opened. */
static enum walrus_code read_rules(const struct request *request, const char **group, struct group_rules *rules,
                                   struct walrus_error *error)
{
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    struct walrus_group_info info;
    enum walrus_code code =
        node != nullptr ? service_group_find(request->fs->log, node->group, &info, error) : WALRUS_E_NOT_FOUND;
    if (code == WALRUS_E_NOT_FOUND || (code == WALRUS_OK && info.id != node->group_id)) {
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "the group was deleted");
    }
    *group = node->group;
    return code == WALRUS_OK
               ? service_group_get_rules(request->fs->log, *group, GROUP_RULES_ALL, rules, READ_FRESH, error)
               : code;
}

static int fill_group_config(struct request *request, const struct open_file *file, struct buffer *text)
{
    struct group_rules rules = {};
    struct walrus_error error;
    const char *group = nullptr;
    (void)file;
    if (read_rules(request, &group, &rules, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    for (unsigned row = 0; row < GROUP_RULE_COUNT; row++) {
        const struct rule *rule = &group_rule_table.rows[row];
        char room[RULE_TEXT_MAX];
        buffer_printf(text, "%s=%s\n", rule->name,
                      rule_is_inherited(rule, &rules) ? "log" : rule_text(rule, &rules, room));
    }
    return 0;
}

TEXT_FILE_HOOKS(group_config)

/* Such a user can remove the group with rmdir, and create it anew. */
static bool manages_groups_of_log(struct service *log, const struct user *user)
{
    struct walrus_node root;
    return service_lookup(log, "", &root, nullptr) == WALRUS_OK &&
           permission_grants(user, &root.attributes, W_OK | X_OK) &&
           ((root.attributes.mode & S_ISVTX) == 0 || root.attributes.uid == user->uid);
}

static enum walrus_code check_user(struct service *log, const struct user *user, const struct group_rules *present,
                                   const struct group_rules *wanted, struct walrus_error *error)
{
    const char *target = wanted->queue.dead_letter;
    if (user->uid == 0 || (user->uid == getuid() && manages_groups_of_log(log, user))) {
        return WALRUS_OK;
    }
    const bool may_manage = present->owner != 0 ? present->owner == user->uid : manages_groups_of_log(log, user);
    if (!may_manage || wanted->owner != present->owner) {
        return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                            "cannot configure the group: permission denied for user %u", (unsigned)user->uid);
    }
    if (target[0] == '\0' || strcmp(target, present->queue.dead_letter) == 0) {
        return WALRUS_OK;
    }
    return permission_check_new_target((struct permission_scope){log, log, READ_FRESH}, user, target, error);
}

static enum walrus_code check_change(struct request *request, const struct group_rules *present,
                                     const struct group_rules *wanted, struct walrus_error *error)
{
    struct caller caller;
    if (caller_init(&caller, request->req) != 0) {
        return service_fail_memory(error, "configure a group");
    }
    const struct user user = access_user(&caller);
    const enum walrus_code code = check_user(request->fs->log, &user, present, wanted, error);
    caller_fini(&caller);
    return code == WALRUS_OK ? topic_config_check_letters(request->fs->log, wanted->queue.dead_letter, error) : code;
}

/*
 * A limit on deliveries needs a dead-letter topic, and a shell writes each line by itself. So a limit that comes first
 * waits in `*pending_limit` for a later write.
 */
static int change(struct request *request, uint64_t *pending_limit)
{
    struct group_rules given = {.queue.max_deliveries = (uint32_t)*pending_limit};
    struct group_rules present = {};
    struct walrus_error error;
    const char *group = nullptr;
    unsigned which = 0;
    char reason[ERROR_TEXT_BYTES];
    const int status = topic_config_parse_group(request->data, request->size, &given, &which, reason, sizeof reason);
    if (status != 0) {
        fs_note_refusal(request, status, reason);
        return status;
    }
    if (read_rules(request, &group, &present, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    struct group_rules wanted = present;
    group_rules_change(&wanted, &given, which | (*pending_limit != 0 ? RULE_BIT(GROUP_MAX_DELIVERIES) : 0));
    const uint32_t waiting_limit = wanted.queue.dead_letter[0] == '\0' ? wanted.queue.max_deliveries : 0;
    wanted.queue.max_deliveries -= waiting_limit;
    which = group_rules_with_companions(rules_differing(&group_rule_table, &present, &wanted));
    if (check_change(request, &present, &wanted, &error) != WALRUS_OK ||
        service_group_set_rules(request->fs->log, group, &wanted, which, &error) != WALRUS_OK) {
        return refusal(request, nullptr, error.system_errno, "%s", error.message);
    }
    *pending_limit = waiting_limit;
    return 0;
}

static bool write_group_config(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!may_wait || !open_file_lock_or_answer(request, may_wait)) {
        return may_wait;
    }
    const int status = change(request, text_file_pending(file));
    open_file_unlock(file);
    request_reply_write(request, status);
    return true;
}

static bool flush_group_config(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!open_file_lock_or_answer(request, may_wait)) {
        return may_wait;
    }
    const bool lacks_letters = *text_file_pending(file) != 0;
    open_file_unlock(file);
    fuse_reply_err(request->req, lacks_letters
                                     ? refusal(request, nullptr, EINVAL, "max-deliveries needs dead-letter; write both")
                                     : 0);
    return true;
}

const struct file_kind file_kind_group_config = {
    .reads_on_readers = true,
    .open = open_group_config,
    .read = text_file_read,
    .write = write_group_config,
    .flush = flush_group_config,
    .close = text_file_close,
    .save = text_file_save,
    .restore = restore_group_config,
};
