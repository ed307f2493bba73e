/* metadata.h: the keys that the server itself writes into the metadata of a stream or consumer.
 *
 * _nats.req.level is the API level that the configuration requires, and is stored. _nats.ver and
 * _nats.level describe the replying server, and appear only in replies. Values that clients send for these
 * keys are discarded. Maps are sorted by key. The functions may be called on any thread. */
#ifndef JETSTREAM_METADATA_H
#define JETSTREAM_METADATA_H

#include <midge/json.h>

/* Returns the bytes of all keys and values. */
size_t js_metadata_size(const struct codec_json_map *);

/* Returns the value of a key, or an empty slice. */
slice js_metadata_get(const struct codec_json_map *, const char *key);
/* Returns the value of _nats.req.level, or an empty slice. */
slice js_metadata_required(const struct codec_json_map *);
/* Returns true if _nats.req.level is absent, or a number up to JS_API_LEVEL. */
bool js_metadata_supported(const struct codec_json_map *);

/* Changes *map for storing: sets _nats.req.level to `level`, a single digit, and removes the other two
 * keys. *map then points to the returned array, which the caller frees, and to the old strings. Returns
 * NULL and leaves *map unchanged on allocation failure. */
struct codec_json_pair *js_metadata_for_storage(struct codec_json_map *map, int level);

/* Changes *map for a reply: sets _nats.ver to `version`, and _nats.level. The result is as for
 * js_metadata_for_storage. */
struct codec_json_pair *js_metadata_for_reply(struct codec_json_map *map, slice version);

#endif
