/*
 * power_cut.c - real crashes: the power of a real file system is cut (shutdown ioctl on loop-mounted ext4 and xfs), or
 * the process is killed, while threads write, sync and consume; what is there afterwards is compared with what was
 * acknowledged (cut_verify.h).
 *
 *   power_cut [--cuts N] [--seed S] [--disk ext4|xfs|volatile|kill] [--through library|mount]
 *             [--sync each|every|none] [--way io_uring|posix|mmap] [--daemon WALRUSFS] [--dir DIRECTORY]
 *             [--fail-writes] [--fail-flushes] [--timely] [--break WHAT]
 *
 * Without --disk, --through, --sync, --way all of them take turns (kill and volatile, both file systems on the volatile
 * disk, only when asked for; mmap through the library), and the cuts are shared among them. --fail-writes,
 * --fail-flushes: in some lives the volatile disk fails some, and then the kernel may tell other syncs that all is well
 * (docs/internals/testing.md). --break: one guarantee is broken on purpose, and the loss must be found. The seed decides what
 * each life does and about when it ends; threads and disk do the rest, so a seed does not repeat a run exactly.
 *
 * --timely also demands that `every` has synced all entries older than its interval plus about half a second. A busy
 * disk can miss that bound. Without it, the entries that must survive are those that the log has reported as durable.
 *
 * SIGTERM and SIGINT end it early, with its counts and exit status 1.
 *
 * Exit status 1: a finding (with --break: none), 2: usage, 77: no root, no loop device, no file system.
 */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cut_break.h"
#include "cut_life.h"
#include "io/cache_id.h"
#include "support/test_seed.h"

#define CASES_MAX 64u
#define TURN_CUTS 25u

struct plan {
    uint64_t cuts, seed;
    const char *disk, *through, *sync, *way, *broken, *directory;
    bool writes_fail, flushes_fail, is_timely;
    char daemon[PATH_MAX], preload[PATH_MAX];
};

/* Set by SIGTERM and SIGINT: the turn that is under way is the last one, and what was done is said. */
static volatile sig_atomic_t stopped;

static void stop(int signal_number)
{
    (void)signal_number;
    stopped = 1;
}

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static uint64_t number(const char *text)
{
    char *end;
    uint64_t value = strtoull(text, &end, 0);
    if (*end || end == text) {
        fprintf(stderr, "power_cut: not a number: %s\n", text);
        exit(2);
    }
    return value;
}

/* Beside this program, as it was built. */
static void find_programs(struct plan *plan)
{
    char self[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);
    self[n > 0 ? n : 0] = '\0';
    const char *directory = dirname(self);
    snprintf(plan->daemon, sizeof(plan->daemon), "%.4000s/../../fs/walrusfs", directory);
    snprintf(plan->preload, sizeof(plan->preload), "%.4000s/libno_sync.so", directory);
}

static void parse(struct plan *plan, int argc, char **argv)
{
    static const struct option options[] = {
        {"cuts", required_argument, NULL, 'n'},
        {"seed", required_argument, NULL, 's'},
        {"disk", required_argument, NULL, 'k'},
        {"through", required_argument, NULL, 'T'},
        {"sync", required_argument, NULL, 'y'},
        {"way", required_argument, NULL, 'w'},
        {"daemon", required_argument, NULL, 'd'},
        {"dir", required_argument, NULL, 'D'},
        {"break", required_argument, NULL, 'b'},
        {"fail-flushes", no_argument, NULL, 'f'},
        {"fail-writes", no_argument, NULL, 'W'},
        {"timely", no_argument, NULL, 'i'},
        {NULL, 0, NULL, 0},
    };
    int option;
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        const char **text = option == 'k'   ? &plan->disk
                            : option == 'T' ? &plan->through
                            : option == 'y' ? &plan->sync
                            : option == 'w' ? &plan->way
                            : option == 'D' ? &plan->directory
                            : option == 'b' ? &plan->broken
                                            : NULL;
        if (text)
            *text = optarg;
        else if (option == 'n')
            plan->cuts = number(optarg);
        else if (option == 's')
            plan->seed = number(optarg);
        else if (option == 'f' || option == 'W')
            *(option == 'f' ? &plan->flushes_fail : &plan->writes_fail) = true;
        else if (option == 'i')
            plan->is_timely = true;
        else if (option == 'd')
            snprintf(plan->daemon, sizeof(plan->daemon), "%s", optarg);
        else
            exit(2);
    }
}

static bool chosen(const char *wanted, const char *name)
{
    return !wanted || strcmp(wanted, name) == 0;
}

/* All that were asked for; the mount only with io_uring and without it. */
static size_t list_cases(const struct plan *plan, struct cut_disk *disks, size_t disk_count, struct cut_case *cases)
{
    static const struct {
        const char *name;
        enum walrus_sync_mode mode;
    } syncs[] = {{"each", WALRUS_SYNC_EACH}, {"every", WALRUS_SYNC_EVERY}, {"none", WALRUS_SYNC_NONE}};
    static const char *const ways[] = {"io_uring", "posix", "mmap"};
    size_t count = 0;
    bool daemon = access(plan->daemon, X_OK) == 0;
    if (!daemon)
        printf("skipped: the mount, because there is no daemon at %s\n", plan->daemon);
    for (size_t d = 0; d < disk_count || (disk_count == 0 && d == 0); d++) {
        for (int mount = 0; mount < (daemon ? 2 : 1); mount++) {
            for (size_t s = 0; s < 3; s++) {
                for (unsigned w = 0; w < 3; w++) {
                    if (!chosen(plan->through, mount ? "mount" : "library") || !chosen(plan->sync, syncs[s].name) ||
                        !chosen(plan->way, ways[w]) || (mount && w == CUT_WAY_MMAP && !plan->way))
                        continue;
                    cases[count++] = (struct cut_case){
                        disk_count > 0 ? &disks[d] : NULL, mount, syncs[s].mode, (enum cut_way)w, 0, 0};
                }
            }
        }
    }
    return count;
}

/* Takes turns among the cases until the cuts are made, and each case has had one. False: a finding. */
static bool run_cases(struct cut_run *run, const struct plan *plan, struct cut_case *cases, size_t case_count)
{
    double begun = now_s();
    char name[80];
    for (uint64_t made = 0; made < plan->cuts && !stopped;) {
        for (size_t i = 0; i < case_count && (made < plan->cuts || cases[i].cuts == 0) && !stopped; i++) {
            uint64_t share = made < plan->cuts ? (plan->cuts - made + case_count - i - 1) / (case_count - i) : 1;
            uint64_t before = cases[i].cuts;
            if (!cut_case_run(run, &cases[i], (unsigned)(share < TURN_CUTS ? share : TURN_CUTS))) {
                printf("FINDING after %" PRIu64 " cuts (%s): %s\n", made + cases[i].cuts - before,
                       cut_case_name(&cases[i], name), run->ledger->finding);
                if (run->failing_life > 0)
                    printf("in life %" PRIu64 "; the disk failed last in life %" PRIu64 "\n", run->life,
                           run->failing_life);
                return false;
            }
            made += cases[i].cuts - before;
        }
    }
    uint64_t cuts = 0, compared = 0;
    for (size_t i = 0; i < case_count; i++) {
        printf("%-36s %8" PRIu64 " cuts %12" PRIu64 " entries compared\n", cut_case_name(&cases[i], name),
               cases[i].cuts, cases[i].entries_compared);
        cuts += cases[i].cuts;
        compared += cases[i].entries_compared;
    }
    if (run->spoiled > 0)
        printf("%" PRIu64 " times a file system met an error of its own, and was made anew\n", run->spoiled);
    printf("%" PRIu64 " cuts in %.0f s, %" PRIu64 " entries compared, no finding\n", cuts, now_s() - begun, compared);
    return true;
}

static bool breaks(const struct plan *plan, const char *what)
{
    return plan->broken && strcmp(plan->broken, what) == 0;
}

static void skip(const char *why)
{
    printf("skipped: %s\n", why);
    exit(77);
}

static bool can_reserve_in(const char *directory)
{
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool can = fd >= 0 && cache_id_of(fd) != 0;
    if (fd >= 0)
        close(fd);
    return can;
}

/* Exit status. *keep: there is something to look at in the directory. */
static int run_plan(struct plan *plan, const char *directory, bool *keep)
{
    struct cut_disk disks[2];
    struct cut_case cases[CASES_MAX];
    static const char *const types[] = {"ext4", "xfs"};
    size_t disk_count = 0;
    char why[200];
    bool kills = plan->disk && strcmp(plan->disk, "kill") == 0;
    bool is_volatile = plan->disk && strcmp(plan->disk, "volatile") == 0;
    for (size_t i = 0; !kills && i < 2; i++) {
        if (!is_volatile && !chosen(plan->disk, types[i]))
            continue;
        char where[450];
        snprintf(where, sizeof(where), "%.400s/disk%zu", directory, i);
        mkdir(where, 0700);
        if (cut_disk_make(&disks[disk_count], where, types[i], is_volatile, why))
            disk_count++;
        else
            printf("skipped: %s: %s\n", types[i], why);
    }
    if (!kills && disk_count == 0)
        skip("no file system whose power could be cut");
    if (kills && breaks(plan, "positions-lost") && !can_reserve_in(directory))
        skip("readers reserve nothing on the file system of the temporary directory");
    struct cut_run run = {.ledger = cut_ledger_create(),
                          .random = {plan->seed},
                          .directory = directory,
                          .daemon = plan->daemon,
                          .preload = breaks(plan, "preload-sync") ? plan->preload : NULL,
                          .flusher_off = breaks(plan, "flusher"),
                          .is_timely = plan->is_timely || breaks(plan, "flusher"),
                          .lazy_cursors = breaks(plan, "lazy-cursors"),
                          .reserves_unagreed = breaks(plan, "reserve-unagreed"),
                          .only_fast_readers = breaks(plan, "positions-trusted") || breaks(plan, "positions-lost") ||
                                               breaks(plan, "reserve-unagreed"),
                          .loses_positions = breaks(plan, "positions-lost"),
                          .disk_lies = breaks(plan, "disk-lies"),
                          .flushes_fail = plan->flushes_fail,
                          .failing_percent = breaks(plan, "sync-retry")                ? 90
                                             : plan->writes_fail || plan->flushes_fail ? 30
                                                                                       : 0};
    size_t case_count = list_cases(plan, disks, disk_count, cases);
    run.packs = !plan->broken; /* its syncs would hide one that a control leaves out */
    bool fine = case_count == 0 || (run.ledger && run_cases(&run, plan, cases, case_count));
    *keep = !fine && !plan->broken;
    for (size_t i = 0; i < disk_count; i++)
        cut_disk_remove(&disks[i], *keep);
    if (case_count == 0)
        skip("nothing of what was chosen can be run");
    if (plan->broken && fine)
        printf("the loss was NOT found although %s is broken\n", plan->broken);
    return fine != (plan->broken != NULL) && !stopped ? 0 : 1;
}

int main(int argc, char **argv)
{
    const char *temporary = getenv("TMPDIR");
    struct plan plan = {.cuts = 240, .seed = test_seed(), .directory = temporary ? temporary : "/tmp"};
    find_programs(&plan);
    parse(&plan, argc, argv);
    if (plan.broken && !cut_break(plan.broken)) {
        fprintf(stderr, "power_cut: nothing to break by that name in this build: %s (there are %s)\n", plan.broken,
                cut_break_names);
        return 2;
    }
    struct sigaction action = {.sa_handler = stop, .sa_flags = SA_RESTART};
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);
    if (geteuid() != 0)
        skip("needs root, to mount");
    setvbuf(stdout, NULL, _IOLBF, 0);
    char directory[400], path[500];
    snprintf(directory, sizeof(directory), "%.300s/power_cut.XXXXXX", plan.directory);
    if (!mkdtemp(directory)) {
        perror(plan.directory);
        return 2;
    }
    snprintf(path, sizeof(path), "%s/mnt", directory);
    mkdir(path, 0700);
    printf("power_cut --seed %" PRIu64 "%s%s\n", plan.seed, plan.broken ? " --break " : "",
           plan.broken ? plan.broken : "");
    bool keep = false;
    int status = run_plan(&plan, directory, &keep);
    snprintf(path, sizeof(path), "rm -rf --one-file-system '%s'", directory);
    if (keep || system(path) != 0)
        printf("%s is left, with the log\n", directory);
    return status;
}
