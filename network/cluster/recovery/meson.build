if have_cluster
  service_sources += files('recovery.c', 'recovery_calls.c', 'recovery_plan.c', 'recovery_step.c', 'survey.c')
endif
