/* address.h - TCP sockets by "HOST:PORT". An IPv6 address stands in brackets. */
#ifndef WALRUS_SERVICE_ADDRESS_H
#define WALRUS_SERVICE_ADDRESS_H

#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus.h>

#define ADDRESS_MAX 272 /* bytes with the NUL: a DNS name, brackets and a port */

void address_join(const char *host, unsigned port, char address[ADDRESS_MAX]);

/* WALRUS_E_INVALID unless the text has the form HOST:PORT. Resolves nothing. */
enum walrus_code address_check(const char *address, struct walrus_error *error);

/* Likewise, and the host must be a DNS name or an IP address that a peer can connect to, and the port not 0. */
enum walrus_code address_check_reachable(const char *address, struct walrus_error *error);

/*
 * Opens a listening socket. `*is_loopback` says whether only this machine can reach it. It warns if that comes as a
 * surprise, because the host is a name other than "localhost".
 */
enum walrus_code address_listen(const char *address, int *fd, bool *is_loopback, struct walrus_error *error);

/* The same answer for a socket that listens already. */
bool address_is_loopback(int fd);

/*
 * Warns if others are told to use `advertised`, although only this machine can reach the socket. `listened` is the
 * address that address_listen() got, and `flag` the option that sets it.
 */
void address_warn_if_unreachable(int fd, const char *listened, const char *advertised, const char *flag);

/* True if the socket is bound to one of the addresses that `address` resolves to. */
bool address_is_bound(int fd, const char *address);

/* Connects to the first address of the name that answers within `timeout_ms`. The socket is non-blocking. */
enum walrus_code address_connect(const char *address, uint32_t timeout_ms, int *fd, struct walrus_error *error);

/* As address_connect(), but it gives up once `stop_fd` is readable. */
enum walrus_code address_connect_unless(const char *address, uint32_t timeout_ms, int stop_fd, int *fd,
                                        struct walrus_error *error);

/* Turns off Nagle's algorithm, and makes the kernel notice a peer that has vanished. */
void address_tune(int fd);

/* The address of a socket's own end or of its peer, or "unknown". */
void address_of(int fd, bool peer, char address[ADDRESS_MAX]);

#endif
