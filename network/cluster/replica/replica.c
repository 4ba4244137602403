#include "network/cluster/replica/replica.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/base/say.h"
#include "service/base/wait_scope.h"

#define INBOX_MAX 128
#define COMPLAINT_INTERVAL_MS 30000
#define AT_LOG_ID 16 /* in a manifest; see docs/internals/format-point.md */
#define QUIET_FACTOR 50

void replica_check_locked(const struct replica *replica)
{
    const struct replica_view *view = &replica->view;
    const struct repair_state *repair = &replica->repair;
    /* Otherwise the applier would go on with an unusable copy, or a repair would keep blocks that are wrong. */
    INVARIANT(replica_is_loaded(replica) || (repair->suspects.all && replica->repair_pending));
    INVARIANT(!repair->has_diverged || replica->identity.keeps_nothing);
    /* Other nodes make their reads current by these. */
    INVARIANT(replica->leading_term == (view->role == ROLE_LEADER ? view->term : 0));
    INVARIANT(replica->members_index == view->members_index);
}

void replica_describe(void *context)
{
    const struct replica *replica = context;
    const struct replica_view *view = &replica->view;
    report("node %" PRIu64 ", shard %" PRIu64 ": %s, copy %s, vote %s; %s in term %" PRIu64 ", voted for %" PRIu64
           ", leader %" PRIu64 "; %u members since entry %" PRIu64 "; last entry %" PRIu64 ", committed %" PRIu64
           ", applied %" PRIu64 ", image %" PRIu64 ", snapshot %" PRIu64,
           replica->config.node_id, replica->id, replica_phase_name(replica->state.phase),
           copy_state_name(replica->state.copy), vote_state_name(replica->state.vote), role_name(view->role),
           view->term, view->vote, view->leader, view->member_count, view->members_index, view->last_index,
           view->commit_index, replica->machine.applied_index, replica->stored_index, view->snapshot_index);
}

void replica_wake_loop(struct replica *replica)
{
    if (!atomic_exchange(&replica->wake_pending, true))
        (void)eventfd_write(replica->wake_fd, 1);
}

/* The loop takes the leader's own chunks straight from the outbox. */
void replica_wake_sender(void *context)
{
    struct replica *replica = context;
    if (replica_leads(replica)) {
        replica_wake_loop(replica);
        return;
    }
    pthread_mutex_lock(&replica->mutex);
    replica->forward_due = true;
    pthread_mutex_unlock(&replica->mutex);
    pthread_cond_signal(&replica->to_forward);
}

static enum node_health health_locked(const struct replica *replica)
{
    if (replica->repair.has_diverged)
        return HEALTH_DIVERGED;
    if (replica->is_full || replica->space.is_starved)
        return HEALTH_FULL;
    if (replica->state.progress.is_stalled)
        return HEALTH_STALLED;
    if (replica->state.copy != COPY_SERVING)
        return HEALTH_HEALING;
    if (suspects_exist(&replica->repair.suspects))
        return HEALTH_DAMAGED;
    return replica->repair.is_disputed || replica->repair.has_disputed_entries ? HEALTH_DIFFERS : HEALTH_OK;
}

void replica_view(struct replica *replica, struct replica_view *view)
{
    pthread_mutex_lock(&replica->mutex);
    *view = replica->view;
    view->health = health_locked(replica);
    view->sees_difference = replica->repair.sees_difference || replica->repair.has_disputed_entries;
    view->damages = replica->repair.damages;
    view->repairs = replica->repair.repairs;
    view->scrubs = replica->scrub.ended_count;
    /* Peers promote or remove members by this, so it must also hold after a crash. */
    view->in_doubt = replica_in_doubt(replica) || replica->stored_identity.in_doubt;
    pthread_mutex_unlock(&replica->mutex);
    view->change_index = replica->machine.applied_index;
    view->level = replica->machine.level;
    view->stale = outbox_is_stalled(replica->outbox);
    view->fetch_done_bytes = replica->fetch_done_bytes;
    view->fetch_total_bytes = replica->fetch_total_bytes;
    view->scrub_done_bytes = replica->scrub.done_bytes;
    view->scrub_total_bytes = replica->scrub.total_bytes;
    view->room_bytes = replica->space.own_room_bytes;
    view->clock_offset_ns = replica->clock_offset_ns;
}

uint64_t replica_leader(struct replica *replica, uint64_t *term, char address[ADDRESS_MAX])
{
    pthread_mutex_lock(&replica->mutex);
    const struct member *leader = view_member(&replica->view, replica->view.leader);
    uint64_t id = leader != NULL ? leader->id : 0;
    (void)snprintf(address, ADDRESS_MAX, "%s", leader != NULL ? leader->address : "");
    *term = replica->view.term;
    pthread_mutex_unlock(&replica->mutex);
    return id;
}

bool replica_wait(struct replica *replica, uint64_t ms)
{
    INVARIANT(!wait_scope_is_loop());
    pthread_mutex_lock(&replica->mutex);
    if (!replica_is_stopping(replica))
        wait_ms(&replica->changed, &replica->mutex, ms);
    pthread_mutex_unlock(&replica->mutex);
    return !replica_is_stopping(replica);
}

uint64_t replica_pace_ms(const struct replica *replica, uint64_t ms)
{
    if (!replica->is_quiet || ms >= QUIET_MS_MAX)
        return ms;
    return ms * QUIET_FACTOR < QUIET_MS_MAX ? ms * QUIET_FACTOR : QUIET_MS_MAX;
}

void replica_set_quiet(struct replica *replica, bool is_quiet)
{
    if (replica->is_quiet == is_quiet || !atomic_exchange(&replica->is_quiet, is_quiet))
        return;
    pthread_mutex_lock(&replica->mutex);
    pthread_cond_broadcast(&replica->changed);
    pthread_mutex_unlock(&replica->mutex);
}

bool replica_has_siblings(const struct replica *replica)
{
    return replica->config.order.is_placed || replica->machine.fence.floor != 0;
}

void replica_begin_stop(struct replica *replica)
{
    pthread_mutex_lock(&replica->mutex);
    (void)replica_note(replica, PHASE_STOP_BEGAN);
    pthread_cond_broadcast(&replica->changed);
    pthread_cond_broadcast(&replica->to_forward);
    pthread_mutex_unlock(&replica->mutex);
    replica_wake_loop(replica);
}

bool replica_is_cancelled(struct replica *replica)
{
    return replica_is_stopping(replica) ||
           (replica->config.is_cancelled != NULL && replica->config.is_cancelled(replica->config.context));
}

const struct report *replica_report_locked(const struct replica *replica, uint64_t id)
{
    static const struct report none;
    for (unsigned i = 0; id != 0 && i < MEMBERS_MAX; i++) {
        if (replica->reports[i].id == id)
            return &replica->reports[i];
    }
    return &none;
}

void replica_note_leader(struct replica *replica, uint64_t id, const char *address)
{
    struct calling_leader *leader = &replica->calling_leader;
    if (leader->id != id || strcmp(leader->address, address) != 0) {
        pthread_mutex_lock(&replica->mutex);
        leader->id = id;
        (void)snprintf(leader->address, sizeof leader->address, "%s", address);
        pthread_mutex_unlock(&replica->mutex);
    }
    leader->heard_ms = monotonic_ms();
}

bool replica_has_unlisted_leader_locked(const struct replica *replica, uint64_t now_ms)
{
    const struct calling_leader *leader = &replica->calling_leader;
    if (leader->id == 0 || now_ms >= leader->heard_ms + 2 * (uint64_t)replica->config.election_timeout_ms)
        return false;
    const struct roster_member *member = roster_find(&replica->identity.roster, leader->id);
    return member == NULL || strcmp(member->address, leader->address) != 0;
}

void replica_peer_addresses(struct replica *replica, bool answering, struct addresses *addresses)
{
    const struct roster *roster = &replica->identity.roster;
    addresses->count = 0;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = replica_report_locked(replica, member->id);
        if (member->id != replica->config.node_id && (!answering || report->answers || !report->is_asked))
            memcpy(addresses->items[addresses->count++], member->address, ADDRESS_MAX);
    }
    if (replica_has_unlisted_leader_locked(replica, monotonic_ms()))
        memcpy(addresses->items[addresses->count++], replica->calling_leader.address, ADDRESS_MAX);
    /* A peer of level 1 sends no roster. A shard may have moved to other nodes altogether. */
    bool uses_seeds = roster->count == 0 || !replica->identity.joined ||
                      (replica->config.order.group_id != 0 && !replica_is_loaded(replica));
    for (unsigned i = 0; uses_seeds && i < replica->config.seed_count; i++)
        (void)snprintf(addresses->items[addresses->count++], ADDRESS_MAX, "%s", replica->config.seeds[i]);
    pthread_mutex_unlock(&replica->mutex);
}

void replica_stored_identity(struct replica *replica, struct identity *identity)
{
    pthread_mutex_lock(&replica->mutex);
    *identity = replica->stored_identity;
    pthread_mutex_unlock(&replica->mutex);
}

bool replica_identity_is_stored(struct replica *replica)
{
    const struct identity *stored = &replica->stored_identity;
    const struct identity *now = &replica->identity;
    pthread_mutex_lock(&replica->identity_mutex);
    pthread_mutex_lock(&replica->mutex);
    bool same = stored->epoch == now->epoch && stored->in_doubt == replica_in_doubt(replica) &&
                stored->keeps_nothing == now->keeps_nothing && stored->promised == now->promised &&
                stored->copied_index == now->copied_index && stored->generation.id == now->generation.id &&
                roster_equals(&stored->roster, &now->roster);
    pthread_mutex_unlock(&replica->mutex);
    pthread_mutex_unlock(&replica->identity_mutex);
    return same;
}

bool suspects_exist(const struct suspects *suspects)
{
    return suspects->all || suspects->count > 0;
}

bool suspects_include(const struct suspects *suspects, uint64_t segment)
{
    bool found = suspects->all;
    for (unsigned i = 0; i < suspects->count; i++)
        found |= suspects->segments[i] == segment;
    return found;
}

/* A peer's image is loaded before it counts as stored, and even if it cannot be stored. */
uint64_t replica_state_index(const struct replica *replica)
{
    const uint64_t stored_index = replica->stored_index;
    const uint64_t applied_index = replica->machine.applied_index;
    return applied_index > stored_index ? applied_index : stored_index;
}

struct image *replica_image(struct replica *replica)
{
    pthread_mutex_lock(&replica->mutex);
    struct image *image = replica->image != NULL ? image_share(replica->image) : NULL;
    pthread_mutex_unlock(&replica->mutex);
    return image;
}

uint64_t replica_log_id(struct replica *replica)
{
    pthread_mutex_lock(&replica->mutex);
    const struct walrus_slice manifest = replica->image != NULL ? replica->image->manifest : (struct walrus_slice){0};
    uint64_t id = manifest.length >= AT_LOG_ID + 8 ? wire_load64((const uint8_t *)manifest.data + AT_LOG_ID) : 0;
    pthread_mutex_unlock(&replica->mutex);
    return id;
}

void replica_set_image(struct replica *replica, struct image *image)
{
    pthread_mutex_lock(&replica->mutex);
    struct image *before = replica->image;
    replica->image = image;
    if (image != NULL)
        replica->stored_index = image->index;
    pthread_cond_broadcast(&replica->applied);
    pthread_mutex_unlock(&replica->mutex);
    image_release(before);
    replica_wake_loop(replica);
}

void replica_receive_chunk(struct replica *replica, struct buffer *bytes)
{
    struct forwarded *chunk = malloc(sizeof *chunk);
    pthread_mutex_lock(&replica->mutex);
    bool wanted = chunk != NULL && replica->inbox_count < INBOX_MAX;
    if (wanted) {
        chunk->bytes = *bytes;
        *bytes = (struct buffer){0};
        DL_APPEND(replica->inbox, chunk);
        replica->inbox_count++;
    }
    pthread_mutex_unlock(&replica->mutex);
    if (wanted)
        replica_wake_loop(replica);
    else
        free(chunk);
}

bool replica_next_chunk(struct replica *replica, struct buffer *bytes)
{
    pthread_mutex_lock(&replica->mutex);
    struct forwarded *chunk = replica->inbox;
    if (chunk != NULL) {
        DL_DELETE(replica->inbox, chunk);
        replica->inbox_count--;
    }
    pthread_mutex_unlock(&replica->mutex);
    if (chunk == NULL)
        return false;
    buffer_free(bytes);
    *bytes = chunk->bytes;
    free(chunk);
    return true;
}

bool replica_has_false_start(struct replica *replica)
{
    const bool has_all_nodes = !replica->config.order.is_placed || replica->id == 0;
    pthread_mutex_lock(&replica->mutex);
    bool is_false = replica->identity.given_up_by != 0 && !replica->identity.joined;
    pthread_mutex_unlock(&replica->mutex);
    return has_all_nodes && is_false;
}

static void end_run(struct replica *replica, const struct walrus_error *error, bool is_failure)
{
    /* Under the mutex, so that a thread which sees the new phase also finds the reason. */
    pthread_mutex_lock(&replica->mutex);
    bool is_first = replica_note(replica, PHASE_GAVE_UP);
    if (is_first)
        replica->failure = *error;
    pthread_mutex_unlock(&replica->mutex);
    if (!is_first)
        return;
    const bool begins_again = replica_has_false_start(replica);
    if (begins_again)
        say(SAY_WARN, "this node was joining through a node that a recovery has given up; it looks for the survivors");
    else if (replica->id == 0 || !replica_has_siblings(replica))
        say(is_failure ? SAY_ERROR : SAY_WARN, "this node must stop: %s", error->message);
    else if (is_failure)
        say(SAY_ERROR, "this node's replica must stop: %s", error->message);
    replica_begin_stop(replica);
    outbox_stop(replica->outbox);
    if (!begins_again)
        replica->config.failed(replica->config.context, is_failure ? error : NULL);
}

void replica_fail(struct replica *replica, const struct walrus_error *error)
{
    end_run(replica, error, true);
}

void replica_leave(struct replica *replica)
{
    struct walrus_error error;
    (void)service_fail(&error, WALRUS_E_INVALID, EINVAL,
                       "node %" PRIu64 " was removed from the cluster; to add it again, empty its data directory",
                       replica->config.node_id);
    end_run(replica, &error, false);
}

void replica_complain(struct replica *replica, const char *format, ...)
{
    char text[600];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    uint64_t hash = crc64_sum(0, (const unsigned char *)text, strlen(text));
    uint64_t now = monotonic_ms();
    bool repeated = replica_is_stopping(replica);
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < COMPLAINTS_KEPT; i++)
        repeated |= replica->complaints[i].hash == hash && now < replica->complaints[i].time_ms + COMPLAINT_INTERVAL_MS;
    if (!repeated) {
        unsigned slot = replica->next_complaint++ % COMPLAINTS_KEPT;
        replica->complaints[slot].hash = hash;
        replica->complaints[slot].time_ms = now;
    }
    pthread_mutex_unlock(&replica->mutex);
    if (!repeated)
        say(SAY_WARN, "%s", text);
}

struct thread_start {
    void *(*run)(void *);
    void *argument;
    const char *name;
    int shard;
};

static void *begin_thread(void *argument)
{
    const struct thread_start start = *(struct thread_start *)argument;
    free(argument);
    (void)say_of_shard(start.shard);
    (void)pthread_setname_np(pthread_self(), start.name); /* the sandbox lets a thread name only itself */
    return start.run(start.argument);
}

enum walrus_code replica_start_thread(pthread_t *thread, const char *name, void *(*run)(void *), void *argument,
                                      struct walrus_error *error)
{
    struct thread_start *start = malloc(sizeof *start);
    int shard = say_of_shard(SAY_NO_SHARD);
    (void)say_of_shard(shard);
    if (start == NULL)
        return service_fail_memory(error, "start a thread");
    *start = (struct thread_start){run, argument, name, shard};
    int status = pthread_create(thread, NULL, begin_thread, start);
    if (status != 0)
        free(start);
    if (status != 0)
        return service_fail(error, WALRUS_E_NO_MEMORY, status, "cannot start a thread: %s", strerror(status));
    return WALRUS_OK;
}
