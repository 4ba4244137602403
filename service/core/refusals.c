#include "service/core/refusals.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include <walrus/walrus_replica.h>

#include "service/base/say.h"

#define FORGET_MS 300000U /* after a topic's last refusal, because its writer or the topic itself may be gone */
#define CALM_FIRST_MS 1000U
#define CALM_MAX_MS 60000U
#define NAMED_MAX 8U /* topics at a time, because a full disk affects them all */

struct refusal {
    uint64_t topic_id;
    uint64_t refused_ms;
    int system_errno;
    bool has_accepted; /* since then */
    bool is_named;     /* in a message */
    UT_hash_handle hh;
    char topic[];
};

static struct {
    uint64_t (*_Atomic clock_ms)(void);
    atomic_bool has_refusals; /* spares other appends the lock */
    pthread_mutex_t lock;     /* guards the rest */
    struct refusal *topics;   /* in the order of refused_ms */
    unsigned named_count;
    /*
     * An almost full disk takes some appends and refuses others. So a refusal ends only after this time without
     * another one, and the time doubles whenever refusals come back soon.
     */
    uint64_t calm_ms;
    uint64_t ended_ms; /* 0 once the next refusal has begun */
} table = {.lock = PTHREAD_MUTEX_INITIALIZER};

void refusals_watch(uint64_t (*clock_ms)(void))
{
    table.clock_ms = clock_ms;
}

static struct refusal *find_locked(uint64_t topic_id)
{
    struct refusal *refusal;
    HASH_FIND(hh, table.topics, &topic_id, sizeof topic_id, refusal);
    return refusal;
}

static void end_locked(struct refusal *refusal, uint64_t now_ms)
{
    if (refusal->is_named)
        report_note("topic '%s' %s", refusal->topic,
                    refusal->has_accepted ? "accepts appends again" : "has refused no append for five minutes");
    table.named_count -= refusal->is_named;
    table.ended_ms = now_ms;
    HASH_DEL(table.topics, refusal);
    free(refusal);
}

/* NULL without memory. */
static struct refusal *begin_locked(const struct service_topic *topic, uint64_t now_ms)
{
    const size_t name_bytes = strlen(topic->name) + 1;
    struct refusal *refusal = calloc(1, sizeof *refusal + name_bytes);
    if (refusal == NULL)
        return NULL;
    refusal->topic_id = topic->id;
    memcpy(refusal->topic, topic->name, name_bytes);
    if (table.ended_ms != 0)
        table.calm_ms = now_ms - table.ended_ms < FORGET_MS ? MIN(2 * table.calm_ms + CALM_FIRST_MS, CALM_MAX_MS) : 0;
    table.ended_ms = 0;
    return refusal;
}

static void refuse_locked(const struct service_topic *topic, const struct walrus_error *error, uint64_t now_ms)
{
    struct refusal *refusal = find_locked(topic->id);
    if (refusal != NULL)
        HASH_DEL(table.topics, refusal);
    else if ((refusal = begin_locked(topic, now_ms)) == NULL)
        return;
    refusal->refused_ms = now_ms;
    refusal->system_errno = error->system_errno != 0 ? error->system_errno : EIO;
    refusal->has_accepted = false;
    HASH_ADD(hh, table.topics, topic_id, sizeof refusal->topic_id, refusal);
    if (refusal->hh.tbl == NULL) {
        table.named_count -= refusal->is_named;
        free(refusal);
    } else if (!refusal->is_named && table.named_count < NAMED_MAX) {
        refusal->is_named = true;
        report("topic '%s' refuses appends: %s%s", topic->name, error->message,
               ++table.named_count == NAMED_MAX ? "; further topics that refuse appends are not named" : "");
    }
}

static bool is_over_locked(const struct refusal *refusal, uint64_t now_ms)
{
    return now_ms - refusal->refused_ms >= (refusal->has_accepted ? table.calm_ms : FORGET_MS);
}

/* `error` is NULL if the append has succeeded. */
static void note_topic(const struct service_topic *topic, const struct walrus_error *error)
{
    pthread_mutex_lock(&table.lock);
    const uint64_t now_ms = table.clock_ms();
    struct refusal *refusal = find_locked(topic->id);
    if (error != NULL) {
        refuse_locked(topic, error, now_ms);
    } else if (refusal != NULL) {
        refusal->has_accepted = true;
        if (is_over_locked(refusal, now_ms))
            end_locked(refusal, now_ms);
    }
    struct refusal *next;
    for (refusal = table.topics; table.topics != NULL && refusal != NULL && is_over_locked(refusal, now_ms);
         refusal = next) {
        next = refusal->hh.next;
        end_locked(refusal, now_ms);
    }
    table.has_refusals = table.topics != NULL;
    pthread_mutex_unlock(&table.lock);
}

/* Other failures are the caller's mistake, or an outage, which has its own messages. */
static bool is_refusal(enum walrus_code code, const struct walrus_error *error)
{
    return code == WALRUS_E_NO_SPACE || code == WALRUS_E_REFUSED || error->system_errno == EDQUOT ||
           (code == WALRUS_E_IO && error->system_errno == EIO);
}

void refusals_note(const struct mutation *mutation, enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK ? !table.has_refusals : table.clock_ms == NULL || error == NULL || !is_refusal(code, error))
        return;
    if ((mutation->kind == MUTATION_APPEND || mutation->kind == MUTATION_COPY) && mutation->count > 0)
        note_topic(mutation->topic, code != WALRUS_OK ? error : NULL);
    for (size_t i = 0; mutation->kind == MUTATION_APPEND_TOPICS && i < mutation->count; i++) {
        if (i == 0 || mutation->batch[i].topic != mutation->batch[i - 1].topic)
            note_topic(mutation->batch[i].topic, code != WALRUS_OK ? error : NULL);
    }
}

int refusals_errno(uint64_t topic_id)
{
    if (!table.has_refusals)
        return 0;
    pthread_mutex_lock(&table.lock);
    const struct refusal *refusal = find_locked(topic_id);
    const int system_errno = refusal != NULL && !is_over_locked(refusal, table.clock_ms()) ? refusal->system_errno : 0;
    pthread_mutex_unlock(&table.lock);
    return system_errno;
}

enum walrus_code refusals_foresee(struct service_topic *topic, uint64_t bytes, unsigned flags,
                                  struct walrus_error *error)
{
    if (!service_lookups_wait(topic->service) && topic->engine != nullptr)
        return walrus_append_check(topic->engine, bytes, flags, error);
    struct walrus_topic_info info;
    const enum walrus_code code = service_topic_info_with(topic, &info, READ_NO_WAIT, nullptr);
    if (code == WALRUS_E_DELETED || (code == WALRUS_OK && info.deleted))
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "append to '%s': the topic was deleted", topic->name);
    return WALRUS_OK;
}
