#include "tools/bench/common/bench_common.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "tools/bench/common/gnuplot.h"

static const struct argp_option *find_option(const struct argp *argp, int key)
{
    for (const struct argp_option *option = argp->options; option != NULL && option->name != NULL; option++) {
        if (option->key == key)
            return option;
    }
    for (const struct argp_child *child = argp->children; child != NULL && child->argp != NULL; child++) {
        const struct argp_option *found = find_option(child->argp, key);

        if (found != NULL)
            return found;
    }
    return NULL;
}

void bench_reject(struct argp_state *state, int key, const char *value)
{
    const struct argp_option *option = find_option(state->root_argp, key);

    if (option != NULL)
        argp_error(state, "invalid value '%s' for --%s=%s: %s", value, option->name, option->arg, option->doc);
    argp_error(state, "invalid value '%s'", value);
}

error_t bench_parse_shared(int key, const char *argument, struct argp_state *state, struct bench_shared *shared)
{
    switch (key) {
    case BENCH_KEY_DIR:
        shared->dir = argument;
        return 0;
    case BENCH_KEY_CSV:
        shared->csv_path = argument;
        return 0;
    case BENCH_KEY_PLOT:
        gnuplot_require(state);
        shared->plot_path = argument;
        return 0;
    case BENCH_KEY_TOUCH:
        if (!cli_parse_bytes(argument, &shared->touch_bytes))
            bench_reject(state, key, argument);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

uint64_t bench_count_option(struct argp_state *state, int key, const char *text, uint64_t least, uint64_t most)
{
    uint64_t count = 0;

    if (!cli_parse_u64(text, &count) || count < least || count > most)
        bench_reject(state, key, text);
    return count;
}

uint64_t bench_duration_option(struct argp_state *state, int key, const char *text)
{
    uint64_t duration_ns = 0;

    if (!cli_parse_duration_ns(text, &duration_ns) || duration_ns == 0)
        bench_reject(state, key, text);
    return duration_ns;
}

int bench_directory_make(const struct cli *cli, const char *parent, char dir[BENCH_PATH_BYTES])
{
    if (parent == NULL)
        parent = getenv("TMPDIR");
    snprintf(dir, BENCH_PATH_BYTES, "%s/walrus-bench-XXXXXX", parent != NULL && parent[0] != '\0' ? parent : ".");
    if (mkdtemp(dir) == NULL)
        return cli_error(cli, CLI_IO, "cannot create %s: %s; choose another directory with --dir", dir,
                         strerror(errno));
    return CLI_OK;
}

int bench_touch_memory(const struct cli *cli, uint64_t bytes)
{
    if (bytes == 0)
        return CLI_OK;
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);

    if (memory == MAP_FAILED)
        return cli_error(cli, CLI_UNAVAILABLE, "cannot allocate the memory for --touch: %s; give a smaller size",
                         strerror(errno));
    munmap(memory, bytes);
    return CLI_OK;
}

static int read_text(const struct cli *cli, const char *path, FILE *file, char **text, size_t *text_bytes)
{
    struct stat attributes;

    if (fstat(fileno(file), &attributes) != 0 || !S_ISREG(attributes.st_mode))
        return cli_error(cli, CLI_NO_INPUT, "%s is not a regular file; give a file of lines", path);
    *text = malloc((size_t)attributes.st_size + 1);
    if (*text == NULL)
        return cli_error(cli, CLI_UNAVAILABLE, "%s does not fit into memory; give a part of it", path);
    *text_bytes = fread(*text, 1, (size_t)attributes.st_size, file);
    if (ferror(file))
        return cli_error(cli, CLI_IO, "cannot read %s: %s", path, strerror(errno));
    if (*text_bytes == 0)
        return cli_error(cli, CLI_DATA, "%s is empty; give a file of lines", path);
    if ((*text)[*text_bytes - 1] != '\n')
        (*text)[(*text_bytes)++] = '\n';
    return CLI_OK;
}

int bench_read_lines(const struct cli *cli, const char *path, char **text, size_t *text_bytes)
{
    FILE *file = fopen(path, "re");

    if (file == NULL)
        return cli_error(cli, CLI_NO_INPUT, "cannot open %s: %s", path, strerror(errno));
    int status = read_text(cli, path, file, text, text_bytes);
    (void)fclose(file);
    return status;
}

struct walrus_slice bench_next_line(const char *text, size_t text_bytes, size_t *place)
{
    const char *start = text + *place;
    const char *newline = memchr(start, '\n', text_bytes - *place);
    size_t length = (size_t)(newline - start) + 1;

    *place += length;
    if (*place == text_bytes)
        *place = 0;
    return (struct walrus_slice){start, length};
}

static int remove_one(const char *path, const struct stat *attributes, int kind, struct FTW *where)
{
    (void)attributes;
    (void)kind;
    (void)where;
    remove(path);
    return 0;
}

void bench_remove_tree(const char *path)
{
    nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

static uint64_t counted_bytes; /* nftw() passes no context */

static int count_file(const char *path, const struct stat *attributes, int kind, struct FTW *where)
{
    (void)path;
    (void)where;
    if (kind == FTW_NS)
        return -1;
    counted_bytes += (uint64_t)attributes->st_blocks * 512;
    return 0;
}

bool bench_disk_bytes(const char *path, uint64_t *bytes)
{
    counted_bytes = 0;
    bool is_complete = nftw(path, count_file, 16, FTW_PHYS) == 0;
    *bytes = counted_bytes;
    return is_complete;
}

static int compare(const void *a, const void *b)
{
    double left = *(const double *)a;
    double right = *(const double *)b;

    return left < right ? -1 : left > right;
}

double bench_median(const double *values, unsigned count, double *low, double *high)
{
    double sorted[BENCH_RUNS_MAX];

    memcpy(sorted, values, count * sizeof(*values));
    qsort(sorted, count, sizeof(*sorted), compare);
    if (low != NULL)
        *low = sorted[0];
    if (high != NULL)
        *high = sorted[count - 1];
    return count % 2 == 1 ? sorted[count / 2] : (sorted[count / 2 - 1] + sorted[count / 2]) / 2;
}
