simulation_sources = files(
  'apply_faults.c',
  'checks.c',
  'clients.c',
  'drills.c',
  'faults.c',
  'fibers.c',
  'files.c',
  'folders.c',
  'groups.c',
  'history.c',
  'holds.c',
  'loop.c',
  'main.c',
  'network.c',
  'nodes.c',
  'old_chunks.c',
  'packs.c',
  'plain_status.c',
  'power.c',
  'puppets/client_calls.c',
  'puppets/client_cursors.c',
  'puppets/client_links.c',
  'puppets/client_reading.c',
  'puppets/client_topics.c',
  'puppets/gateway.c',
  'puppets/puppet.c',
  'puppets/scenario_puppets.c',
  'raft_disk.c',
  'raft_links.c',
  'readers.c',
  'remote/callers.c',
  'remote/reads.c',
  'remote/restarts.c',
  'remote/retries.c',
  'remote/rights.c',
  'remote/scenario_remote.c',
  'remote/server.c',
  'run.c',
  'scenario_faults.c',
  'scenario_full_disks.c',
  'scenario_given_up.c',
  'scenario_healing.c',
  'scenario_letters.c',
  'scenario_lost_consumers.c',
  'scenario_members.c',
  'scenario_recovery.c',
  'scenario_replaced_peers.c',
  'scenario_rollback.c',
  'scenario_shards.c',
  'scenario_slow_copy.c',
  'scenario_stalled_disks.c',
  'scenario_strangers.c',
  'scenario_wrong_clocks.c',
  'shard_checks.c',
  'shard_faults.c',
  'shard_names.c',
  'sites.c',
  'situations/clocks.c',
  'situations/lost_shards.c',
  'situations/members.c',
  'situations/messages.c',
  'situations/placement.c',
  'situations/reads.c',
  'situations/recovery.c',
  'situations/removals.c',
  'situations/sessions.c',
  'situations/situations.c',
  'situations/steward.c',
  'situations/takeover.c',
  'situations/upkeep.c',
  'situations/votes.c',
  'state_checks.c',
  'stops.c',
  'stored_checks.c',
  'threads.c',
)

# The linker's options for the functions that the sources define with REPLACE().
simulation_wraps = custom_target('simulation_wraps', input: simulation_sources, output: 'wraps.txt', capture: true,
  command: ['sed', '-n', 's/^REPLACE([^,]*, *//; T; s/[,)].*//; s/^/--wrap=/p', '@INPUT@'])

simulate = executable('simulate', simulation_sources, link_args: '-Wl,@' + simulation_wraps.full_path(),
  link_depends: simulation_wraps, include_directories: include_directories('../../engine'), dependencies: service_dep)

test('cluster simulation', simulate, args: ['--seed', '1', '--seeds', '60'], suite: 'plain', timeout: 600)
test('cluster simulation repeats', simulate, args: ['--seed', '100', '--seeds', '8', '--twice'], suite: ['plain', 'extra'], timeout: 600)
foreach scenario : ['shards', 'recovery']
  test('cluster simulation of ' + scenario, simulate, args: ['--scenario', scenario, '--seed', '1', '--seeds', '12'],
    suite: 'plain', timeout: 600)
endforeach
# Meson makes malloc() and free() overwrite each block. The situations create thousands of large buffers that they do not
# use, so a seed would take eight times as long, and could pass the limit for a run that does not end.
test('cluster simulation of situations', simulate, args: ['--scenario', 'situations', '--seed', '1', '--seeds', '2'],
  env: {'MALLOC_PERTURB_': '0'}, suite: 'plain', timeout: 600)
test('cluster simulation of remote clients', simulate, args: ['--scenario', 'remote', '--seed', '1', '--seeds', '8'],
  suite: 'plain', timeout: 600)
test('cluster simulation of puppets', simulate, args: ['--scenario', 'puppets', '--seed', '1', '--seeds', '2'],
  suite: 'plain', timeout: 600)
test('cluster simulation of a slow copy', simulate, args: ['--scenario', 'slow-copy', '--seed', '1', '--seeds', '4'],
  suite: 'plain', timeout: 600)
test('cluster simulation of replaced peers', simulate, args: ['--scenario', 'replaced-peers', '--seed', '1', '--seeds', '6'],
  suite: 'plain', timeout: 600)
# About one seed in fifteen finds the split, and the test ends there.
test('cluster simulation finds the split', simulate, args: ['--scenario', 'members', '--seeds', '1000', '--control'],
  suite: ['plain', 'slow'], timeout: 900)
