/* stored.h: reads the metadata files (meta.inf) of stored streams and consumers, as a server needs them.
 *
 * Problems are logged with the Go server's texts. A configuration that needs a newer server is read too, and
 * marked as offline with a reason. The rules of root.h apply. */
#ifndef JETSTREAM_STORED_H
#define JETSTREAM_STORED_H

#include "base/log.h"
#include "jetstream/config/consumer_config.h"
#include "jetstream/directory/root.h"

#define LOAD_REASON (JS_FAILURE_TEXT + 64)

/* The account whose files are read. */
struct stored_account {
    const struct store_root *root;
    struct log *log;
    slice name;
    bool *no_memory; /* NULL, or set if a listing or a document cannot be read for lack of memory */
    /* If not NULL, it is set when stored_read_consumers misses a consumer for lack of memory or a disk
     * error. */
    bool *unreadable;
};

/* A list of consumers that were read from disk; NULL is the empty list. It has one owner at a time. */
struct found_consumer {
    struct found_consumer *next;
    struct consumer_config config;
    slice name; /* points into `config` or `own_name` */
    char own_name[JS_NAME_MAX];
    int64_t created;
    char offline[LOAD_REASON]; /* why this server cannot run it; empty: it can */
    struct codec_out state;    /* JSON; the node sets it after a restore in a cluster */
};
void stored_free_consumers(struct found_consumer *);

/* Reads a stream's configuration, which the caller frees, and repairs mistakes that older servers accepted.
 * `offline` gets the reason why this server cannot run the stream, or is empty. Returns false, and no
 * configuration, if the file is unusable. */
bool stored_read_config(struct stored_account, const char *dir, const char *name, int64_t *created,
                        struct stream_config *, char offline[LOAD_REASON]);
/* Reads a stream's configuration as it is, which the caller frees, and returns its creation time. Returns
 * STORE_TIME_NONE, and no configuration, if there is no readable one. */
int64_t stored_read_stream(struct stored_account, slice stream, struct stream_config *);
/* Reads the consumer in the subdirectory `name` of `dir`. Returns a list of one for the caller, or NULL. */
struct found_consumer *stored_read_consumer(struct stored_account, const char *dir, const char *stream,
                                            const char *name);
/* Returns whether a consumer is stored, readable or not. The remains of an interrupted creation do not count.
 */
bool stored_has_consumer(const struct store_root *, const char *stream_dir, slice name);
struct files_list;
/* Lists a directory. A missing one is empty; any other failure is logged and returns false. */
bool stored_list_dir(struct stored_account, const char *dir, struct files_list *);
/* Returns the readable consumers of a stream. */
struct found_consumer *stored_read_consumers(struct stored_account, slice stream);
/* Returns the creation time of a stream, or of its consumer if that name is not empty. Returns
 * STORE_TIME_NONE if there is no readable metadata. */
int64_t stored_created(struct stored_account, slice stream, slice consumer);
/* Logs why a stream or consumer stays offline. `consumer` is empty for a stream. */
void stored_log_unsupported(struct stored_account, const char *dir, const char *stream, slice consumer,
                            const char *why);

#endif
