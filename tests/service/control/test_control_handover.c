/* Clients of the control socket keep their connection, handles and entries when the daemon restarts. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sched.h>
#include <unistd.h>

#include <cmocka.h>
#include <linux/sockios.h>

#include "control_rig.h"
#include "service/control/socket_backend.h"
#include "service/core/handover.h"

#define OK(call) assert_int_equal(call, WALRUS_OK)

static struct handover *stop_daemon(void)
{
    struct handover *saved = handover_create();
    assert_non_null(saved);
    control_server_hand_over(&rig_server, saved);
    control_server_stop(&rig_server);
    assert_int_equal(handover_seal(saved), 0);
    OK(service_close(rig_log, NULL));
    return saved;
}

static void start_daemon(struct handover *saved)
{
    struct walrus_options options = rig_log_options();
    OK(service_open_local(&options, &rig_log, NULL));
    assert_int_equal(control_server_take_over(&rig_server, rig_log, rig_directory, false, saved), 0);
    handover_free(saved);
}

static void test_worker_keeps_its_entries(void **state)
{
    const struct walrus_read_limits three = {.max_bytes = 100, .max_entries = 3};
    struct walrus_options options = rig_log_options();
    struct walrus_entries entries = {0};
    struct service_cursor *worker;
    struct service_cursor *other;
    struct service_topic *topic;
    struct service *client;
    uint32_t deliveries;
    (void)state;
    OK(service_open_served(&options, &client, NULL));
    OK(service_topic_open(client, "t", WALRUS_CREATE, NULL, &topic, NULL));
    for (int i = 0; i < 4; i++)
        OK(service_append(topic, "job", 3, 0, NULL, NULL));
    OK(service_cursor_open(topic, NULL, NULL, &worker, NULL));
    OK(service_cursor_open(topic, NULL, NULL, &other, NULL));
    OK(service_cursor_take_jobs(worker, &three, 0, NULL, &entries, NULL, NULL));
    OK(service_cursor_acknowledge(worker, 1, 1, NULL));

    start_daemon(stop_daemon());
    start_daemon(stop_daemon());

    OK(service_cursor_take(other, &three, 0, 0, &entries, NULL));
    assert_int_equal(entries.count, 1);
    assert_int_equal(entries.items[0].sequence, 3);
    OK(service_cursor_deliveries(worker, 2, &deliveries, NULL));
    assert_int_equal(deliveries, 1);
    OK(service_cursor_acknowledge(worker, 0, 1, NULL));
    OK(service_cursor_acknowledge(worker, 2, 1, NULL));
    OK(service_append(topic, "job", 3, 0, NULL, NULL));
    OK(service_cursor_close(worker, NULL));
    OK(service_cursor_close(other, NULL));
    service_topic_close(topic);
    OK(service_close(client, NULL));
    walrus_entries_free(&entries);
}

static void test_reader_gets_nothing_twice(void **state)
{
    const struct walrus_consistency loose = {WALRUS_AT_LEAST_ONCE, 100};
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_options options = rig_log_options();
    struct walrus_entries entries = {0};
    struct service_cursor *reader;
    struct service_topic *topic;
    struct service *client;
    (void)state;
    OK(service_open_served(&options, &client, NULL));
    OK(service_topic_open(client, "t", WALRUS_CREATE, NULL, &topic, NULL));
    OK(service_cursor_open(topic, NULL, &loose, &reader, NULL));
    for (uint64_t sequence = 0; sequence < 3; sequence++) {
        OK(service_append(topic, "entry", 5, 0, NULL, NULL));
        OK(service_cursor_read(reader, &one, 0, &entries, NULL));
        assert_int_equal(entries.items[0].sequence, sequence);
        start_daemon(stop_daemon());
    }
    OK(service_cursor_close(reader, NULL));
    OK(service_cursor_open(topic, NULL, NULL, &reader, NULL));
    OK(service_cursor_read(reader, &one, 0, &entries, NULL));
    assert_int_equal(entries.count, 0);
    OK(service_cursor_close(reader, NULL));
    service_topic_close(topic);
    OK(service_close(client, NULL));
    walrus_entries_free(&entries);
}

static void test_wait_goes_on_and_newcomers_queue(void **state)
{
    struct buffer request = {0};
    struct wire_reader reply;
    uint8_t *body;
    int waiter = client_greet();
    int unread = 0;
    (void)state;
    client_begin(&request, READ_OPERATION(QUERY_TOPIC_WAIT), FIELD_TOPIC | FIELD_START | FIELD_MILLISECONDS);
    wire_put_number(&request, client_open_topic(waiter, "t"));
    wire_put_number(&request, 0);
    wire_put_number(&request, UINT32_MAX);
    assert_true(client_send(waiter, CONTROL_OPERATE, &request));
    while (ioctl(waiter, SIOCOUTQ, &unread) == 0 && unread > 0)
        sched_yield();

    struct handover *saved = stop_daemon();
    int newcomer = client_connect();
    start_daemon(saved);

    request.length = 0;
    wire_put_number(&request, CONTROL_VERSION);
    OK(client_ask(newcomer, CONTROL_HELLO, &request, &(uint64_t){0}));
    assert_int_equal(poll(&(struct pollfd){.fd = waiter, .events = POLLIN}, 1, 0), 0);
    client_append(newcomer, client_open_topic(newcomer, "t"), "entry");
    OK(client_receive(waiter, &body, &reply));
    free(body);
    buffer_free(&request);
    close(waiter);
    close(newcomer);
}

static void test_client_of_a_deleted_topic_is_disconnected(void **state)
{
    struct wire_reader reply;
    uint8_t *body;
    int fd = client_greet();
    (void)state;
    (void)client_open_topic(fd, "t");
    OK(service_topic_delete(rig_log, "t", NULL));
    start_daemon(stop_daemon());
    assert_int_equal(client_receive(fd, &body, &reply), -1);
    free(body);
    close(fd);
    rig_still_serves();
}

static void test_handle_does_not_pass_to_a_new_topic_of_its_name(void **state)
{
    struct service_topic *successor;
    struct buffer request = {0};
    int fd = client_greet();
    (void)state;
    client_begin(&request, READ_OPERATION(QUERY_TOPIC_INFO), FIELD_TOPIC);
    wire_put_number(&request, client_open_topic(fd, "t"));
    OK(service_topic_delete(rig_log, "t", NULL));
    OK(service_topic_open(rig_log, "t", WALRUS_CREATE, NULL, &successor, NULL));
    service_topic_close(successor);
    start_daemon(stop_daemon());
    uint8_t byte;
    assert_false(client_send(fd, CONTROL_OPERATE, &request) && client_receive_bytes(fd, &byte, 1));
    buffer_free(&request);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_worker_keeps_its_entries, rig_start, rig_stop),
        cmocka_unit_test_setup_teardown(test_reader_gets_nothing_twice, rig_start, rig_stop),
        cmocka_unit_test_setup_teardown(test_wait_goes_on_and_newcomers_queue, rig_start, rig_stop),
        cmocka_unit_test_setup_teardown(test_client_of_a_deleted_topic_is_disconnected, rig_start, rig_stop),
        cmocka_unit_test_setup_teardown(test_handle_does_not_pass_to_a_new_topic_of_its_name, rig_start, rig_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
