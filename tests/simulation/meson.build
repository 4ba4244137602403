simulation_sources = files(
  'apply_faults.c',
  'checks.c',
  'clients.c',
  'drills.c',
  'faults.c',
  'fibers.c',
  'files.c',
  'groups.c',
  'history.c',
  'loop.c',
  'main.c',
  'network.c',
  'nodes.c',
  'old_chunks.c',
  'plain_status.c',
  'power.c',
  'raft_disk.c',
  'raft_links.c',
  'run.c',
  'scenario_faults.c',
  'scenario_full_disks.c',
  'scenario_healing.c',
  'scenario_lost_consumers.c',
  'scenario_members.c',
  'scenario_recovery.c',
  'scenario_replaced_peers.c',
  'scenario_rollback.c',
  'scenario_shards.c',
  'scenario_slow_copy.c',
  'scenario_wrong_clocks.c',
  'shard_checks.c',
  'shard_faults.c',
  'shard_names.c',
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
  'situations/votes.c',
  'state_checks.c',
  'threads.c',
)

# The functions that the sources define with REPLACE().
simulation_wraps = []
foreach name : [
  'accept4', 'address_connect', 'address_of', 'applier_apply', 'clock_gettime', 'close', 'eventfd', 'eventfd_read',
  'eventfd_write', 'fallocate64', 'fcntl64', 'fdatasync', 'fflush', 'flock', 'fstatvfs64', 'fsync', 'getaddrinfo',
  'getrandom', 'link_begin', 'link_connect', 'link_connect_unless', 'machine_apply', 'nanosleep',
  'node_files_write_image', 'poll',
  'pthread_cond_broadcast', 'pthread_cond_clockwait', 'pthread_cond_signal', 'pthread_cond_timedwait', 'pthread_cond_wait',
  'pthread_create', 'pthread_detach', 'pthread_join', 'pthread_mutex_lock', 'pthread_mutex_timedlock',
  'pthread_mutex_trylock', 'pthread_mutex_unlock', 'pthread_rwlock_init', 'pthread_rwlock_rdlock', 'pthread_rwlock_unlock',
  'pthread_rwlock_wrlock', 'pthread_self', 'pthread_setaffinity_np', 'pthread_setname_np', 'pwrite64', 'pwritev64',
  'raft_check', 'raft_check_vote', 'raft_members_correct', 'raft_uv_close', 'raft_uv_init', 'raft_uv_set_auto_recovery',
  'raft_uv_set_connect_retry_delay', 'raft_uv_set_disk_retry', 'raft_uv_set_segment_size', 'raft_uv_set_tracer', 'recv',
  'replica_files_examine',
  'say', 'sched_getaffinity', 'sched_yield', 'sem_post', 'sem_wait', 'send', 'setsockopt', 'shutdown', 'socket',
  'status_decode', 'status_decode_json', 'status_encode', 'statvfs64', 'syscall', 'usleep', 'uv_check_init',
  'uv_check_start', 'uv_close', 'uv_fileno', 'uv_idle_init', 'uv_loop_close', 'uv_loop_init', 'uv_pipe_init',
  'uv_pipe_open', 'uv_poll_init', 'uv_poll_start', 'uv_run', 'uv_timer_init', 'uv_timer_start', 'uv_walk',
  # These watch the product, or make it fail.
  'fetch_image', 'machine_load', 'machine_save', 'mutation_apply', 'raft_assign', 'raft_transfer', 'replica_load',
  'replica_receive_chunk', 'replica_unload', 'saver_write', 'session_upkeep_step', 'sessions_change',
  # Those of situations/ answer in place of peers and files.
  'layout_read', 'node_call', 'node_files_write_identity', 'node_neighbors', 'peer_dial', 'peer_receive', 'peer_send',
  'service_offer',
  # Those of shard_*.c only watch the product, or hold it up.
  'directory_assign', 'directory_retire', 'fence_retire', 'layout_update', 'replica_files_delete',
  'replicated_exchange_holders', 'routed_topic_on_route', 'service_cursor_open', 'steward_facts_of_replica',
  'steward_step',
]
  simulation_wraps += '-Wl,--wrap=' + name
endforeach

simulate = executable('simulate', simulation_sources, link_args: simulation_wraps, dependencies: service_dep)

test('cluster simulation', simulate, args: ['--seed', '1', '--seeds', '60'], suite: 'long', timeout: 600)
test('cluster simulation repeats', simulate, args: ['--seed', '100', '--seeds', '8', '--twice'], suite: 'long', timeout: 600)
foreach scenario : ['shards', 'recovery']
  test('cluster simulation of ' + scenario, simulate, args: ['--scenario', scenario, '--seed', '1', '--seeds', '12'],
    suite: 'long', timeout: 600)
endforeach
test('cluster simulation of situations', simulate, args: ['--scenario', 'situations', '--seed', '1', '--seeds', '2'],
  suite: 'long', timeout: 600)
test('cluster simulation of a slow copy', simulate, args: ['--scenario', 'slow-copy', '--seed', '1', '--seeds', '4'],
  suite: 'long', timeout: 600)
test('cluster simulation of replaced peers', simulate, args: ['--scenario', 'replaced-peers', '--seed', '1', '--seeds', '6'],
  suite: 'long', timeout: 600)
# About one seed in fifteen finds the split, and the test ends there.
test('cluster simulation finds the split', simulate, args: ['--scenario', 'members', '--seeds', '1000', '--control'],
  suite: 'long', timeout: 900)
test('cluster simulation of 10000 seeds', simulate, args: ['--seeds', '10000'], suite: 'campaign', timeout: 7200)
