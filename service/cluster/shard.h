/*
 * shard.h - the state that the threads of one shard share.
 *
 * Only the loop's thread calls libraft. Other threads read the view that it publishes, and leave it wishes and chunks.
 */
#ifndef WALRUS_CLUSTER_SHARD_H
#define WALRUS_CLUSTER_SHARD_H

#include "service/cluster/cluster_config.h"
#include "service/cluster/node_files.h"
#include "service/replica/image.h"
#include "service/replica/view.h"

#define COMPLAINTS_KEPT 16
#define ANY_VOTER UINT64_MAX

/* A chunk that a follower has forwarded. */
struct forwarded {
    struct forwarded *prev, *next;
    struct buffer bytes;
};

/* What the leader should do. It clears a wish when it takes it up or stops leading, and the wisher repeats it. */
struct wishes {
    uint64_t add_id;
    char add_address[ADDRESS_MAX];
    uint64_t remove_id;
    uint64_t transfer_id; /* or ANY_VOTER */
    bool rotate;          /* a topic segment was sealed */
};

struct shard {
    /* Constant while threads run. */
    uint64_t id;
    struct cluster_config config;
    struct node_files files;
    struct identity identity;
    uint64_t started_ns;
    struct outbox *outbox;
    struct service *service;
    int wake_fd; /* an eventfd that the loop watches */

    struct machine machine;
    atomic_bool wake_pending;
    atomic_bool leads;
    atomic_bool stopping;
    atomic_bool failed;
    _Atomic uint64_t stored_index; /* of the stored image */
    _Atomic uint64_t fetch_done_bytes;
    _Atomic uint64_t fetch_total_bytes;

    pthread_mutex_t mutex;  /* guards the rest */
    pthread_cond_t changed; /* leader, term or members have changed, or the shard is stopping */
    pthread_cond_t to_forward;
    bool forward_due;
    struct shard_view view;
    struct image *image; /* the stored one */
    struct wishes wishes;
    struct forwarded *inbox;
    unsigned inbox_count;
    struct {
        uint64_t hash;
        uint64_t time_ms;
    } complaints[COMPLAINTS_KEPT];
    unsigned next_complaint;
};

void shard_wake_loop(struct shard *shard);

/* For outbox_config.wake. */
void shard_wake_sender(void *shard);

void shard_view(struct shard *shard, struct shard_view *view);

/* The leader's id and address, and the term. The id is 0 if no leader is known. */
uint64_t shard_leader(struct shard *shard, uint64_t *term, char address[ADDRESS_MAX]);

/* Waits for a change of the view, or for `ms`. False once the shard is stopping. */
bool shard_wait(struct shard *shard, uint64_t ms);

/* Sets `stopping` and wakes all who wait. */
void shard_begin_stop(struct shard *shard);

/* A reference to the stored image. */
struct image *shard_image(struct shard *shard);

/* Makes `image` the stored one, and takes its reference over. NULL is allowed. */
void shard_set_image(struct shard *shard, struct image *image);

/* Takes the bytes of a forwarded chunk over. Drops it if too many are waiting. */
void shard_receive_chunk(struct shard *shard, struct buffer *bytes);

/* The oldest forwarded chunk, in place of `bytes`. False if there is none. */
bool shard_next_chunk(struct shard *shard, struct buffer *bytes);

/* Reports that the node cannot go on, and fails all requests. */
void shard_fail(struct shard *shard, const struct walrus_error *error);

/* Warns, unless the same text was printed in the last half minute. */
__attribute__((format(printf, 2, 3))) void shard_complain(struct shard *shard, const char *format, ...);

/* pthread_create() with an error for users. */
enum walrus_code shard_start_thread(pthread_t *thread, const char *name, void *(*run)(void *), void *argument,
                                    struct walrus_error *error);

#endif
