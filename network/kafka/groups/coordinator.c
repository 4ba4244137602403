#include "network/kafka/groups/coordinator.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/broker.h"
#include "network/kafka/groups/brokers.h"
#include "network/kafka/groups/handover.h"
#include "network/remote/gateway/access.h"

#define GROUP_MEMBERS_MAX 2048
#define ALL_MEMBERS_MAX 16384
#define ALL_BYTES_MAX ((size_t)64 << 20)
#define GATHER_MS 200

#define ANNOUNCE_EVERY_MS 1000
#define ANNOUNCE_AGAIN_MS 200 /* after a failure */
#define BROKER_LEASE_MS 4000
#define RESERVE_EVERY_MS 10000
#define RESERVE_LEASE_MS 30000
#define EXPIRE_FIRST_MS 60000 /* clients get this long to come back after a start */
#define EXPIRE_EVERY_MS 3600000
#define LONG_WAIT_MS 3600000

/*
 * Members go on from where they are, so nobody may have moved their cursors meanwhile. In a cluster, a handover counts
 * only while the reservations ensure that. A single server compares the offsets instead.
 */
#define HANDOVER_CLUSTER_MS (RESERVE_LEASE_MS - RESERVE_EVERY_MS * 3 / 2)
#define HANDOVER_ALONE_MS (2 * (uint64_t)SESSION_TIMEOUT_MS_MAX)

static uint64_t earlier(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static bool coordinates_locked(const struct kafka_groups *groups)
{
    return !groups->site->is_cluster || monotonic_ms() < groups->lease_end_ms;
}

enum kafka_error coordinator_locate(struct kafka_groups *groups, struct kafka_broker *broker)
{
    pthread_mutex_lock(&groups->mutex);
    bool coordinates = coordinates_locked(groups);
    pthread_mutex_unlock(&groups->mutex);
    *broker = groups->site->self;
    if (coordinates ||
        (kafka_brokers_coordinator(groups->site->service, broker) && broker->id != groups->site->self.id))
        return KAFKA_E_NONE;
    return KAFKA_E_COORDINATOR_NOT_AVAILABLE;
}

/* ---- the table --------------------------------------------------------------------------------------------------- */

static struct group_entry *add_entry_locked(struct kafka_groups *groups, const char *name)
{
    pthread_rwlockattr_t attributes;
    struct group_entry *entry = calloc(1, sizeof *entry);
    if (entry == NULL)
        return NULL;
    memcpy(entry->name, name, strlen(name));
    entry->group = (struct group){.pool = &groups->pool, .due_ms = GROUP_NEVER};
    HASH_ADD_STR(groups->entries, name, entry);
    if (entry->hh.tbl == NULL) {
        free(entry);
        return NULL;
    }
    /* Steady commits must not keep a join out. */
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&entry->turn, &attributes);
    pthread_rwlockattr_destroy(&attributes);
    return entry;
}

/* Call this after any change of an entry. It may free one that has no visits. */
static void settle_locked(struct kafka_groups *groups, struct group_entry *entry)
{
    if (entry->group.state != GROUP_EMPTY) {
        if (entry->group.due_ms < groups->timer_due_ms) {
            groups->timer_due_ms = entry->group.due_ms;
            pthread_cond_signal(&groups->timer.wake);
        }
    } else if (entry->is_reserved) {
        groups->has_renewer_work = true;
        pthread_cond_signal(&groups->renewer.wake);
    } else if (entry->visits == 0) {
        assert(groups->entries != NULL && (entry->hh.prev == NULL) == (groups->entries == entry));
        HASH_DELETE(hh, groups->entries, entry);
        pthread_rwlock_destroy(&entry->turn);
        free(entry);
    }
}

/* The reservations of a former epoch end with their leases. */
static void forget_groups_locked(struct kafka_groups *groups)
{
    for (struct group_entry *entry = groups->entries, *next = NULL; entry != NULL; entry = next) {
        next = entry->hh.next;
        group_clear(&entry->group, KAFKA_E_NOT_COORDINATOR);
        entry->is_reserved = false;
        settle_locked(groups, entry);
    }
}

/* ---- the handover ------------------------------------------------------------------------------------------------ */

/* No request may be under way. */
static void leave_groups(struct kafka_groups *groups)
{
    struct handover handover = {0};
    pthread_mutex_lock(&groups->mutex);
    uint64_t epoch = groups->epoch;
    for (const struct group_entry *entry = groups->entries; entry != NULL; entry = entry->hh.next) {
        struct handover_label label = {.uid = entry->uid, .offsets_sum = entry->offsets_sum};
        memcpy(label.name, entry->name, sizeof label.name);
        if (entry->group.state != GROUP_EMPTY)
            handover_add(&handover, &label, &entry->group);
    }
    pthread_mutex_unlock(&groups->mutex);
    handover_leave(&handover, groups->site->service, epoch);
}

/* Each group counts as reserved, with a renewal that is due. */
static void resume_groups_locked(struct kafka_groups *groups, const struct buffer *members)
{
    struct wire_reader from = handover_open(members);
    struct handover_label label;
    size_t count = 0;
    for (; handover_get_label(&from, &label); count++) {
        struct group_entry *entry = NULL;
        HASH_FIND_STR(groups->entries, label.name, entry);
        if (entry == NULL)
            entry = add_entry_locked(groups, label.name);
        if (entry == NULL || entry->group.members != NULL || !handover_get_group(&from, &entry->group, monotonic_ms()))
            break;
        entry->uid = label.uid;
        entry->offsets_sum = label.offsets_sum;
        entry->may_repeat = entry->is_reserved = true;
        entry->renew_ms = 0;
    }
    if (count > 0)
        say(SAY_INFO, "continuing with the members of %zu Kafka groups", count);
    groups->has_renewer_work = true;
    pthread_cond_signal(&groups->renewer.wake);
    pthread_cond_signal(&groups->timer.wake);
}

/* ---- visits ------------------------------------------------------------------------------------------------------ */

enum kafka_error visit_begin(struct visit *visit, struct kafka_groups *groups, const struct kafka_request *request,
                             struct walrus_slice name, unsigned rights)
{
    char text[WALRUS_NAME_COMPONENT_MAX + 1];
    struct walrus_error refusal;
    *visit = (struct visit){.groups = groups, .request = request};
    if (!kafka_copy_string(name, text, sizeof text) || strchr(text, '/') != NULL || !walrus_name_is_valid(text)) {
        kafka_log_refusal(request,
                          "invalid group name '%s': it must have 1 to %u bytes, contain no '/' or control character, "
                          "and not start with '.' or '@'",
                          text, WALRUS_NAME_COMPONENT_MAX);
        return KAFKA_E_INVALID_GROUP_ID;
    }
    if ((request->user->rights & rights) == 0)
        return KAFKA_E_GROUP_AUTHORIZATION_FAILED;
    if (rights != RIGHT_READ && !access_may_join(groups->site->service, request->user, text, &refusal)) {
        kafka_log_refusal(request, "%s", refusal.message);
        return KAFKA_E_GROUP_AUTHORIZATION_FAILED;
    }
    pthread_mutex_lock(&groups->mutex);
    bool coordinates = coordinates_locked(groups);
    if (coordinates)
        HASH_FIND_STR(groups->entries, text, visit->entry);
    if (coordinates && visit->entry == NULL)
        visit->entry = add_entry_locked(groups, text);
    if (visit->entry != NULL)
        visit->entry->visits++;
    visit->epoch = groups->epoch;
    pthread_mutex_unlock(&groups->mutex);
    if (visit->entry != NULL)
        return KAFKA_E_NONE;
    return coordinates ? KAFKA_E_COORDINATOR_NOT_AVAILABLE : KAFKA_E_NOT_COORDINATOR;
}

void visit_end(struct visit *visit)
{
    pthread_mutex_lock(&visit->groups->mutex);
    visit->entry->visits--;
    settle_locked(visit->groups, visit->entry);
    pthread_mutex_unlock(&visit->groups->mutex);
}

enum kafka_error visit_lock(struct visit *visit)
{
    uint32_t uid = visit->request->user->uid;
    pthread_mutex_lock(&visit->groups->mutex);
    if (visit->epoch != visit->groups->epoch || !coordinates_locked(visit->groups))
        return KAFKA_E_NOT_COORDINATOR;
    if (visit->entry->group.state == GROUP_EMPTY)
        visit->entry->uid = uid;
    return uid == CREDENTIAL_NO_ID || uid == 0 || uid == visit->entry->uid ? KAFKA_E_NONE
                                                                           : KAFKA_E_GROUP_AUTHORIZATION_FAILED;
}

void visit_unlock(struct visit *visit)
{
    settle_locked(visit->groups, visit->entry);
    pthread_mutex_unlock(&visit->groups->mutex);
}

static void resign_locked(struct kafka_groups *groups, uint64_t epoch)
{
    if (epoch == 0 || epoch != groups->epoch)
        return;
    groups->lease_end_ms = 0;
    groups->must_resign = true;
    pthread_cond_signal(&groups->announcer.wake);
}

enum kafka_error visit_error(struct visit *visit, enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK)
        return KAFKA_E_NONE;
    if (code == SERVICE_E_FENCED) {
        pthread_mutex_lock(&visit->groups->mutex);
        resign_locked(visit->groups, visit->epoch);
        pthread_mutex_unlock(&visit->groups->mutex);
        return KAFKA_E_NOT_COORDINATOR;
    }
    if (error != NULL)
        kafka_log_refusal(visit->request, "group '%s': %s", visit->entry->name, error->message);
    return code == WALRUS_E_PERMISSION || code == WALRUS_E_READ_ONLY ? KAFKA_E_GROUP_AUTHORIZATION_FAILED
                                                                     : KAFKA_E_COORDINATOR_NOT_AVAILABLE;
}

/* ---- reservations ------------------------------------------------------------------------------------------------ */

static enum walrus_code set_lease(struct visit *visit, uint32_t lease_ms, struct walrus_error *error)
{
    struct kafka_groups *groups = visit->groups;
    uint64_t start_ms = monotonic_ms();
    enum walrus_code code =
        service_group_reserve(groups->site->service, visit->entry->name, visit->epoch, lease_ms, error);
    pthread_mutex_lock(&groups->mutex);
    if (code == SERVICE_E_FENCED)
        resign_locked(groups, visit->epoch);
    if (visit->epoch == groups->epoch && code == WALRUS_OK) {
        visit->entry->is_reserved = lease_ms > 0;
        visit->entry->renew_ms = start_ms + RESERVE_EVERY_MS;
    } else if (lease_ms == 0) {
        visit->entry->is_reserved = false; /* the lease ends by itself */
    }
    pthread_mutex_unlock(&groups->mutex);
    return code;
}

enum walrus_code visit_reserve(struct visit *visit, struct walrus_error *error)
{
    pthread_mutex_lock(&visit->groups->mutex);
    bool is_fresh = visit->entry->is_reserved && monotonic_ms() < visit->entry->renew_ms;
    pthread_mutex_unlock(&visit->groups->mutex);
    enum walrus_code code = is_fresh ? WALRUS_OK : set_lease(visit, RESERVE_LEASE_MS, error);
    if (code != WALRUS_E_BUSY)
        return code;
    /* If there are members, the lease had run out, and the mount has the group now. Other shards may have agreed. */
    pthread_mutex_lock(&visit->groups->mutex);
    group_clear(&visit->entry->group, KAFKA_E_UNKNOWN_MEMBER_ID);
    pthread_mutex_unlock(&visit->groups->mutex);
    (void)set_lease(visit, 0, NULL);
    return code;
}

void visit_release(struct visit *visit)
{
    pthread_mutex_lock(&visit->groups->mutex);
    bool is_due = visit->entry->is_reserved && visit->entry->group.state == GROUP_EMPTY;
    pthread_mutex_unlock(&visit->groups->mutex);
    if (is_due)
        (void)set_lease(visit, 0, NULL);
}

/* ---- threads ----------------------------------------------------------------------------------------------------- */

static void *run_timer(void *context)
{
    struct kafka_groups *groups = context;
    pthread_mutex_lock(&groups->mutex);
    while (!groups->is_stopping) {
        uint64_t now_ms = monotonic_ms();
        groups->timer_due_ms = now_ms + LONG_WAIT_MS;
        for (struct group_entry *entry = groups->entries, *next = NULL; entry != NULL; entry = next) {
            next = entry->hh.next;
            if (entry->group.due_ms <= now_ms)
                group_tick(&entry->group, now_ms);
            settle_locked(groups, entry);
        }
        (void)wait_until_ms(&groups->timer.wake, &groups->mutex, groups->timer_due_ms);
    }
    pthread_mutex_unlock(&groups->mutex);
    return NULL;
}

/* Drops the mutex meanwhile. The visit keeps the entry in the table, so the caller's walk can go on from it. */
static void keep_entry_locked(struct kafka_groups *groups, struct group_entry *entry)
{
    struct visit visit = {.groups = groups, .entry = entry, .epoch = groups->epoch};
    pthread_mutex_unlock(&groups->mutex);
    pthread_rwlock_wrlock(&entry->turn);
    pthread_mutex_lock(&groups->mutex);
    bool has_members = entry->group.state != GROUP_EMPTY;
    pthread_mutex_unlock(&groups->mutex);
    if (has_members)
        (void)visit_reserve(&visit, NULL);
    else
        visit_release(&visit);
    pthread_rwlock_unlock(&entry->turn);
    pthread_mutex_lock(&groups->mutex);
}

static void keep_entries_locked(struct kafka_groups *groups)
{
    for (struct group_entry *entry = groups->entries, *next = NULL; entry != NULL; entry = next) {
        entry->visits++;
        if (entry->is_reserved && (entry->group.state == GROUP_EMPTY || monotonic_ms() >= entry->renew_ms))
            keep_entry_locked(groups, entry);
        next = groups->is_stopping && groups->site->is_cluster ? NULL : entry->hh.next;
        entry->visits--;
        settle_locked(groups, entry);
    }
}

static void expire_groups(struct service *service)
{
    uint64_t deleted = 0;
    if (service_groups_expire(service, SERVICE_GROUP_IDLE_MS, &deleted, NULL) == WALRUS_OK && deleted > 0)
        say(SAY_INFO, "deleted %" PRIu64 " Kafka groups that were idle for seven days", deleted);
}

static void *run_renewer(void *context)
{
    struct kafka_groups *groups = context;
    uint64_t expire_ms = monotonic_ms() + EXPIRE_FIRST_MS;
    pthread_mutex_lock(&groups->mutex);
    while (!groups->is_stopping) {
        groups->has_renewer_work = false;
        keep_entries_locked(groups);
        if (!coordinates_locked(groups)) {
            expire_ms = monotonic_ms() + EXPIRE_FIRST_MS;
        } else if (monotonic_ms() >= expire_ms) {
            pthread_mutex_unlock(&groups->mutex);
            expire_groups(groups->site->service);
            pthread_mutex_lock(&groups->mutex);
            expire_ms = monotonic_ms() + EXPIRE_EVERY_MS;
        }
        if (!groups->has_renewer_work && !groups->is_stopping)
            wait_ms(&groups->renewer.wake, &groups->mutex, RESERVE_EVERY_MS / 2);
    }
    pthread_mutex_unlock(&groups->mutex);
    return NULL;
}

static void take_epoch_locked(struct kafka_groups *groups, uint64_t epoch, uint64_t asked_ms,
                              const struct buffer *members)
{
    groups->lease_end_ms = epoch != 0 && !groups->must_resign ? asked_ms + BROKER_LEASE_MS : 0;
    if (epoch == groups->epoch)
        return;
    if (epoch != 0)
        say(SAY_INFO, "this node coordinates the Kafka groups, in epoch %" PRIu64, epoch);
    else
        say(SAY_INFO, "this node no longer coordinates the Kafka groups");
    groups->epoch = epoch;
    groups->stored_count = 0;
    forget_groups_locked(groups);
    resume_groups_locked(groups, members);
}

static void *run_announcer(void *context)
{
    struct kafka_groups *groups = context;
    struct walrus_error error;
    enum walrus_code code = WALRUS_E_TIMED_OUT;
    uint64_t epoch = 0;
    pthread_mutex_lock(&groups->mutex);
    while (!groups->is_stopping) {
        enum walrus_code before = code;
        bool resigns = groups->must_resign;
        uint64_t asked_ms = monotonic_ms();
        uint64_t present = groups->epoch;
        struct buffer members = {0};
        pthread_mutex_unlock(&groups->mutex);
        code = kafka_brokers_announce(groups->site, resigns ? 0 : BROKER_LEASE_MS, &epoch, &error);
        if (code == WALRUS_OK && !resigns && epoch != 0 && epoch != present)
            code = handover_take(groups->site->service, epoch, HANDOVER_CLUSTER_MS, &members, &error);
        if (code != WALRUS_OK && code != WALRUS_E_TIMED_OUT && code != before)
            say(SAY_WARN, "cannot announce this node to Kafka clients: %s", error.message);
        pthread_mutex_lock(&groups->mutex);
        if (code == WALRUS_OK) {
            take_epoch_locked(groups, resigns ? 0 : epoch, asked_ms, &members);
            groups->must_resign = groups->must_resign && !resigns;
        }
        buffer_free(&members);
        if (!groups->is_stopping && (code != WALRUS_OK || (!resigns && !groups->must_resign)))
            (void)wait_until_ms(&groups->announcer.wake, &groups->mutex,
                                earlier(asked_ms + ANNOUNCE_EVERY_MS,
                                        code == WALRUS_OK ? GROUP_NEVER : monotonic_ms() + ANNOUNCE_AGAIN_MS));
    }
    pthread_mutex_unlock(&groups->mutex);
    if (code == WALRUS_OK)
        leave_groups(groups);
    /* Clients then need not wait for the end of the lease. The last broker would only wait for a majority. */
    if (code == WALRUS_OK && kafka_brokers_count(groups->site->service) > 1)
        (void)kafka_brokers_announce(groups->site, 0, &epoch, NULL);
    return NULL;
}

static int start_thread(struct kafka_groups *groups, struct coordinator_thread *thread, void *(*run)(void *),
                        const char *name)
{
    int status = pthread_create(&thread->id, NULL, run, groups);
    thread->is_started = status == 0;
    if (thread->is_started)
        (void)pthread_setname_np(thread->id, name);
    return status;
}

/* No other thread uses the groups, and they are reserved. */
static void drop_moved_groups(struct kafka_groups *groups)
{
    for (struct group_entry *entry = groups->entries; entry != NULL; entry = entry->hh.next) {
        uint64_t sum = 0;
        if (entry->group.state == GROUP_EMPTY ||
            (handover_sum_offsets(groups->site->service, entry->name, &sum) && sum == entry->offsets_sum))
            continue;
        say(SAY_INFO, "the members of the Kafka group '%s' must join again, because its offsets have changed",
            entry->name);
        group_clear(&entry->group, KAFKA_E_UNKNOWN_MEMBER_ID);
    }
}

/* The groups are reserved before the start returns. On a read-only or full disk, their members join again. */
static void resume_alone(struct kafka_groups *groups)
{
    struct buffer members = {0};
    (void)handover_take(groups->site->service, 0, HANDOVER_ALONE_MS, &members, NULL);
    pthread_mutex_lock(&groups->mutex);
    resume_groups_locked(groups, &members);
    keep_entries_locked(groups);
    pthread_mutex_unlock(&groups->mutex);
    buffer_free(&members);
    drop_moved_groups(groups);
    pthread_mutex_lock(&groups->mutex);
    keep_entries_locked(groups);
    pthread_mutex_unlock(&groups->mutex);
}

/* No other thread uses the groups. */
static void leave_alone(struct kafka_groups *groups)
{
    for (struct group_entry *entry = groups->entries; entry != NULL; entry = entry->hh.next) {
        if (entry->group.state != GROUP_EMPTY &&
            !handover_sum_offsets(groups->site->service, entry->name, &entry->offsets_sum))
            group_clear(&entry->group, KAFKA_E_NOT_COORDINATOR);
    }
    leave_groups(groups);
}

enum walrus_code coordinator_start(const struct kafka_site *site, struct kafka_groups **groups,
                                   struct walrus_error *error)
{
    uint64_t salt = 0;
    enum walrus_code code = service_producer_id(&salt, error);
    if (code != WALRUS_OK)
        return code;
    struct kafka_groups *made = malloc(sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "coordinate Kafka groups");
    *made =
        (struct kafka_groups){.site = site,
                              .mutex = PTHREAD_MUTEX_INITIALIZER,
                              .pool = {GROUP_MEMBERS_MAX, ALL_MEMBERS_MAX, ALL_BYTES_MAX, GATHER_MS, .ids.salt = salt},
                              .must_resign = true, /* an epoch of this node's last run must not go on */
                              .timer.wake = PTHREAD_COND_INITIALIZER,
                              .renewer.wake = PTHREAD_COND_INITIALIZER,
                              .announcer.wake = PTHREAD_COND_INITIALIZER,
                              .watcher.wake = PTHREAD_COND_INITIALIZER};
    if (!site->is_cluster)
        resume_alone(made);
    int status = start_thread(made, &made->timer, run_timer, "kafka-timer");
    if (status == 0)
        status = start_thread(made, &made->renewer, run_renewer, "kafka-renew");
    if (status == 0 && site->is_cluster)
        status = start_thread(made, &made->announcer, run_announcer, "kafka-announce");
    if (status == 0 && site->is_cluster)
        status = start_thread(made, &made->watcher, missed_topics_watch, "kafka-missed");
    if (status != 0) {
        coordinator_stop(made);
        return service_fail(error, WALRUS_E_NO_MEMORY, status, "cannot start a thread: %s", strerror(status));
    }
    *groups = made;
    return WALRUS_OK;
}

void coordinator_stop(struct kafka_groups *groups)
{
    struct coordinator_thread *threads[] = {&groups->timer, &groups->renewer, &groups->announcer, &groups->watcher};
    const size_t count = sizeof threads / sizeof threads[0];
    pthread_mutex_lock(&groups->mutex);
    groups->is_stopping = true;
    for (size_t i = 0; i < count; i++)
        pthread_cond_signal(&threads[i]->wake);
    pthread_mutex_unlock(&groups->mutex);
    for (size_t i = 0; i < count; i++) {
        if (threads[i]->is_started)
            pthread_join(threads[i]->id, NULL);
    }
    if (!groups->site->is_cluster)
        leave_alone(groups);
    pthread_mutex_lock(&groups->mutex);
    /* In a cluster the members move to the next coordinator, so their reservations stay. */
    if (!groups->site->is_cluster) {
        for (struct group_entry *entry = groups->entries; entry != NULL; entry = entry->hh.next)
            group_clear(&entry->group, KAFKA_E_NOT_COORDINATOR);
        keep_entries_locked(groups);
    }
    forget_groups_locked(groups);
    pthread_mutex_unlock(&groups->mutex);
    for (size_t i = 0; i < count; i++)
        pthread_cond_destroy(&threads[i]->wake);
    pthread_mutex_destroy(&groups->mutex);
    free(groups);
}
