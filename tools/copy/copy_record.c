#include "tools/copy/copy_record.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "service/base/crc.h"
#include "tools/copy/copy_target.h"

constexpr size_t KEY_BYTES = sizeof "01234567:" - 1;
constexpr size_t SLOT_BYTES = sizeof "01234567:0123456789abcdef " - 1;
constexpr unsigned WRITES_MAX = 8; /* while other copies of this source write too */
constexpr uint64_t KEPT_BYTES = 4096;
constexpr int ARGUMENT_BYTES_MAX = 150;

static enum walrus_code open_named(struct copier *copier, const char *part, bool creates, struct service_topic **topic,
                                   struct walrus_error *error)
{
    char host[HOST_NAME_MAX + 1] = "";
    char name[WALRUS_NAME_MAX + 2];
    struct walrus_topic_settings settings;

    /* With --into, the directory names the source. A container may get another host name at each start. */
    (void)gethostname(host, sizeof host - 1);
    (void)snprintf(name, sizeof name, "%s%s" COPY_RECORD_PREFIX "%s%s" COPY_RECORD_SUFFIX, copier->into,
                   copier->into[0] != '\0' ? "/" : "", copier->into[0] != '\0' ? "source" : host, part);
    walrus_topic_settings_init(&settings);
    settings.attributes.mode = 0644;
    settings.framing = WALRUS_FRAMING_WRITE;
    settings.retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, KEPT_BYTES};
    const enum walrus_code code = service_topic_open(copier->target, name, 0, nullptr, topic, error);
    return code == WALRUS_E_NOT_FOUND && creates ? copy_target_create(copier, name, nullptr, &settings, topic, error)
                                                 : code;
}

static enum walrus_code open_record(struct copier *copier, struct walrus_error *error)
{
    return copier->record != nullptr ? WALRUS_OK : open_named(copier, "", true, &copier->record, error);
}

static bool has_worked(struct copier *copier, enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK)
        return true;
    if (!copier->has_told_of_record && code != WALRUS_E_TIMED_OUT && code != WALRUS_E_IO && code != WALRUS_E_DELETED) {
        cli_note(copier->cli, "the target will not show when it has last heard from this source: %s", error->message);
        copier->has_told_of_record = true;
    }
    service_topic_close(copier->record);
    copier->record = nullptr;
    return false;
}

/* Topics and files have different times, and another --exclude leaves out other archives. */
static const char *key_of(const struct copier *copier, unsigned argument, char key[KEY_BYTES + 1])
{
    const char *text = copier->cli->arguments[argument];
    const uint32_t sum = copier->has_files ? 1 : crc32_sum(0, copier->excluded.bytes, copier->excluded.length);

    (void)snprintf(key, KEY_BYTES + 1, "%08" PRIx32 ":", crc32_sum(sum, text, strlen(text)));
    return key;
}

static enum walrus_code find_place(struct copier *copier, struct walrus_copy_place *place, struct walrus_error *error)
{
    const enum walrus_code code = open_record(copier, error);

    return code == WALRUS_OK ? service_copy_find(copier->record, place, error) : code;
}

static void write_slot(struct copier *copier, const char *key, uint64_t number)
{
    struct walrus_error error;
    enum walrus_code code = WALRUS_E_RANGE;

    for (unsigned i = 0; i < WRITES_MAX && code == WALRUS_E_RANGE; i++) {
        struct walrus_copy_place place;
        char text[WALRUS_COPY_TEXT_MAX / SLOT_BYTES * SLOT_BYTES + 1];

        if ((code = find_place(copier, &place, &error)) != WALRUS_OK)
            break;
        char *old = strstr(place.text, key);
        if (old != nullptr && strlen(old) >= SLOT_BYTES)
            memmove(old, old + SLOT_BYTES, strlen(old + SLOT_BYTES) + 1);
        (void)snprintf(text, sizeof text, "%s%016" PRIx64 " %.*s", key, number, (int)(sizeof text - 1 - SLOT_BYTES),
                       place.text);
        code = service_copy_move(copier->record, place.version, place.copied, text, &error);
    }
    (void)has_worked(copier, code, &error);
}

void copy_record_write(struct copier *copier, unsigned argument, uint64_t time_ns)
{
    char key[KEY_BYTES + 1];

    copier->arguments[argument].since_ns = time_ns;
    write_slot(copier, key_of(copier, argument, key), time_ns);
}

bool copy_record_read(struct copier *copier, struct walrus_error *error)
{
    struct walrus_copy_place place;
    char key[KEY_BYTES + 1];

    if (copier->target_id != 0 || copier->has_told_of_record)
        return true;
    if (!has_worked(copier, find_place(copier, &place, error), error))
        return copier->has_told_of_record;
    copier->target_id = place.log_id;
    for (unsigned i = 0; i < copier->cli->argument_count; i++) {
        struct copy_argument *argument = &copier->arguments[i];
        const char *slot = strstr(place.text, key_of(copier, i, key));

        if (slot != nullptr)
            *argument = (struct copy_argument){.since_ns = strtoull(slot + KEY_BYTES, nullptr, 16)};
        else if (copier->has_files && !argument->is_file)
            copy_record_write(copier, i, argument->since_ns);
    }
    return true;
}

/* Only a follower's entries have bytes, so the target knows whether it may expect more. */
static enum walrus_code append_greeting(const struct copier *copier, struct service_topic *topic,
                                        struct walrus_receipt *receipt, struct walrus_error *error)
{
    return service_append(topic, "follows", copier->follows ? strlen("follows") : 0, 0, receipt, error);
}

/* The part is named after the first argument, so it stays the same when the user adds others. */
static enum walrus_code greet_own_part(struct copier *copier, bool creates, struct walrus_error *error)
{
    const char *argument = copier->cli->argument_count > 0 ? copier->cli->arguments[0] : "";
    char part[1 + ARGUMENT_BYTES_MAX + 1];
    struct service_topic *topic = nullptr;

    (void)snprintf(part, sizeof part, "%c%.*s", COPY_RECORD_PART, ARGUMENT_BYTES_MAX, argument + strspn(argument, "/"));
    for (char *at = part; *at != '\0'; at++)
        *at = *at == '/' || iscntrl((unsigned char)*at) ? ':' : *at;
    enum walrus_code code = open_named(copier, part, creates, &topic, error);
    if (code == WALRUS_OK)
        code = append_greeting(copier, topic, nullptr, error);
    service_topic_close(topic);
    return code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NAME_TOO_LONG ? WALRUS_OK : code;
}

bool copy_record_greet(struct copier *copier, struct walrus_error *error)
{
    struct walrus_receipt receipt = {};
    enum walrus_code code = open_record(copier, error);

    if (code == WALRUS_OK)
        code = append_greeting(copier, copier->record, &receipt, error);
    /* The entries of another copy would hide it if this one stopped. */
    const bool is_shared = copier->record_end != 0 && receipt.sequence > copier->record_end;
    copier->record_end = code == WALRUS_OK ? receipt.sequence + 1 : 0;
    if (code == WALRUS_OK)
        code = greet_own_part(copier, is_shared, error);
    return has_worked(copier, code, error);
}
