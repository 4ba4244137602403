/* packs.h - what the parts of the test of packs share. Entries are text that follows from their sequence. */
#ifndef WALRUS_TESTS_PACKS_H
#define WALRUS_TESTS_PACKS_H

#include <walrus/walrus_compress.h>

#include "undoing.h"

#define TEXT_BYTES 200U
#define BLOCK_BYTES 65536U

void text_fill(void *buffer, size_t length, uint64_t key);
bool text_is(const void *data, size_t length, uint64_t key);
void append_texts(struct walrus_topic *topic, size_t length, size_t count);
/* The topic has exactly the entries from its first one up to `end`. */
void assert_text(struct walrus_topic *topic, uint64_t end);

/* Turns compression on, with a delay that keeps the log's thread from packing anything. Returns the topic "t". */
struct walrus_topic *open_compressed(struct temp_log *temp);
/* The same on a simulated disk whose log has no threads. Skips the test on real files. */
struct walrus_topic *open_without_threads(struct temp_log *temp);
void close_compressed(struct temp_log *temp, struct walrus_topic *topic);

enum walrus_code try_packing(struct walrus_log *log, struct walrus_error *error);
void pack_all(struct temp_log *temp);
struct walrus_compression_info compression_of(struct temp_log *temp);
/* A copy of the description of the block that has the entry. */
struct block block_of(struct walrus_topic *topic, uint64_t sequence);
bool is_sealed(struct walrus_topic *topic, uint64_t sequence);

int run_pace_tests(void);
int run_reader_tests(void);
int run_fault_tests(void);

#endif
