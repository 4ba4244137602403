/* note_record.h - one record of the file ".notes". See docs/internals/broker-state.md. */
#ifndef WALRUS_FORMAT_NOTE_RECORD_H
#define WALRUS_FORMAT_NOTE_RECORD_H

#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#define NOTE_NUMBERS_MAX 18U
#define NOTE_TEXT_MAX 4096U
#define NOTE_ALIGNMENT 8U

/* The comments give the two words of the key, and then the numbers and the text. */
enum note_kind {
    NOTE_PRODUCER = 1,  /* topic, producer: epoch, use, time, and three numbers for each batch */
    NOTE_REPLAY,        /* topic: the sequence from which the notes may lack batches and ids */
    NOTE_OFFSET,        /* group, topic: generation, the cursor's sequence, the offset; the text */
    NOTE_OFFSET_TWIN,   /* likewise; a commit writes the one of the two that does not count */
    NOTE_GROUP_USED,    /* group: the time */
    NOTE_RESERVATION,   /* two hashes of the name: the time, the lease */
    NOTE_FENCE,         /* the highest epoch of a coordinator */
    NOTE_BROKER,        /* node: the time, the lease, its epoch as the coordinator or 0; the address */
    NOTE_MEMBERS,       /* index of a piece: the size and the checksum of the whole; the piece */
    NOTE_REVOCATION,    /* the name's checksum, its rank among the names with that checksum: 0; the name */
    NOTE_IDS,           /* topic, chunk: the base of its times, the topic's end; the ids */
    NOTE_WORKERS,       /* group, topic: 0 */
    NOTE_FAILURES,      /* group, topic: 0; the runs of jobs that were no success */
    NOTE_COPY = 14,     /* topic: its creation time, the version, the start, the end, the floor; the place */
    NOTE_ERA = 15,      /* topic, the stored time at which an era begins: the clock's time, the sequence */
    NOTE_NONBLOCK = 16, /* group, topic: the first sequence, the time, the process; the program */
    NOTE_RATE = 20,     /* group, topic: 0; the deliveries of the last period, as a clean close has left them */
    NOTE_LOGGED = 21,   /* topic, page: the topic's creation time; the bounds of the logged times in each span */
};

struct note_key {
    uint64_t kind; /* below 256; a whole word, so that the struct has no padding to hash */
    uint64_t first;
    uint64_t second;
};

struct note {
    struct note_key key;
    size_t count; /* of the numbers; 0 in a record that removes the note */
    uint64_t numbers[NOTE_NUMBERS_MAX];
    struct walrus_slice text;
};

/* A multiple of NOTE_ALIGNMENT. */
size_t note_record_bytes(const struct note *note);

/* Writes the record without its checksum, which depends on its place. */
void note_record_encode(const struct note *note, uint8_t *bytes);

/* These three take encoded records. Sealing sets the checksums of all in `size` bytes, which go to `place`. */
size_t note_record_length(const uint8_t *bytes);
void note_record_read(const uint8_t *bytes, struct note *note);
void note_records_seal(uint8_t *bytes, size_t size, uint64_t log_id, uint64_t place);

/* Decodes untrusted bytes, into which the text then points. Returns the record's length, or 0 if it is not valid. */
size_t note_record_decode(const uint8_t *bytes, size_t size, uint64_t log_id, uint64_t place, struct note *note);

#endif
