/* listener.h - accepts connections and serves each on a thread of its own, up to a limit. */
#ifndef WALRUS_SERVICE_LISTENER_H
#define WALRUS_SERVICE_LISTENER_H

#include <stdatomic.h>

#include <walrus/walrus.h>

struct listener;

/* Serves a connection. The listener closes the descriptor afterwards. */
typedef void listener_serve(int fd, void *context);

struct listener_config {
    int fd;           /* a listening socket, which stays the caller's */
    int twin_fd;      /* likewise, from listener_open_twin(); 0: none */
    const char *name; /* of the threads; at most 15 characters */
    unsigned connections_max;
    const atomic_uint *uncounted; /* connections that the limit leaves out; may be NULL */
    size_t stack_bytes;           /* of a connection's thread; 0: the default */
    listener_serve *serve;
    /* Tells a connection why it is closed: errno is EMFILE above the limit. It must not block. May be NULL. */
    void (*refuse)(int fd, void *context);
    void *context;
};

/*
 * A client may take "localhost" for 127.0.0.1 or ::1. If `fd` listens on one of them, and `host` is NULL or
 * "localhost", returns a socket on the same port of the other. Else, and on a machine without that address, returns 0.
 */
int listener_open_twin(int fd, const char *host);

enum walrus_code listener_start(const struct listener_config *config, struct listener **listener,
                                struct walrus_error *error);

/* Serves a connection that was accepted earlier, even above the limit. Returns 0, or an errno with `fd` still open. */
int listener_adopt(struct listener *listener, int fd, listener_serve *serve, void *context);

/* The number of connections that are being served. */
unsigned listener_count(struct listener *listener);

/*
 * Stops accepting, and gives the connections up to `ms` to end by themselves. With `ends_input` they first read the end
 * of their input. listener_stop() must follow.
 */
void listener_drain(struct listener *listener, bool ends_input, uint64_t ms);

/* Shuts all connections down and waits for their threads. NULL is allowed. */
void listener_stop(struct listener *listener);

#endif
