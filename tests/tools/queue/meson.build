tool_tests += {
  'acknowledge': [files('acknowledge.sh'), 'tools'],
  'consume': [files('consume.sh'), 'tools'],
  'groups': [files('groups.sh'), 'tools'],
  'workers': [files('workers.sh'), 'tools'],
}
