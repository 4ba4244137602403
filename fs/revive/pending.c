/*
 * pending.c - a request passes through three stages:
 *
 *   1. The header names the buffer that the device is read into. A request that is only there has not started.
 *   2. The request gets a block, and the header names no buffer any more. The handler starts.
 *   3. The answer is written, and then the block is freed. After a kill in between, the kernel says that it is
 * answered.
 */
#include "fs/revive/pending.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/process/device_hook.h"
#include "fs/revive/ledger.h"

#define BUFFERS_MAX 4096U
#define BUCKETS 4096U
#define INTERRUPT_BIT 1U /* of a request's number */
#define SHORT_ANSWER_BYTES 256

_Static_assert(LEDGER_BYTES + (uint64_t)BUFFERS_MAX * PENDING_BUFFER_BYTES <= LEDGER_FILE_BYTES, "the buffers fit");

/* Guarded by the ledger's lock. */
static struct pendings {
    struct pending_hooks hooks;
    struct ledger_block *buckets[BUCKETS];
    size_t count;
    struct ledger_block *answered; /* by a predecessor */
    bool is_used[BUFFERS_MAX];
    void *inherited[BUFFERS_MAX]; /* buffers with the requests of a predecessor */
} table;

static struct pending *request_in(struct ledger_block *block)
{
    return (struct pending *)block->bytes;
}

static struct ledger_block **find_locked(uint64_t unique)
{
    struct ledger_block **link = &table.buckets[unique / 2 % BUCKETS];
    while (*link != NULL && (*link)->key != unique) {
        link = &(*link)->next;
    }
    return link;
}

static void link_locked(struct ledger_block *block)
{
    struct ledger_block **bucket = &table.buckets[block->key / 2 % BUCKETS];
    block->next = *bucket;
    *bucket = block;
    table.count++;
}

static struct ledger_block *unlink_locked(uint64_t unique)
{
    struct ledger_block **link = find_locked(unique);
    struct ledger_block *block = *link;
    if (block != NULL) {
        *link = block->next;
        table.count--;
    }
    return block;
}

void pending_set_hooks(const struct pending_hooks *hooks)
{
    table.hooks = *hooks;
}

/* ---- buffers ---- */

static void *map_buffer(uint32_t number)
{
    off_t offset = (off_t)LEDGER_BYTES + (off_t)number * (off_t)PENDING_BUFFER_BYTES;
    void *buffer = mmap(NULL, PENDING_BUFFER_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, ledger_fd(), offset);
    return buffer != MAP_FAILED ? buffer : NULL;
}

void *pending_buffer_get(uint32_t *number)
{
    void *buffer = NULL;
    ledger_lock();
    const bool *unused = memchr(table.is_used, false, sizeof table.is_used);
    if (unused != NULL) {
        *number = (uint32_t)(unused - table.is_used);
        buffer = map_buffer(*number);
        table.is_used[*number] = buffer != NULL;
    }
    ledger_unlock();
    if (buffer != NULL) {
        /* The kernel fails a request that it cannot copy. With this page in memory, a successor knows which one. */
        (void)mlock(buffer, 1);
    }
    return buffer;
}

void pending_buffer_free(void *buffer, uint32_t number)
{
    (void)munlock(buffer, 1);
    (void)madvise(buffer, PENDING_BUFFER_BYTES, MADV_REMOVE);
    munmap(buffer, PENDING_BUFFER_BYTES);
    ledger_lock();
    table.is_used[number] = false;
    ledger_unlock();
}

/* ---- receiving and answering ---- */

static bool gets_answer(const struct fuse_in_header *header)
{
    return header->opcode != FUSE_FORGET && header->opcode != FUSE_BATCH_FORGET && header->opcode != FUSE_INTERRUPT &&
           header->opcode != FUSE_NOTIFY_REPLY && header->opcode != FUSE_INIT;
}

/* A request that is received again replaces its block. */
static bool add_locked(const struct fuse_in_header *header, uint32_t buffer, uint32_t starts, uint64_t subject)
{
    struct ledger_block *block = ledger_allocate_locked(header->unique, sizeof(struct pending));
    if (block == NULL) {
        return false;
    }
    struct ledger_block *before = unlink_locked(header->unique);
    struct pending *request = request_in(block);
    atomic_store_explicit(&request->verdict, PENDING_REPEAT, memory_order_relaxed);
    request->buffer = buffer;
    request->starts = starts + (before != NULL ? request_in(before)->starts : 0);
    request->has_changed = request->is_abandoned = false;
    request->is_doubtful = before != NULL && request_in(before)->is_doubtful;
    request->subject = subject;
    size_t wanted = header->opcode == FUSE_WRITE ? sizeof *header + sizeof(struct fuse_write_in) : sizeof request->head;
    memcpy(request->head, header, header->len < wanted ? header->len : wanted);
    atomic_store_explicit(&block->type, LEDGER_REQUEST, memory_order_release);
    link_locked(block);
    if (before != NULL) {
        ledger_free_locked(before);
    }
    return true;
}

void pending_expect(void *buffer, uint32_t number)
{
    /* The buffer may still have an earlier request. A successor must not take that for one that has just arrived. */
    ((struct fuse_in_header *)buffer)->unique = 0;
    atomic_store_explicit(&ledger_header()->receiving, number + 1, memory_order_release);
}

void pending_receive(const void *buffer, ssize_t size)
{
    const struct fuse_in_header *header = buffer;
    _Atomic uint32_t *receiving = &ledger_header()->receiving;
    if (size >= (ssize_t)sizeof *header && gets_answer(header)) {
        uint64_t subject = table.hooks.received(table.hooks.context, header);
        ledger_lock();
        (void)add_locked(header, atomic_load_explicit(receiving, memory_order_relaxed) - 1, 1, subject);
        ledger_unlock();
    }
    atomic_store_explicit(receiving, 0, memory_order_release);
}

/*
 * A kill can make the kernel's copy of an answer fail at the start of a part or a page. The caller then gets EIO,
 * though the successor takes the request for answered. From one page the kernel copies all or nothing.
 */
static ssize_t write_answer(int device_fd, const struct iovec *parts, int part_count)
{
    _Alignas(SHORT_ANSWER_BYTES) unsigned char whole[SHORT_ANSWER_BYTES];
    size_t length = 0;
    for (int i = 0; i < part_count; i++) {
        if (parts[i].iov_len > sizeof whole - length) {
            return device_writev(device_fd, parts, part_count);
        }
        if (parts[i].iov_len > 0) {
            memcpy(whole + length, parts[i].iov_base, parts[i].iov_len);
        }
        length += parts[i].iov_len;
    }
    return write(device_fd, whole, length);
}

ssize_t pending_answer(int device_fd, const struct iovec *parts, int part_count)
{
    struct fuse_out_header *out = parts[0].iov_base;
    ledger_lock();
    struct ledger_block *block = unlink_locked(out->unique);
    ledger_unlock();
    if (block == NULL) {
        return device_writev(device_fd, parts, part_count);
    }
    /* The dead daemon may have carried the request out. Any other error would tell the caller that it had no effect. */
    if (out->error != 0 && request_in(block)->is_doubtful) {
        out->error = -EIO;
    }
    table.hooks.answering(table.hooks.context, request_in(block), parts, part_count);
    ssize_t written = write_answer(device_fd, parts, part_count);
    int status = errno;
    ledger_lock();
    ledger_free_locked(block);
    ledger_unlock();
    errno = status;
    return written;
}

struct pending *pending_find(uint64_t unique)
{
    ledger_lock();
    struct ledger_block *block = *find_locked(unique);
    ledger_unlock();
    return block != NULL ? request_in(block) : NULL;
}

void pending_note_parked(uint64_t unique)
{
    struct pending *request = ledger_is_on() ? pending_find(unique) : NULL;
    if (request != NULL) {
        request->starts = 0;
    }
}

void pending_note_change(uint64_t unique)
{
    struct pending *request = ledger_is_on() ? pending_find(unique) : NULL;
    if (request != NULL) {
        request->has_changed = true;
        atomic_signal_fence(memory_order_seq_cst);
    }
}

/* ---- a successor ---- */

static bool uses_buffer(const struct pending *request)
{
    return request->header.opcode == FUSE_WRITE || (request->header.len > sizeof request->head && request->starts == 0);
}

static int inherit_buffer(uint32_t number)
{
    if (number >= BUFFERS_MAX) {
        return EBADMSG;
    }
    if (table.inherited[number] == NULL && (table.inherited[number] = map_buffer(number)) == NULL) {
        return errno;
    }
    table.is_used[number] = true;
    return 0;
}

static int inherit_unstarted(void)
{
    uint32_t number = ledger_header()->receiving;
    int status = number != 0 ? inherit_buffer(number - 1) : 0;
    const struct fuse_in_header *header = number != 0 && status == 0 ? table.inherited[number - 1] : NULL;
    if (header != NULL && header->unique != 0 && header->len >= sizeof *header && header->len <= PENDING_BUFFER_BYTES &&
        gets_answer(header) && *find_locked(header->unique) == NULL && !add_locked(header, number - 1, 0, 0)) {
        status = ENOMEM;
    }
    if (status == 0) {
        ledger_header()->receiving = 0;
    }
    return status;
}

int pending_attach(void)
{
    size_t count = 0;
    int status = 0;
    struct ledger_block *const *blocks = ledger_found(LEDGER_REQUEST, &count);
    table = (struct pendings){.count = 0};
    for (size_t i = 0; i < count && status == 0; i++) {
        const struct pending *request = request_in(blocks[i]);
        link_locked(blocks[i]);
        status = uses_buffer(request) ? inherit_buffer(request->buffer) : 0;
    }
    return status == 0 ? inherit_unstarted() : status;
}

/*
 * Answers the request's interruption with EAGAIN. The kernel says ENOENT if the request has had its answer. If its
 * caller has received a signal, the kernel sends the interruption again, which the dead daemon may have swallowed.
 */
static bool still_waits(int device_fd, uint64_t unique)
{
    const struct fuse_out_header probe = {.len = sizeof probe, .error = -EAGAIN, .unique = unique | INTERRUPT_BIT};
    return write(device_fd, &probe, sizeof probe) >= 0 || errno == EINVAL;
}

static int compare_requests(const void *left, const void *right)
{
    uint64_t a = (*(struct pending *const *)left)->header.unique;
    uint64_t b = (*(struct pending *const *)right)->header.unique;
    return (a > b) - (a < b);
}

struct pending **pending_list(int device_fd, size_t *count)
{
    *count = 0;
    ledger_lock();
    struct pending **requests = calloc(table.count + 1, sizeof(struct pending *));
    for (size_t i = 0; i < BUCKETS && requests != NULL; i++) {
        for (struct ledger_block *block = table.buckets[i]; block != NULL;) {
            struct ledger_block *next = block->next;
            if (request_in(block)->is_abandoned || still_waits(device_fd, block->key)) {
                requests[(*count)++] = request_in(block);
            } else {
                /* The block stays a request until the old generation goes, because ledger_found() lists it. */
                unlink_locked(block->key)->next = table.answered;
                table.answered = block;
            }
            block = next;
        }
    }
    ledger_unlock();
    if (requests != NULL) {
        qsort(requests, *count, sizeof(struct pending *), compare_requests);
    }
    return requests;
}

const struct pending *pending_broken_write(const struct pending *previous)
{
    bool has_passed = previous == NULL;
    for (struct ledger_block *block = table.answered; block != NULL; block = block->next) {
        const struct pending *request = request_in(block);
        if (has_passed && request->header.opcode == FUSE_WRITE && request->starts == 0) {
            return request;
        }
        has_passed = has_passed || request == previous;
    }
    return NULL;
}

const void *pending_bytes(const struct pending *request)
{
    if (uses_buffer(request)) {
        return table.inherited[request->buffer];
    }
    return request->header.len <= sizeof request->head ? request->head : NULL;
}

void pending_send_verdict(int device_fd, const struct pending *request)
{
    const struct fuse_write_in *in = (const struct fuse_write_in *)(&request->header + 1);
    bool has_count = request->verdict == 0 && request->header.opcode == FUSE_WRITE;
    struct fuse_write_out count = {.size = has_count ? in->size : 0};
    struct fuse_out_header out = {.len = sizeof out + (has_count ? sizeof count : 0),
                                  .error = -request->verdict,
                                  .unique = request->header.unique};
    struct iovec parts[] = {{&out, sizeof out}, {&count, sizeof count}};
    (void)pending_answer(device_fd, parts, has_count ? 2 : 1);
}

/* The flag is shared with every daemon, and their reads must wait. transport_resume() clears it after a kill. */
static ssize_t read_without_waiting(int device_fd, void *buffer)
{
    int flags = fcntl(device_fd, F_GETFL);
    (void)fcntl(device_fd, F_SETFL, flags | O_NONBLOCK);
    ssize_t size = read(device_fd, buffer, PENDING_BUFFER_BYTES);
    int status = errno;
    (void)fcntl(device_fd, F_SETFL, flags);
    errno = status;
    return size;
}

int pending_receive_unstarted(int device_fd, struct pending **request, uint64_t *interrupted)
{
    uint32_t number = 0;
    struct fuse_in_header *header = pending_buffer_get(&number);
    if (header == NULL) {
        return ENOMEM;
    }
    pending_expect(header, number);
    int status = read_without_waiting(device_fd, header) < 0 ? errno : 0;
    if (status == 0 && gets_answer(header)) {
        ledger_lock();
        status = add_locked(header, number, 0, 0) ? 0 : ENOMEM;
        ledger_unlock();
        *request = pending_find(header->unique);
    } else if (status == 0 && header->opcode == FUSE_INTERRUPT) {
        *interrupted = ((const struct fuse_interrupt_in *)(header + 1))->unique;
    }
    ledger_header()->receiving = 0;
    if (*request != NULL && uses_buffer(*request)) {
        table.inherited[number] = header;
    } else {
        pending_buffer_free(header, number);
    }
    return status;
}

void pending_abandon(int device_fd, struct pending *request, int status)
{
    const struct fuse_out_header out = {.len = sizeof out, .error = -status, .unique = request->header.unique};
    /*
     * A successor skips answered requests, but must drop the line or batch of this one. So the mark precedes the
     * answer.
     */
    request->is_abandoned = true;
    atomic_signal_fence(memory_order_seq_cst);
    (void)!write(device_fd, &out, sizeof out);
}

void pending_forget(const struct pending *request)
{
    uint32_t number = request->buffer;
    bool has_buffer = uses_buffer(request);
    ledger_lock();
    ledger_free_locked(unlink_locked(request->header.unique));
    ledger_unlock();
    if (has_buffer) {
        pending_buffer_free(table.inherited[number], number);
        table.inherited[number] = NULL;
    }
}

void pending_end_recovery(void)
{
    ledger_lock();
    while (table.answered != NULL) {
        struct ledger_block *block = table.answered;
        table.answered = block->next;
        ledger_free_locked(block);
    }
    ledger_unlock();
    for (uint32_t number = 0; number < BUFFERS_MAX; number++) {
        if (table.inherited[number] != NULL) {
            pending_buffer_free(table.inherited[number], number);
            table.inherited[number] = NULL;
        }
    }
}
