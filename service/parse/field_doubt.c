#include "service/parse/field_doubt.h"

#include <string.h>

#include "service/base/escape.h"
#include "service/parse/words.h"

static bool is_utf16(const char *text, size_t length)
{
    return length >= 4 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0) &&
           (text[2] == '\0' || text[3] == '\0');
}

static const char *doubt_of(struct walrus_slice slice)
{
    const char *text = slice.data;
    size_t length = slice.length;
    if (length == 0)
        return NULL;
    if (is_utf16(text, length))
        return "the encoding UTF-16";
    const char *inner = word_trim(text, &length);
    bool is_quoted = length > 0 && (inner[0] == '"' || (inner[0] == '\'' && inner[length - 1] == '\''));
    if ((length == slice.length && !is_quoted) || escape_plain_length(inner, length) < length)
        return NULL;
    if (word_bom_length(text, slice.length) > 0)
        return "a byte order mark";
    if (text[slice.length - 1] == '\r')
        return "a Windows line end";
    return is_quoted ? "quotes around it" : "spaces around it";
}

const char *field_doubt(const struct walrus_field *field)
{
    if (field->kind != WALRUS_FIELD_KEY && field->kind != WALRUS_FIELD_HEADER)
        return NULL;
    const char *doubt = doubt_of(field->name);
    return doubt != NULL ? doubt : doubt_of(field->value);
}

const char *field_doubt_of_topic(const char *name)
{
    return strncmp(name, "# ", 2) == 0 ? "a comment sign before it"
                                       : doubt_of((struct walrus_slice){name, strlen(name)});
}
