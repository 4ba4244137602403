/* What a peer gets on a connection whose greeting was accepted, when the replica has changed since. */
#include "tests/cluster/promises/rig.h"

#include <sys/socket.h>
#include <unistd.h>

#include "network/cluster/calls/peer_server.h"
#include "network/cluster/machine/chunk.h"
#include "tests/cluster/scripted_node.h"

#define CALLS_MAX 3
#define SERVE(...) serve((const struct peer_call[CALLS_MAX]){__VA_ARGS__})

static struct replica *const replica = &rig.replica;
static struct greeting greeting;
static struct image image;
static enum walrus_code point_code;
static enum walrus_code read_code;
static unsigned accepted_count;

STAND_IN(enum walrus_code, held_point_check, struct held_point *held, struct walrus_error *error)
{
    (void)held;
    return point_code == WALRUS_OK ? WALRUS_OK : service_fail(error, point_code, EIO, "the log was replaced");
}

static enum walrus_code read_point(void *context, uint64_t segment, uint64_t offset, void *bytes, size_t size,
                                   struct walrus_error *error)
{
    (void)context, (void)segment, (void)offset;
    memset(bytes, 0, size);
    return read_code == WALRUS_OK ? WALRUS_OK : service_fail(error, read_code, EIO, "cannot read");
}

STAND_IN(enum walrus_code, walrus_point_source_open, const char *data_dir, const char *instance_key,
         struct walrus_point_source *source, struct walrus_error *error)
{
    (void)data_dir, (void)instance_key, (void)error;
    *source = (struct walrus_point_source){.read = read_point, .context = &image};
    return WALRUS_OK;
}

STAND_IN(void, walrus_point_source_close, struct walrus_point_source *source)
{
    source->context = NULL;
}

static enum walrus_code recover(void *context, const struct peer_call *call, struct buffer *reply,
                                struct walrus_error *error)
{
    (void)context, (void)call, (void)reply, (void)error;
    return WALRUS_OK;
}

static void begin_running(enum peer_purpose purpose)
{
    static uint8_t content[8];
    greeting = (struct greeting){.purpose = purpose, .group_id = RIG_GROUP, .from_id = 2, .address = "node-2"};
    image = (struct image){.index = 10, .bytes = {.bytes = content, .length = sizeof content}};
    point_code = read_code = WALRUS_OK;
    replica->state.phase = PHASE_RUNNING;
    replica->image = &image;
}

static void connect_links(struct link *client, struct link *server)
{
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    *client = (struct link){fds[0]};
    *server = (struct link){fds[1]};
}

/* Serves all that the client has sent. */
static void serve_link(const struct link *client, struct link *server)
{
    assert_int_equal(shutdown(client->fd, SHUT_WR), 0);
    (void)peer_server_serve(&(struct raft_transport){.replica = replica}, &(struct peer_guests){.recover = recover},
                            server, &greeting);
    link_close(server);
}

/* Makes the calls on one connection, and returns the code of the last one. */
static enum walrus_code serve(const struct peer_call calls[CALLS_MAX])
{
    struct link client;
    struct link server;
    struct buffer bytes = {0};
    struct walrus_slice result;
    enum walrus_code code = WALRUS_OK;
    unsigned count = 0;
    connect_links(&client, &server);
    for (; count < CALLS_MAX && calls[count].operation != 0; count++) {
        buffer_clear(&bytes);
        peer_call_encode(&calls[count], &bytes);
        assert_int_equal(link_write_frame(&client, bytes.bytes, bytes.length, LINK_NEVER), 0);
    }
    serve_link(&client, &server);
    for (; count > 0; count--) {
        assert_int_equal(link_read_frame(&client, &bytes, PEER_READ_MAX, LINK_NEVER), 0);
        code = peer_reply_decode(&bytes, &result, &rig.error);
    }
    buffer_free(&bytes);
    link_close(&client);
    return code;
}

static void a_peer_of_another_generation_may_only_recover(void **state)
{
    static const uint64_t operations[] = {CALL_IMAGE, CALL_POSITION, CALL_SUSPECT, CALL_SCRUB};
    (void)state;
    begin_running(PURPOSE_CALLS);
    replica->recovery.generation_id = 77;
    for (size_t i = 0; i < COUNT_OF(operations); i++)
        assert_int_equal(SERVE({operations[i]}), WALRUS_E_WOULD_BLOCK);
    assert_int_equal(SERVE({CALL_RECOVERY}), WALRUS_OK);
    greeting.group_id = 0;
    assert_int_not_equal(SERVE({CALL_RECOVERY}), WALRUS_OK);
}

static void a_replica_serves_only_while_it_runs(void **state)
{
    (void)state;
    begin_running(PURPOSE_CALLS);
    for (unsigned phase = PHASE_OPENING; phase <= PHASE_FAILED; phase++) {
        const enum walrus_code code = phase == PHASE_RUNNING ? WALRUS_OK : WALRUS_E_WOULD_BLOCK;
        replica->state.phase = (unsigned char)phase;
        greeting.purpose = PURPOSE_CALLS;
        assert_int_equal(SERVE({CALL_IMAGE}), code);
        greeting.purpose = PURPOSE_RAFT;
        assert_int_equal(peer_server_check(replica, &greeting, &rig.error), code);
    }
}

static void an_empty_node_takes_the_id_of_a_member_only_at_its_address(void **state)
{
    (void)state;
    begin_running(PURPOSE_CALLS);
    greeting.group_id = 0;
    assert_int_equal(peer_server_check(replica, &greeting, &rig.error), WALRUS_OK);
    greeting.from_id = 3;
    assert_int_equal(peer_server_check(replica, &greeting, &rig.error), WALRUS_E_EXISTS);
}

static void an_empty_node_joins_only_a_caller_that_means_it(void **state)
{
    (void)state;
    begin_running(PURPOSE_RAFT);
    replica->group_id = 0;
    for (greeting.to_id = 2; greeting.to_id > 0; greeting.to_id--) {
        assert_int_equal(peer_server_check(replica, &greeting, &rig.error), WALRUS_E_WOULD_BLOCK);
        assert_string_equal(replica->caller_address, greeting.to_id == 1 ? "node-2" : "");
    }
}

static void a_peer_gets_no_image_that_is_too_old_or_outvoted(void **state)
{
    (void)state;
    begin_running(PURPOSE_CALLS);
    assert_int_equal(SERVE({CALL_IMAGE, {10}}), WALRUS_OK);
    assert_int_equal(SERVE({CALL_IMAGE, {11}}), WALRUS_E_WOULD_BLOCK);
    assert_int_equal(script.save_count, 0);
    replica->view.applied_index = replica->view.commit_index = 11;
    assert_int_equal(SERVE({CALL_IMAGE, {11}}), WALRUS_E_WOULD_BLOCK);
    assert_int_equal(script.save_count, 1);
    replica->repair.has_diverged = true;
    assert_int_equal(SERVE({CALL_IMAGE, {10}}), WALRUS_E_WOULD_BLOCK);
}

static void a_peer_is_told_that_an_image_is_too_large(void **state)
{
    (void)state;
    begin_running(PURPOSE_CALLS);
    image.bytes.length = UINT32_MAX - 15; /* one byte too many, after the head of the reply */
    assert_int_equal(SERVE({CALL_IMAGE}), WALRUS_E_TOO_LARGE);
}

static void a_copy_fails_once_the_log_of_its_image_is_replaced(void **state)
{
    (void)state;
    begin_running(PURPOSE_CALLS);
    assert_int_equal(SERVE({CALL_CONFIRM}), WALRUS_E_INVALID);
    assert_int_equal(SERVE({CALL_IMAGE}, {CALL_IMAGE, {11}}, {CALL_CONFIRM}), WALRUS_E_INVALID);
    assert_int_equal(SERVE({CALL_IMAGE}, {CALL_CONFIRM}), WALRUS_OK);
    point_code = WALRUS_E_DELETED;
    assert_int_not_equal(SERVE({CALL_IMAGE}, {CALL_CONFIRM}), WALRUS_OK);
    assert_int_not_equal(SERVE({CALL_IMAGE}, {CALL_READ, {4, 0, 8}}), WALRUS_OK);
    assert_int_equal(SERVE({CALL_IMAGE}, {CALL_SUSPECT, {4}}), WALRUS_OK);
    assert_false(suspects_exist(&replica->repair.suspects));
}

static void a_replica_heals_what_a_peer_could_not_copy(void **state)
{
    (void)state;
    begin_running(PURPOSE_CALLS);
    (void)SERVE({CALL_IMAGE}, {CALL_SUSPECT, {4}});
    read_code = WALRUS_E_IO;
    (void)SERVE({CALL_IMAGE}, {CALL_READ, {5, 0, 8}});
    read_code = WALRUS_E_NOT_FOUND;
    (void)SERVE({CALL_IMAGE}, {CALL_READ, {6, 0, 8}});
    for (uint64_t segment = 3; segment <= 6; segment++)
        assert_int_equal(suspects_include(&replica->repair.suspects, segment), segment > 3);
}

static void forward_chunk(uint64_t origin)
{
    uint8_t bytes[CHUNK_HEADER_BYTES + COMMAND_HEADER_BYTES] = {0};
    struct link client;
    struct link server;
    connect_links(&client, &server);
    chunk_finish(bytes, &(struct origin){origin, 1, 1}, 1, COMMAND_HEADER_BYTES);
    assert_int_equal(link_write_frame(&client, bytes, sizeof bytes, LINK_NEVER), 0);
    serve_link(&client, &server);
    link_close(&client);
}

static bool take_chunk(void)
{
    struct buffer chunk = {0};
    const bool is_taken = replica_next_chunk(replica, &chunk);
    buffer_free(&chunk);
    return is_taken;
}

static bool takes_chunk(uint64_t origin)
{
    forward_chunk(origin);
    return take_chunk();
}

static void a_peer_forwards_only_its_own_chunks_and_none_after_a_recovery(void **state)
{
    (void)state;
    begin_running(PURPOSE_FORWARD);
    assert_true(takes_chunk(2));
    assert_false(takes_chunk(3));
    replica->recovery.generation_id = 77;
    assert_false(takes_chunk(2));
}

static void a_chunk_waits_for_room_until_the_write_timeout(void **state)
{
    unsigned full_count = 0;
    (void)state;
    begin_running(PURPOSE_FORWARD);
    do {
        full_count = replica->inbox_count;
        forward_chunk(2);
    } while (replica->inbox_count > full_count);
    rig.on_wait = take_chunk;
    forward_chunk(2);
    assert_int_equal(replica->inbox_count, full_count);

    const struct forwarded *oldest = replica->inbox;
    replica->config.write_timeout_ms = 0;
    forward_chunk(2);
    assert_ptr_equal(replica->inbox, oldest);
    while (take_chunk()) {
    }
}

static void free_handle(uv_handle_t *handle)
{
    raft_free(handle);
}

static void accept_stream(struct raft_uv_transport *transport, raft_id id, const char *address, uv_stream_t *stream)
{
    (void)transport, (void)id, (void)address;
    accepted_count++;
    uv_close((uv_handle_t *)stream, free_handle);
}

/* The recovery ends between the greeting and the loop's next turn. */
static void raft_gets_no_stream_from_before_a_recovery(void **state)
{
    struct raft_transport transport;
    struct link client;
    struct link server;
    uv_loop_t loop;
    (void)state;
    begin_running(PURPOSE_RAFT);
    assert_int_equal(uv_loop_init(&loop), 0);
    raft_transport_init(&transport, replica, &loop);
    transport.accept = accept_stream;
    connect_links(&client, &server);
    assert_true(raft_transport_serve(&transport, &server, &greeting));
    replica->recovery.generation_id = 77;
    raft_transport_deliver(&transport);
    assert_int_equal(accepted_count, 0);
    greeting.generation_id = 77;
    assert_true(raft_transport_serve(&transport, &server, &greeting));
    raft_transport_deliver(&transport);
    assert_int_equal(accepted_count, 1);
    assert_true(raft_transport_serve(&transport, &server, &greeting));
    transport.closing = true;
    assert_false(raft_transport_serve(&transport, &server, &greeting));
    raft_transport_deliver(&transport);
    assert_int_equal(accepted_count, 1);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    link_close(&server);
    /* No descriptor is left, so the peer notices and dials again. */
    assert_int_equal(recv(client.fd, &(char){0}, 1, MSG_DONTWAIT), 0);
    link_close(&client);
}

int test_serving(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(a_peer_of_another_generation_may_only_recover),
        RIG_TEST(a_replica_serves_only_while_it_runs),
        RIG_TEST(an_empty_node_takes_the_id_of_a_member_only_at_its_address),
        RIG_TEST(an_empty_node_joins_only_a_caller_that_means_it),
        RIG_TEST(a_peer_gets_no_image_that_is_too_old_or_outvoted),
        RIG_TEST(a_peer_is_told_that_an_image_is_too_large),
        RIG_TEST(a_copy_fails_once_the_log_of_its_image_is_replaced),
        RIG_TEST(a_replica_heals_what_a_peer_could_not_copy),
        RIG_TEST(a_peer_forwards_only_its_own_chunks_and_none_after_a_recovery),
        RIG_TEST(a_chunk_waits_for_room_until_the_write_timeout),
        RIG_TEST(raft_gets_no_stream_from_before_a_recovery),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
