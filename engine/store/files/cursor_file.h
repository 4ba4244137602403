/*
 * cursor_file.h - the persisted cursors: a file of slots, each overwritten in place. A checkpoint is one small write,
 * and one sync serves all that are under way.
 */
#ifndef WALRUS_STORE_CURSOR_FILE_H
#define WALRUS_STORE_CURSOR_FILE_H

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_error.h>

#include "format/cursor_slot.h"
#include "format/mark_record.h"
#include "io/ballast.h"
#include "store/files/sync_point.h"

#define CURSOR_FILE_NAME "cursors"

/* A slot that nobody uses; a new user goes on counting its generations, so that no old copy wins over a new one. */
struct free_slot {
    uint64_t slot;
    uint64_t generation;
};

struct cursor_file {
    struct io *io;
    /* After the file was made: keeps the record that there is one. */
    enum walrus_code (*created)(void *context, struct walrus_error *error);
    void *context;
    uint64_t log_id;
    struct io_file *file; /* NULL until there is one; lock */
    struct sync_point sync;
    struct sync_figures *figures; /* of the log */
    pthread_mutex_t lock;
    bool changed; /* constant: the slots were not those that the log had been closed with */
    /* lock */
    uint64_t slot_count; /* slots that the file has room for */
    uint64_t next_slot;  /* slots from here on were never used */
    struct free_slot *free_slots;
    size_t free_count;
    size_t free_capacity;
    uint64_t *unowned; /* damaged slots that may be anybody's */
    size_t unowned_capacity;
    _Atomic size_t unowned_count; /* changed under the lock, read anywhere */
};

void cursor_file_init(struct cursor_file *file, struct io *io, uint64_t log_id, struct sync_figures *figures);
void cursor_file_fini(struct cursor_file *file);

/* Whose a slot is that is not blank. */
enum cursor_slot_use {
    SLOT_UNUSED = 0, /* nobody's: free, if it holds */
    SLOT_USED,
    SLOT_OF_UNKNOWN, /* it holds, and what it is of is lost */
};

/* Is told of each slot that is not blank, and says whose it is. */
typedef enum walrus_code cursor_slot_visit(uint64_t slot, const struct cursor_slot *content, void *context,
                                           enum cursor_slot_use *use, struct walrus_error *error);

/* Reads the file, if there is one. First all slots that hold are visited, then the damaged ones. mark: what the clean
 * mark says of them, or zeros. */
enum walrus_code cursor_file_load(struct cursor_file *file, const struct mark_state *mark, cursor_slot_visit *visit,
                                  void *context, struct walrus_error *error);

/* What a clean mark that is written now can say of the slots: all that it covers is durable. */
struct cursor_witness cursor_file_witness(struct cursor_file *file);

/* A damaged slot that nobody can be found for. It is left alone, and as long as there is one nothing may be freed
 * because it was consumed: where somebody stood that is in no other slot is not known. For recovery. False when out of
 * memory. */
bool cursor_file_add_unowned(struct cursor_file *file, uint64_t slot);
static inline bool cursor_file_has_unowned(const struct cursor_file *file)
{
    return atomic_load_explicit(&file->unowned_count, memory_order_relaxed) > 0;
}
/* The file was lost: makes a new one, which says by a damaged slot that there were cursors. Where that fails, whoever
 * needs the file later does it. For recovery. */
enum walrus_code cursor_file_note_loss(struct cursor_file *file, struct walrus_error *error);
/* Gives up what may have been in such slots, durably; *count of them. */
enum walrus_code cursor_file_forget_unowned(struct cursor_file *file, uint64_t *count, struct walrus_error *error);

/* Makes the file if there is none, and room in it for some slots more. A disk that has no space for it is nobody's
 * error. */
void cursor_file_keep_room(struct cursor_file *file);

/* A slot of one's own, made in the file if need be, from the ballast on a full disk. *generation is its last one. */
enum walrus_code cursor_file_take_slot(struct cursor_file *file, enum ballast_use use, uint64_t *slot,
                                       uint64_t *generation, struct walrus_error *error);
void cursor_file_free_slot(struct cursor_file *file, uint64_t slot, uint64_t generation);

/*
 * Writes a record into its slot, and gives the ticket with which to wait until it is durable. record->generation is
 * larger than any in the slot, and even if that of the durable copy is odd, odd if it is even.
 */
[[nodiscard]] enum walrus_code cursor_file_put(struct cursor_file *file, uint64_t slot,
                                               const struct cursor_record *record, uint64_t *ticket,
                                               struct walrus_error *error);
[[nodiscard]] enum walrus_code cursor_file_wait(struct cursor_file *file, uint64_t ticket, struct walrus_error *error);

/* After a failed write: puts the position that still holds back into the slot, as far as the disk lets us. Claims
 * nothing. False: not even written, so that it should be tried again. */
bool cursor_file_put_back(struct cursor_file *file, uint64_t slot, const struct cursor_record *record);

#endif
