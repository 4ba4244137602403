/* connection_calls.h - sends mutations and queries over a connection, and decodes their results. */
#ifndef WALRUS_REQUEST_CONNECTION_CALLS_H
#define WALRUS_REQUEST_CONNECTION_CALLS_H

#include "service/core/request.h"
#include "service/request/connection.h"

/* Sends a request in a form that the daemon knows. On success the results are in connection->reply. */
enum walrus_code connection_send_request(struct connection *connection, struct operation_request *request,
                                         struct walrus_error *error);

/* These send an operation of `service`, and decode its results. connection->reply keeps what follows them. */
enum walrus_code connection_change(struct connection *connection, struct service *service,
                                   const struct mutation *mutation);
enum walrus_code connection_ask(struct connection *connection, struct service *service, struct query *query,
                                struct walrus_error *error);

/* Entries for a back end whose `own` pointer starts with a struct connection. */
enum submit_outcome connection_submit(struct service *service, struct mutation *mutation);
enum walrus_code connection_query(struct service *service, struct query *query, struct walrus_error *error);
void connection_topic_close(struct service_topic *topic);

#endif
