/*
 * topic_uses.h - which running process made a topic, or read it: what its deletion means may hang on it.
 *
 * Not a matter of nodes: the kernel may forget a topic's nodes between a read and the deletion. Each is remembered
 * once, however often it is repeated, until its process has ended or 65,536 others are newer. Thread-safe.
 */
#ifndef WALRUSFS_TOPIC_USES_H
#define WALRUSFS_TOPIC_USES_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/*
 * TOPIC_UNLINKED is for a partition, and TOPIC_READ also for its directory: see partition_names.h.
 * TOPIC_NAME_LEFT is for a name, whose checksum stands in place of the id.
 */
enum topic_use_kind { TOPIC_MADE = 1, TOPIC_READ, TOPIC_UNLINKED, TOPIC_NAME_LEFT };

struct handover;
struct topic_use;

struct topic_uses {
    pthread_mutex_t mutex;   /* guards the rest */
    struct topic_use *uses;  /* a hash table, the oldest first */
    struct topic_use *sweep; /* where topic_uses_forget_ended() goes on */
};

void topic_uses_init(struct topic_uses *uses);
void topic_uses_fini(struct topic_uses *uses);

/*
 * Remembers a use by the process `caller`. Without memory it is not remembered. A restored log gives ids out again, so
 * a topic is known by its id and its time of creation.
 */
void topic_uses_add(struct topic_uses *uses, uint64_t topic_id, uint64_t created_ns, pid_t caller,
                    enum topic_use_kind kind);

/* The process has deleted the topic: its own uses of it go. */
void topic_uses_forget_topic(struct topic_uses *uses, uint64_t topic_id, pid_t caller);

/* Forgets the uses by processes that have ended. A system call for each; one caller at a time. */
void topic_uses_forget_ended(struct topic_uses *uses);

/* How many are remembered. */
size_t topic_uses_count(struct topic_uses *uses);

/* Whether this process did so, and not one that had its number before. Reads /proc. */
bool topic_uses_has(struct topic_uses *uses, uint64_t topic_id, uint64_t created_ns, pid_t caller,
                    enum topic_use_kind kind);

/* For a restart, while no other thread runs. */
void topic_uses_save(const struct topic_uses *uses, struct handover *state);
void topic_uses_restore(struct topic_uses *uses, const struct handover *state);

#endif
