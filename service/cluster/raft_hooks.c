#include "service/cluster/raft_hooks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "service/node/clocks.h"
#include "service/node/health.h"
#include "service/cluster/raft_check.h"
#include "service/cluster/raft_files.h"
#include "service/cluster/votes.h"
#include "service/base/clock.h"
#include "service/base/say.h"

#define TICKET_BYTES 16
#define TRAILING_SPARE 16U
/* The space of freed entries returns with the next snapshot, so a quiet node takes one, too. */
#define SNAPSHOT_INTERVAL_MS 10000
#define FULL_SNAPSHOT_INTERVAL_MS 300

static struct raft_node *node_of(const struct raft_io *io)
{
    return ((struct raft *)io->data)->data;
}

/* ---- the state machine ---- */

static int on_apply(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result)
{
    struct raft_node *node = fsm->data;
    struct leadership *leadership = &node->leadership;
    struct chunk chunk = {0};
    uint64_t index = raft_last_applied(&node->raft) + 1;
    *result = NULL;
    votes_testify(node);
    applier_apply(node->shard->applier, index, buffer->base, buffer->len);
    node->entry_bytes[node->log_entries++ % RAFT_ENTRIES_MAX] = (uint32_t)buffer->len;
    node->log_bytes += buffer->len;
    (void)chunk_decode(buffer->base, buffer->len, &chunk);
    node->applied_leader = chunk.leader;
    node->applied_term = raft_current_term(&node->raft);
    /* A follower that sent the chunk is waiting. Otherwise the next write will probably carry the news. */
    bool urgent = chunk.origin.node != node->shard->config.node_id;
    if (urgent || leadership->announce_at_ms != 1) {
        leadership->announce_at_ms = urgent ? 1 : monotonic_ms() + 2;
        leadership->announce_index = index;
    }
    return 0;
}

/* So many of the last entries fit into the budget for slow peers. */
static unsigned trailing_entries(const struct raft_node *node)
{
    uint64_t bytes = 0;
    unsigned count = 0;
    while (count < node->log_entries && count < RAFT_ENTRIES_MAX && bytes < node->shard->config.raft_log_bytes)
        bytes += node->entry_bytes[(node->log_entries - ++count) % RAFT_ENTRIES_MAX];
    /* libraft also counts the barrier that may follow each entry. */
    return (bytes < node->shard->config.raft_log_bytes ? 2 * count : count) + TRAILING_SPARE;
}

static int on_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    struct raft_node *node = fsm->data;
    struct raft_buffer *ticket = raft_malloc(sizeof *ticket + TICKET_BYTES);
    if (ticket == NULL)
        return RAFT_NOMEM;
    *ticket = (struct raft_buffer){.base = ticket + 1, .len = TICKET_BYTES};
    *buffers = ticket;
    *count = 1;
    node->own_snapshot.taking = true;
    node->own_snapshot.bytes_before = node->log_bytes;
    raft_set_snapshot_threshold(&node->raft, RAFT_ENTRIES_MAX);
    raft_set_snapshot_trailing(&node->raft, trailing_entries(node));
    return 0;
}

static int on_snapshot_finalize(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    struct raft_node *node = fsm->data;
    raft_free(*buffers);
    *buffers = NULL;
    *count = 0;
    node->own_snapshot.taking = false;
    node->snapshot_log_bytes = node->own_snapshot.bytes_before;
    node->snapshot_ms = monotonic_ms();
    return 0;
}

static int on_restore(struct raft_fsm *fsm, struct raft_buffer *ticket)
{
    struct raft_node *node = fsm->data;
    uint64_t index = ticket->len == TICKET_BYTES ? wire_load64(ticket->base) : UINT64_MAX;
    if (index == UINT64_MAX)
        return RAFT_CORRUPT;
    if (index > node->shard->stored_index && index > node->shard->machine.applied_index)
        health_lose_state(node->shard, index,
                          node->shard->is_loaded ? "its image is older than its Raft snapshot" : NULL);
    node->snapshot_index = index;
    node->snapshot_log_bytes = node->log_bytes;
    raft_free(ticket->base);
    return 0;
}

/* With no trailing entries it is the leader's ticket, whose image is stored already. */
static int put_snapshot(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored)
{
    struct raft_node *node = node_of(io);
    struct own_snapshot *own = &node->own_snapshot;
    if (trailing == 0) {
        votes_testify(node);
        node->last_term = snapshot->term;
        node->append_index = snapshot->index + 1;
        node->shard->last_change_index = snapshot->index;
        return node->unguarded.snapshot_put(io, trailing, request, snapshot, stored);
    }
    wire_store64(snapshot->bufs[0].base, snapshot->index);
    wire_store64((uint8_t *)snapshot->bufs[0].base + 8, snapshot->term);
    own->request = request;
    own->snapshot = snapshot;
    own->stored = stored;
    own->trailing = trailing;
    applier_save(node->shard->applier, snapshot->index);
    return 0;
}

static void pass_own_snapshot(struct raft_node *node)
{
    struct own_snapshot *own = &node->own_snapshot;
    if (own->request == NULL || node->shard->stored_index < own->snapshot->index)
        return;
    node->snapshot_index = own->snapshot->index;
    if (node->unguarded.snapshot_put(&node->io, own->trailing, own->request, own->snapshot, own->stored) == 0)
        own->request = NULL;
}

/* A snapshot contains the beginning of a large command, so the budget grows with that. */
static uint64_t log_budget(const struct raft_node *node)
{
    return node->shard->config.raft_log_bytes + node->shard->machine.partial_bytes;
}

bool raft_hooks_congested(struct raft_node *node)
{
    return applier_backlog_bytes(node->shard->applier) > node->shard->config.raft_log_bytes ||
           node->log_bytes - node->snapshot_log_bytes > 2 * log_budget(node) + 4 * CHUNK_BYTES_MAX;
}

/* ---- received messages ---- */

static void drop_install(struct raft_message *message)
{
    raft_configuration_close(&message->install_snapshot.conf);
    raft_free(message->install_snapshot.data.base);
}

/* The applier fetches the state, and raft_hooks_work() then passes the message on. */
static void begin_catch_up(struct raft_node *node, const struct raft_message *message)
{
    struct catch_up *state = &node->catch_up;
    struct shard *shard = node->shard;
    say(SAY_INFO, "this node is too far behind for the Raft log of node %llu; copying what it lacks",
        message->server_id);
    (void)snprintf(state->address, sizeof state->address, "%s", message->server_address);
    state->message = *message;
    state->message.server_address = state->address;
    state->running = true;
    pthread_mutex_lock(&shard->mutex);
    shard->trouble.offered_index = message->install_snapshot.last_index;
    shard->needs_care = true;
    pthread_mutex_unlock(&shard->mutex);
}

/* The leader sends a snapshot again if it gets no answer, so dropping one is safe. */
static void receive_install(struct raft_node *node, struct raft_message *message, bool may_fetch)
{
    const struct raft_install_snapshot *install = &message->install_snapshot;
    const uint8_t *ticket = install->data.base;
    /* Guard: libraft can send a snapshot with the term of an older one. */
    bool matches = install->data.len == TICKET_BYTES && wire_load64(ticket) == install->last_index &&
                   wire_load64(ticket + 8) == install->last_term;
    /* Guard: a snapshot that arrives while libraft stores its own crashes it. */
    bool busy = node->own_snapshot.taking || node->raft.snapshot.installing || node->catch_up.running;
    bool has_state =
        install->last_index <= node->shard->stored_index || install->last_index <= raft_last_applied(&node->raft);
    if (matches && !busy && has_state)
        node->receive(&node->io, message);
    else if (matches && !busy && may_fetch)
        begin_catch_up(node, message);
    else
        drop_install(message);
}

static void drop_entries(struct raft_append_entries *append)
{
    if (append->n_entries > 0) {
        raft_free(append->entries[0].batch);
        raft_free(append->entries);
    }
    append->entries = NULL;
    append->n_entries = 0;
}

/*
 * Guard: libraft notes a change of members under the index of the message's first entry. It would then never see the
 * change committed, and store the earlier members in its snapshots. The leader sends the rest of the message again.
 */
static void cut_before_change(struct raft_append_entries *append)
{
    for (unsigned i = 1; i < append->n_entries; i++) {
        if (append->entries[i].type == RAFT_CHANGE)
            append->n_entries = i;
    }
}

static void receive_entries(struct raft_node *node, struct raft_message *message)
{
    struct raft_append_entries *append = &message->append_entries;
    node->led_term = append->term > node->led_term ? append->term : node->led_term;
    if (append->n_entries > 0 && raft_hooks_congested(node)) {
        drop_entries(append);
        /* Treat the message as a heartbeat. Reply only now and then, because each reply makes the leader resend. */
        if (monotonic_ms() < node->throttled_ms + node->raft.heartbeat_timeout)
            return;
        node->throttled_ms = monotonic_ms();
    }
    cut_before_change(append);
    /* Guard: libraft lets a follower's commit index move backwards. */
    raft_index commit = raft_commit_index(&node->raft);
    if (append->prev_log_index + append->n_entries < commit && append->leader_commit > commit)
        append->leader_commit = commit;
    node->receive(&node->io, message);
}

/*
 * Guard: libraft never sends an entry again that a follower has acknowledged, but a new leader does. So this leader
 * hands over (leader.c). If that fails, a result with a higher term makes it step down. The rejection of an older
 * message proves nothing, because a snapshot may have replaced the entries that it named.
 */
static void receive_result(struct raft_node *node, struct raft_message *message)
{
    struct raft_append_entries_result *result = &message->append_entries_result;
    struct leadership *leadership = &node->leadership;
    raft_index match = 0;
    if (result->rejected > 0 && result->term == leadership->term && raft_state(&node->raft) == RAFT_LEADER &&
        raft_match_index(&node->raft, message->server_id, &match) == 0 && result->last_log_index < match &&
        result->rejected >= match) {
        if (leadership->forgetful == 0) {
            say(SAY_WARN, "node %llu has lost Raft entries; another leader will send them again", message->server_id);
            leadership->forgetful = message->server_id;
            leadership->step_down_ms = monotonic_ms() + 2 * (uint64_t)node->raft.election_timeout;
        }
        result->term += monotonic_ms() >= leadership->step_down_ms;
    } else if (result->rejected == 0 && message->server_id == leadership->forgetful &&
               raft_match_index(&node->raft, message->server_id, &match) == 0 && result->last_log_index > match) {
        leadership->forgetful = 0;
    }
    node->receive(&node->io, message);
}

/*
 * Guard: a node that has not received its promotion refuses its vote, which the candidate may need to send it. A
 * candidate asks only its voters, so the node answers as one. A vote changes no configuration.
 */
static void receive_vote_request(struct raft_node *node, struct raft_message *message)
{
    const struct raft_configuration *members = &node->raft.configuration;
    struct raft_server *self = NULL;
    for (unsigned i = 0; i < members->n; i++) {
        if (members->servers[i].id == node->raft.id && members->servers[i].role != RAFT_VOTER &&
            raft_state(&node->raft) == RAFT_FOLLOWER)
            self = &members->servers[i];
    }
    const struct raft_server *servers = members->servers;
    int role = self != NULL ? self->role : RAFT_VOTER;
    if (self != NULL)
        self->role = RAFT_VOTER;
    node->receive(&node->io, message);
    if (self != NULL && members->servers == servers)
        self->role = role;
}

static void on_receive(struct raft_io *io, struct raft_message *message)
{
    struct raft_node *node = node_of(io);
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        if (node->silences[i].id == message->server_id)
            node->silences[i].ms = 0;
    }
    if (!votes_admit(node, message)) {
        if (message->type == RAFT_INSTALL_SNAPSHOT)
            drop_install(message);
        else if (message->type == RAFT_APPEND_ENTRIES)
            drop_entries(&message->append_entries);
    } else if (message->type == RAFT_APPEND_ENTRIES_RESULT)
        receive_result(node, message);
    else if (message->type == RAFT_INSTALL_SNAPSHOT)
        receive_install(node, message, !node->shard->stopping);
    else if (message->type == RAFT_APPEND_ENTRIES)
        receive_entries(node, message);
    else if (message->type == RAFT_REQUEST_VOTE)
        receive_vote_request(node, message);
    else
        node->receive(io, message);
}

static void on_tick(struct raft_io *io)
{
    struct raft_node *node = node_of(io);
    votes_before_tick(node);
    node->tick(io);
}

static int start_io(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    struct raft_node *node = node_of(io);
    node->receive = receive;
    node->tick = tick;
    return node->unguarded.start(io, tick_ms, on_tick, on_receive);
}

static int send_message(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                        raft_io_send_cb sent)
{
    struct raft_node *node = node_of(io);
    votes_testify(node);
    return node->unguarded.send(io, request, message, sent);
}

/* ---- the files ---- */

static int set_term(struct raft_io *io, raft_term term)
{
    struct raft_node *node = node_of(io);
    node->shard->term = term;
    return node->unguarded.set_term(io, term);
}

static void note_entries(struct raft_node *node, const struct raft_entry entries[], size_t count)
{
    for (size_t i = 0; i < count; i++, node->append_index++) {
        struct chunk chunk;
        node->last_term = entries[i].term;
        if (entries[i].type != RAFT_COMMAND)
            continue;
        node->shard->last_change_index = node->append_index;
        if (node->append_index > node->shard->stored_index &&
            chunk_decode(entries[i].buf.base, entries[i].buf.len, &chunk))
            clocks_note_stamp(node->shard, chunk.time_ns);
    }
}

/*
 * Guard: a crash during a truncation fails every later load. The index is stored first, so that the next start can tell
 * such a gap from a file that was lost. libraft calls this before every append, mostly with nothing to remove.
 */
static int truncate_log(struct raft_io *io, raft_index index)
{
    struct raft_node *node = node_of(io);
    /* On a full disk the truncation must go on: it can only be left unguarded. */
    if (index < node->append_index) {
        votes_testify(node);
        (void)node_files_write_truncation(&node->shard->files, index, NULL);
    }
    if (node->shard->last_change_index >= index)
        node->shard->last_change_index = index - 1;
    node->append_index = index;
    return node->unguarded.truncate(io, index);
}

static int append_entries(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[],
                          unsigned count, raft_io_append_cb appended)
{
    struct raft_node *node = node_of(io);
    struct walrus_error error;
    note_entries(node, entries, count);
    int status = node->unguarded.append(io, request, entries, count, appended);
    if (status != 0 && !node->shard->stopping) {
        (void)service_fail(&error, WALRUS_E_IO, EIO, "cannot write the Raft log: %s", raft_strerror(status));
        shard_fail(node->shard, &error);
    }
    return status;
}

/*
 * Guard: a crash between storing an installed snapshot and deleting the old log fails the next load. The load after it
 * works but leaves the old segments, and a later crash would then number the entries wrongly.
 */
static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
                raft_index *start_index, struct raft_entry *entries[], size_t *count)
{
    struct raft_node *node = node_of(io);
    int status = node->unguarded.load(io, term, vote, snapshot, start_index, entries, count);
    if (status == RAFT_CORRUPT && strstr(io->errmsg, "behind last snapshot") != NULL)
        status = node->unguarded.load(io, term, vote, snapshot, start_index, entries, count);
    if (status == 0 && *snapshot != NULL && *count == 0 && raft_files_remove_from(node->shard->files.raft_path, 0) != 0)
        status = RAFT_IOERR;
    if (status != 0)
        return status;
    node->shard->term = *term;
    node->last_term = *snapshot != NULL ? (*snapshot)->term : 0;
    node->append_index = *start_index;
    node->shard->last_change_index = *start_index - 1;
    note_entries(node, *entries, *count);
    node->shard->start_index = node->append_index - 1;
    return 0;
}

void raft_hooks_install(struct raft_node *node)
{
    node->unguarded = node->io;
    node->io.start = start_io;
    node->io.send = send_message;
    node->io.set_term = set_term;
    node->io.load = load;
    node->io.truncate = truncate_log;
    node->io.append = append_entries;
    node->io.snapshot_put = put_snapshot;
    node->fsm = (struct raft_fsm){.version = 2,
                                  .data = node,
                                  .apply = on_apply,
                                  .snapshot = on_snapshot,
                                  .restore = on_restore,
                                  .snapshot_finalize = on_snapshot_finalize};
    node->snapshot_ms = monotonic_ms();
}

static void renew_vote_and_witness(struct raft_node *node)
{
    struct shard *shard = node->shard;
    struct testimony said;
    raft_id vote = raft_voted_for(&node->raft);
    /* libraft writes its two files in turn. */
    if (!raft_check_vote(shard->files.raft_path, &node->witness.said) && node->io.set_vote(&node->io, vote) == 0 &&
        node->io.set_vote(&node->io, vote) == 0)
        health_count_repair(shard, "the stored term or vote is damaged");
    if (witness_read(&shard->files, &said) != WITNESS_SOUND &&
        witness_create(&node->witness, &shard->files, NULL) == WALRUS_OK)
        health_count_repair(shard, "the cluster node's 'witness' is damaged");
}

/* Returns true if the scrub is waiting for a snapshot. */
static bool serve_scrub(struct raft_node *node)
{
    struct scrub *scrub = &node->shard->scrub;
    uint64_t until = scrub->drops_raft_until;
    if (scrub->renews_raft_files != 0 && node->renewal_index == 0)
        node->renewal_index = raft_commit_index(&node->raft);
    if (scrub->renews_raft_files != 0 && node->snapshot_index >= node->renewal_index) {
        renew_vote_and_witness(node);
        node->renewal_index = 0;
        scrub->renews_raft_files = 0;
    }
    if (until != 0 && node->snapshot_index >= until &&
        raft_files_remove_until(node->shard->files.raft_path, until) == 0)
        scrub->drops_raft_until = 0;
    return scrub->renews_raft_files != 0 || scrub->drops_raft_until != 0;
}

static bool catch_up_has_ended(struct raft_node *node)
{
    pthread_mutex_lock(&node->shard->mutex);
    bool ended = node->shard->trouble.offered_index == 0;
    pthread_mutex_unlock(&node->shard->mutex);
    return ended;
}

void raft_hooks_work(struct raft_node *node, uint64_t now_ms)
{
    uint64_t unsaved_bytes = node->log_bytes - node->snapshot_log_bytes;
    bool is_short = node->shard->space.own_room_bytes < node->shard->space.reserve_bytes;
    pass_own_snapshot(node);
    if (node->catch_up.running && catch_up_has_ended(node)) {
        node->catch_up.running = false;
        receive_install(node, &node->catch_up.message, false);
    }
    if (node->own_snapshot.taking || node->raft.snapshot.installing)
        return;
    if (serve_scrub(node) || (unsaved_bytes > 0 && (unsaved_bytes >= log_budget(node) ||
                                                    now_ms >= node->snapshot_ms + (is_short ? FULL_SNAPSHOT_INTERVAL_MS
                                                                                            : SNAPSHOT_INTERVAL_MS))))
        raft_set_snapshot_threshold(&node->raft, 1);
}

void raft_hooks_cancel(struct raft_node *node)
{
    struct raft_io_snapshot_put *request = node->own_snapshot.request;
    node->own_snapshot.request = NULL;
    if (request != NULL)
        node->own_snapshot.stored(request, RAFT_CANCELED);
}

void raft_hooks_finish(struct raft_node *node)
{
    if (node->catch_up.running)
        drop_install(&node->catch_up.message);
}
