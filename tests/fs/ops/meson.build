mount_tests += {
  'append_only': [files('append_only.sh'), 'programs'],
  'attributes': [files('attributes.sh'), 'programs'],
  'namespace': [files('namespace.sh'), 'programs'],
  'permissions': [files('permissions.sh'), 'programs'],
  'read_only': [files('read_only.sh'), 'programs'],
  'read_only_views': [files('read_only_views.sh'), 'programs'],
  'semantics': [[files('semantics.sh'), 'common'], 'programs'],
  'semantics, extra tools': [[files('semantics.sh'), 'extra'], ['programs', 'extra']],
  'trim': [files('trim.sh'), ['programs', 'threads'], ['programs', 'threads']],
}
