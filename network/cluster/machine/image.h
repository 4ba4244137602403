/*
 * image.h - the state machine at one Raft index, as bytes, and the hold on the entries that they name.
 *
 * An image has everything but the entries: sessions, segments, open cursor handles with their claims, and the manifest
 * of a point. A node starts from its stored image, and catches up by copying a peer's.
 */
#ifndef WALRUS_MACHINE_IMAGE_H
#define WALRUS_MACHINE_IMAGE_H

#include "network/cluster/machine/machine.h"

struct image {
    atomic_uint references;
    struct buffer bytes;
    uint64_t level;               /* of the cluster, and so the version of the bytes */
    uint64_t index;               /* it includes every Raft entry up to here */
    struct walrus_slice manifest; /* within `bytes` */
    struct held_point *held;      /* NULL until the image is that of this node's log */
    uint64_t packed_bytes;        /* image_packed_bytes() just before that hold began */
};

/* Takes the bytes over, also on failure. WALRUS_E_DAMAGED or WALRUS_E_VERSION if they are no image. */
enum walrus_code image_wrap(struct buffer *bytes, struct image **image, struct walrus_error *error);

/* The same state, with its entries where `manifest` says. */
enum walrus_code image_with_manifest(const struct image *model, struct walrus_slice manifest, struct image **image,
                                     struct walrus_error *error);
struct image *image_share(struct image *image);

/* NULL is allowed. */
void image_release(struct image *image);

/* The plain size of the log's packs. It grows with each new one. */
uint64_t image_packed_bytes(struct walrus_log *log);

/* The next four are for the machine's thread. */

/* Gives a new cluster's machine its log, which may exist already. */
enum walrus_code machine_found(struct machine *machine, const struct replica_rules *rules, uint64_t segment_entries,
                               uint64_t level, struct walrus_error *error);

/* Captures the present state, which is that at `index`. The entries are durable after walrus_sync(). */
enum walrus_code machine_save(struct machine *machine, uint64_t index, struct image **image,
                              struct walrus_error *error);

/*
 * Replaces the state by an image that was saved or staged in this node's directory. WALRUS_E_DAMAGED if the log
 * is not as the image says. After any failure the service has no log.
 */
enum walrus_code machine_load(struct machine *machine, struct image *image, uint64_t now_ms,
                              struct walrus_error *error);

/* Replaces only the log and its consumers, by an image of the present state. This also works within a chunk. */
enum walrus_code machine_load_log(struct machine *machine, struct image *image, struct walrus_error *error);

#endif
