/* power.c - remembers what each write has replaced until its file is synced, so that a power cut can put that back. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <utlist.h>

#include "tests/simulation/kernel.h"

struct old_bytes {
    struct old_bytes *next; /* an earlier write */
    uint64_t written_ns;
    off_t offset;
    size_t size;
    uint8_t bytes[];
};

struct dirty_file {
    struct dirty_file *prev, *next;
    const struct sim_node *node;
    ino_t inode;
    int fd; /* the writer's own may be closed, or not open for reading */
    struct old_bytes *writes;
};

static struct dirty_file *dirty_files;

bool power_is_watching(void)
{
    return sim.settings.loses_unsynced_writes && sim_own_node() != NULL;
}

static struct dirty_file *find_inode(ino_t inode)
{
    struct dirty_file *file = dirty_files;
    while (file != NULL && file->inode != inode)
        file = file->next;
    return file;
}

static struct dirty_file *find(int fd, ino_t *inode)
{
    struct stat status;
    SIM_CHECK(fstat(fd, &status) == 0, "descriptor %d is no open file", fd);
    *inode = status.st_ino;
    return find_inode(status.st_ino);
}

static struct old_bytes *add_write(int fd, off_t offset, size_t size)
{
    ino_t inode = 0;
    struct dirty_file *file = find(fd, &inode);
    if (file == NULL) {
        char path[32];
        (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
        file = sim_allocate(sizeof *file);
        *file = (struct dirty_file){.node = sim_own_node(), .inode = inode, .fd = open(path, O_RDWR | O_CLOEXEC)};
        SIM_CHECK(file->fd >= 0, "cannot open a file again");
        DL_APPEND(dirty_files, file);
    }
    struct old_bytes *write = sim_allocate(sizeof *write + size);
    *write = (struct old_bytes){.written_ns = sim.now_ns, .offset = offset, .size = size};
    (void)!pread(file->fd, write->bytes, size, offset); /* they stay zero beyond the file's end */
    LL_PREPEND(file->writes, write);
    return write;
}

void power_note_write(int fd, off_t offset, size_t size)
{
    if (power_is_watching())
        (void)add_write(fd, offset, size);
}

static void free_writes(struct old_bytes **writes)
{
    while (*writes != NULL) {
        struct old_bytes *write = *writes;
        *writes = write->next;
        free(write);
    }
}

static void forget(struct dirty_file *file)
{
    free_writes(&file->writes);
    close(file->fd);
    DL_DELETE(dirty_files, file);
    free(file);
}

void power_note_sync(int fd, uint64_t began_ns)
{
    ino_t inode = 0;
    if (!power_is_watching())
        return;
    struct dirty_file *file = find(fd, &inode);
    folders_note_sync(inode, began_ns);
    if (file == NULL)
        return;
    struct old_bytes **synced = &file->writes;
    while (*synced != NULL && (*synced)->written_ns > began_ns)
        synced = &(*synced)->next;
    free_writes(synced);
    if (file->writes == NULL)
        forget(file);
}

/* The newest writes of the file are lost, back to a random one. */
static void take_back(const struct dirty_file *file)
{
    struct stat status;
    unsigned stop_percent = sim_percent(50) ? 0 : 20;
    SIM_CHECK(fstat(file->fd, &status) == 0, "a file has gone");
    for (const struct old_bytes *write = file->writes; write != NULL && !sim_percent(stop_percent);
         write = write->next) {
        if (write->offset + (off_t)write->size > status.st_size)
            continue; /* the file was truncated since */
        SIM_CHECK(pwrite(file->fd, write->bytes, write->size, write->offset) == (ssize_t)write->size, "cannot write");
        sim_count("writes lost in a power cut");
    }
}

void power_sync_all(const struct sim_node *node)
{
    struct dirty_file *next = NULL;
    for (struct dirty_file *file = dirty_files; file != NULL; file = next) {
        next = file->next;
        if (file->node == node)
            forget(file);
    }
    folders_sync_all(node);
}

bool power_has_unsynced_writes(ino_t inode)
{
    return find_inode(inode) != NULL;
}

void node_cut_power(struct sim_node *node)
{
    node->is_unplugged = node->state != NODE_DOWN;
    node_crash(node);
    sim_note("node %" PRIu64 " loses its power", node->id);
    for (const struct dirty_file *file = dirty_files; file != NULL; file = file->next) {
        if (file->node == node)
            take_back(file);
    }
    folders_take_back(node);
    power_sync_all(node);
}

REPLACE(ssize_t, pwrite64, int fd, const void *bytes, size_t size, off_t offset)
{
    power_note_write(fd, offset, size);
    return REAL(pwrite64)(fd, bytes, size, offset);
}

REPLACE(ssize_t, pwritev64, int fd, const struct iovec *parts, int count, off_t offset)
{
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += parts[i].iov_len;
    power_note_write(fd, offset, size);
    return REAL(pwritev64)(fd, parts, count, offset);
}

/* The product writes only whole new files through stdio. */
REPLACE(int, fflush, FILE *file)
{
    int status = REAL(fflush)(file);
    if (power_is_watching() && file != stdout && file != stderr) {
        struct old_bytes *write = add_write(fileno(file), 0, (size_t)ftello(file));
        memset(write->bytes, 0, write->size);
    }
    return status;
}
