/* fuzz_mutation.c - any bytes decode to a mutation or are refused. What decodes has one encoding, which decodes again.
 */
#include <string.h>

#include "fuzz.h"
#include "service/core/mutation_codec.h"

/* Of exactly the encoded size, so that a sanitizer sees a step too far. */
static uint8_t *encode(const struct mutation *mutation, size_t *length)
{
    *length = mutation_encoded_size(mutation);
    uint8_t *bytes = malloc(*length);
    MUST(bytes != NULL && mutation_encode(mutation, bytes) == *length);
    return bytes;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct decoded_mutation first;
    struct decoded_mutation second;
    size_t first_length;
    size_t second_length;
    enum walrus_code code = mutation_decode(data, size, &first, NULL);
    if (code != WALRUS_OK) {
        MUST(code == WALRUS_E_INVALID || code == WALRUS_E_VERSION);
        return 0;
    }
    uint8_t *first_bytes = encode(&first.mutation, &first_length);
    MUST(first_length <= size);
    MUST(mutation_decode(first_bytes, first_length, &second, NULL) == WALRUS_OK);
    uint8_t *second_bytes = encode(&second.mutation, &second_length);
    MUST(second_length == first_length && memcmp(first_bytes, second_bytes, first_length) == 0);
    decoded_mutation_free(&first);
    decoded_mutation_free(&second);
    free(first_bytes);
    free(second_bytes);
    return 0;
}
