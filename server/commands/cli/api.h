/* api.h: requests to the JetStream API. A subject is given without the prefix, as "STREAM.INFO.S".
 *
 * Within the timeout a request is sent again after error 10008, with which a cluster says that it is electing
 * a leader. Replies live in the current scope (cli.h). */
#ifndef SERVER_CLI_API_H
#define SERVER_CLI_API_H

#include "server/commands/cli/connection.h"
#include <stdckdint.h>

enum {
    API_STREAM_NOT_FOUND = 10059,
    API_STREAM_OFFLINE_REASON = 10194,
    API_CONSUMER_NOT_FOUND = 10014,
    API_NO_MESSAGE = 10037,
    API_INVALID_JSON = 10025,
    API_WRONG_LAST_SEQUENCE = 10071,
    API_WRONG_LAST_SEQUENCE_IN_FLIGHT = 10164,
    API_TOO_MANY_REPLICAS = 10126
};

/* Returns the API subject for `suffix`, with the configured prefix. */
slice api_subject(slice suffix);
/* Sends a request and returns the reply, which may hold an error. Fails if no reply arrives. Returns an empty
 * slice after an expected permission denial (connection.h). */
slice api_try(slice suffix, slice body);
slice api_try_with_headers(slice suffix, slice headers, slice body);
/* Like api_try, for an idempotent request. The request is repeated during an outage until a server is
 * back. */
slice api_try_through_outage(slice suffix, slice body);
/* Sends a request to a whole subject. Returns the reply if it is a JSON object, which may hold an error.
 * Returns an empty slice if the user may not send it, or nothing replies. */
slice api_optional(slice subject, slice body);
/* Returns the err_code of a reply, -1 for an error without one, and 0 for a success. */
int64_t api_error(slice reply);
/* Returns the reply, or fails if it holds an error. `what`, such as "stream ORDERS", begins the error
 * message. */
slice api_check(slice reply, slice what);
static inline slice api_call(slice what, slice suffix, slice body)
{
    return api_check(api_try(suffix, body), what);
}
/* Returns the stream's info, or an empty slice if the stream does not exist. Fails on any other error. */
slice api_stream_info(const char *name);
/* Returns the array `member` of all pages of a list. Prints the names of offline items on stderr. */
slice api_list(slice what, slice suffix, slice body, const char *member);
/* Like api_list, but fails if an item is offline. */
slice api_whole_list(slice what, slice suffix, const char *member);
/* Returns the infos of all streams like api_whole_list, or an empty slice if the user may not list them. */
slice api_streams_if_allowed(void);
/* Returns whether a value of a list's `offline` says that the server has no files of that stream. */
bool api_lacks_directory(slice reason);
/* Publishes to a stream and returns the PubAck. The message is sent again after "no responders", and also
 * after a missing reply if it has a Nats-Msg-Id. */
slice api_publish(slice subject, slice headers, slice payload);
/* Like api_publish, but the returned PubAck may hold an error. */
slice api_try_publish(slice subject, slice headers, slice payload);
/* Returns whether the API is that of a server without a cluster. */
bool api_is_single_server(void);
/* Returns whether the API is that of a Go server. A leaf node may pass it on to another kind of server. */
bool api_is_go_server(void);
/* Prints the `cluster` member of a stream's or consumer's info. */
void api_print_cluster(slice info);
/* Prints a configuration's metadata, without the server's own keys. */
void api_print_metadata(slice config);
/* Returns whether a consumer's configuration has midge's settings, which this server would store and ignore.
 */
bool api_needs_midge(slice config);
/* Fails if the configuration of the stream, or of its `consumer` if that is not NULL, differs from `config`.
 * Call it after a confirmation prompt, because an update sends a whole configuration and would undo a change
 * made meanwhile. Returns the present info. If prompts are skipped it does nothing, and returns an empty
 * slice. */
slice api_check_unchanged(const char *stream, const char *consumer, slice config);
/* Creates or updates a consumer, and returns its info. `action` is "create" or "update". */
slice api_put_consumer(slice what, const char *stream, const char *name, slice config, const char *action);
/* Like api_put_consumer, but the reply may hold an error. */
slice api_try_put_consumer(const char *stream, const char *name, slice config, const char *action);

/* Adds numbers from a server's replies. A sum that does not fit is clamped. */
static inline int64_t api_sum(int64_t a, int64_t b)
{
    int64_t sum;
    return !ckd_add(&sum, a, b) ? sum : b < 0 ? INT64_MIN : INT64_MAX;
}

#endif
