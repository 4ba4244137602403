#include "service/cluster/raft_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define INDEX_DIGITS 16

struct listing {
    struct dirent **entries; /* sorted by name */
    int count;
};

static int list(const char *path, struct listing *listing)
{
    listing->count = scandir(path, &listing->entries, NULL, alphasort);
    return listing->count < 0 ? errno : 0;
}

static void free_listing(struct listing *listing)
{
    for (int i = 0; i < listing->count; i++)
        free(listing->entries[i]);
    if (listing->count >= 0)
        free((void *)listing->entries);
}

static bool is_segment(const char *name, uint64_t *first, uint64_t *last)
{
    if (strlen(name) != 2 * INDEX_DIGITS + 1 || strspn(name, "0123456789") != INDEX_DIGITS || name[INDEX_DIGITS] != '-')
        return false;
    *first = strtoull(name, NULL, 10);
    *last = strtoull(name + INDEX_DIGITS + 1, NULL, 10);
    return true;
}

static uint64_t snapshot_index(const char *name)
{
    const char *dash = strncmp(name, "snapshot-", 9) == 0 ? strchr(name + 9, '-') : NULL;
    return dash != NULL ? strtoull(dash + 1, NULL, 10) : 0;
}

int raft_files_remove_from(const char *path, uint64_t index)
{
    struct listing listing = {.count = -1};
    uint64_t first = 0;
    uint64_t last = 0;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int status = list(path, &listing);
    for (int i = listing.count - 1; status == 0 && i >= 0; i--) {
        const char *name = listing.entries[i]->d_name;
        if (is_segment(name, &first, &last) && last >= index && (unlinkat(fd, name, 0) != 0 || fsync(fd) != 0))
            status = errno;
    }
    free_listing(&listing);
    close(fd);
    return status;
}

int raft_files_finish_truncation(const char *path, uint64_t index)
{
    struct listing listing;
    bool compacted = false, has_copy = false, has_original = false, has_index = false, has_later = false;
    int status = list(path, &listing);
    for (int i = 0; i < listing.count; i++) {
        uint64_t first = 0;
        uint64_t last = 0;
        compacted |= snapshot_index(listing.entries[i]->d_name) >= index;
        if (!is_segment(listing.entries[i]->d_name, &first, &last))
            continue;
        has_copy |= last + 1 == index;
        has_original |= first < index && index <= last;
        has_index |= first <= index && index <= last;
        has_later |= first > index;
    }
    free_listing(&listing);
    bool interrupted = (has_copy && has_original) || (has_later && !has_index);
    return status == 0 && interrupted && !compacted ? raft_files_remove_from(path, index) : status;
}
