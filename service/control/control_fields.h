/* control_fields.h - macros for the struct tables of control_message.h. Define STRUCT before each table. */
#ifndef WALRUS_SERVICE_CONTROL_FIELDS_H
#define WALRUS_SERVICE_CONTROL_FIELDS_H

#include <stddef.h>

#define FIELD(type, field, kind)                                                                                       \
    {                                                                                                                  \
        offsetof(type, field), sizeof(((type *)NULL)->field), kind                                                     \
    }
#define NUMBER(field) FIELD(STRUCT, field, CONTROL_NUMBER)
#define FLAG(field) FIELD(STRUCT, field, CONTROL_FLAG)
#define CHARACTERS(field) FIELD(STRUCT, field, CONTROL_CHARACTERS)
#define POINTER(field) FIELD(STRUCT, field, CONTROL_POINTER)

/*
 * A struct that grew has a field that is not sent yet: append it to its fields, and correct the size here. One that
 * hides in padding is found by tests/structure/test_control_fields.py.
 */
#define TABLE(name, size)                                                                                              \
    _Static_assert(sizeof(STRUCT) == (size), "the fields of this struct that are sent");                               \
    const struct control_table name##_table = {name##_fields, sizeof name##_fields / sizeof name##_fields[0],          \
                                               sizeof(STRUCT)}

#endif
