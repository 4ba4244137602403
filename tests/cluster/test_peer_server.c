/* A peer's calls on a connection that is older than the replica's Raft group. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/monitor/status.h"
#include "network/cluster/calls/peer_server.h"
#include "network/cluster/replica/peer.h"

#define FORMER_GROUP 6
#define OLD_GROUP 7
#define NEW_GROUP 8

static struct replica replica = {.mutex = PTHREAD_MUTEX_INITIALIZER, .identity.replaced_id = OLD_GROUP};
static uint64_t group_after_status;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_status_gather(struct replica *described, uint64_t asker, uint64_t wall_ns, struct status *status);
void __wrap_status_gather(struct replica *described, uint64_t asker, uint64_t wall_ns, struct status *status)
{
    (void)asker;
    (void)wall_ns;
    described->group_id = group_after_status;
    *status = (struct status){.client_address = ""};
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Makes one call after a greeting that was accepted. Returns the reply's errno. */
static int call(uint64_t greeted_group, uint64_t operation)
{
    const struct greeting greeting = {.purpose = PURPOSE_CALLS, .group_id = greeted_group, .from_id = 2};
    struct walrus_error error = {0};
    struct walrus_slice result;
    struct buffer bytes = {0};
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    struct link client = {fds[0]};
    struct link server = {fds[1]};
    peer_call_encode(&(struct peer_call){.operation = operation}, &bytes);
    assert_int_equal(link_write_frame(&client, bytes.bytes, bytes.length, LINK_NEVER), 0);
    assert_int_equal(shutdown(client.fd, SHUT_WR), 0);
    (void)peer_server_serve(&(struct raft_transport){.replica = &replica}, &(struct peer_guests){0}, &server,
                            &greeting);
    link_close(&server);
    assert_int_equal(link_read_frame(&client, &bytes, PEER_READ_MAX, LINK_NEVER), 0);
    enum walrus_code code = peer_reply_decode(&bytes, &result, &error);
    buffer_free(&bytes);
    link_close(&client);
    return code == WALRUS_OK ? 0 : error.system_errno;
}

static void the_old_group_gets_no_status_of_the_new_one(void **state)
{
    (void)state;
    replica.group_id = group_after_status = OLD_GROUP;
    assert_int_equal(call(OLD_GROUP, CALL_STATUS), 0);
    group_after_status = NEW_GROUP;
    assert_int_equal(call(OLD_GROUP, CALL_STATUS), PEER_REPLACED);
    assert_int_equal(call(NEW_GROUP, CALL_STATUS), 0);
    assert_int_equal(call(0, CALL_STATUS), 0);
}

static void the_old_group_makes_no_other_call(void **state)
{
    (void)state;
    replica.group_id = NEW_GROUP;
    replica.state.phase = PHASE_RUNNING;
    assert_int_equal(call(NEW_GROUP, CALL_SUSPECT), 0);
    assert_int_equal(call(OLD_GROUP, CALL_SUSPECT), PEER_REPLACED);
}

/* Returns the errno with which the replica refuses a greeting that lacks its last bytes. */
static int greet(uint64_t group_id, size_t missing_bytes)
{
    struct greeting greeting = {.purpose = PURPOSE_CALLS, .group_id = group_id, .from_id = 2, .address = "127.0.0.1:1"};
    struct walrus_error error;
    struct buffer bytes = {0};
    greeting_encode(&greeting, &bytes);
    bytes.length -= missing_bytes;
    assert_int_equal(greeting_decode(&bytes, &greeting, &error), WALRUS_OK);
    buffer_free(&bytes);
    assert_int_equal(peer_server_check(&replica, &greeting, &error), WALRUS_E_PERMISSION);
    return error.system_errno;
}

static void a_node_of_another_group_hears_why_it_is_refused(void **state)
{
    (void)state;
    replica.group_id = NEW_GROUP;
    replica.identity.former_id = FORMER_GROUP;
    assert_int_equal(greet(OLD_GROUP, 0), PEER_REPLACED);
    assert_int_equal(greet(FORMER_GROUP, 0), PEER_REFOUNDED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_old_group_gets_no_status_of_the_new_one),
        cmocka_unit_test(the_old_group_makes_no_other_call),
        cmocka_unit_test(a_node_of_another_group_hears_why_it_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
