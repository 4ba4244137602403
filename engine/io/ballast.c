#include "io/ballast.h"

#include <stdio.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "io/fd_state.h"
#include "io/own_space.h"

#define PAGE_BYTES UINT64_C(4096)
/* btrfs frees only whole extents, and each allocation is one. */
#define EXTENT_BYTES UINT64_C(32768)
/* At a quota, btrfs wants to see 32 KiB for a truncation, and about 80 KiB for a new file. */
#define SMALL_PART_BYTES (4 * EXTENT_BYTES)
#define RETRY_BYTES SMALL_PART_BYTES  /* less is not worth the retry of a write */
#define MAIN_PART BALLAST_SMALL_PARTS /* it comes last, and has all that the small parts do not hold */
#define NAME_BYTES 24
/* A file system needs some blocks beyond those of the data. The margin doubles with each try, up to this often. */
#define MARGIN_DOUBLINGS_MAX 6U
#define STEP_DIVISOR 8U
#define STAMP 0xba
#define STAMPS_AT_ONCE 64U
#define DRAW_WAIT_NS UINT64_C(100000000)
#define SECOND_NS UINT64_C(1000000000)

/* An empty block gets its space as any other does, so a thread that draws may come to ballast_fill(). */
static _Thread_local unsigned own_draws;

void ballast_init(struct ballast *ballast, struct io *io, const struct ballast_owner *owner)
{
    pthread_condattr_t attributes;
    *ballast = (struct ballast){.io = io, .owner = *owner};
    pthread_mutex_init(&ballast->lock, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&ballast->drawn, &attributes);
    pthread_condattr_destroy(&attributes);
}

void ballast_fini(struct ballast *ballast)
{
    pthread_cond_destroy(&ballast->drawn);
    pthread_mutex_destroy(&ballast->lock);
}

static uint64_t piece_bytes(const struct ballast *ballast)
{
    return ballast->io->copies_on_write ? EXTENT_BYTES : PAGE_BYTES;
}

/* The sum of the shares of the uses before `end`. */
static uint64_t shares_before(const struct ballast *ballast, enum ballast_use end)
{
    const struct ballast_shares shares = ballast->owner.shares(ballast->owner.context);
    uint64_t bytes = 0;
    for (unsigned use = 0; use < end; use++)
        bytes += shares.bytes[use];
    return round_up(bytes, piece_bytes(ballast));
}

static uint64_t free_bytes_of(struct io *io)
{
    uint64_t bytes = 0;
    return io->ops->free_bytes(io, &bytes) == 0 ? bytes : UINT64_MAX / 2;
}

/* ---- the parts. Each is open only during a call, so that its removal does not count as a lost file ---- */

static unsigned first_part(const struct ballast *ballast)
{
    return ballast->io->copies_on_write ? 0 : MAIN_PART;
}

static const char *name_of(unsigned part, char name[NAME_BYTES])
{
    if (part == MAIN_PART)
        return BALLAST_NAME;
    (void)snprintf(name, NAME_BYTES, BALLAST_NAME "-%u", part);
    return name;
}

static void note_size_locked(struct ballast *ballast, unsigned part, uint64_t size)
{
    ballast->held_bytes = ballast->held_bytes - ballast->part_bytes[part] + size;
    ballast->part_bytes[part] = size;
}

static int open_locked(struct ballast *ballast, unsigned part, bool creates, struct io_file **file)
{
    struct io *io = ballast->io;
    char name[NAME_BYTES];
    uint64_t size = 0;
    int rc = io->ops->open(io, name_of(part, name), 0, file);
    if (rc == -ENOENT) {
        note_size_locked(ballast, part, 0);
        if (creates)
            rc = io->ops->open(io, name_of(part, name), IO_CREATE, file);
    }
    if (rc != 0)
        return rc;
    rc = (*file)->ops->size(*file, &size);
    if (rc == 0)
        note_size_locked(ballast, part, size);
    else
        (*file)->ops->close(*file);
    return rc;
}

/* NULL if the part is known to be empty, or cannot be opened. */
static struct io_file *open_held_locked(struct ballast *ballast, unsigned part)
{
    struct io_file *file = NULL;
    return ballast->part_bytes[part] > 0 && open_locked(ballast, part, false, &file) == 0 ? file : NULL;
}

/* Anybody may have shortened or removed a part. */
static void measure_locked(struct ballast *ballast)
{
    for (unsigned part = first_part(ballast); part <= MAIN_PART; part++) {
        struct io_file *file = open_held_locked(ballast, part);
        if (file)
            file->ops->close(file);
    }
}

/* Only the files of a real directory are copied on write. */
static int fd_of(struct io_file *file)
{
    return ((struct io_fd_file *)file)->fd;
}

static int truncate_locked(struct ballast *ballast, unsigned part, struct io_file *file, uint64_t size)
{
    int rc = file->ops->truncate(file, size);
    if (rc == 0)
        note_size_locked(ballast, part, size);
    return rc;
}

/* Shortens the last parts until all together hold `size`. */
static int shorten_locked(struct ballast *ballast, uint64_t size)
{
    int rc = 0;
    for (unsigned part = MAIN_PART + 1; rc == 0 && ballast->held_bytes > size && part-- > 0;) {
        struct io_file *file = open_held_locked(ballast, part);
        if (!file)
            continue;
        uint64_t others_bytes = ballast->held_bytes - ballast->part_bytes[part];
        if (ballast->held_bytes > size)
            rc = truncate_locked(ballast, part, file, size - min_u64(size, others_bytes));
        file->ops->close(file);
    }
    return rc;
}

static bool remove_locked(struct ballast *ballast, unsigned part)
{
    char name[NAME_BYTES];
    if (ballast->part_bytes[part] == 0 || ballast->io->ops->unlink(ballast->io, name_of(part, name)) != 0)
        return false;
    note_size_locked(ballast, part, 0);
    return true;
}

/* A small part usually makes room to shorten the main one. Half of them outlast it, so that it is never the last. */
static void remove_one_locked(struct ballast *ballast)
{
    for (unsigned left = BALLAST_SMALL_PARTS; left > 0; left--) {
        if (left == BALLAST_SMALL_PARTS / 2 && remove_locked(ballast, MAIN_PART))
            return;
        if (remove_locked(ballast, left - 1))
            return;
    }
}

/* Takes ever smaller steps once the disk refuses one. A failed step may have taken some space, which is given back. */
static int allocate_locked(struct ballast *ballast, unsigned part, struct io_file *file, uint64_t size)
{
    uint64_t piece = piece_bytes(ballast);
    uint64_t step = ballast->io->copies_on_write ? piece : size;
    uint64_t held = ballast->part_bytes[part];
    if (ballast->io->copies_on_write && held == 0)
        own_space_sign(fd_of(file));
    while (held < size) {
        step = min_u64(step, size - held);
        int rc = file->ops->allocate(file, held, step);
        if (rc == 0) {
            held += step;
            note_size_locked(ballast, part, held);
            ballast->is_durable = false;
            continue;
        }
        (void)file->ops->truncate(file, held);
        if (!io_lacks_room(rc) || step <= piece)
            return rc;
        step = round_up(step / STEP_DIVISOR, piece);
    }
    return 0;
}

/* The largest size that leaves the owner's spare bytes free. */
static uint64_t size_allowed_locked(struct ballast *ballast)
{
    if (ballast->owner.spare_bytes == 0)
        return UINT64_MAX;
    uint64_t free_bytes = free_bytes_of(ballast->io);
    uint64_t usable = free_bytes - min_u64(free_bytes, ballast->owner.spare_bytes);
    return ballast->held_bytes + usable - usable % piece_bytes(ballast);
}

/* Returns the result for the last part that was tried. */
static int lengthen_locked(struct ballast *ballast, uint64_t size)
{
    int rc = 0;
    for (unsigned part = first_part(ballast); part <= MAIN_PART && !io_lacks_room(rc); part++) {
        const uint64_t bytes_max = part == MAIN_PART ? UINT64_MAX : SMALL_PART_BYTES;
        struct io_file *file = NULL;
        if (ballast->held_bytes >= size || ballast->part_bytes[part] >= bytes_max)
            continue;
        rc = open_locked(ballast, part, true, &file);
        if (rc != 0)
            continue;
        uint64_t others_bytes = ballast->held_bytes - ballast->part_bytes[part];
        rc = allocate_locked(ballast, part, file, min_u64(size - others_bytes, bytes_max));
        file->ops->close(file);
    }
    return rc;
}

/* Stamps are written in order, so the stamped pages are the first ones. */
static uint64_t stamped_bytes(struct io_file *file, uint64_t size)
{
    uint64_t low = 0;
    uint64_t high = size / PAGE_BYTES;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        uint8_t first = 0;
        if (io_read_padded(file, &first, 1, middle * PAGE_BYTES) == 0 && first == STAMP)
            low = middle + 1;
        else
            high = middle;
    }
    return low * PAGE_BYTES;
}

/* A copy or a crash can leave the file's size without its space. */
static bool holds_its_size(struct io_file *file, uint64_t size)
{
    if (file->ops->has_own_space)
        return file->ops->has_own_space(file);
    return file->ops->allocate(file, 0, size) == 0;
}

/* Keeps all of the file, or what a sparse copy has kept, or nothing. */
static void drop_false_space_locked(struct ballast *ballast, unsigned part, struct io_file *file)
{
    uint64_t size = ballast->part_bytes[part];
    if (size == 0 || holds_its_size(file, size))
        return;
    size = stamped_bytes(file, size);
    if (truncate_locked(ballast, part, file, size) == 0 && size > 0 && !holds_its_size(file, size))
        (void)truncate_locked(ballast, part, file, 0);
}

/* A copy of the file may be one extent, so that shortening it would free nothing. */
static void renew_copy_locked(struct ballast *ballast, unsigned part, struct io_file *file)
{
    const uint64_t total = ballast->held_bytes;
    if (ballast->part_bytes[part] == 0 || own_space_is_signed(fd_of(file)) ||
        truncate_locked(ballast, part, file, 0) != 0)
        return;
    if (part == MAIN_PART) /* a copy from another file system has no small parts yet */
        lengthen_locked(ballast, total);
    if (ballast->held_bytes < total)
        (void)allocate_locked(ballast, part, file, ballast->part_bytes[part] + total - ballast->held_bytes);
}

void ballast_adopt(struct ballast *ballast)
{
    pthread_mutex_lock(&ballast->lock);
    ballast->is_adopted = ballast->is_durable = true;
    for (unsigned part = first_part(ballast); part <= MAIN_PART; part++) {
        struct io_file *file = NULL;
        if (open_locked(ballast, part, false, &file) != 0)
            continue;
        drop_false_space_locked(ballast, part, file);
        if (ballast->io->copies_on_write)
            renew_copy_locked(ballast, part, file);
        file->ops->close(file);
    }
    pthread_mutex_unlock(&ballast->lock);
}

/* ---- keeping it ---- */

/* The caller is about to take space, which must not be what a draw has just released. */
static void await_draws_locked(struct ballast *ballast)
{
    uint64_t end_ns = clock_monotonic_ns() + DRAW_WAIT_NS;
    const struct timespec end = {.tv_sec = (time_t)(end_ns / SECOND_NS), .tv_nsec = (long)(end_ns % SECOND_NS)};
    while (ballast->draws > 0 && pthread_cond_timedwait(&ballast->drawn, &ballast->lock, &end) == 0)
        continue;
}

int ballast_fill(struct ballast *ballast)
{
    if (!ballast || own_draws > 0)
        return 0;
    uint64_t wanted = shares_before(ballast, BALLAST_USES);
    if (ballast->held_bytes >= wanted && ballast->draws == 0)
        return 0;
    int rc = 0;
    pthread_mutex_lock(&ballast->lock);
    await_draws_locked(ballast);
    if (ballast->is_adopted && ballast->draws == 0)
        rc = lengthen_locked(ballast, min_u64(wanted, size_allowed_locked(ballast)));
    if (rc == 0 && ballast->is_adopted && ballast->held_bytes < wanted)
        rc = -ENOSPC;
    pthread_mutex_unlock(&ballast->lock);
    return rc;
}

void ballast_fit(struct ballast *ballast)
{
    if (!ballast)
        return;
    uint64_t wanted = shares_before(ballast, BALLAST_USES);
    pthread_mutex_lock(&ballast->lock);
    if (wanted > 0) {
        measure_locked(ballast);
        (void)shorten_locked(ballast, wanted);
    } else {
        for (unsigned part = first_part(ballast); part <= MAIN_PART; part++)
            (void)remove_locked(ballast, part);
    }
    pthread_mutex_unlock(&ballast->lock);
    ballast_fill(ballast);
}

/* As a draw does, it may use the spare bytes. */
bool ballast_finds_space(struct ballast *ballast, uint64_t held_bytes)
{
    if (!ballast)
        return true;
    const uint64_t wanted = shares_before(ballast, BALLAST_USES);
    const uint64_t useless = max_u64(min_u64(held_bytes, wanted), shares_before(ballast, BALLAST_FOR_CONSUMER));
    bool has_space = false;
    pthread_mutex_lock(&ballast->lock);
    await_draws_locked(ballast);
    if (ballast->is_adopted && ballast->draws == 0) {
        lengthen_locked(ballast, useless + RETRY_BYTES);
        has_space = ballast->held_bytes >= useless + RETRY_BYTES;
        (void)shorten_locked(ballast, wanted);
    }
    pthread_mutex_unlock(&ballast->lock);
    return has_space;
}

static void stamp(struct io_file *file, uint64_t from, uint64_t end)
{
    static const uint8_t page[PAGE_BYTES] = {STAMP};
    struct iovec pages[STAMPS_AT_ONCE];
    for (int rc = 0; rc == 0 && from + PAGE_BYTES <= end;) {
        int count = (int)min_u64(STAMPS_AT_ONCE, (end - from) / PAGE_BYTES);
        for (int i = 0; i < count; i++)
            pages[i] = (struct iovec){.iov_base = (void *)(uintptr_t)page, .iov_len = PAGE_BYTES};
        rc = io_full_write(file, pages, count, from);
        from += (uint64_t)count * PAGE_BYTES;
    }
}

/* Only real directories are copied, and only they can tell holes from space. */
void ballast_stamp(struct ballast *ballast)
{
    uint64_t wanted = shares_before(ballast, BALLAST_FOR_PACK);
    pthread_mutex_lock(&ballast->lock);
    for (unsigned part = first_part(ballast); ballast->io->ops->has_own_space && part <= MAIN_PART; part++) {
        struct io_file *file = open_held_locked(ballast, part);
        if (!file)
            continue;
        uint64_t end = min_u64(wanted, ballast->part_bytes[part]);
        wanted -= end;
        stamp(file, stamped_bytes(file, end), end);
        file->ops->close(file);
    }
    pthread_mutex_unlock(&ballast->lock);
}

/* Appends take the lock, so it is not held over the syncs. */
int ballast_sync(struct ballast *ballast)
{
    if (!ballast)
        return 0;
    pthread_mutex_lock(&ballast->lock);
    const bool is_due = ballast->is_adopted && !ballast->is_durable && ballast->held_bytes > 0;
    ballast->is_durable = true;
    pthread_mutex_unlock(&ballast->lock);
    if (!is_due)
        return 0;
    int rc = 0;
    for (unsigned part = first_part(ballast); rc == 0 && part <= MAIN_PART; part++) {
        pthread_mutex_lock(&ballast->lock);
        struct io_file *file = open_held_locked(ballast, part);
        pthread_mutex_unlock(&ballast->lock);
        if (!file)
            continue;
        rc = file->ops->sync(file);
        file->ops->close(file);
    }
    return rc == 0 ? ballast->io->ops->sync_directory(ballast->io) : rc;
}

/* ---- drawing on it ---- */

uint64_t ballast_offers(struct ballast *ballast, enum ballast_use use)
{
    uint64_t held = ballast ? ballast->held_bytes : 0;
    return held > 0 ? held - min_u64(held, shares_before(ballast, use)) : 0;
}

static bool release_locked(struct ballast *ballast, const struct ballast_draw *draw)
{
    measure_locked(ballast);
    uint64_t offered = ballast_offers(ballast, draw->use);
    if (offered == 0)
        return false;
    uint64_t free_bytes = free_bytes_of(ballast->io);
    /* Space that cannot help would only go to whatever has filled the disk. */
    if (offered + free_bytes < draw->bytes)
        return false;
    /* The free space says nothing of a quota, so the first try gets all that the write needs. */
    uint64_t bytes = max_u64(draw->bytes, 1);
    if (draw->tries > 0)
        bytes += (PAGE_BYTES << min_u64(draw->tries, MARGIN_DOUBLINGS_MAX)) - min_u64(bytes, free_bytes);
    bytes = min_u64(round_up(bytes, piece_bytes(ballast)), offered);
    const uint64_t held = ballast->held_bytes;
    if (io_lacks_room(shorten_locked(ballast, held - bytes)) && ballast->held_bytes == held)
        remove_one_locked(ballast);
    return ballast->held_bytes < held;
}

/*
 * Takes back what the write has left, even of the spare bytes: whatever has filled the disk would not leave them. But
 * results are appends, which must not use up the spare bytes.
 */
static void end_draw(struct ballast_draw *draw)
{
    struct ballast *ballast = draw->ballast;
    draw->tries = 0;
    own_draws--;
    pthread_mutex_lock(&ballast->lock);
    if (--ballast->draws == 0) {
        const uint64_t most = draw->use == BALLAST_FOR_RESULTS ? size_allowed_locked(ballast) : UINT64_MAX;
        lengthen_locked(ballast, min_u64(shares_before(ballast, BALLAST_USES), most));
        pthread_cond_broadcast(&ballast->drawn);
    }
    pthread_mutex_unlock(&ballast->lock);
}

bool ballast_retry(struct ballast_draw *draw, bool lacks_room)
{
    struct ballast *ballast = draw->ballast;
    bool has_released = false;
    if (!ballast)
        return false;
    if (lacks_room) {
        pthread_mutex_lock(&ballast->lock);
        has_released = release_locked(ballast, draw);
        if (has_released && draw->tries++ == 0) {
            ballast->draws++;
            own_draws++;
        }
        pthread_mutex_unlock(&ballast->lock);
    }
    if (!has_released && draw->tries > 0)
        end_draw(draw);
    return has_released;
}
