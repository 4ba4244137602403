#include "network/cluster/raft/raft_writes.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/space.h"
#include "network/cluster/replica/spares.h"

#define SPACE_RETRY_MS 100
#define VOTE_FILES 2

struct append {
    struct raft_io_append own;
    struct raft_node *node;
    struct raft_io_append *request;
    bool follows_truncation;
};

int raft_writes_stop_on_error(struct raft_node *node, int status)
{
    struct walrus_error error;
    if (status != 0 && !replica_is_stopping(node->replica)) {
        (void)service_fail(&error, WALRUS_E_IO, EIO, "cannot write the Raft log: %s", raft_strerror(status));
        replica_fail(node->replica, &error);
    }
    return status;
}

/* libraft returns the same error for every failed write. Only its message has the reason. */
static bool lacked_space(const struct raft_io *io)
{
    return strstr(io->errmsg, uv_strerror(UV_ENOSPC)) != NULL;
}

int raft_writes_init(struct raft_node *node, raft_id id, const char *address)
{
    struct space_draw draw = {.replica = node->replica};
    int status;
    do
        status = node->unguarded.init(&node->io, id, address);
    while (space_retry(&draw, status != 0 && (status == RAFT_NOSPACE || lacked_space(&node->io))));
    if (status == 0)
        node->io.errmsg[0] = '\0'; /* lacked_space() must not find an old message */
    return status;
}

/*
 * libraft overwrites its term and vote in place, so they usually need no space. They do on a file system that copies
 * on write. libraft cannot take a new term back, so the loop waits here. To its peers the node is
 * silent meanwhile.
 */
static int store_vote(struct raft_node *node, int (*store)(struct raft_io *, unsigned long long),
                      unsigned long long number)
{
    struct replica *replica = node->replica;
    int status = store(&node->io, number);
    if (status == 0 || !lacked_space(&node->io))
        return raft_writes_stop_on_error(node, status);
    struct space_draw draw = {.replica = replica};
    bool has_set_full = false; /* if the applier or the saver has set that state, it is theirs to end */
    /* libraft writes its files in turn, and counts failed attempts too. The next start needs two adjacent counts. */
    for (unsigned stored_count = 0; stored_count < VOTE_FILES;) {
        if (status != 0 && (!lacked_space(&node->io) || replica_is_stopping(replica)))
            return raft_writes_stop_on_error(node, status);
        if (status != 0 && !space_retry(&draw, true)) {
            has_set_full |= !replica->is_full;
            health_set_full(replica, true);
            outbox_expire(replica->outbox, monotonic_ms());
            sleep_ms(SPACE_RETRY_MS);
        }
        status = store(&node->io, number);
        stored_count = status == 0 ? stored_count + 1 : 0;
    }
    (void)space_retry(&draw, false);
    if (has_set_full)
        health_set_full(replica, false);
    return 0;
}

int raft_writes_set_term(struct raft_node *node, raft_term term)
{
    return store_vote(node, node->unguarded.set_term, term);
}

int raft_writes_set_vote(struct raft_node *node, raft_id vote)
{
    return store_vote(node, node->unguarded.set_vote, vote);
}

/* After a failure store_vote() creates the file. */
void raft_writes_prepare_vote(struct raft_node *node)
{
    if (faccessat(node->replica->files.shard_fd, "raft/metadata2", F_OK, 0) != 0)
        (void)node->unguarded.set_vote(&node->io, node->stored_vote);
}

/* The events of a write come from the loop's thread. Any thread may emit the others, which serve LIBRAFT_TRACE. */
static void on_event(struct raft_tracer *tracer, int type, const void *info)
{
    struct raft_node *node = tracer->impl;
    if (type == RAFT_UV_TRACER_WRITE_SUBMIT)
        node->writes.state = WRITE_RUNNING;
    else if (type == RAFT_UV_TRACER_WRITE_COMPLETE)
        node->writes.state = WRITE_ENDED;
    else if (node->raft.tracer != NULL)
        node->raft.tracer->emit(node->raft.tracer, type, info);
}

void raft_writes_watch(struct raft_node *node)
{
    node->writes.tracer = (struct raft_tracer){.impl = node, .version = 2, .emit = on_event};
    raft_uv_set_tracer(&node->io, &node->writes.tracer);
}

/*
 * Guard: libraft appends after a truncation that has failed. The stop gives the new segment a name with its indexes. So
 * the next start completes the truncation, or finds an overlap or a gap and is in doubt.
 */
static void check_truncation(struct raft_node *node)
{
    struct walrus_error error;
    int status = raft_files_check_truncated(node->replica->files.raft_path, node->truncated_index);
    if (status == 0)
        return;
    (void)service_fail(&error, WALRUS_E_IO, status == EEXIST ? EIO : status,
                       "cannot remove replaced entries from the Raft log: %s",
                       status == EEXIST ? "check the disk and its free space" : strerror(status));
    replica_fail(node->replica, &error);
}

/* libraft calls this at once for each append of a write that has succeeded. A stopping replica acknowledges none. */
static void on_appended(struct raft_io_append *own, int status)
{
    const struct append append = *(struct append *)own->data;
    struct raft_node *node = append.node;
    free(own->data);
    if (raft_writes_stop_on_error(node, status) == 0 && node->writes.state == WRITE_ENDED)
        node->writes.state = WRITE_NONE;
    /* The truncation may have needed no copy, or may never have come. */
    if (node->replica->space.has_reserved_copy && status == 0 && (append.follows_truncation || !raft_truncates(node)))
        spares_drop_copy(node->replica);
    if (append.follows_truncation && raft_truncates(node) && !replica_is_stopping(node->replica))
        check_truncation(node);
    append.request->cb(append.request, replica_is_stopping(node->replica) ? RAFT_CANCELED : status);
}

int raft_writes_append(struct raft_node *node, struct raft_io_append *request, const struct raft_entry entries[],
                       unsigned count, raft_io_append_cb appended)
{
    struct append *append = malloc(sizeof *append);
    if (append == NULL)
        return RAFT_NOMEM;
    *append = (struct append){
        .own.data = append, .node = node, .request = request, .follows_truncation = raft_truncates(node)};
    request->cb = appended;
    int status = node->unguarded.append(&node->io, &append->own, entries, count, on_appended);
    if (status != 0)
        free(append);
    return status;
}

/* After a failure libraft would stay in its install for good. */
static void on_installed(struct raft_io_snapshot_put *own, int status)
{
    struct raft_node *node = own->data;
    struct raft_io_snapshot_put *request = node->writes.install_request;
    (void)raft_writes_stop_on_error(node, status);
    /* Guard: libraft leaks a snapshot whose install succeeds after raft_close(). */
    request->cb(request, replica_is_stopping(node->replica) ? RAFT_CANCELED : status);
}

int raft_writes_install(struct raft_node *node, struct raft_io_snapshot_put *request,
                        const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb stored)
{
    request->cb = stored;
    node->writes.install_request = request;
    node->writes.install.data = node;
    return node->unguarded.snapshot_put(&node->io, 0, &node->writes.install, snapshot, on_installed);
}

void raft_writes_check(struct raft_node *node)
{
    if (node->writes.state == WRITE_ENDED)
        (void)raft_writes_stop_on_error(node, RAFT_IOERR);
}

/* A stopping replica takes no further entries, so its writes come to an end. */
bool raft_writes_delay_close(const struct raft_node *node)
{
    return node->writes.state == WRITE_RUNNING;
}
