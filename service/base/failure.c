#include "service/base/failure.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

enum walrus_code service_fail(struct walrus_error *error, enum walrus_code code, int system_errno, const char *format,
                              ...)
{
    va_list arguments;
    if (error == NULL)
        return code;
    *error = (struct walrus_error){.code = code,
                                   .system_errno = system_errno,
                                   .segment = WALRUS_NOWHERE,
                                   .segment_offset = WALRUS_NOWHERE,
                                   .sequence = WALRUS_NOWHERE};
    va_start(arguments, format);
    (void)vsnprintf(error->message, sizeof error->message, format, arguments);
    va_end(arguments);
    return code;
}

enum walrus_code service_fail_memory(struct walrus_error *error, const char *action)
{
    return service_fail(error, WALRUS_E_NO_MEMORY, ENOMEM, "cannot %s: out of memory", action);
}
