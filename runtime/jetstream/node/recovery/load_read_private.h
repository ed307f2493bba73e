/* load_read_private.h: reads the metadata files (meta.inf) of stored streams and consumers, for load.c.
 *
 * Problems are logged with the Go server's texts. A configuration that needs a newer server is read too, and
 * marked as offline with a reason.
 *
 * Owner thread: the API loop. The functions wait for the disk. */
#ifndef JETSTREAM_NODE_LOAD_READ_PRIVATE_H
#define JETSTREAM_NODE_LOAD_READ_PRIVATE_H

#include "jetstream/node/recovery/recovery.h"
#include "store/meta_file.h"

#define LOAD_REASON (JS_FAILURE_TEXT + 64)

struct found_consumer {
    struct found_consumer *next;
    struct consumer_config config;
    slice name; /* points into `config` or `own_name` */
    char own_name[JS_NAME_MAX];
    int64_t created;
    char offline[LOAD_REASON]; /* why this server cannot run it; empty: it can */
    struct codec_out state;    /* JSON; only of a restored consumer */
};

/* Reads and decrypts the metadata file in `dir`. Returns false if it is missing or damaged. The caller frees
 * `file` with meta_free in either case. */
bool load_document(const struct js_account *, const char *dir, const struct hash_key *, slice context,
                   bool check_sum, struct meta_file *file);
/* Reads a stream's configuration, which the caller frees, and repairs mistakes that older servers accepted.
 * `offline` gets the reason why this server cannot run the stream, or is empty. Returns false, and no
 * configuration, if the file is unusable. */
bool load_config(const struct js_account *, const char *dir, const char *name, int64_t *created,
                 struct stream_config *, char offline[LOAD_REASON]);
/* Reads the consumer in the subdirectory `name` of `dir`. Returns a list of one for the caller, or NULL. */
struct found_consumer *load_consumer(const struct js_account *, const char *dir, const char *stream,
                                     const char *name);
/* Logs why a stream or consumer stays offline. `consumer` is empty for a stream. */
void load_log_unsupported(const struct js_account *, const char *dir, const char *stream, slice consumer,
                          const char *why);

#endif
