#include "store/consume/kafka_brokers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "base/stamp.h"
#include "store/state/log_state.h"

#define NS_PER_MS UINT64_C(1000000)
#define USE_INTERVAL_NS (UINT64_C(3600000) * NS_PER_MS)

static constexpr uint64_t COMMIT_COUNTS_NS = 7 * 24 * USE_INTERVAL_NS; /* as long as Kafka keeps offsets */

/* The numbers of a NOTE_RESERVATION or NOTE_BROKER. */
enum { AT_TIME, AT_LEASE, AT_EPOCH };

static uint64_t distance(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

/* A clock that is set back ends a lease too, instead of extending it. */
static bool is_running(const struct note *lease, uint64_t now_ns)
{
    return distance(now_ns, lease->numbers[AT_TIME]) / NS_PER_MS < lease->numbers[AT_LEASE];
}

/* ---- the epoch ---- */

static uint64_t highest_epoch(struct walrus_log *log)
{
    struct note note;
    return notes_get(&log->notes, (struct note_key){NOTE_FENCE}, &note, NULL) ? note.numbers[0] : 0;
}

static enum walrus_code put_epoch(struct walrus_log *log, uint64_t epoch, struct walrus_error *error)
{
    return notes_put(&log->notes, &(struct note){.key = {NOTE_FENCE}, .count = 1, .numbers = {epoch}}, error);
}

enum walrus_code brokers_fence(struct walrus_log *log, uint64_t epoch, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    if (epoch == 0)
        return WALRUS_OK;
    pthread_mutex_lock(&log_groups(log)->lease_lock);
    uint64_t highest = highest_epoch(log);
    if (epoch < highest)
        code = error_set(error, WALRUS_E_EXISTS, 0,
                         "the coordinator of epoch %" PRIu64 " was replaced in epoch %" PRIu64, epoch, highest);
    else if (epoch > highest)
        code = put_epoch(log, epoch, error);
    pthread_mutex_unlock(&log_groups(log)->lease_lock);
    return code == WALRUS_OK ? notes_sync(&log->notes, error) : code;
}

/* ---- groups ---- */

/* FNV-1a and a CRC, 96 bits together. */
static struct note_key reservation_key(const char *group)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (const char *at = group; *at != '\0'; at++)
        hash = (hash ^ (uint8_t)*at) * UINT64_C(0x100000001b3);
    return (struct note_key){NOTE_RESERVATION, hash, crc32c(0, group, strlen(group))};
}

static bool keeps_running_locked(struct walrus_log *log, struct note_key key)
{
    struct note lease;
    if (!notes_get(&log->notes, key, &lease, NULL))
        return false;
    if (is_running(&lease, stamp_time_ns()))
        return true;
    (void)notes_remove(&log->notes, key);
    return false;
}

bool brokers_group_is_reserved(struct walrus_log *log, const char *group)
{
    struct note lease;
    return notes_get(&log->notes, reservation_key(group), &lease, NULL) && is_running(&lease, stamp_time_ns());
}

enum walrus_code brokers_check_group_free(struct walrus_log *log, const char *group, struct walrus_error *error)
{
    pthread_mutex_lock(&log_groups(log)->lease_lock);
    bool is_reserved = keeps_running_locked(log, reservation_key(group));
    pthread_mutex_unlock(&log_groups(log)->lease_lock);
    return is_reserved ? error_set(error, WALRUS_E_BUSY, 0, "group '%s' has Kafka members; stop them first", group)
                       : WALRUS_OK;
}

enum walrus_code brokers_check_no_handles(const struct group *group, struct walrus_error *error)
{
    if (atomic_load(&group->handle_count) == 0)
        return WALRUS_OK;
    return error_set(error, WALRUS_E_BUSY, 0,
                     "group '%s' has consumers on a mount or the command line; stop them first", group->name);
}

static uint64_t last_use_ns(struct walrus_log *log, const struct group *group)
{
    struct note note;
    return notes_get(&log->notes, (struct note_key){NOTE_GROUP_USED, group->id}, &note, NULL) ? note.numbers[0]
                                                                                              : group->created_ns;
}

bool brokers_note_group_use(struct walrus_log *log, const struct group *group)
{
    if (!group->is_temporary || atomic_load(&group->deleted))
        return false;
    const struct note note = {.key = {NOTE_GROUP_USED, group->id}, .count = 1, .numbers = {stamp_time_ns()}};
    return distance(note.numbers[0], last_use_ns(log, group)) >= USE_INTERVAL_NS &&
           notes_put(&log->notes, &note, NULL) == WALRUS_OK;
}

static bool was_noted_within(struct walrus_log *log, uint64_t group_id, uint64_t time_ns)
{
    struct note note;
    return notes_get(&log->notes, (struct note_key){NOTE_GROUP_USED, group_id}, &note, nullptr) &&
           distance(stamp_time_ns(), note.numbers[0]) < time_ns;
}

void brokers_note_commit(struct walrus_log *log, const struct group *group)
{
    const struct note note = {.key = {NOTE_GROUP_USED, group->id}, .count = 1, .numbers = {stamp_time_ns()}};
    if (group->is_temporary)
        (void)brokers_note_group_use(log, group);
    else if (log_has_level(log, 8) && !was_noted_within(log, group->id, USE_INTERVAL_NS))
        (void)notes_put(&log->notes, &note, nullptr);
}

bool brokers_group_is_kafkas(struct walrus_log *log, const struct walrus_group_info *group)
{
    if (strncmp(group->name, "copy:", strlen("copy:")) == 0) /* a copy commits too, but it follows the name */
        return false;
    return group->is_temporary || was_noted_within(log, group->id, COMMIT_COUNTS_NS);
}

bool brokers_group_is_idle(struct walrus_log *log, const struct group *group, uint32_t idle_ms)
{
    if (!group->is_temporary)
        return false;
    if (brokers_check_no_handles(group, NULL) != WALRUS_OK ||
        brokers_check_group_free(log, group->name, NULL) != WALRUS_OK) {
        (void)brokers_note_group_use(log, group);
        return false;
    }
    uint64_t now_ns = stamp_time_ns();
    return (now_ns - min_u64(now_ns, last_use_ns(log, group))) / NS_PER_MS >= idle_ms;
}

/* An open counts its handle and then looks for a lease under the lock, so one of the two sees the other. */
enum walrus_code brokers_reserve_group(struct walrus_log *log, const char *name, uint32_t lease_ms,
                                       struct walrus_error *error)
{
    const struct note lease = {.key = reservation_key(name), .count = 2, .numbers = {stamp_time_ns(), lease_ms}};
    struct group_table *groups = log_groups(log);
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&groups->lease_lock);
    struct group *group = group_table_find(groups, name);
    /* While a lease runs, a handle that is counted belongs to an open that is about to fail. */
    if (lease_ms == 0)
        (void)notes_remove(&log->notes, lease.key);
    else if (keeps_running_locked(log, lease.key) || !group ||
             (code = brokers_check_no_handles(group, error)) == WALRUS_OK)
        code = notes_put(&log->notes, &lease, error);
    pthread_mutex_unlock(&groups->lease_lock);
    if (group && code == WALRUS_OK && brokers_note_group_use(log, group))
        (void)notes_sync(&log->notes, NULL); /* the next sync tries again */
    if (group)
        group_release(group);
    return code;
}

bool brokers_sweep(struct walrus_log *log)
{
    size_t count = 0;
    struct note_key *keys = notes_keys(&log->notes, NOTE_RESERVATION, &count);
    bool has_memory = keys != NULL;
    pthread_mutex_lock(&log_groups(log)->lease_lock);
    for (size_t i = 0; has_memory && i < count; i++)
        (void)keeps_running_locked(log, keys[i]);
    pthread_mutex_unlock(&log_groups(log)->lease_lock);
    free(keys);
    return has_memory;
}

/* ---- brokers ---- */

/* Removes the brokers whose lease has ended. Sets `*coordinator` to that broker's note, if there is one. */
static enum walrus_code find_coordinator_locked(struct walrus_log *log, struct note *coordinator,
                                                struct walrus_error *error)
{
    size_t count = 0;
    struct note_key *keys = notes_keys(&log->notes, NOTE_BROKER, &count);
    if (!keys)
        return error_system(error, -ENOMEM, "announce a broker");
    for (size_t i = 0; i < count; i++) {
        struct note broker;
        if (keeps_running_locked(log, keys[i]) && notes_get(&log->notes, keys[i], &broker, NULL) &&
            broker.numbers[AT_EPOCH] != 0)
            *coordinator = broker;
    }
    free(keys);
    return WALRUS_OK;
}

static enum walrus_code announce_locked(struct walrus_log *log, struct note *broker, struct walrus_error *error)
{
    struct note coordinator = {0};
    enum walrus_code code = find_coordinator_locked(log, &coordinator, error);
    if (code != WALRUS_OK)
        return code;
    uint64_t highest = highest_epoch(log);
    /* A commit with a higher epoch has fenced the coordinator, so it needs a new one too. */
    if (coordinator.count == 0 || coordinator.key.first == broker->key.first) {
        bool is_new = coordinator.count == 0 || coordinator.numbers[AT_EPOCH] < highest;
        broker->numbers[AT_EPOCH] = is_new ? max_u64(highest + 1, broker->numbers[AT_TIME] / NS_PER_MS) : highest;
        code = is_new ? put_epoch(log, broker->numbers[AT_EPOCH], error) : WALRUS_OK;
    }
    return code == WALRUS_OK ? notes_put(&log->notes, broker, error) : code;
}

enum walrus_code brokers_announce(struct walrus_log *log, uint64_t node, const char *address, uint32_t lease_ms,
                                  uint64_t *epoch, struct walrus_error *error)
{
    struct note broker = {.key = {NOTE_BROKER, node},
                          .count = 3,
                          .numbers = {stamp_time_ns(), lease_ms},
                          .text = {address, strlen(address)}};
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&log_groups(log)->lease_lock);
    if (lease_ms > 0)
        code = announce_locked(log, &broker, error);
    else
        (void)notes_remove(&log->notes, broker.key);
    pthread_mutex_unlock(&log_groups(log)->lease_lock);
    if (code == WALRUS_OK)
        code = notes_sync(&log->notes, error);
    if (code == WALRUS_OK && epoch)
        *epoch = broker.numbers[AT_EPOCH];
    return code;
}

enum walrus_code brokers_list(struct walrus_log *log,
                              int (*visit)(uint64_t node, const char *address, uint64_t epoch, void *context),
                              void *context, struct walrus_error *error)
{
    char address[NOTE_TEXT_MAX + 1];
    size_t count = 0;
    uint64_t agreed_ns = atomic_load(&log->agreed_ns);
    uint64_t now_ns = agreed_ns != 0 ? agreed_ns : stamp_time_ns();
    struct note_key *keys = notes_keys(&log->notes, NOTE_BROKER, &count);
    if (!keys)
        return error_system(error, -ENOMEM, "list the brokers");
    for (size_t i = 0; i < count; i++) {
        struct note broker;
        if (notes_get(&log->notes, keys[i], &broker, address) && is_running(&broker, now_ns) &&
            visit(keys[i].first, address, broker.numbers[AT_EPOCH], context) != 0)
            break;
    }
    free(keys);
    return WALRUS_OK;
}

/* ---- what a coordinator leaves for its successor ---- */

/* The numbers of a NOTE_MEMBERS. A crash may keep any subset of the pieces, so the checksum covers them all. */
enum { AT_SIZE, AT_CHECKSUM, MEMBERS_NUMBERS };

static struct note_key piece_key(size_t offset)
{
    return (struct note_key){NOTE_MEMBERS, offset / NOTE_TEXT_MAX};
}

enum walrus_code brokers_store_members(struct walrus_log *log, struct walrus_slice bytes, struct walrus_error *error)
{
    struct note note = {.count = MEMBERS_NUMBERS, .numbers = {bytes.length}};
    enum walrus_code code = WALRUS_OK;
    if (bytes.length > 0)
        note.numbers[AT_CHECKSUM] = crc32c(0, bytes.data, bytes.length);
    pthread_mutex_lock(&log_groups(log)->lease_lock);
    for (size_t at = 0; at < WALRUS_MEMBERS_BYTES_MAX; at += NOTE_TEXT_MAX)
        (void)notes_remove(&log->notes, piece_key(at));
    for (size_t at = 0; code == WALRUS_OK && at < bytes.length; at += NOTE_TEXT_MAX) {
        note.key = piece_key(at);
        note.text = (struct walrus_slice){(const char *)bytes.data + at, min_u64(bytes.length - at, NOTE_TEXT_MAX)};
        code = notes_put(&log->notes, &note, error);
    }
    pthread_mutex_unlock(&log_groups(log)->lease_lock);
    return code == WALRUS_OK ? notes_sync(&log->notes, error) : code;
}

static bool copy_pieces_locked(struct notes *notes, uint8_t *bytes, size_t size)
{
    char text[NOTE_TEXT_MAX + 1];
    struct note note;
    for (size_t at = 0; at < size; at += NOTE_TEXT_MAX) {
        if (!notes_get(notes, piece_key(at), &note, text) || note.text.length != min_u64(size - at, NOTE_TEXT_MAX))
            return false;
        memcpy(bytes + at, text, note.text.length);
    }
    return true;
}

enum walrus_code brokers_load_members(struct walrus_log *log, uint8_t *bytes, size_t room, size_t *size,
                                      struct walrus_error *error)
{
    struct note first = {0};
    enum walrus_code code = WALRUS_OK;
    *size = 0;
    pthread_mutex_lock(&log_groups(log)->lease_lock);
    (void)notes_get(&log->notes, piece_key(0), &first, NULL);
    uint64_t stated = first.numbers[AT_SIZE] <= WALRUS_MEMBERS_BYTES_MAX ? first.numbers[AT_SIZE] : 0;
    if (stated > room)
        code = error_set(error, WALRUS_E_TOO_LARGE, 0, "the stored members need more than %zu bytes", room);
    else if (copy_pieces_locked(&log->notes, bytes, stated) && crc32c(0, bytes, stated) == first.numbers[AT_CHECKSUM])
        *size = stated;
    pthread_mutex_unlock(&log_groups(log)->lease_lock);
    return code;
}
