/*
 * slow_zstd.c - to be preloaded into the daemon: its first compression takes long, as on a machine whose processors are
 * all busy. The file that SLOW_ZSTD_FILE names appears when that compression begins.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
#include <zstd.h>

#define DELAY_SECONDS 5

size_t ZSTD_compressCCtx(ZSTD_CCtx *cctx, void *dst, size_t dstCapacity, const void *src, size_t srcSize,
                         int compressionLevel)
{
    const char *path = getenv("SLOW_ZSTD_FILE");
    int marker = path != NULL ? open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600) : -1;
    if (marker >= 0) {
        close(marker);
        sleep(DELAY_SECONDS);
    }
    __typeof__(ZSTD_compressCCtx) *next = (__typeof__(ZSTD_compressCCtx) *)dlsym(RTLD_NEXT, "ZSTD_compressCCtx");
    return next(cctx, dst, dstCapacity, src, srcSize, compressionLevel);
}
