#include "service/core/mutation.h"

#include <errno.h>
#include <unistd.h>

enum need {
    NEEDS_TOPIC = 1 << 0,
    NEEDS_HOLDER = 1 << 1,
    NEEDS_NAME = 1 << 2,
    NEEDS_SETTINGS = 1 << 3,
    NEEDS_QUEUE = 1 << 4,
    NEEDS_OTHER_NAME = 1 << 5,
};

static const struct {
    const char *name;
    unsigned needs;
    uint32_t haste_flags;
} kinds[MUTATION_KIND_END] = {
    [MUTATION_APPEND] = {"append", NEEDS_TOPIC, WALRUS_NONBLOCK},
    [MUTATION_APPEND_TOPICS] = {"append a batch", 0, WALRUS_NONBLOCK},
    [MUTATION_SYNC] = {"sync the log", 0, 0},
    [MUTATION_LOG_CONFIGURE] = {"configure the log", 0, 0},
    [MUTATION_NAMESPACE_CREATE] = {"create a namespace", NEEDS_NAME, 0},
    [MUTATION_NAMESPACE_REMOVE] = {"remove a namespace", NEEDS_NAME, 0},
    [MUTATION_SET_ATTRIBUTES] = {"set attributes", NEEDS_NAME | NEEDS_SETTINGS, 0},
    [MUTATION_TOPIC_CREATE] = {"create a topic", NEEDS_NAME, 0},
    [MUTATION_TOPIC_DELETE] = {"delete a topic", NEEDS_NAME, 0},
    [MUTATION_TOPIC_CONFIGURE] = {"configure a topic", NEEDS_TOPIC | NEEDS_SETTINGS, 0},
    [MUTATION_TOPIC_SYNC] = {"sync a topic", NEEDS_TOPIC, 0},
    [MUTATION_TOPIC_TRIM] = {"trim a topic", NEEDS_TOPIC, 0},
    [MUTATION_GROUP_CREATE] = {"create a group", NEEDS_NAME, 0},
    [MUTATION_GROUP_CONFIGURE] = {"configure a group", NEEDS_NAME, 0},
    [MUTATION_GROUP_DELETE] = {"delete a group", NEEDS_NAME, 0},
    [MUTATION_CURSOR_OPEN] = {"open a cursor", NEEDS_TOPIC | NEEDS_HOLDER | NEEDS_NAME, 0},
    [MUTATION_CURSOR_CLOSE] = {"close a cursor", NEEDS_HOLDER, 0},
    [MUTATION_CURSOR_READ] = {"consume", NEEDS_HOLDER, WALRUS_NONBLOCK | WALRUS_AT_HAND},
    [MUTATION_CURSOR_TAKE] = {"take entries", NEEDS_HOLDER, WALRUS_NONBLOCK},
    [MUTATION_ACKNOWLEDGE] = {"acknowledge entries", NEEDS_HOLDER, 0},
    [MUTATION_GIVE_BACK] = {"give entries back", NEEDS_HOLDER, 0},
    [MUTATION_CURSOR_SET] = {"move a cursor", NEEDS_HOLDER, 0},
    [MUTATION_CURSOR_SKIP] = {"skip damaged entries", NEEDS_HOLDER, 0},
    [MUTATION_CURSOR_DELETE] = {"delete a cursor", NEEDS_TOPIC | NEEDS_NAME, 0},
    [MUTATION_FORGET_DAMAGED] = {"forget damaged cursors", 0, 0},
    [MUTATION_END_SESSION] = {"end a session", 0, 0},
    [MUTATION_RELOADED] = {"announce a reloaded log", 0, 0},
    [MUTATION_UNDO_CONFIGURE] = {"configure undo", 0, 0},
    [MUTATION_TOPIC_UNLINK] = {"unlink a topic", NEEDS_NAME, 0},
    [MUTATION_TOPIC_RESTORE] = {"restore a topic", 0, 0},
    [MUTATION_TOPIC_PURGE] = {"purge deleted topics", 0, 0},
    [MUTATION_GROUP_SET_QUEUE] = {"configure a work queue", NEEDS_NAME | NEEDS_QUEUE, 0},
    [MUTATION_TAKE_JOBS] = {"take jobs", NEEDS_HOLDER, WALRUS_NONBLOCK},
    [MUTATION_REJECT] = {"reject jobs", NEEDS_HOLDER, 0},
    [MUTATION_RELEASE] = {"release jobs", NEEDS_HOLDER, 0},
    [MUTATION_DEAD_LETTER] = {"move a job to a dead-letter topic", NEEDS_HOLDER | NEEDS_OTHER_NAME, 0},
    [MUTATION_CLAIM] = {"claim entries", NEEDS_HOLDER, 0},
    [MUTATION_TAKE_MISSED] = {"count missed entries", NEEDS_HOLDER, 0},
    [MUTATION_EXPIRE] = {"end expired leases", 0, 0},
};

_Static_assert(MUTATION_KIND_END <= 64, "listeners name kinds by the bits of one word");

static bool is_kind(enum mutation_kind kind)
{
    return (unsigned)kind < MUTATION_KIND_END && kinds[kind].name != NULL;
}

static bool needs(enum mutation_kind kind, enum need need)
{
    return is_kind(kind) && (kinds[kind].needs & need) != 0;
}

const char *mutation_name(enum mutation_kind kind)
{
    return is_kind(kind) ? kinds[kind].name : "make an unknown change";
}

uint32_t mutation_haste_flags(const struct mutation *mutation)
{
    return is_kind(mutation->kind) ? mutation->flags & kinds[mutation->kind].haste_flags : 0;
}

bool mutation_must_not_wait(const struct mutation *mutation)
{
    return !mutation->deferred && mutation_haste_flags(mutation) != 0;
}

static bool has_payloads(const struct mutation *mutation)
{
    if (mutation->kind == MUTATION_APPEND) {
        for (uint64_t i = 0; i < mutation->count; i++) {
            if (mutation->slices == NULL || (mutation->slices[i].data == NULL && mutation->slices[i].length > 0))
                return false;
        }
    } else if (mutation->kind == MUTATION_APPEND_TOPICS) {
        for (uint64_t i = 0; i < mutation->count; i++) {
            if (mutation->batch == NULL || mutation->batch[i].topic == NULL ||
                (mutation->batch[i].data == NULL && mutation->batch[i].length > 0))
                return false;
        }
    }
    return true;
}

/* NULL if nothing is missing. */
static const char *find_missing(const struct mutation *mutation)
{
    if (!is_kind(mutation->kind))
        return "kind";
    if (needs(mutation->kind, NEEDS_TOPIC) && mutation->topic == NULL)
        return "topic";
    if (needs(mutation->kind, NEEDS_HOLDER) && mutation->holder.number == 0)
        return "cursor";
    if (needs(mutation->kind, NEEDS_NAME) && mutation->name == NULL)
        return "name";
    if (needs(mutation->kind, NEEDS_SETTINGS) && !mutation->has_settings)
        return "settings";
    if (needs(mutation->kind, NEEDS_QUEUE) && !mutation->has_queue)
        return "settings";
    if (needs(mutation->kind, NEEDS_OTHER_NAME) && mutation->other_name == NULL)
        return "name";
    if (mutation->kind == MUTATION_END_SESSION && mutation->holder.session == 0)
        return "session";
    return has_payloads(mutation) ? NULL : "data";
}

enum walrus_code mutation_check(const struct mutation *mutation, struct walrus_error *error)
{
    const char *missing = find_missing(mutation);
    if (missing == NULL)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot %s: no %s given", mutation_name(mutation->kind),
                        missing);
}

void mutation_resolve(struct mutation *mutation, uint64_t time_ns)
{
    mutation->stamp.time_ns = time_ns;
    /* Only these can create a name; the frequent kinds are spared two system calls. */
    if (mutation->name != NULL || mutation->other_name != NULL || mutation->kind == MUTATION_TAKE_JOBS ||
        mutation->kind == MUTATION_REJECT || mutation->kind == MUTATION_TOPIC_RESTORE) {
        mutation->stamp.uid = geteuid();
        mutation->stamp.gid = getegid();
    }
}

bool mutation_failed_locally(enum walrus_code code)
{
    switch (code) {
    case WALRUS_OK:
    case WALRUS_E_INVALID:
    case WALRUS_E_BUSY:
    case WALRUS_E_NOT_FOUND:
    case WALRUS_E_EXISTS:
    case WALRUS_E_NOT_TOPIC:
    case WALRUS_E_NOT_NAMESPACE:
    case WALRUS_E_NOT_EMPTY:
    case WALRUS_E_TOO_MANY:
    case WALRUS_E_TOO_LARGE:
    case WALRUS_E_NAME_TOO_LONG:
    case WALRUS_E_RANGE:
    case WALRUS_E_DELETED:
        return false;
    default:
        return true;
    }
}
