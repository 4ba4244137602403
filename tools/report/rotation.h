/*
 * rotation.h - lets a command follow a name from one topic to the next, as a log is rotated. Not thread-safe.
 *
 * The command keeps a holder for each topic that has had the name. A reader goes on reading the former holders, because
 * their writers may not have reopened the name yet. Everything is asked with lookups and listings, so it works with
 * every back end and with older daemons.
 */
#ifndef WALRUS_TOOLS_ROTATION_H
#define WALRUS_TOOLS_ROTATION_H

#include "tools/cli/topic_set.h"

#define ROTATION_FORMER_MAX 32U /* for each name; beyond that, a reader closes the oldest that it has finished */

/* A topic that has or had the name. Set `cli` and `name`, and zero the rest. It outlives the handles. */
struct name_holder {
    const struct cli *cli;
    const char *name;
    uint64_t id; /* 0: not opened yet, or partitioned, and so never renamed */
    uint64_t created_ns;
    uint64_t since_ns; /* when it got the name, on the log's clock */
    bool is_former;    /* the next holder has been found */
    bool is_between;   /* it had lost the name already when it was found */
    bool is_nameless;  /* the last lookup has found no topic with the name */
    bool is_gone;      /* it can no longer be read */

    /* On the monotonic clock. */
    uint64_t seen_ns;   /* when it was last known to have the name */
    uint64_t checks_ns; /* when to look the name up again */
    uint64_t lists_ns;  /* when to list the topics again, while none has the name */
    uint64_t denied_ns; /* since when the next holder cannot be opened */
    uint64_t active_ns; /* when it last had entries, or became a former holder */
    uint64_t rests_ns;  /* until when a former holder is not read; 0: it is not finished */
};

/* Makes the topic that `set` has just opened by name the holder. */
enum walrus_code rotation_begin(struct name_holder *holder, struct topic_set *set, struct walrus_error *error);

/* Opens the holder under its present name, or at first the name. If it is gone, sets `is_gone` and opens nothing. */
enum walrus_code rotation_open(struct name_holder *holder, struct topic_set *set, struct service *log,
                               struct walrus_error *error);

/* True if another topic has the name. Unless `is_urgent`, it asks only now and then, and is false in between. */
bool rotation_is_replaced(struct name_holder *holder, struct service *log, bool is_urgent);

/* For a holder that was deleted: true if it can be restored, and had another name by then. */
bool rotation_was_renamed(const struct name_holder *holder, struct service *log);

/*
 * Finds the topic that had the name next, tells the user, and makes `holder` a former one. It asks only now and then,
 * and a failure only delays it. `next` may have lost the name too, so ask it at once.
 */
bool rotation_find_next(struct name_holder *holder, struct service *log, struct name_holder *next);

/* Call it after each look at a former holder. The longer it has been without entries, the longer it rests. */
void rotation_note_look(struct name_holder *holder, bool had_entries);
bool rotation_rests(const struct name_holder *holder);

/* For a holder that was deleted: tells the user if it had entries from `sequence` on. `topic` may be NULL. */
void rotation_report_unread(const struct name_holder *holder, struct service *log, struct service_topic *topic,
                            uint64_t sequence);

/* At a consumer's start: tells the user what the group has left in NAME.1, NAME.2 and so on, which it will not read. */
void rotation_report_left(const struct name_holder *holder, struct service *log, const char *group);

#endif
