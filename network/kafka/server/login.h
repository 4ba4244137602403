/* login.h - SASL. The user's name is a credential's identity, and the password is its secret in hexadecimal. */
#ifndef WALRUS_KAFKA_LOGIN_H
#define WALRUS_KAFKA_LOGIN_H

#include "network/kafka/server/client.h"

kafka_handler kafka_sasl_handshake;
kafka_handler kafka_sasl_authenticate;

/* After version 0 of the handshake, a whole frame is a token. Appends the answer to client->out, or returns false. */
bool kafka_login_take_bare(struct kafka_client *client, struct walrus_slice token);

/* False once the client's credential has expired or was revoked. */
bool kafka_login_is_valid(struct kafka_client *client);

/* The same before a request. It may wait, and is also false if this node cannot know the revocations. */
bool kafka_login_admits_request(struct kafka_client *client);

/* Frees a login that is in progress. */
void kafka_login_end(struct kafka_client *client);

#endif
