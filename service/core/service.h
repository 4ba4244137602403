/*
 * service.h - everything that a front end does with a log, whichever back end holds it.
 *
 * service_X() has the contract of walrus_X() in <walrus/walrus.h>, with the same value structs and errors. Comments
 * here state only what differs. Each call builds one mutation or query; operation.h has the table of them.
 *
 * Back ends: local (service_open_local) and socket (service/control/socket_backend.h). The local one is thread-safe.
 * The socket one serves one thread at a time. network/remote/client/client.h reaches other machines. A service is
 * called remote if its log is in another process. See docs/internals/service.md.
 */
#ifndef WALRUS_SERVICE_H
#define WALRUS_SERVICE_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>
#include <walrus/walrus_compress.h>
#include <walrus/walrus_daemon.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_once.h>
#include <walrus/walrus_undo.h>

#include "service/base/failure.h"
#include "service/rules/group_rules.h"
#include "service/rules/topic_rules.h"

struct mutation;
struct service;
struct service_cursor;
struct service_topic;
struct service_watch;

/*
 * What a read may wait for where service_lookups_wait() is true. A call without a mode is READ_FRESH. In every mode a
 * read may wait for the disk, and for a node if this process has no copy of what it asks for.
 *
 * Four kinds of callers must not use READ_FRESH, and must use READ_NO_WAIT for a read on a handle:
 *  - an event loop, because many callers depend on it (see service/base/wait_scope.h);
 *  - a listener, because it runs on the thread that would have to apply the barrier or make the repair;
 *  - the visitor of a listing, because the listing keeps a replica from replacing its log;
 *  - monitoring, because it must answer when the cluster has no majority.
 */
enum read_mode {
    READ_FRESH,  /* passes the operation's barrier (operation.c), and waits for the repair of a damaged entry */
    READ_STALE,  /* passes no barrier, so it may miss acknowledged changes; it still waits for a repair */
    READ_NO_WAIT /* passes no barrier, and fails on a damaged entry instead of waiting for the repair */
};

/* ---- log --------------------------------------------------------------------------------------------------------- */

/* A data directory with this file holds only some shards of its cluster. */
#define SHARDED_MARKER ".sharded"

/* Opens the log in this process, as walrus_open() does. Refuses a directory with that marker. */
enum walrus_code service_open_local(const struct walrus_options *options, struct service **service,
                                    struct walrus_error *error);
enum walrus_code service_close(struct service *service, struct walrus_error *error);
enum walrus_code service_log_info(struct service *service, struct walrus_log_info *info, struct walrus_error *error);
enum walrus_code service_log_configure(struct service *service, const struct walrus_sync_policy *sync,
                                       const struct walrus_retention *retention, struct walrus_error *error);
void service_log_release_memory(struct service *service);

/* walrus_log_pause_retention(), if the log is in this process. */
void service_pause_retention(struct service *service, bool paused);

/*
 * True if opens, lookups, listings and info calls may wait for other nodes, so that they see every acknowledged change.
 * A front end then makes these calls on threads that may wait, or gives them another mode than READ_FRESH.
 */
bool service_lookups_wait(const struct service *service);

/*
 * Stops changes to the log of this process. When the call returns, no mutation is being applied, and none starts until
 * service_resume(); those that must not wait fail with WALRUS_E_WOULD_BLOCK. The engine's own threads and
 * service_append_complete() go on. While the call waits for a slow mutation, it lets the others through.
 */
void service_pause(struct service *service);
void service_resume(struct service *service);

/* ---- hearing of changes ------------------------------------------------------------------------------------------ */

/*
 * Called after a mutation has succeeded, whoever submitted it, on the thread that applied it and before the submitter
 * gets its result. Several threads may call it at once. It may read through the service with READ_NO_WAIT. It must not
 * block or submit. It must not use payloads or results: a deferred append is reported when it completes, without its
 * entries.
 */
typedef void service_applied(const struct mutation *mutation, void *context);

/* What a listener can ask for. The table of operations puts each kind of mutation into one class. */
enum change_class {
    CHANGE_APPEND = 1 << 0,
    CHANGE_NAME = 1 << 1,    /* `name` was created, removed or split, or has another owner or mode */
    CHANGE_MOVE = 1 << 2,    /* a topic was renamed or restored; after a restore, either name may be NULL or empty */
    CHANGE_MISSED = 1 << 3,  /* a consumer was told of missed entries */
    CHANGE_RELOAD = 1 << 4,  /* anything may have changed */
    CHANGE_OTHER = 1 << 5,   /* the other rare changes, such as those of settings and groups, and trims */
    CHANGE_ROUTINE = 1 << 6, /* consuming, syncing and the work of Kafka groups; no remote client hears of these */
    CHANGE_ANY = (1 << 7) - 1
};

/*
 * Registers `applied` for `classes`, a set of enum change_class. WALRUS_E_TOO_MANY after eight listeners. A remote
 * service reports only its own mutations.
 */
enum walrus_code service_listen(struct service *service, unsigned classes, service_applied *applied, void *context,
                                struct walrus_error *error);

/*
 * No call of `applied` runs or follows once this returns. It waits for running calls, so hold no lock that `applied`
 * takes. A listener must not call service_listen(), service_unlisten() or service_offer().
 */
void service_unlisten(struct service *service, service_applied *applied, void *context);

/* ---- names ------------------------------------------------------------------------------------------------------- */

typedef int service_node_visitor(const struct walrus_node *node, void *context);

enum walrus_code service_lookup(struct service *service, const char *name, struct walrus_node *node,
                                struct walrus_error *error);
enum walrus_code service_list(struct service *service, const char *name_space, service_node_visitor *visit,
                              void *context, struct walrus_error *error);
enum walrus_code service_list_topics(struct service *service, service_node_visitor *visit, void *context,
                                     struct walrus_error *error);
enum walrus_code service_namespace_create(struct service *service, const char *name,
                                          const struct walrus_attributes *attributes, struct walrus_error *error);
enum walrus_code service_namespace_remove(struct service *service, const char *name, struct walrus_error *error);
enum walrus_code service_set_attributes(struct service *service, const char *name,
                                        const struct walrus_attributes *attributes, struct walrus_error *error);

/* As walrus_set_attributes(). If `id` is not 0 and the name stands for another node, WALRUS_E_DELETED. */
enum walrus_code service_change_attributes(struct service *service, const char *name, uint64_t id,
                                           const struct walrus_attributes *attributes, unsigned which,
                                           struct walrus_error *error);

/* ---- topics ------------------------------------------------------------------------------------------------------ */

/* Each open returns a handle of its own: compare topics by id, not by pointer. */
enum walrus_code service_topic_open(struct service *service, const char *name, unsigned flags,
                                    const struct walrus_topic_settings *settings, struct service_topic **topic,
                                    struct walrus_error *error);
void service_topic_close(struct service_topic *topic);
enum walrus_code service_topic_delete(struct service *service, const char *name, struct walrus_error *error);
enum walrus_code service_topic_info(struct service_topic *topic, struct walrus_topic_info *info,
                                    struct walrus_error *error);

/* The name under which the handle was opened. The topic may have another one by now. */
const char *service_topic_name(const struct service_topic *topic);

/* The id that service_topic_info() gives, at no cost. Do not rely on it for a handle on the control socket. */
uint64_t service_topic_id(const struct service_topic *topic);

enum walrus_code service_topic_configure(struct service_topic *topic, const struct walrus_topic_settings *settings,
                                         unsigned which, struct walrus_error *error);

/*
 * Gives the settings (service/rules/topic_rules.h). Most are in `info`, which the caller has just read from
 * this topic. The call asks the topic only for those that are not.
 */
enum walrus_code service_topic_get_rules(struct service_topic *topic, const struct walrus_topic_info *info,
                                         struct topic_rules *rules, struct walrus_error *error);

/* Changes the settings in `which` atomically. */
enum walrus_code service_topic_set_rules(struct service_topic *topic, const struct topic_rules *rules, unsigned which,
                                         struct walrus_error *error);

/*
 * The rows TOPIC_RULES_OF_DIRECTORY, as the directory `name` passes them on, or as a topic of that name would inherit
 * them. A row that follows the log has no value here.
 */
enum walrus_code service_directory_get_rules(struct service *service, const char *name, struct topic_rules *rules,
                                             struct walrus_error *error);
enum walrus_code service_directory_set_rules(struct service *service, const char *name, const struct topic_rules *rules,
                                             unsigned which, struct walrus_error *error);

/* Completes the settings that `info` and the extras do not have. service_topic_get_rules() includes it. */
enum walrus_code service_topic_get_tagged_rules(struct service_topic *topic, const struct walrus_topic_info *info,
                                                struct topic_rules *rules, struct walrus_error *error);

/* It asks only if `info` says that the topic is unique. */
enum walrus_code service_topic_unique_info(struct service_topic *topic, const struct walrus_topic_info *info,
                                           struct walrus_unique_info *unique, struct walrus_error *error);

/* Creates a topic from `template`. `flags` is 0 or WALRUS_CREATE_PARENTS. WALRUS_E_EXISTS if the name is taken. */
enum walrus_code service_topic_create(struct service *service, const char *name, unsigned flags,
                                      const struct topic_template *template, struct walrus_error *error);

/* `extras` may be NULL. */
enum walrus_code service_topic_open_with_extras(struct service *service, const char *name, unsigned flags,
                                                const struct walrus_topic_settings *settings,
                                                const struct walrus_topic_extras *extras, struct service_topic **topic,
                                                struct walrus_error *error);
enum walrus_code service_topic_configure_with_extras(struct service_topic *topic,
                                                     const struct walrus_topic_settings *settings,
                                                     const struct walrus_topic_extras *extras, unsigned which,
                                                     struct walrus_error *error);

enum walrus_code service_topic_get_extras(struct service_topic *topic, struct walrus_topic_extras *extras,
                                          struct walrus_error *error);

/*
 * Says which freed entries this handle wants to stay readable until it is closed; see walrus_topic_linger(). A server
 * gives WALRUS_LINGER_RETENTION to every topic that a remote client has open, and no more.
 */
void service_topic_linger(struct service_topic *topic, enum walrus_linger linger);

enum walrus_code service_topic_sync(struct service_topic *topic, struct walrus_error *error);
enum walrus_code service_topic_trim(struct service_topic *topic, uint64_t sequence, struct walrus_error *error);

/* ---- renaming ---------------------------------------------------------------------------------------------------- */

/*
 * As walrus_topic_rename(), but the namespace of `new_name` must exist. WALRUS_E_INVALID with EXDEV if `new_name`
 * belongs to another shard.
 */
enum walrus_code service_topic_rename(struct service *service, const char *name, const char *new_name,
                                      struct walrus_error *error);

/* Likewise with WALRUS_REPLACE. */
enum walrus_code service_topic_replace(struct service *service, const char *name, const char *new_name,
                                       bool *restorable, struct walrus_error *error);

/* A topic that was open before. A log that has gone back to an earlier state gives ids out again. */
struct topic_identity {
    uint64_t id;
    uint64_t created_ns; /* 0: unknown */
    const char *name;    /* that it had then */
    bool needs_name;     /* a topic that was renamed counts as gone */
};

/* Opens that topic, also after a split or a rename. WALRUS_E_DELETED if it is gone. */
enum walrus_code service_topic_reopen(struct service *service, const struct topic_identity *wanted,
                                      struct service_topic **topic, enum read_mode mode, struct walrus_error *error);

/*
 * Copies the topic's present name. WALRUS_E_DELETED if the topic is gone, and also if a server is too old to tell, or
 * the credential may not list names.
 */
enum walrus_code service_topic_locate(struct service *service, const struct topic_identity *wanted,
                                      char name[WALRUS_NAME_MAX + 1], enum read_mode mode, struct walrus_error *error);

/*
 * For a server that keeps a handle between requests which name the topic. True if the name now stands for another topic
 * or for none, as far as this process has heard. The call looks the name up only after some topic was renamed. One
 * thread at a time may make it for a handle.
 */
bool service_topic_has_lost_name(struct service_topic *topic);

/* ---- undo -------------------------------------------------------------------------------------------------------- */

typedef int service_deleted_visitor(const struct walrus_deleted_topic *topic, void *context);

enum walrus_code service_undo_configure(struct service *service, const struct walrus_undo_settings *settings,
                                        struct walrus_error *error);
enum walrus_code service_undo_info(struct service *service, struct walrus_undo_info *info, struct walrus_error *error);
enum walrus_code service_topic_unlink(struct service *service, const char *name, bool *restorable,
                                      struct walrus_error *error);
enum walrus_code service_name_holders(struct service *service, const char *name, const char *group, uint64_t since_ns,
                                      int (*visit)(const struct walrus_name_holder *holder, void *context),
                                      void *context, struct walrus_error *error);
enum walrus_code service_deleted_list(struct service *service, service_deleted_visitor *visit, void *context,
                                      struct walrus_error *error);

enum walrus_code service_topic_restore(struct service *service, const char *name, uint64_t id, const char *new_name,
                                       struct walrus_error *error);
enum walrus_code service_topic_purge(struct service *service, const char *name, uint64_t id, uint64_t *purged,
                                     struct walrus_error *error);

struct service_space {
    uint64_t free_bytes; /* of the log's file system, for users other than root; both are 0 if unknown */
    uint64_t total_bytes;
    struct walrus_undo_info undo;
    enum walrus_compression compression;
    bool may_have_packs;
    struct walrus_space blocks;
    uint64_t budget_bytes; /* the total of the log's own retention, or 0 */
    bool lacks_room;       /* walrus_log_lacks_room() */
};

enum walrus_code service_space_info(struct service *service, struct service_space *space, struct walrus_error *error);

/* ---- where topics are -------------------------------------------------------------------------------------------- */

#define FIRST_SHARD 1 /* a log without shards counts as this one */

/* True once this process sends its calls to several shards. Each of them can be unavailable while the others work. */
bool service_is_sharded(struct service *service);

/* The shard to which this process sends the topic's calls. */
uint64_t service_topic_shard(const struct service_topic *topic);

/*
 * True if the service is sharded and another machine answers the reads of the topic with this id. With the id 0, true
 * if that can be so for any topic.
 */
bool service_topic_is_far(struct service *service, uint64_t topic_id);

/*
 * Makes sure that one mutation can use all these names, if those that do not exist yet are created soon. That is always
 * so for a log without shards. WALRUS_E_INVALID with EXDEV if the names are on several shards already. The mounted
 * back end gives WALRUS_E_PERMISSION.
 */
enum walrus_code service_keep_together(struct service *service, char *const *names, size_t count,
                                       struct walrus_error *error);

/*
 * A hint that the caller will soon open this topic, or look this namespace up. A back end that must ask another machine
 * may send its question now. Never waits.
 */
void service_look_early(struct service *service, const char *name, bool is_namespace);

/*
 * Opens a topic from what the back end remembers of another machine, so the name may be outdated. Never waits. After
 * false, use service_topic_open().
 */
bool service_topic_open_known(struct service *service, const char *name, struct service_topic **topic);

/* ---- waiting ----------------------------------------------------------------------------------------------------- */

/* A remote service calls `wake` on a thread of its own, where `wake` must not use the service. */
enum walrus_code service_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                      struct service_watch **watch, struct walrus_error *error);
void service_watch_destroy(struct service_watch *watch);
enum walrus_code service_topic_wait(struct service_topic *topic, uint64_t sequence, uint32_t timeout_ms,
                                    struct walrus_error *error);

/* ---- appending --------------------------------------------------------------------------------------------------- */

struct service_batch_entry {
    struct service_topic *topic;
    const void *data;
    size_t length;
};

/* A remote service takes at most 1 GiB in one call. */
enum walrus_code service_append(struct service_topic *topic, const void *data, size_t length, unsigned flags,
                                struct walrus_receipt *receipt, struct walrus_error *error);
enum walrus_code service_append_batch(struct service_topic *topic, const struct walrus_slice *entries,
                                      size_t entry_count, unsigned flags, struct walrus_receipt *receipt,
                                      struct walrus_error *error);

/* The same with `metadata` (walrus_metadata.h), which is NULL or has an element for each entry. */
enum walrus_code service_append_with_metadata(struct service_topic *topic, const struct walrus_slice *entries,
                                              const struct walrus_slice *metadata, size_t entry_count, unsigned flags,
                                              struct walrus_receipt *receipt, struct walrus_error *error);
enum walrus_code service_append_topics_with_metadata(struct service *service, const struct service_batch_entry *entries,
                                                     const struct walrus_slice *metadata, size_t entry_count,
                                                     unsigned flags, struct walrus_receipt *receipts,
                                                     struct walrus_error *error);

/*
 * With a back end that is not local, service_append_complete() may report any failure of the append, and a caller that
 * asks for a receipt waits for the whole append in service_append_start().
 */
enum walrus_code service_append_start(struct service_topic *topic, const struct walrus_slice *entries,
                                      size_t entry_count, unsigned flags, struct walrus_pending *pending,
                                      struct walrus_receipt *receipt, struct walrus_error *error);
enum walrus_code service_append_complete(struct service_topic *topic, const struct walrus_pending *pending,
                                         struct walrus_error *error);

/* ---- reading by position ----------------------------------------------------------------------------------------- */

enum walrus_code service_seek_sequence(struct service_topic *topic, uint64_t sequence, struct walrus_position *position,
                                       struct walrus_error *error);
enum walrus_code service_seek_offset(struct service_topic *topic, uint64_t offset, struct walrus_position *position,
                                     struct walrus_error *error);
enum walrus_code service_seek_time(struct service_topic *topic, uint64_t time_ns, struct walrus_position *position,
                                   struct walrus_error *error);

/* Free `entries` with walrus_entries_free(), whatever the back end. */
enum walrus_code service_read_entries(struct service_topic *topic, struct walrus_position *position,
                                      const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                      struct walrus_error *error);
enum walrus_code service_skip_damage(struct service_topic *topic, struct walrus_position *position,
                                     uint64_t *skipped_entries, struct walrus_error *error);

/* A remote service returns at most 1 MiB a call, so `*got` may be short before the end, and leaves `position` alone. */
enum walrus_code service_read_stream(struct service_topic *topic, struct walrus_position *position, uint64_t offset,
                                     void *buffer, size_t size, size_t *got, struct walrus_error *error);

/* Always WALRUS_E_WOULD_BLOCK with a remote service. */
enum walrus_code service_read_stream_cached(struct service_topic *topic, struct walrus_position *position,
                                            uint64_t offset, void *buffer, size_t size, size_t *got,
                                            struct walrus_error *error);
enum walrus_code service_stream_after(struct service_topic *topic, uint64_t offset, uint64_t bytes, uint64_t *after,
                                      struct walrus_error *error);
enum walrus_code service_stream_gone(struct service_topic *topic, uint64_t from, uint64_t to, uint64_t *bytes,
                                     struct walrus_error *error);

/* ---- groups ------------------------------------------------------------------------------------------------------ */

typedef int service_group_visitor(const struct walrus_group_info *group, void *context);

enum walrus_code service_group_create(struct service *service, const char *group,
                                      const struct walrus_consistency *consistency, struct walrus_error *error);
enum walrus_code service_group_delete(struct service *service, const char *group, struct walrus_error *error);
enum walrus_code service_group_find(struct service *service, const char *group, struct walrus_group_info *info,
                                    struct walrus_error *error);
enum walrus_code service_group_list(struct service *service, service_group_visitor *visit, void *context,
                                    struct walrus_error *error);

/*
 * Reads the settings in `which` (service/rules/group_rules.h) of a group, or of "default" for NULL. The others get
 * their defaults, and so does one that an older daemon does not know.
 */
enum walrus_code service_group_get_rules(struct service *service, const char *group, unsigned which,
                                         struct group_rules *rules, enum read_mode mode, struct walrus_error *error);

/* Reads only the three settings of the work queue, in one query. */
enum walrus_code service_group_get_queue(struct service *service, const char *group,
                                         struct walrus_queue_settings *settings, struct walrus_error *error);

/*
 * Changes the settings in `which`, which has all of GROUP_RULES_QUEUE or none. The change is not atomic. It starts with
 * the newest setting, so that an older daemon or cluster level refuses it before anything else has changed.
 */
enum walrus_code service_group_set_rules(struct service *service, const char *group, const struct group_rules *rules,
                                         unsigned which, struct walrus_error *error);

/* ---- cursors ----------------------------------------------------------------------------------------------------- */

typedef int service_cursor_visitor(const struct walrus_cursor_info *cursor, void *context);

/* The process that works on the jobs of a cursor handle. */
struct service_worker {
    uint32_t pid; /* 0: unknown */
    char machine[WALRUS_MACHINE_MAX + 1];
    bool keeps_keys; /* walrus_cursor_keep_keys(); only for opening a handle */
};

/* A process of this machine. */
struct service_worker service_worker_here(uint32_t pid);

/* service_cursor_open() for a worker. */
enum walrus_code service_cursor_open_for(struct service_topic *topic, const char *group,
                                         const struct walrus_consistency *consistency,
                                         const struct service_worker *worker, struct service_cursor **cursor,
                                         struct walrus_error *error);

enum walrus_code service_cursor_open(struct service_topic *topic, const char *group,
                                     const struct walrus_consistency *consistency, struct service_cursor **cursor,
                                     struct walrus_error *error);
enum walrus_code service_cursor_close(struct service_cursor *cursor, struct walrus_error *error);
enum walrus_code service_cursor_read(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                     unsigned flags, struct walrus_entries *entries, struct walrus_error *error);
enum walrus_code service_cursor_take(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                     unsigned flags, uint32_t lease_ms, struct walrus_entries *entries,
                                     struct walrus_error *error);
enum walrus_code service_cursor_acknowledge(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                            struct walrus_error *error);

/* How the first step of an acknowledgement has ended. */
enum ack_start {
    ACK_NOT_STARTED, /* nothing has changed; the call that may wait will do it, or say what is wrong */
    ACK_PENDING,     /* the second step must be the handle's next call */
    ACK_DONE,
};

/*
 * That call in two steps, so that one thread can wait for many acknowledgements. With `results` it is
 * service_cursor_finish() instead. The first step never waits, and the second gives the outcome.
 */
enum ack_start service_cursor_ack_start(struct service_cursor *cursor, struct walrus_run run,
                                        const struct walrus_result *results, size_t result_count);
enum walrus_code service_cursor_ack_complete(struct service_cursor *cursor, struct walrus_error *error);

enum walrus_code service_cursor_give_back(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                          struct walrus_error *error);
enum walrus_code service_cursor_get(struct service_cursor *cursor, uint64_t *sequence, struct walrus_error *error);
enum walrus_code service_cursor_find_run(struct service_cursor *cursor, enum walrus_run_kind kind, uint64_t from,
                                         struct walrus_run *run, struct walrus_error *error);
enum walrus_code service_cursor_set(struct service_cursor *cursor, uint64_t sequence, struct walrus_error *error);
enum walrus_code service_cursor_list(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                     struct walrus_error *error);
enum walrus_code service_cursor_delete(struct service_topic *topic, const char *group, struct walrus_error *error);
enum walrus_code service_cursors_forget_damaged(struct service *service, uint64_t *forgotten,
                                                struct walrus_error *error);

/* ---- work queues ------------------------------------------------------------------------------------------------- */

/* After a failure, a remote service reports 0 dead letters. Listeners hear of dead letters as a MUTATION_APPEND. */
enum walrus_code service_cursor_take_jobs(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                          unsigned flags, const struct walrus_queue_settings *settings,
                                          struct walrus_entries *entries, uint64_t *dead_letters,
                                          struct walrus_error *error);
enum walrus_code service_cursor_extend(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                       uint32_t job_timeout_ms, struct walrus_error *error);
enum walrus_code service_cursor_deliveries(struct service_cursor *cursor, uint64_t sequence, uint32_t *deliveries,
                                           struct walrus_error *error);
enum walrus_code service_cursor_release(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                        struct walrus_error *error);
enum walrus_code service_cursor_claim(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                      uint32_t job_timeout_ms, struct walrus_error *error);

/*
 * Listeners in the process that holds the log hear of MUTATION_TAKE_MISSED only if entries were missed. They get the
 * topic, the group in `name`, and the number in `count`.
 */
enum walrus_code service_cursor_missed(struct service_cursor *cursor, uint64_t *missed_entries,
                                       struct walrus_error *error);

/* ---- reports on many topics -------------------------------------------------------------------------------------- */

/*
 * While a shard is unavailable, these calls, service_list_topics() and service_deleted_list() give their visitor the
 * rows of the other shards, and then fail with WALRUS_E_IO and this errno.
 */
#define SERVICE_INCOMPLETE EREMOTEIO

#define SERVICE_PROGRAM_MAX 64 /* bytes of a program's name, with its NUL */

/* The last process that consumed by reading a topic file with O_NONBLOCK. All zero: none since the last move. */
struct service_last_consumer {
    char program[SERVICE_PROGRAM_MAX]; /* empty if unknown; not escaped */
    uint32_t pid;
    uint64_t time_ns;
    uint64_t first_sequence; /* of the first entry that it consumed */
};

/*
 * Stores `consumer` for the topic and group (NULL: "default"), as walrus_nonblock.h says. It may wait for a sync.
 * The log sets the time.
 */
void service_note_consumer(struct service_topic *topic, const char *group,
                           const struct service_last_consumer *consumer);

/* Everything known about one cursor. Pointers are valid during the call that hands the report out. */
struct service_cursor_report {
    const char *topic;
    uint64_t next_sequence; /* of the topic, a moment before `cursor` was read */
    struct walrus_cursor_info cursor;
    struct walrus_queue_info queue;
    struct service_last_consumer last_consumer;
    struct walrus_backlog_info backlog;
    struct walrus_schedule_info schedule;
    uint64_t held_sequence;            /* of the earliest job that is held */
    struct service_worker held_worker; /* pid 0: no job is held, or its worker is unknown */
    bool is_paused;
    bool has_letters;      /* its jobs are dead letters that wait for a redrive or a cancel */
    bool is_of_queue;      /* the group is the topic's own, and has the topic's settings */
    uint32_t copier_state; /* enum copier_state, for the group of a copy */
    struct walrus_activity_info activity;
    uint64_t ready_ns;                /* as backlog.lag_ns, but without delayed jobs */
    struct walrus_limits_info limits; /* likewise */
};

/* A struct walrus_worker as it travels. */
struct service_worker_report {
    struct service_worker worker; /* pid 0: a reader that has not said who it is */
    bool is_busy;
    uint64_t held_entries;
    uint64_t first_held;
    uint64_t held_ns;
};

/* `visit` may not use the service. */
enum walrus_code service_workers_list(struct service_topic *topic, const char *group,
                                      void (*visit)(const struct service_worker_report *worker, void *context),
                                      void *context, struct walrus_error *error);

/* A struct walrus_job as it travels. Its slices are valid as long as the call that gives it says. */
struct service_job {
    uint64_t sequence;
    uint32_t state; /* enum walrus_job_state */
    uint32_t deliveries;
    uint64_t due_ns;
    uint64_t waits_for;
    uint64_t taken_ns;
    struct service_worker worker;
    bool has_key;
    bool is_unreadable; /* its entry is damaged, or was trimmed while it was held */
    struct walrus_slice key;
    struct walrus_slice start; /* of the payload, up to JOB_START_BYTES */
    uint64_t length;           /* of the whole payload */
    /* The headers of a dead letter, each cut to WALRUS_DETAIL_MAX; empty if the job has none. */
    struct walrus_slice failed_topic, failed_group, reason, detail;
    struct walrus_slice progress; /* of a held job */
};

#define JOB_START_BYTES 64U

/* One page of a group's jobs. A page also ends at limits of its own, so it may have no job and still not be the last.
 */
struct service_job_page {
    uint64_t from;   /* the first sequence; the call sets it to that of the next page, or to WALRUS_NO_JOB */
    uint32_t states; /* enum walrus_job_state; 0: all */
    size_t max_jobs; /* 0: no limit */
    void (*visit)(const struct service_job *job, void *context); /* may not use the service */
    void *context;
};

/* Changes nothing, and needs no cursor handle. service/jobs/job_pager.h goes through all pages. */
enum walrus_code service_jobs_list(struct service_topic *topic, const char *group, struct service_job_page *page,
                                   struct walrus_error *error);

enum walrus_code service_cursor_cancel(struct service_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                       uint64_t *cancelled, struct walrus_error *error);
enum walrus_code service_cursor_reschedule(struct service_cursor *cursor, const struct walrus_run *runs,
                                           size_t run_count, uint64_t due_ns, uint64_t *rescheduled,
                                           struct walrus_error *error);
enum walrus_code service_cursor_snooze(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                       uint32_t delay_ms, struct walrus_error *error);

/* The text has at most WALRUS_DETAIL_MAX bytes. */
enum walrus_code service_cursor_set_progress(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                             const char *text, struct walrus_error *error);

/* In these two calls, `detail` has at most WALRUS_DETAIL_MAX bytes. */
enum walrus_code service_cursor_fail(struct service_cursor *cursor, uint64_t sequence, const char *dead_letter,
                                     const char *detail, struct walrus_error *error);

/* Listeners hear of the results as a MUTATION_APPEND. Results for another shard arrive a moment later. */
enum walrus_code service_cursor_finish(struct service_cursor *cursor, const struct walrus_run *runs, size_t run_count,
                                       const struct walrus_result *results, size_t result_count,
                                       struct walrus_error *error);
enum walrus_code service_cursor_reject_with_detail(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                                   const uint32_t *delay_ms,
                                                   const struct walrus_queue_settings *settings, const char *detail,
                                                   uint64_t *dead_letters, struct walrus_error *error);

/* A letter that has to stay makes the call fail only if it has moved no other before. */
enum walrus_code service_cursor_redrive(struct service_cursor *cursor, uint64_t sequence, uint64_t count,
                                        const char *target, uint64_t *moved, struct walrus_error *error);

/*
 * The same for scattered letters. `choice` has a character for each entry from `sequence` on; see mutation.h.
 */
enum walrus_code service_cursor_redrive_chosen(struct service_cursor *cursor, uint64_t sequence, const char *choice,
                                               const char *target, uint64_t *moved, struct walrus_error *error);

typedef int service_report_visitor(const struct service_cursor_report *report, void *context);

struct service_topic_report {
    struct walrus_topic_info info;
    struct walrus_space space;
    struct walrus_unique_info unique;
    /* The rest is 0 from a daemon before 0.2.6, and through the files of a mount. */
    uint64_t waiting_letters;
    uint32_t refusal_errno;    /* see refusals.h */
    bool ids_have_expired;     /* all of them, although unique.ids counts them until the next append */
    bool awaits_worker;        /* it is a queue with ready jobs, and no group has a cursor on it */
    bool is_rotation;          /* set only with awaits_worker */
    bool ends_with_single_run; /* it is the record of a copy (copy.h), and no further entry is due */
};

struct service_report_reader {
    void (*topic)(const char *name, const struct service_topic_report *report, void *context);
    service_cursor_visitor *cursor;
    void *context;
    service_report_visitor *report; /* if not NULL, called instead of `cursor` */
};

/*
 * For each name in turn, calls reader->topic() and then reader->cursor() for each cursor of that topic. Skips names
 * that are not topics. A remote service sends one request for all names.
 */
enum walrus_code service_topic_reports(struct service *service, char *const *names, size_t count,
                                       const struct service_report_reader *reader, struct walrus_error *error);

/*
 * Calls `visit` for each cursor of `group` (NULL: of every group) on every topic, in no order. Takes time linear in the
 * number of topics and cursors, and one request on a remote service. A non-zero return ends the walk.
 */
enum walrus_code service_cursor_reports(struct service *service, const char *group, service_report_visitor *visit,
                                        void *context, struct walrus_error *error);

/* As service_cursor_reports(), for all cursors of one topic. */
enum walrus_code service_topic_cursor_reports(struct service_topic *topic, service_report_visitor *visit, void *context,
                                              struct walrus_error *error);

/*
 * The report on one cursor (`group` NULL: "default"), in a time that does not depend on the number of groups. Its
 * pointers are the topic's name and `group`. WALRUS_E_NOT_FOUND if there is no such cursor.
 */
enum walrus_code service_cursor_find(struct service_topic *topic, const char *group,
                                     struct service_cursor_report *report, struct walrus_error *error);

/* ---- reads with a mode ------------------------------------------------------------------------------------------- */

/* service_X_with() is service_X() in the given mode. Add such a form when a caller needs one. */
enum walrus_code service_log_info_with(struct service *service, struct walrus_log_info *info, enum read_mode mode,
                                       struct walrus_error *error);
enum walrus_code service_space_info_with(struct service *service, struct service_space *space, enum read_mode mode,
                                         struct walrus_error *error);
enum walrus_code service_lookup_with(struct service *service, const char *name, struct walrus_node *node,
                                     enum read_mode mode, struct walrus_error *error);
enum walrus_code service_list_with(struct service *service, const char *name_space, service_node_visitor *visit,
                                   void *context, enum read_mode mode, struct walrus_error *error);
enum walrus_code service_list_topics_with(struct service *service, service_node_visitor *visit, void *context,
                                          enum read_mode mode, struct walrus_error *error);
enum walrus_code service_deleted_list_with(struct service *service, service_deleted_visitor *visit, void *context,
                                           enum read_mode mode, struct walrus_error *error);
enum walrus_code service_topic_open_with(struct service *service, const char *name, unsigned flags,
                                         const struct walrus_topic_settings *settings, struct service_topic **topic,
                                         enum read_mode mode, struct walrus_error *error);
enum walrus_code service_topic_info_with(struct service_topic *topic, struct walrus_topic_info *info,
                                         enum read_mode mode, struct walrus_error *error);
enum walrus_code service_topic_get_extras_with(struct service_topic *topic, struct walrus_topic_extras *extras,
                                               enum read_mode mode, struct walrus_error *error);
enum walrus_code service_seek_sequence_with(struct service_topic *topic, uint64_t sequence,
                                            struct walrus_position *position, enum read_mode mode,
                                            struct walrus_error *error);
enum walrus_code service_read_entries_with(struct service_topic *topic, struct walrus_position *position,
                                           const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                           enum read_mode mode, struct walrus_error *error);
enum walrus_code service_read_stream_with(struct service_topic *topic, struct walrus_position *position,
                                          uint64_t offset, void *buffer, size_t size, size_t *got, enum read_mode mode,
                                          struct walrus_error *error);
enum walrus_code service_stream_after_with(struct service_topic *topic, uint64_t offset, uint64_t bytes,
                                           uint64_t *after, enum read_mode mode, struct walrus_error *error);
enum walrus_code service_stream_gone_with(struct service_topic *topic, uint64_t from, uint64_t to, uint64_t *bytes,
                                          enum read_mode mode, struct walrus_error *error);
enum walrus_code service_group_find_with(struct service *service, const char *group, struct walrus_group_info *info,
                                         enum read_mode mode, struct walrus_error *error);
enum walrus_code service_group_list_with(struct service *service, service_group_visitor *visit, void *context,
                                         enum read_mode mode, struct walrus_error *error);
enum walrus_code service_group_get_queue_with(struct service *service, const char *group,
                                              struct walrus_queue_settings *settings, enum read_mode mode,
                                              struct walrus_error *error);
enum walrus_code service_cursor_deliveries_with(struct service_cursor *cursor, uint64_t sequence, uint32_t *deliveries,
                                                enum read_mode mode, struct walrus_error *error);
enum walrus_code service_topic_reports_with(struct service *service, char *const *names, size_t count,
                                            const struct service_report_reader *reader, enum read_mode mode,
                                            struct walrus_error *error);

/* ---- named requests ---------------------------------------------------------------------------------------------- */

/* Bytes from malloc(), which the receiver frees. */
struct service_reply {
    void *data;
    size_t length;
    void *held; /* for handlers only: see service_offer.release */
};

/*
 * Answers a named request, on the thread of whoever asked; it may wait. `argument` is followed by no NUL. `reply`
 * starts empty and is used only on success. `error` is never NULL.
 */
typedef enum walrus_code service_handler(const struct walrus_slice *argument, struct service_reply *reply,
                                         void *context, struct walrus_error *error);

struct service_offer {
    const char *name; /* for example "cluster.status"; must outlive the service */
    bool changes;     /* a log that is served read-only refuses it */
    service_handler *handle;
    void *context;
    /*
     * If set, reply->held keeps its value from one request of a caller to the next, and offers with the same `release`
     * share it. When the caller's connection or service ends, release() gets the value unless it is NULL.
     */
    void (*release)(void *held);
};

/*
 * Lets the process that holds the log answer a further request, such as a backup or a restart. The offer is copied, and
 * stands until the service is closed. WALRUS_E_EXISTS if the name is taken.
 */
enum walrus_code service_offer(struct service *service, const struct service_offer *offer, struct walrus_error *error);

/*
 * Sends a named request to the process that holds the log. `argument` may be NULL. On success reply->data is followed
 * by a NUL that `length` does not count. WALRUS_E_VERSION (ENOSYS) if nobody offers the request.
 */
enum walrus_code service_request(struct service *service, const char *name, const struct walrus_slice *argument,
                                 struct service_reply *reply, struct walrus_error *error);

#endif
