/*
 * client_topics.c - what the client knows of the topics that are open, and their watches.
 *
 * The node pushes the info of each such topic, however many handles and watches it has here. Being watched also keeps a
 * deleted topic readable. A topic stays known for a second after its last close, because a lookup is usually followed
 * by an open. Replies and pushes can overtake each other, so an info counts only if it is not older than the last one.
 *
 * A log that has gone back to an earlier state gives ids out again. So after a change of the history, each open topic
 * is *unconfirmed* until the node has shown a topic with its id, name and time of creation. Otherwise it is *gone*: it
 * leaves the tables, and its handles fail without a request.
 */
#include "network/remote/client/client_state.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

#include "service/base/clock.h"
#include "service/core/topic_history.h"
#include "service/request/connection_calls.h"

#define IDLE_TOPICS_MAX 256U
#define IDLE_MS 1000U

struct topic_watch {
    struct client *client;
    struct known_topic *topic;
    void (*wake)(void *context);
    void *context;
    struct topic_watch *prev;
    struct topic_watch *next;
};

struct known_topic {
    uint64_t id;
    uint64_t created_ns;
    char *name;
    unsigned user_count; /* handles and watches */
    bool is_named;       /* it is in client->names */
    bool needs_watch;    /* the node has refused to watch it */
    bool is_unconfirmed;
    bool is_gone;
    bool has_gaps;
    uint64_t surveyed_from; /* the stream offset from which on `has_gaps` is known */
    struct walrus_topic_info info;
    uint64_t connection; /* that brought `info` */
    uint64_t noted_ns;   /* when it came */
    uint64_t asked_ns;   /* it includes every change that was answered before this time */
    uint64_t closed_ms;
    struct topic_watch *watches;
    struct known_topic *prev; /* among the idle ones, or those that are gone */
    struct known_topic *next;
    UT_hash_handle hh;
    UT_hash_handle by_name;
};

void topics_outdate_for_thread(void)
{
    struct wait_scope *scope = wait_scope_current();
    if (scope != NULL && scope->fresh_ns != 0)
        scope->fresh_ns = monotonic_ns();
}

bool topics_thread_accepts(uint64_t asked_ns)
{
    const struct wait_scope *scope = wait_scope_current();
    return scope != NULL && scope->fresh_ns != 0 && asked_ns >= scope->fresh_ns;
}

/* ---- the tables -------------------------------------------------------------------------------------------------- */

static struct known_topic *find_locked(struct client *client, uint64_t id)
{
    struct known_topic *known;
    HASH_FIND(hh, client->topics, &id, sizeof id, known);
    return known;
}

static struct known_topic *known_locked(const struct service_topic *topic)
{
    struct known_topic *known = ((const struct client_topic *)topic)->known;
    assert(known->id == topic->id && known->user_count > 0); /* a handle is a user */
    return known;
}

static struct known_topic *find_name_locked(struct client *client, const char *name)
{
    struct known_topic *known;
    HASH_FIND(by_name, client->names, name, strlen(name), known);
    return known;
}

static void unname_locked(struct client *client, struct known_topic *known)
{
    if (known != NULL && known->is_named && client->names != NULL) {
        HASH_DELETE(by_name, client->names, known);
        known->is_named = false;
    }
}

/* A known topic may have another name by now. False without memory. */
static bool name_locked(struct client *client, struct known_topic *known, const char *name)
{
    struct known_topic *holder = find_name_locked(client, name);
    if (holder == known)
        return true;
    char *copy = strdup(name);
    if (copy == NULL)
        return false;
    unname_locked(client, holder);
    unname_locked(client, known);
    free(known->name);
    known->name = copy;
    HASH_ADD_KEYPTR(by_name, client->names, copy, strlen(copy), known);
    known->is_named = known->by_name.tbl != NULL;
    return true;
}

/* Readers compare again after the confirmation, because until then the info is that of the former history. */
static void set_unconfirmed_locked(struct client *client, struct known_topic *known, bool is_unconfirmed)
{
    if (known->is_unconfirmed != is_unconfirmed)
        topic_history_announce_change();
    client->unconfirmed_count -= known->is_unconfirmed;
    known->is_unconfirmed = is_unconfirmed;
    client->unconfirmed_count += known->is_unconfirmed;
}

static void unlist_locked(struct client *client, struct known_topic *known)
{
    set_unconfirmed_locked(client, known, false);
    unname_locked(client, known);
    HASH_DELETE(hh, client->topics, known);
}

static void remove_locked(struct client *client, struct known_topic *known)
{
    if (known->is_gone)
        LL_DELETE(client->gone, known);
    else
        unlist_locked(client, known);
    free(known->name);
    free(known);
}

static void unwatch_locked(struct client *client, const struct known_topic *known)
{
    struct call *call = client->status.node[0] != '\0' ? call_create(GATEWAY_UNWATCH) : NULL;
    if (call != NULL)
        wire_put_number(&call->message, known->id);
    call_post_locked(client, call);
}

static void forget_oldest_locked(struct client *client)
{
    struct known_topic *known = client->idle;
    unwatch_locked(client, known);
    DL_DELETE(client->idle, known);
    client->idle_count--;
    remove_locked(client, known);
}

static void use_locked(struct client *client, struct known_topic *known)
{
    if (known->user_count++ == 0) {
        DL_DELETE(client->idle, known);
        client->idle_count--;
    }
}

static void leave_locked(struct client *client, struct known_topic *known)
{
    if (--known->user_count > 0)
        return;
    if (known->is_gone || known->is_unconfirmed) {
        if (!known->is_gone)
            unwatch_locked(client, known);
        remove_locked(client, known);
        return;
    }
    known->closed_ms = monotonic_ms();
    DL_APPEND(client->idle, known);
    if (++client->idle_count > IDLE_TOPICS_MAX)
        forget_oldest_locked(client);
}

void topics_free(struct client *client)
{
    while (client->topics != NULL)
        remove_locked(client, client->topics);
    while (client->gone != NULL)
        remove_locked(client, client->gone);
}

/* ---- new infos --------------------------------------------------------------------------------------------------- */

static void wake_locked(struct client *client, const struct known_topic *known)
{
    for (const struct topic_watch *watch = known->watches; watch != NULL; watch = watch->next)
        watch->wake(watch->context);
    pthread_cond_broadcast(&client->topic_changed);
}

void topics_wake_all_locked(struct client *client)
{
    for (const struct known_topic *known = client->topics; known != NULL; known = known->hh.next)
        wake_locked(client, known);
}

/* Padding could make equal infos differ, which costs only a request. */
static bool is_same_info(const struct walrus_topic_info *one, const struct walrus_topic_info *other)
{
    /* NOLINTNEXTLINE(bugprone-suspicious-memory-comparison,cert-exp42-c,cert-flp37-c) */
    return memcmp(one, other, sizeof *one) == 0;
}

/* `asked_ns` is 0 for a push. An overtaken push does no harm, because another one follows it. */
static void note_locked(struct known_topic *known, const struct walrus_topic_info *info, uint64_t connection,
                        uint64_t asked_ns)
{
    uint64_t end = known->info.next_sequence;
    bool is_newer;
    if (connection != known->connection)
        is_newer = connection > known->connection;
    else if (info->next_sequence != end)
        is_newer = info->next_sequence > end;
    else
        is_newer = asked_ns == 0 || asked_ns > known->noted_ns;
    if (known->is_gone || (known->is_unconfirmed && info->created_ns != known->created_ns))
        return;
    known->has_gaps = known->has_gaps || info->gone_entries > 0;
    /* The known info says the same or is a later one, so it includes all that this one does. */
    if (!is_newer && connection == known->connection && (info->next_sequence < end || is_same_info(info, &known->info)))
        known->asked_ns = MAX(known->asked_ns, asked_ns);
    if (!is_newer)
        return;
    known->info = *info;
    known->connection = connection;
    known->noted_ns = monotonic_ns();
    known->asked_ns = MAX(known->asked_ns, asked_ns);
}

void topics_note_pushed_locked(struct client *client, const struct walrus_topic_info *info)
{
    struct known_topic *known = find_locked(client, info->id);
    if (known != NULL) {
        note_locked(known, info, client->status.connections, 0);
        wake_locked(client, known);
    }
}

void topics_note_rest(struct exchange *exchange)
{
    struct wire_reader *reply = &exchange->connection.reply;
    struct client *client = exchange->client;
    struct walrus_topic_info info;
    pthread_mutex_lock(&client->mutex);
    while (reply->left > 0 && !reply->failed) {
        row_get(reply, &row_topic_info, &info);
        struct known_topic *known = !reply->failed ? find_locked(client, info.id) : NULL;
        if (known != NULL)
            note_locked(known, &info, exchange->answered_by, exchange->asked_ns);
    }
    pthread_mutex_unlock(&client->mutex);
}

static void give_up_locked(struct client *client, struct known_topic *known)
{
    assert(known->user_count > 0); /* an idle topic is never unconfirmed */
    unwatch_locked(client, known);
    unlist_locked(client, known);
    LL_PREPEND(client->gone, known);
    known->is_gone = known->info.deleted = true;
    calls_fail_topic_locked(client, known->id, known->name);
}

void topics_doubt_all_locked(struct client *client)
{
    client->history_connection = client->status.connections;
    while (client->idle != NULL)
        forget_oldest_locked(client);
    for (struct known_topic *known = client->topics; known != NULL; known = known->hh.next)
        set_unconfirmed_locked(client, known, true);
}

static enum walrus_code check_locked(const struct service_topic *topic, struct walrus_error *error)
{
    if (topic == NULL || !known_locked(topic)->is_gone)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", topic->name);
}

enum walrus_code topics_check_locked(const struct mutation *arguments, struct walrus_error *error)
{
    enum walrus_code code = check_locked(arguments->topic, error);
    for (size_t i = 0; code == WALRUS_OK && arguments->batch != NULL && i < arguments->count; i++)
        code = check_locked(arguments->batch[i].topic, error);
    return code;
}

/* The topic may have changed while the node did not watch it, so its watches are woken in any case. */
static void watch_answered_locked(struct client *client, struct call *call)
{
    struct known_topic *known = find_locked(client, call->topic_id);
    struct wire_reader reply = {.at = call->reply.bytes, .left = call->reply.length};
    struct walrus_topic_info info;
    if (known == NULL)
        return;
    if (call->code == WALRUS_OK)
        row_get(&reply, &row_topic_info, &info);
    bool has_info = call->code == WALRUS_OK && !reply.failed;
    if (has_info && info.created_ns == known->created_ns)
        set_unconfirmed_locked(client, known, false);
    else if (known->is_unconfirmed && call->code != WALRUS_E_TIMED_OUT && call->connection != 0)
        give_up_locked(client, known);
    if (has_info)
        note_locked(known, &info, call->connection, call->queued_ns);
    known->info.deleted = known->info.deleted || call->code == WALRUS_E_DELETED;
    known->needs_watch = call->code != WALRUS_OK;
    wake_locked(client, known);
}

static void watch_locked(struct client *client, struct known_topic *known)
{
    struct call *call = call_create(GATEWAY_WATCH);
    known->needs_watch = call == NULL;
    if (call == NULL)
        return;
    wire_put_number(&call->message, known->id);
    row_put_text(&call->message, known->name);
    call->topic_id = known->id;
    call->answered_locked = watch_answered_locked;
    call_post_locked(client, call);
}

void topics_watch_again_locked(struct client *client)
{
    for (struct known_topic *known = client->topics; known != NULL; known = known->hh.next)
        watch_locked(client, known);
}

/* Asking again for a refused watch also wakes its readers, so they fall back to polling. */
void topics_tidy_locked(struct client *client)
{
    uint64_t now = monotonic_ms();
    while (client->idle != NULL && now >= client->idle->closed_ms + IDLE_MS)
        forget_oldest_locked(client);
    for (struct known_topic *known = client->topics; known != NULL; known = known->hh.next) {
        if (known->needs_watch && (!known->info.deleted || known->is_unconfirmed))
            watch_locked(client, known);
    }
}

/* ---- handles ----------------------------------------------------------------------------------------------------- */

/* NULL without memory. The handle does not count as a user yet. */
static struct client_topic *make_handle(struct client *client, uint64_t id, const char *name)
{
    size_t name_bytes = strlen(name) + 1;
    struct client_topic *made = malloc(sizeof *made + name_bytes);
    if (made != NULL)
        *made = (struct client_topic){
            .face = {.service = client->service, .id = id, .name = memcpy(made + 1, name, name_bytes), .number = id}};
    return made;
}

static struct service_topic *add_handle_locked(struct client *client, struct known_topic *known, const char *name)
{
    struct client_topic *made = make_handle(client, known->id, name);
    if (made == NULL)
        return NULL;
    use_locked(client, known);
    made->known = known;
    made->face.created_ns = known->created_ns;
    return &made->face;
}

/* Adds a user. NULL without memory. */
static struct known_topic *join_locked(struct client *client, const char *name, const struct walrus_topic_info *info)
{
    struct known_topic *known = find_locked(client, info->id);
    if (known != NULL) {
        if (!name_locked(client, known, name))
            return NULL;
        use_locked(client, known);
        return known;
    }
    known = calloc(1, sizeof *known);
    if (known == NULL)
        return NULL;
    *known = (struct known_topic){.id = info->id, .created_ns = info->created_ns, .user_count = 1, .needs_watch = true};
    known->surveyed_from = info->first_offset;
    HASH_ADD(hh, client->topics, id, sizeof known->id, known);
    if (known->hh.tbl == NULL) {
        free(known);
        return NULL;
    }
    if (name_locked(client, known, name))
        return known;
    remove_locked(client, known);
    return NULL;
}

static enum walrus_code adopt_locked(const struct exchange *exchange, struct client_topic *topic,
                                     const struct walrus_topic_info *info, struct walrus_error *error)
{
    struct client *client = exchange->client;
    const struct known_topic *before = find_locked(client, info->id);
    bool is_late = exchange->answered_by < client->history_connection; /* the history has changed since the reply */
    if (is_late && before != NULL && before->created_ns != info->created_ns)
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", topic->face.name);
    topic->known = join_locked(client, topic->face.name, info);
    if (topic->known == NULL)
        return service_fail_memory(error, "open a topic");
    if (exchange->asked_ns <= client->names_changed_ns) /* the push may have overtaken the reply */
        unname_locked(client, topic->known);
    if (is_late && before == NULL)
        set_unconfirmed_locked(client, topic->known, true);
    if (topic->known->created_ns == 0) /* it was deleted when it became known, and has been restored */
        topic->known->created_ns = info->created_ns;
    topic->face.created_ns = info->created_ns;
    note_locked(topic->known, info, exchange->answered_by, exchange->asked_ns);
    if (topic->known->needs_watch)
        watch_locked(client, topic->known);
    return WALRUS_OK;
}

enum walrus_code topics_adopt(struct exchange *exchange, struct service_topic *opened, struct service_topic **topic,
                              struct walrus_error *error)
{
    struct client *client = exchange->client;
    struct walrus_topic_info info;
    struct client_topic *made = make_handle(client, opened->number, opened->name);
    free(opened);
    if (made == NULL)
        return service_fail_memory(error, "open a topic");
    row_get(&exchange->connection.reply, &row_topic_info, &info);
    if (exchange->connection.reply.failed || (info.id != made->face.id && info.id != 0)) {
        free(made);
        return service_fail(error, WALRUS_E_IO, EPROTO, "the node sent a malformed reply");
    }
    if (info.id == 0) /* it was created, and deleted before the reply */
        info = (struct walrus_topic_info){.id = made->face.id, .deleted = true};
    pthread_mutex_lock(&client->mutex);
    enum walrus_code code = adopt_locked(exchange, made, &info, error);
    pthread_mutex_unlock(&client->mutex);
    if (code == WALRUS_OK)
        *topic = &made->face;
    else
        free(made);
    return code;
}

bool topics_open_known(struct client *client, const char *name, struct service_topic **topic)
{
    pthread_mutex_lock(&client->mutex);
    struct known_topic *known = find_name_locked(client, name);
    bool is_usable = known != NULL && !known->info.deleted && !known->needs_watch && !known->is_unconfirmed &&
                     client_failure_locked(client) == NULL;
    struct service_topic *made = is_usable ? add_handle_locked(client, known, name) : NULL;
    pthread_mutex_unlock(&client->mutex);
    if (made != NULL)
        *topic = made;
    return made != NULL;
}

void topics_forget_name(struct client *client, const char *name)
{
    pthread_mutex_lock(&client->mutex);
    unname_locked(client, find_name_locked(client, name));
    pthread_mutex_unlock(&client->mutex);
}

/* After these changes a topic is alive, but its name may stand for something else. */
void topics_note_change_locked(struct client *client, uint64_t kind)
{
    if (kind != MUTATION_TOPIC_SPLIT && (operation_of(kind)->heard_as & (CHANGE_MOVE | CHANGE_RELOAD)) == 0)
        return;
    client->names_changed_ns = monotonic_ns();
    for (struct known_topic *known = client->topics; known != NULL; known = known->hh.next)
        unname_locked(client, known);
}

struct service_topic *topics_copy(const struct service_topic *topic)
{
    struct client *client = topic->service->own;
    pthread_mutex_lock(&client->mutex);
    struct service_topic *made = add_handle_locked(client, known_locked(topic), topic->name);
    pthread_mutex_unlock(&client->mutex);
    return made;
}

void topics_close(struct service_topic *topic)
{
    struct client *client = topic->service->own;
    pthread_mutex_lock(&client->mutex);
    stream_close_locked(client, topic);
    leave_locked(client, known_locked(topic));
    pthread_mutex_unlock(&client->mutex);
    free(topic);
}

static enum walrus_code ask_info(struct service_topic *topic, struct walrus_topic_info *info,
                                 struct walrus_error *error)
{
    struct client *client = topic->service->own;
    const struct mutation arguments = {.topic = topic};
    struct exchange exchange;
    exchange_begin(&exchange, client, &arguments);
    enum walrus_code code = connection_ask(&exchange.connection, topic->service,
                                           &(struct query){QUERY_TOPIC_INFO, .topic = topic, .row = info}, error);
    pthread_mutex_lock(&client->mutex);
    struct known_topic *known = known_locked(topic);
    if (code == WALRUS_OK)
        note_locked(known, info, exchange.answered_by, exchange.asked_ns);
    known->info.deleted = known->info.deleted || code == WALRUS_E_DELETED;
    if (code == WALRUS_E_DELETED || (code == WALRUS_OK && known->info.next_sequence > info->next_sequence))
        *info = known->info;
    pthread_mutex_unlock(&client->mutex);
    exchange_end(&exchange);
    return code == WALRUS_E_DELETED ? WALRUS_OK : code;
}

enum walrus_code topics_info(struct service_topic *topic, bool is_fresh, struct walrus_topic_info *info,
                             struct walrus_error *error)
{
    struct client *client = topic->service->own;
    pthread_mutex_lock(&client->mutex);
    const struct known_topic *known = known_locked(topic);
    bool is_known = client_failure_locked(client) == NULL && (!is_fresh || topics_thread_accepts(known->asked_ns));
    *info = known->info;
    pthread_mutex_unlock(&client->mutex);
    return is_known ? WALRUS_OK : ask_info(topic, info, error);
}

bool topics_may_have_gaps(struct service_topic *topic, uint64_t from)
{
    struct client *client = topic->service->own;
    pthread_mutex_lock(&client->mutex);
    const struct known_topic *known = known_locked(topic);
    bool may_have_gaps = known->has_gaps || from < known->surveyed_from;
    pthread_mutex_unlock(&client->mutex);
    return may_have_gaps;
}

void topics_note_no_gaps(struct service_topic *topic, uint64_t from, uint64_t to)
{
    struct client *client = topic->service->own;
    pthread_mutex_lock(&client->mutex);
    struct known_topic *known = known_locked(topic);
    if (to >= known->surveyed_from)
        known->surveyed_from = MIN(known->surveyed_from, from);
    pthread_mutex_unlock(&client->mutex);
}

/* ---- waiting ----------------------------------------------------------------------------------------------------- */

enum walrus_code topics_wait(const struct query *query, struct walrus_error *error)
{
    struct client *client = query->topic->service->own;
    const uint64_t end_ms = monotonic_ms() + (query->timeout_ms != UINT32_MAX ? query->timeout_ms : (uint64_t)1 << 40);
    struct walrus_topic_info info = {0};
    /* A caller that does not wait for a push needs an answer from the node. */
    enum walrus_code code = query->timeout_ms == 0 ? ask_info(query->topic, &info, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    pthread_mutex_lock(&client->mutex);
    const struct walrus_topic_info *known = &known_locked(query->topic)->info;
    while (known->next_sequence <= query->start && !known->deleted && client_failure_locked(client) == NULL &&
           wait_until_ms(&client->topic_changed, &client->mutex, end_ms) == 0) {
    }
    const struct walrus_error *failure = client_failure_locked(client);
    if (known->next_sequence > query->start)
        code = WALRUS_OK;
    else if (failure != NULL)
        code = service_fail(error, failure->code, failure->system_errno, "%s", failure->message);
    else if (known->deleted)
        code = service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", query->topic->name);
    else
        code = service_fail(error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "topic '%s' has no entry %" PRIu64 " yet",
                            query->topic->name, query->start);
    pthread_mutex_unlock(&client->mutex);
    return code;
}

enum walrus_code topics_watch(struct service_topic *topic, void (*wake)(void *context), void *context, void **own,
                              struct walrus_error *error)
{
    struct client *client = topic->service->own;
    struct topic_watch *watch = malloc(sizeof *watch);
    if (watch == NULL)
        return service_fail_memory(error, "watch a topic");
    pthread_mutex_lock(&client->mutex);
    *watch = (struct topic_watch){.client = client, .topic = known_locked(topic), .wake = wake, .context = context};
    use_locked(client, watch->topic);
    DL_APPEND(watch->topic->watches, watch);
    pthread_mutex_unlock(&client->mutex);
    *own = watch;
    return WALRUS_OK;
}

void topics_unwatch(void *own)
{
    struct topic_watch *watch = own;
    pthread_mutex_lock(&watch->client->mutex);
    DL_DELETE(watch->topic->watches, watch);
    leave_locked(watch->client, watch->topic);
    pthread_mutex_unlock(&watch->client->mutex);
    free(watch);
}
