#include "network/cluster/replica/space.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include <walrus/walrus_replica.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/replica/spares.h"

#define MIB ((uint64_t)1 << 20)
#define SURPLUS_KEPT_MS 10000 /* a replay has begun by then, unless the cluster has no leader */
/* A write of the Raft log that takes so long on a full disk is taken to wait for its segment. */
#define UNSTORED_WAIT_MS 1000
/* A truncation creates or renames so many files once it is admitted, and each may draw on the ballast. */
#define TRUNCATION_DRAWS 4
#define LOSS_BYTES (MIB / 2) /* for what another program takes, before and again after that admission */
#define SMALL_DISK_BYTES (1024 * MIB)
#define RAFT_LOG_SHARE 32
#define PLACED_RAFT_LOG_SHARE 512 /* a node has up to about 16 replicas */
/* With this much room no append needs a closer look. It is more than a node writes between two reports. */
#define PLENTY_BYTES (512 * MIB)
#define LOW_DISK_SHARE 5   /* more than the part of the disk that undo leaves free */
#define UNDO_WAIT_MS 10000 /* for a leader's expiry, and for the snapshot that then frees the blocks */

/* Until then, undo may make room. The replicas of a node share its disk. */
static _Atomic uint64_t undo_until_ms;

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t first_part_bytes(const struct space *space)
{
    return space->ballast_bytes / 4;
}

void space_release_segment(struct replica *replica)
{
    (void)space_measure(replica);
    if (space_lacks_segment(replica) && !spares_provide(replica))
        node_ballast_release_up_to(replica, space_segment_need_bytes(&replica->space));
}

/*
 * libraft writes a shorter copy of a segment, and may allocate its next segment meanwhile. It waits for the second, but
 * a failure of the first stops the node.
 */
static uint64_t truncation_need_bytes(const struct space *space)
{
    return space->segment_bytes + space_segment_need_bytes(space);
}

bool space_truncation_draws(struct replica *replica)
{
    return spares_find_replica(replica->files.raft_path) != NULL && !replica->space.is_at_quota &&
           space_measure(replica) < truncation_need_bytes(&replica->space);
}

static bool could_have(struct replica *replica, uint64_t bytes)
{
    if (node_ballast_is_borrowed(replica))
        node_ballast_measure(replica);
    return space_measure(replica) + replica->space.held_bytes >= bytes;
}

/*
 * Another program, another replica or libraft's next segment can take any space that is only counted. So the copy gets
 * its file first. Without a segment for the new entries, the truncation would use the ballast up for nothing.
 */
static bool reserve_truncation(struct replica *replica, uint64_t index)
{
    struct truncation_cost cost;
    if (!spares_find_truncation_cost(replica, index, &cost))
        return false;
    const uint64_t later_bytes = cost.next_bytes + TRUNCATION_DRAWS * space_least_step_bytes(replica) + LOSS_BYTES;
    if (cost.copy_bytes > 0 && cost.reserved_bytes >= cost.copy_bytes)
        return could_have(replica, later_bytes);
    if (!could_have(replica, less(cost.copy_bytes, cost.reserved_bytes) + LOSS_BYTES + later_bytes))
        return false;
    return cost.copy_bytes == 0 || (spares_reserve_copy(replica, cost.copy_bytes) && could_have(replica, later_bytes));
}

static bool release_for_truncation(struct replica *replica)
{
    const uint64_t needed = truncation_need_bytes(&replica->space);
    if (space_has_room(replica, needed))
        return true;
    if (!could_have(replica, needed))
        return false;
    node_ballast_release_up_to(replica, needed);
    return space_has_room(replica, needed);
}

bool space_allows_truncation(struct replica *replica, uint64_t index, uint64_t stored_index)
{
    /* The files show the size of the copy only once the entry is stored. */
    bool has_room = space_truncation_draws(replica) ? index <= stored_index && reserve_truncation(replica, index)
                                                    : release_for_truncation(replica);
    replica->space.delays_truncation = !has_room;
    return has_room;
}

void space_init(struct replica *replica)
{
    struct space *space = &replica->space;
    struct statvfs disk = {0};
    uint64_t *log_bytes = &replica->config.raft_log_bytes;
    (void)fstatvfs(replica->files.data_fd, &disk);
    uint64_t total = disk.f_blocks > 0 ? (uint64_t)disk.f_blocks * disk.f_frsize : UINT64_MAX;
    space->disk_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    bool is_placed = replica->config.order.is_placed;
    uint64_t share = total / (is_placed ? PLACED_RAFT_LOG_SHARE : RAFT_LOG_SHARE);
    *log_bytes /= is_placed ? 2 : 1;
    *log_bytes = *log_bytes < share ? *log_bytes : share;
    /* With 1, 32 or 64 MiB, libraft's count of reserved space makes every write fail. */
    space->segment_bytes = total < SMALL_DISK_BYTES || is_placed ? 4 * MIB : 16 * MIB;
    space->reserve_bytes = 2 * *log_bytes + 2 * space->segment_bytes;
    space->ballast_bytes = *log_bytes + 2 * space->segment_bytes;
    space->ballast_bytes = MIN(space->ballast_bytes, BALLAST_MAX_BYTES);
    if (node_ballast_is_borrowed(replica))
        space->ballast_bytes = 0;
    node_ballast_renew(replica);
    node_ballast_measure(replica);
    replica->files.replica = replica;
    replica->files.retry = space_retry;
    spares_prepare_start(replica);
}

void space_end(struct replica *replica)
{
    node_ballast_measure(replica);
    const struct space *space = &replica->space;
    if (space->held_bytes > 0 && space->held_bytes < space->ballast_bytes && !space->is_at_quota)
        node_ballast_fill(replica);
    space_release_little(replica); /* for the close of the log */
}

/* ---- the room for appends ---- */

/* The Raft logs of the node's other replicas may grow too. Their open segments have their space already. */
static uint64_t reserve_of_siblings(const struct replica *replica)
{
    const _Atomic unsigned *count = replica->config.order.replica_count;
    return count != NULL ? less(*count, 1) * (2 * replica->config.raft_log_bytes + 4 * MIB) : 0;
}

/* A voter that has not reported its room has as much as this node. */
static uint64_t room_of_voter(const struct report *report, uint64_t own_room_bytes, uint64_t free_bytes)
{
    if (report->level == 0)
        return own_room_bytes;
    if (!report->answers)
        return report->room_bytes;
    /* All nodes store the same, so a peer has probably used what this node has used since its report. */
    return less(report->room_bytes, less(report->our_free_bytes, free_bytes));
}

static unsigned count_with_room(const uint64_t *rooms, unsigned count, uint64_t bytes)
{
    unsigned found = 0;
    for (unsigned i = 0; i < count; i++)
        found += rooms[i] >= bytes;
    return found;
}

/* The least room of this node and of the best majority. */
static uint64_t update_room(struct replica *replica, uint64_t free_bytes)
{
    struct space *space = &replica->space;
    const struct roster *roster = &replica->identity.roster;
    uint64_t rooms[MEMBERS_MAX];
    unsigned count = 0;
    pthread_mutex_lock(&replica->mutex);
    uint64_t kept = space->reserve_bytes + reserve_of_siblings(replica) +
                    less(space->ballast_bytes, space->held_bytes) +
                    (replica->image != NULL ? 2 * replica->image->bytes.length : 0);
    uint64_t own = less(free_bytes, kept);
    uint64_t least = own;
    for (unsigned i = 0; i < roster->count; i++) {
        if (!roster->members[i].is_voter)
            continue;
        const struct report *report = replica_report_locked(replica, roster->members[i].id);
        rooms[count] = room_of_voter(report, own, free_bytes);
        least = report->answers ? MIN(least, rooms[count]) : least;
        count++;
    }
    pthread_mutex_unlock(&replica->mutex);
    uint64_t best = count == 0 ? own : 0;
    for (unsigned i = 0; i < count; i++) {
        if (2 * count_with_room(rooms, count, rooms[i]) > count)
            best = MAX(best, rooms[i]);
    }
    uint64_t room_bytes = MIN(best, own);
    /* An append that is admitted by this number must leave the reserve alone, and must fit on a majority. */
    INVARIANT(room_bytes <= less(free_bytes, space->reserve_bytes));
    INVARIANT(count == 0 || 2 * count_with_room(rooms, count, room_bytes) > count);
    space->own_room_bytes = own;
    space->room_bytes = room_bytes;
    space->least_room_bytes = least;
    return room_bytes;
}

bool space_is_low(const struct replica *replica)
{
    const struct space *space = &replica->space;
    return space->disk_bytes != 0 &&
           (space->least_room_bytes < WALRUS_LOW_ROOM_BYTES || space->free_bytes < space->disk_bytes / LOW_DISK_SHARE);
}

void space_note_undo(void)
{
    undo_until_ms = monotonic_ms() + UNDO_WAIT_MS;
}

/* Once a wait has been in vain, appends fail at once until one finds room. */
static bool may_wait_for_undo(struct space *space)
{
    const uint64_t now_ms = monotonic_ms();
    uint64_t since_ms = 0;
    if (atomic_compare_exchange_strong(&space->refusing_ms, &since_ms, now_ms))
        since_ms = now_ms;
    return now_ms < MIN(undo_until_ms, since_ms + UNDO_WAIT_MS);
}

/* libraft only waits for space. Meanwhile the node would never learn of the trim that frees it. */
static void check_starving(struct replica *replica, uint64_t free_bytes, uint64_t now_ms)
{
    struct space *space = &replica->space;
    pthread_mutex_lock(&replica->mutex);
    const struct report *leader = replica_report_locked(replica, replica->view.leader);
    bool stands = replica->view.commit_index == space->seen_index;
    if (!stands)
        space->delays_truncation = false;
    bool lacks_space =
        space->delays_truncation || (space->held_bytes == 0 && free_bytes < space_segment_need_bytes(space));
    bool is_stuck = lacks_space && stands && leader->answers && leader->last_index > space->seen_index;
    space->seen_index = replica->view.commit_index;
    pthread_mutex_unlock(&replica->mutex);
    if (!is_stuck)
        space->seen_ms = now_ms;
    bool is_starved = now_ms > space->seen_ms + 2 * replica->config.election_timeout_ms;
    if (atomic_exchange(&space->is_starved, is_starved) != is_starved)
        say(is_starved ? SAY_WARN : SAY_INFO, "%s",
            is_starved ? "the disk is too full for the Raft log; this node waits for a trim or for free space"
                       : "the Raft log has room again");
    if (is_starved)
        replica->repair_pending = true;
}

/* libraft keeps segments ready, so a full disk alone is no reason to release anything. */
static bool raft_log_waits(struct replica *replica, uint64_t now_ms)
{
    struct space *space = &replica->space;
    uint64_t mark = replica->state.progress.marks[PROGRESS_RAFT_LOG];
    if (mark == 0 || mark != space->unstored_mark)
        space->unstored_ms = now_ms;
    space->unstored_mark = mark;
    return now_ms >= MAX(space->unstored_ms, space->released_ms) + UNSTORED_WAIT_MS;
}

enum ballast_action space_step(struct replica *replica, uint64_t free_bytes, uint64_t now_ms)
{
    struct space *space = &replica->space;
    (void)update_room(replica, free_bytes);
    check_starving(replica, free_bytes, now_ms);
    if (raft_log_waits(replica, now_ms) && free_bytes < space_segment_need_bytes(space) && space->held_bytes > 0)
        return BALLAST_RELEASE;
    /* Not every write can be tried again. Usually the other program has stopped, and leaves this part to them. */
    if (space->held_bytes == space->ballast_bytes && free_bytes < first_part_bytes(space))
        return BALLAST_RELEASE_FIRST_PART;
    bool can_spare = space->own_room_bytes > 0 && !replica->is_full && replica_is_loaded(replica) &&
                     replica->fetch_total_bytes == 0 && now_ms >= space->released_ms + BALLAST_PAUSE_MS;
    if (space->held_bytes > space->ballast_bytes && !node_ballast_is_borrowed(replica))
        return can_spare || now_ms >= space->released_ms + SURPLUS_KEPT_MS ? BALLAST_CREATE : BALLAST_KEEP;
    return space->held_bytes < space->ballast_bytes && can_spare ? BALLAST_CREATE : BALLAST_KEEP;
}

void space_change_ballast(struct replica *replica, enum ballast_action action)
{
    if (action == BALLAST_RELEASE) {
        space_release_segment(replica);
        space_release_little(replica); /* libraft may wait for the small files of a snapshot instead */
    } else if (action == BALLAST_RELEASE_FIRST_PART) {
        node_ballast_release_ahead(replica, first_part_bytes(&replica->space));
    } else if (action == BALLAST_CREATE) {
        node_ballast_fill(replica);
    }
}

void space_check(struct replica *replica)
{
    node_ballast_measure(replica);
    space_look_beyond_quota(replica);
    space_change_ballast(replica, space_step(replica, space_measure(replica), monotonic_ms()));
}

/* An entry is written twice, to the Raft log and to its topic. A large one may also be in an image. */
enum walrus_code space_admit(void *context, uint64_t bytes, struct walrus_error *error)
{
    struct replica *replica = context;
    uint64_t needed = (bytes > CHUNK_PAYLOAD_MAX ? 3 : 2) * bytes;
    /* The directory's few bytes come out of the reserve, because a full cluster needs it to move shards away. */
    if (replica->id == 0 || replica->space.room_bytes >= needed + PLENTY_BYTES ||
        update_room(replica, space_measure(replica)) >= needed + 2 * outbox_pending_bytes(replica->outbox)) {
        replica->space.refusing_ms = 0;
        return WALRUS_OK;
    }
    if (may_wait_for_undo(&replica->space))
        return WALRUS_E_WOULD_BLOCK;
    needed += 2 * outbox_pending_bytes(replica->outbox);
    return service_fail(error, WALRUS_E_NO_SPACE, ENOSPC,
                        "%s full, apart from the cluster's reserve; free some disk space, or trim or remove topics "
                        "that you no longer need",
                        replica->space.own_room_bytes < needed ? "this node's disk is" : "the disks of most nodes are");
}
