/* walrus bench all: runs the steps, keeps what they print, draw and say, and tells how far it is. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/signals.h"
#include "tools/cli/bench_program.h"
#include "tools/cmd/commands.h"
#include "tools/cli/output.h"
#include "tools/cli/progress.h"
#include "tools/bench/all/all.h"
#include "tools/bench/common/gnuplot.h"

#define POLL_US 100000u

/* ---- one step ---------------------------------------------------------------------------------------------------- */

/* What a step's process is given: the words, and room for those that are made here. */
struct words {
    char *argv[ALL_ARGUMENTS_MAX + 12];
    unsigned count;
    char texts[6][BENCH_PATH_BYTES + 64];
    unsigned text_count;
};

static void add_word(struct words *words, const char *word)
{
    words->argv[words->count++] = (char *)word;
    words->argv[words->count] = NULL;
}

static void add_option(struct words *words, const char *option, const char *value)
{
    char *text = words->texts[words->text_count++];

    snprintf(text, sizeof(words->texts[0]), "%s=%s", option, value);
    add_word(words, text);
}

static void add_file(struct words *words, const struct all_run *run, const char *option, const char *name,
                     const char *ending)
{
    char path[BENCH_PATH_BYTES];

    snprintf(path, sizeof(path), "%.4000s/%s%s", run->output, name, ending);
    add_option(words, option, path);
}

static void set_words(struct words *words, const struct all_run *run, const struct all_step *step)
{
    char ending[8];

    snprintf(ending, sizeof(ending), ".%s", run->format);
    add_word(words, run->self);
    add_word(words, step->command[0]);
    add_word(words, step->command[1]);
    for (size_t i = 0; step->arguments[run->length][i] != NULL; i++)
        add_word(words, step->arguments[run->length][i]);
    add_word(words, "--json");
    if (run->dir != NULL)
        add_option(words, "--dir", run->dir);
    if (step->is_reference) {
        add_file(words, run, "--output", step->name, "");
        if (run->draws)
            add_option(words, "--plots", run->format);
        return;
    }
    add_file(words, run, "--csv", step->name, ".csv");
    if (run->draws)
        add_file(words, run, "--plot", step->name, ending);
}

/* "walrus bench writes -t 1": what one would type to get the same. */
static void note_command(struct all_result *result, const struct all_step *step, enum all_length length)
{
    size_t used =
        (size_t)snprintf(result->command, sizeof(result->command), "walrus %s %s", step->command[0], step->command[1]);

    for (size_t i = 0; step->arguments[length][i] != NULL && used < sizeof(result->command); i++)
        used +=
            (size_t)snprintf(result->command + used, sizeof(result->command) - used, " %s", step->arguments[length][i]);
}

static int open_file(const struct all_run *run, const char *name, const char *ending)
{
    char path[BENCH_PATH_BYTES];

    snprintf(path, sizeof(path), "%.4000s/%s%s", run->output, name, ending);
    return open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
}

static void tell_words(const struct all_run *run, const char *name)
{
    char path[BENCH_PATH_BYTES];
    char line[512];
    FILE *file;

    snprintf(path, sizeof(path), "%.4000s/%s.log", run->output, name);
    file = fopen(path, "re");
    while (file != NULL && fgets(line, sizeof(line), file) != NULL)
        fputs(line, stderr);
    if (file != NULL)
        fclose(file);
}

static pid_t start(const struct all_run *run, const struct all_step *step, struct words *words)
{
    int out_fd = open_file(run, step->name, ".jsonl");
    int log_fd = open_file(run, step->name, ".log");
    pid_t child = out_fd < 0 || log_fd < 0 ? -1 : fork();

    if (child == 0) {
        dup2(out_fd, STDOUT_FILENO);
        dup2(log_fd, STDERR_FILENO);
        signal_set_unless_ignored(SIGINT, &(struct sigaction){.sa_handler = SIG_DFL});
        signal_set_unless_ignored(SIGTERM, &(struct sigaction){.sa_handler = SIG_DFL});
        signal_set_unless_ignored(SIGHUP, &(struct sigaction){.sa_handler = SIG_DFL});
        execv(words->argv[0], words->argv);
        _exit(127);
    }
    int error = errno;
    if (out_fd >= 0)
        close(out_fd);
    if (log_fd >= 0)
        close(log_fd);
    errno = error;
    return child;
}

/* Waits, and tells of the time that goes by; a signal that asks us to stop is passed on. */
static int wait_for(pid_t child, struct progress *progress, uint64_t done_s, unsigned expected_s)
{
    uint64_t begin_ns = monotonic_ns();
    bool passed_on = false;
    int ended = 0;

    for (;;) {
        uint64_t seconds = (monotonic_ns() - begin_ns) / 1000000000u;
        pid_t got = waitpid(child, &ended, WNOHANG);

        if (got == child || (got < 0 && errno != EINTR))
            return WIFEXITED(ended) ? WEXITSTATUS(ended) : CLI_UNAVAILABLE;
        progress_update(progress, done_s + (seconds < expected_s ? seconds : expected_s));
        if (cli_stop_signal() != 0 && !passed_on) {
            signal_process(child, SIGTERM);
            passed_on = true;
        }
        usleep(POLL_US);
    }
}

static int run_step(struct all_run *run, size_t index, struct progress *progress, uint64_t done_s)
{
    const struct all_step *step = &all_steps[index];
    struct all_result *result = &run->results[index];
    struct words *words = calloc(1, sizeof(*words));
    uint64_t begin_ns = monotonic_ns();
    int status;
    pid_t child;

    if (words == NULL)
        return cli_error(run->cli, CLI_UNAVAILABLE, "out of memory");
    set_words(words, run, step);
    note_command(result, step, run->length);
    child = start(run, step, words);
    free(words);
    if (child < 0)
        return cli_error(run->cli, CLI_IO, "cannot write %s: %s", run->output, strerror(errno));
    status = wait_for(child, progress, done_s, step->seconds[run->length]);
    result->seconds = (double)(monotonic_ns() - begin_ns) / 1e9;
    result->state = status == CLI_OK ? ALL_DONE : status == CLI_UNAVAILABLE ? ALL_UNAVAILABLE : ALL_FAILED;
    if (cli_stop_signal() != 0)
        return CLI_TIMEOUT; /* main() ends by the signal */
    progress_hide(progress);
    tell_words(run, step->name);
    if (run->cli->json)
        out_json(&std_out, json_pack("{s:s, s:s, s:f, s:i}", "step", step->name, "command", result->command, "seconds",
                                     result->seconds, "code", status));
    else
        out_printf(&std_out, "%-10s %6.1f s  %s%s\n", step->name, result->seconds, result->command,
                   result->state == ALL_DONE          ? ""
                   : result->state == ALL_UNAVAILABLE ? ": skipped, not available here"
                                                      : ": failed");
    out_flush(&std_out);
    return status == CLI_UNAVAILABLE ? CLI_OK : status;
}

/* ---- all of them ------------------------------------------------------------------------------------------------- */

static bool is_wanted(const struct all_run *run, const struct all_step *step)
{
    bool wanted = run->cli->argument_count == 0;

    for (unsigned i = 0; i < run->cli->argument_count; i++)
        wanted = wanted || strcmp(run->cli->arguments[i], step->name) == 0;
    return wanted;
}

static int run_steps(struct all_run *run)
{
    struct progress progress;
    uint64_t total_s = 0;
    uint64_t done_s = 0;
    int status = CLI_OK;

    for (size_t i = 0; i < all_step_count; i++)
        total_s += is_wanted(run, &all_steps[i]) ? all_steps[i].seconds[run->length] : 0;
    progress_begin(&progress, "all, seconds", false, total_s);
    for (size_t i = 0; i < all_step_count && status != CLI_TIMEOUT; i++) {
        int ended;

        if (!is_wanted(run, &all_steps[i]))
            continue;
        ended = run_step(run, i, &progress, done_s);
        done_s += all_steps[i].seconds[run->length];
        progress_update(&progress, done_s);
        status =
            status == CLI_OK || ended == CLI_TIMEOUT ? ended : status; /* one that fails does not keep the others */
    }
    progress_end(&progress);
    return status;
}

static int run(struct all_run *run)
{
    int status;
    int summed;

    if (mkdir(run->output, 0777) != 0 && errno != EEXIST)
        return cli_error(run->cli, CLI_IO, "cannot write %s: %s", run->output, strerror(errno));
    if (readlink("/proc/self/exe", run->self, sizeof(run->self) - 1) < 0)
        return cli_error(run->cli, CLI_UNAVAILABLE, "cannot find this program through /proc/self/exe: %s",
                         strerror(errno));
    run->draws = gnuplot_is_there();
    if (!run->draws)
        cli_note(run->cli, "drawing no pictures: no gnuplot found (apt-get install gnuplot-nox)");
    run->begun = time(NULL);
    run->load_before = all_load();
    cli_catch_signals();
    status = run_steps(run);
    if (cli_stop_signal() != 0)
        return status;
    summed = all_summary(run);
    if (summed == CLI_OK && !run->cli->json)
        out_printf(&std_out, "\nsummary: %s/summary.md\n", run->output);
    return status != CLI_OK ? status : summed;
}

/* ---- options ----------------------------------------------------------------------------------------------------- */

enum { KEY_OUTPUT = CLI_KEY_PRIVATE, KEY_QUICK, KEY_FULL, KEY_PLOTS };

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct all_run *run = state->input;

    switch (key) {
    case KEY_OUTPUT:
        run->output = argument;
        return 0;
    case KEY_QUICK:
        run->length = ALL_QUICK;
        return 0;
    case KEY_FULL:
        run->length = ALL_FULL;
        return 0;
    case KEY_PLOTS:
        run->format = argument;
        if (strcmp(argument, "svg") != 0 && strcmp(argument, "png") != 0)
            argp_error(state, "invalid value '%s' for --plots (expected svg or png)", argument);
        return 0;
    case BENCH_KEY_DIR:
        run->dir = argument;
        return 0;
    case ARGP_KEY_END:
        for (unsigned i = 0; i < run->cli->argument_count; i++) {
            bool known = false;

            for (size_t j = 0; j < all_step_count; j++)
                known = known || strcmp(run->cli->arguments[i], all_steps[j].name) == 0;
            if (!known)
                argp_error(state, "unknown step '%s'; --help lists the steps", run->cli->arguments[i]);
        }
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static int run_bench_all(struct cli *cli, int argc, char **argv)
{
    static struct all_run all = {.length = ALL_SHORT, .output = "bench-results", .format = "svg"};

    all.cli = cli;
    cli_parse(cli, argc, argv, &all);
    return run(&all);
}

static const struct argp_option bench_all_options[] = {
    {"output", KEY_OUTPUT, "DIR", 0, "directory for the results; created if missing (default bench-results)", 0},
    {"quick", KEY_QUICK, NULL, 0, "only check that every step works (about 20 seconds)", 0},
    {"full", KEY_FULL, NULL, 0, "use longer runs and larger logs (about 30 minutes)", 0},
    {"plots", KEY_PLOTS, "svg|png", 0, "format of the pictures (default svg)", 0},
    BENCH_DIR_OPTION,
    {0},
};

const struct command cmd_bench_all = {
    .name = "bench all",
    .summary = BENCH_ALL_SUMMARY,
    .parse = parse,
    .arguments = "[STEP...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Runs every benchmark, in about five minutes. It writes each step's results (STEP.jsonl, STEP.csv), a picture "
        "(STEP.svg) and summary.md into a directory. The steps, all by default, are writes, scaling, batch, reads, "
        "peers, "
        "mount, open, topics, scale, limits and reference.\v"
        "A step is skipped if something that it needs is missing, such as FUSE or the other logs. If a step fails, the "
        "others still run, and the command exits with that step's code.",
    .options = bench_all_options,
    .run = run_bench_all,
};
