if have_kafka
  service_dependencies += kafka_libraries
  subdir('wire')
endif
