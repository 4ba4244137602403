/*
 * crate_log.h - the files of the Rust crate walrus-rust, read and verified. Knows nothing of a log of ours.
 *
 * A directory has files named by the millisecond in which they were made; the order of their names is that of their
 * blocks. A file is cut into units of 10 MiB; a block is one unit, or as many as its first entry needs, and belongs to
 * one topic. An entry is a header of 256 bytes (the length of its rkyv archive, the archive, zeros) and its payload;
 * the next one follows at once; zeros end the block's entries. In the archive: payload size, topic, where the next
 * block would begin, and the FNV-1a checksum of the payload. In which order they stand there was left to the compiler,
 * so the first entry that verifies decides. Integers are little-endian.
 *
 * What does not verify is reported with its place, and reading goes on behind it.
 */
#ifndef WALRUS_TOOLS_CRATE_LOG_H
#define WALRUS_TOOLS_CRATE_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CRATE_HEADER_BYTES 256u
#define CRATE_UNIT_BYTES ((uint64_t)10 << 20)
#define CRATE_NO_TOPIC UINT32_MAX

enum crate_damage_kind {
    CRATE_DAMAGED_ENTRY,  /* a header, and a payload that does not fit its checksum */
    CRATE_DAMAGED_HEADER, /* what stands where an entry should begin is no header */
    CRATE_DAMAGED_ZEROS,  /* zeros with entries behind them */
    CRATE_UNFINISHED,     /* the last of a topic: a crash in the middle of a write leaves this */
};

struct crate_damage {
    enum crate_damage_kind kind;
    uint32_t file;
    uint32_t topic;  /* CRATE_NO_TOPIC: not known */
    uint64_t offset; /* in the file */
    uint64_t bytes;  /* up to where reading goes on */
    bool ends_block; /* no entry of the block stands behind it */
    size_t block;    /* then: which */
};

struct crate_block {
    uint32_t file;
    uint32_t topic;
    uint64_t offset; /* in the file */
    uint64_t bytes;
    uint64_t entry_count;
    uint64_t allocated_id; /* that the crate gave the block when it was made, ... */
    uint64_t recovered_id; /* ... and when it opened the directory anew; the same but after large entries */
    bool overlooked;       /* behind an empty unit, where the crate stops reading a file after a restart */
};

struct crate_topic {
    char *name;
    uint64_t entry_count; /* that verify */
    uint64_t payload_bytes;
    uint64_t block_count;
    uint64_t damage_count;
    size_t last_block;
    bool has_position;       /* in the index of read offsets */
    bool position_lost;      /* it points to nothing that is here, or deleted files may have shifted it */
    uint64_t consumed_count; /* entries before it */
    uint64_t repeated_count; /* it is ambiguous: up to so many more may have been read */
    uint64_t stored_block;   /* as the index has it */
    uint64_t stored_offset;
};

struct crate_file {
    char *name;
    int fd;
    uint64_t bytes;
    uint64_t first_allocated_id; /* of its first unit, counted like the ids of a block */
    uint64_t first_recovered_id;
};

struct crate_layout {
    uint8_t size, topic, next, checksum; /* offsets in the archived struct */
};

struct crate_log {
    int directory;
    struct crate_file *files;
    uint32_t file_count;
    struct crate_block *blocks; /* with at least one entry; in order */
    size_t block_count;
    struct crate_topic *topics; /* in the order of their first blocks */
    uint32_t topic_count;
    struct crate_damage *damages;
    size_t damage_count;
    bool has_layout;
    struct crate_layout layout;
    bool index_damaged;
    /* Memory for one block. */
    uint8_t *buffer;
    size_t buffer_bytes;
    size_t loaded_bytes; /* behind these are zeros */
    uint64_t next_allocated_id;
    uint64_t next_recovered_id;
};

/* What went wrong with the files; the caller prints it. */
struct crate_error {
    char message[512];
    int error_number;
};

/* Zero-initialise the log; ended by crate_log_close(), also after a failure. */
bool crate_log_open(struct crate_log *log, const char *directory, struct crate_error *error);
void crate_log_close(struct crate_log *log);

/* All bytes that the files take up, for progress. */
uint64_t crate_log_bytes(const struct crate_log *log);

/* Verifies every entry: fills blocks, topics and damages, and finds the read positions. done() is told how many bytes
 * of the files have been looked at, and stops it by returning false. */
bool crate_log_scan(struct crate_log *log, bool (*done)(uint64_t bytes, void *context), void *context,
                    struct crate_error *error);

/* The entries of a block that verify, in order; `end` is the offset behind the entry in its block. Ends early when
 * visit returns false, which is no failure. */
bool crate_block_read(struct crate_log *log, const struct crate_block *block,
                      bool (*visit)(const uint8_t *data, size_t length, uint64_t end, void *context), void *context,
                      struct crate_error *error);

/* The first is a value in the JSON report and must not change; the second is for people. */
const char *crate_damage_text(enum crate_damage_kind kind);
const char *crate_damage_message(enum crate_damage_kind kind);

/* ---- for crate_scan.c and crate_index.c */

struct crate_header {
    uint64_t payload_bytes;
    uint64_t next_block;
    uint64_t checksum;
    const uint8_t *topic; /* in the header */
    size_t topic_bytes;
};

/* False: no header. `bytes` has CRATE_HEADER_BYTES. */
bool crate_header_decode(const struct crate_layout *layout, const uint8_t *bytes, struct crate_header *header);
bool crate_header_is_zero(const uint8_t *bytes);
/* The string of an archive of `size` bytes whose representation is at `place`. */
bool crate_string_decode(const uint8_t *archive, size_t size, size_t place, const uint8_t **text, size_t *length);
uint64_t crate_checksum(const uint8_t *data, size_t length);
/* Up to `bytes` of the file into the buffer; zeros where the file ends. */
bool crate_load(struct crate_log *log, uint32_t file, uint64_t offset, uint64_t bytes, struct crate_error *error);
bool crate_fail(struct crate_error *error, int error_number, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Reads read_offset_idx_index.db and finds what it says among the blocks. */
bool crate_index_apply(struct crate_log *log, struct crate_error *error);
/* Turns the topics' stored positions into counts of entries. */
void crate_positions_find(struct crate_log *log);

#endif
