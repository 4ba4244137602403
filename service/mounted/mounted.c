/*
 * mounted.c - sends each operation the way that the mount offers for it.
 *
 * A topic or cursor handle is an open file in .requests, and its operations are requests on that file. Names are
 * created, listed and removed with ordinary system calls. When the daemon dies, every call fails with ENOTCONN, which
 * counts as a broken connection.
 */
#include "service/mounted/mounted.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/core/compression.h"
#include "service/request/connection_calls.h"
#include "service/mounted/mounted_files.h"

#define MOUNTED_SESSION 1
#define GREETINGS_MAX 10
#define CONTROL_PATH_MAX (WALRUS_NAME_MAX + 16)

struct mounted_topic {
    struct service_topic topic; /* first */
    char name[];
};

static enum walrus_code refuse(const char *action, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                        "cannot %s through the mount; only root and the log's owner may, with -D DATA_DIRECTORY",
                        action);
}

static void choose_file(struct mounted *mounted, const struct service_topic *topic, const struct service_cursor *cursor)
{
    if (cursor != NULL)
        mounted->request_fd = (int)cursor->number;
    else if (topic != NULL)
        mounted->request_fd = (int)topic->number;
    else
        mounted->request_fd = mounted->connection.fd;
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

/* With all the access that the user has. */
static enum walrus_code open_topic(struct service *service, const char *name, struct service_topic **topic,
                                   struct walrus_error *error)
{
    static const int modes[] = {O_RDWR, O_RDONLY, O_WRONLY};
    struct mounted *mounted = service->own;
    char path[CONTROL_PATH_MAX];
    int fd = -1;
    if (mounted_check_name(name, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    (void)snprintf(path, sizeof path, ".requests/%s", name);
    for (size_t i = 0; fd < 0 && i < 3 && (i == 0 || errno == EACCES || errno == EROFS); i++)
        fd = openat(mounted->root_fd, path, modes[i] | O_CLOEXEC);
    if (fd < 0)
        return mounted_fail(mounted, errno, "open the topic", name, error);
    /* A chmod may have come between two attempts, as that of logrotate on a new topic. */
    int wider_fd = (fcntl(fd, F_GETFL) & O_ACCMODE) != O_RDWR ? openat(mounted->root_fd, path, O_RDWR | O_CLOEXEC) : -1;
    if (wider_fd >= 0) {
        close(fd);
        fd = wider_fd;
    }
    struct mounted_topic *made = malloc(sizeof *made + strlen(name) + 1);
    if (made == NULL) {
        close(fd);
        return service_fail_memory(error, "open a topic");
    }
    memcpy(made->name, name, strlen(name) + 1);
    made->topic = (struct service_topic){.service = service, .name = made->name, .number = (uint64_t)fd};
    *topic = &made->topic;
    return WALRUS_OK;
}

static void close_topic(struct service_topic *topic)
{
    close((int)topic->number);
    free(topic);
}

static int note_predecessor(const struct walrus_name_holder *holder, void *has_predecessor)
{
    *(bool *)has_predecessor = holder->is_predecessor;
    return 0;
}

/* The defaults are left out, because they would replace what a topic has got from its predecessor. */
static unsigned chosen_settings(const struct walrus_topic_settings *settings, const struct walrus_topic_extras *extras)
{
    return (settings->sync.mode != WALRUS_SYNC_INHERIT ? WALRUS_SET_SYNC : 0U) |
           (settings->retention.mode != WALRUS_RETAIN_INHERIT ? WALRUS_SET_RETENTION : 0U) |
           (settings->framing != WALRUS_FRAMING_LINE ? WALRUS_SET_FRAMING : 0U) |
           (extras != NULL && extras->annotation[0] != '\0' ? WALRUS_SET_ANNOTATION : 0U);
}

/*
 * A topic with settings starts private, so that nobody appends before it has its framing. Any other needs no change
 * after its creation, for which the credential of a remote mount may lack the right. A successor gets its mode from
 * the log, which limits it by the one that is asked for here.
 */
static enum walrus_code create_topic(struct service *service, const char *name, unsigned flags,
                                     const struct walrus_topic_settings *settings,
                                     const struct walrus_topic_extras *extras, struct service_topic **topic,
                                     struct walrus_error *error)
{
    struct mounted *mounted = service->own;
    enum walrus_code code = mounted_check_name(name, error);
    if (code == WALRUS_OK && (flags & WALRUS_CREATE_PARENTS) != 0)
        code = mounted_create_parents(mounted, name, error);
    if (code != WALRUS_OK)
        return code;
    bool has_predecessor = false;
    (void)service_name_holders(service, name, NULL, 0, note_predecessor, &has_predecessor, &(struct walrus_error){0});
    const unsigned chosen = settings != NULL ? chosen_settings(settings, extras) : 0;
    const mode_t mode = settings != NULL ? settings->attributes.mode : 0644;
    int fd = openat(mounted->root_fd, name, O_WRONLY | O_APPEND | O_CREAT | O_EXCL | O_CLOEXEC,
                    chosen != 0 && !has_predecessor ? 0600 : mode);
    if (fd < 0 && (errno != EEXIST || (flags & WALRUS_EXCLUSIVE) != 0))
        return mounted_fail(mounted, errno, "create the topic", name, error);
    if (fd < 0)
        return open_topic(service, name, topic, error);
    struct service_topic *made = NULL;
    struct stat created;
    code = open_topic(service, name, &made, error);
    if (code == WALRUS_OK && chosen != 0)
        code = service_topic_configure_with_extras(made, settings, extras, chosen, error);
    if (code == WALRUS_OK && !has_predecessor &&
        (fstat(fd, &created) != 0 || ((created.st_mode & 07777) != mode && fchmod(fd, mode) != 0)))
        code = mounted_fail(mounted, errno, "set the mode of", name, error);
    close(fd);
    if (code == WALRUS_OK)
        *topic = made;
    else
        service_topic_close(made);
    return code;
}

/* ---- mutations --------------------------------------------------------------------------------------------------- */

static enum walrus_code send(struct service *service, struct mutation *mutation)
{
    choose_file(service->own, mutation->topic, mutation->cursor);
    (void)connection_submit(service, mutation);
    return mutation->result.code;
}

/* A file has one cursor. Opening the topic's descriptor again reaches the same topic, even if its name was reused. */
static enum walrus_code open_cursor(struct service *service, struct mutation *open_it)
{
    char path[40];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", (int)open_it->topic->number);
    int fd = open(path, (fcntl((int)open_it->topic->number, F_GETFL) & O_ACCMODE) | O_CLOEXEC);
    if (fd < 0)
        return mounted_fail(service->own, errno, "open a cursor on", open_it->topic->name, open_it->result.error);
    open_it->cursor->number = (uint64_t)fd;
    enum walrus_code code = send(service, open_it);
    open_it->cursor->number = (uint64_t)fd; /* the reply has replaced it */
    if (code != WALRUS_OK)
        close(fd);
    return code;
}

/*
 * The daemon creates only the group's own dead-letter topic. Any other belongs to the user who names it. It gets the
 * source's framing, and its mode as far as the daemon accepts that.
 */
static enum walrus_code send_moving(struct service *service, struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    struct walrus_topic_info source;
    struct service_topic *created = NULL;
    enum walrus_code code = send(service, mutation);
    if (code != WALRUS_E_NOT_FOUND || mutation->other_name == NULL || mutation->other_name[0] == '\0')
        return code;
    struct service_topic cursors_topic = {.service = service, .number = mutation->cursor->number};
    code = service_topic_info(&cursors_topic, &source, error);
    if (code != WALRUS_OK)
        return code;
    const struct walrus_topic_settings settings = {.attributes = source.settings.attributes,
                                                   .framing = source.settings.framing};
    code = create_topic(service, mutation->other_name, WALRUS_CREATE_PARENTS, &settings, NULL, &created, error);
    service_topic_close(created);
    return code == WALRUS_OK ? send(service, mutation) : code;
}

static enum walrus_code change_name(struct mounted *mounted, const struct mutation *mutation)
{
    enum mutation_kind kind = mutation->kind;
    bool is_group = kind == MUTATION_GROUP_CREATE || kind == MUTATION_GROUP_DELETE;
    char path[CONTROL_PATH_MAX];
    if (mounted_check_name(mutation->name, mutation->result.error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    (void)snprintf(path, sizeof path, "%s%s", is_group ? ".consume/@" : "", mutation->name);
    if (kind == MUTATION_TOPIC_DELETE)
        mounted_begin_removal(mounted, mutation->name);
    const char *action = is_group ? "remove the group" : "remove";
    int result;
    if (kind == MUTATION_GROUP_CREATE) {
        action = "create the group";
        result = mkdirat(mounted->root_fd, path, 0777);
    } else {
        result = unlinkat(mounted->root_fd, path, kind == MUTATION_TOPIC_DELETE ? 0 : AT_REMOVEDIR);
    }
    return result == 0 ? WALRUS_OK : mounted_fail(mounted, errno, action, mutation->name, mutation->result.error);
}

/* A user who may write the mount's root manages the groups of the log as directories. Any other has only its own. */
static enum walrus_code change_group(struct service *service, struct mutation *mutation)
{
    enum walrus_code code = mutation->has_consistency ? WALRUS_E_PERMISSION : change_name(service->own, mutation);
    return code == WALRUS_E_PERMISSION ? send(service, mutation) : code;
}

static enum walrus_code rename_topic(struct mounted *mounted, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    if (mounted_check_name(mutation->name, error) != WALRUS_OK ||
        mounted_check_name(mutation->other_name, error) != WALRUS_OK)
        return WALRUS_E_INVALID;
    const unsigned flags = mutation->kind == MUTATION_TOPIC_REPLACE ? 0 : RENAME_NOREPLACE;
    if (renameat2(mounted->root_fd, mutation->name, mounted->root_fd, mutation->other_name, flags) == 0)
        return WALRUS_OK;
    const int status = errno;
    char action[WALRUS_NAME_MAX + sizeof "rename '' to"];
    (void)snprintf(action, sizeof action, "rename '%s' to", mutation->name);
    if (status != EPERM)
        return mounted_fail(mounted, status, action, mutation->other_name, error);
    return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                        "cannot rename '%s' on the mount: %s; its file .walrus/errors may have the reason",
                        mutation->name, strerror(EPERM));
}

static enum walrus_code append_topics(struct service *service, const struct mutation *append)
{
    for (size_t i = 1; i < append->count; i++) {
        if (append->batch[i].topic != append->batch[0].topic)
            return mounted_append_topics(service->own, append);
    }
    struct mutation to_one = *append;
    to_one.topic = append->count > 0 ? append->batch[0].topic : NULL;
    return to_one.topic != NULL ? send(service, &to_one) : WALRUS_OK;
}

static enum walrus_code route(struct service *service, struct mutation *mutation)
{
    struct walrus_topic_extras extras;
    enum walrus_code code;
    switch (mutation->kind) {
    case MUTATION_TOPIC_CREATE:
        return create_topic(service, mutation->name, mutation->flags,
                            mutation->has_settings ? &mutation->settings : NULL, mutation_get_extras(mutation, &extras),
                            mutation->result.topic, mutation->result.error);
    case MUTATION_TOPIC_DELETE:
    case MUTATION_NAMESPACE_REMOVE:
        return change_name(service->own, mutation);
    case MUTATION_GROUP_CREATE:
    case MUTATION_GROUP_DELETE:
        return change_group(service, mutation);
    case MUTATION_TOPIC_RENAME:
    case MUTATION_TOPIC_REPLACE:
        return rename_topic(service->own, mutation);
    case MUTATION_NAMESPACE_CREATE:
    case MUTATION_PARTITIONS_GROW:
    case MUTATION_TOPIC_SPLIT:
    case MUTATION_SET_ATTRIBUTES:
        return mounted_shape(service->own, mutation);
    case MUTATION_APPEND_TOPICS:
        return append_topics(service, mutation);
    case MUTATION_CURSOR_OPEN:
        return open_cursor(service, mutation);
    case MUTATION_CURSOR_CLOSE:
        code = send(service, mutation);
        close((int)mutation->cursor->number);
        return code;
    case MUTATION_TAKE_JOBS:
    case MUTATION_DEAD_LETTER:
        return send_moving(service, mutation);
    default:
        return send(service, mutation); /* the daemon refuses what the file does not allow */
    }
}

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    mutation->result.code = route(service, mutation);
    return mutation->result.code == WALRUS_E_WOULD_BLOCK ? SUBMIT_WOULD_WAIT : SUBMIT_DONE;
}

/* ---- queries ----------------------------------------------------------------------------------------------------- */

/* Reports on many topics. They leave out the topics that the user may not read, or that have just been deleted. */
struct reporting {
    struct service *service;
    const char *group;
    const struct service_report_reader *reader;
    bool ended;
    enum walrus_code code;
    struct walrus_error *error;
};

static int pass_report(const void *report, void *context)
{
    struct reporting *reporting = context;
    reporting->ended = service_give_report(reporting->reader, report) != 0;
    return reporting->ended;
}

static void report_topic(struct reporting *reporting, const char *name)
{
    struct service_topic *topic = NULL;
    struct service_topic_report report = {0};
    enum walrus_code code = open_topic(reporting->service, name, &topic, reporting->error);
    if (topic != NULL && (fcntl((int)topic->number, F_GETFL) & O_ACCMODE) == O_WRONLY)
        code = WALRUS_E_PERMISSION;
    if (code == WALRUS_OK && reporting->reader->topic != NULL)
        code = service_topic_info(topic, &report.info, reporting->error);
    if (code == WALRUS_OK && reporting->reader->topic != NULL)
        code = service_topic_space(topic, &report.space, reporting->error);
    if (code == WALRUS_OK && reporting->reader->topic != NULL)
        code = service_topic_unique_info(topic, &report.info, &report.unique, reporting->error);
    if (code == WALRUS_OK && reporting->reader->topic != NULL)
        reporting->reader->topic(name, &report, reporting->reader->context);
    struct query cursors = {
        .kind = QUERY_CURSOR_REPORTS, .topic = topic, .name = reporting->group, .visit = pass_report};
    cursors.context = reporting;
    if (code == WALRUS_OK)
        code = service_query(reporting->service, &cursors, READ_FRESH, reporting->error);
    service_topic_close(topic);
    bool is_skipped = code == WALRUS_E_PERMISSION || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC;
    reporting->code = is_skipped ? WALRUS_OK : code;
}

static int report_listed(const void *node, void *context)
{
    struct reporting *reporting = context;
    report_topic(reporting, ((const struct walrus_node *)node)->name);
    return reporting->ended || reporting->code != WALRUS_OK;
}

static int visit_report(const struct service_cursor_report *report, void *context)
{
    const struct query *query = context;
    return query->visit(report, query->context);
}

static enum walrus_code report(struct service *service, struct query *query, struct walrus_error *error)
{
    const struct service_report_reader only_cursors = {.report = visit_report, .context = query};
    struct reporting reporting = {.service = service, .group = query->name, .reader = &only_cursors, .error = error};
    enum walrus_code code = WALRUS_OK;
    if (query->kind == QUERY_CURSOR_REPORTS) {
        code = mounted_list_topics(service->own, report_listed, &reporting, error);
    } else {
        reporting.reader = query->reader;
        for (size_t i = 0; i < query->count && reporting.code == WALRUS_OK; i++)
            report_topic(&reporting, query->names[i]);
    }
    return code != WALRUS_OK ? code : reporting.code;
}

static enum walrus_code answer(struct service *service, struct query *query, struct walrus_error *error)
{
    if (query->kind == QUERY_TOPIC_OPEN)
        return open_topic(service, query->name, query->opened, error);
    if (query->kind == QUERY_LOOKUP)
        return mounted_lookup(service->own, query->name, query->row, error);
    if (query->kind == QUERY_LIST && query->name == NULL)
        return mounted_list_topics(service->own, query->visit, query->context, error);
    if (query->kind == QUERY_LIST)
        return mounted_list(service->own, query, error);
    if (query->kind == QUERY_TOPIC_REPORTS || (query->kind == QUERY_CURSOR_REPORTS && query->topic == NULL))
        return report(service, query, error);
    choose_file(service->own, query->topic, query->cursor);
    return connection_query(service, query, error);
}

/* ---- the service ------------------------------------------------------------------------------------------------- */

static enum walrus_code refuse_watch(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error)
{
    (void)topic, (void)wake, (void)context, (void)own;
    return refuse("watch a topic", error);
}

static enum walrus_code refuse_request(struct service *service, const char *name, const struct walrus_slice *argument,
                                       struct service_reply *reply, struct walrus_error *error)
{
    (void)service, (void)name, (void)argument, (void)reply;
    return refuse("control the daemon", error);
}

static void free_mounted(struct mounted *mounted)
{
    if (mounted->connection.fd >= 0)
        close(mounted->connection.fd);
    if (mounted->root_fd >= 0)
        close(mounted->root_fd);
    buffer_free(&mounted->connection.request);
    buffer_free(&mounted->connection.body);
    free(mounted);
}

static enum walrus_code close_mounted(struct service *service, struct walrus_error *error)
{
    (void)error;
    free_mounted(service->own);
    return WALRUS_OK;
}

static const struct service_reads reads = {.query = answer, .topic_close = close_topic, .watch_create = refuse_watch};
static const struct service_backend backend = {
    .reads = &reads, .is_remote = true, .submit = submit, .request = refuse_request, .close = close_mounted};

/* Returns 0 or an errno. */
static int try_to_greet(struct mounted *mounted)
{
    uint32_t reply_code;
    if (mounted->connection.fd >= 0)
        close(mounted->connection.fd);
    mounted->request_fd = mounted->connection.fd = openat(mounted->root_fd, ".walrus/requests", O_RDONLY | O_CLOEXEC);
    if (mounted->request_fd < 0)
        return errno;
    return mounted_exchange(&mounted->connection, CONTROL_OPERATE, NULL, 0, &reply_code);
}

static enum walrus_code greet(struct mounted *mounted, const char *root, struct walrus_error *error)
{
    mounted->root_fd = open(root, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int status = mounted->root_fd < 0 ? errno : try_to_greet(mounted);
    /* After a crash during the greeting, the next open waits for the revival, or fails if there is none. */
    for (int tries = 1; tries < GREETINGS_MAX && (status == ECONNRESET || status == EPIPE); tries++)
        status = try_to_greet(mounted);
    if (status == 0)
        return WALRUS_OK;
    if (status == EACCES)
        return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "cannot use the mount %s: Permission denied; other users need the mount option allow_other",
                            root);
    if (status == ENOENT && mounted->root_fd >= 0 && faccessat(mounted->root_fd, ".walrus/version", F_OK, 0) == 0)
        return service_fail(error, WALRUS_E_VERSION, EPROTO,
                            "the daemon of %s is too old to take commands through its mount", root);
    return service_fail(error, WALRUS_E_NOT_FOUND, status, "no daemon serves the mount %s", root);
}

enum walrus_code service_open_mounted(const char *root, struct service **service, struct walrus_error *error)
{
    struct mounted *mounted = malloc(sizeof *mounted);
    if (mounted == NULL)
        return service_fail_memory(error, "use the mount");
    *mounted = (struct mounted){.connection = {.fd = -1, .exchange = mounted_exchange}};
    enum walrus_code code = greet(mounted, root, error);
    if (code == WALRUS_OK)
        code = service_create(&backend, mounted, NULL, MOUNTED_SESSION, service, error);
    if (code != WALRUS_OK)
        free_mounted(mounted);
    return code;
}

pid_t service_mounted_daemon(const struct service *service)
{
    return ((const struct mounted *)service->own)->daemon;
}

bool service_mounted_is_replica(const struct service *service)
{
    return ((const struct mounted *)service->own)->is_replica;
}
