/*
 * link.c - each step (handshake, read or write) is tried on the non-blocking socket, and poll() waits between the tries
 * until the deadline. After an error or a timeout, part of a frame may have passed, so the caller must close the link.
 * A frame's length comes from the peer: it is checked against the caller's limit, and memory grows only as bytes
 * arrive.
 */
#include "service/net/link.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/escape.h"
#include "service/base/say.h"
#include "service/core/service.h"
#include "service/net/address.h"
#include "service/base/clock.h"
#include "service/net/tls.h"

#define KEY_CHARACTERS_MIN 32
#define SMALL_FRAME_BYTES 4096
#define FRAME_STEP_BYTES ((size_t)1 << 20)

/*
 * White space and a byte order mark do not belong to the key, so it survives an editor. A random binary key has such
 * bytes by chance. If it is too short without them, the whole file is the key. Returns the length of `key`.
 */
static size_t extract_key(const char *file, size_t length, char *key)
{
    size_t kept = 0;
    for (size_t i = length >= 3 && memcmp(file, "\xef\xbb\xbf", 3) == 0 ? 3 : 0; i < length; i++) {
        if (!isspace((unsigned char)file[i]))
            key[kept++] = file[i];
    }
    bool is_binary = kept >= KEY_CHARACTERS_MIN / 2 && escape_plain_length(key, kept) < kept;
    if (kept >= KEY_CHARACTERS_MIN || !is_binary)
        return kept;
    memcpy(key, file, length);
    return length;
}

enum walrus_code link_read_secret_file(const char *path, const char *what, char *bytes, size_t *length,
                                       struct walrus_error *error)
{
    struct stat status = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = fd >= 0 && fstat(fd, &status) == 0 ? read(fd, bytes, LINK_SECRET_FILE_BYTES) : -1;
    int number = errno;
    if (fd >= 0)
        close(fd);
    *length = got > 0 ? (size_t)got : 0;
    if (got < 0)
        return service_fail(error, number == ENOENT ? WALRUS_E_NOT_FOUND : WALRUS_E_PERMISSION, number,
                            "cannot read the %s '%s': %s", what, path, strerror(number));
    if ((status.st_mode & S_IRWXO) != 0)
        return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "every user has access to the %s '%s'; run chmod 600 on it", what, path);
    return WALRUS_OK;
}

/* Released versions count both as part of the key, so they must stay. Only the copies of a file may differ in them. */
static bool has_comment_or_quotes(const char *file, size_t file_length, const char *key, size_t length)
{
    const char *newline = memchr(file, '\n', file_length);
    bool has_lines = newline != NULL && newline + 1 < file + file_length;
    bool has_comment = (has_lines && key[0] == '#') || memmem(file, file_length, "\n#", 2) != NULL ||
                       memmem(file, file_length, " #", 2) != NULL;
    bool is_quoted = (key[0] == '"' || key[0] == '\'') && key[length - 1] == key[0];
    return (has_comment || is_quoted) && escape_plain_length(key, length) == length;
}

enum walrus_code link_key_load(const char *path, struct link_key **key, struct walrus_error *error)
{
    char file[LINK_SECRET_FILE_BYTES];
    char text[sizeof file];
    size_t length = 0;
    enum walrus_code code = link_read_secret_file(path, "cluster key", file, &length, error);
    size_t file_length = length;
    length = extract_key(file, length, text);
    if (code == WALRUS_OK && length > 0 && has_comment_or_quotes(file, file_length, text, length))
        say(SAY_WARN, "a comment or quotes in '%s' are part of the cluster key, so every copy needs the same", path);
    if (code == WALRUS_OK && length < KEY_CHARACTERS_MIN)
        code = service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "the cluster key '%s' has fewer than %d characters; create one with 'walrus cluster key'",
                            path, KEY_CHARACTERS_MIN);
    else if (code == WALRUS_OK)
        code = tls_key_create(text, length, key, error);
    explicit_bzero(file, sizeof file);
    explicit_bzero(text, sizeof text);
    return code;
}

void link_key_free(struct link_key *key)
{
    if (key != NULL)
        tls_key_free(key);
}

static int try_plain(int fd, enum tls_step step, void *buffer, size_t size, size_t *done, short *events)
{
    ssize_t count = step == TLS_READ ? recv(fd, buffer, size, 0) : send(fd, buffer, size, MSG_NOSIGNAL);
    *events = step == TLS_READ ? POLLIN : POLLOUT;
    *done = count > 0 ? (size_t)count : 0;
    if (count >= 0)
        return count > 0 ? 0 : EPIPE;
    return errno == EINTR ? EAGAIN : errno;
}

static int run(struct link *link, enum tls_step step, void *buffer, size_t size, size_t *done, uint64_t deadline_ms)
{
    for (;;) {
        struct pollfd wanted[] = {{.fd = link->fd}, {.fd = link->stop_fd != NULL ? *link->stop_fd : -1, POLLIN}};
        int status = link->tls != NULL ? tls_try(link->tls, step, buffer, size, done, &wanted[0].events)
                                       : try_plain(link->fd, step, buffer, size, done, &wanted[0].events);
        if (status != EAGAIN)
            return status;
        uint64_t now = monotonic_ms();
        if (now >= deadline_ms)
            return ETIMEDOUT;
        (void)poll(wanted, link->stop_fd != NULL ? 2 : 1,
                   deadline_ms - now > INT32_MAX ? -1 : (int)(deadline_ms - now));
        if (wanted[1].revents != 0)
            return ECANCELED;
    }
}

enum side { SIDE_CLIENT, SIDE_SERVER, SIDE_SERVER_WITH_CREDENTIALS };

static int begin(struct link *link, const struct link_key *key, enum side side, uint64_t deadline_ms)
{
    size_t done = 0;
    int fd = link->fd;
    if (fcntl(fd, F_SETFL, O_NONBLOCK) != 0)
        return errno;
    if (key == NULL)
        return 0;
    link->tls = tls_begin(key, fd, side != SIDE_CLIENT);
    if (link->tls == NULL || (side == SIDE_SERVER_WITH_CREDENTIALS && !tls_admit_credentials(link->tls)))
        return ENOMEM;
    int status = run(link, TLS_HANDSHAKE, NULL, 0, &done, deadline_ms);
    return status == EPROTO ? EKEYREJECTED : status;
}

int link_begin(struct link *link, int fd, const struct link_key *key, bool is_server, uint64_t deadline_ms)
{
    *link = (struct link){.fd = fd};
    return begin(link, key, is_server ? SIDE_SERVER : SIDE_CLIENT, deadline_ms);
}

int link_admit(struct link *link, int fd, const struct link_key *key, uint64_t deadline_ms)
{
    *link = (struct link){.fd = fd};
    return begin(link, key, SIDE_SERVER_WITH_CREDENTIALS, deadline_ms);
}

static enum walrus_code begin_as_client(struct link *link, const char *address, const struct link_key *key,
                                        uint32_t timeout_ms, struct walrus_error *error)
{
    int status = begin(link, key, SIDE_CLIENT, monotonic_ms() + timeout_ms);
    if (status == 0)
        return WALRUS_OK;
    link_close(link);
    if (status == EKEYREJECTED && tls_key_is_credential(key))
        return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                            "%s refused the credential: the server has a different cluster key or none", address);
    if (status == EKEYREJECTED)
        return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                            "%s refused the cluster key: it has a different key or none", address);
    return service_fail(error, WALRUS_E_IO, status, "cannot connect to %s: %s", address, strerror(status));
}

enum walrus_code link_connect(struct link *link, const char *address, const struct link_key *key, uint32_t timeout_ms,
                              struct walrus_error *error)
{
    *link = (struct link){.fd = -1};
    enum walrus_code code = address_connect(address, timeout_ms, &link->fd, error);
    return code == WALRUS_OK ? begin_as_client(link, address, key, timeout_ms, error) : code;
}

enum walrus_code link_connect_unless(struct link *link, const char *address, const struct link_key *key,
                                     uint32_t timeout_ms, const int *stop_fd, struct walrus_error *error)
{
    *link = (struct link){.fd = -1, .stop_fd = stop_fd};
    enum walrus_code code = address_connect_unless(address, timeout_ms, *stop_fd, &link->fd, error);
    return code == WALRUS_OK ? begin_as_client(link, address, key, timeout_ms, error) : code;
}

void link_end(struct link *link)
{
    if (link->tls != NULL)
        tls_end(link->tls);
    link->tls = NULL;
}

void link_close(struct link *link)
{
    link_end(link);
    if (link->fd >= 0)
        close(link->fd);
    link->fd = -1;
}

int link_read_some(struct link *link, void *buffer, size_t size, size_t *got, uint64_t deadline_ms)
{
    return run(link, TLS_READ, buffer, size, got, deadline_ms);
}

int link_write_some(struct link *link, const void *bytes, size_t size, size_t *done, uint64_t deadline_ms)
{
    return run(link, TLS_WRITE, (void *)bytes, size, done, deadline_ms);
}

static int run_all(struct link *link, enum tls_step step, uint8_t *buffer, size_t size, uint64_t deadline_ms)
{
    int status = 0;
    for (size_t at = 0, done = 0; status == 0 && at < size; at += done)
        status = run(link, step, buffer + at, size - at, &done, deadline_ms);
    return status;
}

int link_read(struct link *link, void *buffer, size_t size, uint64_t deadline_ms)
{
    return run_all(link, TLS_READ, buffer, size, deadline_ms);
}

static void set_cork(const struct link *link, int is_corked)
{
    (void)setsockopt(link->fd, IPPROTO_TCP, TCP_CORK, &is_corked, sizeof is_corked);
}

/* TLS sends each record by itself. With the cork they share packets, and the receiver's wake-ups. */
int link_write(struct link *link, const void *bytes, size_t size, uint64_t deadline_ms)
{
    const bool has_records = link->tls != NULL && size > 2 * TLS_RECORD_BYTES;
    if (has_records)
        set_cork(link, true);
    const int status = run_all(link, TLS_WRITE, (uint8_t *)bytes, size, deadline_ms);
    if (has_records)
        set_cork(link, false);
    return status;
}

int link_read_frame(struct link *link, struct buffer *frame, size_t size_max, uint64_t deadline_ms)
{
    uint8_t head[4] = {0};
    int status = link_read(link, head, sizeof head, deadline_ms);
    size_t size = wire_load32(head);
    if (status == 0 && size > size_max)
        status = EMSGSIZE;
    frame->length = 0;
    /* Memory grows with the bytes that have arrived, not with the length that was announced. */
    while (status == 0 && frame->length < size) {
        size_t step = size - frame->length < FRAME_STEP_BYTES ? size - frame->length : FRAME_STEP_BYTES;
        uint8_t *to = buffer_extend(frame, step);
        status = to != NULL ? link_read(link, to, step, deadline_ms) : ENOMEM;
    }
    return status;
}

int link_write_frame(struct link *link, const void *bytes, size_t size, uint64_t deadline_ms)
{
    uint8_t first[4 + SMALL_FRAME_BYTES];
    size_t together = size < SMALL_FRAME_BYTES ? size : SMALL_FRAME_BYTES;
    if (size > UINT32_MAX)
        return EMSGSIZE;
    wire_store32(first, (uint32_t)size);
    if (together > 0)
        memcpy(first + 4, bytes, together);
    int status = link_write(link, first, 4 + together, deadline_ms);
    if (status == 0 && size > together)
        status = link_write(link, (const uint8_t *)bytes + together, size - together, deadline_ms);
    return status;
}
