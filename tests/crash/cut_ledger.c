/* cut_ledger.c - see cut_ledger.h. */
#include "cut_ledger.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

struct cut_ledger *cut_ledger_create(void)
{
    struct cut_ledger *ledger = mmap(NULL, sizeof(struct cut_ledger), PROT_READ | PROT_WRITE,
                                     MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (ledger == MAP_FAILED)
        return NULL;
    ledger->cutter = getpid();
    ledger->news = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return ledger;
}

void cut_ledger_forget(struct cut_ledger *ledger)
{
    memset(&ledger->promised, 0, sizeof(ledger->promised));
    memset(ledger->seen_counts, 0, sizeof(ledger->seen_counts));
    memset(ledger->told_ends, 0, sizeof(ledger->told_ends));
}

void cut_finding(struct cut_ledger *ledger, const char *format, ...)
{
    bool too_late = atomic_load(&ledger->cutting) && getpid() != ledger->cutter;
    if (too_late || atomic_exchange(&ledger->finding_taken, true))
        return;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(ledger->finding, sizeof(ledger->finding), format, arguments);
    va_end(arguments);
}

void cut_life_begin(struct cut_ledger *ledger, uint64_t life)
{
    memset(&ledger->now, 0, sizeof(ledger->now));
    ledger->now.life = life;
    for (unsigned topic = 0; topic < CUT_TOPICS; topic++) /* what was used of it: it is large */
        memset(ledger->sequences[topic], 0, atomic_exchange(&ledger->sequence_ends[topic], 0) * sizeof(uint64_t));
    eventfd_t old;
    atomic_store(&ledger->found.verified, false);
    (void)eventfd_read(ledger->news, &old);
    atomic_store(&ledger->cutting, false);
    atomic_store(&ledger->disk_fails, false);
}

void cut_life_promise(struct cut_ledger *ledger, struct cut_life *promise, bool killed)
{
    const struct cut_life *now = &ledger->now;
    atomic_store(&ledger->cutting, true);
    promise->verified = atomic_load(&ledger->found.verified);
    promise->killed = killed;
    /* First what was acknowledged: what is begun later is in none of it. */
    for (unsigned topic = 0; topic < CUT_TOPICS; topic++) {
        promise->told_durable[topic] = atomic_load(&now->told_durable[topic]);
        for (unsigned writer = 0; writer < CUT_WRITERS; writer++) {
            const struct cut_progress *entries = &now->entries[topic][writer];
            uint64_t promised = atomic_load(killed ? &entries->acknowledged : &entries->durable);
            cut_raise(&promise->entries[topic][writer].durable, promised);
        }
    }
    for (unsigned i = 0; i < CUT_CONSUMERS; i++) {
        promise->consumers[i].begin = now->consumers[i].begin;
        promise->consumers[i].margin = now->consumers[i].margin;
        promise->consumers[i].done = atomic_load(&now->consumers[i].done);
        promise->consumers[i].taken_end = atomic_load(&now->consumers[i].taken_end);
    }
    for (unsigned i = 0; i < CUT_NAMES_MAX; i++)
        promise->names[i] = atomic_load(&now->names[i]);
}

bool cut_life_goes_on(struct cut_ledger *ledger)
{
    /* One of the two, this one or who cuts, sees what the other has set. */
    atomic_store(&ledger->found.verified, true);
    (void)eventfd_write(ledger->news, 1);
    return !atomic_load(&ledger->cutting);
}

void cut_life_end(struct cut_ledger *ledger, struct cut_life *promise)
{
    const struct cut_life *now = &ledger->now;
    if (!promise->verified)
        return;
    promise->life = now->life;
    for (unsigned topic = 0; topic < CUT_TOPICS; topic++) {
        for (unsigned writer = 0; writer < CUT_WRITERS; writer++)
            promise->entries[topic][writer].issued = atomic_load(&now->entries[topic][writer].issued);
        ledger->seen_counts[topic] = ledger->found.counts[topic];
        memcpy(ledger->seen[topic], ledger->found.identities[topic],
               ledger->found.counts[topic] * sizeof(ledger->seen[topic][0]));
        ledger->told_ends[topic] = atomic_load(&ledger->sequence_ends[topic]);
        memcpy(ledger->told[topic], ledger->sequences[topic], ledger->told_ends[topic] * sizeof(uint64_t));
    }
    for (unsigned i = 0; i < CUT_CONSUMERS; i++) {
        promise->consumers[i].limit = atomic_load(&now->consumers[i].limit);
        promise->consumers[i].reserved_end = promise->killed ? 0 : atomic_load(&now->consumers[i].reserved_end);
    }
    for (unsigned i = 0; i < CUT_NAMES_MAX; i++) {
        if (atomic_load(&now->names[i]) != promise->names[i])
            promise->names[i] = CUT_NAME_UNSURE;
    }
    promise->name_count = atomic_load(&now->name_count);
    memcpy(&ledger->promised, promise, sizeof(*promise));
}
