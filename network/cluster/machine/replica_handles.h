/* replica_handles.h - the reads of a replica, on handles that outlast a replacement of its log. */
#ifndef WALRUS_MACHINE_REPLICA_HANDLES_H
#define WALRUS_MACHINE_REPLICA_HANDLES_H

#include "service/core/backend.h"

struct replica_watch;

/* See replicated_config.report_damage. */
typedef bool replica_damage_handler(void *context, const struct walrus_error *error, bool waits);

/* Must be the first member of what service->own points to. */
struct replica_handles {
    uint64_t generation; /* counts the replacements; changed only while readers are kept out */
    pthread_mutex_t topics_mutex;
    struct service_topic *topics;
    pthread_mutex_t watches_mutex;
    struct replica_watch *watches;
    replica_damage_handler *report_damage;
    void *context;
};

extern const struct service_reads replica_reads;

void replica_handles_init(struct replica_handles *handles, replica_damage_handler *report_damage, void *context);
void replica_handles_fini(struct replica_handles *handles);

/* For service_backend.topic_opened. */
void replica_topic_opened(struct service_topic *topic);

/* Before the log is closed and after the next one is open, with readers kept out. */
void replica_handles_detach(struct service *service);
void replica_handles_attach(struct service *service);

/*
 * WALRUS_E_DELETED if a topic of the mutation went with a log that was replaced. The replicas find a topic by its id,
 * and a log that has gone back may have given that to another topic.
 */
enum walrus_code replica_check_topics(struct service *service, const struct mutation *mutation);

/* After readers are let in again. */
void replica_handles_wake(struct service *service);

/*
 * Keeps the log from being replaced, until points_leave_log(), which must follow also a failure. Fails if there is no
 * log, or if `topic`, which may be NULL, is not in it any more.
 */
enum walrus_code replica_enter(struct service *service, const struct service_topic *topic, struct walrus_error *error);

#endif
