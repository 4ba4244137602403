/* stand_in.h - defines the function that the linker calls in place of another. meson.build lists the names. */
#ifndef WALRUS_TESTS_STAND_IN_H
#define WALRUS_TESTS_STAND_IN_H

/* Include the header of `name` first, so that the compiler checks the stand-in against its prototype. */
#define STAND_IN(type, name, ...)                                                                                      \
    __typeof__(name) __wrap_##name, __real_##name;                                                                     \
    type __wrap_##name(__VA_ARGS__)
#define REAL(name) __real_##name

#endif
