/* walrus-cli - a client for the TCP protocol of `walrus serve`, with the subcommands of Distributed Walrus. */
#include <argp.h>
#include <errno.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "service/base/escape.h"
#include "service/base/clock.h"
#include "service/net/credential.h"
#include "network/tcp/text_protocol.h"
#include "tools/client/prompt.h"

#define CONNECT_TIMEOUT_MS 10000
#define REPLY_TIMEOUT_MS 120000

enum { KEY_ADDRESS = 0x100, KEY_CLUSTER_KEY, KEY_CREDENTIAL, KEY_VERSION };

struct subcommand {
    const char *name;
    const char *verb; /* NULL: the shell */
    int argument_count;
    const char *usage;
};

static const struct subcommand subcommands[] = {
    {"repl", NULL, 0, "repl"},      {"register", "REGISTER", 1, "register TOPIC"}, {"put", "PUT", 2, "put TOPIC DATA"},
    {"get", "GET", 1, "get TOPIC"}, {"state", "STATE", 1, "state TOPIC"},          {"metrics", "METRICS", 0, "metrics"},
};

struct client {
    const char *address;
    const char *key_path;
    const char *credential_path;
    const struct subcommand *subcommand;
    char **arguments;
    struct link_key *key;
    struct link link;
    struct buffer reply;
};

static void print(FILE *to, const char *before, const void *bytes, size_t size)
{
    struct buffer shown = {0};
    buffer_printf(&shown, "%s", before);
    if (isatty(fileno(to)) != 0)
        escape_add_lines(&shown, bytes, size);
    else
        buffer_append(&shown, bytes, size);
    buffer_append(&shown, "\n", 1);
    if (shown.failed || fwrite(shown.bytes, shown.length, 1, to) != 1 || fflush(to) != 0) {
        perror("walrus-cli: cannot write the output");
        exit(EXIT_FAILURE);
    }
    buffer_free(&shown);
}

/* A server sends nothing between requests, except when it closes an idle connection. */
static enum walrus_code connect_client(struct client *client, struct walrus_error *error)
{
    uint8_t byte = 0;
    size_t got = 0;
    if (client->link.fd >= 0 && link_read_some(&client->link, &byte, 1, &got, 0) == ETIMEDOUT)
        return WALRUS_OK;
    link_close(&client->link);
    enum walrus_code code = link_connect(&client->link, client->address, client->key, CONNECT_TIMEOUT_MS, error);
    if (code != WALRUS_OK && error->system_errno == ECONNREFUSED)
        return service_fail(error, code, ECONNREFUSED,
                            "cannot connect to %s: %s; --addr must name the server's client port, which is 8080 unless "
                            "`walrus serve` has --port",
                            client->address, strerror(ECONNREFUSED));
    return code;
}

static bool reply_begins(const struct client *client, const char *text)
{
    return client->reply.length >= strlen(text) && memcmp(client->reply.bytes, text, strlen(text)) == 0;
}

static bool reply_is(const struct client *client, const char *text)
{
    return client->reply.length == strlen(text) && reply_begins(client, text);
}

static bool has_verb(const char *request, size_t size, const char *verb)
{
    size_t length = strlen(verb);
    return size >= length && memcmp(request, verb, length) == 0 && (size == length || request[length] == ' ');
}

static bool reply_is_json_object(const struct client *client)
{
    /* Distributed Walrus sends unsigned 64-bit numbers, which do not fit jansson's integers. */
    json_t *value = json_loadb(client->reply.chars, client->reply.length, JSON_DECODE_INT_AS_REAL, NULL);
    bool is_object = json_is_object(value);
    json_decref(value);
    return is_object;
}

/* Whether the protocol allows this reply to the request. Other services, such as the Raft port, use frames too. */
static bool reply_is_valid(const struct client *client, const char *request, size_t size)
{
    if (reply_begins(client, "ERR"))
        return true;
    if (has_verb(request, size, "PUT") || has_verb(request, size, "REGISTER"))
        return reply_is(client, "OK");
    if (has_verb(request, size, "GET"))
        return reply_begins(client, "OK ") || reply_is(client, "OK") || reply_is(client, "EMPTY");
    if (has_verb(request, size, "STATE") || has_verb(request, size, "METRICS"))
        return reply_is_json_object(client);
    /* The shell sends any line, and another server may know more verbs. */
    return reply_begins(client, "OK ") || reply_is(client, "OK") || reply_is(client, "EMPTY") ||
           reply_is_json_object(client);
}

/* Leaves the reply in client->reply, or prints why there is none. */
static bool exchange(struct client *client, const char *request, size_t size)
{
    struct walrus_error error;
    enum walrus_code code = size > TEXT_REQUEST_MAX
                                ? service_fail(&error, WALRUS_E_TOO_LARGE, EMSGSIZE,
                                               "the request has %zu bytes; the limit is %d", size, TEXT_REQUEST_MAX)
                                : connect_client(client, &error);
    uint64_t deadline_ms = monotonic_ms() + REPLY_TIMEOUT_MS;
    int status = code == WALRUS_OK ? link_write_frame(&client->link, request, size, deadline_ms) : 0;
    if (code == WALRUS_OK && status == 0)
        status = link_read_frame(&client->link, &client->reply, UINT32_MAX, deadline_ms);
    if (status != 0) {
        bool closed = status == EPIPE || status == ECONNRESET;
        code = service_fail(&error, WALRUS_E_IO, status, "no reply from %s: %s%s", client->address,
                            closed ? "it closed the connection" : strerror(status),
                            closed && client->key == NULL ? "; if it uses TLS, add --cluster-key or --credential" : "");
        link_close(&client->link);
    } else if (code == WALRUS_OK && !reply_is_valid(client, request, size)) {
        code = service_fail(&error, WALRUS_E_IO, EPROTO,
                            "invalid reply from %s; --addr must name the client port (--port) of `walrus serve`, not "
                            "its Raft port",
                            client->address);
        link_close(&client->link);
    }
    if (code != WALRUS_OK)
        print(stderr, "walrus-cli: ", error.message, strlen(error.message));
    return code == WALRUS_OK;
}

static bool run_subcommand(struct client *client)
{
    const struct buffer *reply = &client->reply;
    struct buffer request = {0};
    buffer_printf(&request, "%s", client->subcommand->verb);
    for (int i = 0; i < client->subcommand->argument_count; i++)
        buffer_printf(&request, " %s", client->arguments[i]);
    bool answered = !request.failed && exchange(client, request.chars, request.length);
    buffer_free(&request);
    if (!answered)
        return false;
    if (reply_begins(client, "ERR"))
        print(stderr, "", reply->bytes, reply->length);
    else if (reply_begins(client, "OK "))
        print(stdout, "", reply->bytes + 3, reply->length - 3);
    else if (!reply_begins(client, "OK"))
        print(stdout, "", reply->bytes, reply->length);
    return !reply_begins(client, "ERR");
}

/* At a terminal every error has been seen. A script fails if any of its lines did. */
static bool run_shell(struct client *client)
{
    bool all_worked = true;
    prompt_begin(client->address);
    for (char *line; (line = prompt_read()) != NULL; free(line)) {
        if (strcasecmp(line, "exit") == 0 || strcasecmp(line, "quit") == 0 || strcasecmp(line, "q") == 0) {
            free(line);
            break;
        }
        bool answered = exchange(client, line, strlen(line));
        bool refused = answered && reply_begins(client, "ERR");
        if (answered)
            print(refused ? stderr : stdout, "", client->reply.bytes, client->reply.length);
        all_worked = all_worked && answered && !refused;
    }
    return all_worked || isatty(STDIN_FILENO) != 0;
}

static void parse_subcommand(struct client *client, struct argp_state *state)
{
    const char *name = state->argv[state->next];
    client->subcommand = NULL;
    for (size_t i = 0; i < sizeof subcommands / sizeof subcommands[0]; i++) {
        if (strcasecmp(name, subcommands[i].name) == 0)
            client->subcommand = &subcommands[i];
    }
    client->arguments = state->argv + state->next + 1;
    if (client->subcommand == NULL)
        argp_error(state, "unknown subcommand (expected repl, register, put, get, state or metrics)");
    else if (state->argc - state->next - 1 != client->subcommand->argument_count)
        argp_error(state, "expected: %s", client->subcommand->usage);
    else if (client->subcommand->argument_count > 0 && strchr(client->arguments[0], ' ') != NULL)
        argp_error(state, "the TCP protocol cannot name a topic that contains a space");
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct client *client = state->input;
    switch (key) {
    case KEY_ADDRESS:
        client->address = argument;
        return 0;
    case KEY_CLUSTER_KEY:
        client->key_path = argument;
        return 0;
    case KEY_CREDENTIAL:
        client->credential_path = argument;
        return 0;
    case KEY_VERSION:
        printf("walrus-cli %s\n", walrus_version());
        exit(EXIT_SUCCESS);
    case ARGP_KEY_ARGS:
        parse_subcommand(client, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp_option options[] = {
    {"addr", KEY_ADDRESS, "HOST:PORT", 0,
     "client port of the server (default: 127.0.0.1:9091; `walrus serve` uses port 8080 unless told otherwise)", 0},
    {"cluster-key", KEY_CLUSTER_KEY, "FILE", 0, "use TLS with this key", 0},
    {"credential", KEY_CREDENTIAL, "FILE", 0, "use TLS with this credential instead", 0},
    {"version", KEY_VERSION, NULL, 0, "print the version", -1},
    {0},
};

static const struct argp parser = {
    .options = options,
    .parser = parse,
    .args_doc = "[repl]\nregister TOPIC\nput TOPIC DATA\nget TOPIC\nstate TOPIC\nmetrics",
    .doc = "Talks to `walrus serve`.\v"
           "register creates a topic. put appends an entry. get consumes the next entry of the group `default`, or "
           "prints EMPTY. state and metrics print JSON. Without a subcommand, walrus-cli reads requests such as `PUT "
           "orders order-17` until exit, quit, q, Ctrl-C or the end of the input. It exits with 1 after an error.",
};

int main(int argc, char **argv)
{
    struct client client = {.address = "127.0.0.1:9091", .subcommand = &subcommands[0], .link.fd = -1};
    struct walrus_error error;
    argp_err_exit_status = EXIT_FAILURE;
    (void)argp_parse(&parser, argc, argv, 0, NULL, &client);
    (void)signal(SIGPIPE, SIG_IGN);
    if (client.credential_path != NULL
            ? credential_load(client.credential_path, NULL, &client.key, &error) != WALRUS_OK
            : client.key_path != NULL && link_key_load(client.key_path, &client.key, &error) != WALRUS_OK) {
        print(stderr, "walrus-cli: ", error.message, strlen(error.message));
        return EXIT_FAILURE;
    }
    bool worked = client.subcommand->verb != NULL ? run_subcommand(&client) : run_shell(&client);
    link_close(&client.link);
    link_key_free(client.key);
    buffer_free(&client.reply);
    return worked ? EXIT_SUCCESS : EXIT_FAILURE;
}
