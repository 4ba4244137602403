/* log_dirs.h - DescribeLogDirs reports the disk space of partitions. */
#ifndef WALRUS_KAFKA_LOG_DIRS_H
#define WALRUS_KAFKA_LOG_DIRS_H

#include "network/kafka/server/client.h"

kafka_handler kafka_describe_log_dirs;

#endif
