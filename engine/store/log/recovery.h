/*
 * recovery.h - from files to topics, when a log is opened.
 *
 * 0. journal: what it holds comes into the segment files, and it is gone before anything else is changed
 * 1. catalogue: which topics and namespaces there are (recovery_catalog.c)
 * 2. segments: which blocks there are: those that the clean mark names (recovery_mark.c), and by walking the block
 *    headers in the space between them and behind (recovery_blocks.c); which of a block and its pack counts
 *    (recovery_packs.c)
 * 3. cursors: what the slots of the cursor file say, kept with the topics they are of (recovery_cursors.c)
 * 4. topics: each one's blocks in order, and where it begins (recovery_begin.c); where it ends by itself
 *    (recovery_topic.c); which batches over several topics are whole, and where the topics end for those that are not
 *    (recovery_batches.c); then all of them come to life (recovery_attach.c)
 * 5. everything that readers will see is made durable before they see it
 */
#ifndef WALRUS_STORE_RECOVERY_H
#define WALRUS_STORE_RECOVERY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "format/block_header.h"
#include "format/catalog_record.h"
#include "format/cursor_slot.h"
#include "format/record_header.h"
#include "store/block/block_scan.h"
#include "store/log/clean_mark.h"
#include "store/log/found_mark.h"
#include "store/log/journal_replay.h"
#include "store/topic/topic_table.h"

/* A block found on disk. */
struct found_block {
    struct segment *segment;
    uint64_t segment_offset;
    uint64_t bytes; /* of the plain block */
    uint64_t disk_bytes;
    struct io_file *view;  /* of a pack that is not lost; the recovery owns it */
    uint64_t end_sequence; /* of a pack whose header or trailer was read; otherwise 0 */
    uint64_t end_offset;   /* likewise */
    uint64_t index;
    uint64_t previous_index;
    uint64_t first_sequence;
    uint64_t first_offset;
    uint64_t durable_sequence;
    uint64_t created_ns;
    uint32_t first_place;
    uint32_t seed;
    uint8_t framing;
    bool is_pack;
    bool lacks_header; /* a pack that only its trailer shows */
    bool had_twin;     /* so it takes no more entries: a crash could bring the twin back */
    bool stays_plain;
    bool marked;     /* known from the clean mark: its header was not read */
    bool lost;       /* and its file is gone, or was cut off before it */
    bool cut_off;    /* and its file was cut off before its records end */
    bool mended;     /* one bit of its header was wrong */
    bool superseded; /* inspection only: recovery frees them */
    bool trimmed;    /* wholly before the topic's first retained entry; likewise */
};

/* The file that has the block's records, at segment_offset plus their places. */
static inline struct io_file *found_block_file(const struct found_block *block)
{
    return block->is_pack ? block->view : block->segment->file;
}

/* As block_disk_offset(). */
static inline uint64_t found_block_disk_offset(const struct found_block *block, uint64_t place)
{
    return block->segment_offset + (block->is_pack ? 0 : place);
}

/* Bytes of a file for packs that belong to no pack. */
struct pack_remains {
    struct segment *segment;
    uint64_t from;
    uint64_t to;
};

struct recovery_packs {
    struct found_view *views;
    struct found_block *twins; /* those that do not count */
    size_t twin_count;
    size_t twin_capacity;
    struct twin_need *needs; /* one for each twin */
    size_t need_capacity;
    struct pack_remains *remains;
    size_t remains_count;
    size_t remains_capacity;
};

/* A slot of the cursor file that is in use. */
struct found_cursor {
    uint64_t slot;
    bool torn;                   /* the other copy is neither valid nor blank */
    struct cursor_record record; /* the copy that counts */
    bool obsolete;               /* another slot has the same group's cursor */
    bool lost; /* no copy holds: only whose it is is known, and a generation, by what the slot seems to say */
};

/* A place between two records of a topic. */
struct record_place {
    size_t block; /* in found_node.blocks */
    uint64_t place;
    uint64_t sequence; /* of the entry that comes next */
    uint64_t offset;
};

/* Where a topic begins: its first retained entry. */
struct topic_begin {
    uint64_t sequence;
    uint64_t offset;
    bool lost; /* it is on record that the cursor file says so, and it does not */
};

/* Where a topic ends. */
struct topic_end {
    bool empty;             /* no block holds anything of it; of the places only sequence and offset say something */
    struct record_place at; /* entries from here on are not part of the topic */
    struct record_place walked; /* what is broken before this place is damage, what follows is torn */
    bool batch_uncommitted;     /* what follows `at`, up to this sequence, is a batch that does not count */
    uint64_t uncommitted_end;
    bool batch_unmarked; /* the last batch counts without its mark, since part of it was durable */
    bool clear_behind;   /* there is nothing but zeros behind `at` in its block, which is the last one */
    bool from_mark;      /* the clean mark says so, and nobody looked */
    size_t first_walked; /* the block where the walk began; 0 if it began at the clean mark's end */
    uint64_t last_ns;    /* time of the last entry, or of the topic's creation */
    uint64_t damages;
    uint64_t told_damages; /* of these, as the walk has added to the log's findings */
};

/* What the catalogue says of a node. */
struct node_record {
    uint64_t time_ns;
    uint64_t named_ns;
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    uint8_t framing;
    uint8_t sync_mode;
    uint8_t retention_mode;
    uint8_t drops_unfinished;
    uint8_t is_framing_guessed;
    uint32_t unique_ms;
    uint32_t partitions;
    uint32_t sync_interval_ms;
    uint64_t retention_limit;
    uint64_t retention_bytes;
    uint64_t total_bytes;
    struct catalog_queue queue;
    char *dead_letter; /* of the queue; owned, or NULL */
    char *annotation;  /* likewise */
    const char *name; /* owned; empty if nothing says it */
};

/* What the catalog says of a topic that can be restored. */
struct found_unlink {
    uint64_t record_number; /* 0: the topic has its name */
    uint64_t time_ns;
    struct walrus_attributes parent;
    bool held;
    uint32_t partitions; /* as in struct topic_undo */
    uint64_t namespace_ns;
    struct walrus_directory_settings inherited; /* only the retention */
};

/* A topic or namespace, from the catalogue or from the blocks that name it. */
struct found_node {
    struct found_node *next; /* in the order in which they were met */
    UT_hash_handle hh;
    uint64_t id;
    bool is_topic;
    bool in_catalog;
    bool deleted;
    bool has_created;         /* its record of creation was seen */
    bool trimmed;             /* that it was trimmed is on record */
    uint64_t settings_number; /* of the catalogue's record that the settings are of */
    uint64_t name_block;      /* without has_created: the block that gave the name; UINT64_MAX: a record did */
    struct gap_list gaps;     /* the topic's, once it is made */
    struct node_record record;
    struct found_unlink unlink;
    struct name_turn *turns;    /* owned by the log's table of names */
    struct found_block *blocks; /* owned */
    size_t block_count;         /* superseded and trimmed ones apart, once they are known */
    size_t aside_count;         /* these stand behind the others */
    size_t block_capacity;
    struct found_cursor *cursors; /* owned; in the order of their slots */
    size_t cursor_count;
    size_t cursor_capacity;
    struct walrus_topic *topic;        /* once made */
    const struct marked_topic *marked; /* once walked: what the clean mark says of it; NULL: nothing */
    struct topic_begin begin;          /* once walked */
    struct topic_end end;              /* once walked */
    uint64_t horizon;                  /* once walked: below it every entry was durable, by all that tells */
    uint64_t cut_sequence; /* the first entry of a batch that does not count, or UINT64_MAX; the walk ends there */
    uint64_t cut_end;      /* behind that batch's last entry */
    uint64_t lost_part_end; /* a durable batch had entries of this topic up to here at least; 0: no part is missing */
    uint64_t lost_part_ns;  /* the time of that batch */
    uint64_t proven_end;    /* set before a second walk: other topics prove that entries below it were durable */
    size_t extra_blocks;    /* likewise: the walk begins so many blocks earlier than it must */
    uint64_t remains_ns;    /* the time of the first part of a batch over several topics after the end; 0: none */
    uint64_t remains_sequence; /* of an entry of that part */
    bool deletion_needed;  /* the record that it was deleted must stay, for the sake of a batch */
};

struct found_nodes {
    struct found_node *first; /* of all, by their `next` */
    struct found_node *last;
    struct found_node *by_id; /* hash table */
    size_t count;
};

/* A damaged file header or block header. */
struct bad_place {
    uint64_t segment_id;
    uint64_t segment_offset;
};

/* What is known of the next part in a batch's ring. */
enum next_part {
    NEXT_UNKNOWN = 0, /* or met itself */
    NEXT_MISSING,
    NEXT_THERE,  /* damaged */
    NEXT_PROVEN, /* the batch was durable */
};

/* A topic's part of a batch over several topics, by its mark, which the walk of the topic has met. */
struct found_part {
    struct found_node *node;
    uint64_t first_sequence;
    uint32_t entry_count;
    uint32_t block; /* of the mark, in node->blocks */
    uint64_t place;
    uint64_t time_ns;
    struct shared_commit commit;
    enum next_part next;
};

/* A segment file that is on record. */
struct expected_segment {
    uint64_t id;
    bool settled; /* it was found, or its removal is on record: nobody misses it */
};

/* For the segment files, by their numbers: at least as many as are filled side by side. */
#define RECOVERY_WINDOWS 16u

#define BAD_PLACES_MAX 1024u /* more are counted, not listed */

struct recovery {
    struct walrus_log *log;
    struct found_nodes nodes;
    struct walrus_attributes root;
    bool root_changed;
    uint64_t record_count;
    uint64_t dead_records;
    uint64_t highest_id;
    uint64_t highest_recorded_id; /* of those that the catalogue tells of */
    uint64_t settled_id;          /* topics up to this one that are not on record are gone: CATALOG_NAMES_WRITTEN */
    bool dead_blocks_left;        /* a deleted topic's block could not be cleared: its deletion must stay on record */
    struct expected_segment *expected_segments; /* on record; by growing id */
    size_t expected_segment_count;
    size_t expected_segment_capacity;
    bool has_partitions; /* a namespace that exists needs FORMAT_PARTITIONS */
    bool has_unlinks; /* the catalog has records that need FORMAT_UNLINKED */
    bool cursors_on_record;
    bool journal_on_record;
    struct walrus_retention stored_retention; /* of the log */
    uint64_t stored_total_bytes;
    struct recovery_mark mark;
    int mark_peek_error; /* 0, or the negated errno with which recovery_peek_mark() has failed */
    struct recovery_packs packs;
    struct replayed_pages replayed;
    uint64_t unmarked_bytes;  /* of blocks that the clean mark does not name */
    struct found_part *parts; /* of all topics */
    size_t part_count;
    size_t part_capacity;
    struct bad_place *bad_places; /* damage that belongs to no topic; for inspection */
    size_t bad_place_count;
    struct scan_window windows[RECOVERY_WINDOWS];
    bool may_lack_data;              /* a topic may end early because files or blocks are missing or incomplete */
    bool read_only;                  /* inspection: nothing is released, cleared or cut */
    struct journal_contents journal; /* inspection: read as if it were in its places */
};

/* For segments: on record, and made sure of when the file is found. False when out of memory. */
bool recovery_expect_segment(struct recovery *recovery, uint64_t id);
/* Whether it was on record. */
bool recovery_found_segment(struct recovery *recovery, uint64_t id);

/* Whether it is on record and was not found. */
bool recovery_misses_segment(const struct recovery *recovery, uint64_t id);

/* log->io, options and io are set; on success the log is ready for use. */
enum walrus_code recovery_run(struct walrus_log *log, struct walrus_error *error);

/* What a catalogue record says; `context` is the struct recovery. */
enum walrus_code recovery_take_record(const struct catalog_record *record, void *context, struct walrus_error *error);

/* Step 2. */
enum walrus_code recovery_find_blocks(struct recovery *recovery, struct walrus_error *error);

/* A block that is there, or that the clean mark vouches for. */
enum walrus_code recovery_add_block(struct recovery *recovery, struct found_node *node, const struct found_block *block,
                                    struct walrus_error *error);

/* Gives a pack its view. These two return false when out of memory. */
bool recovery_add_view(struct recovery *recovery, struct found_block *block);
bool recovery_note_remains(struct recovery *recovery, struct segment *segment, uint64_t from, uint64_t to);
/* The end of step 2: leaves each topic one block of each index and salt. */
enum walrus_code recovery_resolve_twins(struct recovery *recovery, struct walrus_error *error);
/* After step 5: frees the other twins, and the remains of unfinished packs. */
void recovery_free_twins(struct recovery *recovery);
void recovery_free_packs(struct recovery *recovery);

/* A block as the clean mark describes it; the segment is NULL where its file is gone. */
struct found_block recovery_block_of_mark(struct segment *segment, const struct mark_block *record, uint8_t framing);

/* Step 3. */
enum walrus_code recovery_load_cursors(struct recovery *recovery, struct walrus_error *error);

/* After step 5: what the queue file says of the cursors. */
enum walrus_code recovery_load_queues(struct recovery *recovery, struct walrus_error *error);

/* Stores the exact position of each cursor that a kill has left with a reservation, and removes the position file. */
void recovery_write_back_cursors(struct recovery *recovery);

/* Whether a slot is of a group that was made after all that the catalogue tells of. A group is on record before it has
 * a cursor: so the record is lost, and with it who stood there. */
bool recovery_is_of_lost_group(const struct recovery *recovery, const struct cursor_record *record);

/* Keeps a valid slot with its topic. *used is false when there is no such topic or group: the slot is free. */
enum walrus_code recovery_keep_cursor(struct recovery *recovery, const struct found_cursor *cursor, bool *used,
                                      struct walrus_error *error);

/* A damaged slot, once all that hold are kept: *owned, if what it seems to say names just one topic and group that are
 * there and have no other slot. Both copies must name that topic, unless the slot is its head. */
enum walrus_code recovery_keep_lost_cursor(struct recovery *recovery, uint64_t slot, const struct cursor_slot *content,
                                           struct found_cursor *cursor, bool *owned, struct walrus_error *error);

/* NULL: none. */
const struct found_cursor *recovery_cursor_of(const struct found_node *node, uint64_t group_id);
const struct found_cursor *recovery_farthest_cursor(const struct found_node *node);
/* The highest offset that the head or a cursor has stored. The farthest cursor may have none. */
uint64_t recovery_passed_offset(const struct found_node *node);

/* Gives a recovered topic its cursors; the topic does not end before any of them. */
enum walrus_code recovery_restore_cursors(struct recovery *recovery, struct found_node *node,
                                          struct walrus_error *error);

/* Step 4, for one topic with node->topic made, whose blocks are known: puts them in order and finds node->end. */
enum walrus_code recovery_walk(struct recovery *recovery, struct found_node *node, struct walrus_error *error);

/* Repeats the walk, and counts its damage only once. */
enum walrus_code recovery_walk_again(struct recovery *recovery, struct found_node *node, struct walrus_error *error);

/* If a topic ends before the remains of a part, walks the blocks of the other topics that may hold the other parts. */
enum walrus_code recovery_find_other_parts(struct recovery *recovery, struct walrus_error *error);

/* Walks the topics again that end before intact records of their part of a durable batch. */
enum walrus_code recovery_keep_lost_parts(struct recovery *recovery, bool *has_walked, struct walrus_error *error);

/* Sorts `parts` and sets `next` of each. The places of their next parts must lie before the ends of their topics. */
enum walrus_code recovery_search_parts(struct recovery *recovery, struct found_part **parts, size_t count,
                                       struct walrus_error *error);

/* Remembers a part that the walk has met. False when out of memory. */
bool recovery_keep_part(struct recovery *recovery, const struct found_part *part);

/* Step 4, once all topics are walked: decides which batches over several topics count; topics that end at one which
 * does not are walked again. */
enum walrus_code recovery_settle_batches(struct recovery *recovery, struct walrus_error *error);

/* Overwrites the marks of the parts that do not count, so that no later recovery can find them whole. */
enum walrus_code recovery_blot_parts(struct recovery *recovery, struct walrus_error *error);

/* For a rewrite of the catalogue: the deletions that say of a batch that it was durable, to engines that do not know
 * CATALOG_NAMES_WRITTEN. */
enum walrus_code recovery_emit_deletions(struct recovery *recovery, struct catalog *into, struct walrus_error *error);

/* Whether a block after the topic's end shows that data is missing before it. The topic must have been walked. */
bool recovery_ends_at_hole(const struct found_node *node);

/* Step 4, once all topics' ends are known: gives the topic its blocks, frees what was superseded or trimmed. */
enum walrus_code recovery_attach(struct recovery *recovery, struct found_node *node, struct walrus_error *error);

/* Sequences are never used twice: where something tells that there was everything up to `sequence`, the topic goes on
 * there, though entries are gone. That is damage: `why` says what tells, with the sequence behind it. */
void recovery_raise_end(struct recovery *recovery, struct found_node *node, uint64_t sequence, uint64_t offset,
                        const char *why);

enum block_state {
    BLOCK_GONE,   /* cleared, and perhaps another one's by now */
    BLOCK_BROKEN, /* its header stands there, and does not hold: nobody cleared it */
    BLOCK_THERE,
};

/* What stands on disk where the block should be. *failed: 0, or a negated errno, and nothing is known. */
enum block_state recovery_look_at_block(struct recovery *recovery, const struct found_block *block, int *failed);

/* 1: the block's header stands on disk; 0: it does not, but another's may; below 0: negated errno. */
int recovery_block_is_there(struct recovery *recovery, const struct found_block *block);

/* Gives the block's space back, unless it is only the clean mark that says it is this block's. False: not now. */
bool recovery_release_block(struct recovery *recovery, const struct found_block *block);
/* For assertions: whether the open may write, and no block that counts has a byte in this range of the file. */
bool recovery_may_clear(const struct recovery *recovery, const struct segment *segment, uint64_t from, uint64_t to);

void recovery_init_windows(struct recovery *recovery);
void recovery_free_windows(struct recovery *recovery);
/* The window through which the segment file is read. */
struct scan_window *recovery_window(struct recovery *recovery, const struct segment *segment);
/* Something was written, and may be read again. */
void recovery_forget_windows(struct recovery *recovery);
/* Begins a scan of the block, through the window of its segment file. */
void recovery_scan(struct recovery *recovery, struct block_scan *scan, const struct found_block *block);

/* Where the newest pack ends whose header was read; all before that was durable. Zeros if there is none. */
struct walrus_position recovery_packed_end(const struct found_node *node);

/* Where a walked topic goes on: at its end, or behind what is on record as gone there. */
struct walrus_position recovery_end(const struct found_node *node);

/* NULL: there is none. */
struct found_node *recovery_find_node(const struct recovery *recovery, uint64_t id);
/* The node with this id, made if need be. NULL when out of memory. */
struct found_node *recovery_node(struct recovery *recovery, uint64_t id);
/* False when out of memory. */
bool recovery_name_node(struct found_node *node, const char *name);
void recovery_free_nodes(struct recovery *recovery);

/* Frees what the steps have gathered; the topics are not its own. */
void recovery_fini(struct recovery *recovery);

/* Counts a finding; the first one's words are kept. */
__attribute__((format(printf, 3, 4))) void recovery_note(struct recovery *recovery, uint64_t *counter,
                                                         const char *format, ...);

#endif
