/* walrus - the command line: finds the subcommand in a table and runs it. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cmd/commands.h"
#include "tools/cli/output.h"
#include "tools/cli/overview.h"
#include "tools/cli/suggest.h"

/* The entry that argv begins with; *words is how many arguments its name took. */
static const struct command *find_command(int argc, char **argv, int *words)
{
    for (size_t i = 0; i < command_count && argc > 0; i++) {
        const char *second = strchr(commands[i]->name, ' ');
        size_t first_length = second != NULL ? (size_t)(second - commands[i]->name) : strlen(commands[i]->name);

        if (strlen(argv[0]) != first_length || strncmp(argv[0], commands[i]->name, first_length) != 0)
            continue;
        if (second == NULL || (argc > 1 && strcmp(argv[1], second + 1) == 0)) {
            *words = second == NULL ? 1 : 2;
            return commands[i];
        }
    }
    return NULL;
}

static bool is_help_option(const char *word)
{
    return strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0 || strcmp(word, "-?") == 0;
}

static int unknown_command(const struct cli *cli, int argc, char **argv)
{
    size_t length = strlen(argv[0]);
    bool group = false;

    for (size_t i = 0; i < command_count; i++)
        group = group || (strncmp(commands[i]->name, argv[0], length) == 0 && commands[i]->name[length] == ' ');
    bool asked = group && argc > 1 && is_help_option(argv[1]);
    FILE *to = asked ? stdout : stderr;
    struct buffer guess = {0};
    if (!group || argc > 1)
        suggest_command(&guess, group ? argv[0] : NULL, argv[group]);
    const char *question = guess.length > 1 && !guess.failed ? guess.chars : NULL;
    if (!group)
        cli_error(cli, 0, "unknown command '%s'%s `walrus help` lists the commands", argv[0], question ? question : ";");
    else if (!asked && argc > 1)
        cli_error(cli, 0, "unknown command '%s %s'%s", argv[0], argv[1], question ? question : "; use one of these:");
    else if (!asked)
        cli_error(cli, 0, "'%s' needs a subcommand; use one of these:", argv[0]);
    if (strcmp(argv[0], "restore") == 0)
        fputs("  hint: to restore a backup, copy it to a new directory with `walrus -D BACKUP backup DIR`\n", stderr);
    buffer_free(&guess);
    for (size_t i = 0; i < command_count; i++) {
        if (strncmp(commands[i]->name, argv[0], length) == 0 && commands[i]->name[length] == ' ')
            fprintf(to, "  walrus %-18s %s\n", commands[i]->name, commands[i]->summary);
    }
    return asked ? CLI_OK : CLI_USAGE;
}

static int run_command(struct cli *cli, int argc, char **argv)
{
    char name[64];
    int words;
    const struct command *command = find_command(argc, argv, &words);

    if (command == NULL)
        return unknown_command(cli, argc, argv);
    snprintf(name, sizeof(name), "walrus %s", command->name);
    cli->command = command;
    argv[words - 1] = name; /* argp calls the program by argv[0] */
    out_init(&std_out, STDOUT_FILENO);
    return out_finish(&std_out, cli, command->run(cli, argc - words + 1, argv + words - 1));
}

static int run_version(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    if (cli->json)
        out_json(&std_out, json_pack("{s:s}", "version", walrus_version()));
    else
        out_printf(&std_out, "walrus %s\n", walrus_version());
    return CLI_OK;
}

const struct command cmd_version = {
    .name = "version",
    .summary = "print the version",
    .doc = "Prints the version.\v--json prints one object: version.",
    .run = run_version,
};

/* What stands behind the command is passed over: `walrus help topic ls --help` means the same as without. */
static int run_help(struct cli *cli, int argc, char **argv)
{
    char *arguments[4] = {NULL};
    static char help_option[] = "--help";
    int words = 1;

    if (argc > 1 && is_help_option(argv[1]))
        cli_parse(cli, argc, argv, NULL); /* ends the program */
    if (argc < 2 || argv[1][0] == '-') {
        overview_print(stdout, !isatty(STDOUT_FILENO)); /* scripts read the commands from this list */
        return fflush(stdout) == 0 ? CLI_OK : CLI_IO;
    }
    if (find_command(argc - 1, argv + 1, &words) == NULL && argc > 2)
        return unknown_command(cli, argc - 1, argv + 1);
    for (int i = 0; i < words; i++)
        arguments[i] = argv[1 + i];
    arguments[words] = help_option;
    return run_command(cli, words + 1, arguments); /* "topic" alone: the commands that begin so */
}

const struct command cmd_help = {
    .name = "help",
    .summary = "list the commands, or explain one",
    .arguments = "[COMMAND...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Lists the commands, or prints the options of one command. In a pipe, the list has every subcommand.",
    .run = run_help,
};

struct main_arguments {
    struct cli *cli;
    int count;
    char **rest;
};

static error_t parse_main(int key, char *argument, struct argp_state *state)
{
    struct main_arguments *arguments = state->input;

    (void)argument;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = arguments->cli;
        return 0;
    case 'V':
        printf("walrus %s\n", walrus_version());
        exit(CLI_OK);
    case 'h':
        overview_print(stdout, false);
        exit(CLI_OK);
    case ARGP_KEY_ARG:
        arguments->rest = state->argv + state->next - 1;
        arguments->count = state->argc - state->next + 1;
        state->next = state->argc;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* A log file must never get number 0, 1 or 2, where somebody would print into it. */
static void keep_standard_descriptors(void)
{
    for (int fd = 0; fd <= 2; fd++) {
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", fd == 0 ? O_WRONLY : O_RDONLY) < 0)
            _exit(CLI_UNAVAILABLE);
    }
}

int main(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"version", 'V', NULL, 0, "print the version", 0},
        {"help", 'h', NULL, 0, "list the commands", 0},
        {0},
    };
    static const struct argp_child children[] = {{&cli_global_argp, 0, "Global options:", 90}, {0}};
    static const struct argp argp = {
        .options = options, .parser = parse_main, .children = children, .args_doc = "COMMAND [ARGUMENT...]"};
    struct cli cli = {.command = NULL};
    struct main_arguments arguments = {.cli = &cli};
    struct sigaction ignore = {.sa_handler = SIG_IGN};
    struct sigaction inherited;
    int status;

    keep_standard_descriptors();
    out_escape_stderr();
    sigaction(SIGPIPE, &ignore, &inherited); /* a log is closed before the process ends: see the end of main */
    signal(SIGCHLD, SIG_DFL);                /* where our caller ignores it, no command that we run has an exit code */
    argp_err_exit_status = CLI_USAGE;
    if (argp_parse(&argp, argc, argv, ARGP_IN_ORDER | ARGP_NO_HELP, NULL, &arguments) != 0)
        return CLI_USAGE;
    if (arguments.count == 0) {
        overview_print(stderr, false);
        return CLI_USAGE;
    }
    status = run_command(&cli, arguments.count, arguments.rest);
    if (status == CLI_BROKEN_PIPE) {
        if (inherited.sa_handler == SIG_IGN)
            return CLI_IO;
        signal(SIGPIPE, SIG_DFL);
        raise(SIGPIPE);
    }
    if (cli_stop_signal() != 0) {
        signal(cli_stop_signal(), SIG_DFL);
        raise(cli_stop_signal());
    }
    return status;
}
