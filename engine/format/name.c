#include "format/name.h"

#include <string.h>

#include <walrus/walrus_names.h>

enum name_verdict name_check_component(const char *name, size_t size)
{
    if (size == 0 || name[0] == '.' || name[0] == '@')
        return NAME_INVALID;
    for (size_t i = 0; i < size; i++) {
        unsigned char c = (unsigned char)name[i];
        if (c < 0x20 || c == 0x7f || c == '/')
            return NAME_INVALID;
    }
    return size > NAME_COMPONENT_MAX ? NAME_TOO_LONG : NAME_OK;
}

enum name_verdict name_check(const char *name)
{
    if (strlen(name) > NAME_MAX_BYTES)
        return NAME_TOO_LONG;
    for (;;) {
        size_t size = strcspn(name, "/");
        enum name_verdict verdict = name_check_component(name, size);
        if (verdict != NAME_OK || name[size] == '\0')
            return verdict;
        name += size + 1;
    }
}

static const char *last_component(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash ? slash + 1 : name;
}

static bool is_digit(char byte)
{
    return byte >= '0' && byte <= '9';
}

static bool begins_number(const char *text)
{
    return (text[0] == '.' || text[0] == '-' || text[0] == '_') && is_digit(text[1]);
}

bool walrus_name_begins_rotation(const char *text)
{
    constexpr size_t word_bytes = sizeof ".old" - 1;

    while (strncmp(text, ".old", word_bytes) == 0 || strncmp(text, ".bak", word_bytes) == 0 ||
           strncmp(text, ".tmp", word_bytes) == 0) {
        text += word_bytes;
        if (text[0] == '\0')
            return true;
    }
    return begins_number(text);
}

/* A later rotation may have added to the extension. logback adds a number before it compresses, with no dot. */
static bool ends_with_extension(const char *text, const char *extension)
{
    const size_t bytes = strlen(extension);
    for (; (text = strstr(text, extension)); text++) {
        if (text[bytes] == '\0' || is_digit(text[bytes]) || walrus_name_begins_rotation(text + bytes))
            return true;
    }
    return false;
}

bool walrus_name_is_rotation(const char *name, const char *new_name)
{
    name = last_component(name);
    new_name = last_component(new_name);
    for (size_t kept = 1; name[kept - 1] != '\0' && name[kept - 1] == new_name[kept - 1]; kept++) {
        if (name[kept] == '\0')
            return walrus_name_begins_rotation(new_name + kept);
        if (name[kept] == '.' && begins_number(new_name + kept) &&
            ends_with_extension(new_name + kept + 2, name + kept))
            return true;
    }
    return false;
}
