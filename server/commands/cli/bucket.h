/* bucket.h: what key-value buckets and object stores share. Each is a stream in the form that the NATS client
 * libraries use. Results live in the current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_BUCKET_H
#define SERVER_CLI_BUCKET_H

#include "server/commands/cli/arguments.h"

#define BUCKET_NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"
/* The name of a bucket's stream is one of these prefixes, followed by the bucket's name. */
#define KV_PREFIX     "KV_"
#define OBJECT_PREFIX "OBJ_"

enum { BUCKET_HISTORY_MAX = 64 };
enum bucket_kind { BUCKET_KV, BUCKET_OBJECTS };

/* The flags of bucket_add for mirrors and sources. */
extern const struct flag bucket_origin_flags[];

bool bucket_name_is_valid(const char *name);
/* Returns the first operand, and fails if it is not a valid bucket name. */
const char *bucket_operand(void);
const char *bucket_stream(enum bucket_kind, const char *name);
/* Returns the stream configuration of a new bucket without limits. */
slice bucket_config(enum bucket_kind, const char *name);
/* Sends "STREAM.VERB.<its stream>", and returns the reply, which holds no error. */
slice bucket_call(enum bucket_kind, const char *name, const char *verb, slice body);

/* These functions run a command on the bucket that the first operand names. bucket_print_list covers all
 * buckets. */
void bucket_add(enum bucket_kind);
void bucket_edit(enum bucket_kind);
void bucket_print_info(enum bucket_kind);
void bucket_delete(enum bucket_kind);
void bucket_print_list(enum bucket_kind);

#endif
