service_sources += files(
  'address.c',
  'credential.c',
  'link.c',
  'listener.c',
  have_cluster ? 'tls.c' : 'tls_missing.c',
)
if have_cluster
  service_dependencies += openssl
endif
