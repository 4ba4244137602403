/* A disk that fails the session file may end sessions. It never makes the server apply a change twice. */
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <walrus/walrus_broker.h>

#include "tests/network/gateway/single_server.h"

#define BOOT_ID "/proc/sys/kernel/random/boot_id"
#define APPENDS 4
#define RETRY_MS 2000 /* the server tries to write a new file within this time */

static enum walrus_code revoke_name(const char *name)
{
    return server_command((struct session_command){SESSION_REVOKE, .text = name});
}

/* A client repeats what has no answer, but only in its old session. Returns whether the fault has struck. */
static bool append_through_fault(struct disk_fault fault)
{
    enum walrus_code codes[APPENDS + 1];
    disk_fault = fault;
    codes[1] = server_append(1, "a");
    while (server_attach(SESSION_RESUME) != WALRUS_OK)
        assert_true(fault.passes);
    codes[2] = server_append(2, "a");
    const bool is_revoked = revoke_name("other") == WALRUS_OK;
    codes[3] = server_append(3, "a");
    codes[4] = server_append(4, "a");
    const bool has_struck = disk_fault.has_struck;
    disk_fault = (struct disk_fault){0};
    server_kill();
    server_start();

    const bool has_session = server_attach(SESSION_RESUME) == WALRUS_OK;
    assert_true(has_session || fault.number != EIO);
    assert_true(!is_revoked || sessions_is_revoked(session_file_sessions(server.session_file), "other"));
    for (uint64_t serial = 1; serial <= APPENDS; serial++) {
        assert_true(codes[serial] == WALRUS_OK || fault.number == EIO);
        assert_int_equal(local_count("a", serial), codes[serial] == WALRUS_OK);
        if (has_session && server_append(serial, "a") == WALRUS_OK)
            assert_int_equal(local_count("a", serial), 1);
    }
    return has_struck;
}

static void no_failed_write_makes_an_append_count_twice(void **state)
{
    static const struct disk_fault faults[] = {{EIO, .passes = true}, {ENOSPC, .passes = true}, {EDQUOT}};
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++) {
        struct disk_fault fault = faults[i];
        for (bool has_struck = true; has_struck; fault.good_count++) {
            has_struck = append_through_fault(fault);
            assert_int_equal(server_tear_down(state), 0);
            assert_int_equal(server_set_up(state), 0);
        }
        assert_true(fault.good_count > 2 * APPENDS);
    }
}

static void a_change_of_a_name_waits_for_its_note(void **state)
{
    (void)state;
    disk_fault = (struct disk_fault){EIO, .passes = true};
    assert_int_equal(server_change(1, NULL, (struct mutation){MUTATION_TOPIC_DELETE, .name = "a"}), WALRUS_E_IO);
    OK(service_lookup(server.service, "a", &(struct walrus_node){0}, &server.error));
}

static void a_start_on_a_full_disk_leaves_no_outdated_file(void **state)
{
    (void)state;
    server_kill();
    disk_fault = (struct disk_fault){ENOSPC};
    server_return();
    OK(server_append(1, "a"));
    server_kill();
    server_start();
    assert_int_equal(server_attach(SESSION_RESUME), WALRUS_E_DELETED);
}

static void a_failed_start_of_the_file_is_made_up_for(void **state)
{
    (void)state;
    server_kill();
    disk_fault = (struct disk_fault){EIO, .passes = true};
    server_return();
    OK(server_append(1, "a"));
    server_kill();
    server_return();
    OK(server_append(1, "a"));
    assert_int_equal(local_count("a", 1), 1);
}

static void sessions_are_safe_again_once_the_disk_has_room(void **state)
{
    (void)state;
    disk_fault = (struct disk_fault){ENOSPC};
    OK(server_append(1, "a"));
    disk_fault = (struct disk_fault){0};
    server_skip_ms(RETRY_MS);
    for (uint64_t serial = 2; serial <= APPENDS; serial++)
        OK(server_append(serial, "a"));
    server_kill();
    server_return();
    for (uint64_t serial = 1; serial <= APPENDS; serial++) {
        OK(server_append(serial, "a"));
        assert_int_equal(local_count("a", serial), 1);
    }
}

static void flip_byte(uint64_t at)
{
    uint8_t byte = 0;
    int fd = openat(server.directory_fd, SESSION_FILE_NAME, O_RDWR | O_CLOEXEC);
    assert_int_equal(pread(fd, &byte, 1, (off_t)at), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, (off_t)at), 1);
    close(fd);
}

static void a_damaged_result_is_not_sent(void **state)
{
    (void)state;
    OK(server_append(1, "a"));
    const uint64_t receipt_end = wire_load64(server.reply.bytes + server.reply.length - sizeof(uint64_t));
    server_kill();
    flip_byte(session_file_bytes() - 1);
    server_return();
    OK(server_append(1, "a"));
    assert_int_equal(wire_load64(server.reply.bytes + server.reply.length - sizeof(uint64_t)), receipt_end);
}

static void a_damaged_table_does_not_undo_a_revocation(void **state)
{
    (void)state;
    OK(revoke_name("other"));
    server_kill();
    for (uint64_t at = 0; at < session_file_bytes(); at++) {
        flip_byte(at);
        assert_int_equal(session_file_open(server.service, server.directory_fd, &server.session_file, &server.error),
                         WALRUS_E_DAMAGED);
        flip_byte(at);
    }
}

/* The state after a kill between the log's note and the new file. */
static void a_revocation_in_the_log_ends_the_sessions_of_the_file(void **state)
{
    (void)state;
    OK(server_command((struct session_command){SESSION_CREATE, SESSION + 1, UINT64_C(1) << 60, "other"}));
    server_kill();
    OK(walrus_revocation_add(server.service->log, "other", &server.error));
    server_return();
    assert_true(sessions_is_revoked(session_file_sessions(server.session_file), "other"));
    assert_false(sessions_has(session_file_sessions(server.session_file), SESSION + 1));
}

/* Long records bring the file quickly to the size at which a change renews it. */
static void the_renewal_of_a_long_file_keeps_its_results(void **state)
{
    const uint64_t limit_bytes = 16 << 20;
    char address[250] = "";
    uint64_t serial = 0;
    (void)state;
    memset(address, 'a', sizeof address - 1);
    while (session_file_bytes() < limit_bytes - 4096)
        OK(server_command((struct session_command){SESSION_ADDRESS, 1, .text = address}));
    while (session_file_bytes() > limit_bytes / 2) {
        assert_true(session_file_bytes() < limit_bytes + 4096);
        OK(server_append(++serial, "a"));
    }
    OK(server_append(serial + 1, "a"));

    server_kill();
    server_return();
    for (uint64_t repeated = serial - 1; repeated <= serial + 1; repeated++) {
        OK(server_append(repeated, "a"));
        assert_int_equal(local_count("a", repeated), 1);
    }
}

/* As LXC and systemd-nspawn do. It lasts until umount(BOOT_ID). */
static void cover_boot_id(const char *id)
{
    char path[] = "/tmp/walrus-boot-id-XXXXXX";
    int fd = mkostemp(path, O_CLOEXEC);
    assert_true(dprintf(fd, "%s\n", id) > 0);
    close(fd);
    assert_int_equal(mount(path, BOOT_ID, "none", MS_BIND, NULL), 0);
    assert_int_equal(unlink(path), 0);
}

static void require_mount_namespace(void)
{
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL) != 0) {
        (void)printf("skipped: needs root for a mount namespace\n");
        skip();
    }
}

/* A container can have the same id after a power cut. Here it has the one that the file has stored. */
static void the_boot_id_of_a_container_proves_nothing(void **state)
{
    char stored[64] = "";
    (void)state;
    require_mount_namespace();
    FILE *file = fopen(BOOT_ID, "re");
    assert_int_equal(fread(stored, 1, 36, file), 36);
    assert_int_equal(fclose(file), 0);
    server_kill();
    cover_boot_id(stored);
    server_start();
    assert_int_equal(umount(BOOT_ID), 0);
    assert_int_not_equal(server_attach(SESSION_RESUME), WALRUS_OK);
}

static void a_session_outlasts_a_restart_of_the_container(void **state)
{
    struct statvfs memory;
    (void)state;
    require_mount_namespace();
    int fd = memfd_create("on-tmpfs", MFD_CLOEXEC);
    assert_int_equal(fstatvfs(fd, &memory), 0);
    close(fd);
    if (memory.f_fsid == 0) {
        (void)printf("skipped: needs Linux 5.13\n");
        skip();
    }
    server_kill();
    cover_boot_id("00000001-0000-4000-8000-000000000000");
    server_start();
    assert_int_equal(umount(BOOT_ID), 0);
    OK(server_attach(SESSION_CREATE));
    OK(server_append(1, "a"));

    server_kill();
    cover_boot_id("00000002-0000-4000-8000-000000000000");
    server_start();
    assert_int_equal(umount(BOOT_ID), 0);
    OK(server_attach(SESSION_RESUME));
    OK(server_append(1, "a"));
    assert_int_equal(local_count("a", 1), 1);
}

int run_disk_tests(void)
{
    const struct CMUnitTest disk[] = {
        SERVER_TEST(no_failed_write_makes_an_append_count_twice),
        SERVER_TEST(a_change_of_a_name_waits_for_its_note),
        SERVER_TEST(a_start_on_a_full_disk_leaves_no_outdated_file),
        SERVER_TEST(a_failed_start_of_the_file_is_made_up_for),
        SERVER_TEST(sessions_are_safe_again_once_the_disk_has_room),
        SERVER_TEST(a_damaged_result_is_not_sent),
        SERVER_TEST(a_damaged_table_does_not_undo_a_revocation),
        SERVER_TEST(a_revocation_in_the_log_ends_the_sessions_of_the_file),
        SERVER_TEST(the_renewal_of_a_long_file_keeps_its_results),
        SERVER_TEST(the_boot_id_of_a_container_proves_nothing),
        SERVER_TEST(a_session_outlasts_a_restart_of_the_container),
    };
    return cmocka_run_group_tests(disk, NULL, NULL);
}
