/*
 * metrics_http.c - the socket is opened before the sandbox and outlives a restart. One thread renders each answer when
 * the request's headers have arrived, and sends it as fast as the client reads. A client is disconnected when it is
 * idle, or when its page is dropped (metrics_pages.h); Content-Length then shows that the answer is incomplete.
 */
#include "fs/daemon/metrics_http.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "build_features.h"
#include "service/base/say.h"

void metrics_http_finish(struct metrics_http *metrics)
{
    if (metrics->fd >= 0) {
        close(metrics->fd);
        metrics->fd = -1;
    }
}

#ifdef WALRUS_METRICS_HTTP

#include <microhttpd.h>

#include "fs/daemon/data_dir.h"
#include "fs/daemon/extension.h"
#include "fs/daemon/remote.h"
#include "fs/process/option_values.h"
#include "fs/state/access.h"
#include "fs/status/status_files.h"
#include "fs/status/status_watch.h"
#include "fs/views/log_report.h"
#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "service/net/address.h"
#include "service/net/local_user.h"
#include "service/report/prometheus.h"
#include "service/report/queue_condition.h"

#define CONNECTIONS_MAX 64U
#define IDLE_SECONDS 10U
#define SEND_BYTES (256 << 10) /* of the kernel's buffer for each client */
#define PART_BYTES (32 << 10)

#define PLAIN_TEXT "text/plain; charset=utf-8"
#define PROMETHEUS_TEXT "text/plain; version=0.0.4; charset=utf-8"
#define JSON_TEXT "application/json"
#define CONTENT_POLICY                                                                                                 \
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; "    \
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

static const struct {
    const char *url;
    const char *type;
    const unsigned char *text;
} files[] = {
    {"/", "text/html; charset=utf-8", status_html},
    {"/status.css", "text/css; charset=utf-8", status_css},
    {"/status.js", "text/javascript; charset=utf-8", status_js},
};

/* Monitoring must answer at once, above all when a cluster has no majority. So this file uses READ_NO_WAIT. */
static unsigned render_metrics(const struct metrics_http *metrics, struct buffer *text)
{
    const struct caller root = {.uid = 0};
    const struct prometheus_options options = {.mode = READ_NO_WAIT};
    struct walrus_error error;
    int status = 0;
    struct wait_scope scope = {.is_unlimited = true, .stays_local = true};
    struct wait_scope *outer = wait_scope_enter(&scope);
    if (metrics->fs != NULL) {
        status = log_report_metrics(metrics->fs, &root, READ_NO_WAIT, text);
    } else if (prometheus_add_all(text, metrics->server->service, &options, &error) == WALRUS_OK) {
        extension_add_metrics(text, metrics->server);
    } else {
        status = error.system_errno != 0 ? error.system_errno : EIO;
    }
    (void)wait_scope_enter(outer);
    if (status != 0) {
        buffer_clear(text);
        buffer_printf(text, "cannot collect the metrics: %s\n", strerror(status));
        return MHD_HTTP_INTERNAL_SERVER_ERROR;
    }
    return MHD_HTTP_OK;
}

static bool is_healthy(struct server *server, struct buffer *problem)
{
    struct walrus_log_info info;
    struct walrus_error error;
    struct wait_optional optional;
    if (server->has_lost_files) {
        buffer_printf(problem, "%s", server->loss);
        return false;
    }
    wait_optional_begin(&optional);
    struct service_space space = {};
    enum walrus_code code = service_log_info_with(server->service, &info, READ_NO_WAIT, &error);
    if (code == WALRUS_OK) {
        (void)service_space_info_with(server->service, &space, READ_NO_WAIT, nullptr);
    }
    wait_optional_end(&optional);
    /* A remote mount knows more about an outage than the failed call does. */
    if (code != WALRUS_OK && (!server->options->is_remote || remote_is_healthy(server, problem))) {
        buffer_printf(problem, "%s", error.message);
    }
    if (code != WALRUS_OK) {
        return false;
    }
    if (info.sync_failures > 0) {
        buffer_printf(problem, "a sync has failed; check the disk, then restart the daemon");
        return false;
    }
    if (space.lacks_room) {
        buffer_printf(problem,
                      "the disk is full, so appends are refused; free space, or set or lower a retention total:SIZE");
        return false;
    }
    for (const struct extension *extension = extension_next(server->options, NULL); extension != NULL;
         extension = extension_next(server->options, extension)) {
        if (extension->is_healthy != NULL && !extension->is_healthy(server, problem)) {
            return false;
        }
    }
    return true;
}

static json_t *health_json(struct server *server)
{
    struct buffer problem = {0};
    bool healthy = is_healthy(server, &problem);
    buffer_append(&problem, "", 1);
    json_t *text = problem.failed ? NULL : json_name(healthy ? "ok" : problem.chars);
    buffer_free(&problem);
    return text;
}

/* Commands name the log, so that they work in any directory. The URL of a remote log would need its credential too. */
static void name_program(const struct fs_options *options, struct buffer *program)
{
    char path[PATH_MAX];
    buffer_printf(program, "walrus -D");
    advice_add_word(program, options->is_remote ? options->mountpoint : data_dir_log_path(&options->log, path));
    buffer_append(program, "", 1);
}

static const char *argument_of(struct MHD_Connection *connection, const char *name)
{
    const char *value = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, name);
    return value != NULL ? value : "";
}

/* The health and the nodes are those of this moment, also while the report on the topics waits for a shard. */
static void render_status(struct metrics_http *metrics, struct MHD_Connection *connection, struct buffer *text)
{
    struct server *server = metrics->server;
    const struct service_worker here = service_worker_here(0);
    json_t *nodes = json_array();
    if (metrics->status == NULL) {
        metrics->status = status_watch_start(server->service);
    }
    for (const struct extension *extension = extension_next(server->options, NULL); extension != NULL;
         extension = extension_next(server->options, extension)) {
        if (extension->add_nodes != NULL) {
            extension->add_nodes(server, nodes);
        }
    }
    struct buffer own = {0};
    name_program(server->options, &own);
    const char *program = own.failed ? "walrus" : own.chars;
    const struct status_query query = {argument_of(connection, "find"), argument_of(connection, "other"),
                                       strcmp(argument_of(connection, "notes"), "all") == 0, program};
    json_t *log = metrics->status != NULL ? status_watch_json(metrics->status, &query) : NULL;
    json_add(text, json_pack("{s:s, s:o, s:o, s:o, s:o, s:o, s:b}", "version", walrus_version(), "machine",
                             json_name(here.machine), "program", json_name(program), "health", health_json(server),
                             "nodes", nodes, "log", log, "is_remote", (int)server->options->is_remote));
    buffer_free(&own);
}

static ssize_t read_page(void *page, uint64_t offset, char *to, size_t size)
{
    ssize_t length = metrics_page_read(page, offset, to, size);
    return length >= 0 ? length : MHD_CONTENT_READER_END_WITH_ERROR;
}

static void release_page(void *page)
{
    metrics_page_release(page);
}

/* Frees the text. NULL without memory. */
static struct MHD_Response *respond_with_text(struct buffer *text)
{
    struct MHD_Response *response =
        text->failed ? NULL : MHD_create_response_from_buffer(text->length, text->chars, MHD_RESPMEM_MUST_COPY);
    buffer_free(text);
    return response;
}

static struct MHD_Response *respond_with_metrics(struct metrics_http *metrics, unsigned *status)
{
    struct buffer text = {0};
    struct metrics_page *page = metrics_pages_share(&metrics->pages, monotonic_ms());
    *status = page != NULL ? MHD_HTTP_OK : render_metrics(metrics, &text);
    if (*status != MHD_HTTP_OK || text.failed) {
        return respond_with_text(&text);
    }
    if (page == NULL && (page = metrics_pages_add(&metrics->pages, &text, monotonic_ms())) == NULL) {
        buffer_free(&text);
        return NULL;
    }
    struct MHD_Response *response =
        MHD_create_response_from_callback(page->text.length, PART_BYTES, read_page, page, release_page);
    if (response == NULL) {
        metrics_page_release(page);
    }
    return response;
}

/* The page tells more than names and numbers, such as why a command fails. `refusal` gets the reason for a false. */
static bool admits_to_page(const struct metrics_http *metrics, struct MHD_Connection *connection,
                           struct buffer *refusal)
{
    struct local_user user;
    if (!metrics->checks_local_users) {
        return true;
    }
    local_user_find(MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd, &user);
    if (user.standing == LOCAL_STRANGER) {
        buffer_printf(refusal, "on loopback, the status page admits only the users of the log; other users of this "
                               "machine need -o allow_other, and the daemon needs AF_NETLINK sockets to tell\n");
    }
    return user.standing != LOCAL_STRANGER;
}

static struct MHD_Response *respond(struct metrics_http *metrics, struct MHD_Connection *connection, const char *method,
                                    const char *url, unsigned *status, const char **type)
{
    struct buffer text = {0};
    size_t file = 0;
    while (file < sizeof files / sizeof files[0] && strcmp(files[file].url, url) != 0) {
        file++;
    }
    *type = PLAIN_TEXT;
    *status = MHD_HTTP_OK;
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        buffer_printf(&text, "method not allowed; use GET\n");
        *status = MHD_HTTP_METHOD_NOT_ALLOWED;
    } else if (strcmp(url, "/metrics") == 0) {
        *type = PROMETHEUS_TEXT;
        return respond_with_metrics(metrics, status);
    } else if (strcmp(url, "/healthz") == 0) {
        bool healthy = is_healthy(metrics->server, &text);
        buffer_printf(&text, "%s\n", healthy ? "ok" : "");
        *status = healthy ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
    } else if (!admits_to_page(metrics, connection, &text)) {
        *status = MHD_HTTP_FORBIDDEN;
    } else if (strcmp(url, "/status.json") == 0) {
        *type = JSON_TEXT;
        render_status(metrics, connection, &text);
    } else if (file < sizeof files / sizeof files[0]) {
        *type = files[file].type;
        buffer_append(&text, files[file].text, strlen((const char *)files[file].text));
    } else {
        buffer_printf(&text, "not found; use /, /metrics or /healthz\n");
        *status = MHD_HTTP_NOT_FOUND;
    }
    return respond_with_text(&text);
}

/* Answers as soon as the headers have arrived, so that no request body is ever read. */
static enum MHD_Result answer(void *context, struct MHD_Connection *connection, const char *url, const char *method,
                              const char *version, const char *upload,
                              size_t *upload_size, /* NOLINT(readability-non-const-parameter): the library's type */
                              void **request_context)
{
    (void)version;
    (void)upload;
    (void)upload_size;
    (void)request_context;
    const char *type;
    unsigned status;
    struct MHD_Response *response = respond(context, connection, method, url, &status, &type);
    if (response == NULL) {
        return MHD_NO;
    }
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    (void)MHD_add_response_header(response, "Content-Security-Policy", CONTENT_POLICY);
    (void)MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED) {
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    }
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

int metrics_http_prepare(struct metrics_http *metrics, const char *address)
{
    struct walrus_error error;
    bool is_loopback;
    if (address != NULL) {
        (void)local_users_open(); /* monitoring works without it, and the page's refusal names the cause */
    }
    if (address != NULL && metrics->fd >= 0 && address_is_bound(metrics->fd, address)) {
        return 0;
    }
    metrics_http_finish(metrics);
    if (address == NULL || address_listen(address, &metrics->fd, &is_loopback, &error) == WALRUS_OK) {
        return 0;
    }
    report("-o metrics: %s", error.message);
    return error.code == WALRUS_E_INVALID ? EX_USAGE : EX_UNAVAILABLE;
}

bool metrics_http_start(struct metrics_http *metrics, struct server *server, struct fs *fs)
{
    if (metrics->fd < 0) {
        return true;
    }
    const char *insecure = options_extra(server->options, "insecure");
    bool is_insecure = false;
    if (insecure != NULL) {
        (void)walrus_boolean_parse(insecure, &is_insecure, NULL);
    }
    local_users_admit(server->options->data_dir, option_has_fuse_flag(server->options, "allow_other"));
    metrics->checks_local_users = address_is_loopback(metrics->fd) && !is_insecure;
    metrics->server = server;
    metrics->fs = fs;
    (void)setsockopt(metrics->fd, SOL_SOCKET, SO_SNDBUF, &(int){SEND_BYTES}, sizeof(int));
    int copy = fcntl(metrics->fd, F_DUPFD_CLOEXEC, 0);
    metrics->http = copy < 0
                        ? NULL
                        : MHD_start_daemon(MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC, 0, NULL, NULL, answer, metrics,
                                           MHD_OPTION_LISTEN_SOCKET, copy, MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
                                           MHD_OPTION_CONNECTION_TIMEOUT, IDLE_SECONDS, MHD_OPTION_END);
    if (metrics->http == NULL) {
        report("-o metrics: cannot start the HTTP server: %s", strerror(errno));
    }
    return metrics->http != NULL;
}

void metrics_http_stop(struct metrics_http *metrics)
{
    if (metrics->http == NULL) {
        return;
    }
    /* Otherwise the library may shut the socket down, also for a successor. */
    int copy = MHD_quiesce_daemon(metrics->http);
    MHD_stop_daemon(metrics->http);
    metrics->http = NULL;
    status_watch_stop(metrics->status);
    metrics->status = NULL;
    if (copy >= 0) {
        close(copy);
    }
}

#else

int metrics_http_prepare(struct metrics_http *metrics, const char *address)
{
    metrics_http_finish(metrics);
    if (address != NULL) {
        report("-o metrics: this walrusfs was built without libmicrohttpd; use `walrus metrics` instead");
        return EX_UNAVAILABLE;
    }
    return 0;
}

bool metrics_http_start(struct metrics_http *metrics, struct server *server, struct fs *fs)
{
    (void)metrics;
    (void)server;
    (void)fs;
    return true;
}

void metrics_http_stop(struct metrics_http *metrics)
{
    (void)metrics;
}

#endif
