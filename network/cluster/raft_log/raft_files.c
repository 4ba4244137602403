#include "network/cluster/raft_log/raft_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define INDEX_DIGITS 16

/* Closed segments have names of one length, and open ones are counted. */
static int by_name(const struct dirent **a, const struct dirent **b)
{
    size_t x = strlen((*a)->d_name);
    size_t y = strlen((*b)->d_name);
    return x != y ? (x > y) - (x < y) : strcmp((*a)->d_name, (*b)->d_name);
}

int raft_files_list(const char *path, struct raft_listing *listing)
{
    listing->count = scandir(path, &listing->entries, NULL, by_name);
    return listing->count < 0 ? errno : 0;
}

void raft_files_free_listing(struct raft_listing *listing)
{
    for (int i = 0; i < listing->count; i++)
        free(listing->entries[i]);
    if (listing->count >= 0)
        free((void *)listing->entries);
}

bool raft_files_is_closed(const char *name, uint64_t *first, uint64_t *last)
{
    if (strlen(name) != 2 * INDEX_DIGITS + 1 || strspn(name, "0123456789") != INDEX_DIGITS || name[INDEX_DIGITS] != '-')
        return false;
    *first = strtoull(name, NULL, 10);
    *last = strtoull(name + INDEX_DIGITS + 1, NULL, 10);
    return true;
}

uint64_t raft_files_snapshot_index(const char *name)
{
    const char *dash = strncmp(name, "snapshot-", 9) == 0 ? strchr(name + 9, '-') : NULL;
    return dash != NULL ? strtoull(dash + 1, NULL, 10) : 0;
}

/* Removes the closed segments that end from `from` to `until`, so that a crash leaves no gap. */
static int remove_closed(const char *path, uint64_t from, uint64_t until)
{
    struct raft_listing listing = {.count = -1};
    uint64_t first = 0;
    uint64_t last = 0;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int status = raft_files_list(path, &listing);
    for (int i = 0; status == 0 && i < listing.count; i++) {
        const char *name = listing.entries[until == UINT64_MAX ? listing.count - 1 - i : i]->d_name;
        if (raft_files_is_closed(name, &first, &last) && last >= from && last <= until &&
            (unlinkat(fd, name, 0) != 0 || fsync(fd) != 0))
            status = errno;
    }
    raft_files_free_listing(&listing);
    close(fd);
    return status;
}

int raft_files_remove_from(const char *path, uint64_t index)
{
    return remove_closed(path, index, UINT64_MAX);
}

int raft_files_remove_until(const char *path, uint64_t index)
{
    return remove_closed(path, 0, index);
}

int raft_files_remove_all(const char *path)
{
    struct raft_listing listing = {.count = -1};
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int status = raft_files_list(path, &listing);
    for (int i = 0; status == 0 && i < listing.count; i++) {
        if (listing.entries[i]->d_name[0] != '.' && unlinkat(fd, listing.entries[i]->d_name, 0) != 0)
            status = errno;
    }
    if (status == 0 && fsync(fd) != 0)
        status = errno;
    raft_files_free_listing(&listing);
    close(fd);
    return status;
}

/* A prepared segment is empty or all zeros. libraft removes one that it has failed to prepare. */
static int count_if_written(int directory_fd, const char *name, unsigned *count)
{
    uint64_t format = 0;
    int fd = openat(directory_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : errno;
    int status = read(fd, &format, sizeof format) < 0 ? errno : 0;
    close(fd);
    *count += format != 0;
    return status;
}

int raft_files_check_truncated(const char *path, uint64_t index)
{
    struct raft_listing listing = {.count = -1};
    uint64_t first = 0;
    uint64_t last = 0;
    unsigned written = 0;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int status = raft_files_list(path, &listing);
    for (int i = 0; status == 0 && i < listing.count; i++) {
        const char *name = listing.entries[i]->d_name;
        if (raft_files_is_closed(name, &first, &last) && last >= index)
            status = EEXIST;
        else if (strncmp(name, "open-", 5) == 0)
            status = count_if_written(fd, name, &written);
    }
    raft_files_free_listing(&listing);
    close(fd);
    return status == 0 && written > 1 ? EEXIST : status;
}

int raft_files_finish_truncation(const char *path, uint64_t index)
{
    struct raft_listing listing;
    bool compacted = false, has_copy = false, has_original = false, has_index = false, has_later = false;
    int status = raft_files_list(path, &listing);
    for (int i = 0; i < listing.count; i++) {
        uint64_t first = 0;
        uint64_t last = 0;
        compacted |= raft_files_snapshot_index(listing.entries[i]->d_name) >= index;
        if (!raft_files_is_closed(listing.entries[i]->d_name, &first, &last))
            continue;
        has_copy |= last + 1 == index;
        has_original |= first < index && index <= last;
        has_index |= first <= index && index <= last;
        has_later |= first > index;
    }
    raft_files_free_listing(&listing);
    /*
     * The stored index outlasts its truncation, and the entries at that index may be acknowledged ones by now. So they
     * go only if the files show an unfinished truncation: the shorter copy beside its original, or a gap at the index.
     * A gap below a snapshot is no such sign, because libraft deletes those segments anyway.
     */
    bool interrupted = (has_copy && has_original) || (has_later && !has_index);
    return status == 0 && interrupted && !compacted ? raft_files_remove_from(path, index) : status;
}
