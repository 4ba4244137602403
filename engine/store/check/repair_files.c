/*
 * repair_files.c - files that have another one's name, and a catalogue that cannot be opened.
 *
 * A file says in its header what it is, and a segment file in its blocks' headers, too. One that is found under another
 * one's name gets its own, if that is free. Else it is a copy, and is set aside. So that two files can change places,
 * each first gets a name in between (`moved-...`), under which a later round, or a repair after a crash, finds it
 * again.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "format/block_header.h"
#include "format/cursor_slot.h"
#include "format/file_header.h"
#include "format/mark_record.h"
#include "store/check/repair.h"
#include "store/check/which_log.h"

#define BETWEEN REPAIR_BETWEEN_PREFIX
#define FIRST_BLOCKS 64u         /* so many places are looked at for a block that says whose the file is */
#define FIRST_BLOCKS_END (SEGMENT_FIRST_BLOCK + (uint64_t)FIRST_BLOCKS * BLOCK_ALIGNMENT)
#define CONTENT_BYTES (1u << 20) /* so much of a file is looked at to tell what it is */

struct listed {
    char (*names)[REPAIR_NAME_BYTES]; /* of the log's files */
    size_t count;
    char (*between)[REPAIR_NAME_BYTES]; /* files on their way */
    size_t between_count;
    bool failed;
};

static bool is_of_log(const char *name)
{
    uint64_t id;
    return strcmp(name, CATALOG_NAME) == 0 || strcmp(name, CURSOR_FILE_NAME) == 0 || strcmp(name, MARK_NAME) == 0 ||
           segment_name_parse(name, &id);
}

static void add_name(struct listed *listed, char (**names)[REPAIR_NAME_BYTES], size_t *count, const char *name)
{
    void *grown = realloc(*names, (*count + 1) * sizeof(**names));
    listed->failed |= !grown;
    if (!grown)
        return;
    *names = grown;
    snprintf((*names)[(*count)++], REPAIR_NAME_BYTES, "%s", name);
}

static void collect(const char *name, void *context)
{
    struct listed *listed = context;
    if (is_of_log(name))
        add_name(listed, &listed->names, &listed->count, name);
    else if (strncmp(name, BETWEEN, strlen(BETWEEN)) == 0 && is_of_log(name + strlen(BETWEEN)))
        add_name(listed, &listed->between, &listed->between_count, name);
}

static enum walrus_code list_files(struct repair *repair, struct listed *listed, struct walrus_error *error)
{
    int rc = repair->io->ops->list(repair->io, collect, listed);
    if (rc < 0)
        return error_system(error, rc, "list the log's directory");
    return listed->failed ? error_set(error, WALRUS_E_NO_MEMORY, 0, "repair: out of memory") : WALRUS_OK;
}

static bool has_file(const struct listed *listed, const char *name)
{
    for (size_t i = 0; i < listed->count; i++) {
        if (strcmp(listed->names[i], name) == 0)
            return true;
    }
    return false;
}

static bool has_segments(const struct listed *listed)
{
    uint64_t id;
    for (size_t i = 0; i < listed->count; i++) {
        if (segment_name_parse(listed->names[i], &id))
            return true;
    }
    return false;
}

/* ---- which log ---- */

/* What the file's header says, whatever kind it is of. False: it has none. */
static bool header_of(struct repair *repair, const char *name, struct file_header *header)
{
    bool known;
    return repair_could(repair, which_log_header(repair->io, name, header, &known), name) && known;
}

/* The log id in the first valid block header of a segment file. 0: there is none near its start. */
static uint64_t log_id_by_blocks(struct repair *repair, const char *name)
{
    struct block_header block;
    struct io_file *file = NULL;
    uint64_t id, log_id = 0;
    if (!segment_name_parse(name, &id) ||
        !repair_could(repair, repair->io->ops->open(repair->io, name, IO_READ_ONLY, &file), name))
        return 0;
    uint64_t at = SEGMENT_FIRST_BLOCK;
    int found = which_log_next_block(file, &at, FIRST_BLOCKS_END, &block);
    if (repair_could(repair, found, name) && found)
        log_id = block.log_id;
    file->ops->close(file);
    return log_id;
}

/* What the catalogue says, or else most files, or else their blocks. 0: none says anything. */
static uint64_t find_log_id(struct repair *repair, const struct listed *listed)
{
    struct file_header header;
    uint64_t ids[WHICH_LOG_FILES_MAX];
    size_t count = 0;
    if ((header_of(repair, CATALOG_NAME, &header) && header.kind == FILE_CATALOG) ||
        (header_of(repair, BETWEEN CATALOG_NAME, &header) && header.kind == FILE_CATALOG))
        return header.log_id;
    for (size_t i = 0; i < listed->count + listed->between_count && count < WHICH_LOG_FILES_MAX; i++) {
        if (header_of(repair, i < listed->count ? listed->names[i] : listed->between[i - listed->count], &header))
            ids[count++] = header.log_id;
    }
    bool has_header = count > 0;
    for (size_t i = 0; !has_header && i < listed->count && count < WHICH_LOG_FILES_MAX; i++) {
        ids[count] = log_id_by_blocks(repair, listed->names[i]);
        count += ids[count] != 0;
    }
    return which_log_of_most(ids, count);
}

uint32_t repair_segment_features(struct repair *repair, uint64_t log_id, uint64_t segment_id)
{
    char name[SEGMENT_NAME_BYTES];
    segment_name(segment_id, name);
    int has_packs = which_log_has_packs(repair->io, name, log_id);
    return FORMAT_INCOMPATIBLE | (repair_could(repair, has_packs, name) && has_packs ? FORMAT_PACKS : 0);
}

/* A catalogue keeps its date where the clean mark knows it: so the mark still tells what was in it. */
static void encode_header(struct repair *repair, enum file_kind kind, uint64_t log_id, uint64_t file_id,
                          uint8_t bytes[FILE_HEADER_BYTES])
{
    struct mark_summary said;
    const int marked = kind == FILE_CATALOG ? recovery_peek_mark(repair->io, &said) : 0;
    bool known = repair_could(repair, marked, MARK_NAME) && marked && said.catalog_created_ns > 0;
    /* What the log needs is not known yet. The repair's end, or an open, drops the features that it does not use. */
    uint32_t features = kind == FILE_CATALOG ? FORMAT_KNOWN : FORMAT_INCOMPATIBLE;
    if (kind == FILE_SEGMENT)
        features = repair_segment_features(repair, log_id, file_id);
    repair->guesses_features |= kind == FILE_CATALOG;
    file_header_encode(&(struct file_header){.kind = kind,
                                             .compatible = FORMAT_COMPATIBLE,
                                             .incompatible = features,
                                             .log_id = log_id,
                                             .file_id = file_id,
                                             .created_ns = known ? said.catalog_created_ns : clock_realtime_ns()},
                       bytes);
}

/* The files that are there are on record in a new catalogue. The topics are known by their blocks. */
static void plan_new_catalog(struct repair *repair, const struct listed *listed, uint64_t log_id)
{
    size_t capacity = FILE_HEADER_BYTES + (listed->count + 1) * CATALOG_RECORD_MAX, size = FILE_HEADER_BYTES;
    uint8_t *bytes = malloc(capacity);
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_CATALOG, CATALOG_NAME);
    if (!bytes || !step) {
        repair->failed = true;
        free(bytes);
        return;
    }
    encode_header(repair, FILE_CATALOG, log_id, 0, bytes);
    struct catalog_record record = {.type = CATALOG_SEGMENT_CREATED, .number = 1};
    for (size_t i = 0; i < listed->count; i++) {
        if (!segment_name_parse(listed->names[i], &record.node_id))
            continue;
        size += catalog_record_encode(&record, log_id, bytes + size);
        record.number++;
    }
    if (has_file(listed, CURSOR_FILE_NAME)) {
        record.type = CATALOG_CURSORS_CREATED;
        record.node_id = 0;
        size += catalog_record_encode(&record, log_id, bytes + size);
    }
    repair_set_bytes(repair, step, 0, bytes, size);
    step->creates = true;
    repair_note(step, "the catalog is missing: recreated; topics are recovered from their blocks, and groups are lost");
    free(bytes);
}

static void plan_catalog(struct repair *repair, const struct listed *listed, uint64_t log_id)
{
    struct file_header header;
    uint8_t bytes[FILE_HEADER_BYTES];
    if (!has_file(listed, CATALOG_NAME)) {
        plan_new_catalog(repair, listed, log_id);
        return;
    }
    if (header_of(repair, CATALOG_NAME, &header))
        return;
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_FILE_HEADER, CATALOG_NAME);
    encode_header(repair, FILE_CATALOG, log_id, 0, bytes);
    if (step) {
        step->shown.file_bytes = FILE_HEADER_BYTES;
        repair_set_bytes(repair, step, 0, bytes, sizeof(bytes));
        repair_note(step, "damaged file header of the catalog: rebuilt with the log id of the other files");
    }
}

/* ---- which file ---- */

static void name_of(const struct file_header *header, char name[SEGMENT_NAME_BYTES])
{
    static const char *const names[] = {
        [FILE_CATALOG] = CATALOG_NAME, [FILE_CURSORS] = CURSOR_FILE_NAME, [FILE_MARK] = MARK_NAME};
    if (header->kind == FILE_SEGMENT)
        segment_name(header->file_id, name);
    else
        snprintf(name, SEGMENT_NAME_BYTES, "%s", names[header->kind]);
}

/* *number: of a segment file, as its blocks say it: `id` if one of them does; 0: none says anything. 0 or negated
 * errno.
 */
static int number_by_blocks(struct io_file *file, uint64_t end, uint64_t log_id, uint64_t id, uint64_t *number)
{
    int rc = 0;
    *number = 0;
    struct block_header block;
    for (uint64_t at = SEGMENT_FIRST_BLOCK; (rc = which_log_next_block(file, &at, end, &block)) > 0;) {
        if (block.log_id == log_id) {
            *number = block.segment_id;
            if (*number == id)
                break;
        }
    }
    return rc < 0 ? rc : 0;
}

static bool has_records(const uint8_t *bytes, uint64_t size, uint64_t log_id)
{
    struct catalog_record record;
    for (uint64_t at = FILE_HEADER_BYTES; at + CATALOG_RECORD_HEADER <= size; at += 8) {
        if (catalog_record_decode(bytes + at, size - at, log_id, &record) > 0)
            return true;
    }
    return false;
}

static bool has_cursors(const uint8_t *bytes, uint64_t size, uint64_t log_id)
{
    struct cursor_slot content;
    for (uint64_t slot = 0; cursor_slot_place(slot + 1) <= size; slot++) {
        cursor_slot_decode(bytes + cursor_slot_place(slot), log_id, slot, &content);
        if (content.state == CURSOR_SLOT_VALID)
            return true;
    }
    return false;
}

/* What the file is by what is in it behind its header. False: that does not say. */
static bool content_of(struct repair *repair, const char *name, uint64_t log_id, struct file_header *header)
{
    struct mark_summary summary;
    struct io_file *file = NULL;
    uint64_t size = 0, id = 0, number = 0;
    (void)segment_name_parse(name, &id);
    if (!repair_could(repair, repair->io->ops->open(repair->io, name, IO_READ_ONLY, &file), name))
        return false;
    bool known = repair_could(repair, file->ops->size(file, &size), name) &&
                 repair_could(repair, number_by_blocks(file, FIRST_BLOCKS_END, log_id, id, &number), name);
    size = max_u64(min_u64(size, CONTENT_BYTES), MARK_BODY_PLACE);
    bool is_cursors = strcmp(name, CURSOR_FILE_NAME) == 0;
    uint8_t *bytes = number == 0 || is_cursors ? malloc(size) : NULL;
    known = known && bytes && repair_could(repair, io_read_padded(file, bytes, size, 0), name);
    *header = (struct file_header){.log_id = log_id, .file_id = number};
    if (known && is_cursors && has_cursors(bytes, size, log_id))
        header->kind = FILE_CURSORS; /* whatever else was written over a part of it */
    else if (number != 0)
        header->kind = FILE_SEGMENT;
    else if (known && has_records(bytes, size, log_id))
        header->kind = FILE_CATALOG;
    else if (known && has_cursors(bytes, size, log_id))
        header->kind = FILE_CURSORS;
    else if (known && mark_summary_decode(bytes + MARK_SUMMARY_PLACE, log_id, &summary))
        header->kind = FILE_MARK;
    free(bytes);
    file->ops->close(file);
    return header->kind != 0;
}

/* What a file says of its name. */
struct claim {
    char name[SEGMENT_NAME_BYTES]; /* empty: nothing */
    bool foreign;                  /* it is of another log */
    bool header_only;              /* behind the header nothing says what it is */
};

static struct claim claim_of(struct repair *repair, const char *name, uint64_t log_id)
{
    struct file_header header;
    struct claim claim = {0};
    if (header_of(repair, name, &header) && header.log_id == log_id) {
        name_of(&header, claim.name);
        if (strcmp(claim.name, name) == 0)
            return claim;
        claim.name[0] = '\0';
    }
    if (!content_of(repair, name, log_id, &header)) {
        if (!header_of(repair, name, &header))
            return claim;
        claim.foreign = header.log_id != log_id;
        claim.header_only = true;
    }
    name_of(&header, claim.name);
    return claim;
}

/* A file that is what its name says, under a header that says otherwise. */
static void plan_wrong_header(struct repair *repair, const char *name, uint64_t log_id)
{
    struct file_header header;
    uint8_t bytes[FILE_HEADER_BYTES];
    char said[SEGMENT_NAME_BYTES] = "";
    uint64_t id = 0;
    bool is_segment = segment_name_parse(name, &id);
    if (!header_of(repair, name, &header) || strcmp(name, MARK_NAME) == 0)
        return; /* without any it is seen to later */
    name_of(&header, said);
    if (header.log_id == log_id && strcmp(said, name) == 0)
        return;
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_FILE_HEADER, name);
    enum file_kind kind = strcmp(name, CATALOG_NAME) == 0 ? FILE_CATALOG : FILE_CURSORS;
    encode_header(repair, is_segment ? FILE_SEGMENT : kind, log_id, id, bytes);
    if (!step)
        return;
    step->shown.file_bytes = sizeof(bytes);
    repair_set_bytes(repair, step, 0, bytes, sizeof(bytes));
    repair_note(step, "the file header belongs to another file, but the contents are right: header rebuilt");
}

static void plan_move(struct repair *repair, const char *from, const char *to, const char *why)
{
    struct repair_step *step = repair_plan(repair, WALRUS_REPAIR_FILE_MOVED, from);
    if (!step)
        return;
    snprintf(step->to, sizeof(step->to), "%s", to);
    repair_note(step, "%s: renamed to %s", why, to);
}

static bool is_taken(struct repair *repair, const char *name)
{
    struct io_file *file = NULL;
    for (size_t i = 0; i < repair->step_count; i++) {
        if (strcmp(repair->steps[i].to, name) == 0)
            return true;
    }
    bool taken = repair_could(repair, repair->io->ops->open(repair->io, name, IO_READ_ONLY, &file), name);
    if (taken)
        file->ops->close(file);
    return taken;
}

/* A name for what is kept and not used. */
static void aside_name(struct repair *repair, const char *name, char to[REPAIR_NAME_BYTES])
{
    unsigned n = 0;
    do
        snprintf(to, REPAIR_NAME_BYTES, REPAIR_ASIDE_PREFIX "%u.%.40s", ++n, name);
    while (n < 10000 && is_taken(repair, to));
}

static bool has_other_name(const struct listed *listed, const struct claim *claims, size_t i)
{
    return claims[i].name[0] != '\0' && strcmp(claims[i].name, listed->names[i]) != 0;
}

/* A header alone may have been written over another file's, which then must not lose its name by it: it counts where
 * nobody has the name that it says, or who has it goes for sure. */
static bool is_to_leave(const struct listed *listed, const struct claim *claims, size_t i)
{
    if (claims[i].foreign || !claims[i].header_only)
        return claims[i].foreign || has_other_name(listed, claims, i);
    for (size_t j = 0; j < listed->count; j++) {
        if (strcmp(listed->names[j], claims[i].name) == 0)
            return has_other_name(listed, claims, j) && !claims[j].header_only;
    }
    return true;
}

static void plan_departure(struct repair *repair, const char *name, const struct claim *claim)
{
    char to[REPAIR_NAME_BYTES];
    if (strcmp(name, MARK_NAME) == 0 && claim->foreign)
        return; /* of no use anywhere: removed later */
    snprintf(to, sizeof(to), BETWEEN "%s", claim->name);
    if (claim->foreign || is_taken(repair, to))
        aside_name(repair, name, to);
    plan_move(repair, name, to, claim->foreign ? "a file from another log" : "a file with the wrong name");
}

static struct claim *list_claims(struct repair *repair, const struct listed *listed, uint64_t log_id)
{
    struct claim *claims = calloc(listed->count + 1, sizeof(*claims));
    repair->failed |= !claims;
    for (size_t i = 0; claims && i < listed->count; i++)
        claims[i] = claim_of(repair, listed->names[i], log_id);
    return claims;
}

static void plan_departures(struct repair *repair, const struct listed *listed, uint64_t log_id)
{
    struct claim *claims = list_claims(repair, listed, log_id);
    for (size_t i = 0; claims && i < listed->count; i++) {
        if (is_to_leave(listed, claims, i))
            plan_departure(repair, listed->names[i], &claims[i]);
        else
            plan_wrong_header(repair, listed->names[i], log_id);
    }
    free(claims);
}

/* Whether neither a header nor any content says what the file is. A claim looks only at a segment's first blocks. */
static bool is_unknown(struct repair *repair, const char *name, const struct claim *claim, uint64_t log_id)
{
    struct io_file *file = NULL;
    uint64_t size = 0, id = 0, number = 0;
    if (claim->name[0] != '\0' || !segment_name_parse(name, &id))
        return claim->name[0] == '\0';
    if (!repair_could(repair, repair->io->ops->open(repair->io, name, IO_READ_ONLY, &file), name))
        return false;
    bool read = repair_could(repair, file->ops->size(file, &size), name) &&
                repair_could(repair, number_by_blocks(file, size, log_id, id, &number), name);
    file->ops->close(file);
    return read && number != id;
}

/* Who has the name of a file on its way leaves it, if it is not his: a repair that was interrupted may not have come to
 * him. Else the file on its way is a copy. */
static void plan_meeting(struct repair *repair, const struct listed *listed, const struct claim *claims,
                         const char *from, const char *to, uint64_t log_id)
{
    char aside[REPAIR_NAME_BYTES];
    bool unknown = false;
    for (size_t i = 0; i < listed->count; i++) {
        if (strcmp(listed->names[i], to) == 0 && is_to_leave(listed, claims, i)) {
            plan_departure(repair, to, &claims[i]);
            return;
        }
        if (strcmp(listed->names[i], to) == 0)
            unknown = is_unknown(repair, to, &claims[i], log_id);
    }
    aside_name(repair, to, aside);
    if (unknown)
        plan_move(repair, to, aside, "an unreadable file with the name of another");
    else
        plan_move(repair, from, aside, "a duplicate of an existing file");
}

/* Files on their way arrive, if their name is free. */
static void plan_arrivals(struct repair *repair, const struct listed *listed, uint64_t log_id)
{
    struct claim *claims = list_claims(repair, listed, log_id);
    for (size_t i = 0; claims && i < listed->between_count; i++) {
        const char *from = listed->between[i], *to = from + strlen(BETWEEN);
        if (has_file(listed, to))
            plan_meeting(repair, listed, claims, from, to, log_id);
        else
            plan_move(repair, from, to, "a file that had the wrong name");
    }
    free(claims);
}

enum walrus_code repair_forget_cached(struct repair *repair, struct walrus_error *error)
{
    struct listed listed = {0};
    enum walrus_code code = list_files(repair, &listed, error);
    for (size_t i = 0; code == WALRUS_OK && i < listed.count; i++) {
        struct io_file *file = NULL;
        if (!repair_could(repair, repair->io->ops->open(repair->io, listed.names[i], IO_READ_ONLY, &file),
                          listed.names[i]))
            continue;
        (void)file->ops->drop_cache(file, 0, 0);
        file->ops->close(file);
    }
    free(listed.names);
    free(listed.between);
    return code == WALRUS_OK ? repair_check_plan(repair, error) : code;
}

enum walrus_code repair_plan_files(struct repair *repair, struct walrus_error *error)
{
    struct listed listed = {0};
    enum walrus_code code = list_files(repair, &listed, error);
    uint64_t log_id = code == WALRUS_OK ? find_log_id(repair, &listed) : 0;
    if (code == WALRUS_OK)
        code = repair_check_plan(repair, error);
    if (code == WALRUS_OK && !has_file(&listed, CATALOG_NAME) && !has_file(&listed, CURSOR_FILE_NAME) &&
        !has_file(&listed, MARK_NAME) && !has_segments(&listed) && listed.between_count == 0)
        code = error_set(error, WALRUS_E_NOT_FOUND, 0, "there is no log in this directory (no %s)", CATALOG_NAME);
    if (code == WALRUS_OK && log_id == 0)
        code = error_set(error, WALRUS_E_DAMAGED, 0,
                         "no file has a valid header, so the log cannot be identified; nothing was changed");
    else if (code == WALRUS_OK && listed.between_count > 0)
        plan_arrivals(repair, &listed, log_id);
    else if (code == WALRUS_OK)
        plan_departures(repair, &listed, log_id);
    if (code == WALRUS_OK && repair->step_count == 0)
        plan_catalog(repair, &listed, log_id);
    free(listed.names);
    free(listed.between);
    return code;
}
