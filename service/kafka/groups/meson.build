service_sources += files(
  'brokers.c',
  'calls_admin.c',
  'calls_commit.c',
  'calls_fetch.c',
  'calls_members.c',
  'coordinator.c',
  'group.c',
  'groups.c',
  'handover.c',
  'member.c',
  'member_ids.c',
  'offset_text.c',
)
