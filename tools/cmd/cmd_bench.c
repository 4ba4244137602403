/* walrus bench - hands its arguments to the driver in tools/bench, which also has the options and the help. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/programs.h"
#include "tools/cmd/commands.h"

static bool find_driver(char driver[PATH_MAX])
{
    return program_find("walrus-bench", "bench", PRIVATE_DIR_FROM_BINDIR, driver);
}

/* Replaces this process. Returns errno if it cannot. */
static int run_driver(const char *driver, bool as_json, char **arguments, size_t count)
{
    char walrus[PATH_MAX];

    if (realpath("/proc/self/exe", walrus) == nullptr)
        return errno;
    /* -B leaves no compiled files in the installation. */
    const char *leading[] = {"python3", "-B", driver, walrus, "--json"};
    const size_t leading_count = sizeof(leading) / sizeof(leading[0]) - (as_json ? 0 : 1);
    const char **words = calloc(leading_count + count + 1, sizeof(*words));
    if (words == nullptr)
        return ENOMEM;
    memcpy(words, leading, leading_count * sizeof(*words));
    memcpy(words + leading_count, arguments, count * sizeof(*words));
    execvp(words[0], (char *const *)words);
    const int error = errno;
    free(words);
    return error;
}

void cmd_bench_complete(const char *typed)
{
    char driver[PATH_MAX];
    char *option = nullptr;

    if (find_driver(driver) && asprintf(&option, "--complete=%s", typed) >= 0) {
        (void)run_driver(driver, false, &option, 1);
        free(option);
    }
}

static int run_bench(struct cli *cli, int argc, char **argv)
{
    char driver[PATH_MAX];

    if (!find_driver(driver))
        return cli_error(cli, CLI_UNAVAILABLE,
                         "cannot find the benchmarks at %s; install them together with walrus, "
                         "or run ninja in the build directory",
                         driver);
    const int error = run_driver(driver, cli->json, argv + 1, (size_t)argc - 1);
    return cli_error(cli, CLI_UNAVAILABLE, "the benchmarks need Python 3.11 or later; cannot run python3: %s",
                     strerror(error));
}

const struct command cmd_bench = {.name = "bench", .summary = "measure walrus on this machine", .run = run_bench};
