#include "tools/copy/copy_loop.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/control/socket_watch.h"
#include "tools/cli/remote_log.h"
#include "tools/copy/copy_choice.h"
#include "tools/copy/copy_lag.h"
#include "tools/copy/copy_record.h"
#include "tools/copy/copy_route.h"
#include "tools/copy/copy_scan.h"
#include "tools/copy/file_route.h"
#include "tools/copy/file_scan.h"

#define SCAN_MS 250U
#define CHECK_MS 5000U /* also between two scans of a source that tells of its changes */
#define SCAN_SHARE 10U /* at most one part in so many of the time goes to scans */
#define SETTLE_MS 1000U
#define RETRY_MS 2000U        /* for a route */
#define UPSETS_MAX 8U         /* in a row, before a route fails */
#define RECONNECT_MS 500U     /* for a log; also the pause in which others can open a log that has no daemon */
#define ROUND_MS 5U           /* each round syncs the source, so a steady writer must not cause one for each entry */
#define IDLE_MS 5000U         /* after which a route may lose its handles to another one */
#define OPEN_ROUTES_MAX 1000U /* that keep their handles between visits */

constexpr uint64_t FILE_SCAN_MS = 2000; /* for file systems without events, such as NFS */
constexpr uint64_t NEWS_MS = 10'000;    /* between two signs of life, to either log */
constexpr size_t PARTY_MAX = 256;       /* plain logs that have their topics open at once in a single run */

/* ---- the logs ---- */

/* Once a daemon has served a log, the copy never opens it itself, which would keep the daemon from starting again. */
static void create_contact(const struct copier *copier, struct side *side)
{
    side->contact = contact_create(&(struct contact_config){
        .cli = copier->cli,
        .way = side->is_served ? CONTACT_ONLY_SERVED : CONTACT_STAYS_SERVED,
        .outlasts = copier->follows ? TROUBLES_OF_WAITING | TROUBLE_FULL_DISK : 0,
        .side = &side->where,
    });
}

static bool is_served(const struct side *side)
{
    return contact_needs_daemon(side->contact);
}

enum walrus_code copy_loop_find_target(struct copy_command *command, char below[PATH_MAX], struct walrus_error *error)
{
    struct location *found = &command->target_location;
    struct walrus_options *options = &command->sides[TARGET].where.options;
    enum walrus_code code = location_find(command->to, found, below, error);

    if (code == WALRUS_OK && below[0] == '\0' && (code = location_choose_way(found, error)) == WALRUS_OK) {
        options->data_dir = found->data_dir;
        options->instance_key = found->key[0] != '\0' ? found->key : nullptr;
    } else if (code != WALRUS_OK) {
        *found = (struct location){};
    }
    return code;
}

/* A directory for which the copy waits may have become a mount point since the start, as at boot. */
static void find_late_mount(struct copy_command *command, struct side *side)
{
    struct walrus_options options;
    struct walrus_error error;

    if (!contact_is_troubled(side->contact) || side->where.options.data_dir == side->where.location->data_dir ||
        client_is_url(side->where.options.data_dir))
        return;
    if (side == &command->sides[TARGET]) {
        (void)copy_loop_find_target(command, (char[PATH_MAX]){}, &error);
    } else if (cli_read_options(command->copier.cli, &options, &error) == WALRUS_OK) {
        side->where.options.data_dir = options.data_dir;
        side->where.options.instance_key = options.instance_key;
    }
}

/* With --follow, a failure that can pass leaves the log closed, and is no error. */
static int open_side(struct copy_command *command, struct side *side)
{
    const struct cli *cli = command->copier.cli;
    struct walrus_error error;

    if (side == &command->sides[SOURCE] && command->copier.has_files)
        return CLI_OK;
    if (*side->log == nullptr)
        find_late_mount(command, side);
    const enum walrus_code code = contact_try(side->contact, &error);
    *side->log = contact_log(side->contact);
    if (code == WALRUS_OK || contact_outlasts(side->contact, &error))
        return CLI_OK;
    if (client_is_url(side->where.options.data_dir))
        return cli_fail_remote(cli, &error);
    return cli_error(cli, cli_exit_code(code), "cannot open the %s: %s", side->where.noun, error.message);
}

static bool has_source(const struct copier *copier)
{
    return copier->has_files || copier->source != nullptr;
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
    service_topic_close(command->copier.record);
    command->copier.record = nullptr;
    if (!keeps_served)
        unwatch(command);
    for (struct side *side = command->sides; side <= &command->sides[TARGET]; side++) {
        if (keeps_served && is_served(side))
            continue;
        command->status = contact_release(side->contact, command->status);
        *side->log = NULL;
    }
    /* A log may come back without its last entries. */
    for (struct route *route = command->copier.routes; route != NULL && !keeps_served; route = route->hh.next) {
        route->has_place = false;
        route->is_due = true;
    }
    if (!keeps_served || !has_source(&command->copier))
        command->scans_ms = 0;
}

/* After a failure: true if it came from a log that has to be opened again. */
static bool has_lost_log(struct copy_command *command, const struct walrus_error *error)
{
    return cli_stop_signal() != 0 || contact_explains(command->sides[SOURCE].contact, error) ||
           contact_explains(command->sides[TARGET].contact, error) || cli_stop_signal() != 0;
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
    route->state = error->code == WALRUS_E_EXISTS ? COPIER_CONFLICT : COPIER_FAILS;
    if (route->told != sum)
        cli_error(command->copier.cli, status, "%s: %s", route->name, error->message);
    route->told = sum;
    return true;
}

/*
 * If the target is at another place than expected, a second copier or a power cut has moved it. The route is then due
 * again, and `upsets` is not zero. False if a log was lost.
 */
static bool settle(struct copy_command *command, struct route *route)
{
    struct walrus_error error;
    const enum walrus_code code = route_settle(route, &error);

    route->upsets = code == WALRUS_E_RANGE && route->upsets < UPSETS_MAX ? route->upsets + 1 : 0;
    if (route->upsets == 0)
        return code == WALRUS_OK || note_failure(command, route, &error);
    route_close(route);
    route->has_place = false;
    route->is_due = true;
    (void)eventfd_write(command->copier.wake_fd, 1);
    return true;
}

/* A name that is in no listing stays while a rotation has left it free. */
static bool has_ended(const struct copier *copier, const struct route *route)
{
    const struct feed_holders *holders = &copier->holders;

    return route->file == nullptr && route->scan != copier->scan && !route->is_due &&
           (route->is_rotation || holders->count == 0 ||
            strncmp(holders->items[holders->count - 1].name, route->name, strlen(route->name)) != 0);
}

static bool is_open(const struct route *route)
{
    return route->from != nullptr || route->to != nullptr;
}

/* Plain logs take each step together, so that one sync of the target serves many new topics, or the lines of many. */
struct party {
    struct member {
        struct route *route;
        bool closes;
        bool ends;
    } members[PARTY_MAX];
    size_t count;
};

/* False if a log was lost. */
static bool visit_member(struct copy_command *command, struct member *member, bool may_keep, bool *has_more)
{
    struct copier *copier = &command->copier;
    struct route *route = member->route;
    struct walrus_error error;

    route->is_due = false;
    if (!route->is_rotation && route_visit(route, &error) != WALRUS_OK)
        return note_failure(command, route, &error);
    route->told = 0;
    route->state = COPIER_RUNS;
    *has_more |= route->is_behind;
    member->ends = has_ended(copier, route);
    member->closes = !may_keep || member->ends || route->is_rotation || copier->open_count >= OPEN_ROUTES_MAX;
    if (member->closes) {
        copier->lacks_handles |= may_keep && is_open(route) && !member->ends;
        return true;
    }
    copier->open_count += is_open(route);
    if (copier->is_pulled)
        route_watch(route);
    return true;
}

/* False if a log was lost. */
static bool visit_party(struct copy_command *command, struct party *party, bool may_keep, bool *has_more)
{
    struct member *const end = party->members + party->count;

    for (const struct member *member = party->members; party->count > 1 && member < end; member++) {
        /* The visit meets the same failure, and tells it. */
        if (cli_stop_signal() != 0 || file_route_create(member->route, &(struct walrus_error){}) != WALRUS_OK)
            break;
    }
    for (struct member *member = party->members; member < end && cli_stop_signal() == 0; member++) {
        if (!visit_member(command, member, may_keep, has_more))
            return false;
    }
    for (const struct member *member = party->members; member < end; member++) {
        if (!member->closes)
            continue;
        if (!settle(command, member->route))
            return false;
        route_close(member->route);
        if (member->route->upsets > 0)
            *has_more = true;
        else if (member->ends)
            copy_scan_remove(member->route);
    }
    return true;
}

/* Visits the routes that are due. False if a log was lost. */
static bool run_round(struct copy_command *command, bool may_keep, bool *has_more)
{
    struct copier *copier = &command->copier;
    struct walrus_error error;

    if (copier->has_files && file_scan_plan(copier, &error) != WALRUS_OK) {
        if (!has_lost_log(command, &error) || !copier->follows)
            command->status = cli_fail(copier->cli, &error, nullptr);
        return false;
    }
    copier->open_count = 0;
    for (const struct route *route = copier->routes; route != nullptr; route = route->hh.next)
        copier->open_count += is_open(route);
    for (struct route *next = copier->routes; next != nullptr && cli_stop_signal() == 0;) {
        struct party party = {};

        for (; next != nullptr && party.count < (copier->has_files ? PARTY_MAX : 1); next = next->hh.next) {
            if (!next->is_due || next->resumes_ms > monotonic_ms())
                continue;
            party.members[party.count++].route = next;
            copier->open_count -= is_open(next);
        }
        if (!visit_party(command, &party, may_keep, has_more))
            return false;
    }
    *has_more |= copier->has_files && file_scan_has_more(copier);
    return true;
}

/* ---- the two ways to run ---- */

/* A single run into the top of a log is as a rule no source that reports regularly. False if the target was lost. */
static bool greet(struct copy_command *command)
{
    struct copier *copier = &command->copier;
    struct walrus_error error;

    if (monotonic_ms() < command->greets_ms)
        return true;
    if (((copier->has_files && !copy_record_read(copier, &error)) ||
         ((copier->follows || copier->into[0] != '\0') && !copy_record_greet(copier, &error))) &&
        has_lost_log(command, &error)) {
        command->status = copier->follows ? command->status : cli_exit_code(error.code);
        return false;
    }
    command->greets_ms = monotonic_ms() + NEWS_MS;
    return true;
}

/* A mistyped argument must not create one. */
static bool has_target(const struct copy_command *command)
{
    return is_served(&command->sides[TARGET]) || command->copier.packs || access(command->to, F_OK) == 0;
}

static void copy_once(struct copy_command *command)
{
    struct copier *copier = &command->copier;
    struct walrus_error error;
    bool has_more = true;

    if ((command->status = open_side(command, &command->sides[SOURCE])) != CLI_OK)
        return;
    if (copy_scan(copier, &error) != WALRUS_OK)
        command->status = cli_fail(copier->cli, &error, NULL);
    else if (!copier->has_files || copier->has_found || !copier->has_missing || has_target(command))
        command->status = open_side(command, &command->sides[TARGET]);
    bool goes_on = copier->target != nullptr && greet(command);
    while (goes_on && has_more) {
        has_more = false;
        goes_on = run_round(command, false, &has_more);
    }
    if (goes_on && copier->archive_ns != 0 && copy_scan(copier, &error) == WALRUS_OK)
        copy_choice_remember(copier);
    if (command->status == CLI_OK && (copier->damaged_entries + copier->missed_entries > 0 || copier->has_lost))
        command->status = CLI_DATA;
    if (command->status == CLI_OK && copier->has_left_out)
        command->status = cli_exit_code(WALRUS_E_PERMISSION);
    if (command->status == CLI_OK && copier->has_missing)
        command->status = CLI_NO_INPUT;
}

static void wake(void *copier)
{
    (void)eventfd_write(((struct copier *)copier)->wake_fd, 1);
}

static void take_changes(struct copy_command *command)
{
    struct log_changes taken;

    command->has_new_names |= command->copier.has_files && file_scan_is_due(&command->copier);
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
    if (command->watch == NULL && is_served(source) && !source->where.location->through_mount && !copier->is_pulled &&
        !copier->has_files)
        (void)socket_watch_log(&source->where.options, &command->changes, wake, copier, &command->watch, &error);
    command->has_new_names = false;
    if (copy_scan(copier, &error) != WALRUS_OK) {
        if (!has_lost_log(command, &error) && (error.code == WALRUS_E_PERMISSION || copier->has_files))
            command->status = cli_fail(copier->cli, &error, NULL);
        return false;
    }
    if (command->watch == NULL && !copier->has_files)
        copy_scan_find_changes(copier);
    if (copier->target != nullptr)
        copy_choice_remember(copier);
    /* One slow scan may only mean that the process was stopped meanwhile, or that a disk has stalled. */
    const uint64_t took_ms = monotonic_ms() - now_ms;
    command->rests_ms = monotonic_ms() + SCAN_SHARE * MIN(took_ms, command->scan_took_ms);
    command->scan_took_ms = took_ms;
    command->scans_ms = monotonic_ms() + (command->watch != NULL   ? CHECK_MS
                                          : copier->notify_fd >= 0 ? FILE_SCAN_MS
                                                                   : SCAN_MS);
    return true;
}

static bool wait_for_news(const struct copier *copier, int timeout_ms)
{
    return poll((struct pollfd[]){{copier->wake_fd, POLLIN}, {copier->notify_fd, POLLIN}}, 2, timeout_ms) > 0;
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
        if (!is_open(route))
            continue;
        if (route->is_unsettled && now_ms >= route->settled_ms + (is_woken ? IDLE_MS : SETTLE_MS)) {
            if (!settle(command, route))
                return false;
            is_woken = wait_for_news(copier, 0);
        }
        if (!route->is_unsettled && copier->open_count >= OPEN_ROUTES_MAX && copier->lacks_handles &&
            now_ms >= route->used_ms + IDLE_MS)
            route_close(route);
    }
    return true;
}

/* False if a log was lost. */
static bool follow_for_a_round(struct copy_command *command, bool *has_more)
{
    struct copier *copier = &command->copier;
    const bool are_served = is_served(&command->sides[SOURCE]) && is_served(&command->sides[TARGET]);

    if (has_source(copier) && !look_at_source(command))
        return false;
    if (copier->source != NULL && monotonic_ms() >= command->commits_ms) {
        const bool renews = monotonic_ms() >= command->renews_ms;

        copy_lag_begin(copier);
        copy_lag_show(copier, contact_is_troubled(command->sides[TARGET].contact) ? COPIER_UNREACHABLE : COPIER_RUNS,
                      renews);
        command->renews_ms = renews ? monotonic_ms() + NEWS_MS : command->renews_ms;
        command->commits_ms = monotonic_ms() + SETTLE_MS;
    }
    if (!has_source(copier) || copier->target == NULL)
        return true;
    /* The connection notices an outage by itself, so even an idle copy can say so at once. */
    if (remote_log_has_outage())
        command->greets_ms = 0;
    if (!greet(command))
        return false;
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
    while (command->status == CLI_OK && cli_stop_signal() == 0) {
        const uint64_t began_ms = monotonic_ms();
        bool has_more = false;

        /* A served source shows the lag while we wait for the target. Any other must stay free for its writers. */
        if (!is_served(source) && copier->target == NULL)
            contact_try_served(source->contact);
        if (is_served(source) || copier->target != NULL)
            command->status = open_side(command, source);
        const bool has_run = command->status == CLI_OK && follow_for_a_round(command, &has_more);
        if (has_run && copier->target == NULL && (command->status = open_side(command, target)) == CLI_OK &&
            copier->target != NULL)
            continue;
        if (!has_run || !has_source(copier) || copier->target == NULL || !is_served(source) || !is_served(target)) {
            close_logs(command, has_run);
            (void)poll(NULL, 0, RECONNECT_MS);
        } else if (!has_more) {
            const uint64_t took_ms = monotonic_ms() - began_ms;

            sleep_ms(ROUND_MS - MIN(ROUND_MS, took_ms));
            if (wait_for_news(copier, command->has_new_names ? ROUND_MS : SCAN_MS))
                (void)eventfd_read(copier->wake_fd, &(eventfd_t){0});
        }
    }
    copy_lag_show(copier, COPIER_STOPPED, false);
}

void copy_loop_run(struct copy_command *command)
{
    create_contact(&command->copier, &command->sides[SOURCE]);
    create_contact(&command->copier, &command->sides[TARGET]);
    command->copier.feed = feed_create(&(struct feed_config){.cli = command->copier.cli,
                                                             .contact = command->sides[SOURCE].contact,
                                                             .reading = FEED_BY_VISIT,
                                                             .is_quiet = true});
    (command->copier.follows ? follow : copy_once)(command);
    close_logs(command, false);
    feed_destroy(command->copier.feed);
    command->status = contact_destroy(command->sides[SOURCE].contact, command->status);
    command->status = contact_destroy(command->sides[TARGET].contact, command->status);
}
