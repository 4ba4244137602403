/* backup_points.h - what a replica does for the backup of a sharded cluster (backup_cut.h). */
#ifndef WALRUS_SHARDS_BACKUP_POINTS_H
#define WALRUS_SHARDS_BACKUP_POINTS_H

#include "network/cluster/replica/replica.h"

/* Each connection can hold one point. Those marked "current" fail without a majority. */
#define POINT_PROBE_REQUEST "point.probe"     /* current; does nothing else */
#define POINT_HOLD_REQUEST "point.hold"       /* takes the body of COMMAND_HOLD, and commits it */
#define POINT_TAKE_REQUEST "point.take"       /* current; replaces the point, and replies with the manifest */
#define POINT_COMPARE_REQUEST "point.compare" /* current; WALRUS_E_BUSY if the shard has changed since the point */
#define POINT_CONFIRM_REQUEST "point.confirm" /* these are like those of service/core/backup.h */
#define POINT_READ_REQUEST "point.read"
#define POINT_CHECKSUM_REQUEST "point.checksum"

/* Offers the requests on the replica's service, unless it has them already. */
enum walrus_code backup_points_offer(struct replica *replica, struct walrus_error *error);

/* Revokes the names in BACKUP_REVOKED_FILE of `dir`, if that exists, and deletes it. */
enum walrus_code backup_points_revoke_again(struct replica *directory, const char *dir, struct walrus_error *error);

#endif
