/* The Prometheus text format, in the subset that is also valid OpenMetrics. */
#include "server/monitor/metrics_private.h"

#include "base/float_text.h"
#include "codec/utf8.h"
#include <stdio.h>

/* Prometheus reserves these endings for counters and histograms. */
static bool has_reserved_suffix(const char *name)
{
    const char *last = strrchr(name, '_');
    return last != NULL && (strcmp(last, "_total") == 0 || strcmp(last, "_count") == 0);
}

void metrics_declare(const struct metrics *m, const char *name, const char *help)
{
    text_printf(m->text, "# HELP %s_%s %s\n", m->prefix, name, help);
    if (!has_reserved_suffix(name)) /* The NATS exporter has gauges with such names. They get no TYPE line. */
        text_printf(m->text, "# TYPE %s_%s gauge\n", m->prefix, name);
}

/* Writes a quoted label value. Prometheus refuses a page that is not UTF-8, so an invalid byte becomes the
 * text \xNN. */
static void put_quoted(struct codec_out *out, slice s)
{
    size_t plain = 0;
    while (plain < s.len && s.ptr[plain] < 0x80 && s.ptr[plain] != '\\' && s.ptr[plain] != '"' &&
           s.ptr[plain] != '\n')
        plain++;
    codec_out_byte(out, '"');
    codec_out_put(out, slice_first(s, plain));
    for (size_t i = plain, len; i < s.len; i += len) {
        uint32_t c;
        char invalid[8];
        len = utf8_decode(slice_from(s, i), &c);
        if (c == '\\' || c == '"' || c == '\n')
            codec_out_byte(out, '\\');
        if (len == 1 && s.ptr[i] >= 0x80)
            codec_out_put(
                out, slice_make(invalid, (size_t)snprintf(invalid, sizeof invalid, "\\\\x%02x", s.ptr[i])));
        else
            codec_out_put(out, c == '\n' ? SLICE_LIT("n") : slice_make(&s.ptr[i], len));
    }
    codec_out_byte(out, '"');
}

void metrics_begin_sample(const struct metrics *m, const char *name)
{
    codec_out_put(&m->text->out, slice_str(m->prefix));
    codec_out_byte(&m->text->out, '_');
    codec_out_put(&m->text->out, slice_str(name));
    codec_out_put(&m->text->out, SLICE_LIT("{server_id="));
    put_quoted(&m->text->out, m->server_id);
}

void metrics_put_label(const struct metrics *m, const char *name, slice value)
{
    codec_out_byte(&m->text->out, ',');
    codec_out_put(&m->text->out, slice_str(name));
    codec_out_byte(&m->text->out, '=');
    put_quoted(&m->text->out, value);
}

void metrics_end_sample(const struct metrics *m, double value)
{
    char text[FLOAT_TEXT_MAX];
    struct codec_out *out = &m->text->out;
    const long long ns = value > 0 && value < 1e6 ? (long long)(value * 1e9 + 0.5) : 0;
    codec_out_put(out, SLICE_LIT("} "));
    if (value > -1e18 && value < 1e18 && value == (double)(int64_t)value) {
        struct codec_json_writer number = codec_json_writer_on(out);
        codec_json_int(&number, (int64_t)value);
    } else if (value >= 1e-4 && value < 1e6 && (double)ns / 1e9 == value) {
        /* A fast path: float_text gives the same text, but tries several precisions. */
        size_t len = (size_t)snprintf(text, sizeof text, "%lld.%09lld", ns / 1000000000, ns % 1000000000);
        while (text[len - 1] == '0')
            len--;
        codec_out_put(out, slice_make(text, len));
    } else {
        codec_out_put(out, slice_str(float_text(value, text)));
    }
    codec_out_byte(out, '\n');
}

void metrics_put_number(const struct metrics *m, const char *name, const char *help, double value)
{
    metrics_declare(m, name, help);
    metrics_begin_sample(m, name);
    metrics_end_sample(m, value);
}

void metrics_put_with_value_label(const struct metrics *m, const char *name, const char *help, slice word,
                                  double value)
{
    metrics_declare(m, name, help);
    metrics_begin_sample(m, name);
    metrics_put_label(m, "value", word);
    metrics_end_sample(m, value);
}
