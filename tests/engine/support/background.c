/* background.c - lets a test know that other threads have done all that they will do. temp_log.h declares the calls. */
#include "temp_log.h"

#include "base/clock.h"
#include "store/retain/janitor.h"
#include "store/state/log_state.h"

/* The janitor's thread takes work only under the lock that these calls take, so it has none in hand afterwards. */
void run_janitor_at(struct temp_log *temp, uint64_t now_ns)
{
    janitor_look(&temp->log->janitor, now_ns);
    janitor_clear(&temp->log->janitor);
}

void run_janitor(struct temp_log *temp)
{
    run_janitor_at(temp, clock_realtime_ns());
}

struct thread_census {
    unsigned awake; /* with the caller */
    unsigned asleep;
    uint64_t switches; /* how often the sleeping threads have gone to sleep */
};

static void count_thread(const char *id, struct thread_census *census)
{
    static const char switches_key[] = "voluntary_ctxt_switches:";
    char text[300];
    bool is_asleep = false;
    (void)snprintf(text, sizeof(text), "/proc/self/task/%s/status", id);
    FILE *status = fopen(text, "re");
    while (status && fgets(text, sizeof(text), status)) {
        is_asleep = is_asleep || strcmp(text, "State:\tS (sleeping)\n") == 0;
        if (is_asleep && strncmp(text, switches_key, strlen(switches_key)) == 0)
            census->switches += strtoull(text + strlen(switches_key), NULL, 10);
    }
    if (status)
        (void)fclose(status);
    census->asleep += is_asleep;
    census->awake += !is_asleep;
}

static struct thread_census count_threads(void)
{
    struct thread_census census = {0};
    DIR *threads = opendir("/proc/self/task");
    REQUIRE(threads != NULL);
    for (const struct dirent *entry = readdir(threads); entry; entry = readdir(threads))
        if (entry->d_name[0] != '.')
            count_thread(entry->d_name, &census);
    closedir(threads);
    return census;
}

/* One count is not enough: a thread may wake another that was already counted, and then go to sleep. */
bool other_threads_sleep(void)
{
    struct thread_census first = count_threads();
    if (first.awake != 1)
        return false;
    struct thread_census second = count_threads();
    return second.awake == 1 && second.asleep == first.asleep && second.switches == first.switches;
}
