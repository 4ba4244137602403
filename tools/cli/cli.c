#include "tools/cli/cli.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/shell_word.h"
#include "service/base/signals.h"
#include "service/parse/time_text.h"
#include "service/parse/words.h"
#include "tools/cli/advice.h"
#include "tools/cli/location.h"
#include "tools/cli/daily_commands.h"
#include "tools/cli/remote_log.h"
#include "tools/cli/rule_options.h"

static atomic_int stop_signal;

static error_t parse_global(int key, char *argument, struct argp_state *state)
{
    struct cli *cli = state->input;

    switch (key) {
    case 'D':
        cli->data_dir = argument;
        return 0;
    case 'k':
        cli->instance_key = argument;
        return 0;
    case CLI_KEY_CREDENTIAL:
        remote_log_set_credential(argument);
        return 0;
    case CLI_KEY_REMOTE_TIMEOUT:
        remote_log_set_timeout(argument);
        return 0;
    case CLI_KEY_JSON:
        cli->json = true;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp_option global_options[] = {
    {"data-dir", 'D', "DIR", 0,
     "data directory or mount point of the log, or walrus://HOST:PORT,... (default: $WALRUS_DATA_DIR, or else "
     "wal_files, or the mount that you are in; for serve, data)",
     90},
    {"credential", CLI_KEY_CREDENTIAL, "FILE", 0, "credential for a walrus:// log (default: $WALRUS_CREDENTIAL)", 90},
    {"remote-timeout", CLI_KEY_REMOTE_TIMEOUT, "TIME", 0,
     "fail if no node of a walrus:// log answers a request in this time (default: $WALRUS_REMOTE_TIMEOUT, or else "
     "wait)",
     90},
    {"key", 'k', "KEY", 0, "use the separate log in DIR/KEY; this is not a message key (default: $WALRUS_INSTANCE_KEY)",
     90},
    {"json", CLI_KEY_JSON, NULL, 0, "print reports as JSON, one object per line", 90},
    {0},
};

const struct argp cli_global_argp = {.options = global_options, .parser = parse_global};

/* -h as in `walrus -h` and `walrusfs -h`; argp itself has -? and --help. */
static error_t parse_short_help(int key, char *argument, struct argp_state *state)
{
    (void)argument;
    if (key != 'h')
        return ARGP_ERR_UNKNOWN;
    argp_state_help(state, stdout, ARGP_HELP_STD_HELP);
    return 0;
}

static const struct argp_option short_help_options[] = {{NULL, 'h', NULL, OPTION_HIDDEN, NULL, 0}, {0}};
static const struct argp short_help_argp = {.options = short_help_options, .parser = parse_short_help};

/* The input of the parser that stands around that of a subcommand. */
struct parse_input {
    struct cli *cli;
    void *args;
    unsigned quoted; /* from cli_prepare_settings() */
};

/* "TOPIC" is "a topic" in a sentence. */
static const char *argument_noun(const struct command *command)
{
    static const char *const nouns[][2] = {{"TOPIC", "a topic"},
                                           {"FROM", "two topics and a command"},
                                           {"PATTERN", "a pattern and a topic"},
                                           {"GROUP", "a group"},
                                           {"NAME", "a name"},
                                           {"MOUNTPOINT", "a mount point"},
                                           {"FILE", "a file"},
                                           {"DIR", "a directory"},
                                           {"[FILE", "a file"},
                                           {"[LOG", "a log"},
                                           {"[NAMESPACE", "a namespace"},
                                           {"bash", "a shell: bash, zsh or fish"}};

    for (size_t i = 0; i < sizeof(nouns) / sizeof(nouns[0]); i++) {
        if (command->arguments != NULL && strncmp(command->arguments, nouns[i][0], strlen(nouns[i][0])) == 0)
            return nouns[i][1];
    }
    return "an argument";
}

static void check_arguments(const struct cli *cli, struct argp_state *state)
{
    const struct command *command = cli->command;

    if (cli->argument_count < command->arguments_min)
        argp_error(state, "missing argument: expected %s", argument_noun(command));
    if (command->arguments_max == 0 && cli->argument_count > 0)
        argp_error(state, "unexpected argument '%s'", cli->arguments[0]);
    if (cli->argument_count > command->arguments_max && cli->data_dir == NULL && cli_is_mount_point(cli->arguments[0]))
        argp_error(state, "too many arguments: to select the log, write -D %s", SHELL_WORD(cli->arguments[0]));
    if (cli->argument_count > command->arguments_max && command->arguments_max == 1)
        argp_error(state, "too many arguments: expected one %s", strchr(argument_noun(command), ' ') + 1);
    if (cli->argument_count > command->arguments_max) {
        const char *extra = cli->arguments[command->arguments_max];

        argp_error(state, "unexpected argument '%s'%s", extra,
                   time_text_starts_with_clock(extra) ? "; quote the whole time if it has a space" : "");
    }
}

/* True if the help calls the value of that option `kind`, such as GROUP. */
static bool takes_value(const struct argp_option *options, int key, const char *kind)
{
    for (const struct argp_option *option = options;
         option != NULL && (option->name != NULL || option->key != 0 || option->doc != NULL); option++) {
        if (option->key == key && option->arg != NULL && strcmp(option->arg, kind) == 0)
            return true;
    }
    return false;
}

static error_t parse_command(int key, char *argument, struct argp_state *state)
{
    struct parse_input *input = state->input;
    const struct command *command = input->cli->command;
    error_t result;

    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = input->cli;
        return 0;
    case ARGP_KEY_ARGS:
        input->cli->arguments = state->argv + state->next;
        input->cli->argument_count = (unsigned)(state->argc - state->next);
        input->cli->quoted_from = input->cli->argument_count;
        if (state->quoted > 0)
            input->cli->quoted_from = state->quoted > state->next ? (unsigned)(state->quoted - state->next) : 0;
        return 0;
    case ARGP_KEY_END:
        state->input = input->args;
        cli_take_settings(input->cli, input->quoted, state);
        state->input = input;
        check_arguments(input->cli, state);
        break;
    default:
        break;
    }
    if (command->parse == NULL)
        return ARGP_ERR_UNKNOWN;
    if (takes_value(command->options, key, "GROUP"))
        argument = (char *)word_group(argument);
    state->input = input->args; /* argp sets it anew for each call */
    result = command->parse(key, argument, state);
    state->input = input;
    return result;
}

/* Puts the command's example before the text that follows the options. argp frees a text that is not its own. */
static char *add_example(int key, const char *text, void *input)
{
    const struct parse_input *parsed = input;
    const struct daily_command *daily = key == ARGP_KEY_HELP_POST_DOC ? daily_command_find(parsed->cli->command) : NULL;
    const char *example = daily != NULL ? daily->example : NULL;
    char *longer;

    if (example != NULL && asprintf(&longer, "Example: %s\n%s", example, text != NULL ? text : "") >= 0)
        return longer;
    return (char *)(uintptr_t)text;
}

void cli_parse(struct cli *cli, int argc, char **argv, void *args)
{
    static const struct argp_child children[] = {
        {&cli_global_argp, 0, "Global options:", 90}, {&short_help_argp, 0, NULL, 0}, {0}};
    const struct argp argp = {.options = command_options(cli->command),
                              .parser = parse_command,
                              .args_doc = cli->command->arguments,
                              .doc = cli->command->doc,
                              .children = children,
                              .help_filter = add_example};
    struct parse_input input = {cli, args, cli_prepare_settings(cli->command, argc, argv)};
    struct walrus_error error;
    error_t failed;

    argp_err_exit_status = CLI_USAGE;
    if (cli->command->ends_options_early)
        input.quoted = (unsigned)argc;
    failed = argp_parse(&argp, argc, argv, cli->command->ends_options_early ? ARGP_IN_ORDER : 0, NULL, &input);
    if (failed != 0)
        exit(cli_error(cli, failed == ENOMEM ? CLI_UNAVAILABLE : CLI_USAGE, "%s", strerror(failed)));
    if (!cli->command->waits_for_mount && cli_resolve_paths(cli, &error) != WALRUS_OK)
        exit(cli_fail_path(cli, &error));
}

bool cli_has_option(const struct cli *cli, const char *name)
{
    return cli->command != NULL && command_find_option(cli->command, name) != NULL;
}

int cli_exit_code(enum walrus_code code)
{
    switch (code) {
    case WALRUS_OK:
        return CLI_OK;
    case WALRUS_E_INVALID:
    case WALRUS_E_EXISTS:
    case WALRUS_E_NOT_EMPTY:
    case WALRUS_E_TOO_MANY:
    case WALRUS_E_TOO_LARGE:
    case WALRUS_E_NAME_TOO_LONG:
    case WALRUS_E_RANGE:
        return CLI_USAGE;
    case WALRUS_E_DAMAGED:
        return CLI_DATA;
    case WALRUS_E_NOT_FOUND:
    case WALRUS_E_NOT_TOPIC:
    case WALRUS_E_NOT_NAMESPACE:
    case WALRUS_E_DELETED:
        return CLI_NO_INPUT;
    case WALRUS_E_NO_MEMORY:
    case WALRUS_E_VERSION:
        return CLI_UNAVAILABLE;
    case WALRUS_E_NO_SPACE:
    case WALRUS_E_IO:
    case WALRUS_E_REFUSED:
        return CLI_IO;
    case WALRUS_E_BUSY:
    case WALRUS_E_WOULD_BLOCK:
        return CLI_LOCKED;
    case WALRUS_E_READ_ONLY:
    case WALRUS_E_PERMISSION:
        return CLI_PERMISSION;
    case WALRUS_E_TIMED_OUT:
        return CLI_TIMEOUT;
    }
    return CLI_UNAVAILABLE;
}

static const char *default_hint(enum walrus_code code)
{
    switch (code) {
    case WALRUS_E_BUSY:
        return "another process holds the log's lock; try again after it exits (for a mount, run `walrus umount "
               "MOUNTPOINT`)";
    case WALRUS_E_NOT_FOUND:
        return "`walrus topic ls` lists the topics; -D DIR or WALRUS_DATA_DIR selects the log";
    case WALRUS_E_NOT_TOPIC:
        return "that name is a namespace (a directory of topics); `walrus topic ls NAME` lists its topics or "
               "partitions";
    case WALRUS_E_NO_SPACE:
        return "free disk space, for example with `walrus trim` or `walrus topic rm`, and try again; if they fail too, "
               "remove other files or snapshots; no acknowledged entry is lost";
    case WALRUS_E_DAMAGED:
        return "`walrus check` lists the damage; use --skip-damage with cat, tail or consume to read past it";
    case WALRUS_E_VERSION:
        return "a newer version of walrus wrote this log; upgrade walrus to open it";
    case WALRUS_E_READ_ONLY:
        return "the log is read-only; `cat` and `peek` still work, but changes need both walrusfs and the disk mounted "
               "without -o ro";
    case WALRUS_E_PERMISSION:
        if (remote_log_credential() != NULL)
            return "`walrus credential show FILE` lists the rights and the user of a credential";
        if (cli_goes_through_mount())
            return NULL;
        return "only root and the owner of the data directory may open it; other users name a mount of the log, with -D "
               "MOUNTPOINT or a path in place of the topic";
    default:
        return NULL;
    }
}

static const char *subject;

void cli_set_subject(const char *name)
{
    subject = name;
}

static void print_line(const struct cli *cli, const char *prefix, const char *text)
{
    if (cli->command == NULL) /* the text suggests how a command is spelled */
        fprintf(stderr, "%s%s\n", prefix, text);
    else
        advice_print(cli->has_paths ? cli_location()->root : cli->data_dir, cli->instance_key, prefix, text);
}

static void say(const struct cli *cli, const char *about, const char *format, va_list arguments)
{
    char prefix[PATH_MAX];
    char *text = NULL;

    if (vasprintf(&text, format, arguments) < 0)
        text = NULL;
    /* One write, so that the line stays whole in a file that other commands write to as well. */
    snprintf(prefix, sizeof(prefix), "walrus%s%s: %s%s", cli->command != NULL ? " " : "",
             cli->command != NULL ? cli->command->name : "", about != NULL ? about : "", about != NULL ? ": " : "");
    print_line(cli, prefix, text != NULL ? text : format);
    free(text);
}

int cli_error(const struct cli *cli, int exit_code, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    say(cli, NULL, format, arguments);
    va_end(arguments);
    return exit_code;
}

void cli_note(const struct cli *cli, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    say(cli, subject, format, arguments);
    va_end(arguments);
}

/* No disk says that: the daemon that has the log ended, and its connections with it. */
static bool daemon_is_gone(const struct walrus_error *error)
{
    return error->code == WALRUS_E_IO && (error->system_errno == ECONNRESET || error->system_errno == EPIPE);
}

/* A daemon shares its log. Any other process has the log to itself. */
static bool is_held_without_daemon(const struct walrus_error *error)
{
    const char *holder = strstr(error->message, ": held by process ");

    return error->code == WALRUS_E_BUSY && holder != NULL && strstr(holder, "(walrusfs)") == NULL;
}

int cli_fail(const struct cli *cli, const struct walrus_error *error, const char *hint)
{
    if (hint == NULL && error->code == WALRUS_E_DAMAGED && error->sequence == WALRUS_NOWHERE)
        hint = "`walrus check` lists the damage, and `walrus check --repair` keeps everything that is intact";
    if (hint == NULL && error->code == WALRUS_E_NO_SPACE && error->system_errno == EDQUOT)
        hint = "a quota was reached; delete or trim topics, or raise the limit (mount options topics_max and "
               "topic_bytes_max, or the file system's quota)";
    if (hint == NULL && error->code == WALRUS_E_NO_SPACE && strstr(error->message, "free_bytes_min") != NULL)
        hint = "free disk space, or lower the mount option free_bytes_min";
    if (hint == NULL && error->code == WALRUS_E_VERSION && error->system_errno == EPROTO)
        hint = "the running daemon is a different version; `walrus restart MOUNTPOINT` is enough, or run "
               "`walrus umount MOUNTPOINT` and mount the log again";
    if (hint == NULL && error->code == WALRUS_E_VERSION && error->system_errno == EOPNOTSUPP)
        hint = "every node must run this version first; `walrus cluster status` shows the cluster's level";
    if (hint == NULL && error->code == WALRUS_E_BUSY && strstr(error->message, "has Kafka members") != NULL)
        hint = "`walrus cat` reads without a group";
    if (hint == NULL && is_held_without_daemon(error))
        hint = "try again after that process exits; to let commands share the log, start a daemon before them, with "
               "`walrus mount MOUNTPOINT` or `walrusfs --no-mount DIR`";
    /* With EPERM and ENOEXEC, the message says what to change. */
    if (hint == NULL && error->system_errno != ENOEXEC &&
        !(error->code == WALRUS_E_PERMISSION && error->system_errno == EPERM))
        hint = default_hint(error->code);
    cli_error(cli, 0, "%s", error->message[0] != '\0' ? error->message : walrus_code_name(error->code));
    if (hint != NULL)
        print_line(cli, "  hint: ", hint);
    /* The library's refusals on behalf of a topic's permissions. */
    if (error->code == WALRUS_E_INVALID && error->system_errno == EACCES)
        return CLI_PERMISSION;
    return daemon_is_gone(error) ? CLI_UNAVAILABLE : cli_exit_code(error->code);
}

int cli_fail_group(const struct cli *cli, const struct walrus_error *error)
{
    return cli_fail(cli, error,
                    error->code == WALRUS_E_NOT_FOUND
                        ? "`walrus group ls` lists the groups; `walrus group create NAME` creates one"
                        : NULL);
}

static bool has_shards(const struct cli *cli)
{
    char marker[PATH_MAX];
    const char *dir = cli->data_dir != NULL ? cli->data_dir : getenv("WALRUS_DATA_DIR");

    return dir != NULL && snprintf(marker, sizeof marker, "%s/" SHARDED_MARKER, dir) < PATH_MAX &&
           access(marker, F_OK) == 0;
}

int cli_fail_log(const struct cli *cli, const struct walrus_error *error, const char *hint)
{
    char other[PATH_MAX];
    char text[3 * PATH_MAX];

    if (error->code == WALRUS_E_NOT_FOUND && has_shards(cli))
        return cli_fail(cli, error, "this node has a log for each shard; give -D DIR/.shard-N/log");
    if (error->code == WALRUS_E_NOT_FOUND && cli->instance_key != NULL)
        return cli_fail(cli, error, "-k (--key) selects a separate log and is not a message key; -D DIR selects the log");
    if (error->code == WALRUS_E_NOT_FOUND && cli_find_other_log(cli, true, other)) {
        snprintf(text, sizeof(text), "there is a log in '%s'; -D %s or WALRUS_DATA_DIR selects the log", other,
                 SHELL_WORD(other));
        return cli_fail(cli, error, text);
    }
    if (error->code == WALRUS_E_READ_ONLY)
        hint = "commands that only read still work, and so does `walrusfs -o ro`";
    return cli_fail(cli, error,
                    error->code == WALRUS_E_NOT_FOUND
                        ? "-D DIR or WALRUS_DATA_DIR selects the log; `walrus produce TOPIC` creates one"
                        : hint);
}

bool cli_parse_u64(const char *text, uint64_t *value)
{
    return walrus_count_parse(text, value, NULL) == WALRUS_OK;
}

bool cli_parse_duration_ns(const char *text, uint64_t *duration_ns)
{
    const uint64_t second_ns = 1000000000u;

    return walrus_duration_parse(text, second_ns, duration_ns, NULL) == WALRUS_OK &&
           *duration_ns < 1000000000u * second_ns;
}

/* True if the text ends with a digit, so that the default unit applies. */
static bool lacks_unit(const char *text)
{
    size_t length = strlen(text);

    text = word_trim(text, &length);
    return length > 0 && isdigit((unsigned char)text[length - 1]);
}

uint64_t cli_duration_option(struct argp_state *state, const char *option, const char *text, uint64_t least_ns,
                             uint64_t most_ns, const char *expected)
{
    uint64_t duration_ns = 0;

    if (!cli_parse_duration_ns(text, &duration_ns) || duration_ns < least_ns || duration_ns > most_ns)
        argp_error(state, "invalid value '%s' for %s: expected %s%s", text, option, expected,
                   lacks_unit(text) ? "; a number without a unit means seconds" : "");
    return duration_ns;
}

bool cli_parse_bytes(const char *text, uint64_t *bytes)
{
    return walrus_size_parse(text, bytes, NULL) == WALRUS_OK;
}

bool cli_parse_byte(const char *text, char *byte)
{
    static const char escapes[] = "n\nr\rt\t0\0\\\\";
    unsigned value;
    int consumed = 0;

    if (text[0] != '\\' || text[1] == '\0') {
        *byte = text[0];
        return text[0] != '\0' && text[1] == '\0';
    }
    if (text[1] == 'x') {
        if (sscanf(text + 2, "%2x%n", &value, &consumed) != 1 || text[2 + consumed] != '\0')
            return false;
        *byte = (char)value;
        return true;
    }
    for (size_t i = 0; i + 1 < sizeof(escapes); i += 2) {
        if (text[1] == escapes[i] && text[2] == '\0') {
            *byte = escapes[i + 1];
            return true;
        }
    }
    return false;
}

/* One signal may come just before a call that blocks: the alarm comes again until the call has been interrupted. */
static void on_signal(int number)
{
    if (number != SIGALRM)
        stop_signal = number;
    alarm(1);
}

void cli_catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal}; /* no SA_RESTART: blocked reads and writes must wake */

    sigemptyset(&action.sa_mask);
    signal_set_unless_ignored(SIGINT, &action);
    signal_set_unless_ignored(SIGTERM, &action);
    signal_set_unless_ignored(SIGHUP, &action);
    sigaction(SIGALRM, &action, NULL);
}

int cli_stop_signal(void)
{
    return stop_signal;
}
