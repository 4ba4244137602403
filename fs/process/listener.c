#include "fs/process/listener.h"

#include <errno.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include <walrus/walrus.h>

#include "fs/process/report.h"

#define PORT_MAX 65535

static bool split_address(const char *address, char host[NI_MAXHOST], char port[NI_MAXSERV])
{
    uint64_t number;
    const char *colon = strrchr(address, ':');
    if (colon == NULL || walrus_count_parse(colon + 1, &number, NULL) != WALRUS_OK || number == 0 ||
        number > PORT_MAX) {
        return false;
    }
    bool bracketed = address[0] == '[' && colon[-1] == ']';
    int length = (int)(colon - address) - (bracketed ? 2 : 0);
    snprintf(host, NI_MAXHOST, "%.*s", length, address + bracketed);
    snprintf(port, NI_MAXSERV, "%u", (unsigned)number);
    return length > 0 && length < NI_MAXHOST && (bracketed || strchr(host, ':') == NULL);
}

static bool listens_on_any_of(int fd, const struct addrinfo *choices)
{
    struct sockaddr_storage bound;
    socklen_t length = sizeof bound;
    if (fd < 0 || getsockname(fd, (struct sockaddr *)&bound, &length) != 0) {
        return false;
    }
    for (const struct addrinfo *choice = choices; choice != NULL; choice = choice->ai_next) {
        if (choice->ai_addrlen == length && memcmp(choice->ai_addr, &bound, length) == 0) {
            return true;
        }
    }
    return false;
}

/* 0 or an errno. */
static int listen_on(const struct addrinfo *choice, int *fd)
{
    const int on = 1;
    *fd = socket(choice->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (*fd >= 0 && setsockopt(*fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
        bind(*fd, choice->ai_addr, choice->ai_addrlen) == 0 && listen(*fd, SOMAXCONN) == 0) {
        return 0;
    }
    int status = errno;
    if (*fd >= 0) {
        close(*fd);
    }
    *fd = -1;
    return status;
}

int listener_open(const char *option, const char *address, int *fd)
{
    char host[NI_MAXHOST];
    char port[NI_MAXSERV];
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *choices;
    if (!split_address(address, host, port)) {
        report("%s: invalid address '%s' (expected HOST:PORT, such as 127.0.0.1:9464 or [::1]:9464)", option, address);
        return EX_USAGE;
    }
    int failure = getaddrinfo(host, port, &hints, &choices);
    if (failure != 0) {
        report("%s: cannot resolve '%s': %s", option, host, gai_strerror(failure));
        return EX_NOHOST;
    }
    int status = 0;
    if (!listens_on_any_of(*fd, choices)) {
        if (*fd >= 0) {
            close(*fd);
        }
        status = EADDRNOTAVAIL;
        /* A port that is in use must not send us to another address of the same name. */
        for (const struct addrinfo *choice = choices;
             choice != NULL && (status == EADDRNOTAVAIL || status == EAFNOSUPPORT); choice = choice->ai_next) {
            status = listen_on(choice, fd);
        }
    }
    freeaddrinfo(choices);
    if (status != 0) {
        report("%s: cannot listen on %s: %s", option, address, strerror(status));
        return status == EACCES ? EX_NOPERM : EX_UNAVAILABLE;
    }
    return 0;
}
