#include "service/parse/field_doubt.h"

#include <string.h>

#include "service/base/escape.h"
#include "service/parse/words.h"

static bool is_utf16(const char *text, size_t length)
{
    return length >= 4 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0) &&
           (text[2] == '\0' || text[3] == '\0');
}

/* ASCII that is no space, quote or control character. */
static bool is_ordinary(char byte)
{
    return byte > '\'' && byte <= '~';
}

static const char *doubt_of_ends(struct walrus_slice slice)
{
    const char *text = slice.data;
    size_t length = slice.length;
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

/* Every doubt shows at one of the two ends. This is asked for the key of each line, so it looks there first. */
static const char *doubt_of(struct walrus_slice slice)
{
    const char *text = slice.data;
    if (slice.length == 0 || (is_ordinary(text[0]) && is_ordinary(text[slice.length - 1])))
        return NULL;
    return doubt_of_ends(slice);
}

const char *field_doubt(const struct walrus_field *field)
{
    if (field->kind != WALRUS_FIELD_KEY && field->kind != WALRUS_FIELD_HEADER)
        return NULL;
    const char *doubt = field->kind == WALRUS_FIELD_HEADER ? doubt_of(field->name) : NULL;
    return doubt != NULL ? doubt : doubt_of(field->value);
}

const char *field_doubt_of_topic(const char *name)
{
    return strncmp(name, "# ", 2) == 0 ? "a comment sign before it"
                                       : doubt_of((struct walrus_slice){name, strlen(name)});
}
