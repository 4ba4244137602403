/* The client port with TLS: only a client with the same key is served. The argument is the path of walrus-cli. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/service/control/control_rig.h"
#include "service/net/address.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/tcp/text_server.h"

#define OK(call) assert_int_equal(call, WALRUS_OK)
#define PATIENCE_MS 60000

static char *client_program;
static char address[ADDRESS_MAX];
static char key_paths[2][PATH_MAX];
static struct link_key *keys[2];
static struct text_server_config config;
static struct text_server *server;

static enum walrus_code write_key(size_t which, const char *text, mode_t mode)
{
    (void)snprintf(key_paths[which], PATH_MAX, "%s/.key%zu", rig_directory, which);
    int fd = open(key_paths[which], O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    assert_int_equal(fchmod(fd, mode), 0);
    close(fd);
    link_key_free(keys[which]);
    keys[which] = NULL;
    return link_key_load(key_paths[which], &keys[which], NULL);
}

static int set_up(void **state)
{
    bool is_loopback;
    (void)rig_start(state);
    OK(write_key(0, "0123456789abcdef0123456789abcdef\n", 0600));
    OK(write_key(1, "1123456789abcdef0123456789abcdef\n", 0600));
    config = (struct text_server_config){
        .service = rig_log, .key = keys[0], .connections_max = 20, .request_timeout_ms = PATIENCE_MS};
    OK(address_listen("127.0.0.1:0", &config.fd, &is_loopback, NULL));
    address_of(config.fd, false, address);
    OK(text_server_start(&config, &server, NULL));
    return 0;
}

static int tear_down(void **state)
{
    text_server_stop(server);
    close(config.fd);
    for (size_t i = 0; i < 2; i++) {
        link_key_free(keys[i]);
        keys[i] = NULL;
    }
    return rig_stop(state);
}

static void restart_server(void)
{
    text_server_stop(server);
    OK(text_server_start(&config, &server, NULL));
}

static void send_request(struct link *link, const char *request)
{
    assert_int_equal(link_write_frame(link, request, strlen(request), monotonic_ms() + PATIENCE_MS), 0);
}

static void expect_reply(struct link *link, const char *wanted)
{
    struct buffer reply = {0};
    assert_int_equal(link_read_frame(link, &reply, 1 << 20, monotonic_ms() + PATIENCE_MS), 0);
    assert_int_equal(reply.length, strlen(wanted));
    assert_memory_equal(reply.bytes, wanted, reply.length);
    buffer_free(&reply);
}

/* Reads until the server closes the connection. */
static void expect_end(struct link *link)
{
    uint8_t bytes[100];
    size_t got;
    int status;
    while ((status = link_read_some(link, bytes, sizeof bytes, &got, monotonic_ms() + PATIENCE_MS)) == 0) {
    }
    assert_true(status == EPIPE || status == ECONNRESET);
    link_close(link);
}

static bool has_topic(const char *name)
{
    struct walrus_node node;
    return service_lookup(rig_log, name, &node, NULL) == WALRUS_OK;
}

static void test_same_key_is_served(void **state)
{
    static char request[TEXT_REQUEST_MAX + 1] = "PUT t ";
    struct link link;
    (void)state;
    OK(write_key(1,
                 "\xef\xbb\xbf"
                 "0123456789abcdef 0123456789abcdef\r\n",
                 0640)); /* as an editor saved it */
    OK(link_connect(&link, address, keys[1], PATIENCE_MS, NULL));
    memset(request + 6, 'x', TEXT_REQUEST_MAX - 6); /* it spans several TLS records */
    send_request(&link, "REGISTER t");
    send_request(&link, request);
    send_request(&link, "GET t");
    expect_reply(&link, "OK");
    expect_reply(&link, "OK");
    request[3] = 'O';
    request[4] = 'K';
    expect_reply(&link, request + 3);
    link_close(&link);
}

static void test_other_key_or_none_is_refused(void **state)
{
    struct link link;
    (void)state;
    assert_int_equal(link_connect(&link, address, keys[1], PATIENCE_MS, NULL), WALRUS_E_PERMISSION);
    OK(link_connect(&link, address, NULL, PATIENCE_MS, NULL));
    send_request(&link, "REGISTER t");
    expect_end(&link);
    assert_false(has_topic("t"));
}

static void test_client_refuses_a_server_without_tls(void **state)
{
    struct link link;
    (void)state;
    config.key = NULL;
    restart_server();
    assert_int_not_equal(link_connect(&link, address, keys[0], PATIENCE_MS, NULL), WALRUS_OK);
}

static void test_silent_client_is_dropped(void **state)
{
    struct link link;
    (void)state;
    config.request_timeout_ms = 50;
    restart_server();
    OK(link_connect(&link, address, NULL, PATIENCE_MS, NULL));
    expect_end(&link);
}

static void test_unsafe_key_files_are_refused(void **state)
{
    (void)state;
    assert_int_equal(write_key(1, "0123456789abcdef0123456789abcde\n", 0600), WALRUS_E_INVALID);
    assert_int_equal(write_key(1, "0123456789abcdef0123456789abcdef\n", 0604), WALRUS_E_PERMISSION);
}

static int run_client(char *key_path, char *topic)
{
    char *arguments[] = {client_program, "--addr", address,
                         "register",     topic,    key_path != NULL ? "--cluster-key" : NULL,
                         key_path,       NULL};
    int status;
    pid_t pid;
    assert_int_equal(posix_spawn(&pid, client_program, NULL, NULL, arguments, environ), 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void test_walrus_cli(void **state)
{
    (void)state;
    assert_int_equal(run_client(key_paths[0], "right"), 0);
    assert_int_equal(run_client(key_paths[1], "wrong"), 1);
    assert_int_equal(run_client(NULL, "wrong"), 1);
    assert_true(has_topic("right"));
    assert_false(has_topic("wrong"));
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        CASE(test_same_key_is_served),
        CASE(test_other_key_or_none_is_refused),
        CASE(test_client_refuses_a_server_without_tls),
        CASE(test_silent_client_is_dropped),
        CASE(test_unsafe_key_files_are_refused),
        CASE(test_walrus_cli),
    };
    if (argc != 2)
        return EXIT_FAILURE;
    client_program = argv[1];
    (void)signal(SIGPIPE, SIG_IGN);
    say_configure("error");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
