/*
 * listener.h - opens a TCP socket for listening. The sandbox forbids that later.
 */
#ifndef WALRUSFS_LISTENER_H
#define WALRUSFS_LISTENER_H

/*
 * Listens on `address`, which is HOST:PORT or [IPV6]:PORT, and stores a non-blocking socket in *fd. If *fd is a socket
 * that already listens there, it is kept; any other open *fd is closed. Returns 0, or reports the failure as one of
 * `option` and returns an exit code.
 */
int listener_open(const char *option, const char *address, int *fd);

#endif
