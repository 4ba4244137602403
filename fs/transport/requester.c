#include "fs/transport/requester.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/process/workers.h"

#define INTERRUPTS_KEPT 1024U
#define BIT(signal) ((uint64_t)1 << ((signal)-1))
#define ENDING_SIGNALS                                                                                                 \
    (BIT(SIGHUP) | BIT(SIGINT) | BIT(SIGQUIT) | BIT(SIGABRT) | BIT(SIGKILL) | BIT(SIGALRM) | BIT(SIGTERM))

static uint64_t scope_timeout_ms;
static _Atomic uint64_t interrupts[INTERRUPTS_KEPT];
static atomic_uint interrupt_count;

void requester_note_interrupt(uint64_t unique)
{
    interrupts[interrupt_count++ % INTERRUPTS_KEPT] = unique;
}

static bool was_interrupted(uint64_t unique)
{
    for (unsigned i = 0; i < INTERRUPTS_KEPT; i++) {
        if (interrupts[i] == unique) {
            return true;
        }
    }
    return false;
}

/* False if /proc does not show the thread. */
static bool read_pending_signals(pid_t thread_id, uint64_t *signals)
{
    char line[256];
    uint64_t pending = 0;
    uint64_t blocked = 0;
    (void)snprintf(line, sizeof line, "/proc/%d/status", (int)thread_id);
    FILE *status = fopen(line, "re");
    if (status == NULL) {
        return false;
    }
    while (fgets(line, sizeof line, status) != NULL) {
        if (strncmp(line, "SigPnd:", 7) == 0 || strncmp(line, "ShdPnd:", 7) == 0) {
            pending |= strtoull(line + 7, NULL, 16);
        } else if (strncmp(line, "SigBlk:", 7) == 0) {
            blocked = strtoull(line + 7, NULL, 16);
        }
    }
    (void)fclose(status);
    *signals = pending & ~blocked;
    return true;
}

static bool wants_to_end(const struct requester *requester)
{
    uint64_t signals = 0;
    if (requester->thread_id != 0 && read_pending_signals(requester->thread_id, &signals)) {
        return (signals & ENDING_SIGNALS) != 0;
    }
    return requester->unique != 0 && was_interrupted(requester->unique);
}

int requester_interruption(const struct requester *requester)
{
    if (!wants_to_end(requester)) {
        return 0;
    }
    return requester->cannot_repeat ? ETIMEDOUT : EINTR;
}

static int gives_up(struct wait_scope *waits, uint64_t silent_ms)
{
    (void)silent_ms;
    (void)workers_relieve();
    return requester_interruption(&((struct requester_scope *)waits)->requester);
}

void requester_set_timeout(uint64_t timeout_ms)
{
    scope_timeout_ms = timeout_ms;
}

void requester_enter(struct requester_scope *scope, struct requester requester)
{
    *scope = (struct requester_scope){
        .waits = {.began_ms = requester.arrived_ms, .timeout_ms = scope_timeout_ms, .gives_up = gives_up},
        .requester = requester};
    (void)wait_scope_enter(requester.arrived_ms != 0 ? &scope->waits : NULL);
}

void requester_leave(void)
{
    (void)wait_scope_enter(NULL);
}
