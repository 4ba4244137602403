/* walrus mount - runs walrusfs: for whoever has only one name in mind. */
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/programs.h"
#include "tools/cli/remote_log.h"
#include "tools/cmd/commands.h"

#define ARGUMENTS_MAX 40

struct mount {
    struct cli *cli;
    bool foreground;
    const char *options[ARGUMENTS_MAX - 10];
    size_t option_count;
};

/* The daemon that lies beside this program, or that the shell finds. */
static void run_daemon(char *const argv[])
{
    char path[PATH_MAX];
    execvp(program_find("walrusfs", "../fs", ".", path) ? path : "walrusfs", argv);
}

static error_t parse_mount(int key, char *argument, struct argp_state *state)
{
    struct mount *mount = state->input;

    switch (key) {
    case 'o':
        if (mount->option_count == sizeof(mount->options) / sizeof(mount->options[0]))
            argp_error(state, "too many -o options; join them with commas");
        mount->options[mount->option_count++] = argument;
        return 0;
    case 'f':
        mount->foreground = true;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* "OPTION=NAME", with the characters escaped that -o would interpret. NULL without memory. */
static char *named_option(const char *prefix, const char *name)
{
    char *option = malloc(strlen(prefix) + 1 + 2 * strlen(name));

    if (option == NULL)
        return NULL;
    char *end = stpcpy(option, prefix);
    for (; *name != '\0'; name++) {
        if (strchr(",\\\"", *name) != NULL)
            *end++ = '\\';
        *end++ = *name;
    }
    *end = '\0';
    return option;
}

static int run_mount(struct cli *cli, int argc, char **argv)
{
    struct mount mount = {.cli = cli};
    struct walrus_options log_options;
    char name[] = "walrusfs", o[] = "-o", f[] = "-f", separator[] = "--";
    char *arguments[2 * ARGUMENTS_MAX] = {name};
    static const char *const prefixes[] = {"key=", "credential=", "remote_timeout="};
    char *named[3] = {NULL};
    size_t count = 1;
    int status;

    cli_parse(cli, argc, argv, &mount);
    status = cli_options_or_url(cli, &log_options);
    if (status != CLI_OK)
        return status;
    if (mount.foreground)
        arguments[count++] = f;
    bool is_remote = client_is_url(log_options.data_dir);
    const char *values[] = {log_options.instance_key, is_remote ? remote_log_credential() : NULL,
                            is_remote ? remote_log_timeout() : NULL};
    for (size_t i = 0; i < 3; i++) {
        if (values[i] == NULL || values[i][0] == '\0')
            continue;
        named[i] = named_option(prefixes[i], values[i]);
        if (named[i] == NULL)
            exit(cli_error(cli, CLI_UNAVAILABLE, "out of memory"));
        arguments[count++] = o;
        arguments[count++] = named[i];
    }
    for (size_t i = 0; i < mount.option_count; i++) {
        arguments[count++] = o;
        arguments[count++] = (char *)mount.options[i];
    }
    arguments[count++] = separator;
    arguments[count++] = (char *)log_options.data_dir;
    arguments[count] = cli->arguments[0];
    run_daemon(arguments);
    for (size_t i = 0; i < 3; i++)
        free(named[i]);
    return cli_error(cli, CLI_UNAVAILABLE, "cannot run walrusfs: %s; install it, or add its directory to PATH",
                     strerror(errno));
}

static const struct argp_option mount_options[] = {
    {"options", 'o', "OPTION[,OPTION...]", 0, "mount options; `walrusfs --help` lists them", 0},
    {"foreground", 'f', NULL, 0, "stay in the foreground", 0},
    {0},
};

const struct command cmd_mount = {
    .name = "mount",
    .summary = "mount a log: each topic is a file",
    .parse = parse_mount,
    .arguments = "MOUNTPOINT",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Mounts the log on MOUNTPOINT and returns when the mount is ready.\v"
           "This command runs walrusfs and exits with its code. To unmount, run `walrus umount MOUNTPOINT`.",
    .options = mount_options,
    .run = run_mount,
};
