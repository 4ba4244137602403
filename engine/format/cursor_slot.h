/*
 * cursor_slot.h - one copy of a persisted cursor. Each cursor has two copies side by side, written in turn: a torn
 * write leaves the other. docs/internals/format.md, "Cursor file".
 */
#ifndef WALRUS_FORMAT_CURSOR_SLOT_H
#define WALRUS_FORMAT_CURSOR_SLOT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CURSOR_FILE_FIRST_SLOT 4096u
#define CURSOR_COPY_BYTES 64u
#define CURSOR_SLOT_BYTES (2 * CURSOR_COPY_BYTES)
#define CURSOR_SLOTS_MAX ((uint64_t)1 << 26)

/* Where a slot stands in the cursor file. */
static inline uint64_t cursor_slot_place(uint64_t slot)
{
    return CURSOR_FILE_FIRST_SLOT + slot * CURSOR_SLOT_BYTES;
}

/* How many slots a file of so many bytes has. The last one may be cut off: what is missing of it reads as zeros. */
static inline uint64_t cursor_slots_in(uint64_t file_bytes)
{
    return file_bytes > CURSOR_FILE_FIRST_SLOT
               ? (file_bytes - CURSOR_FILE_FIRST_SLOT + CURSOR_SLOT_BYTES - 1) / CURSOR_SLOT_BYTES
               : 0;
}

/* Not a group's cursor: the topic's first retained entry. */
#define CURSOR_GROUP_RETAINED UINT64_MAX

struct cursor_record {
    uint64_t topic_id;   /* 0: the slot is free */
    uint64_t group_id;   /* 0: the default group; CURSOR_GROUP_RETAINED: no group */
    uint64_t generation; /* the valid copy with the larger one counts; also says which copy is next */
    uint64_t sequence;   /* the next entry to hand out */
    uint64_t offset;     /* its stream offset, for people */
    uint64_t time_ns;
    uint64_t trimmed_ns; /* of a head: the time of the entry before it, or 0 */
    uint32_t epoch; /* of the cursor's records in the queue file; 0: it has none */
    bool has_workers; /* of a cursor, see worker_mark.h; a first write leaves it out */
    bool first; /* nothing in the slot counts yet: to be written to both copies (cursor_slot_encode()) */
};

/* `slot` is the slot's number: a slot at the wrong place is noticed. */
void cursor_copy_encode(const struct cursor_record *record, uint64_t log_id, uint64_t slot,
                        uint8_t bytes[CURSOR_COPY_BYTES]);
bool cursor_copy_decode(const uint8_t bytes[CURSOR_COPY_BYTES], uint64_t log_id, uint64_t slot,
                        struct cursor_record *record);

/*
 * Both copies, this one and the one before it, which says the same: a slot lies in one sector, so what a power cut
 * leaves of its first write has a whole copy, or a blank one beside a part of the other, which is no damage.
 */
void cursor_slot_encode(const struct cursor_record *record, uint64_t log_id, uint64_t slot,
                        uint8_t bytes[CURSOR_SLOT_BYTES]);

enum cursor_slot_state {
    CURSOR_SLOT_BLANK = 0, /* never written, or not to the end */
    CURSOR_SLOT_VALID,
    CURSOR_SLOT_MENDED, /* by putting right the one wrong bit of a copy: a finding, but nothing is lost */
    CURSOR_SLOT_OLD,    /* a copy holds, but the other one, which is damaged, may have been the newer */
    CURSOR_SLOT_DAMAGED /* written, and neither copy holds */
};

/* What a slot says, its two copies taken together. */
struct cursor_slot {
    enum cursor_slot_state state;
    bool torn;                      /* a copy was written and does not hold: the other does, or nothing counted yet */
    bool alone;                     /* only one copy holds */
    struct cursor_record record;    /* the copy that counts, when one holds */
    struct cursor_record claims[2]; /* when damaged: what the copies seem to say; nothing proves it */
    unsigned claim_count;
    uint64_t topic_ids[2]; /* when damaged: of each copy, even if the rest of it is too damaged for a claim */
    bool noted; /* damaged: 0xff throughout, by which an engine keeps in mind that cursors were lost */
};

void cursor_slot_decode(const uint8_t bytes[CURSOR_SLOT_BYTES], uint64_t log_id, uint64_t slot,
                        struct cursor_slot *content);

/*
 * What the clean mark says of the cursor file. Slots are never blank again, so a blank one that was written is damage,
 * and not room. And where the log was closed, no copy can be one that a crash tore.
 */
struct cursor_witness {
    uint64_t slots; /* so many, from the first on, were written */
    uint32_t crc;   /* of those, when the log was closed */
};

/* Whether a cursor file of so many bytes has lost some of them. */
static inline bool cursor_witness_misses(const struct cursor_witness *witness, uint64_t file_bytes)
{
    return witness->slots > 0 && file_bytes < cursor_slot_place(witness->slots);
}

/* Up to this count, a witness is believed without a file that has the slots. */
#define CURSOR_SLOTS_BELIEVED 4096u

static inline uint64_t cursor_slots_believed(const struct cursor_witness *witness)
{
    return witness->slots < CURSOR_SLOTS_BELIEVED ? witness->slots : CURSOR_SLOTS_BELIEVED;
}

/* The number of slots to judge in such a file. One further slot stands for all that are neither in the file nor
 * believed, so that a wrong count cannot take much memory, time or space. */
static inline uint64_t cursor_slots_to_judge(const struct cursor_witness *witness, uint64_t file_bytes)
{
    const uint64_t in_file = cursor_slots_in(file_bytes);
    const uint64_t believed = cursor_slots_believed(witness);
    const uint64_t slots = in_file > believed ? in_file : believed;
    return witness->slots > slots ? slots + 1 : slots;
}

/* Adds slots to the witness as far as they were written: `count` of them, which follow those that it has. False: a
 * blank one ends them. */
bool cursor_witness_add(struct cursor_witness *witness, const uint8_t *slots, size_t count);

/* Corrects by the witness what cursor_slot_decode() made of the slot's bytes alone. changed: since the log was closed
 * the slots have changed. */
void cursor_witness_judge(const struct cursor_witness *witness, bool changed, uint64_t slot,
                          struct cursor_slot *content);

#endif
