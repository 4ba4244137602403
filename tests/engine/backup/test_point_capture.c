/* test_point_capture.c - a point stays consistent when the log's own threads change the catalog during the capture. */
#include <walrus/walrus_backup.h>

#include "format/manifest.h"
#include "store/files/rollback.h"
#include "undoing.h"

static struct walrus_log *purges_once;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
__typeof__(rollback_read_file) __real_rollback_read_file, __wrap_rollback_read_file;

/* The capture reads the catalog after it has listed the topics. This purges one in between, as the janitor can. */
int __wrap_rollback_read_file(struct io *io, const char *name, uint8_t **bytes, uint64_t *size)
{
    struct walrus_log *log = purges_once;
    purges_once = NULL;
    if (log) {
        OK(walrus_topic_purge(log, NULL, 0, NULL, &failure));
    }
    return __real_rollback_read_file(io, name, bytes, size);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void a_topic_that_is_purged_meanwhile_is_not_in_the_point(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct walrus_point *point = NULL;
    struct manifest manifest = {0};
    walrus_topic_close(filled_topic(temp, "stays", 5));
    walrus_topic_close(filled_topic(temp, "goes", 5));
    assert_true(unlink_topic(temp, "goes"));
    purges_once = temp->log;
    OK(walrus_point_create(temp->log, &point, &failure));
    assert_null(purges_once);
    struct walrus_slice bytes = walrus_point_manifest(point);
    assert_int_equal(manifest_decode(bytes.data, bytes.length, &manifest), 0);
    size_t topics = manifest.topic_count;
    manifest_free(&manifest);
    walrus_point_release(point);
    temp_log_close(temp);
    assert_int_equal(topics, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(a_topic_that_is_purged_meanwhile_is_not_in_the_point)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
