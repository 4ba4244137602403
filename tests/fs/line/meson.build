mock_topic_wraps = []
foreach name : [
  'durable_writes_add', 'error_list_add', 'fs_errno', 'fs_note_refusal', 'fuse_reply_err', 'fuse_reply_write',
  'fuse_req_ctx', 'handover_begin', 'handover_bytes', 'handover_following', 'handover_is_brief', 'handover_number',
  'handover_put_bytes', 'handover_put_number', 'line_note_drop', 'line_note_store', 'line_note_withdraw',
  'refusals_foresee',
  'open_file_unlock', 'refusal', 'report', 'requester_is_dying', 'requester_is_exiting', 'requester_read_state',
  'service_append_complete', 'service_append_start', 'service_batch_append', 'service_is_sharded', 'service_lookups_wait',
  'service_topic_info_awaited', 'service_topic_info_with', 'service_topic_name', 'service_topic_sync',
]
  mock_topic_wraps += '-Wl,--wrap=' + name
endforeach
mock_topic = declare_dependency(sources: ['mock_handover.c', 'mock_topic.c'], link_args: mock_topic_wraps,
  dependencies: fs_dep)

line_sequences = executable('test_line_sequences', 'test_sequences.c', include_directories: test_includes,
  dependencies: mock_topic)
test('mount line sequences', line_sequences, args: '3', suite: 'unit', timeout: 300)
test('mount line sequences of 4', line_sequences, args: '4', suite: ['plain', 'long'], timeout: 600)
test('mount line sequences of 5', line_sequences, args: '5', suite: ['plain', 'long'], timeout: 1800)
test('mount lines unit', executable('test_lines', 'test_lines.c', include_directories: test_includes,
  dependencies: [mock_topic, cmocka]), suite: 'unit', timeout: 120)

# NAME: [script, classes or cases, suites]
line_tests = {
  'binary data': ['binary.py', [
    'Binary.test_gzip',
    'Binary.test_archives_and_programs_are_copied_exactly',
    'Binary.test_a_topic_of_lines_refuses_an_archive_and_stays_as_it_is',
    'Binary.test_data_without_a_signature_fails_at_its_close_and_loses_nothing',
    'Binary.test_short_binary_data_fails_too',
    'Binary.test_binary_lines_with_their_newlines_stay_lines',
    'Binary.test_a_topic_of_lines_takes_any_write_of_whole_lines',
    'Binary.test_an_appended_message_is_one_entry_without_its_newline_too',
    'Binary.test_text_after_binary_lines_is_text',
    'Binary.test_printable_text_is_no_signature',
    'Binary.test_text_gets_its_newline_unless_it_is_wide',
    'Binary.test_zeros_are_no_binary_data_where_they_delimit',
  ], 'programs'],
  'binary data, all cases': ['binary.py', [], ['programs', 'long']],
  'line ends': ['line_ends.py', ['Local'], 'programs'],
  'left lines': ['left_lines.py', ['Local'], 'programs'],
  'last line': ['last_line.py', [], 'programs'],
  'shared file': ['shared_file.py', ['Local'], ['programs', 'threads']],
}
line_order_tests = {'local': ['Local', 'LongLine', 'SlowChild'], 'without revival': ['Unrevived', 'WithoutKeeper']}
if have_cluster
  line_order_tests += {'remote': ['Remote'], 'server': ['Server'], 'node': ['Node']}
endif
foreach name, classes : line_order_tests
  foreach form : [['', '30', 'programs'], [', long', '450', ['programs', 'long']]]
    test('mount line order, ' + name + form[0], python,
      args: ['-B', files('order.py'), form[1], have_kafka ? 'kafka' : 'no-kafka', classes], env: fs_environment,
      depends: [walrusfs, walrus_tool], suite: form[2], timeout: 900)
  endforeach
endforeach
if have_cluster
  line_tests += {'shared file remotely': ['shared_file.py', ['Remote'], 'programs'],
                 'left lines of the last release': ['left_lines.py', ['Released'], ['plain', 'long']],
                 'left lines of a node': ['left_lines.py', ['Node'], ['programs', 'long']],
                 'line ends elsewhere': ['line_ends.py', ['Remote', 'Node'], 'programs']}
endif
foreach name, entry : line_tests
  test('mount ' + name, python, args: ['-B', files(entry[0]), entry[1]], env: fs_environment,
    depends: [walrusfs, walrus_tool], suite: entry[2], timeout: 300)
endforeach
