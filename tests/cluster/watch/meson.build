# The rig stands in for the clock and the peers, and each file for what its subject calls.
watch_wraps = []
foreach name : ['clock_gettime', 'nanosleep', 'replica_wait', 'say', 'status_fetch', 'peer_dial', 'peer_close',
    'peer_call', 'peer_send', 'peer_try_receive', 'entry_sums_read', 'topic_list_renew', 'walrus_point_merge']
  watch_wraps += '-Wl,--wrap=' + name
endforeach
test('cluster watch', executable('test_watch', 'test_watch.c', 'comparisons.c', 'copies.c', 'healths.c', 'rounds.c',
  'starts.c', 'witnesses.c', link_args: watch_wraps, dependencies: [service_dep, cmocka]), suite: 'unit')
