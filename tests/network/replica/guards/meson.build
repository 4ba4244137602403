guard_wraps = []
foreach name : ['fdatasync', 'fetch_image', 'fstatvfs64', 'fsync', 'heal_after_apply', 'heal_begin', 'heal_end',
    'heal_roll_back', 'heal_work', 'machine_load', 'machine_load_log', 'monitor_step', 'mutation_apply', 'nanosleep',
    'node_files_write_image', 'peer_call', 'peer_dial', 'pthread_cond_clockwait', 'renameat', 'status_call',
    'upkeep_step', 'walrus_expiry_list', 'walrus_point_preserve',
    'walrus_read_entries', 'walrus_replica_forward_dead_letters',
    'walrus_replica_set_level',
    'walrus_replica_set_time', 'walrus_sync']
  guard_wraps += '-Wl,--wrap=' + name
endforeach
test('cluster replica guards', executable('test_replica_guards', 'applier.c', 'backups.c', 'commands.c', 'failures.c',
  'files.c', 'healing.c', 'images.c', 'main.c', 'monitoring.c', 'peers.c', 'reads.c', 'rig.c', 'space.c',
  'submissions.c', link_args: guard_wraps,
  include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
