#include "queued_backend.h"

#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "service/core/empty_id.h"
#include "service/core/local.h"
#include "service/core/mutation_codec.h"

struct command {
    struct mutation *submitter;
    size_t length;
    uint8_t bytes[];
};

struct queue {
    int ends[2]; /* a pipe of pointers to commands */
    pthread_t thread;
};

static void require(bool holds)
{
    if (!holds)
        abort();
}

static void *apply_commands(void *argument)
{
    struct service *service = argument;
    const struct queue *queue = service->own;
    void *pointer;
    while (read(queue->ends[0], &pointer, sizeof pointer) == sizeof pointer) {
        struct command *command = pointer;
        struct mutation *submitter = command->submitter;
        struct decoded_mutation decoded;
        require(mutation_decode(command->bytes, command->length, &decoded, NULL) == WALRUS_OK);
        decoded.mutation.result = submitter->result;
        submitter->result.code = mutation_apply(service, &decoded.mutation);
        decoded_mutation_free(&decoded);
        free(command);
        submitter->complete(submitter);
    }
    return NULL;
}

static enum submit_outcome submit(struct service *service, struct mutation *mutation)
{
    const struct queue *queue = service->own;
    struct timespec now;
    if (mutation_must_not_wait(mutation))
        return SUBMIT_WOULD_WAIT;
    mutation->result.code = empty_id_check(service, mutation);
    if (mutation->result.code != WALRUS_OK)
        return SUBMIT_DONE;
    clock_gettime(CLOCK_REALTIME, &now);
    mutation_resolve(mutation, (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec);
    struct command *command = malloc(sizeof *command + mutation_encoded_size(mutation));
    void *pointer = command;
    require(command != NULL);
    command->submitter = mutation;
    command->length = mutation_encode(mutation, command->bytes);
    require(write(queue->ends[1], &pointer, sizeof pointer) == sizeof pointer);
    return SUBMIT_PENDING; // NOLINT(clang-analyzer-unix.Malloc): the thread frees the command
}

static enum walrus_code barrier(struct service *service, enum barrier_reason reason, struct walrus_error *error)
{
    (void)reason;
    return service_submit(service, &(struct mutation){.kind = MUTATION_EXPIRE}, error);
}

static enum walrus_code stop(struct service *service, struct walrus_error *error)
{
    struct queue *queue = service->own;
    (void)error;
    close(queue->ends[1]);
    pthread_join(queue->thread, NULL);
    close(queue->ends[0]);
    free(queue);
    return WALRUS_OK;
}

struct service *queued_backend_open(const struct walrus_options *options)
{
    static const struct service_backend backend = {
        .reads = &local_reads, .submit = submit, .barrier = barrier, .close = stop};
    struct queue *queue = malloc(sizeof *queue);
    struct service *service;
    struct walrus_log *log;
    require(queue != NULL && pipe(queue->ends) == 0);
    require(walrus_open_replica(options, &log, NULL) == WALRUS_OK);
    walrus_replica_set_level(log, LEVEL_NEWEST);
    require(service_create(&backend, queue, log, 2, &service, NULL) == WALRUS_OK);
    local_set_directory(service, options->data_dir);
    require(pthread_create(&queue->thread, NULL, apply_commands, service) == 0);
    return service;
}
