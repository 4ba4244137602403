#include "network/cluster/machine/outbox.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "service/base/invariant.h"

#define WINDOW_CHUNKS 4U

struct proposal {
    struct proposal *next;
    struct mutation *waiter;
    bool must_apply;
    uint64_t added_ms;
    uint8_t *bytes; /* NULL once all of it is in chunks */
    size_t size;
    size_t cut; /* so much of it is in chunks */
};

/* A list whose `end` points to its last link. */
struct proposals {
    struct proposal *first;
    struct proposal **end;
    uint64_t bytes;
};

struct outbox {
    struct outbox_config config;
    atomic_bool stalled;
    _Atomic uint64_t stall_count;
    _Atomic uint64_t held_until_ms;
    pthread_mutex_t mutex;    /* guards the rest */
    struct proposals waiting; /* not wholly in chunks yet */
    struct proposals sent;
    struct buffer window[WINDOW_CHUNKS]; /* by serial */
    uint64_t passed_serial;
    uint64_t sent_serial;
    uint64_t cut_serial;
    uint64_t passed_commands;
    uint64_t term;
    uint64_t progress_ms;
    atomic_bool stopped; /* also read without the mutex */
};

/* Each chunk that is not applied yet keeps its slot in the window, so that it can be sent again. */
static void check_locked(const struct outbox *outbox)
{
    INVARIANT(outbox->passed_serial <= outbox->sent_serial);
    INVARIANT(outbox->sent_serial <= outbox->cut_serial);
    INVARIANT(outbox->cut_serial - outbox->passed_serial <= WINDOW_CHUNKS);
}

static void push(struct proposals *list, struct proposal *proposal)
{
    proposal->next = NULL;
    *list->end = proposal;
    list->end = &proposal->next;
    list->bytes += proposal->size;
}

static struct proposal *unlink_at(struct proposals *list, struct proposal **link)
{
    struct proposal *proposal = *link;
    INVARIANT(list->bytes >= proposal->size);
    *link = proposal->next;
    list->bytes -= proposal->size;
    if (*link == NULL)
        list->end = link;
    return proposal;
}

static void free_proposal(struct proposal *proposal)
{
    free(proposal->bytes);
    free(proposal);
}

struct outbox *outbox_create(const struct outbox_config *config)
{
    struct outbox *outbox = calloc(1, sizeof *outbox);
    if (outbox == NULL)
        return NULL;
    outbox->config = *config;
    outbox->waiting.end = &outbox->waiting.first;
    outbox->sent.end = &outbox->sent.first;
    pthread_mutex_init(&outbox->mutex, NULL);
    for (unsigned i = 0; i < WINDOW_CHUNKS; i++) {
        if (buffer_extend(&outbox->window[i], CHUNK_BYTES_MAX) == NULL) {
            outbox_destroy(outbox);
            return NULL;
        }
    }
    return outbox;
}

void outbox_destroy(struct outbox *outbox)
{
    if (outbox == NULL)
        return;
    while (outbox->waiting.first != NULL)
        free_proposal(unlink_at(&outbox->waiting, &outbox->waiting.first));
    while (outbox->sent.first != NULL)
        free_proposal(unlink_at(&outbox->sent, &outbox->sent.first));
    for (unsigned i = 0; i < WINDOW_CHUNKS; i++)
        buffer_free(&outbox->window[i]);
    pthread_mutex_destroy(&outbox->mutex);
    free(outbox);
}

const struct origin *outbox_origin(const struct outbox *outbox)
{
    return &outbox->config.origin;
}

struct proposal *proposal_create(enum command_type type, size_t size)
{
    INVARIANT(size <= UINT32_MAX); /* a cut length would shift every later command of the stream */
    struct proposal *proposal = calloc(1, sizeof *proposal);
    uint8_t *bytes = proposal != NULL ? malloc(COMMAND_HEADER_BYTES + size) : NULL;
    if (bytes == NULL) {
        free(proposal);
        return NULL;
    }
    wire_store32(bytes, (uint32_t)size);
    wire_store32(bytes + 4, type);
    proposal->bytes = bytes;
    proposal->size = COMMAND_HEADER_BYTES + size;
    return proposal;
}

uint8_t *proposal_body(struct proposal *proposal)
{
    return proposal->bytes + COMMAND_HEADER_BYTES;
}

static void wake(const struct outbox *outbox)
{
    if (outbox->config.wake != NULL)
        outbox->config.wake(outbox->config.context);
}

static void fail(struct mutation *waiter, const char *cause, bool may_apply)
{
    waiter->result.code = service_fail(waiter->result.error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "%s; %s", cause,
                                       may_apply ? "the outcome is unknown: the change may still be applied"
                                                 : "the change was not applied");
    waiter->complete(waiter);
}

void outbox_add(struct outbox *outbox, struct proposal *proposal, struct mutation *waiter, bool must_apply,
                uint64_t now_ms)
{
    proposal->waiter = waiter;
    proposal->must_apply = must_apply;
    proposal->added_ms = now_ms;
    pthread_mutex_lock(&outbox->mutex);
    bool stopped = outbox->stopped;
    bool has_room = outbox->cut_serial - outbox->passed_serial < WINDOW_CHUNKS;
    if (!stopped)
        push(&outbox->waiting, proposal);
    pthread_mutex_unlock(&outbox->mutex);
    if (stopped) {
        free_proposal(proposal);
        if (waiter != NULL)
            fail(waiter, "the node is stopping", false);
    } else if (has_room) {
        wake(outbox);
    }
}

static void cut_locked(struct outbox *outbox)
{
    struct buffer *chunk = &outbox->window[++outbox->cut_serial % WINDOW_CHUNKS];
    size_t used = 0;
    while (outbox->waiting.first != NULL && used < CHUNK_PAYLOAD_MAX) {
        struct proposal *proposal = outbox->waiting.first;
        size_t left = proposal->size - proposal->cut;
        size_t size = left < CHUNK_PAYLOAD_MAX - used ? left : CHUNK_PAYLOAD_MAX - used;
        memcpy(chunk->bytes + CHUNK_HEADER_BYTES + used, proposal->bytes + proposal->cut, size);
        used += size;
        proposal->cut += size;
        if (proposal->cut == proposal->size) {
            free(proposal->bytes);
            proposal->bytes = NULL;
            push(&outbox->sent, unlink_at(&outbox->waiting, &outbox->waiting.first));
        }
    }
    INVARIANT(used > 0 && used <= CHUNK_PAYLOAD_MAX);
    chunk_finish(chunk->bytes, &outbox->config.origin, outbox->cut_serial, used);
    chunk->length = chunk_size(used);
}

bool outbox_next(struct outbox *outbox, uint64_t term, struct buffer *chunk)
{
    pthread_mutex_lock(&outbox->mutex);
    if (term != outbox->term)
        outbox->sent_serial = outbox->passed_serial;
    outbox->term = term;
    if (outbox->sent_serial == outbox->cut_serial && outbox->waiting.first != NULL &&
        outbox->cut_serial - outbox->passed_serial < WINDOW_CHUNKS)
        cut_locked(outbox);
    bool found = outbox->sent_serial < outbox->cut_serial;
    chunk->length = 0;
    if (found) {
        const struct buffer *next = &outbox->window[(outbox->sent_serial + 1) % WINDOW_CHUNKS];
        struct chunk header;
        INVARIANT(chunk_decode(next->bytes, next->length, &header) && header.serial == outbox->sent_serial + 1);
        INVARIANT(header.origin.epoch == outbox->config.origin.epoch);
        buffer_append(chunk, next->bytes, next->length);
        outbox->sent_serial += !chunk->failed;
    }
    check_locked(outbox);
    pthread_mutex_unlock(&outbox->mutex);
    if (chunk->failed)
        buffer_free(chunk);
    return chunk->length > 0;
}

void outbox_rewind(struct outbox *outbox)
{
    pthread_mutex_lock(&outbox->mutex);
    outbox->sent_serial = outbox->passed_serial;
    pthread_mutex_unlock(&outbox->mutex);
}

void outbox_pass_epoch(struct outbox *outbox, uint64_t epoch)
{
    struct origin *origin = &outbox->config.origin;
    pthread_mutex_lock(&outbox->mutex);
    const bool is_blocked = outbox->passed_serial == 0 && origin->epoch <= epoch;
    if (is_blocked) {
        origin->epoch = epoch + 1;
        outbox->sent_serial = 0;
        for (uint64_t serial = 1; serial <= outbox->cut_serial; serial++) {
            uint8_t *bytes = outbox->window[serial % WINDOW_CHUNKS].bytes;
            chunk_finish(bytes, origin, serial, wire_load32(bytes + 4));
        }
    }
    check_locked(outbox);
    pthread_mutex_unlock(&outbox->mutex);
    if (is_blocked)
        wake(outbox);
}

/* Removes the oldest command that is wholly in chunks, if fewer than `count` have passed. */
static bool pass_one(struct outbox *outbox, uint64_t count, struct mutation **waiter)
{
    struct proposal *proposal = NULL;
    pthread_mutex_lock(&outbox->mutex);
    if (outbox->passed_commands < count && outbox->sent.first != NULL) {
        proposal = unlink_at(&outbox->sent, &outbox->sent.first);
        outbox->passed_commands++;
    }
    pthread_mutex_unlock(&outbox->mutex);
    if (proposal == NULL)
        return false;
    *waiter = proposal->waiter;
    free_proposal(proposal);
    return true;
}

struct mutation *outbox_claim(struct outbox *outbox)
{
    struct mutation *waiter = NULL;
    /* Cleared first: the waiter's next read must not skip its barrier. */
    atomic_store(&outbox->stalled, false);
    (void)pass_one(outbox, UINT64_MAX, &waiter);
    return waiter;
}

void outbox_passed(struct outbox *outbox, uint64_t serial, uint64_t commands, uint64_t now_ms)
{
    struct mutation *waiter = NULL;
    while (pass_one(outbox, commands, &waiter)) {
        if (waiter != NULL)
            fail(waiter, "this node had fallen behind and lost the result", true);
    }
    pthread_mutex_lock(&outbox->mutex);
    bool progress = serial > outbox->passed_serial && serial <= outbox->cut_serial;
    if (progress) {
        outbox->passed_serial = serial;
        outbox->sent_serial = outbox->sent_serial > serial ? outbox->sent_serial : serial;
        outbox->progress_ms = now_ms;
        atomic_store(&outbox->stalled, false);
    }
    check_locked(outbox);
    bool more = progress && outbox->waiting.first != NULL;
    pthread_mutex_unlock(&outbox->mutex);
    if (more)
        wake(outbox);
}

/* The waiter hears that the change was not applied, so no byte of it may be in a chunk. */
static void withdraw(struct proposals *list, struct proposal **link)
{
    INVARIANT((*link)->cut == 0 && !(*link)->must_apply);
    free_proposal(unlink_at(list, link));
}

/* Takes the first waiter from a list that was added at or before `due_ms`. */
static struct mutation *take_due_locked(struct proposals *list, uint64_t due_ms, bool *may_apply)
{
    for (struct proposal **link = &list->first; *link != NULL && (*link)->added_ms <= due_ms; link = &(*link)->next) {
        struct proposal *proposal = *link;
        struct mutation *waiter = proposal->waiter;
        if (waiter == NULL)
            continue;
        proposal->waiter = NULL;
        /*
         * A command that has bytes in a chunk cannot be taken back, because a leader may have that chunk. So its caller
         * must hear that the outcome is unknown.
         */
        *may_apply = proposal->cut > 0 || proposal->must_apply;
        if (!*may_apply)
            withdraw(list, link);
        return waiter;
    }
    return NULL;
}

static void fail_due(struct outbox *outbox, uint64_t due_ms, const char *cause)
{
    for (;;) {
        struct mutation *waiter = NULL;
        bool may_apply = true;
        pthread_mutex_lock(&outbox->mutex);
        if (outbox->progress_ms <= due_ms)
            waiter = take_due_locked(&outbox->sent, due_ms, &may_apply);
        if (outbox->progress_ms <= due_ms && waiter == NULL)
            waiter = take_due_locked(&outbox->waiting, due_ms, &may_apply);
        if (waiter != NULL)
            atomic_store(&outbox->stalled, true);
        pthread_mutex_unlock(&outbox->mutex);
        if (waiter == NULL)
            return;
        fail(waiter, cause, may_apply);
    }
}

void outbox_expire(struct outbox *outbox, uint64_t now_ms)
{
    if (now_ms >= outbox->config.timeout_ms)
        fail_due(outbox, now_ms - outbox->config.timeout_ms,
                 "a majority of the cluster did not answer in time (see --write-timeout and 'walrus cluster status')");
}

bool outbox_is_stalled(struct outbox *outbox)
{
    return atomic_load(&outbox->stalled) || atomic_load(&outbox->stopped);
}

bool outbox_has_timed_out(struct outbox *outbox)
{
    /* In this order, because a stop also stalls the outbox when it fails a waiter. */
    return atomic_load(&outbox->stalled) && !atomic_load(&outbox->stopped);
}

void outbox_stall(struct outbox *outbox)
{
    atomic_fetch_add(&outbox->stall_count, 1);
    atomic_store(&outbox->stalled, true);
}

uint64_t outbox_stall_count(struct outbox *outbox)
{
    return atomic_load(&outbox->stall_count);
}

bool outbox_has_begun(struct outbox *outbox)
{
    pthread_mutex_lock(&outbox->mutex);
    bool begun = outbox->passed_serial > 0;
    pthread_mutex_unlock(&outbox->mutex);
    return begun;
}

uint64_t outbox_pending_bytes(struct outbox *outbox)
{
    pthread_mutex_lock(&outbox->mutex);
    uint64_t bytes = outbox->waiting.bytes + outbox->sent.bytes;
    pthread_mutex_unlock(&outbox->mutex);
    return bytes;
}

void outbox_hold(struct outbox *outbox, uint64_t until_ms)
{
    outbox->held_until_ms = until_ms;
}

uint64_t outbox_held_until_ms(struct outbox *outbox)
{
    return outbox->held_until_ms;
}

void outbox_stop(struct outbox *outbox)
{
    outbox->held_until_ms = 0;
    pthread_mutex_lock(&outbox->mutex);
    outbox->stopped = true;
    pthread_mutex_unlock(&outbox->mutex);
    fail_due(outbox, UINT64_MAX, "the node is stopping");
}
