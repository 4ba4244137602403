#include "store/retain/room.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "format/block_header.h"
#include "store/consume/cursor_table.h"
#include "store/consume/group_table.h"
#include "store/files/file_names.h"
#include "store/read/plain_entries.h"
#include "store/retain/budget.h"
#include "store/retain/janitor.h"
#include "store/state/log_state.h"
#include "store/write/producers.h"
#include "store/write/unique.h"

#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)

#define REMOVAL_BYTES (32 * KIB)
#define REMOVAL_BYTES_EACH_NAME 512U /* a head's slot and two records of the catalog */
#define COPYING_BYTES (512 * KIB)    /* where the small files must first be copied (io/overwrite.h) */
#define COPYING_SLOTS_FACTOR 8U      /* there, each new page of a file takes a whole extent of the ballast */
#define CONSUMER_BYTES (64 * KIB)    /* the first queue file, and some more */
#define MODEST_LOG_BYTES (4 * MIB)   /* a smaller log keeps only the next two */
#define MODEST_REMOVAL_BYTES (4 * KIB)
#define MODEST_CONSUMER_BYTES (44 * KIB)
#define SLOTS_BYTES_MAX (16 * MIB)
#define SMALL_JOBS_BYTES_MAX (256 * KIB)
#define JOBS_BYTES_MAX (16 * MIB)
#define JOBS_DIVISOR 64U
#define PACK_DIVISOR 4U
#define NEW_NAMES_BYTES (8 * KIB)
#define RESULTS_DIVISOR 8U
#define RESULTS_PACK_BYTES (128 * KIB) /* to pack the first results when they have used up their own share */
#define IDS_NOTE_BYTES_MAX (4 * KIB)
#define PRODUCER_NOTE_BYTES_MAX 168U
#define FEW_CURSORS 8U /* the cursor file and the catalog are written so far ahead */
/* A replica's start creates two files, and another program may take the space for one of them. */
#define REPLICA_NAMES 3U

/* Others may take all that is freed, so a call gives up after so many tries unless undo has more to give. */
#define TRIES_MAX 8U

/* ---- the size of the ballast ---- */

/* Jobs with a key or a due time finish out of order, and may fill the disk before their first worker comes. */
static bool expects_jobs(struct walrus_log *log)
{
    return atomic_load(&log_groups(log)->queue.expects_jobs);
}

/* A small queue can need more bytes for its records than for its jobs. In a large one most jobs finish in order. */
static uint64_t jobs_share(struct walrus_log *log, uint64_t block_bytes)
{
    uint64_t bytes = min_u64(block_bytes / JOBS_DIVISOR, JOBS_BYTES_MAX);
    if (catalog_has(&log->catalog, FORMAT_METADATA))
        bytes += min_u64(2 * block_bytes, SMALL_JOBS_BYTES_MAX);
    return bytes;
}

/*
 * A pack frees more than it takes, but another program may get that space. So this is for several packs. The last
 * blocks of a few quiet topics always wait, and would free too little to pay for it.
 */
static uint64_t pack_share(struct walrus_log *log)
{
    uint64_t waiting_bytes = atomic_load(&log->waiting_bytes);
    if (!packer_is_on(&log->packer) || waiting_bytes <= ROOM_SMALL_LOG_BYTES)
        return 0;
    return min_u64((waiting_bytes - ROOM_SMALL_LOG_BYTES) / PACK_DIVISOR, log->options.block_bytes_max);
}

/*
 * A filter frees nothing until it has finished a whole block, so this is for the results of one. The filter may be the
 * log's first worker, whose share for jobs then comes out of this one.
 */
static uint64_t results_share(struct walrus_log *log, uint64_t block_bytes)
{
    if (block_bytes <= MODEST_LOG_BYTES)
        return 0;
    const uint64_t bytes = min_u64((block_bytes - MODEST_LOG_BYTES) / RESULTS_DIVISOR, log->options.block_bytes_max);
    return bytes + (expects_jobs(log) ? 0 : jobs_share(log, block_bytes));
}

/* Keeps four bits, so that a growing log seldom changes the file. */
static uint64_t coarse(uint64_t bytes)
{
    uint64_t step = BLOCK_ALIGNMENT;
    while (step * 16 < bytes)
        step *= 2;
    return round_up(bytes, step);
}

/*
 * A trim must store the ids first, and on a full disk that takes a new file with all the notes. The share also covers
 * what the new file adds to the old one, so that the ballast has enough left for the next checkpoint.
 */
static uint64_t ids_share(struct walrus_log *log)
{
    uint64_t bytes = atomic_load(&log->room.id_chunks) * IDS_NOTE_BYTES_MAX;
    if (bytes == 0)
        return 0;
    bytes += atomic_load(&log->notes.bytes_without_ids) + atomic_load(&log->producers->count) * PRODUCER_NOTE_BYTES_MAX;
    bytes += bytes - min_u64(bytes, atomic_load(&log->notes.file_bytes));
    return min_u64(coarse(bytes), round_up(bytes, MIB));
}

static struct ballast_shares all_shares(struct walrus_log *log)
{
    struct ballast_shares shares = {0};
    uint64_t block_bytes = atomic_load(&log->block_bytes);
    /* The newest block may have been refused, so it only decides how much ballast there is in all. */
    uint64_t grown_bytes = block_bytes + atomic_load(&log->room.growth_bytes);
    uint64_t topics = atomic_load(&log->names.topic_count);
    uint64_t groups = max_u64(atomic_load(&log_groups(log)->count), 1);
    bool is_copied = log->room.ballast.io->copies_on_write;
    bool is_small = grown_bytes < ROOM_SMALL_LOG_BYTES && topics * groups <= FEW_CURSORS;
    uint64_t ids_bytes = ids_share(log);
    if (is_small && !expects_jobs(log) && !is_copied && ids_bytes == 0)
        return shares;

    /* The total rises before the log grows, so that a larger first share never comes out of the second. */
    uint64_t fixed = REMOVAL_BYTES + CONSUMER_BYTES;
    if (grown_bytes < MODEST_LOG_BYTES && !expects_jobs(log))
        fixed = MODEST_REMOVAL_BYTES + MODEST_CONSUMER_BYTES;
    uint64_t removal = block_bytes < MODEST_LOG_BYTES ? MODEST_REMOVAL_BYTES : REMOVAL_BYTES;
    uint64_t slot_bytes = topics * groups * CURSOR_SLOT_BYTES * 2;
    uint64_t consumer = fixed - removal + min_u64(slot_bytes, SLOTS_BYTES_MAX);
    removal += (topics + groups - 1) * REMOVAL_BYTES_EACH_NAME;
    if (is_copied) {
        removal += COPYING_BYTES + removal + consumer;
        consumer += min_u64(slot_bytes * COPYING_SLOTS_FACTOR, SLOTS_BYTES_MAX) + COPYING_BYTES / 2;
    }
    if (expects_jobs(log))
        consumer += jobs_share(log, block_bytes);
    shares.bytes[BALLAST_FOR_REMOVAL] = coarse(removal);
    shares.bytes[BALLAST_FOR_CONSUMER] = coarse(consumer);
    /* A more urgent use may have to create a file, and can draw on this share. */
    shares.bytes[BALLAST_FOR_PACK] = coarse(pack_share(log)) + log->room.ballast.io->name_bytes;
    /* In the first share, a lack of this much space would leave nothing for consumers. */
    shares.bytes[BALLAST_FOR_PACK] += ids_bytes;
    if (packer_is_on(&log->packer) && block_bytes > MODEST_LOG_BYTES)
        shares.bytes[BALLAST_FOR_PACK] += RESULTS_PACK_BYTES;
    shares.bytes[BALLAST_FOR_NAME] = NEW_NAMES_BYTES;
    shares.bytes[BALLAST_FOR_RESULTS] = coarse(results_share(log, block_bytes));
    return shares;
}

/*
 * A replica's caller makes room and repeats any change. But it does not know when a pack or the control socket needs
 * space, and a repeated overwrite would use its space without ending the copying on write.
 */
static struct ballast_shares shares_of_replica(struct walrus_log *log)
{
    struct ballast_shares shares = {0};
    shares.bytes[BALLAST_FOR_PACK] =
        coarse(pack_share(log)) + REPLICA_NAMES * (uint64_t)log->room.ballast.io->name_bytes;
    if (log->room.ballast.io->copies_on_write)
        shares.bytes[BALLAST_FOR_REMOVAL] = all_shares(log).bytes[BALLAST_FOR_REMOVAL];
    return shares;
}

static struct ballast_shares shares_of(void *context)
{
    struct walrus_log *log = context;
    if (!atomic_load(&log->room.is_settled))
        return (struct ballast_shares){0};
    return log->is_replica ? shares_of_replica(log) : all_shares(log);
}

/*
 * Consumers and trims overwrite these files. The most needed come first. The journal and the file of positions are
 * empty or gone after an open, and a log can do without them.
 */
static const char *const overwritten[] = {CURSOR_FILE_NAME, CATALOG_NAME, QUEUE_FILE_NAME, NOTES_NAME, MARK_NAME, NULL};

void room_init(struct walrus_log *log, struct io *directory)
{
    const struct ballast_owner owner = {shares_of, log, log->options.free_bytes_min, overwritten};
    ballast_init(&log->room.ballast, directory, &owner);
    log->io->ballast = directory->ballast = &log->room.ballast;
    pthread_mutex_init(&log->room.cursors_lock, NULL);
    pthread_mutex_init(&log->room.packing_lock, NULL);
}

void room_fini(struct walrus_log *log)
{
    pthread_mutex_destroy(&log->room.cursors_lock);
    pthread_mutex_destroy(&log->room.packing_lock);
    ballast_fini(&log->room.ballast);
}

void room_settle(struct walrus_log *log)
{
    for (size_t i = 0; log->io->ops->own_space && overwritten[i]; i++)
        log->io->ops->own_space(log->io, overwritten[i]);
    atomic_store(&log->room.is_settled, true);
    const bool has_jobs = groups_have_jobs(log_groups(log));
    atomic_store(&log->room.tails_are_due, has_jobs);
    if (has_jobs || catalog_has(&log->catalog, FORMAT_METADATA))
        queue_file_keep_room(&log_groups(log)->queue);
    ballast_fill(&log->room.ballast);
}

void room_before_growth(struct walrus_log *log, uint64_t bytes)
{
    atomic_store(&log->room.growth_bytes, bytes);
    /* Otherwise new blocks would use up the space that segment files have reserved, and leave the ballast short. */
    if (io_lacks_room(ballast_fill(&log->room.ballast)) && atomic_load(&log->segments.reserved_bytes) > 0) {
        segment_set_unreserve(&log->segments);
        ballast_fill(&log->room.ballast);
    }
}

/* Records from Kafka have metadata even without a key or a due time. */
static bool has_no_jobs(struct walrus_log *log)
{
    if (groups_have_jobs(log_groups(log)))
        return false;
    if (!catalog_has(&log->catalog, FORMAT_METADATA))
        return true;
    return atomic_load(&log->block_bytes) < ROOM_SMALL_LOG_BYTES && packed_log_has_only_plain_entries(log);
}

void room_close(struct walrus_log *log)
{
    if (expects_jobs(log) && has_no_jobs(log))
        queue_file_drop_room(&log_groups(log)->queue);
    log_fit_ballast(log);
    ballast_stamp(&log->room.ballast);
}

/* ---- making room ---- */

static bool packer_holds_removed_block(struct log_room *room)
{
    pthread_mutex_lock(&room->packing_lock);
    const struct walrus_topic *topic = room->packing_topic;
    bool is_removed = topic && (atomic_load(&topic->deleted) || topic->first.sequence >= room->packing_end_sequence);
    pthread_mutex_unlock(&room->packing_lock);
    return is_removed;
}

/* Cuts the packer's round short, and waits until it has given up its blocks. */
static void interrupt_packer(struct packer *packer)
{
    atomic_fetch_add(&packer->stops, 1);
    pthread_mutex_lock(&packer->round_lock);
    pthread_mutex_unlock(&packer->round_lock);
    atomic_fetch_sub(&packer->stops, 1);
}

static bool is_storing_cursors(struct log_room *room)
{
    if (pthread_mutex_trylock(&room->cursors_lock) != 0)
        return true;
    pthread_mutex_unlock(&room->cursors_lock);
    return false;
}

/* Returns whether other threads are going to free something. */
static bool ask_janitor(struct walrus_log *log, const struct room_wanted *wanted, bool over_quota)
{
    if (!over_quota && unique_may_spare_ballast(log)) { /* that may be enough, so undo keeps its entries for now */
        janitor_ask_for_room(&log->janitor, 0);
        return true;
    }
    bool has_kept = !over_quota && (atomic_load(&log->lingering_bytes) > 0 || log_undo_bytes(log) > 0 ||
                                    atomic_load(&log->room.tails_are_due));
    if (has_kept || atomic_load(&log->room.cursors_lag)) {
        janitor_ask_for_room(&log->janitor, has_kept ? max_u64(wanted->bytes, BLOCK_ALIGNMENT) : 0);
        return true;
    }
    if (is_storing_cursors(&log->room) || janitor_is_freeing(&log->janitor))
        return true;
    return !over_quota && (packer_holds_removed_block(&log->room) || budget_may_give_way(log));
}

static void free_what_is_due(struct walrus_log *log, const struct room_wanted *wanted, bool over_quota)
{
    struct janitor_errand errand = {.ends_lingering = !over_quota, .releases = wanted->releases};
    if (!over_quota && wanted->tries > 0)
        errand.undo_bytes = max_u64(wanted->bytes, BLOCK_ALIGNMENT);
    cursors_store_progress(log);
    janitor_free_now(&log->janitor, &errand);
    if (!over_quota && packer_holds_removed_block(&log->room)) {
        interrupt_packer(&log->packer);
        janitor_clear(&log->janitor);
    }
}

/* Another thread may have freed space since the call failed, so the gains count whoever has made them. */
static bool is_worth_a_try(struct walrus_log *log, struct room_wanted *wanted)
{
    uint64_t gains = atomic_load(&log->room.gains);
    uint64_t releases = atomic_load(&log->undo.releases);
    bool has_gained = gains != wanted->gains && wanted->tries < TRIES_MAX;
    bool has_released = releases != wanted->releases;
    /* Only the second round frees what undo and the budgets keep, and the last blocks of queues. */
    bool keeps_more = log_undo_is_on(log) || atomic_load(&log->room.tails_are_due) || budget_may_give_way(log);
    bool may_release = keeps_more && wanted->tries < 2 && !(wanted->flags & WALRUS_NONBLOCK);
    wanted->tries++;
    wanted->gains = gains;
    wanted->releases = releases;
    return has_gained || has_released || may_release;
}

bool room_make(struct walrus_log *log, struct room_wanted *wanted, enum walrus_code *code, struct walrus_error *error)
{
    bool over_quota = log_is_quota_error(error);
    /* After a failed sync a second try would only hide the first error. */
    if (log->is_replica || log->read_only_errno != 0 || atomic_load(&log->syncs.any_failed))
        return false;
    if (!(wanted->flags & WALRUS_NONBLOCK)) {
        free_what_is_due(log, wanted, over_quota);
    } else if (ask_janitor(log, wanted, over_quota)) {
        *code = error_set(error, WALRUS_E_WOULD_BLOCK, 0, "there is no room until other entries have been freed");
        return false;
    }
    return is_worth_a_try(log, wanted);
}

/* ---- refusals ---- */

static uint64_t usable_bytes(struct walrus_log *log)
{
    uint64_t free_bytes = 0;
    (void)log->io->ops->free_bytes(log->io, &free_bytes);
    return free_bytes - min_u64(free_bytes, log->options.free_bytes_min);
}

void room_note_refusal(struct walrus_log *log)
{
    atomic_store(&log->room.refused_free_bytes, usable_bytes(log));
    atomic_store(&log->room.refused_ns, max_u64(clock_monotonic_ns(), 1));
}

/* Writers may have given up, so the answer must not wait for their next append. */
bool room_is_lacking(struct walrus_log *log)
{
    constexpr uint64_t RELIEF_BYTES = 256 * KIB;
    constexpr uint64_t DOUBT_NS = UINT64_C(60) * 1'000'000'000;
    uint64_t refused_ns = atomic_load(&log->room.refused_ns);
    if (refused_ns == 0)
        return false;
    const uint64_t usable = usable_bytes(log);
    const bool has_gained = usable >= atomic_load(&log->room.refused_free_bytes) + RELIEF_BYTES;
    /* The append was very large, or met a quota that the free space does not show. */
    const bool is_outdated = usable >= log->options.block_bytes_max && clock_monotonic_ns() - refused_ns > DOUBT_NS;
    return !((has_gained || is_outdated) && atomic_compare_exchange_strong(&log->room.refused_ns, &refused_ns, 0));
}
