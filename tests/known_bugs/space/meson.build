# Engine tests: the program, the backend, its wrapped functions, and for each bug its case and its message.
foreach each : [
  ['way_out', 'memory', [], {
    'a waiting consumer keeps the disk full':
      ['a_waiting_consumer_does_not_keep_the_disk_full', 'came back only when the consumer had left'],
    'a log at free_bytes_min cannot be packed': ['a_log_at_free_bytes_min_packs_its_way_out', 'packing cannot make room'],
    'a log on a full disk cannot be packed': ['a_log_on_a_full_disk_packs_its_way_out', 'packing cannot make room'],
    'a restart on a full disk repeats acknowledged jobs':
      ['a_restart_on_a_full_disk_repeats_no_acknowledged_job', 'was acknowledged, and is delivered again'],
  }],
]
  wraps = []
  foreach name : each[2]
    wraps += '-Wl,--wrap=' + name
  endforeach
  program = executable('test_' + each[0], 'test_' + each[0] + '.c', include_directories: test_includes, link_with: temp_log,
    link_args: wraps, dependencies: [walrus_dep, cmocka])
  foreach name, bug : each[3]
    known_bugs += {name: {'command': [program, bug[0]], 'shows': bug[1], 'env': {'WALRUS_TEST_BACKEND': each[1]}}}
  endforeach
endforeach

foreach name, bug : {
  'a full btrfs refuses consuming and trimming': ['full_disk', 'the next job on the full disk: .*(full|space)'],
}
  known_bugs += {name: {'command': [bash.full_path(), files('btrfs.sh'), bug[0]], 'shows': bug[1], 'depends': [walrus_tool, walrusfs],
    'suite': 'extra', 'timeout': 240}}
endforeach

known_bugs += {
  'a nearly full node exits while it shortens its Raft log': {
    'command': executable('test_truncation', 'test_truncation.c', '../../cluster/scripted_node.c', '../../cluster/scripted_pool.c',
      link_args: ['-Wl,--wrap=applier_save', '-Wl,--wrap=applier_backlog_bytes'], dependencies: [service_dep, cmocka]),
    'shows': 'the node has stopped instead of waiting for space',
  },
  'a trim on a full node never gives its space back': {
    'command': [python.full_path(), '-B', files('full_node.py')],
    'shows': 'gave up waiting until the space comes back',
    'depends': [walrus_tool, walrusfs],
    'suite': 'slow',
    'timeout': 300,
  },
}
