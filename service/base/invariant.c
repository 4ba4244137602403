#include "service/base/invariant.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "service/base/say.h"

/* It reports a second lock by its owner, so that a failure within describe() cannot hang. */
static pthread_mutex_t mutex = PTHREAD_ERRORCHECK_MUTEX_INITIALIZER_NP;
static struct invariant_subject *subjects;

void invariant_watch(struct invariant_subject *subject)
{
    pthread_mutex_lock(&mutex);
    DL_APPEND(subjects, subject);
    pthread_mutex_unlock(&mutex);
}

void invariant_unwatch(struct invariant_subject *subject)
{
    pthread_mutex_lock(&mutex);
    if (subject->prev != NULL)
        DL_DELETE(subjects, subject);
    subject->prev = subject->next = NULL;
    pthread_mutex_unlock(&mutex);
}

static bool concerns(const struct invariant_subject *subject, int shard)
{
    return shard < 0 || subject->shard < 0 || subject->shard == shard;
}

void invariant_fail(const char *condition, const char *file, int line, const char *function)
{
    int shard = say_of_shard(SAY_NO_SHARD);
    while (strncmp(file, "../", 3) == 0)
        file += 3;
    report("internal error: '%s' is false in %s() at %s:%d; stopping to protect the data. Please report this bug",
           condition, function, file, line);
    /* The mutex stays locked, so no subject is freed while it is described. */
    if (pthread_mutex_lock(&mutex) != 0)
        abort();
    for (struct invariant_subject *subject = subjects; subject != NULL; subject = subject->next) {
        if (concerns(subject, shard))
            subject->describe(subject->context);
    }
    abort();
}
