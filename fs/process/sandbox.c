#include "fs/process/sandbox.h"

#include <errno.h>
#include <linux/capability.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/process/call_filter.h"
#include "fs/process/confinement.h"

static bool is_kept(unsigned long capability, bool gives_away)
{
    return capability == CAP_DAC_OVERRIDE || (capability == CAP_CHOWN && gives_away);
}

/* 0 or an errno. */
static int drop_capabilities(bool gives_away)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2];
    memset(data, 0, sizeof data);
    /* From the bounding set first, which takes CAP_SETPCAP: a service may lack it, and no_new_privs has to do there.
     * One that is not in it, or not known, is no failure. */
    for (unsigned long capability = 0; capability < 64; capability++) {
        if (is_kept(capability, gives_away) || prctl(PR_CAPBSET_READ, capability, 0, 0, 0) != 1) {
            continue;
        }
        if (prctl(PR_CAPBSET_DROP, capability, 0, 0, 0) != 0 && errno != EPERM) {
            return errno;
        }
    }
    if (syscall(SYS_capget, &header, data) != 0) {
        return errno;
    }
    for (unsigned i = 0; i < 2; i++) {
        __u32 kept = 0;
        for (unsigned bit = 0; bit < 32; bit++) {
            kept |= is_kept(i * 32ul + bit, gives_away) ? (__u32)1 << bit : 0;
        }
        data[i].permitted &= kept;
        data[i].effective &= kept;
        data[i].inheritable = 0;
    }
    return syscall(SYS_capset, &header, data) == 0 ? 0 : errno;
}

/* Adds what was given up, or that it was not. */
static void describe(struct sandbox *sandbox, const char *what, const char *reason)
{
    size_t length = strlen(sandbox->description);
    snprintf(sandbox->description + length, sizeof sandbox->description - length, ", %s%s%s%s",
             reason != NULL ? "no " : "", what, reason != NULL ? ": " : "", reason != NULL ? reason : "");
}

static int enter(struct sandbox *sandbox, const struct sandbox_rules *rules)
{
    bool gives_away = rules->gives_away;
    bool is_root = geteuid() == 0;
    int status = drop_capabilities(gives_away); /* a service of another user may have ambient ones */
    if (status == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) {
        status = errno;
    }
    if (status != 0) {
        snprintf(sandbox->description, sizeof sandbox->description, "no: cannot drop capabilities: %s", strerror(status));
        return status;
    }
    snprintf(sandbox->description, sizeof sandbox->description, "%s%sno_new_privs",
             is_root ? "capabilities (all but dac_override" : "",
             !is_root     ? ""
             : gives_away ? " and, for the data directory's owner, chown), "
                          : "), ");
    int filter_status = call_filter_start(rules->connects);
    /* A build without filters can be told to have all that it has. */
    bool has_filters = filter_status != ENOPKG;
    describe(sandbox, "system calls",
             filter_status == 0 ? NULL
             : has_filters      ? strerror(filter_status)
                                : "built without libseccomp");
    status = confine_writes_to(rules->data_dir, rules->moves_files);
    describe(sandbox, "files elsewhere", status == 0 ? NULL : strerror(status));
    return filter_status != 0 && has_filters ? filter_status : status;
}

int sandbox_enter(struct sandbox *sandbox, enum sandbox_choice choice, const struct sandbox_rules *rules)
{
    *sandbox = (struct sandbox){.description = "no: switched off"};
    if (choice == SANDBOX_OFF) {
        return 0;
    }
    int status = enter(sandbox, rules);
    return choice == SANDBOX_ON ? status : 0;
}
