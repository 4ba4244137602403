/*
 * cut_ledger.h - what the real crashes of power_cut.c are judged by: memory that the process that cuts shares with the
 * one that writes, and that outlives it.
 *
 * A run is a row of lives. In each, a process opens the log, compares all of it with what the lives before it were
 * promised (cut_verify.c), notes what it found, and goes on writing (cut_load.c), noting what it begins (`issued`) and
 * what was acknowledged (`acknowledged`, and `durable` where that was the promise). What was acknowledged is copied
 * before the power is cut; what was begun is read when the process is dead.
 */
#ifndef WALRUS_TESTS_CUT_LEDGER_H
#define WALRUS_TESTS_CUT_LEDGER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define CUT_TOPICS 4
#define CUT_WRITERS 5
#define CUT_CONSUMERS 3
#define CUT_ENTRIES_MAX 40000u /* of a topic; then the log is made anew */
#define CUT_BATCHES_MAX 20000u /* of a writer in one life */
#define CUT_NAMES_MAX 4000u

/* Who wrote an entry: 20 bits of the life, 4 of the writer, 40 of its number in that topic. Never 0. */
static inline uint64_t cut_identity(uint64_t life, unsigned writer, uint64_t number)
{
    return life << 44 | (uint64_t)writer << 40 | number;
}

struct cut_progress {
    _Atomic uint64_t issued;
    _Atomic uint64_t acknowledged;
    _Atomic uint64_t durable;
};

struct cut_consumer {
    uint64_t begin;         /* where it stood when this life began */
    uint64_t margin;        /* it may fall behind `done` by so much, but not behind `begin` */
    _Atomic uint64_t done;  /* handed out, or acknowledged, before this sequence */
    _Atomic uint64_t limit; /* no call asked for more than to here */
    _Atomic uint64_t taken_end;    /* this life or an earlier one has taken the entries before it */
    _Atomic uint64_t reserved_end; /* a power cut, but no kill, may also leave it up to here */
};

enum cut_name { CUT_NAME_ABSENT = 0, CUT_NAME_PRESENT, CUT_NAME_UNSURE };

/* What one life did. */
struct cut_life {
    uint64_t life;
    bool verified; /* of a copy: cut_found's at that moment */
    bool killed;   /* of a copy: the life ended by a kill, without a power cut */
    struct cut_progress entries[CUT_TOPICS][CUT_WRITERS];
    struct cut_consumer consumers[CUT_CONSUMERS];
    _Atomic uint64_t told_durable[CUT_TOPICS]; /* what the log said was durable: entries below this sequence */
    _Atomic uint8_t names[CUT_NAMES_MAX];
    _Atomic uint64_t name_count; /* names that were ever begun */
};

/* What a life found when it opened the log, complete once `verified` is set. */
struct cut_found {
    _Atomic bool verified;
    uint64_t counts[CUT_TOPICS];
    uint64_t identities[CUT_TOPICS][CUT_ENTRIES_MAX];
    uint64_t consumers[CUT_CONSUMERS];
    uint8_t names[CUT_NAMES_MAX];
};

struct cut_ledger {
    /* of this life */
    struct cut_life now;
    _Atomic uint64_t sequences[CUT_TOPICS][CUT_ENTRIES_MAX]; /* identities, where a receipt told; 0 elsewhere */
    _Atomic uint64_t sequence_ends[CUT_TOPICS];              /* receipts told of none from here on */
    struct cut_found found;
    int news;                /* an event counter that tells of `verified` */
    _Atomic bool cutting;    /* errors are no wonder from here on */
    _Atomic bool disk_fails; /* nor is it one that calls fail */
    pid_t cutter;
    _Atomic bool finding_taken;
    char finding[600];
    /* of the lives before */
    struct cut_life promised;
    uint64_t seen_counts[CUT_TOPICS];
    uint64_t seen[CUT_TOPICS][CUT_ENTRIES_MAX]; /* identities */
    uint64_t told[CUT_TOPICS][CUT_ENTRIES_MAX]; /* as `sequences`, by the life that `promised` is of */
    uint64_t told_ends[CUT_TOPICS];             /* as `sequence_ends` */
    uint64_t entries_compared;
};

struct cut_ledger *cut_ledger_create(void);

/* The log is made anew: nothing is promised. */
void cut_ledger_forget(struct cut_ledger *ledger);

/* Notes the first finding. What the process under test meets once it is being cut off is none. */
void cut_finding(struct cut_ledger *ledger, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Raises a figure that others raise too. */
static inline void cut_raise(_Atomic uint64_t *figure, uint64_t value)
{
    uint64_t before = atomic_load(figure);
    while (before < value && !atomic_compare_exchange_weak(figure, &before, value))
        ;
}

/* ---- the turn of a life ---- */

/* Before a life: it begins where the ones before it were left. */
void cut_life_begin(struct cut_ledger *ledger, uint64_t life);

/*
 * From here on the process is being cut off: a verification that is not complete does not count, and whoever completes
 * one now must not begin to write (cut_life_goes_on()). Copies what is acknowledged; with `killed` all of it is
 * promised, else what was acknowledged as durable.
 */
void cut_life_promise(struct cut_ledger *ledger, struct cut_life *promise, bool killed);

/* For the process under test, when it has verified everything: false, it is being cut off. */
bool cut_life_goes_on(struct cut_ledger *ledger);

/* When the process is dead: takes over what it found and what `promise` says, if it came that far. */
void cut_life_end(struct cut_ledger *ledger, struct cut_life *promise);

#endif
