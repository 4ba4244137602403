/*
 * pause_at_identity.c - preload this into a node to stop it right after a step of a recovery.
 *
 * Each step replaces a replica's file `identity`. Once the file that WALRUS_TEST_COUNTDOWN names exists, its size says
 * after how many such steps the node sends itself SIGSTOP.
 */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    static atomic_long steps;
    struct stat countdown;
    const char *path = getenv("WALRUS_TEST_COUNTDOWN");
    int status = (int)syscall(SYS_renameat2, from_fd, from, to_fd, to, 0);
    if (status == 0 && strcmp(to, "identity") == 0 && path != NULL && stat(path, &countdown) == 0 &&
        ++steps == countdown.st_size)
        (void)raise(SIGSTOP);
    return status;
}
