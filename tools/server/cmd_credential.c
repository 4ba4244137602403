/* walrus credential create, show and revoke. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/escape.h"
#include "network/remote/gateway/gateway.h"
#include "service/report/json_value.h"
#include "tools/cli/output.h"
#include "tools/server/cluster_ask.h"
#include "tools/server/commands.h"
#include "tools/server/key_files.h"

#define SECOND_NS UINT64_C(1000000000)

enum { KEY_CLUSTER_KEY = CLI_KEY_PRIVATE, KEY_RIGHTS, KEY_UID, KEY_GID, KEY_EXPIRES, KEY_INTO };

static int check_name(const struct cli *cli, const char *name)
{
    if (credential_name_is_valid(name))
        return CLI_OK;
    return cli_error(
        cli, CLI_USAGE,
        "invalid name '%s': expected up to %d letters, digits, '.', '_' and '-', starting with a letter or "
        "digit",
        name, CREDENTIAL_NAME_MAX);
}

/* ---- create ---- */

struct creation {
    struct credential credential;
    const char *key_path;
};

static uint32_t parse_id(struct argp_state *state, const char *option, const char *text)
{
    uint64_t id = 0;
    if (!cli_parse_u64(text, &id) || id >= CREDENTIAL_NO_ID)
        argp_error(state, "invalid value '%s' for --%s: expected a number", text, option);
    return (uint32_t)id;
}

static error_t parse_creation(int key, char *argument, struct argp_state *state)
{
    struct creation *creation = state->input;
    struct credential *credential = &creation->credential;
    uint64_t ns = 0;
    switch (key) {
    case KEY_CLUSTER_KEY:
        creation->key_path = argument;
        return 0;
    case KEY_RIGHTS:
        if (!credential_parse_rights(argument, &credential->rights))
            argp_error(state, "invalid value '%s' for --rights: expected a list of read, write and admin", argument);
        return 0;
    case KEY_UID:
        credential->uid = parse_id(state, "uid", argument);
        return 0;
    case KEY_GID:
        credential->gid = parse_id(state, "gid", argument);
        return 0;
    case KEY_EXPIRES:
        if (!cli_parse_duration_ns(argument, &ns) || ns < SECOND_NS)
            argp_error(state, "invalid value '%s' for --expires: expected a duration such as 12h or 90d", argument);
        credential->expires_s = realtime_ns() / SECOND_NS + ns / SECOND_NS + 1;
        return 0;
    case KEY_INTO:
        if (!credential_set_into(credential, argument))
            argp_error(state,
                       "invalid value '%s' for --into: expected a directory of the log, such as web1 or hosts/web1, of "
                       "up to %d letters and digits",
                       argument, CREDENTIAL_INTO_MAX);
        return 0;
    case ARGP_KEY_END:
        if (creation->key_path == NULL || credential->rights == 0)
            argp_error(state, "--%s is required", creation->key_path == NULL ? "cluster-key" : "rights");
        if (credential->gid != CREDENTIAL_NO_ID && credential->uid == CREDENTIAL_NO_ID)
            argp_error(state, "--gid needs --uid");
        if (credential->into[0] != '\0' && credential->rights == RIGHT_READ)
            argp_error(state, "--into limits only writing; to limit reading, use --uid");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static int run_create(struct cli *cli, int argc, char **argv)
{
    struct creation creation = {.credential = {.uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID}};
    struct buffer text = {0};
    struct stat output;
    cli_parse(cli, argc, argv, &creation);
    (void)snprintf(creation.credential.name, sizeof creation.credential.name, "%s", cli->arguments[0]);
    int status = check_name(cli, cli->arguments[0]);
    if (status == CLI_OK)
        status = credential_make(cli, &creation.credential, creation.key_path, &text);
    /* The shell has made the file with the user's umask. */
    if (status == CLI_OK && fstat(STDOUT_FILENO, &output) == 0 && S_ISREG(output.st_mode) && output.st_size == 0)
        (void)fchmod(STDOUT_FILENO, output.st_mode & S_IRWXU);
    if (status == CLI_OK)
        out_printf(&std_out, "%.*s", (int)text.length, text.chars);
    buffer_free(&text);
    return status;
}

static const struct argp_option create_options[] = {
    {"cluster-key", KEY_CLUSTER_KEY, "FILE", 0, "the key of the servers that are to admit the credential", 0},
    {"rights", KEY_RIGHTS, "LIST", 0, "any of read, write and admin, separated by commas", 0},
    {"into", KEY_INTO, "DIRECTORY", 0, "let the client change nothing outside this directory of the log", 0},
    {"uid", KEY_UID, "UID", 0, "hold the client to the permissions of this user", 0},
    {"gid", KEY_GID, "GID", 0, "that user's group (default: none)", 0},
    {"expires", KEY_EXPIRES, "TIME", 0, "end the credential after TIME (default: never)", 0},
    {0},
};

const struct command cmd_credential_create = {
    .name = "credential create",
    .summary = "create a credential for remote clients",
    .parse = parse_creation,
    .arguments = "NAME",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Prints a credential. Redirect it to a file, which gets the mode 0600, and give that file to the client. No "
           "server needs to run, and none stores the credential.\v"
           "The right read allows listing, reading and backups. The right write allows appending and "
           "creating topics. Consuming needs both. The right admin allows deleting, settings, groups and managing the "
           "cluster. No right includes another.\n\n"
           "Give a machine that only sends logs --rights write --into NAME. Then it can neither read nor change the "
           "logs of other machines.",
    .options = create_options,
    .run = run_create,
};

/* ---- show ---- */

static json_t *number_or_null(uint64_t number, uint64_t absent)
{
    return number != absent ? json_integer((json_int_t)number) : json_null();
}

static void print_credential(const struct credential *credential, const char *rights)
{
    char expiry[32] = "never";
    char into[4 * sizeof credential->into];
    const time_t seconds = (time_t)credential->expires_s;
    struct tm parts;
    if (seconds != 0 && gmtime_r(&seconds, &parts) != NULL)
        (void)strftime(expiry, sizeof expiry, "%Y-%m-%dT%H:%M:%SZ", &parts);
    out_printf(&std_out, "name     %s\nrights   %s\n", credential->name, rights);
    if (credential->into[0] != '\0')
        out_printf(&std_out, "into     %s\n", escape_string(credential->into, into, sizeof into));
    if (credential->uid != CREDENTIAL_NO_ID)
        out_printf(&std_out, "uid      %u\n", credential->uid);
    if (credential->gid != CREDENTIAL_NO_ID)
        out_printf(&std_out, "gid      %u\n", credential->gid);
    bool has_expired = seconds != 0 && credential->expires_s <= realtime_ns() / SECOND_NS;
    out_printf(&std_out, "%s  %s\n", has_expired ? "expired" : "expires", expiry);
}

static int run_show(struct cli *cli, int argc, char **argv)
{
    struct credential credential;
    struct walrus_error error;
    struct buffer rights = {0};
    cli_parse(cli, argc, argv, NULL);
    if (credential_load(cli->arguments[0], &credential, NULL, &error) != WALRUS_OK)
        return cli_error(cli, cli_exit_code(error.code), "%s", error.message);
    credential_add_rights(&rights, credential.rights);
    buffer_append(&rights, "", 1);
    int status = rights.failed ? cli_error(cli, CLI_UNAVAILABLE, "out of memory") : CLI_OK;
    if (status == CLI_OK && cli->json)
        out_json(&std_out, json_pack("{s:s, s:s, s:o, s:o, s:o, s:o}", "name", credential.name, "rights", rights.chars,
                                     "into", credential.into[0] != '\0' ? json_name(credential.into) : json_null(),
                                     "uid", number_or_null(credential.uid, CREDENTIAL_NO_ID), "gid",
                                     number_or_null(credential.gid, CREDENTIAL_NO_ID), "expires_s",
                                     number_or_null(credential.expires_s, 0)));
    else if (status == CLI_OK)
        print_credential(&credential, rights.chars);
    buffer_free(&rights);
    return status;
}

const struct command cmd_credential_show = {
    .name = "credential show",
    .summary = "show the name, rights and expiry of a credential",
    .arguments = "FILE",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Shows what the credential in FILE states, without its secret. It asks no server, so it does not tell "
           "whether the credential was revoked.\v"
           "--json: one object: name, rights, into, uid, gid, expires_s.",
    .run = run_show,
};

/* ---- revoke ---- */

static int run_revoke(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    const char *name = cli->arguments[0];
    int status = check_name(cli, name);
    if (status == CLI_OK)
        status = cluster_ask(cli, GATEWAY_REVOKE_REQUEST, name, NULL);
    if (status == CLI_OK && !cli->json)
        out_printf(&std_out, "revoked every credential named '%s'\n", name);
    if (status == CLI_OK && !cli->json)
        cli_note(cli, "servers keep no list of credentials, so a misspelt name is accepted too; compare it with "
                      "`walrus credential show FILE`");
    return status;
}

const struct command cmd_credential_revoke = {
    .name = "credential revoke",
    .summary = "revoke a credential and end its connections",
    .arguments = "NAME",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc =
        "Tells the running server or cluster to refuse every credential named NAME, for ever. Their connections end, "
        "and the entries that their clients hold are given back. Give a replacement another name.",
    .run = run_revoke,
};
