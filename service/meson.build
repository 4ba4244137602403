service_sources = []
service_dependencies = [walrus_dep, threads]
subdir('text')
bridge = ['-include', 'service/core/bridge.h']
service_text = static_library('walrus-service-text', service_sources, c_args: ['-DWALRUS_BRIDGE', bridge],
  include_directories: project_root, dependencies: service_dependencies)
service_sources = []
subdir('core')
subdir('control')
subdir('net')
subdir('replica')
subdir('cluster')
subdir('tcp')

service = static_library('walrus-service', service_sources, link_whole: service_text, include_directories: project_root, dependencies: service_dependencies)
service_dep = declare_dependency(compile_args: '-includeservice/core/bridge.h', link_with: service, include_directories: project_root, dependencies: service_dependencies)
