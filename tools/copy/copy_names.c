#include "tools/copy/copy_names.h"

#include <ctype.h>
#include <fnmatch.h>
#include <string.h>

#include <walrus/walrus_names.h>

#include "service/base/crc.h"

size_t name_unpacked_bytes(const char *name)
{
    static const char *const endings[] = {".gz", ".xz", ".zst", ".bz2", ".lz4"};
    const char *dot = strrchr(name, '.');

    for (size_t i = 0; dot != nullptr && i < sizeof endings / sizeof endings[0]; i++) {
        if (strcmp(dot, endings[i]) == 0)
            return (size_t)(dot - name);
    }
    return strlen(name);
}

size_t name_next_number(const char *name, size_t at)
{
    const char *last = basename(name);

    for (const char *cut = name + at; *cut != '\0'; cut++) {
        if (cut > last && strchr(".-_", *cut) != nullptr && isdigit((unsigned char)cut[1]))
            return (size_t)(cut - name);
    }
    return 0;
}

bool name_extends(const char *base, const char *name)
{
    const size_t bytes = strlen(base);

    if (strncmp(base, name, bytes) != 0 || name[bytes] == '\0')
        return false;
    return name_unpacked_bytes(name) == bytes ||
           (name_next_number(name, bytes) == bytes && walrus_name_is_rotation(base, name));
}

uint64_t name_shape(const char *name)
{
    const size_t bytes = name_unpacked_bytes(name);
    uint32_t sum = 0;

    for (size_t i = 0; i < bytes; i++) {
        if (!isdigit((unsigned char)name[i]))
            sum = crc32_sum(sum, name + i, 1);
        else if (!isdigit((unsigned char)name[i + 1]))
            sum = crc32_sum(sum, "0", 1);
    }
    return sum | 1;
}

bool name_is_excluded(const struct buffer *globs, const char *name, const char *path)
{
    for (size_t at = 0; at < globs->length; at += strlen(globs->chars + at) + 1) {
        const char *glob = globs->chars + at;

        if (fnmatch(glob, path, FNM_PATHNAME | FNM_LEADING_DIR) == 0)
            return true;
        for (const char *part = name; *part != '\0'; part += *part == '/') {
            if (fnmatch(glob, part, FNM_PATHNAME | FNM_LEADING_DIR) == 0)
                return true;
            part = strchr(glob, '/') != nullptr ? strchr(part, '\0') : strchrnul(part, '/');
        }
    }
    return false;
}
