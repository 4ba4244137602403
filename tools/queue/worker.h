/* worker.h - consume --exec: runs a command for an entry, and retries it if it fails. Not thread-safe. */
#ifndef WALRUS_TOOLS_WORKER_H
#define WALRUS_TOOLS_WORKER_H

#include "tools/cli/format.h"
#include "tools/queue/job_source.h"
#include "tools/queue/job.h"

struct worker {
    const char *command; /* for sh -c */
    uint64_t retries;    /* after the first attempt */
    uint64_t backoff_ns; /* before the first retry; it doubles for each further one, up to a minute */
    enum job_input_kind input_kind;
    struct job_limits limits;
    struct job_guard guard;
    char why[160]; /* how the last job failed */
    bool cut_off;  /* it did not finish because the daemon was lost, or the job was taken away */
};

/*
 * Runs the command for the entry that `source` holds. The command reads the entry, as `printer` prints it, from its
 * standard input. Returns how to settle the entry. Sets *status to an exit code if the worker must not go on.
 */
enum consumer_outcome worker_run(struct worker *worker, const struct job_source *source, const struct entry_printer *printer,
                        const struct walrus_entry *entry, int *status);

/* Call it before closing the log. */
void worker_end(struct worker *worker);

#endif
