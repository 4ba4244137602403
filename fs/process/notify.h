/*
 * notify.h - tells who started the daemon (systemd, Type=notify) how it is: the protocol of sd_notify(3), a datagram to
 * the socket in $NOTIFY_SOCKET. Without that variable all calls do nothing.
 */
#ifndef WALRUSFS_NOTIFY_H
#define WALRUSFS_NOTIFY_H

#include <stdbool.h>
#include <sys/types.h>

/* Takes $NOTIFY_SOCKET out of the environment, so that no child speaks for this process. Call once, before any thread.
 */
void notify_init(void);

bool notify_is_wanted(void);

/* Puts the variable back, for a successor. */
void notify_export(void);

/* This process stays the main one for the service manager, whichever daemon serves. Call before any thread. */
void notify_fix_main_process(pid_t keeper);

/* For the keeper, once the log is mounted. A unit without NotifyAccess=all hears only this, its main process. */
void notify_mounted(void);

/* Another process is the daemon from now on. */
void notify_main_process(pid_t daemon);

/* The mount answers (again, after a reload). `status` is one line for a person. */
void notify_ready(const char *status);

/* Shows `text` in place of that status, until a call with NULL. Any thread. */
void notify_trouble(const char *text);

void notify_reloading(void);
void notify_stopping(void);

#endif
