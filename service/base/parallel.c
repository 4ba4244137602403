#include "service/base/parallel.h"

#include <pthread.h>
#include <stdlib.h>

#include "service/base/say.h"

struct helper {
    const struct parallel_calls *calls;
    void *item;
    int shard;
    pthread_t thread;
    bool has_thread;
};

static void *item_at(const struct parallel_calls *calls, size_t index)
{
    return (char *)calls->items + index * calls->item_bytes;
}

static void *run_helper(void *argument)
{
    const struct helper *helper = argument;
    (void)say_of_shard(helper->shard);
    if (helper->calls->thread_name != NULL) /* the sandbox lets a thread name only itself */
        (void)pthread_setname_np(pthread_self(), helper->calls->thread_name);
    helper->calls->call(helper->item);
    return NULL;
}

static void start_helpers(const struct parallel_calls *calls, struct helper *helpers)
{
    int shard = say_of_shard(SAY_NO_SHARD);
    (void)say_of_shard(shard);
    for (size_t i = 0; i < calls->count; i++) {
        struct helper *helper = &helpers[i];
        *helper = (struct helper){.calls = calls, .item = item_at(calls, i), .shard = shard};
        if (calls->needs_thread == NULL || calls->needs_thread(helper->item))
            helper->has_thread = pthread_create(&helper->thread, NULL, run_helper, helper) == 0;
    }
}

void parallel_run(const struct parallel_calls *calls)
{
    if (calls->count == 0)
        return;

    /* All threads start before the first direct call, because that call may wait too. */
    struct helper *helpers = calloc(calls->count, sizeof *helpers);
    if (helpers != NULL)
        start_helpers(calls, helpers);

    for (size_t i = 0; i < calls->count; i++) {
        if (helpers == NULL || !helpers[i].has_thread)
            calls->call(item_at(calls, i));
    }
    for (size_t i = 0; helpers != NULL && i < calls->count; i++) {
        if (helpers[i].has_thread)
            pthread_join(helpers[i].thread, NULL);
    }
    free(helpers);
}
