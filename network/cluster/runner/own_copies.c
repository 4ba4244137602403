#include "network/cluster/runner/own_copies.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "network/cluster/replica/replica_files.h"
#include "network/remote/router/directory_calls.h"

#define SLOT_BYTES sizeof(uint64_t)
#define LIST_BYTES ((SHARDS_MAX + 1) * SLOT_BYTES)

static int open_list(const char *dir, int access_mode)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/" SHARDED_MARKER, dir);
    return open(path, access_mode | O_NOFOLLOW | O_CLOEXEC);
}

static enum walrus_code store(const char *dir, const uint8_t *bytes, size_t size, size_t offset,
                              struct walrus_error *error)
{
    int fd = open_list(dir, O_WRONLY);
    bool is_stored = fd >= 0 && pwrite(fd, bytes, size, (off_t)offset) == (ssize_t)size && fsync(fd) == 0;
    enum walrus_code code = is_stored ? WALRUS_OK : node_files_failed("write", SHARDED_MARKER, error);
    if (fd >= 0)
        close(fd);
    return code;
}

enum walrus_code own_copies_read(const char *dir, uint64_t shard, struct own_copy *copy, struct walrus_error *error)
{
    uint8_t list[LIST_BYTES];
    *copy = (struct own_copy){0};
    int fd = open_list(dir, O_RDONLY);
    if (fd < 0)
        return errno == ENOENT ? WALRUS_OK : node_files_failed("read", SHARDED_MARKER, error);
    ssize_t size = pread(fd, list, sizeof list, 0);
    enum walrus_code code = size >= 0 ? WALRUS_OK : node_files_failed("read", SHARDED_MARKER, error);
    close(fd);
    if (size == (ssize_t)sizeof list)
        *copy = (struct own_copy){true, wire_load64(list + shard * SLOT_BYTES)};
    return code;
}

enum walrus_code own_copies_begin(const char *dir, struct walrus_error *error)
{
    uint8_t list[LIST_BYTES] = {0};
    struct own_copy first;
    enum walrus_code code = own_copies_read(dir, FIRST_SHARD, &first, error);
    if (code != WALRUS_OK)
        return code;
    /*
     * An earlier sync may have failed, and a second one stores only a page that was written again. The runners may be
     * changing their slots, so this writes the one that no shard uses.
     */
    if (first.has_list)
        return store(dir, list, SLOT_BYTES, DIRECTORY_SHARD * SLOT_BYTES, error);
    for (uint64_t shard = FIRST_SHARD; shard <= SHARDS_MAX; shard++) {
        struct replica_files files;
        replica_files_examine(dir, shard, &files);
        wire_store64(list + shard * SLOT_BYTES, files.identity.group_id);
    }
    return store(dir, list, sizeof list, 0, error);
}

enum walrus_code own_copies_note(const char *dir, uint64_t shard, uint64_t group_id, struct walrus_error *error)
{
    uint8_t slot[SLOT_BYTES];
    struct own_copy copy;
    enum walrus_code code = own_copies_read(dir, shard, &copy, error);
    if (code != WALRUS_OK || !copy.has_list)
        return code;
    /* The slot may have this id only in the page cache, after a sync that has failed. */
    wire_store64(slot, group_id);
    return store(dir, slot, sizeof slot, shard * SLOT_BYTES, error);
}
