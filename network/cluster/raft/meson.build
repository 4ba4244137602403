if have_cluster
  service_sources += files(
    'admin.c',
    'commit_stalls.c',
    'enroll.c',
    'laggards.c',
    'leader.c',
    'logged_chunks.c',
    'member_change.c',
    'patience.c',
    'raft_hooks.c',
    'raft_load.c',
    'raft_loop.c',
    'raft_members.c',
    'raft_receive.c',
    'raft_start.c',
    'raft_transport.c',
    'raft_writes.c',
    'scrub.c',
    'sent_entries.c',
    'takeover.c',
    'votes.c',
  )
  service_dependencies += [raft, uv]
endif

# A program that runs nodes adds raft_crc to its dependencies. It is empty unless this libraft computes the same sums.
raft_crc = declare_dependency()
have_raft_crc = false
if raft_is_static and meson.can_run_host_binaries()
  raft_crc_wrap = '-Wl,--wrap=byteCrc32'
  raft_crc_probe = meson.get_compiler('c').run('''
    #include "network/cluster/raft/raft_crc.c"
    int main(void)
    {
        unsigned char bytes[1024];
        unsigned sum = 0;
        for (size_t size = 0; size < sizeof bytes; size++) {
            unsigned next = __real_byteCrc32(bytes, size, sum);
            if (__wrap_byteCrc32(bytes, size, sum) != next)
                return 1;
            sum = next;
            bytes[size] = (unsigned char)(sum + size + 1);
        }
        return 0;
    }''', name: 'libraft has the same CRC as ISA-L', args: raft_crc_wrap, include_directories: project_root,
    dependencies: [raft, isal])
  have_raft_crc = raft_crc_probe.compiled() and raft_crc_probe.returncode() == 0
  if have_raft_crc
    raft_crc = declare_dependency(sources: files('raft_crc.c'), link_args: raft_crc_wrap, dependencies: isal)
  endif
endif

# Such a program adds raft_allocation too. It is empty unless the private functions of this libraft are known.
raft_allocation = declare_dependency()
have_raft_allocation = raft_is_static and raft_version == '0.22.1'
if have_raft_allocation
  raft_allocation = declare_dependency(sources: files('raft_allocation.c'),
    link_args: '-Wl,--wrap=UvFsAllocateFile,--wrap=UvFsMakeFile,--wrap=UvFsRemoveFile,--wrap=UvFsTruncateAndRenameFile')
endif
