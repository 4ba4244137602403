bench_sources = files(
  'all/all_steps.c',
  'all/all_summary.c',
  'all/cmd_bench_all.c',
  'breadth/cmd_bench_breadth.c',
  'breadth/rows.c',
  'commands.c',
  'common/bars.c',
  'common/bench_common.c',
  'common/gnuplot.c',
  'common/histogram.c',
  'common/live.c',
  'compare/bench_files.c',
  'compare/bench_log.c',
  'compare/bench_mapped.c',
  'compare/bench_phase.c',
  'compare/bench_plot.c',
  'compare/bench_reads.c',
  'compare/bench_report.c',
  'compare/bench_versus.c',
  'compare/bench_writes.c',
  'compare/cmd_bench.c',
  'compare/jobs.c',
  'compare/peer_nats.c',
  'compare/peer_redis.c',
  'compare/peer_rocksdb.c',
  'compare/populated.c',
  'compare/wire.c',
  'limits/cmd_bench_limits.c',
  'limits/limits_disk.c',
  'limits/limits_memory.c',
  'limits/limits_read.c',
  'mounts/cmd_bench_mount.c',
  'mounts/mount_rows.c',
  'mounts/writers.c',
  'reference/cmd_bench_reference.c',
  'reference/reference_csv.c',
  'reference/reference_work.c',
  'scale/cmd_bench_open.c',
  'scale/cmd_bench_scale.c',
  'scale/scale_log.c',
  'scale/scale_report.c',
  'space/cmd_bench_space.c',
  'space/space_input.c',
  'space/space_kafka.c',
  'space/space_load.c',
  'space/space_logs.c',
  'space/space_quiet.c',
  'space/space_reads.c',
  'space/space_sizes.c',
)
# The benchmarks of mounts and of disk space start their daemons with these.
bench_sources += files('cluster/clients.c', 'cluster/nodes.c', 'cluster/relay.c', 'cluster/servers.c', 'kafka/librdkafka.c',
  'kafka/server.c', have_cluster ? 'cluster/bare_raft.c' : 'cluster/bare_raft_missing.c')
if with_network
  bench_sources += files('cluster/cmd_bench_cluster.c', 'cluster/nats_replicas.c',
    'cluster/spread.c', 'cluster/workers.c', 'kafka/cmd_bench_kafka.c', 'kafka/rates.c',
    have_kafka ? 'kafka/memory.c' : 'kafka/memory_missing.c')
else
  bench_sources += files('commands_missing.c')
endif

# commands.c here takes the place of walrus's table, so the linker leaves walrus's other commands in the archive.
# The wrapper is the simulated clock of space/space_quiet.c.
walrus_bench = executable('walrus-bench', tool_main, bench_sources, c_args: program_places, dependencies: [tool_dep, uring, isal],
  link_args: '-Wl,--wrap=clock_gettime', install: true, install_dir: private_dir)

# For `walrus bench mount`: what our transports cost by themselves.
bench_mounts = []
if get_option('mount')
  bench_mounts += executable('walrusfs-null', 'mounts/null_mount.c', dependencies: fs_dep, install: true, install_dir: private_dir)
endif
