/*
 * sessions.c - decides whether a client's change is applied, and keeps its result.
 *
 * A change is applied if it is the next one of the session's current connection and its serial is new for its slot. A
 * later connection replaces the token, so nothing that an earlier one still has on its way can be applied afterwards.
 * The hash tables keep the order of insertion, which is the same on every node. The mutex is never held during an
 * effect.
 */
#include "network/remote/protocol/sessions.h"

#include <errno.h>
#include <stdlib.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "network/remote/protocol/protocol.h"
#include "service/net/credential.h"

struct slot {
    uint64_t serial;
    enum walrus_code code;
    bool grants_claims;
    struct buffer reply;
};

struct client_session {
    uint64_t id;
    uint64_t token; /* 0: released */
    uint64_t count; /* of the token's changes */
    uint64_t beats; /* grows whenever the client is heard from */
    uint64_t heard_ms;
    uint64_t history; /* of the shard when the client got its claims, or 0 if that is unknown */
    uint64_t kept_bytes;
    char credential[CREDENTIAL_NAME_MAX + 1];
    struct slot slots[GATEWAY_SLOTS];
    UT_hash_handle hh;
    UT_hash_handle token_hh;
};

struct session_note {
    uint64_t node;
    UT_hash_handle hh;
    char text[];
};

void session_command_encode(const struct session_command *command, struct buffer *bytes)
{
    wire_put_number(bytes, command->verb);
    wire_put_number(bytes, command->id);
    wire_put_number(bytes, command->number);
    row_put_text(bytes, command->text != NULL ? command->text : "");
    wire_put_block(bytes, command->ids.data, command->ids.length);
}

bool session_command_decode(const void *bytes, size_t size, struct session_command *command)
{
    struct wire_reader from = {.at = bytes, .left = size};
    command->verb = (enum session_verb)row_get_bounded(&from, UINT8_MAX);
    command->id = wire_number(&from);
    command->number = wire_number(&from);
    command->text = row_get_text(&from);
    command->ids = wire_block(&from);
    command->history = from.left > 0 ? wire_number(&from) : 0;
    return !from.failed && from.left == 0;
}

/* ---- the tables: these need the mutex ---- */

static struct client_session *find(struct client_sessions *table, uint64_t id)
{
    struct client_session *session;
    HASH_FIND(hh, table->by_id, &id, sizeof id, session);
    return session;
}

static struct client_session *find_token(struct client_sessions *table, uint64_t token)
{
    struct client_session *session;
    token &= ~SESSION_COUNT_MASK;
    HASH_FIND(token_hh, table->by_token, &token, sizeof token, session);
    return session;
}

static bool set_token(struct client_sessions *table, struct client_session *session, uint64_t token)
{
    if (session->token != 0 && table->by_token != NULL)
        HASH_DELETE(token_hh, table->by_token, session);
    session->token = token;
    session->count = 0;
    if (token == 0)
        return true;
    HASH_ADD(token_hh, table->by_token, token, sizeof session->token, session);
    session->token = session->token_hh.tbl != NULL ? token : 0;
    return session->token != 0;
}

static struct client_session *add(struct client_sessions *table, uint64_t id, const char *credential)
{
    struct client_session *session = calloc(1, sizeof *session);
    if (session == NULL)
        return NULL;
    session->id = id;
    session->heard_ms = table->clock_ms;
    memcpy(session->credential, credential, strnlen(credential, CREDENTIAL_NAME_MAX));
    HASH_ADD(hh, table->by_id, id, sizeof session->id, session);
    if (session->hh.tbl != NULL)
        return session;
    free(session);
    return NULL;
}

static void drop(struct client_sessions *table, struct client_session *session)
{
    (void)set_token(table, session, 0);
    HASH_DELETE(hh, table->by_id, session);
    for (unsigned i = 0; i < GATEWAY_SLOTS; i++)
        buffer_free(&session->slots[i].reply);
    free(session);
}

static void beat(const struct client_sessions *table, struct client_session *session)
{
    session->beats++;
    session->heard_ms = table->clock_ms;
}

/*
 * A recovered shard may have missed that a client gave a job back or closed its handle. The client will never do that
 * again, so the job would stay held unless all claims of the earlier history end.
 */
static bool has_outdated_claims(const struct client_session *session, uint64_t history)
{
    return session->token != 0 && session->history != 0 && history != 0 && session->history != history;
}

/* A recovery releases the sessions of living clients too. */
static bool is_silent(const struct client_sessions *table, const struct client_session *session,
                      uint64_t claim_timeout_ms)
{
    return session->token == 0 && table->clock_ms - session->heard_ms >= claim_timeout_ms;
}

static void fill(struct client_session *session, unsigned index, struct slot slot)
{
    session->kept_bytes += slot.reply.length - session->slots[index].reply.length;
    buffer_free(&session->slots[index].reply);
    session->slots[index] = slot;
}

static bool is_revoked(struct client_sessions *table, const char *credential)
{
    struct session_note *note;
    HASH_FIND_STR(table->revoked, credential, note);
    return note != NULL;
}

/* The node 0 adds a revoked name. */
static bool add_note(struct client_sessions *table, uint64_t node, const char *text)
{
    struct session_note *old = NULL;
    size_t length = strlen(text);
    if (node == 0 && is_revoked(table, text))
        return true;
    struct session_note *note = calloc(1, sizeof *note + length + 1);
    if (note == NULL)
        return false;
    note->node = node;
    memcpy(note->text, text, length + 1);
    if (node == 0) {
        HASH_ADD_KEYPTR(hh, table->revoked, note->text, length, note);
    } else {
        HASH_REPLACE(hh, table->addresses, node, sizeof note->node, note, old);
        free(old);
    }
    if (note->hh.tbl != NULL)
        return true;
    free(note);
    return false;
}

static void drop_notes(struct session_note **notes)
{
    struct session_note *note = *notes;
    HASH_CLEAR(hh, *notes);
    while (note != NULL) {
        struct session_note *next = note->hh.next;
        free(note);
        note = next;
    }
}

static void drop_sessions(struct client_sessions *table)
{
    for (struct client_session *session = table->by_id, *next; session != NULL; session = next) {
        next = session->hh.next;
        drop(table, session);
    }
}

static void clear(struct client_sessions *table)
{
    drop_sessions(table);
    drop_notes(&table->revoked);
    drop_notes(&table->addresses);
}

void sessions_init(struct client_sessions *table)
{
    *table = (struct client_sessions){0};
    pthread_mutex_init(&table->mutex, NULL);
}

void sessions_fini(struct client_sessions *table)
{
    clear(table);
    pthread_mutex_destroy(&table->mutex);
}

/* ---- commands: each has the mutex, and leaves it for an effect ---- */

static enum walrus_code let_go(struct client_sessions *table, struct client_session *session, bool ends,
                               const struct session_effects *effects, struct walrus_error *error)
{
    uint64_t id = session->id;
    if (ends)
        drop(table, session);
    else
        (void)set_token(table, session, 0);
    pthread_mutex_unlock(&table->mutex);
    enum walrus_code code = effects->let_go(effects->context, id, !ends, error);
    pthread_mutex_lock(&table->mutex);
    return code;
}

/* At the limit, the oldest session whose client is silent makes room. */
static enum walrus_code make_room(struct client_sessions *table, const char *credential,
                                  const struct session_effects *effects, struct walrus_error *error)
{
    struct client_session *silent = NULL;
    unsigned count = 0;
    for (struct client_session *session = table->by_id; session != NULL; session = session->hh.next) {
        if (strcmp(session->credential, credential) != 0)
            continue;
        count++;
        silent = silent == NULL && session->token == 0 ? session : silent;
    }
    if (count < SESSIONS_PER_CREDENTIAL)
        return WALRUS_OK;
    if (silent != NULL)
        return let_go(table, silent, true, effects, error);
    return service_fail(error, WALRUS_E_TOO_MANY, EUSERS,
                        "the credential '%s' has %u sessions already; end some clients, or use a further credential",
                        credential, SESSIONS_PER_CREDENTIAL);
}

static enum walrus_code attach(struct client_sessions *table, const struct session_command *command,
                               const struct session_effects *effects, struct walrus_error *error)
{
    struct client_session *session = find(table, command->id);
    if (is_revoked(table, command->text) || command->id == 0 || command->number == 0 ||
        (command->number & SESSION_COUNT_MASK) != 0 || find_token(table, command->number) != NULL ||
        (session != NULL && strcmp(session->credential, command->text) != 0))
        return service_fail(error, WALRUS_E_INVALID, EACCES, "the credential '%s' may not use this session",
                            command->text);
    if (session == NULL && command->verb == SESSION_RESUME)
        return service_fail(error, WALRUS_E_DELETED, ESTALE,
                            "the session has expired; the outcome of its unanswered changes is unknown");
    enum walrus_code code = WALRUS_OK;
    if (session == NULL)
        code = make_room(table, command->text, effects, error);
    else if (has_outdated_claims(session, command->history))
        code = let_go(table, session, false, effects, error);
    if (code != WALRUS_OK)
        return code;
    if (session == NULL)
        session = add(table, command->id, command->text);
    if (session == NULL || !set_token(table, session, command->number))
        return service_fail_memory(error, "begin a session");
    session->history = command->history;
    beat(table, session);
    return WALRUS_OK;
}

static enum walrus_code revoke_credential(struct client_sessions *table, const char *credential,
                                          const struct session_effects *effects, struct walrus_error *error)
{
    enum walrus_code code =
        add_note(table, 0, credential) ? WALRUS_OK : service_fail_memory(error, "revoke a credential");
    for (struct client_session *session = table->by_id, *next; session != NULL && code == WALRUS_OK; session = next) {
        next = session->hh.next;
        if (strcmp(session->credential, credential) == 0)
            code = let_go(table, session, true, effects, error);
    }
    if (table->on_revocation != NULL)
        table->on_revocation(table->revocation_context);
    return code;
}

static enum walrus_code execute(struct client_sessions *table, const struct session_command *command,
                                const struct session_effects *effects, struct walrus_error *error)
{
    struct wire_reader ids = {.at = command->ids.data, .left = command->ids.length};
    struct client_session *session = NULL;
    switch (command->verb) {
    case SESSION_CREATE:
    case SESSION_RESUME:
        return attach(table, command, effects, error);
    case SESSION_TOUCH:
        while (ids.left >= sizeof(uint64_t)) {
            session = find(table, wire_number(&ids));
            if (session == NULL)
                continue;
            beat(table, session);
            if (session->history == 0) /* it has attached before level 3 */
                session->history = command->history;
        }
        return WALRUS_OK;
    case SESSION_RELEASE:
    case SESSION_END:
        session = find(table, command->id);
        if (session != NULL && command->number != 0 && command->number != session->beats)
            return service_fail(error, WALRUS_E_BUSY, EBUSY, "the client is no longer silent");
        return session != NULL ? let_go(table, session, command->verb == SESSION_END, effects, error) : WALRUS_OK;
    case SESSION_REVOKE:
        return revoke_credential(table, command->text, effects, error);
    case SESSION_ADDRESS:
        return command->id == 0 || add_note(table, command->id, command->text)
                   ? WALRUS_OK
                   : service_fail_memory(error, "note an address");
    }
    return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT, "a session command needs a newer version of walrus");
}

enum walrus_code sessions_command(struct client_sessions *table, const struct session_command *command,
                                  const struct session_effects *effects, struct walrus_error *error)
{
    pthread_mutex_lock(&table->mutex);
    enum walrus_code code = execute(table, command, effects, error);
    pthread_mutex_unlock(&table->mutex);
    return code;
}

/* ---- changes ---- */

bool session_change_grants_claims(enum mutation_kind kind)
{
    return kind == MUTATION_CURSOR_TAKE || kind == MUTATION_TAKE_JOBS || kind == MUTATION_CLAIM ||
           kind == MUTATION_EXTEND;
}

static bool is_due(struct client_sessions *table, const struct mutation *change)
{
    pthread_mutex_lock(&table->mutex);
    struct client_session *session = find_token(table, change->session);
    bool is_next = session != NULL && (session->count & SESSION_COUNT_MASK) == (change->session & SESSION_COUNT_MASK);
    if (is_next) {
        session->count++;
        beat(table, session);
    }
    bool is_new = is_next && change->serial > session->slots[change->serial % GATEWAY_SLOTS].serial;
    pthread_mutex_unlock(&table->mutex);
    return is_new;
}

static void keep(struct client_sessions *table, uint64_t token, struct slot slot)
{
    pthread_mutex_lock(&table->mutex);
    struct client_session *session = find_token(table, token);
    if (session != NULL)
        fill(session, slot.serial % GATEWAY_SLOTS, slot);
    else
        buffer_free(&slot.reply);
    pthread_mutex_unlock(&table->mutex);
}

void sessions_keep(struct client_sessions *table, uint64_t token, uint64_t serial, enum walrus_code code,
                   struct buffer *reply)
{
    keep(table, token, (struct slot){.serial = serial, .code = code, .reply = *reply});
    *reply = (struct buffer){0};
}

enum walrus_code sessions_change(struct client_sessions *table, const struct mutation *change,
                                 const struct session_effects *effects, struct walrus_error *error)
{
    struct slot slot = {.serial = change->serial, .grants_claims = session_change_grants_claims(change->kind)};
    if (!is_due(table, change))
        return WALRUS_OK;
    slot.code = results_of_change(change, effects->apply, effects->context, &slot.reply, error);
    if (effects->is_replica && mutation_failed_locally(slot.code))
        return slot.code;
    if (slot.code != WALRUS_OK) {
        error->code = slot.code;
        row_put(&slot.reply, &row_error, error);
    }
    keep(table, change->session, slot);
    return WALRUS_OK;
}

enum recollection sessions_recall(struct client_sessions *table, uint64_t token, uint64_t serial,
                                  enum walrus_code *code, struct buffer *reply)
{
    enum recollection found = RECALL_CUT_OFF;
    pthread_mutex_lock(&table->mutex);
    const struct client_session *session = find_token(table, token);
    if (session != NULL) {
        const struct slot *slot = &session->slots[serial % GATEWAY_SLOTS];
        if (serial > slot->serial)
            found = RECALL_NEW;
        else
            found = serial == slot->serial ? RECALL_KEPT : RECALL_CONFIRMED;
        if (found == RECALL_KEPT && code != NULL)
            *code = slot->code;
        if (found == RECALL_KEPT && reply != NULL && slot->reply.length > 0)
            buffer_append(reply, slot->reply.bytes, slot->reply.length);
    }
    pthread_mutex_unlock(&table->mutex);
    return found;
}

/* ---- questions ---- */

uint64_t sessions_kept_bytes(struct client_sessions *table, uint64_t token, uint64_t serial)
{
    uint64_t bytes = 0;
    pthread_mutex_lock(&table->mutex);
    const struct client_session *own = find_token(table, token);
    for (const struct client_session *session = table->by_id; own != NULL && session != NULL;
         session = session->hh.next)
        bytes += strcmp(session->credential, own->credential) == 0 ? session->kept_bytes : 0;
    bytes -= own != NULL ? own->slots[serial % GATEWAY_SLOTS].reply.length : 0;
    pthread_mutex_unlock(&table->mutex);
    return bytes;
}

bool sessions_find_largest_silent(struct client_sessions *table, const char *credential, uint64_t needed_bytes,
                                  uint64_t claim_timeout_ms, struct session_command *command)
{
    uint64_t most = 0;
    uint64_t total = 0;
    pthread_mutex_lock(&table->mutex);
    for (const struct client_session *session = table->by_id; session != NULL; session = session->hh.next) {
        if (!is_silent(table, session, claim_timeout_ms) || strcmp(session->credential, credential) != 0)
            continue;
        total += session->kept_bytes;
        if (session->kept_bytes > most) {
            most = session->kept_bytes;
            *command = (struct session_command){SESSION_END, session->id, session->beats};
        }
    }
    pthread_mutex_unlock(&table->mutex);
    return most > 0 && total >= needed_bytes;
}

bool sessions_end_if_silent(struct client_sessions *table, uint64_t id, uint64_t claim_timeout_ms,
                            struct session_command *command)
{
    pthread_mutex_lock(&table->mutex);
    const struct client_session *session = find(table, id);
    bool may_end = session != NULL && is_silent(table, session, claim_timeout_ms);
    if (may_end)
        *command = (struct session_command){SESSION_END, id, session->beats};
    pthread_mutex_unlock(&table->mutex);
    return may_end;
}

bool sessions_has(struct client_sessions *table, uint64_t id)
{
    pthread_mutex_lock(&table->mutex);
    bool found = find(table, id) != NULL;
    pthread_mutex_unlock(&table->mutex);
    return found;
}

bool sessions_is_released(void *context, uint64_t id)
{
    struct client_sessions *table = context;
    pthread_mutex_lock(&table->mutex);
    const struct client_session *session = find(table, id);
    bool is_released = session != NULL && session->token == 0;
    pthread_mutex_unlock(&table->mutex);
    return is_released;
}

void sessions_hear_revocations(struct client_sessions *table, void (*hear)(void *context), void *context)
{
    pthread_mutex_lock(&table->mutex);
    table->on_revocation = hear;
    table->revocation_context = context;
    pthread_mutex_unlock(&table->mutex);
}

bool sessions_is_revoked(struct client_sessions *table, const char *credential)
{
    pthread_mutex_lock(&table->mutex);
    bool found = is_revoked(table, credential);
    pthread_mutex_unlock(&table->mutex);
    return found;
}

void sessions_list_addresses(struct client_sessions *table,
                             void (*visit)(uint64_t node, const char *address, void *context), void *context)
{
    pthread_mutex_lock(&table->mutex);
    for (const struct session_note *note = table->addresses; note != NULL; note = note->hh.next)
        visit(note->node, note->text, context);
    pthread_mutex_unlock(&table->mutex);
}

void sessions_list_revoked(struct client_sessions *table, void (*visit)(const char *credential, void *context),
                           void *context)
{
    pthread_mutex_lock(&table->mutex);
    for (const struct session_note *note = table->revoked; note != NULL; note = note->hh.next)
        visit(note->text, context);
    pthread_mutex_unlock(&table->mutex);
}

void sessions_tick(struct client_sessions *table, uint64_t ms)
{
    pthread_mutex_lock(&table->mutex);
    table->clock_ms += ms;
    pthread_mutex_unlock(&table->mutex);
}

bool sessions_find_due(struct client_sessions *table, uint64_t claim_timeout_ms, uint64_t history,
                       struct session_command *command)
{
    pthread_mutex_lock(&table->mutex);
    const struct client_session *session = table->by_id;
    while (session != NULL && !has_outdated_claims(session, history) &&
           table->clock_ms - session->heard_ms < claim_timeout_ms * (session->token != 0 ? 1 : SESSION_EXPIRY_FACTOR))
        session = session->hh.next;
    if (session != NULL)
        *command =
            (struct session_command){session->token != 0 ? SESSION_RELEASE : SESSION_END, session->id, session->beats};
    pthread_mutex_unlock(&table->mutex);
    return session != NULL;
}

static uint64_t mix(uint64_t sum, uint64_t number)
{
    sum = (sum ^ number) * UINT64_C(0x9e3779b97f4a7c15);
    return sum ^ (sum >> 29);
}

/* The words of an error may differ between versions, so only its code counts. */
uint64_t sessions_digest(struct client_sessions *table)
{
    uint64_t sum = 0;
    pthread_mutex_lock(&table->mutex);
    for (const struct client_session *session = table->by_id; session != NULL; session = session->hh.next) {
        sum = mix(mix(mix(sum, session->id), session->token + session->count), session->beats + session->history);
        for (const struct slot *slot = session->slots; slot < session->slots + GATEWAY_SLOTS; slot++)
            sum = mix(mix(mix(sum, slot->serial), slot->code), slot->code == WALRUS_OK ? slot->reply.length : 0);
    }
    for (const struct session_note *note = table->revoked; note != NULL; note = note->hh.next) {
        for (const char *at = note->text; *at != '\0'; at++)
            sum = mix(sum, (unsigned char)*at);
    }
    pthread_mutex_unlock(&table->mutex);
    return sum;
}

/* ---- saving and loading ---- */

static void save_notes(const struct session_note *notes, struct buffer *to)
{
    for (const struct session_note *note = notes; note != NULL; note = note->hh.next) {
        wire_put_number(to, note->node);
        row_put_text(to, note->text);
    }
}

static void save_session(const struct client_session *session, struct buffer *to)
{
    wire_put_number(to, session->id);
    row_put_text(to, session->credential);
    wire_put_number(to, session->token);
    wire_put_number(to, session->count);
    wire_put_number(to, session->beats);
    for (const struct slot *slot = session->slots; slot < session->slots + GATEWAY_SLOTS; slot++) {
        if (slot->serial == 0)
            continue;
        wire_put_number(to, slot->serial);
        wire_put_number(to, slot->code);
        wire_put_number(to, slot->grants_claims);
        wire_put_block(to, slot->reply.bytes, slot->reply.length);
    }
    wire_put_number(to, 0);
}

void sessions_save(struct client_sessions *table, struct buffer *to)
{
    pthread_mutex_lock(&table->mutex);
    wire_put_number(to, HASH_COUNT(table->revoked) + HASH_COUNT(table->addresses));
    save_notes(table->revoked, to);
    save_notes(table->addresses, to);
    wire_put_number(to, HASH_COUNT(table->by_id));
    for (const struct client_session *session = table->by_id; session != NULL; session = session->hh.next)
        save_session(session, to);
    pthread_mutex_unlock(&table->mutex);
}

static bool load_session(struct client_sessions *table, struct wire_reader *from)
{
    uint64_t id = wire_number(from);
    struct client_session *session = add(table, id, row_get_text(from));
    if (session == NULL || !set_token(table, session, wire_number(from)))
        return false;
    session->count = wire_number(from);
    session->beats = wire_number(from);
    for (uint64_t serial; (serial = wire_number(from)) != 0;) {
        struct slot slot = {.serial = serial};
        slot.code = (enum walrus_code)wire_number(from);
        slot.grants_claims = wire_number(from) != 0;
        struct walrus_slice reply = wire_block(from);
        if (reply.length > 0)
            buffer_append(&slot.reply, reply.data, reply.length);
        from->failed |= slot.reply.failed;
        fill(session, serial % GATEWAY_SLOTS, slot);
    }
    return true;
}

bool sessions_load(struct client_sessions *table, struct wire_reader *from)
{
    pthread_mutex_lock(&table->mutex);
    clear(table);
    bool is_empty = from->left == 0;
    for (uint64_t left = is_empty ? 0 : wire_number(from); left > 0 && !from->failed; left--) {
        uint64_t node = wire_number(from);
        const char *text = row_get_text(from);
        from->failed = from->failed || !add_note(table, node, text);
    }
    for (uint64_t left = is_empty ? 0 : wire_number(from); left > 0 && !from->failed; left--) {
        if (!load_session(table, from))
            from->failed = true;
    }
    pthread_mutex_unlock(&table->mutex);
    return !from->failed;
}

void sessions_save_histories(struct client_sessions *table, struct buffer *to)
{
    pthread_mutex_lock(&table->mutex);
    for (const struct client_session *session = table->by_id; session != NULL; session = session->hh.next)
        wire_put_number(to, session->history);
    pthread_mutex_unlock(&table->mutex);
}

bool sessions_load_histories(struct client_sessions *table, struct wire_reader *from)
{
    if (from->left == 0)
        return true;
    pthread_mutex_lock(&table->mutex);
    for (struct client_session *session = table->by_id; session != NULL; session = session->hh.next)
        session->history = wire_number(from);
    pthread_mutex_unlock(&table->mutex);
    return !from->failed;
}

void sessions_drop_all(struct client_sessions *table)
{
    pthread_mutex_lock(&table->mutex);
    drop_sessions(table);
    pthread_mutex_unlock(&table->mutex);
}

void sessions_drop_claims(struct client_sessions *table)
{
    pthread_mutex_lock(&table->mutex);
    for (struct client_session *session = table->by_id; session != NULL; session = session->hh.next) {
        for (unsigned i = 0; i < GATEWAY_SLOTS; i++) {
            uint64_t serial = session->slots[i].serial;
            if (session->slots[i].grants_claims) /* earlier serials must stay refused */
                fill(session, i, (struct slot){.serial = serial > GATEWAY_SLOTS ? serial - GATEWAY_SLOTS : 0});
        }
    }
    pthread_mutex_unlock(&table->mutex);
}
