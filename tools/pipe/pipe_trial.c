#include "tools/pipe/pipe_trial.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define TRIAL_LINES 100U   /* it ends after so many lines have given output */
#define RARE_LINES 1000U   /* of a batch with output count as one, so that the trial of a rare match ends too */
#define QUIET_LINES 1024U  /* after so many, batches without output are not tried */
#define MIRROR_LINES 200U  /* the largest piece that is reversed */
#define TRAILING_LINES 16U /* are put behind a line that gives output */
#define COPIES_MIN 16U     /* of that line in a piece; a fast command gets more */
#define COPIES_MAX 1024U
#define COPIES_BYTES (1U << 20)
#define REPEATS 4       /* of a difference, so that a filter that picks lines at random passes */
#define NEAR_PROBES 16U /* after so many lines, the distance between two probes doubles */

/* ---- grep ---- */

static bool is_listed(const char *word, size_t length, const char *const *names)
{
    for (; *names != NULL; names++) {
        if (length > 2 && strncmp(word, *names, length) == 0)
            return true;
    }
    return false;
}

const char *pipe_judge_grep(const struct job_command *command, bool *needs_trial)
{
    static const char *const dependent[] = {"--after-context", "--before-context", "--context", "--max-count", NULL};
    bool is_known = command->grep_end > 0;

    for (unsigned i = command->grep_end; i > 0 && i < command->word_count; i++) {
        const char *word = command->words[i];

        if (strcmp(word, "--") == 0)
            break;
        if (word[0] != '-')
            continue;
        const char *letter = word + 1 + strspn(word + 1, "aEFGPiovwxhHs");
        const char *value = word[1] == '-' ? NULL : strpbrk(letter, "efdDrgtT");
        const char *context = word[1] == '-' ? NULL : strpbrk(letter, "ABCm123456789");
        if (is_listed(word, strcspn(word, "="), dependent) && strlen(word) > strlen("--co"))
            return word;
        if (context != NULL && (value == NULL || context < value))
            return word;
        is_known &= *letter == '\0' || *letter == 'e' || *letter == 'f';
        i += (value != NULL && value[1] == '\0' && strchr("ef", *value) != NULL) || strcmp(word, "--regexp") == 0;
    }
    *needs_trial &= !is_known;
    return NULL;
}

int pipe_refuse_filter(const struct pipe_stage *stage, const char *reason)
{
    return cli_error(
        stage->consume.cli, CLI_USAGE,
        "this filter depends on other lines (%s), and each batch is a new process, so the results would be wrong.\n"
        "Let it keep what it needs in the file of --state. For example, this drops only the first line:\n"
        "  --state FROM TO awk 'BEGIN { f = ENVIRON[\"WALRUS_STATE\"]; getline n <f; close(f) } n++; END { print n "
        ">f }'\n"
        "If a result for each batch is what you want, add --batch N.%s",
        reason, stage->record.seen_lines > 0 ? " Earlier lines are finished; --redo starts again." : "");
}

/* ---- the sample ---- */

struct trial {
    struct worker *worker;
    struct worker_slot *slot;
    char delimiter; /* of the output */
    struct buffer text;
    size_t *starts; /* of each line in `text`, and its end */
    size_t count;
    bool is_broken; /* a run has not come to its end */
    bool varies;    /* the same input has given other bytes */
    bool is_random; /* and even another number of lines */
    bool depends;
};

/* The lines from `first` up to `end`, backwards if `end` is lower. */
struct piece {
    size_t first, end;
    size_t copies; /* that follow the first */
};

static bool read_sample(struct trial *trial, uint64_t first, uint64_t end)
{
    const struct job_origin *origin = &trial->slot->origin;
    struct walrus_entries read = {0};
    struct walrus_position position;

    buffer_clear(&trial->text);
    free(trial->starts);
    trial->starts = calloc(end - first + 1, sizeof(*trial->starts));
    trial->count = 0;
    bool is_read = trial->starts != NULL && service_seek_sequence(origin->topic, first, &position, NULL) == WALRUS_OK;
    while (is_read && first + trial->count < end) {
        const struct walrus_read_limits limits = {.max_bytes = 1U << 20, .max_entries = end - first - trial->count};

        is_read = service_read_entries(origin->topic, &position, &limits, &read, NULL) == WALRUS_OK && read.count > 0;
        for (size_t i = 0; is_read && i < read.count; i++) {
            worker_print(&trial->text, origin->printer, &read.items[i], 1);
            trial->starts[++trial->count] = trial->text.length;
        }
    }
    walrus_entries_free(&read);
    return is_read && !trial->text.failed;
}

static void add_piece(const struct trial *trial, struct piece piece, struct buffer *input)
{
    const size_t *starts = trial->starts;

    for (size_t copy = 0; piece.first < piece.end && copy <= piece.copies; copy++)
        buffer_append(input, trial->text.chars + starts[piece.first], starts[piece.end] - starts[piece.first]);
    for (size_t line = piece.first; line > piece.end; line--)
        buffer_append(input, trial->text.chars + starts[line - 1], starts[line] - starts[line - 1]);
}

/* The pipe stores a last line without a delimiter as a whole one. */
static void keep_output(const struct trial *trial, const struct buffer *printed, struct buffer *output)
{
    buffer_append(output, printed->bytes, printed->length);
    if (printed->length > 0 && printed->chars[printed->length - 1] != trial->delimiter)
        buffer_append(output, &trial->delimiter, 1);
}

/* Runs the command for both pieces together, and adds what it prints to `output`. Returns whether it has succeeded. */
static bool run(struct trial *trial, struct piece one, struct piece other, struct buffer *output)
{
    struct buffer input = {0};
    const struct buffer *printed = NULL;

    add_piece(trial, one, &input);
    add_piece(trial, other, &input);
    bool has_succeeded = !trial->is_broken && worker_try(trial->worker, trial->slot, &input, &printed);
    buffer_free(&input);
    if (printed != NULL)
        keep_output(trial, printed, output);
    trial->is_broken |= printed == NULL || output->failed;
    return has_succeeded;
}

/* ---- comparing ---- */

static const struct piece nothing;

static bool has_same_bytes(const struct buffer *a, const struct buffer *b)
{
    return a->length == b->length && (a->length == 0 || memcmp(a->bytes, b->bytes, a->length) == 0);
}

static size_t count_lines(const struct trial *trial, const struct buffer *output)
{
    size_t count = 0;

    for (size_t i = 0; i < output->length; i++)
        count += output->chars[i] == trial->delimiter;
    return count;
}

static bool has_as_many_lines(const struct trial *trial, const struct buffer *a, const struct buffer *b)
{
    return count_lines(trial, a) == count_lines(trial, b);
}

static bool agrees(const struct trial *trial, const struct buffer *together, const struct buffer *apart)
{
    return trial->varies ? has_as_many_lines(trial, together, apart) : has_same_bytes(together, apart);
}

static bool is_open(const struct trial *trial)
{
    return !trial->is_broken && !trial->is_random && !trial->depends;
}

/* Decides what a difference between the two outputs means. */
static void compare(struct trial *trial, struct piece one, struct piece other, const struct buffer *together,
                    const struct buffer *apart)
{
    for (int i = 0; i < REPEATS && is_open(trial) && !agrees(trial, together, apart); i++) {
        struct buffer again[2] = {0};

        (void)run(trial, one, other, &again[0]);
        (void)run(trial, one, nothing, &again[1]);
        (void)run(trial, other, nothing, &again[1]);
        trial->varies |= !has_same_bytes(together, &again[0]) || !has_same_bytes(apart, &again[1]);
        trial->is_random =
            !has_as_many_lines(trial, together, &again[0]) || !has_as_many_lines(trial, apart, &again[1]);
        buffer_free(&again[0]);
        buffer_free(&again[1]);
    }
    trial->depends |= is_open(trial) && !agrees(trial, together, apart);
}

/* Tests two pieces. The output of one of them is `known` already. A failure of both together proves nothing. */
static void try_pair(struct trial *trial, struct piece one, struct piece other, bool knows_first,
                     const struct buffer *known)
{
    struct buffer together = {0};
    struct buffer apart = {0};

    if (is_open(trial) && run(trial, one, other, &together)) {
        if (!knows_first)
            (void)run(trial, one, nothing, &apart);
        keep_output(trial, known, &apart);
        if (knows_first)
            (void)run(trial, other, nothing, &apart);
        compare(trial, one, other, &together, &apart);
    }
    buffer_free(&together);
    buffer_free(&apart);
}

/*
 * Only the output of a half counts, because a script with grep fails for a half without a match. Returns the first line
 * that gives output, and leaves that output in `whole`.
 */
static size_t try_halves(struct trial *trial, struct piece piece, struct buffer *whole)
{
    struct buffer apart = {0};

    for (bool is_mirrored = false; is_open(trial);) {
        const size_t count = piece.end - piece.first;
        const struct piece left = {piece.first, piece.first + count / 2};
        const struct piece right = {left.end, piece.end};

        if (count == 1 || (!is_mirrored && count <= MIRROR_LINES))
            try_pair(trial, piece, (struct piece){piece.end, piece.first}, true, whole);
        is_mirrored = count <= MIRROR_LINES;
        if (count == 1 || whole->length == 0)
            break;
        buffer_clear(&apart);
        (void)run(trial, left, nothing, &apart);
        const size_t left_bytes = apart.length;
        (void)run(trial, right, nothing, &apart);
        compare(trial, left, right, whole, &apart);
        piece = left_bytes > 0 ? left : right;
        buffer_clear(whole);
        buffer_append(whole, apart.bytes, left_bytes > 0 ? left_bytes : apart.length);
    }
    buffer_free(&apart);
    return piece.first;
}

/* The sample may have only this match, and as its last line. The lines that would show a dependence are yet to come. */
static void try_match(struct trial *trial, size_t line, const struct buffer *printed, size_t most_copies)
{
    const size_t bytes = trial->starts[line + 1] - trial->starts[line] + printed->length;
    const struct piece many = {line, line + 1, MIN(most_copies, COPIES_BYTES / bytes)};
    struct buffer output = {0};

    if (line > 0)
        try_pair(trial, (struct piece){line, line + 1}, (struct piece){line - MIN(line, TRAILING_LINES), line}, true,
                 printed);
    if (many.copies > 0 && is_open(trial) && run(trial, many, nothing, &output))
        try_pair(trial, many, many, true, &output);
    buffer_free(&output);
}

/* ---- the trial ---- */

static void end_trial(struct trial *trial)
{
    buffer_free(&trial->text);
    free(trial->starts);
}

/*
 * Lines without output may give some together: `sed 1d` prints nothing for one line at a time. They are tried whenever
 * their number has doubled, because a command without output often has effects, which each run repeats.
 */
static bool is_quiet_batch_due(uint64_t seen, size_t count)
{
    if (seen == 0)
        return count < TRIAL_LINES;
    return seen < QUIET_LINES && count <= TRIAL_LINES && ((seen + count) ^ seen) > seen;
}

bool pipe_try_batch(struct pipe_stage *stage, struct worker_slot *slot)
{
    struct pipe_record *record = &stage->record;
    const struct buffer *printed = &slot->runner.job.output.bytes;
    const struct walrus_run batch = job_run_of(&slot->entries);
    const size_t count = slot->entries.count;
    const bool is_quiet = printed->length == 0;

    if (!stage->needs_trial || record->tried_lines >= TRIAL_LINES)
        return true;
    if (is_quiet && !is_quiet_batch_due(record->seen_lines, count)) {
        record->seen_lines = MIN(record->seen_lines + count, QUIET_LINES);
        return true;
    }
    struct trial trial = {.worker = &stage->consume.worker, .slot = slot, .delimiter = stage->consume.output.delimiter};
    struct buffer whole = {0};
    size_t earlier = MIN(MIN(record->seen_lines, batch.first), is_quiet ? QUIET_LINES : TRIAL_LINES);

    if (earlier > 0 && !read_sample(&trial, batch.first - earlier, batch.end))
        earlier = 0;
    trial.is_broken = earlier == 0 && !read_sample(&trial, batch.first, batch.end);
    keep_output(&trial, printed, &whole);
    const size_t printing_count = MIN(count, MAX(count_lines(&trial, &whole), count / RARE_LINES));
    const struct piece piece = {is_quiet ? 0 : earlier, earlier + count};
    bool is_halved = true;

    if (earlier > 0 && is_quiet)
        is_halved = run(&trial, piece, nothing, &whole) && whole.length > 0;
    else if (earlier > 0)
        try_pair(&trial, (struct piece){0, earlier}, piece, false, &whole);
    const size_t line = is_halved ? try_halves(&trial, piece, &whole) : 0;
    if (!is_quiet && is_open(&trial) && whole.length > 0)
        try_match(&trial, line, &whole,
                  record->tried_lines == 0 ? MIN(MAX(stage->most_entries / 2, COPIES_MIN), COPIES_MAX) : 0);
    buffer_free(&whole);
    end_trial(&trial);
    if (trial.depends) {
        stage->refusal = pipe_refuse_filter(stage, "it prints something else for lines that it gets apart");
        worker_refuse_output(slot, "the filter was refused", true);
        return false;
    }
    if (cli_stop_signal() != 0 && trial.is_broken) {
        worker_release(slot, "the worker was stopped");
        return false;
    }
    record->seen_lines = MIN(record->seen_lines + count, QUIET_LINES);
    record->tried_lines += trial.is_broken ? 0 : printing_count;
    return true;
}

bool pipe_probe_later_lines(struct pipe_stage *stage, struct worker_slot *slot, uint64_t *later_count, uint64_t *end)
{
    const uint64_t failed = slot->entries.items[0].sequence;
    struct trial trial = {.worker = &stage->consume.worker, .slot = slot};
    struct walrus_topic_info info = {.next_sequence = failed + 1};
    struct buffer output = {0};
    bool has_succeeded = false;

    (void)service_topic_info(slot->origin.topic, &info, NULL);
    *end = MAX(info.next_sequence, failed + 1);
    *later_count = *end - failed - 1;
    for (uint64_t distance = 0; !has_succeeded && distance < *later_count && cli_stop_signal() == 0;) {
        distance = MIN(distance < NEAR_PROBES ? distance + 1 : 2 * distance, *later_count);
        trial.is_broken = false;
        has_succeeded = read_sample(&trial, failed + distance, failed + distance + 1) &&
                        run(&trial, (struct piece){0, 1}, nothing, &output);
        buffer_free(&output);
    }
    end_trial(&trial);
    return has_succeeded;
}
