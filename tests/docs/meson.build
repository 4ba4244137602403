# The pages whose examples run, and how many commands of each at least say or show what they print.
example_pages = {
  'README': 7,
  'docs/cluster': 7,
  'docs/cookbook': 7,
  'docs/credentials': 2,
  'docs/durability': 11,
  'docs/files': 10,
  'docs/guide-cluster': 9,
  'docs/guide-jobs': 11,
  'docs/guide-logs': 7,
  'docs/jobs': 14,
  'docs/kafka': 4,
  'docs/man/walrus-jobs.7': 4,
  'docs/man/walrus-json.7': 2,
  'docs/man/walrus-pipes.7': 1,
  'docs/man/walrus-serve.1': 1,
  'docs/monitoring': 3,
  'docs/pipelines': 7,
  'docs/remote': 1,
  'docs/retention': 5,
  'docs/running': 5,
  'docs/security': 1,
  'docs/tcp-protocol': 1,
  'docs/troubleshooting': 1,
  'docs/tutorial': 8,
}
page_environment = {'WALRUS': walrus_tool.full_path(), 'WALRUSFS': walrusfs.full_path()}
page_programs = [walrusfs, walrus_tool]
if with_network
  page_environment += {'WALRUS_CLI': walrus_cli.full_path()}
  page_programs += walrus_cli
endif
page_flags = have_cluster and have_kafka and microhttpd.found() ? [] : ['--no-servers']
foreach page, count : example_pages
  # This page damages the plain block that it has just written, so it keeps the default delay under --pack-at-once.
  delay = page == 'docs/durability' ? {'WALRUS_COMPRESS_DELAY': '10s'} : {}
  test('mount page ' + page, python, args: [files('pages.py', '../../' + page + '.md'), count.to_string(), page_flags],
    env: page_environment + delay, depends: page_programs, suite: 'plain', timeout: 300)
endforeach
if with_network
  test('mount page docs/guide-hub', python, args: [files('pages.py', '../../docs/guide-hub.md'), '4'], env: page_environment,
    depends: page_programs, suite: ['plain', 'long'], timeout: 300)
endif
# These two read with sendfile or splice. tests/systems/campaign.py runs all examples with them.
foreach name, cat : {'busybox': 'busybox', 'uutils': '/usr/lib/cargo/bin/coreutils/cat'}
  test('mount first example, cat of ' + name, python, args: [files('pages.py', '../../README.md'), '6', '--first=2', '--cat', cat],
    env: page_environment, depends: [walrusfs, walrus_tool], suite: name == 'busybox' ? 'plain' : ['plain', 'long'], timeout: 300)
endforeach
test('transcripts of the pages', python, args: files('test_transcripts.py'), suite: 'plain')
test('quickstart without apt', bash, args: files('without_apt.sh'), suite: 'plain')
test('quickstart without sudo', bash, args: files('without_sudo.sh'), suite: 'plain')
test('mount quickstart', bash, args: files('quickstart.sh'), env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'plain')
test('mount journal of the manual', bash, args: files('journal.sh'), env: fs_environment, depends: [walrusfs, walrus_tool],
  suite: ['plain', 'long'], timeout: 120)
test('mount demo', bash, args: ['-c', 'mkdir -p "$1" && ln -sf "$WALRUSFS" "$WALRUS" "$1" && PATH=$1:$PATH exec python3 "$2" --check', 'demo',
  meson.current_build_dir() / 'demo-bin', files('../../docs/demo/record.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
  suite: 'plain', timeout: 120)
test('figures of the pages', python, args: [files('figures.py'), meson.project_source_root()], suite: 'plain')
