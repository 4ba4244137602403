/*
 * wire.h - what peers that are servers need: the process, started by us, in a directory of ours, and one connection for
 * each thread with lines and counted bytes on it. A connection belongs to one thread.
 */
#ifndef WALRUS_BENCH_WIRE_H
#define WALRUS_BENCH_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "service/base/buffer.h"

#define WIRE_START_MS 10000 /* a server that does not answer by then has failed */
#define WIRE_ANSWER_S 30    /* nor does a connection wait longer for bytes: EAGAIN */

struct wire {
    int fd;
    size_t begin;      /* of what has come and is not taken */
    size_t end;        /* likewise */
    struct buffer put; /* what is to be sent */
    char buffer[65536];
};

/* Where the program lies in PATH, or in the directories for daemons; false: nowhere. */
bool wire_find_program(const char *name, char *path, size_t size);

/* Starts a server, its words going to log_path; it dies with this process. 0, or an errno. */
int wire_start(char *const argv[], const char *log_path, pid_t *server);

/* The same in a session of its own. Its share of the processors then does not shrink with each client. */
int wire_start_daemon(char *const argv[], const char *log_path, pid_t *server);

/* Waits for the end of a child, or starts a program and waits. Both return the status as waitpid() gives it, or -1. */
int wire_wait(pid_t child);
int wire_run(char *const argv[], const char *log_path);

/* Kills it and waits for its end: what it holds is thrown away. */
void wire_stop(pid_t server);
/* It has ended by itself. */
bool wire_has_ended(pid_t server);

/* NULL and errno when nobody answers. Freed by wire_close(), which takes NULL. */
struct wire *wire_connect_unix(const char *path);
struct wire *wire_connect_loopback(uint16_t port);
void wire_close(struct wire *wire);

/* Queues bytes; false when out of memory. wire_send() sends all that is queued; false: errno. */
bool wire_queue(struct wire *wire, const void *data, size_t length);
bool wire_queuef(struct wire *wire, const char *format, ...) __attribute__((format(printf, 2, 3)));
bool wire_send(struct wire *wire);

/* The next line without its CR LF, NUL-terminated, good until the next call; NULL: the end, a line that is too long
 * (EMSGSIZE), or a failure: errno. */
char *wire_line(struct wire *wire);
/* Takes `length` bytes and the CR LF behind them, as far as `size` - 1 of them into `data` with a NUL; data may be
 * NULL. false: errno. */
bool wire_take_answer(struct wire *wire, size_t length, char *data, size_t size);
/* Takes exactly `length` bytes. false: errno. */
bool wire_read(struct wire *wire, void *data, size_t length);

#endif
