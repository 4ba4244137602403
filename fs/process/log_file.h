/*
 * log_file.h - -o log_file: the daemon's standard error, opened again at SIGHUP so that logrotate can rename it.
 *
 * The sandbox forbids the daemon to open that file. A small process, walrus-log, starts before the sandbox and opens
 * that one path whenever the daemon asks. It exits with the daemon.
 */
#ifndef WALRUSFS_LOG_FILE_H
#define WALRUSFS_LOG_FILE_H

/*
 * Call while there is one thread. `path` is NULL without the option, and `mountpoint` without a mount. The file must
 * not be inside that mount, now or later. Returns 0, or reports and returns an exit code.
 */
int log_file_begin(const char *path, const char *mountpoint);

/* Points standard error at the file that has the path now. After a failure, which is reported, the old file stays. */
void log_file_reopen(void);

void log_file_end(void);

#endif
