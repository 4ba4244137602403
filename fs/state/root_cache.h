/*
 * root_cache.h - whether the kernel may have the attributes of the mount point cached.
 *
 * A withdrawal also makes the kernel ignore each answer that is under way. It then checks permissions against the mode
 * that it had before, which is 0 on a new mount. If names change more often than a node answers, no mode would ever
 * arrive. So only a cached answer is withdrawn, and an answer that a change has overtaken is not cached.
 *
 * Thread-safe.
 */
#ifndef WALRUSFS_ROOT_CACHE_H
#define WALRUSFS_ROOT_CACHE_H

#include <stdbool.h>
#include <stdint.h>

struct fs;

/* The kernel may have cached an answer of the previous daemon. */
void root_cache_inherit(void);

/* Call the first before finding the attributes, and the second before answering. True if the kernel may cache them. */
uint64_t root_cache_begin(void);
bool root_cache_admit(uint64_t begun);

/* Afterwards the kernel asks again before it uses the attributes. */
void root_cache_withdraw(struct fs *fs);

#endif
