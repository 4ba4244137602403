tool_tests += {
  'check': [files('check.sh'), 'programs'],
  'tail': [files('tail.sh'), 'programs'],
  'repair': [files('repair.sh'), 'programs'],
  'watch': [files('watch.sh'), 'programs'],
  'completion': [files('completion.sh'), 'plain'],
}

test('tools monitoring', python, args: [files('monitoring.py', '../../../docs/grafana/walrus.json', '../../../docs/monitoring.md')], env: tool_environment,
  depends: walrus_tool, suite: 'programs', timeout: 120)

manual_environment = environment()
manual_environment.set('WALRUS', walrus_tool.full_path())
mounting_programs = [walrus_tool]
manual_depends = [walrus_tool, manual_pages]
if get_option('mount')
  manual_environment.set('WALRUSFS', walrusfs.full_path())
  manual_depends += walrusfs
  mounting_programs += walrusfs
  if have_cluster
    manual_environment.set('WALRUS_TEST_CLUSTER', '1')
  endif
endif
test('tools manual', python, args: [files('manual.py'), meson.project_source_root() / 'docs' / 'man', manual_pages],
  env: manual_environment, depends: manual_depends, suite: 'plain', timeout: 120)

test('tools json pages', python, args: [files('json_pages.py'), walrus_tool, files('../../../docs/json.md'), '--self'], env: manual_environment,
  depends: mounting_programs, suite: 'plain', timeout: 120)

if get_option('mount')
  foreach name, suite : {'backup_destination': 'programs', 'metadata': 'programs', 'partitions': 'programs', 'restore': 'programs',
    'statistics': 'programs', 'holds': 'programs'} + (have_cluster ? {'cluster_up': 'plain', 'cluster_shards': ['programs', 'slow']} : {})
    test('tools ' + name.replace('_', ' '), bash, args: files(name + '.sh'), env: manual_environment, depends: mounting_programs,
      suite: suite, timeout: 300)
  endforeach
endif

if get_option('mount') and have_cluster
  test('tools metadata on a cluster', python, args: ['-B', files('metadata_cluster.py')], env: manual_environment,
    depends: mounting_programs, suite: ['programs', 'slow'], timeout: 200)
endif
