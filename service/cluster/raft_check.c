#include "service/cluster/raft_check.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <isa-l/crc.h>

#include "service/cluster/raft_files.h"

#define DISK_FORMAT 1
#define SECTOR_BYTES 512U
#define ENTRY_HEADER_BYTES 16U
#define BATCH_HEAD_BYTES 16U /* two checksums and the number of entries */
#define METADATA_BYTES 32U
#define SNAPSHOT_HEAD_BYTES 32U
#define TERM_LEAP (UINT64_C(1) << 20) /* no node gets this far beyond its witness */

struct check {
    const char *path;
    int fd;
    bool repairs;
    int status; /* the first errno of a repair */
    struct raft_listing listing;
    struct buffer file;
    uint64_t snapshot_index;
    uint64_t last_term;
    struct raft_verdict *verdict;
};

/* The sound beginning of a segment. */
struct prefix {
    size_t bytes;
    uint64_t entries;
    uint64_t last_term;
};

static uint32_t sum_of(const uint8_t *bytes, size_t size)
{
    return ~crc32_ieee(~0U, bytes, size);
}

__attribute__((format(printf, 2, 3))) static void note(char finding[RAFT_FINDING_MAX], const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (finding[0] == '\0')
        (void)vsnprintf(finding, RAFT_FINDING_MAX, format, arguments);
    va_end(arguments);
}

/* A read error shortens the file. False if it cannot be opened. */
static bool load(struct check *check, const char *name)
{
    struct stat status;
    buffer_clear(&check->file);
    int fd = openat(check->fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    uint8_t *to = fd >= 0 && fstat(fd, &status) == 0 ? buffer_reserve(&check->file, (size_t)status.st_size) : NULL;
    if (to == NULL && errno != ENOENT && check->status == 0)
        check->status = errno;
    for (ssize_t got = 1; to != NULL && got > 0 && check->file.length < (size_t)status.st_size;) {
        got = read(fd, to + check->file.length, (size_t)status.st_size - check->file.length);
        check->file.length += got > 0 ? (size_t)got : 0;
    }
    if (fd >= 0) {
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        close(fd);
    }
    return to != NULL;
}

/* A file that could not be read is no reason to change anything. */
static bool may_change(const struct check *check)
{
    return check->repairs && check->status == 0;
}

static void drop(struct check *check, const char *name)
{
    if (may_change(check) && unlinkat(check->fd, name, 0) != 0 && errno != ENOENT)
        check->status = errno;
}

static void shorten(struct check *check, const char *name, size_t bytes, const char *new_name)
{
    if (!may_change(check))
        return;
    int fd = openat(check->fd, name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || ftruncate(fd, (off_t)bytes) != 0 || fsync(fd) != 0 ||
        renameat(check->fd, name, check->fd, new_name) != 0)
        check->status = errno;
    if (fd >= 0)
        close(fd);
}

/* ---- batches ---- */

/* The size of the batch at `at` if its header is valid, or else 0. */
static size_t claimed_bytes(const struct buffer *file, size_t at)
{
    size_t left = file->length - at;
    uint64_t count = left >= BATCH_HEAD_BYTES ? wire_load64(file->bytes + at + 8) : 0;
    if (count == 0 || count > (left - BATCH_HEAD_BYTES) / ENTRY_HEADER_BYTES)
        return 0;
    size_t size = BATCH_HEAD_BYTES + count * ENTRY_HEADER_BYTES;
    /* The type of the first entry rules out most other bytes before any checksum. */
    if (wire_load32(file->bytes + at + BATCH_HEAD_BYTES + 8) - 1 > 2 ||
        wire_load32(file->bytes + at) != sum_of(file->bytes + at + 8, size - 8))
        return 0;
    for (uint64_t i = 0; i < count; i++)
        size += wire_load32(file->bytes + at + BATCH_HEAD_BYTES + i * ENTRY_HEADER_BYTES + 12);
    return size;
}

static bool take_batch(const struct buffer *file, struct prefix *prefix)
{
    const uint8_t *batch = file->bytes + prefix->bytes;
    size_t size = claimed_bytes(file, prefix->bytes);
    if (size == 0 || size > file->length - prefix->bytes)
        return false;
    uint64_t count = wire_load64(batch + 8);
    size_t headers = BATCH_HEAD_BYTES + count * ENTRY_HEADER_BYTES;
    if (wire_load32(batch + 4) != sum_of(batch + headers, size - headers))
        return false;
    prefix->bytes += size;
    prefix->entries += count;
    prefix->last_term = wire_load64(batch + headers - ENTRY_HEADER_BYTES);
    return true;
}

static struct prefix sound_prefix(const struct buffer *file)
{
    struct prefix prefix = {.bytes = file->length >= 8 && wire_load64(file->bytes) == DISK_FORMAT ? 8 : 0};
    while (prefix.bytes > 0 && take_batch(file, &prefix)) {
    }
    return prefix;
}

static bool is_zero(const struct buffer *file, size_t from, size_t to)
{
    to = to < file->length ? to : file->length;
    return from >= to ||
           (file->bytes[from] == 0 && memcmp(file->bytes + from, file->bytes + from + 1, to - from - 1) == 0);
}

/* A power cut leaves zeros in whole sectors of the last write, and no sound batch after them. */
static bool is_torn(const struct buffer *file, size_t at)
{
    size_t size = at > 0 ? claimed_bytes(file, at) : 0;
    size_t end = at + (size > 0 ? size : SECTOR_BYTES);
    bool lacks_sector = end > file->length;
    for (size_t from = at, to = 0; from < end && !lacks_sector; from = to) {
        to = from / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES;
        lacks_sector = is_zero(file, from, to);
    }
    for (size_t next = at + 8; lacks_sector && next < file->length; next += 8) {
        if (take_batch(file, &(struct prefix){.bytes = next}))
            return false;
    }
    return lacks_sector;
}

/* ---- snapshots ---- */

/* `name` is that of the ticket. 1: sound, 0: damaged, -1: a crash has left only a part, which libraft ignores. */
static int judge_snapshot(struct check *check, const char *name, const char *meta)
{
    const struct buffer *file = &check->file;
    if (!load(check, name) || file->length == 0)
        return -1;
    bool sound = file->length == 16 && wire_load64(file->bytes) == raft_files_snapshot_index(name) &&
                 wire_load64(file->bytes + 8) == strtoull(strchr(name, '-') + 1, NULL, 10);
    if (!load(check, meta))
        return -1;
    return sound && file->length > SNAPSHOT_HEAD_BYTES && wire_load64(file->bytes) == DISK_FORMAT &&
           wire_load64(file->bytes + 24) == file->length - SNAPSHOT_HEAD_BYTES &&
           wire_load64(file->bytes + 8) == sum_of(file->bytes + 16, file->length - 16);
}

/* Finds the newest sound snapshot. Returns the highest index of a damaged one, or 0. */
static uint64_t check_snapshots(struct check *check, char finding[RAFT_FINDING_MAX])
{
    uint64_t damaged = 0;
    for (int i = 0; i < check->listing.count; i++) {
        const char *name = check->listing.entries[i]->d_name;
        char meta[NAME_MAX + 8];
        uint64_t index = strchr(name, '.') == NULL ? raft_files_snapshot_index(name) : 0;
        (void)snprintf(meta, sizeof meta, "%s.meta", name);
        int sound = index > 0 ? judge_snapshot(check, name, meta) : -1;
        if (sound > 0 && index > check->snapshot_index) {
            check->snapshot_index = index;
            check->last_term = strtoull(strchr(name, '-') + 1, NULL, 10);
        } else if (sound == 0) {
            damaged = index > damaged ? index : damaged;
            note(finding, "'%s' is damaged", name);
            drop(check, name);
            drop(check, meta);
        }
    }
    return damaged;
}

/* ---- segments ---- */

static void drop_closed_until(struct check *check, uint64_t index)
{
    if (may_change(check))
        check->status = raft_files_remove_until(check->path, index);
}

/* Returns false if the log ends in the closed segments, so that the open ones cannot be numbered. */
static bool check_closed(struct check *check)
{
    struct raft_verdict *verdict = check->verdict;
    for (int i = 0; i < check->listing.count; i++) {
        const char *name = check->listing.entries[i]->d_name;
        char shorter[NAME_MAX];
        uint64_t first = 0;
        uint64_t last = 0;
        if (!raft_files_is_closed(name, &first, &last) || !load(check, name))
            continue;
        struct prefix prefix = first <= verdict->last_index + 1 ? sound_prefix(&check->file) : (struct prefix){0};
        bool sound = prefix.entries == last - first + 1 && prefix.bytes == check->file.length;
        bool keeps = prefix.entries > 0 && first + prefix.entries > check->snapshot_index;
        if (keeps && first + prefix.entries > verdict->last_index) {
            verdict->last_index = first + prefix.entries - 1;
            check->last_term = prefix.last_term;
        }
        if (sound)
            continue;
        note(last > verdict->last_index ? verdict->loss : verdict->damage,
             "'%s' is damaged, or a segment before it is missing", name);
        if (last > verdict->last_index && may_change(check))
            check->status = raft_files_remove_from(check->path, last + 1);
        (void)snprintf(shorter, sizeof shorter, "%016" PRIu64 "-%016" PRIu64, first, first + prefix.entries - 1);
        if (keeps)
            shorten(check, name, prefix.bytes, shorter);
        else if (first > check->snapshot_index)
            drop(check, name);
        else
            drop_closed_until(check, last);
        if (last > verdict->last_index)
            return false;
    }
    return true;
}

static bool is_open(const char *name)
{
    return strncmp(name, "open-", 5) == 0;
}

/* With `usable`, keeps the entries up to the first fault. Returns true if that fault is visible damage. */
static bool check_open(struct check *check, bool usable)
{
    struct raft_verdict *verdict = check->verdict;
    bool is_damaged = false;
    for (int i = 0; i < check->listing.count; i++) {
        const char *name = check->listing.entries[i]->d_name;
        if (!is_open(name) || !load(check, name))
            continue;
        struct prefix prefix = sound_prefix(&check->file);
        bool is_clean = is_zero(&check->file, prefix.bytes, SIZE_MAX);
        if (usable && !is_clean && !is_torn(&check->file, prefix.bytes)) {
            note(verdict->loss, "'%s' is damaged at byte %zu", name, prefix.bytes);
            is_damaged = true;
        } else if (!usable && prefix.entries > 0) {
            note(verdict->loss, "entries before '%s' are missing", name);
        }
        if (usable && prefix.entries > 0) {
            verdict->last_index += prefix.entries;
            check->last_term = prefix.last_term;
            shorten(check, name, prefix.bytes, name);
        } else {
            drop(check, name);
        }
        usable &= is_clean;
    }
    return is_damaged;
}

/* ---- the term and the vote ---- */

/* False if the files contradict themselves. `*version` is that of the file that counts. */
static bool read_vote(struct check *check, struct testimony *said, uint64_t *version)
{
    static const char *const names[] = {"metadata1", "metadata2"};
    const struct buffer *file = &check->file;
    bool sound = true;
    for (unsigned i = 0; i < 2; i++) {
        if (!load(check, names[i]) || file->length < METADATA_BYTES)
            continue;
        uint64_t own = wire_load64(file->bytes + 8);
        sound &= file->length == METADATA_BYTES && wire_load64(file->bytes) == DISK_FORMAT && own != 0 &&
                 own % 2 != i && (*version == 0 || own + 1 == *version || own == *version + 1);
        if (own > *version) {
            *version = own;
            *said = (struct testimony){.term = wire_load64(file->bytes + 16), .vote = wire_load64(file->bytes + 24)};
        }
    }
    return sound;
}

static void write_vote(struct check *check, uint64_t term, uint64_t vote)
{
    uint8_t bytes[METADATA_BYTES];
    if (!may_change(check))
        return;
    wire_store64(bytes, DISK_FORMAT);
    wire_store64(bytes + 8, 1);
    wire_store64(bytes + 16, term);
    wire_store64(bytes + 24, vote);
    int fd = openat(check->fd, "metadata1", O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0 || write(fd, bytes, sizeof bytes) != sizeof bytes || fsync(fd) != 0)
        check->status = errno;
    if (fd >= 0)
        close(fd);
    drop(check, "metadata2");
}

static void check_vote(struct check *check, uint64_t node_id, const struct testimony *witness)
{
    struct testimony said = {0};
    uint64_t version = 0;
    uint64_t least = witness->term > check->last_term ? witness->term : check->last_term;
    if (read_vote(check, &said, &version) && said.term >= least && said.term < least + TERM_LEAP &&
        (said.term > witness->term || witness->vote == 0 || said.vote == witness->vote))
        return;
    note(check->verdict->loss, "the stored term or vote is damaged");
    write_vote(check, least, node_id);
}

/* ---- all of it ---- */

static int begin(struct check *check)
{
    check->listing.count = -1;
    check->fd = open(check->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return check->fd < 0 ? errno : raft_files_list(check->path, &check->listing);
}

static void end(struct check *check)
{
    raft_files_free_listing(&check->listing);
    buffer_free(&check->file);
    if (check->fd >= 0)
        close(check->fd);
}

static void check_log(struct check *check, const struct testimony *witness)
{
    struct raft_verdict *verdict = check->verdict;
    (void)check_snapshots(check, verdict->damage);
    verdict->last_index = check->snapshot_index;
    bool usable = check_closed(check);
    const struct check closed = *check;
    uint64_t closed_index = verdict->last_index;
    /* If entries are missing and no damage shows where, those of the open segments may have other numbers. */
    check->repairs = false;
    bool is_explained = check_open(check, usable);
    if (verdict->last_index < witness->last_index) {
        note(verdict->loss, "the Raft log ends at entry %" PRIu64 ", but had reached %" PRIu64, verdict->last_index,
             witness->last_index);
        usable &= is_explained;
    }
    check->repairs = closed.repairs;
    check->last_term = closed.last_term;
    verdict->last_index = closed_index;
    (void)check_open(check, usable);
}

int raft_check(const char *path, uint64_t node_id, const struct testimony *witness, bool repairs,
               struct raft_verdict *verdict)
{
    struct check check = {.path = path, .repairs = repairs, .verdict = verdict};
    *verdict = (struct raft_verdict){0};
    check.status = begin(&check);
    if (check.status == 0) {
        check_log(&check, witness);
        check_vote(&check, node_id, witness);
    }
    if (may_change(&check) && fsync(check.fd) != 0)
        check.status = errno;
    end(&check);
    return check.status;
}

uint64_t raft_check_closed(const char *path, char finding[RAFT_FINDING_MAX])
{
    struct check check = {.path = path};
    char older[RAFT_FINDING_MAX] = "";
    uint64_t previous = 0;
    finding[0] = '\0';
    uint64_t needed = begin(&check) == 0 ? check_snapshots(&check, older) : 0;
    needed = needed > check.snapshot_index ? needed + 1 : 0;
    if (needed > 0)
        note(finding, "%s", older);
    for (int i = 0; i < check.listing.count; i++) {
        const char *name = check.listing.entries[i]->d_name;
        uint64_t first = 0;
        uint64_t last = 0;
        if (!raft_files_is_closed(name, &first, &last) || !load(&check, name))
            continue;
        struct prefix prefix = sound_prefix(&check.file);
        bool sound = prefix.entries == last - first + 1 && prefix.bytes == check.file.length;
        uint64_t through = !sound ? last : previous != 0 && first > previous + 1 ? first - 1 : 0;
        if (through > 0)
            note(finding, "'%s' is damaged, or a segment before it is missing", name);
        needed = through > needed ? through : needed;
        previous = last;
    }
    end(&check);
    return needed;
}

bool raft_check_vote(const char *path, const struct testimony *said)
{
    struct check check = {.path = path};
    struct testimony stored = {0};
    uint64_t version = 0;
    bool sound = begin(&check) != 0 ||
                 (read_vote(&check, &stored, &version) && stored.term == said->term && stored.vote == said->vote);
    end(&check);
    return sound || check.status != 0;
}
