driver_files = files('__init__.py', 'functions.bash', 'inputs.py', 'jobs.mjs', 'main.py', 'measure.py', 'model.py', 'options.py',
  'pages.py', 'place.py', 'row.py', 'rows_cluster.py', 'rows_copies.py', 'rows_jobs.py', 'rows_library.py', 'rows_lines.py', 'rows_logs.py',
  'rows_pipes.py', 'servers.py', 'shell.py', 'table.py', '../../../examples/workers/producer.js', '../../../examples/workers/worker.js')
foreach file : driver_files
  walrus_bench += file_system.copyfile(file, install: true, install_dir: private_dir / 'walrus_bench', install_mode: 'rw-r--r--')
endforeach
