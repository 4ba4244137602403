/*
 * notifier.h - tells the kernel of changes that it did not make itself.
 *
 * The kernel raises inotify events only for writes through the watched node. Appends also arrive through other nodes of
 * the topic, .batch, the control socket and other members of a cluster. So shortly after an append, a thread has the
 * event raised (notify_process.h) on each node of the topic that may be watched.
 *
 * The kernel also caches the attributes of namespaces. They are withdrawn when a change arrives from elsewhere.
 */
#ifndef WALRUSFS_NOTIFIER_H
#define WALRUSFS_NOTIFIER_H

#include <stdbool.h>
#include <stdint.h>

struct fs;
struct node_ids;
struct notifier;

/* Raises further events before each round, as tail_events_raise() does. */
typedef int notifier_hook(struct fs *fs, const struct node_ids *changed, int stop_fd, bool *must_repeat);

/* Listens to fs->log. Returns 0, or an errno with no thread running. notifier_free() follows in both cases. */
int notifier_start(struct fs *fs, notifier_hook *hook, struct notifier **made);

/* Ends the thread. Changes are still collected, so other threads may go on submitting. */
void notifier_stop(struct notifier *notifier);

/* After notifier_stop(), when no thread submits changes. NULL is allowed. */
void notifier_free(struct notifier *notifier);

/* Has the watchers of a topic told, or with 0 those of .walrus. Any thread; takes at most one leaf lock. */
void notifier_note(struct notifier *notifier, uint64_t topic_id);

#endif
