/* control_state.h - what the control server shares with its sessions. */
#ifndef WALRUS_SERVICE_CONTROL_STATE_H
#define WALRUS_SERVICE_CONTROL_STATE_H

#include <stdatomic.h>
#include <sys/types.h>

#include "service/control/log_changes.h"

struct control_session;

struct control_server {
    /* Constant while it runs. */
    struct service *service;
    struct listener *listener; /* NULL unless it runs */
    int directory_fd;          /* of the log's directory */
    uid_t owner;               /* of that directory */
    gid_t owners_group;
    int listen_fd;
    int stop_fd;            /* an eventfd that ends the waits of the sessions */
    uint64_t finish_ms;     /* a stop lets each client work for this long after its HELLO */
    unsigned watches_max;   /* so many watches do not count as clients, because idle workers would use up the limit */
    unsigned consumers_max; /* so many clients may open cursors */

    atomic_bool stopping; /* HELLO gets no reply */
    _Atomic uint64_t last_hello_ms;
    atomic_uint watches;                     /* of those */
    atomic_uint consumers;                   /* the sessions with `is_consumer` */
    atomic_bool read_only;                   /* clients have only the right to read */
    atomic_bool handing_over;                /* set before stop_fd is signalled */
    atomic_size_t large_bytes;               /* memory of the large requests of all clients */
    struct control_session *_Atomic stopped; /* the sessions that wait to be handed over */
    struct log_watchers log_watchers;
};

#endif
