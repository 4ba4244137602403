/* network_missing.c - takes the place of remote_log.c in a build without network/. */
#include "tools/cli/network_missing.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/cli/remote_log.h"

int network_missing_run(struct cli *cli, int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--help") == 0)
        cli_parse(cli, argc, argv, NULL); /* ends the program */
    return cli_error(cli, CLI_UNAVAILABLE, "cannot run this command: " NETWORK_MISSING);
}

static void refuse_option(const char *name)
{
    (void)fprintf(stderr, "walrus: cannot use %s: " NETWORK_MISSING "\n", name);
    exit(CLI_UNAVAILABLE);
}

void remote_log_set_credential(const char *path)
{
    (void)path;
    refuse_option("--credential");
}

void remote_log_set_timeout(const char *text)
{
    (void)text;
    refuse_option("--remote-timeout");
}

const char *remote_log_credential(void)
{
    return NULL;
}

const char *remote_log_timeout(void)
{
    return NULL;
}

void remote_log_give_up_early(void)
{
}

bool remote_log_has_outage(void)
{
    return false;
}

enum url_suspicion remote_log_suspicion(void)
{
    return SUSPECT_LOG;
}

enum walrus_code remote_log_open(const struct walrus_options *options, int (*stop_signal)(void), struct service **log,
                                 struct walrus_error *error)
{
    (void)stop_signal, (void)log;
    return service_fail(error, WALRUS_E_IO, ENOSYS, "cannot open %.100s: " NETWORK_MISSING, options->data_dir);
}
