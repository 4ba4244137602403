/*
 * walrus_broker.h - what a server for Kafka clients keeps in a log: producers, committed offsets, reserved groups, and
 * the brokers of a cluster.
 *
 * All of it is part of a point, so backups and replicas have it. Times are those of the stamp (walrus_replica.h).
 */
#ifndef WALRUS_BROKER_H
#define WALRUS_BROKER_H

#include <walrus/walrus.h>
#include <walrus/walrus_daemon.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/* ---- partitions -------------------------------------------------------------------------------------------------- */

/*
 * Renames the topic NAME to NAME/0, in a new namespace NAME with that number of partitions. It creates no other topic.
 * The change is atomic, and durable on return. The topic keeps its id, entries, settings, cursors and producers, and
 * its handles stay valid. The namespace gets the topic's owner and creation time, and admits those whom the topic's
 * mode admits. WALRUS_E_NOT_TOPIC for a namespace, and WALRUS_E_INVALID for a partition or for a group's dead-letter
 * topic.
 *
 * The topic remembers the time of the split, and lookups show it as a `changed_ns` after `created_ns`. If the topic
 * had such a time already, as after a rename, the namespace gets that one as its creation time.
 */
enum walrus_code walrus_topic_split(struct walrus_log *log, const char *name, uint32_t partitions,
                                    struct walrus_error *error);

/* The topic does not remember the split. This is for a replica that replays a level before 4. */
#define WALRUS_SPLIT_UNDATED 1U

/* As walrus_topic_split(). `flags` is WALRUS_SPLIT_UNDATED or 0. */
enum walrus_code walrus_topic_split_with(struct walrus_log *log, const char *name, uint32_t partitions, unsigned flags,
                                         struct walrus_error *error);

/* ---- producers --------------------------------------------------------------------------------------------------- */

/* Whether the topic remembers this producer. If not, walrus_append_once() accepts any number from it. */
bool walrus_producer_is_known(const struct walrus_topic *topic, uint64_t producer_id);

/* Where an append is about to put its entries in one topic. */
struct walrus_append_place {
    uint64_t topic_id;
    uint64_t sequence; /* of the first of them */
    uint64_t time_ns;  /* of all of them; later than that of every entry before them */
    bool is_last;      /* of the append's topics */
};

struct walrus_announcer {
    /* No other writer can append to the topics meanwhile. It must not call the library. A failure ends the append. */
    enum walrus_code (*announce)(const struct walrus_append_place *place, void *context, struct walrus_error *error);
    void *context;
};

/*
 * Makes the calling thread's following appends announce their place in each topic before they write, and returns the
 * previous announcer. NULL ends it. An append that first has to make room announces its places again.
 *
 * A server that notes the place can tell after a crash whether the append was stored: the entry with that sequence then
 * has that time. Unlike walrus_append_once(), this stores nothing in the log, and works for several topics at once.
 */
const struct walrus_announcer *walrus_announcer_use(const struct walrus_announcer *announcer);

/* The log's random id, which its backups and replicas share. */
uint64_t walrus_log_id(const struct walrus_log *log);

/* The longest text of walrus_boot_name(), in bytes. */
#define WALRUS_BOOT_NAME_MAX 36U

/*
 * Writes a text that changes whenever the machine starts, or "" if none is known. A server that finds the text it has
 * stored knows that no power cut has lost its unsynced notes. The boot id of a container is never used. A container
 * that hides the kernel's boot id gets another text than its host, and none before Linux 5.13.
 */
void walrus_boot_name(char name[WALRUS_BOOT_NAME_MAX + 1]);

/* ---- committed offsets ------------------------------------------------------------------------------------------- */

/* The limit of a commit's text, in bytes. */
#define WALRUS_COMMIT_TEXT_MAX 4096U

struct walrus_commit {
    struct walrus_topic *topic;
    int64_t offset;           /* the group's next entry; the cursor gets the nearest retained sequence */
    struct walrus_slice text; /* without NUL bytes */
};

/*
 * Sets the group's cursors as walrus_cursor_set() does, with one sync; durable on return. A text, or an offset outside
 * the topic, costs a second sync. A crash may keep some cursors of an unfinished call. If a topic is named twice, the
 * last commit counts. `*keeps_more` (may be NULL) says whether a cursor was created or moved back.
 *
 * On a full disk the cursors still move durably. A text, or an offset outside the topic, then stays in memory. The log
 * stores it within seconds once there is space. Until then, the next open may find an earlier text or none. A
 * commit that would replace a stored offset outside the topic, at the same position, is left out. The other cursors
 * move, and the call fails with WALRUS_E_NO_SPACE.
 *
 * A missing group is created as a temporary one, which holds back only the topics on which it has a cursor.
 * WALRUS_E_BUSY while the group has open handles, and opening one fails likewise during the call. WALRUS_E_DELETED if a
 * topic is deleted. `epoch` is checked as by walrus_coordinator_fence().
 */
enum walrus_code walrus_offsets_commit(struct walrus_log *log, const char *group, uint64_t epoch,
                                       const struct walrus_commit *commits, size_t count, bool *keeps_more,
                                       struct walrus_error *error);

/*
 * A negative offset means "no position", as in Kafka. It is stored, but a cursor that exists keeps its position and its
 * finished jobs. Without this flag, the cursor goes to the first entry.
 */
#define WALRUS_COMMIT_NEGATIVE_STAYS 1U

/* As walrus_offsets_commit(). `flags` is WALRUS_COMMIT_NEGATIVE_STAYS or 0. */
enum walrus_code walrus_offsets_commit_with(struct walrus_log *log, const char *group, uint64_t epoch,
                                            const struct walrus_commit *commits, size_t count, unsigned flags,
                                            bool *keeps_more, struct walrus_error *error);

/* A committed offset, and its text with a final NUL. */
struct walrus_offset {
    int64_t offset;
    char text[WALRUS_COMMIT_TEXT_MAX + 1];
};

/*
 * Gets what was committed, if the cursor has not moved since. Otherwise it gets the group's first unfinished entry and
 * an empty text. WALRUS_E_NOT_FOUND if there is no such group or cursor.
 */
enum walrus_code walrus_offset_find(struct walrus_topic *topic, const char *group, struct walrus_offset *offset,
                                    struct walrus_error *error);

/*
 * As walrus_offset_find(), for a reader that continues from one offset. If retention has overtaken the cursor and no
 * consumer was told, it gets what it would have got before, so the reader can see the loss. `*repeats` is the number of
 * later entries that the group has finished out of order.
 */
enum walrus_code walrus_offset_resume(struct walrus_topic *topic, const char *group, struct walrus_offset *offset,
                                      uint64_t *repeats, struct walrus_error *error);

/*
 * Reserves a group, which need not exist, for `lease_ms` from now; 0 ends the reservation. Meanwhile
 * walrus_cursor_open() and walrus_group_delete() fail for it with WALRUS_E_BUSY. So does a lease while the group has
 * open handles. Only a replica keeps a reservation when it is opened again. `epoch` is checked as below.
 */
enum walrus_code walrus_group_reserve(struct walrus_log *log, const char *group, uint64_t epoch, uint32_t lease_ms,
                                      struct walrus_error *error);

/*
 * Deletes the temporary groups that have had no commit, reservation or open handle for `idle_ms`, and calls `deleted`
 * (may be NULL) for each. A use is noted at most once an hour. The call also frees the offsets of deleted groups and
 * topics.
 */
enum walrus_code walrus_groups_expire(struct walrus_log *log, uint32_t idle_ms,
                                      void (*deleted)(const char *group, void *context), void *context,
                                      struct walrus_error *error);

/* ---- brokers ----------------------------------------------------------------------------------------------------- */

/* Remembers the highest `epoch` durably. WALRUS_E_EXISTS for a lower one, except 0, which always passes. */
enum walrus_code walrus_coordinator_fence(struct walrus_log *log, uint64_t epoch, struct walrus_error *error);

/* The limit of a broker's address, in bytes. */
#define WALRUS_BROKER_ADDRESS_MAX 300U

/*
 * Says that `node` (not 0) serves at `address` for `lease_ms` from now; 0 withdraws it. If no coordinator has a running
 * lease, the node becomes the coordinator. Its epoch is higher than all that the log has seen, and at least the time in
 * milliseconds. `*epoch` (may be NULL) is the node's epoch if it is the coordinator, and otherwise 0.
 */
enum walrus_code walrus_broker_announce(struct walrus_log *log, uint64_t node, const char *address, uint32_t lease_ms,
                                        uint64_t *epoch, struct walrus_error *error);

/* Calls visit for each broker with a running lease. visit may call the library, and a non-zero return ends the walk. */
enum walrus_code walrus_broker_list(struct walrus_log *log,
                                    int (*visit)(uint64_t node, const char *address, uint64_t epoch, void *context),
                                    void *context, struct walrus_error *error);

/* The limit of what walrus_members_store() takes, in bytes. */
#define WALRUS_MEMBERS_BYTES_MAX (4U << 20)

/*
 * Replaces the bytes that a coordinator leaves for its successor; durable on return. Empty `bytes` remove them. After a
 * failure the log may have the old bytes, the new ones or none. `epoch` is checked as by walrus_coordinator_fence().
 * A backup lacks them, unless the log is a replica.
 */
enum walrus_code walrus_members_store(struct walrus_log *log, uint64_t epoch, struct walrus_slice bytes,
                                      struct walrus_error *error);

/* Copies those bytes. `*size` is 0 if there are none or a part is lost. WALRUS_E_TOO_LARGE if they exceed `room`. */
enum walrus_code walrus_members_load(struct walrus_log *log, void *bytes, size_t room, size_t *size,
                                     struct walrus_error *error);

/* The length of a revoked name, in bytes. */
#define WALRUS_REVOKED_NAME_MAX 255U

/*
 * Stores the name of a revoked credential for good; durable on return. The library only keeps the names, so that
 * backups have them. A name has 1 to WALRUS_REVOKED_NAME_MAX bytes, and is stored once. After a failed write the log
 * lists the name, but a crash may lose it.
 */
enum walrus_code walrus_revocation_add(struct walrus_log *log, const char *name, struct walrus_error *error);

/* Calls visit for each of those names, in no order. visit may call the library, and a non-zero return ends the walk. */
enum walrus_code walrus_revocation_list(struct walrus_log *log, int (*visit)(const char *name, void *context),
                                        void *context, struct walrus_error *error);

/* A checksum of all state of this header, which is equal on replicas that have made the same changes. 0 without any. */
enum walrus_code walrus_broker_digest(struct walrus_log *log, uint64_t *digest, struct walrus_error *error);

#pragma GCC visibility pop

#endif
