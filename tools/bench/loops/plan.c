#include "tools/bench/loops/plan.h"

#include <err.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>

char payload[PAYLOAD_BYTES_MAX];

static const char *text_of(int count, char **words, const char *name, const char *otherwise)
{
    const size_t length = strlen(name);

    for (int i = 0; i < count; i++) {
        if (strncmp(words[i], name, length) == 0 && words[i][length] == '=')
            return words[i] + length + 1;
    }
    return otherwise;
}

static uint64_t number_of(int count, char **words, const char *name, uint64_t otherwise)
{
    const char *text = text_of(count, words, name, nullptr);

    return text != nullptr ? strtoull(text, nullptr, 10) : otherwise;
}

static uint64_t next_random(uint64_t *seed)
{
    *seed = *seed * 6364136223846793005U + 1442695040888963407U;
    return *seed >> 33;
}

struct plan plan_read(int count, char **words)
{
    const uint64_t threads = number_of(count, words, "threads", 1);
    const struct plan plan = {
        .place = text_of(count, words, "place", "."),
        .fsync = text_of(count, words, "fsync", "none"),
        .threads = threads,
        .topics = number_of(count, words, "topics", threads),
        .batch = number_of(count, words, "batch", 1),
        .entries = number_of(count, words, "entries", 0),
        .duration_ms = number_of(count, words, "duration_ms", 0),
        .min_bytes = number_of(count, words, "min_bytes", 500),
        .max_bytes = number_of(count, words, "max_bytes", 1024),
        .node = number_of(count, words, "node", 1),
        .acks_on_read = number_of(count, words, "ack_on_read", 0) != 0,
        .has_results = number_of(count, words, "results", 0) != 0,
        .is_live = number_of(count, words, "live", 0) != 0,
        .is_killed = number_of(count, words, "killed", 0) != 0,
    };
    uint64_t seed = 1;

    if (plan.threads == 0 || plan.topics == 0 || plan.batch == 0)
        errx(EX_USAGE, "threads, topics and batch must be at least 1");
    if (plan.min_bytes == 0 || plan.min_bytes > plan.max_bytes || plan.max_bytes > PAYLOAD_BYTES_MAX)
        errx(EX_USAGE, "entries must have 1 to %zu bytes, and the smallest size comes first", PAYLOAD_BYTES_MAX);
    for (size_t i = 0; i < plan.max_bytes; i++)
        payload[i] = (char)('a' + next_random(&seed) % 26);
    return plan;
}

bool plan_syncs_each(const struct plan *plan)
{
    return strcmp(plan->fsync, "each") == 0;
}

size_t plan_next_bytes(const struct plan *plan, uint64_t *seed)
{
    return plan->min_bytes + next_random(seed) % (plan->max_bytes - plan->min_bytes + 1);
}

uint64_t now_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1'000'000'000 + (uint64_t)now.tv_nsec;
}

void report(uint64_t done, uint64_t elapsed_ns, uint64_t added)
{
    if (printf("%" PRIu64 " %.9f %" PRIu64 "\n", done, (double)elapsed_ns / 1e9, added) < 0 || fflush(stdout) != 0)
        err(EX_IOERR, "cannot print the result");
}

void *allocate(size_t bytes)
{
    void *memory = calloc(1, bytes);

    if (memory == nullptr)
        errx(EX_OSERR, "out of memory");
    return memory;
}
