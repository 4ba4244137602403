/*
 * walrus_metadata.h - an entry's key, headers and producer's time.
 *
 * These fields are the entry's metadata. They are stored with the payload and under its checksum, but they are no part
 * of the stream, so lengths and offsets count only payloads. Metadata is one string of bytes: build it with
 * walrus_metadata_add() and read it with walrus_metadata_next(). An empty string means no metadata.
 */
#ifndef WALRUS_METADATA_H
#define WALRUS_METADATA_H

#include <walrus/walrus.h>
#include <walrus/walrus_inspect.h>

#ifdef __cplusplus
extern "C" {
#endif

/*
 * The limit of one entry's metadata. A key counts its length and 3 bytes, a header its name, its value and 5 bytes, a
 * time 11 bytes and the null mark 3. The five headers of a dead letter do not count.
 */
#define WALRUS_METADATA_MAX 61440U

/* A buffer of this size holds any entry's metadata, including the headers of a dead letter. */
#define WALRUS_METADATA_BUFFER_BYTES 65528U

enum walrus_field_kind {
    WALRUS_FIELD_KEY = 1,       /* `value`, which may be empty; at most one */
    WALRUS_FIELD_HEADER,        /* `name` and `value`; headers keep their order, and names may repeat */
    WALRUS_FIELD_PRODUCER_TIME, /* `time_ns`, below 2^63; at most one */
    WALRUS_FIELD_NULL           /* the payload is empty and stands for no value at all; at most one */
};

/* Members that the kind does not use are zero. Keys, names and values may have any bytes. */
struct walrus_field {
    enum walrus_field_kind kind;
    struct walrus_slice name;
    struct walrus_slice value; /* of a header: `data` NULL means a null value, which differs from an empty one */
    uint64_t time_ns;
};

/*
 * Adds a field after the first `*length` bytes of a buffer of `size` bytes, and updates `*length`. Start with a length
 * of 0. WALRUS_E_TOO_LARGE if the field does not fit.
 */
enum walrus_code walrus_metadata_add(void *buffer, size_t size, size_t *length, const struct walrus_field *field,
                                     struct walrus_error *error);

/*
 * Checks metadata for an entry with `payload_bytes` of payload, as an append does. WALRUS_E_TOO_LARGE over
 * WALRUS_METADATA_MAX. WALRUS_E_INVALID for malformed bytes, a field that must not repeat, or a null mark with a
 * payload.
 */
enum walrus_code walrus_metadata_check(struct walrus_slice metadata, size_t payload_bytes, struct walrus_error *error);

/*
 * Takes the first field off `*rest`, or returns false if there is none. The field points into the metadata. Fields of
 * later versions are skipped.
 */
bool walrus_metadata_next(struct walrus_slice *rest, struct walrus_field *field);

/* Finds the last field of a kind. For a header, `name` selects it; otherwise `name` may be NULL. */
bool walrus_metadata_find(struct walrus_slice metadata, enum walrus_field_kind kind, const char *name,
                          struct walrus_field *field);

/*
 * The header that says when an entry is due. No group gets the entry for the first time before then. The value is an
 * RFC 3339 time such as 2026-01-31T12:00:00Z, or seconds since the epoch such as @1769860800.5. An append refuses
 * another value, and a time that is more than 3660 days ahead.
 */
#define WALRUS_NOT_BEFORE "walrus.not-before"

/*
 * Returns the metadata of an entry that a read has handed out, or of a copy of that struct. It is valid as long as the
 * payload, and an append accepts it as it is, unless its header WALRUS_NOT_BEFORE is invalid.
 */
struct walrus_slice walrus_entry_metadata(const struct walrus_entry *entry);

/* Returns the metadata of an item of walrus_inspect(). It is empty unless the item has a payload. */
struct walrus_slice walrus_item_metadata(const struct walrus_item *item);

/*
 * Appends as walrus_append_batch() does, or as walrus_append_start() does if `pending` is not NULL. `metadata` is NULL
 * or has one element for each entry. It counts towards the size limits of an entry and of a batch.
 */
enum walrus_code walrus_append_with_metadata(struct walrus_topic *topic, const struct walrus_slice *entries,
                                             const struct walrus_slice *metadata, size_t entry_count, unsigned flags,
                                             struct walrus_pending *pending, struct walrus_receipt *receipt,
                                             struct walrus_error *error);

#ifdef __cplusplus
}
#endif
#endif
