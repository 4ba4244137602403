service_sources += files(
  'address.c',
  'address_list.c',
  'credential.c',
  'link.c',
  'listener.c',
  openssl.found() ? 'tls.c' : 'tls_missing.c',
)
if openssl.found()
  service_dependencies += openssl
endif
