/*
 * The control socket and its messages under requests at random: nearly right, cut off, and not right at all. For
 * sanitizers.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "control_rig.h"

#define FUZZ_CLIENTS 400
#define FUZZ_REQUESTS 12
/* So many requests must have made sense. How many clients that takes is chance, some 350: more come until it is so. */
#define FUZZ_SERVED 400
#define FUZZ_CLIENTS_MAX 600

static void bytes_at_random_are_read_safely(void **state)
{
    (void)state;
    static const struct row_type *const tables[] = {&row_error,   &row_log_info,    &row_topic_info, &row_settings,
                                                    &row_node,    &row_consistency, &row_group,      &row_cursor,
                                                    &row_receipt, &row_limits};
    struct random_source seed = rig_seed();
    for (unsigned round = 0; round < 20000; round++) {
        size_t length = random_below(&seed, 200);
        uint8_t *bytes = malloc(length + 1); /* of that size, so that a sanitizer sees a step too far */
        uint8_t to[1024] __attribute__((aligned(16)));
        assert_non_null(bytes);
        for (size_t i = 0; i < length; i++) {
            bytes[i] = random_below(&seed, 3) == 0 ? (uint8_t)random_next(&seed) : (uint8_t)random_below(&seed, 12);
        }
        uint8_t *exact = realloc(bytes, length > 0 ? length : 1);
        struct wire_reader reader = {.at = exact, .left = length};
        while (!reader.failed && reader.left > 0) {
            switch (random_below(&seed, 3)) {
            case 0:
                (void)wire_number(&reader);
                break;
            case 1:
                assert_true(strlen(row_get_text(&reader)) <= length);
                break;
            default:
                row_get(&reader, tables[random_below(&seed, sizeof tables / sizeof tables[0])], to);
                break;
            }
        }
        free(exact);
    }
}

/* ---- fuzzing ----------------------------------------------------------------------------------------------------- */

static uint64_t any_number(struct random_source *seed)
{
    switch (random_below(seed, 12)) {
    case 0:
        return UINT64_MAX - random_below(seed, 3);
    case 1:
        return UINT32_MAX + random_below(seed, 3);
    case 2:
        return random_next(seed);
    default:
        return random_below(seed, 7);
    }
}

static void put_any_bytes(struct buffer *body, struct random_source *seed)
{
    for (uint64_t left = random_below(seed, 60); left > 0; left--) {
        uint8_t byte = (uint8_t)random_next(seed);
        buffer_append(body, &byte, 1);
    }
}

static void put_any_settings(struct buffer *body, struct random_source *seed)
{
    struct walrus_topic_settings settings = {
        .attributes = {.mode = (uint32_t)any_number(seed)},
        .sync = {.mode = (enum walrus_sync_mode)random_below(seed, 5), .interval_ms = (uint32_t)any_number(seed)},
        .framing = (enum walrus_framing)random_below(seed, 4),
        .retention = {.mode = (enum walrus_retention_mode)random_below(seed, 6), .limit = any_number(seed)}};
    row_put(body, &row_settings, &settings);
}

static void put_any_entries(struct buffer *body, struct random_source *seed, bool with_topics)
{
    uint64_t count = random_below(seed, 9);
    wire_put_number(body, random_below(seed, 8) == 0 ? any_number(seed) : count);
    for (uint64_t i = 0; i < count; i++) {
        if (with_topics) {
            wire_put_number(body, 1 + random_below(seed, 3));
        }
        wire_put_number(body, random_below(seed, 20) == 0 ? any_number(seed) : 4);
    }
    for (uint64_t i = 0; i < count; i++) {
        buffer_append(body, "four", 4);
    }
}

/* Some of these lists have as many blocks as there are entries. Most blocks are a valid key. */
static void put_any_metadata(struct buffer *body, struct random_source *seed)
{
    struct buffer list = {0};
    for (uint64_t i = random_below(seed, 9); i > 0; i--) {
        wire_put_block(&list, "\1\1\0k", random_below(seed, 8) == 0 ? random_below(seed, 4) : 4);
    }
    wire_put_block(body, list.bytes, list.length);
    buffer_free(&list);
}

/* The shapes of fields: h a topic, k a cursor, n a number, t a text, f a number of flags, s settings, l limits,
 * e entries with their lengths, E with their topics too, m metadata, p payload, o any operation with its fields. */
static void put_any(struct buffer *body, struct random_source *seed, char kind);

static void put_any_operation(struct buffer *body, struct random_source *seed)
{
    static const char *const field_shapes[32] = {
        "h",   "k", "t",          "t",        "n",        "f",        "n",        "n",       "f",
        "nn",  "l", "l",          "s",        "s",        "fft",      "l",        "f",       "f",
        "nff", "", "ft", "t", "", "t", [24] = "nnt", [25] = "n", [26] = "m", [27] = "t", [28] = "e", [29] = "E",
        [30] = "n"};
    uint64_t number = random_below(seed, READ_OPERATION(QUERY_KIND_END) + OPERATIONS_END - READ_OPERATIONS_END + 1);
    if (number >= READ_OPERATION(QUERY_KIND_END)) {
        number += READ_OPERATIONS_END - READ_OPERATION(QUERY_KIND_END);
    }
    uint64_t fields = operation_of(number)->fields & (random_below(seed, 4) == 0 ? random_next(seed) : UINT64_MAX);
    if (random_below(seed, 2) == 0) {
        fields &= ~(uint64_t)FIELD_METADATA;
    }
    if (random_below(seed, 2) == 0) {
        fields &= ~(uint64_t)(FIELD_PRODUCER | FIELD_PARTITIONS | FIELD_TICKET);
    }
    wire_put_number(body, number);
    wire_put_number(body, fields);
    for (unsigned bit = 0; bit < 32; bit++) {
        for (const char *shape = (fields >> bit & 1) != 0 ? field_shapes[bit] : ""; *shape != '\0'; shape++) {
            put_any(body, seed, *shape);
        }
    }
}

static void put_any(struct buffer *body, struct random_source *seed, char kind)
{
    static const char *const texts[] = {"t",       "a/b", "default", "g",        "",     "..",
                                        ".hidden", "@g",  "new",     "\x01\x02", "a/b/c"};
    struct walrus_read_limits limits = {.max_bytes = (size_t)any_number(seed), .max_entries = (size_t)any_number(seed)};
    switch (kind) {
    case 'o':
        put_any_operation(body, seed);
        break;
    case 't':
        row_put_text(body, texts[random_below(seed, sizeof texts / sizeof texts[0])]);
        break;
    case 'h':
        wire_put_number(body, random_below(seed, 10) == 0 ? any_number(seed) : 1 + random_below(seed, 3));
        break;
    case 'k':
        wire_put_number(body, random_below(seed, 10) == 0 ? any_number(seed) : 4);
        break;
    case 'f':
        wire_put_number(body, random_below(seed, 16));
        break;
    case 's':
        put_any_settings(body, seed);
        break;
    case 'l':
        row_put(body, &row_limits, &limits);
        break;
    case 'e':
    case 'E':
        put_any_entries(body, seed, kind == 'E');
        break;
    case 'm':
        put_any_metadata(body, seed);
        break;
    case 'p':
        put_any_bytes(body, seed);
        break;
    default:
        wire_put_number(body, any_number(seed));
        break;
    }
}

/* True as long as the connection is worth another request. */
static bool fuzz_request(int fd, struct random_source *seed, uint64_t *served)
{
    struct buffer body = {0};
    struct wire_reader reply;
    uint8_t *reply_body;
    uint32_t call = random_below(seed, 8) != 0 ? CONTROL_OPERATE : (uint32_t)(1 + random_below(seed, CONTROL_CALL_END));
    const char *shape = call == CONTROL_OPERATE ? "o" : call == CONTROL_REQUEST ? "tp" : "n";
    bool goes_on = true;
    for (; *shape != '\0'; shape++) {
        put_any(&body, seed, *shape);
    }
    if (random_below(seed, 12) == 0) {
        put_any_bytes(&body, seed);
    }
    if (body.length > 0 && random_below(seed, 12) == 0) {
        body.bytes[random_below(seed, body.length)] ^= (uint8_t)(1u << random_below(seed, 8));
    }
    if (body.length > 0 && random_below(seed, 12) == 0) {
        body.length = random_below(seed, body.length);
    }
    uint8_t head[CONTROL_HEADER_BYTES];
    struct control_header header = {.body_bytes = (uint32_t)body.length, .kind = call};
    bool honest = random_below(seed, 25) != 0;
    if (!honest) {
        header.body_bytes = (uint32_t)any_number(seed);
        header.flags = (uint32_t)random_below(seed, 2);
    }
    control_header_encode(&header, head);
    goes_on = client_send_bytes(fd, head, sizeof head) && client_send_bytes(fd, body.bytes, body.length) && honest;
    /* A wait with a long time-out, and a length that is not true, have no answer that one could wait for. */
    uint64_t number = call == CONTROL_OPERATE && body.length >= 8 ? wire_load64(body.bytes) : 0;
    goes_on = goes_on && number != READ_OPERATION(QUERY_TOPIC_WAIT) && number != READ_OPERATION(QUERY_TOPIC_WATCH);
    if (goes_on && (call == CONTROL_WATCH_LOG || call == CONTROL_AWAIT_JOB)) {
        goes_on = false;
    } else if (goes_on) {
        int code = client_receive(fd, &reply_body, &reply);
        free(reply_body);
        goes_on = code >= 0;
        *served += code == WALRUS_OK;
    }
    buffer_free(&body);
    return goes_on;
}

/* A random request may have made a directory of "t". The later handles keep their numbers with another topic. */
static void open_first_topic(int fd)
{
    int code = client_try_topic(fd, "t", WALRUS_CREATE, NULL);
    if (code == WALRUS_E_NOT_TOPIC) {
        (void)client_open_topic(fd, "w");
    } else {
        assert_int_equal(code, WALRUS_OK);
    }
}

static void *fuzz_client(void *argument)
{
    struct random_source seed = {.state = *(uint64_t *)argument};
    uint64_t served = 0;
    for (unsigned i = 0; i < FUZZ_CLIENTS || (served <= FUZZ_SERVED && i < FUZZ_CLIENTS_MAX); i++) {
        int fd = client_greet();
        open_first_topic(fd);
        (void)client_open_topic(fd, "u");
        uint64_t topic = client_open_topic(fd, "v");
        (void)client_open_cursor(fd, topic,
                                 random_below(&seed, 2) == 0 ? WALRUS_AT_LEAST_ONCE : WALRUS_STRICTLY_AT_ONCE);
        for (unsigned k = 0; k < FUZZ_REQUESTS && fuzz_request(fd, &seed, &served); k++) {
        }
        close(fd);
    }
    *(uint64_t *)argument = served;
    return NULL;
}

static int look_at_topic(const struct walrus_node *node, void *context)
{
    struct service_topic *topic;
    struct walrus_topic_info info;
    struct walrus_error error;
    assert_int_equal(service_topic_open(rig_log, node->name, 0, NULL, &topic, &error), WALRUS_OK);
    assert_int_equal(service_topic_info(topic, &info, &error), WALRUS_OK);
    assert_true(info.first_sequence <= info.next_sequence);
    assert_true(info.settings.framing <= WALRUS_FRAMING_NUL);
    assert_in_range(info.settings.sync.mode, WALRUS_SYNC_EACH, WALRUS_SYNC_NONE);
    assert_in_range(info.settings.retention.mode, WALRUS_RETAIN_CONSUMED, WALRUS_RETAIN_AGE);
    service_topic_close(topic);
    ++*(unsigned *)context;
    return 0;
}

static void requests_at_random_do_no_harm(void **state)
{
    (void)state;
    struct random_source seed = rig_seed();
    uint64_t seeds[2] = {random_next(&seed), random_next(&seed)};
    pthread_t threads[2];
    struct walrus_error error;
    unsigned topics = 0;
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, fuzz_client, &seeds[i]), 0);
    }
    for (unsigned i = 0; i < 2; i++) {
        pthread_join(threads[i], NULL);
        assert_true(seeds[i] > FUZZ_SERVED);
    }
    rig_wait_until_alone();
    rig_still_serves();
    control_server_stop(&rig_server);
    assert_int_equal(atomic_load(&rig_server.large_bytes), 0);

    /* The log is one that opens again, with nothing odd in it. */
    assert_int_equal(service_close(rig_log, &error), WALRUS_OK);
    struct walrus_options options = rig_log_options();
    assert_int_equal(service_open_local(&options, &rig_log, &error), WALRUS_OK);
    assert_int_equal(service_list_topics(rig_log, look_at_topic, &topics, &error), WALRUS_OK);
    assert_true(topics > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bytes_at_random_are_read_safely),
        cmocka_unit_test_setup_teardown(requests_at_random_do_no_harm, rig_start, rig_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
