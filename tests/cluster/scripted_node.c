#include "tests/cluster/scripted_node.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>
#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#endif

#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/raft_writes.h"

#define ENTRIES_MAX 128
#define ENTRY_BYTES_MAX 256
#define SEGMENT_BYTES (256U * 1024)

struct script script;

static struct raft_uv_transport transport;
static struct raft_io files; /* libraft's own functions */
static raft_io_recv_cb guarded_receive;
static raft_io_tick_cb guarded_tick;
static struct raft_io_send *held_request;
static const struct raft_heap *usual_heap;
static uint8_t batch[ENTRIES_MAX * ENTRY_BYTES_MAX];

/* ---- in place of the applier; the linker sends the calls here ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_applier_save(struct applier *applier, uint64_t index);
uint64_t __wrap_applier_backlog_bytes(struct applier *applier);

void __wrap_applier_save(struct applier *applier, uint64_t index)
{
    (void)applier;
    script.save_count++;
    if (!script.holds_image && index > script.replica.stored_index)
        script.replica.stored_index = index;
}

uint64_t __wrap_applier_backlog_bytes(struct applier *applier)
{
    (void)applier;
    return script.backlog_bytes;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- in place of the network, the clock and the heap ---- */

static int init_transport(struct raft_uv_transport *own, raft_id id, const char *address)
{
    (void)own, (void)id, (void)address;
    return 0;
}

static int listen_nowhere(struct raft_uv_transport *own, raft_uv_accept_cb accept)
{
    (void)own, (void)accept;
    return 0;
}

static void close_transport(struct raft_uv_transport *own, raft_uv_transport_close_cb closed)
{
    closed(own);
}

static void ignore_tick(struct raft_io *io)
{
    (void)io;
}

static int start_io(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    (void)tick_ms;
    guarded_tick = tick;
    guarded_receive = receive;
    return files.start(io, 1, ignore_tick, receive);
}

/* A follower drops a snapshot whose content does not match its message. */
static void note_snapshot(const struct raft_install_snapshot *install)
{
    assert_int_equal(install->data.len, SNAPSHOT_BYTES);
    assert_int_equal(wire_load64(install->data.base), install->last_index);
    assert_int_equal(wire_load64((const uint8_t *)install->data.base + 8), install->last_term);
    (void)snprintf(script.sent_members, sizeof script.sent_members, "%s", script_members(&install->conf));
}

static int note_message(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                        raft_io_send_cb sent)
{
    (void)io;
    script.sent = *message;
    script.sent_count++;
    if (message->type == RAFT_APPEND_ENTRIES && message->server_id == 3)
        script.probed_index = message->append_entries.prev_log_index;
    if (message->type == RAFT_INSTALL_SNAPSHOT)
        note_snapshot(&message->install_snapshot);
    if (script.holds_entries && message->type == RAFT_APPEND_ENTRIES && message->append_entries.n_entries > 0) {
        script.holds_entries = false;
        script.held = message->append_entries;
        held_request = request;
        held_request->cb = sent;
        return 0;
    }
    sent(request, 0);
    return 0;
}

void script_release_entries(void)
{
    held_request->cb(held_request, 0);
}

static raft_time tell_time(struct raft_io *io)
{
    (void)io;
    return script.now_ms;
}

static void count_free(void *data, void *bytes)
{
    if (bytes == batch)
        script.batch_frees++;
    else
        usual_heap->free(data, bytes);
}

static void ignore_failure(void *context, const struct walrus_error *error)
{
    (void)context, (void)error;
}

/* ---- the node ---- */

int script_set_up(void **state)
{
    static struct raft_heap heap;
    (void)state;
    raft_heap_set_default();
    usual_heap = raft_heap_get();
    heap = *usual_heap;
    heap.free = count_free;
    raft_heap_set(&heap);
    memset(&script, 0, sizeof script);
    (void)snprintf(script.path, sizeof script.path, "/tmp/walrus-raft-guards-XXXXXX");
    return mkdtemp(script.path) != NULL ? 0 : -1;
}

int script_tear_down(void **state)
{
    (void)state;
    script_stop();
    return raft_files_remove_all(script.path) == 0 ? rmdir(script.path) : -1;
}

static void init_shard(struct replica *replica)
{
    uint64_t stored_index = replica->stored_index;
    memset(replica, 0, sizeof *replica);
    replica->config.node_id = 1;
    replica->config.election_timeout_ms = SCRIPT_ELECTION_MS;
    replica->config.raft_log_bytes = 1U << 20;
    replica->config.failed = ignore_failure;
    replica->files.data_fd = replica->files.shard_fd = replica->wake_fd = -1;
    replica->outbox = outbox_create(&(struct outbox_config){0});
    (void)replica_note(replica, COPY_LOADED);
    (void)replica_note(replica, VOTE_CAUGHT_UP);
    replica->stored_index = stored_index;
    replica->space.free_bytes = UINT64_MAX; /* it stays, because the node has no directory to measure */
    pthread_mutex_init(&replica->mutex, NULL);
    assert_non_null(replica->outbox);
    (void)snprintf(replica->files.raft_path, sizeof replica->files.raft_path, "%s", script.path);
}

void script_set_segment_bytes(size_t bytes)
{
    script.replica.space.segment_bytes = bytes;
    raft_uv_set_segment_size(&script.node.io, bytes);
}

void script_prepare(void)
{
    struct raft_node *node = &script.node;
    init_shard(&script.replica);
    *node = (struct raft_node){.replica = &script.replica, .witness = {.fd = -1}};
    transport = (struct raft_uv_transport){
        .version = 1, .init = init_transport, .listen = listen_nowhere, .close = close_transport};
    assert_int_equal(uv_loop_init(&node->loop), 0);
    assert_int_equal(raft_uv_init(&node->io, &node->loop, script.path, &transport), 0);
    script_set_segment_bytes(SEGMENT_BYTES);
    raft_uv_set_auto_recovery(&node->io, false);
    files = node->io;
    node->io.start = start_io;
    node->io.send = note_message;
    node->io.time = tell_time;
    raft_hooks_install(node);
    node->raft.data = node;
    assert_int_equal(raft_init(&node->raft, &node->io, &node->fsm, 1, "node-1"), 0);
    node->has_raft = true;
    raft_set_election_timeout(&node->raft, SCRIPT_ELECTION_MS);
    raft_set_capacity_threshold(&node->raft, 1);
}

int script_start(void)
{
    script_prepare();
    return raft_start(&script.node.raft);
}

void script_close(raft_close_cb closed)
{
    (void)replica_note(&script.replica, PHASE_STOP_BEGAN);
    raft_close(&script.node.raft, closed);
    raft_hooks_cancel(&script.node);
}

void script_stop(void)
{
    struct raft_node *node = &script.node;
    if (!node->has_raft)
        return;
    node->has_raft = false;
    if (!node->raft.legacy.closing)
        script_close(NULL);
    (void)uv_run(&node->loop, UV_RUN_DEFAULT);
    raft_hooks_finish(node);
    raft_uv_close(&node->io);
    assert_int_equal(uv_loop_close(&node->loop), 0);
    buffer_free(&node->leadership.chunk);
    outbox_destroy(script.replica.outbox);
}

void script_restart(void)
{
    script_stop();
    assert_int_equal(script_start(), 0);
}

static bool is_writing(struct raft_node *node)
{
    if (node->own_snapshot.taking)
        return !script.holds_image;
    return node->raft.snapshot.installing || node->raft.last_stored < raft_last_index(&node->raft);
}

void script_settle(void)
{
    do {
        raft_hooks_work(&script.node, 0);
        (void)uv_run(&script.node.loop, UV_RUN_ONCE);
        raft_writes_check(&script.node);
    } while (!replica_is_stopping(&script.replica) && is_writing(&script.node));
}

void script_want_snapshot(void)
{
    raft_set_snapshot_threshold(&script.node.raft, 1);
}

void script_tick(unsigned ms)
{
    script.now_ms += ms;
    guarded_tick(&script.node.io);
    if (!script.skips_settling)
        script_settle();
}

void script_excuse_leaks(bool excused)
{
    (void)excused;
#ifdef __SANITIZE_ADDRESS__
    if (excused)
        __lsan_disable();
    else
        __lsan_enable();
#endif
}

/* ---- messages ---- */

/* Leaves values on the stack that a field which libraft does not set will show. */
__attribute__((noinline)) static void soil_stack(void)
{
    volatile uint8_t bytes[16384];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = 0x55;
}

void script_receive(struct raft_message message)
{
    message.server_address = "peer";
    soil_stack();
    guarded_receive(&script.node.io, &message);
    if (!script.skips_settling)
        script_settle();
}

static struct raft_configuration parse_members(const char *text)
{
    struct raft_configuration members;
    raft_configuration_init(&members);
    for (; *text != '\0' && *text != ' '; text++) {
        char address[] = {'n', 'o', 'd', 'e', '-', *text, '\0'};
        int role = text[1] == 's' ? RAFT_STANDBY : RAFT_VOTER;
        if (*text != 's')
            assert_int_equal(raft_configuration_add(&members, (raft_id)(*text - '0'), address, role), 0);
    }
    return members;
}

const char *script_members(const struct raft_configuration *configuration)
{
    static char text[2 * MEMBERS_MAX + 1];
    char *end = text;
    for (unsigned i = 0; i < configuration->n; i++) {
        *end++ = (char)('0' + configuration->servers[i].id);
        if (configuration->servers[i].role != RAFT_VOTER)
            *end++ = 's';
    }
    *end = '\0';
    return text;
}

static void fill_entry(struct raft_entry *entry, const char *word)
{
    entry->type = *word == '-' ? RAFT_BARRIER : RAFT_CHANGE;
    entry->buf.len = 32;
    memset(entry->buf.base, 0, ENTRY_BYTES_MAX);
    if (*word == '-' || *word == '?')
        return;
    struct raft_configuration members = parse_members(word);
    struct raft_buffer encoded;
    assert_int_equal(raft_configuration_encode(&members, &encoded), 0);
    memcpy(entry->buf.base, encoded.base, encoded.len);
    entry->buf.len = encoded.len;
    raft_free(encoded.base);
    raft_configuration_close(&members);
}

void script_append(struct script_entries message)
{
    struct raft_append_entries append = {.term = message.term,
                                         .prev_log_index = message.after,
                                         .prev_log_term = message.after_term,
                                         .leader_commit = message.commit};
    if (message.entries != NULL)
        append.entries = raft_calloc(ENTRIES_MAX, sizeof *append.entries);
    for (const char *word = message.entries; word != NULL; word = strchr(word, ' ')) {
        struct raft_entry *entry = &append.entries[append.n_entries];
        *entry = (struct raft_entry){.term = message.old_term != 0 ? message.old_term : message.term, .batch = batch};
        entry->buf.base = batch + (size_t)append.n_entries++ * ENTRY_BYTES_MAX;
        word += *word == ' ';
        fill_entry(entry, word);
    }
    script.batch_frees = 0;
    script_receive((struct raft_message){.type = RAFT_APPEND_ENTRIES, .server_id = 2, .append_entries = append});
    assert_int_equal(script.batch_frees, message.entries != NULL);
}

struct raft_message script_snapshot(raft_term term, raft_index index, const char *members, raft_index members_index)
{
    uint8_t *content = raft_malloc(SNAPSHOT_BYTES);
    assert_non_null(content);
    wire_store64(content, index);
    wire_store64(content + 8, term);
    script.replica.stored_index = index; /* the node has fetched the image */
    return (struct raft_message){.type = RAFT_INSTALL_SNAPSHOT,
                                 .server_id = 2,
                                 .install_snapshot = {.term = term,
                                                      .last_index = index,
                                                      .last_term = term,
                                                      .conf = parse_members(members),
                                                      .conf_index = members_index,
                                                      .data = {content, SNAPSHOT_BYTES}}};
}
