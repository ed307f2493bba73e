#include "sim/json_edit.h"

#include <stdarg.h>

enum { SCRATCH_TEXTS = 16 };

static const char *terminate(struct byte_buf *b)
{
    buf_u8(b, 0);
    if (b->failed)
        abort();
    b->len--;
    return (const char *)buf_view(b).ptr;
}

__attribute__((format(printf, 2, 0))) static const char *append(struct byte_buf *b, const char *fmt,
                                                                va_list args)
{
    char *text;
    int len = vasprintf(&text, fmt, args);
    if (len < 0)
        abort();
    buf_slice(b, slice_make(text, (size_t)len));
    free(text);
    return terminate(b);
}

const char *text_append(struct byte_buf *b, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    const char *text = append(b, fmt, args);
    va_end(args);
    return text;
}

static struct byte_buf *scratch(void)
{
    static struct byte_buf texts[SCRATCH_TEXTS];
    static unsigned next;
    struct byte_buf *b = &texts[next++ % SCRATCH_TEXTS];
    b->len = 0;
    return b;
}

const char *text_of(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    const char *text = append(scratch(), fmt, args);
    va_end(args);
    return text;
}

static void write_string(struct byte_buf *b, const char *text)
{
    buf_u8(b, '"');
    for (const uint8_t *c = (const uint8_t *)text; *c != '\0'; c++) {
        if (*c == '"' || *c == '\\')
            buf_u8(b, '\\');
        if (*c < ' ')
            text_append(b, "\\u%04x", *c);
        else
            buf_u8(b, *c);
    }
    buf_u8(b, '"');
}

static void write_value(struct byte_buf *b, const struct json *v)
{
    if (v == NULL || v->type == JSON_NULL) {
        buf_slice(b, SLICE_LIT("null"));
    } else if (v->type == JSON_BOOL) {
        buf_slice(b, slice_str(v->truth ? "true" : "false"));
    } else if (v->type == JSON_NUMBER) {
        buf_slice(b, slice_str(v->text));
    } else if (v->type == JSON_STRING) {
        write_string(b, v->text);
    } else {
        buf_u8(b, v->type == JSON_OBJECT ? '{' : '[');
        JSON_EACH (item, v) {
            if (v->type == JSON_OBJECT) {
                write_string(b, item->key);
                buf_u8(b, ':');
            }
            write_value(b, item);
            if (item->next != NULL)
                buf_u8(b, ',');
        }
        buf_u8(b, v->type == JSON_OBJECT ? '}' : ']');
    }
}

const char *json_show(const struct json *v)
{
    struct byte_buf *b = scratch();
    write_value(b, v);
    return terminate(b);
}

struct json *json_at(const struct json *v, const char *path)
{
    size_t len = strcspn(path, ".");
    JSON_EACH (m, v) {
        if (m->key != NULL && m->key[0] == path[0] && strncmp(m->key, path, len) == 0 && m->key[len] == '\0')
            return path[len] == '\0' ? m : json_at(m, path + len + 1);
    }
    return NULL;
}

int64_t json_int_at(const struct json *v, const char *path)
{
    return strtoll(json_text_at(v, path), NULL, 10);
}

const char *json_text_at(const struct json *v, const char *path)
{
    return json_text(json_at(v, path));
}

bool json_true_at(const struct json *v, const char *path)
{
    v = json_at(v, path);
    return v != NULL && v->truth;
}

bool json_is_at(const struct json *v, const char *path, const char *text)
{
    return strcmp(json_text_at(v, path), text) == 0;
}

unsigned json_count(const struct json *v)
{
    unsigned count = 0;
    JSON_EACH (item, v)
        count++;
    return count;
}

struct json *json_copy(const struct json *v)
{
    struct byte_buf b = {0};
    write_value(&b, v);
    struct json *copy = json_parse(terminate(&b));
    buf_free(&b);
    return copy;
}

struct json *json_from_text(slice text)
{
    struct json *v = json_parse("null");
    v->type = JSON_STRING;
    v->text = strndup((const char *)slice_ptr(text), text.len);
    v->len = strlen(v->text);
    return v;
}

struct json *json_detach(struct json *parent, struct json *child)
{
    if (child == NULL)
        return NULL;
    struct json **link = &parent->first;
    while (*link != child)
        link = &(*link)->next;
    *link = child->next;
    child->next = NULL;
    return child;
}

void json_put(struct json *parent, const char *key, struct json *value)
{
    char *name = key == NULL ? NULL : strdup(key);
    if (name != NULL)
        json_free(json_detach(parent, json_get(parent, name)));
    free(value->key);
    value->key = name;
    struct json **link = &parent->first;
    while (*link != NULL)
        link = &(*link)->next;
    *link = value;
}

void json_assign(struct json *parent, const char *key, const char *value)
{
    json_put(parent, key, json_parse(value));
}

void json_apply_patch(struct json *object, const struct json *patch)
{
    JSON_EACH (m, patch) {
        struct json *old = json_get(object, m->key);
        if (m->type == JSON_NULL) {
            json_free(json_detach(object, old));
        } else if (m->type != JSON_OBJECT) {
            json_put(object, m->key, json_copy(m));
        } else {
            if (old == NULL || old->type != JSON_OBJECT)
                json_assign(object, m->key, "{}");
            json_apply_patch(json_get(object, m->key), m);
        }
    }
}
