/* api_locks.c - passes the locks of open logs to another process. */
#include <walrus/walrus.h>
#include <walrus/walrus_daemon.h>

#include "io/lock_file.h"

int walrus_locks_export(int *fds, size_t capacity)
{
    return lock_file_export(fds, fds != NULL ? capacity : 0);
}

void walrus_locks_import(const int *fds, size_t count)
{
    lock_file_import(fds, fds != NULL ? count : 0);
}
