/*
 * allocation_faults.h - the engine's allocations, counted, and made to fail.
 *
 * The linker sends the engine's calls of malloc, calloc, realloc and strdup here (--wrap). What else is linked into the
 * program (the simulated disk, the rig) is compiled with these names turned into those of the real ones
 * (-Dmalloc=real_malloc, ...), so that only the engine meets the faults.
 */
#ifndef WALRUS_TESTS_ALLOCATION_FAULTS_H
#define WALRUS_TESTS_ALLOCATION_FAULTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Counts from 0 again, and has the nth allocation from now fail (1: the next), with `for_good` all later ones too. 0:
 * none. */
void allocation_faults_arm(uint64_t nth, bool for_good);

/* No failures any more. How many allocations there were since the last call of arm. */
uint64_t allocation_faults_disarm(void);

/* Did any fail since the last call of arm? */
bool allocation_faults_hit(void);

/* Places in the engine's code that have allocated so far, and those of them that have failed. */
size_t allocation_faults_places(size_t *failed);

/* Prints the others, for `addr2line -fie PROGRAM`. */
void allocation_faults_print_spared(void);

#endif
