#include "tools/cli/cli.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "service/base/escape.h"
#include "service/host/mount_table.h"
#include "service/parse/words.h"
#include "tools/cli/log_notes.h"

static volatile sig_atomic_t stop_signal;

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
    case CLI_KEY_JSON:
        cli->json = true;
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp_option global_options[] = {
    {"data-dir", 'D', "DIR", 0, "data directory of the log (default: $WALRUS_DATA_DIR, or else wal_files)", 90},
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
};

/* "TOPIC" is "a topic" in a sentence. */
static const char *argument_noun(const struct command *command)
{
    static const char *const nouns[][2] = {{"TOPIC", "a topic"},
                                           {"GROUP", "a group"},
                                           {"NAME", "a name"},
                                           {"MOUNTPOINT", "a mount point"},
                                           {"FILE", "a file"},
                                           {"DIR", "a directory"},
                                           {"[FILE", "a file"},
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
    if (cli->argument_count > command->arguments_max && command->arguments_max == 1)
        argp_error(state, "too many arguments: expected one %s", strchr(argument_noun(command), ' ') + 1);
    if (cli->argument_count > command->arguments_max)
        argp_error(state, "unexpected argument '%s'", cli->arguments[command->arguments_max]);
}

static bool takes_group(const struct command *command, int key)
{
    for (const struct argp_option *option = command->options;
         option != NULL && (option->name != NULL || option->key != 0 || option->doc != NULL); option++) {
        if (option->key == key && option->arg != NULL && strcmp(option->arg, "GROUP") == 0)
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
        check_arguments(input->cli, state);
        break;
    default:
        break;
    }
    if (command->parse == NULL)
        return ARGP_ERR_UNKNOWN;
    if (takes_group(command, key))
        argument = (char *)word_group(argument);
    state->input = input->args; /* argp sets it anew for each call */
    result = command->parse(key, argument, state);
    state->input = input;
    return result;
}

void cli_parse(struct cli *cli, int argc, char **argv, void *args)
{
    static const struct argp_child children[] = {
        {&cli_global_argp, 0, "Global options:", 90}, {&short_help_argp, 0, NULL, 0}, {0}};
    const struct argp argp = {.options = cli->command->options,
                              .parser = parse_command,
                              .args_doc = cli->command->arguments,
                              .doc = cli->command->doc,
                              .children = children};
    struct parse_input input = {cli, args};
    error_t failed;

    argp_err_exit_status = CLI_USAGE;
    failed = argp_parse(&argp, argc, argv, 0, NULL, &input);
    if (failed != 0)
        exit(cli_error(cli, failed == ENOMEM ? CLI_UNAVAILABLE : CLI_USAGE, "%s", strerror(failed)));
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
        return "that name is a namespace (a directory of topics); `walrus topic ls NAME` lists its topics";
    case WALRUS_E_NO_SPACE:
        return "free disk space, for example with `walrus trim` or `walrus topic rm`, and try again; no acknowledged "
               "entry is lost";
    case WALRUS_E_DAMAGED:
        return "`walrus check` lists the damage; use --skip-damage with cat, tail or consume to read past it";
    case WALRUS_E_VERSION:
        return "a newer version of walrus wrote this log; upgrade walrus to open it";
    case WALRUS_E_REFUSED:
        return "an earlier sync failed; check the disk, then remount or reopen the log";
    case WALRUS_E_READ_ONLY:
        return "the log is read-only; `cat` and `peek` still work, but changes need both walrusfs and the disk mounted "
               "without -o ro";
    case WALRUS_E_PERMISSION:
        return "the data directory and its files must belong to one user; run as that user, or fix the owner with "
               "`chown -R`";
    default:
        return NULL;
    }
}

static void say(const struct cli *cli, const char *format, va_list arguments)
{
    fprintf(stderr, cli->command != NULL ? "walrus %s: " : "walrus: ", cli->command != NULL ? cli->command->name : "");
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
}

int cli_error(const struct cli *cli, int exit_code, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    say(cli, format, arguments);
    va_end(arguments);
    return exit_code;
}

void cli_note(const struct cli *cli, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    say(cli, format, arguments);
    va_end(arguments);
}

/* No disk says that: the daemon that has the log ended, and its connections with it. */
static bool daemon_is_gone(const struct walrus_error *error)
{
    return error->code == WALRUS_E_IO && (error->system_errno == ECONNRESET || error->system_errno == EPIPE);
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
        hint = "the running daemon is a different version; run `walrus umount MOUNTPOINT` and mount the log again";
    /* EPERM: the message says what to change. */
    if (hint == NULL && !(error->code == WALRUS_E_PERMISSION && error->system_errno == EPERM))
        hint = default_hint(error->code);
    cli_error(cli, 0, "%s", error->message[0] != '\0' ? error->message : walrus_code_name(error->code));
    if (hint != NULL)
        fprintf(stderr, "  hint: %s\n", hint);
    return daemon_is_gone(error) ? CLI_UNAVAILABLE : cli_exit_code(error->code);
}

int cli_fail_group(const struct cli *cli, const struct walrus_error *error)
{
    return cli_fail(cli, error,
                    error->code == WALRUS_E_NOT_FOUND
                        ? "`walrus group ls` lists the groups; `walrus group create` creates one"
                        : NULL);
}

int cli_fail_log(const struct cli *cli, const struct walrus_error *error, const char *hint)
{
    if (error->code == WALRUS_E_READ_ONLY)
        hint = "commands that only read still work, and so does `walrusfs -o ro`";
    return cli_fail(cli, error,
                    error->code == WALRUS_E_NOT_FOUND
                        ? "-D DIR or WALRUS_DATA_DIR selects the log; `walrus produce TOPIC` creates one"
                        : hint);
}

enum walrus_code cli_read_options(const struct cli *cli, struct walrus_options *options, struct walrus_error *error)
{
    enum walrus_code code = walrus_options_init(options, error);

    if (code != WALRUS_OK)
        return code;
    if (cli->data_dir != NULL)
        options->data_dir = cli->data_dir;
    if (cli->instance_key != NULL)
        options->instance_key = cli->instance_key;
    if (cli->only_reads)
        options->access = WALRUS_READ_ONLY;
    return WALRUS_OK;
}

struct enclosing_mount {
    char path[PATH_MAX];
    size_t longest;
    char *log_dir;
};

static bool note_mount(const struct mount_entry *mount, void *context)
{
    struct enclosing_mount *found = context;
    size_t length = strlen(mount->path);

    if (length >= found->longest && strncmp(found->path, mount->path, length) == 0 &&
        (found->path[length] == '\0' || found->path[length] == '/')) {
        found->longest = length;
        snprintf(found->log_dir, PATH_MAX, "%s", mount->is_walrus ? mount->source : "");
    }
    return false;
}

bool cli_is_in_mount(const char *dir, char log_dir[PATH_MAX])
{
    struct enclosing_mount found = {.log_dir = log_dir};
    char copy[PATH_MAX];

    log_dir[0] = '\0';
    snprintf(copy, sizeof(copy), "%s", dir);
    if (realpath(dir, found.path) != NULL || realpath(dirname(copy), found.path) != NULL)
        (void)mount_table_walk(note_mount, &found);
    return log_dir[0] != '\0';
}

int cli_options(const struct cli *cli, struct walrus_options *options)
{
    char mounted[PATH_MAX];
    struct walrus_error error = {0};

    if (cli_read_options(cli, options, &error) != WALRUS_OK)
        return cli_fail(cli, &error, "correct or unset that environment variable");
    if (!cli_is_in_mount(options->data_dir, mounted))
        return CLI_OK;
    cli_error(cli, 0, "'%s' is inside a walrus mount, so it cannot be a data directory", options->data_dir);
    fprintf(stderr, "  hint: to use the mounted log, give -D %s (and -k KEY if it was mounted with a key)\n", mounted);
    return CLI_USAGE;
}

/* holder: as cli_try_log(); NULL: waits a while if another process has it, and says so. */
static int open_log(const struct cli *cli, bool create, pid_t *holder, struct service **log)
{
    struct walrus_options options;
    struct walrus_error error = {0};
    int status = cli_options(cli, &options);

    if (status != CLI_OK)
        return status;
    options.create = create;
    if (holder != NULL)
        options.lock_wait_ms = 0;
    bool is_second = create && !options.quiet && log_is_new_beside_another(&options);
    if (service_open(&options, log, &error) == WALRUS_OK) {
        struct walrus_log_info info;
        if (is_second)
            cli_note(cli,
                     "created a new log in '%s/%s' beside an existing one; -k (WALRUS_INSTANCE_KEY) selects a separate "
                     "log and is not a message key",
                     options.data_dir, options.instance_key);
        if (!options.quiet && !service_is_remote(*log) && service_log_info(*log, &info, &error) == WALRUS_OK &&
            info.recovered_damages > 0)
            cli_note(cli, "%s (run `walrus check` for details)", info.recovery_note);
        return CLI_OK;
    }
    if (holder != NULL && error.code == WALRUS_E_BUSY) {
        const char *who = strstr(error.message, "held by process ");

        *holder = who != NULL ? (pid_t)atoi(who + strlen("held by process ")) : 0;
        return CLI_LOCKED;
    }
    if (error.code == WALRUS_E_PERMISSION && strstr(error.message, "held by process ") != NULL)
        return cli_fail(cli, &error, "run as the user who owns that process, or as root");
    if (error.code == WALRUS_E_NOT_FOUND && create)
        return cli_fail(cli, &error, "the parent of the data directory must exist");
    /* Most often nobody named a log, and the current directory is somebody else's. */
    if (error.code == WALRUS_E_PERMISSION && create && access(options.data_dir, F_OK) != 0 && errno == ENOENT)
        return cli_fail(cli, &error,
                        "you cannot create the log there; choose another directory with -D DIR or WALRUS_DATA_DIR");
    return cli_fail_log(cli, &error, NULL);
}

int cli_open_log(const struct cli *cli, bool create, struct service **log)
{
    return open_log(cli, create, NULL, log);
}

int cli_try_log(const struct cli *cli, bool create, struct service **log, pid_t *holder)
{
    return open_log(cli, create, holder, log);
}

int cli_close_log(const struct cli *cli, struct service *log, int status)
{
    struct walrus_error error = {0};

    if (service_close(log, &error) == WALRUS_OK)
        return status;
    cli_fail(cli, &error, NULL);
    return status == CLI_OK ? cli_exit_code(error.code) : status;
}

int cli_check_topic_name(const struct cli *cli, const char *name)
{
    char shown[128];

    if (walrus_name_is_valid(name))
        return CLI_OK;
    escape_string(name, shown, sizeof(shown));
    return cli_error(cli, CLI_USAGE, "invalid topic name '%s%s': %s", shown, strlen(name) >= sizeof(shown) ? "..." : "",
                     word_name_problem(name));
}

struct walrus_attributes cli_new_attributes(void)
{
    mode_t mask = umask(0); /* there is no other way to ask */

    umask(mask);
    return (struct walrus_attributes){.mode = 0666 & ~mask, .uid = geteuid(), .gid = getegid()};
}

int cli_open_topic(const struct cli *cli, struct service *log, const char *name, unsigned flags,
                   const struct walrus_topic_settings *settings, struct service_topic **topic)
{
    struct walrus_error error = {0};

    if (cli_check_topic_name(cli, name) != CLI_OK)
        return CLI_USAGE;
    if (service_topic_open(log, name, flags, settings, topic, &error) != WALRUS_OK)
        return cli_fail(cli, &error, NULL);
    return CLI_OK;
}

int cli_on_log(const struct cli *cli, bool create, int (*work)(struct service *log, void *args), void *args)
{
    struct service *log = NULL;
    int status = cli_open_log(cli, create, &log);

    if (status == CLI_OK)
        status = work(log, args);
    return cli_close_log(cli, log, status);
}

int cli_on_topic(const struct cli *cli, const char *name,
                 int (*work)(struct service *log, struct service_topic *topic, void *args), void *args)
{
    struct service *log = NULL;
    struct service_topic *topic = NULL;
    int status = cli_open_log(cli, false, &log);

    if (status == CLI_OK)
        status = cli_open_topic(cli, log, name, 0, NULL, &topic);
    if (status == CLI_OK)
        status = work(log, topic, args);
    service_topic_close(topic);
    return cli_close_log(cli, log, status);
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
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    sigaction(SIGALRM, &action, NULL);
}

int cli_stop_signal(void)
{
    return stop_signal;
}

uint64_t cli_clock_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}
