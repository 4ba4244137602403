/* client_nodes.h - the addresses that a client tries: those of its URL, then those that nodes have told it of. */
#ifndef WALRUS_CLIENT_CLIENT_NODES_H
#define WALRUS_CLIENT_CLIENT_NODES_H

#include "service/base/wire.h"
#include "service/net/address.h"
#include "service/net/log_url.h"

#define CLIENT_NODES_MAX 64U /* half of them may come from the URL */

struct client_nodes {
    char addresses[CLIENT_NODES_MAX][ADDRESS_MAX];
    unsigned given_count;
    unsigned count;
    unsigned next;
    unsigned redirect_count;
};

/* WALRUS_E_INVALID unless the text is a list of addresses after the scheme. Resolves nothing. */
enum walrus_code client_check_url(const char *url, struct walrus_error *error);

enum walrus_code client_nodes_parse(struct client_nodes *nodes, const char *url, struct walrus_error *error);

/* Replaces the learned addresses with the texts to the end of `list`, unless there are none. */
void client_nodes_learn(struct client_nodes *nodes, struct wire_reader *list);

/* As client_nodes_learn(), and makes one of them the next. They take turns at that. */
void client_nodes_redirect(struct client_nodes *nodes, struct wire_reader *list);

/* Adds the addresses that `nodes` lacks, as far as there is room. */
void client_nodes_merge(struct client_nodes *nodes, const struct client_nodes *more);

/* Returns each address in turn. */
const char *client_nodes_next(struct client_nodes *nodes);

#endif
