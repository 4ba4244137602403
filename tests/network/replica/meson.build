foreach name : ['outbox', 'segments', 'waiting']
  test('service ' + name, executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach

if have_cluster
  subdir('guards')
  test('cluster machine', executable('test_machine', 'test_machine.c', '../../service/core/replica.c', include_directories: test_includes,
    link_args: '-Wl,--wrap=clock_gettime', dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
  # The test's model stands in for these functions.
  heal_renames = []
  foreach name : ['cross_check_owe', 'cross_check_work', 'fetch_image', 'machine_load', 'machine_load_log',
      'machine_save', 'node_files_have_log', 'node_files_read_image', 'node_files_remove_image',
      'replaced_logs_add', 'replaced_logs_release', 'replica_complain', 'replica_set_image', 'replica_store_identity',
      'replica_unload', 'replica_wait',
      'saver_await', 'saver_work', 'saver_write', 'say', 'space_release_bytes', 'space_retry', 'walrus_log_info',
      'walrus_point_preserve', 'walrus_compression_info', 'walrus_compress_due', 'points_hold', 'held_point_release']
    heal_renames += '-D' + name + '=model_' + name
  endforeach
  test('cluster healer', executable('test_heal', 'test_heal.c', '../../../network/cluster/replica/heal.c',
    '../../../network/cluster/replica/health.c', c_args: heal_renames, link_args: '-Wl,--wrap=clock_gettime',
    include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
  test('cluster conformance', executable('test_cluster_conformance', 'test_cluster_conformance.c', link_with: conformance,
    include_directories: test_includes, dependencies: [service_dep, cmocka]), env: node_variables,
    depends: node_libraries, suite: ['unit', 'threads'], timeout: 300)
endif
