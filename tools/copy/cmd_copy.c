/* walrus copy - its options, its two logs, and the loop that gives each route its turn. */
#include <poll.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/control/socket_backend.h"
#include "service/control/socket_watch.h"
#include "tools/cli/location.h"
#include "tools/cli/output.h"
#include "tools/cli/remote_log.h"
#include "tools/cli/topic_choice.h"
#include "tools/cmd/commands.h"
#include "tools/copy/copy_lag.h"
#include "tools/copy/copy_route.h"
#include "tools/copy/copy_scan.h"

#define SCAN_MS 250U
#define CHECK_MS 5000U /* also between two scans of a source that tells of its changes */
#define SCAN_SHARE 10U /* at most one part in so many of the time goes to scans */
#define SETTLE_MS 1000U
#define RETRY_MS 2000U        /* for a route */
#define RECONNECT_MS 500U     /* for a log; also the pause in which others can open a log that has no daemon */
#define ROUND_MS 5U           /* each round syncs the source, so a steady writer must not cause one for each entry */
#define IDLE_MS 5000U         /* after which a route may lose its handles to another one */
#define OPEN_ROUTES_MAX 1000U /* that keep their handles between visits */
#define FOLLOW_TIMEOUT "30s"

enum { KEY_TO = CLI_KEY_PRIVATE, KEY_INTO, KEY_TO_CREDENTIAL };

/* One of the two logs. */
struct side {
    const char *noun;
    struct service **log;
    struct walrus_options options;
    const struct location *location;
    const char *credential;
    bool was_served; /* then we never open it ourselves, which would keep its daemon from starting again */
    bool is_awaited;
};

struct copy_command {
    struct copier copier;
    const char *to;
    struct location target_location;
    struct side sides[2];
    void *watch; /* of the whole source, or NULL */
    struct log_changes changes;
    bool has_new_names;
    uint64_t rests_ms; /* no scan begins before this */
    uint64_t scans_ms;
    uint64_t checks_ms;
    uint64_t commits_ms;
    int status;
};

enum { SOURCE, TARGET };

/* ---- the logs ---- */

static int find_target(struct copy_command *command)
{
    struct location *found = &command->target_location;
    struct side *side = &command->sides[TARGET];
    struct walrus_error error;
    char below[PATH_MAX];

    side->location = found;
    if (walrus_options_init(&side->options, &error) != WALRUS_OK)
        return cli_fail(command->copier.cli, &error, "correct or unset that environment variable");
    side->options.data_dir = command->to;
    side->options.instance_key = NULL;
    side->options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_INHERIT};
    side->options.create = true;
    if (client_is_url(command->to))
        return CLI_OK;
    enum walrus_code code = location_find(command->to, found, below, &error);
    if (code == WALRUS_OK && below[0] != '\0')
        return cli_error(command->copier.cli, CLI_USAGE, "'%s' is inside a log; write --to %s --into %s", command->to,
                         found->root, below);
    if (code == WALRUS_OK && (code = location_choose_way(found, &error)) == WALRUS_OK) {
        side->options.data_dir = found->data_dir;
        side->options.instance_key = found->key[0] != '\0' ? found->key : NULL;
        side->was_served = true;
    } else if (code == WALRUS_E_NOT_FOUND && error.system_errno == ENOENT) {
        *found = (struct location){0};
        code =
            mistaken_url_check(command->to, side->credential != NULL ? SUSPECT_TYPED_CREDENTIAL : SUSPECT_LOG, &error);
    }
    return code == WALRUS_OK ? CLI_OK : cli_fail_path(command->copier.cli, &error);
}

/* --credential is for whichever log is a server. */
static int find_logs(struct copy_command *command)
{
    struct copier *copier = &command->copier;
    struct side *source = &command->sides[SOURCE];
    struct side *target = &command->sides[TARGET];
    const bool is_sent = client_is_url(command->to);
    struct walrus_error error;
    int status = find_target(command);

    source->credential = remote_log_credential();
    target->credential = target->credential != NULL ? target->credential : source->credential;
    if (is_sent && source->credential != NULL)
        remote_log_set_credential(NULL);
    if (status == CLI_OK && cli_read_options(copier->cli, &source->options, &error) != WALRUS_OK)
        status = cli_fail_path(copier->cli, &error);
    if (status != CLI_OK)
        return status;
    source->options.create = false;
    source->location = cli_location();
    source->was_served = source->location->root[0] != '\0';
    copier->packs = client_is_url(target->options.data_dir);
    copier->keeps_owner = geteuid() == 0 && !copier->packs && !client_is_url(source->options.data_dir);
    if (copier->follows && (is_sent || source->credential != NULL) && remote_log_timeout() == NULL)
        remote_log_set_timeout(FOLLOW_TIMEOUT);

    const char *shown = is_sent ? strstr(command->to, "//") + 2 : command->to;
    (void)snprintf(copier->group, sizeof copier->group, "copy:%.150s%s%.90s", shown, copier->into[0] != '\0' ? ":" : "",
                   copier->into);
    for (char *slash = copier->group; (slash = strchr(slash, '/')) != NULL;)
        *slash = ':';
    return CLI_OK;
}

/* With --follow, a failure that can pass leaves the log closed, and is no error. */
static int open_side(struct copy_command *command, struct side *side)
{
    const struct cli *cli = command->copier.cli;
    struct walrus_error error;

    if (*side->log != NULL)
        return CLI_OK;
    if (side->credential != NULL)
        remote_log_set_credential(side->credential);
    enum walrus_code code = cli_connect_at(side->location, &side->options, side->was_served, side->log, &error);
    if (code == WALRUS_OK) {
        if (side->is_awaited)
            cli_note(cli, "reached the %s", side->noun);
        side->is_awaited = false;
        side->was_served = service_is_remote(*side->log);
        return CLI_OK;
    }
    const bool lasts =
        code == WALRUS_E_INVALID || code == WALRUS_E_VERSION ||
        (code == WALRUS_E_PERMISSION && error.system_errno != EUSERS) ||
        (code == WALRUS_E_NOT_FOUND && client_is_url(side->options.data_dir) && !side->location->root[0]);
    if (lasts || !command->copier.follows)
        return client_is_url(side->options.data_dir)
                   ? cli_fail_remote(cli, &error)
                   : cli_error(cli, cli_exit_code(code), "cannot open the %s: %s", side->noun, error.message);
    if (!side->is_awaited)
        cli_note(cli, "waiting for the %s: %s", side->noun, error.message);
    side->is_awaited = true;
    return CLI_OK;
}

static void unwatch(struct copy_command *command)
{
    if (command->watch != NULL)
        socket_watch_destroy(command->watch);
    command->watch = NULL;
}

static void close_logs(struct copy_command *command, bool keeps_served)
{
    for (struct route *route = command->copier.routes; route != NULL; route = route->hh.next)
        route_close(route);
    copy_lag_store(&command->copier);
    if (!keeps_served)
        unwatch(command);
    for (struct side *side = command->sides; side <= &command->sides[TARGET]; side++) {
        if (*side->log == NULL || (keeps_served && side->was_served))
            continue;
        if (side->was_served)
            (void)service_close(*side->log, NULL);
        else
            command->status = cli_close_log(command->copier.cli, *side->log, command->status);
        *side->log = NULL;
    }
    /* A log may come back without its last entries. */
    for (struct route *route = command->copier.routes; route != NULL && !keeps_served; route = route->hh.next) {
        route->has_place = false;
        route->is_due = true;
    }
    if (!keeps_served || command->copier.source == NULL)
        command->scans_ms = 0;
}

/* A revived mount answers a lookup, although the connection through it has ended. */
static bool is_reached(struct service *log)
{
    return !service_is_cut_off(log) && service_lookup(log, "", &(struct walrus_node){0}, NULL) == WALRUS_OK;
}

/* After a failure: true if it came from a log that has to be opened again. */
static bool has_lost_log(struct copy_command *command, const struct walrus_error *error)
{
    for (struct side *side = command->sides; side <= &command->sides[TARGET]; side++) {
        if (cli_stop_signal() != 0 || *side->log == NULL || is_reached(*side->log))
            continue;
        cli_note(command->copier.cli, "lost the %s: %s", side->noun, error->message);
        side->is_awaited = true;
        return true;
    }
    return cli_stop_signal() != 0;
}

/* ---- routes ---- */

/* A route that fails holds up no other. False if a log was lost. */
static bool note_failure(struct copy_command *command, struct route *route, const struct walrus_error *error)
{
    const uint32_t sum = crc32_sum(1, error->message, strlen(error->message));
    const int status = error->code == WALRUS_E_EXISTS ? CLI_DATA : cli_exit_code(error->code);

    route_close(route);
    route->has_place = false;
    route->is_due = command->copier.follows;
    if (!command->copier.follows && command->status == CLI_OK)
        command->status = status;
    if (has_lost_log(command, error))
        return false;
    route->resumes_ms = monotonic_ms() + RETRY_MS;
    if (route->told != sum)
        cli_error(command->copier.cli, status, "%s: %s", route->name, error->message);
    route->told = sum;
    return true;
}

static bool settle(struct copy_command *command, struct route *route)
{
    struct walrus_error error;

    return route_settle(route, &error) == WALRUS_OK || note_failure(command, route, &error);
}

/* A name that is in no listing stays while a rotation has left it free. */
static bool has_ended(const struct copier *copier, const struct route *route)
{
    const struct holder_list *holders = &copier->holders;

    return route->scan != copier->scan && !route->is_due &&
           (route->is_rotation || holders->count == 0 ||
            strncmp(holders->items[holders->count - 1].name, route->name, strlen(route->name)) != 0);
}

/* Visits the routes that are due. False if a log was lost. */
static bool run_round(struct copy_command *command, bool may_keep, bool *has_more)
{
    struct copier *copier = &command->copier;
    struct route *route = NULL;
    struct route *next = NULL;
    struct walrus_error error;

    HASH_ITER(hh, copier->routes, route, next)
    {
        if (!route->is_due || route->resumes_ms > monotonic_ms() || cli_stop_signal() != 0)
            continue;
        route->is_due = false;
        if (!route->is_rotation && route_visit(route, &error) != WALRUS_OK) {
            if (!note_failure(command, route, &error))
                return false;
            continue;
        }
        route->told = 0;
        *has_more |= route->is_behind;
        const bool ends = has_ended(copier, route);
        if (may_keep && !ends && !route->is_rotation && copier->open_count <= OPEN_ROUTES_MAX) {
            if (client_is_url(command->sides[SOURCE].options.data_dir))
                route_watch(route);
            continue;
        }
        if (!settle(command, route))
            return false;
        route_close(route);
        if (ends)
            copy_scan_remove(route);
    }
    return true;
}

/* ---- the two ways to run ---- */

static void copy_once(struct copy_command *command)
{
    struct copier *copier = &command->copier;
    struct walrus_error error;
    bool has_more = true;

    if ((command->status = open_side(command, &command->sides[SOURCE])) != CLI_OK)
        return;
    if (copy_scan(copier, &error) != WALRUS_OK)
        command->status = cli_fail(copier->cli, &error, NULL);
    else
        command->status = open_side(command, &command->sides[TARGET]);
    for (bool goes_on = command->status == CLI_OK; goes_on && has_more;) {
        has_more = false;
        goes_on = run_round(command, false, &has_more);
    }
    if (command->status == CLI_OK && copier->damaged_entries > 0)
        command->status = CLI_DATA;
    if (command->status == CLI_OK && copier->has_left_out)
        command->status = cli_exit_code(WALRUS_E_PERMISSION);
}

static void wake(void *copier)
{
    (void)eventfd_write(((struct copier *)copier)->wake_fd, 1);
}

static void take_changes(struct copy_command *command)
{
    struct log_changes taken;

    for (unsigned i = 0; i < LOG_CHANGE_WORDS; i++)
        atomic_init(&taken.words[i], atomic_exchange(&command->changes.words[i], 0));
    command->has_new_names |= log_changes_have(&taken, LOG_CHANGE_OF_NAMES);
    for (struct route *route = command->copier.routes; route != NULL; route = route->hh.next) {
        for (size_t i = 0; i < COPY_MARKS_MAX && route->change_bits[i] != 0; i++) {
            if (log_changes_have(&taken, route->change_bits[i]))
                route->is_due = true;
        }
    }
    if (command->watch != NULL && socket_watch_has_ended(command->watch)) {
        unwatch(command);
        command->scans_ms = 0;
    }
}

/* Finds the routes that are due. False if the source was lost, or the arguments cannot be listed. */
static bool look_at_source(struct copy_command *command)
{
    struct copier *copier = &command->copier;
    const struct side *source = &command->sides[SOURCE];
    const uint64_t now_ms = monotonic_ms();
    struct walrus_error error;

    take_changes(command);
    const bool is_time = now_ms >= command->scans_ms;
    if (command->scans_ms != 0 && (now_ms < command->rests_ms || !(is_time || command->has_new_names)))
        return true;
    if (command->watch == NULL && source->was_served && !source->location->through_mount &&
        !client_is_url(source->options.data_dir))
        (void)socket_watch_log(&source->options, &command->changes, wake, copier, &command->watch, &error);
    command->has_new_names = false;
    if (copy_scan(copier, &error) != WALRUS_OK) {
        if (!has_lost_log(command, &error) && error.code == WALRUS_E_PERMISSION)
            command->status = cli_fail(copier->cli, &error, NULL);
        return false;
    }
    if (command->watch == NULL)
        copy_scan_find_changes(copier);
    command->rests_ms = monotonic_ms() + SCAN_SHARE * (monotonic_ms() - now_ms);
    command->scans_ms = monotonic_ms() + (command->watch != NULL && !copier->has_undecided ? CHECK_MS : SCAN_MS);
    return true;
}

/*
 * A route is settled once the target has usually synced by itself. New entries go first, unless it has waited for long.
 * False if a log was lost.
 */
static bool settle_routes(struct copy_command *command)
{
    struct copier *copier = &command->copier;
    const uint64_t now_ms = monotonic_ms();
    bool is_woken = false;

    for (struct route *route = copier->routes; route != NULL; route = route->hh.next) {
        if (!route->is_unsettled)
            route->settled_ms = now_ms;
        if (route->from == NULL)
            continue;
        if (route->is_unsettled && now_ms >= route->settled_ms + (is_woken ? IDLE_MS : SETTLE_MS)) {
            if (!settle(command, route))
                return false;
            is_woken = poll(&(struct pollfd){copier->wake_fd, POLLIN}, 1, 0) > 0;
        }
        if (!route->is_unsettled && copier->open_count >= OPEN_ROUTES_MAX && now_ms >= route->used_ms + IDLE_MS)
            route_close(route);
    }
    return true;
}

/* False if a log was lost. */
static bool follow_for_a_round(struct copy_command *command, bool *has_more)
{
    struct copier *copier = &command->copier;
    const bool are_served = command->sides[SOURCE].was_served && command->sides[TARGET].was_served;

    if (copier->source != NULL && !look_at_source(command))
        return false;
    if (copier->source != NULL && monotonic_ms() >= command->commits_ms) {
        copy_lag_begin(copier);
        command->commits_ms = monotonic_ms() + SETTLE_MS;
    }
    if (copier->source == NULL || copier->target == NULL)
        return true;
    if (monotonic_ms() >= command->checks_ms) {
        copy_scan_check_some(copier);
        command->checks_ms = monotonic_ms() + CHECK_MS;
    }
    return run_round(command, are_served, has_more) && settle_routes(command);
}

static void follow(struct copy_command *command)
{
    struct copier *copier = &command->copier;
    struct side *source = &command->sides[SOURCE];
    struct side *target = &command->sides[TARGET];
    struct rlimit files;

    /* Through a mount, each handle is an open file. */
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    source->was_served |= client_is_url(source->options.data_dir);
    while (command->status == CLI_OK && cli_stop_signal() == 0) {
        const uint64_t began_ms = monotonic_ms();
        bool has_more = false;

        /* A served source shows the lag while we wait for the target. Any other must stay free for its writers. */
        if (!source->was_served && copier->target == NULL)
            source->was_served = service_open_served(&source->options, &copier->source, NULL) == WALRUS_OK;
        if (source->was_served || copier->target != NULL)
            command->status = open_side(command, source);
        const bool has_run = command->status == CLI_OK && follow_for_a_round(command, &has_more);
        if (has_run && copier->target == NULL && (command->status = open_side(command, target)) == CLI_OK &&
            copier->target != NULL)
            continue;
        if (!has_run || copier->source == NULL || copier->target == NULL || !source->was_served ||
            !target->was_served) {
            close_logs(command, has_run);
            (void)poll(NULL, 0, RECONNECT_MS);
        } else if (!has_more) {
            sleep_ms(ROUND_MS - MIN(ROUND_MS, monotonic_ms() - began_ms));
            if (poll(&(struct pollfd){copier->wake_fd, POLLIN}, 1, command->has_new_names ? ROUND_MS : SCAN_MS) > 0)
                (void)eventfd_read(copier->wake_fd, &(eventfd_t){0});
        }
    }
}

/* ---- the command ---- */

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct copy_command *command = state->input;

    if (key == 'f') {
        command->copier.follows = true;
    } else if (key == KEY_TO) {
        command->to = argument;
    } else if (key == KEY_TO_CREDENTIAL) {
        command->sides[TARGET].credential = argument;
    } else if (key == KEY_INTO) {
        for (size_t length = strlen(argument); length > 1 && argument[length - 1] == '/'; length--)
            argument[length - 1] = '\0';
        if (!walrus_name_is_valid(argument))
            argp_error(state, "--into needs the name of a directory in the target, such as web1");
        command->copier.into = argument;
    } else if (key == ARGP_KEY_END && (command->to == NULL || command->to[0] == '\0')) {
        argp_error(state, "missing --to LOG");
    } else {
        return ARGP_ERR_UNKNOWN;
    }
    return 0;
}

static int run(struct cli *cli, int argc, char **argv)
{
    static struct copy_command command = {
        .copier.into = "",
        .sides = {[SOURCE] = {"source", &command.copier.source}, [TARGET] = {"target", &command.copier.target}}};
    struct copier *copier = &command.copier;

    copier->cli = cli;
    cli_parse(cli, argc, argv, &command);
    cli->only_reads = true;
    int status = topic_choice_check_names(cli);
    if (status != CLI_OK || (status = find_logs(&command)) != CLI_OK)
        return status;
    if ((copier->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0)
        return cli_error(cli, CLI_IO, "cannot create an eventfd: %m");
    cli_catch_signals();
    (copier->follows ? follow : copy_once)(&command);
    close_logs(&command, false);
    if (cli->json)
        (void)out_json(&std_out, json_pack("{sIsI}", "copied", (json_int_t)copier->copied_entries, "missed",
                                           (json_int_t)copier->missed_entries + (json_int_t)copier->damaged_entries));
    while (copier->routes != NULL)
        copy_scan_remove(copier->routes);
    holder_list_free(&copier->holders);
    walrus_entries_free(&copier->entries);
    copy_load_free(&copier->loads[0]);
    copy_load_free(&copier->loads[1]);
    close(copier->wake_fd);
    return command.status;
}

static const struct argp_option options[] = {
    {"to", KEY_TO, "LOG", 0, "the log to copy to: anything that -D takes; a missing data directory is created", 0},
    {"into", KEY_INTO, "DIRECTORY", 0, "put the copies below this directory of that log", 0},
    {"follow", 'f', NULL, 0, "keep copying new entries and new topics, and wait whenever a log is down", 0},
    {"to-credential", KEY_TO_CREDENTIAL, "FILE", 0, "the credential for --to, if -D is a server that needs another", 0},
    {0},
};

const struct command cmd_copy = {
    .name = "copy",
    .summary = "copy topics to another log, exactly once",
    .parse = parse,
    .arguments = "TOPIC...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Appends each entry of each TOPIC to the topic of the same name in another log, once and in order, with its "
           "time, key and headers. A directory stands for all topics below it.\v"
           "Example: walrus copy --follow --to ./second logs\n"
           "To a server: walrus -D mnt copy --follow --to walrus://hub:8080 --credential web1.cred --into web1 logs\n"
           "The target remembers how far the copy has come, so the next run goes on there, also after a kill. All "
           "parts of a rotated log go to one topic. With --follow, the group copy:LOG:DIRECTORY of the source shows "
           "the lag.\n"
           "The exit code is 65 if a topic of the target has entries from elsewhere, if the source was restored, or if "
           "it has damaged entries. The other topics are still copied.\n"
           "--json prints one object at the end: copied and missed, which count entries.",
    .options = options,
    .run = run,
};
