/* fuzz_batch.c - the language of `.batch`, in pieces as the first byte says. */
#include <string.h>

#include "service/parse/batch_parser.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct batch_parser parser;
    const struct batch_limits limits = {.entry_count = 20, .total_bytes = 5000, .entry_bytes = 2000};
    size_t piece = size > 0 && data[0] > 0 ? data[0] : 1;
    batch_parser_init(&parser, &limits);
    for (size_t at = 1; at < size; at += piece) {
        size_t left = size - at < piece ? size - at : piece;
        const void *next = data + at;
        while (left > 0) {
            size_t before = left;
            enum batch_event event = batch_parser_feed(&parser, &next, &left);
            MUST(left < before && (const uint8_t *)next + left <= data + size);
            MUST(event != BATCH_MORE || left == 0);
            MUST(event != BATCH_FAILED || (left == 0 && parser.failed_errno != 0 && parser.reason[0] != '\0'));
            if (event != BATCH_COMMIT) {
                continue;
            }
            MUST(parser.entry_count <= limits.entry_count);
            uint64_t total = 0;
            for (size_t i = 0; i < parser.entry_count; i++) {
                const struct batch_staged_entry *entry = &parser.entries[i];
                MUST(entry->topic < parser.topic_count && entry->length <= limits.entry_bytes);
                MUST(walrus_name_is_valid(parser.topics[entry->topic]));
                volatile uint8_t sum = 0;
                for (size_t b = 0; b < entry->length; b++) {
                    sum = (uint8_t)(sum + parser.data[entry->offset + b]);
                }
                MUST(walrus_metadata_check(batch_parser_metadata(&parser, i), entry->length, NULL) == WALRUS_OK);
                total += entry->length + entry->metadata_length;
            }
            MUST(total <= limits.total_bytes);
            batch_parser_reset(&parser);
        }
    }
    batch_parser_fini(&parser);
    return 0;
}
