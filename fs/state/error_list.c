#include "fs/state/error_list.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/escape.h"
#include "service/core/handover.h"
#include "service/base/buffer.h"
#include "service/parse/time_text.h"

void error_list_init(struct error_list *list)
{
    list->added = 0;
    list->last_serial = 0;
    pthread_mutex_init(&list->mutex, NULL);
}

void error_list_fini(struct error_list *list)
{
    pthread_mutex_destroy(&list->mutex);
}

static struct error_item *item_locked(struct error_list *list, uint64_t number)
{
    return &list->items[number % ERROR_LIST_LENGTH];
}

static bool is_same(const struct error_item *item, const struct error_item *other)
{
    return item->topic_id == other->topic_id && item->uid == other->uid && item->error_number == other->error_number &&
           strcmp(item->text, other->text) == 0;
}

void error_list_add(struct error_list *list, uint64_t time_ns, uint64_t topic_id, uid_t uid, int error_number,
                    const char *text)
{
    struct error_item item = {
        .time_ns = time_ns, .count = 1, .topic_id = topic_id, .uid = uid, .error_number = error_number};
    escape_string(text, item.text, sizeof item.text);
    pthread_mutex_lock(&list->mutex);
    item.serial = ++list->last_serial;
    struct error_item *last = list->added > 0 ? item_locked(list, list->added - 1) : NULL;
    if (last != NULL && is_same(last, &item)) {
        last->count++;
        last->time_ns = time_ns;
        last->serial = item.serial;
    } else {
        *item_locked(list, list->added++) = item;
    }
    pthread_mutex_unlock(&list->mutex);
}

const char *error_number_name(int error_number)
{
    const char *name = strerrorname_np(error_number);
    return name != NULL ? name : "?";
}

static void write_item(const struct error_item *item, struct buffer *text)
{
    time_text_add(text, item->time_ns);
    buffer_printf(text, " %s uid=%u", error_number_name(item->error_number), (unsigned)item->uid);
    if (item->count > 1) {
        buffer_printf(text, " times=%" PRIu64, item->count);
    }
    buffer_printf(text, " %s\n", item->text);
}

uint64_t error_list_write(struct error_list *list, uid_t uid, bool all, uint64_t first, struct buffer *text)
{
    pthread_mutex_lock(&list->mutex);
    uint64_t oldest = list->added > ERROR_LIST_LENGTH ? list->added - ERROR_LIST_LENGTH : 0;
    for (uint64_t i = oldest; i < list->added; i++) {
        const struct error_item *item = item_locked(list, i);
        if (item->serial >= first && (all || item->uid == uid)) {
            write_item(item, text);
        }
    }
    uint64_t next = list->last_serial + 1;
    pthread_mutex_unlock(&list->mutex);
    return next;
}

bool error_list_of_topic(struct error_list *list, uint64_t topic_id, struct error_item *item)
{
    bool found = false;
    pthread_mutex_lock(&list->mutex);
    uint64_t first = list->added > ERROR_LIST_LENGTH ? list->added - ERROR_LIST_LENGTH : 0;
    for (uint64_t i = list->added; i-- > first && !found;) {
        if (item_locked(list, i)->topic_id == topic_id) {
            *item = *item_locked(list, i);
            found = true;
        }
    }
    pthread_mutex_unlock(&list->mutex);
    return found;
}

void error_list_save(struct error_list *list, struct handover *state)
{
    for (uint64_t i = list->added > ERROR_LIST_LENGTH ? list->added - ERROR_LIST_LENGTH : 0; i < list->added; i++) {
        const struct error_item *item = item_locked(list, i);
        handover_begin(state, "error");
        handover_put_number(state, "time_ns", item->time_ns);
        handover_put_number(state, "count", item->count);
        handover_put_number(state, "topic_id", item->topic_id);
        handover_put_number(state, "uid", item->uid);
        handover_put_number(state, "errno", (uint64_t)item->error_number);
        handover_put_text(state, "text", item->text);
    }
}

void error_list_restore(struct error_list *list, const struct handover *state)
{
    struct error_item newer[ERROR_LIST_LENGTH];
    size_t newer_count = 0;
    pthread_mutex_lock(&list->mutex);
    for (uint64_t i = list->added > ERROR_LIST_LENGTH ? list->added - ERROR_LIST_LENGTH : 0; i < list->added; i++) {
        newer[newer_count++] = *item_locked(list, i);
    }
    list->added = 0;
    for (const struct handover_record *saved = handover_first(state, "error"); saved != NULL;
         saved = handover_next(saved)) {
        const char *text = handover_text(saved, "text");
        struct error_item *item = item_locked(list, list->added++);
        *item = (struct error_item){.time_ns = handover_number(saved, "time_ns"),
                                    .count = handover_number(saved, "count"),
                                    .topic_id = handover_number(saved, "topic_id"),
                                    .uid = (uid_t)handover_number(saved, "uid"),
                                    .error_number = (int)handover_number(saved, "errno")};
        snprintf(item->text, sizeof item->text, "%s", text != NULL ? text : "");
    }
    for (size_t i = 0; i < newer_count; i++) {
        *item_locked(list, list->added++) = newer[i];
    }
    pthread_mutex_unlock(&list->mutex);
}
