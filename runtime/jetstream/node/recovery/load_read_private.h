/* load_read_private.h: the documents of streams and consumers in the store directory. What is wrong with one
 * stands in the log, in the words of the Go server. For load.c; owner: meta's loop. */
#ifndef JETSTREAM_LOAD_READ_H
#define JETSTREAM_LOAD_READ_H

#include "jetstream/node/hosted/hosted.h"
#include "store/meta_file.h"

#define LOAD_REASON (JS_FAILURE_TEXT + 64)

/* A consumer found, on its way to the loop of its stream. */
struct found_consumer {
    struct found_consumer *next;
    struct consumer_config config;
    slice name; /* in config's memory, or here */
    char own_name[JS_NAME_MAX];
    int64_t created;
    char offline[LOAD_REASON]; /* why it can not run here; empty: it can */
    struct codec_out state;    /* of a restored one: JSON */
};

/* The document of a folder; false: there is none that can be used. Free `file` in any case (meta_free). */
bool load_document(const struct js_account *, const char *dir, const struct hash_key *, slice context,
                   bool check_sum, struct meta_file *file);
/* `offline` gets the reason why it can not run here, or is empty. */
bool load_config(const struct js_account *, const char *dir, const char *name, int64_t *created,
                 struct stream_config *, char offline[LOAD_REASON]);
/* The consumer in the folder `name` of `dir`. NULL: it can not be read. */
struct found_consumer *load_consumer(const struct js_account *, const char *dir, const char *stream,
                                     const char *name);
/* The reason goes to the log; `consumer` is empty when it is about the stream. */
void load_tell_unsupported(const struct js_account *, const char *dir, const char *stream, slice consumer,
                           const char *why);

#endif
