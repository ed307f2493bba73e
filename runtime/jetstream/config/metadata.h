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

/* Changes *map for storing: sets _nats.req.level to `level`, a single digit, and removes _nats.ver and
 * _nats.level. *map then points to the returned array, which the caller frees, and to the old strings. */
struct codec_json_pair *js_metadata_for_storage(struct codec_json_map *map, int level);

/* Changes *map for a reply: sets _nats.ver to `version`, and _nats.level. The result is as for
 * js_metadata_for_storage. */
struct codec_json_pair *js_metadata_for_reply(struct codec_json_map *map, slice version);

/* Marks a consumer that counts against max_consumers although it is `direct` or `sourcing`, because a client
 * has created it. The key is stored, so it outlasts a restart and a change of meta leader. */
#define JS_COUNTED_KEY "_nats.counted"
/* Adds JS_COUNTED_KEY to the map. The result is as for js_metadata_for_storage. */
struct codec_json_pair *js_metadata_mark_counted(struct codec_json_map *map);

/* Marks a consumer that a user with grants has created or last updated (account/grants.h). */
#define JS_GRANTED_KEY "_nats.granted"
/* Adds JS_GRANTED_KEY to the map, which then points to the returned array. The caller frees that. */
struct codec_json_pair *js_metadata_mark_made_with_grants(struct codec_json_map *map);

/* An update keeps the midge.* settings that it omits, unless the update sets this key, or the key is stored
 * as "false". With "true", a consumer also keeps its own values of settings that its stream offers. */
#define JS_PIN_KEY "midge.pin"
/* Returns a hash of the midge.* keys and their values, which is the same in every release. */
uint64_t js_metadata_settings_digest(const struct codec_json_map *);
/* Returns false if the metadata gives JS_PIN_KEY a value other than "true" or "false". */
bool js_metadata_pin_is_valid(const struct codec_json_map *);
/* Returns false if the value of PROBLEM_SILENCE_KEY (base/problem.h) names a problem that cannot be silenced.
 */
bool js_metadata_silence_is_valid(const struct codec_json_map *);
#define JS_SILENCE_RULE "must list problems that can be silenced, as in \"consumer_unread,stream_full\""
/* Copies into the request's `map` the settings of `old` that it omits, and removes empty midge.* keys. A key
 * that is also in `offered`, the settings that a consumer inherits from its stream, is copied only if `old`
 * has JS_PIN_KEY "true". The result is as for js_metadata_for_storage, and also points into `old`. */
struct codec_json_pair *js_metadata_keep_omitted_settings(struct codec_json_map *map,
                                                          const struct codec_json_map *old,
                                                          const struct codec_json_map *offered);
/* Sets JS_PIN_KEY to "true". The result is as for js_metadata_for_storage. */
struct codec_json_pair *js_metadata_set_pin_key(struct codec_json_map *map);
/* Returns whether the key is a lasting setting, and not the pin or a command such as midge.tier.recover. */
bool js_metadata_is_setting(slice key);
/* Returns the first key of `old` from index *at on that begins with "midge." and that `map` lacks, or NULL.
 * Advances *at. Both maps are sorted. */
const struct codec_json_pair *js_metadata_next_omitted(const struct codec_json_map *map,
                                                       const struct codec_json_map *old, size_t *at);

#endif
