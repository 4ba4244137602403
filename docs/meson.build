# The manual and the examples. They keep their places relative to each other, so that the pages' links work.
doc_dir = get_option('datadir') / 'doc/walrus'
install_data('../README.md', '../LICENSE', '../SECURITY.md', '../CONTRIBUTING.md', install_dir: doc_dir)
install_data('../debian/changelog', rename: 'CHANGELOG', install_dir: doc_dir)
install_subdir('../docs', install_dir: doc_dir, exclude_files: 'meson.build', exclude_directories: ['man', 'demo/__pycache__'])
install_data('man/walrus.1.md', 'man/walrus-cluster.1.md', 'man/walrus-serve.1.md', 'man/walrusfs.5.md', 'man/walrusfs.8.md',
  'man/walrus-stat.1.md', 'man/walrus-json.7.md', 'man/walrus-jobs.7.md', 'man/walrus-pipes.7.md', 'man/walrus-partitions.7.md',
  'man/libwalrus.3.md', install_dir: doc_dir / 'docs/man')
install_subdir('../examples', install_dir: doc_dir, exclude_files: 'meson.build', exclude_directories: '__pycache__')
