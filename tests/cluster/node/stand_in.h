/* stand_in.h - defines the function that the linker calls in place of another. meson.build lists the names. */
#ifndef WALRUS_TESTS_STAND_IN_H
#define WALRUS_TESTS_STAND_IN_H

/* A stand-in needs few of its parameters. */
#pragma GCC diagnostic ignored "-Wunused-parameter"

#define STAND_IN(type, name, ...)                                                                                      \
    __typeof__(name) __wrap_##name, __real_##name;                                                                     \
    type __wrap_##name(__VA_ARGS__)
#define REAL(name) __real_##name

#endif
