if have_cluster
  service_sources += files(
    'balancer.c',
    'balancer_step.c',
    'duties.c',
    'reconciler_rounds.c',
    'manager.c',
    'own_copies.c',
    'replica_runner.c',
    'runner_facts.c',
    'runner_invariants.c',
    'runner_step.c',
  )
endif
