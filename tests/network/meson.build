subdir('router')
subdir('replica')
if have_cluster
  subdir('shards')
endif
if get_option('mount') and get_option('tools')
  subdir('tcp')
  if have_cluster
    subdir('gateway')
    subdir('client')
    if have_kafka
      subdir('kafka')
    endif
  endif
endif
if have_kafka
  subdir('kafka_groups')
endif
