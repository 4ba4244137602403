/*
 * test_seed.h - where a random test begins.
 */
#ifndef WALRUS_TESTS_TEST_SEED_H
#define WALRUS_TESTS_TEST_SEED_H

#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>
#include <time.h>

/* WALRUS_TEST_SEED (tests/run sets it), else a seed of its own. Print it. */
static inline uint64_t test_seed(void)
{
    const char *given = getenv("WALRUS_TEST_SEED");
    uint64_t seed;
    if (given)
        return strtoull(given, NULL, 0);
    return getrandom(&seed, sizeof(seed), 0) == (ssize_t)sizeof(seed) ? seed : (uint64_t)time(NULL);
}

#endif
