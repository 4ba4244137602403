service_sources += files(
  'api.c',
  'codec.c',
  'errors.c',
  'request.c',
)
