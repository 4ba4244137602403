#include "network/cluster/replica/node_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "service/base/crc.h"
#include "network/cluster/machine/replicated.h"
#include "network/cluster/replica/space_draw.h"
#include "service/host/replace_file.h"

#define IDENTITY_VERSION 1
#define IDENTITY_VERSION_RECOVERED 2 /* an older node would ignore the recovery, so it must not start */
#define CHECKSUM_BYTES 8
#define UNCHECKED_MARKER "unchecked"

enum walrus_code node_files_failed(const char *action, const char *name, struct walrus_error *error)
{
    int number = errno;
    enum walrus_code code = WALRUS_E_IO;
    if (number == ENOSPC || number == EDQUOT)
        code = WALRUS_E_NO_SPACE;
    else if (number == EACCES || number == EPERM)
        code = WALRUS_E_PERMISSION;
    else if (number == ENOENT)
        code = WALRUS_E_NOT_FOUND;
    return service_fail(error, code, number, "cannot %s the cluster node's '%s': %s", action, name, strerror(number));
}

static bool make_folder(int parent_fd, const char *name)
{
    return mkdirat(parent_fd, name, 0700) == 0 ? fsync(parent_fd) == 0 : errno == EEXIST;
}

/*
 * libraft rewrites the last block of its open segment, and cannot go on after a failed write. On a full btrfs that
 * write succeeds only in a file with the attribute No_COW, which new files inherit.
 */
static void write_in_place(int parent_fd, const char *name)
{
    struct statfs disk;
    int flags = 0;
    int fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return;
    bool is_btrfs = fstatfs(fd, &disk) == 0 && (uint32_t)disk.f_type == BTRFS_SUPER_MAGIC;
    if (is_btrfs && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && !(flags & FS_NOCOW_FL)) {
        flags = (flags & ~(FS_COMPR_FL | FS_NOCOMP_FL)) | FS_NOCOW_FL;
        (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
    }
    close(fd);
}

enum walrus_code node_files_open(struct node_files *files, const char *data_dir, uint64_t shard_id, const char *log_dir,
                                 struct walrus_error *error)
{
    char name[32];
    /* The dot keeps the name apart from those of instance keys. */
    (void)snprintf(name, sizeof name, ".shard-%" PRIu64, shard_id);
    (void)snprintf(files->raft_path, sizeof files->raft_path, "%s/%s/raft", data_dir, name);
    files->shard_fd = -1;
    files->replica = NULL;
    files->data_fd = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (files->data_fd < 0)
        return node_files_failed("open", data_dir, error);
    if (make_folder(files->data_fd, name))
        files->shard_fd = openat(files->data_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (files->shard_fd < 0 || !make_folder(files->shard_fd, "raft"))
        return node_files_failed("create", files->raft_path, error);
    if (flock(files->shard_fd, LOCK_EX | LOCK_NB) != 0)
        return service_fail(error, WALRUS_E_BUSY, EBUSY, "another node is running in '%s'", data_dir);
    write_in_place(files->shard_fd, "raft");
    if (strcmp(log_dir, data_dir) == 0)
        return WALRUS_OK;
    close(files->data_fd);
    files->data_fd = make_folder(files->shard_fd, "log") ? open(log_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    return files->data_fd >= 0 ? WALRUS_OK : node_files_failed("create", log_dir, error);
}

void node_files_close(struct node_files *files)
{
    if (files->shard_fd >= 0)
        close(files->shard_fd);
    if (files->data_fd >= 0)
        close(files->data_fd);
}

bool node_files_are_gone(const struct node_files *files)
{
    return faccessat(files->shard_fd, "raft", F_OK, 0) != 0 && errno == ENOENT;
}

/* A founder that crashed has the marker and an image, but has not begun a Raft log. */
bool node_files_were_member(const struct node_files *files)
{
    return faccessat(files->shard_fd, "raft/metadata1", F_OK, 0) == 0 ||
           faccessat(files->shard_fd, "raft/metadata2", F_OK, 0) == 0 ||
           (faccessat(files->data_fd, REPLICA_MARKER, F_OK, 0) == 0 &&
            faccessat(files->shard_fd, "image", F_OK, 0) != 0);
}

bool node_files_have_log(const struct node_files *files)
{
    return faccessat(files->data_fd, "catalog", F_OK, 0) == 0;
}

static enum walrus_code create_marker(int folder_fd, const char *name, struct walrus_error *error)
{
    int fd = openat(folder_fd, name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
    return fd >= 0 && fsync(folder_fd) == 0 ? WALRUS_OK : node_files_failed("create", name, error);
}

enum walrus_code node_files_mark_replica(const struct node_files *files, struct walrus_error *error)
{
    return create_marker(files->data_fd, REPLICA_MARKER, error);
}

bool node_files_are_unchecked(const struct node_files *files)
{
    return faccessat(files->shard_fd, UNCHECKED_MARKER, F_OK, 0) == 0;
}

enum walrus_code node_files_set_unchecked(const struct node_files *files, bool is_unchecked, struct walrus_error *error)
{
    if (is_unchecked)
        return create_marker(files->shard_fd, UNCHECKED_MARKER, error);
    if (unlinkat(files->shard_fd, UNCHECKED_MARKER, 0) != 0 && errno != ENOENT)
        return node_files_failed("remove", UNCHECKED_MARKER, error);
    return WALRUS_OK;
}

/* Returns the open file, which is not synced yet, or NULL with errno. */
static FILE *write_temporary(const struct node_files *files, const char *name, const struct buffer *bytes)
{
    uint8_t checksum[CHECKSUM_BYTES];
    wire_store64(checksum, crc64_sum(0, bytes->bytes, bytes->length));
    int fd = openat(files->shard_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (file != NULL && fwrite(checksum, sizeof checksum, 1, file) == 1 &&
        fwrite(bytes->bytes, bytes->length, 1, file) == 1 && fflush(file) == 0)
        return file;
    const int number = errno;
    if (file != NULL)
        (void)fclose(file);
    else if (fd >= 0)
        close(fd);
    errno = number;
    return NULL;
}

static enum walrus_code write_file(const struct node_files *files, const char *name, const struct buffer *bytes,
                                   struct walrus_error *error)
{
    char temporary[32];
    struct space_draw draw = {.replica = files->replica};
    FILE *file;
    if (bytes->failed)
        return service_fail_memory(error, "save the node's state");
    (void)snprintf(temporary, sizeof temporary, "%s.new", name);
    /* The draw ends before the syncs, during which another program would take what the write has left. */
    do
        file = write_temporary(files, temporary, bytes);
    while (draw.replica != NULL && files->retry(&draw, file == NULL && space_is_lacking(errno)));
    bool written = file != NULL && replace_file(files->shard_fd, fileno(file), temporary, name) == REPLACE_DONE;
    enum walrus_code code = written ? WALRUS_OK : node_files_failed("write", name, error);
    if (file != NULL)
        (void)fclose(file);
    if (!written)
        (void)unlinkat(files->shard_fd, temporary, 0);
    return code;
}

static enum walrus_code read_file(const struct node_files *files, const char *name, struct buffer *bytes,
                                  struct walrus_error *error)
{
    uint8_t checksum[CHECKSUM_BYTES] = {0};
    struct stat status;
    int fd = openat(files->shard_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    FILE *file = fd >= 0 && fstat(fd, &status) == 0 ? fdopen(fd, "r") : NULL;
    if (file == NULL) {
        enum walrus_code code = node_files_failed("read", name, error);
        if (fd >= 0)
            close(fd);
        return code;
    }
    size_t size = status.st_size > CHECKSUM_BYTES ? (size_t)status.st_size - CHECKSUM_BYTES : 0;
    uint8_t *to = buffer_extend(bytes, size);
    bool whole = to != NULL && fread(checksum, sizeof checksum, 1, file) == 1 && fread(to, size, 1, file) == 1;
    (void)fclose(file);
    if (to == NULL)
        return service_fail_memory(error, "read the node's state");
    if (whole && wire_load64(checksum) == crc64_sum(0, to, size))
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_DAMAGED, EBADMSG, "the cluster node's '%s' is damaged", name);
}

static enum walrus_code read_identity(const struct node_files *files, const char *name, struct identity *identity,
                                      struct walrus_error *error)
{
    struct buffer bytes = {0};
    *identity = (struct identity){0};
    enum walrus_code code = read_file(files, name, &bytes, error);
    if (code == WALRUS_OK) {
        struct wire_reader from = {.at = bytes.bytes, .left = bytes.length};
        uint64_t version = wire_number(&from);
        identity->group_id = wire_number(&from);
        identity->node_id = wire_number(&from);
        identity->epoch = wire_number(&from);
        identity->is_founder = wire_number(&from) != 0;
        identity->joined = wire_number(&from) != 0;
        wire_text(&from, identity->address, sizeof identity->address);
        if ((version != IDENTITY_VERSION && version != IDENTITY_VERSION_RECOVERED) || from.failed)
            code = service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT, "this node needs a newer version of walrus");
        identity->has_witness = wire_number(&from) != 0;
        identity->in_doubt = wire_number(&from) != 0;
        identity->keeps_nothing = wire_number(&from) != 0;
        roster_load(&identity->roster, &from);
        identity->former_id = wire_number(&from);
        generation_load(&identity->generation, &from);
        identity->promised = wire_number(&from);
        identity->given_up_by = wire_number(&from);
        identity->replaced_id = wire_number(&from);
        identity->copied_index = wire_number(&from);
        identity->joined_ns = wire_number(&from);
    }
    buffer_free(&bytes);
    return code;
}

static bool is_lost(enum walrus_code code)
{
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DAMAGED;
}

enum walrus_code node_files_read_identity(const struct node_files *files, struct identity *identity, bool *damaged,
                                          struct walrus_error *error)
{
    struct identity copy;
    enum walrus_code code = read_identity(files, "identity", identity, error);
    bool has_copy = read_identity(files, "identity.copy", &copy, NULL) == WALRUS_OK;
    /* The copy is written first, and a crash in a node's very first store leaves only that. */
    if (code == WALRUS_E_NOT_FOUND)
        *damaged = has_copy && copy.has_witness;
    else
        *damaged = code == WALRUS_E_DAMAGED || (identity->has_witness && !has_copy);
    if (is_lost(code) && has_copy)
        *identity = copy;
    return is_lost(code) ? WALRUS_OK : code;
}

enum walrus_code node_files_write_identity(const struct node_files *files, const struct identity *identity,
                                           struct walrus_error *error)
{
    struct buffer bytes = {0};
    bool is_recovered = identity->generation.number != 0 || identity->promised != 0 || identity->given_up_by != 0;
    wire_put_number(&bytes, is_recovered ? IDENTITY_VERSION_RECOVERED : IDENTITY_VERSION);
    wire_put_number(&bytes, identity->group_id);
    wire_put_number(&bytes, identity->node_id);
    wire_put_number(&bytes, identity->epoch);
    wire_put_number(&bytes, identity->is_founder);
    wire_put_number(&bytes, identity->joined);
    wire_put_block(&bytes, identity->address, strlen(identity->address));
    wire_put_number(&bytes, identity->has_witness);
    wire_put_number(&bytes, identity->in_doubt);
    wire_put_number(&bytes, identity->keeps_nothing);
    roster_save(&identity->roster, &bytes);
    wire_put_number(&bytes, identity->former_id);
    generation_save(&identity->generation, &bytes);
    wire_put_number(&bytes, identity->promised);
    wire_put_number(&bytes, identity->given_up_by);
    wire_put_number(&bytes, identity->replaced_id);
    wire_put_number(&bytes, identity->copied_index);
    wire_put_number(&bytes, identity->joined_ns);
    enum walrus_code code = write_file(files, "identity.copy", &bytes, error);
    if (code == WALRUS_OK)
        code = write_file(files, "identity", &bytes, error);
    buffer_free(&bytes);
    return code;
}

uint64_t node_files_read_truncation(const struct node_files *files)
{
    struct buffer bytes = {0};
    bool found = read_file(files, "truncation", &bytes, NULL) == WALRUS_OK;
    uint64_t index = found ? wire_number(&(struct wire_reader){.at = bytes.bytes, .left = bytes.length}) : 0;
    buffer_free(&bytes);
    return index;
}

enum walrus_code node_files_write_truncation(const struct node_files *files, uint64_t index, struct walrus_error *error)
{
    uint8_t number[8];
    wire_store64(number, index);
    return write_file(files, "truncation", &(struct buffer){.bytes = number, .length = sizeof number}, error);
}

enum walrus_code node_files_read_image(const struct node_files *files, struct buffer *bytes, struct walrus_error *error)
{
    return read_file(files, "image", bytes, error);
}

enum walrus_code node_files_write_image(const struct node_files *files, const struct buffer *bytes,
                                        struct walrus_error *error)
{
    return write_file(files, "image", bytes, error);
}

enum walrus_code node_files_remove_image(const struct node_files *files, struct walrus_error *error)
{
    bool removed = (unlinkat(files->shard_fd, "image", 0) == 0 || errno == ENOENT) && fsync(files->shard_fd) == 0;
    return removed ? WALRUS_OK : node_files_failed("remove", "image", error);
}
