/*
 * walrus_compress.h - compressed storage.
 *
 * With compression on, a background thread rewrites each finished block as a pack, and frees the block. Appends work as
 * before. Entries keep their contents, sequences, offsets and times, and only take less space on disk. Compression is
 * off until walrus_compression_set() turns it on.
 */
#ifndef WALRUS_COMPRESS_H
#define WALRUS_COMPRESS_H

#include <walrus/walrus.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The delay of walrus_compression_set_delay() after an open. */
#define WALRUS_COMPRESSION_DELAY_MS_DEFAULT 10000

enum walrus_compression {
    WALRUS_COMPRESSION_UNSET = 0, /* the log has no stored setting, which means off */
    WALRUS_COMPRESSION_ON,
    WALRUS_COMPRESSION_OFF
};

/*
 * Stores the setting in the log. Durable on return, and writes nothing if it is already stored. Turning it off
 * stops the packing, and packs stay as they are.
 */
enum walrus_code walrus_compression_set(struct walrus_log *log, bool is_on, struct walrus_error *error);

/*
 * Sets how long a finished block stays plain, so that readers who keep up never meet a pack. A topic's last block is
 * packed once the topic has been idle six times as long. A block with little in it may wait longer, so that a trickle
 * of entries is not cut into tiny packs. With 0, every block is packed as soon as no append is under way, however
 * small it is. The delay is not stored.
 */
void walrus_compression_set_delay(struct walrus_log *log, uint64_t delay_ms);

struct walrus_compression_info {
    enum walrus_compression setting;
    bool is_new_log;     /* this open has created the log */
    bool may_have_packs; /* compression has been on */
    uint64_t delay_ms;
    struct walrus_space space;
    uint64_t decoded_frames; /* by readers, since the open */
};

/* It is cheap, and waits for no I/O. */
void walrus_compression_info(struct walrus_log *log, struct walrus_compression_info *info);

/* The progress of packing at once. Zero it to begin. It stays valid when the log is opened again. */
struct walrus_packing {
    uint64_t topic_id;     /* private */
    uint64_t end_sequence; /* private */
    uint64_t done_bytes;   /* disk space of the plain blocks that were packed, or found not to shrink */
    uint64_t saved_bytes;
    bool complete;
};

/*
 * Packs up to about 64 MiB without the delay, last blocks included, in the calling thread. With `topic` NULL it goes
 * through all topics. Call it until `complete` is set; appends that go on meanwhile do not keep that from happening.
 * The space is free on return, except for blocks that a reader or a backup holds.
 *
 * WALRUS_E_INVALID if compression is off. WALRUS_E_NO_SPACE if the disk has no room for the next pack.
 */
enum walrus_code walrus_compress_step(struct walrus_log *log, struct walrus_topic *topic,
                                      struct walrus_packing *packing, struct walrus_error *error);

/*
 * Packs about 4 MiB of the blocks that are due, in the calling thread, and returns whether more is due. It is for a
 * program that closes the log before the thread could do much.
 */
bool walrus_compress_due(struct walrus_log *log);

#ifdef __cplusplus
}
#endif
#endif
