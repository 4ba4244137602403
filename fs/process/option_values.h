/*
 * option_values.h - what the words behind the `=` of the daemon's options mean.
 */
#ifndef WALRUSFS_OPTION_VALUES_H
#define WALRUSFS_OPTION_VALUES_H

#include <stdbool.h>

#include "fs/process/options.h"

/* Sets what the texts of the options say; what has none is as it is by default. `place`: what goes before the option in
 * messages. False: one of them says nothing that can be, which is reported. */
bool option_values_apply(struct fs_options *options, const char *place);

#endif
