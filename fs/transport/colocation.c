#include "fs/transport/colocation.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/fuse.h>
#include <linux/ioprio.h>
#include <utlist.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/host/proc.h"


#define SECOND_NS UINT64_C(1000000000)
#define LOOK_NS UINT64_C(4000000) /* so long a server may starve: about what any thread waits for a busy CPU */
/* So many requests of one caller in a row, within so long, ask for a lease: the largest take a millisecond each. */
#define RUN_REQUESTS 16u
#define RUN_NS (8 * LOOK_NS)
#define LOOKS_IN_VAIN 3u /* a lease that ends at so few has not paid */
#define PUT_OFF_MAX_NS SECOND_NS
#define SPARE_NS UINT64_C(40000000) /* the least time over which idle CPUs are judged: /proc counts in 10 ms */

/* ---- threads ---- */

static bool set_policy(pid_t thread_id, int policy)
{
    return sched_setscheduler(thread_id, policy, &(struct sched_param){0}) == 0;
}

/*
 * A thread without an I/O priority of its own gets one from its policy, and with SCHED_IDLE that is the idle class. A
 * busy disk can put off such a request for seconds, and the end of the lease would not speed it up. So the calling
 * thread makes its present I/O priority its own.
 */
static void keep_io_priority(int nice)
{
    long priority = syscall(SYS_ioprio_get, IOPRIO_WHO_PROCESS, 0);
    if (priority < 0) {
        return;
    }
    if (IOPRIO_PRIO_CLASS(priority) == IOPRIO_CLASS_NONE) {
        priority = IOPRIO_PRIO_VALUE(IOPRIO_CLASS_BE, (nice + 20) / 5); /* as in ioprio_set(2) */
    }
    if (IOPRIO_PRIO_CLASS(priority) == IOPRIO_CLASS_BE) {
        (void)syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, priority);
    }
}

/* Empty if it cannot be read. */
static void read_text(const char *path, char *text, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t length = fd >= 0 ? read(fd, text, size - 1) : 0;
    text[length > 0 ? length : 0] = '\0';
    if (fd >= 0) {
        close(fd);
    }
}

/* Without opendir(): a server that starves may hold the lock of malloc(). */
static void each_thread(pid_t process, void (*visit)(pid_t thread_id, void *context), void *context)
{
    _Alignas(struct dirent64) char entries[4096];
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/task", (int)process);
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    for (ssize_t length; (length = getdents64(fd, entries, sizeof entries)) > 0;) {
        for (const char *at = entries; at < entries + length;) {
            const struct dirent64 *entry = (const void *)at;
            pid_t thread_id = (pid_t)strtol(entry->d_name, NULL, 10);
            if (thread_id > 0) {
                visit(thread_id, context);
            }
            at += entry->d_reclen;
        }
    }
    close(fd);
}

static void make_normal(pid_t thread_id, void *context)
{
    (void)context;
    if (sched_getscheduler(thread_id) == SCHED_IDLE) {
        (void)set_policy(thread_id, SCHED_OTHER);
    }
}

void colocation_restore(pid_t process)
{
    each_thread(process, make_normal, NULL);
}

static nlink_t count_threads(void)
{
    struct stat st;
    return stat("/proc/self/task", &st) == 0 ? st.st_nlink : 0;
}

/* Where it ran last. -1: not known. */
static int cpu_of(pid_t thread_id)
{
    return (int)proc_field(thread_id, PROC_LAST_CPU, UINT64_MAX);
}

/* Wherever the watch may, which calls this. */
static void run_anywhere(pid_t thread_id)
{
    cpu_set_t cpus;
    if (sched_getaffinity(0, sizeof cpus, &cpus) == 0) {
        (void)sched_setaffinity(thread_id, sizeof cpus, &cpus);
    }
}

/* The kernel names a thread that carries out io_uring's writes after the one that submits them. */
static void move_if_ring_worker(pid_t thread_id, void *context)
{
    const struct colocation_server *server = context;
    char wanted[32];
    char name[32];
    cpu_set_t cpus;
    snprintf(wanted, sizeof wanted, "iou-wrk-%d", (int)server->thread_id);
    if (proc_read(thread_id, "comm", name, sizeof name) && strncmp(name, wanted, strlen(wanted)) == 0 &&
        name[strlen(wanted)] == '\n' && sched_getaffinity(server->thread_id, sizeof cpus, &cpus) == 0) {
        (void)sched_setaffinity(thread_id, sizeof cpus, &cpus);
    }
}

/* The server waits for these threads, so they belong where it is. IORING_REGISTER_IOWQ_AFF would not move them. */
static void bring_ring_workers(struct colocation_server *server)
{
    each_thread(getpid(), move_if_ring_worker, server);
}

/* False: the caller is where the daemon is not to run, or nobody knows where. */
static bool follow_caller(struct colocation_server *server)
{
    cpu_set_t cpus;
    int cpu = cpu_of(atomic_load_explicit(&server->caller, memory_order_relaxed));
    if (cpu < 0 || cpu >= CPU_SETSIZE || sched_getaffinity(0, sizeof cpus, &cpus) != 0 || !CPU_ISSET(cpu, &cpus)) {
        return false;
    }
    if (cpu == server->cpu) {
        return true;
    }
    server->cpu = cpu;
    CPU_ZERO(&cpus);
    CPU_SET(cpu, &cpus);
    return sched_setaffinity(server->thread_id, sizeof cpus, &cpus) == 0;
}

/* ---- leases ---- */

/* Of all CPUs together, since the boot: the fields idle and iowait of the first line of /proc/stat. */
static uint64_t read_idle_ns(const char *path)
{
    char text[256];
    char *at = text + strlen("cpu");
    uint64_t ticks = 0;
    read_text(path, text, sizeof text);
    for (unsigned field = 1; field <= 5 && strncmp(text, "cpu ", 4) == 0; field++) {
        uint64_t value = strtoull(at, &at, 10);
        ticks += field >= 4 ? value : 0;
    }
    return ticks * (SECOND_NS / (uint64_t)sysconf(_SC_CLK_TCK));
}

/* Without an idle CPU nobody is woken on one; and a CPU that passes for idle draws the other work to itself. */
static bool has_spare_cpu_locked(struct colocation *colocation, uint64_t now_ns)
{
    if (now_ns - colocation->judged_ns >= SPARE_NS) {
        uint64_t idle_ns = read_idle_ns(colocation->stat_path);
        colocation->has_spare_cpu = idle_ns >= colocation->idle_ns + (now_ns - colocation->judged_ns) / 4;
        colocation->idle_ns = idle_ns;
        colocation->judged_ns = now_ns;
    }
    return colocation->has_spare_cpu;
}

/* Whether the server is to have a lease until the next look. */
static bool look_at(struct colocation_server *server, uint64_t now_ns)
{
    uint64_t cpu_ns = clock_ns(server->cpu_clock);
    uint32_t requests = atomic_load_explicit(&server->request_count, memory_order_relaxed);
    uint32_t changes = atomic_load_explicit(&server->change_count, memory_order_relaxed);
    bool runs = (cpu_ns - server->looked_cpu_ns) * 4 >= now_ns - server->looked_ns;
    bool alone = (changes - server->looked_changes) * 4 < requests - server->looked_requests;
    bool begins = server->looks++ == 0;
    server->looked_ns = now_ns;
    server->looked_cpu_ns = cpu_ns;
    server->looked_requests = requests;
    server->looked_changes = changes;
    return (begins || (runs && alone)) && (!server->follows || follow_caller(server));
}

static void put_off(struct colocation_server *server, uint64_t now_ns)
{
    uint64_t doubled_ns = 2 * server->put_off_ns + LOOK_NS;
    server->put_off_ns = server->looks > LOOKS_IN_VAIN ? 0 : doubled_ns < PUT_OFF_MAX_NS ? doubled_ns : PUT_OFF_MAX_NS;
    atomic_store(&server->not_before_ns, now_ns + server->put_off_ns);
}

/* What a server has started during its lease has inherited its policy, and its CPU. */
static void unpin_unless_server(pid_t thread_id, void *context)
{
    const struct colocation *colocation = context;
    const struct colocation_server *server;
    LL_SEARCH_SCALAR(colocation->servers, server, thread_id, thread_id);
    if (server == NULL && sched_getscheduler(thread_id) == SCHED_IDLE) {
        run_anywhere(thread_id);
    }
}

/* All threads have the normal policy afterwards, those with a lease too. */
static void restore_locked(struct colocation *colocation)
{
    colocation->thread_count = count_threads();
    each_thread(getpid(), unpin_unless_server, colocation);
    bool answered = colocation->restore(colocation->context);
    bool stuck = false;
    const struct colocation_server *server;
    LL_FOREACH(colocation->servers, server)
    {
        stuck = stuck || (server->lent && sched_getscheduler(server->thread_id) == SCHED_IDLE);
    }
    if ((!answered || stuck) && atomic_exchange(&colocation->works, false)) {
        colocation->reason =
            answered ? "cannot restore a thread's priority" : "the walrus-mounter process, which restores priorities, has exited";
        report("colocation is off: %s%s", colocation->reason,
               stuck ? "; one thread keeps the lowest priority until the next mount" : "");
    }
}

/* Not one that somebody has given another priority: he means it, and the way back was not tried for that one. */
static bool is_as_tried(const struct colocation *colocation, const struct colocation_server *server)
{
    return sched_getscheduler(server->thread_id) == (server->lent ? SCHED_IDLE : SCHED_OTHER) &&
           getpriority(PRIO_PROCESS, (id_t)server->thread_id) == colocation->nice;
}

static void end_locked(struct colocation *colocation, struct colocation_server *server, uint64_t now_ns)
{
    LL_DELETE(colocation->servers, server);
    if (server->cpu >= 0) {
        run_anywhere(server->thread_id);
        bring_ring_workers(server);
    }
    put_off(server, now_ns);
}

/* Looks at those whose time it is, and brings all policies into line. Returns when to look again; UINT64_MAX: never. */
static uint64_t look_locked(struct colocation *colocation, bool restores)
{
    struct colocation_server *server, *next;
    uint64_t now_ns = monotonic_ns();
    uint64_t next_ns = UINT64_MAX;
    /* Whoever has given the daemon another policy since means it. */
    bool in_charge = sched_getscheduler(0) == SCHED_OTHER;
    bool lends = in_charge && !colocation->stopping && has_spare_cpu_locked(colocation, now_ns);
    restores = restores || count_threads() != colocation->thread_count;
    LL_FOREACH(colocation->servers, server)
    {
        bool due = server->looks == 0 || now_ns - server->looked_ns >= LOOK_NS;
        server->ends = !lends || (due && !(is_as_tried(colocation, server) && look_at(server, now_ns)));
        bool begins = !server->lent && !server->ends; /* none does unless somebody is there to end it */
        restores = restores || begins || (server->lent && server->ends);
    }
    if (restores && in_charge) {
        restore_locked(colocation);
    }
    LL_FOREACH_SAFE(colocation->servers, server, next)
    {
        if (server->ends || !atomic_load(&colocation->works) ||
            (restores && !set_policy(server->thread_id, SCHED_IDLE))) {
            end_locked(colocation, server, now_ns);
            continue;
        }
        server->lent = true;
        if (server->cpu >= 0 && (restores || server->ring_cpu != server->cpu)) {
            server->ring_cpu = server->cpu;
            bring_ring_workers(server);
        }
        if (server->looked_ns + LOOK_NS < next_ns) {
            next_ns = server->looked_ns + LOOK_NS;
        }
    }
    return next_ns;
}

/* False: the time has come. */
static bool sleep_locked(struct colocation *colocation, uint64_t until_ns)
{
    struct timespec until = {.tv_sec = (time_t)(until_ns / SECOND_NS), .tv_nsec = (long)(until_ns % SECOND_NS)};
    return (until_ns == UINT64_MAX ? pthread_cond_wait(&colocation->changed, &colocation->mutex)
                                   : pthread_cond_timedwait(&colocation->changed, &colocation->mutex, &until)) == 0;
}

static void *watch_main(void *argument)
{
    struct colocation *colocation = argument;
    pthread_setname_np(pthread_self(), "walrus-colocate");
    pthread_mutex_lock(&colocation->mutex);
    colocation->thread_id = gettid();
    pthread_cond_broadcast(&colocation->changed);
    while (!colocation->stopping) {
        if (colocation->servers == NULL) {
            sleep_locked(colocation, UINT64_MAX);
            continue;
        }
        uint64_t until_ns = look_locked(colocation, false);
        if (until_ns != UINT64_MAX) {
            sleep_locked(colocation, until_ns);
        } else if (!sleep_locked(colocation, monotonic_ns() + SECOND_NS)) {
            look_locked(colocation, true); /* a thread that was being made when the last lease ended was not seen */
        }
    }
    if (colocation->servers != NULL) {
        look_locked(colocation, false);
    }
    pthread_mutex_unlock(&colocation->mutex);
    return NULL;
}

/* Those for which nobody waits name no caller; nor do those of another PID namespace, which somebody does wait for. */
static bool is_in_the_background(const struct fuse_in_header *in)
{
    return in->pid == 0 && (in->opcode == FUSE_RELEASE || in->opcode == FUSE_RELEASEDIR || in->opcode == FUSE_FORGET ||
                            in->opcode == FUSE_BATCH_FORGET || in->opcode == FUSE_INTERRUPT);
}

void colocation_note(struct colocation *colocation, struct colocation_server *server, const struct fuse_in_header *in)
{
    pid_t caller = (pid_t)in->pid;
    if (!atomic_load_explicit(&colocation->works, memory_order_acquire) || is_in_the_background(in)) {
        return;
    }
    atomic_fetch_add_explicit(&server->request_count, 1, memory_order_relaxed);
    if (caller == 0 || caller != atomic_load_explicit(&server->caller, memory_order_relaxed)) {
        atomic_store_explicit(&server->caller, caller, memory_order_relaxed);
        atomic_fetch_add_explicit(&server->change_count, 1, memory_order_relaxed);
        server->run_count = 0;
    }
    if (++server->run_count % RUN_REQUESTS != 0) {
        return;
    }
    uint64_t now_ns = monotonic_ns();
    bool busy = server->run_count > RUN_REQUESTS && now_ns - server->run_began_ns < RUN_NS;
    server->run_began_ns = now_ns;
    if (!busy || now_ns < atomic_load(&server->not_before_ns) || pthread_mutex_trylock(&colocation->mutex) != 0) {
        return;
    }
    if (!colocation->stopping && pthread_getcpuclockid(pthread_self(), &server->cpu_clock) == 0) {
        keep_io_priority(colocation->nice);
        server->thread_id = gettid();
        server->cpu = -1;
        server->looks = 0;
        server->lent = false;
        atomic_store(&server->not_before_ns, UINT64_MAX);
        LL_PREPEND(colocation->servers, server);
        pthread_cond_broadcast(&colocation->changed);
    }
    pthread_mutex_unlock(&colocation->mutex);
}

/* ---- start and end ---- */

/* Tries the way back on the watch, which is not needed if there is none. */
static const char *try_locked(struct colocation *colocation)
{
    while (colocation->thread_id == 0) {
        pthread_cond_wait(&colocation->changed, &colocation->mutex);
    }
    if (!set_policy(colocation->thread_id, SCHED_IDLE)) {
        return "the policy of a thread cannot be set";
    }
    if (!colocation->restore(colocation->context) || sched_getscheduler(colocation->thread_id) != SCHED_OTHER) {
        return "it takes CAP_SYS_NICE or `ulimit -e 20`, and /proc";
    }
    return NULL;
}

void colocation_start(struct colocation *colocation, colocation_restorer *restore, void *context)
{
    pthread_condattr_t attributes;
    if (sched_getscheduler(0) != SCHED_OTHER) {
        colocation->reason = "the daemon was given another scheduling policy";
        return;
    }
    colocation->restore = restore;
    colocation->context = context;
    colocation->nice = getpriority(PRIO_PROCESS, 0);
    if (colocation->stat_path == NULL) {
        colocation->stat_path = "/proc/stat";
    }
    pthread_mutex_init(&colocation->mutex, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&colocation->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    pthread_mutex_lock(&colocation->mutex);
    (void)has_spare_cpu_locked(colocation, monotonic_ns());
    colocation->has_spare_cpu = true; /* until there is something to compare with */
    colocation->has_thread = pthread_create(&colocation->thread, NULL, watch_main, colocation) == 0;
    colocation->reason = colocation->has_thread ? try_locked(colocation) : "cannot create a thread";
    colocation->stopping = colocation->reason != NULL;
    atomic_store(&colocation->works, !colocation->stopping);
    pthread_cond_broadcast(&colocation->changed);
    pthread_mutex_unlock(&colocation->mutex);
}

void colocation_stop(struct colocation *colocation)
{
    if (!colocation->has_thread) {
        return;
    }
    pthread_mutex_lock(&colocation->mutex);
    colocation->stopping = true;
    pthread_cond_broadcast(&colocation->changed);
    pthread_mutex_unlock(&colocation->mutex);
    pthread_join(colocation->thread, NULL);
    colocation->has_thread = false;
}
