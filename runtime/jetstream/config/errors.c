#include "base/array.h"
#include "jetstream/config/errors.h"
#include <stdarg.h>
#include <stdio.h>

enum { FIRST = 10002 };

struct row {
    short code;
    const char *text;
};

static const struct row table[] = {
#define ROW(number, code, name, text) [(number) - FIRST] = {(code), (text)},
    JS_ERROR_TABLE(ROW)
#undef ROW
};

static const struct row *find(enum js_error error)
{
    static const struct row none = {0, ""};
    size_t i = (size_t)error - FIRST;
    return i < countof(table) ? &table[i] : &none;
}

int js_error_code(enum js_error error)
{
    return find(error)->code;
}

const char *js_error_text(enum js_error error)
{
    return find(error)->text;
}

/* Appends as much of `s` to the failure's text as fits, without splitting a UTF-8 character. */
static void append(struct js_failure *f, slice s)
{
    size_t len = strlen(f->text), room = JS_FAILURE_TEXT - 1 - len;
    if (s.len > room) {
        for (s.len = room; s.len > 0 && (s.ptr[s.len] & 0xc0) == 0x80;)
            s.len--;
    }
    if (s.len > 0)
        memcpy(f->text + len, s.ptr, s.len);
    f->text[len + s.len] = 0;
}

/* Sets the failure to the error's description, with its first `count` placeholders replaced by `parts`.
 * Further placeholders stay. Returns false. */
static bool fill(struct js_failure *f, enum js_error error, const slice *parts, size_t count)
{
    const char *rest = js_error_text(error);
    f->error = error;
    f->is_provisional = false;
    f->text[0] = 0;
    for (size_t i = 0; i < count; i++) {
        const char *open = strchr(rest, '{'), *close = open == NULL ? NULL : strchr(open, '}');
        if (close == NULL)
            break;
        append(f, slice_make(rest, (size_t)(open - rest)));
        append(f, parts[i]);
        rest = close + 1;
    }
    append(f, slice_str(rest));
    return false;
}

bool js_fail(struct js_failure *f, enum js_error error)
{
    return fill(f, error, NULL, 0);
}

bool js_fail_text(struct js_failure *f, enum js_error error, const char *fmt, ...)
{
    char text[JS_FAILURE_TEXT];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    return fill(f, error, &(slice){(const uint8_t *)text, strlen(text)}, 1);
}

bool js_fail_two(struct js_failure *f, enum js_error error, slice first, slice second)
{
    return fill(f, error, (slice[]){first, second}, 2);
}

void js_failure_write(struct codec_json_writer *w, const struct js_failure *f)
{
    codec_json_object(w);
    codec_json_put_int(w, "code", js_error_code(f->error));
    codec_json_put_int(w, "err_code", (int64_t)f->error);
    if (f->text[0] != 0)
        codec_json_put_string(w, "description", slice_str(f->text));
    codec_json_object_end(w);
}
