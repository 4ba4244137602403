#include "tools/copy/file_pages.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/array.h"
#include "service/base/invariant.h"
#include "tools/copy/copy_names.h"
#include "tools/copy/copy_target.h"

/* With `attributes`, it creates the topic. */
static enum walrus_code open_page(struct copier *copier, uint64_t key, size_t number,
                                  const struct walrus_attributes *attributes, struct service_topic **topic,
                                  struct walrus_error *error)
{
    char own[NAME_MAX + 1];
    char name[WALRUS_NAME_MAX + 2];
    struct walrus_topic_settings settings;

    (void)snprintf(own, sizeof own, COPY_RECORD_PREFIX "ledger.%" PRIx64 ".%zu" COPY_RECORD_SUFFIX, key, number);
    const enum walrus_code code =
        service_topic_open(copier->target, copy_target_name(copier, own, name), 0, nullptr, topic, error);
    if (code != WALRUS_E_NOT_FOUND || attributes == nullptr)
        return code;
    walrus_topic_settings_init(&settings);
    settings.attributes = *attributes;
    return copy_target_create(copier, name, nullptr, &settings, topic, error);
}

enum walrus_code file_pages_read(struct copier *copier, struct file_pages *pages, struct walrus_error *error)
{
    struct service_topic *topic = nullptr;
    struct walrus_copy_place place;
    enum walrus_code code = open_page(copier, pages->key, pages->count, nullptr, &topic, error);

    code = code == WALRUS_OK ? service_copy_find(topic, &place, error) : code;
    service_topic_close(topic);
    if (code != WALRUS_OK)
        return code;
    if (!ARRAY_RESERVE(&pages->items, &pages->capacity, pages->count + 1) ||
        (pages->items[pages->count] = (struct file_page){place.version, strdup(place.text)}).text == nullptr)
        return service_fail_memory(error, "read the ledger");
    pages->count++;
    return WALRUS_OK;
}

enum walrus_code file_pages_write(struct copier *copier, struct file_pages *pages, size_t number,
                                  const struct walrus_attributes *attributes, struct buffer *text,
                                  struct walrus_error *error)
{
    struct service_topic *topic = nullptr;

    buffer_append(text, ";", sizeof ";");
    if (text->failed || !ARRAY_RESERVE(&pages->items, &pages->capacity, number + 1))
        return service_fail_memory(error, "store the ledger");
    INVARIANT(number <= pages->count && text->length <= WALRUS_COPY_TEXT_MAX + 1);
    if (number == pages->count)
        pages->items[pages->count++] = (struct file_page){};
    struct file_page *page = &pages->items[number];
    if (page->text != nullptr && strcmp(page->text, text->chars) == 0)
        return WALRUS_OK;
    enum walrus_code code = open_page(copier, pages->key, number, attributes, &topic, error);
    if (code == WALRUS_OK && (code = service_copy_move(topic, page->version, 0, text->chars, error)) == WALRUS_OK) {
        free(page->text);
        *page = (struct file_page){page->version + 1, strdup(text->chars)};
    }
    service_topic_close(topic);
    return code;
}

void file_pages_free(struct file_pages *pages)
{
    for (size_t i = 0; i < pages->count; i++)
        free(pages->items[i].text);
    free(pages->items);
    *pages = (struct file_pages){};
}

/* ---- the index ---- */

const char *file_topic_name(const char *path, size_t bytes, char name[WALRUS_NAME_MAX + 2])
{
    size_t length = 0;

    for (size_t i = 0; i < bytes && length <= WALRUS_NAME_MAX; i++) {
        const bool is_reserved = (i == 0 || path[i - 1] == '/') && (path[i] == '.' || path[i] == '@');

        length +=
            (size_t)snprintf(name + length, WALRUS_NAME_MAX + 2 - length,
                             is_reserved || iscntrl((unsigned char)path[i]) ? "%%%02X" : "%c", (unsigned char)path[i]);
    }
    return name;
}

/* An item is the offset of the topic's name, a colon, the length of the path, a colon, and the path. */
static bool get_item(const char **at, char path[PATH_MAX], size_t *name_at)
{
    char *end = nullptr;

    *name_at = strtoull(*at, &end, 10);
    const size_t bytes = *end == ':' ? strtoull(end + 1, &end, 10) : 0;
    if (*end != ':' || bytes > strlen(end + 1) || *name_at == 0 || *name_at >= bytes || end[1] != '/')
        return false;
    (void)snprintf(path, PATH_MAX, "%.*s", (int)bytes, end + 1);
    *at = end + 1 + bytes;
    return *name_at < name_unpacked_bytes(path);
}

enum walrus_code file_index_read(struct copier *copier, struct file_pages *index,
                                 void (*visit)(struct copier *copier, const char *path, size_t name_at),
                                 struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    char path[PATH_MAX];
    size_t name_at = 0;

    file_pages_free(index);
    while ((code = file_pages_read(copier, index, error)) == WALRUS_OK) {
        INVARIANT(index->items != nullptr);
        for (const char *at = index->items[index->count - 1].text; get_item(&at, path, &name_at);)
            visit(copier, path, name_at);
    }
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

/* Adds the items of a page that stay. A log that has another path by now, or no rows, leaves. */
static void keep_items(struct copier *copier, const struct file_page *page, struct buffer *text)
{
    char path[PATH_MAX];
    char name[WALRUS_NAME_MAX + 2] = "";
    size_t name_at = 0;

    for (const char *at = page->text, *item = at; at != nullptr && get_item(&at, path, &name_at); item = at) {
        const size_t bytes = name_unpacked_bytes(path);
        struct route *route = nullptr;

        HASH_FIND_STR(copier->routes, file_topic_name(path + name_at, bytes - name_at, name), route);
        const bool is_same =
            route != nullptr && strlen(route->file->path) == bytes && memcmp(route->file->path, path, bytes) == 0;
        if (route == nullptr ||
            (is_same ? !file_log_is_retired(route->file) : route->file->ledger.standing != LOG_OURS))
            buffer_append(text, item, (size_t)(at - item));
    }
}

enum walrus_code file_index_update(struct copier *copier, struct file_pages *index, struct walrus_error *error)
{
    const struct walrus_attributes attributes = {S_IRUSR | S_IWUSR, geteuid(), getegid()};
    struct route *route = copier->routes;
    struct buffer text = {};
    enum walrus_code code = WALRUS_OK;

    for (size_t i = 0; code == WALRUS_OK && (i < index->count || route != nullptr); i++) {
        buffer_clear(&text);
        if (i < index->count)
            keep_items(copier, &index->items[i], &text);
        for (; route != nullptr; route = route->hh.next) {
            struct file_log *log = route->file;
            char item[WALRUS_COPY_TEXT_MAX];

            if (!file_log_awaits_index(log))
                continue;
            const size_t bytes = (size_t)snprintf(item, sizeof item, "%zu:%zu:%s%s", log->match.name_at,
                                                  strlen(log->path) + strlen(log->ending), log->path, log->ending);
            if (bytes < sizeof item && text.length + bytes >= sizeof item)
                break;
            buffer_append(&text, item, bytes < sizeof item ? bytes : 0);
            log->is_indexed = true;
        }
        if (i == index->count && text.length == 0)
            break;
        code = file_pages_write(copier, index, i, &attributes, &text, error);
    }
    buffer_free(&text);
    return code;
}
