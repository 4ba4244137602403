/* backup.h - copies a log at one point, whichever process holds it. */
#ifndef WALRUS_SERVICE_BACKUP_H
#define WALRUS_SERVICE_BACKUP_H

#include <walrus/walrus_backup.h>

#include "service/core/service.h"

/* Lets a service that has its log in this process answer the requests of a backup. */
enum walrus_code service_offer_backup(struct service *service, struct walrus_error *error);

/* The requests of a backup. backup.c describes them. */
#define BACKUP_BEGIN_REQUEST "backup.begin"
#define BACKUP_CONFIRM_REQUEST "backup.confirm"
#define BACKUP_READ_REQUEST "backup.read"
#define BACKUP_CHECKSUM_REQUEST "backup.checksum"

/* Follows the name of a log or shard whose manifest exceeds one message of the network protocol. */
#define BACKUP_TOO_LARGE                                                                                               \
    "has more than 1 GiB of state to send besides its entries; if topics have many ids, shorten their setting "        \
    "'unique'"

struct held_point;

/* Answers BACKUP_CHECKSUM_REQUEST if `sums`, and otherwise BACKUP_READ_REQUEST. `held` may be NULL. */
enum walrus_code backup_answer_range(struct service *service, const struct held_point *held,
                                     const struct walrus_slice *argument, bool sums, struct service_reply *reply,
                                     struct walrus_error *error);

/*
 * A node of a sharded cluster refuses those requests with WALRUS_E_VERSION and EOPNOTSUPP, and answers these instead.
 *
 * The first holds a point of every shard for the connection, all of one moment. Its reply has the number of points, the
 * shard of each, and then the names of the revoked credentials as texts.
 *
 * The second takes a shard, the name of a request above as a text, and that request's argument. It fails with
 * WALRUS_E_IO and ESTALE once the point is lost.
 */
#define BACKUP_CUT_REQUEST "backup.cut"
#define BACKUP_SHARD_REQUEST "backup.shard"

/* A file in a restored data directory, with a revoked name on each line. The node that founds the directory ends it. */
#define BACKUP_REVOKED_FILE ".revoked"

struct service_backup {
    const char
        *data_dir; /* of the service's log: this process reads the segment files itself. NULL: the service does */
    const char *instance_key;
    const char *destination;
    unsigned flags;                      /* enum walrus_backup_flags */
    uint64_t *prepared_id;               /* if set, see walrus_backup_prepare() */
    struct walrus_backup_report *report; /* may be NULL */
    /* As in struct walrus_copy. May be NULL. */
    enum walrus_code (*progress)(void *context, const struct walrus_copy_progress *progress,
                                 struct walrus_error *error);
    void *context;
    /* If set, it gets `context` and all requests, in place of the service. `data_dir` must then be NULL. */
    enum walrus_code (*request)(void *context, const char *name, const struct walrus_slice *argument,
                                struct service_reply *reply, struct walrus_error *error);
};

/* See walrus_backup_run(). The point stays held until the next backup, or until the service is closed. */
enum walrus_code service_backup(struct service *service, const struct service_backup *backup,
                                struct walrus_error *error);

#endif
