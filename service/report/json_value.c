#include "service/report/json_value.h"

#include <stdio.h>
#include <string.h>

#include "service/base/escape.h"
#include "service/report/json.h"

json_t *json_u64(uint64_t value)
{
    return value > INT64_MAX ? json_null() : json_integer((json_int_t)value);
}

json_t *json_text(const void *data, size_t length)
{
    return json_stringn(length == 0 ? "" : data, length);
}

static json_t *string_of(struct buffer *text)
{
    json_t *string = text->failed ? NULL : json_stringn_nocheck(text->chars, text->length);
    buffer_free(text);
    return string;
}

json_t *json_name(const char *name)
{
    struct buffer text = {0};
    json_t *string = json_string(name);
    if (string != NULL)
        return string;
    for (size_t left = strlen(name), step = 0; left > 0; name += step, left -= step) {
        step = utf8_character_length(name, left);
        buffer_append(&text, name, step);
        if (step == 0)
            buffer_printf(&text, "\\x%02x", (unsigned char)name[step++]);
    }
    return string_of(&text);
}

bool json_set_bytes(json_t *object, const char *text_member, const char *base64_member, const void *data, size_t length)
{
    struct buffer text = {0};
    json_t *string = json_text(data, length);
    if (string != NULL)
        return json_object_set_new_nocheck(object, text_member, string) == 0;
    json_add_base64(&text, data, length);
    return json_object_set_new_nocheck(object, base64_member, string_of(&text)) == 0;
}

bool json_set_payload(json_t *object, const void *data, size_t length)
{
    return json_set_bytes(object, "data", "base64", data, length);
}

json_t *json_with_figures(json_t *object, const struct figures *figures)
{
    for (size_t i = 0; object != NULL && i < figures->count; i++) {
        const struct figure *figure = &figures->items[i];
        if ((figure->places & FIGURE_IN_JSON) == 0)
            continue;
        json_t *value;
        if (figure->kind == FIGURE_WORDS)
            value = json_name(figure->words);
        else if (figure->kind == FIGURE_FLAG)
            value = json_boolean(figure->number != 0);
        else
            value = json_u64(figure->number);
        if (json_object_set_new_nocheck(object, figure->key, value) != 0) {
            json_decref(object);
            object = NULL;
        }
    }
    return object;
}

struct sink {
    json_dump_callback_t write;
    void *context;
};

/* Of a valid character with two or three bytes. */
static unsigned code_point(const uint8_t *at, size_t length)
{
    if (length == 2)
        return (at[0] & 0x1fU) << 6 | (at[1] & 0x3fU);
    return (at[0] & 0x0fU) << 12 | (at[1] & 0x3fU) << 6 | (at[2] & 0x3fU);
}

/*
 * jansson leaves the control characters beyond ASCII as they are, and a terminal would obey them. It never splits a
 * character between calls.
 */
static int write_escaped(const char *data, size_t length, void *context)
{
    const struct sink *sink = context;
    size_t written = 0;
    for (size_t at = 0; at < length; at++) {
        const uint8_t *lead = (const uint8_t *)data + at;
        uint64_t word = UINT64_MAX;
        if (length - at >= sizeof word)
            memcpy(&word, lead, sizeof word);
        if ((word & UINT64_C(0x8080808080808080)) == 0) {
            at += sizeof word - 1;
            continue;
        }
        size_t bytes = *lead >= 0xc2 ? utf8_character_length(lead, length - at) : 0;
        if (bytes == 0 || escape_plain_length(lead, bytes) == bytes)
            continue;
        char escape[16];
        int escape_length = snprintf(escape, sizeof escape, "\\u%04x", code_point(lead, bytes));
        if (sink->write(data + written, at - written, sink->context) != 0 ||
            sink->write(escape, (size_t)escape_length, sink->context) != 0)
            return -1;
        written = at + bytes;
    }
    return sink->write(data + written, length - written, sink->context);
}

int json_write_text(const char *text, size_t length, json_dump_callback_t write, void *context)
{
    return write_escaped(text, length, &(struct sink){write, context});
}

static json_t *json_of_rule(const struct rule *rule, const void *rules)
{
    char room[RULE_TEXT_MAX];
    if (rule->type == RULE_SWITCH)
        return json_boolean(rule_load_number(rule, rules) != 0);
    if (rule->type == RULE_COUNT || rule->type == RULE_TIME_MS)
        return json_u64(rule_load_number(rule, rules));
    if ((rule->type == RULE_TOPIC_NAME || rule->type == RULE_RATE) && rule_is_default(rule, rules))
        return json_null();
    return json_name(rule_text(rule, rules, room));
}

json_t *json_with_rules(json_t *object, const struct rule_table *table, const void *rules, unsigned which)
{
    char key[RULE_KEY_MAX];
    for (unsigned row = 0; row < table->count; row++) {
        const struct rule *rule = &table->rows[row];
        if ((which & RULE_BIT(row)) == 0)
            continue;
        bool failed = json_object_set_new(object, rule->json_key, json_of_rule(rule, rules)) != 0;
        if (!failed && rule_can_inherit(rule))
            failed = json_object_set_new(object, rule_inherited_key(rule, key),
                                         json_boolean(rule_is_inherited(rule, rules))) != 0;
        if (failed) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

bool json_write(json_t *value, json_dump_callback_t write, void *context)
{
    struct sink sink = {write, context};
    bool written = value != NULL && json_dump_callback(value, write_escaped, &sink,
                                                       JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(9)) == 0;
    json_decref(value);
    return written;
}

static int append(const char *data, size_t length, void *context)
{
    struct buffer *buffer = context;
    buffer_append(buffer, data, length);
    return buffer->failed ? -1 : 0;
}

void json_add(struct buffer *buffer, json_t *value)
{
    buffer->failed = !json_write(value, append, buffer);
}

json_t *json_of_buffer(struct buffer *text)
{
    buffer_append(text, "", 1);
    json_t *value = text->failed ? nullptr : json_name(text->chars);
    buffer_free(text);
    return value;
}
