/*
 * invariant.h - assertions that protect data. They are on in every build.
 *
 * A failed one logs its condition, its place and the state of the watched subjects, and aborts. So put it before the
 * write or the acknowledgement that it protects. Input from a client, a peer or a disk gets an error instead.
 */
#ifndef WALRUS_SERVICE_INVARIANT_H
#define WALRUS_SERVICE_INVARIANT_H

#define INVARIANT(condition)                                                                                           \
    (__builtin_expect(!!(condition), 1) ? (void)0 : invariant_fail(#condition, __FILE__, __LINE__, __func__))

/* Something whose state helps to explain a failure. */
struct invariant_subject {
    /* As for say_of_shard(). A thread that names a shard describes only its subjects, and those with SAY_NO_SHARD. */
    int shard;
    /* Calls report(). It must take no lock, because the failing thread may hold any. */
    void (*describe)(void *context);
    void *context;
    struct invariant_subject *prev, *next;
};

/* The subject must stay in place until invariant_unwatch(), which also accepts one that was never watched. */
void invariant_watch(struct invariant_subject *subject);
void invariant_unwatch(struct invariant_subject *subject);

__attribute__((noreturn, cold)) void invariant_fail(const char *condition, const char *file, int line,
                                                    const char *function);

#endif
