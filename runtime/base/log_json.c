/* Writes a log line as one JSON object of bounded size, without allocating. */
#include "base/log_sink_private.h"
#include "base/terminal_text.h"
#include "base/time_text.h"
#include "codec/utf8.h"

#include <assert.h>
#include <stdio.h>
#include <unistd.h>

#define TRUNCATED ",\"truncated\":true"

enum {
    FIELD_MAX = 512, /* bytes of one field after escaping */
    /* Room for the message's closing quote, TRUNCATED, the closing brace and the sink's LF. */
    END_MAX = sizeof TRUNCATED + 2,
    ESCAPE_MAX = sizeof "\\u0000",
};

struct object {
    char *buf;
    size_t len;
    bool truncated;
};

static void put(struct object *o, slice bytes)
{
    assert(o->len + bytes.len < LOG_JSON_MAX);
    memcpy(o->buf + o->len, bytes.ptr, bytes.len);
    o->len += bytes.len;
}

/* Returns the JSON form of the character that has these bytes. Bytes that are no UTF-8 become U+FFFD. */
static slice escape(uint32_t rune, slice bytes, char buf[ESCAPE_MAX])
{
    switch (rune) {
    case '"':
        return SLICE_LIT("\\\"");
    case '\\':
        return SLICE_LIT("\\\\");
    case '\n':
        return SLICE_LIT("\\n");
    case '\r':
        return SLICE_LIT("\\r");
    case '\t':
        return SLICE_LIT("\\t");
    default:
        break;
    }
    bool ends_a_line = rune == 0x2028 || rune == 0x2029;
    if (rune > 0xffff || !(rune == UTF8_REPLACEMENT || ends_a_line || terminal_is_control(rune)))
        return bytes;
    snprintf(buf, ESCAPE_MAX, "\\u%04x", (unsigned)rune);
    return slice_str(buf);
}

/* Writes the text as a string. It leaves out the characters that would not fit below the offset `end`. */
static void put_string(struct object *o, slice text, size_t end)
{
    put(o, SLICE_LIT("\""));
    while (text.len > 0) {
        char buf[ESCAPE_MAX];
        uint32_t rune;
        size_t size = utf8_decode(text, &rune);
        slice escaped = escape(rune, slice_first(text, size), buf);
        if (o->len + escaped.len > end) {
            o->truncated = true;
            break;
        }
        put(o, escaped);
        text = slice_from(text, size);
    }
    put(o, SLICE_LIT("\""));
}

static void put_field(struct object *o, const char *key, slice value)
{
    if (value.len == 0)
        return;
    put(o, slice_str(key));
    put_string(o, value, o->len + FIELD_MAX);
}

slice log_body(char buf[LOG_JSON_MAX], const struct log_line *line)
{
    static const char *const levels[] = {[LOG_INF] = "info",  [LOG_WRN] = "warning", [LOG_ERR] = "error",
                                         [LOG_FTL] = "fatal", [LOG_DBG] = "debug",   [LOG_TRC] = "trace"};
    if (!line->json)
        return line->text;
    char when[TIME_TEXT_MAX];
    slice time = line->format.utc ? time_text(line->wall_ns, when) : time_text_local(line->wall_ns, when);
    int head = snprintf(buf, LOG_JSON_MAX, "{\"time\":\"%.*s\",\"level\":\"%s\",\"pid\":%d", LOG_SLICE(time),
                        levels[line->level], (int)getpid());
    struct object o = {.buf = buf, .len = (size_t)head};
    put_field(&o, ",\"problem\":", line->names.problem);
    put_field(&o, ",\"account\":", line->names.account);
    put_field(&o, ",\"stream\":", line->names.stream);
    put_field(&o, ",\"consumer\":", line->names.consumer);
    put(&o, SLICE_LIT(",\"message\":"));
    put_string(&o, line->text, LOG_JSON_MAX - END_MAX);
    if (o.truncated)
        put(&o, SLICE_LIT(TRUNCATED));
    put(&o, SLICE_LIT("}"));
    return slice_make(buf, o.len);
}
