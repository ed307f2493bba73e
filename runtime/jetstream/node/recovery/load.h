/* load.h: finds the streams and consumers of an account in the store directory.
 *
 * A standalone server recovers all of them. The API loop reads the metadata of a few streams in each turn,
 * and each stream then opens on its own loop. A stream is "unrecovered", and fails the health check, until it
 * has opened. A clustered server opens only what is assigned to it, and uses the functions for single
 * streams.
 *
 * Owner thread: the API loop, unless a function names another. Most functions wait for the disk. */
#ifndef JETSTREAM_NODE_LOAD_H
#define JETSTREAM_NODE_LOAD_H

#include "base/disk.h"
#include "jetstream/config/consumer_config.h"
#include "jetstream/config/stream_config.h"

struct hosted_stream;
struct js_account;
struct meta_stream;

/* ---- a whole account ---- */

/* Starts to recover the account's streams, and calls js_account_loaded after it has read all metadata.
 * On a server that has clients it reads all of it in this call. Returns false on allocation failure. */
bool js_load_begin(struct js_account *);
/* [also after the loops have ended] Frees the state of the account's recovery, if it has any. */
void js_load_end(struct js_account *);
/* [also after the loops have ended] Removes a stream from the unrecovered ones, or all for an empty name. */
void js_load_mark_recovered(struct js_account *, slice name);

/* ---- one stream ---- */

/* Writes the path of a stream's directory. Returns false if it is too long. */
bool js_load_dir(const struct js_account *, const char *stream, char dir[DISK_PATH_MAX]);
/* Reads a stream's stored configuration, which the caller frees, and returns its creation time. Returns
 * STORE_TIME_NONE, and no configuration, if there is no readable one. */
int64_t js_load_stream(struct js_account *, slice stream, struct stream_config *);
/* Returns the stored creation time of a stream, or of its consumer if that name is not empty. Returns
 * STORE_TIME_NONE if there is no readable metadata. */
int64_t js_load_created(struct js_account *, slice stream, slice consumer);

/* ---- consumers ---- */

/* A list of consumers that were read from disk; NULL is the empty list. It has one owner at a time, on any
 * loop, which frees it with js_load_free_consumers. */
struct found_consumer;

/* The fields of one entry. They point into the list. */
struct found_consumer_info {
    slice name;
    int64_t created;
    const struct consumer_config *config;
    const struct codec_out *state; /* JSON; js_load_open_consumers sets it after a restore in a cluster */
    bool unsupported;              /* only a newer server can run it */
};

/* Returns the readable consumers of a stored stream. */
struct found_consumer *js_load_read_consumers(struct js_account *, slice stream);
/* Reads the consumers of a backup that was unpacked into `dir`, validates each like a new one, and adds it to
 * the meta stream. Stops at the first invalid one and fills in the failure, which must be zeroed before. The
 * caller owns the returned list in either case. */
struct found_consumer *js_load_restored_consumers(struct js_account *, struct meta_stream *, const char *dir,
                                                  struct js_failure *);
/* [stream's loop] Opens each consumer of the list on an open stream, and logs those that fail. The caller
 * keeps the list. */
void js_load_open_consumers(struct hosted_stream *, struct found_consumer *);
/* [the list's owner] These iterate over a list and free it. */
const struct found_consumer *js_load_next(const struct found_consumer *);
struct found_consumer_info js_load_describe(const struct found_consumer *);
void js_load_free_consumers(struct found_consumer *);

#endif
