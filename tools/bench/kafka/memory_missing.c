/* memory_missing.c - takes the place of memory.c in a build without the Kafka port. */
#include "tools/bench/kafka/rows.h"

int kafka_memory_run(struct bench *bench, unsigned connections, unsigned partitions)
{
    (void)connections, (void)partitions;
    return cli_error(bench->cli, CLI_UNAVAILABLE,
                     "walrus was built without the Kafka port; build it with zlib, lz4, zstd, snappy and OpenSSL");
}
