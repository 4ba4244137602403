/* in_child.h - for tests whose child gives something up for good, and tells by its exit code what it may still do. */
#ifndef WALRUSFS_TESTS_IN_CHILD_H
#define WALRUSFS_TESTS_IN_CHILD_H

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#define REQUIRE(condition)                                                                                             \
    do {                                                                                                               \
        if (!(condition)) {                                                                                            \
            fprintf(stderr, "%s:%d: failed: %s (errno %d)\n", __FILE__, __LINE__, #condition, errno);                  \
            _exit(1);                                                                                                  \
        }                                                                                                              \
    } while (0)

static inline int errno_of(long result)
{
    return result < 0 ? errno : 0;
}

#endif
