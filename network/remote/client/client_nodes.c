#include "network/remote/client/client_nodes.h"

#include <errno.h>
#include <stdio.h>

#include "service/core/rows.h"
#include "service/net/address_list.h"

static void add(struct client_nodes *nodes, const char *address)
{
    for (unsigned i = 0; i < nodes->count; i++) {
        if (strcmp(nodes->addresses[i], address) == 0)
            return;
    }
    (void)snprintf(nodes->addresses[nodes->count++], ADDRESS_MAX, "%s", address);
}

/* Each item of a list may be a whole URL, with a slash at its end. */
static const char *bare_address(char *item)
{
    size_t length = strlen(item);
    if (length > 0 && item[length - 1] == '/')
        item[length - 1] = '\0';
    return client_is_url(item) ? item + strlen(CLIENT_SCHEME) : item;
}

enum walrus_code client_nodes_parse(struct client_nodes *nodes, const char *url, struct walrus_error *error)
{
    char item[ADDRESS_MAX];
    bool is_valid = client_is_url(url);
    const char *list = is_valid ? url + strlen(CLIENT_SCHEME) : url;
    nodes->count = nodes->next = 0;
    while (is_valid && address_list_next(&list, item)) {
        const char *address = bare_address(item);
        is_valid = strchr(address, '/') == NULL && address_check(address, NULL) == WALRUS_OK;
        if (nodes->count == CLIENT_NODES_MAX / 2)
            return service_fail(error, WALRUS_E_INVALID, EINVAL, "give at most %u addresses; the others are learned",
                                CLIENT_NODES_MAX / 2);
        add(nodes, address);
    }
    nodes->given_count = nodes->count;
    if (is_valid && nodes->count > 0)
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
