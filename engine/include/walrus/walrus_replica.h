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
#include <walrus/walrus_daemon.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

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
 * Whether a change that has failed with `code` was refused by every replica alike. After any other failure, such as one
 * of the disk or the memory, this replica may differ from the others. False for WALRUS_OK.
 */
bool walrus_code_is_refusal(enum walrus_code code);

/*
 * Opens a log like walrus_open(), as a replica. The log then removes no entry or topic by itself, whatever retention
 * and undo say, and does not enforce topics_max, topic_bytes_max or free_bytes_min. With undo on, walrus_topic_unlink()
 * always keeps the topic. WALRUS_E_NO_SPACE then means that this replica's disk is full. Appends wait for no
 * sync, whatever the policy and flags say: the replicated log provides durability, and walrus_sync() still syncs.
 * If a rejection or a delay of jobs fails with WALRUS_E_NO_SPACE, the same call completes it later.
 *
 * A compressed replica packs in the background only after its first walrus_point_create(). So the caller can hold the
 * blocks of the point that it has restored before packing frees any of them. Until then, a topic without new entries
 * also keeps the trimmed blocks that the open has found.
 *
 * The mode is not stored. If the log's directory has a file named "replica", walrus_open() opens it only for reading.
 */
enum walrus_code walrus_open_replica(const struct walrus_options *options, struct walrus_log **log,
                                     struct walrus_error *error);

/*
 * Works like walrus_point_restore(). A replica then writes the discarded entries again, but on a nearly full disk
 * another program could take their space first. So there the call frees that space in small pieces, and after each one
 * offers `take` all that it has not taken yet. `take` returns how many of those bytes it has allocated. It may be NULL.
 */
enum walrus_code walrus_replica_restore(const char *directory, struct walrus_slice manifest,
                                        uint64_t (*take)(void *context, uint64_t bytes), void *context,
                                        struct walrus_error *error);

/*
 * Opens a replica for reading, as it would be after walrus_point_restore() with this manifest. No file changes, so the
 * entries after the point stay on the disk. `options->access` is ignored.
 */
enum walrus_code walrus_open_point(const struct walrus_options *options, struct walrus_slice manifest,
                                   struct walrus_log **log, struct walrus_error *error);

/*
 * Makes a replica follow the rules of a cluster level. All replicas must call this at the same change, and again after
 * each open.
 *
 * From level 2 on, a dead letter gets the walrus.* headers, and is refused if more users could read it than its source.
 *
 * From level 3 on, groups can be ordered, and the header WALRUS_NOT_BEFORE is checked and obeyed.
 *
 * From level 4 on, the calls of walrus_jobs.h work. A delayed job that was trimmed counts as missed at once, and jobs
 * that were never delivered come in batches under a limit on deliveries.
 *
 * From level 5 on, walrus_consumers_expire() moves overdue jobs, as on other logs, and WALRUS_BEFORE_LAST is allowed. A
 * topic that is restored under another name counts as renamed, which a redrive needs to know. An at-least-once cursor
 * is stored with each call, up to where that call began. An append whose stamp is behind the topic's newest time adds
 * up to 1 ms to that time, so that a restored log does not repeat the times of lost entries.
 *
 * From level 6 on, closing a supervising handle delays none of its jobs; see walrus_cursor_keep_keys().
 */
void walrus_replica_set_level(struct walrus_log *log, unsigned level);

/* The namespace in which dead letters wait for another log. */
#define WALRUS_TRANSIT_NAMESPACE "walrus-transit-5d1c7e40"

/*
 * Tells a replica that other logs share its names, so that it must not create a top-level one by itself. A dead letter
 * then goes to its target only if this log has that topic or its plain top-level namespace, and no earlier letter is
 * waiting. Otherwise it goes to a topic in WALRUS_TRANSIT_NAMESPACE, one for each source and target. The caller
 * forwards and trims those. All replicas must call this at the same change, and again after each open.
 */
void walrus_replica_forward_dead_letters(struct walrus_log *log);

/* A dead letter in transit. The slices point into the entry. */
struct walrus_letter {
    char target[WALRUS_NAME_MAX + 1];
    enum walrus_framing framing;  /* for a new target */
    struct walrus_slice metadata; /* to append with the payload */
    struct walrus_slice readers;  /* who could read the source at the move; for walrus_letter_admit() */
};

/* Decodes an entry of a topic in WALRUS_TRANSIT_NAMESPACE. False if it is no letter. */
bool walrus_letter_read(const struct walrus_entry *entry, struct walrus_letter *letter);

/*
 * Applies the rule that a dead letter has no more readers than its source. `path` has the attributes of the `depth`
 * existing namespaces above the target, without the root. With `is_new`, the call sets `*target` to the attributes of a
 * new topic. Otherwise it checks `*target`: WALRUS_E_INVALID (EACCES) if that topic admits more users.
 */
enum walrus_code walrus_letter_admit(const struct walrus_letter *letter, const struct walrus_attributes *path,
                                     size_t depth, bool is_new, struct walrus_attributes *target,
                                     struct walrus_error *error);

/*
 * Starts to write appended entries to the disk, so that the next walrus_sync() has less to do. Makes nothing durable.
 * That sync reports any error.
 */
void walrus_write_back(struct walrus_log *log);

enum walrus_expiry_kind {
    WALRUS_EXPIRY_TRIM = 1, /* walrus_topic_expire() to `sequence` */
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
 * nothing. Appends need what undo keeps while the disk has less than 64 MiB above free_bytes_min. visit may call the
 * library, and a non-zero return ends the walk. Takes time in proportion to the number of topics. Entries whose time is
 * after `now_ns` grow older by the monotonic clock, from the call that first finds them.
 */
enum walrus_code walrus_expiry_list(struct walrus_log *log, uint64_t now_ns,
                                    int (*visit)(const struct walrus_expiry *expiry, void *context), void *context,
                                    struct walrus_error *error);

#define WALRUS_LOW_ROOM_BYTES ((uint64_t)256 << 20) /* see walrus_replica_set_room() */

/*
 * Tells walrus_expiry_list() about the disks of the cluster. `room_bytes` is what appends may still take, and below
 * 64 MiB they need what undo keeps. `least_room_bytes` is the room of the fullest node. Below WALRUS_LOW_ROOM_BYTES,
 * the disk counts as low.
 */
void walrus_replica_set_room(struct walrus_log *log, uint64_t room_bytes, uint64_t least_room_bytes);

/* As walrus_topic_trim(), on behalf of retention: the entries linger as those that retention frees. */
enum walrus_code walrus_topic_expire(struct walrus_topic *topic, uint64_t sequence, struct walrus_error *error);

/*
 * Checks whether topic_bytes_max and free_bytes_min allow an append of `entry_count` entries with `bytes` of payload in
 * all. Returns WALRUS_OK or the WALRUS_E_NO_SPACE error of the append. Changes and reserves nothing.
 */
enum walrus_code walrus_quota_check_append(struct walrus_topic *topic, size_t entry_count, uint64_t bytes,
                                           struct walrus_error *error);

/* Checks likewise whether topics_max allows `name` and its missing namespaces. A name that exists passes. */
enum walrus_code walrus_quota_check_create(struct walrus_log *log, const char *name, struct walrus_error *error);

/*
 * For a log that is no replica. Returns the error that the append of one entry of `bytes` would meet now: the topic is
 * deleted or refuses appends, or there is no room. Like that append it may free space, but it reserves none. `flags` is
 * 0 or WALRUS_NONBLOCK.
 */
enum walrus_code walrus_append_check(struct walrus_topic *topic, uint64_t bytes, unsigned flags,
                                     struct walrus_error *error);

/*
 * Gives the replica its cluster's time. Undo then counts from the latest such time instead of this machine's clock.
 * Call it after the open, and again every second or so.
 */
void walrus_replica_set_time(struct walrus_log *log, uint64_t now_ns);

/* Tells the replica that the stamps go back by `step_ns`, so that leases and job timeouts keep their length. */
enum walrus_code walrus_replica_step_back(struct walrus_log *log, uint64_t step_ns, struct walrus_error *error);

/* How long the holder of a job has for its answer after an outage, at most. */
#define WALRUS_OUTAGE_GRACE_MS 10000U

/*
 * Tells a replica that answers may have been held up between two stamps. A job whose timeout had not passed at
 * `from_ns` gets that time back, but no more than takes it to WALRUS_OUTAGE_GRACE_MS after `to_ns`. Delays and plain
 * leases stay as they are. All replicas must call this before the same change, whose stamp is `to_ns`.
 */
enum walrus_code walrus_replica_note_outage(struct walrus_log *log, uint64_t from_ns, uint64_t to_ns,
                                            struct walrus_error *error);

struct walrus_merge {
    struct walrus_slice state; /* the manifest whose names, cursors and entries the result has */
    /*
     * The destination, and a point of any replica that has the entries which the destination lacks. That manifest may
     * be `state`, or empty. source.checksum is not used. The progress counts only the missing entries.
     */
    struct walrus_copy copy;
    bool keeps_nothing; /* copy all entries, because those of the destination may be valid but wrong */
    /* Whether to verify every entry that is kept in this segment file. NULL: in none. It gets copy.context. */
    bool (*distrusts)(void *context, uint64_t segment);
    /*
     * The new entries fit only in the place of blocks that are not kept. Returns whether these may be freed now, which
     * destroys the destination's present state. NULL: never. It gets copy.context.
     */
    bool (*gives_up)(void *context);
};

/*
 * Builds a point in the directory of a replica, durably, whatever blocks the two replicas have. It keeps the sound
 * blocks of the destination, and copies and verifies only the other entries. The log there may stay open, but must not
 * change meanwhile. If it is compressed, also hold a point of it until walrus_point_preserve(), because packing frees
 * blocks. Pass `*manifest`, which comes from malloc(), to walrus_point_restore().
 *
 * New blocks are written as packs if compression is on, or if the source has their entries in packs.
 *
 * WALRUS_E_RANGE if the source lacks an entry, and WALRUS_E_DAMAGED if one is damaged there.
 */
enum walrus_code walrus_point_merge(const struct walrus_merge *merge, void **manifest, size_t *size,
                                    struct walrus_error *error);

/*
 * Compares a log that was just opened with the point that was restored. A point has no torn tail, so a topic that ends
 * elsewhere is WALRUS_E_DAMAGED. So is damage to the catalog or the cursors.
 */
enum walrus_code walrus_point_check(struct walrus_log *log, struct walrus_slice manifest, struct walrus_error *error);

/*
 * The free space of the disk that holds `directory_fd`, for admitting appends. Unlike statvfs(2), it counts the newest
 * allocations on btrfs too. Returns false if the file system does not tell.
 */
bool walrus_replica_free_bytes(int directory_fd, uint64_t *bytes);

/* The position of a scrub. Zero it to begin. It stays valid when the log is opened again. */
struct walrus_scrub {
    uint64_t topic_id;
    uint64_t sequence;
    uint64_t done_bytes; /* comparable to walrus_log_info.block_bytes */
    bool complete;
};

/*
 * Verifies about `bytes` of a replica on the disk, while the log is in use. WALRUS_E_DAMAGED for a finding, with its
 * segment file in `error` if it has one. The next step goes on after the finding.
 */
enum walrus_code walrus_scrub_step(struct walrus_log *log, struct walrus_scrub *scrub, uint64_t bytes,
                                   struct walrus_error *error);

#pragma GCC visibility pop

#endif
