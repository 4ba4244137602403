/* single_server.h - a log and its session file, with one client. The tests kill it, and make its disk fail. */
#ifndef WALRUS_TESTS_GATEWAY_SINGLE_SERVER_H
#define WALRUS_TESTS_GATEWAY_SINGLE_SERVER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "service/core/broker.h"
#include "network/remote/gateway/session_file.h"
#include "network/remote/protocol/protocol.h"

#define SESSION (CLIENT_SESSION_BIT | 1)
#define SERVER_TEST(name) cmocka_unit_test_setup_teardown(name, server_set_up, server_tear_down)
#define OK(call) assert_int_equal(call, WALRUS_OK)

struct single_server {
    struct service *service;
    struct session_file *session_file; /* NULL while only a local program has the log */
    int directory_fd;
    uint64_t token;
    uint64_t change_count; /* of that token */
    struct buffer reply;   /* to the last change */
    struct walrus_error error;
};

/* The writes, syncs and renames of the session file fail from the n-th on. */
struct disk_fault {
    int number;          /* the errno; 0: none */
    unsigned good_count; /* of the calls before that */
    bool passes;         /* only one call fails */
    bool has_struck;
};

extern struct single_server server;
extern struct disk_fault disk_fault;

/* The log has the topics "a" and "b" and keeps deleted ones. The client has a session. */
int server_set_up(void **state);
int server_tear_down(void **state);

/* Afterwards the log is open as for a local program. */
void server_kill(void);

/* Likewise, as if the kill had come before the session file's last record. */
void server_kill_before_result(void);

void server_start(void);

/* Starts the server, and resumes the session. */
void server_return(void);

void server_skip_ms(uint64_t ms);
uint64_t session_file_bytes(void);

enum walrus_code server_attach(enum session_verb verb);
enum walrus_code server_command(struct session_command command);

/* Sends a change or its repeat, and returns the code of the reply. A change that needs a topic gets that of `topic`. */
enum walrus_code server_change(uint64_t serial, const char *topic, struct mutation change);

/* Appends the serial. */
enum walrus_code server_append(uint64_t serial, const char *topic);

/* These use the log directly. */
struct service_topic *local_open(const char *topic);
void local_append(const char *topic, uint64_t number);
unsigned local_count(const char *topic, uint64_t number);

int run_access_tests(void);
int run_disk_tests(void);
int run_intent_tests(void);
int run_reply_tests(void);

#endif
