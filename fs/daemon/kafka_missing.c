/* kafka_missing.c - takes the place of kafka.c in a build without the Kafka port. */
#include "fs/daemon/kafka.h"

#include <sysexits.h>

#include "service/base/say.h"

int kafka_check_build(const struct fs_options *options)
{
    if (options_extra(options, "kafka-port") == NULL)
        return 0;
    report("cannot use --kafka-port: walrus was built without it; build it with zlib, lz4, zstd, snappy and OpenSSL");
    return EX_UNAVAILABLE;
}

int kafka_prepare(const struct serve_settings *settings, const struct link_key *cluster_key)
{
    (void)settings, (void)cluster_key;
    return 0;
}

int kafka_start(struct server *server, struct cluster_node *node, struct gateway *gateway)
{
    (void)server, (void)node, (void)gateway;
    return 0;
}

void kafka_add_metrics(struct buffer *text)
{
    (void)text;
}

void kafka_stop(void)
{
}

void kafka_finish(void)
{
}
