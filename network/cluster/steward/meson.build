if have_cluster
  service_sources += files(
    'balancer.c',
    'balancer_step.c',
    'duties.c',
    'janitor_rounds.c',
    'manager.c',
    'own_copies.c',
    'steward.c',
    'steward_facts.c',
    'steward_invariants.c',
    'steward_step.c',
  )
endif
