/* The summary of `walrus bench all`: on which machine, at which commit, and what came of each step, as Markdown. */
#include <errno.h>
#include <jansson.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "tools/cli/output.h"
#include "tools/bench/all/all.h"
#include "tools/bench/reference/reference.h"

double all_load(void)
{
    double load[1] = {0};

    return getloadavg(load, 1) == 1 ? load[0] : 0;
}

/* ---- the machine ------------------------------------------------------------------------------------------------- */

/* The value of the first line of a file that begins with `key`, without blanks around; or "". */
static void read_value(const char *path, const char *key, char *value, size_t size)
{
    FILE *file = fopen(path, "re");
    char line[256];

    value[0] = '\0';
    while (file != NULL && value[0] == '\0' && fgets(line, sizeof(line), file) != NULL) {
        const char *colon = strchr(line, ':');

        if (strncmp(line, key, strlen(key)) == 0 && colon != NULL)
            snprintf(value, size, "%s", colon + 1 + strspn(colon + 1, " \t"));
    }
    value[strcspn(value, "\n")] = '\0';
    if (file != NULL)
        fclose(file);
}

static const char *file_system_of(const char *dir)
{
    static const struct {
        unsigned long magic;
        const char *name;
    } kinds[] = {{0xef53, "ext4"},      {0x58465342, "xfs"},       {0x9123683e, "btrfs"},
                 {0x01021994, "tmpfs"}, {0x794c7630, "overlayfs"}, {0x6969, "nfs"}};
    struct statfs attributes;

    if (statfs(dir, &attributes) != 0)
        return "an unknown file system";
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if ((unsigned long)attributes.f_type == kinds[i].magic)
            return kinds[i].name;
    }
    return "another file system";
}

/* The commit that the program's tree stands at, or "": it was installed, or git is not there. */
static void read_commit(const struct all_run *run, char *commit, size_t size)
{
    char self[BENCH_PATH_BYTES];
    char command[BENCH_PATH_BYTES + 160];
    FILE *git;

    commit[0] = '\0';
    snprintf(self, sizeof(self), "%s", run->self);
    if (strchr(self, '\'') != NULL)
        return;
    snprintf(command, sizeof(command), "git -C '%s' describe --always --dirty --abbrev=9 --exclude='*' 2>/dev/null",
             dirname(self));
    git = popen(command, "re");
    if (git == NULL)
        return;
    if (fgets(commit, (int)size, git) == NULL)
        commit[0] = '\0';
    commit[strcspn(commit, "\n")] = '\0';
    pclose(git);
}

static void write_machine(FILE *file, const struct all_run *run)
{
    static const char *const options[ALL_LENGTHS] = {
        [ALL_QUICK] = " --quick", [ALL_SHORT] = "", [ALL_FULL] = " --full"};
    const char *dir = run->dir != NULL ? run->dir : getenv("TMPDIR") != NULL ? getenv("TMPDIR") : ".";
    char processor[128];
    char memory[64];
    char commit[64];
    char date[32];
    struct utsname system = {0};
    struct tm when;

    read_value("/proc/cpuinfo", "model name", processor, sizeof(processor));
    read_value("/proc/meminfo", "MemTotal", memory, sizeof(memory));
    read_commit(run, commit, sizeof(commit));
    uname(&system);
    gmtime_r(&run->begun, &when);
    strftime(date, sizeof(date), "%Y-%m-%d %H:%M UTC", &when);
    fprintf(file,
            "- walrus %s%s%s, %s\n- %ld processors (%s), %.1f GiB of memory, %s %.*s\n- logs and files on %s\n"
            "- load (one minute) %.2f before and %.2f after, including the benchmarks\n"
            "- command: `walrus bench all%s`\n\n"
            "Compare only results within one table: rates depend on the machine and its other load.\n",
            walrus_version(), commit[0] != '\0' ? ", commit " : "", commit, date, sysconf(_SC_NPROCESSORS_ONLN),
            processor[0] != '\0' ? processor : system.machine, strtod(memory, NULL) / (1u << 20), system.sysname,
            (int)strcspn(system.release, "-"), system.release, file_system_of(dir), run->load_before, all_load(),
            options[run->length]);
}

/* ---- tables ------------------------------------------------------------------------------------------------------ */

static bool ends_with(const char *text, size_t length, const char *ending)
{
    size_t ending_length = strlen(ending);

    return length >= ending_length && strncmp(text + length - ending_length, ending, ending_length) == 0;
}

static void write_cell(FILE *file, const json_t *object, const char *column)
{
    size_t length = strcspn(column, "=");
    char key[64];
    char text[NUMBER_TEXT_MAX];
    const json_t *value;

    snprintf(key, sizeof(key), "%.*s", (int)length, column);
    value = json_object_get(object, key);
    if (json_is_string(value))
        fprintf(file, " %s |", json_string_value(value));
    else if (json_is_integer(value) && ends_with(key, length, "_ns"))
        fprintf(file, " %s |", duration_text((uint64_t)json_integer_value(value), text));
    else if (json_is_integer(value))
        fprintf(file, " %" JSON_INTEGER_FORMAT " |", json_integer_value(value));
    else if (json_is_real(value) && json_real_value(value) >= 1000)
        fprintf(file, " %s |", number_text(json_real_value(value), text));
    else if (json_is_real(value))
        fprintf(file, " %.3g |", json_real_value(value));
    else
        fputs("  |", file);
}

/* Figures stand on the right. */
static bool is_figure(const json_t *object, const char *column)
{
    char key[64];

    snprintf(key, sizeof(key), "%.*s", (int)strcspn(column, "="), column);
    return json_is_number(json_object_get(object, key));
}

static void write_head(FILE *file, const struct all_step *step, const json_t *object)
{
    fputs("\n|", file);
    for (size_t i = 0; step->columns[i] != NULL; i++)
        fprintf(file, " %s |", strchr(step->columns[i], '=') + 1);
    fputs("\n|", file);
    for (size_t i = 0; step->columns[i] != NULL; i++)
        fputs(is_figure(object, step->columns[i]) ? "--:|" : "---|", file);
    fputc('\n', file);
}

static void write_table(FILE *file, const struct all_run *run, const struct all_step *step)
{
    char path[BENCH_PATH_BYTES];
    char *line = NULL;
    size_t room = 0;
    bool first = true;
    FILE *rows;

    snprintf(path, sizeof(path), "%.4000s/%s.jsonl", run->output, step->name);
    rows = fopen(path, "re");
    while (rows != NULL && getline(&line, &room, rows) > 0) {
        json_t *object = json_loads(line, 0, NULL);

        if (object != NULL && first)
            write_head(file, step, object);
        first = first && object == NULL;
        if (object != NULL) {
            fputc('|', file);
            for (size_t i = 0; step->columns[i] != NULL; i++)
                write_cell(file, object, step->columns[i]);
            fputc('\n', file);
        }
        json_decref(object);
    }
    free(line);
    if (rows != NULL)
        fclose(rows);
}

/* What it had to say: who is not installed, what went wrong. */
static void write_notes(FILE *file, const struct all_run *run, const struct all_step *step)
{
    char path[BENCH_PATH_BYTES];
    char line[512];
    FILE *notes;
    bool first = true;

    snprintf(path, sizeof(path), "%.4000s/%s.log", run->output, step->name);
    notes = fopen(path, "re");
    while (notes != NULL && fgets(line, sizeof(line), notes) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        fprintf(file, "%s- `%s`\n", first ? "\n" : "", line);
        first = false;
    }
    if (notes != NULL)
        fclose(notes);
}

static void write_pictures(FILE *file, const struct all_run *run, const struct all_step *step)
{
    if (!run->draws)
        return;
    if (!step->is_reference)
        fprintf(file, "\n![%s](%s.%s)\n", step->title, step->name, run->format);
    for (unsigned i = 0; step->is_reference && i < REFERENCE_SCENARIOS; i++)
        fprintf(file, "\n![%s](reference/%s.%s)\n", reference_names[i], reference_files[i], run->format);
}

int all_summary(const struct all_run *run)
{
    char path[BENCH_PATH_BYTES];
    FILE *file;

    snprintf(path, sizeof(path), "%.4000s/summary.md", run->output);
    file = fopen(path, "we");
    if (file == NULL)
        return cli_error(run->cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
    fputs("# walrus bench all\n\n", file);
    write_machine(file, run);
    for (size_t i = 0; i < all_step_count; i++) {
        const struct all_step *step = &all_steps[i];
        const struct all_result *result = &run->results[i];

        if (result->state == ALL_NOT_RUN)
            continue;
        fprintf(file, "\n## %s\n\n`%s`, %.0f s%s\n", step->title, result->command, result->seconds,
                result->state == ALL_DONE          ? ""
                : result->state == ALL_UNAVAILABLE ? ": **skipped, not available here**"
                                                   : ": **failed**");
        write_notes(file, run, step);
        write_table(file, run, step);
        if (result->state == ALL_DONE)
            write_pictures(file, run, step);
    }
    return fclose(file) == 0 ? CLI_OK : cli_error(run->cli, CLI_IO, "cannot write %s: %s", path, strerror(errno));
}
