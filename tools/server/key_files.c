#include "tools/server/key_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#define KEY_BYTES 32

int secret_file_create(const struct cli *cli, const char *path, const char *text, size_t length)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool written = fd >= 0 && write(fd, text, length) == (ssize_t)length && fsync(fd) == 0;
    int status = written ? CLI_OK : cli_error(cli, CLI_IO, "cannot create '%s': %s", path, strerror(errno));
    if (fd >= 0)
        close(fd);
    if (fd >= 0 && !written)
        unlink(path);
    return status;
}

int key_file_create(const struct cli *cli, const char *path)
{
    unsigned char secret[KEY_BYTES];
    char text[2 * KEY_BYTES + 2];
    if (getrandom(secret, sizeof secret, 0) != sizeof secret)
        return cli_error(cli, CLI_UNAVAILABLE, "cannot get random bytes: %s", strerror(errno));
    for (size_t i = 0; i < KEY_BYTES; i++)
        (void)snprintf(text + 2 * i, 4, "%02x\n", secret[i]);
    return secret_file_create(cli, path, text, strlen(text));
}

int credential_make(const struct cli *cli, const struct credential *credential, const char *key_path,
                    struct buffer *text)
{
    struct link_key *key = NULL;
    struct walrus_error error;
    enum walrus_code code = link_key_load(key_path, &key, &error);
    if (code == WALRUS_OK)
        code = credential_issue(credential, key, text, &error);
    link_key_free(key);
    return code == WALRUS_OK ? CLI_OK : cli_error(cli, cli_exit_code(code), "%s", error.message);
}
