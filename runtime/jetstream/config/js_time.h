/* js_time.h: RFC 3339 timestamps in JSON documents, which keep the zone offset that they were written
 * with.
 *
 * The rest of the server uses nanoseconds of the Unix epoch; js_time_ns and js_time_at convert. The
 * functions are pure and may be called on any thread. */
#ifndef JETSTREAM_JS_TIME_H
#define JETSTREAM_JS_TIME_H

#include <midge/json.h>

struct js_time {
    int64_t seconds; /* of the Unix epoch; years 0 to 9999 */
    int32_t nanos;   /* 0 to 999999999 */
    int32_t zone;    /* minutes east of UTC; affects only the text */
};

/* Converts to nanoseconds of the Unix epoch. Go's zero time becomes STORE_TIME_NONE. Other times before
 * 1677 or after 2262 are clamped to STORE_TIME_NONE + 1 and INT64_MAX. */
int64_t js_time_ns(struct js_time);
/* Converts from nanoseconds, with the zone UTC. STORE_TIME_NONE becomes Go's zero time,
 * 0001-01-01T00:00:00Z. */
struct js_time js_time_at(int64_t ns);
/* Returns a negative value, 0 or a positive value if the first time is earlier, equal or later. */
int js_time_cmp(struct js_time, struct js_time);
/* Returns true for Go's zero time. */
bool js_time_is_zero(struct js_time);

/* Parses a time without its quotes. Returns false and leaves *out unchanged if the text is invalid. */
bool js_time_read(slice text, struct js_time *out);
/* Writes the time as a JSON string. */
void js_time_write(struct codec_json_writer *, struct js_time);
/* Writes a key and a time, given in nanoseconds, into an open object. */
void js_time_put(struct codec_json_writer *, const char *key, int64_t ns);

/* Appends Go's error text for a time that js_time_read has refused. */
void js_time_error(struct codec_out *, slice text);

/* Writes the identity of a stream that was created at this time: a hash of the time's text. */
void js_time_identity(int64_t created, char identity[8]);

#endif
