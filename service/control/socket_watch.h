/* socket_watch.h - the watches of the socket back end. The first two calls are those of struct service_reads. */
#ifndef WALRUS_SERVICE_SOCKET_WATCH_H
#define WALRUS_SERVICE_SOCKET_WATCH_H

#include "service/control/log_changes.h"

enum walrus_code socket_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error);
void socket_watch_destroy(void *own);

/*
 * Watches the whole log of the daemon that `options` names. A thread adds bits to `changes` and then calls `wake`, and
 * the caller clears them. End it with socket_watch_destroy().
 */
enum walrus_code socket_watch_log(const struct walrus_options *options, struct log_changes *changes,
                                  void (*wake)(void *context), void *context, void **own, struct walrus_error *error);

struct walrus_awaited_job;

/*
 * Sleeps in the daemon until the job may have ended, or for `ms`. It asks `goes_on` after a signal and each second, and
 * on false gives up the connection. Returns false if it could not wait, as for a service of another kind.
 */
bool socket_await_job(struct service_topic *topic, const struct walrus_awaited_job *job, uint32_t ms,
                      bool (*goes_on)(void));

/* True once the daemon has ended the watch. */
bool socket_watch_has_ended(const void *own);

#endif
