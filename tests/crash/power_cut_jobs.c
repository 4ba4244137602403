/*
 * power_cut_jobs.c - real crashes while workers finish new jobs with results. cut_jobs.h says what must hold
 * afterwards.
 *
 *   power_cut_jobs [--cuts N] [--seed S] [--disk ext4|xfs] [--volatile | --kill] [--dir DIRECTORY] [--break WHAT]
 *
 * The disks are those of power_cut.c. Just before most cuts, some of the log's files are synced from outside, because
 * the kernel may write any of them early. SIGTERM and SIGINT end the run early, with its counts and exit status 1.
 *
 * Exit status 1: a finding (with --break: none), 2: usage, 77: no root, no loop device, no file system.
 */
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cut_break.h"
#include "cut_disk.h"
#include "cut_jobs.h"
#include "cut_process.h"
#include "support/random.h"
#include "support/test_seed.h"

#define LIVES_OF_A_LOG 12U

struct plan {
    uint64_t cuts, seed;
    const char *type, *directory, *broken;
    bool is_volatile, kills;
};

struct run {
    const struct plan *plan;
    struct random_source random;
    struct jobs_ledger *ledger;
    struct cut_disk disk;
    char data_dir[420];
    char why[200]; /* of a failure of the rig */
    uint64_t cuts, finished_count, result_count;
};

static volatile sig_atomic_t is_stopped;

static void stop(int signal_number)
{
    (void)signal_number;
    is_stopped = 1;
}

static void write_some_files_early(struct run *run)
{
    DIR *directory = opendir(run->data_dir);
    for (const struct dirent *file; directory && (file = readdir(directory));) {
        if (file->d_type != DT_REG || strcmp(file->d_name, "journal") == 0 || !random_percent(&run->random, 30))
            continue;
        int fd = openat(dirfd(directory), file->d_name, O_RDONLY | O_CLOEXEC);
        if (fd >= 0) {
            (void)fdatasync(fd);
            close(fd);
        }
    }
    if (directory)
        closedir(directory);
}

/* Waits until the life has verified the log and finished so many jobs. False: it has ended, or it hangs. */
static bool await_progress(struct run *run, pid_t *process, uint64_t job_count)
{
    struct jobs_ledger *ledger = run->ledger;
    for (uint64_t begun_ms = cut_now_ms(); !ledger->has_finding; cut_sleep_us(500)) {
        if (ledger->is_verified && (ledger->finished_count >= job_count || ledger->is_full))
            break;
        if (cut_process_ended(process) || cut_now_ms() - begun_ms > CUT_HANGING_MS) {
            (void)snprintf(run->why, sizeof run->why, "the workers' process %s", *process == 0 ? "has ended" : "hangs");
            return false;
        }
    }
    return true;
}

/* The last life of a log is not cut before it has verified all. False: run->why, or a finding. */
static bool live_and_die(struct run *run, bool is_last)
{
    struct jobs_ledger *ledger = run->ledger;
    const uint64_t seed = random_next(&run->random);
    ledger->is_verified = ledger->is_cutting = false;
    ledger->finished_count = ledger->result_count = 0;
    pid_t process = fork();
    if (process == 0)
        cut_jobs_live(ledger, run->data_dir, seed);
    if (process < 0) {
        (void)snprintf(run->why, sizeof run->why, "cannot fork");
        return false;
    }
    bool is_fine = true;
    if (!is_last && random_percent(&run->random, 10))
        cut_sleep_us(random_below(&run->random, 20000)); /* so the cut may come during the recovery */
    else
        is_fine = await_progress(run, &process, is_last ? 0 : random_between(&run->random, 1, 300));
    if (!run->plan->kills && random_percent(&run->random, 70))
        write_some_files_early(run);
    ledger->is_cutting = true;
    is_fine = is_fine && (run->plan->kills || cut_disk_cut(&run->disk, random_next(&run->random), run->why));
    cut_process_kill(&process);
    run->cuts++;
    run->finished_count += ledger->finished_count;
    run->result_count += ledger->result_count;
    return is_fine && (run->plan->kills || cut_disk_remount(&run->disk, run->why)) && !ledger->has_finding;
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *where)
{
    (void)status;
    (void)kind;
    (void)where;
    return remove(path);
}

static void remove_tree(const char *path)
{
    (void)nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

static bool run_one_log(struct run *run)
{
    memset(run->ledger, 0, sizeof *run->ledger);
    if (run->plan->kills)
        remove_tree(run->data_dir);
    else if (!cut_disk_renew(&run->disk, run->why))
        return false;
    for (unsigned life = 1; life <= LIVES_OF_A_LOG; life++) {
        /* An error that the file system has made itself is not our finding. */
        if (!live_and_die(run, life == LIVES_OF_A_LOG))
            return !run->plan->kills && cut_disk_is_spoiled(&run->disk);
    }
    return true;
}

static int run_plan(const struct plan *plan, const char *directory)
{
    static struct run run;
    run = (struct run){.plan = plan, .random = {plan->seed}};
    run.ledger = mmap(NULL, sizeof *run.ledger, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (run.ledger == MAP_FAILED ||
        (!plan->kills && !cut_disk_make(&run.disk, directory, plan->type, plan->is_volatile, run.why))) {
        printf("skipped: %s\n", run.why);
        remove_tree(directory);
        return 77;
    }
    (void)snprintf(run.data_dir, sizeof run.data_dir, "%.400s/log", plan->kills ? directory : run.disk.where);
    bool is_fine = true;
    while (is_fine && run.cuts < plan->cuts && !is_stopped)
        is_fine = run_one_log(&run);
    const bool has_finding = !is_fine && run.ledger->has_finding;
    const bool keeps_log = !is_fine && !plan->broken;
    printf("%" PRIu64 " cuts, %" PRIu64 " jobs, %" PRIu64 " results: %s%s\n", run.cuts, run.finished_count,
           run.result_count, is_fine ? "no finding" : "FINDING: ", has_finding ? run.ledger->finding : run.why);
    if (!plan->kills)
        cut_disk_remove(&run.disk, keeps_log);
    if (keeps_log)
        printf("%s is left, with the log\n", directory);
    else
        remove_tree(directory);
    return (plan->broken ? has_finding : is_fine && run.result_count > 0) && !is_stopped ? 0 : 1;
}

static bool parse_number(const char *text, uint64_t *value)
{
    char *end;
    *value = strtoull(text, &end, 0);
    return *end == '\0' && end != text;
}

static bool take_option(struct plan *plan, int option)
{
    switch (option) {
    case 'n':
        return parse_number(optarg, &plan->cuts);
    case 's':
        return parse_number(optarg, &plan->seed);
    case 'd':
        plan->type = optarg;
        return strcmp(optarg, "ext4") == 0 || strcmp(optarg, "xfs") == 0;
    case 'D':
        plan->directory = optarg;
        return true;
    case 'b':
        plan->broken = optarg;
        return cut_break(optarg);
    case 'v':
        plan->is_volatile = true;
        return true;
    case 'k':
        plan->kills = true;
        return true;
    default:
        return false;
    }
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"cuts", required_argument, NULL, 'n'},  {"seed", required_argument, NULL, 's'},
        {"disk", required_argument, NULL, 'd'},  {"dir", required_argument, NULL, 'D'},
        {"break", required_argument, NULL, 'b'}, {"volatile", no_argument, NULL, 'v'},
        {"kill", no_argument, NULL, 'k'},        {NULL, 0, NULL, 0},
    };
    const char *temporary = getenv("TMPDIR");
    struct plan plan = {.cuts = 60, .seed = test_seed(), .type = "ext4", .directory = temporary ? temporary : "/tmp"};
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (!take_option(&plan, option)) {
            (void)fprintf(stderr, "power_cut_jobs: invalid option or value; see power_cut_jobs.c\n");
            return 2;
        }
    }
    const struct sigaction action = {.sa_handler = stop, .sa_flags = SA_RESTART};
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);
    if (geteuid() != 0 && !plan.kills) {
        printf("skipped: needs root, to mount\n");
        return 77;
    }
    char directory[400];
    (void)snprintf(directory, sizeof directory, "%.300s/power_cut_jobs.XXXXXX", plan.directory);
    if (!mkdtemp(directory)) {
        perror(plan.directory);
        return 2;
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    printf("power_cut_jobs --seed %" PRIu64 "\n", plan.seed);
    return run_plan(&plan, directory);
}
