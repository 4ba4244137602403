/*
 * rename.h - COMMAND_RENAME, which gives a topic another name in one step.
 *
 * It is for the reconciler, which must also work at level 4, before MUTATION_TOPIC_RENAME. It renames by an unlink and
 * a restore. As two commands, they would lose the topic if undo were turned off before the first, or if the second
 * never came.
 */
#ifndef WALRUS_MACHINE_RENAME_H
#define WALRUS_MACHINE_RENAME_H

#include "service/base/wire.h"
#include "network/cluster/machine/fence.h"

struct renaming {
    uint64_t id; /* of the topic that must have `name` */
    uint64_t ticket;
    const char *name;
    const char *new_name;
};

void rename_encode(const struct renaming *renaming, struct buffer *body);

/* The replica that applies the command. */
struct rename_site {
    struct service *service;
    const struct fence *fence;
    struct walrus_stamp stamp;
};

/* After a refusal, the topic has its old name. */
enum walrus_code rename_apply(const struct rename_site *site, const uint8_t *body, size_t size,
                              struct walrus_error *error);

#endif
