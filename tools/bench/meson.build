# The driver is in Python, and only the timed loops are in C. The build directory has the layout of the installation.
file_system = import('fs')
walrus_bench = [file_system.copyfile('walrus-bench', install: true, install_dir: private_dir, install_mode: 'rwxr-xr-x')]
subdir('walrus_bench')

walrus_bench += executable('walrus-loops', 'loops/files.c', 'loops/library.c', 'loops/main.c', 'loops/plan.c', 'loops/rocksdb.c',
  'loops/sockets.c', include_directories: project_root, dependencies: [walrus_dep, threads, cc.find_library('dl', required: false)],
  install: true, install_dir: private_dir)
# It has libraft as it comes, without the faster checksum that walrus gives it.
if have_cluster
  walrus_bench += executable('walrus-raft-loop', 'loops/bare_raft.c', 'loops/plan.c', include_directories: project_root,
    dependencies: [raft, uv], install: true, install_dir: private_dir)
endif
