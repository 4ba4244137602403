/* listener.h - accepts connections and serves each on a thread of its own, up to a limit. */
#ifndef WALRUS_SERVICE_LISTENER_H
#define WALRUS_SERVICE_LISTENER_H

#include <walrus/walrus.h>

struct listener;

struct listener_config {
    int fd;           /* a listening socket, which stays the caller's */
    const char *name; /* of the threads; at most 15 characters */
    unsigned connections_max;
    /* Serves a connection. The listener closes the descriptor a moment later; shutdown() ends it at once. */
    void (*serve)(int fd, void *context);
    /* Tells a connection above the limit why it is closed. It must not block. May be NULL. */
    void (*refuse)(int fd, void *context);
    void *context;
};

enum walrus_code listener_start(const struct listener_config *config, struct listener **listener,
                                struct walrus_error *error);

/* Shuts all connections down and waits for their threads. NULL is allowed. */
void listener_stop(struct listener *listener);

#endif
