/* file_check.h - whether the files of a service's log are still in place. Daemons and replicas ask now and then. */
#ifndef WALRUS_SERVICE_FILE_CHECK_H
#define WALRUS_SERVICE_FILE_CHECK_H

#include "service/core/service.h"

/* As walrus_log_check_files(). A service without a log in this process passes. May wait for the disk. */
enum walrus_code service_check_files(struct service *service, struct walrus_error *error);

#endif
