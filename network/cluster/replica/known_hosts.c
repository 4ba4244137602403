#include "network/cluster/replica/known_hosts.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"

#define HOSTS_MAX 64
#define CONNECT_TIMEOUT_MS 3000
#define REFRESH_INTERVAL_MS 1000

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards the table */
static struct host {
    char address[ADDRESS_MAX];
    char resolved[ADDRESS_MAX];
    uint64_t refresh_at_ms; /* UINT64_MAX while a lookup runs */
} hosts[HOSTS_MAX];
static unsigned next_host;

static struct host *find_locked(const char *address)
{
    for (unsigned i = 0; i < HOSTS_MAX; i++) {
        if (strcmp(hosts[i].address, address) == 0)
            return &hosts[i];
    }
    return NULL;
}

void known_hosts_get(const char *address, char resolved[ADDRESS_MAX])
{
    pthread_mutex_lock(&mutex);
    const struct host *host = find_locked(address);
    (void)snprintf(resolved, ADDRESS_MAX, "%s", host != NULL ? host->resolved : "");
    pthread_mutex_unlock(&mutex);
}

void known_hosts_put(const char *address, const char *resolved)
{
    if (strcmp(address, resolved) == 0 || address_check(resolved, NULL) != WALRUS_OK)
        return;
    pthread_mutex_lock(&mutex);
    struct host *host = find_locked(address);
    if (host == NULL)
        host = &hosts[next_host++ % HOSTS_MAX];
    (void)snprintf(host->address, ADDRESS_MAX, "%s", address);
    (void)snprintf(host->resolved, ADDRESS_MAX, "%s", resolved);
    pthread_mutex_unlock(&mutex);
}

/* A name may have several addresses, so the one that takes a connection counts. */
static void *look_up(void *argument)
{
    struct host *host = argument;
    char address[ADDRESS_MAX];
    char resolved[ADDRESS_MAX];
    int fd = -1;
    pthread_mutex_lock(&mutex);
    memcpy(address, host->address, sizeof address);
    pthread_mutex_unlock(&mutex);
    if (address_connect(address, CONNECT_TIMEOUT_MS, &fd, NULL) == WALRUS_OK) {
        address_of(fd, true, resolved);
        close(fd);
        known_hosts_put(address, resolved);
    }
    pthread_mutex_lock(&mutex);
    host->refresh_at_ms = monotonic_ms() + REFRESH_INTERVAL_MS;
    pthread_mutex_unlock(&mutex);
    return NULL;
}

void known_hosts_refresh(const char *address)
{
    pthread_t thread;
    pthread_mutex_lock(&mutex);
    struct host *host = find_locked(address);
    if (host != NULL && monotonic_ms() >= host->refresh_at_ms && pthread_create(&thread, NULL, look_up, host) == 0) {
        host->refresh_at_ms = UINT64_MAX;
        (void)pthread_detach(thread);
    }
    pthread_mutex_unlock(&mutex);
}
