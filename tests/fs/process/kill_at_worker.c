/*
 * kill_at_worker.c - for LD_PRELOAD. Kills the daemon when a worker takes a lock while the file WALRUS_TEST_ARMED exists,
 * and removes that file. So a request dies between the thread that received it and the worker that would finish it.
 */
#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

static int (*real_lock)(pthread_mutex_t *mutex);

int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    char name[16] = "";
    const char *armed = getenv("WALRUS_TEST_ARMED");
    if (real_lock == NULL) { /* the first call comes before the second thread */
        *(void **)&real_lock = dlsym(RTLD_NEXT, "pthread_mutex_lock");
    }
    (void)prctl(PR_GET_NAME, name);
    if (armed != NULL && strcmp(name, "walrus-worker") == 0 && unlink(armed) == 0) {
        kill(getpid(), SIGKILL);
    }
    return real_lock(mutex);
}
