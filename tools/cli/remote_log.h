/* remote_log.h - opens the log that -D walrus://... names, with the credential and the timeout of the command line. */
#ifndef WALRUS_TOOLS_REMOTE_LOG_H
#define WALRUS_TOOLS_REMOTE_LOG_H

#include "service/core/service.h"
#include "service/net/log_url.h"

/* Take the values of --credential and --remote-timeout. The texts must outlive the process's use of the log. */
void remote_log_set_credential(const char *path);
void remote_log_set_timeout(const char *text);

/* The file of --credential or WALRUS_CREDENTIAL, or NULL. */
const char *remote_log_credential(void);

/* The value of --remote-timeout or WALRUS_REMOTE_TIMEOUT, or NULL. */
const char *remote_log_timeout(void);

/* As service_open_client(). WALRUS_E_INVALID for a mistake on the command line. Once stop_signal() is not 0, calls stop
 * waiting. */
enum walrus_code remote_log_open(const struct walrus_options *options, int (*stop_signal)(void), struct service **log,
                                 struct walrus_error *error);

/*
 * For a command that reconnects by itself: from now on, a call fails as soon as no address of its log answers.
 * remote_log_has_outage() says whether that is so now, for any log.
 */
void remote_log_give_up_early(void);
bool remote_log_has_outage(void);

/* How much the credential, if there is one, suggests that -D means a server. */
enum url_suspicion remote_log_suspicion(void);

#endif
