if have_kafka
  service_dependencies += kafka_libraries + [isal]
  subdir('wire')
  subdir('groups')
  subdir('server')
endif
