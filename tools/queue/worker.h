/* worker.h - consume --exec: runs a command for an entry, and retries it if it fails. Not thread-safe. */
#ifndef WALRUS_TOOLS_WORKER_H
#define WALRUS_TOOLS_WORKER_H

#include "tools/cli/format.h"
#include "tools/queue/holder.h"
#include "tools/queue/job.h"

struct worker {
    const char *command; /* for sh -c */
    uint64_t retries;    /* after the first attempt */
    uint64_t backoff_ns; /* before the first retry; it doubles for each further one, up to a minute */
    struct job_limits limits;
    struct job_guard guard;
    char why[160]; /* how the last job failed */
};

/*
 * Runs the command for the entry that `holder` holds. The command reads the entry, as `printer` prints it, from its
 * standard input. Returns how to settle the entry. Sets *status to an exit code if the worker must not go on.
 */
enum outcome worker_run(struct worker *worker, const struct holder *holder, const struct entry_printer *printer,
                        const struct walrus_entry *entry, int *status);

/* Call it before closing the log. */
void worker_end(struct worker *worker);

#endif
