/*
 * walrus_replica.h - making the same changes to several logs with the same results.
 *
 * A change normally depends on the clock, the process's user and the local block layout. A stamp replaces the first
 * two. A log opened as a replica makes no decision that depends on the third. One node computes those decisions with
 * the calls below and sends them to every replica as ordinary changes.
 */
#ifndef WALRUS_REPLICA_H
#define WALRUS_REPLICA_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The inputs of a change that would otherwise come from the process. */
struct walrus_stamp {
    uint64_t time_ns;  /* 0: the clock. An entry never gets an earlier time than its topic or the entry before it */
    uint64_t first_id; /* new topics, namespaces and groups get the next unused ids, but none below this one */
    uint32_t uid;      /* owner of what is created without attributes */
    uint32_t gid;
};

/*
 * Applies `stamp` to the calling thread's following calls, on any log, and returns the previous stamp. NULL ends it.
 * The stamp is not copied and must stay valid meanwhile. A creation that is refused uses up no id.
 */
const struct walrus_stamp *walrus_stamp_use(const struct walrus_stamp *stamp);

/*
 * Opens a log like walrus_open(), as a replica. The log then removes no entry or topic by itself, whatever retention
 * and undo say, and does not enforce topics_max, topic_bytes_max or free_bytes_min. With undo on, walrus_topic_unlink()
 * always keeps the topic. WALRUS_E_NO_SPACE then means that this replica's disk is full. Appends wait for no
 * sync, whatever the policy and flags say: the replicated log provides durability, and walrus_sync() still syncs.
 *
 * The mode is not stored. If the log's directory has a file named "replica", walrus_open() opens it only for reading.
 */
enum walrus_code walrus_open_replica(const struct walrus_options *options, struct walrus_log **log,
                                     struct walrus_error *error);

/*
 * Starts to write appended entries to the disk, so that the next walrus_sync() has less to do. Makes nothing durable.
 * That sync reports any error.
 */
void walrus_write_back(struct walrus_log *log);

enum walrus_expiry_kind {
    WALRUS_EXPIRY_TRIM = 1, /* walrus_topic_trim() to `sequence` */
    WALRUS_EXPIRY_PURGE     /* walrus_topic_purge() of `topic_id` */
};

struct walrus_expiry {
    enum walrus_expiry_kind kind;
    const char *topic; /* valid during the call that hands it out */
    uint64_t topic_id;
    uint64_t sequence;
};

/*
 * Calls visit for everything that retention and undo would free at `now_ns`, at most once for each topic, and frees
 * nothing. That includes what undo keeps while the disk has less than 64 MiB above free_bytes_min. visit may call the
 * library, and a non-zero return ends the walk. Takes time in proportion to the number of topics.
 */
enum walrus_code walrus_expiry_list(struct walrus_log *log, uint64_t now_ns,
                                    int (*visit)(const struct walrus_expiry *expiry, void *context), void *context,
                                    struct walrus_error *error);

/*
 * Checks whether topic_bytes_max and free_bytes_min allow an append of `entry_count` entries with `bytes` of payload in
 * all. Returns WALRUS_OK or the WALRUS_E_NO_SPACE error of the append. Changes and reserves nothing.
 */
enum walrus_code walrus_quota_check_append(struct walrus_topic *topic, size_t entry_count, uint64_t bytes,
                                           struct walrus_error *error);

/* Checks likewise whether topics_max allows `name` and its missing namespaces. A name that exists passes. */
enum walrus_code walrus_quota_check_create(struct walrus_log *log, const char *name, struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
