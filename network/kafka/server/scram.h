/* scram.h - the server's side of SCRAM (RFC 5802), without channel binding. */
#ifndef WALRUS_KAFKA_SCRAM_H
#define WALRUS_KAFKA_SCRAM_H

#include "service/base/wire.h"

#define SCRAM_SALT_BYTES 18
#define SCRAM_NONCE_MAX 256

/* Zero it and set is_sha512. End it with scram_end(). */
struct scram {
    bool is_sha512;
    uint8_t salt[SCRAM_SALT_BYTES];
    char nonce[SCRAM_NONCE_MAX]; /* the client's part and the server's */
    struct buffer binding;       /* how the client's second message must start */
    struct buffer transcript;    /* what both sides sign */
};

/* Takes the client's first message. Gives the user's name, and appends the challenge. False if it is malformed. */
bool scram_start(struct scram *scram, const char *message, char *user, size_t user_size, struct buffer *reply);

/* Takes the second message. True if it proves the password; the server's own proof is then appended. */
bool scram_finish(struct scram *scram, const char *message, const char *password, struct buffer *reply);

void scram_end(struct scram *scram);

#endif
