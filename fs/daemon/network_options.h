/* network_options.h - the names of the options that need network/. A build without it still knows them. */
#ifndef WALRUSFS_NETWORK_OPTIONS_H
#define WALRUSFS_NETWORK_OPTIONS_H

/* Both end with NULL. */
extern const char *const serve_option_names[];
extern const char *const remote_option_names[];

#endif
