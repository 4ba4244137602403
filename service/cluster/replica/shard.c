#include "service/cluster/replica/shard.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include <isa-l/crc64.h>
#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/say.h"

#define INBOX_MAX 128
#define COMPLAINT_INTERVAL_MS 30000
#define AT_LOG_ID 16 /* in a manifest; see docs/internals/format-point.md */
#define QUIET_FACTOR 50
#define QUIET_MS_MAX 2000

void shard_wake_loop(struct shard *shard)
{
    if (!atomic_exchange(&shard->wake_pending, true))
        (void)eventfd_write(shard->wake_fd, 1);
}

/* The loop takes the leader's own chunks straight from the outbox. */
void shard_wake_sender(void *context)
{
    struct shard *shard = context;
    if (shard->leads) {
        shard_wake_loop(shard);
        return;
    }
    pthread_mutex_lock(&shard->mutex);
    shard->forward_due = true;
    pthread_mutex_unlock(&shard->mutex);
    pthread_cond_signal(&shard->to_forward);
}

static enum node_health health_locked(const struct shard *shard)
{
    if (shard->trouble.has_diverged)
        return HEALTH_DIVERGED;
    if (shard->is_full || shard->space.is_starved)
        return HEALTH_FULL;
    if (!shard->is_loaded || shard->is_blocked || shard->trouble.is_healing)
        return HEALTH_HEALING;
    if (suspects_exist(&shard->trouble.suspects))
        return HEALTH_DAMAGED;
    return shard->trouble.is_disputed ? HEALTH_DIFFERS : HEALTH_OK;
}

void shard_view(struct shard *shard, struct shard_view *view)
{
    pthread_mutex_lock(&shard->mutex);
    *view = shard->view;
    view->health = health_locked(shard);
    view->sees_difference = shard->trouble.sees_difference;
    view->damages = shard->trouble.damages;
    view->repairs = shard->trouble.repairs;
    view->scrubs = shard->scrub.ended_count;
    pthread_mutex_unlock(&shard->mutex);
    view->change_index = shard->machine.applied_index;
    view->level = shard->machine.level;
    view->stale = outbox_is_stalled(shard->outbox);
    view->in_doubt = shard->in_doubt;
    view->fetch_done_bytes = shard->fetch_done_bytes;
    view->fetch_total_bytes = shard->fetch_total_bytes;
    view->scrub_done_bytes = shard->scrub.done_bytes;
    view->scrub_total_bytes = shard->scrub.total_bytes;
    view->room_bytes = shard->space.own_room_bytes;
    view->clock_offset_ns = shard->clock_offset_ns;
}

uint64_t shard_leader(struct shard *shard, uint64_t *term, char address[ADDRESS_MAX])
{
    pthread_mutex_lock(&shard->mutex);
    const struct member *leader = view_member(&shard->view, shard->view.leader);
    uint64_t id = leader != NULL ? leader->id : 0;
    (void)snprintf(address, ADDRESS_MAX, "%s", leader != NULL ? leader->address : "");
    *term = shard->view.term;
    pthread_mutex_unlock(&shard->mutex);
    return id;
}

bool shard_wait(struct shard *shard, uint64_t ms)
{
    pthread_mutex_lock(&shard->mutex);
    if (!shard->stopping)
        wait_ms(&shard->changed, &shard->mutex, ms);
    pthread_mutex_unlock(&shard->mutex);
    return !shard->stopping;
}

uint64_t shard_pace_ms(const struct shard *shard, uint64_t ms)
{
    if (!shard->is_quiet || ms >= QUIET_MS_MAX)
        return ms;
    return ms * QUIET_FACTOR < QUIET_MS_MAX ? ms * QUIET_FACTOR : QUIET_MS_MAX;
}

void shard_set_quiet(struct shard *shard, bool is_quiet)
{
    if (shard->is_quiet == is_quiet || !atomic_exchange(&shard->is_quiet, is_quiet))
        return;
    pthread_mutex_lock(&shard->mutex);
    pthread_cond_broadcast(&shard->changed);
    pthread_mutex_unlock(&shard->mutex);
}

bool shard_has_siblings(const struct shard *shard)
{
    return shard->config.order.is_placed || shard->machine.fence.floor != 0;
}

void shard_begin_stop(struct shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    shard->stopping = true;
    pthread_cond_broadcast(&shard->changed);
    pthread_cond_broadcast(&shard->to_forward);
    pthread_mutex_unlock(&shard->mutex);
    shard_wake_loop(shard);
}

bool shard_is_cancelled(struct shard *shard)
{
    return shard->stopping || (shard->config.is_cancelled != NULL && shard->config.is_cancelled(shard->config.context));
}

const struct report *shard_report_locked(const struct shard *shard, uint64_t id)
{
    static const struct report none;
    for (unsigned i = 0; id != 0 && i < MEMBERS_MAX; i++) {
        if (shard->reports[i].id == id)
            return &shard->reports[i];
    }
    return &none;
}

void shard_peer_addresses(struct shard *shard, bool answering, struct addresses *addresses)
{
    const struct roster *roster = &shard->identity.roster;
    addresses->count = 0;
    pthread_mutex_lock(&shard->mutex);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        const struct report *report = shard_report_locked(shard, member->id);
        if (member->id != shard->config.node_id && (!answering || report->answers || !report->is_asked))
            memcpy(addresses->items[addresses->count++], member->address, ADDRESS_MAX);
    }
    /* A peer of level 1 sends no roster. A shard may have moved to other nodes altogether. */
    bool uses_seeds =
        roster->count == 0 || !shard->identity.joined || (shard->config.order.group_id != 0 && !shard->is_loaded);
    for (unsigned i = 0; uses_seeds && i < shard->config.seed_count; i++)
        (void)snprintf(addresses->items[addresses->count++], ADDRESS_MAX, "%s", shard->config.seeds[i]);
    pthread_mutex_unlock(&shard->mutex);
}

enum walrus_code shard_store_identity(struct shard *shard, struct walrus_error *error)
{
    pthread_mutex_lock(&shard->identity_mutex);
    pthread_mutex_lock(&shard->mutex);
    struct identity identity = shard->identity;
    identity.in_doubt = shard->in_doubt;
    pthread_mutex_unlock(&shard->mutex);
    enum walrus_code code = node_files_write_identity(&shard->files, &identity, error);
    if (code == WALRUS_OK) {
        pthread_mutex_lock(&shard->mutex);
        shard->stored_identity = identity;
        pthread_mutex_unlock(&shard->mutex);
        shard->cluster_id = identity.cluster_id;
        shard->recovery.generation_term = identity.generation.term;
        shard->recovery.generation_id = identity.generation.id;
        shard->recovery.frozen_for = identity.promised > identity.generation.number ? identity.promised : 0;
    }
    pthread_mutex_unlock(&shard->identity_mutex);
    return code;
}

void shard_stored_identity(struct shard *shard, struct identity *identity)
{
    pthread_mutex_lock(&shard->mutex);
    *identity = shard->stored_identity;
    pthread_mutex_unlock(&shard->mutex);
}

bool shard_identity_is_stored(struct shard *shard)
{
    const struct identity *stored = &shard->stored_identity;
    const struct identity *now = &shard->identity;
    pthread_mutex_lock(&shard->identity_mutex);
    pthread_mutex_lock(&shard->mutex);
    bool same = stored->epoch == now->epoch && stored->in_doubt == shard->in_doubt &&
                stored->keeps_nothing == now->keeps_nothing && stored->promised == now->promised &&
                stored->generation.id == now->generation.id && roster_equals(&stored->roster, &now->roster);
    pthread_mutex_unlock(&shard->mutex);
    pthread_mutex_unlock(&shard->identity_mutex);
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

struct image *shard_image(struct shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    struct image *image = shard->image != NULL ? image_share(shard->image) : NULL;
    pthread_mutex_unlock(&shard->mutex);
    return image;
}

uint64_t shard_log_id(struct shard *shard)
{
    pthread_mutex_lock(&shard->mutex);
    const struct walrus_slice manifest = shard->image != NULL ? shard->image->manifest : (struct walrus_slice){0};
    uint64_t id = manifest.length >= AT_LOG_ID + 8 ? wire_load64((const uint8_t *)manifest.data + AT_LOG_ID) : 0;
    pthread_mutex_unlock(&shard->mutex);
    return id;
}

void shard_set_image(struct shard *shard, struct image *image)
{
    pthread_mutex_lock(&shard->mutex);
    struct image *before = shard->image;
    shard->image = image;
    if (image != NULL)
        shard->stored_index = image->index;
    pthread_cond_broadcast(&shard->applied);
    pthread_mutex_unlock(&shard->mutex);
    image_release(before);
    shard_wake_loop(shard);
}

void shard_receive_chunk(struct shard *shard, struct buffer *bytes)
{
    struct forwarded *chunk = malloc(sizeof *chunk);
    pthread_mutex_lock(&shard->mutex);
    bool wanted = chunk != NULL && shard->inbox_count < INBOX_MAX;
    if (wanted) {
        chunk->bytes = *bytes;
        *bytes = (struct buffer){0};
        DL_APPEND(shard->inbox, chunk);
        shard->inbox_count++;
    }
    pthread_mutex_unlock(&shard->mutex);
    if (wanted)
        shard_wake_loop(shard);
    else
        free(chunk);
}

bool shard_next_chunk(struct shard *shard, struct buffer *bytes)
{
    pthread_mutex_lock(&shard->mutex);
    struct forwarded *chunk = shard->inbox;
    if (chunk != NULL) {
        DL_DELETE(shard->inbox, chunk);
        shard->inbox_count--;
    }
    pthread_mutex_unlock(&shard->mutex);
    if (chunk == NULL)
        return false;
    buffer_free(bytes);
    *bytes = chunk->bytes;
    free(chunk);
    return true;
}

static void end_run(struct shard *shard, const struct walrus_error *error, bool is_failure)
{
    if (atomic_exchange(&shard->failed, true))
        return;
    if (shard->id == 0 || !shard_has_siblings(shard))
        say(is_failure ? SAY_ERROR : SAY_WARN, "this node must stop: %s", error->message);
    else if (is_failure)
        say(SAY_ERROR, "this node's replica must stop: %s", error->message);
    pthread_mutex_lock(&shard->mutex);
    shard->failure = *error;
    pthread_mutex_unlock(&shard->mutex);
    shard_begin_stop(shard);
    outbox_stop(shard->outbox);
    shard->config.failed(shard->config.context, is_failure ? error : NULL);
}

void shard_fail(struct shard *shard, const struct walrus_error *error)
{
    end_run(shard, error, true);
}

void shard_leave(struct shard *shard)
{
    struct walrus_error error;
    (void)service_fail(&error, WALRUS_E_INVALID, EINVAL,
                       "node %" PRIu64 " was removed from the cluster; to add it again, empty its data directory",
                       shard->config.node_id);
    end_run(shard, &error, false);
}

void shard_complain(struct shard *shard, const char *format, ...)
{
    char text[600];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    uint64_t hash = crc64_ecma_refl(0, (const unsigned char *)text, strlen(text));
    uint64_t now = monotonic_ms();
    bool repeated = shard->stopping;
    pthread_mutex_lock(&shard->mutex);
    for (unsigned i = 0; i < COMPLAINTS_KEPT; i++)
        repeated |= shard->complaints[i].hash == hash && now < shard->complaints[i].time_ms + COMPLAINT_INTERVAL_MS;
    if (!repeated) {
        unsigned slot = shard->next_complaint++ % COMPLAINTS_KEPT;
        shard->complaints[slot].hash = hash;
        shard->complaints[slot].time_ms = now;
    }
    pthread_mutex_unlock(&shard->mutex);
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

enum walrus_code shard_start_thread(pthread_t *thread, const char *name, void *(*run)(void *), void *argument,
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
