/* connection.h: the one NATS connection of a client command. It blocks, and is built on the codec library.
 *
 * The first call that needs the connection opens it, with the settings of settings.h. A lost connection and
 * an -ERR of the server end the process, unless connection_enable_reconnect was called, or the server has
 * closed the connection as stale while the command was blocked. Deadlines are monotonic ns.
 *
 * Limits: a received message may have 128 MiB, and a command may hold 64 subscriptions. */
#ifndef SERVER_CLI_CONNECTION_H
#define SERVER_CLI_CONNECTION_H

#include "server/commands/cli/cli.h"

#include <midge/info.h>

#define CONNECTION_OUTAGE_MAX (120 * NS_PER_SECOND)

enum { STATUS_DENIED = 403, STATUS_NO_RESPONDERS = 503, CONNECTION_INBOX_SID = 1 };

/* Received messages live in the scope in which they were received. */
struct nats_message {
    slice subject, reply, headers, payload;
    unsigned status; /* The status code of the header block, or 0. */
    slice description;
    unsigned sid;
};

/* Connects to the first server that accepts the login. With `login` false it stops after a server's INFO if
 * that server requires credentials or TLS, and verifies a certificate only if the settings demand TLS.
 * Returns NULL on success. Otherwise it returns the last login refusal or, if there was none, the last
 * connection error. */
const char *connection_try(bool login);
bool connection_is_logged_in(void);
/* Returns the inbox prefix from the settings, or else the one that the server names for this user, or
 * "_INBOX". */
const char *connection_inbox_prefix(void);
/* Returns whether the server says that this user has grants. */
bool connection_has_grants(void);
void connection_close(void);
/* Logs in once more, on a socket that the caller then uses and closes. Returns the bytes that have already
 * arrived after the login. */
struct cli_socket;
slice connection_open_another(struct cli_socket *);
/* Closes the connection, and makes the next one go to `urls` instead of the configured servers. The text is
 * borrowed. With `ignores_tls_options`, TLS is used only if a URL or the server demands it. */
void connection_use(const char *urls, bool ignores_tls_options);
/* Returns whether the connection uses TLS. */
bool connection_is_secure(void);
/* Returns the server's host and port, which are valid until the next connection. */
slice connection_address(void);
/* Returns the bytes that a message may have: the server's max_payload, or this program's limit if the server
 * has none. */
int64_t connection_max_payload(void);
/* Reads a file as cli_read_file does, but no more than the server takes in one message. */
slice connection_read_payload(const char *path);
/* From here on a lost connection is opened again, with its subscriptions, for up to CONNECTION_OUTAGE_MAX. */
void connection_enable_reconnect(void);
/* While this is on, a permissions violation is returned as a reply with STATUS_DENIED to the pending
 * request. */
void connection_expect_denial(bool on);
const struct codec_info *connection_info(void);

/* `queue` may be NULL. Returns the subscription's sid. */
unsigned connection_subscribe(slice subject, const char *queue);
void connection_unsubscribe(unsigned sid);
/* Returns a new reply subject. Messages to it arrive without a further subscription. */
slice connection_inbox(void);
/* `reply` and `headers` may be empty. */
void connection_publish(slice subject, slice reply, slice headers, slice payload);
/* From now on publishes an empty message every `interval`, while the command waits for the server. */
void connection_publish_periodically(slice subject, int64_t interval);
/* Returns the name of the user's account, or an empty slice if the server does not send it. */
slice connection_account(void);
/* Returns after the server has processed all that was sent. Messages that arrive meanwhile are kept. */
void connection_flush(void);
/* Waits for this long, and replies to the server's PINGs. Messages that arrive meanwhile are kept. */
void connection_sleep(int64_t ns);
/* Receives the next message. Returns false at the deadline. */
bool connection_next(struct nats_message *m, int64_t deadline);
/* Receives the next message on this reply subject, and drops those for other reply subjects. Messages of
 * subscriptions are kept. */
bool connection_await(slice inbox, struct nats_message *m, int64_t deadline);
/* Sends a request and waits for its first reply, which may have STATUS_NO_RESPONDERS. */
bool connection_request(slice subject, slice headers, slice payload, struct nats_message *m,
                        int64_t deadline);

/* Returns the deadline of an operation that begins now. */
int64_t connection_deadline(void);
/* Returns the subject, and fails if it is not valid. Only a `pattern` may have wildcards. */
slice connection_subject(const char *text, bool pattern);

#endif
