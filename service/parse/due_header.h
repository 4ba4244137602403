/*
 * due_header.h - the headers WALRUS_NOT_BEFORE and WALRUS_EXPIRES as people type them.
 *
 * `date --rfc-3339` prints a space between the date and the time. The stored header needs a T there, because replicas
 * and older versions must read it alike. So text input is corrected before it becomes metadata.
 */
#ifndef WALRUS_SERVICE_DUE_HEADER_H
#define WALRUS_SERVICE_DUE_HEADER_H

#include <string.h>

#include <walrus/walrus_calls.h>

#define DUE_HEADER_TEXT_MAX 64

static inline bool field_is_header(const struct walrus_field *field, const char *name)
{
    return field->kind == WALRUS_FIELD_HEADER && field->name.length == strlen(name) &&
           memcmp(field->name.data, name, field->name.length) == 0;
}

/* If the field is such a header, points its value at a copy in `room` that has the T. */
static inline void due_header_correct(struct walrus_field *field, char room[DUE_HEADER_TEXT_MAX])
{
    const size_t date_length = strlen("2026-01-31");
    const char *value = field->value.data;

    if (!field_is_header(field, WALRUS_NOT_BEFORE) && !field_is_header(field, WALRUS_EXPIRES))
        return;
    if (field->value.length <= date_length || field->value.length > DUE_HEADER_TEXT_MAX)
        return;
    if (value[4] != '-' || value[7] != '-' || value[date_length] != ' ')
        return;
    memcpy(room, value, field->value.length);
    room[date_length] = 'T';
    field->value.data = room;
}

#endif
