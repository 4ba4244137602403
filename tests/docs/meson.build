# The pages whose examples run, and how many commands of each at least say or show what they print.
example_pages = {
  'README': 7,
  'docs/backup': 2,
  'docs/command-line': 4,
  'docs/compression': 1,
  'docs/consuming': 4,
  'docs/cookbook': 11,
  'docs/credentials': 2,
  'docs/durability': 3,
  'docs/kafka': 4,
  'docs/metadata': 2,
  'docs/monitoring': 1,
  'docs/mount': 3,
  'docs/partitions': 3,
  'docs/recovery': 2,
  'docs/remote': 1,
  'docs/running': 2,
  'docs/shards': 1,
  'docs/tcp-protocol': 1,
  'docs/undo': 4,
}
page_environment = {'WALRUS': walrus_tool.full_path(), 'WALRUSFS': walrusfs.full_path(), 'WALRUS_CLI': walrus_cli.full_path()}
page_flags = have_cluster and have_kafka and microhttpd.found() ? [] : ['--no-servers']
foreach page, count : example_pages
  test('mount page ' + page, python, args: [files('pages.py', '../../' + page + '.md'), count.to_string(), page_flags],
    env: page_environment, depends: [walrusfs, walrus_tool, walrus_cli], suite: 'long', timeout: 300)
endforeach
# These two read with sendfile or splice. tests/systems/campaign.py runs all examples with them.
foreach name, cat : {'busybox': 'busybox', 'uutils': '/usr/lib/cargo/bin/coreutils/cat'}
  test('mount first example, cat of ' + name, python, args: [files('pages.py', '../../README.md'), '3', '--first', '--cat', cat],
    env: page_environment, depends: [walrusfs, walrus_tool], suite: 'long', timeout: 300)
endforeach
test('transcripts of the pages', python, args: files('test_transcripts.py'), suite: 'structure')
test('quickstart without apt', bash, args: files('without_apt.sh'), suite: 'structure')
test('mount quickstart', bash, args: files('quickstart.sh'), env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'long')
test('mount demo', bash, args: ['-c', 'mkdir -p "$1" && ln -sf "$WALRUSFS" "$WALRUS" "$1" && PATH=$1:$PATH exec python3 "$2" --check', 'demo',
  meson.current_build_dir() / 'demo-bin', files('../../docs/demo/record.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
  suite: 'long', timeout: 120)
test('figures of the pages', python, args: [files('figures.py'), meson.project_source_root()], suite: 'structure')
