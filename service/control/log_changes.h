/*
 * log_changes.h - tells a client of the control socket which topics have grown, on one connection for the whole log.
 *
 * The news is a set of bits. Topics share a bit if their ids do, so an append costs no memory and takes no lock.
 */
#ifndef WALRUS_SERVICE_LOG_CHANGES_H
#define WALRUS_SERVICE_LOG_CHANGES_H

#include <pthread.h>
#include <stdatomic.h>

#include "service/core/service.h"

#define LOG_CHANGE_WORDS 128U
#define LOG_CHANGE_OF_NAMES 0U /* the bit for any name, owner or mode */

/* All bits are set if anything may have changed. */
struct log_changes {
    _Atomic uint64_t words[LOG_CHANGE_WORDS];
};

static inline unsigned log_change_of_topic(uint64_t topic_id)
{
    return 1 + (unsigned)(topic_id % (LOG_CHANGE_WORDS * 64 - 1));
}

static inline bool log_changes_have(const struct log_changes *changes, unsigned bit)
{
    return (changes->words[bit / 64] >> bit % 64 & 1) != 0;
}

/* ---- in the daemon ---- */

struct log_watcher {
    int wake_fd; /* an eventfd, which is written when a bit is set */
    struct log_changes changes;
    struct log_watcher *next;
};

/* They share one listener, because a service has few. Zero it. */
struct log_watchers {
    pthread_mutex_t mutex; /* for changing the list, which happens only while the listener is off */
    struct log_watcher *first;
};

/* Sets all bits of the watcher. Remove it also after a failure. */
enum walrus_code log_watchers_add(struct log_watchers *watchers, struct service *service, struct log_watcher *watcher,
                                  struct walrus_error *error);
void log_watchers_remove(struct log_watchers *watchers, struct service *service, struct log_watcher *watcher);

#endif
