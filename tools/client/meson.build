walrus_cli = executable('walrus-cli', 'prompt.c', 'walrus_cli.c',
  dependencies: [service_dep, jansson, editline], install: true)
