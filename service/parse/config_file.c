#include "service/parse/config_file.h"

#include <ctype.h>
#include <string.h>

#include "service/parse/words.h"

void config_begin(struct config_reader *reader, const char *text, size_t length)
{
    reader->line = 0;
    reader->problem = NULL;
    reader->at = text;
    reader->end = length > 0 ? text + length : text;
}

/* Moves past one line, and returns its length without the line end. */
static size_t take_line(struct config_reader *reader)
{
    const char *start = reader->at;
    const char *stop = start;
    while (stop < reader->end && *stop != '\n' && *stop != '\r') {
        stop++;
    }
    bool is_crlf = reader->end - stop >= 2 && stop[0] == '\r' && stop[1] == '\n';
    reader->at = stop + (stop < reader->end) + is_crlf;
    reader->line++;
    return (size_t)(stop - start);
}

static size_t length_before_comment(const char *text, size_t length)
{
    for (size_t i = 1; i < length; i++) {
        if (text[i] == '#' && (text[i - 1] == ' ' || text[i - 1] == '\t')) {
            return i;
        }
    }
    return length;
}

/* Narrows the text after `=` to the value. Returns NULL or the problem. */
static const char *find_value(const char **value, size_t *length)
{
    size_t trimmed_length = *length;
    const char *trimmed = word_trim(*value, &trimmed_length);
    if (trimmed_length == 0 || (trimmed[0] != '"' && trimmed[0] != '\'')) {
        *length = length_before_comment(*value, *length);
        *value = word_trim(*value, length);
        return NULL;
    }
    const char *closing = memchr(trimmed + 1, trimmed[0], trimmed_length - 1);
    if (closing == NULL) {
        return "the value has no closing quote";
    }
    size_t rest_length = trimmed_length - (size_t)(closing + 1 - trimmed);
    const char *rest = word_trim(closing + 1, &rest_length);
    *value = trimmed + 1;
    *length = (size_t)(closing - *value);
    return rest_length == 0 || rest[0] == '#' ? NULL : "unexpected text after the closing quote";
}

static const char *split(struct config_reader *reader, const char *line, size_t length)
{
    size_t key_length = length_before_comment(line, length);
    const char *equals = memchr(line, '=', key_length);
    const char *value = equals != NULL ? equals + 1 : line + length;
    size_t value_length = (size_t)(line + length - value);
    const char *problem = find_value(&value, &value_length);
    if (problem != NULL) {
        return problem;
    }
    key_length = equals != NULL ? (size_t)(equals - line) : key_length;
    const char *key = word_trim(line, &key_length);
    if (key_length + value_length > CONFIG_LINE_BYTES_MAX) {
        return "the line is longer than 4096 bytes";
    }
    for (size_t i = 0; i < key_length; i++) {
        reader->buffer[i] = (char)tolower((unsigned char)key[i]);
    }
    reader->buffer[key_length] = '\0';
    char *value_copy = reader->buffer + key_length + 1;
    memcpy(value_copy, value, value_length);
    value_copy[value_length] = '\0';
    reader->key = reader->buffer;
    reader->value = equals != NULL ? value_copy : NULL;
    return NULL;
}

bool config_next(struct config_reader *reader)
{
    while (reader->problem == NULL && reader->at < reader->end) {
        const char *line = reader->at;
        size_t length = take_line(reader);
        if (memchr(line, '\0', length) != NULL) {
            reader->problem = "the line contains a zero byte; save the text as UTF-8, not UTF-16";
            break;
        }
        line = word_trim(line, &length);
        if (length > 0 && line[0] != '#') {
            reader->problem = split(reader, line, length);
            return reader->problem == NULL;
        }
    }
    return false;
}
