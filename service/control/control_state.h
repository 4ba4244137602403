/* control_state.h - what the control server shares with its sessions. */
#ifndef WALRUS_SERVICE_CONTROL_STATE_H
#define WALRUS_SERVICE_CONTROL_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "service/core/service.h"

struct consumer_table;
struct control_session;

struct control_server {
    struct service *service;          /* constant while it runs, as all up to the mutex */
    struct consumer_table *consumers; /* of the mount that reads for the same groups; NULL: there is none */
    atomic_bool read_only;            /* may change; calls that change something are refused */
    unsigned clients_max;
    int directory_fd; /* of the log's directory; ours */
    uid_t owner;      /* of that directory */
    gid_t owners_group;
    int listen_fd;
    int stop_fd;      /* an eventfd that ends the accepting thread */
    pthread_t thread; /* accepts */
    bool running;
    atomic_bool handing_over; /* set before stop_fd is signalled */
    pthread_mutex_t mutex;
    pthread_cond_t gone;              /* a session has ended */
    struct control_session *sessions; /* guarded by mutex, as the next */
    unsigned session_count;
    struct control_session *stopped; /* guarded by mutex: sessions that wait to be handed over */
    atomic_size_t large_bytes;       /* memory of large messages, of all clients */
};

#endif
