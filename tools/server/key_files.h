/* key_files.h - creates the files that hold a cluster key or a credential. Failures are reported here. */
#ifndef WALRUS_TOOLS_KEY_FILES_H
#define WALRUS_TOOLS_KEY_FILES_H

#include "service/net/credential.h"
#include "tools/cli/cli.h"

/* These return an exit code. The file must not exist, and gets the mode 0600. */
int key_file_create(const struct cli *cli, const char *path);
int secret_file_create(const struct cli *cli, const char *path, const char *text, size_t length);

/* Appends the text of a credential file, and returns an exit code. */
int credential_make(const struct cli *cli, const struct credential *credential, const char *key_path,
                    struct buffer *text);

#endif
