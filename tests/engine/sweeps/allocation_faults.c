/* allocation_faults.c - see allocation_faults.h. */
#include "allocation_faults.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PLACES_MAX 512u

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *memory, size_t size);
char *__real_strdup(const char *text);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *memory, size_t size);
char *__wrap_strdup(const char *text);
void *real_malloc(size_t size);
void *real_calloc(size_t count, size_t size);
void *real_realloc(void *memory, size_t size);
char *real_strdup(const char *text);

static _Atomic uint64_t count, failing_from, failing_to, hits;
static struct {
    _Atomic(void *) caller;
    _Atomic bool failed;
} places[PLACES_MAX];

void allocation_faults_arm(uint64_t nth, bool for_good)
{
    atomic_store(&failing_to, 0);
    atomic_store(&count, 0);
    atomic_store(&hits, 0);
    atomic_store(&failing_from, nth);
    atomic_store(&failing_to, nth == 0 ? 0 : for_good ? UINT64_MAX : nth);
}

uint64_t allocation_faults_disarm(void)
{
    atomic_store(&failing_to, 0);
    return atomic_load(&count);
}

bool allocation_faults_hit(void)
{
    return atomic_load(&hits) > 0;
}

size_t allocation_faults_places(size_t *failed)
{
    size_t known = 0;
    *failed = 0;
    for (size_t i = 0; i < PLACES_MAX; i++) {
        known += atomic_load(&places[i].caller) != NULL;
        *failed += atomic_load(&places[i].failed);
    }
    return known;
}

void allocation_faults_print_spared(void)
{
    extern const char __executable_start;
    for (size_t i = 0; i < PLACES_MAX; i++) {
        const char *caller = atomic_load(&places[i].caller);
        if (caller && !atomic_load(&places[i].failed))
            printf("never failed: before 0x%tx\n", caller - &__executable_start);
    }
}

static void note_place(void *caller, bool failed)
{
    for (size_t i = (size_t)((uintptr_t)caller / 4 % PLACES_MAX), tries = 0; tries < PLACES_MAX;
         i = (i + 1) % PLACES_MAX, tries++) {
        void *nobody = NULL;
        if (atomic_load(&places[i].caller) == caller ||
            atomic_compare_exchange_strong(&places[i].caller, &nobody, caller) || nobody == caller) {
            if (failed)
                atomic_store(&places[i].failed, true);
            return;
        }
    }
}

static bool fails(void *caller)
{
    uint64_t number = atomic_fetch_add(&count, 1) + 1;
    bool failed = number >= atomic_load(&failing_from) && number <= atomic_load(&failing_to);
    note_place(caller, failed);
    if (failed) {
        atomic_fetch_add(&hits, 1);
        errno = ENOMEM;
    }
    return failed;
}

void *__wrap_malloc(size_t size)
{
    return fails(__builtin_return_address(0)) ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t members, size_t size)
{
    return fails(__builtin_return_address(0)) ? NULL : __real_calloc(members, size);
}

void *__wrap_realloc(void *memory, size_t size)
{
    return fails(__builtin_return_address(0)) ? NULL : __real_realloc(memory, size);
}

char *__wrap_strdup(const char *text)
{
    return fails(__builtin_return_address(0)) ? NULL : __real_strdup(text);
}

/* ---- for what is not the engine ---- */

void *real_malloc(size_t size)
{
    return __real_malloc(size);
}

void *real_calloc(size_t members, size_t size)
{
    return __real_calloc(members, size);
}

void *real_realloc(void *memory, size_t size)
{
    return __real_realloc(memory, size);
}

char *real_strdup(const char *text)
{
    return __real_strdup(text);
}
