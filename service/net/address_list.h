/* address_list.h - lists of addresses as people type and save them. */
#ifndef WALRUS_SERVICE_ADDRESS_LIST_H
#define WALRUS_SERVICE_ADDRESS_LIST_H

#include <stdbool.h>

#include "service/net/address.h"

/*
 * Copies the next item and moves `*list` past it. False at the end. Commas, semicolons, white space, quotes, byte order
 * marks and # comments separate the items. The caller checks each item; one that is too long comes out empty.
 */
bool address_list_next(const char **list, char address[ADDRESS_MAX]);

#endif
