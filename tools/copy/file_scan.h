/* file_scan.h - keeps a route for each plain log that the arguments stand for, and finds those that have changed. */
#ifndef WALRUS_TOOLS_FILE_SCAN_H
#define WALRUS_TOOLS_FILE_SCAN_H

#include "service/control/log_changes.h"
#include "tools/copy/copier.h"

/* Adds routes, and sets is_due where a file has changed. The first scan fails if two files would share a topic. */
enum walrus_code file_scan(struct copier *copier, struct walrus_error *error);

/* Adds what inotify has reported to `changes`. A watch of a file stands for a topic there. */
void file_scan_read_events(struct copier *copier, struct log_changes *changes);

/* True if the route's file is a rotated part of another log, or if that is not known yet. The latter sets is_due. */
bool file_scan_yields(struct route *route);

/* True while the log's NAME.tmp may be a rotation whose lines come before those of the live file. */
bool file_scan_awaits_rename(const struct file_log *log);

/* With --follow, takes over the part's descriptor, and lets a write to it wake the route. */
void file_scan_hold(struct route *route, struct file_part *part);
void file_scan_release(struct file_log *log);

#endif
