/* waiting_jobs.h - the statistics of a report that need a look at the entries. Each is 0 after a failure. */
#ifndef WALRUS_SERVICE_WAITING_JOBS_H
#define WALRUS_SERVICE_WAITING_JOBS_H

#include "service/core/service.h"

/* The dead letters in the topic that nobody is working on, and that wait for a redrive or a cancel. */
uint64_t waiting_letters(struct walrus_topic *topic, const struct walrus_topic_info *info);

/* Only retention=consumed, on the topic or its directory, tells a queue without a cursor from a log. */
bool waiting_for_first_worker(struct walrus_topic *topic, const struct walrus_topic_info *info);

/* Whether the topic has left its name by a rotation. A first worker of that name begins after it. */
bool waiting_is_rotation(struct walrus_log *log, struct walrus_topic *topic);

/* A pipe that has failed commits this text at its cursors. */
#define PIPE_FAILED_TEXT "the pipe has failed"

/*
 * Sets `ready_ns`, `has_letters` and what a pipe or a copy has left at its cursor. It also does what a worker would:
 * jobs for later count as delayed, and those that were redriven to another group are no lag. A group that is
 * busy with the rotations before this topic is not quiet here.
 */
void waiting_complete_report(struct walrus_log *log, struct walrus_topic *topic, struct service_cursor_report *report);

#endif
