/* backup.h - copies a log at one point, whichever process holds it. */
#ifndef WALRUS_SERVICE_BACKUP_H
#define WALRUS_SERVICE_BACKUP_H

#include <walrus/walrus_backup.h>

#include "service/core/service.h"

/* Lets a service that has its log in this process answer the requests of a backup. */
enum walrus_code service_offer_backup(struct service *service, struct walrus_error *error);

struct service_backup {
    const char
        *data_dir; /* of the service's log: this process reads the segment files itself. NULL: the service does */
    const char *instance_key;
    const char *destination;
    unsigned flags;                      /* enum walrus_backup_flags */
    struct walrus_backup_report *report; /* may be NULL */
    /* As in struct walrus_copy. May be NULL. */
    enum walrus_code (*progress)(void *context, const struct walrus_copy_progress *progress,
                                 struct walrus_error *error);
    void *context;
};

/* See walrus_backup_run(). The point stays held until the next backup, or until the service is closed. */
enum walrus_code service_backup(struct service *service, const struct service_backup *backup,
                                struct walrus_error *error);

#endif
