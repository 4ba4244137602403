# Engine tests: the program, the backend, its wrapped functions, and for each bug its case and its message.
foreach each : [
  ['quiet_topics', 'memory', ['clock_gettime'], {
    'a line every ten minutes takes too much disk': ['a_line_every_ten_minutes_stays_small', 'the topic is too large'],
    'a line each minute takes too much disk': ['a_line_each_minute_stays_small', 'the topic is too large'],
    'rare writes of several lines take too much disk': ['thirty_lines_in_each_write_stay_small', 'the topic is too large'],
    'lines from a periodic command take too much disk':
      ['a_command_every_few_minutes_keeps_its_topic_small', 'the topic is too large'],
    'an idle slow topic stays plain': ['a_slow_topic_is_packed_after_an_idle_day', 'the topic is too large'],
    'an age limit keeps the lines of a quiet topic too long':
      ['an_age_limit_is_exceeded_by_at_most_a_quarter', 'a limit of 60 minutes keeps a line'],
  }],
  ['packing_costs', 'fd-no-uring', ['pread64', 'ZSTD_compressCCtx'], {
    'appends on XFS wait for a starved packer': ['no_thread_reads_a_file_at_the_lowest_priority', 'has read a file at SCHED_IDLE'],
    'a stop waits for a starved packer': ['a_close_waits_for_no_starved_thread', 'the close has waited for a thread'],
    'text after noise stays plain': ['text_after_noise_is_packed', 'the text stays plain'],
    'topics that are read side by side are decoded again and again':
      ['topics_that_are_read_side_by_side_are_decoded_at_most_twice', 'side by side decodes more than twice'],
    'one line writes megabytes without fallocate': ['a_line_writes_little_without_fallocate', 'one line has written'],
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
  'backup --plain refuses a repaired log': ['plain_backup_after_a_repair', 'backup --plain refuses the repaired log'],
  'compress blames damage on small topics': ['compress_meets_damage', 'compress does not mention the damage'],
  'an age in months is refused': ['age_in_words', 'age:6months is refused'],
  'an age of 6m frees the history in silence': ['age_that_frees_entries', 'frees a day-old history in silence'],
}
  known_bugs += {name: {'command': [bash.full_path(), files('commands.sh'), bug[0]], 'shows': bug[1], 'depends': walrus_tool}}
endforeach

foreach name, bug : {
  'btrfs keeps the space that packing has freed': ['packing_shows_in_df', 'btrfs still holds [0-9]+ MiB more'],
}
  known_bugs += {name: {'command': [bash.full_path(), files('btrfs.sh'), bug[0]], 'shows': bug[1], 'depends': [walrus_tool, walrusfs],
    'suite': 'extra', 'timeout': 240}}
endforeach
