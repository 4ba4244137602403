/* copy_loop.h - opens the two logs of a copy, and gives each route its turn. */
#ifndef WALRUS_TOOLS_COPY_LOOP_H
#define WALRUS_TOOLS_COPY_LOOP_H

#include "service/control/log_changes.h"
#include "tools/cli/location.h"
#include "tools/copy/copier.h"
#include "tools/feed/contact.h"

/* One of the two logs. */
struct side {
    struct contact_side where;
    struct service **log; /* the copier's; it is what contact_log() returns */
    bool is_served;       /* the command line names a mount or a server, and not a data directory */
    struct contact *contact;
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
    uint64_t scan_took_ms;
    uint64_t scans_ms;
    uint64_t checks_ms;
    uint64_t commits_ms;
    uint64_t greets_ms;
    uint64_t renews_ms;
    int status;
};

enum { SOURCE, TARGET };

/* As location_find() for --to. If that is a mount point, the target is opened through that mount from now on. */
enum walrus_code copy_loop_find_target(struct copy_command *command, char below[PATH_MAX], struct walrus_error *error);

/* Runs once, or with --follow until a signal, and closes the logs. Sets command->status. */
void copy_loop_run(struct copy_command *command);

#endif
