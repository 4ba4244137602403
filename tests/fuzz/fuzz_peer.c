/* fuzz_peer.c - the greeting, call and reply between nodes. What decodes must survive being encoded. */
#include "fuzz.h"
#include "network/cluster/replica/peer_message.h"

static void expect_prefix(struct buffer *encoded, const struct buffer *input)
{
    MUST(encoded->length <= input->length && memcmp(encoded->bytes, input->bytes, encoded->length) == 0);
    buffer_free(encoded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct buffer input = {.bytes = (uint8_t *)data, .length = size};
    struct walrus_error error = {0};
    struct walrus_slice result;
    struct greeting greeting;
    struct peer_call call;
    struct buffer encoded = {0};
    if (greeting_decode(&input, &greeting, &error) == WALRUS_OK) {
        MUST(greeting.from_id != 0 && address_check(greeting.address, NULL) == WALRUS_OK);
        struct greeting again;
        greeting_encode(&greeting, &encoded);
        MUST(greeting_decode(&encoded, &again, &error) == WALRUS_OK);
        MUST(again.from_id == greeting.from_id && strcmp(again.address, greeting.address) == 0);
        buffer_free(&encoded);
    }
    if (peer_call_decode(&input, &call, &error) == WALRUS_OK) {
        MUST(call.operation != CALL_READ || call.arguments[2] <= PEER_READ_MAX);
        peer_call_encode(&call, &encoded);
        expect_prefix(&encoded, &input);
    }
    enum walrus_code code = peer_reply_decode(&input, &result, &error);
    if (code == WALRUS_OK)
        MUST((const uint8_t *)result.data + result.length == data + size);
    else
        MUST(error.code == code && memchr(error.message, '\0', sizeof error.message) != NULL);
    return 0;
}
