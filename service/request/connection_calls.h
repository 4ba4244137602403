/* connection_calls.h - the entries of the remote back end. Its `own` pointer is a struct connection. */
#ifndef WALRUS_SERVICE_REMOTE_CALLS_H
#define WALRUS_SERVICE_REMOTE_CALLS_H

#include "service/control/socket_calls.h"
#include "service/core/request.h"

/* Sends a request in a form that the daemon knows. On success the results are in remote->reply. */
enum walrus_code remote_call(struct connection *remote, struct operation_request *request, struct walrus_error *error);

/* Send an operation of `service` over a connection, and decode its results. remote->reply keeps what follows them. */
enum walrus_code remote_change(struct connection *remote, struct service *service, const struct mutation *mutation);
enum walrus_code remote_ask(struct connection *remote, struct service *service, struct query *query,
                            struct walrus_error *error);

enum submit_outcome remote_submit(struct service *service, struct mutation *mutation);
enum walrus_code remote_query(struct service *service, struct query *query, struct walrus_error *error);
void remote_topic_close(struct service_topic *topic);

/* In socket_watch.c. */
enum walrus_code remote_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error);
void remote_watch_destroy(void *own);

#endif
