/*
 * compression.h - compressed storage (walrus_compress.h) as the programs use it: the setting, and packing at once.
 *
 * The setting is a mutation, so every replica has it. Packing is a named request, because it changes only the copy of
 * the process that answers.
 */
#ifndef WALRUS_SERVICE_COMPRESSION_H
#define WALRUS_SERVICE_COMPRESSION_H

#include "service/core/service.h"

/* ---- the setting ---- */

/* What the user of a program has asked for. All zero: nothing. */
struct compression_options {
    enum walrus_compression setting;
    bool has_delay;
    uint64_t delay_ms;
};

enum walrus_code compression_parse_setting(const char *text, struct compression_options *options,
                                           struct walrus_error *error);
enum walrus_code compression_parse_delay(const char *text, struct compression_options *options,
                                         struct walrus_error *error);

/* Fills `options` from WALRUS_COMPRESS and WALRUS_COMPRESS_DELAY. */
enum walrus_code compression_read_environment(struct compression_options *options, struct walrus_error *error);

/* Gives an open log the delay, if the options have one. */
void compression_use_delay(struct walrus_log *log, const struct compression_options *options);

enum walrus_code service_compression_set(struct service *service, bool is_on, struct walrus_error *error);

/* Puts the options into force. Without a setting in them, the log keeps its own. `changed` may be NULL. */
enum walrus_code service_compression_apply(struct service *service, const struct compression_options *options,
                                           bool *changed, struct walrus_error *error);

enum walrus_code service_topic_space(struct service_topic *topic, struct walrus_space *space,
                                     struct walrus_error *error);

/* ---- packing at once ---- */

#define COMPRESS_STEP_REQUEST "compress.step"

/* The progress of service_compress_step(). Zero it to begin. */
struct service_packing {
    uint64_t shard; /* private */
    struct walrus_packing progress;
};

/*
 * As walrus_compress_step(), on the copies that the process or node at the other end has. `topic` NULL: all topics.
 * WALRUS_E_NOT_FOUND if it has no copy of the topic.
 */
enum walrus_code service_compress_step(struct service *service, const char *topic, struct service_packing *packing,
                                       struct walrus_error *error);

/*
 * Packs what is due, for a program that is about to close its log. The work is one round of the engine, and more only
 * in proportion to `added_bytes`, which the program itself has left to be packed. Does nothing for a remote service.
 */
void service_compress_due(struct service *service, uint64_t added_bytes);

/* ---- for back ends ---- */

typedef enum walrus_code compress_stepper(struct service *service, const char *topic, struct service_packing *packing,
                                          struct walrus_error *error);

/* A step in the service's own log. */
compress_stepper compress_step_here;

/* The body of a handler of COMPRESS_STEP_REQUEST. */
enum walrus_code compress_answer(struct service *service, compress_stepper *step, const struct walrus_slice *argument,
                                 struct service_reply *reply, struct walrus_error *error);

#endif
