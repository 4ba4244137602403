#include "service/parse/words.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <walrus/walrus.h>

#define BOM "\xef\xbb\xbf"
#define NO_BREAK_SPACE "\xc2\xa0"

size_t word_bom_length(const void *bytes, size_t length)
{
    return length >= 3 && memcmp(bytes, BOM, 3) == 0 ? 3 : 0;
}

const char *word_trim(const void *bytes, size_t *length)
{
    if (*length == 0) {
        return bytes;
    }
    const char *start = (const char *)bytes + word_bom_length(bytes, *length);
    const char *end = (const char *)bytes + *length;
    while (start < end) {
        if (isspace((unsigned char)start[0])) {
            start++;
        } else if (isspace((unsigned char)end[-1])) {
            end--;
        } else if (end - start >= 2 && memcmp(start, NO_BREAK_SPACE, 2) == 0) {
            start += 2;
        } else if (end - start >= 2 && memcmp(end - 2, NO_BREAK_SPACE, 2) == 0) {
            end -= 2;
        } else {
            break;
        }
    }
    *length = (size_t)(end - start);
    return start;
}

bool word_is(const void *bytes, size_t length, const char *word)
{
    const char *start = word_trim(bytes, &length);
    return length == strlen(word) && (length == 0 || strncasecmp(start, word, length) == 0);
}

const char *word_group(const char *typed)
{
    return typed != NULL && typed[0] == '@' && typed[1] != '\0' ? typed + 1 : typed;
}

const char *word_name_problem(const char *name)
{
    _Static_assert(WALRUS_NAME_MAX == 1023 && WALRUS_NAME_COMPONENT_MAX == 255, "the phrases state these limits");
    if (strlen(name) > WALRUS_NAME_MAX) {
        return "it is longer than the limit of 1023 bytes";
    }
    for (const char *part = name;; part++) {
        size_t length = strcspn(part, "/");
        if (length == 0) {
            return name[0] == '\0' ? "it is empty" : "it starts or ends with '/', or contains '//'";
        }
        if (length > WALRUS_NAME_COMPONENT_MAX) {
            return "a part between slashes is longer than the limit of 255 bytes";
        }
        if (part[0] == '.' || part[0] == '@') {
            return "a name, and each part after a slash, must not start with '.' or '@'";
        }
        part += length;
        if (*part == '\0') {
            break;
        }
    }
    return strchr(name, '\r') != NULL ? "it contains a carriage return; check for Windows line endings"
                                      : "it contains a control character";
}

void word_add_alternative(char *list, size_t size, const char *word, bool is_last)
{
    size_t length = strlen(list);
    const char *separator = is_last ? " or " : ", ";
    (void)snprintf(list + length, size - length, "%s%s", length > 0 ? separator : "", word);
}
