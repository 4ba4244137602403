#include "fs/callers/pipe_watch.h"

#include <errno.h>
#include <pthread.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <utlist.h>

#include "fs/helpers/output_probe.h"
#include "fs/state/waiting.h"

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int events_fd = -1;
static struct pipe_watch *watches;

static void *wait_for_events(void *unused)
{
    struct inotify_event event; /* of a pipe, so without a name */
    ssize_t got;
    (void)pthread_setname_np(pthread_self(), "walrus-pipes");
    while ((got = read(events_fd, &event, sizeof event)) > 0 || errno == EINTR) {
        pthread_mutex_lock(&mutex);
        for (struct pipe_watch *watch = watches; got > 0 && watch != NULL; watch = watch->next) {
            if (watch->number == event.wd || (event.mask & IN_Q_OVERFLOW) != 0) {
                watch->is_on = false;
                waiting_wake(watch->waiting);
            }
        }
        pthread_mutex_unlock(&mutex);
    }
    return unused;
}

static bool start_locked(void)
{
    pthread_t thread;
    if (events_fd >= 0 || (events_fd = inotify_init1(IN_CLOEXEC)) < 0) {
        return events_fd >= 0;
    }
    if (pthread_create(&thread, NULL, wait_for_events, NULL) == 0) {
        (void)pthread_detach(thread);
    } else {
        close(events_fd);
        events_fd = -1;
    }
    return events_fd >= 0;
}

/* The mutex keeps an event back until its watch is in the list. */
void pipe_watch_begin(struct pipe_watch *watch, pid_t thread_id, struct waiting *waiting)
{
    pthread_mutex_lock(&mutex);
    watch->number = start_locked() ? output_probe_watch_pipe(thread_id, events_fd) : 0;
    if (watch->number > 0) {
        watch->is_on = true;
        watch->waiting = waiting;
        LL_PREPEND(watches, watch);
    }
    pthread_mutex_unlock(&mutex);
}

void pipe_watch_end(struct pipe_watch *watch)
{
    if (watch->number > 0) {
        pthread_mutex_lock(&mutex);
        LL_DELETE(watches, watch);
        (void)inotify_rm_watch(events_fd, watch->number);
        pthread_mutex_unlock(&mutex);
    }
}
