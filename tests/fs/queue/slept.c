/*
 * A library for LD_PRELOAD. Once the file that WALRUS_TEST_SLEPT names exists, the clocks read as if the machine had
 * slept for eight hours. Only the monotonic clocks stand still during a sleep.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SLEEP_SECONDS 28800

__attribute__((visibility("default"))) int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    const char *marker = getenv("WALRUS_TEST_SLEPT");
    int saved_errno = errno;

    if (syscall(SYS_clock_gettime, clock_id, tp) != 0)
        return -1;
    if (clock_id != CLOCK_REALTIME && clock_id != CLOCK_REALTIME_COARSE && clock_id != CLOCK_BOOTTIME)
        return 0;
    if (marker != NULL && access(marker, F_OK) == 0)
        tp->tv_sec += SLEEP_SECONDS;
    errno = saved_errno;
    return 0;
}
