#include "service/net/address.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "service/base/say.h"
#include "service/core/service.h"

void address_join(const char *host, unsigned port, char address[ADDRESS_MAX])
{
    bool needs_brackets = strchr(host, ':') != NULL && host[0] != '[';
    (void)snprintf(address, ADDRESS_MAX, needs_brackets ? "[%s]:%u" : "%s:%u", host, port);
}

/* Returns the port's digits, or NULL. */
static const char *split(const char *address, char host[ADDRESS_MAX])
{
    const char *colon = strrchr(address, ':');
    size_t digits = colon != NULL ? strspn(colon + 1, "0123456789") : 0;
    if (digits == 0 || digits > 5 || colon[1 + digits] != '\0' || colon == address || strlen(address) >= ADDRESS_MAX ||
        strtoul(colon + 1, NULL, 10) > 65535)
        return NULL;
    bool brackets = address[0] == '[' && colon[-1] == ']';
    (void)snprintf(host, ADDRESS_MAX, "%.*s", (int)(colon - address) - 2 * brackets, address + brackets);
    return colon + 1;
}

enum walrus_code address_check(const char *address, struct walrus_error *error)
{
    char host[ADDRESS_MAX];
    if (split(address, host) != NULL)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "invalid address '%s' (expected HOST:PORT)", address);
}

static bool is_host_name(const char *host)
{
    size_t length = strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.");
    return length > 0 && host[length] == '\0' && strspn(host, "0123456789.") < length && host[0] != '.' &&
           host[0] != '-' && strstr(host, "..") == NULL;
}

static bool is_unspecified(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET6)
        return IN6_IS_ADDR_UNSPECIFIED(&((const struct sockaddr_in6 *)address)->sin6_addr);
    return ((const struct sockaddr_in *)address)->sin_addr.s_addr == INADDR_ANY;
}

enum walrus_code address_check_reachable(const char *address, struct walrus_error *error)
{
    struct addrinfo *numeric = NULL;
    char host[ADDRESS_MAX];
    const char *port = split(address, host);
    if (port == NULL)
        return address_check(address, error);
    bool is_valid = is_host_name(host);
    if (getaddrinfo(host, NULL, &(struct addrinfo){.ai_flags = AI_NUMERICHOST}, &numeric) == 0) {
        is_valid = !is_unspecified(numeric->ai_addr);
        freeaddrinfo(numeric);
    }
    if (is_valid && strtoul(port, NULL, 10) != 0)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "peers cannot connect to '%s' (expected a machine's DNS name or IP address, and one port)",
                        address);
}

/* NULL with `error`, whose code is returned through `code`. */
static struct addrinfo *resolve(const char *address, enum walrus_code *code, struct walrus_error *error)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    char host[ADDRESS_MAX];
    const char *port = split(address, host);
    int status = port != NULL ? getaddrinfo(host, port, &hints, &found) : 0;
    if (port == NULL)
        *code = address_check(address, error);
    else if (status != 0)
        *code = service_fail(error, WALRUS_E_IO, EHOSTUNREACH, "cannot resolve '%s': %s", host, gai_strerror(status));
    return status == 0 ? found : NULL;
}

static bool only_loopback(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET6)
        return IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *)address)->sin6_addr);
    return ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) >> 24 == 127;
}

/* Whether the host of this address says by itself that it is meant for this machine only. */
static bool names_loopback(const char *address)
{
    struct addrinfo *numeric = NULL;
    char host[ADDRESS_MAX];
    if (split(address, host) == NULL)
        return false;
    if (getaddrinfo(host, NULL, &(struct addrinfo){.ai_flags = AI_NUMERICHOST}, &numeric) != 0)
        return strcasestr(host, "localhost") != NULL || strcasestr(host, "loopback") != NULL;
    bool is_loopback = only_loopback(numeric->ai_addr);
    freeaddrinfo(numeric);
    return is_loopback;
}

/* Debian's /etc/hosts gives the machine's own name the address 127.0.1.1. Listening elsewhere could expose the port. */
static void warn_of_loopback_name(int fd, const char *address)
{
    char bound[ADDRESS_MAX];
    address_of(fd, false, bound);
    say(SAY_WARN,
        "%s resolves to the loopback address %s, which other machines cannot reach; to serve them, listen on this "
        "machine's IP address, or correct /etc/hosts",
        address, bound);
}

void address_warn_if_unreachable(int fd, const char *listened, const char *advertised, const char *flag)
{
    char bound[ADDRESS_MAX];
    address_of(fd, false, bound);
    /* address_listen() has warned already if a name has led to the loopback address. */
    if (!names_loopback(bound) || !names_loopback(listened) || names_loopback(advertised))
        return;
    say(SAY_WARN,
        "this server advertises %s, but listens only on the loopback address %s; unless a proxy forwards the port, "
        "give an address that other machines can reach as %s",
        advertised, bound, flag);
}

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof value);
}

enum walrus_code address_listen(const char *address, int *fd, bool *is_loopback, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    struct addrinfo *found = resolve(address, &code, error);
    if (found == NULL)
        return code;
    *is_loopback = only_loopback(found->ai_addr);
    *fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (*fd >= 0)
        set_option(*fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (*fd < 0 || bind(*fd, found->ai_addr, found->ai_addrlen) != 0 || listen(*fd, SOMAXCONN) != 0) {
        code = service_fail(error, WALRUS_E_IO, errno, "cannot listen on %s: %s", address, strerror(errno));
        if (*fd >= 0)
            close(*fd);
        *fd = -1;
    } else if (*is_loopback && !names_loopback(address)) {
        warn_of_loopback_name(*fd, address);
    }
    freeaddrinfo(found);
    return code;
}

bool address_is_loopback(int fd)
{
    char bound[ADDRESS_MAX];
    address_of(fd, false, bound);
    return names_loopback(bound);
}

bool address_is_bound(int fd, const char *address)
{
    struct sockaddr_storage bound;
    socklen_t length = sizeof bound;
    enum walrus_code code;
    bool same = false;
    struct addrinfo *found =
        getsockname(fd, (struct sockaddr *)&bound, &length) == 0 ? resolve(address, &code, NULL) : NULL;
    for (const struct addrinfo *one = found; one != NULL && !same; one = one->ai_next)
        same = one->ai_addrlen == length && memcmp(one->ai_addr, &bound, length) == 0;
    if (found != NULL)
        freeaddrinfo(found);
    return same;
}

/*
 * Returns 0 or an errno. A blocking connect() with a send timeout would fail with EINTR when the process is stopped, or
 * soon after this thread has closed an io_uring. The kernel resumes poll() in both cases.
 */
static int connect_polling(int fd, const struct addrinfo *to, uint32_t timeout_ms, int stop_fd)
{
    struct pollfd wanted[] = {{.fd = fd, .events = POLLOUT}, {.fd = stop_fd, .events = POLLIN}};
    int status = 0;
    if (connect(fd, to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS)
        return errno;
    if (poll(wanted, 2, (int)timeout_ms) < 0)
        return errno;
    if (wanted[0].revents == 0)
        return wanted[1].revents != 0 ? ECANCELED : ETIMEDOUT;
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &status, &(socklen_t){sizeof status}) == 0 ? status : errno;
}

static int connect_one(const struct addrinfo *to, uint32_t timeout_ms, int stop_fd, int *fd)
{
    *fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (*fd < 0)
        return errno;
    /* A connection that lingers on this port must not keep a server from listening there. */
    set_option(*fd, SOL_SOCKET, SO_REUSEADDR, 1);
    int status = connect_polling(*fd, to, timeout_ms, stop_fd);
    if (status == 0) {
        address_tune(*fd);
        return 0;
    }
    close(*fd);
    *fd = -1;
    return status;
}

enum walrus_code address_connect(const char *address, uint32_t timeout_ms, int *fd, struct walrus_error *error)
{
    return address_connect_unless(address, timeout_ms, -1, fd, error);
}

enum walrus_code address_connect_unless(const char *address, uint32_t timeout_ms, int stop_fd, int *fd,
                                        struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    struct addrinfo *found = resolve(address, &code, error);
    int status = EHOSTUNREACH;
    if (found == NULL)
        return code;
    for (const struct addrinfo *to = found; to != NULL && status != 0; to = to->ai_next)
        status = connect_one(to, timeout_ms, stop_fd, fd);
    freeaddrinfo(found);
    return status == 0
               ? WALRUS_OK
               : service_fail(error, WALRUS_E_IO, status, "cannot connect to %s: %s", address, strerror(status));
}

void address_tune(int fd)
{
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, 10);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, 5);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, 4);
}

void address_of(int fd, bool peer, char address[ADDRESS_MAX])
{
    struct sockaddr_storage storage;
    struct sockaddr *name = (struct sockaddr *)&storage;
    socklen_t length = sizeof storage;
    char host[INET6_ADDRSTRLEN + 20];
    char port[8];
    if ((peer ? getpeername(fd, name, &length) : getsockname(fd, name, &length)) == 0 &&
        getnameinfo(name, length, host, sizeof host, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) == 0)
        address_join(host, (unsigned)strtoul(port, NULL, 10), address);
    else
        (void)snprintf(address, ADDRESS_MAX, "unknown");
}
