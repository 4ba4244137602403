/*
 * job_pager.c - reads one page of jobs after the other.
 *
 * A page knows the keys of its own jobs, and of those that consumers have reached. In an ordered group, a job can also
 * wait for one on an earlier page, so the pager remembers the first job of each key. When that table is full, a job of
 * a further key can appear as ready although it waits.
 */
#include "service/jobs/job_pager.h"

#include <stdlib.h>

#include "service/base/crc.h"
#include "service/core/rows.h"

#define FIRSTS_CAPACITY_MIN ((size_t)1 << 10)
#define FIRSTS_CAPACITY_MAX ((size_t)1 << 21) /* 32 MiB, for 1.5 million keys */

struct first_job {
    uint64_t key_hash; /* 0: the slot is free */
    uint64_t sequence;
};

/* ---- the first job of each key ----------------------------------------------------------------------------------- */

static struct first_job *find_slot(struct first_job *slots, size_t capacity, uint64_t key_hash)
{
    size_t index = key_hash % capacity;
    while (slots[index].key_hash != 0 && slots[index].key_hash != key_hash)
        index = (index + 1) % capacity;
    return &slots[index];
}

static bool is_full(const struct job_pager *pager)
{
    return pager->first_count >= pager->first_capacity / 4 * 3;
}

/* Without memory the table stays full. */
static void grow_firsts(struct job_pager *pager)
{
    size_t capacity = pager->first_capacity == 0 ? FIRSTS_CAPACITY_MIN : pager->first_capacity * 2;
    struct first_job *slots = capacity <= FIRSTS_CAPACITY_MAX ? calloc(capacity, sizeof *slots) : NULL;
    if (slots == NULL)
        return;
    for (size_t i = 0; i < pager->first_capacity; i++) {
        if (pager->firsts[i].key_hash != 0)
            *find_slot(slots, capacity, pager->firsts[i].key_hash) = pager->firsts[i];
    }
    free(pager->firsts);
    pager->firsts = slots;
    pager->first_capacity = capacity;
}

static void complete_order(struct job_pager *pager, struct service_job *job)
{
    uint64_t key_hash = crc64_sum(UINT64_MAX, job->key.data, job->key.length) | UINT64_C(1) << 63;
    if (is_full(pager))
        grow_firsts(pager);
    if (pager->firsts == NULL)
        return;
    struct first_job *first = find_slot(pager->firsts, pager->first_capacity, key_hash);
    if (first->key_hash == 0 && !is_full(pager)) {
        *first = (struct first_job){key_hash, job->waits_for != WALRUS_NO_JOB ? job->waits_for : job->sequence};
        pager->first_count++;
    } else if (first->key_hash != 0 && first->sequence < job->waits_for) {
        job->waits_for = first->sequence;
        if (job->state == WALRUS_JOB_READY)
            job->state = WALRUS_JOB_WAITING;
    }
}

/* ---- pages ------------------------------------------------------------------------------------------------------- */

static bool wants_state(const struct job_filter *filter, uint32_t states)
{
    return filter->states == 0 || (filter->states & states) != 0;
}

static bool wants_key(const struct job_filter *filter, const struct service_job *job)
{
    if (filter->key == NULL)
        return true;
    size_t length = strlen(filter->key);
    return job->has_key && job->key.length == length &&
           (length == 0 || memcmp(job->key.data, filter->key, length) == 0);
}

/* A job in any state can make a later one wait, so such a listing must see them all. */
static bool follows_keys(const struct job_pager *pager)
{
    return pager->is_ordered && wants_state(&pager->filter, WALRUS_JOB_READY | WALRUS_JOB_WAITING);
}

static void keep_job(const struct service_job *job, void *context)
{
    struct job_pager *pager = context;
    if (wants_key(&pager->filter, job))
        row_put(&pager->page, &row_job, job);
}

static enum walrus_code read_page(struct job_pager *pager, struct walrus_error *error)
{
    struct service_job_page page = {.from = pager->next_page,
                                    .states = follows_keys(pager) ? 0 : pager->filter.states,
                                    .visit = keep_job,
                                    .context = pager};
    buffer_clear(&pager->page);
    enum walrus_code code = service_jobs_list(pager->topic, pager->group, &page, error);
    if (code != WALRUS_OK)
        return code;
    if (pager->page.failed)
        return service_fail_memory(error, "list jobs");
    pager->next_page = page.from;
    pager->unread = (struct wire_reader){.at = pager->page.bytes, .left = pager->page.length};
    return WALRUS_OK;
}

enum walrus_code job_pager_next(struct job_pager *pager, struct service_job *job, struct walrus_error *error)
{
    while (pager->unread.left > 0 || pager->next_page != WALRUS_NO_JOB) {
        if (pager->unread.left == 0) {
            enum walrus_code code = read_page(pager, error);
            if (code != WALRUS_OK)
                return code;
            continue;
        }
        row_get(&pager->unread, &row_job, job);
        if (follows_keys(pager) && job->has_key)
            complete_order(pager, job);
        if (wants_state(&pager->filter, job->state))
            return WALRUS_OK;
    }
    *job = (struct service_job){0};
    return WALRUS_OK;
}

size_t job_pager_bytes(const struct job_pager *pager)
{
    return pager->page.capacity + pager->first_capacity * sizeof *pager->firsts;
}

void job_pager_reset(struct job_pager *pager)
{
    buffer_free(&pager->page);
    free(pager->firsts);
    *pager = (struct job_pager){
        .topic = pager->topic, .group = pager->group, .filter = pager->filter, .is_ordered = pager->is_ordered};
}
