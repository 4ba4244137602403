service_sources = []
service_dependencies = [walrus_dep, threads]
subdir('base')
subdir('host')
subdir('core')
subdir('net')
subdir('consumer')
subdir('parse')
subdir('report')
subdir('released')
subdir('control')
subdir('mounted')
subdir('replica')
subdir('node')
subdir('cluster')
subdir('tcp')

service = static_library('walrus-service', service_sources, include_directories: project_root, dependencies: service_dependencies)
service_dep = declare_dependency(link_with: service, include_directories: project_root, dependencies: service_dependencies)
