/* Expands environment variables and the home directory in file names. */
#include "server/config/options_read_private.h"

#include "base/path.h"

static bool is_variable_name_byte(uint8_t c)
{
    return c == '_' || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

/* Parses the text after a '$'. Returns the part that belongs to the variable, with any braces, and sets *name
 * to its name. */
static slice variable_at(slice text, slice *name)
{
    if (text.len > 1 && text.ptr[0] == '{') {
        const uint8_t *end = memchr(text.ptr, '}', text.len);
        *name = end == NULL ? SLICE_EMPTY : slice_make(text.ptr + 1, (size_t)(end - text.ptr) - 1);
        return slice_first(text, end == NULL ? 1 : (size_t)(end - text.ptr) + 1);
    }
    size_t n = 0;
    while (n < text.len && is_variable_name_byte(text.ptr[n]))
        n++;
    return *name = slice_first(text, n);
}

static const char *value_of(struct opt_reader *r, slice name)
{
    slice copy = arena_copy(r->arena, name);
    const char *value =
        name.len == 0 || copy.len == 0 ? NULL : r->src->variable(r->src->ctx, (const char *)copy.ptr);
    return value == NULL ? "" : value;
}

/* Replaces $NAME and ${NAME}. An unset variable becomes an empty text. */
static slice expand(struct opt_reader *r, slice text)
{
    slice out = SLICE_EMPTY;
    while (text.len > 0) {
        const uint8_t *dollar = memchr(text.ptr, '$', text.len);
        slice plain = dollar == NULL ? text : slice_first(text, (size_t)(dollar - text.ptr)), name;
        text = slice_from(text, plain.len + (dollar != NULL));
        slice used = dollar == NULL ? SLICE_EMPTY : variable_at(text, &name);
        bool alone = dollar != NULL && used.len == 0;
        out = arena_printf(r->arena, "%.*s%.*s%s%s", OPT_S(out), OPT_S(plain), alone ? "$" : "",
                           used.len == 0 ? "" : value_of(r, name));
        text = slice_from(text, used.len);
    }
    return out;
}

bool opt_path(struct opt_reader *r, const struct cfg_value *v, slice *out)
{
    slice text;
    if (!opt_string(r, v, &text))
        return false;
    text = expand(r, text);
    if (text.len > 0 && text.ptr[0] == '~') {
        const char *home = value_of(r, SLICE_LIT("HOME"));
        if (home[0] == '\0') {
            opt_error(r, v, "failed to get home dir, require $HOME");
            return true;
        }
        text = arena_printf(r->arena, "%s/%.*s", home, OPT_S(slice_from(text, 1)));
        text = path_clean(r->arena, text);
    }
    *out = text;
    return true;
}
