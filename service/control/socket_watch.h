/* socket_watch.h - the watches of the socket back end. The calls are those of struct service_reads. */
#ifndef WALRUS_SERVICE_SOCKET_WATCH_H
#define WALRUS_SERVICE_SOCKET_WATCH_H

#include "service/core/service.h"

enum walrus_code socket_watch_create(struct service_topic *topic, void (*wake)(void *context), void *context,
                                     void **own, struct walrus_error *error);
void socket_watch_destroy(void *own);

#endif
