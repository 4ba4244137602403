/*
 * level.h - the cluster levels.
 *
 * A level names what nodes may send and store. A cluster uses the features of a level only after every member has
 * reported it. docs/internals/cluster.md lists them.
 */
#ifndef WALRUS_SERVICE_LEVEL_H
#define WALRUS_SERVICE_LEVEL_H

enum cluster_level {
    LEVEL_1 = 1,
    LEVEL_2 = 2,
    LEVEL_3 = 3,
    LEVEL_4 = 4,
    LEVEL_5 = 5,
    LEVEL_6 = 6,
    LEVEL_7 = 7,
    LEVEL_OLDEST = LEVEL_6, /* at which a cluster runs; lower levels are only rules for the replay of stored entries */
    LEVEL_NEWEST = LEVEL_7,
};

#endif
