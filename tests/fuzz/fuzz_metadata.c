/*
 * fuzz_metadata.c - any bytes as an entry's metadata. Reading stays within them. What an append accepts has one
 * encoding, and stays the same through a record, a dead-letter move and the language of .batch.
 */
#include <string.h>

#include "format/metadata.h"
#include "fuzz.h"
#include "service/parse/batch_parser.h"
#include "service/report/metadata_json.h"

static uint8_t built[WALRUS_METADATA_BUFFER_BYTES];

static bool is_same(struct walrus_slice one, struct walrus_slice other)
{
    return one.length == other.length && (one.length == 0 || memcmp(one.data, other.data, one.length) == 0);
}

static void through_a_record(struct walrus_slice metadata)
{
    size_t extension = metadata_extension_bytes(metadata);
    uint8_t *bytes = malloc(METADATA_LENGTH_BYTES + extension);
    MUST(bytes != NULL);
    uint8_t *payload = bytes + METADATA_LENGTH_BYTES + extension;
    metadata_store(metadata, payload - extension);
    MUST(metadata_unpack(payload, extension) == metadata.length && is_same(metadata_before(payload), metadata));
    free(bytes);
}

static void through_a_batch(struct walrus_slice metadata)
{
    const struct batch_limits limits = {.entry_count = 1, .total_bytes = 1 << 20, .entry_bytes = 1 << 20};
    struct batch_parser parser;
    struct buffer text = {0};
    if (batch_add_metadata_lines(&text, metadata)) {
        buffer_printf(&text, "t\t\nCOMMIT\n");
        const void *next = text.bytes;
        size_t left = text.length;
        batch_parser_init(&parser, &limits);
        MUST(batch_parser_feed(&parser, &next, &left) == BATCH_COMMIT);
        MUST(is_same(batch_parser_metadata(&parser, 0), metadata));
        batch_parser_fini(&parser);
    }
    buffer_free(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct dead_letter_origin origin = {.topic = "t", .group = "g", .reason = "rejected", .detail = "why"};
    const struct walrus_slice given = {data, size};
    const struct walrus_slice metadata = metadata_without_mark(given); /* as an append stores it */
    struct walrus_field field;
    struct buffer json = {0};
    size_t length = 0;
    if (size > sizeof built)
        return 0;
    for (struct walrus_slice rest = metadata; walrus_metadata_next(&rest, &field);)
        MUST(walrus_metadata_add(built, sizeof built, &length, &field, NULL) == WALRUS_OK);
    json_add_metadata(&json, metadata);
    MUST(!json.failed && (json.length == 0 || memchr(json.bytes, '\n', json.length) == NULL));
    buffer_free(&json);
    bool is_valid = walrus_metadata_check(given, 0, NULL) == WALRUS_OK;
    MUST(!is_valid || is_same((struct walrus_slice){built, length}, metadata));
    const struct walrus_slice letter = {built, metadata_of_dead_letter(metadata, &origin, built)};
    if (is_valid) {
        MUST(walrus_metadata_check(letter, 0, NULL) == WALRUS_OK);
        MUST(walrus_metadata_find(letter, WALRUS_FIELD_HEADER, "walrus.reason", &field) && field.value.length == 8);
        static uint8_t back[WALRUS_METADATA_BUFFER_BYTES];
        const struct walrus_slice redriven = {back, metadata_of_redriven(letter, &origin, back)};
        MUST(redriven.length == 0 || (walrus_metadata_check(redriven, 0, NULL) == WALRUS_OK &&
                                      metadata_is_redriven(redriven) && metadata_is_redriven_to(redriven, "g")));
        through_a_record(metadata);
        through_a_batch(metadata);
    }
    return 0;
}
