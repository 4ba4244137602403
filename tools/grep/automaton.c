#include "tools/grep/automaton.h"

#include <stdlib.h>
#include <string.h>

#define TABLE_WORDS (1U << 22)
#define BUCKETS (1U << 16)
#define WIDE_MOVES (1U << 15)
#define HASH_FACTOR 0x9e3779b1U

/* A state is the index of its row in the table. The row has the next state for each column, and then these words. */
enum { ROW_CHAIN, ROW_SIDE, ROW_COUNT, ROW_STEPS };
enum { STATE_UNKNOWN, STATE_MATCHED, STATE_FIRST };

/* The ways that have taken the last character. */
struct ways {
    uint32_t *steps;
    uint32_t *starts; /* in the line; they ascend */
    uint32_t count;
};

struct automaton {
    const struct program *program;
    uint16_t columns[256]; /* bytes that behave alike share one; column 0 is for UTF-8 beyond ASCII, and stays empty */
    uint32_t width;
    bool may_begin[256]; /* false: no match begins with this byte */

    uint32_t *table;
    uint32_t used;
    uint32_t resets;
    struct {
        uint32_t idle[SIDE_COUNT]; /* the states without steps */
        uint32_t buckets[BUCKETS];
        struct wide_move {
            uint32_t from;
            uint32_t character;
            uint32_t to;
        } wide_moves[WIDE_MOVES];
    } index;

    /* The present character. */
    uint32_t character;
    uint32_t folded;
    uint32_t test_bit;
    uint64_t round;
    uint64_t *rounds; /* in which each step was last tried */
    uint32_t *stack;
    struct ways next;
    struct ways spare;
};

/* ---- one character ---- */

/* Returns the side that the character is. */
static enum side begin_round(struct automaton *automaton, enum side before, uint32_t character)
{
    const enum side after = program_side(automaton->program, character);

    automaton->character = character;
    automaton->folded = program_fold(automaton->program, character);
    automaton->test_bit = 1U << (before * SIDE_COUNT + after);
    automaton->round++;
    automaton->next.count = 0;
    return after;
}

/* Adds the ways from this step that take the character. Returns true if a match ends before the character. */
static bool follow(struct automaton *automaton, uint32_t first, uint32_t start)
{
    const struct step *steps = program_steps(automaton->program);
    uint32_t *top = automaton->stack;
    bool has_matched = false;

    for (*top++ = first; top > automaton->stack;) {
        const uint32_t index = *--top;
        const struct step *step = &steps[index];

        if (automaton->rounds[index] == automaton->round)
            continue;
        automaton->rounds[index] = automaton->round;
        has_matched |= step->kind == STEP_MATCH;
        if (step->other != 0)
            *top++ = index + (uint32_t)step->other;
        if (step->kind == STEP_PASS || (step->kind == STEP_TEST && (step->value & automaton->test_bit) != 0)) {
            *top++ = index + 1;
        } else if (step->kind == STEP_ANY || (step->kind == STEP_CHARACTER && step->value == automaton->folded) ||
                   (step->kind == STEP_SET && program_set_has(automaton->program, step->value, automaton->character))) {
            automaton->next.steps[automaton->next.count] = index + 1;
            automaton->next.starts[automaton->next.count++] = start;
        }
    }
    return has_matched;
}

/* ---- selecting lines ---- */

static int compare_steps(const void *first, const void *second)
{
    return (int)*(const uint32_t *)first - (int)*(const uint32_t *)second;
}

/* The state with the first `count` of the next ways. */
static uint32_t find_state(struct automaton *automaton, enum side side, uint32_t count)
{
    uint32_t *steps = automaton->next.steps;
    uint32_t hash = side;

    qsort(steps, count, sizeof(*steps), compare_steps);
    for (uint32_t i = 0; i < count; i++)
        hash = (hash * 4 + steps[i]) * HASH_FACTOR;
    uint32_t *bucket = &automaton->index.buckets[(hash ^ hash >> 16) % BUCKETS];
    for (uint32_t state = *bucket; state != STATE_UNKNOWN;) {
        const uint32_t *row = automaton->table + state + automaton->width;

        if (row[ROW_SIDE] == side && row[ROW_COUNT] == count &&
            memcmp(row + ROW_STEPS, steps, count * sizeof(*steps)) == 0)
            return state;
        state = row[ROW_CHAIN];
    }
    if (automaton->used > TABLE_WORDS) {
        memset(&automaton->index, 0, sizeof(automaton->index));
        automaton->used = STATE_FIRST;
        automaton->resets++;
    }
    uint32_t *row = automaton->table + automaton->used + automaton->width;
    memset(row - automaton->width, 0, automaton->width * sizeof(*row));
    row[ROW_CHAIN] = *bucket;
    row[ROW_SIDE] = side;
    row[ROW_COUNT] = count;
    memcpy(row + ROW_STEPS, steps, count * sizeof(*steps));
    *bucket = automaton->used;
    automaton->used += automaton->width + ROW_STEPS + count;
    return *bucket;
}

static uint32_t compute_move(struct automaton *automaton, uint32_t state, uint32_t character)
{
    const uint32_t *row = automaton->table + state + automaton->width;
    const enum side side = begin_round(automaton, row[ROW_SIDE], character);
    bool has_matched = follow(automaton, 0, 0);

    for (uint32_t i = 0; i < row[ROW_COUNT] && !has_matched; i++)
        has_matched = follow(automaton, row[ROW_STEPS + i], 0);
    return has_matched ? STATE_MATCHED : find_state(automaton, side, side == SIDE_EDGE ? 0 : automaton->next.count);
}

/* Takes a character for which the table has no state. */
static uint32_t move(struct automaton *automaton, uint32_t state, const char **at)
{
    const unsigned column = automaton->columns[(uint8_t) * *at];
    const uint32_t character = program_decode(automaton->program, at);
    const uint32_t resets = automaton->resets;
    struct wide_move *wide = &automaton->index.wide_moves[((state * HASH_FACTOR >> 16) + character) % WIDE_MOVES];

    if (column == 0 && wide->from == state && wide->character == character)
        return wide->to;
    const uint32_t next = compute_move(automaton, state, character);
    if (automaton->resets == resets && column == 0)
        *wide = (struct wide_move){state, character, next};
    else if (automaton->resets == resets)
        automaton->table[state + column] = next;
    return next;
}

const char *automaton_find(struct automaton *automaton, uint32_t before, const char *from, const char *end)
{
    const enum side side = program_side(automaton->program, before);
    const uint32_t *table = automaton->table;

    if (automaton->index.idle[side] == STATE_UNKNOWN)
        automaton->index.idle[side] = find_state(automaton, side, 0);
    for (size_t state = automaton->index.idle[side]; from < end;) {
        const uint32_t next = (table + automaton->columns[(uint8_t)*from])[state];

        if (__builtin_expect(next >= STATE_FIRST, 1)) {
            state = next;
            from++;
            continue;
        }
        const char *after = from;
        state = next == STATE_UNKNOWN ? move(automaton, (uint32_t)state, &after) : next;
        if (state == STATE_MATCHED)
            return from;
        from = after;
    }
    return end;
}

/* ---- the matches in a line ---- */

/* A match replaces those that begin within it. */
static void add_match(struct buffer *matches, struct match match)
{
    while (matches->length > 0 && ((struct match *)(matches->bytes + matches->length))[-1].start >= match.start)
        matches->length -= sizeof(match);
    buffer_append(matches, &match, sizeof(match));
}

/*
 * One pass finds all matches. Of two ways at the same step, the one that began first goes on, because any match of the
 * other would lie within its match. For the same reason, a match ends the ways that began after its start.
 */
void automaton_list(struct automaton *automaton, const char *line, struct buffer *matches)
{
    enum side side = SIDE_EDGE;
    const char *at = line;

    automaton->next.count = 0;
    do {
        const struct ways ways = automaton->next;
        const char *skipped = at;
        uint32_t matched = UINT32_MAX;

        while (ways.count == 0 && !automaton->may_begin[(uint8_t)*at])
            at++;
        if (at > skipped)
            side = program_side(automaton->program, (uint8_t)at[-1]);
        const uint32_t place = (uint32_t)(at - line);
        automaton->next = automaton->spare;
        automaton->spare = ways;
        side = begin_round(automaton, side, program_decode(automaton->program, &at));
        for (uint32_t i = 0; i < ways.count && ways.starts[i] <= matched; i++) {
            if (follow(automaton, ways.steps[i], ways.starts[i]))
                matched = ways.starts[i];
        }
        if (matched != UINT32_MAX)
            add_match(matches, (struct match){matched, place});
        (void)follow(automaton, 0, place);
    } while (side != SIDE_EDGE);
}

/* ---- creating ---- */

static bool behave_alike(const struct program *program, const bool is_named[256], uint32_t first, uint32_t second)
{
    const uint32_t folded[] = {program_fold(program, first), program_fold(program, second)};
    bool are_alike = program_side(program, first) == program_side(program, second) &&
                     (folded[0] == folded[1] ||
                      (folded[0] < 256 && folded[1] < 256 && !is_named[folded[0]] && !is_named[folded[1]]));

    for (uint32_t set = 0; are_alike && set < program->sets.length / sizeof(struct set *); set++)
        are_alike = program_set_has(program, set, first) == program_set_has(program, set, second);
    return are_alike;
}

static void describe_bytes(struct automaton *automaton)
{
    const struct program *program = automaton->program;
    const struct step *steps = program_steps(program);
    bool is_named[256] = {0};
    uint32_t examples[257] = {0};

    for (size_t i = 0; i < program_length(program); i++) {
        if (steps[i].kind == STEP_CHARACTER && steps[i].value < 256)
            is_named[steps[i].value] = true;
    }
    memset(automaton->may_begin, true, sizeof(automaton->may_begin));
    automaton->width = 1;
    for (uint32_t byte = 0; byte < (program->is_utf8 ? 128 : 256); byte++) {
        uint16_t column = 1;

        while (column < automaton->width && !behave_alike(program, is_named, examples[column], byte))
            column++;
        automaton->width += column == automaton->width;
        automaton->columns[byte] = column;
        examples[column] = byte;
        (void)begin_round(automaton, SIDE_EDGE, byte);
        automaton->test_bit = ~0U;
        (void)follow(automaton, 0, 0);
        automaton->may_begin[byte] = automaton->next.count > 0 || byte == '\n';
    }
}

struct automaton *automaton_create(const struct program *program)
{
    const size_t length = program_length(program) + 1;
    const size_t table_words = TABLE_WORDS + 257 + ROW_STEPS + length; /* the last row begins within TABLE_WORDS */
    struct automaton *automaton = calloc(1, sizeof(*automaton));

    if (automaton == NULL)
        return NULL;
    automaton->program = program;
    automaton->used = STATE_FIRST;
    automaton->rounds = calloc(length, sizeof(uint64_t));
    automaton->table = malloc((table_words + 5 * length) * sizeof(uint32_t));
    if (automaton->rounds == NULL || automaton->table == NULL) {
        automaton_destroy(automaton);
        return NULL;
    }
    automaton->stack = automaton->table + table_words;
    automaton->next = (struct ways){automaton->stack + length, automaton->stack + 2 * length};
    automaton->spare = (struct ways){automaton->stack + 3 * length, automaton->stack + 4 * length};
    describe_bytes(automaton);
    return automaton;
}

void automaton_destroy(struct automaton *automaton)
{
    if (automaton != NULL) {
        free(automaton->rounds);
        free(automaton->table);
    }
    free(automaton);
}
