/*
 * kill_at_worker.c - for LD_PRELOAD. Kills the daemon at a lock while the file WALRUS_TEST_ARMED exists, and removes
 * that file.
 *
 * An empty file waits for a worker's lock, so a request dies between the thread that received it and the worker that
 * would finish it. A file of N bytes waits for the Nth lock of the receiving thread.
 */
#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

static int (*real_lock)(pthread_mutex_t *mutex);

static bool is_due(const char *armed)
{
    static _Thread_local off_t lock_count;
    char name[16] = "";
    struct stat file;

    if (stat(armed, &file) != 0) {
        return false;
    }
    (void)prctl(PR_GET_NAME, name);
    if (file.st_size == 0) {
        return strcmp(name, "walrus-worker") == 0;
    }
    return strcmp(name, "walrusfs") == 0 && gettid() == getpid() && ++lock_count >= file.st_size;
}

int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    const char *armed = getenv("WALRUS_TEST_ARMED");
    if (real_lock == NULL) { /* the first call comes before the second thread */
        *(void **)&real_lock = dlsym(RTLD_NEXT, "pthread_mutex_lock");
    }
    if (armed != NULL && is_due(armed) && unlink(armed) == 0) {
        kill(getpid(), SIGKILL);
    }
    return real_lock(mutex);
}
