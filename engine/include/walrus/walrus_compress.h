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
 * Stores the setting in the log. Durable on return, and writes nothing if it is already stored. Once compression has
 * been on, versions before 0.2.4 refuse to open the log. Turning it off stops the packing, and packs stay as they are.
 */
enum walrus_code walrus_compression_set(struct walrus_log *log, bool is_on, struct walrus_error *error);

/*
 * Says whether the logs that the calling thread creates from now on are compressed, and returns the previous choice,
 * which is false at first. Such a log has the setting from its first moment, so no crash leaves it without. Existing
 * logs stay as they are.
 */
bool walrus_compress_new_logs(bool is_on);

/*
 * Sets how long a finished block stays plain, so that readers who keep up never meet a pack. A topic's last block is
 * packed once the topic has been idle six times as long. A block with little in it may wait longer, so that a trickle
 * of entries is not cut into tiny packs. With 0, every block is packed as soon as no append is under way, however
 * small it is. The delay is not stored.
 */
void walrus_compression_set_delay(struct walrus_log *log, uint64_t delay_ms);

/* The blocks of a log or of a topic, in bytes of disk space. */
struct walrus_space {
    uint64_t disk_bytes;    /* all of them, as block_bytes in walrus_log_info */
    uint64_t packed_bytes;  /* the packs */
    uint64_t plain_bytes;   /* what the packs would take as plain blocks */
    uint64_t waiting_bytes; /* plain blocks that may still be packed, the last one included; 0 if compression is off */
};

struct walrus_compression_info {
    enum walrus_compression setting;
    bool is_new_log;     /* this open has created the log */
    bool may_have_packs; /* compression has been on, so versions before 0.2.4 refuse the log */
    uint64_t delay_ms;
    struct walrus_space space;
    uint64_t decoded_frames; /* by readers, since the open */
};

/* It is cheap, and waits for no I/O. */
void walrus_compression_info(struct walrus_log *log, struct walrus_compression_info *info);

/* The space of one topic. It waits for no I/O either. */
void walrus_topic_space(struct walrus_topic *topic, struct walrus_space *space);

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

/* The most that a frame takes, compressed or not. */
#define WALRUS_FRAME_BYTES_MAX (((size_t)512 << 10) + 64)

/* A part of a topic's stream as a pack stores it. It has whole entries, each followed by its delimiter. */
struct walrus_frame {
    uint64_t sequence; /* of its first entry */
    uint64_t offset;   /* of that entry in the stream */
    uint32_t stream_bytes;
    uint32_t stored_bytes; /* of one Zstandard frame; if it equals stream_bytes, the bytes are not compressed */
    uint32_t crc;          /* CRC-32C of the stream bytes */
};

/*
 * Copies the frame that has the stream offset into `buffer`, still compressed, so that another thread or machine can
 * decompress it. Returns false if it does not fit, or if that place is not in a sound frame of retained entries. Use
 * walrus_read_stream() then, which also reports any failure.
 */
bool walrus_read_frame(struct walrus_topic *topic, uint64_t offset, struct walrus_frame *frame, void *buffer,
                       size_t size);

#ifdef __cplusplus
}
#endif
#endif
