/* walrus tail - the last entries of a topic, and with -f what comes after them; consumes nothing. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cmd/commands.h"
#include "tools/report/look.h"
#include "tools/report/replay.h"
#include "tools/cli/shared_options.h"

#define SERVED_POLL_MS 50
#define ALONE_POLL_MS 500
#define ALONE_SHARE 4

/* How far the topic, or one partition, has been printed. It outlives the handles. */
struct tail_place {
    bool was_there; /* at the first look, so -n applies to it */
    bool begun; /* what is next is known: the topic's id, and the sequence */
    uint64_t topic_id;
    uint64_t sequence;
    struct topic_history history;
};

struct tail {
    struct cli *cli;
    const char *topic_name;
    struct printing printing;
    bool from_start; /* -n +N: the count is the number of the first entry to print, from 1 */
    bool follow;

    struct look look;
    struct topic_set set;
    bool has_looked; /* a partition that appears later is printed from its start */
    bool is_deleted;
    struct replay replay;
    struct tail_place places[PARTITIONS_MAX];
};

/* `argument` is the first one. More arguments are an error in any case. */
static void refuse_format_after_f(const char *argument, struct argp_state *state)
{
    if (state->next < state->argc && (strchr(argument, '%') != NULL || strchr(state->argv[state->next], '%') != NULL))
        argp_error(state, "too many arguments: -f means --follow here; give a format with --format");
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct tail *tail = state->input;

    if (key == ARGP_KEY_ARG && tail->follow)
        refuse_format_after_f(argument, state);
    if (key == 'n')
        tail->from_start = argument[strspn(argument, " \t")] == '+';
    if (key != 'f')
        return printing_parse(key, argument, state, &tail->printing);
    tail->follow = true;
    return 0;
}

/* A daemon that ends is what the next look misses. */
static int fail(struct tail *tail, const struct walrus_error *error)
{
    tail->replay.follows = tail->follow ? tail->look.log : NULL;
    return replay_outlasts(&tail->replay, error) ? CLI_OK : cli_fail(tail->cli, error, NULL);
}

static int show(struct tail *tail, const struct topic_part *part, uint64_t *sequence,
                const struct walrus_topic_info *info)
{
    tail->replay.position = (struct walrus_position){.sequence = *sequence};
    tail->replay.topic = part->topic;
    tail->replay.follows = tail->follow ? tail->look.log : NULL;
    tail->replay.printer = topic_part_printer(part, tail->cli, tail->printing.format, info->settings.framing);
    int status = replay_print(&tail->replay, info->next_sequence, UINT64_MAX);
    *sequence = tail->replay.position.sequence;
    out_flush(&std_out);
    return status;
}

static uint64_t first_to_print(const struct tail *tail, const struct walrus_topic_info *info)
{
    uint64_t entries = info->next_sequence - info->first_sequence;
    uint64_t count = tail->printing.count;

    if (tail->from_start)
        return info->first_sequence + MIN(count > 0 ? count - 1 : 0, entries);
    return info->next_sequence - MIN(count, entries);
}

static int begin_place(struct tail *tail, const struct topic_part *part, const struct walrus_topic_info *info)
{
    struct tail_place *place = &tail->places[part->index];

    if (place->begun) {
        cli_note(tail->cli, "topic '%s' was deleted and created again; continuing at its first entry",
                 tail->topic_name);
        place->sequence = info->first_sequence;
    } else {
        int refusal = replay_check_empty(tail->cli, part->topic, info);
        if (refusal != CLI_OK)
            return refusal;
        place->sequence = place->was_there ? first_to_print(tail, info) : info->first_sequence;
    }
    place->begun = true;
    place->topic_id = info->id;
    topic_history_begin(&place->history, info);
    return CLI_OK;
}

static enum walrus_code find_end(struct tail *tail, const struct topic_part *part, struct walrus_topic_info *info,
                                 struct walrus_error *error)
{
    struct tail_place *place = &tail->places[part->index];

    for (;;) {
        const struct walrus_position at = {.sequence = place->sequence};
        enum walrus_code code = topic_history_info(&place->history, part->topic, at, info, READ_FRESH, error);
        if (code == WALRUS_OK)
            return code;
        code = replay_go_back(tail->cli, &place->history, part->topic, &place->sequence, code, error);
        if (code != WALRUS_OK)
            return code;
    }
}

/* One look at the open topic or partition: what was appended since the last one. */
static int look_at(struct tail *tail, const struct topic_part *part)
{
    struct tail_place *place = &tail->places[part->index];
    const struct topic_mark mark = topic_history_mark(&place->history);
    struct walrus_topic_info info;
    struct walrus_error error = {0};

    /* Only the info has the id for every kind of handle. */
    if (service_topic_info(part->topic, &info, &error) != WALRUS_OK)
        return fail(tail, &error);
    bool is_new = !place->begun || info.id != place->topic_id;
    bool has_changed = info.next_sequence != mark.sequence || info.appended_ns != mark.time_ns;
    if (!is_new && has_changed && find_end(tail, part, &info, &error) != WALRUS_OK)
        return fail(tail, &error);
    int status = is_new ? begin_place(tail, part, &info) : CLI_OK;
    if (status != CLI_OK)
        return status;
    status = show(tail, part, &place->sequence, &info);
    tail->is_deleted |= info.deleted;
    return status;
}

static int look(struct tail *tail)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    if (topic_set_refresh(&tail->set, &error) != WALRUS_OK)
        return fail(tail, &error);
    for (uint32_t i = 0; status == CLI_OK && i < tail->set.found.count; i++) {
        if (topic_set_read(&tail->set, i, &error) != WALRUS_OK)
            return fail(tail, &error);
        struct topic_part part = topic_set_part(&tail->set, i);
        tail->places[i].was_there |= !tail->has_looked && part.topic != NULL;
        if (part.topic != NULL)
            status = look_at(tail, &part);
    }
    tail->has_looked = true;
    if (status == CLI_OK && tail->follow && tail->is_deleted)
        return cli_error(tail->cli, CLI_NO_INPUT, "topic '%s' was deleted", tail->topic_name);
    return status;
}

/* Lets go of the topic, and of the log. */
static int let_go(struct tail *tail, int status)
{
    struct walrus_error error = {0};

    topic_set_close(&tail->set);
    if (look_end(&tail->look, &error) != WALRUS_OK && status == CLI_OK)
        status = cli_fail(tail->cli, &error, NULL);
    return status;
}

/* After a failure that a follower outlasts, the set is empty. */
static int open_topics(struct tail *tail)
{
    struct walrus_error error = {0};

    for (struct tail_place *place = tail->places; place < tail->places + PARTITIONS_MAX; place++)
        topic_history_doubt(&place->history);
    if (topic_set_open(&tail->set, tail->look.log, tail->topic_name, 0, NULL, &error) == WALRUS_OK)
        return CLI_OK;
    topic_set_close(&tail->set);
    return fail(tail, &error);
}

/* Opens log and topic again. Where somebody else has the log for the moment, or nothing has changed, there is no topic.
 */
static int open_again(struct tail *tail)
{
    struct walrus_error error = {0};

    if (look_is_same(&tail->look))
        return CLI_OK;
    if (look_begin(&tail->look, false, &error) != WALRUS_OK)
        return error.code == WALRUS_E_BUSY ? CLI_OK : cli_fail(tail->cli, &error, NULL);
    return open_topics(tail);
}

static int follow(struct tail *tail)
{
    uint64_t opened_ns = monotonic_ns();
    int status = CLI_OK;

    while (status == CLI_OK) {
        bool served = look_is_served(&tail->look);
        int pause_ms = SERVED_POLL_MS + (int)tail->set.found.count - 1;

        if (!served) { /* who appends has the log for most of the time, also where it takes long to open */
            status = let_go(tail, CLI_OK);
            pause_ms = ALONE_POLL_MS + (int)((monotonic_ns() - opened_ns) / 1000000u) * ALONE_SHARE;
        }
        if (status != CLI_OK || !out_idle(&std_out, pause_ms))
            break;
        opened_ns = monotonic_ns();
        if (tail->look.log == NULL)
            status = open_again(tail);
        else if (tail->set.found.count == 0)
            status = open_topics(tail);
        if (status == CLI_OK && tail->set.found.count > 0)
            status = look(tail);
    }
    return status;
}

static int run_tail(struct cli *cli, int argc, char **argv)
{
    struct tail tail = {.cli = cli, .printing = {.count = 10}, .look = {.cli = cli}, .replay = {.cli = cli}};
    int status;

    cli_parse(cli, argc, argv, &tail);
    cli->only_reads = true;
    tail.topic_name = cli->arguments[0];
    tail.replay.skip_damage = tail.printing.skip_damage;
    cli_catch_signals();
    status = cli_open_log(cli, false, &tail.look.log);
    if (status == CLI_OK)
        status = cli_check_topic_name(cli, tail.topic_name);
    if (status == CLI_OK)
        status = open_topics(&tail);
    if (status == CLI_OK && tail.set.found.count > 0)
        status = look(&tail);
    if (status == CLI_OK && tail.follow)
        status = follow(&tail);
    replay_free(&tail.replay);
    return let_go(&tail, status);
}

static const struct argp_option tail_options[] = {
    COUNT_OPTION("print the last N entries (default: 10), or with +N all from the Nth retained entry on"),
    {"follow", 'f', NULL, 0, "keep printing new entries until interrupted", 0},
    FORMAT_OPTION(CLI_KEY_FORMAT),
    SKIP_DAMAGE_OPTION,
    {0},
};

const struct command cmd_tail = {
    .name = "tail",
    .summary = "print the last entries of a topic, or follow it",
    .parse = parse,
    .arguments = "TOPIC",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Prints the last entries of TOPIC, or of each of its partitions. Consumes nothing.\vWithout a mount, -f "
           "opens the log only briefly when it has changed, so producers are not locked out. It keeps following when "
           "a mount starts or stops.\n--json prints one object per entry: sequence, offset, time_ns, length, and data "
           "(text) or base64.",
    .options = tail_options,
    .run = run_tail,
};
