#include "fs/consuming/consuming_life.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/state/fs_state.h"
#include "fs/state/node_name.h"
#include "fs/transport/request.h"
#include "fs/transport/uring_answer.h"
#include "service/base/crc.h"
#include "service/core/handover.h"
#include "service/request/permission.h"

/* ---- what the follower needs of the mount ---- */

static struct consumer_answer last_answer(void)
{
    struct uring_answer answer = uring_last_answer();
    return (struct consumer_answer){answer.entry, answer.number};
}

static bool has_arrived(struct consumer_answer answer)
{
    return uring_answer_has_arrived(&(struct uring_answer){answer.entry, answer.number});
}

static const struct consumer_transport ring_answers = {last_answer, has_arrived};

/* Makes the check that the kernel would make if the opener opened this topic under its present name. */
static enum walrus_code admit(void *context, struct service_topic *topic, struct walrus_error *error)
{
    const struct consuming *consuming = ((struct open_file *)context)->consuming;
    const struct permission_scope scope = {consuming->fs->log, consuming->fs->log, READ_FRESH};
    const struct user user = access_user(&consuming->opener);
    const unsigned rights = consuming->only_looks ? R_OK : R_OK | W_OK;
    struct walrus_topic_info info;
    struct found_name found = {};
    enum walrus_code code = service_topic_info(topic, &info, error);
    if (code == WALRUS_OK) {
        code = permission_find(scope, &user, service_topic_name(topic), &found, error);
    }
    if (code == WALRUS_OK && !(found.is_reachable && permission_grants(&user, &info.settings.attributes, rights))) {
        return service_fail(error, WALRUS_E_PERMISSION, EACCES, "uid %u may not consume it", (unsigned)user.uid);
    }
    return code;
}

static void note(void *context, int error_number, const char *text)
{
    const struct open_file *file = context;
    consuming_note(file->consuming->fs, file, error_number, "%s", text);
}

/* What the file knows of its last answers is in sequences, which mean other entries in another topic. */
static void turned(void *context, struct consumer *consumer)
{
    struct open_file *file = context;
    struct consuming *consuming = file->consuming;
    consuming->consumer = consumer;
    consuming->batch = (struct batch){0};
    consuming->plain = (struct plain_reader){0};
    consuming->answered = 0;
    consuming->is_known_worker = false;
    file->consumer_is_noted = false;
    file->framing_is_final = false;
}

static int follow(struct open_file *file, const struct node *node, struct consuming_use use, const char *name,
                  const struct handover_record *record)
{
    static const struct follower_hooks hooks = {admit, note, turned};
    struct consuming *consuming = file->consuming;
    struct fs *fs = consuming->fs;
    const char *group = node != NULL ? node->group : NULL;
    const struct follower_config config = {.consumer = {.service = fs->log,
                                                        .topic = file->topic,
                                                        .style = use.style,
                                                        .group = group,
                                                        .group_id = group != NULL ? node->group_id : 0,
                                                        .share = &file->share,
                                                        .transport = &ring_answers,
                                                        .worker = use.worker,
                                                        .is_awaited = use.waits},
                                           .lent_id = file->topic_id,
                                           .lent_created_ns = file->topic_created_ns,
                                           .name = name,
                                           .is_remote = fs->options->is_remote,
                                           .stays = use.stays,
                                           .hooks = &hooks,
                                           .context = file};
    struct walrus_error error;
    consuming->source = crc32_sum(file->uid, name, strlen(name));
    if (follower_open(&config, record, &consuming->follower, &error) != WALRUS_OK) {
        return fs_errno(fs, &error);
    }
    consuming->consumer = follower_consumer(consuming->follower);
    return 0;
}

/* ---- opening and closing ---- */

int consuming_attach(struct request *request, struct open_file *file, const struct node *node, struct consuming_use use)
{
    const struct fuse_ctx *context = fuse_req_ctx(request->req);
    struct consuming *consuming = file->consuming = calloc(1, sizeof *consuming);
    if (consuming == NULL) {
        return ENOMEM;
    }
    request->fs->consuming_count++;
    *consuming = (struct consuming){.fs = request->fs,
                                    .opener = {.uid = context->uid, .gid = context->gid, .umask = 022},
                                    .only_looks = use.only_looks,
                                    .worker_pid = use.worker.pid};
    /* The groups cost a read of /proc, and decide nothing for root. */
    if (context->uid != 0 && !use.stays && caller_init(&consuming->opener, request->req) != 0) {
        return ENOMEM;
    }
    const char *followed_name = node != nullptr ? node_followed_name(node) : nullptr;
    struct walrus_error error;
    /* The kernel has not checked the way to a rotated topic that the lookup has put in the place of a missing one. */
    if (followed_name != nullptr && admit(file, file->topic, &error) != WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    return follow(file, node, use, followed_name != nullptr ? followed_name : service_topic_name(file->topic), nullptr);
}

int consuming_open(struct request *request, struct open_file *file, const struct node *node)
{
    return consuming_attach(request, file, node, (struct consuming_use){.style = CONSUMER_SHARES});
}

void consuming_close(struct fs *fs, struct open_file *file)
{
    struct consuming *consuming = file->consuming;
    if (consuming == NULL) {
        return;
    }
    follower_close(consuming->follower, fs->abandoning);
    consumer_release_waiters(consuming->waiters);
    caller_fini(&consuming->opener);
    walrus_entries_free(&consuming->entries);
    walrus_entries_free(&consuming->spare_entries);
    free(consuming->spare_text);
    tail_output_fini(&consuming->hooks.tail_output);
    free(consuming);
    file->consuming = NULL;
    fs->consuming_count--;
}

/* ---- restart ---- */

static void save_opener(const struct caller *opener, struct handover *state)
{
    handover_put_number(state, "opener_mode", 0777 & ~opener->umask);
    handover_put_number(state, "has_opener_mode", true);
    handover_put_number(state, "opener_gid", opener->gid);
    handover_put_bytes(state, "opener_groups", opener->groups, (size_t)opener->group_count * sizeof(gid_t));
}

static bool restore_opener(struct open_file *file, const struct handover_record *record)
{
    struct caller *opener = &file->consuming->opener;
    size_t length = 0;
    const void *groups = handover_bytes(record, "opener_groups", &length);
    *opener = (struct caller){.uid = file->uid, .gid = PERMISSION_NO_GROUP, .groups = malloc(length + 1), .umask = 022};
    if (opener->groups != NULL && handover_number(record, "has_opener_mode") != 0) {
        if (length > 0) {
            memcpy(opener->groups, groups, length);
        }
        opener->group_count = (int)(length / sizeof(gid_t));
        opener->gid = (gid_t)handover_number(record, "opener_gid");
        opener->umask = 0777 & ~(mode_t)handover_number(record, "opener_mode");
    }
    return opener->groups != NULL;
}

static bool restore_entry(struct open_file *file, const struct handover_record *record)
{
    struct consuming *consuming = file->consuming;
    struct walrus_entries *entries = &consuming->entries;
    size_t length = 0;
    const void *data = handover_bytes(record, "entry", &length);
    *entries = (struct walrus_entries){.items = calloc(1, sizeof *entries->items), .buffer = malloc(length + 1)};
    if (entries->items == NULL || entries->buffer == NULL) {
        return false;
    }
    if (length > 0) {
        memcpy(entries->buffer, data, length);
    }
    entries->count = entries->items_capacity = 1;
    entries->buffer_used = length;
    entries->buffer_capacity = length + 1;
    entries->items[0] = (struct walrus_entry){
        .data = entries->buffer, .length = length, .sequence = handover_number(record, "entry_sequence")};
    (void)budget_count(&file->share, &consuming->entries_bytes, entries->buffer_capacity);
    return true;
}

int consuming_reattach(struct fs *fs, struct open_file *file, const struct node *node, struct consuming_use use,
                       const struct handover_record *record)
{
    struct consuming *consuming = calloc(1, sizeof *consuming);
    if (consuming == NULL) {
        return ENOMEM;
    }
    *consuming = (struct consuming){
        .fs = fs,
        .only_looks = handover_number(record, "only_looks") != 0,
        .last_start = handover_number(record, "last_start"),
        .last_end = handover_number(record, "last_end"),
        .worker_pid = (uint32_t)handover_number(record, "worker_pid"),
        .reader = {.thread_id = (pid_t)handover_number(record, "batch_reader")},
        .batch = {.is_joined = handover_number(record, "batch_reader") != 0},
        .peek = {.position = {.sequence = handover_number(record, "peek_sequence")},
                 .run = {handover_number(record, "peek_run_first"), handover_number(record, "peek_run_end")}},
        .may_probe = handover_number(record, "may_probe") != 0,
        .answered = (pid_t)handover_number(record, "answered"),
        .options = {.shows_metadata = handover_number(record, "shows_metadata") != 0,
                    .acks_on_read = handover_number(record, "acks_on_read") != 0,
                    .batch_jobs = (uint32_t)handover_number(record, "batch_jobs"),
                    .most_held = (uint32_t)handover_number(record, "most_held")},
        .piece_active = handover_number(record, "piece_active") != 0,
        .piece_done = handover_number(record, "piece_done")};
    file->is_stopped = handover_number(record, "is_stopped") != 0;
    file->consuming = consuming;
    fs->consuming_count++;
    if (!restore_opener(file, record) || (handover_number(record, "has_entry") != 0 && !restore_entry(file, record))) {
        return ENOMEM;
    }
    if (use.style == CONSUMER_HOLDS) {
        use.worker = service_worker_here(consuming->worker_pid);
    }
    const char *name = handover_text(record, "followed_name");
    const bool has_passed_deleted =
        handover_number(record, "may_pass_deleted") != 0 && handover_number(record, "topic_id") != file->topic_id;
    if (has_passed_deleted && admit(file, file->topic, &(struct walrus_error){}) != WALRUS_OK) {
        return ESTALE;
    }
    return follow(file, node, use, name != nullptr ? name : handover_text(record, "topic"),
                  has_passed_deleted ? nullptr : record);
}

int consuming_restore(struct fs *fs, struct open_file *file, const struct node *node,
                      const struct handover_record *record)
{
    return consuming_reattach(fs, file, node, (struct consuming_use){.style = CONSUMER_SHARES}, record);
}

void consuming_save(struct open_file *file, struct handover *state)
{
    const struct consuming *consuming = file->consuming;
    handover_put_number(state, "last_end", consuming->last_end);
    handover_put_number(state, "peek_sequence", consuming->peek.position.sequence);
    handover_put_number(state, "peek_run_first", consuming->peek.run.first);
    handover_put_number(state, "peek_run_end", consuming->peek.run.end);
    bool has_entry = consuming->piece_active || consuming->last_start != consuming->last_end;
    bool is_long = has_entry && handover_is_brief(state) && consuming->entries.items[0].length > HANDOVER_BRIEF_BYTES;
    if ((consuming->piece_active && handover_is_brief(state)) ||
        (is_long && atomic_load(&file->read_end) < consuming->last_end)) {
        handover_fail(state, EFBIG); /* the reader would miss the rest of its entry */
    }
    /* Of a long entry that was read to its end, a stream needs only to know that it awaits an answer. */
    has_entry = has_entry && (!is_long || file->kind->is_stream);
    handover_put_number(state, "last_start", has_entry ? consuming->last_start : consuming->last_end);
    if (has_entry) {
        /* The bytes go along, because the log may have freed a consumed entry. */
        handover_put_number(state, "has_entry", true);
        handover_put_bytes(state, "entry", consuming->entries.items[0].data,
                           is_long ? 0 : consuming->entries.items[0].length);
        handover_put_number(state, "batch_reader", consuming->batch.is_joined ? consuming->reader.thread_id : 0);
        handover_put_number(state, "piece_active", consuming->piece_active);
        handover_put_number(state, "piece_done", consuming->piece_done);
    }
    if (consuming->may_probe) {
        handover_put_number(state, "may_probe", true);
        handover_put_number(state, "answered", (uint64_t)consuming->answered);
    }
    if (consuming->options.shows_metadata) {
        handover_put_number(state, "shows_metadata", true);
    }
    if (consuming->options.acks_on_read) {
        handover_put_number(state, "acks_on_read", true);
    }
    if (consuming->options.batch_jobs > 1) {
        handover_put_number(state, "batch_jobs", consuming->options.batch_jobs);
    }
    if (consuming->options.most_held > 0) {
        handover_put_number(state, "most_held", consuming->options.most_held);
    }
    if (file->is_stopped) {
        handover_put_number(state, "is_stopped", true);
    }
    if (consuming->only_looks) {
        handover_put_number(state, "only_looks", true);
    }
    /* If the topic is deleted for good meanwhile, the file goes on with the name, unless its reader owes an answer. */
    if (follower_is_in_former(consuming->follower) && !consumer_has_unsettled(consuming->consumer) &&
        !consuming->only_looks && !consuming->piece_active) {
        handover_put_number(state, "may_pass_deleted", true);
    }
    handover_put_text(state, "followed_name", follower_name(consuming->follower));
    save_opener(&consuming->opener, state);
    consumer_save(consuming->consumer, state);
}
