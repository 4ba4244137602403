/*
 * A library to preload. A long sleep of tools/report/topic_sleep.c then never ends by itself, so a test sees
 * whether a change wakes the command. The file $ASLEEP exists during that sleep.
 */
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#define LONG_SLEEP_MS 2000

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int poll(struct pollfd *fds, nfds_t count, int ms)
{
    const struct timespec timeout = {ms / 1000, ms % 1000 * 1000000L};
    const char *mark = getenv("ASLEEP");

    if (count != 2 || ms < LONG_SLEEP_MS || mark == NULL || gettid() != getpid())
        return ppoll(fds, count, ms < 0 ? NULL : &timeout, NULL);
    close(open(mark, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    int ready = ppoll(fds, count, NULL, NULL);
    unlink(mark);
    return ready;
}
