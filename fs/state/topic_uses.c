#include "fs/state/topic_uses.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->stored = false)
#include <uthash.h>

#include "service/base/clock.h"
#include "service/base/signals.h"
#include "service/core/handover.h"
#include "service/host/proc.h"

#define USES_MAX (1u << 16) /* then the oldest go */
#define NS_PER_SECOND UINT64_C(1000000000)

/* Compared as bytes: it has no padding. */
struct use_key {
    uint64_t topic_id;
    int32_t caller;
    uint32_t kind;
};

struct topic_use {
    struct use_key key;
    uint64_t created_ns; /* of the topic */
    uint64_t time_ns; /* of the last one, since the machine started */
    bool stored;
    UT_hash_handle hh;
};

void topic_uses_init(struct topic_uses *uses)
{
    *uses = (struct topic_uses){0};
    pthread_mutex_init(&uses->mutex, NULL);
}

static void forget_locked(struct topic_uses *uses, struct topic_use *use)
{
    if (uses->sweep == use) {
        uses->sweep = use->hh.next;
    }
    HASH_DEL(uses->uses, use);
    free(use);
}

void topic_uses_fini(struct topic_uses *uses)
{
    while (uses->uses != NULL) {
        forget_locked(uses, uses->uses);
    }
    pthread_mutex_destroy(&uses->mutex);
}

static struct topic_use *find_locked(struct topic_uses *uses, const struct use_key *key)
{
    struct topic_use *use;
    HASH_FIND(hh, uses->uses, key, sizeof *key, use);
    return use;
}

static void add_at(struct topic_uses *uses, uint64_t topic_id, uint64_t created_ns, pid_t caller,
                   enum topic_use_kind kind, uint64_t time_ns)
{
    const struct use_key key = {.topic_id = topic_id, .caller = caller, .kind = kind};
    if (topic_id == 0 || caller == 0) { /* no topic's file; of another PID namespace, where nobody is known by name */
        return;
    }
    pthread_mutex_lock(&uses->mutex);
    struct topic_use *use = find_locked(uses, &key);
    if (use != NULL) {
        forget_locked(uses, use); /* it comes again as the newest */
    }
    if (HASH_COUNT(uses->uses) == USES_MAX) {
        forget_locked(uses, uses->uses);
    }
    use = malloc(sizeof *use);
    if (use != NULL) {
        *use = (struct topic_use){.key = key, .created_ns = created_ns, .time_ns = time_ns, .stored = true};
        HASH_ADD(hh, uses->uses, key, sizeof key, use);
        if (!use->stored) {
            free(use);
        }
    }
    pthread_mutex_unlock(&uses->mutex);
}

void topic_uses_add(struct topic_uses *uses, uint64_t topic_id, uint64_t created_ns, pid_t caller,
                    enum topic_use_kind kind)
{
    add_at(uses, topic_id, created_ns, caller, kind, clock_ns(CLOCK_BOOTTIME));
}

void topic_uses_save(const struct topic_uses *uses, struct handover *state)
{
    for (const struct topic_use *use = uses->uses; use != NULL; use = use->hh.next) {
        handover_begin(state, "topic_use");
        handover_put_number(state, "topic_id", use->key.topic_id);
        handover_put_number(state, "topic_created", use->created_ns);
        handover_put_number(state, "pid", (uint64_t)use->key.caller);
        handover_put_number(state, "made", use->key.kind == TOPIC_MADE);
        handover_put_number(state, "unlinked", use->key.kind == TOPIC_UNLINKED);
        handover_put_number(state, "name_left", use->key.kind == TOPIC_NAME_LEFT);
        handover_put_number(state, "boot_ns", use->time_ns);
    }
}

void topic_uses_restore(struct topic_uses *uses, const struct handover *state)
{
    for (const struct handover_record *saved = handover_first(state, "topic_use"); saved != NULL;
         saved = handover_next(saved)) {
        enum topic_use_kind kind = handover_number(saved, "made") != 0 ? TOPIC_MADE : TOPIC_READ;
        kind = handover_number(saved, "name_left") != 0 ? TOPIC_NAME_LEFT : kind;
        add_at(uses, handover_number(saved, "topic_id"), handover_number(saved, "topic_created"),
               (pid_t)handover_number(saved, "pid"), handover_number(saved, "unlinked") != 0 ? TOPIC_UNLINKED : kind,
               handover_number(saved, "boot_ns"));
    }
}

void topic_uses_forget_topic(struct topic_uses *uses, uint64_t topic_id, pid_t caller)
{
    pthread_mutex_lock(&uses->mutex);
    for (uint32_t kind = TOPIC_MADE; kind <= TOPIC_UNLINKED; kind++) {
        struct topic_use *use =
            find_locked(uses, &(struct use_key){.topic_id = topic_id, .caller = caller, .kind = kind});
        if (use != NULL) {
            forget_locked(uses, use);
        }
    }
    pthread_mutex_unlock(&uses->mutex);
}

/* Nobody tells when a process ends, so each is asked after. */
void topic_uses_forget_ended(struct topic_uses *uses)
{
    pid_t running = 0;
    pthread_mutex_lock(&uses->mutex);
    uses->sweep = uses->uses;
    for (size_t left = HASH_COUNT(uses->uses); left > 0 && uses->sweep != NULL; left--) {
        struct topic_use *use = uses->sweep;
        uses->sweep = use->hh.next;
        if (use->key.caller != running && signal_process(use->key.caller, 0) != 0 && errno == ESRCH) {
            forget_locked(uses, use);
        } else {
            running = use->key.caller;
        }
        /* Requests do not wait for all of it. */
        pthread_mutex_unlock(&uses->mutex);
        pthread_mutex_lock(&uses->mutex);
    }
    pthread_mutex_unlock(&uses->mutex);
}

size_t topic_uses_count(struct topic_uses *uses)
{
    pthread_mutex_lock(&uses->mutex);
    size_t count = HASH_COUNT(uses->uses);
    pthread_mutex_unlock(&uses->mutex);
    return count;
}

/* Since the machine started. Later than now where it cannot be read, so that no use counts. */
static uint64_t start_of_ns(pid_t process)
{
    uint64_t ticks = proc_field(process, PROC_START_TICKS, UINT64_MAX);
    return ticks == UINT64_MAX ? ticks : ticks * (NS_PER_SECOND / (uint64_t)sysconf(_SC_CLK_TCK));
}

bool topic_uses_has(struct topic_uses *uses, uint64_t topic_id, uint64_t created_ns, pid_t caller,
                    enum topic_use_kind kind)
{
    uint64_t start_ns = start_of_ns(caller);
    const struct use_key key = {.topic_id = topic_id, .caller = caller, .kind = kind};
    pthread_mutex_lock(&uses->mutex);
    const struct topic_use *use = find_locked(uses, &key);
    bool has = use != NULL && use->time_ns >= start_ns && use->created_ns == created_ns;
    pthread_mutex_unlock(&uses->mutex);
    return has;
}
