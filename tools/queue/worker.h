/*
 * worker.h - consume --exec: runs a command for an entry until it succeeds, as often as is allowed; what never succeeds
 * goes to a topic for the dead letters, if there is one. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_WORKER_H
#define WALRUS_TOOLS_WORKER_H

#include "tools/report/verdict.h"

struct worker {
    const struct cli *cli;
    const char *command;     /* for sh -c */
    uint64_t retries;        /* after the first attempt */
    uint64_t backoff_ns;     /* before the first of them; twice as long before each further one, up to a minute */
    const char *dead_letter; /* topic, or NULL */
    struct service *log;
    struct service_topic *dead_topic; /* opened when it is needed; ended by worker_end() */
};

/*
 * The command has the entry, as `printer` prints it, on its standard input, of which it may leave some unread, and in
 * its environment WALRUS_ENTRY_TOPIC, WALRUS_ENTRY_SEQUENCE and WALRUS_ENTRY_ATTEMPT (from 1). Exit code 0
 * acknowledges. An entry for which all attempts failed is acknowledged, once it is durable in the topic for dead
 * letters; where there is none, the reason is printed, *status set, and the entry given back. A signal to stop is
 * passed on to the command, which is waited for.
 */
enum verdict worker_run(struct worker *worker, const struct entry_printer *printer, const struct walrus_entry *entry,
                        int *status);
void worker_end(struct worker *worker);

#endif
