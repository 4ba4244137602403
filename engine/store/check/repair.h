/*
 * repair.h - one repair of a log, shared by the files that plan its parts.
 *
 * A repair goes in rounds. A round inspects the log as it is (inspection.h), plans steps, writes what they drop to the
 * report, durably, and only then carries them out, in an order in which a crash at any point leaves a log that the next
 * repair understands:
 *   1. files get their names, and then room for what the journal has of them; nothing else happens in such a round
 *      (likewise, a plain block first gets back what its twin has, so that no later round gives those entries up)
 *   2. damaged notes are replaced, damaged records of the queue file are erased, a damaged journal is renamed, and then
 *      the clean mark says no longer that nothing was written since
 *   3. headers, cursors and parts of packs, each a small overwrite of what does not hold
 *   4. the catalogue, replaced as a whole, with what is gone
 *   5. the clean mark goes: until now it was a witness of what was durable
 * It is done when a round plans nothing.
 */
#ifndef WALRUS_STORE_REPAIR_H
#define WALRUS_STORE_REPAIR_H

#include <walrus/walrus_repair.h>

#include "store/check/inspection.h"
#include "store/files/file_names.h"

#define REPAIR_NAME_BYTES 64u
/* Names of what a repair makes (file_names.h): of its report, of files that are kept and not used, and of those that
 * are on their way to a name of their own. */

struct repair_step {
    struct walrus_repair_step shown;
    char file[REPAIR_NAME_BYTES];
    char *topic_name;           /* owned, or NULL */
    char to[REPAIR_NAME_BYTES]; /* of a file that moves */
    uint8_t *bytes;             /* owned: to be written, or NULL */
    size_t size;
    uint64_t place;    /* of them in the file */
    bool creates;      /* the file is made by it */
    uint64_t grows_to; /* what the file's length becomes, if not 0; made by it where it is missing */
};

/* What a report is written to (repair_report.c). */
struct repair_report {
    char name[REPAIR_NAME_BYTES];
    uint64_t number;
    struct io_file *text;
    struct io_file *bytes;
    uint64_t text_end;
    uint64_t bytes_end;
};

struct repair {
    struct io *io;
    bool dry_run;
    int (*visit)(const struct walrus_repair_step *step, void *context);
    void *context;
    bool stopped;
    struct walrus_repair_summary summary;
    struct repair_report report;
    struct inspection *inspection; /* of this round */
    struct repair_step *steps;     /* of this round */
    size_t step_count;
    size_t step_capacity;
    bool failed;                    /* out of memory while steps were noted */
    int disk_error;                 /* negated errno: the first that was met meanwhile */
    char unread[REPAIR_NAME_BYTES]; /* of which file */
    bool changed;                   /* the log is not what it was before the repair */
    struct catalog_record *records; /* to be added to the catalogue */
    size_t record_count;
    size_t record_capacity;
    bool rewrites_catalog;
    bool rewrites_notes;
    bool erases_queue_damage;
    bool names_lost; /* records of the catalogue that may have said what to keep */
    bool removes_mark;
    bool guesses_features; /* the catalog gets a new header, which has every feature */
    bool uses_packs;       /* the log has a file for packs, or compression is on */
};

/* A step that is filled in by the caller: all zero but kind and file. NULL when out of memory, which repair->failed
 * keeps. */
struct repair_step *repair_plan(struct repair *repair, enum walrus_repair_kind kind, const char *file);
__attribute__((format(printf, 2, 3))) void repair_note(struct repair_step *step, const char *format, ...);
void repair_set_topic(struct repair *repair, struct repair_step *step, const char *name);
/* Copies the bytes. */
void repair_set_bytes(struct repair *repair, struct repair_step *step, uint64_t place, const void *bytes, size_t size);
/* Whether the disk did it. Else the error is kept, unless there is no such file: what cannot be read now is not gone,
 * and no step may follow from it. */
bool repair_could(struct repair *repair, int rc, const char *file);
/* 0 or a negated errno. */
int repair_file_size(const struct repair *repair, const char *name, uint64_t *size);
/* Whether all that was planned so far is so by what is on the disk: neither that nor the memory has failed. */
enum walrus_code repair_check_plan(struct repair *repair, struct walrus_error *error);
/* A record for the catalogue. */
void repair_add_record(struct repair *repair, const struct catalog_record *record);

/* ---- planning ---- */

/* After a failed sync, as of a repair before this one, the cache may show what the disk does not have: what is read
 * from here on comes from the disk (repair_files.c). */
enum walrus_code repair_forget_cached(struct repair *repair, struct walrus_error *error);

/* Files under wrong names, and a catalogue that cannot be opened (repair_files.c). */
enum walrus_code repair_plan_files(struct repair *repair, struct walrus_error *error);

/* The incompatible features for a new header of a segment file. */
uint32_t repair_segment_features(struct repair *repair, uint64_t log_id, uint64_t segment_id);

/* Segment files that are too short for what the journal has of them, or missing (repair_journal.c). */
enum walrus_code repair_plan_room(struct repair *repair, struct walrus_error *error);
/* A journal that is damaged, or gone. Opens put it aside themselves; the end of a topic may have been in it, where
 * nothing else tells of a loss. */
void repair_plan_journal(struct repair *repair, const struct journal_damage *damage);

/* What a twin has and the block that counts lacks (repair_packs.c), and the header of such a twin (repair_blocks.c).
 * Blocks are found, and topics not walked yet. */
void repair_plan_twins(struct repair *repair);
void repair_plan_twin_headers(struct repair *repair);
bool repair_pack_is_whole(struct repair *repair, const struct found_block *pack);
/* The valid entries of a block below that sequence. */
uint64_t repair_count_entries(struct repair *repair, const struct found_block *block, uint64_t end_sequence);

/* Blocks that only the clean mark knows come back; headers with one wrong bit (repair_blocks.c). Blocks are found, and
 * topics not walked yet. */
enum walrus_code repair_plan_blocks(struct repair *repair, struct walrus_error *error);

/* The faults of packs that a copy or a checksum corrects (repair_packs.c). Topics are walked. */
void repair_plan_packs(struct repair *repair);

/* Damaged headers that no earlier step restores (repair_blocks.c). */
void repair_plan_bad_places(struct repair *repair);

/* Entries that are gone (repair_gaps.c). Topics are walked. */
enum walrus_code repair_plan_gaps(struct repair *repair, struct walrus_error *error);

/* The catalogue, the cursors and the mark (repair_meta.c). Topics are walked. */
enum walrus_code repair_plan_catalog(struct repair *repair, struct walrus_error *error);
enum walrus_code repair_plan_cursors(struct repair *repair, struct walrus_error *error);
enum walrus_code repair_plan_mark(struct repair *repair, struct walrus_error *error);

/* A damaged queue file (repair_queue.c). The clean mark must be loaded. */
enum walrus_code repair_plan_queue(struct repair *repair, struct walrus_error *error);

/* ---- damaged notes (repair_notes.c) ---- */

/* The clean mark must be loaded. */
enum walrus_code repair_plan_notes(struct repair *repair, struct walrus_error *error);
/* Call it before the clean mark changes. Sets repair->changed, unless the old file is known to remain. */
enum walrus_code repair_write_notes(struct repair *repair, struct walrus_error *error);

/* ---- doing (repair_meta.c) ---- */

/* Replaces the catalogue by one with all valid records and the new ones. */
enum walrus_code repair_write_catalog(struct repair *repair, struct walrus_error *error);
/* Until this the mark is a witness. */
enum walrus_code repair_soil_mark(struct repair *repair, struct walrus_error *error);

/* ---- the report ---- */

/* A line, and the bytes that the step drops. The files are made with the first one. */
enum walrus_code repair_report_add(struct repair *repair, const struct repair_step *step, struct walrus_error *error);
enum walrus_code repair_report_sync(struct repair *repair, struct walrus_error *error);
void repair_report_close(struct repair_report *report);
/* Closes the report, and removes it: nothing was dropped. */
void repair_report_discard(struct repair *repair);

/* On any I/O backend, whose lock is the repair's until it returns. The io stays the caller's. */
enum walrus_code repair_on(struct io *io, unsigned flags, int (*visit)(const struct walrus_repair_step *, void *),
                           void *context, struct walrus_repair_summary *summary, struct walrus_error *error);

#endif
