#include "service/replica/machine.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/core/holders.h"
#include "service/core/local.h"
#include "service/core/mutation_codec.h"

/* Kinds that cannot make retention keep more. Every other kind cancels the trims that were computed before it. */
#define ROUTINE_KINDS                                                                                                  \
    (MUTATION_BIT(MUTATION_APPEND) | MUTATION_BIT(MUTATION_APPEND_TOPICS) | MUTATION_BIT(MUTATION_SYNC) |              \
     MUTATION_BIT(MUTATION_TOPIC_SYNC) | MUTATION_BIT(MUTATION_TOPIC_CREATE) | MUTATION_BIT(MUTATION_TOPIC_TRIM) |     \
     MUTATION_BIT(MUTATION_EXPIRE))

#define BULK_APPEND_BYTES ((size_t)16 << 10)
#define WRITE_BACK_BYTES ((uint64_t)4 << 20)

/* One command of a chunk. */
struct step {
    struct machine *machine;
    const struct chunk *chunk;
    struct mutation_result result;
};

void machine_init(struct machine *machine, struct service *service, struct outbox *outbox)
{
    *machine = (struct machine){.service = service, .outbox = outbox};
    pthread_mutex_init(&machine->mutex, NULL);
}

void machine_clear_locked(struct machine *machine)
{
    for (size_t i = 0; i < machine->session_count; i++)
        buffer_free(&machine->sessions[i].partial);
    free(machine->sessions);
    machine->sessions = NULL;
    machine->session_count = 0;
    segments_clear(&machine->segments);
}

void machine_fini(struct machine *machine)
{
    machine_clear_locked(machine);
    pthread_mutex_destroy(&machine->mutex);
}

struct session *machine_add_session_locked(struct machine *machine)
{
    struct session *grown = reallocarray(machine->sessions, machine->session_count + 1, sizeof *grown);
    if (grown == NULL)
        return NULL;
    machine->sessions = grown;
    grown[machine->session_count] = (struct session){0};
    return &grown[machine->session_count++];
}

/* ---- mutations ---- */

static enum walrus_code note_appended(struct step *step, uint64_t topic_id, uint64_t first, uint64_t count)
{
    struct machine *machine = step->machine;
    pthread_mutex_lock(&machine->mutex);
    int sealed = segments_note(&machine->segments, topic_id, first, first + count, step->chunk->leader);
    pthread_mutex_unlock(&machine->mutex);
    if (sealed > 0)
        machine->sealed_by = step->chunk->leader;
    return sealed < 0 ? service_fail_memory(step->result.error, "seal a segment") : WALRUS_OK;
}

static enum walrus_code apply_append(struct step *step, struct mutation *mutation)
{
    bool several = mutation->kind == MUTATION_APPEND_TOPICS;
    struct walrus_receipt only = {0};
    struct walrus_receipt *own = NULL;
    if (mutation->result.receipts == NULL && several) {
        own = calloc(mutation->count + 1, sizeof *own);
        if (own == NULL)
            return service_fail_memory(step->result.error, "append a batch");
    }
    if (mutation->result.receipts == NULL)
        mutation->result.receipts = several ? own : &only;
    const struct walrus_receipt *receipts = mutation->result.receipts;
    enum walrus_code code = mutation_apply(step->machine->service, mutation);
    if (code == WALRUS_OK && !several)
        code = note_appended(step, mutation->topic->id, receipts->sequence, mutation->count);
    for (size_t i = 0; several && code == WALRUS_OK && i < mutation->count; i++)
        code = note_appended(step, mutation->batch[i].topic->id, receipts[i].sequence, 1);
    free(own);
    return code;
}

static void forget_segments(struct machine *machine, uint64_t topic_id)
{
    pthread_mutex_lock(&machine->mutex);
    segments_forget(&machine->segments, topic_id);
    pthread_mutex_unlock(&machine->mutex);
}

/* A restorable topic keeps its segments until it is purged. */
static enum walrus_code apply_deletion(struct machine *machine, struct mutation *mutation)
{
    struct walrus_node node = {0};
    uint64_t restorable = 0;
    uint64_t *wanted = mutation->result.number;
    (void)walrus_lookup(machine->service->log, mutation->name, &node, NULL);
    mutation->result.number = &restorable;
    enum walrus_code code = mutation_apply(machine->service, mutation);
    mutation->result.number = wanted;
    if (wanted != NULL)
        *wanted = restorable;
    if (code == WALRUS_OK && !restorable)
        forget_segments(machine, node.id);
    return code;
}

struct purge {
    struct machine *machine;
    const char *name; /* NULL: any */
};

static int forget_if_named(const struct walrus_deleted_topic *topic, void *context)
{
    const struct purge *purge = context;
    if (purge->name == NULL || strcmp(topic->name, purge->name) == 0)
        forget_segments(purge->machine, topic->id);
    return 0;
}

static enum walrus_code apply_purge(struct machine *machine, struct mutation *mutation)
{
    struct purge purge = {machine, mutation->name};
    enum walrus_code code = WALRUS_OK;
    if (mutation->id == 0)
        code = walrus_deleted_list(machine->service->log, forget_if_named, &purge, mutation->result.error);
    if (code == WALRUS_OK)
        code = mutation_apply(machine->service, mutation);
    if (code == WALRUS_OK && mutation->id != 0)
        forget_segments(machine, mutation->id);
    return code;
}

/* Taking or rejecting a job can append it to a dead-letter topic. */
static enum walrus_code apply_other(struct step *step, struct mutation *mutation)
{
    struct dead_letters letters = {0};
    mutation->result.dead_letters = &letters;
    enum walrus_code code = mutation_apply(step->machine->service, mutation);
    mutation->result.dead_letters = NULL;
    if (letters.count > 0 && note_appended(step, letters.topic_id, letters.first_sequence, letters.count) != WALRUS_OK)
        return WALRUS_E_NO_MEMORY;
    return code;
}

/*
 * Otherwise an image would write everything at once, and the Raft log's syncs would wait behind it. Small appends do
 * not count, because their pages would be written again and again.
 */
static void write_back_early(struct machine *machine, size_t append_bytes)
{
    machine->bulk_bytes += append_bytes >= BULK_APPEND_BYTES ? append_bytes : 0;
    if (machine->bulk_bytes < WRITE_BACK_BYTES)
        return;
    machine->bulk_bytes = 0;
    walrus_write_back(machine->service->log);
}

static bool is_routine(const struct mutation *mutation)
{
    return (MUTATION_BIT(mutation->kind) & ROUTINE_KINDS) != 0 ||
           (mutation->holder.session != 0 && mutation->kind != MUTATION_CURSOR_SET &&
            mutation->kind != MUTATION_CURSOR_OPEN);
}

static enum walrus_code apply_mutation(struct step *step, const uint8_t *body, size_t size, bool is_expiry)
{
    struct machine *machine = step->machine;
    struct decoded_mutation decoded;
    struct mutation *mutation = &decoded.mutation;
    enum walrus_code code = mutation_decode(body, size, &decoded, step->result.error);
    if (code != WALRUS_OK)
        return code;
    mutation->stamp.time_ns = machine->time_ns;
    mutation->result = step->result;
    if (!is_expiry && !is_routine(mutation))
        machine->policy_version++;
    if (mutation->kind == MUTATION_SYNC || mutation->kind == MUTATION_TOPIC_SYNC)
        code = WALRUS_OK; /* everything before it is durable in the Raft log */
    else if (mutation->kind == MUTATION_APPEND || mutation->kind == MUTATION_APPEND_TOPICS)
        code = apply_append(step, mutation);
    else if (mutation->kind == MUTATION_TOPIC_DELETE || mutation->kind == MUTATION_TOPIC_UNLINK)
        code = apply_deletion(machine, mutation);
    else if (mutation->kind == MUTATION_TOPIC_PURGE)
        code = apply_purge(machine, mutation);
    else
        code = apply_other(step, mutation);
    if (code == WALRUS_OK && mutation->kind == MUTATION_APPEND)
        write_back_early(machine, size);
    decoded_mutation_free(&decoded);
    return code;
}

/* ---- sessions ---- */

struct saved_handles {
    uint64_t session;
    struct buffer *opens;
};

static int save_open(const struct mutation *open, struct walrus_cursor *cursor, void *context)
{
    const struct saved_handles *saved = context;
    uint64_t sequence = 0;
    /* If the topic or group is gone, its name may belong to a new one. */
    if ((saved->session != 0 && open->holder.session != saved->session) ||
        walrus_cursor_get(cursor, &sequence, NULL) == WALRUS_E_DELETED)
        return 0;
    size_t size = mutation_encoded_size(open);
    wire_put_number(saved->opens, size);
    uint8_t *bytes = buffer_extend(saved->opens, size);
    if (bytes != NULL)
        (void)mutation_encode(open, bytes);
    return 0;
}

void machine_save_handles(struct machine *machine, uint64_t session, struct buffer *opens)
{
    (void)holders_list(machine->service->holders, save_open, &(struct saved_handles){session, opens});
}

static enum walrus_code close_handles(struct machine *machine, uint64_t session, struct walrus_error *error)
{
    struct mutation end = {.kind = MUTATION_END_SESSION,
                           .stamp.time_ns = machine->time_ns,
                           .holder.session = session,
                           .result.error = error};
    return mutation_apply(machine->service, &end);
}

/* Closing a handle gives its entries back. The handles are opened again, because their node may only be cut off. */
static enum walrus_code release_claims(struct step *step, uint64_t session)
{
    struct buffer saved = {0};
    machine_save_handles(step->machine, session, &saved);
    enum walrus_code code = saved.failed ? service_fail_memory(step->result.error, "release a session")
                                         : close_handles(step->machine, session, step->result.error);
    struct wire_reader opens = {.at = saved.bytes, .left = saved.length};
    while (!mutation_failed_locally(code) && opens.left > 0) {
        struct walrus_slice open = wire_block(&opens);
        code = apply_mutation(step, open.data, open.length, false);
    }
    buffer_free(&saved);
    return code;
}

static enum walrus_code end_session(struct step *step, uint64_t id, enum session_state state)
{
    struct machine *machine = step->machine;
    if (id == 0)
        return WALRUS_OK;
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.session == id)
            machine->sessions[i].state = state;
    }
    pthread_mutex_unlock(&machine->mutex);
    return state == SESSION_RELEASED ? release_claims(step, id) : close_handles(machine, id, step->result.error);
}

/* ---- commands ---- */

static enum walrus_code execute(struct step *step, uint32_t type, const uint8_t *body, size_t size)
{
    uint64_t number = size >= 8 ? wire_load64(body) : 0;
    switch (type) {
    case COMMAND_BARRIER:
        return WALRUS_OK;
    case COMMAND_MUTATION:
        return apply_mutation(step, body, size, false);
    case COMMAND_EXPIRY:
        return size >= 8 && number == step->machine->policy_version ? apply_mutation(step, body + 8, size - 8, true)
                                                                    : WALRUS_OK;
    case COMMAND_RELEASE:
        return end_session(step, number, SESSION_RELEASED);
    case COMMAND_FORGET:
        return end_session(step, number, SESSION_FORGOTTEN);
    default:
        return service_fail(step->result.error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "command type %" PRIu32 " needs a newer version of walrus", type);
    }
}

static bool is_own(const struct machine *machine, const struct origin *origin)
{
    return origin->session == outbox_origin(machine->outbox)->session;
}

static enum walrus_code run_command(struct machine *machine, const struct chunk *chunk, const uint8_t *command,
                                    struct walrus_error *error)
{
    struct mutation *waiter = is_own(machine, &chunk->origin) ? outbox_claim(machine->outbox) : NULL;
    struct step step = {.machine = machine, .chunk = chunk};
    if (waiter != NULL)
        step.result = waiter->result;
    step.result.error = error;
    enum walrus_code code =
        execute(&step, wire_load32(command + 4), command + COMMAND_HEADER_BYTES, wire_load32(command));
    bool fatal = mutation_failed_locally(code) || code == WALRUS_E_VERSION;
    if (waiter != NULL) {
        waiter->result.code = code;
        if (fatal) /* the other nodes apply it */
            waiter->result.code = service_fail(waiter->result.error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                                               "this node failed (%s); the outcome is unknown", error->message);
        else if (code != WALRUS_OK && waiter->result.error != NULL)
            *waiter->result.error = *error;
        waiter->complete(waiter);
    }
    return fatal ? code : WALRUS_OK;
}

/* How many more bytes the command that begins with these needs, as far as they tell. */
static size_t missing_bytes(const uint8_t *bytes, size_t size)
{
    size_t whole = COMMAND_HEADER_BYTES + (size < COMMAND_HEADER_BYTES ? 0 : (size_t)wire_load32(bytes));
    return whole > size ? whole - size : 0;
}

static enum walrus_code run_stream(struct machine *machine, struct session *session, const struct chunk *chunk,
                                   struct walrus_error *error)
{
    struct buffer *partial = &session->partial;
    const uint8_t *at = chunk->payload.data;
    const uint8_t *end = at + chunk->payload.length;
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && at < end) {
        const uint8_t *command = at;
        size_t left = (size_t)(end - at);
        if (partial->length == 0 && missing_bytes(at, left) == 0) {
            at += COMMAND_HEADER_BYTES + wire_load32(at);
        } else {
            size_t wanted = missing_bytes(partial->bytes, partial->length);
            buffer_append(partial, at, wanted < left ? wanted : left);
            at += wanted < left ? wanted : left;
            if (partial->failed)
                return service_fail_memory(error, "receive a large command");
            if (missing_bytes(partial->bytes, partial->length) > 0)
                continue;
            command = partial->bytes;
        }
        session->commands++;
        code = run_command(machine, chunk, command, error);
        buffer_free(partial);
    }
    return code;
}

/* Sets *accepted to the chunk's session if the chunk is its next one. A later run of a node ends the earlier one. */
static enum walrus_code admit(struct machine *machine, const struct chunk *chunk, struct session **accepted,
                              struct walrus_error *error)
{
    struct session *session = NULL;
    uint64_t ended = 0;
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.node == chunk->origin.node)
            session = &machine->sessions[i];
    }
    bool begins = chunk->serial == 1 && (session == NULL || session->origin.epoch < chunk->origin.epoch);
    if (begins && session == NULL)
        session = machine_add_session_locked(machine);
    if (begins && session != NULL) {
        ended = session->origin.session;
        buffer_free(&session->partial);
        *session = (struct session){.origin = chunk->origin};
    }
    if (session != NULL && session->origin.session == chunk->origin.session && session->serial + 1 == chunk->serial) {
        session->serial++;
        session->state = SESSION_ACTIVE;
        *accepted = session;
    }
    pthread_mutex_unlock(&machine->mutex);
    if (begins && session == NULL)
        return service_fail_memory(error, "begin a session");
    return ended != 0 ? close_handles(machine, ended, error) : WALRUS_OK;
}

enum walrus_code machine_apply(struct machine *machine, uint64_t index, const uint8_t *bytes, size_t size,
                               uint64_t now_ms, struct walrus_error *error)
{
    struct chunk chunk;
    struct session *session = NULL;
    uint64_t partial_bytes = 0;
    machine->sealed_by = 0;
    if (index <= machine->applied_index)
        return WALRUS_OK;
    if (!chunk_decode(bytes, size, &chunk))
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "Raft entry %" PRIu64 " is invalid or needs a newer version of walrus", index);
    machine->time_ns = chunk.time_ns > machine->time_ns ? chunk.time_ns : machine->time_ns + 1;
    enum walrus_code code = admit(machine, &chunk, &session, error);
    if (code == WALRUS_OK && session != NULL)
        code = run_stream(machine, session, &chunk, error);
    if (code != WALRUS_OK)
        return code;
    if (session != NULL && is_own(machine, &chunk.origin))
        outbox_passed(machine->outbox, session->serial, session->commands, now_ms);
    for (size_t i = 0; i < machine->session_count; i++)
        partial_bytes += machine->sessions[i].partial.length;
    machine->partial_bytes = partial_bytes;
    machine->applied_index = index;
    return WALRUS_OK;
}
