/* cases.h - what the engine's known bugs of space share: lines of a web server, and the choice of one case. */
#ifndef WALRUS_TESTS_SPACE_CASES_H
#define WALRUS_TESTS_SPACE_CASES_H

#include <walrus/walrus_compress.h>

#include "temp_log.h"

#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)
#define VISIT_BYTES_MAX 256U
#define VISITS_MAX 1000U

/* Appends up to VISITS_MAX lines as one batch. `gzip -6` leaves less than a twentieth of such lines. */
HELPER enum walrus_code append_visits(struct walrus_topic *topic, size_t count, struct walrus_error *error)
{
    static char lines[VISITS_MAX][VISIT_BYTES_MAX];
    static struct walrus_slice slices[VISITS_MAX];
    struct walrus_topic_info info;
    REQUIRE(count <= VISITS_MAX && walrus_topic_info(topic, &info, NULL) == WALRUS_OK);
    for (size_t i = 0; i < count; i++) {
        uint64_t key = info.next_sequence + i;
        uint64_t drawn = random_next(&key);
        int length =
            snprintf(lines[i], sizeof(lines[i]),
                     "10.0.%u.%u - - \"GET /shop/item/%u HTTP/1.1\" 200 %u \"https://shop.example/catalog/all\""
                     " \"Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0\""
                     " upstream=shop-backend cache=miss tls=TLSv1.3",
                     (unsigned)(drawn % 4), (unsigned)((drawn >> 8) % 50), (unsigned)((drawn >> 16) % 300),
                     (unsigned)((drawn >> 32) % 9000));
        slices[i] = (struct walrus_slice){lines[i], (size_t)length};
    }
    return walrus_append_batch(topic, slices, count, 0, NULL, error);
}

/* The commands and the daemon turn compression on for a new log. The library does not. */
HELPER void open_compressed(struct temp_log *temp)
{
    temp_log_open(temp);
    OK(walrus_compression_set(temp->log, true, &failure));
}

/* The test then does the work of the janitor and the packer. */
HELPER void open_without_threads(struct temp_log *temp)
{
    memory_disk_knobs(temp->disk)->threads = false;
    open_compressed(temp);
}

HELPER enum walrus_code compress_all(struct temp_log *temp, struct walrus_error *error)
{
    struct walrus_packing packing = {0};
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && !packing.complete)
        code = walrus_compress_step(temp->log, NULL, &packing, error);
    return code;
}

HELPER struct walrus_space space_of(struct walrus_topic *topic)
{
    struct walrus_space space;
    walrus_topic_space(topic, &space);
    return space;
}

HELPER void close_with_topic(struct temp_log *temp, struct walrus_topic *topic)
{
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Without an argument, every case runs. */
HELPER void choose_case(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
}

#endif
