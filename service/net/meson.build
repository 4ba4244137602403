service_sources += files(
  'address.c',
  'address_list.c',
  'credential.c',
  'link.c',
  'listener.c',
  'local_user.c',
  'log_url.c',
  openssl.found() ? 'tls.c' : 'tls_missing.c',
)
if openssl.found()
  service_dependencies += openssl
endif
