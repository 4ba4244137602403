#include "service/node/witness.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <isa-l/crc64.h>

#include "service/core/failure.h"

#define NAME "witness"
#define NEW_NAME "witness.new"

enum { AT_SUM = 0, AT_INDEX = 8, AT_TERM = 16, AT_VOTE = 24, AT_INODE = 32, AT_BIRTH = 40, WITNESS_BYTES = 48 };

static uint64_t ns_of(struct statx_timestamp time)
{
    return (uint64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

/* Returns false if the file was changed other than by a write, as cp -a, tar and rsync do when they set its time. */
static bool identify(int fd, uint64_t *inode, uint64_t *birth_ns)
{
    struct statx status = {0};
    (void)syscall(SYS_statx, fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS | STATX_BTIME, &status);
    *inode = status.stx_ino;
    *birth_ns = (status.stx_mask & STATX_BTIME) != 0 ? ns_of(status.stx_btime) : 0;
    return ns_of(status.stx_mtime) == ns_of(status.stx_ctime);
}

static uint64_t sum_of(const uint8_t bytes[WITNESS_BYTES])
{
    return crc64_ecma_refl(1, bytes + AT_INDEX, WITNESS_BYTES - AT_INDEX);
}

enum witness_state witness_read(const struct node_files *files, struct testimony *said)
{
    uint8_t bytes[WITNESS_BYTES];
    uint64_t inode = 0;
    uint64_t birth_ns = 0;
    int fd = openat(files->shard_fd, NAME, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    bool valid =
        fd >= 0 && read(fd, bytes, sizeof bytes) == sizeof bytes && wire_load64(bytes + AT_SUM) == sum_of(bytes);
    bool untouched = valid && identify(fd, &inode, &birth_ns);
    if (fd >= 0)
        close(fd);
    *said = (struct testimony){0};
    if (!valid)
        return WITNESS_LOST;
    *said =
        (struct testimony){wire_load64(bytes + AT_INDEX), wire_load64(bytes + AT_TERM), wire_load64(bytes + AT_VOTE)};
    return untouched && inode == wire_load64(bytes + AT_INODE) && birth_ns == wire_load64(bytes + AT_BIRTH)
               ? WITNESS_SOUND
               : WITNESS_COPIED;
}

static bool write_out(const struct witness *witness)
{
    uint8_t bytes[WITNESS_BYTES];
    wire_store64(bytes + AT_INDEX, witness->said.last_index);
    wire_store64(bytes + AT_TERM, witness->said.term);
    wire_store64(bytes + AT_VOTE, witness->said.vote);
    wire_store64(bytes + AT_INODE, witness->inode);
    wire_store64(bytes + AT_BIRTH, witness->birth_ns);
    wire_store64(bytes + AT_SUM, sum_of(bytes));
    return pwrite(witness->fd, bytes, sizeof bytes, 0) == sizeof bytes;
}

enum walrus_code witness_create(struct witness *witness, const struct node_files *files, struct walrus_error *error)
{
    struct witness made = {.said = witness->said};
    (void)unlinkat(files->shard_fd, NEW_NAME, 0);
    made.fd = openat(files->shard_fd, NEW_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (made.fd >= 0)
        (void)identify(made.fd, &made.inode, &made.birth_ns);
    /* The rename changes only one of the file's times, so another write follows it. */
    if (made.fd < 0 || !write_out(&made) || fsync(made.fd) != 0 ||
        renameat(files->shard_fd, NEW_NAME, files->shard_fd, NAME) != 0 || !write_out(&made) || fsync(made.fd) != 0 ||
        fsync(files->shard_fd) != 0) {
        enum walrus_code code = node_files_failed("write", NAME, error);
        witness_close(&made);
        return code;
    }
    witness_close(witness);
    *witness = made;
    return WALRUS_OK;
}

void witness_note(struct witness *witness, struct testimony said)
{
    bool shrinks = said.last_index < witness->said.last_index;
    if (memcmp(&said, &witness->said, sizeof said) == 0)
        return;
    witness->said = said;
    if (write_out(witness) && shrinks)
        (void)fdatasync(witness->fd);
}

void witness_close(struct witness *witness)
{
    if (witness->fd >= 0)
        close(witness->fd);
    witness->fd = -1;
}
