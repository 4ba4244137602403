/*
 * null_mount.c - a mount that counts what is written into it and keeps nothing: what the transports cost by themselves.
 * `walrus bench mount` measures walrusfs against it. Any name is a file, as long as all that was written, of which a
 * read gives as much as it asks for; but of the file `lines` one more line, as reads of `.drain` do.
 *
 *   walrusfs-null auto|uring|plain|libfuse|libfuse-threads MOUNTPOINT
 *
 * The first three are the daemon's own transports, the others the loops that libfuse has: one thread, or ten with a
 * descriptor each. All names are one file, with nodes as a topic has them (node_table.h). Serves in the foreground
 * until unmounted, or a signal.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/process/daemon.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/base/say.h"

#define LINE_BYTES 100
#define LINES_NAME "lines"
#define LINES_ID (FUSE_ROOT_ID + 2)
#define ATTRIBUTES_TIMEOUT_S 1.0 /* nothing changes them */

static _Atomic uint64_t written_bytes;

static bool gives_lines(struct fs *fs, fuse_ino_t node_id)
{
    const struct node *node = node_table_find(&fs->nodes, node_id);
    return node != NULL && node->id == LINES_ID;
}

static struct stat attributes_of(struct fs *fs, fuse_ino_t node_id)
{
    struct stat st = {.st_ino = node_id, .st_nlink = 1};
    st.st_mode = node_id == FUSE_ROOT_ID ? S_IFDIR | 0777 : S_IFREG | 0666;
    if (!gives_lines(fs, node_id)) {
        st.st_blksize = FS_TOPIC_PREFERRED_BYTES;
    }
    return st;
}

static void null_init(void *userdata, struct fuse_conn_info *connection)
{
    (void)userdata;
    if (connection->max_write > FS_MAX_WRITE_BYTES) {
        connection->max_write = FS_MAX_WRITE_BYTES;
    }
    connection->want &= ~(unsigned)(FUSE_CAP_WRITEBACK_CACHE | FUSE_CAP_SPLICE_READ | FUSE_CAP_SPLICE_WRITE |
                                    FUSE_CAP_SPLICE_MOVE | FUSE_CAP_ASYNC_DIO | FUSE_CAP_HANDLE_KILLPRIV);
}

static void null_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    static const struct node_place file = {.kind = WALRUS_NODE_TOPIC, .id = FUSE_ROOT_ID + 1, .name = "file"};
    static const struct node_place lines = {.kind = WALRUS_NODE_TOPIC, .id = LINES_ID, .name = LINES_NAME};
    struct fs *fs = fuse_req_userdata(req);
    const struct node_place *place = strcmp(name, LINES_NAME) == 0 ? &lines : &file;
    const struct node *node = node_table_look_up(&fs->nodes, place, fuse_req_ctx(req)->pid);
    (void)parent;
    if (node == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    struct fuse_entry_param entry = {
        .ino = node->node_id, .attr = attributes_of(fs, node->node_id), .attr_timeout = ATTRIBUTES_TIMEOUT_S};
    fuse_reply_entry(req, &entry);
}

static void null_forget(fuse_req_t req, fuse_ino_t node_id, uint64_t lookup_count)
{
    struct fs *fs = fuse_req_userdata(req);
    node_table_forget(&fs->nodes, node_id, lookup_count);
    fuse_reply_none(req);
}

static void null_getattr(fuse_req_t req, fuse_ino_t node_id, struct fuse_file_info *file_info)
{
    (void)file_info;
    struct stat st = attributes_of(fuse_req_userdata(req), node_id);
    fuse_reply_attr(req, &st, ATTRIBUTES_TIMEOUT_S);
}

static bool writes(const struct fuse_file_info *file_info)
{
    return (file_info->flags & O_ACCMODE) != O_RDONLY;
}

static void null_open(fuse_req_t req, fuse_ino_t node_id, struct fuse_file_info *file_info)
{
    struct fs *fs = fuse_req_userdata(req);
    node_table_add_opener(&fs->nodes, node_id, writes(file_info));
    file_info->fh = gives_lines(fs, node_id);
    file_info->direct_io = 1;
    fuse_reply_open(req, file_info);
}

static void null_write(fuse_req_t req, fuse_ino_t node_id, const char *data, size_t size, off_t offset,
                       struct fuse_file_info *file_info)
{
    (void)node_id;
    (void)data;
    (void)offset;
    (void)file_info;
    atomic_fetch_add_explicit(&written_bytes, size, memory_order_relaxed);
    fuse_reply_write(req, size);
}

static void null_read(fuse_req_t req, fuse_ino_t node_id, size_t size, off_t offset, struct fuse_file_info *file_info)
{
    static const char zeros[FS_MAX_WRITE_BYTES];
    const struct request *request = request_current(); /* NULL: one of libfuse's loops */
    uint64_t rest = (uint64_t)offset < written_bytes ? written_bytes - (uint64_t)offset : 0;
    size_t most = file_info->fh != 0 ? LINE_BYTES : sizeof zeros;
    (void)node_id;
    size = size < most ? size : most;
    /* Whatever lies in the request's memory will do: nothing is copied for it. */
    fuse_reply_buf(req, request != NULL ? request->reply : zeros, size < rest ? size : (size_t)rest);
}

static void null_flush(fuse_req_t req, fuse_ino_t node_id, struct fuse_file_info *file_info)
{
    (void)node_id;
    (void)file_info;
    fuse_reply_err(req, 0);
}

static void null_release(fuse_req_t req, fuse_ino_t node_id, struct fuse_file_info *file_info)
{
    struct fs *fs = fuse_req_userdata(req);
    node_table_remove_opener(&fs->nodes, node_id, writes(file_info));
    fuse_reply_err(req, 0);
}

static const struct fuse_lowlevel_ops null_operations = {
    .init = null_init,
    .lookup = null_lookup,
    .forget = null_forget,
    .getattr = null_getattr,
    .open = null_open,
    .read = null_read,
    .write = null_write,
    .flush = null_flush,
    .release = null_release,
};

static void on_ready(struct fs *fs)
{
    char text[256];
    transport_describe(&fs->transport, text, sizeof text);
    report("serving through %s", text);
}

static void stop(void *transport)
{
    transport_interrupt(transport);
}

static int serve_own(struct fs *fs)
{
    struct signal_watch watch;
    int status = signals_watch(&watch, stop, NULL, NULL, &fs->transport);
    if (status == 0) {
        status = transport_start(&fs->transport);
        if (status == 0) {
            on_ready(fs);
            status = transport_run(&fs->transport);
        }
        status = status == ESHUTDOWN || status == EINTR ? 0 : status;
        transport_drain(&fs->transport);
        signals_unwatch(&watch);
    }
    transport_stop(&fs->transport);
    return status;
}

static int serve_with_libfuse(struct fs *fs, bool threads)
{
    struct fuse_loop_config *config = fuse_loop_cfg_create();
    int status = fuse_set_signal_handlers(fs->session);
    if (config == NULL || status != 0) {
        return ENOMEM;
    }
    fuse_loop_cfg_set_clone_fd(config, 1);
    fuse_loop_cfg_set_max_threads(config, 10);
    status = threads ? fuse_session_loop_mt(fs->session, config) : fuse_session_loop(fs->session);
    fuse_remove_signal_handlers(fs->session);
    fuse_loop_cfg_destroy(config);
    return status < 0 ? -status : 0;
}

static int mount_and_serve(struct fs *fs, const char *loop)
{
    bool own = strncmp(loop, "libfuse", 7) != 0;
    int status = own ? transport_prepare(&fs->transport) : 0;
    if (status != 0) {
        report("%s", fs->transport.reason);
        return EX_UNAVAILABLE;
    }
    if (fuse_session_mount(fs->session, fs->options->mountpoint) != 0) {
        transport_stop(&fs->transport);
        return EX_UNAVAILABLE;
    }
    if (own) {
        transport_attach(&fs->transport);
    }
    status = own ? serve_own(fs) : serve_with_libfuse(fs, strcmp(loop, "libfuse") != 0);
    fuse_session_unmount(fs->session);
    return status == 0 ? 0 : EX_OSERR;
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        enum transport_choice transport;
    } loops[] = {{"auto", TRANSPORT_AUTO},
                 {"uring", TRANSPORT_URING},
                 {"plain", TRANSPORT_PLAIN},
                 {"libfuse", TRANSPORT_PLAIN},
                 {"libfuse-threads", TRANSPORT_PLAIN}};
    static struct fs fs;
    struct fs_options options = {0};
    char name[] = "walrusfs-null";
    char *session_argv[] = {name, NULL};
    struct fuse_args args = FUSE_ARGS_INIT(1, session_argv);
    size_t which = 0;
    while (argc == 3 && which < sizeof loops / sizeof loops[0] && strcmp(argv[1], loops[which].name) != 0) {
        which++;
    }
    if (argc != 3 || which == sizeof loops / sizeof loops[0]) {
        report("usage: walrusfs-null auto|uring|plain|libfuse|libfuse-threads MOUNTPOINT");
        return EX_USAGE;
    }
    options.transport = loops[which].transport;
    options.mountpoint = argv[2];
    fs.options = &options;
    if (node_table_init(&fs.nodes) != 0) {
        return EX_OSERR;
    }
    fs.session = fuse_session_new(&args, &null_operations, sizeof null_operations, &fs);
    if (fs.session == NULL) {
        return EX_OSERR;
    }
    struct request_host host = {.session = fs.session, .fs = &fs, .on_failure = stop, .context = &fs.transport};
    transport_init(&fs.transport, &host, &options);
    if (strncmp(argv[1], "libfuse", 7) != 0) {
        signals_block();
    }
    int code = mount_and_serve(&fs, argv[1]);
    fuse_session_destroy(fs.session);
    fuse_opt_free_args(&args);
    node_table_fini(&fs.nodes);
    transport_fini(&fs.transport);
    return code;
}
