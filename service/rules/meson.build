service_sources += files('group_rules.c', 'rule.c', 'topic_rules.c')
