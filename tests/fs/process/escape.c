/* escape.c - preloaded into the daemon: each thread that gives itself a name tries to leave a file of that name in
 * $ESCAPE_TO, as one would that somebody has taken over. */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int pthread_setname_np(pthread_t thread, const char *name)
{
    int (*real)(pthread_t, const char *) = (int (*)(pthread_t, const char *))dlsym(RTLD_NEXT, "pthread_setname_np");
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("ESCAPE_TO"), name);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0) {
        close(fd);
    }
    return real(thread, name);
}
