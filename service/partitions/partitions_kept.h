/* partitions_kept.h - finds the partitions in undo that belong to one topic, for partitions_restore.c. */
#ifndef WALRUS_SERVICE_PARTITIONS_KEPT_H
#define WALRUS_SERVICE_PARTITIONS_KEPT_H

#include "service/partitions/partitions.h"
#include "service/core/partition_guard.h"

/* Each shard of a cluster gives out its own range of ids, and dates a deletion by its own clock. */
#define SHARD_IDS ((uint64_t)1 << 28)
#define SHARD_SKEW_NS UINT64_C(2000000000)

struct kept_partition {
    uint64_t id; /* 0: none */
    uint32_t index;
    uint64_t deleted_ns;
    struct walrus_attributes attributes;
    bool is_stand_in;
    bool has_had_entries;
    uint64_t named_ns;
    uint64_t directory_ns;    /* identifies its topic; 0: the record is undated */
    uint32_t directory_count; /* 0: not on record */
};

/* What undo keeps under one name, and the partitioned topic that a restore would take. */
struct kept {
    const char *name;
    uint64_t plain_ns;       /* when a plain topic of the name was unlinked last; 0: none is kept */
    uint64_t used_plain_ns;  /* likewise, one that has had entries */
    uint64_t partitioned_ns; /* likewise, a partition of the topic */
    uint64_t directory_ns;   /* of the topic; 0: it has undated records */
    uint32_t count;          /* up to its highest kept index; 0: no partition is kept */
    uint32_t full_count;     /* as far as the records tell */
    bool is_used;            /* it has had entries, or may have lost some */
    bool has_target;         /* undo has a partition with the time of the target's directory, under any name */
    bool lacks_target;       /* it has none, and none that may have lost that time */
    struct kept_partition partitions[PARTITIONS_MAX];
    bool has_index[PARTITIONS_MAX]; /* also in other topics */
};

/* `target` is the directory that a restore would fill, or zeros. The caller frees `*result`, also after a failure. */
enum walrus_code partitions_read_kept(struct service *service, const char *name, const struct walrus_node *target,
                                      struct kept **result, struct walrus_error *error);

static inline bool went_before(const struct kept_partition *partition, const struct kept_partition *first)
{
    bool is_same_clock = partition->id / SHARD_IDS == first->id / SHARD_IDS;

    return partition->deleted_ns + (is_same_clock ? 0 : SHARD_SKEW_NS) < first->deleted_ns;
}

/* A version before 0.2.5 erases the count and the time of a record, so the record may have had `directory_ns`. */
static inline bool may_have_lost_time(uint32_t directory_count, uint64_t deleted_ns, uint64_t directory_ns)
{
    return directory_count == 0 && deleted_ns > directory_ns;
}

static inline bool is_dated_restore(const struct walrus_node *directory)
{
    const uint32_t marks = PARTITIONS_RESTORING | PARTITIONS_DATED;

    return (directory->attributes.mode & marks) == marks;
}

#endif
