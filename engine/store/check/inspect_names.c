/*
 * inspect_names.c - the names of a log, from its catalogue alone: no block, cursor or mark is looked at.
 *
 * Somebody has pressed a key and waits, and there may be a hundred thousand topics. So the file is read a piece at a
 * time, and of each record no more is kept than its name.
 */
#include "store/check/inspect.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/error.h"
#include "format/catalog_record.h"
#include "format/file_header.h"
#include "format/name.h"
#include "store/files/catalog.h"
#include "store/consume/group_table.h"

#define PIECE_BYTES ((size_t)256 << 10)

/* Things one behind another. */
struct pile {
    uint8_t *bytes;
    size_t used;
    size_t capacity;
};

/* Of a topic or namespace that was made; its name follows, with its NUL. */
struct made {
    uint64_t id;
    uint64_t number; /* of its record */
    uint32_t kind; /* enum walrus_name_kind */
    uint32_t name_bytes;
};

/* Names that the id had up to this record are gone. */
struct removal {
    uint64_t id;
    uint64_t number;
};

struct names {
    struct pile made;
    struct pile removed; /* struct removal */
    struct group_table groups;
};

static void *pile_add(struct pile *pile, size_t size)
{
    if (!ARRAY_RESERVE(&pile->bytes, &pile->capacity, max_u64(pile->used + size, PIECE_BYTES)))
        return NULL;
    pile->used += size;
    return pile->bytes + pile->used - size;
}

static bool note_made(struct names *names, const struct catalog_record *record)
{
    size_t name_bytes = round_up(strlen(record->name) + 1, sizeof(uint64_t));
    struct made *made = pile_add(&names->made, sizeof(*made) + name_bytes);
    if (!made)
        return false;
    *made = (struct made){.id = record->node_id,
                          .number = record->number,
                          .kind = record->type == CATALOG_NAMESPACE_CREATED ? WALRUS_NAME_NAMESPACE : WALRUS_NAME_TOPIC,
                          .name_bytes = (uint32_t)name_bytes};
    memcpy(made + 1, record->name, strlen(record->name) + 1);
    return true;
}

static bool note_removed(struct names *names, uint64_t id, uint64_t number)
{
    struct removal *removed = pile_add(&names->removed, sizeof(*removed));
    if (removed)
        *removed = (struct removal){id, number};
    return removed != NULL;
}

static enum walrus_code take_record(struct names *names, const struct catalog_record *record,
                                    struct walrus_error *error)
{
    struct catalog_record rename;
    uint64_t dead;
    bool odd, taken = true;
    switch (record->type) {
    case CATALOG_TOPIC_CREATED:
    case CATALOG_NAMESPACE_CREATED:
        taken = name_check(record->name) != NAME_OK || note_made(names, record);
        break;
    case CATALOG_TOPIC_RESTORED:
        if (name_check(record->name) == NAME_OK)
            taken = note_removed(names, record->node_id, record->number - 1) && note_made(names, record);
        break;
    case CATALOG_TOPIC_UNLINKED:
        taken = note_removed(names, record->node_id, record->number);
        break;
    case CATALOG_TOPIC_DELETED:
    case CATALOG_NAMESPACE_REMOVED:
        taken = note_removed(names, record->node_id, UINT64_MAX);
        break;
    case CATALOG_GROUP_CREATED:
    case CATALOG_GROUP_DELETED:
        return group_table_take_record(&names->groups, record, &dead, &odd, error);
    default:
        break;
    }
    if (taken && catalog_record_get_rename(record, &rename))
        return take_record(names, &rename, error);
    return taken ? WALRUS_OK : error_set(error, WALRUS_E_NO_MEMORY, 0, "names: out of memory");
}

/* The records of the bytes; where the last one is cut off by their end, and the file goes on, it comes again. */
static enum walrus_code take_piece(struct names *names, const uint8_t *bytes, size_t size, bool is_last,
                                   uint64_t log_id, size_t *taken, struct walrus_error *error)
{
    size_t end = is_last ? size : size - CATALOG_RECORD_MAX;
    enum walrus_code code = WALRUS_OK;
    struct catalog_record record;
    for (*taken = 0; code == WALRUS_OK && *taken < end;) {
        size_t record_bytes = catalog_record_decode(bytes + *taken, size - *taken, log_id, &record);
        if (record_bytes > 0)
            code = take_record(names, &record, error);
        *taken += record_bytes > 0 ? record_bytes : 8;
    }
    return code;
}

static enum walrus_code read_file(struct names *names, struct io_file *file, uint8_t *piece, struct walrus_error *error)
{
    struct file_header header;
    uint64_t size = 0, at = FILE_HEADER_BYTES;
    int rc = file->ops->size(file, &size);
    if (rc == 0)
        rc = io_read_padded(file, piece, FILE_HEADER_BYTES, 0);
    if (rc == 0 && file_header_decode(piece, FILE_CATALOG, &header) != FILE_HEADER_OK)
        return error_set(error, WALRUS_E_DAMAGED, 0, "%s: the file header is damaged or was written by a newer version",
                         CATALOG_NAME);
    while (rc == 0 && at < size) {
        size_t taken, piece_bytes = min_u64(PIECE_BYTES, size - at);
        rc = io_read_padded(file, piece, piece_bytes, at);
        if (rc < 0)
            break;
        enum walrus_code code =
            take_piece(names, piece, piece_bytes, at + piece_bytes == size, header.log_id, &taken, error);
        if (code != WALRUS_OK)
            return code;
        at += taken;
    }
    return rc < 0 ? error_system(error, rc, "read %s", CATALOG_NAME) : WALRUS_OK;
}

static int by_id_and_number(const void *a, const void *b)
{
    const struct removal *x = a, *y = b;
    return x->id != y->id ? (x->id > y->id) - (x->id < y->id) : (x->number > y->number) - (x->number < y->number);
}

/* Any later removal of the same id is a match. */
static int removes(const void *key, const void *element)
{
    const struct made *made = key;
    const struct removal *removal = element;
    return made->id != removal->id ? (made->id > removal->id) - (made->id < removal->id) : made->number > removal->number;
}

static void visit_all(struct names *names, int (*visit)(enum walrus_name_kind kind, const char *name, void *context),
                      void *context)
{
    size_t removed_count = names->removed.used / sizeof(struct removal);
    const struct group *group;
    if (removed_count > 0)
        qsort(names->removed.bytes, removed_count, sizeof(struct removal), by_id_and_number);
    for (size_t at = 0; at < names->made.used;) {
        const struct made *made = (const struct made *)(names->made.bytes + at);
        at += sizeof(*made) + made->name_bytes;
        if (removed_count > 0 && bsearch(made, names->removed.bytes, removed_count, sizeof(struct removal), removes))
            continue;
        if (visit((enum walrus_name_kind)made->kind, (const char *)(made + 1), context) != 0)
            return;
    }
    for (group = names->groups.ids; group; group = group->by_id.next) {
        if (visit(WALRUS_NAME_GROUP, group->name, context) != 0)
            return;
    }
}

enum walrus_code inspect_names_on(struct io *io,
                                  int (*visit)(enum walrus_name_kind kind, const char *name, void *context),
                                  void *context, struct walrus_error *error)
{
    struct io_file *file = NULL;
    struct names names = {0};
    int rc = io->ops->open(io, CATALOG_NAME, IO_READ_ONLY, &file);
    if (rc == -ENOENT)
        return error_set(error, WALRUS_E_NOT_FOUND, 0, "there is no log in this directory (no %s)", CATALOG_NAME);
    if (rc < 0)
        return error_system(error, rc, "open %s", CATALOG_NAME);
    enum walrus_code code = group_table_init(&names.groups, error);
    if (code == WALRUS_OK) {
        uint8_t *piece = malloc(PIECE_BYTES);
        code = piece ? read_file(&names, file, piece, error)
                     : error_set(error, WALRUS_E_NO_MEMORY, 0, "names: out of memory");
        if (code == WALRUS_OK)
            visit_all(&names, visit, context);
        free(piece);
        group_table_fini(&names.groups);
    }
    free(names.made.bytes);
    free(names.removed.bytes);
    file->ops->close(file);
    return code;
}
