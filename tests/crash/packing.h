/* packing.h - makes a rig pack its log far more often than a user's log would. */
#ifndef WALRUS_TESTS_PACKING_H
#define WALRUS_TESTS_PACKING_H

#include <walrus/walrus_compress.h>

#include "../support/payload.h"

/* Weak, so that all files of a program share it. */
extern bool packing_is_forced;
__attribute__((weak)) bool packing_is_forced;

static inline void packing_force(void)
{
    packing_is_forced = true;
    payload_shrinks = true;
}

/* The log's thread, if it has one, then packs each block at once. */
static inline enum walrus_code packing_turn_on(struct walrus_log *log, struct walrus_error *error)
{
    walrus_compression_set_delay(log, 0);
    return walrus_compression_set(log, true, error);
}

/* Packs the topic, or with NULL all topics. */
static inline enum walrus_code packing_finish(struct walrus_log *log, struct walrus_topic *topic,
                                              struct walrus_error *error)
{
    struct walrus_packing packing = {0};
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && !packing.complete)
        code = walrus_compress_step(log, topic, &packing, error);
    return code;
}

static inline struct walrus_space packing_space(struct walrus_log *log)
{
    struct walrus_compression_info info;
    walrus_compression_info(log, &info);
    return info.space;
}

#endif
