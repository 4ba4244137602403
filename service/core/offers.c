/* offers.c - named requests: what a process offers, and the state that it holds for each caller. */
#include "service/core/backend.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

const struct service_offer *service_find_offer(struct service *service, const char *name)
{
    for (const struct offer_node *node = service->offers; node != NULL; node = node->next) {
        if (strcmp(node->offer.name, name) == 0)
            return &node->offer;
    }
    return NULL;
}

enum walrus_code service_offer(struct service *service, const struct service_offer *offer, struct walrus_error *error)
{
    struct offer_node *node = malloc(sizeof *node);
    if (node == NULL)
        return service_fail_memory(error, "offer a request");
    pthread_mutex_lock(&service->listen_mutex);
    bool taken = service_find_offer(service, offer->name) != NULL;
    if (!taken) {
        *node = (struct offer_node){.offer = *offer, .next = service->offers};
        service->offers = node;
    }
    pthread_mutex_unlock(&service->listen_mutex);
    if (!taken)
        return WALRUS_OK;
    free(node);
    return service_fail(error, WALRUS_E_EXISTS, EEXIST, "cannot offer the request '%s' twice", offer->name);
}

/* NULL without memory. */
static struct caller_state *find_state(struct service_caller *caller, void (*release)(void *held))
{
    struct caller_state *state = caller->states;
    while (state != NULL && state->release != release)
        state = state->next;
    if (state == NULL && (state = malloc(sizeof *state)) != NULL) {
        *state = (struct caller_state){.release = release, .next = caller->states};
        caller->states = state;
    }
    return state;
}

void service_caller_end(struct service_caller *caller)
{
    while (caller->states != NULL) {
        struct caller_state *state = caller->states;
        caller->states = state->next;
        if (state->held != NULL)
            state->release(state->held);
        free(state);
    }
}

enum walrus_code service_answer(struct service *service, struct service_caller *caller, const char *name,
                                const struct walrus_slice *argument, struct service_reply *reply,
                                struct walrus_error *error)
{
    const struct service_offer *offer = service_find_offer(service, name);
    if (offer == NULL)
        return service_fail(error, WALRUS_E_VERSION, ENOSYS,
                            "the process that holds the log does not offer the request '%s'", name);
    if (offer->release == NULL)
        return offer->handle(argument, reply, offer->context, error);
    struct caller_state *state = find_state(caller, offer->release);
    if (state == NULL)
        return service_fail_memory(error, "answer a request");
    reply->held = state->held;
    enum walrus_code code = offer->handle(argument, reply, offer->context, error);
    state->held = reply->held;
    return code;
}

enum walrus_code service_request(struct service *service, const char *name, const struct walrus_slice *argument,
                                 struct service_reply *reply, struct walrus_error *error)
{
    const struct walrus_slice nothing = {.data = ""};
    struct service_reply got = {0};
    struct walrus_error own;
    argument = argument != NULL ? argument : &nothing;
    error = error != NULL ? error : &own;
    enum walrus_code code = service->backend->request != NULL
                                ? service->backend->request(service, name, argument, &got, error)
                                : service_answer(service, &service->caller, name, argument, &got, error);
    char *ended = code == WALRUS_OK ? realloc(got.data, got.length + 1) : NULL;
    if (ended == NULL) {
        free(got.data);
        return code != WALRUS_OK ? code : service_fail_memory(error, "receive a reply");
    }
    ended[got.length] = '\0';
    *reply = (struct service_reply){.data = ended, .length = got.length};
    return WALRUS_OK;
}
