/*
 * walrus_error.h - how every call of the library reports failure.
 *
 * A call returns an enum walrus_code, WALRUS_OK (0) or the reason, and, when the caller passed a struct walrus_error,
 * fills it whole on failure and leaves it untouched on success. Nothing is kept in a shared "last error".
 */
#ifndef WALRUS_ERROR_H
#define WALRUS_ERROR_H

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum walrus_code {
    WALRUS_OK = 0,
    WALRUS_E_INVALID,       /* an argument is invalid; nothing was done (EINVAL) */
    WALRUS_E_BUSY,          /* another process holds the log; the message names it (EBUSY) */
    WALRUS_E_WOULD_BLOCK,   /* the call would have had to wait; nothing was done (EAGAIN) */
    WALRUS_E_NOT_FOUND,     /* no such log, topic, namespace or group (ENOENT) */
    WALRUS_E_EXISTS,        /* the name is taken (EEXIST) */
    WALRUS_E_NOT_TOPIC,     /* the name is a namespace, not a topic (EISDIR) */
    WALRUS_E_NOT_NAMESPACE, /* the name is a topic, not a namespace (ENOTDIR) */
    WALRUS_E_NOT_EMPTY,     /* the namespace, topic or directory is not empty (ENOTEMPTY) */
    WALRUS_E_TOO_MANY,      /* the batch has too many entries; nothing was written (E2BIG) */
    WALRUS_E_TOO_LARGE, /* an entry or batch is too large; nothing was written (EMSGSIZE, EFBIG) */
    WALRUS_E_NAME_TOO_LONG, /* a name is too long (ENAMETOOLONG) */
    WALRUS_E_RANGE,         /* a position is outside the retained range (ERANGE) */
    WALRUS_E_NO_MEMORY,     /* out of memory (ENOMEM) */
    WALRUS_E_NO_SPACE, /* the disk is full or a quota is reached (ENOSPC, EDQUOT) */
    WALRUS_E_IO,       /* the system reported an error; see system_errno (EIO, ...) */
    WALRUS_E_DAMAGED,  /* stored bytes are damaged; the message says where (EBADMSG) */
    WALRUS_E_VERSION, /* the log needs a newer library (EPROTONOSUPPORT) */
    WALRUS_E_REFUSED, /* an earlier sync failed; reopen the log (EIO) */
    WALRUS_E_DELETED, /* the topic was deleted while this handle was open (ESTALE) */
    WALRUS_E_READ_ONLY,  /* the log or its file system is read-only (EROFS) */
    WALRUS_E_PERMISSION, /* the system refused access (EACCES, EPERM) */
    WALRUS_E_TIMED_OUT   /* the timeout expired; nothing was done (ETIMEDOUT) */
};

/* Where in the files something was found; fields that do not apply hold WALRUS_NOWHERE. */
#define WALRUS_NOWHERE UINT64_MAX

struct walrus_error {
    enum walrus_code code;
    int system_errno;        /* never 0 on failure; the closest errno if no system call failed */
    uint64_t segment;        /* id of the segment file */
    uint64_t segment_offset; /* byte in that file */
    uint64_t sequence;       /* entry concerned */
    /* one line, outermost context first: "append to 'a': write segment 7: ...". Long text is shortened in the middle */
    char message[400];
};

/* Returns a code's short name, such as "damaged". Never NULL. */
const char *walrus_code_name(enum walrus_code code);

#ifdef __cplusplus
}
#endif
#endif
