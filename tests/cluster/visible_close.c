/*
 * visible_close.c - preload this into a node that runs under ThreadSanitizer.
 *
 * libuv closes descriptors with syscall(), which the sanitizer does not intercept. When another thread gets the same
 * number, its use then looks like a race with libuv's. This library turns that system call into close().
 */
#include <dlfcn.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ARGUMENTS_MAX 6

typedef long (*syscall_function)(long number, ...);

long syscall(long number, ...) /* NOLINT(readability-inconsistent-declaration-parameter-name) */
{
    static _Atomic syscall_function next;
    long arguments[ARGUMENTS_MAX];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < ARGUMENTS_MAX; i++)
        arguments[i] = va_arg(list, long);
    va_end(list);
    if (number == SYS_close)
        return close((int)arguments[0]);
    if (next == NULL)
        next = (syscall_function)dlsym(RTLD_NEXT, "syscall");
    return next(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
}
