/*
 * bare_mount.c - the least that a FUSE server can do for one caller: the limit for file systems that see each read(2),
 * write(2) and close(2), as direct I/O has it; not for those that read through the page cache.
 * `walrus bench mount` runs it on one CPU with its caller.
 *
 *   walrusfs-bare MOUNTPOINT FILE
 *
 * It shares nothing with the daemon, unlike null_mount.c, and libfuse only mounts it: a request is one read(2) and one
 * write(2) of /dev/fuse. The kernel may keep names and attributes for good, and checks no permissions. What is written
 * is only counted. Any name reads as FILE does, but `lines`, which gives 100 bytes a read for as much as was written.
 * Serves in the foreground until unmounted, or a signal. Protocol: <linux/fuse.h>, fuse(4).
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include <fuse_lowlevel.h>
#include <linux/fuse.h>

#define PAGE_BYTES 4096u
#define TRANSFER_BYTES (1u << 20)
#define PREFERRED_BYTES (512u << 10) /* as a topic has */
#define LINE_BYTES 100u
#define FILE_ID (FUSE_ROOT_ID + 1)
#define LINES_ID (FUSE_ROOT_ID + 2)
#define VALID_S 86400

static struct {
    struct fuse_in_header header;
    union {
        struct fuse_read_in read;
        struct fuse_write_in write;
        char name[PAGE_BYTES + TRANSFER_BYTES];
    };
} in;

static struct {
    struct fuse_out_header header;
    union {
        struct fuse_init_out init;
        struct fuse_entry_out entry;
        struct fuse_attr_out attributes;
        struct fuse_open_out open;
        struct fuse_write_out write;
        char bytes[TRANSFER_BYTES];
    };
} out;

static uint64_t written_bytes;
static volatile sig_atomic_t ending;

static struct fuse_attr attributes_of(uint64_t node_id)
{
    return (struct fuse_attr){.ino = node_id,
                              .nlink = 1,
                              .mode = node_id == FUSE_ROOT_ID ? S_IFDIR | 0777 : S_IFREG | 0666,
                              .blksize = node_id == FILE_ID ? PREFERRED_BYTES : 0};
}

/* Makes the answer: its bytes, or a negated errno. */
static ssize_t answer(int file_fd)
{
    switch (in.header.opcode) {
    case FUSE_INIT:
        out.init = (struct fuse_init_out){.major = FUSE_KERNEL_VERSION,
                                          .minor = FUSE_KERNEL_MINOR_VERSION,
                                          .flags = FUSE_BIG_WRITES | FUSE_MAX_PAGES,
                                          .max_write = TRANSFER_BYTES,
                                          .max_pages = (uint16_t)(TRANSFER_BYTES / sysconf(_SC_PAGESIZE))};
        return sizeof out.init;
    case FUSE_LOOKUP: {
        uint64_t node_id = strcmp(in.name, "lines") == 0 ? LINES_ID : FILE_ID;
        out.entry = (struct fuse_entry_out){
            .nodeid = node_id, .entry_valid = VALID_S, .attr_valid = VALID_S, .attr = attributes_of(node_id)};
        return sizeof out.entry;
    }
    case FUSE_GETATTR:
        out.attributes = (struct fuse_attr_out){.attr_valid = VALID_S, .attr = attributes_of(in.header.nodeid)};
        return sizeof out.attributes;
    case FUSE_OPEN:
        out.open = (struct fuse_open_out){.open_flags = FOPEN_DIRECT_IO | FOPEN_KEEP_CACHE};
        return sizeof out.open;
    case FUSE_WRITE:
        written_bytes += in.write.size;
        out.write = (struct fuse_write_out){.size = in.write.size};
        return sizeof out.write;
    case FUSE_READ: {
        if (in.header.nodeid == LINES_ID) {
            return in.read.offset < written_bytes && in.read.size >= LINE_BYTES ? LINE_BYTES : 0;
        }
        ssize_t got = pread(file_fd, out.bytes, in.read.size, (off_t)in.read.offset);
        return got < 0 ? -errno : got;
    }
    case FUSE_FLUSH:
    case FUSE_RELEASE:
        return 0;
    default:
        return -ENOSYS;
    }
}

static bool wants_answer(void)
{
    uint32_t opcode = in.header.opcode;
    return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET && opcode != FUSE_INTERRUPT;
}

static void serve(int device_fd, int file_fd)
{
    while (!ending) {
        ssize_t got = read(device_fd, &in, sizeof in);
        if (got < 0 && errno != EINTR && errno != ENOENT) {
            return;
        }
        if (got > 0 && wants_answer()) {
            ssize_t result = answer(file_fd);
            out.header =
                (struct fuse_out_header){.len = (uint32_t)(sizeof out.header + (result > 0 ? (size_t)result : 0)),
                                         .error = result < 0 ? (int32_t)result : 0,
                                         .unique = in.header.unique};
            (void)!write(device_fd, &out, out.header.len); /* fails where the caller has given up */
        }
    }
}

/* Again in a second: a signal just before the read does not end that. */
static void end(int signal_number)
{
    (void)signal_number;
    ending = true;
    alarm(1);
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops none;
    struct fuse_args args = FUSE_ARGS_INIT(1, argv);
    if (argc != 3) {
        fputs("usage: walrusfs-bare MOUNTPOINT FILE\n", stderr);
        return EX_USAGE;
    }
    int file_fd = open(argv[2], O_RDONLY | O_CLOEXEC);
    if (file_fd < 0) {
        perror(argv[2]);
        return EX_NOINPUT;
    }
    sigaction(SIGTERM, &(struct sigaction){.sa_handler = end}, NULL);
    sigaction(SIGINT, &(struct sigaction){.sa_handler = end}, NULL);
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = end}, NULL);
    struct fuse_session *session = fuse_session_new(&args, &none, sizeof none, NULL);
    bool mounted = session != NULL && fuse_session_mount(session, argv[1]) == 0;
    if (mounted) {
        serve(fuse_session_fd(session), file_fd);
        fuse_session_unmount(session);
    }
    if (session != NULL) {
        fuse_session_destroy(session);
    }
    fuse_opt_free_args(&args);
    close(file_fd);
    return mounted ? 0 : EX_UNAVAILABLE;
}
