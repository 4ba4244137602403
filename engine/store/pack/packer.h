/*
 * packer.h - the log's thread that decides which blocks to pack, and when. pack_round.h does the packing.
 *
 * A block is due when its successor is older than the delay, or at once while a budget is exceeded. last_block.h says
 * when a topic's last block is due. That block is then sealed, so the next append begins a new one. These times are
 * those of the entries, so a log that is opened for a moment finds its old blocks due at once.
 *
 * The thread is made with its first work. What fails is tried again later, and nobody is told: the block stays plain.
 */
#ifndef WALRUS_STORE_PACKER_H
#define WALRUS_STORE_PACKER_H

#include "store/state/packer_queue.h"

void packer_init(struct packer *packer, struct walrus_log *log);
/* The log is whole and writable: the thread may be made from here on. */
void packer_start(struct packer *packer);
/* Ends the thread. It finishes the packs that it has written, and abandons the one that it is encoding. */
void packer_stop(struct packer *packer);
void packer_fini(struct packer *packer);

void packer_set_delay(struct packer *packer, uint64_t delay_ns);

/* Runs a brief round for what is due at `now_ns`, in the calling thread. Returns whether more is due. */
bool packer_look(struct packer *packer, uint64_t now_ns);

/* walrus_compress_step(), arguments checked. */
enum walrus_code packer_step(struct packer *packer, struct walrus_topic *only, struct walrus_packing *packing,
                             struct walrus_error *error);

#endif
