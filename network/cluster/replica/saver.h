/*
 * saver.h - stores images. The applier's thread captures one, and a second thread syncs the log and writes it.
 *
 * A save that fails stays owed, and the node goes on with its earlier image. All calls are for the applier's thread.
 */
#ifndef WALRUS_REPLICA_SAVER_H
#define WALRUS_REPLICA_SAVER_H

#include "network/cluster/replica/replica.h"

struct saver {
    struct replica *replica;
    pthread_t thread;
    bool is_running;
    atomic_bool has_ended;
    struct image *image; /* that the thread is storing */
    bool is_owed;
    uint64_t owed_index;
    uint64_t retry_at_ms;
    uint64_t unsaved_bytes; /* of the applied Raft entries that are in no image */
    uint64_t saving_bytes;  /* of those that only `image` has */
    uint64_t looked_ms;     /* for blocks that only the stored image holds */
    uint64_t peak_bytes;    /* of the log's blocks, in the looks since the last save */
    uint64_t removals;      /* the machine's, at the last save */
    uint64_t packs_seen_ms; /* when it first found some that no image has; 0: there are none */
};

/* image_packed_bytes(), now and for the stored image. If they differ, that image holds blocks that the log has left. */
struct packed_state {
    uint64_t in_log;
    uint64_t in_image;
};

/* For any thread. Both are 0 without a log or an image. */
struct packed_state saver_packed_state(struct replica *replica);

/* Asks for an image of the present state, which is that at `index`. */
void saver_owe(struct saver *saver, uint64_t index);

/* Between two Raft entries: begins the save that is owed, if any. New packs or a full disk can make one owed. */
void saver_work(struct saver *saver);

/* Waits for a save that has begun. */
void saver_await(struct saver *saver);

/*
 * For a stop between two Raft entries: stores an image if much has been applied since the last one. A start frees those
 * entries and writes them again, and on a full disk another program could take their space in between.
 */
void saver_finish(struct saver *saver);

/* Writes an image whose entries are durable. The ballast makes room for it if need be. */
[[nodiscard]] enum walrus_code saver_write(struct replica *replica, const struct image *image,
                                           struct walrus_error *error);

#endif
