# Fuzzers. With -Dfuzz=true and clang they are driven by libFuzzer (docs/internals/testing.md); else a small driver hands each the
# inputs that were kept, which any compiler can build.
fuzz_log_sources = files('fuzz_log.c')
# Each has its sources, its compiler flags, and perhaps linker flags.
fuzzers = {
  'recovery': [fuzz_log_sources, ['-DFUZZ_FILE=\'s\'', '-DFUZZ_SAMPLE=4']],
  'catalog': [fuzz_log_sources, ['-DFUZZ_FILE=\'c\'', '-DFUZZ_SAMPLE=4']],
  'cursors': [fuzz_log_sources, ['-DFUZZ_FILE=\'u\'', '-DFUZZ_SAMPLE=4']],
  'mark': [fuzz_log_sources, ['-DFUZZ_FILE=\'m\'', '-DFUZZ_SAMPLE=4']],
  'journal': [fuzz_log_sources, ['-DFUZZ_FILE=\'j\'', '-DFUZZ_SAMPLE=6']],
  'packed_log': [fuzz_log_sources, ['-DFUZZ_FILE=\'p\'', '-DFUZZ_SAMPLE=4']],
  'runs': [fuzz_log_sources, ['-DFUZZ_FILE=\'r\'', '-DFUZZ_SAMPLE=4']],
  'format': [files('fuzz_format.c'), []],
  'batch': [files('fuzz_batch.c'), []],
  'control': [files('fuzz_control.c'), []],
  'request': [files('fuzz_request.c'), []],
  'manifest': [files('fuzz_manifest.c'), []],
  'metadata': [files('fuzz_metadata.c'), []],
  'mutation': [files('fuzz_mutation.c'), []],
  'pack': [files('fuzz_pack.c'), []],
  'queue': [files('fuzz_queue.c'), []],
  'text': [files('fuzz_text.c'), []],
}
if with_network
  fuzzers += {
    'tcp': [files('fuzz_tcp.c'), []],
    'chunks': [files('fuzz_machine.c'), []],
    'image': [files('fuzz_machine.c'), ['-DFUZZ_IMAGE']],
    'gateway': [files('fuzz_gateway.c'), []],
  }
endif
if have_cluster
  fuzzers += {'peer': [files('fuzz_peer.c'), []]}
endif
if have_kafka
  fuzzers += {
    'kafka': [files('fuzz_kafka.c'), [],
      ['-Wl,--wrap=link_write_some,--wrap=kafka_wait']],
    'records': [files('fuzz_records.c'), []],
  }
endif
fuzz_driver = get_option('fuzz') ? [] : files('replay.c')
fuzz_link_args = get_option('fuzz') ? ['-fsanitize=fuzzer'] : []
fuzz_parts = static_library('fuzz-parts', 'fuzz_sums.c', '../fault/corrupt_sample.c', '../fault/sample_standing.c', fuzz_driver,
  include_directories: test_includes, link_with: support, dependencies: service_dep)
foreach name, parts : fuzzers
  fuzzer = executable('fuzz_' + name, parts[0], c_args: parts[1], include_directories: test_includes,
    link_with: [fuzz_parts, support], link_args: parts.get(2, []) + fuzz_link_args, dependencies: service_dep)
  if not get_option('fuzz')
    test('fuzz ' + name + ', what was kept', fuzzer, args: [meson.current_source_dir() / 'corpus' / name], suite: 'unit',
      timeout: 120)
  endif
endforeach
