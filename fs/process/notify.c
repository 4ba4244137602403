#include "fs/process/notify.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "service/base/clock.h"

static struct sockaddr_un address; /* constant after notify_init() */
static socklen_t address_length;   /* 0: nobody wants to know */

static pid_t fixed_main_process;

#define STATUS_BYTES 560

static pthread_mutex_t status_mutex = PTHREAD_MUTEX_INITIALIZER; /* guards both texts, and orders their messages */
static char usual_status[STATUS_BYTES];
static char trouble[STATUS_BYTES];

void notify_fix_main_process(pid_t keeper)
{
    fixed_main_process = keeper;
}

void notify_init(void)
{
    const char *path = getenv("NOTIFY_SOCKET");
    size_t length = path != NULL ? strlen(path) : 0;
    /* A path, or a name without a file, which begins with '@' here and with a zero byte in the address. */
    if (length > 1 && length < sizeof address.sun_path && (path[0] == '/' || path[0] == '@')) {
        address.sun_family = AF_UNIX;
        memcpy(address.sun_path, path, length);
        if (path[0] == '@') {
            address.sun_path[0] = '\0';
        }
        address_length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + length);
    }
    unsetenv("NOTIFY_SOCKET");
}

bool notify_is_wanted(void)
{
    return address_length > 0;
}

void notify_export(void)
{
    char path[sizeof address.sun_path + 1];
    if (address_length > 0) {
        snprintf(path, sizeof path, "%c%s", address.sun_path[0] == '/' ? '/' : '@', address.sun_path + 1);
        setenv("NOTIFY_SOCKET", path, 1);
    }
}

/* There is nobody to tell of a failure. */
static void send_state(const char *state)
{
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        (void)sendto(fd, state, strlen(state), MSG_NOSIGNAL, (const struct sockaddr *)&address, address_length);
        close(fd);
    }
}

static const char *status_locked(void)
{
    return trouble[0] != '\0' ? trouble : usual_status;
}

void notify_ready(const char *status)
{
    char state[STATUS_BYTES + 64];
    if (address_length > 0) {
        pthread_mutex_lock(&status_mutex);
        (void)snprintf(usual_status, sizeof usual_status, "%s", status);
        (void)snprintf(state, sizeof state, "READY=1\nMAINPID=%ld\nSTATUS=%s\n",
                       (long)(fixed_main_process != 0 ? fixed_main_process : getpid()), status_locked());
        send_state(state);
        pthread_mutex_unlock(&status_mutex);
    }
}

void notify_trouble(const char *text)
{
    char state[STATUS_BYTES + 64];
    if (address_length > 0) {
        pthread_mutex_lock(&status_mutex);
        (void)snprintf(trouble, sizeof trouble, "%s", text != NULL ? text : "");
        trouble[strcspn(trouble, "\n")] = '\0'; /* a node wrote part of it, and a new line would be a command */
        (void)snprintf(state, sizeof state, "STATUS=%s\n", status_locked());
        send_state(state);
        pthread_mutex_unlock(&status_mutex);
    }
}

void notify_mounted(void)
{
    if (address_length > 0) {
        send_state("READY=1\n");
    }
}

void notify_main_process(pid_t daemon)
{
    char state[40];
    if (address_length > 0 && fixed_main_process == 0) {
        snprintf(state, sizeof state, "MAINPID=%ld\n", (long)daemon);
        send_state(state);
    }
}

void notify_reloading(void)
{
    char state[100];
    if (address_length > 0) {
        snprintf(state, sizeof state, "RELOADING=1\nMONOTONIC_USEC=%llu\n", (unsigned long long)monotonic_ns() / 1000);
        send_state(state);
    }
}

void notify_stopping(void)
{
    if (address_length > 0) {
        send_state("STOPPING=1\n");
    }
}
