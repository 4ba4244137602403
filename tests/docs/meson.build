# The commands of the pages, and how many lines of each at least say what they print.
foreach page, count : {'README': 4, 'docs/cookbook': 20, 'docs/consuming': 12, 'docs/metadata': 4, 'docs/partitions': 8, 'docs/undo': 6, 'docs/backup': 2, 'docs/mount': 18, 'docs/command-line': 12, 'docs/running': 2, 'docs/durability': 4}
  test('mount page ' + page, python, args: [files('pages.py', '../../' + page + '.md'), count.to_string()], env: soak_environment,
    depends: [walrusfs, walrus_tool], suite: 'long', timeout: 200)
endforeach
test('mount quickstart', bash, args: files('quickstart.sh'), env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'long')
test('mount demo', bash, args: ['-c', 'mkdir -p "$1" && ln -sf "$WALRUSFS" "$WALRUS" "$1" && PATH=$1:$PATH exec python3 "$2" --check', 'demo',
  meson.current_build_dir() / 'demo-bin', files('../../docs/demo/record.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
  suite: 'long', timeout: 120)
test('figures of the pages', python, args: [files('figures.py'), meson.project_source_root()], suite: 'structure')
