#include "mock_handover.h"

#include <stdlib.h>
#include <string.h>

#include "service/base/invariant.h"

#define RECORDS_MAX 16U
#define FIELDS_MAX 28U
#define BRIEF_BYTES_MAX (2 * HANDOVER_BRIEF_BYTES) /* as for a file's block of the ledger */
#define BYTES_MAX ((size_t)1 << 20)

struct field {
    const char *name;
    uint64_t number; /* or the length of the bytes */
    const uint8_t *bytes;
};

struct handover_record {
    const char *type; /* NULL after the last record */
    size_t field_count;
    struct field fields[FIELDS_MAX];
};

struct handover {
    bool is_brief;
    size_t record_count;
    size_t used_bytes;
    struct handover_record records[RECORDS_MAX + 1];
    uint8_t bytes[BYTES_MAX];
};

static void put(struct handover *state, struct field field)
{
    struct handover_record *record = &state->records[state->record_count - 1];
    INVARIANT(record->field_count < FIELDS_MAX);
    record->fields[record->field_count++] = field;
}

static struct field find(const struct handover_record *record, const char *name)
{
    for (size_t i = 0; record != NULL && i < record->field_count; i++) {
        const char *found = record->fields[i].name;
        if (found == name || (found[0] == name[0] && strcmp(found, name) == 0)) {
            return record->fields[i];
        }
    }
    return (struct field){0};
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker chooses these names */
#pragma GCC diagnostic ignored "-Wmissing-prototypes"

void __wrap_handover_begin(struct handover *state, const char *type)
{
    INVARIANT(state->record_count < RECORDS_MAX);
    state->records[state->record_count].type = type;
    state->records[state->record_count++].field_count = 0;
    state->records[state->record_count].type = NULL;
}

void __wrap_handover_put_number(struct handover *state, const char *name, uint64_t value)
{
    put(state, (struct field){.name = name, .number = value});
}

void __wrap_handover_put_bytes(struct handover *state, const char *name, const void *bytes, size_t length)
{
    INVARIANT(state->used_bytes + length <= (state->is_brief ? BRIEF_BYTES_MAX : BYTES_MAX));
    if (length > 0) {
        memcpy(state->bytes + state->used_bytes, bytes, length);
    }
    put(state, (struct field){.name = name, .number = length, .bytes = state->bytes + state->used_bytes});
    state->used_bytes += length;
}

bool __wrap_handover_is_brief(const struct handover *state)
{
    return state->is_brief;
}

uint64_t __wrap_handover_number(const struct handover_record *record, const char *name)
{
    return find(record, name).number;
}

const void *__wrap_handover_bytes(const struct handover_record *record, const char *name, size_t *length)
{
    const struct field field = find(record, name);
    *length = field.number;
    return field.bytes;
}

const struct handover_record *__wrap_handover_following(const struct handover_record *record, const char *type)
{
    return record[1].type != NULL && strcmp(record[1].type, type) == 0 ? &record[1] : NULL;
}

/* NOLINTEND(bugprone-reserved-identifier) */

struct handover *mock_handover_create(void)
{
    struct handover *state = calloc(1, sizeof *state);
    INVARIANT(state != NULL);
    return state;
}

void mock_handover_reset(struct handover *state, bool is_brief)
{
    state->is_brief = is_brief;
    state->record_count = 0;
    state->used_bytes = 0;
    handover_begin(state, "file");
}

const struct handover_record *mock_handover_file(const struct handover *state)
{
    return &state->records[0];
}

void mock_handover_visit(const struct handover *state, void (*visit)(const char *name, uint64_t value))
{
    for (const struct handover_record *record = state->records; record->type != NULL; record++) {
        for (size_t i = 0; i < record->field_count; i++) {
            visit(record->fields[i].name, record->fields[i].number);
        }
    }
}
