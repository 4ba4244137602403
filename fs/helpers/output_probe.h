/*
 * output_probe.h - finds out whether a caller's standard output takes a large write in one piece.
 *
 * Files and devices do. In a pipe or a socket, another writer can get in after 4 KiB. The daemon's sandbox hides the
 * descriptors of other processes, so a child process, walrus-probe, looks and answers only yes or no.
 */
#ifndef WALRUSFS_OUTPUT_PROBE_H
#define WALRUSFS_OUTPUT_PROBE_H

#include <stdbool.h>
#include <sys/types.h>

#include "fs/process/sandbox.h"

/* Once per process, while it has one thread and before the sandbox. The child exits when this process does. */
void output_probe_start(enum sandbox_choice sandbox);

/*
 * False also if the child cannot tell. It needs CAP_SYS_PTRACE for a caller that has another user or more
 * capabilities than the child. Any thread. May wait for a second.
 */
bool output_probe_is_file(pid_t thread_id);

#endif
