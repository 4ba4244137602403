#include "service/net/log_url.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "service/base/shell_word.h"
#include "service/core/service.h"
#include "service/net/address_list.h"

bool client_is_url(const char *text)
{
    return text != NULL && strncmp(text, CLIENT_SCHEME, strlen(CLIENT_SCHEME)) == 0;
}

static bool is_ip_or_localhost(const char *text, size_t length)
{
    char host[ADDRESS_MAX];
    struct in6_addr number;
    size_t brackets = length >= 2 && text[0] == '[' && text[length - 1] == ']';
    (void)snprintf(host, sizeof host, "%.*s", (int)(length - 2 * brackets), text + brackets);
    return strcasecmp(host, "localhost") == 0 || inet_pton(AF_INET, host, &number) == 1 ||
           inet_pton(AF_INET6, host, &number) == 1;
}

/* Leaves out the colon of "localhost:", whose port a space has cut off. */
static size_t host_length(const char *text)
{
    size_t length = strlen(text);
    return length > 1 && text[length - 1] == ':' && text[length - 2] != ':' ? length - 1 : length;
}

/* As :8080, which many servers take for a port of this machine. */
static bool is_bare_port(const char *text)
{
    return text[0] == ':' && strlen(text + 1) > 2 && strspn(text + 1, "0123456789") == strlen(text + 1);
}

/* As logs.example.com: two dots, and only letters between the last one and the port. */
static bool has_domain(const char *address)
{
    const char *dot = strrchr(address, '.');
    if (dot == NULL || dot == strchr(address, '.'))
        return false;
    const char *end = dot + 1;
    while (isalpha((unsigned char)*end))
        end++;
    return *end == ':';
}

/* The defaults of the Raft, client and Kafka ports, and their neighbours. */
static bool is_usual_port(unsigned long port)
{
    return (port >= 6000 && port < 6010) || (port >= 8080 && port < 8100) || (port >= 9090 && port < 9100);
}

static bool is_address(const char *list, enum url_suspicion suspicion)
{
    char first[ADDRESS_MAX];
    char second[ADDRESS_MAX];
    (void)address_list_next(&list, first);
    first[strcspn(first, "/")] = '\0';
    if (is_ip_or_localhost(first, host_length(first)))
        return suspicion >= SUSPECT_LOG;
    if (is_bare_port(first))
        return true;
    if (address_check(first, NULL) != WALRUS_OK)
        return false;
    const char *colon = strrchr(first, ':');
    if (is_ip_or_localhost(first, (size_t)(colon - first)))
        return true;
    /* A name that ends with a time of day, such as log-12:30, has too short a port. */
    if (strlen(colon + 1) <= 2 || address_check_reachable(first, NULL) != WALRUS_OK)
        return false;
    return suspicion >= SUSPECT_SET_CREDENTIAL || has_domain(first) || is_usual_port(strtoul(colon + 1, NULL, 10)) ||
           (address_list_next(&list, second) && address_check_reachable(second, NULL) == WALRUS_OK);
}

/* The addresses in a text that is meant for a server, or NULL. */
static const char *find_addresses(const char *path, enum url_suspicion suspicion)
{
    const char *text = path + strspn(path, " \"'<");
    const char *colon = text + strcspn(text, ":/");
    const char *rest = *colon == ':' ? colon + 1 + strspn(colon + 1, "/") : colon;
    bool names_walrus = strncasecmp(text, "walrus:", strlen("walrus:")) == 0;
    if (strncmp(colon, "://", 3) == 0 || (names_walrus && (colon[1] == '/' || is_address(rest, suspicion))))
        return rest;
    if (strncmp(text, "//", 2) == 0)
        text += 2;
    size_t user_length = strcspn(text, "@:/");
    if (text[user_length] == '@')
        text += user_length + 1;
    return is_address(text, suspicion) ? text : NULL;
}

static bool first_part_exists(const char *path)
{
    char part[PATH_MAX];
    size_t slashes = strspn(path, "/");
    (void)snprintf(part, sizeof part, "%.*s", (int)(slashes + strcspn(path + slashes, "/")), path);
    return access(part, F_OK) == 0;
}

/* What belongs after walrus:// for these addresses. */
static void suggest(const char *addresses, char *form, size_t size)
{
    char typed[80];
    (void)snprintf(typed, sizeof typed, "%.*s", (int)strcspn(addresses, "/\"'>\r\n"), addresses);
    char *cut = strstr(typed, ": ");
    if (cut != NULL)
        *cut = '\0';
    typed[host_length(typed)] = '\0';
    bool has_colon = strchr(typed, ':') != NULL;
    bool is_host = !has_colon || is_ip_or_localhost(typed, strlen(typed));
    if (is_host && has_colon && typed[0] != '[')
        (void)snprintf(form, size, "[%s]:PORT", typed);
    else
        (void)snprintf(form, size, "%s%s%s", is_bare_port(typed) ? "localhost" : "", typed, is_host ? ":PORT" : "");
}

enum walrus_code mistaken_url_check(const char *path, enum url_suspicion suspicion, struct walrus_error *error)
{
    const char *addresses = find_addresses(path, suspicion);
    char form[100] = "HOST:PORT";
    if (addresses != NULL)
        suggest(addresses, form, sizeof form);
    if (suspicion == SUSPECT_TYPED_CREDENTIAL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "a credential is for a server, but '%.60s' is a local directory; write walrus://%s for a "
                            "server, or leave out the credential",
                            path, form);
    if (addresses == NULL || (suspicion != SUSPECT_SET_CREDENTIAL && first_part_exists(path)))
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "'%.60s' looks like an address; write walrus://%s for a server, or ./%.100s for a directory",
                        path, form, SHELL_WORD(path));
}
