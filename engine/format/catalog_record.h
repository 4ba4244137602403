/*
 * catalog_record.h - one record of the catalogue: a topic, namespace or group made, changed or removed. docs/internals/format.md,
 * "Catalogue".
 */
#ifndef WALRUS_FORMAT_CATALOG_RECORD_H
#define WALRUS_FORMAT_CATALOG_RECORD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CATALOG_RECORD_HEADER 24u
#define CATALOG_BODY_MAX 2048u
#define CATALOG_ANNOTATION_MAX 831u /* fits in a body beside the longest name and all other fields */
/* A queue's fields take room from the annotation: so many bytes, and the name of its dead-letter topic. */
#define CATALOG_QUEUE_BYTES 64u
#define CATALOG_RECORD_MAX (CATALOG_RECORD_HEADER + CATALOG_BODY_MAX)

/* Files and groups are told apart from nodes by the type, not by the number in node_id. */
enum catalog_record_type {
    CATALOG_TOPIC_CREATED = 1,
    CATALOG_TOPIC_DELETED = 2,
    CATALOG_NAMESPACE_CREATED = 3,
    CATALOG_NAMESPACE_REMOVED = 4,
    CATALOG_CHANGED = 5,         /* attributes and settings of a topic or namespace, whole */
    CATALOG_SEGMENT_CREATED = 6, /* node_id: the segment's. A file that is on record and gone is noticed */
    CATALOG_SEGMENT_REMOVED = 7,
    CATALOG_CURSORS_CREATED = 8, /* the cursor file */
    CATALOG_GROUP_CREATED = 9,   /* node_id: the group's, of the same numbers as nodes */
    CATALOG_GROUP_DELETED = 10,
    CATALOG_GROUP_CHANGED = 11,   /* its read consistency; also of the group "default", which has the id 0 */
    CATALOG_LOG_CHANGED = 12,     /* the log's own settings, whole */
    CATALOG_JOURNAL_CREATED = 13, /* from then on there is always one, empty where nothing is in it */
    CATALOG_NAMES_WRITTEN = 14,   /* node_id: what has an id up to this one, and is not on record, is gone, durably */
    CATALOG_TOPIC_TRIMMED = 16,   /* a slot of the cursor file says where the topic begins */
    CATALOG_ENTRIES_GONE = 17,    /* of a topic: `gap` */
    CATALOG_TOPIC_UNLINKED = 19,  /* it has no name but can be restored; mode, uid and gid are for its namespaces */
    CATALOG_TOPIC_RESTORED = 20,  /* or renamed, under `name` */
    CATALOG_NAME_LEFT = 21,       /* the topic has had `name`, later than the topics of earlier such records */
    CATALOG_ENTRIES_UNREAD = 22,  /* a group had not finished the topic, which had `name`, when it was deleted */
};

enum catalog_group_kind { CATALOG_KIND_BY_ORIGIN = 0, CATALOG_KIND_WORKER = 1, CATALOG_KIND_READER = 2 };

enum catalog_queue_kind { CATALOG_NO_QUEUE = 0, CATALOG_QUEUE_OWN_LETTERS = 1, CATALOG_QUEUE_NAMED_LETTERS = 2 };

/* The settings of a topic's own group. Each means the same as in the record of a group. */
struct catalog_queue {
    uint8_t kind; /* enum catalog_queue_kind */
    uint8_t is_ordered;
    uint8_t is_paused;
    uint32_t job_timeout_ms;
    uint32_t max_deliveries;
    uint32_t backoff_ms;
    uint32_t max_running;
    uint64_t rate;
};

/* Entries that a repair has given up: those from first_sequence on, and before next_sequence. */
struct entry_gap {
    uint64_t first_sequence;
    uint64_t first_offset;
    uint64_t next_sequence; /* the same: only a mark before this entry is gone */
    uint64_t next_offset;
};

struct catalog_record {
    enum catalog_record_type type;
    uint64_t number; /* grows by one with every record */
    uint64_t node_id;
    uint64_t time_ns;
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    uint8_t framing;
    uint8_t sync_mode;      /* enum walrus_sync_mode */
    uint8_t retention_mode; /* enum walrus_retention_mode */
    uint32_t sync_interval_ms;
    uint64_t retention_limit;
    uint64_t retention_bytes; /* topics: a size limit beside an age limit; 0: none */
    uint64_t total_bytes;     /* the budget of a namespace or the log, or that which an unlinked topic inherited; 0: none */
    uint8_t consistency_mode; /* groups: 0: the log's, else 1 + enum walrus_consistency_mode */
    uint32_t consistency_interval;
    uint32_t job_timeout_ms; /* groups; 0: none */
    uint32_t max_deliveries; /* groups; 0: no limit */
    uint32_t backoff_ms;     /* groups; 0: none */
    uint32_t max_running;    /* groups; 0: no limit */
    uint64_t rate;           /* groups: entries in the high half, and their period in ms in the low one; 0: no limit */
    uint32_t owner;          /* groups; 0: none */
    uint32_t retention_directory; /* unlinked: the bytes of the name of the namespace whose retention it followed */
    uint32_t unique_ms;      /* topics; 0: off */
    uint32_t partitions;     /* namespaces, and that of an unlinked partition; 0: none */
    uint64_t namespace_ns;   /* unlinked partitions: when their namespace was created */
    uint64_t namespace_id;   /* restored: not 0 if the record also creates the namespace above `name` */
    uint64_t named_ns;       /* topics: the last rename, or the split into partitions; 0: none is recorded */
    uint64_t successor_id;   /* deleted, unlinked: not 0 if the record also renames this topic to `name` */
    uint64_t successor_ns;   /* the named_ns of that topic */
    uint64_t entry_count;    /* name left: the topic's end; unread: what the group had not finished */
    uint64_t group_id;       /* unread */
    uint8_t is_closed;       /* name left: 1 if a later topic has given the name up without a rotation */
    uint8_t is_strict_turn;  /* name left: 1 if only a number or a date keeps the topic a rotation */
    uint8_t has_settings;    /* name left: 1 if it has the attributes and settings for a successor */
    uint8_t is_framing_guessed; /* topics: 1 if the user has not chosen the framing */
    uint8_t drops_unfinished; /* topics: 1 for unfinished=drop */
    uint8_t has_stood; /* groups: 1: on a topic that it may stand on no more, so that it is not a new one */
    uint8_t is_temporary; /* group created: 1 if a commit made it, so that it can expire */
    uint8_t is_ordered; /* group changed: 1 if the jobs of a key run in order */
    uint8_t is_paused;  /* group changed: 1 if it gets no entries */
    uint8_t group_kind; /* groups: enum catalog_group_kind */
    uint8_t held;      /* unlinked: 1 if the topic never expires */
    bool has_undo;     /* log changed: false leaves the undo settings as they are */
    uint64_t undo_ms;
    uint64_t undo_bytes;
    uint8_t compression; /* log changed: enum walrus_compression; 0 leaves the setting as it is */
    struct entry_gap gap;
    char name[1024]; /* created: the whole name, or the group's; group changed: its dead-letter topic */
    char annotation[CATALOG_ANNOTATION_MAX + 1]; /* topics */
    struct catalog_queue queue;                  /* topics */
    char dead_letter[CATALOG_ANNOTATION_MAX + 1 - CATALOG_QUEUE_BYTES]; /* of CATALOG_QUEUE_NAMED_LETTERS; or empty */
};

/* Returns the record's bytes, a multiple of 8. */
size_t catalog_record_encode(const struct catalog_record *record, uint64_t log_id, uint8_t bytes[CATALOG_RECORD_MAX]);

/* Returns the record's bytes, or 0 when there is no valid record. Unknown fields are passed over. */
size_t catalog_record_decode(const uint8_t *bytes, size_t size, uint64_t log_id, struct catalog_record *record);

/* The rename that the removal of a replaced topic includes. False if the record includes none. */
bool catalog_record_get_rename(const struct catalog_record *removal, struct catalog_record *rename);

/* What the first 8 bytes of a record say of its length, whether they hold or not. 0: nothing that can be. */
size_t catalog_record_claimed_bytes(const uint8_t bytes[8]);

/* Whether one wrong bit keeps what stands there from being a valid record. */
bool catalog_record_is_near(const uint8_t *bytes, size_t size, uint64_t log_id);

#endif
