/*
 * known_hosts.h - the numeric address at which each peer's name last answered.
 *
 * A node dials that address and looks the name up only in the background, so a slow or dead DNS server delays nothing.
 * The table belongs to the process, because a lookup cannot be cancelled and may outlive the node. Thread-safe.
 */
#ifndef WALRUS_REPLICA_KNOWN_HOSTS_H
#define WALRUS_REPLICA_KNOWN_HOSTS_H

#include "service/net/address.h"

/* Gives the empty string if the address is unknown or numeric itself. */
void known_hosts_get(const char *address, char resolved[ADDRESS_MAX]);
void known_hosts_put(const char *address, const char *resolved);

/* The known address has failed. Starts a lookup, unless one is running or has just ended. */
void known_hosts_refresh(const char *address);

#endif
