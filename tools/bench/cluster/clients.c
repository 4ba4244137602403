#include "tools/bench/cluster/clients.h"

#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "tools/bench/compare/wire.h"
#include "tools/cli/programs.h"

int clients_run(struct bench *bench, const char *script, const char *const words[4], double *seconds)
{
    const char *argv[] = {"/bin/sh", "-ec", script, "sh", words[0], words[1], words[2], words[3], NULL};
    char output[PATH_MAX];
    char last[LAST_MESSAGE_BYTES];

    (void)snprintf(output, sizeof(output), "%s/script.log", bench->dir);
    uint64_t begin_ns = monotonic_ns();
    int exit_status = wire_run((char *const *)argv, output);
    if (seconds != NULL)
        *seconds = (double)(monotonic_ns() - begin_ns) / 1e9;
    return exit_status == 0 ? CLI_OK
                            : cli_error(bench->cli, CLI_IO, "this failed on %s: %s: %s", words[0], script,
                                        last_message(output, last));
}

int clients_write_input(struct bench *bench, const struct clients *clients, uint64_t count, unsigned line_bytes)
{
    FILE *input = fopen(clients->input, "we");

    for (uint64_t line = 0; input != NULL && line < count; line++)
        (void)fprintf(input, "%0*llu\n", (int)line_bytes - 1, (unsigned long long)line);
    bool written = input != NULL && ferror(input) == 0;
    if (input != NULL && fclose(input) == 0 && written)
        return CLI_OK;
    return cli_error(bench->cli, CLI_IO, "cannot write %s: %s", clients->input, strerror(errno));
}

static bool is_mounted(struct bench *bench, void *mount)
{
    char path[PATH_MAX];

    (void)bench;
    (void)snprintf(path, sizeof(path), "%s/.walrus/version", (const char *)mount);
    return access(path, F_OK) == 0;
}

static void put_on_path(char *program)
{
    const char *old = getenv("PATH");
    char *path = NULL;

    if (asprintf(&path, "%s:%s", dirname(program), old != NULL ? old : "/usr/bin:/bin") < 0)
        return;
    (void)setenv("PATH", path, 1);
    free(path);
}

void clients_find_programs(struct clients *clients)
{
    char program[PATH_MAX];

    if (program_find("walrusfs", "../../fs", BINDIR_FROM_PRIVATE_DIR, program))
        put_on_path(program);
    if (program_find("walrus", "..", BINDIR_FROM_PRIVATE_DIR, clients->walrus))
        put_on_path(memcpy(program, clients->walrus, PATH_MAX));
}

int clients_prepare(struct bench *bench, struct clients *clients)
{
    struct servers *servers = bench->context;

    clients_find_programs(clients);
    (void)snprintf(servers->key, sizeof(servers->key), "%s/key", servers->dir);
    (void)snprintf(clients->credential, PATH_MAX, "%s/credential", servers->dir);
    (void)snprintf(clients->input, PATH_MAX, "%s/input", servers->dir);
    return clients_run(bench,
                       "umask 077; \"$3\" cluster key \"$1\"; "
                       "\"$3\" credential create bench --cluster-key \"$1\" --rights read,write,admin >\"$2\"",
                       (const char *[4]){servers->key, clients->credential, clients->walrus}, NULL);
}

int clients_await_mount(struct bench *bench, const char *mount)
{
    return servers_await(bench, "a mount", SERVERS_START_S, is_mounted, (void *)mount);
}

int clients_mount(struct bench *bench, const struct clients *clients, struct server *mount, const struct server *node)
{
    char url[64];
    int status = server_add_mount(bench, mount);

    (void)snprintf(url, sizeof(url), "walrus://127.0.0.1:%u", node->client_port);
    if (status == CLI_OK)
        status = server_start(bench, mount,
                              (const char *[]){clients->walrus, "-D", url, "--credential", clients->credential, "mount",
                                               "-f", "-oauto_unmount", mount->mount, NULL});
    return status == CLI_OK ? clients_await_mount(bench, mount->mount) : status;
}
