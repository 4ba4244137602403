/* say.h - the messages of a server, one line each on standard error. */
#ifndef WALRUS_SERVICE_SAY_H
#define WALRUS_SERVICE_SAY_H

enum say_level { SAY_ERROR, SAY_WARN, SAY_INFO, SAY_DEBUG };

/* Takes the level from a filter in the form of RUST_LOG, such as "debug" or "warn,walrus=info". NULL means info. */
void say_configure(const char *filter);

/* Prints the time, the level and the message, with control characters replaced. Thread-safe. */
__attribute__((format(printf, 2, 3))) void say(enum say_level level, const char *format, ...);

#endif
