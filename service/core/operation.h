/*
 * operation.h - the one table of everything that can be done with a log: each change (mutation.h) and each read
 * (query.h), with its fields, its results and its rules.
 *
 * The check of a mutation, the bytes of a request (request.h) and of its reply, the barrier before a read, the
 * refusal of a client or a user, and the way to a shard all follow from this table. A second table describes each
 * field: its members, when it is present, and its cluster level.
 */
#ifndef WALRUS_SERVICE_OPERATION_H
#define WALRUS_SERVICE_OPERATION_H

#include "service/base/level.h"
#include "service/core/mutation.h"
#include "service/core/query.h"
#include "service/core/rows.h"

/* An operation's number is its mutation kind, or READ_OPERATION() of its query kind. */
#define READ_OPERATION(kind) (64 + (kind))
#define READ_OPERATIONS_END 256
#define OPERATIONS_END MUTATION_KIND_END

static inline bool operation_is_read(uint64_t number)
{
    return number >= READ_OPERATION(0) && number < READ_OPERATIONS_END;
}

/* The arguments. Requests carry these bits: never change or reuse one. */
enum operation_field {
    FIELD_TOPIC = 1 << 0,
    FIELD_CURSOR = 1 << 1,
    FIELD_NAME = 1 << 2,
    FIELD_OTHER_NAME = 1 << 3,
    FIELD_ID = 1 << 4,
    FIELD_FLAGS = 1 << 5,
    FIELD_START = 1 << 6, /* mutation.sequence or query.start */
    FIELD_COUNT = 1 << 7,
    FIELD_MILLISECONDS = 1 << 8, /* mutation.lease_ms or query.timeout_ms */
    FIELD_POSITION = 1 << 9,
    FIELD_LIMITS = 1 << 10,
    FIELD_CONSISTENCY = 1 << 11,
    FIELD_SETTINGS = 1 << 12,
    FIELD_DEFAULTS = 1 << 13, /* mutation.settings, without has_settings */
    FIELD_QUEUE = 1 << 14,    /* lease_ms, max_deliveries and other_name */
    FIELD_UNDO = 1 << 15,
    FIELD_DELAY = 1 << 16,
    FIELD_PARTITIONS = 1 << 17,
    FIELD_PRODUCER = 1 << 18,
    FIELD_DUE_TIME = 1 << 19, /* has no bytes; a daemon that would ignore walrus.not-before refuses the request */
    FIELD_WORKER = 1 << 20,   /* worker_pid and worker_machine */
    FIELD_DETAIL = 1 << 21,
    FIELD_KEEPS_KEYS = 1 << 22, /* has no bytes */
    FIELD_CHOICE = 1 << 23,
    FIELD_EXTRAS = 1 << 24, /* retention_bytes, extras_version and annotation */
    FIELD_TICKET = 1 << 25,
    FIELD_METADATA = 1 << 26, /* of the entries that follow */
    /* Each of these runs to the end of a request, so it has a higher bit than all other fields of its operation. */
    FIELD_NAMES = 1 << 27,
    FIELD_ENTRIES = 1 << 28, /* slices and count */
    FIELD_BATCH = 1 << 29,   /* batch and count */
    /* Only for operations without those three. */
    FIELD_NAMESPACE_TIME = 1 << 30,
};

#define FIELD_BITS 32

/* How a part of a field travels in a request. */
enum part_form {
    PART_NONE,
    /* These are the member of struct mutation at `offset`. */
    PART_NUMBER,
    PART_TEXT, /* NULL travels as "" */
    PART_ROW,
    /* Each of these has its own code in request.c. */
    PART_TOPIC,
    PART_CURSOR,
    PART_POSITION,
    PART_METADATA,
    PART_NAMES,
    PART_SLICES,
    PART_BATCH,
};

struct field_part {
    enum part_form form;
    uint16_t offset;
    uint8_t bytes;       /* of a number's member; a larger number makes the request malformed */
    uint32_t length_max; /* of a text; 0: no limit */
    const struct row_type *row;
};

enum presence_test {
    PRESENT_ALWAYS,
    PRESENT_IF_FLAG,    /* the member is true; decoding the field sets it */
    PRESENT_IF_NONZERO, /* the member is a number other than 0 */
    PRESENT_IF_POINTER, /* the member is not NULL */
    PRESENT_IF_DUE_TIME /* see mutation_has_due_time() */
};

/* Tells whether a mutation has a field. */
struct field_presence {
    enum presence_test test;
    uint16_t offset; /* of a member of struct mutation */
    uint8_t bytes;
};

/* A cluster level, and the words that complete "cannot ... before cluster level N". */
struct level_need {
    unsigned level;
    const char *action;
};

#define FIELD_PARTS_MAX 3

struct field_type {
    struct field_part parts[FIELD_PARTS_MAX]; /* in the order of their bytes */
    struct field_presence presence;
    const char *noun;       /* completes "no ... given"; NULL: "value" */
    struct level_need need; /* of a mutation that has the field; level 0: it needs only the level of its operation */
};

/* The index is the number of the field's bit. */
extern const struct field_type field_types[FIELD_BITS];

/* The row of the lowest field in `fields`, which must not be empty. */
static inline const struct field_type *field_of(unsigned fields)
{
    return &field_types[__builtin_ctz(fields)];
}

/* The results, in the order in which a reply has them. */
enum operation_result {
    RESULT_TOPIC = 1 << 0,  /* a new handle */
    RESULT_CURSOR = 1 << 1, /* a new handle */
    RESULT_POSITION = 1 << 2,
    RESULT_NUMBER = 1 << 3,
    RESULT_RECEIPTS = 1 << 4, /* one for each entry of FIELD_BATCH; otherwise one */
    RESULT_ENTRIES = 1 << 5,
    RESULT_BYTES = 1 << 6,
    RESULT_ROW = 1 << 7,
    RESULT_ROWS = 1 << 8,
    RESULT_REPORTS = 1 << 9,
};

enum right {
    RIGHT_READ = 1 << 0,
    RIGHT_WRITE = 1 << 1, /* appending, consuming, and creating topics and namespaces */
    RIGHT_ADMIN = 1 << 2,
    RIGHT_ANY = RIGHT_READ | RIGHT_WRITE | RIGHT_ADMIN
};

/* What a user needs of the topic or name that the operation uses. service/request/permission.h checks it. */
enum operation_permission {
    PERMIT_UNSET,
    PERMIT_ANYONE, /* a mount shows it to every user, or the handle is enough */
    PERMIT_SURVEY, /* of one topic: reading it. Of all topics: any credential, but no ordinary user of a mount */
    PERMIT_REACH,  /* searching the namespaces above it, which all of the following need too */
    PERMIT_READ,
    PERMIT_WRITE,
    PERMIT_CONSUME, /* reading and writing */
    PERMIT_OWNER,
    PERMIT_ATTRIBUTES, /* as for chmod and chown */
    PERMIT_CREATE,     /* writing its namespace, unless it exists */
    PERMIT_DELETE,     /* writing its namespace, with the rule of the sticky bit */
    PERMIT_RENAME,     /* deleting the name, and creating the other name */
    PERMIT_GROUP,      /* owning the group; for a new one, having a topic or a directory to use it in */
    PERMIT_ROOT
};

/* Which shards an operation goes to. One that is given a topic or cursor always goes to the shard of that handle. */
enum operation_route {
    ROUTE_UNSET,
    ROUTE_NONE,      /* it is sent to one shard directly, never through the router */
    ROUTE_HANDLE,    /* it needs a handle */
    ROUTE_BATCH,     /* the shard of its topics; any shard without one */
    ROUTE_NAME,      /* the shard of the name; the root namespace is a setting */
    ROUTE_ID,        /* the shard that has given the topic's id out */
    ROUTE_NEW_NAME,  /* the directory assigns a shard first */
    ROUTE_NAMESPACE, /* the shards that have names in the namespace */
    ROUTE_SETTING,   /* the directory has it, and each shard has a copy */
    ROUTE_DIRECTORY,
    ROUTE_ALL,
    ROUTE_AVAILABLE, /* all shards that answer soon */
    ROUTE_SUM,       /* the directory's settings, and the figures of all shards */
    ROUTE_LOCAL      /* the replicas in this process */
};

/* A replica drops the trims that were computed before a change that may make retention keep more. */
enum operation_retention { RETENTION_UNSET, RETENTION_KEEPS_NO_MORE, RETENTION_MAY_KEEP_MORE };

struct operation_type {
    const char *name;  /* completes "cannot ..." */
    unsigned rights;   /* a client needs one of these; 0: no client may ask for it */
    unsigned fields;   /* enum operation_field */
    unsigned results;  /* enum operation_result */
    unsigned optional; /* the fields that may be absent */
    uint32_t haste;    /* the flags that only say "do not wait" */
    enum barrier_reason barrier;
    const struct row_type *row; /* of RESULT_ROW and RESULT_ROWS */
    enum operation_permission permission;
    enum operation_route route;
    unsigned level; /* the first cluster level whose replicas can apply it; 1 for a read, which is not replicated */
    enum operation_retention retention;
    enum change_class heard_as; /* by which listeners; 0 for a read */
};

/* For an unknown number, an operation without fields, results or rights. */
const struct operation_type *operation_of(uint64_t number);
bool operation_is_known(uint64_t number);

/* True if the number is a mutation kind of this version. */
bool operation_is_change(uint64_t number);

/* True if it may move jobs to a dead-letter topic, or back. */
static inline bool operation_moves_letters(const struct operation_type *operation)
{
    return (operation->fields & FIELD_CURSOR) != 0 && (operation->fields & (FIELD_QUEUE | FIELD_OTHER_NAME)) != 0;
}

/* True if its purpose is to move entries to the topic `other_name`. */
static inline bool mutation_names_target(const struct mutation *mutation)
{
    return mutation->kind == MUTATION_DEAD_LETTER || mutation->kind == MUTATION_REDRIVE;
}

/* Those of `fields` that `arguments` lacks. */
unsigned operation_absent_fields(const struct mutation *arguments, unsigned fields);

/* WALRUS_E_INVALID if a field that is not optional is in `absent`. */
enum walrus_code operation_check(const struct operation_type *operation, unsigned absent, struct walrus_error *error);

/*
 * The total:SIZE of the retention that MUTATION_LOG_CONFIGURE or MUTATION_DIRECTORY_CONFIGURE sets, or 0. It travels in
 * the extras, which an older daemon refuses there.
 */
void mutation_put_total(struct mutation *mutation, uint64_t total_bytes);
uint64_t mutation_get_total(const struct mutation *mutation);

/* Copies the extras of a mutation that has passed its check into `extras`, and returns that. NULL if it has none. */
const struct walrus_topic_extras *mutation_get_extras(const struct mutation *mutation,
                                                      struct walrus_topic_extras *extras);

/* A short constant name for messages, for example "append". */
const char *mutation_name(enum mutation_kind kind);

/* The flags of the mutation that only say "do not wait". They are not replicated. */
uint32_t mutation_haste_flags(const struct mutation *mutation);

/* True if the submitter must not wait for the outcome. A back end that needs time answers SUBMIT_WOULD_WAIT. */
bool mutation_must_not_wait(const struct mutation *mutation);

/* True if it appends an entry with the header walrus.not-before, valid or not. */
bool mutation_has_due_time(const struct mutation *mutation);

/* WALRUS_E_INVALID unless a choice has a character for each entry. mutation_check() includes it. */
enum walrus_code mutation_check_choice(const struct mutation *mutation, struct walrus_error *error);

/* WALRUS_E_INVALID if the kind is unknown or an argument that it needs is missing. Call this before encoding. */
enum walrus_code mutation_check(const struct mutation *mutation, struct walrus_error *error);

/*
 * WALRUS_E_VERSION if a replica of this cluster level could not decode the mutation, or would apply it differently.
 * What LEVEL_OLDEST knows always passes. The mutation must have passed mutation_check().
 */
enum walrus_code mutation_check_level(const struct mutation *mutation, uint64_t level, struct walrus_error *error);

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
