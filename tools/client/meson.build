walrus_cli = executable('walrus-cli', 'prompt.c', 'walrus_cli.c', abbreviation_sources,
  dependencies: [service_dep, jansson, editline], install: true)
