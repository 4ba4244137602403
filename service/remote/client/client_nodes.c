#include "service/remote/client/client_nodes.h"

#include <errno.h>
#include <stdio.h>

#include "service/core/rows.h"
#include "service/parse/words.h"

bool client_is_url(const char *text)
{
    return text != NULL && strncmp(text, CLIENT_SCHEME, strlen(CLIENT_SCHEME)) == 0;
}

static void add(struct client_nodes *nodes, const char *address)
{
    for (unsigned i = 0; i < nodes->count; i++) {
        if (strcmp(nodes->addresses[i], address) == 0)
            return;
    }
    (void)snprintf(nodes->addresses[nodes->count++], ADDRESS_MAX, "%s", address);
}

enum walrus_code client_nodes_parse(struct client_nodes *nodes, const char *url, struct walrus_error *error)
{
    char address[ADDRESS_MAX];
    bool is_valid = client_is_url(url);
    nodes->count = nodes->next = 0;
    for (const char *at = is_valid ? url + strlen(CLIENT_SCHEME) : url; is_valid; at++) {
        size_t length = strcspn(at, ",/");
        size_t kept = length;
        const char *start = word_trim(at, &kept);
        (void)snprintf(address, sizeof address, "%.*s", (int)kept, start);
        is_valid = length < ADDRESS_MAX && address_check(address, NULL) == WALRUS_OK;
        if (nodes->count == CLIENT_NODES_MAX / 2)
            return service_fail(error, WALRUS_E_INVALID, EINVAL, "give at most %u addresses; the others are learned",
                                CLIENT_NODES_MAX / 2);
        add(nodes, address);
        at += length;
        if (*at != ',') {
            is_valid = is_valid && (*at == '\0' || at[1] == '\0');
            break;
        }
    }
    nodes->given_count = nodes->count;
    if (is_valid)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "invalid address '%.200s' (expected " CLIENT_SCHEME "HOST:PORT[,HOST:PORT...])", url);
}

enum walrus_code client_check_url(const char *url, struct walrus_error *error)
{
    struct client_nodes nodes;
    return client_nodes_parse(&nodes, url, error);
}

void client_nodes_learn(struct client_nodes *nodes, struct wire_reader *list)
{
    if (list->left > 0)
        nodes->count = nodes->given_count;
    while (list->left > 0 && !list->failed && nodes->count < CLIENT_NODES_MAX) {
        const char *address = row_get_text(list);
        if (address_check(address, NULL) == WALRUS_OK)
            add(nodes, address);
    }
}

void client_nodes_redirect(struct client_nodes *nodes, struct wire_reader *list)
{
    unsigned places[CLIENT_NODES_MAX];
    unsigned count = 0;
    struct wire_reader again = *list;
    client_nodes_learn(nodes, list);
    while (again.left > 0 && !again.failed) {
        const char *address = row_get_text(&again);
        for (unsigned i = 0; i < nodes->count && count < CLIENT_NODES_MAX; i++) {
            if (strcmp(nodes->addresses[i], address) == 0)
                places[count++] = i;
        }
    }
    if (count > 0)
        nodes->next = places[nodes->redirect_count++ % count];
}

void client_nodes_merge(struct client_nodes *nodes, const struct client_nodes *more)
{
    for (unsigned i = 0; i < more->count && nodes->count < CLIENT_NODES_MAX; i++)
        add(nodes, more->addresses[i]);
}

const char *client_nodes_next(struct client_nodes *nodes)
{
    nodes->next %= nodes->count;
    return nodes->addresses[nodes->next++];
}
