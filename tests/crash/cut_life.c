/* cut_life.c - see cut_life.h. */
#include "cut_life.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cut_load.h"
#include "cut_process.h"
#include "cut_verify.h"
#include "store/files/position_file.h"

#define OLD_LOG_ENTRIES 8000u /* of a topic: then a new log, before it takes long to look through */
#define INTERVAL_MS 20u
#define SAMPLES 256u
#define SAMPLE_MS 5u

extern char **environ;

/* What was acknowledged at a moment: with `every`, what is old enough is promised too. */
struct sample {
    uint64_t at_ms;
    uint64_t acknowledged[CUT_TOPICS][CUT_WRITERS];
};

struct life {
    struct cut_run *run;
    struct cut_case *one;
    struct cut_setup setup;
    pid_t daemon, writer; /* 0: none */
    struct sample samples[SAMPLES];
    uint64_t sample_count;
    uint64_t latest_ms; /* by how much a sample was late, at most */
};

const char *cut_case_name(const struct cut_case *one, char text[80])
{
    static const char *const ways[] = {"io_uring", "posix", "mmap"};
    static const char *const syncs[] = {"inherit", "each", "every", "none"};
    char disk[24] = "kill";
    if (one->disk)
        cut_disk_name(one->disk, disk);
    snprintf(text, 80, "%s, %s, %s, %s", disk, one->mount ? "mount" : "library", syncs[one->sync], ways[one->way]);
    return text;
}

/* ---- processes --------------------------------------------------------------------------------------------------- */

static bool is_mounted(const char *mount_point)
{
    struct statfs st;
    return statfs(mount_point, &st) == 0 && st.f_type == FUSE_SUPER_MAGIC;
}

/* The daemon, which the test does not wait for yet. */
static bool start_daemon(struct life *life)
{
    static const char *const syncs[] = {"", "each", "every:20ms", "none"};
    static const char *const ways[] = {"", ",no_uring", ",backend=mmap"};
    const struct cut_run *run = life->run;
    char options[200], consistency[40] = "strict", preload[500], log[500];
    if (cut_margin(&life->setup, 0) > 0)
        snprintf(consistency, sizeof(consistency), "at-least-once:%u", cut_margin(&life->setup, 0));
    snprintf(options, sizeof(options), "config=none,revive=no,retention=all,sync=%s,consistency=%s%s%s",
             syncs[life->one->sync], consistency, ways[life->one->way],
             life->setup.packs ? ",compress=on,compress_delay=0" : "");
    char *arguments[] = {(char *)(uintptr_t)run->daemon,
                         life->setup.data_dir,
                         life->setup.mount_point,
                         (char *)"-f",
                         (char *)"-o",
                         options,
                         NULL};
    char *preloaded[] = {preload, NULL};
    snprintf(preload, sizeof(preload), "LD_PRELOAD=%.450s", run->preload ? run->preload : "");
    snprintf(log, sizeof(log), "%.400s/daemon.log", run->directory);
    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, 2, log, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    int rc = posix_spawn(&life->daemon, run->daemon, &files, NULL, arguments, run->preload ? preloaded : environ);
    posix_spawn_file_actions_destroy(&files);
    if (rc != 0)
        cut_finding(run->ledger, "%s: %s", run->daemon, strerror(rc));
    return rc == 0;
}

static bool await_mount(struct life *life)
{
    int mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
    bool mounted = false;
    for (uint64_t begun = cut_now_ms(); cut_now_ms() - begun < CUT_HANGING_MS;) {
        mounted = is_mounted(life->setup.mount_point);
        if (mounted || cut_process_ended(&life->daemon))
            break;
        cut_process_pause(life->daemon, mounts, POLLPRI); /* told whenever anything is mounted */
    }
    if (mounts >= 0)
        close(mounts);
    if (!mounted && life->daemon == 0)
        cut_finding(life->run->ledger, "the daemon has ended at its start (%s/daemon.log)", life->run->directory);
    else if (!mounted)
        cut_finding(life->run->ledger, "the mount does not come up");
    return mounted;
}

/* The process that looks at the log, and then works with it. Never returns. */
static void live(struct life *life, uint64_t seed, bool works)
{
    struct cut_ledger *ledger = life->run->ledger;
    char why[200] = "";
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    struct cut_access *access =
        life->one->mount ? cut_mount_open(&life->setup, why) : cut_library_open(&life->setup, why);
    if (!access)
        cut_finding(ledger, "open: %s", why);
    if (!access || !cut_verify(ledger, access))
        _exit(1);
    if (cut_life_goes_on(ledger) && works)
        cut_load(ledger, access, seed);
    while (!life->one->mount) /* the log's own threads go on */
        pause();
    _exit(0);
}

static bool start_writer(struct life *life, bool works)
{
    uint64_t seed = random_next(&life->run->random);
    life->writer = fork();
    if (life->writer == 0)
        live(life, seed, works);
    if (life->writer < 0) {
        life->writer = 0;
        cut_finding(life->run->ledger, "fork: %s", strerror(errno));
        return false;
    }
    return true;
}

/* ---- the moment -------------------------------------------------------------------------------------------------- */

static void take_sample(struct life *life)
{
    struct sample *sample = &life->samples[life->sample_count++ % SAMPLES];
    sample->at_ms = cut_now_ms();
    for (unsigned topic = 0; topic < CUT_TOPICS; topic++) {
        for (unsigned writer = 0; writer < CUT_WRITERS; writer++)
            sample->acknowledged[topic][writer] =
                atomic_load(&life->run->ledger->now.entries[topic][writer].acknowledged);
    }
}

static void let_it_work(struct life *life, uint64_t us)
{
    uint64_t end = cut_now_ms() + us / 1000;
    while (life->one->sync == WALRUS_SYNC_EVERY && cut_now_ms() + SAMPLE_MS < end) {
        uint64_t before = cut_now_ms();
        take_sample(life);
        cut_sleep_us(SAMPLE_MS * 1000);
        if (cut_now_ms() - before - SAMPLE_MS > life->latest_ms)
            life->latest_ms = cut_now_ms() - before - SAMPLE_MS;
        us = us > SAMPLE_MS * 1000 ? us - SAMPLE_MS * 1000 : 0;
    }
    if (life->one->sync != WALRUS_SYNC_EVERY || us < SAMPLE_MS * 1000)
        cut_sleep_us(us);
}

/* `every`: missing may be what is younger than the interval and one sync. How long that takes on a busy machine is
 * guessed from how late this process was; through the processes of a volatile disk nobody can guess it. */
static void promise_old_entries(struct life *life, struct cut_life *promise)
{
    uint64_t slack_ms = INTERVAL_MS + 500 + 8 * life->latest_ms;
    uint64_t now = cut_now_ms();
    uint64_t oldest = life->sample_count > SAMPLES ? life->sample_count - SAMPLES : 0;
    for (uint64_t i = life->sample_count; i > oldest; i--) {
        const struct sample *sample = &life->samples[(i - 1) % SAMPLES];
        if (sample->at_ms + slack_ms > now)
            continue;
        for (unsigned topic = 0; topic < CUT_TOPICS; topic++) {
            for (unsigned writer = 0; writer < CUT_WRITERS; writer++)
                cut_raise(&promise->entries[topic][writer].durable, sample->acknowledged[topic][writer]);
        }
        return;
    }
}

/* Some writes or flushes of a volatile disk fail, from now on: whoever is told must be told the truth. */
static void let_it_fail(struct life *life)
{
    static const uint32_t errors[] = {0, ENOSPC, EIO};
    struct random_source *random = &life->run->random;
    struct volatile_control *control = life->one->disk->medium.control;
    atomic_store(&life->run->ledger->disk_fails, true);
    life->run->failing_life = life->run->life;
    atomic_store(&control->seed, random_next(random));
    atomic_store(&control->error, errors[random_below(random, 3)]);
    if (life->run->flushes_fail && random_percent(random, 50))
        atomic_store(&control->failing_flushes, (uint32_t)random_between(random, 1, 3));
    else
        atomic_store(&control->failing_writes, (uint32_t)random_between(random, 1, 40));
}

/* False: a finding, or the process has ended. */
static bool await_verified(struct life *life)
{
    struct cut_ledger *ledger = life->run->ledger;
    for (uint64_t begun = cut_now_ms(); !atomic_load(&ledger->found.verified);) {
        if (cut_process_ended(&life->writer)) {
            if (!atomic_load(&ledger->found.verified))
                cut_finding(ledger, "the process that opened the log has ended");
            return atomic_load(&ledger->found.verified);
        }
        if (cut_now_ms() - begun > CUT_HANGING_MS) {
            cut_finding(ledger, "the log does not open within a minute");
            return false;
        }
        cut_process_pause(life->writer, ledger->news, POLLIN);
    }
    return true;
}

static void let_it_read(struct life *life, uint64_t count)
{
    struct cut_ledger *ledger = life->run->ledger;
    const struct cut_consumer *reader = &ledger->now.consumers[CUT_CONSUME_STRICT];
    for (uint64_t begun = cut_now_ms(); atomic_load(&reader->done) < reader->begin + count; cut_sleep_us(200)) {
        if (cut_now_ms() - begun > CUT_HANGING_MS)
            cut_finding(ledger, "the fast reader hangs");
        if (atomic_load(&ledger->finding_taken))
            return;
    }
}

/* Waits for the moment of the cut: while the log is being opened, right after, or while it is worked with. */
static bool await_moment(struct life *life, bool last)
{
    struct random_source *random = &life->run->random;
    uint64_t kind = last ? 99 : random_below(random, 100);
    if (kind < 8) /* the daemon may not even be mounted */
        cut_sleep_us(random_below(random, 12000));
    if (life->one->mount && kind >= 8 && !await_mount(life))
        return false;
    if ((kind >= 8 || !life->one->mount) && !start_writer(life, kind >= 30 && !last))
        return false;
    if (kind < 15)
        cut_sleep_us(random_below(random, 15000));
    else if (!await_verified(life))
        return false;
    if (kind >= 30 && !last && life->setup.has_fast_reader) {
        let_it_read(life, random_between(random, CUT_BACKLOG / 10, CUT_BACKLOG / 2));
    } else if (kind >= 30 && !last) {
        bool slowly = life->one->sync == WALRUS_SYNC_EVERY && random_percent(random, 10);
        /* Mostly short: what goes wrong early comes with each life. */
        uint64_t most = random_percent(random, 40) ? 80000 : 8000;
        let_it_work(life, slowly ? random_between(random, 700000, 1200000) : random_between(random, 300, most));
        if (life->one->disk && life->one->disk->is_volatile && random_percent(random, life->run->failing_percent)) {
            let_it_fail(life);
            let_it_work(life, random_between(random, 10000, 120000));
        }
    }
    return !atomic_load(&life->run->ledger->finding_taken);
}

/* ---- one life ---------------------------------------------------------------------------------------------------- */

static void end_processes(struct life *life)
{
    if (!life->one->mount) {
        cut_process_kill(&life->writer);
        return;
    }
    cut_process_kill(&life->daemon);
    umount2(life->setup.mount_point, MNT_DETACH);
    if (!cut_process_await(&life->writer)) {
        cut_finding(life->run->ledger, "a client of the dead mount hangs");
        cut_process_kill(&life->writer);
    }
}

static bool cut(struct life *life)
{
    static struct cut_life promise; /* large */
    struct cut_run *run = life->run;
    struct cut_disk *disk = life->one->disk;
    char why[200];
    bool done = true;
    memset(&promise, 0, sizeof(promise));
    if (run->is_timely && disk && !disk->is_volatile && life->one->sync == WALRUS_SYNC_EVERY)
        promise_old_entries(life, &promise);
    cut_life_promise(run->ledger, &promise, disk == NULL);
    if (disk)
        done = cut_disk_cut(disk, random_next(&run->random), why);
    end_processes(life);
    if (done && disk)
        done = cut_disk_remount(disk, why);
    if (!done)
        cut_finding(run->ledger, "%s", why);
    cut_life_end(run->ledger, &promise);
    return !atomic_load(&run->ledger->finding_taken);
}

static bool live_and_die(struct cut_run *run, struct cut_case *one, bool last)
{
    static struct life life;
    memset(&life, 0, sizeof(life));
    bool has_fast_reader = run->only_fast_readers || run->life % 8 == 0;
    life.run = run;
    life.one = one;
    life.setup = (struct cut_setup){.sync = {one->sync, one->sync == WALRUS_SYNC_EVERY ? INTERVAL_MS : 0},
                                    .way = one->way,
                                    .reserves = one->mount || has_fast_reader || run->life % 2 == 0,
                                    .has_fast_reader = has_fast_reader,
                                    .packs = run->packs && run->life % 3 == 1,
                                    .reserves_unagreed = run->reserves_unagreed,
                                    .flusher_off = run->flusher_off && one->sync == WALRUS_SYNC_EVERY,
                                    .lazy_cursors = run->lazy_cursors};
    snprintf(life.setup.data_dir, sizeof(life.setup.data_dir), "%.250s/log",
             one->disk ? one->disk->where : run->directory);
    snprintf(life.setup.mount_point, sizeof(life.setup.mount_point), "%.250s/mnt", run->directory);
    uint32_t margin = (uint32_t)random_between(&run->random, 1, 10);
    if (one->mount && random_percent(&run->random, 50) && !has_fast_reader)
        life.setup.margins[0] = life.setup.margins[1] = life.setup.margins[2] = margin;
    if (!one->mount)
        life.setup.margins[CUT_CONSUME_LEAST] = margin;
    cut_life_begin(run->ledger, ++run->life);
    if (one->disk && one->disk->is_volatile)
        atomic_store(&one->disk->medium.control->lies, run->disk_lies);
    bool fine = (!one->mount || start_daemon(&life)) && await_moment(&life, last) && cut(&life);
    atomic_store(&run->ledger->cutting, true);
    end_processes(&life);
    if (run->loses_positions) {
        char path[400];
        snprintf(path, sizeof(path), "%s/%s", life.setup.data_dir, POSITION_FILE_NAME);
        unlink(path);
    }
    return fine && !atomic_load(&run->ledger->finding_taken);
}

/* ---- one case ---------------------------------------------------------------------------------------------------- */

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st;
    (void)kind;
    (void)where;
    return remove(path);
}

/* The log that is there goes, so that the next life begins a new one. */
static void begin_anew(struct cut_run *run, const struct cut_case *one)
{
    char path[300];
    snprintf(path, sizeof(path), "%.250s/log", one->disk ? one->disk->where : run->directory);
    nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS);
    int fd = open(one->disk ? one->disk->where : run->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd >= 0) {
        (void)syncfs(fd);
        close(fd);
    }
    cut_ledger_forget(run->ledger);
}

static bool has_grown_old(const struct cut_ledger *ledger)
{
    bool old = ledger->promised.name_count > CUT_NAMES_MAX / 2;
    for (unsigned topic = 0; topic < CUT_TOPICS; topic++)
        old = old || ledger->seen_counts[topic] > OLD_LOG_ENTRIES;
    return old;
}

bool cut_case_run(struct cut_run *run, struct cut_case *one, unsigned cuts)
{
    uint64_t compared = run->ledger->entries_compared;
    char why[200];
    bool whole = false, fine = !one->disk || cut_disk_renew(one->disk, why);
    if (!fine)
        cut_finding(run->ledger, "%s", why);
    begin_anew(run, one);
    for (unsigned i = 0; fine && (i < cuts || !whole); i++) {
        /* The last cut of a log is looked at before the log goes. */
        whole = i >= cuts || has_grown_old(run->ledger) || random_percent(&run->random, 8);
        fine = live_and_die(run, one, whole);
        one->cuts++;
        if (!fine && one->disk && cut_disk_is_spoiled(one->disk)) {
            /* The file system's finding, not ours. */
            run->spoiled++;
            fine = cut_disk_renew(one->disk, why);
            atomic_store(&run->ledger->finding_taken, !fine);
            whole = true;
        }
        if (fine && whole && i < cuts)
            begin_anew(run, one);
    }
    one->entries_compared += run->ledger->entries_compared - compared;
    return fine;
}
