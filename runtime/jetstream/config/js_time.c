#include "jetstream/config/js_time.h"
#include "store/format/hash.h"
#include "base/time_text.h"
#include "base/timestamp.h"
#include "store/store.h"

#include "base/duration.h"
#include <midge/quote.h>
#include <stdckdint.h>
#include <time.h>

#define ZERO_SECONDS INT64_C(-62135596800) /* 0001-01-01T00:00:00Z */
/* Go's layout string for RFC 3339, which its error texts quote. */
#define LAYOUT "2006-01-02T15:04:05Z07:00"

int64_t js_time_ns(struct js_time t)
{
    int64_t ns;
    if (js_time_is_zero(t))
        return STORE_TIME_NONE;
    if (ckd_mul(&ns, t.seconds, (int64_t)NS_PER_SECOND) || ckd_add(&ns, ns, (int64_t)t.nanos) ||
        ns == STORE_TIME_NONE)
        return t.seconds < 0 ? STORE_TIME_NONE + 1 : INT64_MAX;
    return ns;
}

struct js_time js_time_at(int64_t ns)
{
    if (ns == STORE_TIME_NONE)
        return (struct js_time){.seconds = ZERO_SECONDS};
    int64_t seconds = ns / NS_PER_SECOND, nanos = ns % NS_PER_SECOND;
    return nanos < 0 ? (struct js_time){.seconds = seconds - 1, .nanos = (int32_t)(nanos + NS_PER_SECOND)}
                     : (struct js_time){.seconds = seconds, .nanos = (int32_t)nanos};
}

int js_time_cmp(struct js_time a, struct js_time b)
{
    return a.seconds != b.seconds ? (a.seconds > b.seconds) - (a.seconds < b.seconds)
                                  : (a.nanos > b.nanos) - (a.nanos < b.nanos);
}

bool js_time_is_zero(struct js_time t)
{
    return t.seconds == ZERO_SECONDS && t.nanos == 0;
}

/* --------------------------------------------------------------------------------------- reading */

bool js_time_read(slice text, struct js_time *out)
{
    struct timestamp t;
    struct timestamp_error fault;
    if (!timestamp_read(text, &t, &fault))
        return false;
    *out = (struct js_time){t.seconds, t.nanos, t.zone};
    return true;
}

void js_time_error(struct codec_out *out, slice text)
{
    struct timestamp t;
    struct timestamp_error fault;
    if (timestamp_read(text, &t, &fault))
        return;
    codec_out_put(out, SLICE_LIT("parsing time "));
    codec_quote_ascii(out, text);
    if (fault.range != NULL) {
        codec_out_put(out, SLICE_LIT(": "));
        codec_out_put(out, slice_str(fault.range));
        codec_out_put(out, SLICE_LIT(" out of range"));
        return;
    }
    if (fault.expected == NULL) {
        codec_out_put(out, SLICE_LIT(": extra text: "));
        codec_quote_ascii(out, fault.rest);
        return;
    }
    codec_out_put(out, SLICE_LIT(" as \"" LAYOUT "\": cannot parse "));
    codec_quote_ascii(out, fault.rest);
    codec_out_put(out, SLICE_LIT(" as "));
    codec_quote_ascii(out, slice_str(fault.expected));
}

/* --------------------------------------------------------------------------------------- writing */

void js_time_write(struct codec_json_writer *w, struct js_time t)
{
    char text[TIME_TEXT_MAX];
    struct tm tm;
    time_t local = (time_t)(t.seconds + (int64_t)t.zone * 60);
    gmtime_r(&local, &tm);
    tm.tm_gmtoff = (long)t.zone * 60;
    codec_json_string(w, time_text_tm(&tm, t.nanos, text));
}

void js_time_put(struct codec_json_writer *w, const char *key, int64_t ns)
{
    codec_json_key(w, slice_str(key));
    js_time_write(w, js_time_at(ns));
}

void js_time_identity(int64_t created, char identity[8])
{
    char text[64];
    struct codec_out out = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&out);
    js_time_write(&w, js_time_at(created));
    hash_name8(slice_make(text + 1, out.len - 2), identity);
}
