/*
 * failing_opens.h - opens a log that is damaged while the disk fails, too: what fails is no damage, and no end.
 */
#ifndef WALRUS_TESTS_FAILING_OPENS_H
#define WALRUS_TESTS_FAILING_OPENS_H

#include "temp_log.h"

/*
 * Opens what is on the simulated disk again and again, until each operation of the kind has failed once. An open that
 * fails says why, and takes nothing from the next one; `look` asserts what is in a log that is open.
 */
HELPER void fail_every(struct temp_log *temp, enum memory_disk_kind kind,
                       void (*look)(struct temp_log *temp, void *context), void *context)
{
    /* A sync that fails may take what was not durable before. */
    struct memory_disk *damaged = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_KEEPS_ALL);
    static uint64_t seed; /* says what a failed sync leaves: something else each time */
    bool hit = true;
    for (uint64_t nth = 1; hit; nth++) {
        struct walrus_error *error = ++seed % 2 == 0 ? &failure : NULL; /* who does not ask why gets the same code */
        memory_disk_destroy(temp->disk);
        temp->disk = memory_disk_clone(damaged);
        memory_disk_knobs(temp->disk)->seed = seed;
        memory_disk_fail(temp->disk, kind, nth, EIO, MEMORY_FAULT_ONCE);
        enum walrus_code code = temp_log_try_open(temp, &temp->log, error);
        hit = memory_disk_fault_hits(temp->disk, kind) > 0;
        memory_disk_clear_faults(temp->disk);
        if (code != WALRUS_OK) {
            assert_int_equal(code, WALRUS_E_IO);
            assert_true(hit);
            assert_true(!error || (error->system_errno == EIO && error->message[0] != '\0'));
            temp_log_open(temp);
        }
        look(temp, context);
        (void)walrus_close(temp->log, &failure); /* an open that went on may leave a log that refuses */
        temp->log = NULL;
    }
    memory_disk_destroy(temp->disk);
    temp->disk = damaged;
}

#endif
