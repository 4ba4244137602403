#include "network/cluster/raft/raft_hooks.h"

#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/space.h"
#include "network/cluster/replica/spares.h"
#include "network/cluster/raft/laggards.h"
#include "network/cluster/raft/logged_chunks.h"
#include "network/cluster/raft_log/raft_check.h"
#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/raft/raft_load.h"
#include "network/cluster/raft/raft_receive.h"
#include "network/cluster/raft/raft_writes.h"
#include "network/cluster/raft/sent_entries.h"
#include "network/cluster/raft/takeover.h"
#include "network/cluster/raft/votes.h"
#include "service/base/clock.h"

#define TRAILING_SPARE 16U
#define CATCH_UP_BYTES (UINT64_C(64) << 20)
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
    RAFT_INVARIANT(node, index < node->append_index);
    /* Otherwise a current read would not wait for this change. */
    RAFT_INVARIANT(node, index <= node->replica->last_change_index);
    votes_store_position(node);
    applier_apply(node->replica->applier, index, buffer->base, buffer->len);
    node->entry_bytes[node->log_entries++ % RAFT_ENTRIES_MAX] = (uint32_t)buffer->len;
    node->log_bytes += buffer->len;
    (void)chunk_decode(buffer->base, buffer->len, &chunk);
    node->applied_leader = chunk.leader;
    node->applied_term = raft_current_term(&node->raft);
    /* A follower that sent the chunk is waiting. Otherwise the next write will probably carry the news. */
    bool urgent = chunk.origin.node != node->replica->config.node_id;
    if (urgent || leadership->announce_at_ms != 1) {
        leadership->announce_at_ms = urgent ? 1 : monotonic_ms() + 2;
        leadership->announce_index = index;
    }
    return 0;
}

/*
 * A member that copies the state needs all entries that are written meanwhile. Without them it would have to copy
 * again, and under a steady load for ever. They take only disk space that the node can spare.
 */
static uint64_t trailing_budget(const struct raft_node *node)
{
    const struct space *space = &node->replica->space;
    uint64_t room_bytes = space->own_room_bytes;
    uint64_t spare_bytes = 0;
    if (laggards_exist(node) && room_bytes > space->reserve_bytes)
        spare_bytes = room_bytes - space->reserve_bytes;
    return node->replica->config.raft_log_bytes + (spare_bytes < CATCH_UP_BYTES ? spare_bytes : CATCH_UP_BYTES);
}

/* So many of the last entries fit into the budget for slow peers. */
static unsigned trailing_entries(const struct raft_node *node)
{
    uint64_t budget = trailing_budget(node);
    uint64_t bytes = 0;
    unsigned count = 0;
    while (count < node->log_entries && count < RAFT_ENTRIES_MAX && bytes < budget)
        bytes += node->entry_bytes[(node->log_entries - ++count) % RAFT_ENTRIES_MAX];
    /* libraft also counts the barrier that may follow each entry. */
    return (bytes < budget ? 2 * count : count) + TRAILING_SPARE;
}

static int on_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    struct raft_node *node = fsm->data;
    struct raft_buffer *content = raft_malloc(sizeof *content + SNAPSHOT_BYTES);
    if (content == NULL)
        return RAFT_NOMEM;
    *content = (struct raft_buffer){.base = content + 1, .len = SNAPSHOT_BYTES};
    *buffers = content;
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
    raft_configuration_close(&node->own_snapshot.snapshot.configuration);
    raft_configuration_init(&node->own_snapshot.snapshot.configuration);
    node->own_snapshot.taking = false;
    node->snapshot_log_bytes = node->own_snapshot.bytes_before;
    node->snapshot_ms = monotonic_ms();
    /* libraft would crash on a leader's snapshot that has waited for this one. */
    RAFT_INVARIANT(node, node->raft.legacy.snapshot_pending == NULL);
    return 0;
}

static int on_restore(struct raft_fsm *fsm, struct raft_buffer *content)
{
    struct raft_node *node = fsm->data;
    uint64_t index = content->len == SNAPSHOT_BYTES ? wire_load64(content->base) : UINT64_MAX;
    if (index == UINT64_MAX)
        return RAFT_CORRUPT;
    /* Raft replays only the entries after the snapshot. An older state would miss the entries in between. */
    if (index > node->replica->stored_index && index > node->replica->machine.applied_index)
        health_lose_state(node->replica, index,
                          replica_is_loaded(node->replica) ? "its image is older than its Raft snapshot" : NULL);
    node->snapshot_index = index;
    node->snapshot_log_bytes = node->log_bytes;
    raft_free(content->base);
    return 0;
}

/* libraft deletes the entries before a stored snapshot, so only the image has their effects from then on. */
static int store_snapshot(struct raft_node *node, unsigned trailing, struct raft_io_snapshot_put *request,
                          const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored)
{
    /* A leader's snapshot for an applied entry passes the guards without an image. on_restore() checks that case. */
    RAFT_INVARIANT(node, snapshot->index <= node->replica->stored_index ||
                             (trailing == 0 && snapshot->index <= raft_last_applied(&node->raft)));
    /* Otherwise the next start would take the snapshot for another node's. */
    RAFT_INVARIANT(node, snapshot->index < node->witness.stored.snapshot_limit);
    RAFT_INVARIANT(node, snapshot->bufs[0].len == SNAPSHOT_BYTES);
    RAFT_INVARIANT(node, wire_load64(snapshot->bufs[0].base) == snapshot->index);
    RAFT_INVARIANT(node, wire_load64((const uint8_t *)snapshot->bufs[0].base + 8) == snapshot->term);
    (void)raft_writes_stop_on_error(node, laggards_keep_snapshot(node, snapshot));
    if (trailing == 0)
        return raft_writes_install(node, request, snapshot, stored);
    return node->unguarded.snapshot_put(&node->io, trailing, request, snapshot, stored);
}

static int get_snapshot(struct raft_io *io, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb got)
{
    return laggards_get_snapshot(node_of(io), request, got);
}

/* With no trailing entries it is the leader's snapshot, whose image is stored already. */
static int put_snapshot(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored)
{
    struct raft_node *node = node_of(io);
    struct own_snapshot *own = &node->own_snapshot;
    votes_before_snapshot(node, snapshot->index, trailing == 0);
    if (trailing == 0) {
        node->last_term = snapshot->term;
        node->append_index = snapshot->index + 1;
        node->truncated_index = 0;
        node->replica->last_change_index = snapshot->index;
        (void)raft_writes_stop_on_error(node, raft_members_restore(&node->members, snapshot));
        return store_snapshot(node, trailing, request, snapshot, stored);
    }
    RAFT_INVARIANT(node, own->taking && own->request == NULL);
    RAFT_INVARIANT(node, snapshot->index <= raft_last_applied(&node->raft));
    /* Guard: the members that libraft has chosen can be those of an earlier or a later index. */
    own->snapshot = *snapshot;
    raft_configuration_init(&own->snapshot.configuration);
    int status = raft_members_at(&node->members, snapshot->index, &own->snapshot.configuration,
                                 &own->snapshot.configuration_index);
    if (status != 0)
        return status;
    RAFT_INVARIANT(node, own->snapshot.configuration_index <= snapshot->index);
    wire_store64(snapshot->bufs[0].base, snapshot->index);
    wire_store64((uint8_t *)snapshot->bufs[0].base + 8, snapshot->term);
    own->request = request;
    own->stored = stored;
    own->trailing = trailing;
    applier_save(node->replica->applier, snapshot->index);
    return 0;
}

/*
 * libraft deletes entries once it has stored a snapshot. So the snapshot waits until an image with their effects is
 * durable, or a crash would leave the node with neither.
 */
static void pass_own_snapshot(struct raft_node *node)
{
    struct own_snapshot *own = &node->own_snapshot;
    if (own->request == NULL || node->replica->stored_index < own->snapshot.index)
        return;
    /* Guard: a stop that cancels a snapshot during a truncation closes libraft twice. */
    if (raft_truncates(node))
        return;
    node->snapshot_index = own->snapshot.index;
    if (store_snapshot(node, own->trailing, own->request, &own->snapshot, own->stored) == 0)
        own->request = NULL;
}

/* A snapshot contains the beginning of a large command, so the budget grows with that. */
static uint64_t log_budget(const struct raft_node *node)
{
    return node->replica->config.raft_log_bytes + node->replica->machine.partial_bytes;
}

bool raft_hooks_congested(struct raft_node *node)
{
    return applier_backlog_bytes(node->replica->applier) > node->replica->config.raft_log_bytes ||
           node->log_bytes - node->snapshot_log_bytes > 2 * log_budget(node) + 4 * CHUNK_BYTES_MAX;
}

/* ---- messages ---- */

static void send_owed_refusal(struct raft_node *node)
{
    if (!node->owed_refusal.is_owed || raft_hooks_congested(node))
        return;
    struct raft_message *message = raft_receive_take_postponed(node);
    if (message != NULL && !replica_is_stopping(node->replica) && votes_admit(node, message))
        raft_receive(node, message, false);
}

static void on_receive(struct raft_io *io, struct raft_message *message)
{
    struct raft_node *node = node_of(io);
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        if (node->silences[i].id == message->server_id)
            node->silences[i].ms = 0;
    }
    if (message->type == RAFT_APPEND_ENTRIES || message->type == RAFT_INSTALL_SNAPSHOT)
        replica_note_leader(node->replica, message->server_id, message->server_address);
    if (!replica_is_stopping(node->replica) && votes_admit(node, message))
        raft_receive(node, message, raft_hooks_congested(node));
    else
        raft_receive_drop(message);
}

static void on_tick(struct raft_io *io)
{
    struct raft_node *node = node_of(io);
    if (replica_is_stopping(node->replica))
        return;
    votes_before_tick(node);
    node->tick(io);
}

static int init_io(struct raft_io *io, raft_id id, const char *address)
{
    return raft_writes_init(node_of(io), id, address);
}

static int start_io(struct raft_io *io, unsigned tick_ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    struct raft_node *node = node_of(io);
    node->raft.id = node->replica->config.node_id; /* see guard_only_voter() */
    node->receive = receive;
    node->tick = tick;
    int status = raft_members_correct(&node->members, &node->raft);
    if (status != 0)
        return status;
    space_release_segment(node->replica); /* libraft allocates it now, and its load has freed the old ones */
    return node->unguarded.start(io, tick_ms, on_tick, on_receive);
}

/* Peers rely on what a message says, so it may say only what this node still knows after a crash. */
static void check_message(struct raft_node *node, const struct raft_message *message)
{
    struct raft *raft = &node->raft;
    const struct raft_position *witnessed = &node->witness.stored;
    const struct raft_append_entries_result *result = &message->append_entries_result;
    RAFT_INVARIANT(node, node->replica->term == raft_current_term(raft));
    RAFT_INVARIANT(node, witnessed->term == raft_current_term(raft) && witnessed->vote == raft_voted_for(raft));
    if (message->type == RAFT_APPEND_ENTRIES_RESULT && result->rejected == 0)
        RAFT_INVARIANT(node, result->last_log_index <= witnessed->last_index);
    if (message->type == RAFT_REQUEST_VOTE && !message->request_vote.pre_vote)
        RAFT_INVARIANT(node, node->stored_vote == raft->id);
    if (message->type == RAFT_REQUEST_VOTE_RESULT && message->request_vote_result.vote_granted &&
        !message->request_vote_result.pre_vote)
        RAFT_INVARIANT(node, node->stored_vote != 0 && node->stored_vote == raft_voted_for(raft));
}

static int send_message(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                        raft_io_send_cb sent)
{
    struct raft_node *node = node_of(io);
    votes_store_position(node);
    if (node->answers_old_term && message->type == RAFT_APPEND_ENTRIES_RESULT) {
        /* Guard: libraft has not set the index, and the receiver may lead again by now. So tell it only the term. */
        struct raft_append_entries_result *result = &((struct raft_message *)message)->append_entries_result;
        result->rejected = 0;
        result->last_log_index = 0;
    }
    if (message->type == RAFT_REQUEST_VOTE_RESULT && message->request_vote_result.pre_vote) {
        /* Guard: libraft repeats the candidate's term. A candidate that is refused for it would never learn ours. */
        struct raft_request_vote_result *result = &((struct raft_message *)message)->request_vote_result;
        if (!result->vote_granted && result->term < raft_current_term(&node->raft))
            result->term = raft_current_term(&node->raft);
    }
    check_message(node, message);
    if (message->type == RAFT_INSTALL_SNAPSHOT) {
        /* Guard: if the snapshot is newer than libraft expects, it corrects only the index. */
        ((struct raft_message *)message)->install_snapshot.last_term = node->newest_snapshot.term;
        laggards_add(node, message->server_id);
    }
    if (message->server_id == TAKEOVER_SENDER) {
        sent(request, 0);
        return 0;
    }
    const struct raft_message rest = sent_entries_omit(node, message);
    return node->unguarded.send(io, request, &rest, sent);
}

/* ---- the files ---- */

static int set_term(struct raft_io *io, raft_term term)
{
    struct raft_node *node = node_of(io);
    /* Guard: libraft stores the term before each vote. That clears a stored vote, until it is stored again. */
    if (term == node->replica->term)
        return 0;
    RAFT_INVARIANT(node, term > node->replica->term);
    node->replica->term = term;
    node->stored_vote = 0;
    return raft_writes_set_term(node, term);
}

static int set_vote(struct raft_io *io, raft_id vote)
{
    struct raft_node *node = node_of(io);
    /* A second vote in one term could elect a second leader. */
    RAFT_INVARIANT(node, node->stored_vote == 0 || node->stored_vote == vote);
    node->stored_vote = vote;
    return raft_writes_set_vote(node, vote);
}

static void note_entries(struct raft_node *node, const struct raft_entry entries[], size_t count)
{
    for (size_t i = 0; i < count; i++, node->append_index++) {
        struct chunk chunk;
        node->last_term = entries[i].term;
        if (entries[i].type != RAFT_COMMAND)
            continue;
        node->replica->last_change_index = node->append_index;
        if (node->append_index > node->replica->stored_index &&
            chunk_decode(entries[i].buf.base, entries[i].buf.len, &chunk))
            clocks_note_stamp(node->replica, chunk.time_ns);
    }
}

/*
 * Guard: a crash during a truncation fails every later load. The index is stored first, so that the next start can tell
 * such a gap from a file that was lost. libraft calls this before every append, mostly with nothing to remove.
 */
static int truncate_log(struct raft_io *io, raft_index index)
{
    struct raft_node *node = node_of(io);
    RAFT_INVARIANT(node, index > raft_last_applied(&node->raft));
    RAFT_INVARIANT(node, index <= node->append_index);
    RAFT_INVARIANT(node, index == node->append_index || raft_state(&node->raft) != RAFT_LEADER);
    RAFT_INVARIANT(node, index == node->append_index || !raft_stores_own_snapshot(node));
    /* can_append() has found room. If the disk has filled since, the truncation can only go on unguarded. */
    if (index < node->append_index) {
        node->truncated_index = index;
        votes_before_truncation(node, index);
        /* Otherwise the next start would take the shorter log for a damaged one. */
        RAFT_INVARIANT(node, node->witness.stored.last_index < index);
        for (size_t i = 0; i < LANDMARKS; i++)
            RAFT_INVARIANT(node, node->witness.stored.landmarks[i].index < index);
        (void)node_files_write_truncation(&node->replica->files, index, NULL);
    }
    if (node->replica->last_change_index >= index)
        node->replica->last_change_index = index - 1;
    node->append_index = index;
    raft_members_truncate(&node->members, index);
    return raft_writes_stop_on_error(node, node->unguarded.truncate(io, index));
}

static int append_entries(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[],
                          unsigned count, raft_io_append_cb appended)
{
    struct raft_node *node = node_of(io);
    RAFT_INVARIANT(node, node->append_index + count == raft_last_index(&node->raft) + 1);
    int status = raft_members_append(&node->members, node->append_index, entries, count);
    if (status == 0)
        status = raft_members_correct(&node->members, &node->raft);
    votes_before_append(node, entries, count);
    logged_chunks_note(node, entries, count);
    note_entries(node, entries, count);
    if (status == 0)
        status = raft_writes_append(node, request, entries, count, appended);
    /* Guard: if this call fails, libraft frees an entry twice, and loses count of its log. */
    if (raft_writes_stop_on_error(node, status) != 0)
        appended(request, RAFT_CANCELED);
    return 0;
}

static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
                raft_index *start_index, struct raft_entry *entries[], size_t *count)
{
    struct raft_node *node = node_of(io);
    int status = raft_load(node, term, vote, snapshot, start_index, entries, count);
    if (status != 0)
        return status;
    node->replica->term = *term;
    node->stored_vote = *vote;
    node->last_term = *snapshot != NULL ? (*snapshot)->term : 0;
    node->append_index = *start_index;
    node->replica->last_change_index = *start_index - 1;
    note_entries(node, *entries, *count);
    node->replica->start_index = node->append_index - 1;
    return 0;
}

void raft_hooks_install(struct raft_node *node)
{
    raft_writes_watch(node);
    spares_begin(node->replica);
    node->unguarded = node->io;
    node->io.init = init_io;
    node->io.start = start_io;
    node->io.send = send_message;
    node->io.set_term = set_term;
    node->io.set_vote = set_vote;
    node->io.load = load;
    node->io.truncate = truncate_log;
    node->io.append = append_entries;
    node->io.snapshot_put = put_snapshot;
    node->io.snapshot_get = get_snapshot;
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
    struct replica *replica = node->replica;
    struct raft_position stored;
    raft_id vote = raft_voted_for(&node->raft);
    /* libraft writes its two files in turn. */
    if (!raft_check_vote(replica->files.raft_path, &node->witness.stored) && node->io.set_vote(&node->io, vote) == 0 &&
        node->io.set_vote(&node->io, vote) == 0)
        health_count_repair(replica, "the stored term or vote is damaged");
    if (witness_read(&replica->files, &stored) != WITNESS_SOUND &&
        witness_create(&node->witness, &replica->files, NULL) == WALRUS_OK)
        health_count_repair(replica, "the cluster node's 'witness' is damaged");
}

static int remove_segments(struct raft_node *node, uint64_t until)
{
    RAFT_INVARIANT(node, until <= node->raft.trail.snapshot.index);
    return raft_files_remove_until(node->replica->files.raft_path, until);
}

/* Returns true if the scrub is waiting for a snapshot. */
static bool serve_scrub(struct raft_node *node)
{
    struct scrub *scrub = &node->replica->scrub;
    uint64_t until = scrub->drops_raft_until;
    if (scrub->renews_raft_files != 0 && node->renewal_index == 0)
        node->renewal_index = raft_commit_index(&node->raft);
    if (scrub->renews_raft_files != 0 && node->snapshot_index >= node->renewal_index) {
        renew_vote_and_witness(node);
        node->renewal_index = 0;
        scrub->renews_raft_files = 0;
    }
    /* A damaged segment may go only when a snapshot covers its entries, because a start replays all later ones. */
    if (until != 0 && node->snapshot_index >= until && remove_segments(node, until) == 0)
        scrub->drops_raft_until = 0;
    return scrub->renews_raft_files != 0 || scrub->drops_raft_until != 0;
}

/* The guards follow libraft's log through its calls. Elections and current reads rely on what they have noted. */
static void check_log(struct raft_node *node)
{
    struct raft *raft = &node->raft;
    raft_index last_index = raft_last_index(raft);
    RAFT_INVARIANT(node, node->append_index == last_index + 1);
    RAFT_INVARIANT(node, node->last_term == raft_term_at(raft, last_index));
    RAFT_INVARIANT(node, node->replica->term == raft_current_term(raft));
    RAFT_INVARIANT(node, node->stored_vote == raft_voted_for(raft));
    RAFT_INVARIANT(node, node->replica->last_change_index <= last_index);
    RAFT_INVARIANT(node, raft_members_last_index(&node->members) <= last_index);
    RAFT_INVARIANT(node, raft->last_stored <= last_index);
    RAFT_INVARIANT(node, raft->snapshot.installing || raft_commit_index(raft) <= last_index);
}

/*
 * A snapshot closes the open segment, and a full disk has no room for another. So the node then fills the segments that
 * it has, and the saver replaces the image by itself.
 */
static bool is_snapshot_due(struct raft_node *node, uint64_t now_ms)
{
    const struct space *space = &node->replica->space;
    uint64_t unsaved_bytes = node->log_bytes - node->snapshot_log_bytes;
    if (unsaved_bytes == 0)
        return false;
    if (unsaved_bytes >= log_budget(node))
        return true;
    if (space_lacks_segment(node->replica) && unsaved_bytes < space->segment_bytes)
        return false;
    bool is_short = space->own_room_bytes < space->reserve_bytes;
    return now_ms >= node->snapshot_ms + (is_short ? FULL_SNAPSHOT_INTERVAL_MS : SNAPSHOT_INTERVAL_MS);
}

void raft_hooks_work(struct raft_node *node, uint64_t now_ms)
{
    check_log(node);
    pass_own_snapshot(node);
    raft_receive_work(node);
    send_owed_refusal(node);
    if (node->own_snapshot.taking || node->raft.snapshot.installing)
        return;
    if (serve_scrub(node) || is_snapshot_due(node, now_ms))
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
    spares_end(node->replica);
    if (node->catch_up.running)
        raft_receive_drop(&node->catch_up.message);
    raft_members_free(&node->members);
    raft_members_free(&node->newest_snapshot.members);
}
