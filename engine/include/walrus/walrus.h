/*
 * walrus.h - the message log engine. This directory is its only door.
 *
 * A log (a data directory) holds topics; a topic is an ordered stream of entries; an entry is 0 bytes to 1 GiB. Entries
 * are appended singly or as atomic batches, read by position without side effects, or consumed through a persisted
 * cursor. Terms are those of docs/glossary.md; what each acknowledgement means stands in docs/durability.md.
 *
 * Conventions
 *  - Every call returns an enum walrus_code and fills `error` (which may be NULL) on failure. Outputs are untouched
 *    then, but for a struct walrus_entries, which holds no entry. A pointer may be NULL where its comment says so.
 *  - Every call is thread-safe unless its comment says otherwise; objects are freed once, after their last use.
 *  - Lengths, offsets and sizes are bytes; times are nanoseconds since the epoch unless the name says otherwise.
 *  - The library prints nothing, never exits and never aborts on bytes read from disk. It keeps no process-wide state
 *    (but for the signal handler of WALRUS_BACKEND_MMAP, and what forked children have to close): several logs with
 *    different settings live side by side.
 *  - C99 or C++98 and later; in C++ say `struct` where a type and a call share a name (struct walrus_log_info).
 *
 * docs/library.md shows how the parts go together; examples/ has whole programs.
 */
#ifndef WALRUS_H
#define WALRUS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_error.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The version of this header. A program also runs with any later library of the same major version. */
#define WALRUS_VERSION_MAJOR 0
#define WALRUS_VERSION_MINOR 5
#define WALRUS_VERSION_PATCH 0

/* The version of the linked library, such as "0.5.0". It may differ from the header's. */
const char *walrus_version(void);

/* ---- limits ------------------------------------------------------------------------------------------------------ */

#define WALRUS_NAME_COMPONENT_MAX 255u       /* bytes between two slashes of a topic name */
#define WALRUS_NAME_MAX 1023u                /* bytes of a whole topic name */
#define WALRUS_ENTRY_MAX ((uint64_t)1 << 30) /* payload of one entry */
#define WALRUS_BATCH_ENTRIES_MAX 2000u       /* default of options.batch_entries_max */
#define WALRUS_BATCH_BYTES_MAX ((uint64_t)10 << 30)

/* ---- log --------------------------------------------------------------------------------------------------------- */

struct walrus_log;
struct walrus_topic;
struct walrus_cursor;

enum walrus_sync_mode {
    WALRUS_SYNC_INHERIT = 0, /* topics only: use the policy of a namespace above, or else the log's */
    WALRUS_SYNC_EACH,        /* an append is durable when it returns; concurrent appends share one sync */
    WALRUS_SYNC_EVERY,       /* an append is in the kernel when it returns, and durable interval_ms later */
    WALRUS_SYNC_NONE /* an append is in the kernel when it returns; nothing is synced but on request and at close */
};

struct walrus_sync_policy {
    enum walrus_sync_mode mode;
    uint32_t interval_ms; /* WALRUS_SYNC_EVERY only, 1 .. 3,600,000 */
};

enum walrus_consistency_mode {
    WALRUS_STRICTLY_AT_ONCE =
        0,               /* the cursor is durable before an entry is delivered: at most once, even after a crash */
    WALRUS_AT_LEAST_ONCE /* the cursor is made durable every `interval_entries` reads and at close */
};

struct walrus_consistency {
    enum walrus_consistency_mode mode;
    uint32_t interval_entries; /* WALRUS_AT_LEAST_ONCE only, >= 1: a crash replays at most this many */
};

enum walrus_backend {
    WALRUS_BACKEND_FD = 0, /* pread and pwrite, io_uring for batches where it works */
    /* segment files are mapped. While such a log is open, a SIGBUS handler turns faults in its files into errors and
     * passes other faults on. SIGBUS must stay unblocked in threads that call the library, and a handler installed
     * later must chain to this one */
    WALRUS_BACKEND_MMAP
};

/* Which blocks of a topic may be freed. Only retention by age frees the last block. */
enum walrus_retention_mode {
    WALRUS_RETAIN_INHERIT = 0, /* for a topic: a namespace's or the log's; for an open: the stored one */
    /* a block is freed once every group with a cursor on the topic has durably passed it. Nothing is freed if the
     * topic has no cursor, or while a group exists that has never been used */
    WALRUS_RETAIN_CONSUMED,
    WALRUS_RETAIN_ALL,         /* only walrus_topic_trim() frees entries */
    WALRUS_RETAIN_BYTES,       /* at least the newest `limit` bytes of the stream are kept */
    /* each entry is kept for at least `limit` ms, and freed within a quarter more, or a few seconds. Nothing is
     * freed while the log is closed */
    WALRUS_RETAIN_AGE,
    WALRUS_RETAIN_DEFAULT      /* only to set a log's retention: back to that of a new log, which is reported as
                                  WALRUS_RETAIN_CONSUMED but keeps consumed entries for undo (walrus_undo.h) */
};

struct walrus_retention {
    enum walrus_retention_mode mode;
    uint64_t limit; /* WALRUS_RETAIN_BYTES: bytes; WALRUS_RETAIN_AGE: ms; else 0 */
};

enum walrus_access {
    WALRUS_READ_WRITE = 0,
    /*
     * Shows the same data as an open for writing, but recovers in memory and changes no file of the log. Calls that
     * change something, consuming included, return WALRUS_E_READ_ONLY. It creates no log, and it takes the lock.
     */
    WALRUS_READ_ONLY,
    /*
     * Falls back to read-only if the file system is read-only or too full for recovery. walrus_log_info() reports that.
     * Changes then fail with WALRUS_E_READ_ONLY or WALRUS_E_NO_SPACE until the log is reopened.
     */
    WALRUS_READ_WRITE_IF_POSSIBLE,
    /*
     * Opens an existing log like WALRUS_READ_ONLY, so no file changes and nothing is freed. The first call that changes
     * something stores what recovery did, and the log is writable from then on. If that fails, the log stays
     * read-only. Where there is no log, this is WALRUS_READ_WRITE_IF_POSSIBLE.
     */
    WALRUS_READ_UNTIL_CHANGED
};

struct walrus_options {
    /*
     * Created with mode 0700 if missing; its parent must exist. A world-writable directory is WALRUS_E_PERMISSION. An
     * empty directory that the caller owns loses write access for group and others. No log is created among other
     * files, except hidden ones and lost+found: WALRUS_E_NOT_EMPTY.
     */
    const char *data_dir;
    /* NULL, or a valid name component: the log is then in data_dir/key. Names of a log's own files, such as
     * "catalog", are rejected */
    const char *instance_key;
    struct walrus_sync_policy sync;
    struct walrus_consistency consistency; /* for groups that have none of their own */
    /* for topics that have none of their own. WALRUS_RETAIN_INHERIT (default) uses the stored retention. Any other
     * value is stored durably before anything is freed */
    struct walrus_retention retention;
    enum walrus_backend backend;
    bool io_uring_disabled;
    bool fail_fast; /* an append returns WALRUS_E_WOULD_BLOCK instead of waiting for a running batch */
    bool quiet;     /* from WALRUS_QUIET, for the caller's use; the library never prints */
    bool create;    /* create the log if it is missing; otherwise WALRUS_E_NOT_FOUND. Default true */
    /* how long to wait for the lock, which an exiting process can hold for a moment. Default 1000 */
    uint32_t lock_wait_ms;
    uint32_t batch_entries_max; /* entries in one batch; default WALRUS_BATCH_ENTRIES_MAX */
    uint64_t segment_bytes;    /* size at which a new segment file starts; 64 KiB to 1 TiB, default 1 GiB */
    uint32_t block_bytes_max;  /* blocks grow up to this size; a power of two from 4 KiB to 1 GiB, default 4 MiB */
    enum walrus_access access; /* default WALRUS_READ_WRITE */
    /* a clean mark, which bounds recovery time, is written after this many bytes of new blocks. Each block counts 16
     * KiB extra. Appends wait if they get four times as far ahead. 0: only at close. Default 512 MiB */
    uint64_t mark_bytes;
    /* size of the journal, which lets synced appends to several topics share one sync. 0: none. At most 1 GiB,
     * default 4 MiB */
    uint64_t journal_bytes;
    /* limit on topics plus namespaces; creating more is WALRUS_E_NO_SPACE (EDQUOT). Existing ones stay. 0 (default):
     * no limit */
    uint64_t topics_max;
    /* limit on a topic's disk space, in blocks of at least 4 KiB. An append that needs more is WALRUS_E_NO_SPACE
     * (EDQUOT). A last block that is consumed or trimmed does not count. 0 (default): no limit */
    uint64_t topic_bytes_max;
    /* an append is WALRUS_E_NO_SPACE (ENOSPC) if growing a file would leave less than this free on the file system.
     * Default 0 */
    uint64_t free_bytes_min;
};

/*
 * Fills `options` with the defaults, then applies WALRUS_DATA_DIR (default "wal_files"), WALRUS_INSTANCE_KEY,
 * WALRUS_QUIET, WALRUS_FSYNC (a sync policy; default 200ms), WALRUS_RETENTION, WALRUS_BACKEND (fd or mmap) and
 * WALRUS_DISABLE_IO_URING. The strings point into the environment. WALRUS_E_INVALID if a value is invalid.
 */
enum walrus_code walrus_options_init(struct walrus_options *options, struct walrus_error *error);

/* Fills `options` with the defaults and ignores the environment. */
void walrus_options_defaults(struct walrus_options *options);

/*
 * Parses a sync policy: "each" or "sync-each", "none" or "no-fsync", "async" (every 200 ms), "every:TIME" or "TIME".
 * TIME is a duration from 1 ms to 1 hour, such as "500ms" or "1m30s". A bare number means milliseconds. Like every
 * parse call, it ignores letter case, a byte order mark, surrounding white space and one pair of quotes. Other text is
 * WALRUS_E_INVALID, with a message that says what was expected.
 */
enum walrus_code walrus_sync_policy_parse(const char *text, struct walrus_sync_policy *policy,
                                          struct walrus_error *error);

/* Parses a read consistency: "strict" or "strictly-at-once", or "at-least-once:N". */
enum walrus_code walrus_consistency_parse(const char *text, struct walrus_consistency *consistency,
                                          struct walrus_error *error);

/*
 * Parses a retention: "default", "consumed", "all", "bytes:SIZE" or "age:TIME" (with a unit). 0 is invalid. TIME may
 * also be in months of 31 days, or years of 366.
 */
enum walrus_code walrus_retention_parse(const char *text, struct walrus_retention *retention,
                                        struct walrus_error *error);

#define WALRUS_POLICY_TEXT_MAX 40 /* size of a buffer for any policy, with its NUL */

/*
 * Writes a policy into `text` as its parse call accepts it, and returns `text`. An inherited policy is written as
 * "inherit", which the parse calls do not accept.
 */
const char *walrus_sync_policy_text(const struct walrus_sync_policy *policy, char *text);

/* As walrus_sync_policy_text(). */
const char *walrus_consistency_text(const struct walrus_consistency *consistency, char *text);

/* As walrus_sync_policy_text(). */
const char *walrus_retention_text(const struct walrus_retention *retention, char *text);

/*
 * Opens a log: locks the directory, recovers every topic and makes the result durable. End it with walrus_close().
 * WALRUS_E_BUSY names the process that holds the log. A damaged entry does not fail the open; walrus_log_info() counts
 * it and reads report it. The log starts threads, so open it after fork(2).
 */
enum walrus_code walrus_open(const struct walrus_options *options, struct walrus_log **log, struct walrus_error *error);

/*
 * Makes everything durable, stores the cursors and frees the log. Close all topic and cursor handles first. The log is
 * freed even on failure, and the error says what may not be durable. NULL is allowed.
 */
enum walrus_code walrus_close(struct walrus_log *log, struct walrus_error *error);

/* Makes durable everything appended to any topic before the call, whatever the sync policies. */
enum walrus_code walrus_sync(struct walrus_log *log, struct walrus_error *error);

struct walrus_log_info {
    uint64_t topic_count;
    uint64_t namespace_count;
    uint64_t segment_count;
    uint64_t block_count;
    uint64_t block_bytes;    /* file space that belongs to topics */
    uint64_t reserved_bytes; /* space reserved for future blocks, until the log is idle or closed, or the disk full */
    struct walrus_sync_policy sync;
    struct walrus_consistency consistency;
    struct walrus_retention retention;
    enum walrus_backend backend;
    char backend_reason[120];  /* why the mmap backend fell back to reads and writes; or empty */
    bool io_uring_active;      /* io_uring works here */
    bool io_uring_writes;      /* batches over several blocks use it, and all batches if io_uring_reason is empty */
    bool io_uring_reads;       /* reads over several blocks go through it */
    char io_uring_reason[120]; /* why it is not used, or only in part; or empty */
    bool read_only;            /* by options.access */
    /* since open */
    uint64_t appended_entries;
    uint64_t batches;
    uint64_t syncs; /* data syncs issued; appends can share one */
    uint64_t sync_failures;
    uint64_t sync_p50_ns; /* median duration of a data sync, accurate to an eighth */
    uint64_t sync_p99_ns;
    uint64_t sync_max_ns;
    uint64_t checkpoints;
    uint64_t freed_blocks; /* by retention, trimming and deletion */
    uint64_t freed_bytes;
    uint64_t clean_marks;     /* written since open */
    uint64_t damaged_cursors; /* current number whose topic is unknown; see walrus_cursors_forget_damaged() */
    /* what recovery found at the open */
    uint64_t recovery_ns;               /* how long it took */
    uint64_t recovery_walked_bytes;     /* of blocks whose records it read, because no clean mark covers them */
    uint64_t recovered_torn_tails;      /* topics whose torn tail was dropped */
    uint64_t recovered_batches_dropped; /* batches without a commit mark, dropped */
    uint64_t recovered_damages;         /* damaged places before valid data; reads report them */
    uint64_t recovered_adopted;         /* topics whose name had to be taken from their blocks */
    char recovery_note[200];            /* the first finding as text, or empty */
};

/* Returns the log's statistics. It is cheap for any number of topics, and waits for no I/O. */
enum walrus_code walrus_log_info(struct walrus_log *log, struct walrus_log_info *info, struct walrus_error *error);

/* Frees the buffers that the log keeps after large batches and reads, up to 32 MiB. Never waits. */
void walrus_log_release_memory(struct walrus_log *log);

/* ---- names: topics and namespaces -------------------------------------------------------------------------------- */

/*
 * A topic name is a path: components of 1 to 255 bytes joined by '/', 1023 in all; a component holds no NUL or control
 * character (below 0x20, 0x7f) and does not start with '.' or '@'. All but the last component name namespaces.
 */
bool walrus_name_is_valid(const char *name);

/* Permissions, for front ends. The engine stores them but does not check them. */
struct walrus_attributes {
    uint32_t mode; /* permission bits 07777 */
    uint32_t uid;
    uint32_t gid;
};

/* How a front end splits a byte stream into entries. It can change only while the topic is empty. */
enum walrus_framing {
    WALRUS_FRAMING_LINE = 0, /* delimiter '\n' */
    WALRUS_FRAMING_WRITE,    /* one write, one entry; no delimiter */
    WALRUS_FRAMING_NUL       /* delimiter '\0' */
};

#define WALRUS_ANNOTATION_MAX 831 /* bytes of a topic's annotation, without its NUL */

/* Settings that few topics have. Zeros are the defaults. */
struct walrus_topic_extras {
    /*
     * A size limit beside the topic's own WALRUS_RETAIN_AGE, or 0. A block is freed when either limit allows it. The
     * size counts as for WALRUS_RETAIN_BYTES.
     */
    uint64_t retention_bytes;
    /*
     * 0, or the checksum of the topic's own sync policy, retention and extras that the Kafka port has read. If the
     * topic has another one by now, the change fails with WALRUS_E_BUSY.
     */
    uint64_t version;
    char annotation[WALRUS_ANNOTATION_MAX + 1]; /* a text that the library only stores; the Kafka port uses it */
};

/* Fill it with walrus_topic_settings_init() first. Zeros would mean mode 0000, owned by root. */
struct walrus_topic_settings {
    struct walrus_attributes attributes;
    struct walrus_sync_policy sync; /* WALRUS_SYNC_INHERIT: as the log */
    enum walrus_framing framing;
    struct walrus_retention retention; /* WALRUS_RETAIN_INHERIT: as the log */
    const struct walrus_topic_extras *extras; /* may be NULL, and always is in struct walrus_topic_info */
};

/* The kind of a name. */
enum walrus_node_kind { WALRUS_NODE_TOPIC = 1, WALRUS_NODE_NAMESPACE };

struct walrus_node {
    enum walrus_node_kind kind;
    uint64_t id;      /* unique in the log for ever, never 0; the root namespace is 1 */
    const char *name; /* last component; valid during the call that hands it out */
    struct walrus_attributes attributes;
    uint32_t partitions; /* of a namespace, or 0 */
    uint64_t created_ns; /* 0 for the root */
    /*
     * For a namespace: when a name was last created or removed in it. This is not stored; after an open it is the
     * newest creation time of its children. For a topic: when it was last renamed, or became a
     * partition. Never before created_ns.
     */
    uint64_t changed_ns;
};

/* Looks a name up; "" is the root namespace. node->name is NULL here. */
enum walrus_code walrus_lookup(struct walrus_log *log, const char *name, struct walrus_node *node,
                               struct walrus_error *error);

/*
 * Calls visit for each direct child of a namespace ("" is the root), in no order, on a snapshot: visit may call the
 * library. A non-zero return ends the walk.
 */
enum walrus_code walrus_list(struct walrus_log *log, const char *name_space,
                             int (*visit)(const struct walrus_node *node, void *context), void *context,
                             struct walrus_error *error);

/* As walrus_list, for every topic of the log at any depth; node->name is the whole topic name here. */
enum walrus_code walrus_list_topics(struct walrus_log *log, int (*visit)(const struct walrus_node *node, void *context),
                                    void *context, struct walrus_error *error);

/* Durable on return. The parent must exist. attributes may be NULL (0755, the caller's ids). */
enum walrus_code walrus_namespace_create(struct walrus_log *log, const char *name,
                                         const struct walrus_attributes *attributes, struct walrus_error *error);

/* Durable on return. WALRUS_E_NOT_EMPTY while anything is in it. */
enum walrus_code walrus_namespace_remove(struct walrus_log *log, const char *name, struct walrus_error *error);

/* The most partitions that one namespace can have. */
#define WALRUS_PARTITIONS_MAX 10000U

/*
 * Creates a namespace that stores a number of partitions, from 1 to WALRUS_PARTITIONS_MAX. Front ends treat its topics
 * "0", "1" and so on as one topic. The library does not create them, and refuses any other name there with
 * WALRUS_E_INVALID and EPERM.
 */
enum walrus_code walrus_partitions_create(struct walrus_log *log, const char *name,
                                          const struct walrus_attributes *attributes, uint32_t partitions,
                                          struct walrus_error *error);

/*
 * Raises the number of a namespace, which may be 0 so far; durable on return. A lower one is WALRUS_E_INVALID.
 * WALRUS_E_NOT_EMPTY if the namespace holds anything but partitions.
 */
enum walrus_code walrus_partitions_grow(struct walrus_log *log, const char *name, uint32_t partitions,
                                        struct walrus_error *error);

enum walrus_topic_setting {
    WALRUS_SET_SYNC = 1 << 0,
    WALRUS_SET_RETENTION = 1 << 1,
    WALRUS_SET_FRAMING = 1 << 2, /* WALRUS_E_NOT_EMPTY once the topic has ever had an entry, unless it stays the same */
    /* What the mount and `walrus produce` do with a last line that has no delimiter. These two carry their value
     * themselves, and exclude each other. A new topic appends the line. */
    WALRUS_SET_UNFINISHED_APPEND = 1 << 3,
    WALRUS_SET_UNFINISHED_DROP = 1 << 4,
    WALRUS_SET_ANNOTATION = 1 << 5 /* needs `extras` */
};

/*
 * Atomically changes the settings named in `which` (enum walrus_topic_setting). They apply at once, and become durable
 * with the topic's next sync. WALRUS_SET_RETENTION replaces the whole rule, so it also sets the size limit in
 * `extras`, or removes it if that is NULL.
 */
enum walrus_code walrus_topic_configure(struct walrus_topic *topic, const struct walrus_topic_settings *settings,
                                        unsigned which, struct walrus_error *error);

/*
 * Changes the log's sync policy and retention, which topics without their own use. NULL leaves one unchanged. A
 * retention is stored durably before it applies. On failure nothing changes.
 */
enum walrus_code walrus_log_configure(struct walrus_log *log, const struct walrus_sync_policy *sync,
                                      const struct walrus_retention *retention, struct walrus_error *error);

/* Selects attributes for walrus_set_attributes(). */
enum walrus_attribute {
    WALRUS_SET_MODE = 1 << 0,
    WALRUS_SET_UID = 1 << 1,
    WALRUS_SET_GID = 1 << 2,
    WALRUS_SET_ALL_ATTRIBUTES = WALRUS_SET_MODE | WALRUS_SET_UID | WALRUS_SET_GID
};

/*
 * Atomically sets those attributes of a topic or namespace that `which` names (enum walrus_attribute). The change
 * becomes durable with the next sync.
 */
enum walrus_code walrus_set_attributes(struct walrus_log *log, const char *name,
                                       const struct walrus_attributes *attributes, unsigned which,
                                       struct walrus_error *error);

/* ---- topics ------------------------------------------------------------------------------------------------------ */

enum walrus_topic_flags {
    WALRUS_CREATE = 1 << 0,        /* create the topic if it is missing */
    WALRUS_EXCLUSIVE = 1 << 1,     /* with WALRUS_CREATE: WALRUS_E_EXISTS if it exists */
    WALRUS_CREATE_PARENTS = 1 << 2 /* create missing namespaces too */
};

/* Fills in the defaults: mode 0644, the caller's ids, line framing, and the log's sync policy and retention. */
void walrus_topic_settings_init(struct walrus_topic_settings *settings);

/*
 * Opens a topic. `settings` applies only if the topic is created, and NULL means the defaults. A handle is cheap and
 * may be shared by threads. End it with walrus_topic_close().
 */
enum walrus_code walrus_topic_open(struct walrus_log *log, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings, struct walrus_topic **topic,
                                   struct walrus_error *error);

/* Closes the handle. The topic stays. NULL is allowed. */
void walrus_topic_close(struct walrus_topic *topic);

/*
 * Deletes a topic and its cursors for good. Durable on return. Open handles can still read, but their appends fail with
 * WALRUS_E_DELETED. Disk space returns when the last handle is closed.
 */
enum walrus_code walrus_topic_delete(struct walrus_log *log, const char *name, struct walrus_error *error);

/* For walrus_topic_rename(). */
enum walrus_rename_flags { WALRUS_REPLACE = 1 << 0 };

/*
 * Renames a topic, also into another namespace. The change is atomic and durable on return, and the old name is then
 * free. The topic keeps its id, entries, settings, cursors, jobs and producers, and its open handles go on working.
 * Missing namespaces are created, with the owner of the topic's former namespace and no more permissions than it has.
 *
 * With WALRUS_REPLACE, a topic that has `new_name` is removed as by walrus_topic_unlink(), in the same atomic step. So
 * `new_name` always stands for one of the two topics, also after a crash. `restorable` (may be NULL) tells whether a
 * topic was replaced and can be restored.
 *
 * WALRUS_E_EXISTS if `new_name` is `name` itself, a namespace, a partitioned topic, or without that flag any topic.
 * WALRUS_E_NOT_TOPIC if `name` is a namespace or a partitioned topic. WALRUS_E_INVALID with EPERM if `name` is a
 * partition or a group's dead-letter topic, or if `new_name` lies in a partitioned topic. WALRUS_E_BUSY while a Kafka
 * group consumes one of the two topics. After WALRUS_E_IO, the next open may find either name.
 */
enum walrus_code walrus_topic_rename(struct walrus_log *log, const char *name, const char *new_name, unsigned flags,
                                     bool *restorable, struct walrus_error *error);

/* The blocks of a log or of a topic, in bytes of disk space. */
struct walrus_space {
    uint64_t disk_bytes;    /* all of them, as block_bytes in walrus_log_info */
    uint64_t packed_bytes;  /* the packs */
    uint64_t plain_bytes;   /* what the packs would take as plain blocks */
    uint64_t waiting_bytes; /* plain blocks that may still be packed, the last one included; 0 if compression is off */
};

/* The ids of a unique topic (walrus_once.h). */
struct walrus_unique_info {
    uint64_t ids;     /* that count for the limit; an append or an open drops those that have expired */
    uint64_t repeats; /* entries that were left out since the log was opened */
};

struct walrus_topic_info {
    uint64_t id;
    struct walrus_topic_settings settings; /* sync and retention are the values in force, never INHERIT */
    bool sync_inherited;
    bool retention_inherited;
    bool deleted;
    bool refuses_appends;      /* after a failed sync, until the log is reopened */
    bool drops_unfinished;     /* WALRUS_SET_UNFINISHED_DROP */
    bool has_size_limit;       /* in its struct walrus_topic_extras */
    bool has_annotation;       /* likewise */
    bool is_unique;            /* see walrus_once.h */
    uint64_t first_sequence;   /* of the first retained entry */
    uint64_t next_sequence;    /* one past the last entry that readers see */
    uint64_t first_offset;     /* stream offset of the first retained entry */
    uint64_t next_offset;      /* stream offset after the last visible entry and its delimiter */
    uint64_t durable_sequence; /* every entry below survives power loss */
    uint64_t block_count;
    uint64_t block_bytes; /* file space */
    uint64_t created_ns;
    uint64_t appended_ns; /* time of the last visible entry, else created_ns */
    uint64_t damages;     /* damaged places found so far, by the open or by reads */
    /*
     * The topic's last failure since the open that was not the caller's fault: a full disk, I/O, damage or memory.
     * WALRUS_OK if there was none.
     */
    enum walrus_code last_error;
    int last_errno;
    uint64_t last_error_ns;
    char last_error_message[200];
    /* In the retained range: entries that a repair has given up (walrus_repair.h), and their bytes of the stream. */
    uint64_t gone_entries;
    uint64_t gone_bytes;
    uint64_t retention_bytes; /* the size limit of struct walrus_topic_extras, or 0 */
    uint32_t unique_ms;       /* the time of walrus_topic_set_unique(), or 0 */
    bool is_queue;            /* it has queue=yes, so the group "default" has the topic's own settings here */
    bool has_logged_times;    /* `walrus copy --files` has given entries producer's times, by which commands search */
    bool has_total;           /* the retention that it inherits has a limit total:SIZE */
    struct walrus_unique_info unique;
    struct walrus_space space;
    /* If a setting is inherited from a namespace, so many bytes of the topic's name are its name. Otherwise 0. */
    uint32_t sync_directory;
    uint32_t retention_directory;
};

/* Returns the topic's settings and statistics. Never waits for I/O. */
enum walrus_code walrus_topic_info(struct walrus_topic *topic, struct walrus_topic_info *info,
                                   struct walrus_error *error);

/* Returns the topic's present whole name. The text stays valid until the handle is closed, also after a rename. */
const char *walrus_topic_name(const struct walrus_topic *topic);

/* Makes durable every entry appended to this topic before the call. */
enum walrus_code walrus_topic_sync(struct walrus_topic *topic, struct walrus_error *error);

/*
 * Removes every entry below `sequence`, whatever the retention. Durable on return. The space of whole blocks returns
 * within seconds. Earlier cursors move to `sequence`. WALRUS_E_RANGE past the end; nothing happens at or before the
 * first retained entry.
 */
enum walrus_code walrus_topic_trim(struct walrus_topic *topic, uint64_t sequence, struct walrus_error *error);

/* ---- waiting for a topic to grow --------------------------------------------------------------------------------- */

struct walrus_watch;

/*
 * Calls `wake` whenever readers may find something new: entries became visible, taken entries were given back or timed
 * out, or the topic was deleted. It runs on the thread that caused the change. Calls may be concurrent or spurious, but
 * none is lost. Check the topic after creating the watch and after each call.
 *
 * The library holds no lock during the call. `wake` may read the topic. It must not block, append to the topic or
 * destroy one of its watches. It should write to an eventfd or queue a task.
 *
 * The watch keeps the topic open like a handle. Destroy it before walrus_close().
 */
enum walrus_code walrus_watch_create(struct walrus_topic *topic, void (*wake)(void *context), void *context,
                                     struct walrus_watch **watch, struct walrus_error *error);

/* Destroys a watch, and waits for running calls of `wake`. Hold no lock that `wake` takes. NULL is allowed. */
void walrus_watch_destroy(struct walrus_watch *watch);

/*
 * Waits until the topic has the entry `sequence`. WALRUS_E_TIMED_OUT after timeout_ms (0: do not wait; UINT32_MAX: no
 * limit), and WALRUS_E_DELETED if the topic is deleted meanwhile. The handle must stay open during the call.
 */
enum walrus_code walrus_topic_wait(struct walrus_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                   struct walrus_error *error);

/* ---- append ------------------------------------------------------------------------------------------------------ */

enum walrus_append_flags {
    WALRUS_DURABLE = 1 << 0, /* durable on return, whatever the policy */
    WALRUS_NONBLOCK = 1 << 1, /* WALRUS_E_WOULD_BLOCK instead of waiting for a sync, a batch or another append */
    /* For batches: submit through io_uring wherever it works, even if a plain write would be faster. */
    WALRUS_USE_RING = 1 << 8,
    WALRUS_WITH_METADATA = 1 << 9 /* for walrus_append_batch_topics(): read the `metadata` of the entries */
};

struct walrus_receipt {
    uint64_t sequence; /* of the (first) entry */
    uint64_t offset;   /* its stream offset */
};

struct walrus_slice {
    const void *data; /* may be NULL when length is 0 */
    size_t length;
};

/*
 * Appends one entry, as durably as the topic's sync policy says. After a failure the entry never appears. The exception
 * is a failed sync, if the disk takes no more writes or a later unsynced append has succeeded. The topic stays usable
 * after WALRUS_E_NO_SPACE, but not after WALRUS_E_REFUSED or a failed sync. `receipt` may be NULL.
 */
enum walrus_code walrus_append(struct walrus_topic *topic, const void *data, size_t length, unsigned flags,
                               struct walrus_receipt *receipt, struct walrus_error *error);

/*
 * Appends entries atomically: readers see all or none, also after a crash. More than batch_entries_max entries is
 * WALRUS_E_TOO_MANY, and more than WALRUS_BATCH_BYTES_MAX bytes is WALRUS_E_TOO_LARGE. An empty batch writes nothing,
 * and its receipt names the end of the topic.
 */
enum walrus_code walrus_append_batch(struct walrus_topic *topic, const struct walrus_slice *entries, size_t entry_count,
                                     unsigned flags, struct walrus_receipt *receipt, struct walrus_error *error);

/* What walrus_append_start() leaves for walrus_append_complete(). Plain data; zero: nothing. */
struct walrus_pending {
    bool waits; /* written, but not yet acknowledged */
    /* private */
    void *segment;
    uint64_t ticket;
    uint64_t sequence;
    uint64_t offset;
    uint64_t time_ns;
    uint64_t behind;
};

/*
 * The first of two steps that do what walrus_append_batch() does, for a few threads that serve many writers. It writes
 * the entries and fixes their order and receipt. If they must be durable, it sets pending->waits. They then stay
 * invisible until walrus_append_complete() succeeds or a later append becomes visible, although a crash may keep them.
 * WALRUS_NONBLOCK does not fail because of that sync. Complete every pending append before closing the topic.
 */
enum walrus_code walrus_append_start(struct walrus_topic *topic, const struct walrus_slice *entries, size_t entry_count,
                                     unsigned flags, struct walrus_pending *pending, struct walrus_receipt *receipt,
                                     struct walrus_error *error);

/*
 * The second step. Call it once, on any thread. On success the entries are as durable as after walrus_append_batch().
 * One sync covers all appends that were started before it.
 */
enum walrus_code walrus_append_complete(struct walrus_topic *topic, const struct walrus_pending *pending,
                                        struct walrus_error *error);

struct walrus_batch_entry {
    struct walrus_topic *topic;
    const void *data; /* may be NULL when length is 0 */
    size_t length;
    struct walrus_slice metadata; /* see walrus_metadata.h; read only with WALRUS_WITH_METADATA */
};

/*
 * Appends an atomic batch to any number of topics of one log. Entries of one topic keep their order. The batch is
 * durable on return with WALRUS_DURABLE, or if any of its topics syncs each append. `receipts` is NULL or has room for
 * one per entry.
 */
enum walrus_code walrus_append_batch_topics(struct walrus_log *log, const struct walrus_batch_entry *entries,
                                            size_t entry_count, unsigned flags, struct walrus_receipt *receipts,
                                            struct walrus_error *error);

/* ---- read by position -------------------------------------------------------------------------------------------- */

struct walrus_entry {
    const void *data; /* payload, without delimiter */
    size_t length;
    uint64_t sequence;
    uint64_t offset;  /* stream offset of the first payload byte */
    uint64_t time_ns; /* when it was appended */
};

/*
 * The result of a read. Zero it once, pass it to any number of reads, and end with walrus_entries_free(). Each read
 * replaces the contents. The struct owns the payloads. Not thread-safe.
 */
struct walrus_entries {
    struct walrus_entry *items;
    size_t count;
    /* private */
    size_t items_capacity;
    uint8_t *buffer;
    size_t buffer_capacity;
    size_t buffer_used;
};

/* Frees the memory and zeroes the struct, which may be used again. NULL is allowed. */
void walrus_entries_free(struct walrus_entries *entries);

/*
 * A position between two entries, with private hints that make the next read cheap. Zeroed, it is sequence 0, which may
 * have been freed. The seek calls set it. It may be copied and needs no freeing.
 */
struct walrus_position {
    uint64_t sequence;
    uint64_t offset;
    uint64_t
        entry_end; /* if walrus_read_stream() stopped inside the entry: the offset of its end */
    /* private */
    uint64_t hint_block;
    uint64_t hint_place;
    uint64_t hint_sequence;
    uint64_t hint_offset;
    uint64_t hint_verified;
};

/*
 * Moves to the entry `sequence`, or to the end if that is the next sequence. WALRUS_E_RANGE outside the retained range.
 */
enum walrus_code walrus_seek_sequence(struct walrus_topic *topic, uint64_t sequence, struct walrus_position *position,
                                      struct walrus_error *error);

/* Moves to the start of the entry that contains the stream byte `offset`. WALRUS_E_RANGE outside the retained range. */
enum walrus_code walrus_seek_offset(struct walrus_topic *topic, uint64_t offset, struct walrus_position *position,
                                    struct walrus_error *error);

/*
 * Moves to the first entry appended at or after `time_ns`, or to the end. All seeks take logarithmic time. If the clock
 * was set back by over a minute, older entries can follow, and those that it had put into the future may be skipped.
 */
enum walrus_code walrus_seek_time(struct walrus_topic *topic, uint64_t time_ns, struct walrus_position *position,
                                  struct walrus_error *error);

struct walrus_read_limits {
    size_t max_bytes; /* payload bytes; one entry is read even if it is larger. 0: exactly one entry */
    size_t max_entries;    /* 0: WALRUS_BATCH_ENTRIES_MAX */
    bool count_delimiters; /* max_bytes counts each entry's delimiter too */
};

/*
 * Reads entries from `position` and advances it. A count of 0 means the end. Every checksum is verified. A read stops
 * before a damaged entry, and the next one returns WALRUS_E_DAMAGED without moving. WALRUS_E_RANGE means that the
 * position was freed; continue at the topic's first_sequence. Entries that a repair gave up are skipped between two
 * reads. A read also ends once its entries' metadata (walrus_metadata.h) exceeds both max_bytes and 1 MiB.
 */
enum walrus_code walrus_read_entries(struct walrus_topic *topic, struct walrus_position *position,
                                     const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                     struct walrus_error *error);

/* Moves a position from a damaged entry to the next valid one, or to the end. */
enum walrus_code walrus_skip_damage(struct walrus_topic *topic, struct walrus_position *position,
                                    uint64_t *skipped_entries, struct walrus_error *error);

/*
 * Reads the stream, in which each payload is followed by its delimiter, from `offset` into `buffer`. `*got` is short
 * only at the end of the topic or before a damaged entry, which the next call reports.
 *
 * `position` is a hint that makes sequential calls cheap. Zero it once, and use it on one thread at a time. Afterwards
 * it names the entry in which the read ended. The read ended at that entry's start if position->offset is `offset +
 * *got`.
 *
 * WALRUS_E_RANGE for an offset that was freed or that a repair gave up. In the second case, continue at
 * walrus_stream_after(topic, offset, 0).
 */
enum walrus_code walrus_read_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset,
                                    void *buffer, size_t size, size_t *got, struct walrus_error *error);

/*
 * Returns the stream offset `bytes` readable bytes after `offset`, skipping what a repair gave up. Without repairs that
 * is offset + bytes.
 */
uint64_t walrus_stream_after(const struct walrus_topic *topic, uint64_t offset, uint64_t bytes);

#ifdef __cplusplus
}
#endif

/* Groups, cursors, acknowledgement. */
#include <walrus/walrus_consume.h>

#endif
