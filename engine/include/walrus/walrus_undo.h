/*
 * walrus_undo.h - recovering from an accidental read or unlink.
 *
 * With undo on, a log keeps two things while it has room: entries that were consumed under the default retention, and
 * topics that were removed with walrus_topic_unlink(). An explicit retention (also "consumed"), walrus_topic_trim() and
 * walrus_topic_delete() keep nothing. Undo is off until walrus_undo_configure() turns it on.
 *
 * Consumed entries go only while they take more than the byte limit and less than 15 % of the disk is free. Unlinked
 * topics go in the same way, and also when their time is over. Both go before an append or the creation of a name would
 * fail for lack of space or quota, and an append with WALRUS_NONBLOCK then returns WALRUS_E_WOULD_BLOCK. The oldest
 * goes first. While a group has never been used, the retention "consumed" keeps entries as the default does.
 *
 * A restorable topic stays in memory. The log keeps at most 16,384 of them, or one for each 64 KiB of the byte limit if
 * that is more, and purges the oldest first.
 */
#ifndef WALRUS_UNDO_H
#define WALRUS_UNDO_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

/* What a mount or a command stores in a log that has no undo settings yet. */
#define WALRUS_UNDO_TIME_MS_DEFAULT ((uint64_t)24 * 60 * 60 * 1000)
#define WALRUS_UNDO_BYTES_DEFAULT ((uint64_t)1 << 30)

/* Undo is off if either value is 0. */
struct walrus_undo_settings {
    uint64_t time_ms; /* how long an unlinked topic stays */
    uint64_t bytes;   /* the disk space that each of the two kinds may take on a low disk */
};

/* Stores the settings in the log. Durable on return. Writes nothing if they are already stored. */
enum walrus_code walrus_undo_configure(struct walrus_log *log, const struct walrus_undo_settings *settings,
                                       struct walrus_error *error);

struct walrus_undo_info {
    struct walrus_undo_settings settings; /* zeros unless `configured` */
    bool configured;                      /* the log has stored settings, which may say "off" */
    bool default_retention;               /* no retention was set for the log, so undo covers consumed entries */
    uint64_t consumed_bytes;              /* disk space of consumed entries that only undo keeps */
    uint64_t deleted_bytes;               /* disk space of restorable topics, at least 4 KiB each */
    uint64_t deleted_topics;
};

/* Returns the settings and current statistics. Cheap, and waits for no I/O. */
enum walrus_code walrus_undo_info(struct walrus_log *log, struct walrus_undo_info *info, struct walrus_error *error);

/*
 * Removes a topic like walrus_topic_delete(), but keeps it restorable with its entries, settings and cursors. Durable
 * on return. The deletion is final if undo is off, if the disk is full, or if the disk is low and the topic alone
 * exceeds the byte limit. `restorable` (may be NULL) tells which happened.
 */
enum walrus_code walrus_topic_unlink(struct walrus_log *log, const char *name, bool *restorable,
                                     struct walrus_error *error);

struct walrus_deleted_topic {
    const char *name; /* the whole name; valid during the call that hands it out */
    uint64_t id;
    struct walrus_attributes attributes;
    uint64_t deleted_ns;
    uint64_t expires_ns; /* UINT64_MAX: kept until it is purged, because catalog records were lost */
    uint64_t first_sequence;
    uint64_t next_sequence;
    uint64_t stream_bytes; /* of the retained entries and their delimiters */
    uint64_t block_bytes;  /* disk space */
    /* The rest tells the partitions of one deleted topic from those of an earlier topic with the same name. */
    uint64_t named_ns;     /* when it was created or renamed; a restore under the same name does not count */
    uint64_t namespace_ns; /* when a partition's namespace was created; 0 for other topics, or if it was not recorded */
    uint32_t partitions;   /* how many that namespace had, or likewise 0 */
};

/* Calls visit for each restorable topic, oldest first, on a snapshot. A non-zero return ends the walk. */
enum walrus_code walrus_deleted_list(struct walrus_log *log,
                                     int (*visit)(const struct walrus_deleted_topic *topic, void *context),
                                     void *context, struct walrus_error *error);

/*
 * Restores an unlinked topic, under `new_name` if that is not NULL. Durable on return. If `id` is not 0 it selects the
 * topic, and `name` may be NULL. Otherwise the call takes the most recently unlinked topic called `name`, preferring
 * one that has had entries. WALRUS_E_NOT_FOUND if there is none, WALRUS_E_EXISTS if the name is taken.
 *
 * Missing namespaces are created, with the owner of the topic's former namespace and no more permissions than it had.
 * The topic keeps its id. Handles that stayed open work again, and walrus_topic_name() returns the new name.
 */
enum walrus_code walrus_topic_restore(struct walrus_log *log, const char *name, uint64_t id, const char *new_name,
                                      struct walrus_error *error);

/*
 * Deletes restorable topics for good: those that match `name` (NULL: any) and `id` (0: any). Durable on return.
 * `purged` (may be NULL) receives their number. WALRUS_E_NOT_FOUND if a name or id was given and nothing matches.
 */
enum walrus_code walrus_topic_purge(struct walrus_log *log, const char *name, uint64_t id, uint64_t *purged,
                                    struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
