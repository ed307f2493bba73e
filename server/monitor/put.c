#include "server/monitor/put.h"

#include "base/duration.h"
#include "base/time_text.h"
#include <midge/duration.h>
#include <stdio.h>

void put_time(struct codec_json_writer *w, const char *key, int64_t ns)
{
    char text[TIME_TEXT_MAX];
    codec_json_put_string(w, key, time_text(ns, text));
}

void put_local_time(struct codec_json_writer *w, const char *key, int64_t ns)
{
    char text[TIME_TEXT_MAX];
    codec_json_put_string(w, key, time_text_local(ns, text));
}

void put_uptime(struct codec_json_writer *w, const char *key, int64_t ns)
{
    static const struct {
        int64_t seconds;
        char unit;
    } units[] = {{31536000, 'y'}, {86400, 'd'}, {3600, 'h'}, {60, 'm'}};
    char text[64];
    int64_t left = ns < 0 ? 0 : ns / NS_PER_SECOND;
    int len = 0;
    for (int i = 0; i < 4; i++) {
        if (len == 0 && left < units[i].seconds)
            continue;
        len += snprintf(text + len, sizeof text - (size_t)len, "%lld%c", (long long)(left / units[i].seconds),
                        units[i].unit);
        left %= units[i].seconds;
    }
    len += snprintf(text + len, sizeof text - (size_t)len, "%llds", (long long)left);
    codec_json_put_string(w, key, slice_make(text, (size_t)len));
}

void put_rtt(struct codec_json_writer *w, const char *key, int64_t ns)
{
    char text[CODEC_DURATION_TEXT];
    if (ns > 1000 && ns < 1000000)
        ns -= ns % 1000;
    codec_json_put_string(w, key, slice_make(text, codec_duration_text(ns, text)));
}

void put_raw(struct codec_json_writer *w, const char *key, slice json)
{
    codec_json_key(w, slice_str(key));
    codec_json_raw(w, json);
}

void put_msgs_and_bytes(struct codec_json_writer *w, const char *key, uint64_t msgs, uint64_t bytes)
{
    put_object(w, key);
    codec_json_put_uint(w, "msgs", msgs);
    codec_json_put_uint(w, "bytes", bytes);
    codec_json_object_end(w);
}

void put_string_if(struct codec_json_writer *w, const char *key, slice value)
{
    if (value.len > 0)
        codec_json_put_string(w, key, value);
}

void put_strings_if(struct codec_json_writer *w, const char *key, const slice *items, size_t count)
{
    if (count == 0)
        return;
    put_array(w, key);
    for (size_t i = 0; i < count; i++)
        codec_json_string(w, items[i]);
    codec_json_array_end(w);
}

void put_int_if(struct codec_json_writer *w, const char *key, int64_t value)
{
    if (value != 0)
        codec_json_put_int(w, key, value);
}

void put_uint_if(struct codec_json_writer *w, const char *key, uint64_t value)
{
    if (value != 0)
        codec_json_put_uint(w, key, value);
}

void put_true(struct codec_json_writer *w, const char *key, bool value)
{
    if (value)
        codec_json_put_bool(w, key, true);
}

void put_object(struct codec_json_writer *w, const char *key)
{
    codec_json_key(w, slice_str(key));
    codec_json_object(w);
}

void put_empty_object(struct codec_json_writer *w, const char *key)
{
    put_object(w, key);
    codec_json_object_end(w);
}

void put_array(struct codec_json_writer *w, const char *key)
{
    codec_json_key(w, slice_str(key));
    codec_json_array(w);
}
