/*
 * file_requests.c - .requests and .walrus/requests: the `walrus` command of a user who may not use the control socket.
 *
 * Each open file is a caller of request_execute() (service/mounted/request_file.h has the transport). Its handles are
 * the file's topic and at most one cursor on it, and a request cannot name anything else. The kernel has checked
 * the open, so its access mode decides: reading a topic needs O_RDONLY, changing it O_WRONLY, and consuming both.
 * Requests that create, list or remove names are refused. The client makes system calls for those.
 */
#include "fs/views/file_requests.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/state/access.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/transport/requester.h"
#include "service/control/control_handover.h"
#include "service/core/job_rules.h"
#include "service/request/permission.h"
#include "service/request/reply.h"

enum { TOPIC_HANDLE = 1, CURSOR_HANDLE = 2 };

#define FIELDS_BYTES_MAX ((size_t)64 << 10) /* of a request, beside its payloads */
#define NEVER (~0U)

/* Guarded by the file's mutex. */
struct requests {
    struct handle_table handles;
    unsigned access;       /* ACCESS_READ and ACCESS_WRITE, from the open */
    struct buffer message; /* a long request that is being written, or a long reply that is being read */
    size_t counted_bytes;  /* of `message`, in the file's share */
};

/* ---- what a request may do ---- */

static bool is_read_only(const struct fs *fs)
{
    return fs->options->read_only || fs->log_read_only;
}

/* The file cannot wait or close its topic, and it changes no cursor but its own. */
static bool suits_file(unsigned number)
{
    return number != READ_OPERATION(QUERY_TOPIC_CLOSE) && number != READ_OPERATION(QUERY_TOPIC_WAIT) &&
           number != READ_OPERATION(QUERY_TOPIC_WATCH) && number != MUTATION_OFFSETS_COMMIT;
}

/* These have no handle and no system call, so the user who sends the request decides. */
static bool goes_by_user(unsigned number)
{
    return number == READ_OPERATION(QUERY_NAME_HOLDERS) || number == READ_OPERATION(QUERY_DIRECTORY_SETTINGS) ||
           number == READ_OPERATION(QUERY_EXCERPTS) || number == MUTATION_DIRECTORY_CONFIGURE ||
           operation_of(number)->permission == PERMIT_GROUP;
}

static unsigned access_needed(const struct operation_request *request)
{
    const struct operation_type *operation = operation_of(request->number);
    bool has_handle =
        request->arguments.topic != NULL || request->arguments.cursor != NULL || operation->route == ROUTE_BATCH;
    if (!suits_file(request->number) || operation->permission == PERMIT_OWNER || operation->permission == PERMIT_ROOT) {
        return NEVER;
    }
    return has_handle || operation->permission == PERMIT_ANYONE ? permission_on_topic(operation->permission) : NEVER;
}

static enum walrus_code check_access(const struct fs *fs, const struct open_file *file,
                                     const struct operation_request *request, struct walrus_error *error)
{
    struct requests *requests = file->state;
    unsigned needed = access_needed(request);
    const char *action = operation_of(request->number)->name;
    if ((needed & ~requests->access) == 0) {
        return WALRUS_OK;
    }
    if (needed == NEVER || file->topic == NULL) {
        return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "cannot %s through the mount; only root and the log's owner may, with -D DATA_DIRECTORY",
                            action);
    }
    if ((needed & ACCESS_WRITE) != 0 && is_read_only(fs)) {
        return service_fail(error, WALRUS_E_READ_ONLY, EROFS, "cannot %s: the mount is read-only", action);
    }
    return service_fail(error, WALRUS_E_PERMISSION, EPERM, "cannot %s: you have no %s permission on the topic '%s'",
                        action, (needed & ~requests->access & ACCESS_READ) != 0 ? "read" : "write",
                        service_topic_name(file->topic));
}

static enum walrus_code execute(struct request *request, const struct operation_request *operation, struct reply *reply,
                                struct walrus_error *error)
{
    struct requests *requests = open_file_of(request)->state;
    struct request_caller caller = {request->fs->log, RIGHT_ANY, is_read_only(request->fs), &requests->handles};
    struct requester_state state;
    if (operation->arguments.worker_pid != 0 && requester_read_state(fuse_req_ctx(request->req)->pid, &state))
        caller.pid = (uint32_t)state.process;
    if (operation->number != READ_OPERATION(QUERY_EXCERPTS) && operation->number != READ_OPERATION(QUERY_GROUP_LIST) &&
        operation->number != READ_OPERATION(QUERY_OUTCOMES)) {
        return reply_to_request(&caller, operation, reply, error);
    }
    struct caller reader;
    if (caller_init(&reader, request->req) != 0) {
        return request_fail_memory(error);
    }
    const struct user user = access_user(&reader);
    caller.reader = &user;
    enum walrus_code code = reply_to_request(&caller, operation, reply, error);
    caller_fini(&reader);
    return code;
}

/* ---- dead letters ---- */

/*
 * The daemon appends a dead letter on behalf of the caller, who must be allowed to move it there. A missing topic would
 * get the owner of its source, so the daemon creates only the one that is set for the group.
 */
static enum walrus_code check_dead_letter(struct request *request, const char *name, struct service_cursor *cursor,
                                          const char *group, const char *groups_name, struct walrus_error *error)
{
    struct service *log = request->fs->log;
    struct walrus_node node;
    struct caller caller;
    bool allowed = false;
    if (!walrus_name_is_valid(name)) {
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "invalid name of the dead-letter topic");
    }
    if (caller_init(&caller, request->req) != 0) {
        return request_fail_memory(error);
    }
    enum walrus_code code = access_may_move(log, &caller, cursor, group, name, &allowed, error);
    if (code == WALRUS_OK && !allowed) {
        code = service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "uid %u may not write the dead-letter topic '%s'; create that topic and grant write access",
                            (unsigned)caller.uid, name);
    }
    caller_fini(&caller);
    return code == WALRUS_OK && strcmp(name, groups_name) != 0 ? service_lookup(log, name, &node, error) : code;
}

/* Returns false if the entry has reached the limit. It is then back in the queue, as on .consume. */
static bool may_keep(const struct walrus_entries *taken, struct consumer *consumer, uint32_t max_deliveries)
{
    struct mutation release = {.kind = MUTATION_RELEASE, .count = 1};
    uint32_t deliveries = 0;
    if (taken->count == 0) {
        return true;
    }
    release.sequence = taken->items[0].sequence;
    (void)service_cursor_deliveries(consumer_cursor(consumer), release.sequence, &deliveries, NULL);
    if (deliveries > max_deliveries) {
        (void)consumer_submit(consumer, &release, NULL);
    }
    return deliveries <= max_deliveries;
}

/* A topic's own name is no target. But after a rename, the name of the file's handle can stand for another topic. */
static const char *letter_target(const struct open_file *file, const struct mutation *change,
                                 const struct walrus_queue_settings *groups)
{
    const char *named = permission_letter_target(change, groups, NULL);
    const char *target = permission_letter_target(change, groups, service_topic_name(file->topic));
    return target != named && service_topic_has_lost_name(file->topic) ? named : target;
}

/* A worker that may not move entries still works until one of them has to move. */
static enum walrus_code operate_moving(struct request *request, struct operation_request *operation,
                                       struct reply *reply, struct walrus_error *error)
{
    struct open_file *file = open_file_of(request);
    struct requests *requests = file->state;
    struct consumer *consumer = handles_find(&requests->handles, CURSOR_HANDLE)->consumer;
    struct mutation *arguments = &operation->arguments;
    struct walrus_queue_settings groups;
    struct walrus_error refusal;
    struct service_cursor *cursor = consumer_cursor(consumer);
    enum walrus_code code = job_rules_get_queue(cursor, consumer_group(consumer), &groups, error);
    if (code != WALRUS_OK) {
        return code == WALRUS_E_NOT_FOUND
                   ? service_fail(error, WALRUS_E_DELETED, ESTALE, "group '%s' was deleted", consumer_group(consumer))
                   : code;
    }
    const char *target = letter_target(file, arguments, &groups);
    const char *group = arguments->kind == MUTATION_REDRIVE ? NULL : consumer_group(consumer);
    const char *creatable = group != NULL ? groups.dead_letter : "";
    if (target == NULL || check_dead_letter(request, target, cursor, group, creatable, &refusal) == WALRUS_OK) {
        return execute(request, operation, reply, error);
    }
    if (arguments->kind == MUTATION_REDRIVE && refusal.code == WALRUS_E_PERMISSION) {
        return service_fail(error, WALRUS_E_PERMISSION, EPERM, "you have no write permission on the topic '%s'",
                            target);
    }
    if (!mutation_names_target(arguments)) {
        uint32_t limit = permission_stop_letters(arguments, &groups);
        arguments->limits.max_entries = 1;
        code = execute(request, operation, reply, error);
        if (code != WALRUS_OK || arguments->kind != MUTATION_TAKE_JOBS || may_keep(reply->entries, consumer, limit)) {
            return code;
        }
    }
    *error = refusal;
    return refusal.code;
}

/* For what the access mode of the file cannot decide: the topics of results and dead letters, and the way to a name. */
static enum walrus_code check_user(struct request *request, struct operation_request *operation,
                                   struct walrus_error *error)
{
    const struct permission_scope scope = {request->fs->log, request->fs->log, READ_FRESH};
    struct caller caller;
    if (caller_init(&caller, request->req) != 0) {
        return request_fail_memory(error);
    }
    const struct user user = access_user(&caller);
    struct mutation *arguments = &operation->arguments;
    enum walrus_code code;
    if (operation->number == MUTATION_FINISH) {
        code = permission_check_results(scope, &user, arguments, error);
    } else if (operation->number == MUTATION_TOPIC_SET_QUEUE) {
        code = permission_check_queue_target(scope, &user, arguments->topic, arguments->other_name, error);
    } else {
        code = permission_check(scope, &user, operation->number, arguments, error);
    }
    caller_fini(&caller);
    return code;
}

/* ---- one request ---- */

/* Whatever number a client gives, it means the file's topic or cursor. */
static struct service_topic *find_topic(void *handles, uint64_t number)
{
    (void)number;
    return handles_topic(handles, TOPIC_HANDLE);
}

static struct service_cursor *find_cursor(void *handles, uint64_t number)
{
    (void)number;
    return handles_cursor(handles, CURSOR_HANDLE);
}

static enum walrus_code operate(struct request *request, struct operation_request *operation, struct reply *reply,
                                struct walrus_error *error)
{
    struct open_file *file = open_file_of(request);
    struct requests *requests = file->state;
    enum mutation_kind kind = operation->arguments.kind;
    enum walrus_code code = goes_by_user(operation->number) ? check_user(request, operation, error)
                                                            : check_access(request->fs, file, operation, error);
    if (code != WALRUS_OK) {
        return code;
    }
    operation->topic_number = operation->arguments.topic != NULL ? TOPIC_HANDLE : 0;
    operation->cursor_number = operation->arguments.cursor != NULL ? CURSOR_HANDLE : 0;
    if (kind == MUTATION_CURSOR_OPEN && handles_cursor(&requests->handles, CURSOR_HANDLE) != NULL) {
        return service_fail(error, WALRUS_E_TOO_MANY, EMFILE, "a file in .requests has only one cursor");
    }
    if (((operation->results & (RESULT_ENTRIES | RESULT_BYTES)) != 0 ||
         operation->number == READ_OPERATION(QUERY_EXCERPTS)) &&
        !budget_is_kept(&file->share, requests->counted_bytes)) {
        return service_fail(error, WALRUS_E_NO_MEMORY, ENOMEM, "cannot read: " BUDGET_REFUSAL);
    }
    if (operation_moves_letters(operation_of(kind))) {
        return operate_moving(request, operation, reply, error);
    }
    const bool names_letters =
        kind == MUTATION_TOPIC_SET_QUEUE && (operation->arguments.id & WALRUS_QUEUE_DEAD_LETTER) != 0;
    if (kind == MUTATION_FINISH || names_letters) {
        code = check_user(request, operation, error);
    }
    return code == WALRUS_OK ? execute(request, operation, reply, error) : code;
}

static void drop_message(struct open_file *file)
{
    struct requests *requests = file->state;
    buffer_free(&requests->message);
    (void)budget_count(&file->share, &requests->counted_bytes, 0);
}

/* Leaves the reply in requests->message. */
static enum walrus_code answer(struct request *request, const uint8_t *bytes, size_t length)
{
    struct open_file *file = open_file_of(request);
    struct requests *requests = file->state;
    struct operation_source source = {
        {.at = bytes, .left = length}, find_topic, find_cursor, &requests->handles, REQUEST_SHORT_ENTRIES_MAX};
    struct operation_request operation = {0};
    struct walrus_entries entries = {0};
    struct buffer reply = {0};
    struct walrus_error error;
    enum walrus_code code = request_decode(&source, &operation, &error);
    if (code == WALRUS_OK) {
        code = operate(request, &operation, &(struct reply){&reply, &entries}, &error);
    }
    free(operation.storage);
    walrus_entries_free(&entries);
    if (code != WALRUS_OK) {
        buffer_clear(&reply);
        row_put(&reply, &row_error, &error);
    }
    drop_message(file);
    requests->message = reply;
    (void)budget_count(&file->share, &requests->counted_bytes, requests->message.capacity);
    return code;
}

static int exchange(struct request *request, struct request_frame *frame)
{
    struct open_file *file = open_file_of(request);
    struct requests *requests = file->state;
    bool is_inline = frame->length <= sizeof frame->bytes;
    if (!is_inline && (requests->message.length != frame->length || requests->message.failed)) {
        return EINVAL;
    }
    frame->code = WALRUS_OK;
    frame->daemon = (uint32_t)getpid();
    frame->flags = service_lookups_wait(request->fs->log) ? REQUEST_FILE_REPLICA : 0;
    if (frame->length == 0) {
        return 0;
    }
    frame->code = answer(request, is_inline ? frame->bytes : requests->message.bytes, frame->length);
    int status = requests->message.failed ? ENOMEM : 0;
    frame->length = requests->message.length;
    if (frame->length > 0) {
        memcpy(frame->bytes, requests->message.bytes, MIN(frame->length, sizeof frame->bytes));
    }
    if (status != 0 || frame->length <= sizeof frame->bytes) {
        drop_message(file);
    }
    return status;
}

bool file_requests_ioctl(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    struct request_frame frame;
    if (!may_wait) {
        return false;
    }
    memcpy(&frame, request->data, sizeof frame);
    open_file_lock(file, true);
    int status = exchange(request, &frame);
    open_file_unlock(file);
    if (status == 0) {
        fuse_reply_ioctl(request->req, 0, &frame,
                         offsetof(struct request_frame, bytes) + MIN(frame.length, sizeof frame.bytes));
    } else {
        fuse_reply_err(request->req, status);
    }
    return true;
}

static enum walrus_code ask_daemon(const struct request *request, const struct request_frame *frame,
                                   struct service_reply *reply, struct walrus_error *error)
{
    const struct fs *fs = request->fs;
    uid_t uid = fuse_req_ctx(request->req)->uid;
    const uint8_t *end = frame->length <= sizeof frame->bytes ? memchr(frame->bytes, '\0', frame->length) : NULL;
    if (uid != 0 && uid != geteuid()) {
        return service_fail(error, WALRUS_E_PERMISSION, EPERM, "only root and the user of the daemon may do that");
    }
    if (end == NULL || fs->ask_daemon == NULL) {
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "malformed request");
    }
    const struct walrus_slice argument = {end + 1, frame->length - (size_t)(end + 1 - frame->bytes)};
    return fs->ask_daemon((const char *)frame->bytes, &argument, reply, fs->ask_daemon_context, error);
}

bool file_requests_ask_daemon(struct request *request, bool may_wait)
{
    struct request_frame frame;
    struct service_reply reply = {0};
    struct walrus_error error;
    if (!may_wait) {
        return false;
    }
    memcpy(&frame, request->data, sizeof frame);
    frame.code = ask_daemon(request, &frame, &reply, &error);
    frame.daemon = (uint32_t)getpid();
    const char *text = frame.code != WALRUS_OK ? error.message : reply.data != NULL ? reply.data : "";
    (void)snprintf((char *)frame.bytes, sizeof frame.bytes, "%s", text);
    frame.length = strlen((const char *)frame.bytes);
    free(reply.data);
    fuse_reply_ioctl(request->req, 0, &frame, offsetof(struct request_frame, bytes) + frame.length + 1);
    return true;
}

/* ---- long messages ---- */

/* A failure keeps what came before: the kernel reports a short write, and the client learns the errno from the next. */
static int add_to_request(struct request *request, struct open_file *file)
{
    struct requests *requests = file->state;
    if (request->offset == 0) {
        drop_message(file);
    }
    if ((uint64_t)request->offset != requests->message.length) {
        return EINVAL;
    }
    if (requests->message.length + request->size > request->fs->options->batch_bytes_max + FIELDS_BYTES_MAX) {
        return EFBIG;
    }
    if (!budget_count(&file->share, &requests->counted_bytes, requests->message.length + request->size)) {
        (void)budget_count(&file->share, &requests->counted_bytes, requests->message.length);
        return ENOMEM;
    }
    buffer_append(&requests->message, request->data, request->size);
    return requests->message.failed ? ENOMEM : 0;
}

static bool write_request(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    int status = add_to_request(request, file);
    open_file_unlock(file);
    request_reply_write(request, status);
    return true;
}

static bool read_reply(struct request *request, bool may_wait)
{
    struct open_file *file = open_file_of(request);
    const struct buffer *message = &((struct requests *)file->state)->message;
    if (!open_file_lock(file, may_wait)) {
        return false;
    }
    size_t start = MIN((uint64_t)request->offset, message->length);
    size_t size = MIN(request->size, message->length - start);
    fuse_reply_buf(request->req, size > 0 ? message->chars + start : NULL, size);
    if (start + size == message->length) {
        drop_message(file);
    }
    open_file_unlock(file);
    return true;
}

/* ---- opening, closing and restarts ---- */

static struct requests *attach(struct open_file *file, unsigned access)
{
    struct requests *requests = calloc(1, sizeof *requests);
    file->state = requests;
    if (requests == NULL) {
        return NULL;
    }
    requests->access = access;
    return requests;
}

static int open_requests(struct request *request, struct open_file *file, const struct node *node)
{
    int mode = request->file_info.flags & O_ACCMODE;
    struct walrus_error error;
    (void)node;
    struct requests *requests =
        attach(file, (mode != O_WRONLY ? ACCESS_READ : 0) | (mode != O_RDONLY ? ACCESS_WRITE : 0));
    if (requests == NULL || file->topic == NULL) {
        return requests == NULL ? ENOMEM : 0;
    }
    struct handle *handle = handles_add_at(&requests->handles, TOPIC_HANDLE);
    if (handle == NULL) {
        return ENOMEM;
    }
    if (service_topic_open(request->fs->log, service_topic_name(file->topic), 0, NULL, &handle->topic, &error) !=
        WALRUS_OK) {
        return fs_errno(request->fs, &error);
    }
    return service_topic_id(handle->topic) == file->topic_id ? 0 : ESTALE;
}

static void close_requests(struct fs *fs, struct open_file *file)
{
    struct requests *requests = file->state;
    (void)fs;
    if (requests == NULL) {
        return;
    }
    handles_end(&requests->handles);
    drop_message(file);
    free(requests);
}

static void save_requests(struct open_file *file, struct handover *state)
{
    const struct requests *requests = file->state;
    handover_put_number(state, "access", requests->access);
    handover_put_bytes(state, "message", requests->message.bytes, requests->message.length);
    handover_begin(state, CONTROL_SESSION_RECORD); /* other versions look for the handles after this record */
    handles_save(&requests->handles, state);
}

static int restore_requests(struct fs *fs, struct open_file *file, const struct node *node,
                            const struct handover_record *record)
{
    size_t length = 0;
    const void *message = handover_bytes(record, "message", &length);
    struct requests *requests = attach(file, (unsigned)handover_number(record, "access"));
    (void)node;
    if (requests == NULL) {
        return ENOMEM;
    }
    buffer_append(&requests->message, message, length);
    (void)budget_count(&file->share, &requests->counted_bytes, length);
    return handles_restore(&requests->handles, fs->log, handover_following(record, CONTROL_SESSION_RECORD)) ? 0
                                                                                                            : ESTALE;
}

const struct file_kind file_kind_requests = {
    .open_waits = true,
    .open = open_requests,
    .read = read_reply,
    .write = write_request,
    .close_waits = open_file_close_waits,
    .close = close_requests,
    .save = save_requests,
    .restore = restore_requests,
};
