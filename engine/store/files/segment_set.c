#include "store/files/segment_set.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/block_header.h"
#include "format/file_header.h"
#include "store/files/must.h"

#define RESERVE_AHEAD_MAX ((uint64_t)64 << 20)
#define IDLE_NS UINT64_C(10000000000)
#define IDLE_BYTES_MIN 65536u /* less reserved space is not worth starting the janitor's thread */

void segment_set_init(struct segment_set *set, struct io *io, uint64_t segment_bytes, struct sync_figures *figures,
                      struct journal *journal)
{
    memset(set, 0, sizeof(*set));
    set->io = io;
    set->segment_bytes = segment_bytes;
    set->reserve_ahead_bytes = RESERVE_AHEAD_MAX;
    set->idle_ns = IDLE_NS;
    set->figures = figures;
    set->journal = journal;
    set->next_id = 1;
    pthread_mutex_init(&set->lock, NULL);
    pthread_cond_init(&set->creation_ended, NULL);
}

static void free_segment(struct segment *segment)
{
    if (segment->file)
        segment->file->ops->close(segment->file);
    journal_home_destroy(segment->sync.home);
    free(segment->found.holes);
    free(segment);
}

void segment_set_fini(struct segment_set *set)
{
    for (size_t i = 0; i < set->count; i++)
        free_segment(set->segments[i]);
    while (set->removed) {
        struct segment *segment = set->removed;
        set->removed = segment->next_removed;
        free_segment(segment);
    }
    free(set->segments);
    pthread_cond_destroy(&set->creation_ended);
    pthread_mutex_destroy(&set->lock);
}

void segment_name(uint64_t id, char name[SEGMENT_NAME_BYTES])
{
    snprintf(name, SEGMENT_NAME_BYTES, "segment-%016" PRIx64, id);
}

bool segment_name_parse(const char *name, uint64_t *id)
{
    char again[SEGMENT_NAME_BYTES];
    uint64_t parsed;
    if (sscanf(name, "segment-%16" SCNx64, &parsed) != 1)
        return false;
    segment_name(parsed, again);
    if (strcmp(name, again) != 0)
        return false;
    *id = parsed;
    return true;
}

void segment_set_note_number(struct segment_set *set, uint64_t id)
{
    set->next_id = max_u64(set->next_id, id + 1);
}

struct segment *segment_set_adopt(struct segment_set *set, uint64_t id, struct io_file *file)
{
    if (!ARRAY_RESERVE(&set->segments, &set->capacity, set->count + 1))
        return NULL;
    struct segment *segment = calloc(1, sizeof(*segment));
    if (!segment)
        return NULL;
    segment->id = id;
    segment->file = file;
    segment->used_end = SEGMENT_FIRST_BLOCK;
    sync_point_init(&segment->sync, file, set->figures);
    set->segments[set->count++] = segment;
    segment_set_note_number(set, id);
    return segment;
}

void segment_set_use_journal(struct segment_set *set, struct segment *segment)
{
    struct journal_home *home = set->journal ? journal_home_create(set->journal, &segment->sync, segment->id) : NULL;
    if (!home)
        return;
    home->settle = sync_point_settle;
    home->sync_file = sync_point_sync_file;
    segment->sync.home = home;
}

void segment_bypass_journal(struct segment *segment)
{
    journal_home_destroy(segment->sync.home);
    segment->sync.home = NULL;
}

/* -ENOSPC where `bytes` more would leave less than `spare_bytes` of the file system free. */
static int check_spare(const struct segment_set *set, uint64_t bytes, uint64_t spare_bytes)
{
    uint64_t free_bytes = 0;
    if (spare_bytes == 0)
        return 0;
    int rc = set->io->ops->free_bytes(set->io, &free_bytes);
    return rc == 0 && (free_bytes < spare_bytes || free_bytes - spare_bytes < bytes) ? -ENOSPC : rc;
}

static enum walrus_code no_room(struct walrus_error *error, int rc, uint64_t bytes, uint64_t id, uint64_t spare_bytes)
{
    enum walrus_code code;
    if (rc == -EFBIG) /* who can do with less is to ask again */
        code = error_set(error, WALRUS_E_NO_SPACE, EFBIG,
                         "reserve %" PRIu64 " bytes in segment %" PRIu64 ": over the file size limit (see ulimit -f)",
                         bytes, id);
    else
        code = error_system(error, rc, "reserve %" PRIu64 " bytes in segment %" PRIu64 "%s", bytes, id,
                            rc == -ENOSPC && spare_bytes > 0 ? " while keeping free_bytes_min free" : "");
    if (io_lacks_room(rc))
        error_advise(error, "free some disk space, or trim or remove topics");
    error_place(error, id, WALRUS_NOWHERE, WALRUS_NOWHERE);
    return code;
}

/* Whether the file has served its time. One that has never had a block is kept: it is as good as a new one, unless a
 * crash cut it off at its birth. So is one that a lane fills, unless only its end gives space back. */
static bool is_spent_locked(const struct segment_set *set, const struct segment *segment)
{
    for (unsigned lane = 0; lane < SEGMENT_LANES && !segment->keeps_space; lane++) {
        if (set->active[lane] == segment)
            return false;
    }
    if (segment->live_blocks > 0 || segment->removing || segment->holds_damage)
        return false;
    return segment->used_end > SEGMENT_FIRST_BLOCK || segment->off_record;
}

static void tell_if_spent_locked(struct segment_set *set, struct segment *segment)
{
    if (set->files.emptied && is_spent_locked(set, segment))
        set->files.emptied(set->files.context);
}

/* Syncs a new file and its name. The lock is free meanwhile, so that lanes which have room go on. */
static int sync_new_file_locked(struct segment_set *set, struct io_file *file)
{
    MUST(!set->is_creating);
    set->is_creating = true;
    pthread_mutex_unlock(&set->lock);
    int rc = sync_figures_note_error(set->figures, file->ops->sync(file));
    if (rc == 0)
        rc = sync_figures_note_error(set->figures, set->io->ops->sync_directory(set->io));
    pthread_mutex_lock(&set->lock);
    set->is_creating = false;
    pthread_cond_broadcast(&set->creation_ended);
    return rc;
}

/* The file and its name are durable before any block is in it: no entry can outlive the way to it. */
static enum walrus_code create_locked(struct segment_set *set, bool for_packs, uint64_t spare_bytes,
                                      struct segment **segment, struct walrus_error *error)
{
    char name[SEGMENT_NAME_BYTES];
    uint64_t id = set->next_id;
    struct io_file *file = NULL;
    segment_name(id, name);
    int rc = check_spare(set, SEGMENT_FIRST_BLOCK, spare_bytes);
    if (rc < 0)
        return no_room(error, rc, SEGMENT_FIRST_BLOCK, id, spare_bytes);
    rc = set->io->ops->open(set->io, name, IO_CREATE | IO_MAPPABLE, &file);
    if (rc < 0)
        return error_system(error, rc, "create %s", name);

    uint8_t header[FILE_HEADER_BYTES];
    file_header_encode(&(struct file_header){.kind = FILE_SEGMENT,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = FORMAT_INCOMPATIBLE | (for_packs ? FORMAT_PACKS : 0),
                                             .log_id = set->log_id,
                                             .file_id = id,
                                             .created_ns = clock_realtime_ns()},
                       header);
    rc = file->ops->allocate(file, 0, SEGMENT_FIRST_BLOCK);
    if (rc == 0)
        rc = io_full_write_bytes(file, header, sizeof(header), 0);
    if (rc == 0)
        rc = sync_new_file_locked(set, file);
    enum walrus_code code = rc < 0 ? error_system(error, rc, "create %s", name) : WALRUS_OK;
    struct segment *made = NULL;
    if (code == WALRUS_OK && !(made = segment_set_adopt(set, id, file)))
        code = error_set(error, WALRUS_E_NO_MEMORY, 0, "create %s: out of memory", name);
    if (!made) {
        file->ops->close(file);
        set->io->ops->unlink(set->io, name);
        /* The name may come back after a crash if its removal is not synced: never use this number again. */
        set->next_id = id + 1;
        return code;
    }
    made->shared_batches = true;
    made->holds_packs = for_packs;
    segment_set_use_journal(set, made);
    code = set->files.created(set->files.context, id, error);
    if (code != WALRUS_OK) {
        made->closed = made->off_record = true;
        tell_if_spent_locked(set, made);
        return code;
    }
    made->reserved_end = SEGMENT_FIRST_BLOCK;
    set->created++;
    *segment = made;
    return WALRUS_OK;
}

/* For assertions: whether the file's header and all its blocks fit before `place`. */
static bool has_blocks_before_locked(const struct segment *segment, uint64_t place)
{
    return place >= segment->used_end && place >= SEGMENT_FIRST_BLOCK + segment->live_bytes;
}

/* What a crash left beyond the last block (data whose block header was lost) must not shine through the blocks to come.
 */
static int clear_end_locked(struct segment *segment)
{
    uint64_t size = 0;
    MUST(!segment->closed && has_blocks_before_locked(segment, segment->used_end));
    int rc = segment->file->ops->size(segment->file, &size);
    if (rc == 0 && size > segment->used_end)
        rc = segment->file->ops->punch(segment->file, segment->used_end, size - segment->used_end);
    /* Through the sync point: a failed sync takes with it whatever others have written to this file. */
    if (rc >= 0)
        rc = sync_point_wait(&segment->sync, sync_point_note_write(&segment->sync));
    if (rc == 0)
        segment->unclean_end = false;
    return rc;
}

static bool has_room_locked(const struct segment_set *set, struct segment *segment, uint64_t bytes)
{
    if (segment->closed || segment->removing || sync_point_failed(&segment->sync))
        return false;
    if (segment->used_end > SEGMENT_FIRST_BLOCK && segment->used_end + bytes > set->segment_bytes)
        return false;
    if (segment->unclean_end && clear_end_locked(segment) < 0) {
        segment->closed = true;
        return false;
    }
    return true;
}

/*
 * Whether the lane's segment has room. If not, it first waits for a file that is being made. So files join the set in
 * the order of their numbers, and a lane gets only one at a time.
 */
static bool await_room_locked(struct segment_set *set, unsigned lane, uint64_t bytes)
{
    while (!set->active[lane] || !has_room_locked(set, set->active[lane], bytes)) {
        if (!set->is_creating)
            return false;
        pthread_cond_wait(&set->creation_ended, &set->lock);
    }
    return true;
}

/* Finds the lane's segment, or another that no lane uses, or makes one. */
static enum walrus_code choose_locked(struct segment_set *set, unsigned lane, uint64_t bytes, uint64_t spare_bytes,
                                      struct segment **segment, struct walrus_error *error)
{
    if (await_room_locked(set, lane, bytes)) {
        *segment = set->active[lane];
        return WALRUS_OK;
    }
    struct segment *old = set->active[lane];
    bool for_packs = lane == SEGMENT_LANE_PACKS;
    set->active[lane] = NULL;
    for (size_t i = set->count; i-- > 0;) {
        struct segment *candidate = set->segments[i];
        bool taken = false;
        for (unsigned other = 0; other < SEGMENT_LANES; other++)
            taken = taken || set->active[other] == candidate;
        if (!taken && candidate != old && candidate->holds_packs == for_packs &&
            has_room_locked(set, candidate, bytes)) {
            set->active[lane] = *segment = candidate;
            break;
        }
    }
    enum walrus_code code = WALRUS_OK;
    if (!set->active[lane]) {
        code = create_locked(set, for_packs, spare_bytes, segment, error);
        if (code == WALRUS_OK) {
            set->active[lane] = *segment;
            if (old)
                old->closed = true;
        }
    }
    if (old)
        tell_if_spent_locked(set, old);
    return code;
}

/* How much more to reserve than was asked for. It grows with the file: fewer calls, and small logs stay small. */
static uint64_t ahead_bytes_locked(struct segment_set *set, const struct segment *segment)
{
    struct io_file *file = segment->file;
    if (segment->holds_packs) /* no append waits for these */
        return 0;
    if (!set->has_asked_about_ahead && file->ops->should_reserve_ahead && !file->ops->should_reserve_ahead(file))
        set->reserve_ahead_bytes = 0;
    set->has_asked_about_ahead = true;
    return round_up(min_u64(segment->used_end / 4, set->reserve_ahead_bytes), BLOCK_ALIGNMENT);
}

/* After a failure, ext4 keeps all the space that it has found, which no other file could then get. */
static int allocate_whole(struct io_file *file, uint64_t from, uint64_t bytes)
{
    int rc = file->ops->allocate(file, from, bytes);
    if (io_lacks_room(rc))
        (void)file->ops->unreserve(file, from, bytes);
    return rc;
}

static int reserve_locked(struct segment_set *set, struct segment *segment, uint64_t bytes, uint64_t spare_bytes)
{
    uint64_t end = segment->used_end + bytes;
    if (end <= segment->reserved_end)
        return 0;
    uint64_t ahead = ahead_bytes_locked(set, segment);
    uint64_t from = max_u64(segment->reserved_end, segment->used_end);
    /* Reserving ahead always checks the free space, because a try that fails would fill the disk for a moment. */
    uint64_t ahead_spare_bytes = ahead > 0 ? max_u64(set->ahead_spare_bytes, BLOCK_ALIGNMENT) : 0;
    int rc = check_spare(set, end + ahead - from, max_u64(spare_bytes, ahead_spare_bytes));
    if (rc == 0)
        rc = allocate_whole(segment->file, from, end + ahead - from);
    if (rc < 0 && ahead > 0) { /* also where a quota, or the largest file there may be, leaves no more than that */
        ahead = 0;
        rc = check_spare(set, end - from, spare_bytes);
        if (rc == 0)
            rc = allocate_whole(segment->file, from, end - from);
    }
    if (rc == 0) {
        segment->reserved_end = end + ahead;
        atomic_fetch_add(&set->reserved_bytes, end + ahead - from);
    }
    return rc;
}

static enum walrus_code choose_at_once_locked(struct segment_set *set, unsigned lane, uint64_t bytes,
                                              struct segment **segment, struct walrus_error *error)
{
    struct segment *active = set->active[lane];
    if (!active || active->unclean_end || !has_room_locked(set, active, bytes))
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "a segment file must be created first");
    *segment = active;
    return WALRUS_OK;
}

/* Chooses a segment and has it reserve the space. */
static enum walrus_code find_room_locked(struct segment_set *set, unsigned lane, uint64_t bytes, uint64_t spare_bytes,
                                         bool may_wait, struct segment **segment, struct walrus_error *error)
{
    for (;;) {
        enum walrus_code code = may_wait ? choose_locked(set, lane, bytes, spare_bytes, segment, error)
                                         : choose_at_once_locked(set, lane, bytes, segment, error);
        int rc = code == WALRUS_OK ? reserve_locked(set, *segment, bytes, spare_bytes) : 0;
        if (code != WALRUS_OK || rc == 0)
            return code;
        /* No file may be so large here (a limit of the process, or the file system's own): another one has room. */
        if (rc != -EFBIG || (*segment)->used_end == SEGMENT_FIRST_BLOCK)
            return no_room(error, rc, bytes, (*segment)->id, spare_bytes);
        (*segment)->closed = true;
    }
}

bool segment_has_leftovers(const struct segment *segment)
{
    return segment->unclean_end && !segment->closed && atomic_load(&segment->sync.written) > 0;
}

/* Behind the last block nothing counts, whatever a crash makes of this: it needs no sync, and the mark no new size.
 * What an earlier crash left there goes, too, where blocks to come would clear it. */
void segment_unreserve_locked(struct segment_set *set, struct segment *segment)
{
    uint64_t size = 0;
    bool reserved = segment->reserved_end > segment->used_end;
    bool leftovers = segment_has_leftovers(segment);
    if (segment->holds_damage || (!reserved && !leftovers))
        return;
    if (segment->file->ops->size(segment->file, &size) < 0 || size <= segment->used_end)
        return;
    MUST(has_blocks_before_locked(segment, segment->used_end));
    /* Without holes the space stays reserved, and reserving it again would write all its zeros again. */
    if (segment->file->ops->unreserve(segment->file, segment->used_end, size - segment->used_end) == -EOPNOTSUPP)
        return;
    if (reserved)
        atomic_fetch_sub(&set->reserved_bytes, segment->reserved_end - segment->used_end);
    segment->reserved_end = segment->used_end;
}

/* For who finds no space: what is reserved for others serves nobody meanwhile. False: there was nothing. */
static bool give_reserved_back_locked(struct segment_set *set)
{
    uint64_t before = atomic_load(&set->reserved_bytes);
    for (size_t i = 0; before > 0 && i < set->count; i++)
        segment_unreserve_locked(set, set->segments[i]);
    return atomic_load(&set->reserved_bytes) < before;
}

enum walrus_code segment_set_allocate(struct segment_set *set, unsigned lane, uint64_t bytes, uint64_t spare_bytes,
                                      bool may_wait, struct segment **segment, uint64_t *segment_offset,
                                      struct walrus_error *error)
{
    struct segment *chosen = NULL;
    /* Whoever holds the lock may be waiting for the disk. */
    if (may_wait)
        pthread_mutex_lock(&set->lock);
    else if (pthread_mutex_trylock(&set->lock) != 0)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "another thread is changing the segment files");
    enum walrus_code code = find_room_locked(set, lane, bytes, spare_bytes, may_wait, &chosen, error);
    if (code == WALRUS_E_NO_SPACE && give_reserved_back_locked(set))
        code = find_room_locked(set, lane, bytes, spare_bytes, may_wait, &chosen, error);
    if (code == WALRUS_OK) {
        /* The block gets zeros that are reserved, in a file of its kind. */
        MUST(chosen->used_end + bytes <= chosen->reserved_end && !chosen->unclean_end && !chosen->closed);
        MUST(bytes % BLOCK_ALIGNMENT == 0 && chosen->holds_packs == (lane == SEGMENT_LANE_PACKS));
        *segment = chosen;
        *segment_offset = chosen->used_end;
        chosen->used_end += bytes;
        atomic_fetch_sub(&set->reserved_bytes, bytes);
        chosen->live_blocks++;
        chosen->live_bytes += bytes;
        chosen->idle_at_ns = clock_monotonic_ns() + set->idle_ns;
        if (set->files.reserved && atomic_load(&set->reserved_bytes) >= IDLE_BYTES_MIN)
            set->files.reserved(set->files.context);
        /* Whatever comes of it, the file is not as it was. */
        sync_point_note_write(&chosen->sync);
        if (set->files.grown)
            set->files.grown(set->files.context, bytes);
    }
    pthread_mutex_unlock(&set->lock);
    return code;
}

/* For assertions: whether the range can be that many of the file's live blocks. */
static bool can_be_live(struct segment_set *set, const struct segment *segment, uint64_t segment_offset, uint64_t bytes,
                        uint64_t block_count)
{
    if (segment_offset < SEGMENT_FIRST_BLOCK || segment_offset % BLOCK_ALIGNMENT != 0 || bytes % BLOCK_ALIGNMENT != 0)
        return false;
    pthread_mutex_lock(&set->lock);
    bool is_used = segment_offset + bytes <= segment->used_end;
    bool is_counted = block_count <= segment->live_blocks && bytes <= segment->live_bytes;
    pthread_mutex_unlock(&set->lock);
    return is_used && is_counted;
}

bool segment_set_release(struct segment_set *set, struct segment *segment, uint64_t segment_offset, uint64_t bytes)
{
    return segment_set_release_run(set, segment, segment_offset, bytes, 1);
}

bool segment_set_release_run(struct segment_set *set, struct segment *segment, uint64_t segment_offset, uint64_t bytes,
                             uint64_t block_count)
{
    if (atomic_load(&set->keeps_blocks))
        return false;
    MUST(can_be_live(set, segment, segment_offset, bytes, block_count));
    int rc = segment->file->ops->punch(segment->file, segment_offset, bytes);
    if (rc < 0)
        return false;
    sync_point_note_write(&segment->sync);
    if (rc == IO_KEEPS_SPACE)
        atomic_store(&set->cannot_punch, true);
    pthread_mutex_lock(&set->lock);
    segment->keeps_space = segment->keeps_space || rc == IO_KEEPS_SPACE;
    segment->live_blocks -= block_count;
    segment->live_bytes -= bytes;
    tell_if_spent_locked(set, segment);
    pthread_mutex_unlock(&set->lock);
    return true;
}

/* Punches past the end of the file, which the lock keeps from getting a block meanwhile. */
void segment_set_try_punching(struct segment_set *set, struct segment *segment)
{
    struct io_file *file = segment->file;
    uint64_t size = 0;
    pthread_mutex_lock(&set->lock);
    if (!set->has_tried_punching && file->ops->size(file, &size) == 0) {
        uint64_t end = round_up(max_u64(size, max_u64(segment->used_end, segment->reserved_end)), BLOCK_ALIGNMENT);
        MUST(has_blocks_before_locked(segment, end));
        if (file->ops->unreserve(file, end, BLOCK_ALIGNMENT) == -EOPNOTSUPP)
            atomic_store(&set->cannot_punch, true);
        set->has_tried_punching = true;
    }
    pthread_mutex_unlock(&set->lock);
}

/* The first segment with an id above `id`; NULL: none. By id and not by place: segments leave the list meanwhile. */
static struct segment *next_segment_locked(const struct segment_set *set, uint64_t id)
{
    size_t low = LOWER_BOUND(i, set->count, set->segments[i]->id <= id);
    return low < set->count ? set->segments[low] : NULL;
}

/* Record first: a file that is on record and gone would be damage. A crash may bring the file back, with blocks that
 * nobody wants: the next open frees them. */
static int remove_file(struct segment_set *set, uint64_t id, bool *off_record)
{
    char name[SEGMENT_NAME_BYTES];
    segment_name(id, name);
    if (!*off_record && set->files.removed(set->files.context, id, NULL) != WALRUS_OK)
        return -EIO;
    *off_record = true;
    return set->io->ops->unlink(set->io, name);
}

static void drop_locked(struct segment_set *set, struct segment *segment)
{
    MUST(segment->live_blocks == 0 && segment->off_record); /* it took no block while the lock was free */
    if (segment->reserved_end > segment->used_end)
        atomic_fetch_sub(&set->reserved_bytes, segment->reserved_end - segment->used_end);
    size_t i = 0;
    while (set->segments[i] != segment)
        i++;
    memmove(&set->segments[i], &set->segments[i + 1], (--set->count - i) * sizeof(struct segment *));
    segment->next_removed = set->removed;
    set->removed = segment;
}

bool segment_set_remove_empty(struct segment_set *set)
{
    bool all = true;
    uint64_t id = 0;
    pthread_mutex_lock(&set->lock);
    for (struct segment *segment; (segment = next_segment_locked(set, id)); id = segment->id) {
        if (!is_spent_locked(set, segment))
            continue;
        segment->removing = true;
        segment->closed = true; /* also if it stays: from here on the record may say that it is gone */
        bool off_record = segment->off_record;
        pthread_mutex_unlock(&set->lock);
        int rc = remove_file(set, segment->id, &off_record);
        /* Nothing that was ever in it is worth a sync. */
        if (rc == 0)
            sync_point_retire(&segment->sync);
        pthread_mutex_lock(&set->lock);
        segment->off_record = off_record;
        if (rc == 0) {
            /* Whoever finds the segment in the list finds it with its file. */
            drop_locked(set, segment);
            segment->file->ops->close(segment->file);
            segment->file = NULL;
            journal_home_retire(segment->sync.home);
        }
        segment->removing = false;
        all = all && rc == 0;
    }
    pthread_mutex_unlock(&set->lock);
    return all;
}

struct segment *segment_set_find(struct segment_set *set, uint64_t id)
{
    pthread_mutex_lock(&set->lock);
    struct segment *found = id > 0 ? next_segment_locked(set, id - 1) : NULL;
    pthread_mutex_unlock(&set->lock);
    return found && found->id == id ? found : NULL;
}

bool segment_set_each(struct segment_set *set, bool (*visit)(struct segment *segment, void *context), void *context)
{
    bool on = true;
    pthread_mutex_lock(&set->lock);
    for (size_t i = 0; on && i < set->count; i++)
        on = visit(set->segments[i], context);
    pthread_mutex_unlock(&set->lock);
    return on;
}

uint64_t segment_set_changes(struct segment_set *set)
{
    pthread_mutex_lock(&set->lock);
    uint64_t changes = set->created + (set->removed != NULL);
    for (size_t i = 0; i < set->count; i++)
        changes += atomic_load(&set->segments[i]->sync.written);
    pthread_mutex_unlock(&set->lock);
    return changes;
}

/* Who went on into the files that are made from now on would follow a fast writer for ever. */
static uint64_t first_id_to_come(struct segment_set *set)
{
    pthread_mutex_lock(&set->lock);
    uint64_t id = set->next_id;
    pthread_mutex_unlock(&set->lock);
    return id;
}

/* Moves `id` to the next segment below `end_id` and gives the end of its used bytes. NULL: there is none. */
static struct segment *step_to_next(struct segment_set *set, uint64_t *id, uint64_t end_id, uint64_t *used_end)
{
    pthread_mutex_lock(&set->lock);
    struct segment *segment = next_segment_locked(set, *id);
    *used_end = segment ? segment->used_end : 0;
    pthread_mutex_unlock(&set->lock);
    if (!segment || segment->id >= end_id)
        return NULL;
    *id = segment->id;
    return segment;
}

int segment_set_write_back(struct segment_set *set, uint64_t piece_bytes, int (*settle)(void *context), void *context)
{
    int rc = 0;
    uint64_t id = 0, end_id = first_id_to_come(set), end;
    struct segment *segment;
    while (rc >= 0 && (segment = step_to_next(set, &id, end_id, &end)) != NULL) {
        for (; rc == 0 && segment->written_back < end; segment->written_back += piece_bytes) {
            sync_point_write_back(&segment->sync, segment->written_back, piece_bytes);
            rc = settle(context);
        }
        segment->written_back = min_u64(segment->written_back, end);
    }
    return rc;
}

void segment_set_write_back_all(struct segment_set *set)
{
    uint64_t id = 0, end_id = first_id_to_come(set), end;
    struct segment *segment;
    while ((segment = step_to_next(set, &id, end_id, &end)) != NULL) {
        if (atomic_load(&segment->sync.written) > atomic_load(&segment->sync.synced))
            sync_point_write_back(&segment->sync, 0, end);
    }
}

void segment_set_unreserve(struct segment_set *set)
{
    pthread_mutex_lock(&set->lock);
    for (size_t i = 0; i < set->count; i++)
        segment_unreserve_locked(set, set->segments[i]);
    pthread_mutex_unlock(&set->lock);
}

enum walrus_code segment_set_sync(struct segment_set *set, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    uint64_t id = 0, end_id = first_id_to_come(set);
    for (;;) {
        /* Structs live as long as the set: the lock is not held over the sync. */
        pthread_mutex_lock(&set->lock);
        struct segment *segment = next_segment_locked(set, id);
        pthread_mutex_unlock(&set->lock);
        if (!segment || segment->id >= end_id)
            return code;
        id = segment->id;
        int rc = sync_point_wait_all(&segment->sync);
        if (rc < 0 && code == WALRUS_OK) {
            code = error_system(error, rc, "sync segment %" PRIu64, id);
            error_place(error, id, WALRUS_NOWHERE, WALRUS_NOWHERE);
        }
    }
}
