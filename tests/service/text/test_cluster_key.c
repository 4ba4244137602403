/* Which key files are accepted, and which of them are the same key in a handshake. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/net/link.h"

#define LOAD(literal) load(literal, sizeof(literal) - 1)
#define BYTES_14 "\x00\x01\x80\xff\xfe\x07\x90\xa1\xb2\xc3\xd4\xe5\xf6\x17"

/* NULL if the key is refused. */
static struct link_key *load(const char *bytes, size_t length)
{
    char path[] = "/tmp/walrus-key.XXXXXX";
    struct link_key *key = NULL;
    int fd = mkstemp(path);
    assert_int_equal(write(fd, bytes, length), length);
    close(fd);
    enum walrus_code code = link_key_load(path, &key, NULL);
    unlink(path);
    assert_int_equal(code, key != NULL ? WALRUS_OK : WALRUS_E_INVALID);
    return key;
}

struct side {
    struct link_key *key;
    int fd;
    bool is_server;
    int status;
};

static void *shake_hands(void *argument)
{
    struct side *side = argument;
    struct link link;
    side->status = link_begin(&link, side->fd, side->key, side->is_server, LINK_NEVER);
    link_end(&link);
    (void)shutdown(side->fd, SHUT_WR);
    return NULL;
}

/* Frees both keys. */
static bool are_the_same(struct link_key *one, struct link_key *other)
{
    int ends[2];
    pthread_t thread;
    assert_non_null(one);
    assert_non_null(other);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    struct side server = {one, ends[0], true, 0};
    struct side client = {other, ends[1], false, 0};
    assert_int_equal(pthread_create(&thread, NULL, shake_hands, &server), 0);
    shake_hands(&client);
    pthread_join(thread, NULL);
    close(ends[0]);
    close(ends[1]);
    link_key_free(one);
    link_key_free(other);
    return server.status == 0 && client.status == 0;
}

static void a_binary_key_of_32_bytes_may_contain_white_space(void **state)
{
    (void)state;
    assert_true(are_the_same(LOAD(BYTES_14 " \t" BYTES_14 "\r\n"), LOAD(BYTES_14 " \t" BYTES_14 "\r\n")));
    assert_false(are_the_same(LOAD(BYTES_14 " \t" BYTES_14 "\r\n"), LOAD(BYTES_14 "\t " BYTES_14 "\r\n")));
    assert_true(are_the_same(LOAD("\xef\xbb\xbf" BYTES_14 "x" BYTES_14), LOAD("\xef\xbb\xbf" BYTES_14 "x" BYTES_14)));
}

/* Version 0.2.1 accepts these keys, and its nodes must still connect. */
static void a_key_that_is_long_enough_without_white_space_loses_it(void **state)
{
    (void)state;
    assert_true(are_the_same(LOAD(BYTES_14 " wxyz\n" BYTES_14), LOAD(BYTES_14 "wxyz" BYTES_14)));
    assert_true(are_the_same(LOAD("0123456789abcdef 0123456789abcdef\r\n"), LOAD("0123456789abcdef0123456789abcdef")));
}

static void short_keys_are_refused(void **state)
{
    (void)state;
    assert_null(LOAD(BYTES_14 " \t" BYTES_14 "\n"));
    assert_null(LOAD("0123456789abcdef0123456789abcde\n"));
    assert_null(LOAD("a phrase with t\xc3\xb6 many gaps in it  \n"));
    assert_null(LOAD("\x01                                        "));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_binary_key_of_32_bytes_may_contain_white_space),
        cmocka_unit_test(a_key_that_is_long_enough_without_white_space_loses_it),
        cmocka_unit_test(short_keys_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
