/* submit.c - hands a mutation to the back end and waits for its outcome, at once or in a second step. */
#include "service/core/backend.h"

#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>

/* A mutation that a back end may complete on another thread. */
struct awaited {
    struct mutation mutation; /* first, so that complete() finds the rest */
    sem_t completed;
    struct walrus_error error;
};

static void post_completed(struct mutation *mutation)
{
    sem_post(&((struct awaited *)mutation)->completed);
}

/* True if the outcome is pending. In either case finish() must follow. */
static bool begin(struct service *service, struct awaited *awaited, const struct mutation *mutation)
{
    struct mutation *own = &awaited->mutation;
    *own = *mutation;
    own->complete = post_completed;
    own->result.error = &awaited->error;
    sem_init(&awaited->completed, 0, 0);
    if (own->result.entries != NULL)
        own->result.entries->count = 0;
    own->result.code = mutation_check(own, &awaited->error);
    if (own->result.code != WALRUS_OK)
        return false;
    enum submit_outcome outcome = service->backend->submit(service, own);
    if (outcome == SUBMIT_WOULD_WAIT && own->result.code == WALRUS_OK)
        own->result.code = service_fail(&awaited->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "cannot %s without waiting",
                                        mutation_name(own->kind));
    return outcome == SUBMIT_PENDING;
}

static enum walrus_code finish(struct awaited *awaited, bool is_pending, struct walrus_error *error)
{
    while (is_pending && sem_wait(&awaited->completed) != 0) {
    }
    sem_destroy(&awaited->completed);
    if (awaited->mutation.result.code != WALRUS_OK && error != NULL)
        *error = awaited->error;
    return awaited->mutation.result.code;
}

/* Not inlined, so that the local path does not pay for its stack frame. */
__attribute__((noinline)) static enum walrus_code
submit_and_wait(struct service *service, const struct mutation *mutation, struct walrus_error *error)
{
    struct awaited awaited;
    bool is_pending = begin(service, &awaited, mutation);
    return finish(&awaited, is_pending, error);
}

enum walrus_code service_submit(struct service *service, struct mutation *mutation, struct walrus_error *error)
{
    if (!service->backend->applies_inline)
        return submit_and_wait(service, mutation, error);
    mutation->result.error = error;
    (void)service->backend->submit(service, mutation);
    return mutation->result.code;
}

enum walrus_code service_submit_held(struct service_cursor *cursor, struct mutation *mutation,
                                     struct walrus_error *error)
{
    mutation->holder = cursor->holder;
    mutation->cursor = cursor;
    return service_submit(cursor->service, mutation, error);
}

/* ---- appending in two steps -------------------------------------------------------------------------------------- */

/* The engine does not see this struct walrus_pending, so its pointer can carry the mutation to the second step. */
static enum walrus_code start_elsewhere(struct service *service, struct mutation *append,
                                        struct walrus_pending *pending, struct walrus_error *error)
{
    struct awaited *awaited = malloc(sizeof *awaited);
    if (awaited == NULL)
        return service_fail_memory(error, "append");
    append->deferred = true;
    if (begin(service, awaited, append)) {
        *pending = (struct walrus_pending){.waits = true, .segment = awaited};
        return WALRUS_OK;
    }
    enum walrus_code code = finish(awaited, false, error);
    free(awaited);
    return code;
}

enum walrus_code service_append_start(struct service_topic *topic, const struct walrus_slice *entries,
                                      size_t entry_count, unsigned flags, struct walrus_pending *pending,
                                      struct walrus_receipt *receipt, struct walrus_error *error)
{
    struct mutation append = {.kind = MUTATION_APPEND,
                              .topic = topic,
                              .slices = entries,
                              .count = entry_count,
                              .flags = flags,
                              .result.receipts = receipt};
    if (pending == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot append: no place given for what is pending");
    if (topic->service->backend->applies_inline) {
        append.pending = pending;
        return service_submit(topic->service, &append, error);
    }
    *pending = (struct walrus_pending){0};
    return receipt != NULL ? service_submit(topic->service, &append, error)
                           : start_elsewhere(topic->service, &append, pending, error);
}

enum walrus_code service_append_complete(struct service_topic *topic, const struct walrus_pending *pending,
                                         struct walrus_error *error)
{
    enum walrus_code code;
    if (pending == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot complete an append: nothing pending given");
    if (!pending->waits)
        return WALRUS_OK;
    if (topic->service->backend->applies_inline) {
        code = walrus_append_complete(topic->engine, pending, error);
        if (code == WALRUS_OK)
            service_tell_applied(topic->service, &(struct mutation){.kind = MUTATION_APPEND, .topic = topic});
    } else {
        code = finish(pending->segment, true, error);
        free(pending->segment);
    }
    return code;
}
