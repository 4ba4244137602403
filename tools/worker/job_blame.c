#include "tools/worker/job_blame.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tools/worker/shell_text.h"

/* The exit codes of a shell. */
enum { EXIT_SYNTAX = 2, EXIT_NOT_EXECUTABLE = 126, EXIT_NOT_FOUND = 127, EXIT_SIGNAL = 128 };

#define FIRST_LINE_BYTES 256 /* what the kernel reads of a script */
#define DEFAULT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

/* Runs the shell without input or output. True if it exits with another code than 0. */
static bool shell_refuses(char *const arguments[])
{
    posix_spawn_file_actions_t actions;
    pid_t shell = 0;
    int status = 0;
    int failure = posix_spawn_file_actions_init(&actions);

    for (int fd = STDIN_FILENO; failure == 0 && fd <= STDERR_FILENO; fd++)
        failure = posix_spawn_file_actions_addopen(&actions, fd, "/dev/null", O_RDWR, 0);
    if (failure == 0)
        failure = posix_spawn(&shell, JOB_SHELL, &actions, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&actions);
    while (failure == 0 && waitpid(shell, &status, 0) < 0 && errno == EINTR)
        continue;
    return WIFEXITED(status) && WEXITSTATUS(status) != 0;
}

/* ---- programs ---- */

/* Returns 0 or an errno. */
static int check_file(const char *path, int mode)
{
    struct stat file;

    if (stat(path, &file) != 0 || faccessat(AT_FDCWD, path, mode, AT_EACCESS) != 0)
        return errno;
    return mode == X_OK && S_ISDIR(file.st_mode) ? EISDIR : 0;
}

/* Finds a file as the shell finds a program. Returns 0 or an errno. */
static int search(const char *name, int mode, char path[PATH_MAX])
{
    const char *directories = getenv("PATH");
    int failure = ENOENT;

    (void)snprintf(path, PATH_MAX, "%s", name);
    if (strchr(name, '/') != NULL)
        return check_file(path, mode);
    for (const char *at = directories != NULL ? directories : DEFAULT_PATH;; at++) {
        int length = (int)strcspn(at, ":");

        (void)snprintf(path, PATH_MAX, "%.*s%s%s", length, at, length > 0 ? "/" : "", name);
        int found = check_file(path, mode);
        if (found == 0)
            return 0;
        if (found == EACCES && access(path, F_OK) == 0)
            failure = found;
        at += length;
        if (*at == '\0')
            return failure;
    }
}

/* The program that a script's first line names, also through env. NULL if there is none, or we cannot tell. */
static const char *read_interpreter(const char *path, char line[FIRST_LINE_BYTES])
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    char *rest = NULL;

    if (fd < 0)
        return NULL;
    ssize_t length = read(fd, line, FIRST_LINE_BYTES - 1);
    close(fd);
    line[length > 0 ? length : 0] = '\0';
    if (strncmp(line, "#!", 2) != 0 || strchr(line, '\n') == NULL)
        return NULL;
    *strchr(line, '\n') = '\0';
    const char *program = strtok_r(line + 2, " \t", &rest);
    if (program == NULL || program[0] != '/')
        return NULL;
    if (strcmp(strrchr(program, '/'), "/env") != 0 || check_file(program, X_OK) != 0)
        return program;
    program = strtok_r(NULL, " \t", &rest);
    return program != NULL && strchr(program, '=') == NULL && program[0] != '-' ? program : NULL;
}

static bool is_builtin(const char *name)
{
    return strchr(name, '/') == NULL &&
           !shell_refuses((char *[]){"sh", "-c", "command -v \"$1\"", "sh", (char *)name, NULL});
}

static bool cannot_run(const char *name, char why[JOB_WHY_MAX])
{
    char path[PATH_MAX];
    char line[FIRST_LINE_BYTES];
    int failure = search(name, X_OK, path);

    if (failure != 0) {
        (void)snprintf(why, JOB_WHY_MAX, "cannot run '%.200s': %s", name, strerror(failure));
        return failure != ENOENT || !is_builtin(name);
    }
    const char *interpreter = read_interpreter(path, line);
    if (interpreter == NULL || (failure = search(interpreter, X_OK, path)) == 0)
        return false;
    (void)snprintf(why, JOB_WHY_MAX, "cannot run '%.200s', the interpreter of '%.200s': %s", interpreter, name,
                   strerror(failure));
    return true;
}

/* Programs whose first argument is a script, unless it is an option. */
static bool is_interpreter(const char *path)
{
    static const char *const names[] = {"sh", "bash", "dash", "zsh", "python", "perl", "ruby", "php", "node"};
    const char *slash = strrchr(path, '/');
    const char *name = slash != NULL ? slash + 1 : path;

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        size_t length = strlen(names[i]);

        if (strncmp(name, names[i], length) == 0 && name[length + strspn(name + length, "0123456789.")] == '\0')
            return true;
    }
    return false;
}

static bool lacks_script(const struct shell_call *call, char why[JOB_WHY_MAX])
{
    const char *script = call->words[1];
    char path[PATH_MAX];

    if (!is_interpreter(call->words[0]) || script[0] == '\0' || script[0] == '-' || script[0] == '+')
        return false;
    int failure = check_file(script, R_OK);
    /* Node.js adds the ending, and bash also searches PATH. */
    if (failure == 0 || snprintf(path, sizeof(path), "%s.js", script) >= PATH_MAX || check_file(path, R_OK) == 0 ||
        search(script, R_OK, path) == 0)
        return false;
    (void)snprintf(why, JOB_WHY_MAX, "cannot read the script '%.200s': %s", script, strerror(failure));
    return true;
}

static bool find_call(const struct job_command *command, struct shell_call *call)
{
    if (command->script != NULL)
        return shell_find_main_call(command->script, call);
    for (unsigned i = 0; i < SHELL_CALL_WORDS; i++) {
        bool is_fixed = i < command->word_count && !job_command_has_placeholder(command, command->words[i]);

        (void)snprintf(call->words[i], PATH_MAX, "%s", is_fixed ? command->words[i] : "");
    }
    return true;
}

/* ---- the rest ---- */

/* The shell reads a script line by line, so an error in a later line may not have been reached. */
static bool has_invalid_syntax(const char *script)
{
    return script != NULL && strchr(script, '\n') == NULL &&
           shell_refuses((char *[]){"sh", "-n", "-c", (char *)script, NULL});
}

static bool has_no_reader(int fd)
{
    struct pollfd output = {.fd = fd};

    return poll(&output, 1, 0) > 0 && (output.revents & (POLLERR | POLLHUP)) != 0;
}

bool job_blame_worker(const struct job_command *command, int wait_status, bool shares_output, char why[JOB_WHY_MAX])
{
    int code = WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : EXIT_SIGNAL + WTERMSIG(wait_status);
    struct shell_call call;

    if ((shares_output && has_no_reader(STDOUT_FILENO)) ||
        (code == EXIT_SIGNAL + SIGPIPE && has_no_reader(STDERR_FILENO))) {
        (void)snprintf(why, JOB_WHY_MAX, "nobody reads the worker's output any more");
        return true;
    }
    if (code == EXIT_SYNTAX && has_invalid_syntax(command->script)) {
        (void)snprintf(why, JOB_WHY_MAX, "the command of --exec has a syntax error");
        return true;
    }
    if (!WIFEXITED(wait_status) || !find_call(command, &call))
        return false;
    if ((code == EXIT_NOT_EXECUTABLE || code == EXIT_NOT_FOUND) && cannot_run(call.words[0], why))
        return true;
    return lacks_script(&call, why);
}
