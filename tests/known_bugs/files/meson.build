# Each row: what a user sees: [script, case, the failure that it prints, further suites (optional)].
foreach name, row : {
  'tail -f consumes and prints nothing': ['readers.sh', 'tail_follows_consume', 'what tail printed of 33 consumed .* got \'\''],
  'tail -f of .drain says file truncated': ['readers.sh', 'tail_follows_drain', 'complaints of tail: .*file truncated'],
  'tail reads a long line again and again': ['readers.sh', 'tail_reads_a_long_line_once', 'the daemon read [0-9]+ bytes'],
  'ripgrep finds nothing in control files': ['readers.sh', 'ripgrep_searches_control_files', 'rg finds in .peek/t: .* got \'\'', 'extra'],
  'an open topic shows as deleted': ['readers.sh', 'open_file_keeps_its_path', 'the path of the open .* \(deleted\)'],
  'fchown of a spliced file takes a second': ['readers.sh', 'fchown_of_a_spliced_file_does_not_wait', 'each fchown took a second', 'extra'],
  'a second writer to the pipe of cat splits jobs': ['readers.sh', 'cat_shares_a_pipe', 'another writer can split a line'],
  'a failed cat loses entries without a note': ['readers.sh', 'failed_cat_leaves_a_note', 'cat has lost [0-9]+ entries'],
  'a sandboxed reader gets repeats': ['readers.sh', 'sandboxed_reader_gets_no_repeats', 'two polls: .* got \'1 2 3 1 2 3\''],
  'a kill in a container skips entries': ['readers.sh', 'container_restart_skips_no_entry', 'the cursor after the restart: .* got \'[0-9]+\''],
  'a refused line swallows the line of another writer': ['writers.sh', 'refused_line_spares_another_writer', 'got \'first,a refused line\''],
  '.jobs drops a last command without a newline': ['writers.sh', 'last_command_needs_no_newline', 'a close that succeeded: .* got \'2 3\''],
  'gzip leaves a damaged archive': ['writers.sh', 'gzip_gives_a_valid_archive', 'replaced the topic with a damaged archive'],
  'a rotating logger loses lines': ['writers.sh', 'rotating_logger_loses_no_line', 'lines after the rotations: .* got \'[0-9]+\''],
  'a moved topic loses its settings and cursors': ['writers.sh', 'moved_topic_keeps_its_state', 'after the move: .* got \'retention=log\''],
  'a deleted log confirms appends': ['daemon.sh', 'deleted_log_refuses_appends', 'still confirms appends', 'extra'],
  'a log file inside the mount hangs it': ['daemon.sh', 'log_file_inside_the_mount', 'reported ready, but does not answer', 'extra'],
  'the daemon keeps the lock of its caller': ['daemon.sh', 'daemon_keeps_no_lock_of_its_caller', 'caller is still held'],
}
  known_bugs += {name: {'command': [bash.full_path(), files(row[0]), row[1]], 'shows': row[2], 'suite': row.get(3, [])}}
endforeach

foreach name, case : {'a close': 'test_its_writer_closes_a_copy', 'a second refusal': 'test_another_writer_is_refused_too'}
  known_bugs += {'the rest of a refused line becomes an entry after ' + name: {
    'command': [python.full_path(), '-B', files('outage.py'), 'RefusedLine.' + case],
    'shows': 'AssertionError: \'order.nlast.n\' != ',
    'env': {'PYTHONPATH': meson.project_source_root() / 'tests'},
  }}
endforeach
