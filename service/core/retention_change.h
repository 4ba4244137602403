/*
 * retention_change.h - what a new retention frees at once, as a sentence for the user who sets it.
 *
 * The measuring calls only read, through any back end, and must come before the change. They never stand in its way:
 * a topic that cannot be measured is left out.
 */
#ifndef WALRUS_SERVICE_RETENTION_CHANGE_H
#define WALRUS_SERVICE_RETENTION_CHANGE_H

#include "service/core/service.h"

#define RETENTION_CHANGE_TEXT_BYTES 256U

/* Zero-initialize it. Each call adds to the counts. */
struct retention_change {
    struct own_retention rule; /* the one that will be in force */
    uint64_t topic_count;
    uint64_t entry_count;
    uint64_t stream_bytes;
    bool is_upper_bound; /* only whole blocks go, or something else may hold entries back */
    uint64_t held_count; /* all entries of the topics that were measured */
};

void retention_change_of_topic(struct retention_change *change, struct service *log, struct service_topic *topic,
                               const struct own_retention *wanted);

/* The same for a change of the rows `which`, of which a retention and queue=yes can free entries. */
void retention_change_of_rules(struct retention_change *change, struct service *log, struct service_topic *topic,
                               const struct topic_rules *rules, unsigned which);

/* Measures all topics that follow the log's retention. */
void retention_change_of_log(struct retention_change *change, struct service *log,
                             const struct walrus_retention *wanted);

/* Likewise those that follow a directory's. */
void retention_change_of_directory(struct retention_change *change, struct service *log, const char *directory,
                                   const struct own_retention *wanted);

/* Measures a topic that is about to be renamed, and may then follow another directory. */
void retention_change_of_rename(struct retention_change *change, struct service *log, const char *name,
                                const char *new_name);

/* The change that the options of a local log have made when it was opened. */
void retention_change_of_open(struct retention_change *change, struct service *log,
                              const struct walrus_retention *named);

/* Returns false if the change frees nothing. */
bool retention_change_text(const struct retention_change *change, char text[RETENTION_CHANGE_TEXT_BYTES]);

/* For a change that frees nothing yet. Returns false unless an age limit of less than a day soon frees all entries. */
bool retention_change_warning(const struct retention_change *change, char text[RETENTION_CHANGE_TEXT_BYTES]);

/* Writes retention_change_text() to the daemon's log. `topic` is NULL for the log's own retention. */
void retention_change_report(const struct retention_change *change, const char *topic);

/*
 * Has a daemon say which topics give way to a low disk, in which jobs hold an inherited limit back, and what its
 * budgets do. `log` must have an engine of its own.
 */
void retention_start_reports(struct service *log);

/* Also passes those messages, of all logs in this process, to `hear`, each with an errno. NULL ends that. */
void retention_listen(void (*hear)(void *context, int code, const char *text), void *context);

#endif
