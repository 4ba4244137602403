#include "service/net/address_list.h"

#include <stdio.h>
#include <string.h>

static size_t separator_length(const char *text)
{
    static const char *const wide[] = {"\xef\xbb\xbf", "\xc2\xa0"}; /* byte order mark, no-break space */
    for (size_t i = 0; i < sizeof wide / sizeof wide[0]; i++) {
        if (strncmp(text, wide[i], strlen(wide[i])) == 0)
            return strlen(wide[i]);
    }
    return text[0] == '#' ? strcspn(text, "\r\n") : strspn(text, ",; \t\r\n\"'");
}

bool address_list_next(const char **list, char address[ADDRESS_MAX])
{
    const char *start = *list;
    size_t length = 0;
    while (separator_length(start) > 0)
        start += separator_length(start);
    while (start[length] != '\0' && separator_length(start + length) == 0)
        length++;
    (void)snprintf(address, ADDRESS_MAX, "%.*s", length < ADDRESS_MAX ? (int)length : 0, start);
    *list = start + length;
    return length > 0;
}
