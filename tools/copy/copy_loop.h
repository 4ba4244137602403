/* copy_loop.h - opens the two logs of a copy, and gives each route its turn. */
#ifndef WALRUS_TOOLS_COPY_LOOP_H
#define WALRUS_TOOLS_COPY_LOOP_H

#include "service/control/log_changes.h"
#include "tools/cli/location.h"
#include "tools/copy/copier.h"

/* One of the two logs. */
struct side {
    const char *noun;
    struct service **log;
    struct walrus_options options;
    const struct location *location;
    const char *credential;
    bool was_served; /* then we never open it ourselves, which would keep its daemon from starting again */
    bool is_awaited;
};

struct copy_command {
    struct copier copier;
    const char *to;
    struct location target_location;
    struct side sides[2];
    void *watch; /* of the whole source, or NULL */
    struct log_changes changes;
    bool has_new_names;
    uint64_t rests_ms; /* no scan begins before this */
    uint64_t scans_ms;
    uint64_t checks_ms;
    uint64_t commits_ms;
    uint64_t greets_ms;
    uint64_t renews_ms;
    int status;
};

enum { SOURCE, TARGET };

/* Runs once, or with --follow until a signal, and closes the logs. Sets command->status. */
void copy_loop_run(struct copy_command *command);

#endif
