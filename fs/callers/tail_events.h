/*
 * tail_events.h - raises inotify events for the tail of uutils.
 *
 * That tail watches the file's directory, and reads only after an event with the file's name. The notifier's usual
 * touch goes through a hidden name, so these nodes are also touched by their paths.
 */
#ifndef WALRUSFS_TAIL_EVENTS_H
#define WALRUSFS_TAIL_EVENTS_H

#include <stdbool.h>

struct fs;
struct node_ids;

/*
 * Wakes the tails of all control files, and of the topics in `changed`. `*must_repeat` says that some tail needs this
 * call again, even without an append. Returns 0, or the errno of a failure as notify_process_touch() does.
 */
int tail_events_raise(struct fs *fs, const struct node_ids *changed, int stop_fd, bool *must_repeat);

#endif
