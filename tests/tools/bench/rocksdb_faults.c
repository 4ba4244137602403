/*
 * rocksdb_faults.c - preloaded in front of the real RocksDB, which has no option that makes it fail.
 * PEER_FAULT=refuse fails each put, lose drops every hundredth put, and exit fails the open.
 * PEER_LOG names a file that records whether writes are synced.
 */
#include <dlfcn.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#if __has_include(<rocksdb/c.h>) /* the linter also reads this file where RocksDB is not installed */
#include <rocksdb/c.h>

#define REAL(name) ((typeof(&(name)))dlsym(RTLD_NEXT, #name))

static bool has_fault(const char *name)
{
    const char *fault = getenv("PEER_FAULT");

    return fault != NULL && strcmp(fault, name) == 0;
}

/* The benchmark looks up its functions in this handle. The program's own handle finds those of this file first. */
void *dlopen(const char *file, int mode)
{
    if (file != NULL && strstr(file, "librocksdb") != NULL)
        return REAL(dlopen)(file, RTLD_NOW | RTLD_GLOBAL) != NULL ? REAL(dlopen)(NULL, mode) : NULL;
    return REAL(dlopen)(file, mode);
}

rocksdb_t *rocksdb_open(const rocksdb_options_t *options, const char *name, char **errptr)
{
    return REAL(rocksdb_open)(options, has_fault("exit") ? "/dev/null/rocksdb" : name, errptr);
}

void rocksdb_writeoptions_set_sync(rocksdb_writeoptions_t *options, unsigned char is_on)
{
    const char *path = getenv("PEER_LOG");
    FILE *log = path != NULL ? fopen(path, "ae") : NULL;

    if (log != NULL) {
        (void)fprintf(log, "rocksdb %s\n", is_on ? "sync" : "no sync");
        (void)fclose(log);
    }
    REAL(rocksdb_writeoptions_set_sync)(options, is_on);
}

void rocksdb_put(rocksdb_t *db, const rocksdb_writeoptions_t *options, const char *key, size_t keylen, const char *val,
                 size_t vallen, char **errptr)
{
    static atomic_uint put_count;

    if (has_fault("refuse"))
        *errptr = strdup("IO error: not today");
    else if (!has_fault("lose") || ++put_count % 100 != 0)
        REAL(rocksdb_put)(db, options, key, keylen, val, vallen, errptr);
}
#endif
