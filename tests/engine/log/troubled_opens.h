/* troubled_opens.h - opens the same log again and again, until each allocation or disk operation has failed once. */
#ifndef WALRUS_TESTS_TROUBLED_OPENS_H
#define WALRUS_TESTS_TROUBLED_OPENS_H

#include "temp_log.h"

#include "engine/sweeps/allocation_faults.h"

struct trouble {
    int error; /* ENOMEM: an allocation fails, and `kind` is not used */
    enum memory_disk_kind kind;
};

#define NO_MEMORY ((struct trouble){.error = ENOMEM})

/* Replaces the test's disk, and takes over the new one. */
HELPER void use_disk(struct temp_log *temp, struct memory_disk *disk)
{
    memory_disk_destroy(temp->disk);
    temp->disk = disk;
    memory_disk_knobs(disk)->threads = false;
}

/* Returns whether the open came as far as the fault. The log is closed afterwards. */
HELPER bool open_in_trouble(struct temp_log *temp, struct trouble trouble, uint64_t nth)
{
    if (trouble.error == ENOMEM)
        allocation_faults_arm(nth, false);
    else
        memory_disk_fail(temp->disk, trouble.kind, nth, trouble.error, MEMORY_FAULT_ONCE);
    enum walrus_code code = temp_log_try_open(temp, &temp->log, &failure);
    bool was_hit =
        trouble.error == ENOMEM ? allocation_faults_hit() : memory_disk_fault_hits(temp->disk, trouble.kind) > 0;
    (void)allocation_faults_disarm();
    memory_disk_clear_faults(temp->disk);
    if (code == WALRUS_OK) {
        (void)walrus_close(temp->log, NULL); /* a log whose sync has failed reports that here */
    } else {
        assert_true(was_hit);
        check_code(code, trouble.error == ENOMEM ? WALRUS_E_NO_MEMORY : WALRUS_E_IO, "open", __FILE__, __LINE__);
        if (failure.system_errno != trouble.error)
            fail_msg("the open names another cause: %s", failure.message);
    }
    temp->log = NULL;
    return was_hit;
}

/* After each troubled open, `look` asserts what the next open finds. The disk is unchanged afterwards. */
HELPER void sweep_opens(struct temp_log *temp, struct trouble trouble, void (*look)(struct temp_log *temp))
{
    struct memory_disk *before = memory_disk_crash_as(temp->disk, 1, MEMORY_CRASH_KEEPS_ALL);
    uint64_t nth = 0;
    for (bool was_hit = true; was_hit;) {
        use_disk(temp, memory_disk_clone(before));
        was_hit = open_in_trouble(temp, trouble, ++nth);
        temp_log_open(temp);
        look(temp);
        temp_log_close(temp);
    }
    assert_true(nth > 1);
    use_disk(temp, before);
}

HELPER void assert_topic_has(struct temp_log *temp, const char *name, uint64_t count)
{
    struct walrus_topic *topic = NULL;
    OK(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure));
    assert_keyed(topic, 0, count);
    walrus_topic_close(topic);
}

#endif
