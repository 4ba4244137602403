/*
 * say.h - the daemon's messages, one line each. They go to standard error, or to the system log once the daemon has
 * detached. Control characters never reach the reader. The calls that print are thread-safe.
 */
#ifndef WALRUS_SERVICE_SAY_H
#define WALRUS_SERVICE_SAY_H

#include <stddef.h>

enum say_level { SAY_ERROR, SAY_WARN, SAY_INFO, SAY_DEBUG };

/* Sends later messages to standard error. If that is systemd's journal, report() starts each line with its priority. */
void say_to_stderr(void);

/* Sends later messages to the system log. */
void say_to_syslog(void);

/* Takes the level from a filter in the form of RUST_LOG, such as "debug" or "warn,walrus=info". NULL means info. */
void say_configure(const char *filter);

/* An event of the network server or the cluster. The line starts with the time and the level. */
__attribute__((format(printf, 2, 3))) void say(enum say_level level, const char *format, ...);

/* Names a shard in this thread's later events; SAY_NO_SHARD at first. Returns the previous one. */
#define SAY_NO_SHARD (-1)
int say_of_shard(int shard);

/* The threads of a cluster's only shard have this one. Their events name shard 1 after say_shards_exist(). */
#define SAY_ONLY_SHARD (-2)
void say_shards_exist(void);

/* A failure that the operator must see at any level. The line starts with "walrusfs: ". */
__attribute__((format(printf, 1, 2))) void report(const char *format, ...);

/* As report(), for a message that is not a failure. */
__attribute__((format(printf, 1, 2))) void report_note(const char *format, ...);

/* For `walrus serve`: report() starts its lines with that name, and after say_server_runs() writes them as events. */
void say_as_server(void);
void say_server_runs(void);

/* The line that scripts wait for. It starts with "walrusfs: " in a server too. */
void report_ready(const char *text);

/* Also collects the failures that this thread reports in `text`, until it is called with NULL. */
void report_copy_to(char *text, size_t size);

#endif
