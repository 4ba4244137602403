/*
 * remote_submit.c - sends a mutation to the daemon.
 *
 * The kinds that the first version of the protocol had use its requests, so that they work with every daemon. All
 * others travel encoded in CONTROL_MUTATE.
 */
#include "service/control/remote_calls.h"

#include <stdlib.h>

#include "service/core/mutation_codec.h"

/* The arguments of a request, in the order in which every request has them. */
enum argument {
    HANDLE = 1 << 0, /* the topic or else the cursor */
    NAME = 1 << 1,
    CONSISTENCY = 1 << 2,
    SETTINGS = 1 << 3,
    FLAGS = 1 << 4,
    LEASE_AND_LIMITS = 1 << 5,
    SEQUENCE = 1 << 6,
    COUNT = 1 << 7,
};

static const struct {
    enum control_call call;
    unsigned arguments;
} plain_calls[MUTATION_KIND_END] = {
    [MUTATION_SYNC] = {CONTROL_SYNC, 0},
    [MUTATION_NAMESPACE_REMOVE] = {CONTROL_NAMESPACE_REMOVE, NAME},
    [MUTATION_TOPIC_DELETE] = {CONTROL_TOPIC_DELETE, NAME},
    [MUTATION_TOPIC_CONFIGURE] = {CONTROL_TOPIC_CONFIGURE, HANDLE | SETTINGS | FLAGS},
    [MUTATION_TOPIC_SYNC] = {CONTROL_TOPIC_SYNC, HANDLE},
    [MUTATION_TOPIC_TRIM] = {CONTROL_TOPIC_TRIM, HANDLE | SEQUENCE},
    [MUTATION_GROUP_CREATE] = {CONTROL_GROUP_CREATE, NAME | CONSISTENCY},
    [MUTATION_GROUP_CONFIGURE] = {CONTROL_GROUP_CONFIGURE, NAME | CONSISTENCY},
    [MUTATION_GROUP_DELETE] = {CONTROL_GROUP_DELETE, NAME},
    [MUTATION_CURSOR_OPEN] = {CONTROL_CURSOR_OPEN, HANDLE | NAME | CONSISTENCY},
    [MUTATION_CURSOR_CLOSE] = {CONTROL_CURSOR_CLOSE, HANDLE},
    [MUTATION_CURSOR_TAKE] = {CONTROL_CURSOR_TAKE, HANDLE | FLAGS | LEASE_AND_LIMITS},
    [MUTATION_ACKNOWLEDGE] = {CONTROL_CURSOR_ACKNOWLEDGE, HANDLE | SEQUENCE | COUNT},
    [MUTATION_GIVE_BACK] = {CONTROL_CURSOR_GIVE_BACK, HANDLE | SEQUENCE | COUNT},
    [MUTATION_CURSOR_SET] = {CONTROL_CURSOR_SET, HANDLE | SEQUENCE},
    [MUTATION_CURSOR_SKIP] = {CONTROL_CURSOR_SKIP_DAMAGE, HANDLE},
    [MUTATION_CURSOR_DELETE] = {CONTROL_CURSOR_DELETE, HANDLE | NAME},
    [MUTATION_FORGET_DAMAGED] = {CONTROL_CURSORS_FORGET_DAMAGED, 0},
};

static void put_arguments(struct control_writer *request, const struct mutation *mutation, unsigned arguments)
{
    if ((arguments & HANDLE) != 0)
        control_put_number(request, mutation->topic != NULL ? mutation->topic->number : mutation->cursor->number);
    if ((arguments & NAME) != 0)
        control_put_text(request, mutation->name);
    if ((arguments & CONSISTENCY) != 0)
        control_put_optional(request, &control_consistency_table,
                             mutation->has_consistency ? &mutation->consistency : NULL);
    if ((arguments & SETTINGS) != 0)
        control_put_struct(request, &control_topic_settings_table, &mutation->settings);
    if ((arguments & FLAGS) != 0)
        control_put_number(request, mutation->flags);
    if ((arguments & LEASE_AND_LIMITS) != 0) {
        control_put_number(request, mutation->lease_ms);
        control_put_struct(request, &control_limits_table, &mutation->limits);
    }
    if ((arguments & SEQUENCE) != 0)
        control_put_number(request, mutation->sequence);
    if ((arguments & COUNT) != 0)
        control_put_number(request, mutation->count);
}

/* A reply has a number, entries, or both in this order. */
static enum walrus_code call_for_result(struct connection *remote, enum control_call call, uint64_t *number,
                                        const struct mutation_result *result)
{
    enum walrus_code code = number != NULL ? connection_ask_number(remote, call, number, result->error)
                                           : connection_call(remote, call, NULL, 0, result->error);
    if (code == WALRUS_OK && result->entries != NULL)
        code = connection_take_entries(remote, result->entries, result->error);
    return code;
}

static enum walrus_code send_plain(struct connection *remote, const struct mutation *mutation)
{
    uint64_t *number = mutation->kind == MUTATION_CURSOR_OPEN ? &mutation->cursor->number : mutation->result.number;
    put_arguments(connection_begin(remote), mutation, plain_calls[mutation->kind].arguments);
    return call_for_result(remote, plain_calls[mutation->kind].call, number, &mutation->result);
}

static enum walrus_code send_encoded(struct connection *remote, const struct mutation *mutation)
{
    struct control_writer *request = connection_begin(remote);
    uint64_t unwanted;
    control_put_number(request, mutation->topic != NULL ? mutation->topic->number : 0);
    control_put_number(request, mutation->cursor != NULL ? mutation->cursor->number : 0);
    control_put_number(request, mutation_haste_flags(mutation));
    void *room = control_put_room(request, mutation_encoded_size(mutation));
    if (room != NULL)
        (void)mutation_encode(mutation, room);
    return call_for_result(remote, CONTROL_MUTATE,
                           mutation->result.number != NULL ? mutation->result.number : &unwanted, &mutation->result);
}

/* ---- appends ----------------------------------------------------------------------------------------------------- */

static enum walrus_code call_for_receipts(struct connection *remote, enum control_call call,
                                          const struct mutation *append, const struct iovec *payload)
{
    struct walrus_receipt *receipts = append->result.receipts;
    size_t receipt_count = append->kind == MUTATION_APPEND_TOPICS ? append->count : 1;
    enum walrus_code code = connection_call(remote, call, payload, append->count, append->result.error);
    if (code != WALRUS_OK)
        return code;
    for (size_t i = 0; receipts != NULL && i < receipt_count; i++)
        control_get_struct(&remote->reply, &control_receipt_table, &receipts[i]);
    return connection_end(remote, append->result.error);
}

static struct iovec payload_of(const struct mutation *append, size_t i)
{
    if (append->kind == MUTATION_APPEND_TOPICS)
        return (struct iovec){.iov_base = (void *)append->batch[i].data, .iov_len = append->batch[i].length};
    return (struct iovec){.iov_base = (void *)append->slices[i].data, .iov_len = append->slices[i].length};
}

static enum walrus_code send_append(struct connection *remote, const struct mutation *append)
{
    struct control_writer *request = connection_begin(remote);
    bool names_topics = append->kind == MUTATION_APPEND_TOPICS;
    put_arguments(request, append, names_topics ? FLAGS : HANDLE | FLAGS);
    if (!names_topics && append->count == 1) {
        const struct iovec only = payload_of(append, 0);
        return call_for_receipts(remote, CONTROL_APPEND, append, &only);
    }
    struct iovec *payload = calloc(append->count + 1, sizeof *payload);
    if (payload == NULL)
        return service_fail_memory(append->result.error, "append a batch");
    control_put_number(request, append->count);
    for (size_t i = 0; i < append->count; i++) {
        payload[i] = payload_of(append, i);
        if (names_topics)
            control_put_number(request, append->batch[i].topic->number);
        control_put_number(request, payload[i].iov_len);
    }
    enum walrus_code code =
        call_for_receipts(remote, names_topics ? CONTROL_APPEND_TOPICS : CONTROL_APPEND_BATCH, append, payload);
    free(payload);
    return code;
}

/* ---- all kinds --------------------------------------------------------------------------------------------------- */

static enum walrus_code send_mutation(struct service *service, const struct mutation *mutation)
{
    const struct mutation_result *result = &mutation->result;
    switch (mutation->kind) {
    case MUTATION_APPEND:
    case MUTATION_APPEND_TOPICS:
        return send_append(service->own, mutation);
    case MUTATION_TOPIC_CREATE:
        return remote_topic_open(service, mutation->name, mutation->flags,
                                 mutation->has_settings ? &mutation->settings : NULL, result->topic, result->error);
    case MUTATION_CURSOR_READ:
        return remote_cursor_read(mutation->cursor, &mutation->limits, mutation->flags, result->entries, result->error);
    default:
        return plain_calls[mutation->kind].call != 0 ? send_plain(service->own, mutation)
                                                     : send_encoded(service->own, mutation);
    }
}

enum submit_outcome remote_submit(struct service *service, struct mutation *mutation)
{
    mutation->result.code = send_mutation(service, mutation);
    if (mutation->result.code == WALRUS_OK)
        service_tell_applied(service, mutation);
    return mutation->result.code == WALRUS_E_WOULD_BLOCK ? SUBMIT_WOULD_WAIT : SUBMIT_DONE;
}
