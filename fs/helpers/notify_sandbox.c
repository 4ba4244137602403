#include "fs/helpers/notify_sandbox.h"

#include <errno.h>
#include <linux/capability.h>
#include <sched.h>
#include <stddef.h>
#include <sys/inotify.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum job { JOB_NOTIFY, JOB_PROBE };

#ifdef WALRUSFS_SECCOMP
#include <seccomp.h>

/* The calls for memory and signals are for the C library and the sanitizers. */
static const int always_allowed[] = {SCMP_SYS(close),       SCMP_SYS(exit_group),   SCMP_SYS(mmap),
                                     SCMP_SYS(munmap),      SCMP_SYS(madvise),      SCMP_SYS(futex),
                                     SCMP_SYS(sigaltstack), SCMP_SYS(rt_sigreturn), SCMP_SYS(rt_sigprocmask),
                                     SCMP_SYS(getpid),      SCMP_SYS(gettid)};

/* What the C library and the sanitizers need to run a thread. The last four calls are for 32-bit systems. */
static const int for_threads[] = {SCMP_SYS(brk),
                                  SCMP_SYS(mprotect),
                                  SCMP_SYS(rseq),
                                  SCMP_SYS(set_robust_list),
                                  SCMP_SYS(exit),
                                  SCMP_SYS(sched_getaffinity),
                                  SCMP_SYS(sched_yield),
                                  SCMP_SYS(restart_syscall),
                                  SCMP_SYS(clock_gettime),
                                  SCMP_SYS(clock_nanosleep),
                                  SCMP_SYS(nanosleep),
                                  SCMP_SYS(gettimeofday),
                                  SCMP_SYS(mmap2),
                                  SCMP_SYS(futex_time64),
                                  SCMP_SYS(clock_gettime64),
                                  SCMP_SYS(clock_nanosleep_time64)};

#ifdef __s390__
#define CLONE_FLAGS_ARGUMENT 1
#else
#define CLONE_FLAGS_ARGUMENT 0
#endif

static int allow_threads(scmp_filter_ctx filter)
{
    const struct scmp_arg_cmp is_thread =
        SCMP_CMP(CLONE_FLAGS_ARGUMENT, SCMP_CMP_MASKED_EQ, CLONE_THREAD, CLONE_THREAD);
    /* A filter cannot see the flags of clone3(). With this error the C library uses clone(). */
    int status = seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(clone3), 0);
    for (size_t i = 0; i < sizeof for_threads / sizeof for_threads[0] && status == 0; i++) {
        status = seccomp_rule_add(filter, SCMP_ACT_ALLOW, for_threads[i], 0);
    }
    return status == 0 ? seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(clone), 1, &is_thread) : status;
}

static int allow_probing(scmp_filter_ctx filter)
{
    const struct scmp_arg_cmp on_socket = SCMP_A0(SCMP_CMP_EQ, STDIN_FILENO);
    int status = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(recvmsg), 1, &on_socket);
    if (status == 0) {
        status = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(pread64), 0);
    }
    if (status == 0) {
        status =
            seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(inotify_add_watch), 1, SCMP_A2(SCMP_CMP_EQ, IN_CLOSE));
    }
    return status == 0 ? seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(statx), 0) : status;
}

static int allow_job(scmp_filter_ctx filter, enum job job)
{
    const struct scmp_arg_cmp path_only = SCMP_A2(SCMP_CMP_MASKED_EQ, NOTIFY_OPEN_FLAGS, NOTIFY_OPEN_FLAGS);
    /* Only the clone's socket may give it a descriptor, and not the daemon's. */
    const struct scmp_arg_cmp on_clone = SCMP_A0(SCMP_CMP_EQ, NOTIFY_CLONE_FD);
    if (job == JOB_PROBE) {
        return allow_probing(filter);
    }
    int status = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(openat), 1, &path_only);
    if (status == 0) {
        status = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(recvmsg), 1, &on_clone);
    }
    if (status == 0) {
        status = allow_threads(filter);
    }
    return status == 0 ? seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(utimensat), 0) : status;
}

static int add_rules(scmp_filter_ctx filter, enum job job)
{
    const struct scmp_arg_cmp on_socket = SCMP_A0(SCMP_CMP_EQ, STDIN_FILENO);
    int status = allow_job(filter, job);
    if (status == 0) {
        status = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(recvfrom), 1, &on_socket);
    }
    if (status == 0) {
        status = seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, SCMP_SYS(sendto), 1, &on_socket);
    }
    for (size_t i = 0; i < sizeof always_allowed / sizeof always_allowed[0] && status == 0; i++) {
        status = seccomp_rule_add(filter, SCMP_ACT_ALLOW, always_allowed[i], 0);
    }
    return -status;
}

static int filter_calls(enum job job)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));
    if (filter == NULL) {
        return ENOMEM;
    }
    int status = add_rules(filter, job);
    if (status == 0) {
        status = -seccomp_load(filter);
    }
    seccomp_release(filter);
    return status;
}
#else
static int filter_calls(enum job job)
{
    (void)job;
    return 0;
}
#endif

static int drop_capabilities(enum job job)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct held[2] = {{0}};
    if (syscall(SYS_capget, &header, held) != 0) {
        return errno;
    }
    /* The systemd units grant only the wider of the two capabilities that allow searching. */
    __u32 search = (held[0].permitted & CAP_TO_MASK(CAP_DAC_READ_SEARCH)) != 0 ? CAP_TO_MASK(CAP_DAC_READ_SEARCH)
                                                                               : CAP_TO_MASK(CAP_DAC_OVERRIDE);
    __u32 needed = job == JOB_PROBE ? CAP_TO_MASK(CAP_SYS_PTRACE) : CAP_TO_MASK(CAP_FOWNER);
    __u32 kept = held[0].permitted & (needed | search);
    struct __user_cap_data_struct wanted[2] = {{.effective = kept, .permitted = kept}};
    return syscall(SYS_capset, &header, wanted) == 0 ? 0 : errno;
}

static int enter(enum job job)
{
    int status = drop_capabilities(job);
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 && status == 0) {
        status = errno;
    }
    int filter_status = filter_calls(job);
    return status != 0 ? status : filter_status;
}

int notify_sandbox_enter(void)
{
    return enter(JOB_NOTIFY);
}

int probe_sandbox_enter(void)
{
    return enter(JOB_PROBE);
}
