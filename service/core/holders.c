#include "service/core/holders.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "service/base/wire.h"

struct cursor_handle {
    struct holder_id id;
    struct walrus_cursor *cursor;
    struct walrus_topic *topic; /* kept open by `cursor` */
    uint64_t topic_id;
    atomic_bool is_obstacle;
    bool has_consistency;
    struct walrus_consistency consistency;
    struct service_worker worker; /* the engine has it too, but behind a lock that is held across syncs */
    struct cursor_handle *next_ended;
    UT_hash_handle hh;
    char group[];
};

struct holder_table {
    pthread_rwlock_t lock; /* never held for writing while a handle is opened or closed: that waits for the disk */
    struct cursor_handle *index;
    atomic_bool has_obstacles;
};

struct holder_table *holders_create(void)
{
    struct holder_table *table = calloc(1, sizeof *table);
    if (table != NULL)
        pthread_rwlock_init(&table->lock, NULL);
    return table;
}

void holders_destroy(struct holder_table *table)
{
    if (table == NULL)
        return;
    (void)holders_end_session(table, 0, NULL, NULL);
    pthread_rwlock_destroy(&table->lock);
    free(table);
}

static struct cursor_handle *find_locked(struct holder_table *table, struct holder_id id)
{
    struct cursor_handle *holder;
    HASH_FIND(hh, table->index, &id, sizeof id, holder);
    return holder;
}

static enum walrus_code close_holder(struct cursor_handle *holder, struct walrus_error *error)
{
    enum walrus_code code = walrus_cursor_close(holder->cursor, error);
    free(holder);
    return code;
}

/* The engine has 64 bits for it. The multiplier spreads the sessions, so that their ranges of numbers lie far apart. */
static uint64_t engine_id(struct holder_id id)
{
    return (id.session * UINT64_C(0x9e3779b97f4a7c15) + id.number) | (UINT64_C(1) << 63);
}

static enum walrus_code add(struct holder_table *table, struct cursor_handle *holder, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    pthread_rwlock_wrlock(&table->lock);
    if (find_locked(table, holder->id) != NULL) {
        code = service_fail(error, WALRUS_E_EXISTS, EEXIST, "cannot open a cursor: its holder id is in use");
    } else {
        HASH_ADD(hh, table->index, id, sizeof holder->id, holder);
        if (holder->hh.tbl == NULL)
            code = service_fail_memory(error, "open a cursor");
    }
    pthread_rwlock_unlock(&table->lock);
    return code;
}

enum walrus_code holders_open(struct holder_table *table, const struct mutation *open, struct walrus_topic *topic,
                              struct walrus_cursor **cursor, struct walrus_error *error)
{
    size_t group_bytes = strlen(open->name) + 1;
    struct cursor_handle *holder = calloc(1, sizeof *holder + group_bytes);
    struct walrus_cursor *opened = NULL;
    if (holder == NULL)
        return service_fail_memory(error, "open a cursor");
    holder->id = open->holder;
    holder->topic = topic;
    holder->topic_id = open->topic->id;
    holder->has_consistency = open->has_consistency;
    holder->consistency = open->consistency;
    memcpy(holder->group, open->name, group_bytes);
    holder->worker.pid = open->worker_pid;
    holder->worker.keeps_keys = open->keeps_keys;
    if (open->worker_pid != 0)
        (void)snprintf(holder->worker.machine, sizeof holder->worker.machine, "%s", open->worker_machine);
    enum walrus_code code =
        walrus_cursor_open(topic, open->name, open->has_consistency ? &open->consistency : NULL, &opened, error);
    holder->cursor = opened;
    if (code == WALRUS_OK) {
        walrus_cursor_set_holder(opened, engine_id(holder->id));
        if (open->worker_pid != 0)
            walrus_cursor_set_worker(opened, open->worker_pid, open->worker_machine);
        if (holder->worker.keeps_keys)
            walrus_cursor_keep_keys(opened);
        code = add(table, holder, error);
    }
    if (code == WALRUS_OK)
        *cursor = opened;
    else
        (void)close_holder(holder, NULL);
    return code;
}

enum walrus_code holders_close(struct holder_table *table, struct holder_id id, struct walrus_error *error)
{
    pthread_rwlock_wrlock(&table->lock);
    struct cursor_handle *holder = find_locked(table, id);
    if (holder != NULL)
        HASH_DEL(table->index, holder);
    pthread_rwlock_unlock(&table->lock);
    return holder != NULL ? close_holder(holder, error) : WALRUS_OK;
}

static enum walrus_code fail_closed(struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_DELETED, ESTALE,
                        "the cursor is closed: its topic or group was deleted, or its node was out of reach");
}

/* The entries stay in the table, so it needs no memory and keeps its order. */
static void take_cursor(struct cursor_handle *holder, const struct cursor_handle *from)
{
    holder->cursor = from->cursor;
    holder->has_consistency = from->has_consistency;
    holder->consistency = from->consistency;
    holder->worker = from->worker;
    walrus_cursor_set_holder(holder->cursor, engine_id(holder->id));
}

enum walrus_code holders_exchange(struct holder_table *table, struct holder_id one, struct holder_id other,
                                  struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    pthread_rwlock_wrlock(&table->lock);
    struct cursor_handle *first = find_locked(table, one);
    struct cursor_handle *second = find_locked(table, other);
    if (first == NULL || second == NULL) {
        code = fail_closed(error);
    } else if (first->topic_id != second->topic_id || strcmp(first->group, second->group) != 0) {
        code = service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot exchange the handles of two different cursors");
    } else {
        const struct cursor_handle before = *first;
        take_cursor(first, second);
        take_cursor(second, &before);
    }
    pthread_rwlock_unlock(&table->lock);
    return code;
}

/* Fields that are 0 or NULL match any holder. */
struct pattern {
    uint64_t session;
    uint64_t topic_id;
    const char *group;
    struct walrus_log *purged_from;
};

bool holders_may_stay(struct walrus_log *log, uint64_t topic_id)
{
    struct walrus_topic *topic = NULL;
    enum walrus_code code = walrus_topic_open_by_id(log, topic_id, &topic, NULL);
    walrus_topic_close(topic);
    return code != WALRUS_E_NOT_FOUND;
}

static bool matches(const struct cursor_handle *holder, struct pattern pattern)
{
    return (pattern.session == 0 || holder->id.session == pattern.session) &&
           (pattern.topic_id == 0 || holder->topic_id == pattern.topic_id) &&
           (pattern.group == NULL || strcmp(holder->group, pattern.group) == 0) &&
           (pattern.purged_from == NULL || !holders_may_stay(pattern.purged_from, holder->topic_id));
}

static enum walrus_code close_matching(struct holder_table *table, struct pattern pattern, uint64_t *closed,
                                       struct walrus_error *error)
{
    struct cursor_handle *ended = NULL;
    struct cursor_handle **last = &ended;
    struct cursor_handle *holder;
    struct cursor_handle *next;
    enum walrus_code first_failure = WALRUS_OK;
    uint64_t count = 0;
    pthread_rwlock_wrlock(&table->lock);
    HASH_ITER(hh, table->index, holder, next)
    {
        if (matches(holder, pattern)) {
            HASH_DEL(table->index, holder);
            *last = holder;
            last = &holder->next_ended;
        }
    }
    pthread_rwlock_unlock(&table->lock);
    for (holder = ended; holder != NULL; holder = next, count++) {
        next = holder->next_ended;
        enum walrus_code code = close_holder(holder, first_failure == WALRUS_OK ? error : NULL);
        if (first_failure == WALRUS_OK)
            first_failure = code;
    }
    if (closed != NULL)
        *closed = count;
    return first_failure;
}

enum walrus_code holders_end_session(struct holder_table *table, uint64_t session, uint64_t *closed,
                                     struct walrus_error *error)
{
    return close_matching(table, (struct pattern){.session = session}, closed, error);
}

void holders_close_deleted(struct holder_table *table, uint64_t topic_id, const char *group)
{
    (void)close_matching(table, (struct pattern){.topic_id = topic_id, .group = group}, NULL, NULL);
}

void holders_close_purged(struct holder_table *table, struct walrus_log *log)
{
    (void)close_matching(table, (struct pattern){.purged_from = log}, NULL, NULL);
}

void holders_note_obstacles(struct holder_table *table, uint64_t topic_id, const char *group)
{
    pthread_rwlock_rdlock(&table->lock);
    for (struct cursor_handle *holder = table->index; holder != NULL; holder = holder->hh.next) {
        if (matches(holder, (struct pattern){.topic_id = topic_id, .group = group})) {
            holder->is_obstacle = true;
            table->has_obstacles = true;
        }
    }
    pthread_rwlock_unlock(&table->lock);
}

void holders_take_obstacles(struct holder_table *table, struct buffer *sessions)
{
    if (!atomic_exchange(&table->has_obstacles, false))
        return;
    pthread_rwlock_rdlock(&table->lock);
    for (struct cursor_handle *holder = table->index; holder != NULL; holder = holder->hh.next) {
        if (atomic_exchange(&holder->is_obstacle, false))
            wire_put_number(sessions, holder->id.session);
    }
    pthread_rwlock_unlock(&table->lock);
}

void holders_mark_away(struct holder_table *table, bool (*is_away)(void *context, uint64_t session), void *context)
{
    pthread_rwlock_rdlock(&table->lock);
    for (struct cursor_handle *holder = table->index; holder != NULL; holder = holder->hh.next)
        walrus_cursor_set_away(holder->cursor, is_away(context, holder->id.session));
    pthread_rwlock_unlock(&table->lock);
}

enum walrus_code holders_enter(struct holder_table *table, struct holder_id id, struct holder_view *view,
                               struct walrus_error *error)
{
    pthread_rwlock_rdlock(&table->lock);
    struct cursor_handle *holder = find_locked(table, id);
    if (holder == NULL) {
        pthread_rwlock_unlock(&table->lock);
        return fail_closed(error);
    }
    *view = (struct holder_view){holder->cursor, holder->topic, holder->topic_id, holder->group};
    return WALRUS_OK;
}

void holders_leave(struct holder_table *table)
{
    pthread_rwlock_unlock(&table->lock);
}

int holders_list(struct holder_table *table,
                 int (*visit)(const struct mutation *open, struct walrus_cursor *cursor, void *context), void *context)
{
    int result = 0;
    pthread_rwlock_rdlock(&table->lock);
    for (struct cursor_handle *holder = table->index; holder != NULL && result == 0; holder = holder->hh.next) {
        struct service_topic topic = {.id = holder->topic_id, .name = walrus_topic_name(holder->topic)};
        const struct mutation open = {.kind = MUTATION_CURSOR_OPEN,
                                      .holder = holder->id,
                                      .topic = &topic,
                                      .name = holder->group,
                                      .has_consistency = holder->has_consistency,
                                      .consistency = holder->consistency,
                                      .keeps_keys = holder->worker.keeps_keys,
                                      .worker_pid = holder->worker.pid,
                                      .worker_machine = holder->worker.machine};
        result = visit(&open, holder->cursor, context);
    }
    pthread_rwlock_unlock(&table->lock);
    return result;
}
