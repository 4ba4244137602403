#include "network/cluster/replica/spares.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utlist.h>

#include "network/cluster/replica/ballast.h"

#define OPEN_SEGMENT_PREFIX "open-"
#define GROWING_NAME ".spare-new"
#define COPY_NAME ".spare-copy"
#define SHORTENED_NAME "tmp-shortened" /* libraft's start removes files with this prefix */
#define SPARE_COUNT 3                  /* libraft has as many open segments */
#define GROWTH_BYTES ((uint64_t)256 << 10)
#define STEP_BYTES 16384

static const uint8_t zeros[STEP_BYTES];
static const char *const spare_names[SPARE_COUNT] = {".spare-1", ".spare-2", ".spare-3"};

struct listed_replica {
    struct replica *replica;
    struct listed_replica *next;
};

static pthread_mutex_t replicas_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct listed_replica *replicas;

__attribute__((weak)) bool spares_reach_libraft(void)
{
    return false;
}

static int open_folder(const struct replica *replica)
{
    return openat(replica->files.shard_fd, "raft", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Without memory the replica has no spares. */
void spares_begin(struct replica *replica)
{
    struct listed_replica *listed = spares_reach_libraft() ? malloc(sizeof *listed) : NULL;
    if (listed == NULL)
        return;
    listed->replica = replica;
    pthread_mutex_lock(&replicas_mutex);
    LL_PREPEND(replicas, listed);
    pthread_mutex_unlock(&replicas_mutex);
}

void spares_end(struct replica *replica)
{
    struct listed_replica *listed = NULL;
    pthread_mutex_lock(&replicas_mutex);
    LL_SEARCH_SCALAR(replicas, listed, replica, replica);
    if (listed != NULL)
        LL_DELETE(replicas, listed);
    pthread_mutex_unlock(&replicas_mutex);
    free(listed);
}

struct replica *spares_find_replica(const char *raft_path)
{
    struct replica *found = NULL;
    pthread_mutex_lock(&replicas_mutex);
    for (struct listed_replica *listed = replicas; listed != NULL && found == NULL; listed = listed->next) {
        if (strcmp(listed->replica->files.raft_path, raft_path) == 0)
            found = listed->replica;
    }
    pthread_mutex_unlock(&replicas_mutex);
    return found;
}

/* ---- keeping ---- */

static bool make_spare_of(int folder_fd, const char *name)
{
    for (size_t i = 0; i < SPARE_COUNT; i++) {
        if (renameat2(folder_fd, name, folder_fd, spare_names[i], RENAME_NOREPLACE) == 0)
            return true;
    }
    return false;
}

/* A copy may have left holes in the file. Another name may belong to a copy of the node, which must not change. */
static bool holds_segment(const struct stat *file, uint64_t bytes)
{
    return S_ISREG(file->st_mode) && file->st_nlink == 1 && (uint64_t)file->st_size == bytes &&
           file->st_blocks * S_BLKSIZE >= file->st_size;
}

static bool is_segment_file(const struct replica *replica, int folder_fd, const char *name)
{
    struct stat file;
    return fstatat(folder_fd, name, &file, AT_SYMLINK_NOFOLLOW) == 0 &&
           holds_segment(&file, replica->space.segment_bytes);
}

static bool is_open_segment(const char *name)
{
    return strncmp(name, OPEN_SEGMENT_PREFIX, strlen(OPEN_SEGMENT_PREFIX)) == 0;
}

/* Returns the folder if the file is an open segment whose space could be lost. Otherwise it returns -1. */
static int open_folder_to_keep(struct replica *replica, const char *name)
{
    if (!is_open_segment(name))
        return -1;
    (void)space_measure(replica);
    int folder_fd = space_lacks_segment(replica) ? open_folder(replica) : -1;
    if (folder_fd < 0 || is_segment_file(replica, folder_fd, name))
        return folder_fd;
    close(folder_fd);
    return -1;
}

bool spares_keep(struct replica *replica, const char *name)
{
    int folder_fd = open_folder_to_keep(replica, name);
    if (folder_fd < 0)
        return false;
    bool is_kept = make_spare_of(folder_fd, name);
    close(folder_fd);
    return is_kept;
}

/* 0 without a file. */
static uint64_t size_of(int folder_fd, const char *name)
{
    struct stat file;
    return fstatat(folder_fd, name, &file, AT_SYMLINK_NOFOLLOW) == 0 ? (uint64_t)file.st_size : 0;
}

/* Takes the space from the ballast as it needs it. Returns `fd`, or -1 after it has closed and removed the file. */
static int grow_from_ballast(struct replica *replica, int folder_fd, const char *name, int fd, uint64_t bytes)
{
    for (uint64_t size = size_of(folder_fd, name); fd >= 0 && size < bytes;) {
        uint64_t more = MIN(GROWTH_BYTES, bytes - size);
        if (fallocate(fd, 0, (off_t)size, (off_t)more) == 0) {
            size += more;
        } else if (!space_is_lacking(errno) || !space_release_bytes(replica, more)) {
            close(fd);
            (void)unlinkat(folder_fd, name, 0);
            return -1;
        }
    }
    return fd;
}

/* Creates a file with `bytes` of space. Returns -1 on failure. */
static int create_from_ballast(struct replica *replica, int folder_fd, const char *name, uint64_t bytes)
{
    struct space_draw draw = {.replica = replica};
    int fd;
    do
        fd = openat(folder_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    while (space_retry(&draw, fd < 0 && space_is_lacking(errno)));
    return grow_from_ballast(replica, folder_fd, name, fd, bytes);
}

static bool copy_bytes(int from_fd, int to_fd, uint64_t count)
{
    uint8_t bytes[STEP_BYTES];
    for (uint64_t at = 0; at < count; at += sizeof bytes) {
        size_t size = MIN(sizeof bytes, count - at);
        if (pread(from_fd, bytes, size, (off_t)at) != (ssize_t)size ||
            pwrite(to_fd, bytes, size, (off_t)at) != (ssize_t)size)
            return false;
    }
    return true;
}

/*
 * The copy has a hole after its used bytes, so the name always has a durable file with the same entries. The old file
 * may be erased only once a power cut cannot give it that name back.
 */
static bool exchange_with_copy(struct replica *replica, int folder_fd, const char *name, uint64_t used_bytes)
{
    int from_fd = openat(folder_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (from_fd < 0)
        return false;
    int to_fd = create_from_ballast(replica, folder_fd, COPY_NAME, used_bytes);
    bool is_exchanged = to_fd >= 0 && copy_bytes(from_fd, to_fd, used_bytes) &&
                        ftruncate(to_fd, (off_t)replica->space.segment_bytes) == 0 && fsync(to_fd) == 0 &&
                        renameat2(folder_fd, COPY_NAME, folder_fd, name, RENAME_EXCHANGE) == 0 && fsync(folder_fd) == 0;
    if (to_fd >= 0)
        close(to_fd);
    close(from_fd);
    return is_exchanged;
}

/* The copy of a well-filled segment would cost the ballast about as much as a new segment. */
static bool is_rest_worth_keeping(const struct replica *replica, uint64_t used_bytes)
{
    return used_bytes <= replica->space.segment_bytes / 2;
}

void spares_keep_rest(struct replica *replica, const char *name, uint64_t used_bytes)
{
    int folder_fd = is_rest_worth_keeping(replica, used_bytes) ? open_folder_to_keep(replica, name) : -1;
    if (folder_fd < 0)
        return;
    if (!exchange_with_copy(replica, folder_fd, name, used_bytes) || !make_spare_of(folder_fd, COPY_NAME))
        (void)unlinkat(folder_fd, COPY_NAME, 0);
    close(folder_fd);
}

/* Where the bytes of the file end that are not zero, in whole steps. UINT64_MAX if it cannot be read. */
static uint64_t find_used_bytes(int folder_fd, const char *name, uint64_t size)
{
    uint8_t bytes[STEP_BYTES];
    int fd = openat(folder_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return UINT64_MAX;
    for (; size > 0; size -= sizeof bytes) {
        if (pread(fd, bytes, sizeof bytes, (off_t)(size - sizeof bytes)) != sizeof bytes)
            size = UINT64_MAX;
        if (size == UINT64_MAX || memcmp(bytes, zeros, sizeof bytes) != 0)
            break;
    }
    close(fd);
    return size;
}

static int names_open_segment(const struct dirent *entry)
{
    return is_open_segment(entry->d_name);
}

/* Visits the open segments that have all their space, and returns true if any visit did. */
static bool visit_open_segments(struct replica *replica, int folder_fd,
                                bool (*visit)(struct replica *replica, int folder_fd, const char *name))
{
    struct dirent **entries = NULL;
    bool is_any = false;
    int count = scandirat(folder_fd, ".", &entries, names_open_segment, versionsort);
    for (int i = 0; i < count; i++) {
        if (is_segment_file(replica, folder_fd, entries[i]->d_name) && visit(replica, folder_fd, entries[i]->d_name))
            is_any = true;
        free(entries[i]);
    }
    free((void *)entries);
    return is_any;
}

static bool keep_open_segment(struct replica *replica, int folder_fd, const char *name)
{
    uint64_t used_bytes = find_used_bytes(folder_fd, name, replica->space.segment_bytes);
    if (used_bytes == 0)
        return spares_keep(replica, name);
    spares_keep_rest(replica, name, used_bytes);
    return false;
}

void spares_prepare_start(struct replica *replica)
{
    int folder_fd = open_folder(replica);
    if (folder_fd < 0)
        return;
    (void)unlinkat(folder_fd, GROWING_NAME, 0);
    (void)unlinkat(folder_fd, COPY_NAME, 0);
    spares_drop_copy(replica); /* libraft would leave that space to another program */
    for (size_t i = 0; i < SPARE_COUNT && !spares_reach_libraft(); i++)
        (void)unlinkat(folder_fd, spare_names[i], 0);
    (void)space_measure(replica);
    if (spares_reach_libraft() && space_lacks_segment(replica))
        (void)visit_open_segments(replica, folder_fd, keep_open_segment);
    close(folder_fd);
}

/* A segment begins with its format, which is not 0. */
static bool is_unwritten(struct replica *replica, int folder_fd, const char *name)
{
    (void)replica;
    uint64_t format = 0;
    int fd = openat(folder_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_read = pread(fd, &format, sizeof format, 0) == sizeof format;
    close(fd);
    return is_read && format == 0;
}

/* The spares come first, because libraft may turn one into an open segment meanwhile. */
static bool has_next_segment(struct replica *replica, int folder_fd)
{
    for (size_t i = 0; i < SPARE_COUNT; i++) {
        if (is_segment_file(replica, folder_fd, spare_names[i]))
            return true;
    }
    return visit_open_segments(replica, folder_fd, is_unwritten);
}

static bool provide_in(struct replica *replica, int folder_fd)
{
    if (has_next_segment(replica, folder_fd)) /* a write that waits has only met a slow disk */
        return true;
    int fd = create_from_ballast(replica, folder_fd, GROWING_NAME, replica->space.segment_bytes);
    if (fd < 0)
        return false;
    close(fd);
    if (make_spare_of(folder_fd, GROWING_NAME))
        return true;
    (void)unlinkat(folder_fd, GROWING_NAME, 0);
    return false;
}

bool spares_provide(struct replica *replica)
{
    int folder_fd = spares_find_replica(replica->files.raft_path) != NULL ? open_folder(replica) : -1;
    if (folder_fd < 0)
        return false;
    bool is_provided = provide_in(replica, folder_fd);
    close(folder_fd);
    return is_provided;
}

/* ---- the copy for a truncation ---- */

/* The first index of the closed segment FIRST-LAST if it has this entry. Otherwise 0. */
static uint64_t first_index_if_holding(const char *name, uint64_t index)
{
    char *rest = NULL;
    const uint64_t first = strtoull(name, &rest, 10);
    return *rest == '-' && first <= index && index <= strtoull(rest + 1, NULL, 10) ? first : 0;
}

static bool find_cost_in(struct replica *replica, int folder_fd, uint64_t index, struct truncation_cost *cost)
{
    const uint64_t segment_bytes = replica->space.segment_bytes;
    struct dirent **entries = NULL;
    uint64_t open_bytes = 0;
    bool is_closed = false;
    *cost = (struct truncation_cost){.reserved_bytes = size_of(folder_fd, SHORTENED_NAME)};
    int count = scandirat(folder_fd, ".", &entries, NULL, NULL);
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        const uint64_t first = first_index_if_holding(name, index);
        if (first != 0) {
            is_closed = true;
            cost->copy_bytes = index > first ? size_of(folder_fd, name) : 0;
        } else if (is_open_segment(name) && !is_unwritten(replica, folder_fd, name)) {
            const uint64_t used_bytes = find_used_bytes(folder_fd, name, segment_bytes);
            open_bytes = MAX(open_bytes, MIN(used_bytes, size_of(folder_fd, name)));
        }
        free(entries[i]);
    }
    free((void *)entries);
    if (!is_closed)
        cost->copy_bytes = open_bytes;
    if (open_bytes > 0 && is_rest_worth_keeping(replica, open_bytes))
        cost->next_bytes = open_bytes; /* libraft closes that segment first, and spares_keep_rest() copies it */
    else if (!has_next_segment(replica, folder_fd))
        cost->next_bytes = segment_bytes;
    return is_closed || open_bytes > 0;
}

bool spares_find_truncation_cost(struct replica *replica, uint64_t index, struct truncation_cost *cost)
{
    int folder_fd = open_folder(replica);
    if (folder_fd < 0)
        return false;
    bool is_found = find_cost_in(replica, folder_fd, index, cost);
    close(folder_fd);
    return is_found;
}

/* The file keeps the space that has been reserved in it. */
static int open_copy(struct replica *replica, int folder_fd, uint64_t bytes)
{
    int fd = openat(folder_fd, SHORTENED_NAME, O_WRONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    return fd >= 0 ? grow_from_ballast(replica, folder_fd, SHORTENED_NAME, fd, bytes)
                   : create_from_ballast(replica, folder_fd, SHORTENED_NAME, bytes);
}

bool spares_reserve_copy(struct replica *replica, uint64_t bytes)
{
    int folder_fd = open_folder(replica);
    if (folder_fd < 0)
        return false;
    int fd = open_copy(replica, folder_fd, bytes);
    if (fd >= 0)
        close(fd);
    close(folder_fd);
    replica->space.has_reserved_copy = fd >= 0;
    return fd >= 0;
}

void spares_drop_copy(struct replica *replica)
{
    replica->space.has_reserved_copy = false;
    const uint64_t bytes = size_of(replica->files.shard_fd, "raft/" SHORTENED_NAME);
    if (unlinkat(replica->files.shard_fd, "raft/" SHORTENED_NAME, 0) == 0)
        (void)node_ballast_take(replica, bytes);
}

/* The ballast takes back what was reserved beyond the copy. */
static bool cut_copy(struct replica *replica, int folder_fd, int fd, uint64_t bytes)
{
    const uint64_t reserved_bytes = size_of(folder_fd, SHORTENED_NAME);
    struct space_draw draw = {.replica = replica};
    int status;
    do
        status = ftruncate(fd, (off_t)bytes);
    while (space_retry(&draw, status != 0 && space_is_lacking(errno)));
    if (status == 0 && reserved_bytes > bytes)
        (void)node_ballast_take(replica, reserved_bytes - bytes);
    return status == 0;
}

/* btrfs can lack space even for a write into allocated space. */
static bool write_drawing(struct replica *replica, int fd, const void *bytes, size_t size)
{
    struct space_draw draw = {.replica = replica};
    ssize_t count;
    do
        count = pwrite(fd, bytes, size, 0);
    while (space_retry(&draw, count != (ssize_t)size && (count >= 0 || space_is_lacking(errno))));
    return count == (ssize_t)size;
}

/* libraft never replaces a file here, and nothing else creates that name meanwhile. */
static bool give_name(struct replica *replica, int folder_fd, const char *name)
{
    struct space_draw draw = {.replica = replica};
    int status;
    if (faccessat(folder_fd, name, F_OK, 0) == 0)
        return false;
    do
        status = renameat(folder_fd, SHORTENED_NAME, folder_fd, name);
    while (space_retry(&draw, status != 0 && space_is_lacking(errno)));
    if (status != 0)
        return false;
    if (fsync(folder_fd) == 0)
        return true;
    (void)unlinkat(folder_fd, name, 0);
    return false;
}

bool spares_write_segment(struct replica *replica, const char *name, const void *bytes, size_t size)
{
    int folder_fd = open_folder(replica);
    if (folder_fd < 0)
        return false;
    int fd = open_copy(replica, folder_fd, size);
    bool is_written = fd >= 0 && write_drawing(replica, fd, bytes, size) && cut_copy(replica, folder_fd, fd, size) &&
                      fsync(fd) == 0 && give_name(replica, folder_fd, name);
    if (fd >= 0)
        close(fd);
    if (!is_written)
        (void)unlinkat(folder_fd, SHORTENED_NAME, 0);
    close(folder_fd);
    return is_written;
}

/* ---- taking ---- */

/* libraft would take old entries in the file for new ones. Only bytes that were written are overwritten. */
static bool erase(int fd, uint64_t size)
{
    uint8_t bytes[STEP_BYTES];
    for (uint64_t at = 0; at < size; at += sizeof bytes) {
        size_t count = MIN(sizeof bytes, size - at);
        if (pread(fd, bytes, count, (off_t)at) != (ssize_t)count)
            return false;
        if (memcmp(bytes, zeros, count) != 0 && pwrite(fd, zeros, count, (off_t)at) != (ssize_t)count)
            return false;
    }
    return fsync(fd) == 0;
}

/* Removes a spare that cannot be used. */
static int take(int folder_fd, const char *spare, const char *name, uint64_t bytes)
{
    struct stat file;
    int fd = openat(folder_fd, spare, O_RDWR | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return -1;
    if (fstat(fd, &file) == 0 && holds_segment(&file, bytes) && fcntl(fd, F_SETFL, 0) == 0 && erase(fd, bytes) &&
        renameat2(folder_fd, spare, folder_fd, name, RENAME_NOREPLACE) == 0)
        return fd;
    close(fd);
    (void)unlinkat(folder_fd, spare, 0);
    return -1;
}

int spares_take(struct replica *replica, const char *name, uint64_t bytes)
{
    int fd = -1;
    int folder_fd = is_open_segment(name) ? open_folder(replica) : -1;
    if (folder_fd < 0)
        return -1;
    for (size_t i = 0; i < SPARE_COUNT && fd < 0; i++)
        fd = take(folder_fd, spare_names[i], name, bytes);
    close(folder_fd);
    return fd;
}
