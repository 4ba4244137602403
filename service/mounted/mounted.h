/*
 * mounted.h - the back end for users who may use a mount but not its control socket.
 *
 * It does everything through files of the mount, so the user has exactly the permissions that the mount gives. What
 * the mount does not offer fails with WALRUS_E_PERMISSION and EPERM. service_is_remote() is true for it.
 */
#ifndef WALRUS_SERVICE_MOUNTED_H
#define WALRUS_SERVICE_MOUNTED_H

#include <sys/types.h>

#include "service/core/service.h"

/* WALRUS_E_NOT_FOUND if no daemon serves a mount at `root`, and WALRUS_E_VERSION if it is too old. */
enum walrus_code service_open_mounted(const char *root, struct service **service, struct walrus_error *error);

/* For a service of that call: the daemon's process id in its own namespace, and whether it is a cluster node. */
pid_t service_mounted_daemon(const struct service *service);
bool service_mounted_is_replica(const struct service *service);

#endif
