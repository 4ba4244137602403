/*
 * name_reader.h - follows a name from one topic to the next, as a log is rotated. Not thread-safe.
 *
 * The log says which topics a reader of a name must read (walrus_name_holders()), and the reader keeps a holder for
 * each, oldest first. A former holder can still get entries, because its writers may not have reopened the name yet.
 *
 * A command calls name_reader_update() once, and name_reader_poll() before each turn. It attaches its own state to each
 * new holder, opens it with name_holder_open(), and reads the oldest one that has entries. To keep the order:
 *
 * - With a group, call name_holder_must_wait() after each take, and give the entries back if it is true.
 * - By position, read each holder only up to the `next_sequence` of the last update.
 */
#ifndef WALRUS_TOOLS_NAME_READER_H
#define WALRUS_TOOLS_NAME_READER_H

#include "tools/cli/topic_set.h"

#define NAME_POLL_NS UINT64_C(100000000) /* between two polls, at least */

/* A topic that has or had the name. It outlives the handles. */
struct name_holder {
    struct name_holder *next;
    struct name_reader *reader;
    struct walrus_name_holder row; /* as the log last listed it */
    void *own;                     /* the command's; while it is NULL, an update frees a holder that is not listed */
    bool is_listed;                /* otherwise the group has finished it, or it was deleted for good */
    bool is_former;                /* it has lost the name by a rename, or another topic has the name */
    bool is_tracked;               /* the log has listed it as a former holder, and does so again if it gets entries */
    bool is_gone;                  /* it cannot be read; a command can set this to pass it over */
    char path[WALRUS_NAME_MAX + 1];
};

/* Set the first part, and zero the rest. */
struct name_reader {
    const struct cli *cli; /* NULL: the user is not told of rotations */
    const char *name;
    const char *group; /* NULL: reading begins with the topic that has the name */

    struct name_holder *holders; /* those that are not listed come first */
    uint64_t since_ns;           /* on the log's clock; topics that leave the name later count. 0: not begun */
    uint64_t polls_ns;           /* on the monotonic clock */
};

/* Asks the log. WALRUS_E_NOT_FOUND if it lists no holder. Other failures change nothing. */
enum walrus_code name_reader_update(struct name_reader *reader, struct service *log, struct walrus_error *error);

/* The same, but only now and then, and a failure only delays it. */
void name_reader_poll(struct name_reader *reader, struct service *log);

/* The holder that had the name at the last update, or NULL. */
struct name_holder *name_reader_current(const struct name_reader *reader);

/* Frees the holders. The next update begins anew. */
void name_reader_free(struct name_reader *reader);

/* Opens the topic under its present name. If it cannot be read, sets `is_gone` and leaves the set closed. May update.
 */
enum walrus_code name_holder_open(struct name_holder *holder, struct topic_set *set, struct service *log,
                                  struct walrus_error *error);

/* For a holder whose topic is deleted: true if that has ended the name, and false after a rotation. May update. */
bool name_holder_ends_name(struct name_holder *holder, struct service *log);

/* True if the group had to go on with an earlier holder at the last update. */
bool name_holder_is_behind(const struct name_holder *holder);

/* The same after an update, which is left out for a name that has never been rotated. */
bool name_holder_must_wait(struct name_holder *holder, struct service *log);

#endif
