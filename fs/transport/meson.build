fs_sources += files(
  'busy_poll.c',
  'colocation.c',
  'loop.c',
  'parked.c',
  'queued_calls.c',
  'request.c',
  'requester.c',
  'transport.c',
  'uring_entry.c',
  'uring_group.c',
  'uring_nudge.c',
  'uring_queue.c',
)
