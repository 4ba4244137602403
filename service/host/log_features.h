/* log_features.h - notices that a log has begun to use a feature for which older versions refuse it. */
#ifndef WALRUS_SERVICE_LOG_FEATURES_H
#define WALRUS_SERVICE_LOG_FEATURES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LOG_FEATURES_COMPRESSED "the log is now compressed; versions before 0.2.4 cannot open it any more"

/* The incompatible features in the header of the catalog at `path`, as for openat(). 0 if it cannot be read. */
uint32_t log_features_read(int directory_fd, const char *path);

/* Whether the log of a point's manifest may be compressed. False if the bytes are not a manifest. */
bool log_features_point_has_packs(const void *manifest, size_t size);

/* False if these features lock out all versions that any change could, and for 0. */
bool log_features_may_change(uint32_t features);

/* A constant sentence if `after` locks out a version that `before` did not. NULL otherwise, and if `before` is 0. */
const char *log_features_change(uint32_t before, uint32_t after);

#endif
