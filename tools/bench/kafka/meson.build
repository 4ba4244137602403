bench_sources += files('cmd_bench_kafka.c', 'librdkafka.c', 'rates.c', 'server.c',
  have_kafka ? 'memory.c' : 'memory_missing.c')
