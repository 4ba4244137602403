#include "network/cluster/machine/machine.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "network/cluster/machine/rename.h"
#include "service/base/crc.h"
#include "service/base/invariant.h"
#include "service/core/holders.h"
#include "service/core/local.h"
#include "service/core/lines.h"
#include "service/core/mutation_codec.h"
#include "network/cluster/machine/digest.h"
#include "network/remote/protocol/revocations.h"

#define BULK_APPEND_BYTES ((size_t)16 << 10)
#define HOLD_MAX_MS 10000U
#define WRITE_BACK_BYTES ((uint64_t)4 << 20)

/* One command of a chunk. */
struct step {
    struct machine *machine;
    const struct chunk *chunk;
    uint64_t index;
    uint64_t now_ms;
    struct mutation *waiter;         /* the submitter, if it waits on this node */
    enum mutation_kind awaited_kind; /* of its mutation, until that is decoded */
    struct mutation_result result;
    bool has_cancelled_trims; /* in an earlier attempt at a commit, which then failed on this node */
};

void machine_init(struct machine *machine, struct service *service, struct outbox *outbox)
{
    *machine = (struct machine){.service = service, .outbox = outbox, .level = LEVEL_1};
    pthread_mutex_init(&machine->mutex, NULL);
    sessions_init(&machine->clients);
}

void machine_clear_locked(struct machine *machine)
{
    for (size_t i = 0; i < machine->session_count; i++)
        buffer_free(&machine->sessions[i].partial);
    free(machine->sessions);
    machine->sessions = NULL;
    machine->session_count = 0;
    segments_clear(&machine->segments);
    memset(machine->digests, 0, sizeof machine->digests);
}

void machine_fini(struct machine *machine)
{
    machine_clear_locked(machine);
    pthread_mutex_destroy(&machine->mutex);
    sessions_fini(&machine->clients);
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

struct letter_notes {
    struct step *step;
    bool has_failed;
};

static void note_letters(void *context, uint64_t topic_id, uint64_t first_sequence, uint64_t count)
{
    struct letter_notes *notes = context;
    notes->has_failed |= note_appended(notes->step, topic_id, first_sequence, count) != WALRUS_OK;
}

/* For the kinds that tell the machine a number which the submitter may not have asked for. */
static enum walrus_code apply_with_number(struct machine *machine, struct mutation *mutation, uint64_t *number)
{
    uint64_t *wanted = mutation->result.number;
    mutation->result.number = number;
    enum walrus_code code = mutation_apply(machine->service, mutation);
    mutation->result.number = wanted;
    if (wanted != NULL)
        *wanted = *number;
    return code;
}

static enum walrus_code apply_commit(struct step *step, struct mutation *mutation)
{
    uint64_t keeps_more = 0;
    enum walrus_code code = apply_with_number(step->machine, mutation, &keeps_more);
    step->machine->policy_version += keeps_more && !step->has_cancelled_trims;
    step->has_cancelled_trims |= keeps_more != 0;
    return code;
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
    uint64_t is_repeat = 0;
    struct letter_notes notes = {.step = step};
    mutation->result.dead_letters = &(const struct dead_letters){note_letters, &notes};
    enum walrus_code code = apply_with_number(step->machine, mutation, &is_repeat);
    mutation->result.dead_letters = NULL;
    if (code == WALRUS_OK && !several && !is_repeat && receipts->sequence != WALRUS_REPEATED)
        code = note_appended(step, mutation->topic->id, receipts->sequence, mutation_entry_count(mutation));
    for (size_t i = 0; several && code == WALRUS_OK && i < mutation->count; i++) {
        if (receipts[i].sequence != WALRUS_REPEATED)
            code = note_appended(step, mutation->batch[i].topic->id, receipts[i].sequence, 1);
    }
    free(own);
    return notes.has_failed ? WALRUS_E_NO_MEMORY : code;
}

static void forget_segments(struct machine *machine, uint64_t topic_id)
{
    pthread_mutex_lock(&machine->mutex);
    segments_forget(&machine->segments, topic_id);
    pthread_mutex_unlock(&machine->mutex);
    machine->removals++;
}

/* A restorable topic keeps its segments until it is purged. */
static enum walrus_code apply_deletion(struct machine *machine, struct mutation *mutation)
{
    struct walrus_node node = {0};
    uint64_t restorable = 0;
    (void)walrus_lookup(machine->service->log, mutation_deleted_name(mutation), &node, NULL);
    enum walrus_code code = apply_with_number(machine, mutation, &restorable);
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

/* Taking or rejecting a job can append it to a dead-letter topic, and so can the end of its timeout. */
static enum walrus_code apply_other(struct step *step, struct mutation *mutation)
{
    struct letter_notes notes = {.step = step};
    const struct dead_letters letters = {note_letters, &notes};
    mutation->result.dead_letters = &letters;
    enum walrus_code code = mutation_apply(step->machine->service, mutation);
    mutation->result.dead_letters = NULL;
    return notes.has_failed ? WALRUS_E_NO_MEMORY : code;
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

/* Any other change cancels the trims that were computed before it. So does a commit that creates or rewinds a cursor.
 */
static bool is_routine(const struct mutation *mutation)
{
    return operation_of(mutation->kind)->retention == RETENTION_KEEPS_NO_MORE;
}

static void make_room(struct machine *machine)
{
    if (machine->make_room != NULL)
        machine->make_room(machine->context);
}

static enum walrus_code apply_decoded(struct step *step, struct mutation *mutation)
{
    if (mutation->kind == MUTATION_SYNC || mutation->kind == MUTATION_TOPIC_SYNC)
        return WALRUS_OK; /* everything before it is durable in the Raft log */
    if (mutation->kind == MUTATION_APPEND || mutation->kind == MUTATION_APPEND_TOPICS)
        return apply_append(step, mutation);
    if (mutation->kind == MUTATION_RETIRE)
        return fence_retire(&step->machine->fence, step->machine->service->log, mutation);
    enum walrus_code code = fence_check(&step->machine->fence, step->machine->service->log, mutation);
    if (code != WALRUS_OK)
        return code;
    if (mutation_deleted_name(mutation) != NULL)
        return apply_deletion(step->machine, mutation);
    if (mutation->kind == MUTATION_TOPIC_PURGE)
        return apply_purge(step->machine, mutation);
    if (mutation->kind == MUTATION_OFFSETS_COMMIT)
        return apply_commit(step, mutation);
    return apply_other(step, mutation);
}

/* The other nodes apply the mutation, whatever becomes of this one. */
static void abandon_waiter(struct step *step)
{
    struct mutation *waiter = step->waiter;
    step->waiter = NULL;
    step->result = (struct mutation_result){.error = step->result.error};
    if (waiter == NULL)
        return;
    waiter->result.code = service_fail(waiter->result.error, WALRUS_E_TIMED_OUT, ETIMEDOUT,
                                       "this node failed (%s); the outcome is unknown", step->result.error->message);
    waiter->complete(waiter);
}

/* A rejection gives its job back before it can fail. Only the open log remembers that, and a repair would reopen it. */
static bool can_repeat(const struct mutation *mutation, enum walrus_code code)
{
    return code == WALRUS_E_NO_SPACE || (mutation->kind != MUTATION_REJECT && mutation->kind != MUTATION_DELAY);
}

static bool mend(struct step *step, const struct mutation *mutation, enum walrus_code code, unsigned attempt)
{
    struct machine *machine = step->machine;
    if (!mutation_failed_locally(code) || machine->mend == NULL || !can_repeat(mutation, code))
        return false;
    enum mend_outcome outcome = machine->mend(machine->context, step->result.error, attempt);
    if (outcome == MEND_AGAIN_LATE)
        abandon_waiter(step);
    return outcome != MEND_FAILED;
}

/* Every node keeps the results of a client's change, so they are wanted even after its waiter has gone. */
static enum walrus_code apply_for_client(void *context, struct mutation *mutation)
{
    struct step *step = context;
    const struct mutation_result wanted = mutation->result;
    unsigned attempt = 0;
    enum walrus_code code;
    do {
        mutation->result = wanted;
        mutation->result.error = step->result.error;
        code = apply_decoded(step, mutation);
    } while (mend(step, mutation, code, attempt++));
    if (code != WALRUS_OK && wanted.error != step->result.error)
        *wanted.error = *step->result.error;
    return code;
}

static enum walrus_code let_client_go(void *context, uint64_t id, bool keeps_handles, struct walrus_error *error);

static struct session_effects effects_of(struct step *step)
{
    return (struct session_effects){apply_for_client, let_client_go, step, .is_replica = true};
}

static enum walrus_code apply_mutation(struct step *step, const uint8_t *body, size_t size, bool is_expiry)
{
    struct machine *machine = step->machine;
    struct decoded_mutation decoded;
    struct mutation *mutation = &decoded.mutation;
    unsigned attempt = 0;
    enum walrus_code code = mutation_decode(body, size, &decoded, step->result.error);
    if (code != WALRUS_OK)
        return code;
    /* The results acknowledge the waiter's change, so this must be that change. Those that it causes come later. */
    INVARIANT(step->awaited_kind == 0 || step->awaited_kind == mutation->kind);
    step->awaited_kind = 0;
    mutation->stamp.time_ns = machine->time_ns;
    mutation->is_expiry = is_expiry;
    mutation->cluster_level = (uint8_t)machine->level;
    /* Only a recovered shard asks for more. */
    if (mutation->stamp.first_id < machine->first_id)
        mutation->stamp.first_id = machine->first_id;
    const bool cancels_trims = !is_expiry && !is_routine(mutation);
    if (mutation->session != 0 && machine->level >= LEVEL_2) {
        const struct session_effects effects = effects_of(step);
        code = sessions_change(&machine->clients, mutation, &effects, step->result.error);
    } else {
        do {
            mutation->result = step->result;
            code = apply_decoded(step, mutation);
        } while (mend(step, mutation, code, attempt++));
    }
    /* Only now, because a leader that reads the new version must also find the change in the log. */
    machine->policy_version += cancels_trims;
    if (code == WALRUS_OK &&
        (mutation->kind == MUTATION_APPEND || mutation->kind == MUTATION_FINISH || mutation->kind == MUTATION_COPY))
        write_back_early(machine, size);
    machine->mutation_count += !is_expiry && mutation->kind != MUTATION_EXPIRE;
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

static bool is_own(const struct machine *machine, const struct origin *origin)
{
    return origin->session == outbox_origin(machine->outbox)->session;
}

/* This node is not out of reach for itself, although its session stays released until its next change. */
static bool is_away(void *context, uint64_t id)
{
    struct machine *machine = context;
    bool is_released = false;
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count; i++) {
        const struct session *session = &machine->sessions[i];
        is_released |=
            session->origin.session == id && session->state != SESSION_ACTIVE && !is_own(machine, &session->origin);
    }
    pthread_mutex_unlock(&machine->mutex);
    return is_released || sessions_is_released(&machine->clients, id);
}

void machine_mark_away(struct machine *machine)
{
    holders_mark_away(machine->service->holders, is_away, machine);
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
    enum walrus_code code =
        state == SESSION_RELEASED ? release_claims(step, id) : close_handles(machine, id, step->result.error);
    machine_mark_away(machine);
    return code;
}

static enum walrus_code let_client_go(void *context, uint64_t id, bool keeps_handles, struct walrus_error *error)
{
    struct step *step = context;
    enum walrus_code code = keeps_handles ? release_claims(step, id) : close_handles(step->machine, id, error);
    return mutation_failed_locally(code) ? code : WALRUS_OK;
}

/* A backup has only the log. Below level 5 the names must stay out of it, or older nodes would get another digest. */
static enum walrus_code store_revocations(struct step *step)
{
    struct machine *machine = step->machine;
    if (machine->level < LEVEL_5)
        return WALRUS_OK;
    return revocations_store(&machine->clients, machine->service->log, step->result.error);
}

static enum walrus_code command_clients(struct step *step, const uint8_t *body, size_t size)
{
    const struct session_effects effects = effects_of(step);
    struct session_command command;
    if (!session_command_decode(body, size, &command))
        return service_fail(step->result.error, WALRUS_E_INVALID, EINVAL, "a session command is malformed");
    enum walrus_code code = sessions_command(&step->machine->clients, &command, &effects, step->result.error);
    if (command.verb == SESSION_RELEASE || command.verb == SESSION_RESUME)
        machine_mark_away(step->machine);
    return code == WALRUS_OK && command.verb == SESSION_REVOKE ? store_revocations(step) : code;
}

static enum walrus_code command_exchange(struct step *step, const uint8_t *body, size_t size)
{
    if (size != 4 * sizeof(uint64_t))
        return service_fail(step->result.error, WALRUS_E_INVALID, EINVAL, "an exchange of cursors is malformed");
    const struct holder_id one = {wire_load64(body), wire_load64(body + 8)};
    const struct holder_id other = {wire_load64(body + 16), wire_load64(body + 24)};
    return holders_exchange(step->machine->service->holders, one, other, step->result.error);
}

/* ---- commands ---- */

void machine_apply_level(struct machine *machine)
{
    if (machine->level < LEVEL_2)
        return;
    if (machine->fence.floor != 0)
        walrus_replica_forward_dead_letters(machine->service->log);
    walrus_replica_set_level(machine->service->log, (unsigned)machine->level);
}

static enum walrus_code command_fence(struct step *step, const uint8_t *body, size_t size)
{
    enum walrus_code code = fence_command(&step->machine->fence, body, size, step->result.error);
    machine_apply_level(step->machine);
    return code;
}

static enum walrus_code command_rename(struct step *step, const uint8_t *body, size_t size)
{
    struct machine *machine = step->machine;
    const struct rename_site site = {
        machine->service, &machine->fence, {.time_ns = machine->time_ns, .first_id = machine->first_id}};
    make_room(machine);
    enum walrus_code code = rename_apply(&site, body, size, step->result.error);
    machine->policy_version++;
    /* Only now, so that a backup repeats a point that it took between the unlink and the restore. */
    machine->mutation_count++;
    return code;
}

static enum walrus_code raise_level(struct step *step, uint64_t level)
{
    struct machine *machine = step->machine;
    if (level > LEVEL_NEWEST)
        return service_fail(step->result.error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "cluster level %" PRIu64 " needs a newer version of walrus", level);
    if (level > machine->level)
        machine->level = level;
    machine_apply_level(machine);
    return store_revocations(step);
}

static enum walrus_code note_digest(struct step *step)
{
    struct machine *machine = step->machine;
    uint64_t sum = 0;
    uint64_t of_splits = 0;
    enum walrus_code code = digest_log(machine->service->log, machine->progress, &sum, step->result.error);
    if (code == WALRUS_OK && machine->level >= LEVEL_4)
        code = digest_splits(machine->service->log, &of_splits, step->result.error);
    if (code != WALRUS_OK)
        return code;
    sum += of_splits;
    sum += sessions_digest(&machine->clients) + DIGEST_OF(machine->fence.floor, machine->fence.directory_id);
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count; i++) {
        const struct session *session = &machine->sessions[i];
        sum += DIGEST_OF(session->origin.session, session->serial, session->commands, session->state);
    }
    memmove(machine->digests + 1, machine->digests, sizeof machine->digests - sizeof *machine->digests);
    machine->digests[0] =
        (struct digest){step->index, DIGEST_OF(sum, machine->input_sum, machine->time_ns, machine->policy_version)};
    /* Only the last of several in one chunk counts. */
    if (machine->digests[1].index == step->index)
        machine->digests[1] = machine->digests[0];
    pthread_mutex_unlock(&machine->mutex);
    return WALRUS_OK;
}

/* Until its chunk ends, a later command of that chunk can replace a digest by another with the same index. */
void machine_final_digests(struct machine *machine, struct digest digests[DIGESTS_KEPT])
{
    unsigned count = 0;
    memset(digests, 0, DIGESTS_KEPT * sizeof *digests);
    pthread_mutex_lock(&machine->mutex);
    uint64_t applied_index = machine->applied_index;
    for (unsigned i = 0; i < DIGESTS_KEPT; i++) {
        if (machine->digests[i].index <= applied_index)
            digests[count++] = machine->digests[i];
    }
    pthread_mutex_unlock(&machine->mutex);
}

static enum walrus_code execute(struct step *step, uint32_t type, const uint8_t *body, size_t size)
{
    uint64_t number = size >= 8 ? wire_load64(body) : 0;
    switch (type) {
    case COMMAND_BARRIER:
        return WALRUS_OK;
    case COMMAND_MUTATION:
        return apply_mutation(step, body, size, false);
    case COMMAND_EXPIRY:
        /*
         * The leader computed this trim or purge from an earlier state. A change since then, such as a new group or a
         * cursor that was moved back, may need those entries. Each such change raises the version.
         */
        if (size < 8 || number != step->machine->policy_version)
            return WALRUS_OK;
        step->machine->removals++;
        return apply_mutation(step, body + 8, size - 8, true);
    case COMMAND_RELEASE:
        return end_session(step, number, SESSION_RELEASED);
    case COMMAND_FORGET:
        return end_session(step, number, SESSION_FORGOTTEN);
    case COMMAND_LEVEL:
        return raise_level(step, number);
    case COMMAND_DIGEST:
        return note_digest(step);
    case COMMAND_FENCE:
        return command_fence(step, body, size);
    case COMMAND_HOLD:
        if (number == 0)
            outbox_hold(step->machine->outbox, 0);
        else
            outbox_hold(step->machine->outbox, step->now_ms + (number < HOLD_MAX_MS ? number : HOLD_MAX_MS));
        return WALRUS_OK;
    case COMMAND_CLIENTS:
        return command_clients(step, body, size);
    case COMMAND_EXCHANGE:
        return command_exchange(step, body, size);
    case COMMAND_RENAME:
        return command_rename(step, body, size);
    default:
        return service_fail(step->result.error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "command type %" PRIu32 " needs a newer version of walrus", type);
    }
}

static enum walrus_code run_command(struct step step, const uint8_t *command)
{
    struct machine *machine = step.machine;
    struct walrus_error *error = step.result.error;
    if (machine->progress != NULL)
        (*machine->progress)++;
    step.waiter = is_own(machine, &step.chunk->origin) ? outbox_claim(machine->outbox) : NULL;
    if (step.waiter != NULL) {
        step.result = step.waiter->result;
        step.awaited_kind = step.waiter->kind;
    }
    step.result.error = error;
    enum walrus_code code =
        execute(&step, wire_load32(command + 4), command + COMMAND_HEADER_BYTES, wire_load32(command));
    /*
     * A refusal is a result, and is the same on every node. A failure of this node's disk or memory is none: the other
     * nodes apply the command, so this one must not go on without it.
     */
    if (mutation_failed_locally(code)) {
        abandon_waiter(&step);
        return code;
    }
    if (step.waiter != NULL) {
        step.waiter->result.code = code;
        if (code != WALRUS_OK && step.waiter->result.error != NULL)
            *step.waiter->result.error = *error;
        step.waiter->complete(step.waiter);
    }
    return WALRUS_OK;
}

/* How many more bytes the command that begins with these needs, as far as they tell. */
static size_t missing_bytes(const uint8_t *bytes, size_t size)
{
    size_t whole = COMMAND_HEADER_BYTES + (size < COMMAND_HEADER_BYTES ? 0 : (size_t)wire_load32(bytes));
    return whole > size ? whole - size : 0;
}

static enum walrus_code run_stream(const struct step *step, struct session *session)
{
    const struct chunk *chunk = step->chunk;
    struct buffer *partial = &session->partial;
    const uint8_t *at = chunk->payload.data;
    const uint8_t *end = at + chunk->payload.length;
    enum walrus_code code = WALRUS_OK;
    /* So each chunk of a session is applied once, and in order. */
    INVARIANT(session->origin.session == chunk->origin.session && session->serial == chunk->serial);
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
                return service_fail_memory(step->result.error, "receive a large command");
            if (missing_bytes(partial->bytes, partial->length) > 0)
                continue;
            command = partial->bytes;
        }
        INVARIANT(at <= end);
        session->commands++;
        code = run_command(*step, command);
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
    bool is_back = false;
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.node == chunk->origin.node)
            session = &machine->sessions[i];
    }
    /* Only a later run may begin. A late or repeated first chunk would otherwise apply its commands again. */
    bool begins = chunk->serial == 1 && (session == NULL || session->origin.epoch < chunk->origin.epoch);
    if (begins && session == NULL)
        session = machine_add_session_locked(machine);
    if (begins && session != NULL) {
        ended = session->origin.session;
        buffer_free(&session->partial);
        *session = (struct session){.origin = chunk->origin};
    }
    /* A sender repeats its chunks until it sees them applied. Taking only the next one applies each once, in order. */
    if (session != NULL && session->origin.session == chunk->origin.session && session->serial + 1 == chunk->serial) {
        session->serial++;
        is_back = session->state != SESSION_ACTIVE;
        session->state = SESSION_ACTIVE;
        *accepted = session;
    }
    /* An earlier run of this node, which its files do not remember, had a clock that ran ahead. */
    uint64_t blocking_epoch =
        *accepted == NULL && session != NULL && is_own(machine, &chunk->origin) && !is_own(machine, &session->origin)
            ? session->origin.epoch
            : 0;
    pthread_mutex_unlock(&machine->mutex);
    if (is_back)
        machine_mark_away(machine);
    if (blocking_epoch != 0)
        outbox_pass_epoch(machine->outbox, blocking_epoch);
    if (begins && session == NULL)
        return service_fail_memory(error, "begin a session");
    return ended != 0 ? close_handles(machine, ended, error) : WALRUS_OK;
}

/* Before level 2, a leader's clock could put the time into the future for good. */
static enum walrus_code set_time(struct machine *machine, uint64_t time_ns, struct walrus_error *error)
{
    uint64_t back_ns = machine->time_ns > time_ns ? machine->time_ns - time_ns : 0;
    bool steps_back = machine->level >= LEVEL_2 && back_ns >= TIME_STEP_NS && time_ns != 0;
    machine->time_ns = time_ns > machine->time_ns || steps_back ? time_ns : machine->time_ns + 1;
    walrus_replica_set_time(machine->service->log, machine->time_ns);
    return steps_back ? walrus_replica_step_back(machine->service->log, back_ns, error) : WALRUS_OK;
}

enum walrus_code machine_apply(struct machine *machine, uint64_t index, const uint8_t *bytes, size_t size,
                               uint64_t now_ms, struct walrus_error *error)
{
    struct chunk chunk;
    struct session *session = NULL;
    uint64_t partial_bytes = 0;
    machine->sealed_by = 0;
    /* The state can come from an image that is ahead of Raft, and then has this entry already. */
    if (index <= machine->applied_index)
        return WALRUS_OK;
    if (!chunk_decode(bytes, size, &chunk))
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "Raft entry %" PRIu64 " is invalid or needs a newer version of walrus", index);
    const uint64_t level = machine->level;
    const uint64_t floor = machine->fence.floor;
    const uint64_t policy_version = machine->policy_version;
    INVARIANT(machine->service->log != NULL);
    if (machine->level >= LEVEL_2)
        machine->input_sum = crc64_sum(machine->input_sum, bytes, size);
    const uint64_t previous_ns = machine->time_ns;
    enum walrus_code code = set_time(machine, chunk.time_ns, error);
    /* Before the commands, because each call on a cursor first ends the jobs that have timed out. */
    if (code == WALRUS_OK && chunk.resumes && machine->time_ns > previous_ns)
        code = walrus_replica_note_outage(machine->service->log, previous_ns, machine->time_ns, error);
    if (code == WALRUS_OK)
        code = admit(machine, &chunk, &session, error);
    const struct step step = {machine, &chunk, index, now_ms, .result.error = error};
    if (code == WALRUS_OK && session != NULL)
        code = run_stream(&step, session);
    if (code != WALRUS_OK)
        return code;
    /* If one of these went back, an old node could join, a name could get two shards, or a stale trim could pass. */
    INVARIANT(machine->level >= level);
    INVARIANT(machine->fence.floor >= floor);
    INVARIANT(machine->policy_version >= policy_version);
    INVARIANT(machine->applied_index < index);
    if (session != NULL && is_own(machine, &chunk.origin))
        outbox_passed(machine->outbox, session->serial, session->commands, now_ms);
    for (size_t i = 0; i < machine->session_count; i++)
        partial_bytes += machine->sessions[i].partial.length;
    machine->partial_bytes = partial_bytes;
    machine->applied_index = index;
    return WALRUS_OK;
}
