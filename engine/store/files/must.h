/*
 * must.h - assertions of the invariants that protect data.
 *
 * Put one before the punch, swap or write that it protects. Only a build with -Dassertions=true checks them, as that of
 * the tests does. So a condition may be slow, and the library that users get never aborts. Bytes from a disk and the
 * arguments of a call get an error instead.
 */
#ifndef WALRUS_STORE_MUST_H
#define WALRUS_STORE_MUST_H

#include <assert.h>

#ifdef WALRUS_ASSERTIONS
#define MUST(condition) assert(condition)
#else
#define MUST(condition) ((void)(0 && (condition)))
#endif

#endif
