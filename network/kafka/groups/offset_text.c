#include "network/kafka/groups/offset_text.h"

#include <string.h>

/* After this mark, a backslash and '0' stand for a NUL, and two backslashes for one. */
#define MARK "walrus.escaped:"
#define MARK_LENGTH (sizeof MARK - 1)

static bool needs_escapes(struct walrus_slice metadata)
{
    return memchr(metadata.data, 0, metadata.length) != NULL ||
           (metadata.length >= MARK_LENGTH && memcmp(metadata.data, MARK, MARK_LENGTH) == 0);
}

static bool is_special(char byte)
{
    return byte == '\0' || byte == '\\';
}

size_t offset_text_length(struct walrus_slice metadata)
{
    const char *bytes = metadata.data;
    if (!needs_escapes(metadata))
        return metadata.length;
    size_t length = MARK_LENGTH + metadata.length;
    for (size_t i = 0; i < metadata.length; i++)
        length += is_special(bytes[i]);
    return length;
}

const char *offset_text_write(char **end, struct walrus_slice metadata)
{
    const char *bytes = metadata.data;
    bool escapes = needs_escapes(metadata);
    char *text = *end;
    char *at = escapes ? stpcpy(text, MARK) : text;
    for (size_t i = 0; i < metadata.length; i++) {
        if (escapes && is_special(bytes[i]))
            *at++ = '\\';
        *at++ = (char)(bytes[i] != '\0' ? bytes[i] : '0');
    }
    *at++ = '\0';
    *end = at;
    return text;
}

struct walrus_slice offset_text_decode(char *text)
{
    size_t length = 0;
    if (strncmp(text, MARK, MARK_LENGTH) != 0)
        return (struct walrus_slice){text, strlen(text)};
    for (const char *at = text + MARK_LENGTH; *at != '\0'; at++) {
        bool is_escape = at[0] == '\\' && at[1] != '\0';
        at += is_escape;
        text[length++] = (char)(is_escape && *at == '0' ? '\0' : *at);
    }
    return (struct walrus_slice){text, length};
}
