/*
 * metadata.h - the bytes of an entry's key, headers and producer's time. docs/internals/format.md, "Metadata".
 *
 * A record has them at the end of its extension, after zeros. A buffer that a read hands out has them before the
 * payload too, followed by their length in METADATA_LENGTH_BYTES. Every entry there has that length, so that struct
 * walrus_entry needs no member for it. The control socket sends entries in the same layout.
 */
#ifndef WALRUS_FORMAT_METADATA_H
#define WALRUS_FORMAT_METADATA_H

#include <string.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>

#include "base/bytes.h"

#define METADATA_LENGTH_BYTES 2U
#define METADATA_FIELD_HEAD_BYTES 3U /* the tag, and the length of the body */

#define NO_METADATA ((struct walrus_slice){NULL, 0})

/* Adds a field of a known kind at buffer + *length. False if it would end after `size`. */
bool metadata_add(uint8_t *buffer, size_t size, size_t *length, const struct walrus_field *field);

/* As walrus_metadata_next(). Malformed bytes end the fields. */
bool metadata_next(struct walrus_slice *rest, struct walrus_field *field);

/*
 * Finds the value of the last header `name`. One that is followed by the reason of a dead letter was meant for the
 * original job, and does not count.
 */
bool metadata_find_job_header(struct walrus_slice metadata, const char *name, struct walrus_slice *value);

/* A quick test before a search for a header. False: no field's body starts with the length of that header's name. */
static inline bool metadata_may_have_header(struct walrus_slice metadata, size_t name_bytes)
{
    const uint8_t *bytes = metadata.data;
    for (size_t at = 0; at + name_bytes < metadata.length; at += METADATA_FIELD_HEAD_BYTES + load_le16(bytes + at + 1))
        if (load_le16(bytes + at + METADATA_FIELD_HEAD_BYTES) == name_bytes)
            return true;
    return false;
}

/* For every entry that a group gets. */
static inline bool metadata_may_have_not_before(struct walrus_slice metadata)
{
    return metadata_may_have_header(metadata, sizeof WALRUS_NOT_BEFORE - 1);
}

/* Returns why an append must refuse the metadata, or NULL. Sets *counted to the bytes that count for the limit. */
const char *metadata_problem(struct walrus_slice metadata, size_t payload_bytes, size_t *counted);

/*
 * The field with a producer's numbers comes first in the first entry of its batch. Only the engine writes it, and reads
 * leave it out, so that a copy of the entry does not count as that batch.
 */
#define METADATA_PRODUCER_BYTES 23U

void metadata_put_producer(const struct walrus_producer *producer, uint32_t entry_count, uint8_t *bytes);

/* False if the metadata does not start with that field. */
bool metadata_producer(struct walrus_slice metadata, struct walrus_producer *producer, uint32_t *entry_count);

/* Takes that field out of the metadata before `payload`, in the layout of a read. Returns the remaining length. */
size_t metadata_hide_producer(uint8_t *payload);

/* What the headers of a dead letter say. */
struct dead_letter_origin {
    const char *topic;
    const char *group;
    uint64_t sequence;
    uint32_t deliveries;
    const char *reason;
    uint64_t time_ns;      /* of a redrive */
    bool names_origin;     /* a redrive adds WALRUS_ORIGIN, which it does from level 9 on */
    const char *detail;    /* NULL or "": none */
    bool keeps_old_detail; /* for a replica before level 4, to which walrus.detail means nothing */
};

/*
 * Copies metadata to `buffer`, which has WALRUS_METADATA_BUFFER_BYTES, and adds the five headers of a dead letter in
 * place of any earlier ones, and its detail. Returns the length. Metadata that leaves no room for the five is copied
 * unchanged.
 */
size_t metadata_of_dead_letter(struct walrus_slice metadata, const struct dead_letter_origin *origin, uint8_t *buffer);

/* Whether the metadata names the topic and the group to which a redrive would give the entry. */
bool metadata_has_letter_headers(struct walrus_slice metadata);

/* The same, but quick enough for every append. */
static inline bool metadata_is_dead_letter(struct walrus_slice metadata)
{
    return metadata_may_have_header(metadata, sizeof "walrus.topic" - 1) && metadata_has_letter_headers(metadata);
}

/* Gets the group in which a dead letter failed. False if the metadata is not that of a dead letter. */
bool metadata_letter_group(struct walrus_slice metadata, char group[WALRUS_NAME_COMPONENT_MAX + 1]);

/*
 * A redriven job begins with a mark, and then has the header WALRUS_REDRIVE. The header alone means nothing, because
 * any producer can set it. The mark has a tag of its own, which appends remove and which older versions refuse.
 */
#define METADATA_MARK_TAG 7U
#define METADATA_MARK_BYTES 11U

/*
 * Writes the mark and the headers for `origin` to `buffer`, which has WALRUS_METADATA_BUFFER_BYTES, and then the
 * letter's metadata without its own headers. Returns the length, or 0 if that would exceed WALRUS_METADATA_MAX even
 * without WALRUS_ORIGIN.
 */
size_t metadata_of_redriven(struct walrus_slice letter, const struct dead_letter_origin *origin, uint8_t *buffer);

static inline bool metadata_has_mark(struct walrus_slice metadata)
{
    const uint8_t *bytes = metadata.data;
    return metadata.length >= METADATA_MARK_BYTES && bytes && bytes[0] == METADATA_MARK_TAG &&
           load_le16(bytes + 1) == METADATA_MARK_BYTES - METADATA_FIELD_HEAD_BYTES;
}

static inline struct walrus_slice metadata_without_mark(struct walrus_slice metadata)
{
    if (!metadata_has_mark(metadata))
        return metadata;
    return (struct walrus_slice){(const uint8_t *)metadata.data + METADATA_MARK_BYTES,
                                 metadata.length - METADATA_MARK_BYTES};
}

/* False if the header is missing, or if an older version has made a dead letter of the job and has kept the mark. */
bool metadata_mark_counts(struct walrus_slice metadata);

/* Whether the entry is a job of one group only. It is quick, because every entry that a group gets is asked. */
static inline bool metadata_is_redriven(struct walrus_slice metadata)
{
    return metadata_has_mark(metadata) && metadata_mark_counts(metadata);
}

/* Whether a redriven job is for `group`. */
bool metadata_is_redriven_to(struct walrus_slice metadata, const char *group);

/* Takes the mark and its headers out of a redriven job, which is in the layout of a read. */
void metadata_hide_redrive(uint8_t *payload);

/* The bytes that the metadata takes in a record. */
static inline size_t metadata_extension_bytes(struct walrus_slice metadata)
{
    return (size_t)round_up(metadata.length, 8);
}

/* Writes those bytes. */
void metadata_store(struct walrus_slice metadata, uint8_t *extension);

/*
 * Turns the extension before `payload` into the layout of a read, in place. This overwrites up to
 * METADATA_LENGTH_BYTES before the extension. Returns the length of the metadata.
 */
size_t metadata_unpack(uint8_t *payload, size_t extension_bytes);

/* The metadata of a payload in the layout of a read. */
static inline struct walrus_slice metadata_before(const void *payload)
{
    const uint8_t *end = (const uint8_t *)payload - METADATA_LENGTH_BYTES;
    size_t length = load_le16(end);
    return (struct walrus_slice){end - length, length};
}

#endif
