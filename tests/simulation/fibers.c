/* fibers.c - the queue of events, and the fibers that stand in for threads. One fiber runs until it waits. */
#undef _FORTIFY_SOURCE /* its longjmp() refuses to change stacks */

#include <errno.h>
#include <link.h>
#include <setjmp.h>
#include <stdio.h>
#include <sys/mman.h>
#include <ucontext.h>

#include <utlist.h>

#include "tests/simulation/kernel.h"

#define STACK_BYTES ((size_t)512 << 10)
#define GUARD_BYTES ((size_t)64 << 10)
#define EVENTS_MAX 16384
#define BUCKET_BITS 10
#define WAKE_NS_MAX 30000 /* fibers that wake together run in a random order */

struct fiber {
    struct event event;                    /* first, so that resume() finds the rest */
    struct fiber *prev, *next;             /* in the bucket of `key` */
    struct fiber *prev_alive, *next_alive; /* in `alive` */
    struct sim_node *node;
    uint64_t number;
    char name[16];
    void *(*run)(void *argument);
    void *argument;
    const void *key; /* NULL: it waits for none */
    bool has_begun, has_ended;
    bool runs_product;
    char *stack;
    jmp_buf place;
    char locals[]; /* its thread-local variables, while another fiber runs */
};

static struct event *heap[EVENTS_MAX];
static size_t heap_count;
static struct fiber *buckets[1 << BUCKET_BITS];
static struct fiber *alive;
static struct fiber *running;
static uint64_t resumed_ns;
static bool is_observing;
static struct sim_node *last_node;
static jmp_buf scheduler;
static char *spare_stacks[EVENTS_MAX];
static size_t spare_stack_count;

/* The program's thread-local variables, which the fibers take turns to use. */
static struct {
    void *block;
    size_t size;
    const void *first_values;
    size_t first_values_size;
} locals;

/* ---- events ---- */

static bool is_before(const struct event *a, const struct event *b)
{
    return a->at_ns != b->at_ns ? a->at_ns < b->at_ns : a->order < b->order;
}

static void put(struct event *event, size_t slot)
{
    heap[slot] = event;
    event->slot = slot;
}

static void sift(struct event *event, size_t slot)
{
    for (; slot > 1 && is_before(event, heap[slot / 2]); slot /= 2)
        put(heap[slot / 2], slot);
    for (size_t child = 2 * slot; child <= heap_count; child = 2 * slot) {
        if (child < heap_count && is_before(heap[child + 1], heap[child]))
            child++;
        if (!is_before(heap[child], event))
            break;
        put(heap[child], slot);
        slot = child;
    }
    put(event, slot);
}

void event_schedule(struct event *event, uint64_t at_ns)
{
    static uint64_t order;
    SIM_CHECK(heap_count + 1 < EVENTS_MAX, "too many events are due");
    event->at_ns = at_ns;
    event->order = ++order;
    sift(event, event->slot != 0 ? event->slot : ++heap_count);
}

void event_cancel(struct event *event)
{
    if (event->slot == 0)
        return;
    struct event *last = heap[heap_count--];
    if (last != event)
        sift(last, event->slot);
    event->slot = 0;
}

/* ---- waiting ---- */

static struct fiber **bucket_of(const void *key)
{
    return &buckets[((uintptr_t)key * UINT64_C(0x9e3779b97f4a7c15)) >> (64 - BUCKET_BITS)];
}

static void stop_waiting(struct fiber *fiber)
{
    if (fiber->key != NULL)
        DL_DELETE(*bucket_of(fiber->key), fiber);
    fiber->key = NULL;
}

static void wake(const void *key, bool all)
{
    struct fiber *next = NULL;
    for (struct fiber *fiber = *bucket_of(key); fiber != NULL; fiber = next) {
        next = fiber->next;
        if (fiber->key != key)
            continue;
        stop_waiting(fiber);
        event_schedule(&fiber->event, sim.now_ns + sim_below(WAKE_NS_MAX));
        if (!all)
            return;
    }
}

void sim_wake(const void *key)
{
    wake(key, true);
}

void fiber_wake_one(const void *key)
{
    wake(key, false);
}

bool fiber_wait(const void *key, uint64_t deadline_ns)
{
    struct fiber *self = fiber_self();
    int number = errno;
    SIM_CHECK(self != NULL, "a check has tried to wait");
    self->key = key;
    if (key != NULL)
        DL_APPEND(*bucket_of(key), self);
    if (deadline_ns != SIM_NEVER)
        event_schedule(&self->event, (deadline_ns > sim.now_ns ? deadline_ns : sim.now_ns) + sim_below(WAKE_NS_MAX));
    if (_setjmp(self->place) == 0)
        _longjmp(scheduler, 1);
    bool was_woken = self->key == NULL;
    stop_waiting(self);
    errno = number;
    return was_woken;
}

bool sim_wait(const void *key, uint64_t deadline_ms)
{
    return fiber_wait(key, deadline_ms == SIM_NEVER ? SIM_NEVER : deadline_ms * MS_NS);
}

void fiber_sleep_ns(uint64_t ns)
{
    (void)fiber_wait(NULL, sim.now_ns + ns);
}

void sim_sleep_ms(uint64_t ms)
{
    fiber_sleep_ns(ms * MS_NS);
}

/* ---- the life of a fiber ---- */

/* The struct stays, because a thread's id and the owner of a lock point to it. */
static void end(struct fiber *fiber)
{
    stop_waiting(fiber);
    event_cancel(&fiber->event);
    DL_DELETE2(alive, fiber, prev_alive, next_alive);
    if (fiber->stack != NULL)
        spare_stacks[spare_stack_count++] = fiber->stack;
    fiber->has_ended = true;
    sim_wake(&fiber->has_ended);
}

static void begin(void)
{
    (void)running->run(running->argument);
    end(running);
    _longjmp(scheduler, 1);
}

static char *take_stack(void)
{
    if (spare_stack_count > 0)
        return spare_stacks[--spare_stack_count];
    char *stack = mmap(NULL, GUARD_BYTES + STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    SIM_CHECK(stack != MAP_FAILED && mprotect(stack, GUARD_BYTES, PROT_NONE) == 0, "cannot make a stack");
    return stack + GUARD_BYTES;
}

__attribute__((noinline)) static void enter(struct fiber *fiber)
{
    static ucontext_t context;
    if (fiber->has_begun)
        _longjmp(fiber->place, 1);
    fiber->has_begun = true;
    fiber->stack = take_stack();
    if (context.uc_stack.ss_sp == NULL)
        (void)getcontext(&context);
    context.uc_stack = (stack_t){.ss_sp = running->stack, .ss_size = STACK_BYTES};
    makecontext(&context, begin, 0);
    (void)setcontext(&context);
}

static void resume(struct event *event)
{
    struct fiber *fiber = (struct fiber *)event;
    if (fiber->node != NULL && sim_now_ms() < fiber->node->paused_until_ms) {
        event_schedule(event, fiber->node->paused_until_ms * MS_NS + sim_below(WAKE_NS_MAX));
        return;
    }
    sim_trace(fiber->number);
    running = fiber;
    resumed_ns = sim.now_ns;
    last_node = fiber->node;
    memcpy(locals.block, fiber->locals, locals.size);
    if (_setjmp(scheduler) == 0)
        enter(running);
    memcpy(running->locals, locals.block, locals.size);
    running = NULL;
}

struct fiber *fiber_start(struct sim_node *node, const char *name, void *(*run)(void *argument), void *argument)
{
    static uint64_t count;
    struct fiber *fiber = sim_allocate(sizeof *fiber + locals.size);
    fiber->event.fire = resume;
    fiber->node = node;
    fiber->number = ++count;
    fiber->run = run;
    fiber->runs_product = node != NULL || strcmp(name, "thread") == 0 || strcmp(name, "client") == 0;
    fiber->argument = argument;
    fiber_set_name(fiber, name);
    memcpy(fiber->locals, locals.first_values, locals.first_values_size);
    DL_APPEND2(alive, fiber, prev_alive, next_alive);
    event_schedule(&fiber->event, sim.now_ns + sim_below(WAKE_NS_MAX));
    return fiber;
}

struct errand {
    void (*run)(void *argument);
    void *argument;
};

static void *run_errand(void *argument)
{
    const struct errand errand = *(struct errand *)argument;
    free(argument);
    errand.run(errand.argument);
    return NULL;
}

static struct fiber *start_errand(struct sim_node *node, const char *name, void (*run)(void *argument), void *argument)
{
    struct errand *errand = sim_allocate(sizeof *errand);
    *errand = (struct errand){run, argument};
    return fiber_start(node, name, run_errand, errand);
}

void sim_spawn(struct sim_node *node, const char *name, void (*run)(void *argument), void *argument)
{
    (void)start_errand(node, name, run, argument);
}

void fiber_join(struct fiber *fiber)
{
    while (!fiber->has_ended)
        (void)fiber_wait(&fiber->has_ended, SIM_NEVER);
}

void fibers_kill(const struct sim_node *node)
{
    struct fiber *next = NULL;
    for (struct fiber *fiber = alive; fiber != NULL; fiber = next) {
        next = fiber->next_alive;
        if (fiber->node == node && fiber != running)
            end(fiber);
    }
}

void fiber_set_name(struct fiber *fiber, const char *name)
{
    (void)snprintf(fiber->name, sizeof fiber->name, "%s", name);
}

const char *fiber_name(const struct fiber *fiber)
{
    return fiber->name;
}

bool fiber_has_ended(const struct fiber *fiber)
{
    return fiber->has_ended;
}

bool fiber_runs_product(const struct fiber *fiber)
{
    return fiber->runs_product;
}

size_t fiber_stack_bytes(void)
{
    return (size_t)(running->stack + STACK_BYTES - (char *)__builtin_frame_address(0));
}

struct fiber *fiber_self(void)
{
    return is_observing ? NULL : running;
}

uint64_t fiber_resumed_ns(void)
{
    return resumed_ns;
}

struct sim_node *sim_own_node(void)
{
    return running != NULL ? running->node : NULL;
}

const char *fiber_observe(const char *(*look)(void))
{
    bool was_observing = is_observing;
    is_observing = true;
    const char *result = look();
    is_observing = was_observing;
    return result;
}

/* ---- the scheduler ---- */

/* The first object is the program itself. */
static int find_locals(struct dl_phdr_info *object, size_t size, void *context)
{
    (void)size, (void)context;
    for (unsigned i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *header = &object->dlpi_phdr[i];
        if (header->p_type != PT_TLS)
            continue;
        locals.block = object->dlpi_tls_data;
        locals.size = header->p_memsz;
        /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
        locals.first_values = (const void *)(object->dlpi_addr + header->p_vaddr);
        locals.first_values_size = header->p_filesz;
    }
    return 1;
}

void fibers_run(void (*run)(void *argument), void (*check)(struct sim_node *node))
{
    (void)dl_iterate_phdr(find_locals, NULL);
    SIM_CHECK(locals.block != NULL, "cannot find the thread-local variables");
    const struct fiber *first = start_errand(NULL, "script", run, NULL);
    while (!first->has_ended) {
        SIM_CHECK(heap_count > 0, "all fibers wait for ever");
        struct event *event = heap[1];
        event_cancel(event);
        sim.now_ns = event->at_ns > sim.now_ns ? event->at_ns : sim.now_ns;
        sim_trace(sim.now_ns);
        last_node = NULL;
        event->fire(event);
        check(last_node);
    }
}
