/*
 * file_header.h - the 64 bytes at the start of every file of a log. docs/internals/format.md, "File header".
 */
#ifndef WALRUS_FORMAT_FILE_HEADER_H
#define WALRUS_FORMAT_FILE_HEADER_H

#include <stdbool.h>
#include <stdint.h>

#define FILE_HEADER_BYTES 64u
#define FORMAT_VERSION 1u
/* Features this library knows. A compatible one may be ignored; an incompatible one that is unknown stops the open. */
#define FORMAT_COMPATIBLE 0u
#define FORMAT_SHARED_BATCHES 0x1u /* incompatible: batches over several topics; needed in segments that hold parts */
#define FORMAT_JOURNAL 0x2u /* incompatible: the journal may hold what a segment file with this lacks after a crash */
#define FORMAT_UNLINKED 0x4u /* incompatible: a catalog with this may have records of unlinked and restored topics */
#define FORMAT_METADATA 0x8u /* incompatible: the log of a catalog with this may have entries with metadata */
#define FORMAT_PARTITIONS 0x10u /* incompatible: a catalog with this may have namespaces with partitions */
#define FORMAT_PACKS 0x20u /* incompatible: the log of a catalog with this may have packs, in segment files with this */
#define FORMAT_ROUNDS 0x40u /* incompatible, and known only in a journal: it may have frames of rounds */
#define FORMAT_DIRECTORIES 0x80u /* incompatible: namespaces may have settings, and groups an owner */
#define FORMAT_RUNS 0x100u /* incompatible: the log of a catalog with this may have runs of lines */
#define FORMAT_QUEUES 0x200u /* incompatible: a catalog with this may have topics that are queues */
#define FORMAT_LOGGED_TIMES 0x400u /* incompatible: the packs of a log whose catalog has this may store steps */
#define FORMAT_INCOMPATIBLE (FORMAT_SHARED_BATCHES | FORMAT_JOURNAL) /* what every new file has */
#define FORMAT_KNOWN \
    (FORMAT_INCOMPATIBLE | FORMAT_DIRECTORIES | FORMAT_UNLINKED | FORMAT_METADATA | FORMAT_PARTITIONS | FORMAT_PACKS | \
     FORMAT_LOGGED_TIMES | FORMAT_RUNS | FORMAT_QUEUES)

enum file_kind {
    FILE_CATALOG = 1, FILE_SEGMENT, FILE_CURSORS, FILE_MARK, FILE_JOURNAL, FILE_ACKNOWLEDGED, FILE_QUEUE, FILE_NOTES
};

struct file_header {
    enum file_kind kind;
    uint32_t compatible;
    uint32_t incompatible;
    uint64_t log_id;  /* the same in every file of a log: a file from elsewhere is noticed */
    uint64_t file_id; /* segment: its number; journal: random; queue file: its edition; else 0 */
    uint64_t created_ns;
    uint64_t file_bytes; /* journal: of the whole file, which never changes; else, and where it is not said, 0 */
};

enum file_header_verdict {
    FILE_HEADER_OK,
    FILE_HEADER_INVALID, /* wrong magic or checksum */
    FILE_HEADER_VERSION, /* valid, but of a version or with an incompatible feature that is unknown here */
};

void file_header_encode(const struct file_header *header, uint8_t bytes[FILE_HEADER_BYTES]);

/* `kind` is what the caller expects. *header is set unless INVALID. */
enum file_header_verdict file_header_decode(const uint8_t bytes[FILE_HEADER_BYTES], enum file_kind kind,
                                            struct file_header *header);

/* Whether one that does not hold is what a power cut leaves of a header that was being written: what did not reach the
 * disk, at its beginning or its end, is zero. Only a file that was just being made may have one. */
bool file_header_is_torn(const uint8_t bytes[FILE_HEADER_BYTES]);

#endif
