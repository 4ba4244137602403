#include "base/error.h"

#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* Room for a name of the greatest length, or a path, and what is said of it. */
#define TEXT_MAX 2048u

static const struct {
    const char *name;
    int system_errno;
} codes[] = {
    [WALRUS_OK] = {"ok", 0},
    [WALRUS_E_INVALID] = {"invalid", EINVAL},
    [WALRUS_E_BUSY] = {"busy", EBUSY},
    [WALRUS_E_WOULD_BLOCK] = {"would block", EAGAIN},
    [WALRUS_E_NOT_FOUND] = {"not found", ENOENT},
    [WALRUS_E_EXISTS] = {"exists", EEXIST},
    [WALRUS_E_NOT_TOPIC] = {"not a topic", EISDIR},
    [WALRUS_E_NOT_NAMESPACE] = {"not a namespace", ENOTDIR},
    [WALRUS_E_NOT_EMPTY] = {"not empty", ENOTEMPTY},
    [WALRUS_E_TOO_MANY] = {"too many", E2BIG},
    [WALRUS_E_TOO_LARGE] = {"too large", EMSGSIZE},
    [WALRUS_E_NAME_TOO_LONG] = {"name too long", ENAMETOOLONG},
    [WALRUS_E_RANGE] = {"out of range", ERANGE},
    [WALRUS_E_NO_MEMORY] = {"no memory", ENOMEM},
    [WALRUS_E_NO_SPACE] = {"no space", ENOSPC},
    [WALRUS_E_IO] = {"i/o error", EIO},
    [WALRUS_E_DAMAGED] = {"damaged", EBADMSG},
    [WALRUS_E_VERSION] = {"unknown version", EPROTONOSUPPORT},
    [WALRUS_E_REFUSED] = {"refused", EIO},
    [WALRUS_E_DELETED] = {"deleted", ESTALE},
    [WALRUS_E_READ_ONLY] = {"read-only", EROFS},
    [WALRUS_E_PERMISSION] = {"permission denied", EACCES},
    [WALRUS_E_TIMED_OUT] = {"timed out", ETIMEDOUT},
};

const char *error_code_name(enum walrus_code code)
{
    if ((size_t)code >= sizeof(codes) / sizeof(codes[0]))
        return "unknown";
    return codes[code].name;
}

static void fill(struct walrus_error *error, enum walrus_code code, int system_errno)
{
    error->code = code;
    error->system_errno = system_errno ? system_errno : codes[code].system_errno;
    error->segment = WALRUS_NOWHERE;
    error->segment_offset = WALRUS_NOWHERE;
    error->sequence = WALRUS_NOWHERE;
}

static bool is_inside_letter(char c)
{
    return ((unsigned char)c & 0xc0) == 0x80; /* of UTF-8 */
}

void error_fit(char *to, size_t size, const char *text)
{
    size_t length = strlen(text);
    if (length < size) {
        memcpy(to, text, length + 1);
        return;
    }
    size_t head = (size - sizeof("...")) / 2;
    const char *rest = text + length - (size - sizeof("...") - head);
    while (head > 0 && is_inside_letter(text[head]))
        head--;
    while (is_inside_letter(*rest))
        rest++;
    snprintf(to, size, "%.*s...%s", (int)head, text, rest);
}

/*
 * The format, and behind it ": " and the reason, if there is one. Names and paths that the caller gave may hold
 * anything, and a message is one line.
 */
static void write_message(struct walrus_error *error, const char *reason, const char *format, va_list args)
{
    char text[TEXT_MAX + sizeof(error->message)];
    vsnprintf(text, TEXT_MAX, format, args);
    size_t used = strlen(text);
    if (reason)
        snprintf(text + used, sizeof(text) - used, ": %s", reason);
    for (char *at = text; *at; at++)
        if ((unsigned char)*at < 0x20 || *at == 0x7f)
            *at = '?';
    error_fit(error->message, sizeof(error->message), text);
}

enum walrus_code error_set(struct walrus_error *error, enum walrus_code code, int system_errno, const char *format, ...)
{
    if (error) {
        va_list args;
        fill(error, code, system_errno);
        va_start(args, format);
        write_message(error, NULL, format, args);
        va_end(args);
    }
    return code;
}

static enum walrus_code code_of_errno(int system_errno)
{
    switch (system_errno) {
    case ENOMEM:
        return WALRUS_E_NO_MEMORY;
    case ENOSPC:
    case EDQUOT:
        return WALRUS_E_NO_SPACE;
    case EACCES:
    case EPERM:
        return WALRUS_E_PERMISSION;
    case EROFS:
        return WALRUS_E_READ_ONLY;
    default:
        return WALRUS_E_IO;
    }
}

/* What the system has no words for, or none that say what to do: something else has the name of one of the log's files.
 * NULL: it has. */
static const char *own_words(int system_errno)
{
    switch (system_errno) {
    case EISDIR:
        return "it is a directory; move it out of the log's directory";
    case ELOOP:
        return "it is a symbolic link; move it out of the log's directory";
    case EMLINK:
        return "it has a second name (a hard link); replace it with a copy";
    case EMEDIUMTYPE:
        return "it is not a regular file; move it out of the log's directory";
    default:
        return NULL;
    }
}

enum walrus_code error_system(struct walrus_error *error, int system_errno, const char *format, ...)
{
    if (system_errno < 0)
        system_errno = -system_errno;
    enum walrus_code code = code_of_errno(system_errno);
    if (error) {
        va_list args;
        char text[100];
        const char *words = own_words(system_errno);
        fill(error, code, system_errno);
        va_start(args, format);
        /* The GNU form: thread-safe, and may return a constant instead of filling the buffer. */
        write_message(error, words ? words : strerror_r(system_errno, text, sizeof(text)), format, args);
        va_end(args);
    }
    return code;
}

enum walrus_code error_prefix(struct walrus_error *error, enum walrus_code code, const char *format, ...)
{
    if (error && code != WALRUS_OK) {
        char inner[sizeof(error->message)];
        memcpy(inner, error->message, sizeof(inner));
        va_list args;
        va_start(args, format);
        write_message(error, inner, format, args);
        va_end(args);
    }
    return code;
}

enum walrus_code error_pass(struct walrus_error *error, enum walrus_code code, const struct walrus_error *own)
{
    if (error && code != WALRUS_OK)
        *error = *own;
    return code;
}

void error_advise(struct walrus_error *error, const char *advice)
{
    if (!error)
        return;
    char text[TEXT_MAX];
    snprintf(text, sizeof(text), "%s; %s", error->message, advice);
    error_fit(error->message, sizeof(error->message), text);
}

void error_place(struct walrus_error *error, uint64_t segment, uint64_t segment_offset, uint64_t sequence)
{
    if (!error)
        return;
    error->segment = segment;
    error->segment_offset = segment_offset;
    error->sequence = sequence;
}
