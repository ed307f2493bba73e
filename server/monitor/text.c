#include "server/monitor/text.h"

#include "base/container_of.h"
#include "base/must.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define INITIAL_CAPACITY 4096

static bool grow(struct codec_out *out, size_t need)
{
    struct text *t = CONTAINER_OF(out, struct text, out);
    size_t cap = out->cap == 0 ? INITIAL_CAPACITY : 2 * out->cap;
    if (cap < need)
        cap = need;
    if (need > TEXT_MAX)
        return false;
    struct body *b = realloc(t->body, sizeof *b + cap);
    if (b == NULL)
        return false;
    t->body = b;
    out->ptr = b->bytes;
    out->cap = cap;
    return true;
}

void text_init(struct text *t)
{
    *t = (struct text){.out = {.grow = grow}};
}

void text_reserve(struct text *t, size_t more)
{
    if (codec_out_ok(&t->out) && more > t->out.cap - t->out.len)
        (void)grow(&t->out, t->out.len + more); /* On failure the buffer just grows later, as needed. */
}

void text_free(struct text *t)
{
    free(t->body);
    t->body = NULL;
}

struct body *text_body(struct text *t)
{
    struct body *b = t->body;
    if (!codec_out_ok(&t->out))
        return NULL;
    if (b == NULL)
        b = must_malloc(sizeof *b);
    atomic_init(&b->refs, 1);
    b->len = t->out.len;
    t->body = NULL;
    t->out = (struct codec_out){.grow = grow};
    return b;
}

void text_printf(struct text *t, const char *fmt, ...)
{
    char buf[512];
    va_list args;
    va_start(args, fmt);
    int n = vsnprintf(buf, sizeof buf, fmt, args);
    va_end(args);
    if (n > 0)
        codec_out_put(&t->out, slice_make(buf, (size_t)n < sizeof buf ? (size_t)n : sizeof buf - 1));
}

void text_html(struct text *t, slice s)
{
    for (size_t i = 0; i < s.len; i++) {
        if (strchr("<>&\"'", s.ptr[i]) != NULL)
            text_printf(t, "&#%d;", s.ptr[i]);
        else
            codec_out_byte(&t->out, (char)s.ptr[i]);
    }
}
