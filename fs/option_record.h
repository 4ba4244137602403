/*
 * option_record.h - the file in which a cluster node remembers the options that it has last given to its cluster.
 *
 * The file lies at the top of the data directory, so it stays when the cluster gets shards. It is smaller than a sector
 * and is overwritten in place, so a change is atomic and usually needs no free space.
 */
#ifndef WALRUSFS_OPTION_RECORD_H
#define WALRUSFS_OPTION_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus.h>

#define OPTION_RECORD_NAME ".options"

/* The options that the log stores. Their order is stored. */
enum log_option { LOG_OPTION_RETENTION, LOG_OPTION_UNDO, LOG_OPTION_UNDO_BYTES, LOG_OPTION_COMPRESS, LOG_OPTION_COUNT };

struct option_value {
    uint64_t mode; /* 0: the option is not given. Otherwise the mode of a retention or compression, or 1 */
    uint64_t amount;
};

/* A retention's total is in the bits of `mode` from this one on. */
constexpr unsigned OPTION_TOTAL_SHIFT = 8;

/* In `replaces`: the node is a founder or had no record, and has not yet compared the option with the cluster. */
#define OPTION_MODE_UNKNOWN UINT64_MAX

struct recorded_option {
    struct option_value given;
    /* The cluster's value before this node began to change it. Its mode is 0 once the change is over. */
    struct option_value replaces;
};

struct option_record {
    struct recorded_option options[LOG_OPTION_COUNT];
};

/* False if the file is missing or damaged. */
bool option_record_read(const char *data_dir, struct option_record *record);

/* Durable on return. */
enum walrus_code option_record_write(const char *data_dir, const struct option_record *record,
                                     struct walrus_error *error);

/* A founder's record has no given value, so all its options count as changed. A node that joins must have none. */
enum walrus_code option_record_begin(const char *data_dir, bool founds, struct walrus_error *error);

#endif
