/* api.h: requests to the JetStream API. A subject is given without the prefix, as "STREAM.INFO.S".
 *
 * Within the timeout a request is sent again after error 10008, with which a cluster says that it is electing
 * a leader. Replies live in the current scope (cli.h). */
#ifndef SERVER_CLI_API_H
#define SERVER_CLI_API_H

#include "server/cli/connection.h"

enum {
    API_STREAM_NOT_FOUND = 10059,
    API_CONSUMER_NOT_FOUND = 10014,
    API_NO_MESSAGE = 10037,
    API_TOO_MANY_REPLICAS = 10126
};

/* Returns the whole subject. */
slice api_subject(slice suffix);
/* Returns the reply, which may hold an error. Fails if there is none. It is empty after an expected denial
 * (connection.h). */
slice api_try(slice suffix, slice body);
/* The same for a request that may be carried out twice. It is repeated until a server is back. */
slice api_try_through_outage(slice suffix, slice body);
/* Sends a request to a whole subject. Returns the reply if it is a JSON object, which may hold an error.
 * Returns an empty slice if the user may not send it, or nothing replies. */
slice api_optional(slice subject, slice body);
/* Returns the err_code of a reply, -1 for an error without one, and 0 for a success. */
int64_t api_error(slice reply);
/* Returns the reply, and fails if it holds an error. `what` begins that line, such as "stream ORDERS". */
slice api_check(slice reply, slice what);
static inline slice api_call(slice what, slice suffix, slice body)
{
    return api_check(api_try(suffix, body), what);
}
/* Returns an empty slice if the stream does not exist, and fails on any other error. */
slice api_stream_info(const char *name);
/* Returns the array `member` of all pages of a list. Names what the cluster could not reach on stderr. */
slice api_list(slice what, slice suffix, slice body, const char *member);
/* The same, but it fails instead of leaving anything out. */
slice api_whole_list(slice what, slice suffix, const char *member);
/* Publishes to a stream and returns the PubAck. It sends the message again after "no responders", and after
 * silence too if it has a Nats-Msg-Id. */
slice api_publish(slice subject, slice headers, slice payload);
/* The same, but the PubAck may hold an error. */
slice api_try_publish(slice subject, slice headers, slice payload);
/* Returns whether the API is that of a server without a cluster. */
bool api_is_single_server(void);
/* Prints the `cluster` member of a stream's or consumer's info. */
void api_print_cluster(slice info);
/* Prints a configuration's metadata, without the server's own keys. */
void api_print_metadata(slice config);
/* Returns whether a consumer's configuration has midge's settings, which this server would store and ignore.
 */
bool api_needs_midge(slice config);
/* An update sends a whole configuration. So after a question has been answered, this fails if the stream, or
 * else its `consumer`, no longer has the one that was read. If questions are skipped it does nothing. */
void api_check_unchanged(const char *stream, const char *consumer, slice config);
/* Returns the consumer's info. `action` is "create" or "update". */
slice api_put_consumer(slice what, const char *stream, const char *name, slice config, const char *action);
/* The same, but the reply may hold an error. */
slice api_try_put_consumer(const char *stream, const char *name, slice config, const char *action);

/* Adds numbers from a server's replies. A sum that does not fit is clamped. */
static inline int64_t api_sum(int64_t a, int64_t b)
{
    int64_t sum;
    return !__builtin_add_overflow(a, b, &sum) ? sum : b < 0 ? INT64_MIN : INT64_MAX;
}

#endif
