/*
 * sandbox.h - what the daemon gives up before it reads the log, or serves anybody.
 *
 * Whoever runs it: no_new_privs is set, so that nothing gets back what was given up; system calls are refused that it
 * does not need (call_filter.h); and it writes to files of the data directory only (confinement.h). Run by root it also
 * gives up its capabilities, in the bounding set, too, if it may, but for CAP_DAC_OVERRIDE, for a data directory of
 * somebody else, and CAP_CHOWN, if it has one, whose owner is to have the files that are made there.
 *
 * Mounting and unmounting is done by a process that is not under it (mounter.h).
 */
#ifndef WALRUSFS_SANDBOX_H
#define WALRUSFS_SANDBOX_H

#include <stdbool.h>

enum sandbox_choice { SANDBOX_TRY, SANDBOX_ON, SANDBOX_OFF };

struct sandbox {
    char description[320]; /* what was given up, or why nothing was */
};

struct sandbox_rules {
    const char *data_dir; /* NULL: it writes no files */
    bool gives_away;  /* files are created for another user */
    bool connects;    /* may open IPv4 and IPv6 sockets and resolve names. Accepting on an open socket needs no rule */
    bool moves_files; /* may rename and link between directories inside data_dir */
};

/* To be called before the first thread is started. An errno only with SANDBOX_ON; `sandbox` says why. */
int sandbox_enter(struct sandbox *sandbox, enum sandbox_choice choice, const struct sandbox_rules *rules);

#endif
