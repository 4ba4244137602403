/* comes_true.h - how a C test waits for a condition. */
#ifndef WALRUS_TESTS_COMES_TRUE_H
#define WALRUS_TESTS_COMES_TRUE_H

#include <stdbool.h>
#include <unistd.h>

/* Only a failing test waits this long. A thread of the lowest priority must get its turns on a busy machine. */
#define WAIT_LIMIT_MS 120000U

/*
 * Evaluates the condition each millisecond until it holds, and returns false if it never did. It reads no clock,
 * because some tests replace the clocks.
 */
#define COMES_TRUE(condition)                                                                                          \
    __extension__({                                                                                                    \
        bool has_come_true = false;                                                                                    \
        for (unsigned waited_ms = 0; !(has_come_true = (condition)) && waited_ms < WAIT_LIMIT_MS; waited_ms++)         \
            usleep(1000);                                                                                              \
        has_come_true;                                                                                                 \
    })

#endif
