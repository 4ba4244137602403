/* array.h - grows and searches arrays. service/base/array.h is its twin for the code above the engine. */
#ifndef WALRUS_BASE_ARRAY_H
#define WALRUS_BASE_ARRAY_H

#include <stdbool.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#define ARRAY_CAPACITY_MIN 4U

/*
 * Makes room for `needed` items in all. `array` is the address of the pointer to the items, which starts as NULL with a
 * capacity of 0. The capacity at least doubles, and new items are not initialized. Returns false and changes nothing if
 * there is no memory or the size would overflow.
 *
 * It is always inlined and calls realloc(), because the tests that fail allocations wrap that function and tell the
 * places apart by its return address.
 */
__attribute__((always_inline, warn_unused_result)) static inline bool array_reserve(void *array, size_t *capacity,
                                                                                    size_t needed, size_t item_bytes)
{
    if (needed <= *capacity)
        return true;
    size_t wanted = *capacity * 2; /* cannot overflow: no allocation is larger than PTRDIFF_MAX */
    if (wanted < needed)
        wanted = needed;
    if (wanted < ARRAY_CAPACITY_MIN)
        wanted = ARRAY_CAPACITY_MIN;
    size_t bytes;
    if (ckd_mul(&bytes, wanted, item_bytes))
        return false;

    /* The caller's pointer has another type than void *, so only memcpy() may access it. */
    void *items;
    memcpy(&items, array, sizeof items);
    void *grown = realloc(items, bytes);
    if (grown == NULL)
        return false;
    memcpy(array, &grown, sizeof grown);
    *capacity = wanted;
    return true;
}

/* The same for a typed pointer, which gives the size of an item. */
#define ARRAY_RESERVE(array, capacity, needed) array_reserve(array, capacity, needed, sizeof(**(array)))

/*
 * A binary search of the indexes below `count`. Returns the first one for which the expression `is_below` is false, or
 * `count` if there is none. `is_below` reads the index under the name `index`, and must be false for all later ones
 * too.
 */
#define LOWER_BOUND(index, count, is_below)                                                                            \
    __extension__({                                                                                                    \
        size_t low_ = 0;                                                                                               \
        for (size_t high_ = (count); low_ < high_;) {                                                                  \
            const size_t index = low_ + (high_ - low_) / 2; /* NOLINT(bugprone-macro-parentheses) */                   \
            if (is_below)                                                                                              \
                low_ = (index) + 1;                                                                                    \
            else                                                                                                       \
                high_ = (index);                                                                                       \
        }                                                                                                              \
        low_;                                                                                                          \
    })

#endif
