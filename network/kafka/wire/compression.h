/* compression.h - decompresses the records of a batch. */
#ifndef WALRUS_KAFKA_COMPRESSION_H
#define WALRUS_KAFKA_COMPRESSION_H

#include "service/base/wire.h"
#include "network/kafka/wire/errors.h"

/* The numbers are those of a batch's attributes. */
enum kafka_compression { KAFKA_UNCOMPRESSED, KAFKA_GZIP, KAFKA_SNAPPY, KAFKA_LZ4, KAFKA_ZSTD };

/*
 * Replaces the contents of `to`. KAFKA_E_MESSAGE_TOO_LARGE if the result would exceed `limit`, KAFKA_E_INVALID_RECORD
 * for malformed bytes, and KAFKA_E_REQUEST_TIMED_OUT without memory.
 */
enum kafka_error kafka_decompress(unsigned compression, struct walrus_slice from, size_t limit, struct buffer *to);

#endif
