/*
 * remote.c - a remote mount differs from a local one only in its service, and in that every request runs on a worker.
 *
 * A request waits for a node within its scope (fs/transport/requester.h). The daemon's own calls wait only briefly.
 */
#include "fs/daemon/remote.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/ops/fs_interim.h"
#include "fs/reclaim.h"
#include "fs/daemon/network_options.h"
#include "fs/daemon/remote_outage.h"
#include "fs/revive/ledger.h"
#include "fs/transport/requester.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/handover.h"
#include "service/net/credential.h"
#include "service/report/prometheus.h"
#include "network/remote/router/remote_router.h"

/* How long calls still wait once the daemon stops, and how long its own chores wait for a node. */
#define GRACE_MS 2000
#define RETRY_MS 100

_Static_assert(sizeof(struct client_identity) <= sizeof ledger_header()->client, "the ledger has room");

/* A daemon serves one log, so it has one of these. */
static struct remote {
    struct link_key *key;
    uint64_t timeout_ms;
    _Atomic uint64_t stopped_ms;     /* when a waiting thread first saw that the daemon stops */
    struct client_identity identity; /* without a ledger */
} remote;

static bool is_enabled(const struct fs_options *options)
{
    return options->is_remote;
}

static int check_options(const struct fs_options *options)
{
    const char *timeout = options_extra(options, "remote_timeout");
    const char *problem = NULL;
    struct walrus_error error;
    uint64_t timeout_ns = 0;
    if (client_check_url(options->data_dir, &error) != WALRUS_OK) {
        problem = error.message;
    } else if (options->mountpoint == NULL || options_extra(options, "serve") != NULL) {
        problem = "a remote log can only be mounted; to serve it, run 'walrus serve' on its data directory";
    } else if (options->log.instance_key != NULL && options->log.instance_key[0] != '\0') {
        problem = "a remote log has no instance key; leave out -o key and unset WALRUS_INSTANCE_KEY";
    } else if (options_extra(options, "credential") == NULL) {
        problem = "a remote log needs -o credential=FILE; create one with 'walrus credential create'";
    } else if (timeout != NULL && walrus_duration_parse(timeout, 1000000000, &timeout_ns, &error) != WALRUS_OK) {
        report("-o remote_timeout: %s", error.message);
        return EX_USAGE;
    }
    if (problem != NULL) {
        report("%s", problem);
        return EX_USAGE;
    }
    remote.timeout_ms = timeout_ns / 1000000 + (timeout_ns % 1000000 != 0);
    requester_set_remote(remote.timeout_ms);
    return 0;
}

/* A configuration file may be meant for local mounts too, so this is no error. */
static void note_ignored_options(const struct fs_options *options)
{
    const struct walrus_options *log = &options->log;
    struct walrus_options plain;
    if (walrus_options_init(&plain, NULL) == WALRUS_OK &&
        (log->sync.mode != plain.sync.mode || log->sync.interval_ms != plain.sync.interval_ms ||
         log->consistency.mode != plain.consistency.mode || log->retention.mode != plain.retention.mode ||
         options->undo_ms.given || options->undo_bytes.given)) {
        report_note("a remote mount ignores sync, consistency, retention and undo; set them on the server");
    }
    struct compression_options inherited;
    if (compression_read_environment(&inherited, NULL) == WALRUS_OK &&
        (options->compression.setting != inherited.setting || options->compression.delay_ms != inherited.delay_ms)) {
        report_note("a remote mount ignores compress and compress_delay; set them on the server");
    }
}

static int prepare(struct server *server, struct sandbox_rules *rules)
{
    struct walrus_error error;
    if (credential_load(options_extra(server->options, "credential"), NULL, &remote.key, &error) != WALRUS_OK) {
        report("%s", error.message);
        return server_exit_code(&error);
    }
    note_ignored_options(server->options);
    (void)signal(SIGPIPE, SIG_IGN);
    reclaim_tune_malloc_for_cluster();
    *rules = (struct sandbox_rules){.connects = true};
    return 0;
}

/* A request has its own limits. The daemon's chores, which have no scope, wait only briefly. */
static int gives_up(void *context, uint64_t waited_ms, bool is_connected)
{
    bool is_hopeless = !is_connected && waited_ms > GRACE_MS;
    if (server_is_stopping(context)) {
        uint64_t now = monotonic_ms();
        uint64_t since = 0;
        bool is_first = atomic_compare_exchange_strong(&remote.stopped_ms, &since, now);
        if (is_hopeless || (!is_first && now > since + GRACE_MS)) {
            return ENOTCONN;
        }
    }
    return is_hopeless && wait_scope_current() == NULL ? ETIMEDOUT : 0;
}

static void tell(void *context, const char *text)
{
    (void)context;
    report_note("%s", text);
}

static void tell_outage(void *context, uint64_t shard, uint64_t since_ns, const char *reason)
{
    (void)context;
    remote_outage_note(shard, since_ns, reason);
}

static struct client_identity *identity(void)
{
    return ledger_header() != NULL ? (struct client_identity *)ledger_header()->client : &remote.identity;
}

static enum walrus_code open_service(struct server *server, struct service **service, struct walrus_error *error)
{
    const struct client_config config = {.url = server->options->data_dir,
                                         .key = remote.key,
                                         .timeout_ms = remote.timeout_ms,
                                         .gives_up = gives_up,
                                         .tell = tell,
                                         .tell_outage = tell_outage,
                                         .context = server,
                                         .hears_changes = true,
                                         .renews_session = true,
                                         .identity = identity()};
    return service_open_client(&config, service, error);
}

/* ---- continuing a mount ---- */

/* The signals are blocked, and nothing waits for them until the log is open. True also if the mount is gone. */
static bool must_end(int device_fd, int predecessor_fd)
{
    struct pollfd ends[] = {{.fd = device_fd}, {.fd = predecessor_fd, .events = POLLRDHUP}};
    sigset_t pending;
    return poll(ends, 2, RETRY_MS) > 0 ||
           (sigpending(&pending) == 0 && (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1));
}

/* In the order of struct client_home. */
static const char *const generation_records[] = {"remote_directory_generation", "remote_first_generation"};
#define GENERATION_COUNT (sizeof generation_records / sizeof generation_records[0])

void remote_save(struct handover *state)
{
    handover_begin(state, "remote_home");
    handover_put_number(state, "log", identity()->home.log);
    handover_put_number(state, "cluster", identity()->home.cluster);
    for (size_t i = 0; i < GENERATION_COUNT; i++) {
        const struct client_generation *met = &identity()->home.generations[i];
        handover_begin(state, generation_records[i]);
        handover_put_number(state, "group", met->group);
        handover_put_number(state, "number", met->number);
        handover_put_number(state, "id", met->id);
        handover_put_number(state, "former_group", met->former_group);
        handover_put_number(state, "joined_ns", identity()->home.joined_ns[i]);
    }
}

static void restore_generation(size_t index, const struct handover_record *record)
{
    struct client_generation *met = &identity()->home.generations[index];
    if (record != NULL) {
        identity()->home.joined_ns[index] = handover_number(record, "joined_ns");
        met->group = handover_number(record, "group");
        met->number = handover_number(record, "number");
        met->id = handover_number(record, "id");
        met->former_group = handover_number(record, "former_group");
    }
}

/* After a crash the ledger has it. */
static void restore_home(const struct handover *state)
{
    const struct handover_record *record = handover_first(state, "remote_home");
    if (record != NULL) {
        identity()->home.log = handover_number(record, "log");
        identity()->home.cluster = handover_number(record, "cluster");
    }
    for (size_t i = 0; i < GENERATION_COUNT; i++) {
        restore_generation(i, handover_first(state, generation_records[i]));
    }
}

enum walrus_code remote_take_over(struct server *server, const struct remote_takeover *takeover,
                                  struct walrus_error *error)
{
    int device_fd = handover_fd(handover_first(takeover->state, "transport"), "device");
    struct interim *interim =
        takeover->is_revival ? interim_start(device_fd, server->options->mountpoint, remote.timeout_ms) : NULL;
    enum walrus_code code;
    restore_home(takeover->state);
    for (bool has_told = false; (code = open_service(server, &server->service, error)) != WALRUS_OK; has_told = true) {
        if (takeover->may_fail || code == WALRUS_E_PERMISSION || must_end(device_fd, takeover->predecessor_fd)) {
            break;
        }
        if (!has_told) {
            takeover->waits(takeover->context);
            report("%s: waiting for a node before the mount goes on: %s", server->options->mountpoint, error->message);
            remote_outage_note(0, realtime_ns(), error->message);
        }
    }
    if (code == WALRUS_OK) {
        remote_outage_note(0, 0, "");
    }
    interim_stop(interim);
    if (device_fd >= 0) {
        close(device_fd);
    }
    return code;
}

/* ---- reports ---- */

static bool has_node(const struct client_status *status)
{
    return status->node[0] != '\0' && status->silent_ms < WAIT_SPARE_MS;
}

static void explain_outage(struct buffer *problem)
{
    if (!remote_outage_describe(problem)) {
        buffer_printf(problem, "the server does not answer");
    }
}

bool remote_is_healthy(struct server *server, struct buffer *problem)
{
    struct client_status status;
    remote_router_status(server->service, &status);
    if (!has_node(&status)) {
        buffer_printf(problem, "this remote mount cannot reach any node; ");
        explain_outage(problem);
    }
    return has_node(&status);
}

enum walrus_code remote_check_nodes(struct server *server, struct walrus_error *error)
{
    struct client_status status;
    struct walrus_log_info info;
    struct wait_optional optional;
    struct buffer problem = {0};
    /* A node that has just stopped is still connected. */
    wait_optional_begin(&optional);
    enum walrus_code code = service_log_info(server->service, &info, NULL);
    wait_optional_end(&optional);
    remote_router_status(server->service, &status);
    if (code == WALRUS_OK && status.longest_silent_ms < WAIT_SPARE_MS) {
        return WALRUS_OK;
    }
    explain_outage(&problem);
    code = service_fail(error, WALRUS_E_IO, ENOTCONN, "the mount cannot reach any node%s; try again when it can (%s)",
                        code == WALRUS_OK ? " of a shard" : "", problem.failed ? "out of memory" : problem.chars);
    buffer_free(&problem);
    return code;
}

static void add_value(struct buffer *text, const char *name, const char *help, uint64_t value)
{
    prometheus_add_head(text, name, help);
    buffer_printf(text, "%s %" PRIu64 "\n", name, value);
}

static void add_metrics(struct server *server, struct buffer *text)
{
    struct client_status status;
    remote_router_status(server->service, &status);
    add_value(text, "walrus_remote_requests_total", "Requests for which this remote mount has waited.",
              status.requests);
    add_value(text, "walrus_remote_round_trips_total",
              "Round trips for which this remote mount has waited. Requests that travel together count once.",
              status.round_trips);
    add_value(text, "walrus_remote_read_ahead_bytes", "Memory that this remote mount has reserved for reading ahead.",
              status.ahead_bytes);
    add_value(text, "walrus_remote_connections_total", "Connections that this remote mount has made.",
              status.connections);
    add_value(text, "walrus_remote_connected", "1 if a node answers this remote mount.", has_node(&status));
    add_value(text, "walrus_remote_silent_seconds", "Time for which this remote mount has been waiting for a shard.",
              status.longest_silent_ms / 1000);
}

static void finish(struct server *server)
{
    (void)server;
    link_key_free(remote.key);
}

const struct extension remote_extension = {
    .name = "a remote log",
    .allows_successor = true,
    .options = remote_option_names,
    .is_enabled = is_enabled,
    .check_build = check_options,
    .prepare = prepare,
    .open_service = open_service,
    .add_metrics = add_metrics,
    .is_healthy = remote_is_healthy,
    .finish = finish,
};
