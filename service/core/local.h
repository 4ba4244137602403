/* local.h - the parts of the local back end that any back end with a log in this process can use. */
#ifndef WALRUS_SERVICE_LOCAL_H
#define WALRUS_SERVICE_LOCAL_H

#include <string.h>

#include "service/core/backend.h"

/* Reads from service->log. */
extern const struct service_reads local_reads;

/*
 * Executes a mutation on service->log, fills mutation->result, tells the listeners on success, and returns the code.
 *
 * A decoded mutation is enough: topics are found by id (WALRUS_E_DELETED if gone), and cursor handles by
 * holder id (likewise). Where the submitter is in this process, copy its `result` into the decoded mutation first. See
 * also mutation_failed_locally().
 *
 * Unless the back end is inline, deleting a topic or a group closes its cursor handles.
 */
enum walrus_code mutation_apply(struct service *service, struct mutation *mutation);

/* The second step of an acknowledgement that mutation_apply() has left pending. It waits for the sync. */
enum walrus_code mutation_complete(struct service *service, const struct mutation *mutation,
                                   struct walrus_error *error);

/* Wraps an engine handle, which the result then owns. Closes it on failure. */
enum walrus_code local_wrap_topic(struct service *service, struct walrus_topic *engine, struct service_topic **topic,
                                  struct walrus_error *error);

/* Opens the engine's topic with the id of `topic`, and its time of creation if that is known. Or WALRUS_E_DELETED. */
enum walrus_code local_find_topic(struct walrus_log *log, const struct service_topic *topic,
                                  struct walrus_topic **engine, struct walrus_error *error);

/* The same for a replica below level 5: the topic must still have the name of `topic`, or have been split. */
enum walrus_code local_find_topic_by_name(struct walrus_log *log, const struct service_topic *topic,
                                          struct walrus_topic **engine, struct walrus_error *error);

/* Names a directory on the log's file system, for service_space_info(). Call it once, before the service is used. */
void local_set_directory(struct service *service, const char *directory);

/* The names under which a shard keeps dead letters for other shards. Its listings leave them out. */
static inline bool name_is_transit(const char *name)
{
    const size_t length = sizeof WALRUS_TRANSIT_NAMESPACE - 1;
    return strncmp(name, WALRUS_TRANSIT_NAMESPACE, length) == 0 && (name[length] == '\0' || name[length] == '/');
}

#endif
