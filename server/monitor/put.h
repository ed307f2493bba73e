/* put.h: writes JSON members in the Go server's formats (docs/spec/monitoring-events.md, section 4). Each
 * function appends the member `key` to an open object, keeps no state, and may run on any thread. */
#ifndef SERVER_MONITOR_PUT_H
#define SERVER_MONITOR_PUT_H

#include <midge/json.h>

/* Write ns of Unix time as RFC 3339, in UTC and in the local time zone. */
void put_time(struct codec_json_writer *w, const char *key, int64_t ns);
void put_local_time(struct codec_json_writer *w, const char *key, int64_t ns);
/* Writes a duration in whole seconds, such as "1d0h0m5s". */
void put_uptime(struct codec_json_writer *w, const char *key, int64_t ns);
/* Writes a round-trip time such as "1.5ms". One between 1 us and 1 ms is truncated to microseconds. */
void put_rtt(struct codec_json_writer *w, const char *key, int64_t ns);
/* Writes a value that is JSON already. */
void put_raw(struct codec_json_writer *w, const char *key, slice json);
/* Writes `{"msgs":...,"bytes":...}`. */
void put_msgs_and_bytes(struct codec_json_writer *w, const char *key, uint64_t msgs, uint64_t bytes);

/* These omit the member if its value is empty, 0 or false. */
void put_string_if(struct codec_json_writer *w, const char *key, slice value);
void put_strings_if(struct codec_json_writer *w, const char *key, const slice *items, size_t count);
void put_int_if(struct codec_json_writer *w, const char *key, int64_t value);
void put_uint_if(struct codec_json_writer *w, const char *key, uint64_t value);
void put_true(struct codec_json_writer *w, const char *key, bool value);

/* Opens an object, which the caller closes. */
void put_object(struct codec_json_writer *w, const char *key);
/* Writes `{}`. */
void put_empty_object(struct codec_json_writer *w, const char *key);
/* Opens an array, which the caller closes. */
void put_array(struct codec_json_writer *w, const char *key);

#endif
