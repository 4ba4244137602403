/* walrus copy - its options, and where its two logs are. */
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/cli/output.h"
#include "tools/cli/remote_log.h"
#include "tools/cli/topic_choice.h"
#include "tools/cmd/commands.h"
#include "tools/copy/copy_choice.h"
#include "tools/copy/copy_loop.h"
#include "tools/copy/copy_scan.h"
#include "tools/copy/file_scan.h"

#define FOLLOW_TIMEOUT "30s"

enum { KEY_TO = CLI_KEY_PRIVATE, KEY_INTO, KEY_TO_CREDENTIAL, KEY_FILES, KEY_FROM_END, KEY_ARRIVAL_TIME, KEY_EXCLUDE };

/* ---- the logs ---- */

static int find_target(struct copy_command *command)
{
    struct location *found = &command->target_location;
    struct side *side = &command->sides[TARGET];
    struct walrus_error error;
    char below[PATH_MAX];

    side->where.location = found;
    if (walrus_options_init(&side->where.options, &error) != WALRUS_OK)
        return cli_fail(command->copier.cli, &error, "correct or unset that environment variable");
    side->where.options.data_dir = command->to;
    side->where.options.instance_key = NULL;
    side->where.options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_INHERIT};
    side->where.options.create = true;
    if (client_is_url(command->to))
        return CLI_OK;
    enum walrus_code code = copy_loop_find_target(command, below, &error);
    if (code == WALRUS_OK && below[0] != '\0')
        return cli_error(command->copier.cli, CLI_USAGE, "'%s' is inside a log; write --to %s --into %s", command->to,
                         found->root, below);
    side->is_served = code == WALRUS_OK;
    if (code == WALRUS_E_NOT_FOUND && error.system_errno == ENOENT) {
        code = mistaken_url_check(command->to, side->where.credential != NULL ? SUSPECT_TYPED_CREDENTIAL : SUSPECT_LOG,
                                  &error);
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

    source->where.credential = remote_log_credential();
    target->where.credential = target->where.credential != NULL ? target->where.credential : source->where.credential;
    if (is_sent && source->where.credential != NULL)
        remote_log_set_credential(NULL);
    if (status == CLI_OK && !copier->has_files &&
        cli_read_options(copier->cli, &source->where.options, &error) != WALRUS_OK)
        status = cli_fail_path(copier->cli, &error);
    if (status != CLI_OK)
        return status;
    copier->is_pulled = !copier->has_files && client_is_url(source->where.options.data_dir);
    source->where.options.create = false;
    source->where.location = cli_location();
    source->is_served =
        source->where.location->root[0] != '\0' || copier->has_files || (copier->is_pulled && copier->follows);
    copier->packs = client_is_url(target->where.options.data_dir);
    copier->keeps_owner = geteuid() == 0 && !copier->packs && !copier->is_pulled;
    if (copier->follows && (is_sent || source->where.credential != NULL) && remote_log_timeout() == NULL)
        remote_log_set_timeout(FOLLOW_TIMEOUT);
    if (copier->follows)
        remote_log_give_up_early();

    const char *shown = is_sent ? strstr(command->to, "//") + 2 : command->to;
    (void)snprintf(copier->group, sizeof copier->group, "copy:%.150s%s%.90s", shown, copier->into[0] != '\0' ? ":" : "",
                   copier->into);
    for (char *slash = copier->group; (slash = strchr(slash, '/')) != NULL;)
        *slash = ':';
    return CLI_OK;
}

/* ---- the command ---- */

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct copy_command *command = state->input;

    if (key == 'f') {
        command->copier.follows = true;
    } else if (key == KEY_FILES) {
        command->copier.has_files = true;
    } else if (key == KEY_FROM_END) {
        command->copier.from_end = true;
    } else if (key == KEY_ARRIVAL_TIME) {
        command->copier.keeps_arrival = true;
    } else if (key == KEY_EXCLUDE) {
        for (size_t length = strlen(argument); length > 1 && argument[length - 1] == '/'; length--)
            argument[length - 1] = '\0';
        buffer_append(&command->copier.excluded, argument, strlen(argument) + 1);
    } else if (key == ARGP_KEY_END && command->copier.from_end && !command->copier.has_files) {
        argp_error(state, "--from-end needs --files; a topic is always copied whole");
    } else if (key == ARGP_KEY_END && command->copier.keeps_arrival && !command->copier.has_files) {
        argp_error(state, "--arrival-time needs --files; the entries of a topic keep their times");
    } else if (key == KEY_TO) {
        command->to = argument;
    } else if (key == KEY_TO_CREDENTIAL) {
        command->sides[TARGET].where.credential = argument;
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
        .sides = {[SOURCE] = {{"source"}, &command.copier.source}, [TARGET] = {{"target"}, &command.copier.target}}};
    struct copier *copier = &command.copier;
    struct walrus_error error;

    copier->cli = cli;
    copier->started_ns = realtime_ns();
    cli_parse(cli, argc, argv, &command);
    cli->only_reads = true;
    /* The arguments are paths in a mount only if they name topics. */
    const bool is_file = access(cli->arguments[0], F_OK) == 0;
    const enum walrus_code code = copier->has_files ? WALRUS_OK : cli_resolve_paths(cli, &error);
    if (!copier->has_files && is_file && cli_location()->root[0] == '\0' && cli_lacks_log(cli))
        cli_note(cli, "to copy plain files, add --files");
    if (code != WALRUS_OK)
        return cli_fail_path(cli, &error);
    int status = copier->has_files ? CLI_OK : topic_choice_check_names(cli);
    if (status != CLI_OK || (status = find_logs(&command)) != CLI_OK)
        return status;
    if ((copier->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0)
        return cli_error(cli, CLI_IO, "cannot create an eventfd: %m");
    if ((copier->arguments = calloc(cli->argument_count, sizeof *copier->arguments)) == nullptr ||
        copier->excluded.failed)
        return cli_error(cli, CLI_UNAVAILABLE, "out of memory");
    for (unsigned i = 0; copier->has_files && i < cli->argument_count; i++)
        copier->arguments[i] = (struct copy_argument){realtime_ns(), .is_new = true};
    copier->notify_fd = copier->has_files && copier->follows ? inotify_init1(IN_CLOEXEC | IN_NONBLOCK) : -1;
    cli_catch_signals();
    copy_loop_run(&command);
    if (cli->json)
        (void)out_json(&std_out, json_pack("{sIsI}", "copied", (json_int_t)copier->copied_entries, "missed",
                                           (json_int_t)copier->missed_entries + (json_int_t)copier->damaged_entries));
    file_scan_free(copier);
    while (copier->routes != NULL)
        copy_scan_remove(copier->routes);
    copy_choice_free(copier);
    buffer_free(&copier->excluded);
    free(copier->arguments);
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
    {"files", KEY_FILES, nullptr, 0, "copy the lines of plain files, directories and quoted patterns, not topics", 0},
    {"from-end", KEY_FROM_END, nullptr, 0, "with --files: at the first start, leave out the lines that are there", 0},
    {"arrival-time", KEY_ARRIVAL_TIME, nullptr, 0, "with --files: give lines the time of the copy, not their own", 0},
    {"exclude", KEY_EXCLUDE, "GLOB", 0, "leave out the names that match; can be repeated", 0},
    {"to-credential", KEY_TO_CREDENTIAL, "FILE", 0, "the credential for --to, if -D is a server that needs another", 0},
    {0},
};

const struct command cmd_copy = {
    .name = "copy",
    .summary = "copy topics or log files to another log, exactly once",
    .parse = parse,
    .waits_for_mount = true,
    .arguments = "TOPIC...\n--files FILE...",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Appends each entry of each TOPIC to the topic of the same name in another log, once and in order, with its "
           "time, key and headers. A directory stands for all topics below it. With --files, each line of each FILE "
           "goes to a topic with its base name, and has the time that it states.\v"
           "Example: walrus copy --follow --to ./second logs\n"
           "To a server: walrus -D mnt copy --follow --to walrus://hub:8080 --credential web1.cred --into web1 logs\n"
           "Plain files: walrus copy --files --follow --to ./hub --into web1 '/var/log/nginx/*.log' /var/log/syslog\n"
           "The target remembers how far the copy has come, so the next run goes on there, also after a kill. All "
           "parts of a rotated log go to one topic. With --follow, the group copy:LOG:DIRECTORY of the source shows "
           "the lag.\n"
           "The exit code is 65 if a topic of the target has entries from elsewhere, if the source was restored, if "
           "lines are gone or damaged, or if "
           "a file is no text. The other topics are still copied.\n"
           "--json prints one object at the end: copied and missed, which count entries.",
    .options = options,
    .run = run,
};
