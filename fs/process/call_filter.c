#include "fs/process/call_filter.h"

#include <errno.h>

#ifdef WALRUSFS_SECCOMP

#include <seccomp.h>
#include <stddef.h>
#include <sys/socket.h>

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static const int never_needed[] = {
#ifndef __SANITIZE_ADDRESS__ /* which looks for leaks as a debugger does */
    SCMP_SYS(ptrace),
#endif
    SCMP_SYS(process_vm_readv),
    SCMP_SYS(process_vm_writev),
    SCMP_SYS(pidfd_getfd),
    SCMP_SYS(kcmp),
    SCMP_SYS(perf_event_open),
    SCMP_SYS(bpf),
    SCMP_SYS(userfaultfd),
    SCMP_SYS(add_key),
    SCMP_SYS(request_key),
    SCMP_SYS(keyctl),
    SCMP_SYS(init_module),
    SCMP_SYS(finit_module),
    SCMP_SYS(delete_module),
    SCMP_SYS(kexec_load),
    SCMP_SYS(kexec_file_load),
    SCMP_SYS(reboot),
    SCMP_SYS(swapon),
    SCMP_SYS(swapoff),
    SCMP_SYS(quotactl),
    SCMP_SYS(acct),
    SCMP_SYS(sethostname),
    SCMP_SYS(setdomainname),
    SCMP_SYS(personality),
    SCMP_SYS(open_by_handle_at),
    SCMP_SYS(chroot),
    SCMP_SYS(pivot_root),
    SCMP_SYS(setns),
    SCMP_SYS(unshare),
    SCMP_SYS(mount),
    SCMP_SYS(umount2),
    SCMP_SYS(fsopen),
    SCMP_SYS(fsconfig),
    SCMP_SYS(fsmount),
    SCMP_SYS(fspick),
    SCMP_SYS(move_mount),
    SCMP_SYS(open_tree),
    SCMP_SYS(mount_setattr),
    SCMP_SYS(execve),
    SCMP_SYS(execveat),
};

static int refuse_sockets(scmp_filter_ctx filter, enum scmp_compare comparison, unsigned family)
{
    return -seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), SCMP_SYS(socket), 1, SCMP_A0(comparison, family));
}

static int allow_only_network_sockets(scmp_filter_ctx filter)
{
    int status = refuse_sockets(filter, SCMP_CMP_GT, AF_INET6);
    for (unsigned family = 0; family < AF_INET6 && status == 0; family++) {
        if (family != AF_UNIX && family != AF_INET) {
            status = refuse_sockets(filter, SCMP_CMP_EQ, family);
        }
    }
    return status;
}

static int fill(scmp_filter_ctx filter, bool connects)
{
    /* The kernel would else slow down the whole process on some CPUs, as if it ran programs of strangers. */
    (void)seccomp_attr_set(filter, SCMP_FLTATR_CTL_SSB, 1);
    int status = -seccomp_attr_set(filter, SCMP_FLTATR_API_SYSRAWRC, 1);
    for (size_t i = 0; i < COUNT(never_needed) && status == 0; i++) {
        status = -seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), never_needed[i], 0);
    }
    if (status != 0) {
        return status;
    }
    return connects ? allow_only_network_sockets(filter) : refuse_sockets(filter, SCMP_CMP_NE, AF_UNIX);
}

int call_filter_start(bool connects)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    if (filter == NULL) {
        return ENOMEM;
    }
    int status = fill(filter, connects);
    if (status == 0) {
        status = -seccomp_load(filter);
    }
    seccomp_release(filter);
    return status;
}

#else

int call_filter_start(bool connects)
{
    (void)connects;
    return ENOPKG;
}

#endif
