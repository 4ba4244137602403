/* kernel.h - what the parts of the simulated kernel share. Scenarios need only simulation.h. */
#ifndef WALRUS_SIMULATION_KERNEL_H
#define WALRUS_SIMULATION_KERNEL_H

#include <poll.h>

#include "tests/simulation/simulation.h"

/* Defines the function that the linker calls in place of `name`. The build looks for it at the start of a line. */
#define REPLACE(result, name, ...)                                                                                     \
    result __real_##name(__VA_ARGS__);                                                                                 \
    result __wrap_##name(__VA_ARGS__);                                                                                 \
    result __wrap_##name(__VA_ARGS__)
#define REAL(name) __real_##name

#define CONTAINER_OF(pointer, type, field) ((type *)((char *)(pointer)-offsetof(type, field)))

/* Zeroed memory, or the end of the run. */
void *sim_allocate(size_t size);

/* Adds a number to the hash of the run. */
void sim_trace(uint64_t number);

/* ---- fibers.c ---- */

struct event {
    void (*fire)(struct event *event);
    uint64_t at_ns;
    uint64_t order;
    size_t slot; /* in the heap, from 1; 0: the event is not due */
};

void event_schedule(struct event *event, uint64_t at_ns);
void event_cancel(struct event *event);

struct fiber;

struct fiber *fiber_start(struct sim_node *node, const char *name, void *(*run)(void *argument), void *argument);
void fiber_join(struct fiber *fiber);
void fiber_set_name(struct fiber *fiber, const char *name);
const char *fiber_name(const struct fiber *fiber);
bool fiber_has_ended(const struct fiber *fiber);

/* True for the fibers of a node, for clients, and for the threads that the product starts on the clients' machine. */
bool fiber_runs_product(const struct fiber *fiber);

/* How much of its stack the running fiber uses. */
size_t fiber_stack_bytes(void);

/* NULL between two events, and during an observation. Nothing may block then. */
struct fiber *fiber_self(void);

/* When the running fiber last came back from a wait. */
uint64_t fiber_resumed_ns(void);

/* Calls `look` as if it ran between two events. */
const char *fiber_observe(const char *(*look)(void));

/* False at the deadline. */
bool fiber_wait(const void *key, uint64_t deadline_ns);
void fiber_sleep_ns(uint64_t ns);
void fiber_wake_one(const void *key);

/* Ends the node's fibers where they stand, apart from the calling one. */
void fibers_kill(const struct sim_node *node);

/* Runs events until `run` returns. `check` follows each one, and gets the node whose fiber has run, or NULL. */
void fibers_run(void (*run)(void *argument), void (*check)(struct sim_node *node));

/* ---- network.c ---- */

int network_listen(const char *address);

/* As poll(), with a deadline. */
int network_poll(struct pollfd *fds, size_t count, uint64_t deadline_ns);

/* Closes the descriptors of a process that has ended. */
void network_close_all(const struct sim_node *node);

/* ---- files.c ---- */

/* How long one sync of this node takes. */
uint64_t files_sync_ns(const struct sim_node *node);

/* Releases the file locks of a process that has ended. */
void files_unlock_all(const struct sim_node *node);

void files_copy_tree(const char *from, const char *to);
void files_remove_tree(const char *path);

/* ---- power.c ---- */

/* Whether a power cut can take back what the running fiber writes. */
bool power_is_watching(void);

/* Before a write, and after a sync. */
void power_note_write(int fd, off_t offset, size_t size);
void power_note_sync(int fd, uint64_t began_ns);

/* Makes all writes of the node durable. */
void power_sync_all(const struct sim_node *node);

bool power_has_unsynced_writes(ino_t inode);

/* ---- folders.c ---- */

/* After a creation, and after a sync. */
void folders_note_creation(int folder_fd, const char *path);
void folders_note_sync(ino_t folder, uint64_t began_ns);

/* Before the running fiber waits for other work. It must have synced the folder of each file that it has replaced. */
void folders_check_idle(void);

/* Whether a power cut could take back the creation, the replacement or the removal of this file. */
bool folders_has_unsynced_change(int folder_fd, const char *name);

/* The node loses its newest changes of names, back to a random one. */
void folders_take_back(const struct sim_node *node);
void folders_sync_all(const struct sim_node *node);

#endif
