/* remote_calls.h - what the files of the remote back end share. Its `own` pointer is a struct connection. */
#ifndef WALRUS_SERVICE_REMOTE_CALLS_H
#define WALRUS_SERVICE_REMOTE_CALLS_H

#include "service/control/client_connection.h"
#include "service/core/backend.h"

/* remote_read.c */
extern const struct service_reads remote_reads;

/* Opens or creates a topic. */
enum walrus_code remote_topic_open(struct service *service, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings, struct service_topic **topic,
                                   struct walrus_error *error);

/* Peeks or consumes. */
enum walrus_code remote_cursor_read(struct service_cursor *cursor, const struct walrus_read_limits *limits,
                                    unsigned flags, struct walrus_entries *entries, struct walrus_error *error);

/* remote_list.c: entries of remote_reads */
enum walrus_code remote_query(struct service *service, struct query *query, struct walrus_error *error);
enum walrus_code remote_group_list(struct service *service, service_group_visitor *visit, void *context,
                                   struct walrus_error *error);
enum walrus_code remote_cursor_list(struct service_topic *topic, service_cursor_visitor *visit, void *context,
                                    struct walrus_error *error);
enum walrus_code remote_topic_reports(struct service *service, char *const *names, size_t count,
                                      const struct service_report_reader *reader, struct walrus_error *error);

/* remote_watch.c: entries of remote_reads */
enum walrus_code remote_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error);
void remote_watch_destroy(void *own);

/* remote_submit.c */
enum submit_outcome remote_submit(struct service *service, struct mutation *mutation);

#endif
