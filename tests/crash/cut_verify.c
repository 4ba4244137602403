/* cut_verify.c - see cut_verify.h. */
#include "cut_verify.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cut_entry.h"

struct walk {
    struct cut_ledger *ledger;
    unsigned topic;
    uint64_t sequence;
    uint64_t next[CUT_TOPICS][CUT_WRITERS]; /* numbers of the last life */
    /* of the last life, by the batch's number */
    uint32_t batch_found[CUT_WRITERS][CUT_BATCHES_MAX];
    uint32_t batch_wanted[CUT_WRITERS][CUT_BATCHES_MAX];
    uint32_t batch_end[CUT_WRITERS]; /* no entry was of a batch from here on */
};

/* Of the cat's topic, with the delimiters. */
static uint32_t cat_lengths[CUT_ENTRIES_MAX];

static bool complain(struct walk *walk, const char *what, const struct cut_entry *entry)
{
    cut_finding(walk->ledger,
                "topic t%u, entry %" PRIu64 ": %s (life %" PRIu64 ", writer %u, number %" PRIu64 ", batch %u of %u)",
                walk->topic, walk->sequence, what, entry->identity >> 44, (unsigned)(entry->identity >> 40) & 15,
                entry->identity & ((UINT64_C(1) << 40) - 1), entry->batch, entry->batch_count);
    return false;
}

/* An entry that no life has seen before. */
static bool check_new(struct walk *walk, const struct cut_entry *entry)
{
    const struct cut_ledger *ledger = walk->ledger;
    unsigned writer = (unsigned)(entry->identity >> 40) & 15;
    uint64_t number = entry->identity & ((UINT64_C(1) << 40) - 1);
    uint64_t told = walk->sequence < ledger->told_ends[walk->topic] ? ledger->told[walk->topic][walk->sequence] : 0;
    if (entry->identity >> 44 != ledger->promised.life || writer >= CUT_WRITERS || entry->batch >= CUT_BATCHES_MAX)
        return complain(walk, "of another life", entry);
    if (number != walk->next[walk->topic][writer])
        return complain(walk, "out of its writer's order", entry);
    if (number >= ledger->promised.entries[walk->topic][writer].issued)
        return complain(walk, "was never appended", entry);
    if (told != 0 && told != entry->identity)
        return complain(walk, "another one was acknowledged here", entry);
    walk->next[walk->topic][writer]++;
    if (entry->batch != 0) {
        walk->batch_found[writer][entry->batch]++;
        walk->batch_wanted[writer][entry->batch] = entry->batch_count;
        if (walk->batch_end[writer] <= entry->batch)
            walk->batch_end[writer] = entry->batch + 1;
    }
    return true;
}

static bool check_entry(const void *data, size_t length, void *context)
{
    struct walk *walk = context;
    struct cut_ledger *ledger = walk->ledger;
    struct cut_entry entry = {0};
    if (walk->sequence >= CUT_ENTRIES_MAX)
        return complain(walk, "more than can be", &entry);
    if (!cut_entry_parse(data, length, walk->topic, &entry))
        return complain(walk, "not what anybody appended", &entry);
    if (walk->sequence < ledger->seen_counts[walk->topic]) {
        if (ledger->seen[walk->topic][walk->sequence] != entry.identity)
            return complain(walk, "not what was here before", &entry);
    } else if (!check_new(walk, &entry)) {
        return false;
    }
    ledger->found.identities[walk->topic][walk->sequence] = entry.identity;
    if (walk->topic == cut_consumer_topic(CUT_CAT))
        cat_lengths[walk->sequence] = (uint32_t)length + 1;
    ledger->entries_compared++;
    walk->sequence++;
    return true;
}

static bool check_topic(struct walk *walk, struct cut_access *access)
{
    struct cut_ledger *ledger = walk->ledger;
    const struct cut_life *promised = &ledger->promised;
    unsigned topic = walk->topic;
    char why[200];
    walk->sequence = 0;
    if (!access->ops->read_all(access, topic, check_entry, walk, why)) {
        cut_finding(ledger, "topic t%u cannot be read at %" PRIu64 ": %s", topic, walk->sequence, why);
        return false;
    }
    ledger->found.counts[topic] = walk->sequence;
    if (walk->sequence < ledger->seen_counts[topic])
        cut_finding(ledger, "topic t%u has %" PRIu64 " entries; %" PRIu64 " were seen after the last recovery", topic,
                    walk->sequence, ledger->seen_counts[topic]);
    if (walk->sequence < promised->told_durable[topic])
        cut_finding(ledger, "topic t%u has %" PRIu64 " entries; the log said that %" PRIu64 " are durable", topic,
                    walk->sequence, atomic_load(&promised->told_durable[topic]));
    for (unsigned writer = 0; writer < CUT_WRITERS; writer++) {
        if (walk->next[topic][writer] < promised->entries[topic][writer].durable)
            cut_finding(
                ledger, "topic t%u: %" PRIu64 " entries of writer %u were acknowledged for good, %" PRIu64 " are there",
                topic, atomic_load(&promised->entries[topic][writer].durable), writer, walk->next[topic][writer]);
    }
    return !atomic_load(&ledger->finding_taken);
}

static bool check_batches(struct walk *walk)
{
    for (unsigned writer = 0; writer < CUT_WRITERS; writer++) {
        for (unsigned batch = 0; batch < walk->batch_end[writer]; batch++) {
            if (walk->batch_found[writer][batch] == walk->batch_wanted[writer][batch])
                continue;
            cut_finding(walk->ledger, "batch %u of writer %u: %u of %u entries", batch, writer,
                        walk->batch_found[writer][batch], walk->batch_wanted[writer][batch]);
            return false;
        }
    }
    return true;
}

/* Where one more read of the cat can end. A kill may lose that read, and no more. */
static uint64_t after_one_batch(const struct cut_ledger *ledger, uint64_t sequence)
{
    uint64_t end = ledger->found.counts[cut_consumer_topic(CUT_CAT)];
    for (uint64_t bytes = 0; sequence < end && bytes + cat_lengths[sequence] <= CUT_CAT_BYTES; sequence++)
        bytes += cat_lengths[sequence];
    return sequence;
}

static bool check_consumer(struct cut_ledger *ledger, struct cut_access *access, unsigned consumer)
{
    const struct cut_consumer *promised = &ledger->promised.consumers[consumer];
    uint64_t least = promised->done > promised->margin ? promised->done - promised->margin : 0;
    uint64_t most = promised->limit > promised->begin ? promised->limit : promised->begin;
    uint64_t stands;
    char why[200];
    if (least < promised->begin)
        least = promised->begin;
    if (!access->ops->cursor(access, consumer, &stands, why)) {
        cut_finding(ledger, "consumer %u: %s", consumer, why);
        return false;
    }
    if (access->ops->has_cat && consumer == CUT_CAT && promised->limit > promised->begin)
        most = after_one_batch(ledger, most);
    if (promised->reserved_end > promised->limit)
        most += promised->reserved_end - promised->limit;
    if (stands < least || stands > most)
        cut_finding(ledger, "consumer %u stands at %" PRIu64 ", not in %" PRIu64 " .. %" PRIu64, consumer, stands,
                    least, most);
    if (stands > ledger->found.counts[cut_consumer_topic(consumer)])
        cut_finding(ledger, "consumer %u stands at %" PRIu64 ", past the end", consumer, stands);
    ledger->found.consumers[consumer] = stands;
    struct cut_consumer *now = &ledger->now.consumers[consumer];
    now->begin = stands;
    now->done = stands;
    now->limit = stands;
    uint64_t count = ledger->found.counts[cut_consumer_topic(consumer)];
    now->taken_end = promised->taken_end < count ? promised->taken_end : count;
    now->margin = access->setup->margins[consumer];
    return !atomic_load(&ledger->finding_taken);
}

static bool check_names(struct cut_ledger *ledger, struct cut_access *access)
{
    for (unsigned i = 0; i < ledger->promised.name_count; i++) {
        char name[16];
        snprintf(name, sizeof(name), "n%u", i);
        uint8_t wanted = ledger->promised.names[i];
        uint8_t is = access->ops->name_exists(access, name) ? CUT_NAME_PRESENT : CUT_NAME_ABSENT;
        if (wanted != CUT_NAME_UNSURE && wanted != is) {
            cut_finding(ledger, "topic %s %s", name, is ? "was deleted, and is back" : "was made durably, and is gone");
            return false;
        }
        ledger->found.names[i] = is;
        ledger->now.names[i] = is;
    }
    ledger->now.name_count = atomic_load(&ledger->promised.name_count);
    return true;
}

bool cut_verify(struct cut_ledger *ledger, struct cut_access *access)
{
    static struct walk walk; /* large, once in a process, and so zero without touching it */
    char text[200];
    walk.ledger = ledger;
    access->ops->damage(access, text);
    if (text[0] != '\0') {
        cut_finding(ledger, "damage: %s", text);
        return false;
    }
    for (walk.topic = 0; walk.topic < CUT_TOPICS; walk.topic++) {
        if (!check_topic(&walk, access))
            return false;
    }
    if (!check_batches(&walk))
        return false;
    for (unsigned consumer = 0; consumer < CUT_CONSUMERS; consumer++) {
        if (!check_consumer(ledger, access, consumer))
            return false;
    }
    return check_names(ledger, access);
}
