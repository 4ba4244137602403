/*
 * mutation.h - one change of a log as a value.
 *
 * The calls of service.h build a mutation and submit it to the back end (backend.h). mutation_apply() (local.h) is the
 * only code that executes one. mutation_codec.h turns it into bytes and back.
 */
#ifndef WALRUS_SERVICE_MUTATION_H
#define WALRUS_SERVICE_MUTATION_H

#include <walrus/walrus_replica.h>

#include "service/core/service.h"

/* The numbers are encoded and stored: never change or reuse one. Each comment lists the arguments, then the results. */
enum mutation_kind {
    MUTATION_APPEND = 1,           /* topic, slices, count, flags; one receipt */
    MUTATION_APPEND_TOPICS = 2,    /* batch, count, flags; a receipt for each entry */
    MUTATION_SYNC = 3,             /* nothing */
    MUTATION_LOG_CONFIGURE = 4,    /* settings.sync, settings.retention, flags (enum walrus_topic_setting) */
    MUTATION_NAMESPACE_CREATE = 5, /* name, settings.attributes if has_settings */
    MUTATION_NAMESPACE_REMOVE = 6, /* name */
    MUTATION_SET_ATTRIBUTES = 7,   /* name, id or 0, settings.attributes, flags (enum walrus_attribute) */
    MUTATION_TOPIC_CREATE = 8,     /* name, flags, settings if has_settings; topic */
    MUTATION_TOPIC_DELETE = 9,     /* name */
    MUTATION_TOPIC_CONFIGURE = 10, /* topic, settings, flags (enum walrus_topic_setting) */
    MUTATION_TOPIC_SYNC = 11,      /* topic */
    MUTATION_TOPIC_TRIM = 12,      /* topic, sequence */
    MUTATION_GROUP_CREATE = 13,    /* name, consistency if has_consistency */
    MUTATION_GROUP_CONFIGURE = 14, /* name, consistency if has_consistency */
    MUTATION_GROUP_DELETE = 15,    /* name */
    MUTATION_CURSOR_OPEN = 16,     /* holder, topic, name (the group), consistency if has_consistency */
    MUTATION_CURSOR_CLOSE = 17,    /* holder */
    MUTATION_CURSOR_READ = 18,     /* holder, limits, flags; entries */
    MUTATION_CURSOR_TAKE = 19,     /* holder, limits, flags, lease_ms; entries */
    MUTATION_ACKNOWLEDGE = 20,     /* holder, sequence, count */
    MUTATION_GIVE_BACK = 21,       /* holder, sequence, count */
    MUTATION_CURSOR_SET = 22,      /* holder, sequence */
    MUTATION_CURSOR_SKIP = 23,     /* holder; number of damaged entries skipped */
    MUTATION_CURSOR_DELETE = 24,   /* topic, name (the group) */
    MUTATION_FORGET_DAMAGED = 25,  /* nothing; number of cursors forgotten */
    MUTATION_END_SESSION = 26,     /* holder.session, whose holders are all closed; number closed */
    MUTATION_RELOADED = 27,        /* nothing; changes nothing, and tells listeners that anything may have changed */
    MUTATION_UNDO_CONFIGURE = 28,  /* undo */
    MUTATION_TOPIC_UNLINK = 29,    /* name; number: 1 if it can be restored */
    MUTATION_TOPIC_RESTORE = 30,   /* name or id, other_name (the new name) or NULL */
    MUTATION_TOPIC_PURGE = 31,     /* name or NULL, id or 0; number purged */
    MUTATION_GROUP_SET_QUEUE = 32, /* name, queue settings */
    MUTATION_TAKE_JOBS = 33,       /* holder, limits, flags, queue settings if has_queue; entries, number moved */
    MUTATION_REJECT = 34,          /* holder, sequence, count, queue settings if has_queue; number moved */
    MUTATION_RELEASE = 35,         /* holder, sequence, count */
    MUTATION_DEAD_LETTER = 36,     /* holder, sequence, other_name (the dead-letter topic) */
    MUTATION_CLAIM = 37,           /* holder, sequence, count, lease_ms */
    MUTATION_TAKE_MISSED = 38,     /* holder; number missed */
    MUTATION_EXPIRE = 39,          /* nothing; ends the leases and job timeouts that are due */
    MUTATION_KIND_END
};

#define MUTATION_BIT(kind) ((uint64_t)1 << (kind))

/* Names an open cursor handle on every replica. */
struct holder_id {
    uint64_t session; /* of the service that opened it */
    uint64_t number;  /* within that session, from 1 */
};

/* The entries that a mutation has appended to a dead-letter topic. */
struct dead_letters {
    uint64_t topic_id;
    uint64_t first_sequence;
    uint64_t count;
};

/* Where the outcome goes. Each pointer may be NULL, as all are where the submitter is on another node. */
struct mutation_result {
    enum walrus_code code;
    struct walrus_error *error;
    struct walrus_receipt *receipts;
    struct walrus_entries *entries;
    struct service_topic **topic;
    uint64_t *number;
    struct dead_letters *dead_letters; /* only for a caller that applies one mutation at a time */
};

/* Fields that the kind does not use are zero. A mutation owns nothing that it points to. */
struct mutation {
    enum mutation_kind kind;

    /* Who submitted it, so that a repeat can be recognized. Set by a back end that may send a mutation twice. */
    uint64_t session;
    uint64_t serial;

    /* Set by mutation_resolve(). While its time is 0, the engine uses the clock and the user of its own process. */
    struct walrus_stamp stamp;

    struct service_topic *topic; /* encoded as its id and name */
    struct holder_id holder;
    const char *name;
    const char *other_name;
    uint64_t id;    /* of the topic or namespace that `name` means */
    uint32_t flags; /* those of the engine's call */
    uint32_t lease_ms;
    uint64_t sequence;
    uint64_t count;
    const struct walrus_slice *slices;
    const struct service_batch_entry *batch;
    uint32_t max_deliveries;
    bool has_queue; /* the queue settings are lease_ms, max_deliveries and other_name */
    bool has_settings;
    bool has_consistency;
    struct walrus_consistency consistency;
    struct walrus_topic_settings settings;
    struct walrus_read_limits limits;
    struct walrus_undo_settings undo;

    /* The rest is not encoded: it has a meaning only in the submitter's process. */
    struct service_cursor *cursor;  /* the handle of `holder`, which saves looking it up */
    struct walrus_pending *pending; /* for an inline back end: append in two steps */
    bool deferred;                  /* the submitter does not wait for a pending outcome */
    struct mutation_result result;
    void (*complete)(struct mutation *mutation); /* see SUBMIT_PENDING */
};

/* A short constant name for messages, for example "append". */
const char *mutation_name(enum mutation_kind kind);

/* The flags of the mutation that only say "do not wait". They are not encoded. */
uint32_t mutation_haste_flags(const struct mutation *mutation);

/* True if the submitter's thread must not wait for the outcome. A back end that needs time answers SUBMIT_WOULD_WAIT.
 */
bool mutation_must_not_wait(const struct mutation *mutation);

/* WALRUS_E_INVALID if the kind is unknown or an argument that it needs is missing. Call this before encoding. */
enum walrus_code mutation_check(const struct mutation *mutation, struct walrus_error *error);

/*
 * Makes the decisions that the engine would otherwise make from its own process: the time, and the owner of a new name.
 * Call this before encoding a mutation for replicas. New ids follow from the order of mutations, unless the back end
 * raises stamp.first_id.
 */
void mutation_resolve(struct mutation *mutation, uint64_t time_ns);

/*
 * Tells a failure of this node (I/O, damage, space, memory) from a refusal. Every replica gives the same refusal and
 * changes nothing. After a failure of the node, its log may differ from the others, so it must apply nothing more.
 * Quotas count as failures of the node; walrus_open_replica() does not enforce them.
 */
bool mutation_failed_locally(enum walrus_code code);

#endif
