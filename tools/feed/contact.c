#include "tools/feed/contact.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/outage.h"
#include "tools/cli/location.h"
#include "tools/cli/log_notes.h"
#include "tools/cli/output.h"
#include "tools/cli/remote_log.h"
#include "tools/feed/log_stamp.h"

constexpr uint64_t MILLISECOND_NS = 1'000'000;
constexpr uint64_t READER_POLL_MS = 100; /* between two attempts to open the log */
constexpr uint64_t WRITER_POLL_MS = 200;
constexpr uint64_t CROWD_POLL_MS = 5000;  /* thousands of workers may be asking */
constexpr uint64_t REST_PER_WORK = 4;     /* a reader leaves a log without a daemon to others for most of the time */
constexpr uint64_t REST_MS_MAX = 120'000; /* a pager can hold a reader up for hours */
constexpr uint64_t TROUBLE_GAP_NS = 30'000 * MILLISECOND_NS; /* failures that are closer belong to one trouble */

enum contact_state : uint8_t {
    STATE_NEW,      /* nobody has tried to open the log */
    STATE_AWAITING, /* the log has never been open */
    STATE_ALONE,    /* it is open in this process */
    STATE_SERVED,   /* it is open through a daemon, which may have ended */
    STATE_RELEASED, /* it is closed, and was open in this process */
    STATE_DETACHED, /* it is closed, and was open through a daemon */
};

struct contact {
    struct contact_config config;
    enum contact_state state;
    struct service *log;
    struct topic_sleep sleep;
    uint64_t opened_ns;
    uint64_t rest_ms; /* before the next open */
    uint64_t stamp;   /* of the log's files at the close; 0: unknown */

    enum trouble trouble; /* of the last failure that was outlasted */
    uint64_t troubled_ns;
    unsigned told;           /* the troubles that the user has heard of */
    struct walrus_error cut; /* what has ended the last connection; its code is WALRUS_OK once there is a new one */
};

static void set_state(struct contact *contact, enum contact_state state)
{
    static constexpr unsigned OPEN = 1 << STATE_ALONE | 1 << STATE_SERVED;
    static constexpr unsigned may_follow[] = {
        [STATE_NEW] = OPEN | 1 << STATE_AWAITING, [STATE_AWAITING] = OPEN, [STATE_ALONE] = 1 << STATE_RELEASED,
        [STATE_SERVED] = 1 << STATE_DETACHED,     [STATE_RELEASED] = OPEN, [STATE_DETACHED] = OPEN,
    };

    INVARIANT((may_follow[contact->state] & 1U << state) != 0);
    INVARIANT((contact->log != nullptr) == ((OPEN & 1U << state) != 0));
    contact->state = state;
}

struct contact *contact_create(const struct contact_config *config)
{
    struct contact *contact = calloc(1, sizeof *contact);

    if (contact == nullptr)
        exit(cli_error(config->cli, CLI_UNAVAILABLE, "out of memory"));
    contact->config = *config;
    contact->sleep.wake_fd = -1;
    return contact;
}

int contact_destroy(struct contact *contact, int status)
{
    if (contact == nullptr)
        return status;
    contact->config.outlasts = 0;
    status = contact_release(contact, status);
    free(contact);
    return status;
}

struct service *contact_log(const struct contact *contact)
{
    return contact->log;
}

bool contact_is_served(const struct contact *contact)
{
    return contact->state == STATE_SERVED && !service_is_cut_off(contact->log);
}

bool contact_has_lost_daemon(const struct contact *contact)
{
    return contact->state == STATE_SERVED && service_is_cut_off(contact->log);
}

bool contact_was_served(const struct contact *contact)
{
    return contact->state == STATE_SERVED || contact->state == STATE_DETACHED;
}

struct topic_sleep *contact_sleep(struct contact *contact)
{
    return &contact->sleep;
}

/* ---- where the log is ---- */

static enum walrus_code read_options(const struct contact *contact, struct walrus_options *options,
                                     struct walrus_error *error)
{
    if (contact->config.side != nullptr) {
        *options = contact->config.side->options;
        return WALRUS_OK;
    }
    const enum walrus_code code = cli_read_options(contact->config.cli, options, error);
    options->create = false;
    if (contact->state != STATE_NEW)
        options->lock_wait_ms = 0;
    return code;
}

static const struct location *location_of(const struct contact *contact)
{
    return contact->config.side != nullptr ? contact->config.side->location : cli_location();
}

static bool is_on_network(const struct contact *contact)
{
    const struct contact_side *side = contact->config.side;

    return side != nullptr ? client_is_url(side->options.data_dir) : cli_log_is_on_network(contact->config.cli);
}

bool contact_needs_daemon(const struct contact *contact)
{
    return contact->config.way == CONTACT_ONLY_SERVED ||
           (contact->config.way != CONTACT_SHARES && contact_was_served(contact));
}

static uint64_t read_stamp(const struct contact *contact)
{
    struct walrus_options options;

    return read_options(contact, &options, &(struct walrus_error){}) == WALRUS_OK ? log_stamp(&options) : 0;
}

bool contact_is_unchanged(const struct contact *contact)
{
    return contact->state == STATE_RELEASED && contact->stamp != 0 && read_stamp(contact) == contact->stamp;
}

/* ---- failures ---- */

/* A limit such as topic_bytes_max has EDQUOT too, but it names a sequence and no segment. */
static bool is_disk_full(const struct walrus_error *error)
{
    const bool is_limit_of_log = error->segment == WALRUS_NOWHERE && error->sequence != WALRUS_NOWHERE;

    return error->code == WALRUS_E_NO_SPACE &&
           (error->system_errno == ENOSPC || (error->system_errno == EDQUOT && !is_limit_of_log));
}

static enum trouble trouble_of_call(const struct contact *contact, const struct walrus_error *error)
{
    if (service_is_cut_off(contact->log))
        return TROUBLE_CUT;
    if (error->code == WALRUS_E_NO_MEMORY && error->system_errno == EMFILE && contact->state == STATE_SERVED)
        return TROUBLE_CROWD;
    if (is_disk_full(error))
        return TROUBLE_FULL_DISK;
    return error_is_outage(error) ? TROUBLE_OUTAGE : TROUBLE_NONE;
}

/* Until it is mounted, a log's directory is missing, read-only, immutable, or has a file that keeps programs out. */
static bool may_be_unmounted(const struct contact *contact, const struct walrus_error *error)
{
    return error->code == WALRUS_E_NOT_FOUND || error->code == WALRUS_E_IO || error->code == WALRUS_E_NOT_EMPTY ||
           error->system_errno == EPERM ||
           (error->code == WALRUS_E_READ_ONLY && !location_of(contact)->is_read_only_view);
}

static enum trouble trouble_of_open(const struct contact *contact, const struct walrus_error *error)
{
    const int number = error->system_errno;
    const bool is_mounted = location_of(contact)->through_mount;
    const bool is_far = is_on_network(contact) && !is_mounted;
    const bool asks_daemon = contact_needs_daemon(contact) || is_mounted || is_far;

    if (error->code == WALRUS_E_BUSY)
        return TROUBLE_LOCK;
    if (error_is_outage(error))
        return TROUBLE_OUTAGE;
    if (number == EUSERS || (error->code == WALRUS_E_NO_MEMORY && (asks_daemon || number == EMFILE)))
        return TROUBLE_CROWD;
    if (number == ECONNRESET || number == EPIPE || number == ECONNABORTED)
        return TROUBLE_CUT;
    /* On the network, only the file of a credential can be missing. */
    if (asks_daemon && (error->code == WALRUS_E_IO || (error->code == WALRUS_E_NOT_FOUND && !is_far)))
        return TROUBLE_ABSENCE;
    if (number == ENOTCONN || (contact->config.side != nullptr && !is_far && may_be_unmounted(contact, error)))
        return TROUBLE_ABSENCE;
    return is_disk_full(error) ? TROUBLE_FULL_DISK : TROUBLE_NONE;
}

enum trouble contact_trouble_of(const struct contact *contact, const struct walrus_error *error)
{
    return contact->log != nullptr ? trouble_of_call(contact, error) : trouble_of_open(contact, error);
}

/* After a crash, the keeper holds the log's lock until a new daemon serves it. After an unmount, nobody does. */
static bool is_unmounted(const struct contact *contact)
{
    struct walrus_options options;

    return read_options(contact, &options, &(struct walrus_error){}) != WALRUS_OK || !log_is_held(&options);
}

static bool passes(const struct contact *contact, enum trouble trouble, const struct walrus_error *error)
{
    const enum contact_way way = contact->config.way;
    const bool has_lost_daemon = contact->state == STATE_DETACHED && (trouble & (TROUBLE_CUT | TROUBLE_ABSENCE)) != 0;
    /* --remote-timeout asks for an end, unless the command line also says that the command must wait. */
    const bool has_time_limit = remote_log_timeout() != nullptr && is_on_network(contact) &&
                                way != CONTACT_ONLY_SERVED && contact->config.side == nullptr;

    if ((contact->config.outlasts & trouble) == 0)
        return false;
    if (has_time_limit && (error->code == WALRUS_E_TIMED_OUT || trouble == TROUBLE_ABSENCE))
        return false;
    return way != CONTACT_STAYS_MOUNTED || !has_lost_daemon || !is_unmounted(contact);
}

static const char *name_awaited(enum trouble trouble, const struct walrus_error *error)
{
    switch (trouble) {
    case TROUBLE_OUTAGE:
        return error->code == WALRUS_E_TIMED_OUT ? " for a majority" : "";
    case TROUBLE_FULL_DISK:
        return " for space";
    case TROUBLE_CROWD:
        return "";
    default:
        return " for a daemon";
    }
}

static bool begin_note(const struct contact *contact)
{
    if (contact->config.is_silent || cli_stop_signal() != 0)
        return false;
    if (contact->config.before_note != nullptr)
        contact->config.before_note(contact->config.context);
    return true;
}

static void tell(struct contact *contact, enum trouble trouble, const struct walrus_error *error)
{
    const struct contact_side *side = contact->config.side;
    /* Commands take turns at a log without a daemon, and after a cut the next open usually succeeds. */
    const bool is_routine = side == nullptr && (trouble == TROUBLE_LOCK || trouble == TROUBLE_CUT);

    if (is_routine || (contact->told & trouble) != 0)
        return;
    const bool is_news = side == nullptr || contact->told == 0;
    contact->told |= trouble;
    if (!is_news || !begin_note(contact))
        return;
    if (side != nullptr)
        cli_note(contact->config.cli, "waiting for the %s: %s", side->noun, error->message);
    else
        cli_note(contact->config.cli, "%s; waiting%s", error->message, name_awaited(trouble, error));
}

bool contact_outlasts(struct contact *contact, const struct walrus_error *error)
{
    const enum trouble trouble = contact_trouble_of(contact, error);
    const uint64_t now_ns = monotonic_ns();

    if (!passes(contact, trouble, error))
        return false;
    if (trouble == TROUBLE_CUT && contact->log != nullptr && contact->cut.code == WALRUS_OK)
        contact->cut = *error;
    if (contact->log != nullptr && contact->trouble != TROUBLE_NONE && now_ns - contact->troubled_ns >= TROUBLE_GAP_NS)
        contact->told = 0;
    contact->trouble = trouble;
    contact->troubled_ns = now_ns;
    tell(contact, trouble, error);
    return true;
}

bool contact_is_in_doubt(const struct contact *contact, const struct walrus_error *error)
{
    return service_is_cut_off(contact->log) && !service_lost_request(contact->log, error);
}

void contact_set_outlasts(struct contact *contact, unsigned troubles)
{
    contact->config.outlasts = troubles;
}

void contact_note_success(struct contact *contact, unsigned troubles)
{
    contact->told &= ~troubles;
    if ((contact->trouble & troubles) != 0)
        contact->trouble = TROUBLE_NONE;
}

bool contact_is_troubled(const struct contact *contact)
{
    return contact->told != 0;
}

bool contact_explains(struct contact *contact, const struct walrus_error *error)
{
    /* A revived mount answers a lookup, although the connection through it has ended. */
    if (contact->log == nullptr || (!service_is_cut_off(contact->log) &&
                                    service_lookup(contact->log, "", &(struct walrus_node){}, nullptr) == WALRUS_OK))
        return false;
    contact->told |= TROUBLE_CUT;
    if (begin_note(contact))
        cli_note(contact->config.cli, "lost the %s: %s", contact->config.side->noun, error->message);
    return true;
}

/* ---- opening and closing ---- */

static void note_opened(struct contact *contact)
{
    const struct contact_side *side = contact->config.side;
    const bool was_away = (contact->told & (TROUBLE_ABSENCE | TROUBLE_CUT)) != 0 && contact->state == STATE_DETACHED;
    const bool was_cut = contact->cut.code != WALRUS_OK && contact->config.way != CONTACT_SHARES;

    set_state(contact, service_is_remote(contact->log) ? STATE_SERVED : STATE_ALONE);
    contact->opened_ns = monotonic_ns();
    contact->cut.code = WALRUS_OK;
    if (side != nullptr && contact->told != 0 && begin_note(contact))
        cli_note(contact->config.cli, "reached the %s", side->noun);
    else if ((was_away || was_cut) && begin_note(contact))
        cli_note(contact->config.cli, "connected again");
    contact_note_success(contact, side != nullptr ? ~0U : TROUBLE_LOCK | TROUBLE_CUT | TROUBLE_ABSENCE);
}

enum walrus_code contact_try(struct contact *contact, struct walrus_error *error)
{
    const struct contact_side *side = contact->config.side;
    struct walrus_options options;

    if (contact->log != nullptr)
        return WALRUS_OK;
    if (side != nullptr && side->credential != nullptr)
        remote_log_set_credential(side->credential);
    enum walrus_code code = read_options(contact, &options, error);
    if (code == WALRUS_OK)
        code = cli_connect_at(location_of(contact), &options, contact_needs_daemon(contact), &contact->log, error);
    if (code == WALRUS_OK)
        note_opened(contact);
    else if (contact->state == STATE_NEW)
        set_state(contact, STATE_AWAITING);
    return code;
}

void contact_try_served(struct contact *contact)
{
    if (contact->log == nullptr &&
        service_open_served(&contact->config.side->options, &contact->log, nullptr) == WALRUS_OK)
        note_opened(contact);
}

/* Returns as cli_try_log() does. */
static int attempt(struct contact *contact, struct walrus_error *error)
{
    if (contact->config.open_log == nullptr)
        return contact_try(contact, error) == WALRUS_OK ? CLI_OK : CLI_UNREACHED;
    const int status = contact->config.open_log(contact->config.context, &contact->log, error);
    if (contact->log != nullptr)
        note_opened(contact);
    return status;
}

/* Prints why an attempt has failed for good. */
static int fail_attempt(const struct contact *contact, const struct walrus_error *error)
{
    const struct cli *cli = contact->config.cli;
    const enum trouble trouble = contact_trouble_of(contact, error);

    if (contact->cut.code != WALRUS_OK && contact_needs_daemon(contact) &&
        (trouble & (TROUBLE_CUT | TROUBLE_ABSENCE)) != 0)
        return cli_fail(cli, &contact->cut, nullptr);
    if (contact->config.way == CONTACT_ONLY_SERVED && trouble == TROUBLE_ABSENCE && error->code == WALRUS_E_NOT_FOUND)
        return cli_error(cli, CLI_UNAVAILABLE,
                         "--served needs a daemon, but none serves the log; mount it, or add --follow to wait");
    if (contact_needs_daemon(contact) && trouble == TROUBLE_ABSENCE)
        return cli_error(cli, CLI_UNAVAILABLE, "%s", error->message);
    return cli_fail_open(cli, contact->config.open_log != nullptr, error);
}

int contact_open(struct contact *contact)
{
    struct walrus_error error = {};

    INVARIANT(contact->state == STATE_NEW && contact->config.side == nullptr);
    if (contact->config.open_log != nullptr || contact_needs_daemon(contact)) {
        const int status = attempt(contact, &error);

        return status == CLI_UNREACHED ? fail_attempt(contact, &error) : status;
    }
    const int status = cli_open_log(contact->config.cli, false, &contact->log);
    if (status == CLI_OK)
        note_opened(contact);
    return status;
}

void contact_end_own_opens(struct contact *contact)
{
    contact->config.open_log = nullptr;
}

int contact_release(struct contact *contact, int status)
{
    const struct contact_config *config = &contact->config;
    const bool is_alone = contact->state == STATE_ALONE;

    if (contact->log == nullptr)
        return status;
    topic_sleep_unwatch_all(&contact->sleep);
    if (config->close_handles != nullptr)
        config->close_handles(config->context);
    const bool awaits_writers = is_alone && (config->outlasts & TROUBLE_LOCK) != 0;
    contact->stamp = awaits_writers ? read_stamp(contact) : 0; /* before anybody else can write */
    if (!is_alone) /* the daemon has all that was done, so a failure here loses nothing */
        (void)service_close(contact->log, nullptr);
    else if (status >= 0)
        status = cli_close_log(config->cli, contact->log, status);
    else
        status = cli_close_log(config->cli, contact->log, CLI_OK) ?: status;
    contact->log = nullptr;
    set_state(contact, is_alone ? STATE_RELEASED : STATE_DETACHED);
    const uint64_t held_ms = (monotonic_ns() - contact->opened_ns) / MILLISECOND_NS;
    contact->rest_ms = is_alone && config->cli->only_reads ? MIN(held_ms * REST_PER_WORK, REST_MS_MAX) : 0;
    return status;
}

int contact_rest(struct contact *contact, int status)
{
    return contact_is_served(contact) ? status : contact_release(contact, status);
}

static bool has_come(uint64_t time_ns)
{
    return time_ns != 0 && monotonic_ns() >= time_ns;
}

/* False if the command must stop. */
static bool pause_once(struct contact *contact, struct contact_times times)
{
    const uint64_t now_ns = monotonic_ns();
    uint64_t ms = contact->config.cli->only_reads ? READER_POLL_MS : WRITER_POLL_MS;

    ms = contact->trouble == TROUBLE_CROWD ? CROWD_POLL_MS : ms + contact->rest_ms;
    contact->rest_ms = 0;
    if (times.until_ns != 0)
        ms = MIN(ms, (times.until_ns - MIN(now_ns, times.until_ns)) / MILLISECOND_NS + 1);
    /* A command with its own way to open the log also has its own rules for signals. */
    if (contact->config.open_log != nullptr)
        sleep_ms(ms);
    return contact->config.open_log != nullptr || out_idle(&std_out, (int)ms);
}

int contact_regain(struct contact *contact, struct contact_times times)
{
    struct walrus_error error = {};
    int status = contact_release(contact, CLI_OK);

    for (bool pauses = !times.is_urgent; status == CLI_OK && contact->log == nullptr; pauses = true) {
        if (pauses && !pause_once(contact, times))
            break;
        if (contact->config.while_waiting != nullptr)
            contact->config.while_waiting(contact->config.context);
        if (pauses && has_come(times.until_ns))
            return CLI_TIMEOUT;
        if (!times.is_urgent && !has_come(times.due_ns) && contact_is_unchanged(contact))
            continue;
        status = attempt(contact, &error);
        if (status == CLI_UNREACHED)
            status = contact_outlasts(contact, &error) ? CLI_OK : fail_attempt(contact, &error);
    }
    return status;
}
