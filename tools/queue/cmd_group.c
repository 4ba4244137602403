/* walrus group ls|create|config|rm - consumer groups: names in the log with a cursor on each topic they use. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <utlist.h>

#include "service/parse/topic_config.h"
#include "service/parse/words.h"
#include "tools/cli/cli.h"
#include "tools/cli/output.h"
#include "tools/cli/shared_options.h"
#include "tools/queue/queue_options.h"

struct groups {
    struct cli *cli;
    /* Does what the command does to one group. */
    enum walrus_code (*run)(struct groups *groups, struct service *log, const char *name, struct walrus_error *error);
    bool has_consistency;
    bool inherits; /* --consistency log */
    struct walrus_consistency consistency;
    struct queue_options queue;
    bool has_backoff;
    uint32_t backoff_ms;
    bool has_order;
    bool is_ordered;
};

/* What a group has beside its struct walrus_group_info. */
struct job_settings {
    struct walrus_queue_settings queue;
    uint32_t backoff_ms;
    bool is_ordered;
};

enum { KEY_ORDERED = KEY_AFTER_QUEUE_OPTIONS, KEY_UNORDERED };

static const struct argp_option group_options[] = {
    CONSISTENCY_OPTION("strict, at-least-once:N, or log to follow the log's setting (the default for a new group)"),
    {"job-timeout", KEY_JOB_TIMEOUT, "TIME", 0,
     "a consumer loses an entry that it has not acknowledged within TIME; none turns this off", 0},
    {"max-deliveries", KEY_MAX_DELIVERIES, "N", 0,
     "move an entry to the dead-letter topic after N deliveries without an acknowledgement; none turns this off", 0},
    {"dead-letter", KEY_DEAD_LETTER, "TOPIC", 0, "the dead-letter topic; an empty name removes it and the limit", 0},
    {"backoff", KEY_BACKOFF, "TIME", 0,
     "deliver an entry again only after TIME; the delay doubles with each delivery, up to 64 times TIME; none turns "
     "this off",
     0},
    {"ordered", KEY_ORDERED, NULL, 0,
     "start a job only after all earlier jobs with its key in that topic are acknowledged or dead letters", 0},
    {"unordered", KEY_UNORDERED, NULL, 0, "let jobs with the same key run side by side (the default)", 0},
    {0},
};

/* `value` is NULL for an option, and the text after the = for an argument such as ordered=yes. */
static bool parse_switch(const char *value, struct argp_state *state)
{
    if (value == NULL || word_is(value, strlen(value), "yes"))
        return true;
    if (!word_is(value, strlen(value), "no"))
        argp_error(state, "invalid value '%s' for the order: expected yes or no", value);
    return false;
}

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct groups *groups = state->input;

    if (key == KEY_BACKOFF) {
        groups->has_backoff = true;
        groups->backoff_ms = queue_options_time_ms("--backoff", argument, state);
        return 0;
    }
    if (key == KEY_ORDERED || key == KEY_UNORDERED) {
        groups->has_order = true;
        groups->is_ordered = parse_switch(argument, state) == (key == KEY_ORDERED);
        return 0;
    }
    if (key != CLI_KEY_CONSISTENCY)
        return queue_options_parse(key, argument, state, &groups->queue);
    groups->has_consistency = true;
    groups->inherits = topic_config_inherits(argument);
    if (!groups->inherits)
        shared_parse_consistency(argument, state, &groups->consistency);
    return 0;
}

/* Takes an argument such as max-deliveries=3, the form that `group ls` prints, as the option of that name. */
static bool parse_setting(char *argument, struct argp_state *state)
{
    for (const struct argp_option *option = group_options; option->name != NULL; option++) {
        size_t i = 0;

        while (option->name[i] != '\0' &&
               option->name[i] == (argument[i] == '_' ? '-' : tolower((unsigned char)argument[i])))
            i++;
        if (option->name[i] == '\0' && argument[i] == '=')
            return parse_option(option->key, argument + i + 1, state) == 0;
    }
    return false;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct cli *cli = ((struct groups *)state->input)->cli;
    unsigned names = 0;

    if (key != ARGP_KEY_END)
        return parse_option(key, argument, state);
    for (unsigned i = 0; i < cli->argument_count; i++) {
        if (!parse_setting(cli->arguments[i], state))
            cli->arguments[names++] = cli->arguments[i];
    }
    cli->argument_count = names;
    if (names == 0)
        argp_error(state, "missing GROUP");
    return 0;
}

static json_t *group_json(const struct walrus_group_info *group, const struct job_settings *jobs)
{
    const struct walrus_queue_settings *queue = &jobs->queue;
    char consistency[TIME_TEXT_MAX];

    return json_pack("{s:o, s:o, s:s, s:b, s:o, s:o, s:o, s:o, s:o, s:b}", "group", json_name(group->name), "id",
                     json_u64(group->id), "consistency", walrus_consistency_text(&group->consistency, consistency),
                     "consistency_inherited", (int)group->consistency_inherited, "created_ns",
                     group->created_ns == 0 ? json_null() : json_u64(group->created_ns), "job_timeout_ms",
                     json_u64(queue->job_timeout_ms), "max_deliveries", json_u64(queue->max_deliveries), "dead_letter",
                     queue->dead_letter[0] == '\0' ? json_null() : json_name(queue->dead_letter), "backoff_ms",
                     json_u64(jobs->backoff_ms), "ordered", (int)jobs->is_ordered);
}

/* Goes on after one that fails. */
static int for_each(struct service *log, void *args)
{
    struct groups *groups = args;
    int failed = CLI_OK;

    for (unsigned i = 0; i < groups->cli->argument_count; i++) {
        struct walrus_error error = {0};

        if (groups->run(groups, log, word_group(groups->cli->arguments[i]), &error) != WALRUS_OK)
            failed = cli_fail_group(groups->cli, &error);
    }
    return failed;
}

/* ---- ls ---------------------------------------------------------------------------------------------------------- */

struct listing {
    const struct cli *cli;
    struct service *log;
    struct listed_group {
        struct listed_group *prev, *next;
        struct walrus_group_info info;
        char name[];
    } * groups;
    bool out_of_memory;
};

/* A remote service takes no request from inside a visitor, so the settings are read afterwards. */
static int collect_group(const struct walrus_group_info *info, void *context)
{
    struct listing *listing = context;
    struct listed_group *group = malloc(sizeof(*group) + strlen(info->name) + 1);

    listing->out_of_memory = group == NULL;
    if (group == NULL)
        return 1;
    group->info = *info;
    group->info.name = strcpy(group->name, info->name);
    DL_APPEND(listing->groups, group);
    return 0;
}

/* Exactly, in the largest unit that fits. */
static void print_time(const char *name, uint32_t ms)
{
    static const struct {
        uint32_t ms;
        const char *name;
    } units[] = {{3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
    size_t i = 0;

    while (ms % units[i].ms != 0)
        i++;
    out_printf(&std_out, " %s=%" PRIu32 "%s", name, ms / units[i].ms, units[i].name);
}

static void print_group(const struct walrus_group_info *group, const struct job_settings *jobs)
{
    const struct walrus_queue_settings *queue = &jobs->queue;
    char text[TIME_TEXT_MAX];

    out_printf(&std_out, "%-24s %s%s", group->name, walrus_consistency_text(&group->consistency, text),
               group->consistency_inherited ? " (log)" : "");
    if (queue->job_timeout_ms > 0)
        print_time("job-timeout", queue->job_timeout_ms);
    if (queue->max_deliveries > 0)
        out_printf(&std_out, " max-deliveries=%" PRIu32, queue->max_deliveries);
    if (queue->dead_letter[0] != '\0')
        out_printf(&std_out, " dead-letter=%s", queue->dead_letter);
    if (jobs->backoff_ms > 0)
        print_time("backoff", jobs->backoff_ms);
    if (jobs->is_ordered)
        out_text(&std_out, " ordered=yes");
    out_text(&std_out, "\n");
}

static enum walrus_code ls_group(const struct listing *listing, const struct walrus_group_info *group,
                                 struct walrus_error *error)
{
    struct job_settings jobs = {0};
    enum walrus_code code = service_group_get_queue(listing->log, group->name, &jobs.queue, error);

    if (code == WALRUS_OK)
        code = service_group_get_backoff(listing->log, group->name, &jobs.backoff_ms, error);
    if (code == WALRUS_OK)
        code = service_group_get_ordered(listing->log, group->name, &jobs.is_ordered, error);
    /* An old daemon has no such settings, and the group may have been deleted meanwhile. */
    if (code == WALRUS_E_VERSION || code == WALRUS_E_NOT_FOUND)
        jobs = (struct job_settings){0};
    else if (code != WALRUS_OK)
        return code;
    if (listing->cli->json)
        out_json(&std_out, group_json(group, &jobs));
    else
        print_group(group, &jobs);
    return WALRUS_OK;
}

static int list(struct service *log, void *args)
{
    struct listing listing = {.cli = args, .log = log};
    struct walrus_error error = {0};
    enum walrus_code code = service_group_list(log, collect_group, &listing, &error);

    if (code == WALRUS_OK && listing.out_of_memory)
        code = service_fail_memory(&error, "list the groups");
    while (listing.groups != NULL) {
        struct listed_group *group = listing.groups;

        if (code == WALRUS_OK && std_out.error == 0)
            code = ls_group(&listing, &group->info, &error);
        listing.groups = group->next;
        free(group);
    }
    return code == WALRUS_OK ? CLI_OK : cli_fail(listing.cli, &error, NULL);
}

static int run_group_ls(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    cli->only_reads = true;
    return cli_on_log(cli, false, list, cli);
}

const struct command cmd_group_ls = {
    .name = "group ls",
    .summary = "list consumer groups",
    .doc = "Lists the consumer groups of a log with their settings.\v"
           "--json: one object per group: group, id, consistency, consistency_inherited, created_ns, job_timeout_ms, "
           "max_deliveries, dead_letter, backoff_ms, ordered.",
    .run = run_group_ls,
};

/* ---- create, config, rm ------------------------------------------------------------------------------------------ */

/* Works out the queue settings before anything is changed. For a new group (`existing` is NULL), the request only
 * checks that the daemon supports them. */
static enum walrus_code plan_queue(const struct groups *groups, struct service *log, const char *existing,
                                   struct walrus_queue_settings *queue, struct walrus_error *error)
{
    if (!queue_options_any(&groups->queue))
        return WALRUS_OK;
    enum walrus_code code = service_group_get_queue(log, existing != NULL ? existing : "default", queue, error);
    if (code != WALRUS_OK)
        return code;
    if (existing == NULL)
        *queue = (struct walrus_queue_settings){0};
    queue_options_apply(&groups->queue, queue);
    if (queue->max_deliveries > 0 && queue->dead_letter[0] == '\0')
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "--max-deliveries needs a dead-letter topic; add --dead-letter TOPIC");
    return WALRUS_OK;
}

/* Groups are unordered wherever that setting is unknown, so --unordered succeeds there. */
static enum walrus_code set_order(struct service *log, const char *name, bool is_ordered, struct walrus_error *error)
{
    enum walrus_code code = service_group_set_ordered(log, name, is_ordered, error);

    return code == WALRUS_E_VERSION && !is_ordered ? WALRUS_OK : code;
}

static enum walrus_code set_newer_settings(const struct groups *groups, struct service *log, const char *name,
                                           struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    if (groups->backoff_ms > 0)
        code = service_group_set_backoff(log, name, groups->backoff_ms, error);
    /* Last, because the group stays if this fails for an unavailable shard. */
    if (code == WALRUS_OK && groups->is_ordered)
        code = set_order(log, name, true, error);
    return code;
}

static enum walrus_code create(struct groups *groups, struct service *log, const char *name, struct walrus_error *error)
{
    const struct walrus_consistency *own = groups->has_consistency && !groups->inherits ? &groups->consistency : NULL;
    struct walrus_queue_settings queue;
    enum walrus_code code = plan_queue(groups, log, NULL, &queue, error);

    if (code == WALRUS_OK)
        code = service_group_create(log, name, own, error);
    if (code == WALRUS_OK && queue_options_any(&groups->queue))
        code = service_group_set_queue(log, name, &queue, error);
    /* An older daemon or a cluster that is not upgraded refuses these. Leave no group without its settings then. */
    if (code == WALRUS_OK && (code = set_newer_settings(groups, log, name, error)) == WALRUS_E_VERSION)
        (void)service_group_delete(log, name, NULL);
    if (code == WALRUS_OK && groups->cli->json)
        out_json(&std_out, json_pack("{s:o, s:b}", "group", json_name(name), "created", 1));
    return code;
}

static int run_group_create(struct cli *cli, int argc, char **argv)
{
    struct groups groups = {.cli = cli, .run = create};

    cli_parse(cli, argc, argv, &groups);
    return cli_on_log(cli, true, for_each, &groups);
}

const struct command cmd_group_create = {
    .name = "group create",
    .summary = "create consumer groups",
    .parse = parse,
    .arguments = "GROUP...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Creates consumer groups. It is an error if one exists. A group starts at the first retained entry of each "
           "topic; `walrus cursor set` moves it.\v"
           "--json: one object per group: group, created (true).",
    .options = group_options,
    .run = run_group_create,
};

static enum walrus_code config(struct groups *groups, struct service *log, const char *name, struct walrus_error *error)
{
    struct walrus_queue_settings queue;
    struct walrus_group_info info;
    enum walrus_code code = service_group_find(log, name, &info, error);

    if (code == WALRUS_OK)
        code = plan_queue(groups, log, name, &queue, error);
    /* The newest setting comes first, so that nothing has changed if an older daemon refuses it. */
    if (code == WALRUS_OK && groups->has_order)
        code = set_order(log, name, groups->is_ordered, error);
    if (code == WALRUS_OK && groups->has_backoff)
        code = service_group_set_backoff(log, name, groups->backoff_ms, error);
    if (code == WALRUS_OK && groups->has_consistency)
        code = service_group_configure(log, name, groups->inherits ? NULL : &groups->consistency, error);
    if (code == WALRUS_OK && queue_options_any(&groups->queue))
        code = service_group_set_queue(log, name, &queue, error);
    return code;
}

static int run_group_config(struct cli *cli, int argc, char **argv)
{
    struct groups groups = {.cli = cli, .run = config};

    cli_parse(cli, argc, argv, &groups);
    cli->only_reads = !groups.has_consistency && !groups.has_backoff && !groups.has_order && !queue_options_any(&groups.queue);
    return cli_on_log(cli, false, for_each, &groups);
}

const struct command cmd_group_config = {
    .name = "group config",
    .summary = "change the settings of groups",
    .parse = parse,
    .arguments = "GROUP...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Changes the given settings of groups and keeps the others. `walrus group ls` shows them.\v"
           "An argument such as max-deliveries=3 or ordered=yes means the same as the option.\n"
           "The job timeout, the delivery limit, the dead-letter topic and the backoff apply to consumers that "
           "acknowledge: `walrus consume` with --exec or --ack=manual, .work/TOPIC, and .consume/TOPIC opened for "
           "reading and writing.\n"
           "In an ordered group, a held, failed or delayed job stops the later jobs of its key, and no others. Jobs "
           "without a key are not ordered. A cluster needs level 3.\n"
           "--json: nothing is printed.",
    .options = group_options,
    .run = run_group_config,
};

static enum walrus_code rm(struct groups *groups, struct service *log, const char *name, struct walrus_error *error)
{
    enum walrus_code code = service_group_delete(log, name, error);

    if (code == WALRUS_OK && groups->cli->json)
        out_json(&std_out, json_pack("{s:o, s:b}", "group", json_name(name), "removed", 1));
    return code;
}

static int run_group_rm(struct cli *cli, int argc, char **argv)
{
    struct groups groups = {.cli = cli, .run = rm};

    cli_parse(cli, argc, argv, &groups);
    return cli_on_log(cli, false, for_each, &groups);
}

const struct command cmd_group_rm = {
    .name = "group rm",
    .summary = "delete groups with their cursors",
    .arguments = "GROUP...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Deletes groups with their cursors on all topics. If one cannot be deleted, the others still are.\v"
           "--json: one object per deleted group: group, removed (true).",
    .run = run_group_rm,
};
